/* tests/stress/commands_check.c - what must hold whenever all lcores stand still.
 *
 * One server that applies the appended feeds in their order has the same data. A snapshot has
 * exactly the entries that were there at its cut. The keyspace's invariants hold.
 */
#include <string.h>
#include <xxhash.h>

#include "app/db/cmd/values/rdb_value.h"
#include "app/db/store/blob.h"
#include "proto/resp/parser.h"
#include "tests/stress/commands.h"
#include "tests/stress/threads.h"

#define ARGS_MAX 4096

struct append {
	uint64_t number; /* its place in the stream */
	size_t len;
};

uint8_t *
buffer_room(struct buffer *b, size_t more)
{
	if (b->size - b->len < more) {
		b->size = 2 * (b->len + more);
		uint8_t *at = realloc(b->at, b->size);
		THREADS_CHECK(at != NULL);
		b->at = at;
	}
	return b->at + b->len;
}

static void
buffer_add(struct buffer *b, const void *bytes, size_t len)
{
	memcpy(buffer_room(b, len), bytes, len);
	b->len += len;
}

/* ---- the replica ---- */

void
check_append(void *owner)
{
	struct lcore *lcore = owner;
	struct span bytes = feed_take(lcore->server);
	THREADS_CHECK(!lcore->server->feed.failed);
	if (bytes.len == 0)
		return;
	struct append append = {count_up(&lcore->run->appends, 1), bytes.len};
	buffer_add(&lcore->fed, &append, sizeof(append));
	buffer_add(&lcore->fed, bytes.at, bytes.len);
}

static void
execute(struct server *server, struct session *session, struct span *argv, uint32_t argc,
	uint8_t reply[RESP_ROOM_MAX])
{
	struct resp_writer w = {.sink = &call_nowhere};
	struct call call = {.session = session, .argv = argv, .argc = argc};
	w.at = reply;
	w.end = reply + RESP_ROOM_MAX;
	call_identify(server, &call);
	call_execute(server, &call, &w);
	if (w.errors != 0)
		fprintf(stderr, "%.*s: %s\n", (int)argv[0].len, argv[0].at, w.error);
	THREADS_CHECK(w.errors == 0);
}

static void
apply(struct run *run, uint8_t *at, size_t len)
{
	static struct span argv[ARGS_MAX];
	const struct resp_limits limits = {.bulk_max = UINT32_MAX};
	uint8_t reply[RESP_ROOM_MAX];
	struct resp_command command;
	for (size_t done = 0; done < len; done += command.size) {
		struct resp_parser parser = {0};
		THREADS_CHECK(resp_parse(&parser, &limits, at + done, len - done, argv, ARGS_MAX,
					 &command) == RESP_OK);
		execute(run->replica, &run->primary, argv, command.argc, reply);
	}
	THREADS_CHECK((run->primary.flags & SESSION_MULTI) == 0);
}

static void
replay(struct run *run)
{
	size_t read[LCORES] = {0};
	for (unsigned i = 0; run->applied < atomic_load(&run->appends); i = (i + 1) % LCORES) {
		const struct buffer *fed = &run->lcores[i].fed;
		struct append append = {.number = UINT64_MAX};
		if (read[i] < fed->len)
			memcpy(&append, fed->at + read[i], sizeof(append));
		if (append.number != run->applied)
			continue;
		apply(run, fed->at + read[i] + sizeof(append), append.len);
		read[i] += sizeof(append) + append.len;
		run->applied++;
	}
	for (unsigned i = 0; i < LCORES; i++)
		run->lcores[i].fed.len = 0;
	while (!keyspace_release_some(run->replica->keys, UINT16_MAX))
		;
}

