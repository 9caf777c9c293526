/* tests/sim/node/lcores_locks.c - cases of what the locks of slots protect (app/db/exec/locks.h):
 * all keys of a command, the order of the stream, blocked clients, MIGRATE and the prefetcher. */
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/store/keyspace_internal.h"
#include "proto/base/assert.h"
#include "tests/sim/node/arena.h"
#include "tests/sim/node/lcores.h"

#define TARGET     "10.0.0.2 6379" /* the callers' machine */
#define LONG_VALUE 400             /* the prefetcher reads the lengths of such entries */

static void
expect_waiting_for(struct host *host, const char *key, const char *commands, unsigned at_once)
{
	struct caller c, holder;
	struct answer answer;
	dial(&c, host, HOME);
	send_text(&c, "FLUSHALL\r\n");
	expect_reply(&c, "OK");
	hold_key(&holder, host, key);
	send_text(&c, "%s\r\n", commands);
	for (unsigned i = 0; i < at_once; i++)
		caller_hear(&c, &answer);
	pass(QUICK_US);
	expect(c.conn != NULL && conn_unread(c.conn) == 0, "%s is left unlocked by %s", key,
	       commands);
	release_key(&holder, host);
	caller_hear(&c, &answer);
	expect(answer.kind == ANSWER_TEXT || answer.kind == ANSWER_NUMBER ||
		       answer.kind == ANSWER_NULL,
	       "%s says '%s'", commands, answer.text);
	caller_hang_up(&c);
}

void
command_waits_for_each_of_its_keys(struct host *host)
{
	static const char *const commands[] = {
		"MGET k1 k2 k3",
		"MSET k1 a k2 b k3 c",
		"DEL k1 k2 k3",
		"SUNIONSTORE k1 k2 k3",
		"ZUNIONSTORE k1 2 k2 k3",
		"BITOP OR k1 k2 k3",
		"LMPOP 3 k1 k2 k3 LEFT",
		"BLPOP k1 k2 k3 0.001",
		"XREAD STREAMS k1 k2 k3 0 0 0",
		"WATCH k1 k2 k3",
		"EVAL return(1) 3 k1 k2 k3",
		"EVAL \"return redis.call('MGET', unpack(ARGV))\" 0 k1 k2 k3",
	};
	for (unsigned key = 1; key <= KEY_NAMES; key++) {
		for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++)
			expect_waiting_for(host, key_name(key), commands[i], 0);
		expect_waiting_for(host, key_name(key), "MULTI\r\nGET k1\r\nDEL k2 k3\r\nEXEC", 3);
	}
}

/* ---- the stream ---- */

/* Until the first write has its place in the stream, nobody reads it or writes behind it. */
void
slot_stays_locked_until_the_append(struct host *host)
{
	struct caller replica, first, second, reads;
	follow(&replica, host, 1);
	dial(&first, host, HOLDER);
	dial(&second, host, HOME);
	dial(&reads, host, 1);
	stall_arm(host, HOLDER, BEFORE_APPEND, ANY_SLOT);
	caller_say(&first, "APPEND k1 first");
	caller_say(&first, "GET k2"); /* the group goes on with another slot */
	ASSERT(stall_await(host, HOLDER, SOON_US));
	caller_say(&reads, "GET k1");
	expect_silence(&reads, "a read of a write that has no offset");
	caller_say(&second, "APPEND k1 second");
	pass(QUICK_US);
	stall_release(host, HOLDER);
	expect_reply(&first, "5");
	expect_reply(&second, "11");
	expect_first_before_second(&replica, "the replica");
}

/* ---- blocked clients ---- */

/* The writer that holds the slot pushes an element, or leaves the list empty. */
void
blocking_command_waits_for_a_busy_slot(struct host *host)
{
	struct caller pops, pushes, holder;
	dial(&pops, host, HOME);
	dial(&pushes, host, HOLDER);
	stall_arm(host, HOLDER, AFTER_LOCK, slot_of("k1"));
	caller_say(&pushes, "RPUSH k1 a");
	ASSERT(stall_await(host, HOLDER, SOON_US));
	caller_say(&pops, "BLPOP k1 0");
	expect_silence(&pops, "BLPOP");
	stall_release(host, HOLDER);
	expect_reply(&pushes, "1");
	expect_reply(&pops, "k1a");
	hold_key(&holder, host, "k1");
	caller_say(&pops, "BLPOP k1 0");
	expect_silence(&pops, "BLPOP");
	release_key(&holder, host);
	expect_silence(&pops, "BLPOP of an empty list");
	caller_say(&pushes, "RPUSH k1 b");
	expect_reply(&pushes, "1");
	expect_reply(&pops, "k1b");
}

