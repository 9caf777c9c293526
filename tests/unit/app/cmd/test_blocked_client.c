/* tests/unit/app/cmd/test_blocked_client.c - clients that wait for keys: who is served, when, with
 * what, and what replicas are told.
 *
 * The desk's client pushes, others wait: wait_for() says what an lcore would. Of two members foo is
 * the first's and bar the second's.
 */
#include "app/cmd/blocked_client.h"

#include <stdio.h>

#include "app/store/slot_table.h"
#include "proto/base/crc16.h"
#include "tests/unit/app/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define SAY(words, reply)       ck_assert_str_eq(say(d, words), reply)
#define HEARS(waiter, expected) ck_assert_str_eq(heard(waiter), expected)
#define WAITERS                 4
#define HEARD_MAX               1024

struct waiter {
	struct resp_writer w; /* first */
	struct session session;
	struct call call;
	struct span argv[12];
	char line[128];
	struct blocked_client blocked_client;
	char reply[HEARD_MAX];
};

static struct server_fixture *d;
static struct waiter waiters[WAITERS];

static bool
waiter_room(struct resp_writer *w, size_t need)
{
	struct waiter *waiter = (struct waiter *)w;
	(void)need;
	if (w->at == NULL)
		w->at = (uint8_t *)waiter->reply;
	w->end = (uint8_t *)waiter->reply + HEARD_MAX - 1;
	return w->at < w->end;
}

static void
setup(unsigned members)
{
	d = server_fixture_open(members);
	for (unsigned i = 0; i < WAITERS; i++) {
		memset(&waiters[i], 0, sizeof(waiters[i]));
		session_open(d->group.members[0], &waiters[i].session, "w", "l", 1000);
	}
}

static void
teardown(void)
{
	for (unsigned i = 0; i < WAITERS; i++)
		session_close(d->group.members[0], &waiters[i].session);
	server_fixture_close(d);
}

static const char *
heard(struct waiter *waiter)
{
	if (waiter->w.at == NULL)
		return "";
	*waiter->w.at = '\0';
	waiter->w.at = NULL;
	return waiter->reply;
}

/* True: it waits. */
static bool
wait_for(unsigned i, const char *words)
{
	static const struct resp_sink sink = {waiter_room, NULL};
	struct waiter *waiter = &waiters[i];
	struct server *server = d->group.members[0];
	waiter->call = (struct call){.session = &waiter->session, .argv = waiter->argv};
	waiter->w = (struct resp_writer){.sink = &sink, .protocol = waiter->session.protocol};
	snprintf(waiter->line, sizeof(waiter->line), "%s", words);
	for (char *word = strtok(waiter->line, " "); word != NULL; word = strtok(NULL, " "))
		waiter->argv[waiter->call.argc++] =
			(struct span){(const uint8_t *)word, strlen(word)};
	call_identify(server, &waiter->call);
	blocked_client_give(&waiter->blocked_client, &waiter->call, &waiter->w);
	if (waiter->call.route == ROUTE_BLOCKING)
		server = d->group.members[waiter->call.member];
	call_execute(server, &waiter->call, &waiter->w);
	return waiter->blocked_client.waits;
}

static void
pass_ms(uint64_t ms)
{
	d->now_us += ms * 1000;
	d->unix_ms += ms;
	for (unsigned i = 0; i < d->group.count; i++) {
		server_set_time(d->group.members[i], d->unix_ms, d->now_us);
		server_tick(d->group.members[i], 100);
	}
}

static unsigned
answered(unsigned member)
{
	unsigned count = 0;
	while (blocked_clients_answered(d->group.members[member]) != NULL)
		count++;
	return count;
}

