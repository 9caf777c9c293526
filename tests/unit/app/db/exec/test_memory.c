/* tests/unit/app/db/exec/test_memory.c - maxmemory in a server, and in a group of them: who is
 * refused, who goes, what replicas hear. */
#include <stdio.h>
#include <string.h>

#include "app/db/exec/clients/client_memory.h"
#include "app/db/exec/memory.h"
#include "app/db/store/defrag.h"
#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define MEMBERS 2
#define KEYS    2000
/* below maxmemory: a credit does not matter to a server that is alone */
#define SLACK          8192
#define OOM            "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
#define EVICT_TURN_MAX (SHARE_UNITS / EVICT_UNITS)
#define TURNS_MAX      1000

static struct session_fixture talks[MEMBERS];
static struct server_group group;

static struct session_fixture *
open_alone(const char *policy)
{
	struct session_fixture *t = &talks[0];
	char line[64];
	session_fixture_open(t, NULL, 0);
	snprintf(line, sizeof(line), "CONFIG SET maxmemory-policy %s", policy);
	ck_assert_str_eq(session_fixture_line(t, line), "+OK\r\n");
	return t;
}

static void
fill(struct session_fixture *t, unsigned from, unsigned to, const char *more)
{
	char line[128];
	for (unsigned i = from; i < to; i++) {
		snprintf(line, sizeof(line),
			 "SET key:%u 0123456789012345678901234567890123456789%s", i, more);
		ck_assert_str_eq(session_fixture_line(t, line), "+OK\r\n");
	}
}

static void
limit(struct session_fixture *t, uint64_t bytes)
{
	char line[64];
	snprintf(line, sizeof(line), "CONFIG SET maxmemory %lu", bytes);
	ck_assert_str_eq(session_fixture_line(t, line), "+OK\r\n");
}

static void
next_turn(struct session_fixture *t)
{
	server_set_time(t->server, SESSION_FIXTURE_UNIX_MS, t->server->now_us + 1000);
}

START_TEST(noeviction_refuses_what_needs_room_and_nothing_else)
{
	static const char *const refused[] = {
		"SET a b",         "GETSET key:1 b",    "APPEND key:1 b", "SETRANGE key:1 0 b",
		"INCR n",          "MSET a 1 b 2",      "SETBIT b 1 1",   "COPY key:1 a",
		"SET key:1 b GET", "GETSET key:1 other"};
	struct session_fixture *t = open_alone("noeviction");
	fill(t, 0, 10, "");
	limit(t, memory_used(t->server) - 1);
	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++)
		ck_assert_str_eq(session_fixture_line(t, refused[i]), OOM);
	ck_assert_str_eq(session_fixture_line(t, "EXPIRE key:1 100"), ":1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "STRLEN key:1"), ":40\r\n");
	ck_assert_str_eq(session_fixture_line(t, "DEL key:1 key:2"), ":2\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), "+OK\r\n");
	ck_assert_uint_eq(server_counters(t->server)->evicted_keys, 0);
	session_fixture_close(t);
}
END_TEST

static void *
move_nowhere(struct allocator *a, void *at, size_t size)
{
	(void)a;
	(void)size;
	return at;
}

static uint64_t
slow_ticks(void)
{
	static uint64_t ticks;
	return ticks += 100;
}

/* Lets so much time pass with so many MB of holes, and returns whether a pass is running then. The
 * clock is so slow that a tick takes one step. */
static bool
defragments_after(struct session_fixture *t, uint64_t ms, size_t waste_mb)
{
	static _Atomic size_t mapped;
	mapped = keyspace_used(t->server->keys) + (waste_mb << 20);
	t->server->data->mapped = &mapped;
	server_set_time(t->server, SESSION_FIXTURE_UNIX_MS, t->server->now_us + 1000 * ms);
	t->server->hooks.process.ticks = slow_ticks;
	t->server->hooks.process.ticks_per_us = 1;
	turn_begin(t->server, slow_ticks());
	memory_tick(t->server);
	return defrag_is_running(t->server->keys);
}

START_TEST(only_lasting_holes_are_removed_while_memory_is_plentiful)
{
	struct overdraft overdraft = {.size = 64 << 20, .capacity = 1000 << 20};
	struct session_fixture *t = open_alone("noeviction");
	fill(t, 0, KEYS, "");
	t->server->data->move = move_nowhere;
	t->server->data->overdraft = &overdraft;
	for (unsigned round = 0; round < 3; round++)
		ck_assert(!defragments_after(t, 2000, 0) && !defragments_after(t, 2000, 100));
	ck_assert(defragments_after(t, 1000, 100));
	while (defragments_after(t, 1, 100))
		;
	ck_assert_uint_eq(server_counters(t->server)->kept_keys, KEYS);
	ck_assert(!defragments_after(t, 1, 400) && defragments_after(t, 1, 500));
	session_fixture_close(t);
}
END_TEST

START_TEST(holes_stay_if_maxmemory_never_needs_their_pages)
{
	struct overdraft overdraft = {.size = 64 << 20, .capacity = 1000 << 20};
	struct session_fixture *t = open_alone("noeviction");
	fill(t, 0, KEYS, "");
	limit(t, 700 << 20);
	t->server->data->move = move_nowhere;
	t->server->data->overdraft = &overdraft;
	ck_assert(!defragments_after(t, 1, 0) && !defragments_after(t, 5000, 140));
	ck_assert(defragments_after(t, 3000, 160));
	session_fixture_close(t);
}
END_TEST

START_TEST(half_of_the_overdraft_stands_in_for_fragmented_pages)
{
	struct session_fixture *t = open_alone("noeviction");
	size_t used = memory_used(t->server);
	struct overdraft overdraft = {.size = used, .capacity = used / 8 * 10};
	_Atomic size_t lack = 1000;
	t->server->data->overdraft = &overdraft;
	t->server->data->lack = &lack;
	fill(t, 0, 1, "");
	overdraft.used = used / 2;
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), OOM);
	overdraft.used = used / 3;
	fill(t, 1, 2, "");
	overdraft.capacity = used / 9 * 10;
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), OOM);
	session_fixture_close(t);
}
END_TEST

