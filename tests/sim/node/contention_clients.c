/* tests/sim/node/contention_clients.c - each client repeats one step, which checks its replies. */
#include "tests/sim/node/contention_clients.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/net/tcp/stack.h"
#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/scheduler.h"

#define STEPS        80
#define THINK_US     100
#define DIALS_MAX    20
#define ACCOUNTS     (KEY_QUEUE - KEY_ACCOUNT)
#define SHORT_LIVED  30 /* keys in each slot: enough to split its buckets */
#define NOW_AND_THEN 40 /* one step in so many needs the barrier */

/* Words cannot contain spaces. The second script does not declare its keys. */
#define DECLARED                                                                                   \
	"EVAL redis.call('DECRBY',KEYS[1],ARGV[1])return(redis.call('INCRBY',KEYS[2],ARGV[1])) 2"
#define UNDECLARED                                                                                 \
	"EVAL redis.call('DECRBY',ARGV[1],ARGV[3])return(redis.call('INCRBY',ARGV[2],ARGV[3])) 0"

struct actor {
	struct round *round;
	const struct role *role;
	unsigned number, step;
	struct caller caller;
};

struct role {
	void (*step)(struct actor *a);
	unsigned clients;
	bool at_replica;
};

bool
round_goes_on(const struct round *r)
{
	return !violated() && host_reign(r->primary) == r->reign;
}

static const struct host *
host_of(const struct actor *a)
{
	return a->role->at_replica ? a->round->replica : a->round->primary;
}

static const char *
key(const struct actor *a, unsigned which)
{
	return a->round->keys[which];
}

/* Reads a reply. Returns false if it has no data to check: a replica may be loading. */
static bool
hear(struct actor *a, struct answer *answer)
{
	caller_hear(&a->caller, answer);
	if (answer->kind != ANSWER_NONE && answer->kind != ANSWER_ERROR)
		return round_goes_on(a->round);
	if (round_goes_on(a->round) &&
	    (!a->role->at_replica || strstr(answer->text, "LOADING") == NULL))
		violate("C7: %s answers '%s' to client %u", host_of(a)->name, answer->text,
			a->number);
	return false;
}

/* Reads so many replies, and keeps the last. */
static bool
hear_all(struct actor *a, struct answer *answer, unsigned count)
{
	bool all = true;
	for (unsigned i = 0; i < count; i++)
		all &= hear(a, answer);
	return all;
}

/* ---- C1 ---- */

static void
append(struct actor *a)
{
	struct answer answer;
	struct caller *c = &a->caller;
	char line[32 + ROUND_KEY_MAX];
	const char *tag = a->round->tags[scheduler_random(ROUND_TAGS)];
	unsigned other = (unsigned)scheduler_random(SHORT_LIVED);
	caller_say(c, "APPEND %s %c", key(a, KEY_LOG), 'a' + a->number);
	if (a->step % 2 == 0) /* an inline command is parked in another way */
		caller_send(c, line,
			    (size_t)snprintf(line, sizeof(line), "LPUSH %s \"\\x2%x\"\r\n",
					     key(a, KEY_LIST), a->number));
	else
		caller_say(c, "LPUSH %s %u", key(a, KEY_LIST), a->number);
	if (scheduler_random(3) == 0)
		caller_say(c, "DEL s%u{%s}", other, tag);
	else if (scheduler_random(2) == 0)
		caller_say(c, "SET s%u{%s} %u PX %u", other, tag, a->number, 1 + other / 4);
	else
		caller_say(c, "INCR s%u{%s}", other, tag);
	if (scheduler_random(NOW_AND_THEN) == 0)
		caller_say(c, "RANDOMKEY");
	else if (a->round->primary->shape.cluster)
		caller_say(c, "DBSIZE");
	else
		caller_say(c, "APPEND key:%u %c", (unsigned)scheduler_random(ROUND_FILLERS),
			   'a' + a->number);
	a->round->appended += hear_all(a, &answer, 4);
}

/* ---- C2 ---- */

