/* tests/stress/replica.c - threads load one RDB file together (rdb_shares.h), and apply one stream
 * together while they read its keys (batch.h). */
#include <pthread.h>
#include <sched.h>

#include "app/data/persist/rdb_shares.h"
#include "app/db/exec/replay/batch.h"
#include "app/sys/threads/ipc/barrier.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/base/number.h"
#include "tests/unit/app/data/persist/rdb_files.h"

#define LCORES   3u
#define KEYS     6000u /* of the file */
#define COUNTERS 150u
#define ROUNDS   150u

static struct server_fixture *fixture;
static struct allocator allocators[LCORES];
static struct barrier barrier;
static struct batch batch;
static pthread_t threads[LCORES];
static _Atomic bool stops;
static uint8_t text[4u << 20];
static size_t len;

static void
begin(void *(*lcore)(void *member))
{
	for (unsigned i = 0; i < LCORES; i++)
		allocator_init_libc(&allocators[i]);
	fixture = server_fixture_open_with(LCORES, allocators);
	barrier_init(&barrier, LCORES, true);
	stops = false;
	for (unsigned i = 1; i < LCORES; i++)
		ck_assert_int_eq(
			pthread_create(&threads[i], NULL, lcore, fixture->group.members[i]), 0);
}

static void
stop(void)
{
	stops = true;
	for (unsigned i = 1; i < LCORES; i++)
		pthread_join(threads[i], NULL);
}

static void
end(void)
{
	size_t used = 0;
	server_fixture_close(fixture);
	for (unsigned i = 0; i < LCORES; i++)
		used += allocators[i].used;
	ck_assert_uint_eq(used, 0);
}

/* ---- a file ---- */

static void
put(struct span bytes)
{
	memcpy(text + len, bytes.at, bytes.len);
	len += bytes.len;
}

static void
put_string(const char *prefix, unsigned number)
{
	text[len] = (uint8_t)sprintf((char *)text + len + 1, "%s%u", prefix, number);
	len += 1u + text[len];
}

/* The keys of the second half share a slot. The set with the number broken has a member twice. */
static void
write_file(unsigned broken)
{
	len = 0;
	put(SPAN("REDIS0010"));
	for (unsigned i = 0; i < KEYS; i++) {
		if (i % 2500 == 0)
			put((struct span){(uint8_t[]){RDB_OP_SELECT, (uint8_t)(i / 2500)}, 2});
		if (i % 7 == 0) {
			text[len++] = RDB_OP_EXPIRE_MS;
			store_le64(text + len, i % 1001 == 0 ? LOADED_MS : LOADED_MS + i);
			len += sizeof(uint64_t);
		}
		text[len++] = i % 10 == 0 ? RDB_TYPE_SET : RDB_TYPE_STRING;
		put_string(i < KEYS / 2 ? "key:" : "{tag}:", i);
		if (i % 10 == 0)
			text[len++] = 20;
		for (unsigned k = 0; k < (i % 10 == 0 ? 20 : 1); k++)
			put_string("value:", i == broken ? 0 : i + k);
	}
	text[len++] = RDB_OP_END;
	store_le64(text + len, crc64(0, text, len));
	len += sizeof(uint64_t);
}

static void *
visit_barriers(void *server)
{
	while (!stops)
		if (!barrier_visit(&barrier, server_member(server) + 1))
			sched_yield();
	return NULL;
}

static enum rdb_keys_refusal
load_together(struct span file, struct rdb_keys *keys, size_t piece, bool in_steps)
{
	enum rdb_keys_refusal refusal = RDB_KEYS_TAKEN;
	begin(visit_barriers);
	struct server *server = fixture->group.members[0];
	rdb_keys_init(keys, server, &allocators[0], file.len);
	keys->dead_ms = fixture->unix_ms = LOADED_MS;
	keys->in_steps = in_steps;
	while (!barrier_enter(&barrier, 1))
		sched_yield();
	server_begin_barrier(server);
	while (refusal == RDB_KEYS_TAKEN && !keys->done && file.len > 0) {
		struct span in = {file.at, file.len < piece ? file.len : piece};
		size_t offered = in.len;
		refusal = rdb_shares_read(&barrier, keys, &in);
		file = (struct span){in.at, file.len - offered + in.len};
	}
	rdb_keys_free(keys);
	server_end_barrier(server);
	barrier_leave(&barrier, 1);
	stop();
	return refusal;
}