START_TEST(what_is_there_is_taken_at_once)
{
	setup(1);
	SAY("RPUSH l a b c", ":3\r\n");
	ck_assert(!wait_for(0, "BLPOP none l 0"));
	HEARS(&waiters[0], "*2\r\n$1\r\nl\r\n$1\r\na\r\n");
	ck_assert(!wait_for(0, "BRPOP l 0"));
	HEARS(&waiters[0], "*2\r\n$1\r\nl\r\n$1\r\nc\r\n");
	ck_assert(!wait_for(0, "BLMOVE l m LEFT RIGHT 0"));
	HEARS(&waiters[0], "$1\r\nb\r\n");
	ck_assert(!wait_for(0, "BRPOPLPUSH m l 0"));
	HEARS(&waiters[0], "$1\r\nb\r\n");
	SAY("RPUSH m a b c", ":3\r\n");
	ck_assert(!wait_for(0, "BLMPOP 0 2 none m RIGHT COUNT 2"));
	HEARS(&waiters[0], "*2\r\n$1\r\nm\r\n*2\r\n$1\r\nc\r\n$1\r\nb\r\n");
	SAY("ZADD z 1 x 2 y 3 z", ":3\r\n");
	ck_assert(!wait_for(0, "BZPOPMIN z 0"));
	HEARS(&waiters[0], "*3\r\n$1\r\nz\r\n$1\r\nx\r\n$1\r\n1\r\n");
	ck_assert(!wait_for(0, "BZPOPMAX z 0"));
	HEARS(&waiters[0], "*3\r\n$1\r\nz\r\n$1\r\nz\r\n$1\r\n3\r\n");
	ck_assert_uint_eq(answered(0), 0);
	teardown();
}
END_TEST

struct refused_row {
	const char *words, *reply;
};

#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
#define NO_FLOAT   "-ERR timeout is not a float or out of range\r\n"

START_TEST(what_is_wrong_is_refused_as_redis_does)
{
	static const struct refused_row rows[] = {
		{"BLPOP a x",                   NO_FLOAT                      },
		{"BLPOP a nan",                 NO_FLOAT                      },
		{"BLPOP a -1",                  "-ERR timeout is negative\r\n"},
		{"BLPOP a 1e18",                "-ERR timeout is negative\r\n"},
		{"BLPOP a inf",                 "-ERR timeout is negative\r\n"},
		{"BLPOP a string 0",            WRONG_TYPE                    },
		{"BZPOPMIN a string 0",         WRONG_TYPE                    },
		{"BLMOVE string a LEFT UP 0",   "-ERR syntax error\r\n"       },
		{"BLMOVE a b LEFT LEFT x",      NO_FLOAT                      },
		{"BLMOVE string b LEFT LEFT 0", WRONG_TYPE                    },
		{"BRPOPLPUSH a b -1",           "-ERR timeout is negative\r\n"},
	};
	setup(1);
	SAY("SET string 1", "+OK\r\n");
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		ck_assert(!wait_for(0, rows[i].words));
		HEARS(&waiters[0], rows[i].reply);
	}
	teardown();
}
END_TEST

START_TEST(who_came_first_is_served_first)
{
	setup(1);
	ck_assert(wait_for(0, "BLPOP l 0"));
	ck_assert(wait_for(1, "BRPOP l 0"));
	ck_assert(wait_for(2, "BLPOP l 0"));
	ck_assert_uint_eq(d->group.members[0]->blocked, 3);
	SAY("RPUSH l a b c", ":3\r\n"); /* told before they are served */
	HEARS(&waiters[0], "*2\r\n$1\r\nl\r\n$1\r\na\r\n");
	HEARS(&waiters[1], "*2\r\n$1\r\nl\r\n$1\r\nc\r\n");
	HEARS(&waiters[2], "*2\r\n$1\r\nl\r\n$1\r\nb\r\n");
	SAY("EXISTS l", ":0\r\n");
	ck_assert_uint_eq(answered(0), 3);
	ck_assert_uint_eq(d->group.members[0]->blocked, 0);
	teardown();
}
END_TEST

START_TEST(of_several_keys_the_one_written_first_counts)
{
	setup(1);
	ck_assert(wait_for(0, "BLPOP k1 k2 k1 k3 0"));
	SAY("MULTI", "+OK\r\n");
	SAY("RPUSH k3 c", "+QUEUED\r\n");
	SAY("RPUSH k1 a", "+QUEUED\r\n");
	SAY("RPUSH k2 b", "+QUEUED\r\n");
	SAY("DEL k2", "+QUEUED\r\n");
	SAY("EXEC", "*4\r\n:1\r\n:1\r\n:1\r\n:1\r\n");
	HEARS(&waiters[0], "*2\r\n$2\r\nk3\r\n$1\r\nc\r\n");
	SAY("LLEN k1", ":1\r\n");
	ck_assert_uint_eq(answered(0), 1);
	teardown();
}
END_TEST