static void
transfer(struct actor *a)
{
	struct answer answer;
	unsigned first = (unsigned)scheduler_random(ACCOUNTS), amount = 1 + a->step;
	const char *from = key(a, KEY_ACCOUNT + first);
	const char *to = key(
		a, KEY_ACCOUNT + (first + 1 + (unsigned)scheduler_random(ACCOUNTS - 1)) % ACCOUNTS);
	uint64_t way = scheduler_random(3);
	if (way > 0) {
		caller_say(&a->caller, "%s %s %s %u", way == 1 ? DECLARED : UNDECLARED, from, to,
			   amount);
		hear(a, &answer);
		return;
	}
	caller_say(&a->caller, "MULTI");
	caller_say(&a->caller, "DECRBY %s %u", from, amount);
	caller_say(&a->caller, "INCRBY %s %u", to, amount);
	caller_say(&a->caller, "EXEC");
	if (hear_all(a, &answer, 4) && answer.count != 2)
		violate("C2: EXEC answers %u values", answer.count);
}

static void
audit(struct actor *a)
{
	struct answer answer;
	int64_t sum = 0;
	caller_say(&a->caller, "MGET %s %s %s %s", key(a, KEY_ACCOUNT), key(a, KEY_ACCOUNT + 1),
		   key(a, KEY_ACCOUNT + 2), key(a, KEY_ACCOUNT + 3));
	if (!hear(a, &answer))
		return;
	for (unsigned i = 0; i < ACCOUNTS; i++)
		sum += answer.values[i];
	if (sum != 0 || answer.count != ACCOUNTS)
		violate("C2: the %u accounts of %s add up to %ld", answer.count, host_of(a)->name,
			sum);
}

/* ---- C3 ---- */

static void
write_in_order(struct actor *a)
{
	struct answer answer;
	for (unsigned i = 0; i < 2; i++) {
		caller_say(&a->caller, "INCR %s", key(a, KEY_EARLIER));
		caller_say(&a->caller, "INCR %s", key(a, KEY_LATER));
	}
	hear_all(a, &answer, 4);
}

static void
read_all(struct actor *a)
{
	struct answer later, earlier;
	caller_say(&a->caller, "GET %s", key(a, KEY_LATER));
	caller_say(&a->caller, "GET %s", key(a, KEY_EARLIER));
	bool has_later = hear(a, &later);
	if (hear(a, &earlier) && has_later && earlier.values[0] < later.values[0])
		violate("C3: %s shows %ld later writes, and then %ld earlier ones",
			host_of(a)->name, later.values[0], earlier.values[0]);
	audit(a);
}

/* ---- C4 ---- */

static void
push(struct actor *a)
{
	struct answer answer;
	ASSERT(a->round->pushed < ROUND_PUSHES_MAX);
	caller_say(&a->caller, "RPUSH %s %u", key(a, KEY_QUEUE + (unsigned)scheduler_random(2)),
		   ++a->round->pushed);
	hear(a, &answer);
	scheduler_sleep(scheduler_random(5 * THINK_US)); /* so that the queues are often empty */
}

/* The element is the last value of the reply. Returns false if there was none. */
static bool
hear_pop(struct actor *a)
{
	struct answer answer;
	struct round *r = a->round;
	if (!hear(a, &answer) || answer.kind == ANSWER_NULL)
		return false;
	int64_t element = answer.values[answer.count - 1];
	if (element < 1 || element > r->pushed || r->popped[element])
		violate("C4: %ld is popped twice, or was not pushed", element);
	else
		r->popped[element] = true;
	return true;
}

static void
pop(struct actor *a)
{
	struct answer answer;
	unsigned first = (unsigned)scheduler_random(2);
	const char *one = key(a, KEY_QUEUE + first), *other = key(a, KEY_QUEUE + 1 - first);
	uint64_t way = scheduler_random(5);
	if (way == 0) {
		caller_say(&a->caller, "BLMOVE %s %s LEFT RIGHT 0.001", one, other);
		hear(a, &answer);
		return;
	}
	if (way == 1)
		caller_say(&a->caller, "LPOP %s", one);
	else
		caller_say(&a->caller, "BLPOP %s %s 0.001", one, other);
	hear_pop(a);
}

/* ---- C5 ---- */

static void
increment(struct actor *a)
{
	struct answer answer;
	caller_say(&a->caller, "WATCH %s", key(a, KEY_COUNTER));
	caller_say(&a->caller, "GET %s", key(a, KEY_COUNTER));
	hear_all(a, &answer, 2);
	caller_say(&a->caller, "MULTI");
	caller_say(&a->caller, "SET %s %ld", key(a, KEY_COUNTER), answer.values[0] + 1);
	caller_say(&a->caller, "EXEC");
	a->round->increments += hear_all(a, &answer, 3) && answer.kind == ANSWER_TEXT;
}

