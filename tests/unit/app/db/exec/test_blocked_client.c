/* tests/unit/app/db/exec/test_blocked_client.c - clients that wait for keys: who is served, when,
 * with what, and what replicas are told.
 *
 * The fixture's client pushes on member 0. The waiters belong to the last member.
 */
#include "app/db/exec/clients/blocked_client.h"

#include <stdio.h>

#include "app/db/store/slot_table.h"
#include "app/db/store/stream.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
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
static struct server *home; /* of the waiters */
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
	home = d->group.servers[members - 1];
	for (unsigned i = 0; i < WAITERS; i++) {
		memset(&waiters[i], 0, sizeof(waiters[i]));
		session_open(home, &waiters[i].session, "w", "l", 1000);
	}
}

static void
teardown(void)
{
	for (unsigned i = 0; i < WAITERS; i++)
		session_close(home, &waiters[i].session);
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
	waiter->call = (struct call){.session = &waiter->session, .argv = waiter->argv};
	waiter->w = (struct resp_writer){.sink = &sink, .protocol = waiter->session.protocol};
	snprintf(waiter->line, sizeof(waiter->line), "%s", words);
	for (char *word = strtok(waiter->line, " "); word != NULL; word = strtok(NULL, " "))
		waiter->argv[waiter->call.argc++] =
			(struct span){(const uint8_t *)word, strlen(word)};
	call_identify(home, &waiter->call);
	blocked_client_give(&waiter->blocked_client, &waiter->call, &waiter->w);
	dispatch(home, &waiter->call, &waiter->w);
	return waiter->blocked_client.waits;
}

static void
pass_ms(uint64_t ms)
{
	d->now_us += ms * 1000;
	d->unix_ms += ms;
	for (unsigned i = 0; i < d->group.count; i++) {
		server_set_time(d->group.servers[i], d->unix_ms, d->now_us);
		server_tick(d->group.servers[i], 100);
	}
}

/* Returns how many clients the member has answered. They then leave their queues. */
static unsigned
answered(unsigned member)
{
	struct blocked_client *t;
	unsigned count = 0;
	for (; (t = blocked_clients_answered(d->group.servers[member])) != NULL; count++)
		ck_assert(blocked_client_leave(t));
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
		{"BLPOP a x", NO_FLOAT},
		{"BLPOP a nan", NO_FLOAT},
		{"BLPOP a -1", "-ERR timeout is negative\r\n"},
		{"BLPOP a 1e18", "-ERR timeout is out of range\r\n"},
		{"BLPOP a inf", "-ERR timeout is out of range\r\n"},
		{"BLPOP a string 0", WRONG_TYPE},
		{"BZPOPMIN a string 0", WRONG_TYPE},
		{"BLMOVE string a LEFT UP 0", "-ERR syntax error\r\n"},
		{"BLMOVE a b LEFT LEFT x", NO_FLOAT},
		{"BLMOVE string b LEFT LEFT 0", WRONG_TYPE},
		{"BRPOPLPUSH a b -1", "-ERR timeout is negative\r\n"},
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
	ck_assert_uint_eq(home->blocked_clients.count, 3);
	SAY("RPUSH l a b c", ":3\r\n"); /* told before they are served */
	HEARS(&waiters[0], "*2\r\n$1\r\nl\r\n$1\r\na\r\n");
	HEARS(&waiters[1], "*2\r\n$1\r\nl\r\n$1\r\nc\r\n");
	HEARS(&waiters[2], "*2\r\n$1\r\nl\r\n$1\r\nb\r\n");
	SAY("EXISTS l", ":0\r\n");
	ck_assert_uint_eq(answered(0), 3);
	ck_assert_uint_eq(home->blocked_clients.count, 0);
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
	blocked_client_end(home, &waiters[0].blocked_client, UNBLOCK_GONE);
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
	ck_assert_uint_eq(answered(0), 2);
	teardown();
}
END_TEST

