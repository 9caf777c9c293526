/* tests/sim/node/lcores.c - single cases of how the data lcores of one node work together.
 *
 * Each case runs a node with three data lcores and stops some of them for a while, as a long
 * command or a busy machine would, so that others meet their shared state half-changed. Clients
 * must see what they would see of redis-server. A case that fails is printed, and the exit status
 * is 1.
 */
#include <ftw.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <rte_mbuf.h>
#include <rte_ring.h>

#include "app/net/tcp/stack.h"
#include "proto/base/assert.h"
#include "proto/base/crc16.h"
#include "tests/sim/eal.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/lcores.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/scheduler.h"

#define NODE      0    /* hosts on the switch */
#define PROMPT_US 1000 /* for an lcore that has been woken */

#define MESSAGES     300 /* each in a turn of its own */
#define BUSY_CALLERS 90  /* nearly all that maxclients allows */
#define BUSY_LOOKS   10
#define ANSWER_TURNS 10  /* in which a busy lcore must have answered any client */
#define TURN_US      200 /* of a busy lcore; meanwhile clients send their next command */

struct story {
	const char *name;
	void (*tell)(struct host *host);
	bool cluster;
	const char *const *directives; /* as in struct host_shape */
};

static const struct story *told;
static unsigned failures;

void
expect(bool holds, const char *format, ...)
{
	va_list arguments;
	if (holds)
		return;
	failures++;
	printf("%s: ", told->name);
	va_start(arguments, format);
	vprintf(format, arguments);
	va_end(arguments);
	putchar('\n');
}

const char *
env_speaker(void)
{
	return "";
}

/* ---- means ---- */

void
pass(uint64_t us)
{
	uint64_t until_us = scheduler_now_us() + us;
	while (scheduler_now_us() < until_us)
		scheduler_wait(until_us);
}

void
dial(struct caller *c, struct host *host, unsigned lcore)
{
	const struct stack *stack = host->node.data[lcore - 1]->stack;
	*c = (struct caller){.conn = NULL};
	for (;;) {
		uint32_t before = stack_conn_count(stack);
		struct answer answer = {.kind = ANSWER_NONE};
		if (caller_call(c, NODE))
			caller_ask(c, &answer, "PING");
		ASSERT(answer.kind == ANSWER_TEXT);
		if (stack_conn_count(stack) > before)
			return;
		caller_hang_up(c);
		pass(1000);
	}
}

const char *
key_name(unsigned number)
{
	static const char *const names[KEY_NAMES] = {"k1", "k2", "k3"};
	return names[number - 1];
}

uint16_t
slot_of(const char *key)
{
	return key_slot((const uint8_t *)key, strlen(key));
}

struct serve *
serve_of(const struct host *host, unsigned lcore)
{
	return &host->node.data[lcore - 1]->serve;
}

void
send_text(struct caller *c, const char *format, ...)
{
	char text[256];
	va_list arguments;
	va_start(arguments, format);
	size_t len = (size_t)vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	ASSERT(len < sizeof(text));
	caller_send(c, text, len);
}

void
expect_reply(struct caller *c, const char *text)
{
	struct answer answer;
	caller_hear(c, &answer);
	if (answer.kind == ANSWER_NUMBER)
		snprintf(answer.text, sizeof(answer.text), "%ld", answer.number);
	else if (answer.kind == ANSWER_NULL || answer.kind == ANSWER_NONE)
		snprintf(answer.text, sizeof(answer.text), "%s",
			 answer.kind == ANSWER_NULL ? "(null)" : "(missing)");
	text = text != NULL ? text : "(null)";
	size_t len = answer.kind == ANSWER_ERROR ? strlen(text) : sizeof(answer.text);
	expect(strncmp(answer.text, text, len) == 0, "the reply is %s, not %s", answer.text, text);
}

void
expect_value(struct caller *c, const char *key, const char *value)
{
	caller_say(c, "GET %s", key);
	expect_reply(c, value);
}

void
expect_silence(struct caller *c, const char *what)
{
	pass(QUICK_US);
	expect(c->conn != NULL && conn_unread(c->conn) == 0 && !c->closing, "%s does not wait",
	       what);
}

void
hold_key(struct caller *c, struct host *host, const char *key)
{
	dial(c, host, HOLDER);
	stall_arm(host, HOLDER, AFTER_LOCK, slot_of(key));
	caller_say(c, "TYPE %s", key);
	ASSERT(stall_await(host, HOLDER, SOON_US));
}

void
release_key(struct caller *c, struct host *host)
{
	struct answer answer;
	stall_release(host, HOLDER);
	caller_hear(c, &answer);
	expect(answer.kind == ANSWER_TEXT, "the holder of the slot is told %s", answer.text);
	caller_hang_up(c);
}

