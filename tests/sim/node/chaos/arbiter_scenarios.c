/* tests/sim/node/chaos/arbiter_scenarios.c - n0 and n5 share a machine. */
#include "tests/sim/node/chaos/arbiter_scenarios.h"

#include "tests/sim/node/chaos/arbiters.h"
#include "tests/sim/node/chaos/clients.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/scheduler.h"

#define T plan.timeout_us

static void
fail_over(unsigned node)
{
	struct answer answer;
	if (!run_ask(node, 10 * SECOND, &answer, "CLUSTER FAILOVER"))
		violate("the scenario fails: n%u does not take over", node);
	run_sleep(5 * SECOND);
}

static void
expect_write_after(unsigned node, uint64_t us)
{
	struct answer answer;
	run_sleep(us);
	uint32_t loss = net_lose(0); /* the probe has no time for a retransmission */
	if (!run_ask(node, 100 * MS, &answer,
		     "EVAL redis.call('SET',KEYS[1]..'p',1)redis.call('DEL',KEYS[1]..'p') 1 %s",
		     slots[0].log))
		violate("not served: slot 0 waits for the member that has failed");
	net_lose(loss);
}

/* The machine has no primary, one or two. It returns each time. */
void
pairs_lose_machine(void)
{
	for (unsigned primaries = 0; primaries <= 2 && run_goes_on(); primaries++) {
		unsigned wanted = BIT(primaries > 0 ? 0 : 1) | BIT(primaries > 1 ? 5 : 4);
		FOR_EACH (node, wanted & ~copies_primaries())
			fail_over(node);
		uint64_t from_us = scheduler_now_us() + SECOND;
		faults_begin(STAYS_DOWN, 0, NEVER);
		run_sleep(3 * T + 5 * SECOND);
		clients_wake();
		run_sleep(3 * SECOND);
		for (unsigned slot = 0; slot < SLOTS; slot++)
			if (slots[slot].served_us < from_us)
				violate("not served: slot %u, without %u primaries", slot,
					primaries);
		faults_end_all();
		recovery_await_rest();
	}
}

void
pair_notices_crash(void)
{
	faults_begin(CRASH, 1, 2 * SECOND);
	expect_write_after(0, 100 * MS);
	recovery_await_rest();
	faults_begin(CRASH, 0, 2 * SECOND);
	expect_write_after(1, 500 * MS);
}

void
pair_notices_silence(void)
{
	faults_begin(CUT_OFF, 1, 3 * SECOND);
	expect_write_after(0, 700 * MS);
}

/* The replica is whole, and does not know that it has been left behind. */
void
arbiter_restarts(void)
{
	faults_begin(CUT_OFF, 1, 4 * SECOND);
	expect_write_after(0, 3500 * MS);
	faults_begin(KILL, arbiters_of(0), 100 * MS);
	faults_begin(KILL, 0, 5 * T);
}
