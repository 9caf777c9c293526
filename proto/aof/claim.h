/* proto/aof/claim.h - the text by which a node with sync-replication states that its append-only
 * files have all that it has acknowledged (app/data/persist/aof/aof_claim.h).
 *
 *     pollis-claim-1
 *     born <creation time of the file that has this text, in ns>
 *     exact <offset from which the files are in exact mode (encoder.h "Exact mode")>
 *     <replication id> <offset that is synced>
 *     <earlier replication id> <offset at which it ended>     5 such lines; dashes: unused
 *     sum <CRC-64 of the lines above>
 *
 * Numbers have 20 decimal digits, so the size is fixed. It is below that of a disk sector.
 */
#pragma once
#include <stdint.h>

#include "proto/aof/encoder.h"
#include "proto/base/span.h"

#define AOF_CLAIM_SIZE    465u
#define AOF_ANCESTORS_MAX 5u

struct aof_ancestor {
	char id[AOF_ID_LEN]; /* id[0] is 0: unused */
	uint64_t end;
};

/* The histories that the current one continues, the latest first. All zero: none. */
struct aof_lineage {
	struct aof_ancestor ancestors[AOF_ANCESTORS_MAX];
};

struct aof_claim {
	uint64_t born_ns, exact_from;
	char id[AOF_ID_LEN];
	uint64_t synced;
	struct aof_lineage lineage;
};

/* Adds a history that ends now. The oldest one may be dropped for it. */
void aof_lineage_add(struct aof_lineage *lineage, const char id[AOF_ID_LEN], uint64_t end);
/* Returns the ancestor with this id, or NULL. */
const struct aof_ancestor *aof_lineage_find(const struct aof_lineage *lineage,
					    const char id[AOF_ID_LEN]);
/* Returns the oldest ancestor that has all bytes up to this offset, or NULL. */
const struct aof_ancestor *aof_lineage_oldest(const struct aof_lineage *lineage, uint64_t offset);

void aof_claim_format(const struct aof_claim *claim, uint8_t text[AOF_CLAIM_SIZE]);
/* Returns false if the text is not exactly what aof_claim_format() writes. */
[[nodiscard]] bool aof_claim_parse(struct span text, struct aof_claim *claim);
/* Returns whether files that end at this position have all that the claim names. If so, it gets the
 * ancestors of that position. */
bool aof_claim_is_met(const struct aof_claim *claim, const struct aof_position *position,
		      struct aof_lineage *lineage);