void
freeze(const struct host *host, unsigned lcore, bool frozen)
{
	scheduler_freeze(host->tasks[lcore], frozen);
}

static bool
says(const struct answer *answer, const char *text)
{
	return answer->kind == ANSWER_TEXT && strcmp(answer->text, text) == 0;
}

uint32_t
clients_of(const struct host *host)
{
	return atomic_load(&host->node.clients);
}

uint64_t
round_trips_of(const struct host *host)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < LCORES; i++)
		sum += host->node.data[i]->serve.counters.barriers +
		       host->node.data[i]->serve.counters.remote_calls_sent;
	return sum;
}

/* ---- the barrier ---- */

/* The client leaves after its lcore has asked for the barrier, which must then be free for other
 * lcores. */
static void
barrier_is_given_back(struct host *host)
{
	struct caller leaves, asks;
	dial(&leaves, host, 1);
	dial(&asks, host, 2);
	freeze(host, 3, true);
	caller_say(&leaves, "KEYS *");
	pass(2000);
	caller_hang_up(&leaves);
	pass(2 * QUICK_US);
	freeze(host, 3, false);
	pass(SOON_US);
	caller_say(&asks, "FLUSHALL");
	expect_reply(&asks, "OK");
	expect(atomic_load(&host->node.barrier.actor) == 0, "somebody still asks for the barrier");
}

/* A client that leaves while a pause delays its BLPOP must not cost a barrier in each turn. */
static void
paused_client_leaves_in_peace(struct host *host)
{
	struct caller waits, pauses;
	struct answer answer;
	dial(&pauses, host, 2);
	for (unsigned lcore = 1; lcore <= 2; lcore++) {
		dial(&waits, host, 1);
		caller_ask(&pauses, &answer, "CLIENT PAUSE 1000 WRITE");
		uint32_t before = clients_of(host);
		caller_say(&waits, "BLPOP %s 0", key_name(lcore));
		pass(SOON_US);
		uint64_t round_trips = round_trips_of(host);
		caller_hang_up(&waits);
		pass(SOON_US);
		expect(round_trips_of(host) < round_trips + 5, "%lu barriers for one that left",
		       round_trips_of(host) - round_trips);
		expect(clients_of(host) == before - 1, "it is still a client");
		pass(1000000);
	}
}

/* CLIENT LIST comes while EXEC is about to unlock the keys that it has watched. */
static void
client_list_meets_exec(struct host *host)
{
	struct caller watches, lists;
	struct answer answer;
	dial(&watches, host, HOLDER);
	dial(&lists, host, HOME);
	caller_ask(&watches, &answer, "WATCH %s", key_name(2));
	caller_ask(&watches, &answer, "MULTI");
	caller_ask(&watches, &answer, "SET %s 1", key_name(2));
	stall_arm(host, HOLDER, BEFORE_UNLOCK, slot_of(key_name(2)));
	caller_say(&watches, "EXEC");
	ASSERT(stall_await(host, HOLDER, SOON_US));
	caller_say(&lists, "CLIENT LIST");
	pass(2000);
	stall_release(host, HOLDER);
	caller_hear(&lists, &answer);
	expect(answer.kind == ANSWER_TEXT, "no list");
	caller_hear(&watches, &answer);
	expect(says(&answer, "OK"), "EXEC says %s", answer.text);
	caller_ask(&watches, &answer, "PING");
	expect(says(&answer, "PONG"), "the client that watched is gone");
}

/* ---- clients that leave ---- */

/* As in Redis, a client whose connection ended is freed at once, whatever it waits for. */
static void
left_clients_are_freed(struct host *host)
{
	static const char *const waits[] = {"WAIT 3 0", "BLPOP x 0", "BLMOVE x x LEFT LEFT 0",
					    "XX"};
	struct caller c;
	for (unsigned close = 0; close < 2; close++)
		for (unsigned i = 0; i < sizeof(waits) / sizeof(waits[0]); i++) {
			uint32_t before = clients_of(host);
			dial(&c, host, 1 + i % LCORES);
			caller_say(&c, "%s", waits[i]);
			pass(SOON_US);
			if (close)
				caller_close(&c);
			else
				caller_hang_up(&c);
			pass(SOON_US);
			expect(clients_of(host) == before, "%s after %s: still a client", waits[i],
			       close ? "FIN" : "RST");
			caller_hang_up(&c);
		}
}

/* A value that is pushed after a waiting client has left must stay in the list, even if a busy slot
 * keeps that client in the queue of its key. */
