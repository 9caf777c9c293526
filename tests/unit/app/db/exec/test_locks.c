/* tests/unit/app/db/exec/test_locks.c - when a member takes and releases slots,
 * while another member holds some. The slots of the keys ascend in the order b, c, d, a. */
#include <stdio.h>

#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture members[2], *const t = &members[0];
static struct server_group group;
static struct server *self, *other;
static char events[256]; /* what the hooks have seen, in order */

/* Returns which of the keys a to d the first member holds. */
static const char *
held(void)
{
	static char keys[5];
	size_t count = 0;
	for (char key[2] = "a"; key[0] <= 'd'; key[0]++)
		if (keyspace_holder(self->keys, slot_of(key)) == 1)
			keys[count++] = key[0];
	keys[count] = '\0';
	return keys;
}

static void
note(const char *what)
{
	size_t len = strlen(events);
	snprintf(events + len, sizeof(events) - len, "%s(%s) ", what, held());
}

static void
reveal(void *publisher)
{
	(void)publisher;
	note(feed_take(self).len > 0 ? "append" : "mail");
}

static void
publish(void *publisher, uint32_t targets, unsigned kind, struct span channel, struct span text)
{
	(void)publisher, (void)targets, (void)kind, (void)channel, (void)text;
}

static void
setup(void)
{
	session_fixture_open_group(members, &group, 2);
	self = members[0].server;
	other = members[1].server;
	self->feed.on = true;
	self->hooks.serve.reveal = reveal;
	self->hooks.serve.publish = publish;
	events[0] = '\0';
}

static void
teardown(void)
{
	ck_assert_uint_eq(keyspace_locks_held(self->keys), 0);
	session_fixture_close_group(members, &group);
}

/* Runs a call of a group: its locks stay. Returns false if a slot is busy. */
static bool
run(const char *words)
{
	session_fixture_identify(t, words);
	session_fixture_writer(t);
	if (!call_lock(self, &t->call, false))
		return false;
	call_execute(self, &t->call, &t->writer);
	return true;
}

#define RUNS_AND_HOLDS(words, keys)                                                                \
	do {                                                                                       \
		ck_assert(run(words));                                                             \
		ck_assert_str_eq(held(), keys);                                                    \
	} while (0)

/* locks.h "Locked until appended" and "Early release" */
START_TEST(changed_slots_stay_locked_until_one_append_and_others_do_not)
{
	setup();
	RUNS_AND_HOLDS("GET d", "d");
	RUNS_AND_HOLDS("SET a 1", "a");
	RUNS_AND_HOLDS("GET b", "ab");
	RUNS_AND_HOLDS("SET c 1", "ac");
	RUNS_AND_HOLDS("DEL d", "acd"); /* it changes nothing */
	RUNS_AND_HOLDS("PING", "ac");
	ck_assert_str_eq(events, "");
	server_unlock(self);
	ck_assert_str_eq(events, "append(ac) ");
	RUNS_AND_HOLDS("GET a", "a");
	server_unlock(self);
	ck_assert_str_eq(events, "append(ac) ");
	teardown();
}
END_TEST

START_TEST(a_read_that_finds_its_key_expired_has_changed_the_slot)
{
	setup();
	session_fixture_line(&members[1], "SET a 1 PX 5");
	server_set_time(self, SESSION_FIXTURE_UNIX_MS + 5, 0);
	RUNS_AND_HOLDS("GET a", "a");
	RUNS_AND_HOLDS("GET b", "ab");
	server_unlock(self);
	ck_assert_str_eq(events, "append(ab) ");
	teardown();
}
END_TEST

START_TEST(active_expiry_appends_before_it_unlocks)
{
	setup();
	session_fixture_line(&members[1], "SET d 1 PX 5");
	ck_assert(server_take_wants(other) & SERVER_WANT_WAKE); /* the slot is in our share */
	server_set_time(self, SESSION_FIXTURE_UNIX_MS + 5, 0);
	server_tick(self, 100);
	ck_assert_str_eq(events, "append(d) ");
	teardown();
}
END_TEST

START_TEST(without_replicas_a_slot_stays_locked_only_for_its_events)
{
	setup();
	self->feed.on = false;
	RUNS_AND_HOLDS("SET a 1", "a");
	RUNS_AND_HOLDS("GET b", "b");
	server_unlock(self);
	ck_assert_str_eq(events, "");
	session_fixture_line(&members[1], "CONFIG SET notify-keyspace-events KA");
	session_fixture_line(&members[1], "PSUBSCRIBE *");
	RUNS_AND_HOLDS("SET a 2", "a");
	RUNS_AND_HOLDS("GET b", "ab");
	server_unlock(self);
	ck_assert_str_eq(events, "mail(ab) ");
	teardown();
}
END_TEST

/* locks.h "Early release" */
START_TEST(all_is_released_before_a_call_that_may_take_long)
{
	setup();
	RUNS_AND_HOLDS("SET a 1", "a");
	RUNS_AND_HOLDS("LRANGE b 0 -1", "b");
	ck_assert_str_eq(events, "append(a) ");
	server_unlock(self);
	teardown();
}
END_TEST