/* Whose connection has ended, or was killed, leaves what is pushed later to the next one. */
START_TEST(who_has_left_is_served_nothing)
{
	char words[64];
	setup(2);
	for (unsigned i = 0; i < 3; i++)
		ck_assert(wait_for(i, "BLPOP bar 0"));
	ck_assert(blocked_client_end(home, &waiters[0].blocked_client, UNBLOCK_GONE));
	snprintf(words, sizeof(words), "CLIENT KILL ID %lu", waiters[1].session.id);
	SAY(words, ":1\r\n");
	SAY("RPUSH bar a b", ":2\r\n");
	HEARS(&waiters[0], "");
	HEARS(&waiters[1], "");
	HEARS(&waiters[2], "*2\r\n$3\r\nbar\r\n$1\r\na\r\n");
	ck_assert(waiters[0].blocked_client.gone && waiters[1].blocked_client.gone &&
		  !waiters[2].blocked_client.gone);
	SAY("LRANGE bar 0 -1", "*1\r\n$1\r\nb\r\n");
	ck_assert_uint_eq(answered(0) + answered(1), 3);
	teardown();
}
END_TEST

START_TEST(a_new_replica_sends_who_waits_away)
{
	setup(1);
	ck_assert(wait_for(0, "BLPOP l 0"));
	blocked_clients_end_all(d->group.servers[0], UNBLOCK_ROLE);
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

/* blocked_client.h "The writer serves" */
START_TEST(the_writer_serves_clients_of_another_member_once)
{
	setup(2);
	ck_assert(wait_for(0, "BLPOP foo bar 0.01"));
	ck_assert(wait_for(1, "BLPOP bar 0"));
	SAY("RPUSH bar a b", ":2\r\n");
	HEARS(&waiters[0], "*2\r\n$3\r\nbar\r\n$1\r\na\r\n");
	HEARS(&waiters[1], "*2\r\n$3\r\nbar\r\n$1\r\nb\r\n");
	SAY("RPUSH foo c", ":1\r\n"); /* the first is still in that queue, and has a timeout */
	pass_ms(11);
	ck_assert(!blocked_client_end(home, &waiters[0].blocked_client, UNBLOCK_GONE));
	HEARS(&waiters[0], "");
	SAY("LLEN foo", ":1\r\n");
	ck_assert_uint_eq(home->blocked_clients.count, 0);
	ck_assert_uint_eq(answered(1), 0);
	ck_assert_uint_eq(answered(0), 2);
	ck_assert(!keyspace_has_listeners(home->keys, slot_of("foo")));
	teardown();
}
END_TEST

START_TEST(an_answered_client_leaves_when_its_slots_are_free)
{
	setup(2);
	struct server *other = d->group.servers[0];
	ck_assert(wait_for(0, "BLPOP foo bar 0.01"));
	hold_slot(other, "foo");
	server_set_time(home, d->unix_ms, d->now_us + 11000);
	server_tick(home, 100);
	HEARS(&waiters[0], "*-1\r\n");
	struct blocked_client *t = blocked_clients_answered(home);
	ck_assert(!blocked_client_leave(t) && t->waits);
	server_unlock(other);
	ck_assert(blocked_client_leave(t) && !t->waits);
	ck_assert_uint_eq(keyspace_locks_held(home->keys), 0);
	teardown();
}
END_TEST

/* Leaves foo deferred on member 0, with two clients (blocked_client.h "Deferred keys"). */
static void
push_while_the_destination_is_busy(void)
{
	setup(2);
	ck_assert(wait_for(0, "BLMOVE foo bar LEFT LEFT 0"));
	ck_assert(wait_for(1, "BLPOP foo 0"));
	hold_slot(home, "bar");
	SAY("RPUSH foo a b", ":2\r\n");
	server_tick(d->group.servers[0], 100);
	server_unlock(home);
	ck_assert_uint_eq(answered(0), 0);
}

START_TEST(a_client_with_a_busy_slot_is_served_later_and_keeps_its_place)
{
	push_while_the_destination_is_busy();
	ck_assert_uint_lt(server_next_at(d->group.servers[0]), d->now_us + 1000);
	pass_ms(1);
	HEARS(&waiters[0], "$1\r\na\r\n");
	HEARS(&waiters[1], "*2\r\n$3\r\nfoo\r\n$1\r\nb\r\n");
	SAY("LLEN bar", ":1\r\n");
	ck_assert_uint_eq(answered(0), 2);
	teardown();
}
END_TEST

START_TEST(a_deferred_key_is_not_served_while_writes_are_paused)
{
	push_while_the_destination_is_busy();
	d->group.servers[0]->delayed = ACTION_CHANGE;
	pass_ms(1);
	ck_assert_uint_eq(answered(0), 0);
	d->group.servers[0]->delayed = 0;
	pass_ms(1);
	ck_assert_uint_eq(answered(0), 2);
	teardown();
}
END_TEST

START_TEST(clients_of_a_deferred_key_pop_nothing_on_a_new_replica)
{
	push_while_the_destination_is_busy();
	blocked_clients_end_all(home, UNBLOCK_ROLE);
	ck_assert_uint_eq(answered(1), 2);
	pass_ms(1);
	SAY("LLEN foo", ":2\r\n");
	ck_assert(!keyspace_has_listeners(home->keys, slot_of("foo")));
	teardown();
}
END_TEST

START_TEST(a_timed_out_client_that_is_still_queued_pops_nothing)
{
	char words[64];
	setup(2);
	ck_assert(wait_for(0, "BLPOP foo bar 0.01"));
	pass_ms(11);
	snprintf(words, sizeof(words), "CLIENT UNBLOCK %lu", waiters[0].session.id);
	SAY(words, ":0\r\n");
	SAY("RPUSH bar a", ":1\r\n");
	SAY("LLEN bar", ":1\r\n");
	HEARS(&waiters[0], "*-1\r\n");
	ck_assert_uint_eq(answered(0) + answered(1), 1);
	teardown();
}
END_TEST

static void
fed(const char *expected)
{
	char text[512];
	struct span bytes = feed_take(d->group.servers[0]);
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
	d->group.servers[0]->feed.on = true;
	ck_assert(wait_for(0, "BLPOP no l 0"));
	ck_assert(wait_for(1, "BLMOVE l m LEFT RIGHT 0"));
	ck_assert(wait_for(2, "BZPOPMAX z 0"));
	fed("");
	say(d, "MULTI");
	say(d, "RPUSH l a b");
	say(d, "ZADD z 1 m");
	say(d, "EXEC");
	fed("MULTI RPUSH l a b ZADD z 1 m EXEC LPOP l LMOVE l m LEFT RIGHT ZPOPMAX z ");
	ck_assert_uint_eq(answered(0), 3);
	ck_assert(!wait_for(0, "BRPOPLPUSH m l 0"));
	ck_assert(!wait_for(0, "BRPOP l 0"));
	fed("RPOPLPUSH m l RPOP l ");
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
	d->group.sharded = true;
	slot_table_set_mode(table, SLOT_MODE_OK, 1);
	ck_assert(slot_table_set_endpoint(table, 2, "10.0.0.9:6379"));
	slot_table_set(table, slot, slot_word(SLOT_LOCAL, 1));
	for (unsigned i = 0; i < 3; i++)
		ck_assert(wait_for(i, "BLPOP foo 0"));
	pass_ms(200);
	slot_table_set(table, slot, slot_word(SLOT_MIGRATING, 2));
	pass_ms(200);
	ck_assert_uint_eq(answered(0), 0);
	slot_table_set_mode(table, SLOT_MODE_OK | SLOT_MODE_STEPS_DOWN, 2);
	slot_table_set(table, slot, slot_word(SLOT_REMOTE, 2));
	pass_ms(200);
	ck_assert_uint_eq(answered(0), 0); /* the change of role would unblock them */
	slot_table_set_mode(table, SLOT_MODE_OK, 1);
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
	d->group.sharded = false;
	free(table);
	teardown();
}
END_TEST

START_TEST(a_node_that_has_handed_over_redirects_instead_of_pausing)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	uint16_t slot = key_slot((const uint8_t *)"foo", 3);
	setup(1);
	d->group.slots = table;
	d->group.sharded = true;
	slot_table_set_mode(table, SLOT_MODE_OK, SLOT_NODE_NONE);
	ck_assert(slot_table_set_endpoint(table, 2, "10.0.0.9:6379"));
	slot_table_set(table, slot, slot_word(SLOT_LOCAL, 0));
	ck_assert(wait_for(0, "BLPOP foo 0"));
	stops_set(&d->group, STOP_SHUTDOWN | STOP_HANDOVER, true);
	slot_table_set(table, slot, slot_word(SLOT_REMOTE, 2));
	slot_table_set_mode(table, SLOT_MODE_OK | SLOT_MODE_REPLICA, 2);
	ck_assert_int_eq(stops_pause_level(server_stops(home)), PAUSE_WRITES);
	slot_table_change_mode(table, SLOT_MODE_FOLLOWS, 0);
	ck_assert_int_eq(stops_pause_level(server_stops(home)), PAUSE_NONE);
	blocked_clients_end_all(home, UNBLOCK_ROLE);
	HEARS(&waiters[0], "-MOVED 12182 10.0.0.9:6379\r\n");
	ck_assert_uint_eq(answered(0), 1);
	slot_table_set_mode(table, SLOT_MODE_OK, SLOT_NODE_NONE); /* it is elected again */
	ck_assert_int_eq(stops_pause_level(server_stops(home)), PAUSE_WRITES);
	d->group.slots = NULL;
	d->group.sharded = false;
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
	ck_assert(wait_for(2, "BLPOP foo bar 0"));
	SAY("WATCH foo bar", "+OK\r\n");
	teardown();
	push_while_the_destination_is_busy();
	teardown();
}
END_TEST