START_TEST(what_a_transaction_takes_away_again_wakes_nobody)
{
	setup(1);
	ck_assert(wait_for(0, "BLPOP l 0"));
	ck_assert(wait_for(1, "BZPOPMIN l 0"));
	SAY("MULTI", "+OK\r\n");
	SAY("RPUSH l a", "+QUEUED\r\n");
	SAY("DEL l", "+QUEUED\r\n");
	SAY("EXEC", "*2\r\n:1\r\n:1\r\n");
	SAY("SET l string", "+OK\r\n");
	SAY("DEL l", ":1\r\n");
	ck_assert_uint_eq(answered(0), 0);
	SAY("ZADD l 1 m", ":1\r\n"); /* the one that waits for a list does not stand in the way */
	HEARS(&waiters[1], "*3\r\n$1\r\nl\r\n$1\r\nm\r\n$1\r\n1\r\n");
	SAY("LPUSH l x", ":1\r\n");
	HEARS(&waiters[0], "*2\r\n$1\r\nl\r\n$1\r\nx\r\n");
	ck_assert_uint_eq(answered(0), 2);
	teardown();
}
END_TEST

START_TEST(a_key_becomes_ready_by_any_command)
{
	static const char *const ways[] = {"RENAME l0 l", "COPY l0 l", "LMOVE l0 l LEFT LEFT",
					   "LINSERT l BEFORE x y"};
	setup(1);
	for (unsigned i = 0; i < 3; i++) {
		say(d, "DEL l0 l");
		say(d, "RPUSH l0 e");
		ck_assert(wait_for(0, "BLPOP l 0"));
		say(d, ways[i]);
		HEARS(&waiters[0], "*2\r\n$1\r\nl\r\n$1\r\ne\r\n");
		ck_assert_uint_eq(answered(0), 1);
	}
	ck_assert(wait_for(0, "BLPOP l 0"));
	say(d, ways[3]);
	ck_assert_uint_eq(answered(0), 0);
	blocked_client_end(&waiters[0].blocked_client, UNBLOCK_GONE);
	HEARS(&waiters[0], "");
	teardown();
}
END_TEST

START_TEST(a_chain_of_moves_is_followed)
{
	setup(1);
	ck_assert(wait_for(0, "BLMOVE a b LEFT RIGHT 0"));
	ck_assert(wait_for(1, "BRPOPLPUSH b c 0"));
	ck_assert(wait_for(2, "BLPOP c 0"));
	SAY("RPUSH a e", ":1\r\n");
	HEARS(&waiters[0], "$1\r\ne\r\n");
	HEARS(&waiters[1], "$1\r\ne\r\n");
	HEARS(&waiters[2], "*2\r\n$1\r\nc\r\n$1\r\ne\r\n");
	SAY("EXISTS a b c", ":0\r\n");
	ck_assert_uint_eq(answered(0), 3);
	ck_assert(wait_for(0, "BLMOVE a string LEFT RIGHT 0"));
	SAY("SET string 1", "+OK\r\n");
	SAY("RPUSH a e", ":1\r\n");
	HEARS(&waiters[0], WRONG_TYPE); /* and the element stays */
	SAY("LLEN a", ":1\r\n");
	ck_assert_uint_eq(answered(0), 1);
	teardown();
}
END_TEST

START_TEST(time_ends_a_wait)
{
	setup(1);
	ck_assert(wait_for(0, "BLPOP l 0.05"));
	ck_assert(wait_for(1, "BLMOVE l m LEFT LEFT 0.1"));
	ck_assert(wait_for(2, "BLPOP l 0"));
	pass_ms(49);
	ck_assert_uint_eq(answered(0), 0);
	pass_ms(2);
	HEARS(&waiters[0], "*-1\r\n");
	ck_assert_uint_eq(answered(0), 1);
	pass_ms(50);
	HEARS(&waiters[1], "*-1\r\n");
	pass_ms(1000000000);
	ck_assert_uint_eq(answered(0), 1);
	SAY("RPUSH l a", ":1\r\n");
	HEARS(&waiters[2], "*2\r\n$1\r\nl\r\n$1\r\na\r\n");
	teardown();
}
END_TEST

START_TEST(counted_keys_are_waited_for)
{
	setup(1);
	ck_assert(wait_for(0, "BLMPOP 0 3 k1 k2 k3 LEFT COUNT 5"));
	ck_assert(wait_for(1, "BZMPOP 0.05 2 k1 k2 MIN"));
	SAY("RPUSH k2 a b", ":2\r\n");
	HEARS(&waiters[0], "*2\r\n$2\r\nk2\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n");
	pass_ms(51);
	HEARS(&waiters[1], "*-1\r\n");
	ck_assert_uint_eq(answered(0), 2);
	teardown();
}
END_TEST

