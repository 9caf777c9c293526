/* tests/sim/node/client.c - the three kinds of clients. */
#include "tests/sim/node/client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/scheduler.h"

#define THINK_US        20000 /* between two commands, at most */
#define RETRY_US        50000
#define WAIT_MS         1000
#define TRANSACTION_ONE 20 /* one in so many commands of run_noise() is a transaction */
#define TRANSACTION_MAX 6

struct actor {
	struct clients *all;
	struct family *family;
	struct caller caller;
};

/* A node that is shutting down accepts connections and resets them. PING finds out, so that no
 * write is sent there whose result would be unknown. */
static bool
reach(struct actor *c, unsigned host)
{
	struct answer answer = {.kind = ANSWER_NONE};
	if (caller_call(&c->caller, host))
		caller_ask(&c->caller, &answer, "PING");
	return answer.kind != ANSWER_NONE;
}

/* Sends a command to the node that the client is connected to, or else to a random one. After
 * -MOVED the next command goes to the node that it names. */
static void
ask(struct actor *c, struct answer *answer, const char *command)
{
	unsigned slot, a, b, d, id;
	if (c->caller.conn == NULL && !reach(c, (unsigned)scheduler_random(c->all->host_count))) {
		*answer = (struct answer){.kind = ANSWER_ERROR, .text = "nobody there"};
		scheduler_sleep(scheduler_random(RETRY_US));
		return;
	}
	caller_ask(&c->caller, answer, "%s", command);
	if (answer->kind != ANSWER_ERROR)
		return;
	c->all->refused++;
	/* NOLINTNEXTLINE(cert-err34-c): our own node wrote it */
	if (sscanf(answer->text, "MOVED %u %u.%u.%u.%u:", &slot, &a, &b, &d, &id) == 5)
		reach(c, id - 1);
	else
		scheduler_sleep(scheduler_random(RETRY_US));
}

static const struct host *
asked(const struct actor *c)
{
	return &c->all->hosts[c->caller.host];
}

/* With strict clients a write is under way almost all the time. */
static void
think(const struct actor *c)
{
	scheduler_sleep(scheduler_random(c->all->strict ? THINK_US / 20 : THINK_US));
}

static struct book *
new_book(struct family *family)
{
	char key[32];
	ASSERT(family->book_count < BOOKS_MAX);
	snprintf(key, sizeof(key), "v%u{f%u}", family->book_count, family->number);
	book_open(&family->books[family->book_count], key);
	return &family->books[family->book_count++];
}

static struct actor *
begin(void *family, struct clients *all)
{
	struct actor *c = calloc(1, sizeof(*c));
	ASSERT(c != NULL);
	c->all = all;
	c->family = family;
	all->running++;
	return c;
}

static void
end(struct actor *c)
{
	caller_hang_up(&c->caller);
	c->all->running--;
	free(c);
}

/* ---- the writer ---- */

static void
wait_for_replica(struct actor *c, struct book *book, uint32_t version)
{
	char command[32];
	struct answer answer;
	snprintf(command, sizeof(command), "WAIT 1 %u", WAIT_MS);
	caller_ask(&c->caller, &answer, "%s", command);
	if (answer.kind != ANSWER_NUMBER || answer.number < 1)
		return;
	book_acked(book, version);
	c->all->acked++;
}

static void
run_writer(void *actor)
{
	struct actor *c = actor;
	struct book *book = &c->family->books[0];
	while (!c->all->stopping && !violated()) {
		char command[64];
		struct answer answer;
		uint32_t version = book_send(book);
		/* SET ... GET returns the old value, so a lost write cannot be hidden by the next
		 * one. */
		snprintf(command, sizeof(command), "SET %s %u GET", book->key, version);
		struct glance before = book_look(book, asked(c));
		ask(c, &answer, command);
		if (answer.kind == ANSWER_TEXT || answer.kind == ANSWER_NULL) {
			c->all->written++;
			book_read(book, &before, asked(c),
				  (uint32_t)strtoul(answer.text, NULL, 10));
			if (strtoul(answer.text, NULL, 10) < book->applied)
				excuse(WRITE_WITHOUT_WAIT, "%s has lost a version", book->key);
			book->applied = version;
			book_applied(book, &before, asked(c), version);
			if (c->all->strict)
				book_acked(book, version);
			if (c->all->replicated)
				wait_for_replica(c, book, version);
		} else if (answer.kind == ANSWER_NONE) {
			c->all->lost++;
			book->retired = true;
			book = new_book(c->family);
		} else {
			book_refused(book, version);
		}
		think(c);
	}
	end(c);
}

/* ---- the reader ---- */

