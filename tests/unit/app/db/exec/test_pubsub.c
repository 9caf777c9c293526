/* tests/unit/app/db/exec/test_pubsub.c - who hears what, in which form, and what
 * other members and nodes are handed.
 *
 * The desk's client and two more are sessions of the first member, one is the second's; an ear
 * collects what was pushed to one.
 */
#include "app/db/exec/pubsub/pubsub.h"

#include <stdio.h>

#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define SAY(words, reply)    ck_assert_str_eq(say(d, words), reply)
#define HEARS(ear, expected) ck_assert_str_eq(heard(ear), expected)
#define EARS                 3
#define HEARD_MAX            1024

struct ear {
	struct session session; /* first */
	struct resp_writer w;
	char text[HEARD_MAX];
};

static struct server_fixture *d;
static struct ear ears[EARS];
static char published[HEARD_MAX];

static bool
no_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false;
}

static struct resp_writer *
writer_of(struct session *session)
{
	return &((struct ear *)session)->w;
}

static void
note_published(void *publisher, uint32_t targets, unsigned kind, struct span channel,
	       struct span text)
{
	size_t len = strlen(published);
	ck_assert_ptr_eq(publisher, published);
	snprintf(published + len, sizeof(published) - len, "%x %u %.*s %.*s;", targets, kind,
		 (int)channel.len, (const char *)channel.at, (int)text.len, (const char *)text.at);
}

static void
setup(unsigned members)
{
	static const struct resp_sink sink = {no_room, NULL};
	d = server_fixture_open(members);
	published[0] = '\0';
	for (unsigned i = 0; i < members; i++) {
		d->group.servers[i]->hooks.serve.writer = writer_of;
		d->group.servers[i]->hooks.serve.publish = note_published;
		d->group.servers[i]->hooks.serve.owner = published;
	}
	for (unsigned i = 0; i < EARS; i++) {
		memset(&ears[i], 0, sizeof(ears[i]));
		session_open(d->group.servers[i == 2 ? members - 1 : 0], &ears[i].session, "e", "l",
			     1000);
		ears[i].w.sink = &sink;
		ears[i].w.at = (uint8_t *)ears[i].text;
		ears[i].w.end = (uint8_t *)ears[i].text + HEARD_MAX - 1;
	}
}

static void
teardown(void)
{
	for (unsigned i = 0; i < EARS; i++)
		session_close(d->group.servers[i == 2 ? d->group.count - 1 : 0], &ears[i].session);
	server_fixture_close(d);
}

static void
listen_to(unsigned ear, enum channel_kind kind, const char *name)
{
	struct server *server = d->group.servers[ear == 2 ? d->group.count - 1 : 0];
	struct span channel = {(const uint8_t *)name, strlen(name)};
	ck_assert(pubsub_subscribe(server, &ears[ear].session, kind, channel));
}

static const char *
heard(unsigned ear)
{
	*ears[ear].w.at = '\0';
	ears[ear].w.at = (uint8_t *)ears[ear].text;
	return ears[ear].text;
}

