/* tests/sim/node/chaos/unserved.c - each probe is a task. */
#include "tests/sim/node/chaos/unserved.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/elapsed.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/reshard.h"

#define PERIOD_US (250 * MS)
#define REDIRECTS 3

static struct probe {
	unsigned shard; /* the nodes that had the slot when the round began */
	uint64_t unserved_us, gap_us, longest_gap_us;
	int task;
	struct caller caller;
} probes[SLOTS];
static bool are_running;

static enum answer_kind
ask(struct caller *c, unsigned slot)
{
	struct answer answer = {.kind = ANSWER_ERROR};
	unsigned node = copies_owner(slot);
	for (unsigned i = 0; i < REDIRECTS && node != NOBODY; i++) {
		bool is_asking = strncmp(answer.text, "ASK", 3) == 0;
		if (c->conn == NULL || c->ended || c->host != node)
			caller_call_within(c, node, PERIOD_US);
		if (is_asking)
			caller_say(c, "ASKING");
		caller_say(c, "DEL %sprobe", slots[slot].log);
		for (unsigned replies = 1 + is_asking; replies > 0; replies--)
			caller_hear_within(c, &answer, PERIOD_US);
		node = clients_redirection(&answer);
	}
	return answer.kind;
}

static void
run_probe(void *probe)
{
	struct probe *p = probe;
	for (enum answer_kind before = ANSWER_NUMBER; are_running;) {
		uint64_t began_us = scheduler_now_us();
		enum answer_kind kind = ask(&p->caller, (unsigned)(p - probes));
		scheduler_wait(are_running ? began_us + PERIOD_US : 0);
		bool fails =
			kind == ANSWER_ERROR || (kind == ANSWER_NONE && before != ANSWER_NUMBER);
		uint64_t us = fails ? scheduler_now_us() - began_us : 0;
		p->unserved_us += us;
		p->gap_us = fails ? p->gap_us + us : 0;
		p->longest_gap_us = greater(p->longest_gap_us, p->gap_us);
		before = kind;
	}
	caller_hang_up(&p->caller);
}

void
unserved_begin(void)
{
	are_running = true;
	for (unsigned slot = 0; slot < SLOTS; slot++)
		probes[slot] = (struct probe){.shard = copies_shard(copies_owner(slot)),
					      .task = scheduler_start(run_probe, &probes[slot])};
}

uint64_t
unserved_us(unsigned slot)
{
	return probes[slot].unserved_us;
}

uint64_t
unserved_longest_us(unsigned slot)
{
	return probes[slot].longest_gap_us;
}

/* A fault at the other end of a move touches the shard too. */
static struct unserved
sample_of(unsigned shard)
{
	uint64_t us = 0;
	unsigned nodes = shard;
	for (unsigned slot = 0; slot < SLOTS; slot++)
		if (probes[slot].shard == shard) {
			us = greater(us, probes[slot].unserved_us);
			nodes |= moves[slot].ends;
		}
	return (struct unserved){(uint32_t)(us / MS), (nodes & faults_struck(ANY_FAULT)) != 0};
}

void
unserved_end(void)
{
	struct world *w = run.world;
	unsigned counted = 0;
	if (!are_running)
		return;
	are_running = false;
	for (const struct probe *p = probes; p < probes + SLOTS; p++)
		while (!scheduler_ended(p->task))
			scheduler_sleep(10 * MS);
	for (const struct probe *p = probes; p < probes + SLOTS; p++) {
		if ((counted & p->shard) != 0)
			continue;
		counted |= p->shard;
		ASSERT(w->unserved_count < WORLD_SAMPLES_MAX);
		w->unserved[w->unserved_count++] = sample_of(p->shard);
	}
}
