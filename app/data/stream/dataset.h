/* app/data/stream/dataset.h - the state of this node's data: which shard it belongs to, whether it
 * is complete, and when the replication stream last updated it.
 *
 *                 follow                         +CONTINUE, or a whole payload
 *     OWN -------------------> WHOLE, NONE ------------------------------------> STREAMING
 *      ^                         |   ^------------- the link ends ------------------'
 *      |                         '--> PARTIAL: a payload replaces the old keys; stays so if it
 *      |                         breaks off
 *      '--- lead: from any state
 *
 * - Our offset in bus headers, ROLE and INFO, whether we may ask for a partial sync, whether a
 *   replica may start an election and with which rank, the age of its data and a manual failover
 *   all derive from this value and the end of the replication stream. Nothing else records the
 *   same facts.
 * - The offset belongs to the history of our shard. A replica that changes to a primary of
 *   another shard has no data of it (as in Valkey 8.1, clusterSetPrimary() with
 *   full_sync_required). Offset 0 does not tell whether there is data.
 * - Only the replication stream keeps data fresh, not what a primary sends before its RDB or
 *   while it refuses a sync.
 * - Rule "Refused content". A replica that has refused the content of its primary's stream or
 *   snapshot lacks writes. Until a stream is accepted again it announces offset 0, so that it ranks
 *   last.
 * These functions have no state of their own, and the time is an argument. The node's value is in
 * repl_facts.h.
 */
#pragma once
#include <stdint.h>

enum dataset_state {
	DATASET_NONE,      /* replica: no keys, or keys of a shard that it has left */
	DATASET_PARTIAL,   /* replica: the old keys are deleted, the new ones are incomplete */
	DATASET_WHOLE,     /* replica: all keys of its shard as of the offset, but no stream */
	DATASET_BEHIND,    /* replica: the same, and it has refused writes that came after them */
	DATASET_STREAMING, /* replica: as DATASET_WHOLE, and the stream arrives */
	DATASET_OWN,       /* primary */
	DATASET_STATE_COUNT
};

struct dataset {
	enum dataset_state state;
	/* When the stream was last received, in monotonic microseconds. 0: not since the process
	 * started or was a primary (as Redis's repl_down_since), and in the other states. */
	uint64_t fresh_us;
};

/* The RDB file was loaded at start, before the node has a role. The state must be DATASET_NONE. */
void dataset_restore(struct dataset *d);
/* We become a primary. */
void dataset_lead(struct dataset *d);
/* We become a replica, or our primary or its address changes. same_shard: the new primary has the
 * same history as the one before, or ours if we were the primary. */
void dataset_follow(struct dataset *d, bool same_shard);
/* The old keys are being deleted, or the load of the new ones broke off. */
void dataset_clear(struct dataset *d);
/* All keys are loaded, and the primary's stream follows. We must not be a primary, and now_us must
 * not be 0. */
void dataset_stream(struct dataset *d, uint64_t now_us);
/* Bytes of any kind arrived from the primary. */
void dataset_hear(struct dataset *d, uint64_t now_us);
/* The stream began with a command that we cannot apply. The data gets the age that it had before
 * this stream: fresh_us, or 0 for unknown. The state must be DATASET_STREAMING. */
void dataset_refuse_stream(struct dataset *d, uint64_t fresh_us);
/* The stream or the snapshot has something that we do not support (rule "Refused content"). Valid
 * in any state. */
void dataset_refuse(struct dataset *d);
/* The link to our primary has ended, in whatever state it was. */
void dataset_lose_link(struct dataset *d);

/* True: we have all keys of our shard as of our offset, so we could serve them. */
bool dataset_is_whole(const struct dataset *d);
/* True: the data is whole, and we have refused nothing that followed it (rule
 * "Refused content"). */
bool dataset_is_eligible(const struct dataset *d);
/* Returns the offset for bus headers. end: the end of the replication stream. */
uint64_t dataset_offset(const struct dataset *d, uint64_t end);
/* Asserts the invariants. */
void dataset_check(const struct dataset *d);

/* State and time in one word, so that other lcores read both atomically. */
uint64_t dataset_pack(const struct dataset *d);
struct dataset dataset_unpack(uint64_t word);