static void
check_same_keys(const struct rdb_keys *keys, const struct rdb_keys *alone, const char *digest)
{
	ck_assert(keys->done && keys->reader.item.checked == alone->reader.item.checked);
	ck_assert(keys->count == alone->count && keys->expired == alone->expired);
	ck_assert_str_eq(say(fixture, "DEBUG DIGEST"), digest);
}

/* test_rdb_keys.c compares the load by one lcore with that of redis-server. */
static void
loads_as_on_one_lcore(struct span file, enum rdb_keys_refusal wanted)
{
	static struct rdb_keys alone, keys;
	static const size_t pieces[] = {30011, 256u << 10};
	struct server_fixture *one = server_fixture_open(1);
	ck_assert_int_eq(load(one, file, &alone, SIZE_MAX), wanted);
	say(one, "DEBUG DIGEST");
	for (unsigned i = 0; i < 2; i++) {
		ck_assert_int_eq(load_together(file, &keys, pieces[i], i == 1), wanted);
		if (wanted == RDB_KEYS_TAKEN)
			check_same_keys(&keys, &alone, one->reply);
		end();
	}
	server_fixture_close(one);
}

START_TEST(a_file_gives_the_same_keys_or_the_same_refusal)
{
	write_file(KEYS);
	loads_as_on_one_lcore((struct span){text, len}, RDB_KEYS_TAKEN);
	*(uint8_t *)memmem(text, len, "value:5555", 10) ^= 1;
	loads_as_on_one_lcore((struct span){text, len}, RDB_KEYS_BAD);
	write_file(5550);
	loads_as_on_one_lcore((struct span){text, len}, RDB_KEYS_BAD_VALUE);
}
END_TEST

/* ---- a stream ---- */

static int64_t
read_counter(struct server *server, unsigned number)
{
	char name[16];
	struct key key;
	int64_t value = 0;
	snprintf(name, sizeof(name), "c%03u", number);
	keyspace_key(server_keys(server), span_of(name), &key);
	while (!server_lock(server, key.slot))
		if (!batch_run_share(&batch, server))
			sched_yield();
	const struct entry *e = keyspace_find(server_keys(server), &key, 0);
	ASSERT(e == NULL || number_parse(entry_value(e).at, entry_value(e).len, &value));
	server_unlock(server);
	return value;
}

static void *
read_and_apply(void *server)
{
	while (!stops) {
		unsigned later = 1 + (unsigned)prng_below(server_prng(server), COUNTERS - 1);
		int64_t newer = read_counter(server, later);
		unsigned earlier = (unsigned)prng_below(server_prng(server), later);
		ASSERT(read_counter(server, earlier) >= newer);
		if (!batch_run_share(&batch, server))
			sched_yield();
	}
	return NULL;
}

static enum verdict
judge(void *applier, const struct call *call)
{
	(void)applier, (void)call;
	return VERDICT_RUN;
}

static bool
delegate(void *applier)
{
	return batch_begin(&batch, applier, fixture->group.members[0]);
}

START_TEST(no_reader_sees_a_later_write_without_an_earlier_one)
{
	static const struct applier_rules rules = {.judge = judge, .delegate = delegate};
	static struct applier applier;
	int64_t db = 0;
	len = 0;
	for (unsigned i = 0; i < ROUNDS * COUNTERS; i++)
		len += (size_t)sprintf((char *)text + len,
				       "*3\r\n$6\r\nINCRBY\r\n$4\r\nc%03u\r\n$1\r\n1\r\n",
				       i % COUNTERS);
	begin(read_and_apply);
	struct server *server = fixture->group.members[0];
	struct reader reader = {.server = server, .in = {text, len, len}};
	applier_begin(&applier, &rules, &applier, &db);
	while (reader.from < len) {
		if (!batch_is_open(&batch)) {
			ASSERT(applier_run(&applier, &reader, 0) < REPLAY_BARRIER);
			sched_yield();
		} else if (batch_is_done(&batch)) {
			ASSERT(batch_end(&batch, &applier, &reader));
		} else {
			applier_parse(&applier, &reader);
			if (!batch_run_share(&batch, server))
				sched_yield();
		}
	}
	stop();
	for (unsigned i = 0; i < COUNTERS; i++)
		ck_assert_int_eq(read_counter(server, i), ROUNDS);
	ck_assert_uint_gt(batch.commands, 0);
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("replica", a_file_gives_the_same_keys_or_the_same_refusal,
			 no_reader_sees_a_later_write_without_an_earlier_one);
}