START_TEST(client_unblock_ends_a_wait)
{
	char words[64];
	setup(2);
	ck_assert(wait_for(0, "BLPOP foo 0"));
	ck_assert(wait_for(1, "BLPOP bar 0"));
	snprintf(words, sizeof(words), "CLIENT UNBLOCK %lu", waiters[0].session.id);
	SAY(words, ":1\r\n");
	SAY(words, ":0\r\n");
	HEARS(&waiters[0], "*-1\r\n");
	snprintf(words, sizeof(words), "CLIENT UNBLOCK %lu ERROR", waiters[1].session.id);
	SAY(words, ":1\r\n");
	HEARS(&waiters[1], "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
	ck_assert_uint_eq(answered(0), 1);
	ck_assert_uint_eq(answered(1), 1);
	teardown();
}
END_TEST

/* Whose connection has ended, or was killed, leaves what is pushed later to the next one. */
START_TEST(who_has_left_is_served_nothing)
{
	static _Atomic bool left;
	char words[64];
	setup(2);
	atomic_store(&left, false);
	for (unsigned i = 0; i < 3; i++)
		ck_assert(wait_for(i, "BLPOP bar 0"));
	waiters[0].blocked_client.left = &left;
	atomic_store(&left, true);
	snprintf(words, sizeof(words), "CLIENT KILL ID %lu", waiters[1].session.id);
	SAY(words, ":1\r\n");
	SAY("RPUSH bar a b", ":2\r\n");
	HEARS(&waiters[0], "");
	HEARS(&waiters[1], "");
	HEARS(&waiters[2], "*2\r\n$3\r\nbar\r\n$1\r\na\r\n");
	ck_assert(waiters[0].blocked_client.gone && waiters[1].blocked_client.gone &&
		  !waiters[2].blocked_client.gone);
	SAY("LRANGE bar 0 -1", "*1\r\n$1\r\nb\r\n");
	ck_assert_uint_eq(answered(1), 3);
	teardown();
}
END_TEST

START_TEST(a_new_replica_sends_who_waits_away)
{
	setup(1);
	ck_assert(wait_for(0, "BLPOP l 0"));
	blocked_clients_end_all(d->group.members[0], UNBLOCK_ROLE);
	HEARS(&waiters[0],
	      "-UNBLOCKED force unblock from blocking operation, instance state changed "
	      "(master -> replica?)\r\n");
	ck_assert(waiters[0].session.flags & SESSION_CLOSE_AFTER_REPLY);
	ck_assert_uint_eq(answered(0), 1);
	teardown();
}
END_TEST

START_TEST(in_a_transaction_nobody_waits)
{
	setup(2);
	SAY("MULTI", "+OK\r\n");
	SAY("BLPOP foo 0", "+QUEUED\r\n");
	SAY("BZPOPMIN foo 0", "+QUEUED\r\n");
	SAY("BLMOVE foo foo LEFT LEFT 0", "+QUEUED\r\n");
	SAY("EXEC", "*3\r\n*-1\r\n*-1\r\n$-1\r\n");
	teardown();
}
END_TEST

START_TEST(who_hears_no_replies_is_served_all_the_same)
{
	setup(1);
	waiters[0].session.flags |= SESSION_REPLY_OFF;
	ck_assert(wait_for(0, "BLPOP l 0"));
	SAY("RPUSH l a b", ":2\r\n");
	HEARS(&waiters[0], "");
	SAY("LLEN l", ":1\r\n");
	ck_assert_uint_eq(answered(0), 1);
	teardown();
}
END_TEST

/* Outside cluster mode keys may be several members': the barrier is where they
 * are served (blocked_client.h B3). */
START_TEST(keys_of_several_members_are_served_inside_a_barrier)
{
	struct server *first, *second;
	setup(2);
	first = d->group.members[0];
	second = d->group.members[1];
	ck_assert(wait_for(0, "BLPOP foo bar 0"));
	ck_assert(wait_for(1, "BLPOP bar 0"));
	ck_assert_uint_eq(waiters[0].call.route, ROUTE_BARRIER);
	ck_assert(!blocked_clients_want_barrier(first));
	SAY("RPUSH bar a b", ":2\r\n");
	ck_assert(blocked_clients_want_barrier(
		second)); /* both wait for it: who came first is served first */
	HEARS(&waiters[1], "");
	uint64_t joint_writes = d->group.joint_writes;
	blocked_clients_act(second);
	ck_assert_uint_gt(d->group.joint_writes, joint_writes); /* gather.h Z3 */
	HEARS(&waiters[0], "*2\r\n$3\r\nbar\r\n$1\r\na\r\n");
	HEARS(&waiters[1], "*2\r\n$3\r\nbar\r\n$1\r\nb\r\n");
	ck_assert_uint_eq(answered(0), 1);
	ck_assert_uint_eq(answered(1), 1);
	ck_assert(wait_for(0, "BLPOP foo bar 0.01"));
	pass_ms(11);
	ck_assert(blocked_clients_want_barrier(first));
	HEARS(&waiters[0], "");
	blocked_clients_act(first);
	HEARS(&waiters[0], "*-1\r\n");
	ck_assert(!blocked_clients_want_barrier(first) && !blocked_clients_want_barrier(second));
	ck_assert_uint_eq(answered(0), 1);
	teardown();
}
END_TEST

/* Else it could pop inside a CLIENT PAUSE that the other member begins in its barrier. */
START_TEST(a_ready_key_is_served_in_any_members_barrier)
{
	setup(2);
	ck_assert(wait_for(0, "BLPOP foo bar 0"));
	SAY("RPUSH bar a", ":1\r\n");
	blocked_clients_act(d->group.members[0]);
	HEARS(&waiters[0], "*2\r\n$3\r\nbar\r\n$1\r\na\r\n");
	ck_assert(!blocked_clients_want_barrier(d->group.members[1]));
	ck_assert_uint_eq(answered(0), 1);
	teardown();
}
END_TEST

/* Blocks a client on keys of two members and lets its timeout pass. Its reply needs a barrier. */
static void
time_out_before_the_barrier(void)
{
	setup(2);
	ck_assert(wait_for(0, "BLPOP foo bar 0.01"));
	pass_ms(11);
	ck_assert(blocked_clients_want_barrier(d->group.members[0]));
}

/* Runs the barriers that are due, and expects that the one element of bar is still there. */
static void
expect_element_kept(void)
{
	blocked_clients_act(d->group.members[1]);
	blocked_clients_act(d->group.members[0]);
	SAY("LLEN bar", ":1\r\n");
	ck_assert_uint_eq(answered(0), 1);
	ck_assert_uint_eq(d->group.members[0]->blocked, 0);
	ck_assert(!blocked_clients_want_barrier(d->group.members[0]));
}

START_TEST(a_timed_out_client_pops_nothing_after_client_kill)
{
	char words[64];
	time_out_before_the_barrier();
	snprintf(words, sizeof(words), "CLIENT KILL ID %lu", waiters[0].session.id);
	SAY(words, ":1\r\n");
	SAY("RPUSH bar a", ":1\r\n");
	expect_element_kept();
	HEARS(&waiters[0], "");
	teardown();
}
END_TEST

START_TEST(a_timed_out_client_pops_nothing_on_a_new_replica)
{
	time_out_before_the_barrier();
	blocked_clients_end_all(d->group.members[0], UNBLOCK_ROLE);
	SAY("RPUSH bar a", ":1\r\n"); /* as the new primary would */
	expect_element_kept();
	HEARS(&waiters[0],
	      "-UNBLOCKED force unblock from blocking operation, instance state changed "
	      "(master -> replica?)\r\n");
	teardown();
}
END_TEST

/* In Redis a client is blocked until it has its reply, and pops nothing after CLIENT UNBLOCK. */
START_TEST(a_timed_out_client_pops_nothing_after_client_unblock)
{
	char words[64];
	time_out_before_the_barrier();
	snprintf(words, sizeof(words), "CLIENT UNBLOCK %lu", waiters[0].session.id);
	SAY(words, ":1\r\n");
	SAY("RPUSH bar a", ":1\r\n");
	expect_element_kept();
	HEARS(&waiters[0], "*-1\r\n");
	teardown();
}
END_TEST

static void
fed(const char *expected)
{
	char text[512];
	struct span bytes = feed_take(d->group.members[0]);
	size_t len = 0;
	for (size_t i = 0; i < bytes.len;
	     i++) { /* words alone: lengths and ends of lines left out */
		bool header = bytes.at[i] == '*' || bytes.at[i] == '$';
		while (header && bytes.at[i] != '\n')
			i++;
		if (header)
			continue;
		text[len++] = (char)(bytes.at[i] == '\r' ? ' ' : bytes.at[i]);
		i += bytes.at[i] == '\r';
	}
	text[len] = '\0';
	ck_assert_str_eq(text, expected);
}

START_TEST(replicas_are_told_what_was_popped_after_what_was_pushed)
{
	setup(1);
	d->group.members[0]->feed.on = true;
	ck_assert(wait_for(0, "BLPOP no l 0"));
	ck_assert(wait_for(1, "BLMOVE l m LEFT RIGHT 0"));
	ck_assert(wait_for(2, "BZPOPMAX z 0"));
	fed("");
	say(d, "MULTI");
	say(d, "RPUSH l a b");
	say(d, "ZADD z 1 m");
	say(d, "EXEC");
	fed("MULTI RPUSH l a b ZADD z 1 m EXEC LPOP l LMOVE l m LEFT RIGHT ZPOPMAX z ");
	ck_assert(!wait_for(0, "BRPOPLPUSH m l 0"));
	ck_assert(!wait_for(0, "BRPOP l 0"));
	fed("RPOPLPUSH m l RPOP l ");
	ck_assert_uint_eq(answered(0), 3);
	teardown();
}
END_TEST

/* Slots are given away while somebody waits: what Redis tells him then. */
START_TEST(who_waits_for_a_slot_that_left_is_sent_after_it)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	uint16_t slot = key_slot((const uint8_t *)"foo", 3);
	setup(1);
	d->group.slots = table;
	slot_table_set_mode(table, SLOT_MODE_OK, 1);
	ck_assert(slot_table_set_endpoint(table, 2, "10.0.0.9:6379"));
	slot_table_set(table, slot, slot_word(SLOT_LOCAL, 1));
	for (unsigned i = 0; i < 3; i++)
		ck_assert(wait_for(i, "BLPOP foo 0"));
	pass_ms(200);
	slot_table_set(table, slot, slot_word(SLOT_MIGRATING, 2));
	pass_ms(200);
	ck_assert_uint_eq(answered(0), 0);
	slot_table_set(table, slot, slot_word(SLOT_REMOTE, 2));
	pass_ms(200);
	HEARS(&waiters[0], "-MOVED 12182 10.0.0.9:6379\r\n");
	HEARS(&waiters[2], "-MOVED 12182 10.0.0.9:6379\r\n");
	ck_assert_uint_eq(answered(0), 3);
	slot_table_set(table, slot, slot_word(SLOT_LOCAL, 1));
	ck_assert(wait_for(0, "BLPOP foo 0"));
	slot_table_set_mode(table, 0, 1);
	pass_ms(200);
	HEARS(&waiters[0], "-CLUSTERDOWN The cluster is down\r\n");
	ck_assert_uint_eq(answered(0), 1);
	d->group.slots = NULL;
	free(table);
	teardown();
}
END_TEST