START_TEST(subscriptions_are_counted_and_told_one_by_one)
{
	setup(1);
	SAY("SUBSCRIBE a b a", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"
			       "*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n"
			       "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:2\r\n");
	SAY("PSUBSCRIBE a*", "*3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:3\r\n");
	SAY("SSUBSCRIBE a", "*3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n");
	SAY("GET a", "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / "
		     "QUIT / RESET are allowed in this context\r\n");
	SAY("CLIENT LIST",
	    "-ERR Can't execute 'client|list': only (P|S)SUBSCRIBE / "
	    "(P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context\r\n");
	SAY("PING", "*2\r\n$4\r\npong\r\n$0\r\n\r\n");
	SAY("PING x", "*2\r\n$4\r\npong\r\n$1\r\nx\r\n");
	SAY("UNSUBSCRIBE b none", "*3\r\n$11\r\nunsubscribe\r\n$1\r\nb\r\n:2\r\n"
				  "*3\r\n$11\r\nunsubscribe\r\n$4\r\nnone\r\n:2\r\n");
	SAY("UNSUBSCRIBE", "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:1\r\n");
	SAY("UNSUBSCRIBE", "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:1\r\n");
	SAY("PUNSUBSCRIBE", "*3\r\n$12\r\npunsubscribe\r\n$2\r\na*\r\n:0\r\n");
	SAY("SUNSUBSCRIBE", "*3\r\n$12\r\nsunsubscribe\r\n$1\r\na\r\n:0\r\n");
	SAY("GET a", "$-1\r\n");
	SAY("SUBSCRIBE a", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
	SAY("RESET", "+RESET\r\n");
	SAY("PUBSUB CHANNELS", "*0\r\n");
	teardown();
}
END_TEST

START_TEST(messages_reach_channels_then_patterns)
{
	setup(1);
	listen_to(0, CHANNEL_PLAIN, "news");
	listen_to(0, CHANNEL_PATTERN, "n*");
	listen_to(1, CHANNEL_PATTERN, "?ews");
	listen_to(1, CHANNEL_SHARD, "news");
	ears[1].session.protocol = 3;
	SAY("PUBLISH news hi", ":3\r\n");
	HEARS(0, "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$2\r\nhi\r\n"
		 "*4\r\n$8\r\npmessage\r\n$2\r\nn*\r\n$4\r\nnews\r\n$2\r\nhi\r\n");
	HEARS(1, ">4\r\n$8\r\npmessage\r\n$4\r\n?ews\r\n$4\r\nnews\r\n$2\r\nhi\r\n");
	SAY("SPUBLISH news x", ":1\r\n");
	HEARS(1, ">3\r\n$8\r\nsmessage\r\n$4\r\nnews\r\n$1\r\nx\r\n");
	SAY("PUBLISH other x", ":0\r\n");
	HEARS(0, "");
	ck_assert_ptr_eq(pubsub_next_to_flush(d->group.servers[0]), &ears[0].session);
	ck_assert_ptr_eq(pubsub_next_to_flush(d->group.servers[0]), &ears[1].session);
	ck_assert_ptr_null(pubsub_next_to_flush(d->group.servers[0]));
	SAY("PUBSUB NUMSUB news other", "*4\r\n$4\r\nnews\r\n:1\r\n$5\r\nother\r\n:0\r\n");
	SAY("PUBSUB SHARDNUMSUB news", "*2\r\n$4\r\nnews\r\n:1\r\n");
	SAY("PUBSUB CHANNELS n*", "*1\r\n$4\r\nnews\r\n");
	SAY("PUBSUB CHANNELS x*", "*0\r\n");
	SAY("PUBSUB SHARDCHANNELS", "*1\r\n$4\r\nnews\r\n");
	SAY("PUBSUB NUMPAT", ":2\r\n");
	ck_assert_str_eq(published, "");
	teardown();
}
END_TEST

START_TEST(members_that_listen_are_handed_the_message)
{
	setup(3);
	struct server *last = d->group.servers[2];
	listen_to(0, CHANNEL_PLAIN, "a");
	listen_to(2, CHANNEL_PLAIN, "a");
	listen_to(2, CHANNEL_PATTERN, "*");
	SAY("PUBLISH a x", ":3\r\n");
	SAY("PUBLISH b y", ":1\r\n");
	ck_assert_str_eq(published, "4 0 a x;4 0 b y;");
	HEARS(2, "");
	pubsub_deliver(last, CHANNEL_PLAIN, SPAN("a"), SPAN("x"));
	HEARS(2, "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n"
		 "*4\r\n$8\r\npmessage\r\n$1\r\n*\r\n$1\r\na\r\n$1\r\nx\r\n");
	teardown();
}
END_TEST

START_TEST(who_has_gone_is_forgotten_without_a_barrier)
{
	setup(2);
	struct server *last = d->group.servers[1];
	listen_to(2, CHANNEL_PLAIN, "a");
	pubsub_deliver(last, CHANNEL_PLAIN, SPAN("a"), SPAN("x"));
	pubsub_close(last, &ears[2].session);
	ck_assert_ptr_null(pubsub_next_to_flush(last));
	heard(2);
	pubsub_deliver(last, CHANNEL_PLAIN, SPAN("a"), SPAN("x"));
	HEARS(2, "");
	ck_assert(!pubsub_wants_barrier(last));
	SAY("PUBSUB CHANNELS", "*0\r\n");
	teardown();
}
END_TEST

START_TEST(a_slot_that_left_takes_its_channels_along)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup(1);
	listen_to(0, CHANNEL_SHARD, "foo"); /* 12182 */
	listen_to(1, CHANNEL_SHARD, "foo");
	listen_to(0, CHANNEL_SHARD, "bar"); /* 5061 */
	listen_to(0, CHANNEL_PLAIN, "foo");
	d->group.slots = table;
	d->group.sharded = true;
	slot_table_set_mode(table, SLOT_MODE_OK, 1);
	slot_table_set(table, 12182, slot_word(SLOT_MIGRATING, 2));
	slot_table_set(table, 5061, slot_word(SLOT_LOCAL, 1));
	pubsub_tick(d->group.servers[0], true);
	HEARS(0, "");
	slot_table_set_mode(table, SLOT_MODE_OK | SLOT_MODE_STEPS_DOWN, 2);
	slot_table_set(table, 12182, slot_word(SLOT_REMOTE, 2));
	pubsub_tick(d->group.servers[0], true);
	HEARS(0, ""); /* the slot stays in our shard */
	slot_table_set_mode(table, SLOT_MODE_OK, 1);
	pubsub_tick(d->group.servers[0], true);
	HEARS(0, "*3\r\n$12\r\nsunsubscribe\r\n$3\r\nfoo\r\n:1\r\n");
	HEARS(1, "*3\r\n$12\r\nsunsubscribe\r\n$3\r\nfoo\r\n:0\r\n");
	ck_assert_uint_eq(pubsub_count(&ears[0].session, CHANNEL_PLAIN), 1);
	ck_assert_uint_eq(ears[1].session.flags & SESSION_SUBSCRIBED, 0);
	SAY("PUBLISH foo x", ":1\r\n"); /* and the other nodes hear it */
	ck_assert_str_eq(published, "80000000 0 foo x;");
	d->group.slots = NULL;
	d->group.sharded = false;
	free(table);
	teardown();
}
END_TEST

