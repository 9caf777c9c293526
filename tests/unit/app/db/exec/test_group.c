/* tests/unit/app/db/exec/test_group.c - several servers as one: how each call is routed, and what
 * the commands see that concern all members or all keys. */
#include <stdio.h>
#include <stdlib.h>

#include "app/db/store/slot_table.h"
#include "proto/base/crc16.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define MEMBERS   3
#define KEYS      400 /* a half in one slot */
#define SCANS_MAX 200000

static struct session_fixture members[SERVER_GROUP_MAX];
static struct server_group group;

static void
setup(unsigned count)
{
	session_fixture_open_group(members, &group, count);
}

static void
teardown(void)
{
	session_fixture_close_group(members, &group);
}

/* What the shares of a gathered command have written (app/db/exec/gather.h). */
static uint8_t body[SESSION_FIXTURE_REPLY_MAX], piece[SESSION_FIXTURE_REPLY_MAX];
static size_t body_len;
static alignas(16) uint8_t sums[SESSION_FIXTURE_REPLY_MAX];

static void
append_body(struct gathered *g, struct resp_writer *w)
{
	ck_assert_uint_eq(g->bytes, body_len);
	resp_raw(w, (struct span){body, body_len});
}

static bool
no_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false;
}

static void
add_share(struct server *member, const struct call *call, struct gathered *g)
{
	static const struct resp_sink sink = {no_room, NULL};
	struct resp_writer w = {.at = piece, .end = piece + sizeof(piece), .sink = &sink};
	g->w = &w;
	call->command->gather->share(member, call, g);
	size_t len = (size_t)(w.at - piece);
	ck_assert(!w.failed && len + body_len < sizeof(body));
	memmove(body + len, body, body_len);
	memcpy(body, piece, len);
	body_len += len;
	g->bytes = body_len;
}

/* Asks all members as app/node/requests/gather.c does. */
static void
gather(struct session_fixture *t)
{
	struct gathered g = {.append = append_body, .sums = sums};
	const struct gather *of = t->call.command->gather;
	body_len = 0;
	memset(sums, 0, sizeof(sums));
	ck_assert(of->size == NULL || of->size(t->server, &t->call) <= sizeof(sums));
	for (unsigned i = group.count; i-- > 0;)
		add_share(group.servers[i], &t->call, &g);
	group.servers[0]->gathered = &g;
	call_execute(group.servers[0], &t->call, &t->writer);
	group.servers[0]->gathered = NULL;
}

/* A client of member home. */
static const char *
say(unsigned home, const char *words)
{
	struct session_fixture *t = &members[home];
	session_fixture_identify(t, words);
	session_fixture_writer(t);
	if (t->call.route == ROUTE_GATHER)
		gather(t);
	else
		dispatch(t->server, &t->call, &t->writer);
	return session_fixture_reply(t);
}

struct row {
	const char *words;
	enum call_route route;
};

static void
check_routes(const struct row *rows, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		session_fixture_identify(&members[0], rows[i].words);
		ck_assert_msg(members[0].call.route == rows[i].route, "%s: %d", rows[i].words,
			      (int)members[0].call.route);
	}
}

#define ROUTES(rows) check_routes(rows, sizeof(rows) / sizeof((rows)[0]))