START_TEST(a_pass_rests_between_its_steps_unless_holes_exceed_the_free_memory)
{
	struct overdraft overdraft = {.size = 64 << 20, .capacity = 1000 << 20};
	struct session_fixture *t = open_alone("noeviction");
	struct server *server = t->server;
	fill(t, 0, KEYS, "");
	server->data->move = move_nowhere;
	server->data->overdraft = &overdraft;
	ck_assert(!defragments_after(t, 1, 0) && defragments_after(t, 3000, 400));
	uint64_t work = keyspace_counters(server->keys)->work;
	server->memory.over = server->memory.lazyfree_pending = false;
	ck_assert_uint_eq(server_next_at(server), server->now_us + 2000);
	ck_assert(defragments_after(t, 1, 400));
	ck_assert_uint_eq(keyspace_counters(server->keys)->work, work);
	ck_assert(defragments_after(t, 0, 600));
	ck_assert_uint_gt(keyspace_counters(server->keys)->work, work);
	ck_assert_uint_le(server_next_at(server), server->now_us);
	session_fixture_close(t);
}
END_TEST

static const struct keyspace *clocked_keys;

static uint64_t
tick_per_move(void)
{
	return keyspace_counters(clocked_keys)->work;
}

START_TEST(a_pass_moves_as_much_as_fits_into_a_quantum)
{
	struct overdraft overdraft = {.size = 64 << 20, .capacity = 1000 << 20};
	struct session_fixture *t = open_alone("noeviction");
	struct server *server = t->server;
	fill(t, 0, KEYS, "");
	server->data->move = move_nowhere;
	server->data->overdraft = &overdraft;
	ck_assert(!defragments_after(t, 1, 0) && defragments_after(t, 3000, 400));
	clocked_keys = server->keys;
	server->hooks.process.ticks = tick_per_move;
	for (uint64_t moves_per_us = 2; moves_per_us <= 32; moves_per_us *= 4) {
		uint64_t began = tick_per_move(), fitting = moves_per_us * QUANTUM_US;
		server->hooks.process.ticks_per_us = moves_per_us;
		server_set_time(server, SESSION_FIXTURE_UNIX_MS, server->memory.defrag_at_us);
		turn_begin(server, began);
		memory_tick(server);
		ck_assert_uint_ge(tick_per_move() - began, fitting);
		ck_assert_uint_le(tick_per_move() - began, 2 * fitting);
	}
	session_fixture_close(t);
}
END_TEST

START_TEST(a_pass_rests_less_in_a_node_that_has_grown_beyond_maxmemory)
{
	struct overdraft overdraft = {.size = 64 << 20, .capacity = 1000 << 20, .node_grows = true};
	struct session_fixture *t = open_alone("noeviction");
	struct server *server = t->server;
	fill(t, 0, KEYS, "");
	limit(t, 200 << 20);
	server->data->move = move_nowhere;
	server->data->overdraft = &overdraft;
	ck_assert(!defragments_after(t, 1, 0) && defragments_after(t, 3000, 190));
	ck_assert_uint_eq(server->memory.defrag_at_us, server->now_us + 2000);
	ck_assert(defragments_after(t, 2, 200));
	ck_assert_uint_eq(server->memory.defrag_at_us, server->now_us + 400);
	session_fixture_close(t);
}
END_TEST

START_TEST(the_debt_of_a_script_is_known_before_the_next_tick)
{
	struct session_fixture *t = open_alone("allkeys-lru");
	fill(t, 0, KEYS, "");
	limit(t, memory_used(t->server) + 500000);
	memory_tick(t->server);
	ck_assert(!memory_is_behind(t->server));
	ck_assert_str_eq(
		session_fixture_line(t, "EVAL return(redis.call('setrange','k',999999,'x')) 0"),
		":1000000\r\n");
	ck_assert(memory_is_behind(t->server));
	session_fixture_close(t);
}
END_TEST

/* Another lcore may have ended the pass for which this one's writes were waiting. */
START_TEST(writes_wait_for_no_pass_once_memory_is_plentiful)
{
	struct overdraft overdraft = {.size = 64 << 20, .capacity = 1000 << 20};
	struct session_fixture *t = open_alone("noeviction");
	fill(t, 0, KEYS, "");
	t->server->data->move = move_nowhere;
	t->server->data->overdraft = &overdraft;
	t->server->memory.moves_owed = 2 * SHARE_UNITS;
	ck_assert(!defragments_after(t, 1, 0) && !memory_is_behind(t->server));
	t->server->memory.moves_owed = 2 * SHARE_UNITS;
	ck_assert(defragments_after(t, 1, 600) && memory_is_behind(t->server));
	ck_assert(defragments_after(t, 1, 100) && !memory_is_behind(t->server));
	session_fixture_close(t);
}
END_TEST

