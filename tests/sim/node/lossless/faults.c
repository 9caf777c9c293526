/* tests/sim/node/lossless/faults.c - random faults. */
#include "tests/sim/node/lossless/faults.h"

#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/volume.h"

#define STORM_STEPS_MIN  4
#define STORM_STEPS_SPAN 10
#define LOG_LINES_MAX    6
#define FIREWALL_ONE     3
#define AFTER_LINE_US    600
#define ONE_VICTIM_ONE   3 /* one storm in so many crashes only one member */
#define STAYS_DOWN_ONE   3
#define SLOW_DISK_US     100000
/* A failover may need a second election, and a restarted primary serves after 2 s. */
#define FAILOVER_US 6000000

static enum restart_data
any_data(void)
{
	return (enum restart_data)scheduler_random(DATA_KIND_COUNT);
}

/* Half of the cuts in a set with an address are those of a cable, which part it from its clients
 * too. */
static unsigned
maybe_clients(const struct shard *s)
{
	return s->setup.address && scheduler_random(2) == 0 ? BIT(CLIENT_HOST) : 0;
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
	unsigned others = EVERYBODY | maybe_clients(s);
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
		shard_cut(BIT(member), others);
		shard_cut(others, BIT(member));
		break;
	case 5:
		shard_cut(BIT(member), others);
		break;
	case 6:
		shard_reject(BIT(member), EVERYBODY, NET_BOTH);
		break;
	default:
		shard_cut(others, BIT(member));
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
	other |= maybe_clients(s);
	uint64_t ways = 1 + scheduler_random(3);
	enum net_traffic traffic = (enum net_traffic)scheduler_random(NET_BOTH + 1);
	if (traffic != NET_NOTHING && scheduler_random(FIREWALL_ONE) == 0) {
		shard_reject(BIT(member), other, traffic);
		return;
	}
	for (unsigned way = 1; way <= 2; way++) {
		unsigned from = way == 1 ? BIT(member) : other, to = way == 1 ? other : BIT(member);
		if ((ways & way) != 0 && traffic == NET_NOTHING)
			shard_cut(from, to);
		else if ((ways & way) != 0)
			shard_hold(from, to, traffic);
	}
}

static void
command(struct shard *s, unsigned member)
{
	if (s->setup.address) { /* a set has no BUMPEPOCH */
		shard_tell(s, member,
			   scheduler_random(2) == 0 ? "CLUSTER FAILOVER"
						    : "CLUSTER FAILOVER FORCE");
		return;
	}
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
	volume_faults(&s->hosts[member])->slow_us = 0;
	for (unsigned other = 0; other <= CLIENT_HOST; other++) {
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
crash(struct shard *s, unsigned victim)
{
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

static void
lose_power(struct shard *s, unsigned spared)
{
	shard_lose_power(s, scheduler_random(2) == 0 ? EVERYBODY : EVERYBODY & ~BIT(spared));
	for (unsigned i = 0; i < s->members; i++)
		if (scheduler_random(4) != 0)
			shard_restart(s, i, any_data());
}

static void
disturb_disk(struct shard *s, unsigned member)
{
	if (s->setup.files != FILES_RDB && scheduler_random(2) == 0) {
		shard_tell(s, member, "BGREWRITEAOF");
		return;
	}
	env_say("---- the disk of n%u is slow", member);
	volume_faults(&s->hosts[member])->slow_us = scheduler_random(SLOW_DISK_US);
}

/* victim: the only member that crashes, or NOBODY. */
static void
storm_step(struct shard *s, unsigned victim)
{
	unsigned member = (unsigned)scheduler_random(s->members);
	uint64_t drawn = scheduler_random(24);
	if (drawn < 6)
		disturb_network(s, member);
	else if (drawn < 12)
		command(s, member);
	else if (drawn < 15)
		end_some_faults(s, member);
	else if (drawn == 15 && victim == NOBODY)
		lose_power(s, member);
	else if (drawn < 20)
		crash(s, victim == NOBODY ? member : victim);
	else if (drawn == 20)
		freeze(s, member);
	else if (drawn == 21)
		stop_one_lcore(s, member);
	else
		disturb_disk(s, member);
}

void
faults_storm(struct episode *e)
{
	struct shard *s = e->shard;
	unsigned victim = scheduler_random(ONE_VICTIM_ONE) == 0
				  ? (unsigned)scheduler_random(s->members)
				  : NOBODY;
	e->may_stop = true;
	for (uint64_t left = STORM_STEPS_MIN + scheduler_random(STORM_STEPS_SPAN);
	     left > 0 && !violated(); left--) {
		storm_step(s, victim);
		await_next_step(s);
	}
	if (s->setup.mode && s->members == 3 && !s->setup.needs_both &&
	    scheduler_random(STAYS_DOWN_ONE) == 0) {
		unsigned third = victim != NOBODY ? victim : (unsigned)scheduler_random(3);
		shard_kill(s, third);
		shard_heal(s);
		recovery_await_two(e, third);
	}
}