START_TEST(each_scope_has_its_route)
{
	static const struct row rows[] = {
		{"GET foo", ROUTE_HERE},
		{"MGET foo bar", ROUTE_HERE},
		{"LMPOP 2 foo bar LEFT", ROUTE_HERE},
		{"LMPOP x foo bar LEFT", ROUTE_HERE},
		{"BLPOP foo bar 0", ROUTE_BLOCKING},
		{"SORT foo STORE bar", ROUTE_HERE},
		{"SORT foo BY w* LIMIT 0 1", ROUTE_BARRIER}, /* reads keys that it does not name */
		{"KEYS *", ROUTE_BARRIER},
		{"SCAN 0", ROUTE_HERE},
		{"DBSIZE", ROUTE_HERE},
		{"RANDOMKEY", ROUTE_BARRIER},
		{"FLUSHALL", ROUTE_BARRIER},
		{"CONFIG GET save", ROUTE_HERE},
		{"CONFIG SET timeout 1", ROUTE_BARRIER},
		{"INFO", ROUTE_GATHER},
		{"CLIENT LIST", ROUTE_GATHER},
		{"CLIENT KILL ID 1", ROUTE_BARRIER},
		{"CLIENT ID", ROUTE_HERE},
		{"CLIENT", ROUTE_HERE},
		{"DEBUG SLEEP 0", ROUTE_HERE},
		{"PING", ROUTE_HERE},
		{"ECHO foo", ROUTE_HERE},
		{"GET", ROUTE_HERE}, /* refused wherever it runs */
		{"GET foo bar", ROUTE_HERE},
		{"NOSUCH foo", ROUTE_HERE},
	};
	setup(MEMBERS);
	ROUTES(rows);
	members[0].session.flags = 0;
	static const struct row strangers[] = {{"GET foo", ROUTE_HERE}, {"FLUSHALL", ROUTE_HERE}};
	ROUTES(strangers);
	teardown();
	setup(1);
	static const struct row alone[] = {
		{"GET foo", ROUTE_HERE}, {"MGET foo bar", ROUTE_HERE}, {"KEYS *", ROUTE_HERE}};
	ROUTES(alone);
	teardown();
}
END_TEST

START_TEST(in_a_cluster_keys_of_several_slots_are_refused)
{
	static const struct row rows[] = {
		{"GET foo", ROUTE_HERE},         {"MGET foo bar", ROUTE_HERE},
		{"CLUSTER MYID", ROUTE_CONTROL}, {"DBSIZE", ROUTE_HERE},
		{"KEYS *", ROUTE_BARRIER},
	};
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup(MEMBERS);
	slot_table_set_mode(table, SLOT_MODE_OK, SLOT_NODE_NONE);
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		slot_table_set(table, (uint16_t)slot, slot_word(SLOT_LOCAL, 1));
	group.slots = table;
	group.sharded = true;
	ROUTES(rows);
	ck_assert_str_eq(say(0, "MGET foo bar"),
			 "-CROSSSLOT Keys in request don't hash to the same slot\r\n");
	teardown();
	free(table);
}
END_TEST

static void
fill(void)
{
	char line[64];
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(line, sizeof(line), "SET %s%u value", i % 2 != 0 ? "{one}:" : "key:", i);
		ck_assert_str_eq(say(i % group.count, line), "+OK\r\n");
	}
	for (unsigned i = 0; i < group.count; i++)
		ck_assert_uint_gt(keyspace_count(members[i].server->keys), 0);
}

START_TEST(every_member_sees_every_key)
{
	setup(MEMBERS);
	ck_assert_str_eq(say(1, "MSET foo 1 bar 2 hello 3"), "+OK\r\n");
	ck_assert_str_eq(say(2, "MGET hello bar foo none"),
			 "*4\r\n$1\r\n3\r\n$1\r\n2\r\n$1\r\n1\r\n$-1\r\n");
	ck_assert_str_eq(say(0, "EXISTS foo bar hello none"), ":3\r\n");
	ck_assert_str_eq(say(0, "MSETNX foo 1 none 2"), ":0\r\n");
	ck_assert_str_eq(say(1, "DEL foo bar none"), ":2\r\n");
	ck_assert_str_eq(say(1, "GET hello"), "$1\r\n3\r\n");
	teardown();
}
END_TEST

START_TEST(all_members_count_list_and_empty_as_one)
{
	unsigned tagged = 0;
	setup(MEMBERS);
	ck_assert_str_eq(say(0, "RANDOMKEY"), "$-1\r\n");
	fill();
	for (unsigned home = 0; home < MEMBERS; home++) {
		ck_assert_str_eq(say(home, "DBSIZE"), ":400\r\n");
		ck_assert_int_eq(strncmp(say(home, "KEYS *"), "*400\r\n", 6), 0);
		ck_assert_int_eq(strncmp(say(home, "KEYS {one}*"), "*200\r\n", 6), 0);
	}
	for (unsigned i = 0; i < 300; i++) {
		char name[64];
		ck_assert_int_eq(sscanf(say(i % MEMBERS, "RANDOMKEY"), "$%*u\r\n%63s\r\n", name),
				 1);
		tagged += name[0] == '{';
	}
	ck_assert_msg(tagged > 110 && tagged < 190, "%u of 300 have the hash tag", tagged);
	ck_assert_str_eq(say(2, "FLUSHALL"), "+OK\r\n");
	for (unsigned m = 0; m < MEMBERS; m++)
		ck_assert_uint_eq(keyspace_count(members[m].server->keys), 0);
	ck_assert_str_eq(say(1, "DBSIZE"), ":0\r\n");
	teardown();
}
END_TEST

