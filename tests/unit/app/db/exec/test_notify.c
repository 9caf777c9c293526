/* tests/unit/app/db/exec/test_notify.c - letters of notify-keyspace-events; events of keys that go
 * by themselves, and of keys of several members.
 *
 * Which event a command makes is compared with redis-server's by
 * tests/interop/server/test_notifications.py.
 */
#include "app/db/exec/pubsub/notify.h"

#include <stdio.h>

#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define HEARD_MAX 1024
#define MANY      200000u

static struct server_fixture *d;
static char events[HEARD_MAX];

/* Somebody of another member listens to all: what is handed on is what would be heard. */
static void
note(void *publisher, uint32_t targets, unsigned kind, struct span channel, struct span text)
{
	size_t len = strlen(events);
	(void)publisher;
	ck_assert_uint_eq(kind, CHANNEL_PLAIN);
	ck_assert_uint_eq(targets & PUBSUB_NODES, 0);
	snprintf(events + len, sizeof(events) - len, "%.*s %.*s;", (int)channel.len,
		 (const char *)channel.at, (int)text.len, (const char *)text.at);
}

static void
setup(const char *classes, struct session *listener)
{
	char words[64];
	d = server_fixture_open(3);
	events[0] = '\0';
	for (unsigned i = 0; i < 3; i++)
		d->group.servers[i]->hooks.serve.publish = note;
	session_open(d->group.servers[1], listener, "l", "l", 1000);
	ck_assert(pubsub_subscribe(d->group.servers[1], listener, CHANNEL_PATTERN, SPAN("*")));
	snprintf(words, sizeof(words), "CONFIG SET notify-keyspace-events %s", classes);
	ck_assert_str_eq(say(d, words), "+OK\r\n");
}

static void
teardown(struct session *listener)
{
	session_close(d->group.servers[1], listener);
	server_fixture_close(d);
}

START_TEST(letters_are_read_and_shown_as_redis_does)
{
	static const char *const rows[][2] = {
		{"", ""},         {"KEA", "AKE"},
		{"KAmn", "AnKm"}, {"K$lshzxetdnm", "$lshzxetdnKm"},
		{"EK$g", "g$KE"}, {"g$lshzxetdK", "AK"},
		{"nK", "nK"},
	};
	uint32_t classes;
	char text[NOTIFY_TEXT_MAX];
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		ck_assert(notify_parse(rows[i][0], &classes));
		notify_text(classes, text);
		ck_assert_str_eq(text, rows[i][1]);
	}
	ck_assert(!notify_parse("KEq", &classes));
	for (uint32_t each = 0; each < 2 * NOTIFY_MISS;
	     each++) { /* CONFIG REWRITE writes the text */
		notify_text(each, text);
		ck_assert(notify_parse(text, &classes) && classes == each);
	}
}
END_TEST

START_TEST(a_key_whose_time_is_over_is_expired_and_what_follows_is_told_too)
{
	struct session listener;
	setup("KA", &listener);
	say(d, "PSETEX foo 5 x");
	d->unix_ms += 10;
	say(d, "GET foo");
	say(d, "PSETEX foo 5 x");
	d->unix_ms += 10;
	say(d, "APPEND foo y");
	ck_assert_str_eq(events, "__keyspace@0__:foo set;__keyspace@0__:foo expire;"
				 "__keyspace@0__:foo expired;"
				 "__keyspace@0__:foo set;__keyspace@0__:foo expire;"
				 "__keyspace@0__:foo expired;__keyspace@0__:foo append;");
	teardown(&listener);
}
END_TEST

/* As redis-server 7.0.15 has it. */
START_TEST(a_key_that_is_set_twice_has_two_events)
{
	struct session listener;
	setup("E$", &listener);
	say(d, "MSETNX foo 1 foo 2");
	say(d, "MSET bar 1 bar 2");
	say(d, "MSETEX 2 k 1 k 2"); /* as in Valkey 9.1 */
	ck_assert_str_eq(events, "__keyevent@0__:set foo;__keyevent@0__:set foo;"
				 "__keyevent@0__:set bar;__keyevent@0__:set bar;"
				 "__keyevent@0__:set k;__keyevent@0__:set k;");
	teardown(&listener);
}
END_TEST

START_TEST(events_follow_the_order_of_the_keys)
{
	struct session listener;
	setup("E$g", &listener);
	say(d, "MSET foo 1 bar 2");
	say(d, "DEL foo bar none");
	say(d, "FLUSHALL");
	ck_assert_str_eq(events, "__keyevent@0__:set foo;__keyevent@0__:set bar;"
				 "__keyevent@0__:del foo;__keyevent@0__:del bar;");
	teardown(&listener);
}
END_TEST