/* Otherwise each poll would search all of them. */
START_TEST(a_reader_that_waits_to_claim_passes_trimmed_entries_once)
{
	setup(2);
	say(d, "XGROUP CREATE s g 0 MKSTREAM");
	for (unsigned i = 0; i < 20; i++)
		say(d, "XADD s * f v");
	say(d, "XREADGROUP GROUP g c STREAMS s >");
	ck_assert(wait_for(0, "XREADGROUP GROUP g c BLOCK 0 CLAIM 1000 STREAMS s >"));
	SAY("XTRIM s MAXLEN 1", ":19\r\n");
	pass_ms(200);
	ck_assert(server_lock(home, slot_of("s")));
	ck_assert_uint_eq(stream_of(entry_collection(find_key(home, SPAN("s"))))->by_time.count, 1);
	server_unlock(home);
	for (unsigned i = 0; i < 10; i++)
		pass_ms(200);
	ck_assert_uint_eq(answered(1), 1);
	ck_assert_ptr_nonnull(strstr(heard(&waiters[0]), "1700000000000-19"));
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
			 the_writer_serves_clients_of_another_member_once,
			 an_answered_client_leaves_when_its_slots_are_free,
			 a_client_with_a_busy_slot_is_served_later_and_keeps_its_place,
			 a_deferred_key_is_not_served_while_writes_are_paused,
			 clients_of_a_deferred_key_pop_nothing_on_a_new_replica,
			 a_timed_out_client_that_is_still_queued_pops_nothing,
			 replicas_are_told_what_was_popped_after_what_was_pushed,
			 who_waits_for_a_slot_that_left_is_sent_after_it,
			 a_node_that_has_handed_over_redirects_instead_of_pausing,
			 a_reader_that_waits_to_claim_passes_trimmed_entries_once,
			 a_server_can_end_while_clients_wait);
}
