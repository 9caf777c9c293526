/* tests/unit/app/node/requests/test_tracking.c - CLIENT TRACKING with the reader and the writer on
 * one lcore, and on different ones. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

#define OK           "+OK\r\n"
#define NIL          "_\r\n"
#define PUSH         ">2\r\n$10\r\ninvalidate\r\n"
#define INVALID(key) PUSH "*1\r\n$1\r\n" key "\r\n"
#define ALL_INVALID  PUSH NIL
#define MESSAGE      "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n"

static struct conn *reader, *writer;

static void
open_tracking(unsigned lcores, const char *options)
{
	char line[100];
	node_open(lcores);
	reader = connect_to(1);
	writer = connect_to(lcores);
	snprintf(line, sizeof(line), "CLIENT TRACKING ON%s", options);
	ask(reader, "HELLO 3");
	ck_assert_str_eq(ask(reader, line), OK);
}

/* Returns what the reader is told about the writer's commands. */
static const char *
told_of(const char *commands)
{
	ask(writer, commands);
	return peer_read(reader);
}

START_TEST(a_key_that_was_read_is_invalidated_once)
{
	static const char *const cases[][3] = {
		{"GET k", "SET k 1;SET k 2", INVALID("k")},
		{"GET k", "SET other 1;DEL k", ""},
		{"MGET a b", "SET b 1", INVALID("b")},
		{"SET k 1", "SET k 2", ""},
		{"SET k 1;OBJECT ENCODING k", "EXPIRE k 100", INVALID("k")},
		{"WATCH k;UNWATCH", "SET k 1", ""},
		{"MULTI;GET k;EXEC", "SET k 1", INVALID("k")},
		{"EVAL return(redis.call('get','k')) 1 a", "SET a 1;SET k 1", INVALID("k")},
		{"GET k", "SELECT 1;SET k 1;SELECT 0", INVALID("k")},
		{"GET k", "SWAPDB 0 1;SET k 1", ALL_INVALID},
		{"GET k", "FLUSHDB;SET k 1", ALL_INVALID},
		{"GET k;CLIENT REPLY OFF", "SET k 1", INVALID("k")},
	};
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, "");
		for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
			ck_assert_str_eq(told_of("FLUSHALL"), ALL_INVALID);
			ask(reader, cases[i][0]);
			ck_assert_msg(strcmp(told_of(cases[i][1]), cases[i][2]) == 0, "case %zu",
				      i);
		}
		node_close();
	}
}
END_TEST

START_TEST(an_invalidation_follows_the_reply_of_the_clients_own_write)
{
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, "");
		ck_assert_str_eq(ask(reader, "GET k;SET k 1;PING"),
				 NIL OK INVALID("k") "+PONG\r\n");
		ask(reader, "MULTI;GET a;INCR a;FLUSHDB");
		ck_assert_str_eq(ask(reader, "EXEC"),
				 "*3\r\n" NIL ":1\r\n" OK INVALID("a") ALL_INVALID);
		ask(reader, "EXISTS b;BLMOVE a b LEFT LEFT 0");
		ck_assert_str_eq(told_of("RPUSH a x"), "$1\r\nx\r\n" INVALID("b"));
		node_close();
	}
}
END_TEST

START_TEST(an_invalidation_waits_for_a_reply_that_is_in_the_mail)
{
	open_tracking(2, "");
	ask(reader, "XREAD BLOCK 0 STREAMS s 0");
	node.lcores[1].stalled = true;
	ask(writer, "XADD s 1-1 f v;DEL s");
	node.lcores[1].stalled = false;
	run();
	const char *bytes = peer_read(reader);
	ck_assert_int_eq(bytes[0], '%');
	ck_assert_ptr_nonnull(strstr(bytes, "v\r\n" INVALID("s")));
	node_close();
}
END_TEST

START_TEST(a_blocked_client_is_told_at_once)
{
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, "");
		ask(reader, "GET k;BLPOP l 0");
		ck_assert_str_eq(told_of("SET k 1"), INVALID("k"));
		node_close();
	}
}
END_TEST