/* As from redis-server 7.0.15; in cluster mode the bus tells them. */
START_TEST(replicas_outside_cluster_mode_get_messages_with_the_stream)
{
	static const char *const lines[] = {"PUBLISH news hi", "SPUBLISH news hi"};
	static const char *const streams[] = {"*3\r\n$7\r\nPUBLISH\r\n$4\r\nnews\r\n$2\r\nhi\r\n",
					      "*3\r\n$8\r\nSPUBLISH\r\n$4\r\nnews\r\n$2\r\nhi\r\n"};
	setup(1);
	struct server *server = d->group.servers[0];
	server->feed.on = true;
	for (size_t i = 0; i < 2; i++) {
		SAY(lines[i], ":0\r\n");
		struct span fed = feed_take(server);
		ck_assert_msg(span_equal(fed, span_of(streams[i])), "%.*s", (int)fed.len, fed.at);
	}
	teardown();
}
END_TEST

/* A node ends right after a slot has left: connections have gone by then, sessions perhaps not. */
START_TEST(at_the_end_nobody_is_told)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup(2);
	listen_to(2, CHANNEL_SHARD, "foo"); /* 12182 */
	d->group.slots = table;
	d->group.sharded = true;
	slot_table_set_mode(table, SLOT_MODE_OK, 1);
	slot_table_set(table, 12182, slot_word(SLOT_REMOTE, 2));
	keyspace_set_exclusive(d->group.servers[0]->keys, true);
	pubsub_free(d->group.servers[0]);
	HEARS(2, "");
	ck_assert_ptr_null(ears[2].session.listener);
	d->group.slots = NULL;
	d->group.sharded = false;
	free(table);
	teardown();
}
END_TEST

