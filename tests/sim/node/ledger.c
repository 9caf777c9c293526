/* tests/sim/node/ledger.c - the keys of an account are {tag}n, {tag}ballast and the ring {tag}0,
 * {tag}1 ... Transaction v sets the key v % RING to v, and deletes that of v - LIVE. */
#include "tests/sim/node/ledger.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/client.h"
#include "tests/sim/node/scheduler.h"

#define RING        32u
#define LIVE        (RING / 2)
#define BALLAST_MAX 70000
#define PADDING_MAX 200
#define CHECK_ONE   24 /* a client reads its whole account before one transaction in so many */
#define WAITAOF_ONE 200
#define RETRY_US    100000
#define ANSWER_US   30000000
#define LOOK_US     2000
/* A word of a command cannot have spaces. */
#define SCRIPT                                                                                     \
	"if(tonumber(redis.call('GET',KEYS[1]))~=ARGV[1]-1)then\treturn\tfalse\tend\t"             \
	"redis.call('SET',KEYS[2],ARGV[2])redis.call('DEL',KEYS[3])"                               \
	"return(redis.call('INCR',KEYS[1]))"

static void
raise_to(uint32_t *value, uint32_t least)
{
	*value = *value > least ? *value : least;
}

/* ---- connections ---- */

static bool
is_connected(struct caller *c)
{
	return c->conn != NULL || caller_call(c, 0);
}

/* Returns whether a command has worked. If not, it hangs up. */
static bool
has_worked(struct account *a, struct caller *c, const struct answer *answer)
{
	if (answer->kind != ANSWER_NONE && answer->kind != ANSWER_ERROR)
		return true;
	caller_hang_up(c);
	a->ledger->counts->refused += answer->kind == ANSWER_ERROR;
	a->ledger->counts->lost += answer->kind == ANSWER_NONE;
	scheduler_sleep(scheduler_random(RETRY_US));
	return false;
}

/* ---- reading ---- */

static bool
read_counter(struct account *a, struct caller *c, uint32_t *version)
{
	struct answer answer;
	caller_ask(c, &answer, "GET %sn", a->tag);
	if (!has_worked(a, c, &answer))
		return false;
	*version = (uint32_t)answer.values[0];
	a->ledger->counts->read++;
	if (answer.kind == ANSWER_NULL)
		violate("L1: n%u has lost the counter of %s", c->host, a->tag);
	else if (*version > a->sent)
		violate("L1: n%u has transaction %u of %s, but only %u were sent", c->host,
			*version, a->tag, a->sent);
	else if (*version < a->kept)
		violate("L2: n%u has %u transactions of %s, after %u", c->host, *version, a->tag,
			a->kept);
	return !violated();
}

/* Returns what a key of the ring holds after so many transactions; 0: it does not exist. */
static uint32_t
ring_value(uint32_t version, uint32_t key)
{
	uint32_t age = (version - key) % RING;
	return age < LIVE && age < version ? version - age : 0;
}

static bool
read_ring(struct account *a, struct caller *c, int64_t ring[RING])
{
	struct answer answer;
	for (unsigned key = 0; key < RING; key += ANSWER_VALUES_MAX) {
		char keys[ANSWER_VALUES_MAX * 16];
		int len = 0;
		for (unsigned i = key; i < key + ANSWER_VALUES_MAX; i++)
			len += snprintf(keys + len, sizeof(keys) - (size_t)len, " %s%u", a->tag, i);
		caller_ask(c, &answer, "MGET%s", keys);
		if (!has_worked(a, c, &answer))
			return false;
		memcpy(ring + key, answer.values, sizeof(answer.values));
	}
	return true;
}

/* Checks L1. Returns false if the account could not be read, or has changed meanwhile. */
static bool
read_account(struct account *a, struct caller *c, uint32_t *version)
{
	struct answer ballast;
	int64_t ring[RING];
	uint32_t before;
	if (!is_connected(c) || !read_counter(a, c, &before) || !read_ring(a, c, ring))
		return false;
	caller_ask(c, &ballast, "STRLEN %sballast", a->tag);
	if (!has_worked(a, c, &ballast) || !read_counter(a, c, version) || *version != before)
		return false;
	if (ballast.number != a->ballast)
		violate("L1: n%u has %ld of the %u bytes of %sballast", c->host, ballast.number,
			a->ballast, a->tag);
	for (unsigned key = 0; key < RING; key++)
		if (ring[key] != ring_value(before, key))
			violate("L1: after transaction %u, %s%u is %ld at n%u instead of %u",
				before, a->tag, key, ring[key], c->host, ring_value(before, key));
	return true;
}

