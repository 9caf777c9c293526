/* tests/unit/app/db/cmd/test_reply_memory.c - large values leave by reference. The lcore that sends
 * a reply releases them later, with its own allocator, whichever lcore has stored them. */
#include <stdio.h>

#include "app/db/store/blob.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define MEMBERS        2
#define REFERENCES_MAX 32
#define TEXT           20000 /* above RESP_REF_MIN */

static struct session_fixture members[SERVER_GROUP_MAX];
static struct server_group group;
static char text[TEXT + 1];

struct reference {
	void (*release)(void *owner, void *object);
	void *owner, *object;
};

static struct {
	struct resp_writer writer; /* first */
	uint8_t window[RESP_ROOM_MAX];
	struct reference references[REFERENCES_MAX];
	unsigned count;
} out;

static bool
out_room(struct resp_writer *w, size_t need)
{
	(void)need;
	w->at = out.window;
	w->end = out.window + sizeof(out.window);
	return true;
}

static bool
out_reference(struct resp_writer *w, struct span bytes, void (*release)(void *owner, void *object),
	      void *owner, void *object)
{
	(void)w;
	ck_assert_uint_eq(bytes.len, TEXT);
	ck_assert_uint_lt(out.count, REFERENCES_MAX);
	out.references[out.count++] = (struct reference){release, owner, object};
	return true;
}

static void
setup(void)
{
	memset(text, 'x', TEXT);
	session_fixture_open_group(members, &group, MEMBERS);
}

static void
teardown(void)
{
	session_fixture_close_group(members, &group);
}

/* Runs a command on that member. An argument "T" is a long text. */
static void
say(unsigned member, const char *words)
{
	static const struct resp_sink sink = {out_room, out_reference};
	struct session_fixture *t = &members[member];
	session_fixture_identify(t, words);
	for (uint32_t i = 0; i < t->call.argc; i++)
		if (span_is(t->argv[i], "t"))
			t->argv[i] = (struct span){(const uint8_t *)text, TEXT};
	out.writer = (struct resp_writer){.sink = &sink, .protocol = 2};
	out.count = 0;
	dispatch(t->server, &t->call, &out.writer);
	ck_assert(!out.writer.failed);
	ck_assert_uint_eq(out.writer.errors, 0);
}

static void
check_references(const char *words)
{
	for (unsigned i = 0; i < out.count; i++) {
		struct reference *r = &out.references[i];
		ck_assert_msg(r->owner == members[0].server->data, "%s: another lcore's allocator",
			      words);
		r->release(r->owner, r->object);
	}
}

START_TEST(references_of_a_transaction_outlive_their_keys)
{
	static const char *const fills[] = {"RPUSH {a}l T T T T T T T T", "SADD {a}s T",
					    "ZADD {a}z 1 T", "SET {a}v T", "HSET {a}h f T"};
	static const char *const calls[] = {
		"LPOP {a}l",     "RPOP {a}l",   "LPOP {a}l 2",  "LMPOP 2 {a}x {a}l LEFT",
		"LINDEX {a}l 0", "SPOP {a}s",   "ZPOPMIN {a}z", "GET {a}v",
		"HGET {a}h f",   "GETDEL {a}v", "BLPOP {a}l 0", "LRANGE {a}l 0 -1",
	};
	setup();
	for (unsigned i = 0; i < sizeof(fills) / sizeof(fills[0]); i++)
		say(1, fills[i]);
	say(0, "MULTI");
	for (unsigned i = 0; i < sizeof(calls) / sizeof(calls[0]); i++)
		say(0, calls[i]);
	say(0, "FLUSHALL");
	say(0, "EXEC");
	ck_assert_uint_gt(out.count, 0);
	check_references("EXEC");
	teardown();
}
END_TEST

START_TEST(any_lcore_sends_a_large_value_without_a_copy)
{
	setup();
	say(1, "RPUSH l T T");
	say(1, "SADD s T");
	say(1, "ZADD z 1 T");
	static const char *const calls[] = {"LPOP l", "LMPOP 1 l RIGHT", "SPOP s", "ZPOPMAX z"};
	for (unsigned i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
		say(0, calls[i]);
		ck_assert_msg(out.count == 1, "%s", calls[i]);
		check_references(calls[i]);
	}
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("reply_memory", references_of_a_transaction_outlive_their_keys,
			 any_lcore_sends_a_large_value_without_a_copy);
}