START_TEST(an_invalidation_waits_until_the_write_is_safe)
{
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, "");
		ask(reader, "GET k");
		node.fences->needs = FENCE_DURABLE;
		node.stream_end = 100;
		ck_assert_str_eq(told_of("SET k 1"), "");
		ck_assert_str_eq(ask(reader, "PING"), "");
		node.fences->durable = node.stream_end;
		run();
		ck_assert_str_eq(peer_read(reader), INVALID("k") "+PONG\r\n");
		node_close();
	}
}
END_TEST

START_TEST(client_caching_applies_to_one_command_or_transaction)
{
	static const char *const reads =
		"GET a;CLIENT CACHING %s;CLIENT ID;GET b;GET c;CLIENT CACHING %s;MULTI;GET d;EXEC";
	char line[200];
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, " OPTIN");
		snprintf(line, sizeof(line), reads, "YES", "YES");
		ask(reader, line);
		ck_assert_str_eq(told_of("MSET a 1 b 1 c 1 d 1"), INVALID("b") INVALID("d"));
		ask(reader, "CLIENT TRACKING OFF;CLIENT TRACKING ON OPTOUT");
		snprintf(line, sizeof(line), reads, "NO", "NO");
		ask(reader, line);
		ck_assert_str_eq(told_of("MSET a 1 b 1 c 1 d 1"), INVALID("a") INVALID("c"));
		node_close();
	}
}
END_TEST

START_TEST(noloop_hides_own_writes_but_not_expiry)
{
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, " NOLOOP");
		ck_assert_str_eq(ask(reader, "GET k;SET k 1 PX 10;STRLEN k"), NIL OK ":1\r\n");
		sleep_us(1000 * MS);
		ck_assert_str_eq(told_of("GET k"), INVALID("k"));
		node_close();
	}
}
END_TEST

START_TEST(bcast_sends_a_turns_keys_by_prefix)
{
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, " BCAST PREFIX a PREFIX b NOLOOP");
		ck_assert_str_eq(told_of("MSET a1 x c x a2 x a1 y"),
				 PUSH "*2\r\n$2\r\na1\r\n$2\r\na2\r\n");
		ck_assert_str_eq(told_of("SET b 1"), INVALID("b"));
		ck_assert_str_eq(ask(reader, "SET b 2"), OK);
		ck_assert_str_eq(ask(reader, "EVAL return(redis.call('del','b')) 1 b"),
				 ":1\r\n" INVALID("b"));
		ck_assert_int_eq(info_field("tracking_total_prefixes"), 2);
		ask(reader, "RESET");
		ck_assert_int_eq(info_field("tracking_total_prefixes"), 0);
		node_close();
	}
}
END_TEST

START_TEST(messages_are_redirected_until_the_target_ends)
{
	char line[100];
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, "");
		struct conn *target = connect_to(lcores / 2 + 1);
		long id = strtol(ask(target, "CLIENT ID") + 1, NULL, 10);
		snprintf(line, sizeof(line), "CLIENT TRACKING ON REDIRECT %ld;MGET a b c", id);
		ask(reader, line);
		ck_assert_str_eq(told_of("SET a 1"), "");
		ck_assert_str_eq(peer_read(target), ""); /* RESP2, and not subscribed */
		ask(target, "SUBSCRIBE any");
		ck_assert_str_eq(told_of("SET b 1"), "");
		ck_assert_str_eq(peer_read(target), MESSAGE "*1\r\n$1\r\nb\r\n");
		ask(target, "QUIT");
		snprintf(line, sizeof(line), ">2\r\n$21\r\ntracking-redir-broken\r\n:%ld\r\n", id);
		ck_assert_str_eq(told_of("SET c 1"), line);
		ck_assert_ptr_nonnull(strstr(ask(reader, "CLIENT INFO"), "flags=tR "));
		node_close();
	}
}
END_TEST