/* ---- writing ---- */

static void
note_ack(struct account *a, const struct caller *c, uint32_t version, uint64_t sent_us)
{
	const struct ledger *l = a->ledger;
	if (version <= a->acked)
		violate("L2: n%u runs transaction %u of %s again, after %u was acknowledged",
			c->host, version, a->tag, a->acked);
	l->counts->written++;
	a->acked = version;
	a->acked_us[version] = scheduler_now_us();
	a->kept = version;
	if (sent_us >= l->logged_from_us)
		a->written = version;
	if (sent_us >= l->logged_from_us && l->syncs_always)
		a->durable = version;
}

/* Sends a transaction, and gets the last reply or the first error. */
static void
send_transaction(const struct account *a, struct caller *c, uint32_t v, struct answer *answer)
{
	const char *tag = a->tag;
	int width = 1 + (int)scheduler_random(PADDING_MAX);
	if (scheduler_random(3) == 0) {
		caller_ask(c, answer, "EVAL " SCRIPT " 3 %sn %s%u %s%u %u %0*u", tag, tag, v % RING,
			   tag, (v + LIVE) % RING, v, width, v);
		return;
	}
	caller_say(c, "MULTI");
	caller_say(c, "INCR %sn", tag);
	caller_say(c, "SET %s%u %0*u", tag, v % RING, width, v);
	caller_say(c, "DEL %s%u", tag, (v + LIVE) % RING);
	caller_say(c, "EXEC");
	for (unsigned replies = 5; replies > 0; replies--) {
		caller_hear(c, answer);
		if (answer->kind != ANSWER_TEXT)
			break;
	}
}

static void
transact(struct account *a, struct caller *c)
{
	struct ledger *l = a->ledger;
	struct answer answer;
	uint32_t version;
	uint64_t began_us = scheduler_now_us();
	caller_ask(c, &answer, "WATCH %sn", a->tag);
	if (!has_worked(a, c, &answer) || !read_counter(a, c, &version))
		return;
	if (l->syncs_always && began_us >= l->logged_from_us) {
		raise_to(&a->written, version);
		raise_to(&a->durable, version);
	}
	version++;
	ASSERT(version < LEDGER_VERSIONS_MAX);
	if (version > a->sent)
		a->sent_us[++a->sent] = scheduler_now_us();
	send_transaction(a, c, version, &answer);
	if (!has_worked(a, c, &answer))
		return;
	if (answer.kind == ANSWER_NULL) /* an earlier attempt has arrived late */
		return;
	if (answer.number != version)
		violate("L1: n%u counts transaction %u of %s as %ld", c->host, version, a->tag,
			answer.number);
	note_ack(a, c, version, began_us);
	if (scheduler_random(WAITAOF_ONE) != 0)
		return;
	caller_ask(c, &answer, "WAITAOF 1 0 1200");
	if (has_worked(a, c, &answer) && answer.number == 1) {
		a->written = a->durable = version;
		l->counts->acked++;
	}
}

static void
run_client(void *account)
{
	struct account *a = account;
	struct caller c = {.conn = NULL};
	struct answer answer;
	uint32_t version;
	while (!a->ledger->stopping && !violated()) {
		bool checks = c.conn == NULL || scheduler_random(CHECK_ONE) == 0;
		if (!checks || read_account(a, &c, &version))
			transact(a, &c);
		caller_ask(&c, &answer, "UNWATCH");
		scheduler_sleep(scheduler_random(a->ledger->pause_us));
	}
	caller_hang_up(&c);
}

/* ---- for the course of a run ---- */

static bool
is_overdue(const struct account *a, uint64_t began_us)
{
	if (scheduler_now_us() > began_us + ANSWER_US)
		violate("no node serves %s", a->tag);
	return violated();
}