static void
who_has_left_is_served_nothing(struct host *host)
{
	struct caller waits, pushes;
	struct answer answer;
	dial(&pushes, host, HOLDER);
	for (unsigned close = 0; close < 2; close++) {
		dial(&waits, host, HOME);
		caller_say(&waits, "BLPOP %s 0", key_name(2));
		pass(SOON_US);
		stall_arm(host, HOLDER, AFTER_LOCK, slot_of(key_name(2)));
		caller_say(&pushes, "RPUSH %s x", key_name(2));
		ASSERT(stall_await(host, HOLDER, SOON_US));
		if (close)
			caller_close(&waits);
		else
			caller_hang_up(&waits);
		pass(QUICK_US);
		stall_release(host, HOLDER);
		caller_hear(&pushes, &answer);
		caller_ask(&pushes, &answer, "LPOP %s", key_name(2));
		expect(says(&answer, "x"), "after %s what was pushed is lost",
		       close ? "FIN" : "RST");
		caller_hang_up(&waits);
	}
}

/* A write that waits for the end of a pause is dropped if its client leaves. */
static void
writes_of_the_gone_are_dropped(struct host *host)
{
	struct caller writes, pauses;
	struct answer answer;
	dial(&pauses, host, 2);
	for (unsigned close = 0; close < 2; close++)
		for (unsigned lcore = 1; lcore <= LCORES; lcore++) {
			dial(&writes, host, 1);
			caller_ask(&pauses, &answer, "CLIENT PAUSE 500 WRITE");
			caller_say(&writes, "SET %s old", key_name(lcore));
			pass(SOON_US);
			if (close)
				caller_close(&writes);
			else
				caller_hang_up(&writes);
			pass(500000);
			caller_ask(&pauses, &answer, "GET %s", key_name(lcore));
			expect(answer.kind == ANSWER_NULL, "key %u is %s", lcore, answer.text);
			caller_hang_up(&writes);
		}
}

/* Commands for groups and for the barrier, then FIN: all of them must be answered. */
static void
half_closed_clients_are_answered(struct host *host)
{
	struct caller c;
	struct answer answer;
	dial(&c, host, 1);
	for (unsigned i = 0; i < 30; i++) {
		caller_say(&c, "SET %s %u", key_name(1 + i % LCORES), i);
		if (i % 7 == 0)
			caller_say(&c, "KEYS *");
		caller_say(&c, "GET %s", key_name(1 + i % LCORES));
	}
	caller_close(&c);
	for (unsigned i = 0; i < 30; i++) {
		char text[8];
		snprintf(text, sizeof(text), "%u", i);
		caller_hear(&c, &answer);
		expect(says(&answer, "OK"), "no answer to SET %u", i);
		if (i % 7 == 0)
			caller_hear(&c, &answer);
		caller_hear(&c, &answer);
		expect(says(&answer, text), "no answer to GET %u", i);
		if (answer.kind == ANSWER_NONE)
			break;
	}
	pass(SOON_US);
	expect(clients_of(host) == 0, "it is still a client");
	caller_hang_up(&c);
}

/* CLIENT REPLY SKIP: nor does an answer come that is not known at once. */
static void
silence_holds_for_late_answers(struct host *host)
{
	struct caller waits, admin;
	struct answer answer, id;
	dial(&admin, host, 2);
	dial(&waits, host, 1);
	caller_ask(&waits, &id, "CLIENT ID");
	caller_say(&waits, "CLIENT REPLY SKIP");
	caller_say(&waits, "SAVE");
	caller_ask(&waits, &answer, "ECHO next");
	expect(says(&answer, "next"), "SAVE is answered: %s", answer.text);
	caller_say(&waits, "CLIENT REPLY SKIP");
	caller_say(&waits, "WAIT 1 0");
	pass(SOON_US);
	caller_ask(&admin, &answer, "CLIENT UNBLOCK %ld ERROR", id.number);
	expect(answer.number == 1, "WAIT does not wait");
	caller_ask(&waits, &answer, "ECHO next");
	expect(says(&answer, "next"), "WAIT is answered: %s", answer.text);
}

/* ---- order ---- */

/* If one PUBLISH is answered before the next is sent, the messages arrive in that order, whichever
 * lcores the publishers are on, the subscriber's included. */
