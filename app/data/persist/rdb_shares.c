/* app/data/persist/rdb_shares.c - a share is a range of the file, not of slots: files are often
 * sorted by slot, and values are built before their slot is locked. */
#include "app/data/persist/rdb_shares.h"

#include "app/db/exec/locks.h"
#include "app/db/exec/server.h"
#include "app/sys/threads/ipc/barrier.h"
#include "app/sys/threads/ipc/relax.h"
#include "proto/rdb/skim.h"

#define SHARE_BYTES 4096u /* decompressed, as are those of a step */
#define SHARES_MAX  64u
#define STEP_SHARES 4u     /* for each lcore, with rdb_keys.in_steps */
#define STEP_BYTES  16384u /* of a longer key, or of the input that the actor reads alone */
#define POLLS       1000u  /* of a busy slot, before its holder is given the core */

struct share {
	struct span records;
	enum rdb_keys_refusal refusal;
	enum rdb_event bad;
	uint64_t count, empty;
};

struct run {
	struct rdb_keys *keys;
	struct span records; /* of all shares */
	unsigned count;
	struct share shares[SHARES_MAX];
};

/* What has expired is counted, and its name kept, in the order of the file. */
static bool
may_share(const struct rdb_keys *keys, const struct rdb_record *record)
{
	if (record->type >= RDB_TYPE_HASH_TTL && record->type <= RDB_TYPE_HASH_TTL_LISTPACK)
		return false;
	if (keys->in_steps && record->expanded > STEP_BYTES)
		return false;
	return keys->dead_ms == 0 || record->expire_ms == RDB_NO_EXPIRE ||
	       record->expire_ms > (int64_t)keys->dead_ms;
}

static void
plan(struct run *run, struct span in, unsigned lcores)
{
	const struct rdb_keys *keys = run->keys;
	uint64_t budget =
		keys->in_steps ? (uint64_t)lcores * STEP_SHARES * SHARE_BYTES : UINT64_MAX;
	uint64_t total = 0, filled = SHARE_BYTES;
	unsigned expected = rdb_keys_expected(keys, in.len) + 1;
	struct rdb_record record;
	run->records = (struct span){in.at, 0};
	run->count = 0;
	in = rdb_records_in(&keys->reader, in);
	for (; expected > 0 && total < budget && in.len > 0; expected--) {
		if ((filled >= SHARE_BYTES && run->count == SHARES_MAX) ||
		    !rdb_skim(&keys->reader, in, &record) || !may_share(keys, &record))
			return;
		if (filled >= SHARE_BYTES) {
			run->shares[run->count++] = (struct share){.records = {in.at, 0}};
			filled = 0;
		}
		run->shares[run->count - 1].records.len += record.size;
		run->records.len += record.size;
		filled += record.expanded;
		total += record.expanded;
		in = (struct span){in.at + record.size, in.len - record.size};
	}
}

/* The lock is kept for the next key, which is often in the same slot. Its holder waits for no other
 * lock, and keeps it for one share at most. */
static void
lock_slot(struct server *server, uint32_t slot)
{
	struct keyspace *ks = server_keys(server);
	if (keyspace_holds(ks, slot))
		return;
	server_unlock(server);
	for (unsigned polls = 0; !keyspace_lock(ks, slot, 0); polls++) {
		if (polls < POLLS)
			relax(polls);
		else
			relax_sleep_briefly();
	}
}

/* The checksum is one more share. */
static void
load_share(void *job, unsigned lcore, unsigned index)
{
	struct run *run = job;
	if (index == run->count) {
		rdb_reader_pass(&run->keys->reader, run->records);
		return;
	}
	struct share *share = &run->shares[index];
	struct server *server = server_group(run->keys->server)->members[lcore - 1];
	struct span in = share->records;
	struct rdb_keys part;
	rdb_keys_init(&part, server, server_buffer_allocator(server), UINT64_MAX);
	rdb_reader_init_part(&part.reader, &run->keys->reader);
	part.db = run->keys->db;
	part.templates = run->keys->templates;
	part.lock_slot = lock_slot;
	share->refusal = rdb_keys_read(&part, &in);
	share->bad = part.bad;
	share->count = part.count;
	share->empty = part.empty;
	rdb_keys_free(&part);
	server_unlock(server);
}

/* The members work as they do outside a barrier: each with its own memory, and under locks. */
static enum rdb_keys_refusal
load_run(struct barrier *barrier, struct run *run)
{
	struct rdb_keys *keys = run->keys;
	enum rdb_keys_refusal refusal = RDB_KEYS_TAKEN;
	server_end_barrier(keys->server);
	barrier_share(barrier, load_share, run, run->count + 1);
	server_begin_barrier(keys->server);
	for (const struct share *share = run->shares; share < run->shares + run->count; share++) {
		keys->count += share->count;
		keys->empty += share->empty;
		if (refusal != RDB_KEYS_TAKEN)
			continue;
		refusal = share->refusal;
		keys->bad = share->bad;
	}
	return refusal;
}

enum rdb_keys_refusal
rdb_shares_read(struct barrier *barrier, struct rdb_keys *keys, struct span *in)
{
	struct run run;
	run.keys = keys;
	enum rdb_keys_refusal refusal;
	size_t offered = in->len;
	do {
		plan(&run, *in, barrier->count);
		if (run.count > 1) {
			refusal = load_run(barrier, &run);
			*in = (struct span){in->at + run.records.len, in->len - run.records.len};
		} else {
			keys->pauses_after = run.records.len + 1;
			refusal = rdb_keys_read(keys, in);
			keys->pauses_after = 0;
		}
	} while (refusal == RDB_KEYS_TAKEN && !keys->done && in->len > 0 &&
		 !(keys->in_steps && (run.count > 1 || offered - in->len >= STEP_BYTES)));
	return refusal;
}
