/* tests/unit/app/data/repl/test_moving_slots.c - the tasks of slot migrations, and the keys that
 * they hide. The texts have the form that Redis 8.8 sends to its replicas. */
#include "tests/unit/runner.h"

#include "app/data/repl/moving_slots.h"
#include "app/data/stream/slot_claim.h"
#include "app/db/store/keyspace_hide.h"
#include "tests/unit/app/db/cmd/server_fixture.h"

#define NAME   "1111111111111111111111111111111111111111"
#define NODES  "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa:bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define SLOT_A 15495 /* of the key a */
#define RANGES "7-9 15495-15495"

#define TASK(what) SPAN(NAME ":" NODES ":" what ":" RANGES)

static struct server_fixture *fixture;
static struct keyspace *keys;
static struct moving_slots moving;

static void
begin(void)
{
	fixture = server_fixture_open(1);
	keys = server_keys(fixture->group.servers[0]);
	memset(&moving, 0, sizeof(moving));
	moving.group = server_group(fixture->group.servers[0]);
}

static void
end(void)
{
	keyspace_check(keys);
	server_fixture_close(fixture);
}

START_TEST(an_import_hides_its_keys_until_it_has_completed)
{
	begin();
	say(fixture, "MSET a 1 b 2");
	moving_take_text(&moving, TASK("import:connecting"));
	ck_assert(span_equal(moving_text(&moving, moving_task_of(&moving, 8), NULL),
			     TASK("import:connecting")));
	say(fixture, "SET {a}2 1");
	ck_assert_str_eq(say(fixture, "KEYS *"), "*1\r\n$1\r\nb\r\n");
	ck_assert_str_eq(say(fixture, "DBSIZE"), ":1\r\n");
	keyspace_check(keys);
	moving_take_text(&moving, TASK("import:completed"));
	ck_assert_str_eq(say(fixture, "DBSIZE"), ":3\r\n");
	ck_assert_ptr_null(moving_task_of(&moving, SLOT_A));
	end();
}
END_TEST

/* A recent import is claimed without a question, although its slots may have gone back since. */
START_TEST(only_a_task_from_a_stream_is_recent)
{
	for (unsigned origin = 0; origin < 3; origin++) {
		begin();
		stops_set(moving.group, STOP_LOADING_FILE, origin == 1);
		moving.group->mode = origin == 2 ? ROLE_REPLICA | SLOT_MODE_LOADING : ROLE_REPLICA;
		moving_take_text(&moving, TASK("import:connecting"));
		ck_assert(moving_task_of(&moving, SLOT_A)->is_recent == (origin == 0));
		end();
	}
}
END_TEST

START_TEST(slots_stay_hidden_in_new_and_in_flushed_databases)
{
	char command[32];
	begin();
	moving_take_range(&moving, SPAN(NAME), SLOT_A, SLOT_A);
	say(fixture, "SELECT 3");
	for (unsigned round = 0; round < 2; round++) {
		for (unsigned i = 0; i < 1000; i++) {
			snprintf(command, sizeof(command), "SET {a}%u 1 EX 100", i);
			say(fixture, command);
		}
		ck_assert_str_eq(say(fixture, "RANDOMKEY"), "$-1\r\n");
		ck_assert_uint_eq(keyspace_less_hidden(keys, 3, true, 1000), 0);
		ck_assert(!keyspace_has_keys(keys, false)); /* so none can be evicted */
		say(fixture, "FLUSHALL");
	}
	moving_clear(&moving);
	ck_assert(!keyspace_hides(keys));
	end();
}
END_TEST

START_TEST(hidden_keys_expire_when_they_are_shown)
{
	begin();
	uint64_t later_ms = server_unix_ms(fixture->group.servers[0]) + 2000;
	moving_take_range(&moving, SPAN(NAME), SLOT_A, SLOT_A);
	say(fixture, "SET a 1 EX 1");
	ck_assert_int_eq(keyspace_expire_some(keys, 100, later_ms), STEP_DONE);
	ck_assert_uint_eq(keyspace_count(keys), 1);
	keyspace_check(keys);
	moving_take_end(&moving, SPAN(NAME), true, SPAN(""));
	keyspace_expire_some(keys, 100, later_ms);
	ck_assert_uint_eq(keyspace_count(keys), 0);
	end();
}
END_TEST