static void
messages_keep_their_order(struct host *host)
{
	struct caller listens, publishes[LCORES];
	struct answer answer;
	static const unsigned orders[][LCORES] = {{2, 1, 3}, {1, 2, 3}, {2, 3, 1}};
	dial(&listens, host, 3);
	for (unsigned i = 0; i < LCORES; i++)
		dial(&publishes[i], host, i + 1);
	caller_ask(&listens, &answer, "SUBSCRIBE news");
	for (unsigned k = 0; k < sizeof(orders) / sizeof(orders[0]); k++) {
		freeze(host, 3, true);
		for (unsigned i = 0; i < LCORES; i++) {
			struct caller *c = &publishes[orders[k][i] - 1];
			caller_say(c, "PUBLISH news %u", i);
			/* Lcore 3 is stopped and cannot answer, so this message is the last one. */
			if (orders[k][i] == 3)
				break;
			caller_hear(c, &answer);
			expect(answer.number == 1, "PUBLISH reached %ld", answer.number);
		}
		pass(1000);
		freeze(host, 3, false);
		for (unsigned i = 0; i < LCORES; i++) {
			char text[16];
			snprintf(text, sizeof(text), "messagenews%u", i);
			caller_hear(&listens, &answer);
			expect(says(&answer, text), "order %u: %s was heard, not %u", k,
			       answer.text, i);
			if (orders[k][i] == 3)
				break;
		}
		pass(SOON_US);
	}
}

/* The same with an lcore that stands still for long while others publish many times. */
static void
many_messages_keep_their_order(struct host *host)
{
	struct caller listens, publishes[2];
	struct answer answer;
	char text[32];
	dial(&listens, host, 3);
	dial(&publishes[0], host, 2);
	dial(&publishes[1], host, 1);
	caller_ask(&listens, &answer, "SUBSCRIBE news");
	freeze(host, 3, true);
	for (unsigned i = 0; i <= MESSAGES; i++)
		caller_ask(&publishes[i == MESSAGES], &answer, "PUBLISH news %u", i);
	freeze(host, 3, false);
	for (unsigned i = 0; i <= MESSAGES; i++) {
		snprintf(text, sizeof(text), "messagenews%u", i);
		caller_hear(&listens, &answer);
		if (says(&answer, text))
			continue;
		expect(false, "%s was heard, not %u", answer.text, i);
		return;
	}
}

/* The control lcore must end with the configuration that was set last, whichever lcore set it. */
static void
last_configuration_wins(struct host *host)
{
	struct caller c[2];
	struct answer answer;
	dial(&c[0], host, 2);
	dial(&c[1], host, 1);
	freeze(host, 0, true);
	caller_say(&c[0], "CONFIG SET timeout 1000");
	pass(SOON_US);
	caller_say(&c[1], "CONFIG SET timeout 2000");
	pass(SOON_US);
	expect(conn_unread(c[1].conn) == 0, "CONFIG SET replies before control has the value");
	freeze(host, 0, false);
	caller_hear(&c[0], &answer);
	caller_hear(&c[1], &answer);
	expect(says(&answer, "OK"), "CONFIG SET says %s", answer.text);
	expect(host->node.config->timeout_s == 2000, "control has %u",
	       (unsigned)host->node.config->timeout_s);
}

/* PUBLISH returns how many clients get the message. A client that subscribes meanwhile must not get
 * it, unless it was counted. */
static void
who_listens_later_hears_nothing_older(struct host *host)
{
	struct caller listens, comes, publishes;
	struct answer answer;
	dial(&listens, host, 1);
	dial(&comes, host, 1);
	dial(&publishes, host, 2);
	caller_ask(&listens, &answer, "SUBSCRIBE news");
	freeze(host, 3, true);
	caller_say(&comes, "SUBSCRIBE news");
	const struct server_counters *counters = server_counters(host->node.data[1]->server);
	uint64_t before = counters->commands;
	/* Lcore 1 waits for lcore 3, and lcore 2 for lcore 1, but only for a limited time: then it
	 * publishes and waits again. */
	caller_say(&publishes, "PUBLISH news old");
	for (unsigned i = 0; i < SOON_US && counters->commands == before; i++)
		pass(1);
	freeze(host, 3, false);
	caller_hear(&publishes, &answer);
	int64_t count = answer.number;
	caller_hear(&comes, &answer);
	expect(strncmp(answer.text, "subscribe", 9) == 0, "SUBSCRIBE says %s", answer.text);
	caller_ask(&publishes, &answer, "PUBLISH news new");
	expect(answer.number == 2, "%ld listen", answer.number);
	caller_hear(&comes, &answer);
	expect(says(&answer, count == 2 ? "messagenewsold" : "messagenewsnew"),
	       "%ld were to hear the first message, and this one heard %s", count, answer.text);
}

/* A write that CLIENT PAUSE delays must run before writes that come after the pause, as in Redis,
 * even if the lcore of its client is late. */