START_TEST(a_transaction_may_subscribe_and_hears_itself)
{
	setup(2);
	SAY("HELLO 2 none", "-ERR Syntax error in HELLO option 'none'\r\n");
	SAY("MULTI", "+OK\r\n");
	SAY("SUBSCRIBE a", "+QUEUED\r\n");
	SAY("GET foo", "+QUEUED\r\n");
	SAY("PING", "+QUEUED\r\n");
	SAY("EXEC", "*3\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n$-1\r\n"
		    "*2\r\n$4\r\npong\r\n$0\r\n\r\n");
	SAY("RESET", "+RESET\r\n");
	SAY("PUBSUB NUMSUB a", "*2\r\n$1\r\na\r\n:0\r\n");
	teardown();
}
END_TEST

static const char *
numbered(const char *prefix, unsigned number)
{
	static char name[32];
	snprintf(name, sizeof(name), "%s%u", prefix, number);
	return name;
}

START_TEST(subscriptions_are_found_while_the_tables_grow_and_shrink)
{
	const unsigned count = 3000;
	setup(1);
	struct server *server = d->group.servers[0];
	for (unsigned kind = CHANNEL_PLAIN; kind <= CHANNEL_PATTERN; kind++) {
		listen_to(1, kind, "c7");
		size_t used = d->allocator.used;
		for (unsigned i = 0; i < 2 * count; i++)
			listen_to(1, kind, numbered("c", i % count));
		ck_assert_uint_eq(pubsub_total(&d->group, kind), count);
		ck_assert_uint_eq(pubsub_count(&ears[1].session, kind), count);
		for (unsigned i = 0; i < count; i++) {
			struct span name = span_of(numbered("c", i));
			ck_assert_uint_eq(pubsub_listeners(server, kind, name, false), 1);
			ck_assert(!pubsub_unsubscribe(server, &ears[0].session, kind, name));
			ck_assert(pubsub_unsubscribe(server, &ears[1].session, kind, name));
			ck_assert_uint_eq(pubsub_listeners(server, kind, name, false), 0);
		}
		ck_assert_uint_lt(d->allocator.used, used);
	}
	teardown();
}
END_TEST

START_TEST(all_channels_of_a_lost_slot_close_and_no_others)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup(2);
	for (unsigned i = 0; i < 10; i++) {
		listen_to(i % 2 == 0 ? 0 : 2, CHANNEL_SHARD, numbered("{foo}", i)); /* 12182 */
		listen_to(0, CHANNEL_SHARD, numbered("{bar}", i));                  /* 5061 */
	}
	d->group.slots = table;
	d->group.sharded = true;
	slot_table_set(table, 5061, slot_word(SLOT_LOCAL, 1));
	for (unsigned i = 0; i < 2; i++) {
		struct server *member = d->group.servers[i];
		pubsub_tick(member, true);
		ck_assert_uint_eq(pubsub_total(&d->group, CHANNEL_SHARD), 15 - 5 * i);
		pubsub_tick(member, true);
		ck_assert(!pubsub_wants_barrier(member));
	}
	ck_assert_uint_eq(pubsub_count(&ears[0].session, CHANNEL_SHARD), 10);
	ck_assert_uint_eq(pubsub_count(&ears[2].session, CHANNEL_SHARD), 0);
	d->group.slots = NULL;
	d->group.sharded = false;
	free(table);
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("pubsub", subscriptions_are_found_while_the_tables_grow_and_shrink,
			 all_channels_of_a_lost_slot_close_and_no_others,
			 subscriptions_are_counted_and_told_one_by_one,
			 messages_reach_channels_then_patterns,
			 members_that_listen_are_handed_the_message,
			 who_has_gone_is_forgotten_without_a_barrier,
			 a_slot_that_left_takes_its_channels_along, at_the_end_nobody_is_told,
			 replicas_outside_cluster_mode_get_messages_with_the_stream,
			 a_transaction_may_subscribe_and_hears_itself);
}