/* As rdb_changes_since_last_save of redis-server 7.0.15. */
START_TEST(an_evicted_key_is_no_change_to_save)
{
	struct session_fixture *t = open_alone("allkeys-random");
	fill(t, 0, KEYS, "");
	limit(t, memory_used(t->server) - SLACK);
	fill(t, KEYS, KEYS + 1, "");
	ck_assert_uint_gt(server_counters(t->server)->evicted_keys, 0);
	ck_assert_uint_eq(keyspace_counters(t->server->keys)->changes, KEYS + 1);
	session_fixture_close(t);
}
END_TEST

/* As in Redis 7.4 and later. */
START_TEST(only_a_transaction_that_adds_data_needs_room)
{
	struct session_fixture *t = open_alone("noeviction");
	fill(t, 0, 10, "");
	limit(t, memory_used(t->server) - 1);
	ck_assert_str_eq(session_fixture_line(t, "MULTI"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(t, "STRLEN key:1"), "+QUEUED\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SET key:1 v"), OOM);
	const char *reply = session_fixture_line(t, "EXEC");
	ck_assert_msg(strncmp(reply, "-EXECABORT ", 11) == 0, "%s", reply);
	ck_assert_str_eq(session_fixture_line(t, "MULTI"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(t, "STRLEN key:1"), "+QUEUED\r\n");
	ck_assert_str_eq(session_fixture_line(t, "EXEC"), "*1\r\n:40\r\n");
	session_fixture_close(t);
}
END_TEST

/* Else a snapshot at the limit evicted one key after another, and kept dozens for each. */
START_TEST(what_a_snapshot_keeps_is_not_counted)
{
	struct session_fixture *t = open_alone("noeviction");
	fill(t, 0, 10, "");
	limit(t, memory_used(t->server) - 1);
	t->server->memory.snapshot_bytes = 1000;
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), "+OK\r\n");
	ck_assert_ptr_nonnull(strstr(session_fixture_line(t, "INFO memory"),
				     "\r\nmem_not_counted_for_evict:1000\r\n"));
	t->server->memory.snapshot_bytes = 0;
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), OOM);
	session_fixture_close(t);
}
END_TEST

static void
take_nothing(void *owner, uint32_t db, const struct entry *e)
{
	(void)db;
	(void)owner;
	(void)e;
}

/* redis-server's parent has the memory back at once, and counts nothing of what the child that
 * saves still has. */
START_TEST(what_is_flushed_under_a_snapshot_makes_room_and_eviction_goes_on)
{
	struct session_fixture *t = open_alone("allkeys-lru");
	fill(t, 0, KEYS, "");
	uint64_t keys_bytes = memory_used(t->server);
	limit(t, keys_bytes + SLACK);
	t->server->watch.take = take_nothing;
	ck_assert(keyspace_guard(t->server->keys, NULL));
	ck_assert_str_eq(session_fixture_line(t, "FLUSHDB"), "+OK\r\n");
	fill(t, 0, KEYS / 2, "");
	while (!keyspace_release_some(t->server->keys, 100))
		;
	uint64_t kept = keyspace_kept(t->server->keys);
	ck_assert_uint_eq(server_counters(t->server)->evicted_keys, 0);
	for (unsigned i = KEYS; i < 8 * KEYS; i++) {
		fill(t, i, i + 1, "");
		next_turn(t);
		server_tick(t->server, 1000);
		ck_assert_uint_le(memory_used(t->server), kept + keys_bytes + 2 * SLACK);
	}
	ck_assert_uint_gt(server_counters(t->server)->evicted_keys, KEYS);
	keyspace_unguard(t->server->keys);
	server_release_soon(t->server);
	while (server_next_at(t->server) <= t->server->now_us ||
	       t->server->memory.lazyfree_pending) {
		next_turn(t);
		server_tick(t->server, 1000);
	}
	ck_assert_uint_eq(keyspace_kept(t->server->keys), 0);
	session_fixture_close(t);
}
END_TEST

/* Each allocation of a write to a replica fails once. */
START_TEST(what_a_write_drops_for_lack_of_memory_is_counted)
{
	unsigned events = 0, expires = 0;
	for (unsigned nth = 1; nth < 20; nth++) {
		struct session_fixture *t = open_alone("noeviction");
		session_fixture_line(t,
				     "CONFIG SET notify-keyspace-events KEA replica-read-only no");
		atomic_store(&t->server->group->mode, SLOT_MODE_REPLICA | SLOT_MODE_LINK_UP);
		t->memory.refuse_in = nth;
		session_fixture_line(t, "SET k v EX 100");
		t->memory.refuse_in = 0;
		const char *info = session_fixture_line(t, "INFO stats");
		events += strstr(info, "keyspace_events_dropped:1\r\n") != NULL;
		expires += strstr(info, "slave_expires_dropped:1\r\n") != NULL;
		session_fixture_close(t);
	}
	ck_assert_uint_ge(events, 4); /* "set" and "expire", each on two channels */
	ck_assert_uint_gt(expires, 0);
}
END_TEST