static void
paused_writes_come_first(struct host *host)
{
	struct caller writes, pauses;
	struct answer answer;
	dial(&writes, host, 3);
	dial(&pauses, host, 2);
	caller_ask(&pauses, &answer, "CLIENT PAUSE 500 WRITE");
	caller_say(&writes, "GET %s", key_name(2));
	caller_say(&writes, "SET %s old", key_name(2));
	caller_hear(&writes, &answer);
	expect(answer.kind == ANSWER_NULL, "a read waits, too");
	pass(SOON_US);
	expect(conn_unread(writes.conn) == 0, "the write was not held back");
	freeze(host, 3, true);
	pass(2 * SOON_US);
	caller_say(&pauses, "SET %s new", key_name(2));
	pass(QUICK_US);
	freeze(host, 3, false);
	expect_reply(&pauses, "OK");
	caller_hear(&writes, &answer);
	expect(says(&answer, "OK"), "the held write says %s", answer.text);
	caller_ask(&pauses, &answer, "GET %s", key_name(2));
	expect(says(&answer, "new"), "a write of before the pause's end has come later: %s",
	       answer.text);
}

/* ---- turns ---- */

static uint64_t
scheduler_of(const struct host *host, unsigned lcore)
{
	return atomic_load(&host->node.data[lcore - 1]->counters.turns);
}

void
one_turn(const struct host *host, unsigned lcore)
{
	uint64_t before = scheduler_of(host, lcore);
	*host_turn_us_min() = 2; /* so that no second turn begins before the next look */
	freeze(host, lcore, false);
	while (scheduler_of(host, lcore) == before)
		pass(1);
	*host_turn_us_min() = 1;
	freeze(host, lcore, true);
	pass(TURN_US);
}

/* Each client that has its reply asks for it again. */
static void
ask_on(struct caller busy[BUSY_CALLERS])
{
	struct answer answer;
	for (unsigned i = 0; i < BUSY_CALLERS; i++) {
		if (conn_unread(busy[i].conn) == 0)
			continue;
		caller_hear(&busy[i], &answer);
		expect(answer.kind == ANSWER_TEXT, "a busy client is not answered");
		caller_say(&busy[i], "INFO clients");
	}
}

/* Clients of lcore 1 keep lcore 3 busy with INFO, which begins there. A client of lcore 2 that asks
 * for INFO must be answered all the same. */
static void
busy_lcore_answers_everybody(struct host *host)
{
	static struct caller busy[BUSY_CALLERS];
	struct caller asks;
	struct answer answer;
	uint64_t most = 0;
	for (unsigned i = 0; i < BUSY_CALLERS; i++) {
		dial(&busy[i], host, 1);
		caller_say(&busy[i], "INFO clients");
	}
	for (unsigned look = 0; look < BUSY_LOOKS; look++) {
		dial(&asks, host, 2);
		freeze(host, 3, true);
		pass(TURN_US);
		ask_on(busy);
		pass(TURN_US);
		caller_say(&asks, "INFO clients");
		pass(TURN_US);
		uint64_t before = scheduler_of(host, 3);
		while (conn_unread(asks.conn) == 0 &&
		       scheduler_of(host, 3) < before + 5 * ANSWER_TURNS) {
			one_turn(host, 3);
			ask_on(busy);
			pass(TURN_US);
		}
		uint64_t turns = scheduler_of(host, 3) - before;
		most = turns > most ? turns : most;
		freeze(host, 3, false);
		caller_hear(&asks, &answer);
		expect(answer.kind == ANSWER_TEXT, "INFO was not answered");
		caller_hang_up(&asks);
	}
	expect(most <= ANSWER_TURNS, "a busy lcore took %lu turns to answer", most);
	for (unsigned i = 0; i < BUSY_CALLERS; i++)
		caller_hang_up(&busy[i]);
}

/* ---- sleep ---- */

/* Stops the lcore when it is about to sleep and has not said so yet. */
static void
keep_up(struct host *host, unsigned lcore)
{
	env_keep_up(&host->node.data_idles[lcore - 1]);
	for (unsigned i = 0; i < SOON_US && !env_is_up(); i++)
		pass(1);
	expect(env_is_up(), "lcore %u finds no rest", lcore);
}

/* Work that arrived before the lcore slept must wake it at once. */
static void
expect_prompt(struct caller *c, const char *what)
{
	struct answer answer;
	pass(QUICK_US);
	expect(conn_unread(c->conn) == 0, "%s: that lcore is not needed", what);
	env_let_sleep();
	uint64_t begun_us = scheduler_now_us();
	caller_hear(c, &answer);
	uint64_t took_us = scheduler_now_us() - begun_us;
	expect(answer.kind != ANSWER_NONE && answer.kind != ANSWER_ERROR && took_us < PROMPT_US,
	       "%s: it slept for %lu us beside its work", what, took_us);
	pass(SOON_US);
}

/* An lcore must not sleep while it has mail, frames or messages from other lcores, or while one of
 * them wants a barrier. */
