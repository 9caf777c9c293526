/* app/data/persist/snapshot.h - all keys at one point in time, for a replica or a file. snapshot.c
 * explains how it is made. */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "app/data/persist/rdb/rdb_keys.h"
#include "app/sys/threads/ipc/part.h"

#define SNAPSHOT_HEADER_MAX 512
#define SNAPSHOT_AHEAD      64u /* parts under way, for a sender that sends them one by one */

struct persist_lcore;
struct slot_bitmap;

/* Who reads the snapshot. It is written in RDB version 10, unless the data needs a later version
 * that the reader supports. The state of streams is left out if the reader cannot load it. */
enum snapshot_reader {
	/* These get everything: a file, and a backup tool or another Pollis node. */
	SNAPSHOT_FOR_FILE,
	SNAPSHOT_FOR_POLLIS,
	SNAPSHOT_FOR_VALKEY_9,
	SNAPSHOT_FOR_REDIS_8,
	/* A replica that does not tell its version. It gets version 10, and a primary feeds the
	 * field TTLs after it. With "rdb-field-ttl-format redis" it counts as Redis 7.4 or
	 * later. */
	SNAPSHOT_FOR_UNKNOWN,
};

/* The replication id and offset of the keys at the cut. */
struct snapshot_history {
	char id[RDB_KEYS_ID_LEN];
	uint64_t offset;
	int64_t stream_db;   /* the database that the stream has selected */
	uint64_t sync_epoch; /* of the last record of sync-replication, or 0 */
};

/* The destination of a snapshot: a file, or replicas. Its functions run on the lcore that called
 * snapshot_begin(), possibly during that call. */
struct snapshot_sink {
	/* Takes the next part. The sink passes it to snapshot_part_used() when it is done. */
	void (*part)(void *owner, struct remote_part *part);
	/* Reports that keys are missing, so the snapshot must not be used. More parts and more
	 * calls of fail() may follow. */
	void (*fail)(void *owner);
	/* Called last, also after fail(). The next snapshot may begin. */
	void (*end)(void *owner);
	bool delays_writes;     /* they may wait for it, when memory is short (pile.h) */
	bool prefers_listpacks; /* rdb_value_prefer_listpack() */
};

/* The snapshot under way. A node makes one at a time. */
struct snapshot {
	_Atomic unsigned sender; /* the lcore that has the sink; 0: there is no snapshot */
	_Atomic bool unwanted;   /* see snapshot_cancel() */
	uint64_t keys;           /* at the cut; written inside its barrier */
	/* It stands in for a new snapshot, so the present rdb-key-save-delay applies. */
	_Atomic bool is_reused;
	_Atomic bool is_gentle;     /* nobody waits for it, so local clients go first */
	_Atomic uint32_t in_flight; /* parts of each share; see snapshot_set_in_flight() */
	/* When one last failed because it had too many field TTLs to feed; 0: never. */
	_Atomic uint64_t ttls_exceeded_us;
	/* Only the sender uses the rest. */
	const struct snapshot_sink *sink; /* NULL: there is no snapshot */
	void *owner;
	unsigned shares;             /* not complete yet */
	unsigned half_of;            /* lcore whose last record is incomplete; 0: none */
	struct remote_parts joining; /* other lcores' parts, kept until it is complete */
};

/* These say whether a snapshot for this reader would have to feed field TTLs into the stream, and
 * whether it would lack the XNACK or IDMP state of a stream. Call them inside a barrier. */
bool snapshot_feeds_field_ttls(const struct persist_lcore *l, enum snapshot_reader reader);
bool snapshot_omits_stream_state(const struct persist_lcore *l, enum snapshot_reader reader);
/* Writes the magic and the aux fields, and returns their length. history may be NULL. */
size_t snapshot_header(const struct persist_lcore *l, const struct snapshot_history *history,
		       enum snapshot_reader reader, uint8_t at[SNAPSHOT_HEADER_MAX]);
/* Begins a share on every lcore. Each may have ahead parts under way. Call it inside a barrier,
 * while no other snapshot is under way. l becomes the sender, which calls sink with owner. */
void snapshot_begin(struct persist_lcore *l, const struct snapshot_sink *sink, void *owner,
		    uint32_t ahead, enum snapshot_reader reader);
/* Does the same for the keys of these slots, or of all with NULL, and with SNAPSHOT_AHEAD. */
void snapshot_begin_slots(struct persist_lcore *l, const struct snapshot_sink *sink, void *owner,
			  const struct slot_bitmap *slots, enum snapshot_reader reader);

static inline bool
snapshot_is_under_way(const struct snapshot *snapshot)
{
	return snapshot->sender != 0;
}

/* Makes all shares stop in their next turn. The sink then sees a failure. */
static inline void
snapshot_cancel(struct snapshot *snapshot)
{
	atomic_store_explicit(&snapshot->unwanted, true, memory_order_relaxed);
}

/* Reports how many bytes the sink has in the network. So many more may be under way. */
void snapshot_set_in_flight(struct persist_lcore *l, uint32_t bytes);
/* Returns the node's memory for snapshots, beyond the parts that are normally under way. */
uint64_t snapshot_piled_bytes(const struct persist_lcore *l);
/* Writes this lcore's keys for a job's share of the turn (turn.h).
 * Returns true if there was work. */
bool snapshot_turn(struct persist_lcore *l);
/* Returns true if the lcore has no share, or must wait for parts to come back. */
bool snapshot_waits(const struct persist_lcore *l);
/* Takes a part back from the sink. This has the form of a callback of conn_reference(). */
void snapshot_part_used(void *persist_lcore, void *part);
/* Mails the used parts of other lcores back to them. Call it once a turn. */
void snapshot_return_parts(struct persist_lcore *l);
/* Frees a part of this lcore that has been sent or written, so that the next can be made. */
void snapshot_part_done(struct persist_lcore *l, struct remote_part *part);
/* Frees the share and the parts that an lcore still has. Call it when all lcores have ended and
 * the sinks are closed. */
void snapshot_close(struct persist_lcore *l);
/* The lcore that sends or saves the snapshot calls these for each part, which they take over, and
 * for the end of each share. failed: that lcore had no memory. */
void snapshot_part(struct persist_lcore *l, struct remote_part *part);
void snapshot_share_end(struct persist_lcore *l, bool failed);
