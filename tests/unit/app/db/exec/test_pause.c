/* tests/unit/app/db/exec/test_pause.c - CLIENT PAUSE over several members: what waits, for how
 * long, and what does not. ACL LOG. */
#include <stdio.h>

#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define MEMBERS 3
#define NOW_US  1000000u
#define TICKS   400 /* enough to have seen every slot */

static struct session_fixture members[MEMBERS];
static struct server_group group;

static void
setup(void)
{
	session_fixture_open_group(members, &group, MEMBERS);
}

static void
teardown(void)
{
	session_fixture_close_group(members, &group);
}

static void
at(uint64_t now_us)
{
	for (unsigned i = 0; i < MEMBERS; i++)
		server_set_time(members[i].server, SESSION_FIXTURE_UNIX_MS, now_us);
}

static bool
waits(unsigned member, const char *words)
{
	struct session_fixture *t = &members[member];
	session_fixture_identify(t, words);
	return call_is_paused(&t->call, stops_pause_level(server_stops(t->server)));
}

START_TEST(a_pause_holds_on_every_member_until_its_time)
{
	setup();
	at(NOW_US);
	ck_assert(!waits(1, "SET k v"));
	ck_assert_str_eq(session_fixture_line(&members[0], "CLIENT PAUSE 100 WRITE"), "+OK\r\n");
	for (unsigned i = 0; i < MEMBERS; i++) {
		ck_assert(waits(i, "SET k v"));
		ck_assert(waits(i, "FLUSHALL"));
		ck_assert(!waits(i, "GET k"));
		ck_assert(!waits(i, "SET k")); /* refused anyway */
		ck_assert(!waits(i, "NOSUCH"));
	}
	at(NOW_US + 99999);
	ck_assert(waits(2, "SET k v"));
	at(NOW_US + 100000);
	ck_assert(!waits(2, "SET k v"));
	teardown();
}
END_TEST

START_TEST(a_second_pause_makes_it_longer_and_stricter_never_shorter)
{
	setup();
	at(NOW_US);
	session_fixture_line(&members[0], "CLIENT PAUSE 100");
	ck_assert(waits(1, "GET k"));
	ck_assert(waits(1, "PING"));
	session_fixture_line(&members[1], "CLIENT PAUSE 10 WRITE");
	at(NOW_US + 50000);
	ck_assert(waits(1, "GET k"));
	session_fixture_line(&members[2], "CLIENT PAUSE 100 WRITE");
	at(NOW_US + 149999);
	ck_assert(waits(0, "GET k"));
	at(NOW_US + 150000);
	ck_assert(!waits(0, "SET k v"));
	/* The old one does not count any more. */
	session_fixture_line(&members[2], "CLIENT PAUSE 100 WRITE");
	ck_assert(!waits(0, "GET k"));
	session_fixture_line(&members[0], "CLIENT UNPAUSE");
	ck_assert(!waits(2, "SET k v"));
	teardown();
}
END_TEST

START_TEST(replicas_and_strangers_are_not_paused)
{
	setup();
	at(NOW_US);
	session_fixture_line(&members[0], "CLIENT PAUSE 9223372036854775");
	ck_assert(waits(0, "REPLCONF ack 1"));
	members[0].session.flags |= SESSION_REPLICA;
	ck_assert(!waits(0, "REPLCONF ack 1"));
	members[1].session.flags &= ~(uint32_t)SESSION_AUTHENTICATED;
	ck_assert(!waits(1, "GET k"));
	ck_assert(waits(1, "AUTH x"));
	teardown();
}
END_TEST

/* Lets all members tick so often. Returns how many keys they have expired so far. */
static uint64_t
ticks(uint64_t from_us, unsigned count)
{
	uint64_t expired = 0;
	for (unsigned m = 0; m < MEMBERS; m++) {
		struct server *server = members[m].server;
		for (uint64_t i = 0; i < count; i++) {
			server_set_time(server, SESSION_FIXTURE_UNIX_MS + 100,
					from_us + i * 100000);
			server_tick(server, 1000);
		}
		expired += server_counters(server)->expired_keys;
	}
	return expired;
}

START_TEST(keys_do_not_expire_by_themselves_while_paused)
{
	setup();
	at(NOW_US);
	struct session_fixture *t = &members[0];
	session_fixture_line(t, "SET k v PX 5");
	session_fixture_line(t, "CLIENT PAUSE 1000 WRITE");
	ck_assert_uint_eq(ticks(NOW_US + 100000, 8), 0);
	ck_assert_uint_eq(ticks(NOW_US + 1000000, TICKS), 1);
	teardown();
}
END_TEST

START_TEST(only_who_waits_is_unblocked)
{
	setup();
	struct session *s = &members[1].session;
	char words[64];
	snprintf(words, sizeof(words), "CLIENT UNBLOCK %lu", s->id);
	ck_assert_str_eq(session_fixture_line(&members[0], words), ":0\r\n");
	session_set_wait(s, WAIT_REPLICAS);
	ck_assert_str_eq(session_fixture_line(&members[0], words), ":1\r\n");
	ck_assert_uint_eq(s->wait, WAIT_UNBLOCKED);
	ck_assert_str_eq(session_fixture_line(&members[0], words), ":0\r\n"); /* once */
	teardown();
}
END_TEST