static void
note_lock(void *owner, enum lock_moment moment)
{
	(void)owner;
	if (moment == AFTER_LOCK)
		note("lock");
}

/* locks.h "Ascending retry" */
START_TEST(a_busy_slot_releases_everything_and_the_retry_ascends)
{
	setup();
	RUNS_AND_HOLDS("SET b 1", "b");
	hold_slot(other, "d");
	self->watch.interleave = note_lock;
	ck_assert(!run("MSET a 1 d 2 c 3"));
	ck_assert_str_eq(events, "lock(ab) append(ab) lock(c) ");
	ck_assert_str_eq(held(), "");
	ck_assert_uint_eq(self->locks.busy_slot, slot_of("d"));
	ck_assert_uint_eq(keyspace_count(self->keys), 1);
	server_unlock(other);
	RUNS_AND_HOLDS("MSET a 1 d 2 c 3", "acd");
	server_unlock(self);
	teardown();
}
END_TEST

/* keyspace_lock.h "Wanted slots" */
START_TEST(a_call_leaves_a_wanted_slot_to_an_urgent_one)
{
	setup();
	hold_slot(self, "a");
	ck_assert(!keyspace_may_lock(other->keys, slot_of("a"), true));
	server_unlock(self);
	ck_assert(!run("GET a") && !run("MGET b a"));
	session_fixture_identify(&members[1], "MGET c a");
	ck_assert(call_lock(other, &members[1].call, true));
	server_unlock(other);
	RUNS_AND_HOLDS("GET a", "a");
	server_unlock(self);
	teardown();
}
END_TEST

START_TEST(exec_locks_its_queue_and_its_watches_and_queuing_locks_nothing)
{
	setup();
	session_fixture_line(t, "WATCH a");
	hold_slot(other, "a");
	RUNS_AND_HOLDS("MULTI", "");
	RUNS_AND_HOLDS("MSET b 1 c 2", "");
	ck_assert(!run("EXEC"));
	server_unlock(other);
	RUNS_AND_HOLDS("EXEC", "abc");
	ck_assert_str_eq(session_fixture_reply(t), "*1\r\n+OK\r\n");
	server_unlock(self);

	session_fixture_line(t, "WATCH a");
	session_fixture_line(&members[1], "SET a 1");
	session_fixture_line(t, "MULTI");
	ck_assert_str_eq(session_fixture_line(t, "EXEC"), "*-1\r\n");
	teardown();
}
END_TEST

/* locks.h "Lock before checking" */
START_TEST(queuing_locks_a_slot_that_is_migrating)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup();
	group.slots = table;
	group.sharded = true;
	slot_table_set_mode(table, SLOT_MODE_OK, SLOT_NODE_NONE);
	ck_assert(slot_table_set_endpoint(table, 2, "127.0.0.2:6379"));
	slot_table_set(table, slot_of("a"), slot_word(SLOT_MIGRATING, 2));
	RUNS_AND_HOLDS("MULTI", "");
	RUNS_AND_HOLDS("GET a", "a");
	ck_assert_str_eq(session_fixture_reply(t), "-ASK 15495 127.0.0.2:6379\r\n");
	server_unlock(self);
	teardown();
	free(table);
}
END_TEST

/* Meanwhile the other member finishes its write, and cannot get the slot for a new one. */
static void
await_slot(void *owner, unsigned polls)
{
	(void)owner;
	note("wait");
	server_unlock(self); /* which does nothing in a script */
	if (polls == 0)
		return;
	session_fixture_line(&members[1], "SET b theirs");
	session_fixture_identify(&members[1], "SET b later");
	ck_assert(!call_lock(other, &members[1].call, false));
}

/* locks.h "One unbounded waiter" */
START_TEST(a_script_waits_for_an_undeclared_key_and_keeps_its_locks)
{
	setup();
	self->hooks.lcore.await_slot = await_slot;
	hold_slot(other, "b");
	RUNS_AND_HOLDS("EVAL redis.call('set','c',1)return(redis.call('get','b')) 1 a", "abc");
	ck_assert_str_eq(session_fixture_reply(t), "$6\r\ntheirs\r\n");
	server_unlock(self);
	ck_assert_str_eq(events, "wait(ac) wait(ac) append(abc) ");
	ck_assert_str_eq(session_fixture_line(&members[1], "SET b later"), "+OK\r\n");
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("locks", changed_slots_stay_locked_until_one_append_and_others_do_not,
			 a_read_that_finds_its_key_expired_has_changed_the_slot,
			 active_expiry_appends_before_it_unlocks,
			 without_replicas_a_slot_stays_locked_only_for_its_events,
			 all_is_released_before_a_call_that_may_take_long,
			 a_busy_slot_releases_everything_and_the_retry_ascends,
			 a_call_leaves_a_wanted_slot_to_an_urgent_one,
			 exec_locks_its_queue_and_its_watches_and_queuing_locks_nothing,
			 queuing_locks_a_slot_that_is_migrating,
			 a_script_waits_for_an_undeclared_key_and_keeps_its_locks);
}