START_TEST(spared_keys_are_listed_but_neither_expired_nor_evicted)
{
	static const char *const policies[] = {"CONFIG SET maxmemory-policy allkeys-random",
					       "CONFIG SET maxmemory-policy allkeys-lru"};
	begin();
	uint64_t later_ms = server_unix_ms(fixture->group.servers[0]) + 2000;
	say(fixture, "SET a 1 EX 1");
	keyspace_spare_slot(keys, SLOT_A);
	ck_assert_str_eq(say(fixture, "KEYS *"), "*1\r\n$1\r\na\r\n");
	keyspace_expire_some(keys, 100, later_ms);
	say(fixture, "CONFIG SET maxmemory 1");
	for (unsigned i = 0; i < 2; i++) {
		ck_assert_str_eq(say(fixture, policies[i]), "+OK\r\n");
		say(fixture, "SET b 1");
		ck_assert_uint_eq(keyspace_slot_count(keys, SLOT_A), 1);
	}
	keyspace_hide_slot(keys, SLOT_A, false);
	keyspace_expire_some(keys, 100, later_ms);
	ck_assert_uint_eq(keyspace_slot_count(keys, SLOT_A), 0);
	end();
}
END_TEST

START_TEST(keys_that_outlive_their_task_are_leftovers)
{
	const struct span texts[][2] = {
		{TASK("import:connecting"), TASK("import:failed")},
		{SPAN(""), TASK("migrate:completed")},
	};
	for (unsigned i = 0; i < 2; i++) {
		begin();
		say(fixture, "SET a 1");
		moving_take_text(&moving, texts[i][0]);
		moving_take_text(&moving, texts[i][1]);
		ck_assert_ptr_null(moving_find(&moving, SPAN(NAME)));
		ck_assert_ptr_null(moving_task_of(&moving, 8));
		ck_assert(moving_task_of(&moving, SLOT_A) != NULL && !keyspace_hides(keys));
		end();
	}
}
END_TEST

START_TEST(a_stream_does_not_change_a_task_that_runs_here)
{
	begin();
	moving_take_text(&moving, TASK("import:takeover"));
	struct moving_task *task = moving_find(&moving, SPAN(NAME));
	ck_assert(task->decided);
	task->runner = task;
	moving_take_range(&moving, SPAN("other"), 7, 7);
	moving_take_text(&moving, TASK("import:failed"));
	moving_clear(&moving);
	ck_assert(moving_task_of(&moving, 7) == task && task->decided);
	end();
}
END_TEST

START_TEST(slots_beyond_the_limit_of_tasks_are_still_marked)
{
	char name[8];
	begin();
	for (uint16_t slot = 0; slot < 2 * MOVING_TASKS_MAX; slot++) {
		snprintf(name, sizeof(name), "%ux", slot);
		moving_take_range(&moving, span_of(name), slot, slot);
		ck_assert_ptr_nonnull(moving_task_of(&moving, slot));
	}
	end();
}
END_TEST

START_TEST(a_replica_knows_which_slots_its_primary_has_offered)
{
	static struct slot_claim slot_claim;
	begin();
	moving.slot_claim = &slot_claim;
	say(fixture, "SET a 1");
	moving_take_text(&moving, TASK("migrate:send-stream"));
	ck_assert(!slot_claim_is_given(&slot_claim, SLOT_A));
	moving_take_text(&moving, TASK("migrate:handoff"));
	ck_assert(slot_claim_is_given(&slot_claim, SLOT_A) && !slot_claim_is_given(&slot_claim, 6));
	moving_take_text(&moving, TASK("migrate:failed"));
	ck_assert(!slot_claim_is_given(&slot_claim, SLOT_A));
	moving_take_text(&moving, TASK("import:takeover"));
	ck_assert(!slot_claim_is_given(&slot_claim, SLOT_A));
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("moving_slots", an_import_hides_its_keys_until_it_has_completed,
			 only_a_task_from_a_stream_is_recent,
			 slots_stay_hidden_in_new_and_in_flushed_databases,
			 hidden_keys_expire_when_they_are_shown,
			 spared_keys_are_listed_but_neither_expired_nor_evicted,
			 keys_that_outlive_their_task_are_leftovers,
			 a_stream_does_not_change_a_task_that_runs_here,
			 a_replica_knows_which_slots_its_primary_has_offered,
			 slots_beyond_the_limit_of_tasks_are_still_marked);
}