/* A node that shuts down does not wait for them. server_fixture_close() sees
 * that no memory is left. */
START_TEST(a_server_can_end_while_clients_wait)
{
	setup(2);
	ck_assert(wait_for(0, "BLPOP foo 0"));
	ck_assert(wait_for(1, "BLPOP bar 10"));
	ck_assert(wait_for(2, "BLPOP foo bar 0")); /* of both members */
	SAY("WATCH foo bar", "+OK\r\n");
	teardown();
	setup(2);
	ck_assert(wait_for(2, "BLPOP foo bar 0"));
	SAY("RPUSH bar a", ":1\r\n"); /* served by the next barrier, which does not come */
	ck_assert(blocked_clients_want_barrier(d->group.members[1]));
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("blocked_client", what_is_there_is_taken_at_once,
			 what_is_wrong_is_refused_as_redis_does, who_came_first_is_served_first,
			 of_several_keys_the_one_written_first_counts,
			 what_a_transaction_takes_away_again_wakes_nobody,
			 a_key_becomes_ready_by_any_command, a_chain_of_moves_is_followed,
			 counted_keys_are_waited_for, time_ends_a_wait, client_unblock_ends_a_wait,
			 who_has_left_is_served_nothing, a_new_replica_sends_who_waits_away,
			 in_a_transaction_nobody_waits, who_hears_no_replies_is_served_all_the_same,
			 keys_of_several_members_are_served_inside_a_barrier,
			 a_ready_key_is_served_in_any_members_barrier,
			 a_timed_out_client_pops_nothing_after_client_kill,
			 a_timed_out_client_pops_nothing_on_a_new_replica,
			 a_timed_out_client_pops_nothing_after_client_unblock,
			 replicas_are_told_what_was_popped_after_what_was_pushed,
			 who_waits_for_a_slot_that_left_is_sent_after_it,
			 a_server_can_end_while_clients_wait);
}