/* The same command, while all members stand still. */
static const char *
say_in_barrier(unsigned home, const char *words)
{
	struct session_fixture *t = &members[home];
	session_fixture_identify(t, words);
	ck_assert_int_eq(t->call.route, ROUTE_GATHER);
	session_fixture_writer(t);
	dispatch(t->server, &t->call, &t->writer);
	return session_fixture_reply(t);
}

START_TEST(gathered_replies_are_those_of_a_barrier)
{
	static const char *const rows[] = {
		"CLIENT LIST",
		"CLIENT LIST TYPE normal",
		"CLIENT LIST TYPE replica",
		"CLIENT LIST ID 1 3",
		"CLIENT LIST ID x",
		"CLIENT LIST TYPE x",
		"INFO clients",
		"INFO keyspace",
		"INFO persistence replication cluster",
		"INFO errorstats",
	};
	static char expected[SESSION_FIXTURE_REPLY_MAX];
	setup(MEMBERS);
	fill();
	say(0, "NOSUCH");
	say(1, "LPUSH key:0 x");
	say(2, "NOSUCH");
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
		for (unsigned home = 0; home < MEMBERS; home++)
			for (uint8_t protocol = 2; protocol <= 3; protocol++) {
				members[home].session.protocol = protocol;
				say_in_barrier(home, rows[i]); /* twice: CLIENT LIST shows it */
				snprintf(expected, sizeof(expected), "%s",
					 say_in_barrier(home, rows[i]));
				ck_assert_str_eq(say(home, rows[i]), expected);
			}
	teardown();
}
END_TEST

static uint64_t
field(const char *text, const char *name)
{
	const char *at = strstr(text, name);
	ck_assert_msg(at != NULL, "%s is missing", name);
	return strtoull(at + strlen(name), NULL, 10);
}

START_TEST(sums_of_info_never_go_back)
{
	static const char *const names[] = {
		"\ntotal_commands_processed:",
		"\ntotal_connections_received:",
		"\nkeyspace_hits:",
		"\nkeyspace_misses:",
		"\nused_memory_peak:",
		"\ntotal_error_replies:",
	};
	uint64_t last[sizeof(names) / sizeof(names[0])] = {0};
	char line[64];
	setup(MEMBERS);
	for (unsigned i = 0; i < 300; i++) {
		snprintf(line, sizeof(line), i % 7 == 0 ? "DEL key:%u" : "APPEND key:%u value",
			 i % 50);
		say(i % MEMBERS, line);
		say(i % MEMBERS, "GET key:1");
		const char *info = say(i % 2 != 0 ? i % MEMBERS : 0, "INFO");
		for (size_t k = 0; k < sizeof(names) / sizeof(names[0]); k++) {
			uint64_t now = field(info, names[k]);
			ck_assert_msg(now >= last[k], "%s %lu after %lu", names[k], now, last[k]);
			last[k] = now;
		}
	}
	ck_assert_uint_ge(last[2], 100);
	teardown();
}
END_TEST

/* Notes the keys of a SCAN's reply; answers its cursor. */
static uint64_t
note_scan(const char *reply, unsigned seen[KEYS])
{
	char cursor[32];
	ck_assert_int_eq(sscanf(reply, "*2\r\n$%*u\r\n%31[0-9]", cursor), 1);
	for (const char *p = strstr(reply, ":"); p != NULL; p = strstr(p + 1, ":")) {
		char *end;
		unsigned long number = strtoul(p + 1, &end, 10);
		if (end != p + 1 && number < KEYS)
			seen[number]++;
	}
	return strtoull(cursor, NULL, 10);
}