/* Memory is refused below maxmemory: the handler answers, once, and nothing has changed. */
START_TEST(a_handler_whose_memory_is_refused_says_so_and_keeps_the_old_value)
{
	static const char *const lines[] = {"GETSET k 0123456789012345",
					    "SET k 0123456789012345 GET",
					    "SET k 0123456789012345",
					    "APPEND k 0123456789012345",
					    "GETEX k EX 100",
					    "EXPIRE k 100"};
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		struct session_fixture *t = open_alone("noeviction");
		ck_assert_str_eq(session_fixture_line(t, "SET k old"), "+OK\r\n");
		t->memory.refuse_all = true;
		ck_assert_str_eq(session_fixture_line(t, lines[i]), OOM);
		ck_assert_str_eq(session_fixture_line(t, "GET k"), "$3\r\nold\r\n");
		ck_assert_str_eq(session_fixture_line(t, "TTL k"), ":-1\r\n");
		t->memory.refuse_all = false;
		session_fixture_close(t);
	}
}
END_TEST

START_TEST(an_old_value_is_told_after_the_new_one_has_its_place)
{
	struct session_fixture *t = open_alone("noeviction");
	ck_assert_str_eq(session_fixture_line(t, "GETSET k one"), "$-1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "GETSET k second"), "$3\r\none\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SET k third GET"), "$6\r\nsecond\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SET k no NX GET"), "$5\r\nthird\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SETRANGE k 5000 x"), ":5001\r\n"); /* a blob */
	ck_assert_str_eq(session_fixture_line(t, "STRLEN k"), ":5001\r\n");
	ck_assert_int_eq(strncmp(session_fixture_line(t, "GETSET k fourth"), "$5001\r\nthird", 12),
			 0);
	ck_assert_str_eq(session_fixture_line(t, "GET k"), "$6\r\nfourth\r\n");
	session_fixture_close(t);
}
END_TEST

START_TEST(every_policy_makes_room_before_the_command)
{
	for (unsigned p = EVICT_ALL_LRU; p < EVICT_POLICIES; p++) {
		struct session_fixture *t = open_alone(evict_policy_name((enum evict_policy)p));
		fill(t, 0, KEYS, " EX 1000");
		limit(t, memory_used(t->server) + SLACK);
		uint64_t max = t->server->config.maxmemory;
		for (unsigned i = KEYS; i < 3 * KEYS; i++) {
			fill(t, i, i + 1, " EX 1000");
			ck_assert_uint_le(memory_used(t->server), max + 4096);
		}
		ck_assert_uint_ge(memory_used(t->server), max - max / 100);
		ck_assert_uint_ge(server_counters(t->server)->evicted_keys, KEYS);
		ck_assert_uint_eq(server_counters(t->server)->evicted_keys,
				  3 * KEYS - keyspace_count(t->server->keys));
		keyspace_check(t->server->keys);
		session_fixture_close(t);
	}
}
END_TEST

/* Without maxmemory, or below it: a policy says that old keys may go before new ones are
 * refused. */
START_TEST(keys_are_evicted_when_memory_has_run_out)
{
	struct session_fixture *t = open_alone("allkeys-lru");
	fill(t, 0, KEYS, "");
	size_t full = t->server->data->used;
	_Atomic size_t lack = 4096;
	t->server->data->lack = &lack;
	for (unsigned i = KEYS; i < 2 * KEYS; i += 10) {
		fill(t, i, i + 10, "");
		next_turn(t);
	}
	ck_assert_uint_gt(t->server->counters.evicted_keys, KEYS / 2);
	ck_assert_uint_le(t->server->data->used, full);
	ck_assert_str_eq(session_fixture_line(t, "CONFIG SET maxmemory-policy noeviction"),
			 "+OK\r\n");
	uint64_t evicted = t->server->counters.evicted_keys;
	lack = 0;
	next_turn(t);
	ck_assert_str_eq(session_fixture_line(t, "XADD s 1-1 a b"), "$3\r\n1-1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "XGROUP CREATE s g 0"), "+OK\r\n");
	lack = 4096;
	next_turn(t);
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), OOM);
	ck_assert_str_eq(
		session_fixture_line(t, "XREADGROUP GROUP g c STREAMS s >"),
		"*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n");
	ck_assert_uint_eq(t->server->counters.evicted_keys, evicted);
	lack = 0; /* the limit ends with the shortage */
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), "+OK\r\n");
	session_fixture_close(t);
}
END_TEST

/* The reply of XREADGROUP begins when nothing can fail any more. */
START_TEST(a_reader_without_memory_for_its_name_gets_an_error)
{
	struct session_fixture *t = open_alone("noeviction");
	ck_assert_str_eq(session_fixture_line(t, "XADD s 1-1 a b"), "$3\r\n1-1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "XGROUP CREATE s g 0"), "+OK\r\n");
	t->memory.refuse_in = 1;
	ck_assert_str_eq(session_fixture_line(t, "XREADGROUP GROUP g c STREAMS s >"), OOM);
	ck_assert_str_eq(session_fixture_line(t, "XREADGROUP GROUP g c NOACK STREAMS s 0"),
			 "*1\r\n*2\r\n$1\r\ns\r\n*0\r\n");
	session_fixture_close(t);
}
END_TEST

START_TEST(a_volatile_policy_refuses_when_nothing_expires)
{
	struct session_fixture *t = open_alone("volatile-ttl");
	fill(t, 0, 10, "");
	limit(t, memory_used(t->server) - 1);
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), OOM);
	ck_assert_str_eq(session_fixture_line(t, "EXPIRE key:3 100"), ":1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(t, "EXISTS key:3"), ":0\r\n");
	ck_assert_uint_eq(server_counters(t->server)->evicted_keys, 1);
	session_fixture_close(t);
}
END_TEST