static void
nobody_sleeps_beside_mail(struct host *host)
{
	struct caller here, there, listens;
	struct answer answer;
	dial(&here, host, 2);
	dial(&there, host, 3);
	dial(&listens, host, 2);
	caller_ask(&listens, &answer, "SUBSCRIBE news");
	keep_up(host, 2);
	caller_say(&there, "INFO clients");
	expect_prompt(&there, "another lcore's client");
	keep_up(host, 2);
	caller_say(&here, "PING");
	expect_prompt(&here, "a frame that another lcore received");
	keep_up(host, 2);
	caller_ask(&there, &answer, "PUBLISH news x");
	expect_prompt(&listens, "a message");
	keep_up(host, 2);
	caller_say(&there, "FLUSHALL");
	expect_prompt(&there, "a barrier");
}

/* Nor while a replica's ACK, new bytes of the stream or their departure concern it, which are
 * events on other lcores. */
static void
nobody_sleeps_beside_the_stream(struct host *host)
{
	struct caller replica, writes;
	struct answer answer;
	follow(&replica, host, 1);
	dial(&writes, host, 2);
	caller_ask(&writes, &answer, "SET %s 1", key_name(2));
	caller_say(&writes, "WAIT 1 0");
	pass(SOON_US);
	keep_up(host, 2);
	caller_say(&replica, "REPLCONF ACK 1000000000");
	expect_prompt(&writes, "an ACK that a WAIT waits for");
	keep_up(host, 1);
	caller_say(&writes, "SET %s 2", key_name(2));
	expect_prompt(&writes, "bytes that a replica is to be sent");
	freeze(host, 1, true);
	caller_say(&writes, "SET %s 3", key_name(2));
	pass(QUICK_US);
	keep_up(host, 2);
	freeze(host, 1, false);
	expect_prompt(&writes, "a reply that may leave, since the stream has");
	caller_hang_up(&replica);
	caller_hang_up(&writes);
}

/* ---- the end ---- */

/* Clients close their connections when the node has sent FIN. */
static void
expect_end(struct host *host, struct caller *clients, unsigned count)
{
	for (unsigned i = 0; i < 1000 && !host_has_ended(host); i++) {
		pass(CLOSE_US / 1000);
		for (unsigned k = 0; k < count; k++)
			if (clients[k].closing)
				caller_hang_up(&clients[k]);
	}
	expect(host_has_ended(host), "the node does not end");
}

/* Clients that wait for keys are disconnected like any other, at once. */
static void
shutdown_ends_who_waits(struct host *host)
{
	struct caller c[3];
	dial(&c[0], host, 1);
	dial(&c[1], host, 1);
	dial(&c[2], host, 1);
	caller_say(&c[0], "BLPOP %s 0", key_name(2));
	caller_say(&c[1], "BLPOP %s 0", key_name(1));
	pass(SOON_US);
	uint64_t asked_us = scheduler_now_us();
	caller_say(&c[2], "SHUTDOWN NOSAVE");
	expect_end(host, c, 3);
	expect(scheduler_now_us() - asked_us < SOON_US, "it took %lu us",
	       scheduler_now_us() - asked_us);
	expect(clients_of(host) == 0, "%u clients were not ended", clients_of(host));
}

/* The node must end even if mail to the control lcore finds no room when a data lcore stops, and
 * mail from it none when one must stop. */
static void
full_rings_do_not_keep_it(struct host *host)
{
	struct mailboxes *mailboxes = host->node.mailboxes;
	struct caller c;
	dial(&c, host, 1);
	freeze(host, 2, true);
	while (mail_send(mailboxes, 0, 2, MAIL_QUIESCED, 0, 0))
		;
	caller_say(&c, "SHUTDOWN NOSAVE");
	pass(SOON_US);
	freeze(host, 0, true);
	while (mail_send(mailboxes, 3, 0, MAIL_QUIESCED, 0, 0))
		;
	freeze(host, 2, false);
	pass(CLOSE_US);
	freeze(host, 0, false);
	expect_end(host, &c, 1);
}

/* Frames that other lcores received for this one: a busy queue must not keep out other rings. */
static void
frames_come_from_all(struct host *host)
{
	struct wire *wire = &host->node.wire;
	struct rte_mbuf *frames[64], *m;
	bool came = false;
	freeze(host, 1, true);
	for (unsigned looks = 0; looks < 10 && !came; looks++) {
		while (!rte_ring_full(wire->rings[1][0]) && looks < 8)
			rte_ring_enqueue(wire->rings[1][0],
					 rte_pktmbuf_alloc(host->port.data_pool));
		if (looks == 0) {
			m = rte_pktmbuf_alloc(host->port.data_pool);
			rte_ring_enqueue(wire->rings[1][1], m);
		}
		uint16_t n = wire_receive(wire, 1, frames, 64, 0);
		for (uint16_t i = 0; i < n; i++)
			came |= frames[i] == m;
		rte_pktmbuf_free_bulk(frames, n);
	}
	expect(came, "the frame in the other ring was never taken");
	freeze(host, 1, false);
}

