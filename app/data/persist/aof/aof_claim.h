/* app/data/persist/aof/aof_claim.h - the claim, by which a member of a shard with sync-replication
 * is whole after a crash. It is a file beside nodes.conf (proto/aof/claim.h), and says that the
 * append-only files have all that this node has acknowledged or shown.
 *
 *     NONE --whole, state ON and always--> MAKING --> HELD --any of these ends--> RETRACTING
 *       ^-------------------------------------------------------------------------------'
 *
 * - The claim is written after the stream so far has been synced.
 * - In every state but NONE the node works as with appendfsync always, whatever is configured.
 * - Rule "Retract first". A retraction comes before any other order to the writer, so before the
 *   files are replaced.
 * - A start that cannot use the claim retracts it before the lcores run. So does one whose
 *   nodes.conf has no roster: the node has left its shard.
 * - After each sync the claim gets the new offset, without a sync of its own. Files that end
 *   before that offset, or in another history, have been replaced or shortened.
 * - A copy of the claim is void, if the file system tells when a file was created.
 */
#pragma once
#include <stdint.h>

#include "app/sys/threads/disk.h"
#include "proto/aof/claim.h"

#define AOF_CLAIM_SUFFIX ".claim"

struct config;

struct aof_claim_file {
	char path[DISK_PATH_MAX]; /* empty: this is no cluster node */
	int fd;                   /* -1: no claim is on the disk */
	struct aof_claim claim;
};

/* These block, so they are for the writer and for start-up. They return 0 or negative errno. */

/* Opens the claim of an earlier run. It is retracted unless it is valid and may_stay is set. */
int aof_claim_open(struct aof_claim_file *f, const struct config *config, bool may_stay);
/* Writes f->claim and syncs it. After a failure it may be on the disk all the same. */
int aof_claim_store(struct aof_claim_file *f);
/* Gives the claim the offset of a sync. Does nothing without a claim. */
void aof_claim_note_sync(struct aof_claim_file *f, uint64_t offset);
/* Makes sure that no claim is on the disk. That needs no free space. */
int aof_claim_retract(struct aof_claim_file *f);

static inline bool
aof_claim_exists(const struct aof_claim_file *f)
{
	return f->fd >= 0;
}