START_TEST(replicas_hear_of_an_eviction_before_its_cause)
{
	struct session_fixture *t = open_alone("allkeys-random");
	ck_assert_str_eq(session_fixture_line(t, "SET only 1"), "+OK\r\n");
	t->server->feed.on = true;
	/* What is fed takes memory, too. */
	ck_assert_str_eq(session_fixture_line(t, "SET only 2"), "+OK\r\n");
	feed_take(t->server);
	limit(t, memory_used(t->server) - 1);
	ck_assert_str_eq(session_fixture_line(t, "SET next 2"), "+OK\r\n");
	struct span fed = feed_take(t->server);
	ck_assert_msg(span_equal(fed, SPAN("*2\r\n$3\r\nDEL\r\n$4\r\nonly\r\n"
					   "*3\r\n$3\r\nSET\r\n$4\r\nnext\r\n$1\r\n2\r\n")),
		      "%.*s", (int)fed.len, (const char *)fed.at);
	session_fixture_close(t);
}
END_TEST

/* Nobody writes: turns do it. See memory.h "Eviction debt". */
START_TEST(lowering_maxmemory_evicts_in_steps)
{
	struct session_fixture *t = open_alone("allkeys-lru");
	fill(t, 0, KEYS, "");
	uint64_t used = memory_used(t->server), before = KEYS;
	unsigned turns = 0;
	limit(t, used - (uint64_t)KEYS / 2 * 50);
	while (server_next_at(t->server) <= t->server->now_us && turns++ < TURNS_MAX) {
		next_turn(t);
		server_tick(t->server, 1000);
		uint64_t count = keyspace_count(t->server->keys);
		ck_assert_uint_le(before - count, EVICT_TURN_MAX);
		before = count;
	}
	ck_assert_uint_gt(turns, 1);
	ck_assert_uint_lt(turns, TURNS_MAX);
	ck_assert_uint_le(memory_used(t->server), t->server->config.maxmemory);
	session_fixture_close(t);
}
END_TEST

/* The arguments say nothing of what these commands allocate. See memory.h "Eviction debt". */
START_TEST(one_turn_evicts_as_much_as_its_commands_have_added)
{
	enum { ADDED = 5000, CALLS = 15 };
	struct session_fixture *t = open_alone("allkeys-random");
	char line[64];
	fill(t, 0, 10 * KEYS, "");
	limit(t, memory_used(t->server));
	for (unsigned i = 0; i < CALLS; i++) {
		snprintf(line, sizeof(line), "SETRANGE long:%u %u x", i, ADDED);
		ck_assert_int_eq(session_fixture_line(t, line)[0], ':');
	}
	ck_assert_uint_gt(t->server->counters.evicted_keys, 2 * EVICT_TURN_MAX);
	ck_assert_uint_le(memory_used(t->server), t->server->config.maxmemory + 2 * ADDED);
	session_fixture_close(t);
}
END_TEST

/* Returns how many keys a write and the tick of its turn evict from a cache that is too full. */
static uint64_t
evicted_in_turn_of(struct session_fixture *t, unsigned value_bytes)
{
	static const uint8_t value[4096];
	uint64_t before = t->server->counters.evicted_keys;
	turn_begin(t->server, 0);
	session_fixture_identify(t, "SET k v");
	t->argv[2] = (struct span){value, value_bytes};
	session_fixture_writer(t);
	dispatch(t->server, &t->call, &t->writer);
	ck_assert_str_eq(session_fixture_reply(t), "+OK\r\n");
	server_tick(t->server, 0);
	return t->server->counters.evicted_keys - before;
}

/* See memory.h "One share of eviction". */
START_TEST(a_large_write_and_its_tick_evict_for_one_share_together)
{
	struct session_fixture *t = open_alone("allkeys-random");
	fill(t, 0, 10 * KEYS, "");
	limit(t, memory_used(t->server) / 2);
	ck_assert_uint_eq(evicted_in_turn_of(t, 4096), EVICT_TURN_MAX);
	ck_assert_uint_eq(evicted_in_turn_of(t, 4000), 2 * EVICT_TURN_MAX);
	session_fixture_close(t);
}
END_TEST

static uint64_t
tick_at_every_look(void)
{
	static uint64_t ticks;
	return ticks += 10;
}

/* With this clock, four victims take at least 10 us. See memory.h "Eviction debt". */
START_TEST(a_call_or_a_tick_stops_evicting_when_its_time_is_up)
{
	struct session_fixture *t = open_alone("allkeys-random");
	const uint64_t *evicted = &t->server->counters.evicted_keys;
	fill(t, 0, 10 * KEYS, "");
	limit(t, memory_used(t->server) + SLACK);
	t->server->hooks.process.ticks = tick_at_every_look;
	t->server->hooks.process.ticks_per_us = 1;
	ck_assert_int_eq(session_fixture_line(t, "SETRANGE long 200000 x")[0], ':');
	turn_begin(t->server, tick_at_every_look());
	ck_assert_str_eq(session_fixture_line(t, "SET k v"), "+OK\r\n");
	uint64_t by_call = *evicted;
	ck_assert(by_call > 0 && by_call <= 4 * (QUANTUM_US / 10 + 1));
	next_turn(t);
	server_tick(t->server, 0);
	ck_assert(*evicted > by_call && *evicted - by_call <= 4 * (QUANTUM_US / 10 + 1));
	session_fixture_close(t);
}
END_TEST