void
blocked_client_times_out_on_a_busy_slot(struct host *host)
{
	struct caller pops, holder;
	dial(&pops, host, HOME);
	caller_say(&pops, "BLPOP k1 0.1");
	caller_say(&pops, "RPUSH k1 a");
	pass(QUICK_US);
	hold_key(&holder, host, "k1");
	pass(SOON_US);
	release_key(&holder, host);
	expect_reply(&pops, NULL);
	expect_reply(&pops, "1");
}

/* blocked_client.h "Deferred keys" */
void
blmove_is_served_when_its_destination_is_free(struct host *host)
{
	struct caller moves, pushes, holder;
	dial(&moves, host, HOME);
	dial(&pushes, host, 1);
	caller_say(&moves, "BLMOVE k1 k2 LEFT LEFT 0");
	pass(QUICK_US);
	hold_key(&holder, host, "k2");
	caller_say(&pushes, "RPUSH k1 a");
	expect_reply(&pushes, "1");
	expect_silence(&moves, "BLMOVE");
	release_key(&holder, host);
	expect_reply(&moves, "a");
	caller_say(&pushes, "LRANGE k2 0 -1");
	expect_reply(&pushes, "a");
	caller_say(&pushes, "EXISTS k1");
	expect_reply(&pushes, "0");
}

/* The timeout comes when the writer has chosen the client, and locks its destination
 * (blocked_client.h "The writer serves"). */
void
blocked_client_is_answered_once(struct host *host)
{
	struct caller pops, pushes;
	dial(&pops, host, HOME);
	dial(&pushes, host, HOLDER);
	caller_say(&pops, "BLMOVE k1 k2 LEFT LEFT 0.1");
	pass(QUICK_US);
	stall_arm(host, HOLDER, AFTER_LOCK, slot_of("k2"));
	caller_say(&pushes, "RPUSH k1 a");
	ASSERT(stall_await(host, HOLDER, SOON_US));
	pass(SOON_US);
	stall_release(host, HOLDER);
	expect_reply(&pushes, "1");
	caller_say(&pushes, "LLEN k1");
	expect_reply(&pushes, "1");
	expect_reply(&pops, NULL);
	expect_silence(&pops, "a second reply");
}

/* ---- MIGRATE ---- */

/* The slot is busy when MIGRATE begins, and again when the target has answered. */
void
migrate_waits_for_a_busy_slot(struct host *host)
{
	struct caller c, writes, holder, target;
	char text[512];
	dial(&c, host, HOME);
	dial(&writes, host, HOLDER);
	stall_arm(host, HOLDER, AFTER_LOCK, slot_of("k1"));
	caller_say(&writes, "SET k1 written");
	ASSERT(stall_await(host, HOLDER, SOON_US));
	caller_say(&c, "MIGRATE " TARGET " k1 0 5000");
	expect_silence(&c, "MIGRATE");
	stall_release(host, HOLDER);
	ASSERT(caller_accept(&target, SOON_US));
	expect_reply(&writes, "OK");
	caller_send(&target, "+OK\r\n", 5); /* SELECT */
	pass(SOON_US);
	size_t len = caller_read(&target, text, sizeof(text), SOON_US);
	expect(memmem(text, len, "written", 7) != NULL, "the target does not get the value");
	caller_say(&writes, "APPEND k1 x");
	expect_silence(&writes, "a write of the moving key");
	hold_key(&holder, host, "k1");
	caller_send(&target, "+OK\r\n", 5);
	expect_silence(&c, "the deletion");
	release_key(&holder, host);
	expect_reply(&c, "OK");
	expect_reply(&writes, "1");
	caller_hang_up(&target);
}

/* ---- the prefetcher ---- */

/* Finds a key whose tag is in every place of a freed bucket. */
static void
name_key_like_poison(const struct host *host, char name[16])
{
	struct key key;
	unsigned number = 0;
	do {
		snprintf(name, 16, "p%u", number++);
		keyspace_key(host->node.data[0]->server->keys, span_of(name), &key);
	} while (tag_of(key.hash) != ARENA_POISON);
}

/* Another lcore frees the bucket that the prefetcher is about to read. */
void
prefetcher_skips_a_freed_bucket(struct host *host)
{
	struct caller reads, writes;
	struct answer answer;
	char key[16];
	name_key_like_poison(host, key);
	dial(&reads, host, HOLDER);
	dial(&writes, host, HOME);
	caller_put(&writes, &answer, key, LONG_VALUE);
	stall_arm(host, HOLDER, BETWEEN_PREFETCHES, ANY_SLOT);
	caller_say(&reads, "GET %s", key);
	caller_say(&reads, "STRLEN %s", key);
	ASSERT(stall_await(host, HOLDER, SOON_US));
	caller_say(&writes, "DEL %s", key);
	expect_reply(&writes, "1");
	stall_release(host, HOLDER);
	expect_reply(&reads, NULL);
	expect_reply(&reads, "0");
}