/* ---- a round ---- */

static const struct role roles[] = {
	{append, 4, false}, {transfer, 3, false}, {write_in_order, 1, false}, {read_all, 3, false},
	{push, 2, false},   {pop, 3, false},      {increment, 2, false},      {read_all, 2, true},
};

/* Connects, if possible so that clients with consecutive numbers have different lcores. */
static void
dial(struct actor *a)
{
	const struct host *host = host_of(a);
	const struct stack *stack = host->node.data[a->number % host->shape.data_lcores]->stack;
	struct answer answer = {.kind = ANSWER_NONE};
	for (unsigned i = 0; i < DIALS_MAX; i++) {
		uint32_t before = stack_conn_count(stack);
		if (caller_call(&a->caller, host->id))
			caller_ask(&a->caller, &answer, host->shape.cluster ? "READONLY" : "PING");
		if (a->caller.conn != NULL && stack_conn_count(stack) > before)
			return;
	}
}

static void
run_actor(void *actor)
{
	struct actor *a = actor;
	struct round *r = a->round;
	dial(a);
	r->dialing = false;
	while (!r->begun)
		scheduler_wait(NEVER);
	for (; a->step < STEPS && round_goes_on(r); a->step++) {
		a->role->step(a);
		scheduler_sleep(scheduler_random(THINK_US));
	}
	caller_hang_up(&a->caller);
	r->running--;
	free(a);
}

static void
name_keys(struct round *r)
{
	bool cluster = r->primary->shape.cluster;
	for (unsigned i = 0, tag = 0; i < ROUND_TAGS; i++)
		do
			snprintf(r->tags[i], sizeof(r->tags[i]), "r%u", tag++ % 1000);
		while (cluster && !host_serves(r->primary, r->tags[i]) && tag < 1000);
	for (unsigned i = 0; i < KEY_COUNT; i++) {
		unsigned tag = cluster && i < KEY_LOG ? i >= KEY_QUEUE : i % ROUND_TAGS;
		snprintf(r->keys[i], ROUND_KEY_MAX, "k%u.%u{%s}", i, (uint32_t)scheduler_now_us(),
			 r->tags[tag]);
	}
}

void
round_start(struct round *r)
{
	int tasks[TASKS_MAX];
	r->reign = host_reign(r->primary);
	name_keys(r);
	for (size_t i = 0; i < sizeof(roles) / sizeof(roles[0]); i++)
		for (unsigned k = 0; k < roles[i].clients; k++) {
			struct actor *a = malloc(sizeof(*a));
			ASSERT(a != NULL);
			*a = (struct actor){.round = r, .role = &roles[i], .number = r->running};
			r->dialing = true;
			tasks[r->running++] = scheduler_start(run_actor, a);
			while (r->dialing)
				scheduler_sleep(5 * THINK_US);
		}
	r->begun = true;
	for (unsigned i = 0; i < r->running; i++)
		scheduler_wake(tasks[i], scheduler_now_us());
}

static void
expect_number(struct actor *a, const char *command, unsigned which, unsigned number,
	      const char *promise)
{
	struct answer answer;
	caller_say(&a->caller, "%s %s", command, key(a, which));
	if (hear(a, &answer) && answer.values[0] != number)
		violate("%s: %s is %ld after %u writes", promise, command, answer.values[0],
			number);
}

void
round_check(struct round *r)
{
	struct actor a = {.round = r, .role = &roles[0]};
	dial(&a);
	expect_number(&a, "STRLEN", KEY_LOG, r->appended, "C1");
	expect_number(&a, "LLEN", KEY_LIST, r->appended, "C1");
	expect_number(&a, "GET", KEY_COUNTER, r->increments, "C5");
	audit(&a);
	for (unsigned i = 0; i < 2; i++)
		do
			caller_say(&a.caller, "LPOP %s", r->keys[KEY_QUEUE + i]);
		while (hear_pop(&a));
	for (unsigned element = 1; element <= r->pushed && round_goes_on(r); element++)
		if (!r->popped[element])
			violate("C4: %u was pushed, and is lost", element);
	caller_hang_up(&a.caller);
}