static uint64_t
evicted_after_commands(struct server *server, uint64_t commands_us)
{
	uint64_t before = server->counters.evicted_keys, now = tick_at_every_look();
	turn_begin(server, now - commands_us);
	turn_mark_at(server, PHASE_COMMAND, now);
	server_tick(server, 0);
	turn_settle(server, (struct turn_jobs){.behind = server_is_behind(server)});
	return server->counters.evicted_keys - before;
}

START_TEST(eviction_takes_a_quantum_or_as_long_as_the_commands)
{
	struct session_fixture *t = open_alone("allkeys-random");
	fill(t, 0, 10 * KEYS, "");
	limit(t, memory_used(t->server) + SLACK);
	t->server->hooks.process.ticks = tick_at_every_look;
	t->server->hooks.process.ticks_per_us = 1;
	ck_assert_int_eq(session_fixture_line(t, "SETRANGE long 200000 x")[0], ':');
	evicted_after_commands(t->server, 0);
	uint64_t alone = evicted_after_commands(t->server, 0);
	ck_assert(alone > 0 && alone <= 4 * (QUANTUM_US / 10 + 1));
	ck_assert_uint_ge(evicted_after_commands(t->server, QUANTUM_MAX_US),
			  4 * (QUANTUM_MAX_US / 10 - 2));
	session_fixture_close(t);
}
END_TEST

/* Valkey 9.1 stays within one value of the limit. */
START_TEST(few_keys_with_a_ttl_in_a_large_slot_do_not_let_memory_grow)
{
	enum { ADDED = 10000 };
	struct session_fixture *t = open_alone("volatile-lru");
	char line[64];
	for (unsigned i = 0; i < 50 * KEYS; i++) {
		snprintf(line, sizeof(line), "SET {tag}%u x%s", i, i < 3 ? " EX 1000" : "");
		ck_assert_str_eq(session_fixture_line(t, line), "+OK\r\n");
	}
	uint64_t most = memory_used(t->server);
	limit(t, most);
	for (unsigned i = 0; i < 100; i++) {
		snprintf(line, sizeof(line), "SETRANGE long:%u %u x", i, ADDED);
		session_fixture_line(t, line);
	}
	ck_assert_str_eq(session_fixture_line(t, "SET k v"), OOM);
	ck_assert_uint_eq(t->server->counters.evicted_keys, 3);
	ck_assert_uint_le(memory_used(t->server), most + most / 256 + 2 * ADDED);
	session_fixture_close(t);
}
END_TEST

/* Valkey 9.1 evicts all of them first. */
START_TEST(the_idle_keys_of_a_small_database_go_first)
{
	struct session_fixture *t = open_alone("allkeys-lru");
	session_fixture_line(t, "SELECT 1");
	fill(t, 0, 100, "");
	server_set_time(t->server, SESSION_FIXTURE_UNIX_MS + 10000, t->server->now_us);
	session_fixture_line(t, "SELECT 0");
	fill(t, 0, 4 * KEYS, "");
	limit(t, memory_used(t->server));
	fill(t, 4 * KEYS, 4 * KEYS + 500, "");
	ck_assert_uint_eq(keyspace_count_of(t->server->keys, 1), 0);
	session_fixture_close(t);
}
END_TEST

/* memory.h "No eviction in a pause". */
START_TEST(nothing_is_evicted_while_the_offset_must_stand_still)
{
	struct session_fixture *t = open_alone("allkeys-lru");
	fill(t, 0, 1000, "");
	limit(t, memory_used(t->server) / 2);
	t->server->delayed = ACTION_CHANGE;
	next_turn(t);
	server_tick(t->server, 1000);
	ck_assert_uint_eq(keyspace_count(t->server->keys), 1000);
	session_fixture_line(t, "MULTI");
	ck_assert_str_eq(session_fixture_line(t, "GET k"), "+QUEUED\r\n"); /* takes memory, too */
	session_fixture_line(t, "DISCARD");
	ck_assert_uint_eq(keyspace_count(t->server->keys), 1000);
	t->server->delayed = 0;
	next_turn(t);
	server_tick(t->server, 1000);
	ck_assert_uint_eq(keyspace_count(t->server->keys), 1000 - EVICT_TURN_MAX);
	session_fixture_close(t);
}
END_TEST

/* Opens a group whose first member has written all keys, into one slot. Returns its memory. */
static uint64_t
open_filled_group(void)
{
	char line[256];
	session_fixture_open_group(talks, &group, MEMBERS);
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(line, sizeof(line), "SET {a}%u %0200u", i, i);
		ck_assert_str_eq(session_fixture_line(&talks[0], line), "+OK\r\n");
	}
	return memory_used(talks[0].server) + memory_used(talks[1].server);
}

/* memory.h "Evict from any slot" */
START_TEST(a_lcore_evicts_any_key_whose_slot_is_not_busy)
{
	struct session_fixture *t = &talks[1];
	open_filled_group();
	session_fixture_line(t, "CONFIG SET maxmemory-policy allkeys-lru");
	limit(t, 1000); /* the servers themselves take more */
	hold_slot(talks[0].server, "a");
	ck_assert_str_eq(session_fixture_line(t, "SET b c"), "+OK\r\n");
	ck_assert_uint_eq(t->server->counters.evicted_keys, 0);
	server_unlock(talks[0].server);
	for (unsigned i = 0; i < TURNS_MAX && keyspace_count(t->server->keys) > 0; i++) {
		next_turn(t);
		server_tick(t->server, 1000);
	}
	ck_assert_uint_eq(t->server->counters.evicted_keys, KEYS + 1);
	ck_assert_str_eq(session_fixture_line(t, "SET b c"), OOM);
	session_fixture_close_group(talks, &group);
}
END_TEST