/* Code that takes the first page for everything relies on it. */
START_TEST(a_scan_gives_as_many_keys_as_count_says)
{
	unsigned seen[KEYS] = {0}, keys = 0;
	for (unsigned count = 1; count <= MEMBERS; count += MEMBERS - 1) {
		setup(count);
		fill();
		ck_assert_uint_eq(note_scan(say(0, "SCAN 0 COUNT 10000"), seen), 0);
		for (unsigned i = 0; i < KEYS; i++, keys++)
			ck_assert_msg(seen[i] > 0, "%u members: no key %u", count, i);
		ck_assert_uint_ne(note_scan(say(0, "SCAN 0 COUNT 200"), seen), 0);
		ck_assert_uint_eq(note_scan(say(0, "SCAN 0 COUNT 9223372036854775807"), seen), 0);
		teardown();
	}
	ck_assert_uint_eq(keys, 2 * KEYS);
}
END_TEST

static void
scan_all(unsigned count)
{
	unsigned seen[KEYS] = {0}, scans = 0, churn = 0;
	uint64_t cursor = 0;
	char line[96];
	do {
		snprintf(line, sizeof(line), "SCAN %lu COUNT %u", cursor, count);
		cursor = note_scan(say(scans % group.count, line), seen);
		/* Others come and go meanwhile; tables grow. */
		snprintf(line, sizeof(line), "SET {one}x%u v", churn);
		say(0, line);
		snprintf(line, sizeof(line), "DEL {one}x%u", churn / 2);
		say(0, line);
		churn++;
		ck_assert_uint_lt(++scans, SCANS_MAX);
	} while (cursor != 0);
	for (unsigned i = 0; i < KEYS; i++)
		ck_assert_msg(seen[i] > 0, "%u members, count %u: key %u was not seen", group.count,
			      count, i);
}

START_TEST(a_scan_sees_every_key_that_stays)
{
	static const unsigned sizes[] = {1, 2, 3, 7, SERVER_GROUP_MAX};
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		setup(sizes[i]);
		fill();
		scan_all(10);
		scan_all(1000);
		teardown();
	}
}
END_TEST

/* The empty key is in slot 0, where a cursor of 0 would end the scan. */
START_TEST(a_scan_stops_at_a_busy_slot_and_goes_on_there)
{
	static const char *const tags[] = {"", "one"};
	char line[64];
	for (unsigned n = 0; n < 2; n++) {
		unsigned seen[KEYS] = {0};
		setup(MEMBERS);
		fill();
		say(0, "SET  v");
		hold_slot(members[1].server, tags[n]);
		uint64_t cursor = note_scan(say(0, "SCAN 0 COUNT 10000"), seen);
		ck_assert_uint_ne(cursor, 0);
		ck_assert_uint_eq(seen[1], 0);
		snprintf(line, sizeof(line), "SCAN %lu COUNT 10000", cursor);
		ck_assert_uint_eq(note_scan(say(0, line), seen), cursor);
		server_unlock(members[1].server);
		const char *reply = say(2, line);
		ck_assert_int_eq(strstr(reply, "\r\n$0\r\n") != NULL, n == 0);
		ck_assert_uint_eq(note_scan(reply, seen), 0);
		for (unsigned i = 0; i < KEYS; i++)
			ck_assert_msg(seen[i] == 1, "key %u was seen %u times", i, seen[i]);
		teardown();
	}
}
END_TEST

/* lcore-ports: clients of a cluster ask each port, and add up what they hear. */
START_TEST(at_its_own_port_a_lcore_speaks_of_its_own_keys)
{
	unsigned seen[KEYS] = {0}, keys = 0, listed = 0;
	char line[32];
	setup(MEMBERS);
	fill();
	for (unsigned m = 0; m < MEMBERS; m++) {
		uint64_t cursor = 0;
		members[m].session.flags |= SESSION_ONE_LCORE;
		keys += (unsigned)strtoul(say(m, "DBSIZE") + 1, NULL, 10);
		listed += (unsigned)strtoul(say(m, "KEYS *") + 1, NULL, 10);
		ck_assert_int_eq(sscanf(say(m, "RANDOMKEY"), "$%*u\r\n%31s", line), 1);
		ck_assert_uint_eq(server_of_port(&group, slot_of(line)), m);
		do {
			snprintf(line, sizeof(line), "SCAN %lu", cursor);
			cursor = note_scan(say(m, line), seen);
			ck_assert_int_eq(members[m].call.route, ROUTE_HERE);
		} while (cursor != 0);
	}
	ck_assert_uint_eq(keys, KEYS);
	ck_assert_uint_eq(listed, KEYS);
	for (unsigned i = 0; i < KEYS; i++)
		ck_assert_uint_eq(seen[i], 1);
	teardown();
}
END_TEST