/* Frames of a connection must not overtake those that others took from the same queue before. */
static void
older_frames_come_first(struct host *host)
{
	struct wire *wire = &host->node.wire;
	struct rte_mbuf *frames[64];
	struct caller c;
	dial(&c, host, 1);
	for (unsigned i = 0; i <= LCORES; i++)
		freeze(host, i, true);
	for (unsigned i = 0; i < 40; i++)
		rte_ring_enqueue(wire->rings[1][0], rte_pktmbuf_alloc(host->port.data_pool));
	caller_say(&c, "PING");
	pass(QUICK_US);
	uint16_t count = wire_receive(wire, 1, frames, 64, 0);
	expect(count == 32, "%u frames at first", count);
	rte_pktmbuf_free_bulk(frames, count);
	count = wire_receive(wire, 1, frames, 64, 0);
	expect(count > 8, "%u frames then", count);
	rte_pktmbuf_free_bulk(frames, count);
	for (unsigned i = 0; i <= LCORES; i++)
		freeze(host, i, false);
	caller_hang_up(&c);
}

/* clang-format off */
#define ALONE(tell)      {#tell, tell, false, NULL}
#define IN_CLUSTER(tell) {#tell, tell, true, NULL}
#define IN_SYNC(tell)    {#tell, tell, true, (const char *const[]){"sync-replication", "yes", NULL}}
#define NO_KEEPER(tell)  {#tell, tell, true, (const char *const[]){"keeper-timeout", "0", NULL}}
/* clang-format on */

static const struct story stories[] = {
	ALONE(barrier_is_given_back),
	ALONE(paused_client_leaves_in_peace),
	ALONE(client_list_meets_exec),
	IN_CLUSTER(left_clients_are_freed),
	{"left_clients_are_freed_alone", left_clients_are_freed, false, NULL},
	ALONE(writes_of_the_gone_are_dropped),
	ALONE(half_closed_clients_are_answered),
	ALONE(many_messages_keep_their_order),
	ALONE(messages_keep_their_order),
	ALONE(who_listens_later_hears_nothing_older),
	ALONE(paused_writes_come_first),
	ALONE(busy_lcore_answers_everybody),
	ALONE(nobody_sleeps_beside_mail),
	IN_CLUSTER(nobody_sleeps_beside_the_stream),
	ALONE(who_has_left_is_served_nothing),
	ALONE(last_configuration_wins),
	IN_CLUSTER(ok_follows_the_stream),
	IN_CLUSTER(a_read_waits_only_for_the_writes_of_its_turn),
	NO_KEEPER(ok_of_a_pipeline_follows_the_stream),
	IN_CLUSTER(schedules_5_and_7_no_reply_waits_for_a_replica),
	IN_CLUSTER(replicas_share_a_snapshot),
	IN_CLUSTER(replica_is_cut_without_an_mbuf),
	IN_CLUSTER(replica_is_cut_when_the_stream_is_full),
	ALONE(replica_is_cut_when_the_history_changes),
	IN_SYNC(replica_is_cut_when_it_connects_again),
	ALONE(link_ends_without_an_mbuf),
	ALONE(link_ends_without_memory_for_a_command),
	ALONE(link_ends_if_its_file_is_unreadable),
	ALONE(link_ends_rather_than_lose_open_slots),
	ALONE(longest_auth_reaches_the_primary),
	ALONE(link_ends_at_an_argument_of_4_gb),
	ALONE(link_reads_a_part_at_a_time),
	ALONE(batches_show_the_order_of_the_primary),
	ALONE(refused_syncs_wait_a_minute_at_most),
	ALONE(longest_timeouts_do_not_wrap),
	ALONE(migrate_writes_a_part_in_each_turn),
	ALONE(migrate_deletes_a_part_in_each_turn),
	IN_CLUSTER(an_event_takes_so_many_steps_at_most),
	ALONE(a_key_that_expires_is_no_change_to_save),
	ALONE(stream_gets_its_share),
	ALONE(snapshot_gets_its_share),
	ALONE(lcores_take_turns_at_the_barrier_beside_a_job),
	ALONE(expiry_gets_its_share),
	ALONE(freeing_gets_its_share),
	ALONE(messages_get_their_share),
	ALONE(expiry_follows_a_pipeline_of_writes),
	IN_CLUSTER(a_unit_is_admitted_once),
	IN_CLUSTER(clusterscan_skips_no_slot_of_another_node),
	ALONE(scan_finds_a_key_that_is_being_replaced),
	ALONE(dbsize_is_the_size_of_one_moment),
	ALONE(who_asks_all_lcores_may_leave),
	ALONE(keys_sees_all_of_a_write_or_nothing),
	ALONE(waiters_pass_full_rings),
	ALONE(clients_share_a_group_and_keep_their_sessions),
	ALONE(paused_write_does_not_stop_its_group),
	ALONE(a_pipeline_needs_no_other_lcore),
	ALONE(reads_stay_behind_a_paused_write),
	ALONE(client_of_a_paused_pipeline_may_leave),
	IN_CLUSTER(effects_keep_the_order_of_a_pipeline),
	ALONE(pipeline_stops_at_a_busy_slot),
	ALONE(other_slots_are_served_meanwhile),
	ALONE(parked_inline_commands_keep_their_escapes),
	ALONE(protocol_error_waits_behind_a_parked_command),
	ALONE(incomplete_command_waits_behind_a_parked_one),
	ALONE(wide_command_is_parked),
	ALONE(parked_client_is_answered_after_its_fin),
	ALONE(parked_commands_run_after_a_reset),
	ALONE(parked_client_may_be_killed),
	ALONE(parked_client_is_not_idle),
	ALONE(pause_stops_a_parked_write),
	IN_CLUSTER(parked_write_follows_its_slot),
	IN_CLUSTER(busy_slot_is_counted),
	IN_CLUSTER(busy_slot_is_dropped),
	ALONE(parked_clients_are_refused_as_busy),
	ALONE(command_waits_for_each_of_its_keys),
	IN_CLUSTER(slot_stays_locked_until_the_append),
	ALONE(blocking_command_waits_for_a_busy_slot),
	ALONE(blocked_client_times_out_on_a_busy_slot),
	ALONE(blmove_is_served_when_its_destination_is_free),
	ALONE(blocked_client_is_answered_once),
	ALONE(migrate_waits_for_a_busy_slot),
	ALONE(prefetcher_skips_a_freed_bucket),
	ALONE(silence_holds_for_late_answers),
	ALONE(shutdown_ends_who_waits),
	ALONE(full_rings_do_not_keep_it),
	ALONE(frames_come_from_all),
	ALONE(older_frames_come_first),
};

