/* app/data/migration/import/apply.h - the rules by which a source's commands are applied to slots
 * that this node does not own. The code is pure.
 *
 * - Rule "Applied as on a replica". The commands run as those of a primary do on its replica
 *   (app/db/exec/replay/applier.h). But they are fed to our replicas, and maxmemory applies.
 * - Rule "Imported slots only". Only writes to the slots of the import run. Redis's snapshot may
 *   also have FUNCTION RESTORE.
 * - Rule "An error ends the import". Any error ends the import, because our keys could differ from
 *   the source's from then on.
 * - Rule "SYNCSLOTS stops the applier". CLUSTER SYNCSLOTS with at least one more argument stops the
 *   applier.
 */
#pragma once
#include "app/db/exec/replay/applier.h"
#include "proto/bus/msg.h"

struct import_scope {
	struct slot_bitmap slots;
	bool takes_functions; /* FUNCTION RESTORE may run, as in Redis's snapshot */
	int64_t db;           /* what the source has selected */
};

/* Prepares for the commands of a source. The caller sets the scope's slots. */
void import_apply_begin(struct applier *a, struct import_scope *scope);