static void
run_reader(void *actor)
{
	struct actor *c = actor;
	while (!c->all->stopping && !violated()) {
		char command[64];
		struct answer answer;
		unsigned last = c->family->book_count - 1;
		struct book *book =
			&c->family->books[scheduler_random(4) == 0 ? scheduler_random(last + 1)
								   : last];
		snprintf(command, sizeof(command), "GET %s", book->key);
		struct glance before = book_look(book, asked(c));
		ask(c, &answer, command);
		if (answer.kind == ANSWER_TEXT || answer.kind == ANSWER_NULL) {
			c->all->read++;
			book_read(book, &before, asked(c),
				  (uint32_t)strtoul(answer.text, NULL, 10));
		}
		think(c);
	}
	end(c);
}

/* ---- the rest of the world ---- */

/* Runs several commands with MULTI and EXEC. Some fail or change nothing, and some need a barrier
 * of all lcores. */
static void
run_transaction(struct actor *c)
{
	/* %1$u: the family; %2$u: any number */
	static const char *const commands[] = {
		"INCRBY i0{f%1$u} %2$u",
		"RPUSH l0{f%1$u} %2$u",
		"SPOP t0{f%1$u}",
		"SET b0{f%1$u} %2$u",
		"INCR l0{f%1$u}",
		"SET l0{f%1$u} %2$u NX",
		"GETDEL l0{f%1$u}",
		"GETSET h0{f%1$u} %2$u",
		"BLPOP nobody{f%1$u} 1",
		"LPOP l0{f%1$u}",
		"DBSIZE",
		"PUBLISH news %2$u",
	};
	struct answer answer;
	ask(c, &answer, "MULTI");
	for (uint64_t left = 1 + scheduler_random(TRANSACTION_MAX); left > 0; left--) {
		char command[128];
		size_t i = scheduler_random(sizeof(commands) / sizeof(commands[0]));
		snprintf(command, sizeof(command), commands[i], c->family->number,
			 (unsigned)scheduler_random(1000));
		caller_ask(&c->caller, &answer, "%s", command);
	}
	caller_ask(&c->caller, &answer, "EXEC");
	c->all->noise += answer.kind != ANSWER_NONE && answer.kind != ANSWER_ERROR;
}

static void
run_noise(void *actor)
{
	/* %1$u: one of some keys; %2$u: the family; %3$u: any number */
	static const char *const commands[] = {
		"SET s%1$u{f%2$u} %3$u",          "INCRBY i%1$u{f%2$u} %3$u",
		"APPEND s%1$u{f%2$u} %3$u",       "SETRANGE s%1$u{f%2$u} %3$u x",
		"RPUSH l%1$u{f%2$u} %3$u a b",    "LPOP l%1$u{f%2$u}",
		"HSET h%1$u{f%2$u} f%3$u %3$u",   "HDEL h%1$u{f%2$u} f%3$u",
		"SADD t%1$u{f%2$u} %3$u x%3$u",   "SPOP t%1$u{f%2$u}",
		"ZADD z%1$u{f%2$u} %3$u m%3$u",   "ZPOPMIN z%1$u{f%2$u}",
		"PEXPIRE s%1$u{f%2$u} %3$u",      "SET e%1$u{f%2$u} v PX %3$u",
		"DEL l%1$u{f%2$u} h%1$u{f%2$u}",  "RENAME s%1$u{f%2$u} r%1$u{f%2$u}",
		"COPY t%1$u{f%2$u} c%1$u{f%2$u}", "CLIENT LIST",
		"BLPOP l%1$u{f%2$u} 0.1",
	};
	struct actor *c = actor;
	while (!c->all->stopping && !violated()) {
		if (scheduler_random(TRANSACTION_ONE) == 0)
			run_transaction(c);
		char command[128];
		struct answer answer;
		size_t i = scheduler_random(sizeof(commands) / sizeof(commands[0]));
		snprintf(command, sizeof(command), commands[i], (unsigned)scheduler_random(4),
			 c->family->number, (unsigned)scheduler_random(1000));
		ask(c, &answer, command);
		c->all->noise += answer.kind != ANSWER_NONE && answer.kind != ANSWER_ERROR;
		think(c);
	}
	end(c);
}

void
clients_start(struct clients *clients)
{
	for (unsigned i = 0; i < clients->family_count; i++) {
		struct family *family = &clients->families[i];
		*family = (struct family){.number = i};
		new_book(family);
		scheduler_start(run_writer, begin(family, clients));
		scheduler_start(run_reader, begin(family, clients));
		scheduler_start(run_noise, begin(family, clients));
	}
}

void
clients_stop(struct clients *clients)
{
	clients->stopping = true;
	while (clients->running > 0)
		scheduler_sleep(THINK_US);
}