static void
compare(struct run *run, struct server *primary)
{
	struct span argv[] = {SPAN("DEBUG"), SPAN("DIGEST")};
	uint8_t digests[2][RESP_ROOM_MAX] = {0};
	struct session session = {.flags = SESSION_AUTHENTICATED, .protocol = 2};
	execute(primary, &session, argv, 2, digests[0]);
	execute(run->replica, &session, argv, 2, digests[1]);
	struct keyspace_sums ours = keyspace_sums(primary->keys);
	struct keyspace_sums theirs = keyspace_sums(run->replica->keys);
	THREADS_CHECK(keyspace_count(primary->keys) == keyspace_count(run->replica->keys));
	THREADS_CHECK(digests[0][0] == '+' && memcmp(digests[0], digests[1], RESP_ROOM_MAX) == 0);
	THREADS_CHECK(ours.expires == theirs.expires && ours.expire_ms == theirs.expire_ms);
	THREADS_CHECK(ours.timed_hashes == theirs.timed_hashes);
}

/* ---- snapshots ---- */

/* Adds a hash of the entry's key, TTL and serialized value to the lcore's sum. */
static void
add_entry(void *owner, const struct entry *e)
{
	struct lcore *lcore = owner;
	struct blob *payload =
		rdb_value_dump(&lcore->data, e, &lcore->server->rules, RDB_VERSION_NEWEST);
	THREADS_CHECK(payload != NULL);
	uint64_t seed = XXH3_64bits_withSeed(entry_key_at(e), entry_key_len(e), entry_expire_ms(e));
	lcore->snapshot_sum += XXH3_64bits_withSeed(payload->bytes, payload->len, seed);
	blob_release(&lcore->data, payload);
}

static void
take(void *owner, uint32_t db, const struct entry *e)
{
	(void)db;
	struct server *server = owner;
	struct lcore *lcore = server->hooks.lcore.owner;
	void *ref = keyspace_ref(server->keys, e);
	THREADS_CHECK(ref != NULL && lcore->in_snapshot);
	buffer_add(&lcore->taken, &ref, sizeof(ref));
}

/* Entries are read and released without a lock, while others change what they share. */
void
check_snapshot_step(struct lcore *lcore)
{
	struct keyspace *keys = lcore->server->keys;
	if (!lcore->in_snapshot)
		return;
	bool walked = keyspace_take_next(keys) == STEP_DONE;
	server_unlock(lcore->server);
	while (lcore->taken.len > 0) {
		void *ref;
		lcore->taken.len -= sizeof(ref);
		memcpy(&ref, lcore->taken.at + lcore->taken.len, sizeof(ref));
		add_entry(lcore, ref);
		keyspace_unref(keys, ref);
	}
	if (walked && keyspace_is_taken(keys)) {
		keyspace_unguard(keys);
		lcore->in_snapshot = false;
	}
}

/* Returns false if the snapshot is still being taken. */
static bool
end_snapshot(struct lcore *actor)
{
	struct run *run = actor->run;
	uint64_t sum = 0;
	for (unsigned i = 0; i < LCORES; i++) {
		if (run->lcores[i].in_snapshot)
			return false;
		sum += run->lcores[i].snapshot_sum;
	}
	THREADS_CHECK(!run->has_cut || sum == run->cut_sum);
	actor->totals.snapshots += run->has_cut;
	run->has_cut = false;
	return true;
}

static void
begin_snapshot(struct lcore *actor)
{
	struct run *run = actor->run;
	struct keyspace *keys = actor->server->keys;
	actor->snapshot_sum = 0;
	for (uint32_t slot = 0; (slot = keyspace_next_slot(keys, slot)) < SLOT_COUNT; slot++)
		keyspace_slot_visit(keys, (uint16_t)slot, add_entry, actor);
	run->cut_sum = actor->snapshot_sum;
	run->has_cut = true;
	for (unsigned i = 0; i < LCORES; i++) {
		run->lcores[i].snapshot_sum = 0;
		run->lcores[i].in_snapshot = true;
		run->lcores[i].server->watch.take = take;
	}
	THREADS_CHECK(keyspace_guard(keys, NULL));
}

void
check_all(struct lcore *actor, bool cut)
{
	check_append(actor);
	keyspace_check(actor->server->keys);
	replay(actor->run);
	compare(actor->run, actor->server);
	actor->totals.checks++;
	if (end_snapshot(actor) && cut)
		begin_snapshot(actor);
}