static bool
create_keys(struct account *a, struct caller *c)
{
	struct answer answer;
	char key[32];
	snprintf(key, sizeof(key), "%sballast", a->tag);
	caller_put(c, &answer, key, a->ballast);
	if (!has_worked(a, c, &answer))
		return false;
	caller_ask(c, &answer, "SETNX %sn 0", a->tag);
	if (!has_worked(a, c, &answer))
		return false;
	caller_ask(c, &answer, "WAITAOF 1 0 0");
	return has_worked(a, c, &answer);
}

void
ledger_open(struct ledger *l)
{
	for (struct account *a = l->accounts; a < l->accounts + LEDGER_ACCOUNTS; a++) {
		struct caller c = {.conn = NULL};
		uint64_t began_us = scheduler_now_us();
		a->ledger = l;
		a->task = TASK_NONE;
		a->ballast = 1 + (uint32_t)scheduler_random(BALLAST_MAX);
		snprintf(a->tag, sizeof(a->tag), "{%c%c}", (char)('a' + (a - l->accounts)),
			 (char)('a' + scheduler_random(26)));
		while (!is_overdue(a, began_us) && !(is_connected(&c) && create_keys(a, &c)))
			continue;
		caller_hang_up(&c);
	}
}

void
ledger_start(struct ledger *l)
{
	l->stopping = false;
	for (struct account *a = l->accounts; a < l->accounts + LEDGER_ACCOUNTS; a++)
		a->task = scheduler_start(run_client, a);
}

void
ledger_stop(struct ledger *l)
{
	l->stopping = true;
	for (const struct account *a = l->accounts; a < l->accounts + LEDGER_ACCOUNTS; a++)
		while (!scheduler_ended(a->task))
			scheduler_sleep(LOOK_US);
}

void
ledger_note_sync(struct ledger *l, uint64_t before_us)
{
	for (struct account *a = l->accounts; a < l->accounts + LEDGER_ACCOUNTS; a++)
		for (uint32_t version = a->durable + 1; version <= a->written; version++)
			if (a->acked_us[version] != 0 && a->acked_us[version] < before_us)
				a->durable = version;
}

static uint32_t
audit(struct account *a)
{
	struct caller c = {.conn = NULL};
	uint64_t began_us = scheduler_now_us();
	uint32_t version = 0;
	while (!is_overdue(a, began_us) && !read_account(a, &c, &version))
		continue;
	caller_hang_up(&c);
	return version;
}

void
ledger_audit(struct ledger *l)
{
	for (struct account *a = l->accounts; a < l->accounts + LEDGER_ACCOUNTS; a++) {
		raise_to(&a->kept, a->acked);
		a->kept = audit(a);
	}
}

/* L4 */
static void
check_order(const struct account *kept, const struct account *lost)
{
	for (uint32_t version = lost->kept + 1; version <= lost->acked; version++)
		if (lost->acked_us[version] != 0 &&
		    lost->acked_us[version] < kept->sent_us[kept->kept])
			violate("L4: transaction %u of %s is kept, but the earlier %u of %s is "
				"lost",
				kept->kept, kept->tag, version, lost->tag);
}

void
ledger_recover(struct ledger *l, bool lost_power)
{
	struct account *const end = l->accounts + LEDGER_ACCOUNTS;
	for (struct account *a = l->accounts; a < end && !violated(); a++) {
		uint32_t promised = lost_power ? a->durable : a->written;
		a->kept = 0;
		a->kept = audit(a);
		if (a->kept < promised)
			violate("%s leaves %u transactions of %s, but %u were promised",
				lost_power ? "L3: a power failure" : "L2: a crash", a->kept, a->tag,
				promised);
	}
	for (const struct account *kept = l->accounts; kept < end && !violated(); kept++)
		for (const struct account *lost = l->accounts; lost < end; lost++)
			check_order(kept, lost);
	for (struct account *a = l->accounts; a < end; a++) {
		for (uint32_t version = a->kept + 1; version <= a->sent; version++)
			a->acked_us[version] = 0;
		a->sent = a->acked = a->written = a->durable = a->kept;
	}
}