static unsigned counted;

static void
count(void *publisher, uint32_t targets, unsigned kind, struct span channel, struct span text)
{
	(void)publisher, (void)targets, (void)kind, (void)channel, (void)text;
	counted++;
}

/* Each key once, however often it is named, and in time: comparing each with
 * all before it took minutes. */
START_TEST(a_command_with_very_many_keys_is_told_of_each)
{
	static struct span argv[2 * MANY + 1];
	static char names[MANY][12];
	struct session listener;
	setup("Eg", &listener);
	for (unsigned i = 0; i < 3; i++)
		d->group.servers[i]->hooks.serve.publish = count;
	argv[0] = SPAN("MSET");
	for (unsigned i = 0; i < MANY; i++) {
		int len = snprintf(names[i], sizeof(names[i]), "{t}%u", i);
		argv[1 + 2 * i] = argv[2 + 2 * i] = (struct span){(uint8_t *)names[i], (size_t)len};
	}
	ck_assert_str_eq(say_words(d, argv, 2 * MANY + 1), "+OK\r\n");
	argv[0] = SPAN("UNLINK"); /* every key is named twice */
	counted = 0;
	char reply[16];
	snprintf(reply, sizeof(reply), ":%u\r\n", MANY);
	ck_assert_str_eq(say_words(d, argv, 2 * MANY + 1), reply);
	ck_assert_uint_eq(counted, MANY);
	teardown(&listener);
}
END_TEST

/* As valkey-server 9.1.0 tells them. */
START_TEST(what_happens_to_fields_with_times_is_told)
{
	static const char *const rows[][2] = {
		{"HSETEX h EX 100 FIELDS 2 a 1 b 2", "h hset;h hexpire;"},
		{"HSETEX h FIELDS 1 c 3", "h hset;"},
		{"HSETEX h KEEPTTL FIELDS 1 a 3", "h hset;"},
		{"HEXPIRE h 50 FIELDS 1 a", "h hexpire;"},
		{"HEXPIRE h 50 FIELDS 1 nosuch", ""},
		{"HEXPIRE h 50 NX FIELDS 1 a", ""},
		{"HPERSIST h FIELDS 1 a", "h hpersist;"},
		{"HPERSIST h FIELDS 1 a", ""},
		{"HGETEX h EX 50 FIELDS 1 a", "h hexpire;"},
		{"HGETEX h PERSIST FIELDS 1 a", "h hpersist;"},
		{"HGETEX h FIELDS 1 a", ""},
		{"HGETEX h EX 0 FIELDS 1 a", "h hexpired;"},
		{"HEXPIRE h 0 FIELDS 1 b", "h hexpired;"},
		{"HGETDEL h FIELDS 1 c", "h hdel;h del;"},
		{"HSETEX h PX 1 FIELDS 3 a 1 b 2 c 3", "h hset;h hexpire;"},
		{"HSET h d 4", "h hset;"},
		{"HSET h a 5", "h hexpired;h hset;"},
		{"HINCRBY h b 5", "h hexpired;h hincrby;"},
		{"HSETEX h EX 0 FIELDS 1 a 1", "h hset;h hexpire;h hexpired;"},
		{"HEXPIRE h 0 FIELDS 3 b c d", "h hexpired;h hexpired;h del;"},
	};
	const char *const head = "__keyspace@0__:";
	struct session listener;
	setup("KA", &listener);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char told[HEARD_MAX] = "";
		events[0] = '\0';
		d->unix_ms += strstr(rows[i][0], "h a 5") != NULL ? 2 : 0;
		say(d, rows[i][0]);
		for (char *at = events; (at = strstr(at, head)) != NULL; at++)
			strncat(told, at + strlen(head), strcspn(at, ";") + 1 - strlen(head));
		ck_assert_msg(strcmp(told, rows[i][1]) == 0, "%s: %s", rows[i][0], told);
	}
	teardown(&listener);
}
END_TEST

int
main(void)
{
	return RUN_CASES("notify", letters_are_read_and_shown_as_redis_does,
			 a_key_whose_time_is_over_is_expired_and_what_follows_is_told_too,
			 a_key_that_is_set_twice_has_two_events,
			 events_follow_the_order_of_the_keys,
			 a_command_with_very_many_keys_is_told_of_each,
			 what_happens_to_fields_with_times_is_told);
}
