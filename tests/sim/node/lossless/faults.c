/* tests/sim/node/lossless/faults.c - random faults. They never destroy two members' memories at a
 * time, since the shard would then have to stop. */
#include "tests/sim/node/lossless/faults.h"

#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/scheduler.h"

#define STORM_STEPS_MIN  4
#define STORM_STEPS_SPAN 10
#define LOG_LINES_MAX    6
#define FIREWALL_ONE     3
#define AFTER_LINE_US    600
/* A failover may need a second election, and a restarted primary serves after 2 s. */
#define FAILOVER_US 6000000

static enum restart_data
any_data(void)
{
	return (enum restart_data)scheduler_random(DATA_KIND_COUNT);
}

static void
cut(unsigned from, unsigned to)
{
	env_say("---- cut from hosts %#x to hosts %#x", from, to);
	for (unsigned a = 0; a < SHARD_HOSTS; a++)
		for (unsigned b = 0; b < SHARD_HOSTS; b++)
			if ((from & BIT(a)) != 0 && (to & BIT(b)) != 0)
				net_cut(a, b, true);
}

static void
freeze(struct shard *s, unsigned member)
{
	env_say("---- n%u is frozen", member);
	if (s->hosts[member].alive)
		host_freeze(&s->hosts[member], true);
}

static void
stop_one_lcore(struct shard *s, unsigned member)
{
	const struct host *host = &s->hosts[member];
	uint64_t lcore = scheduler_random(host->shape.data_lcores + 1);
	env_say("---- lcore %lu of n%u is stopped", lcore, member);
	if (host->alive)
		scheduler_freeze(host->tasks[lcore], true);
}

/* ---- a single fault ---- */

static void
strike(struct shard *s, unsigned member)
{
	switch (scheduler_random(8)) {
	case 0:
		shard_kill(s, member);
		break;
	case 1:
		shard_kill(s, member);
		scheduler_sleep(scheduler_random(s->timeout_us));
		shard_restart(s, member, any_data());
		break;
	case 2:
		shard_shut_down(s, member);
		shard_restart(s, member, any_data());
		break;
	case 3:
		freeze(s, member);
		break;
	case 4:
		cut(BIT(member), EVERYBODY);
		cut(EVERYBODY, BIT(member));
		break;
	case 5:
		cut(BIT(member), EVERYBODY);
		break;
	case 6:
		shard_reject(BIT(member), EVERYBODY, NET_BOTH);
		break;
	default:
		cut(EVERYBODY, BIT(member));
	}
}

static void
strike_replica(struct episode *e)
{
	struct shard *s = e->shard;
	strike(s, e->r);
	uint64_t until_us = scheduler_now_us() + 2 * s->timeout_us;
	while (scheduler_now_us() < until_us && !violated())
		if (!workload_await_ack(e->workload, BIT(e->p), s->timeout_us))
			violate("no progress: writes stop after a fault of one replica");
}

static void
strike_primary(struct episode *e)
{
	struct shard *s = e->shard;
	uint64_t since_us = scheduler_now_us();
	strike(s, e->p);
	scheduler_sleep(s->lease_us / 4); /* frames that are on their way still arrive */
	if (!workload_await_ack(e->workload, EVERYBODY, 4 * s->timeout_us + FAILOVER_US))
		violate("no progress: no write is acknowledged after a fault of the primary");
	e->outage_us = scheduler_now_us() - since_us;
}

void
faults_single(struct episode *e)
{
	if (scheduler_random(3) == 0)
		strike_replica(e);
	else
		strike_primary(e);
}

/* ---- a storm ---- */

static void
await_next_step(const struct shard *s)
{
	uint64_t until_us = scheduler_now_us() + scheduler_random(2 * s->timeout_us);
	if (scheduler_random(3) == 0) {
		scheduler_wait(until_us);
		return;
	}
	for (uint64_t left = scheduler_random(LOG_LINES_MAX); left > 0; left--) {
		env_await_log(until_us);
		scheduler_sleep(1 + scheduler_random(AFTER_LINE_US));
	}
}

static void
disturb_network(const struct shard *s, unsigned member)
{
	unsigned others[] = {BIT(scheduler_random(s->members)), EVERYBODY & ~VOTERS, EVERYBODY,
			     VOTERS};
	unsigned other = others[scheduler_random(4)];
	uint64_t ways = 1 + scheduler_random(3);
	enum net_traffic traffic = (enum net_traffic)scheduler_random(NET_BOTH + 1);
	if (traffic != NET_NOTHING && scheduler_random(FIREWALL_ONE) == 0) {
		shard_reject(BIT(member), other, traffic);
		return;
	}
	for (unsigned way = 1; way <= 2; way++) {
		unsigned from = way == 1 ? BIT(member) : other, to = way == 1 ? other : BIT(member);
		if ((ways & way) != 0 && traffic == NET_NOTHING)
			cut(from, to);
		else if ((ways & way) != 0)
			shard_hold(from, to, traffic);
	}
}

static void
command(struct shard *s, unsigned member)
{
	if (shard_is_primary(s, member) && scheduler_random(2) == 0) {
		/* BUMPEPOCH does nothing at the node with the greatest epoch. */
		shard_tell(s, MEMBERS_MAX, "CLUSTER BUMPEPOCH");
		scheduler_sleep(scheduler_random(s->timeout_us));
	}
	if (shard_is_primary(s, member))
		shard_tell(s, member, "CLUSTER BUMPEPOCH");
	else if (scheduler_random(4) == 0)
		shard_tell(s, member, "CLUSTER FAILOVER");
	else
		shard_tell(s, member, "CLUSTER FAILOVER FORCE");
}

static void
end_some_faults(struct shard *s, unsigned member)
{
	env_say("---- n%u thaws, and its links work", member);
	if (s->hosts[member].alive)
		host_freeze(&s->hosts[member], false);
	for (unsigned other = 0; other < SHARD_HOSTS; other++) {
		net_cut(member, other, false);
		net_cut(other, member, false);
		net_reject(member, other, NET_NOTHING);
		net_reject(other, member, NET_NOTHING);
		net_repeat_notice(other, member);
		net_hold(member, other, NET_NOTHING);
		net_hold(other, member, NET_NOTHING);
	}
}

static void
crash(struct episode *e, unsigned victim)
{
	struct shard *s = e->shard;
	e->may_stop = true;
	if (!s->hosts[victim].alive) {
		shard_restart(s, victim, any_data());
		return;
	}
	if (scheduler_random(4) == 0)
		shard_shut_down(s, victim);
	else
		shard_kill(s, victim);
	if (scheduler_random(2) == 0)
		shard_restart(s, victim, any_data());
}

void
faults_storm(struct episode *e)
{
	struct shard *s = e->shard;
	unsigned victim = (unsigned)scheduler_random(s->members);
	for (uint64_t left = STORM_STEPS_MIN + scheduler_random(STORM_STEPS_SPAN);
	     left > 0 && !violated(); left--) {
		unsigned member = (unsigned)scheduler_random(s->members);
		uint64_t drawn = scheduler_random(20);
		if (drawn < 6)
			disturb_network(s, member);
		else if (drawn < 12)
			command(s, member);
		else if (drawn < 15)
			end_some_faults(s, member);
		else if (drawn < 18)
			crash(e, victim);
		else if (drawn < 19)
			freeze(s, member);
		else
			stop_one_lcore(s, member);
		await_next_step(s);
	}
}
