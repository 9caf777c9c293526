/* tests/unit/app/data/migration/test_trim.c - deleting the keys of slots in steps. */
#include "app/data/migration/trim.h"

#include <stdio.h>

#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define KEYS          3000u /* of each database, in the large slot */
#define STEP_KEYS_MAX 64u

static struct session_fixture members[2];
static struct server_group group;
static struct trim trim;

/* With this clock, each step uses up a share. */
static uint64_t
quantum_at_every_look(void)
{
	static uint64_t ticks;
	return ticks += QUANTUM_US + 1;
}

static struct server *
begin(void)
{
	char line[64];
	session_fixture_open_group(members, &group, 2);
	for (unsigned i = 0; i < 2 * KEYS; i++) {
		snprintf(line, sizeof(line), "SET {large}%u v", i);
		session_fixture_line(members, i < KEYS ? "SELECT 0" : "SELECT 5");
		session_fixture_line(members, line);
	}
	session_fixture_line(members, "RPUSH {small} v");
	session_fixture_line(members, "SET {stays} v");
	trim = (struct trim){0};
	slot_bitmap_set(&trim.slots, slot_of("{large}"), true);
	slot_bitmap_set(&trim.slots, slot_of("{small}"), true);
	members[0].server->feed.on = true;
	members[0].server->hooks.process.ticks = quantum_at_every_look;
	members[0].server->hooks.process.ticks_per_us = 1;
	return members[0].server;
}

static void
end(struct server *server)
{
	ck_assert_uint_eq(trim.deleted, 2 * KEYS + 1);
	ck_assert_uint_eq(server->feed.commands, trim.deleted);
	ck_assert_str_eq(session_fixture_line(members, "GET {stays}"), "$1\r\nv\r\n");
	ck_assert_uint_eq(keyspace_count(server->keys), 1);
	session_fixture_close_group(members, &group);
}

START_TEST(a_step_is_bounded_and_waits_for_a_busy_slot)
{
	struct server *server = begin();
	hold_slot(members[1].server, "{large}");
	ck_assert(!trim_step(&trim, server));
	ck_assert_uint_le(trim.deleted, 1);
	server_unlock(members[1].server);
	for (bool done = false; !done;) {
		uint64_t before = trim.deleted;
		turn_begin(server, server_ticks(server));
		done = trim_step(&trim, server);
		ck_assert_uint_le(trim.deleted - before, STEP_KEYS_MAX);
		ck_assert_uint_eq(keyspace_locks_held(server->keys), 0);
	}
	end(server);
}
END_TEST

START_TEST(the_rest_can_be_deleted_at_once)
{
	struct server *server = begin();
	ck_assert(!trim_step(&trim, server));
	server_begin_barrier(server);
	trim_finish(&trim, server);
	server_end_barrier(server);
	ck_assert(trim_step(&trim, server));
	end(server);
}
END_TEST

int
main(void)
{
	return RUN_CASES("trim", a_step_is_bounded_and_waits_for_a_busy_slot,
			 the_rest_can_be_deleted_at_once);
}