/* memory.h "Evict from any slot" with noeviction: FLUSHALL makes room for all lcores at once. */
START_TEST(no_key_is_evicted_until_an_evicted_client_is_freed)
{
	struct session_fixture *greedy = &talks[0], *other = &talks[1];
	limit(other, open_filled_group() - BUDGET_CREDIT);
	ck_assert_str_eq(session_fixture_line(other, "CONFIG SET maxmemory-clients 200000 "
						     "maxmemory-policy allkeys-random"),
			 "+OK\r\n");
	greedy->session.output_buffered = 200001;
	client_memory_count(greedy->server, &greedy->session);
	ck_assert_ptr_eq(client_memory_evict(greedy->server), &greedy->session);
	ck_assert_str_eq(session_fixture_line(other, "SET b c"), "+OK\r\n");
	ck_assert_uint_eq(other->server->counters.evicted_keys, 0);
	client_memory_settled(greedy->server);
	ck_assert_str_eq(session_fixture_line(other, "SET b c"), "+OK\r\n");
	ck_assert_uint_gt(other->server->counters.evicted_keys, 0);
	session_fixture_close_group(talks, &group);
}
END_TEST

static bool
never_moves(struct session *session)
{
	(void)session;
	return false;
}

/* The lcores' reserves let buffers exceed the capacity while the pool has free pages. */
START_TEST(a_stalled_client_is_evicted_above_the_capacity_although_no_pages_lack)
{
	struct session_fixture *t = open_alone("noeviction");
	struct server *server = t->server;
	size_t used = memory_used(server);
	struct overdraft overdraft = {.size = used, .used = 1, .capacity = 2 * used};
	server->data->overdraft = &overdraft;
	server->hooks.serve.moves = never_moves;
	t->session.output_buffered = used / 2;
	client_memory_count(server, &t->session);
	server_set_time(server, SESSION_FIXTURE_UNIX_MS, server->now_us + 1000000);
	ck_assert_ptr_null(client_memory_evict(server));
	overdraft.capacity = used / 2;
	ck_assert_str_eq(session_fixture_line(t, "SET a b"), OOM);
	ck_assert_ptr_eq(client_memory_evict(server), &t->session);
	session_fixture_close(t);
}
END_TEST