/* ---- life ---- */

static char root[64];

static void
tell(void *owner)
{
	static struct host host;
	const struct host_shape shape = {.data_lcores = LCORES,
					 .queues = 1,
					 .cluster = told->cluster,
					 .directives = told->directives,
					 .node_timeout_ms = 1000};
	(void)owner;
	host_create(&host, NODE, &shape, root);
	host_boot(&host);
	callers_begin(CALLERS);
	pass(SOON_US);
	told->tell(&host);
	callers_end();
	host_kill(&host);
}

static int
unlink_entry(const char *path, const struct stat *stat, int type, struct FTW *ftw)
{
	(void)stat, (void)type, (void)ftw;
	return remove(path);
}

static void
run(const struct story *story)
{
	static const struct net_faults none = {.delay_us = 30};
	told = story;
	snprintf(root, sizeof(root), "%s/pollis-sim-XXXXXX",
		 access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
	ASSERT(mkdtemp(root) != NULL);
	scheduler_begin(1);
	env_begin(getenv("VERBOSE") != NULL);
	net_begin(&none);
	expect(scheduler_run(scheduler_start(tell, NULL)), "nobody has anything to do any more");
	nftw(root, unlink_entry, 8, FTW_DEPTH | FTW_PHYS);
}

static void
on_crash(int number)
{
	static const char crashed[] = ": it crashed\n";
	(void)number;
	bool said = write(STDOUT_FILENO, told->name, strlen(told->name)) > 0 &&
		    write(STDOUT_FILENO, crashed, sizeof(crashed) - 1) > 0;
	_exit(said ? 1 : 2);
}

/* Arguments: names of cases; without any, all run. */
int
main(int argc, char **argv)
{
	setvbuf(stdout, NULL, _IOLBF, 0);
	if (!sim_eal_start("1024"))
		return 2;
	signal(SIGABRT, on_crash);
	signal(SIGSEGV, on_crash);
	for (size_t i = 0; i < sizeof(stories) / sizeof(stories[0]); i++) {
		bool wanted = argc == 1;
		for (int k = 1; k < argc; k++)
			wanted |= strcmp(argv[k], stories[i].name) == 0;
		if (wanted)
			run(&stories[i]);
	}
	printf("%u failures\n", failures);
	return failures != 0;
}