START_TEST(neighbouring_slots_are_announced_for_one_port)
{
	setup(MEMBERS);
	ck_assert_uint_eq(server_of_port(&group, 0), 0);
	ck_assert_uint_eq(server_of_port(&group, 63), 0);
	ck_assert_uint_eq(server_of_port(&group, 64), 1);
	ck_assert_uint_eq(server_of_port(&group, 16383), 255 % MEMBERS);
	teardown();
}
END_TEST

START_TEST(settings_reach_all_members)
{
	setup(MEMBERS);
	ck_assert_str_eq(say(1, "CONFIG SET maxmemory 123456789 timeout 77"), "+OK\r\n");
	for (unsigned m = 0; m < MEMBERS; m++) {
		ck_assert_uint_eq(members[m].server->config.maxmemory, 123456789);
		ck_assert_uint_eq(members[m].server->config.timeout_s, 77);
	}
	/* all or nothing, everywhere */
	ck_assert_int_eq(say(2, "CONFIG SET timeout 5 maxmemory many")[0], '-');
	for (unsigned m = 0; m < MEMBERS; m++)
		ck_assert_uint_eq(members[m].server->config.timeout_s, 77);
	say(0, "GET foo");
	ck_assert_str_eq(say(0, "CONFIG RESETSTAT"), "+OK\r\n");
	for (unsigned m = 1; m < MEMBERS; m++)
		ck_assert_uint_eq(members[m].server->counters.commands, 0);
	teardown();
}
END_TEST

START_TEST(clients_of_all_members_are_listed_and_killed)
{
	char line[64];
	setup(MEMBERS);
	const char *list = say(1, "CLIENT LIST");
	for (unsigned m = 0; m < MEMBERS; m++) {
		snprintf(line, sizeof(line), "id=%lu ", members[m].session.id);
		ck_assert_msg(strstr(list, line) != NULL, "%s in %s", line, list);
		for (unsigned other = 0; other < m; other++)
			ck_assert_uint_ne(members[m].session.id, members[other].session.id);
	}
	snprintf(line, sizeof(line), "CLIENT KILL ID %lu", members[2].session.id);
	ck_assert_str_eq(say(0, line), ":1\r\n");
	ck_assert(members[2].session.flags & SESSION_CLOSE_NOW);
	ck_assert(!(members[1].session.flags & SESSION_CLOSE_NOW));
	ck_assert_str_eq(say(0, line), ":0\r\n"); /* though its member has not ended it yet */
	teardown();
}
END_TEST

/* Each member's time is that of its turn's begin: the third's turn began 1 ms after the first's. */
START_TEST(who_was_served_by_a_later_turn_is_not_idle)
{
	setup(MEMBERS);
	say(0, "CONFIG SET timeout 77");
	for (unsigned m = 0; m < MEMBERS; m++)
		server_set_time(members[m].server, SESSION_FIXTURE_UNIX_MS,
				5000000 + (m == 2 ? 1000 : 0));
	say(0, "GET foo");
	server_tick(members[0].server, 100);
	ck_assert(!(members[0].session.flags & SESSION_CLOSE_NOW));
	say(2, "PING");
	const char *list = say(0, "CLIENT LIST");
	ck_assert_msg(strstr(list, "idle=1") == NULL, "%s", list);
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"group", each_scope_has_its_route, in_a_cluster_keys_of_several_slots_are_refused,
		every_member_sees_every_key, all_members_count_list_and_empty_as_one,
		a_scan_sees_every_key_that_stays, a_scan_stops_at_a_busy_slot_and_goes_on_there,
		at_its_own_port_a_lcore_speaks_of_its_own_keys,
		neighbouring_slots_are_announced_for_one_port, settings_reach_all_members,
		clients_of_all_members_are_listed_and_killed,
		who_was_served_by_a_later_turn_is_not_idle, a_scan_gives_as_many_keys_as_count_says,
		gathered_replies_are_those_of_a_barrier, sums_of_info_never_go_back);
}