START_TEST(what_another_lcore_still_releases_is_as_good_as_free)
{
	struct session_fixture *flusher = &talks[0], *other = &talks[1];
	limit(other, open_filled_group() - BUDGET_CREDIT);
	ck_assert_str_eq(session_fixture_line(other, "SET b c"), OOM);
	ck_assert_str_eq(session_fixture_line(flusher, "FLUSHALL"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(other, "SET b c"), "+OK\r\n");
	limit(other, 1000); /* the servers themselves take more */
	for (unsigned i = 0; i < TURNS_MAX; i++) {
		next_turn(flusher);
		server_tick(flusher->server, 1000);
	}
	ck_assert_str_eq(session_fixture_line(other, "SET b c"), OOM);
	session_fixture_close_group(talks, &group);
}
END_TEST

enum discard { BY_DEL, BY_EXPIRY, BY_EVICTION, BY_FLUSH, BY_SLOT_DROP, DISCARD_COUNT };

static void
discard(struct session_fixture *t, enum discard how)
{
	if (how == BY_DEL) {
		session_fixture_line(t, "DEL list");
	} else if (how == BY_EXPIRY) {
		session_fixture_line(t, "PEXPIRE list 1");
		server_set_time(t->server, t->server->unix_ms + 2, t->server->now_us + 2000);
		session_fixture_line(t, "EXISTS list");
	} else if (how == BY_EVICTION) {
		session_fixture_line(t, "CONFIG SET maxmemory-policy allkeys-lru maxmemory 1");
		for (unsigned i = 0; i < TURNS_MAX && keyspace_count(t->server->keys) > 0; i++)
			session_fixture_line(t, "LPUSHX none x");
		limit(t, 0);
	} else if (how == BY_FLUSH) {
		session_fixture_line(t, "FLUSHALL");
	} else {
		hold_slot(t->server, "a");
		keyspace_slot_drop(t->server->keys, slot_of("a"));
		server_unlock(t->server);
	}
	ck_assert_str_eq(session_fixture_line(t, "DBSIZE"), ":0\r\n");
}

/* One member writes and the other discards. Neither has a tick. */
static uint64_t
peak_of_rounds(enum discard how, unsigned rounds)
{
	char line[256];
	uint64_t peak = 0;
	session_fixture_open_group(talks, &group, MEMBERS);
	while (rounds-- > 0) {
		for (unsigned i = 0; i < KEYS; i++) {
			snprintf(line, sizeof(line), "%s%0200u x",
				 how < BY_FLUSH ? "RPUSH list " : "SET {a}", i);
			session_fixture_line(&talks[0], line);
		}
		discard(&talks[1], how);
		uint64_t used = memory_used(talks[0].server) + memory_used(talks[1].server);
		peak = used > peak ? used : peak;
	}
	session_fixture_close_group(talks, &group);
	return peak;
}

START_TEST(a_writer_frees_what_another_lcore_has_discarded)
{
	for (enum discard how = 0; how < DISCARD_COUNT; how++)
		ck_assert_uint_le(peak_of_rounds(how, 20), peak_of_rounds(how, 2) + SLACK);
}
END_TEST

START_TEST(one_long_value_frees_few_flushed_keys)
{
	struct session_fixture *t = open_alone("noeviction");
	fill(t, 0, 10 * KEYS, "");
	uint64_t before = keyspace_counters(t->server->keys)->work;
	ck_assert_str_eq(session_fixture_line(t, "FLUSHALL"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SETRANGE long 999999 x"), ":1000000\r\n");
	ck_assert_uint_lt(keyspace_counters(t->server->keys)->work - before, SHARE_UNITS);
	session_fixture_close(t);
}
END_TEST

START_TEST(the_budget_is_never_below_what_is_used)
{
	struct budget b = {0};
	struct prng prng;
	int64_t used[3] = {0}, credit[3] = {0};
	uint64_t highest = 0;
	prng_seed(&prng, 5);
	for (unsigned step = 0; step < 100000; step++) {
		unsigned who = (unsigned)prng_below(&prng, 3);
		int64_t change = (int64_t)prng_below(&prng, 200000);
		uint64_t sum = 0; /* one lcore's figure may be negative, but not the sum */
		used[who] += prng_below(&prng, 2) || used[0] + used[1] + used[2] < change ? change
											  : -change;
		uint64_t taken = budget_settle(&b, &credit[who], used[who]);
		for (unsigned i = 0; i < 3; i++)
			sum += used[i];
		ck_assert_uint_ge(taken, sum);
		ck_assert_uint_le(taken - sum, UINT64_C(3) * 2 * BUDGET_CREDIT);
		highest = taken > highest ? taken : highest;
	}
	ck_assert_uint_eq(atomic_load(&b.peak), highest);
}
END_TEST

START_TEST(object_and_restore_speak_of_what_the_policy_keeps)
{
	struct session_fixture *t = open_alone("allkeys-lfu");
	ck_assert_str_eq(session_fixture_line(t, "SET k v"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(t, "OBJECT FREQ k"), ":5\r\n");
	/* The first rise is certain. */
	ck_assert_str_eq(session_fixture_line(t, "GET k"), "$1\r\nv\r\n");
	ck_assert_str_eq(session_fixture_line(t, "OBJECT FREQ k"), ":6\r\n");
	ck_assert_str_eq(session_fixture_line(t, "TTL k"), ":-1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "EXISTS k"), ":1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "OBJECT FREQ k"), ":6\r\n");
	ck_assert_int_eq(session_fixture_line(t, "OBJECT IDLETIME k")[0], '-');
	ck_assert_str_eq(session_fixture_line(t, "CONFIG SET maxmemory-policy volatile-ttl"),
			 "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(t, "SET k v"), "+OK\r\n");
	server_set_time(t->server, SESSION_FIXTURE_UNIX_MS + 10100, 10100000);
	ck_assert_str_eq(session_fixture_line(t, "OBJECT IDLETIME k"), ":10\r\n");
	ck_assert_int_eq(session_fixture_line(t, "OBJECT FREQ k")[0], '-');
	ck_assert_str_eq(session_fixture_line(t, "TOUCH k"), ":1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "OBJECT IDLETIME k"), ":0\r\n");
	session_fixture_close(t);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"memory", noeviction_refuses_what_needs_room_and_nothing_else,
		only_lasting_holes_are_removed_while_memory_is_plentiful,
		holes_stay_if_maxmemory_never_needs_their_pages,
		a_pass_rests_between_its_steps_unless_holes_exceed_the_free_memory,
		a_pass_moves_as_much_as_fits_into_a_quantum,
		a_pass_rests_less_in_a_node_that_has_grown_beyond_maxmemory,
		the_debt_of_a_script_is_known_before_the_next_tick,
		writes_wait_for_no_pass_once_memory_is_plentiful,
		an_evicted_key_is_no_change_to_save, only_a_transaction_that_adds_data_needs_room,
		what_a_snapshot_keeps_is_not_counted,
		half_of_the_overdraft_stands_in_for_fragmented_pages,
		what_is_flushed_under_a_snapshot_makes_room_and_eviction_goes_on,
		what_a_write_drops_for_lack_of_memory_is_counted,
		a_handler_whose_memory_is_refused_says_so_and_keeps_the_old_value,
		an_old_value_is_told_after_the_new_one_has_its_place,
		every_policy_makes_room_before_the_command,
		keys_are_evicted_when_memory_has_run_out,
		a_reader_without_memory_for_its_name_gets_an_error,
		a_volatile_policy_refuses_when_nothing_expires,
		replicas_hear_of_an_eviction_before_its_cause, lowering_maxmemory_evicts_in_steps,
		a_large_write_and_its_tick_evict_for_one_share_together,
		one_turn_evicts_as_much_as_its_commands_have_added,
		a_call_or_a_tick_stops_evicting_when_its_time_is_up,
		eviction_takes_a_quantum_or_as_long_as_the_commands,
		few_keys_with_a_ttl_in_a_large_slot_do_not_let_memory_grow,
		the_idle_keys_of_a_small_database_go_first,
		nothing_is_evicted_while_the_offset_must_stand_still,
		a_lcore_evicts_any_key_whose_slot_is_not_busy,
		what_another_lcore_still_releases_is_as_good_as_free,
		no_key_is_evicted_until_an_evicted_client_is_freed,
		a_stalled_client_is_evicted_above_the_capacity_although_no_pages_lack,
		a_writer_frees_what_another_lcore_has_discarded,
		one_long_value_frees_few_flushed_keys, the_budget_is_never_below_what_is_used,
		object_and_restore_speak_of_what_the_policy_keeps);
}