START_TEST(acl_begins_with_the_default_user)
{
	setup();
	struct session_fixture *t = &members[0];
	ck_assert_str_eq(session_fixture_line(t, "ACL WHOAMI"), "$7\r\ndefault\r\n");
	ck_assert_str_eq(session_fixture_line(t, "ACL USERS"), "*1\r\n$7\r\ndefault\r\n");
	ck_assert_str_eq(session_fixture_line(t, "ACL LIST"),
			 "*1\r\n$34\r\nuser default on nopass ~* &* +@all\r\n");
	ck_assert_str_eq(session_fixture_line(t, "ACL GETUSER foo"), "$-1\r\n");
	ck_assert_str_eq(session_fixture_line(t, "ACL DELUSER a b"), ":0\r\n");
	ck_assert_str_eq(session_fixture_line(t, "ACL CAT nosuch"),
			 "-ERR Unknown category 'nosuch'\r\n");
	session_fixture_line(t, "CONFIG SET requirepass abc");
	ck_assert_ptr_nonnull(
		strstr(session_fixture_line(t, "ACL LIST"),
		       " on #ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad ~*"));
	teardown();
}
END_TEST

START_TEST(wrong_passwords_of_all_lcores_are_in_the_acl_log)
{
	setup();
	struct session_fixture *t = &members[0], *other = &members[1];
	ck_assert_str_eq(session_fixture_line(t, "ACL LOG"), "*0\r\n");
	session_fixture_line(t, "CONFIG SET requirepass abc");
	for (unsigned i = 0; i < 2; i++)
		session_fixture_line(t, "AUTH x");
	session_fixture_line(other, "AUTH bob x");
	const char *reply = session_fixture_line(t, "ACL LOG");
	ck_assert(strncmp(reply, "*2\r\n", 4) == 0);
	ck_assert_ptr_nonnull(strstr(reply, "$5\r\ncount\r\n:2\r\n$6\r\nreason\r\n$4\r\nauth\r\n"));
	ck_assert_ptr_nonnull(strstr(reply, "$8\r\nusername\r\n$3\r\nbob\r\n"));
	session_fixture_line(other, "AUTH x"); /* the same again, at another lcore */
	reply = session_fixture_line(t, "ACL LOG");
	ck_assert(strncmp(reply, "*2\r\n", 4) == 0);
	ck_assert_ptr_nonnull(strstr(reply, "$5\r\ncount\r\n:3\r\n$6\r\nreason\r\n$4\r\nauth\r\n"));
	ck_assert(strncmp(session_fixture_line(t, "ACL LOG 1"), "*1\r\n", 4) == 0);
	ck_assert_str_eq(session_fixture_line(t, "ACL LOG -1"), "*0\r\n");
	session_fixture_line(t, "CONFIG SET acllog-max-len 0");
	session_fixture_line(t, "AUTH y");
	ck_assert_str_eq(session_fixture_line(t, "ACL LOG RESET"), "+OK\r\n");
	ck_assert_str_eq(session_fixture_line(t, "ACL LOG"), "*0\r\n");
	teardown();
}
END_TEST

/* ACLAddLogEntry() of 7.0.15 compares with the ten newest. */
START_TEST(a_wrong_password_is_counted_with_one_of_the_ten_newest)
{
	setup();
	struct session_fixture *t = &members[0];
	char words[64];
	session_fixture_line(t, "CONFIG SET requirepass abc");
	for (unsigned i = 0; i < 10; i++) {
		snprintf(words, sizeof(words), "AUTH user%u x", i);
		session_fixture_line(t, words);
	}
	session_fixture_line(t, "AUTH user0 x"); /* the tenth, and the newest now */
	ck_assert(strncmp(session_fixture_line(t, "ACL LOG 99"), "*10\r\n", 5) == 0);
	session_fixture_line(t, "AUTH user10 x");
	session_fixture_line(t, "AUTH user1 x"); /* the eleventh */
	ck_assert(strncmp(session_fixture_line(t, "ACL LOG 99"), "*12\r\n", 5) == 0);
	teardown();
}
END_TEST

/* 7.0.15 with acllog-max-len 3: the three newest are left. */
START_TEST(the_acl_log_has_no_more_entries_than_one_lcore_may_keep)
{
	setup();
	session_fixture_line(&members[0], "CONFIG SET requirepass abc acllog-max-len 3");
	for (unsigned i = 0; i < 6; i++) {
		char words[64];
		snprintf(words, sizeof(words), "AUTH user%u x", i);
		server_set_time(members[i % 2].server, SESSION_FIXTURE_UNIX_MS + i, NOW_US);
		session_fixture_line(&members[i % 2], words);
	}
	const char *reply = session_fixture_line(&members[0], "ACL LOG 99");
	ck_assert(strncmp(reply, "*3\r\n", 4) == 0);
	for (unsigned i = 0; i < 6; i++) {
		char user[16];
		snprintf(user, sizeof(user), "\r\nuser%u\r\n", i);
		ck_assert_int_eq(strstr(reply, user) != NULL, i >= 3);
	}
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("pause", a_pause_holds_on_every_member_until_its_time,
			 a_second_pause_makes_it_longer_and_stricter_never_shorter,
			 replicas_and_strangers_are_not_paused,
			 keys_do_not_expire_by_themselves_while_paused, only_who_waits_is_unblocked,
			 acl_begins_with_the_default_user,
			 wrong_passwords_of_all_lcores_are_in_the_acl_log,
			 a_wrong_password_is_counted_with_one_of_the_ten_newest,
			 the_acl_log_has_no_more_entries_than_one_lcore_may_keep);
}