START_TEST(keys_beyond_the_limit_are_invalidated)
{
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, "");
		ask(writer, "CONFIG SET tracking-table-max-keys 3");
		size_t len = strlen(ask(reader, "EXISTS a b c d e f g h"));
		sleep_us(MS);
		len += strlen(peer_read(reader));
		ck_assert_uint_eq(len, strlen(":0\r\n") + 5 * strlen(INVALID("k")));
		ck_assert_int_eq(info_field("tracking_total_keys"), 3);
		ck_assert_uint_eq(strlen(told_of("MSET a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1")),
				  3 * strlen(INVALID("k")));
		node_close();
	}
}
END_TEST

START_TEST(ids_of_ended_clients_do_not_pile_up)
{
	for (unsigned lcores = 1; lcores <= 3; lcores += 2) {
		open_tracking(lcores, "");
		ask(reader, "GET k");
		for (unsigned i = 0; i < 10; i++)
			ask(connect_to(1 + i % lcores), "CLIENT TRACKING ON;GET k;QUIT");
		ck_assert_int_eq(info_field("tracking_clients"), 1);
		ck_assert_int_eq(info_field("tracking_total_items"), 2);
		ck_assert_str_eq(told_of("SET k 1"), INVALID("k"));
		node_close();
	}
}
END_TEST

START_TEST(more_clients_come_and_go_without_a_barrier)
{
	char line[100];
	open_tracking(2, "");
	snprintf(line, sizeof(line), "CLIENT TRACKING ON REDIRECT %ld;GET r",
		 strtol(ask(reader, "CLIENT ID") + 1, NULL, 10));
	ask(connect_to(1), line);
	ck_assert_str_eq(told_of("SET r 1"), INVALID("r"));
	const struct serve *serve = &node.lcores[2].serve;
	struct conn *other = connect_to(2);
	ask(other, "HELLO 3");
	ck_assert_str_eq(ask(other, "CLIENT TRACKING ON NOLOOP;GET a;GET b"), OK NIL NIL);
	ask(reader, "SET a 1");
	ck_assert_str_eq(ask(other, "CLIENT TRACKING OFF"), INVALID("a") OK);
	ask(reader, "SET b 1");
	ck_assert_str_eq(ask(other, line), OK "$1\r\n1\r\n");
	ck_assert_str_eq(told_of("SET r 2"), INVALID("r"));
	ask(other, "QUIT");
	ck_assert_uint_eq(serve->counters.barriers, 0);
	sleep_us(1000 * MS);
	ck_assert(LIST_EMPTY(&serve->of.server->tracking.ended));
	node_close();
}
END_TEST

static void *
refuse(struct allocator *a, size_t size)
{
	(void)a, (void)size;
	return NULL;
}

START_TEST(without_memory_more_is_invalidated)
{
	open_tracking(2, "");
	ask(reader, "GET k");
	struct allocator *keys = node.lcores[1].serve.of.server->data, working = *keys;
	keys->alloc = refuse;
	ck_assert_str_eq(ask(reader, "GET a"), NIL INVALID("a"));
	keys->alloc = working.alloc;
	node.lcores[2].memory.refuse_all = true; /* the mail is lost */
	ck_assert_str_eq(told_of("SET k 1"), ALL_INVALID);
	node.lcores[2].memory.refuse_all = false;
	node_close();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"tracking", a_key_that_was_read_is_invalidated_once,
		an_invalidation_follows_the_reply_of_the_clients_own_write,
		an_invalidation_waits_for_a_reply_that_is_in_the_mail,
		a_blocked_client_is_told_at_once, an_invalidation_waits_until_the_write_is_safe,
		client_caching_applies_to_one_command_or_transaction,
		noloop_hides_own_writes_but_not_expiry, bcast_sends_a_turns_keys_by_prefix,
		messages_are_redirected_until_the_target_ends,
		keys_beyond_the_limit_are_invalidated, ids_of_ended_clients_do_not_pile_up,
		more_clients_come_and_go_without_a_barrier, without_memory_more_is_invalidated);
}
