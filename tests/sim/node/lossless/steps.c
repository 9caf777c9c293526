/* tests/sim/node/lossless/steps.c - a step goes on after a while, whether or not it succeeds. */
#include "tests/sim/node/lossless/steps.h"

#include <stdio.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/scheduler.h"

#define LOOK_US       200
#define BALLAST_BYTES 100000

void
step_deafen(unsigned members)
{
	shard_hold(EVERYBODY, members, NET_BUS);
}

bool
step_await_write(const struct episode *e, unsigned member, uint64_t patience_us)
{
	return workload_await_ack(e->workload, BIT(member), patience_us);
}

bool
step_await_promotion(const struct episode *e, unsigned member)
{
	uint64_t until_us = scheduler_now_us() + 2 * e->shard->timeout_us;
	while (!shard_is_primary(e->shard, member) && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	return shard_is_primary(e->shard, member);
}

const struct roster *
step_last_roster(const struct episode *e, unsigned member)
{
	return &e->shard->hosts[member].node.repl->sync_repl.record.roster;
}

void
step_force(const struct episode *e, unsigned member)
{
	shard_tell(e->shard, member, "CLUSTER FAILOVER FORCE");
}

void
step_take_over(const struct episode *e, unsigned member)
{
	step_force(e, member);
	step_await_promotion(e, member);
	scheduler_sleep(MESSAGE_US);
}

void
step_let_lag(const struct episode *e, unsigned replica)
{
	shard_hold(BIT(e->p), BIT(replica), NET_DATA);
	step_await_write(e, e->p, e->shard->lease_us);
}

void
step_shrink_set(const struct episode *e)
{
	uint64_t until_us = scheduler_now_us() + 4 * e->shard->timeout_us;
	e->workload->think_us = THINK_US;
	step_let_lag(e, e->q);
	while (e->shard->setup.mode && recovery_committed_set(e->shard, e->p) != BIT(e->r)) {
		if (scheduler_now_us() > until_us) {
			if (e->began_calm) /* else an earlier FORCE may have taken effect */
				violate("no progress: n%u keeps n%u in its set", e->p, e->q);
			return;
		}
		scheduler_sleep(MESSAGE_US);
	}
	e->workload->think_us = THINK_BUSY_US;
}

void
step_await_end(const struct episode *e, unsigned member, uint64_t until_us)
{
	while (!host_has_ended(&e->shard->hosts[member]) && scheduler_now_us() < until_us)
		scheduler_sleep(MESSAGE_US);
	shard_kill(e->shard, member);
}

void
step_shut_down(const struct episode *e, const unsigned *members, unsigned count)
{
	struct shard *s = e->shard;
	uint64_t until_us = scheduler_now_us() + SHUTDOWN_US;
	for (unsigned i = 0; i < count; i++)
		while (!s->hosts[members[i]].node.stopping && scheduler_now_us() < until_us) {
			if (s->hosts[members[i]].node.repl->persist->shutdown.state ==
			    SHUTDOWN_IDLE)
				shard_tell(s, members[i], "SHUTDOWN SAVE");
			scheduler_sleep(LOOK_US);
		}
	for (unsigned i = 0; i < count; i++)
		step_await_end(e, members[i], until_us);
}

void
step_set_node_timeout(struct shard *s, uint64_t us)
{
	char ms[32];
	snprintf(ms, sizeof(ms), "%lu", us / 1000);
	shard_configure(s, EVERYBODY, "cluster-node-timeout", ms);
}

void
step_write_ballast(const struct episode *e)
{
	static const char value[BALLAST_BYTES];
	char head[64];
	struct caller c = {.conn = NULL};
	if (!caller_call(&c, e->p))
		return;
	int len = snprintf(head, sizeof(head), "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$%d\r\n",
			   BALLAST_BYTES);
	caller_send(&c, head, (size_t)len);
	caller_lend(&c, value, sizeof(value));
	caller_send(&c, "\r\n", 2);
	caller_sent_all(&c, e->shard->lease_us);
	caller_hang_up(&c);
	scheduler_sleep(MESSAGE_US);
}
