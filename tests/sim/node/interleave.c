/* tests/sim/node/interleave.c - keyspace_watch.interleave of every data lcore. */
#include "tests/sim/node/interleave.h"

#include "app/db/cmd/command.h"
#include "app/node/cluster/cluster_node_state.h"
#include "tests/sim/node/arena.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/scheduler.h"

#define SWITCH_US 40 /* at most; a few turns of another lcore */
#define LOOK_US   20

static struct host *running[NET_HOSTS_MAX];

static struct host *
host_of(const struct server *server)
{
	return (struct host *)(void *)((char *)server->group - offsetof(struct host, node.group));
}

static bool
is_due(const struct lcore_stall *stall, const struct server *server, enum lock_moment moment)
{
	return stall->state == STALL_ARMED && stall->moment == moment &&
	       (stall->slot == ANY_SLOT || keyspace_holds(server->keys, stall->slot));
}

static void
at_switch_point(void *owner, enum lock_moment moment)
{
	const struct server *server = owner;
	struct host *host = host_of(server);
	struct lcore_stall *stall = &host->stalls[server->number];
	if (scheduler_self() != host->tasks[server->number + 1])
		return;
	if (is_due(stall, server, moment))
		stall->state = STALL_REACHED;
	else if (host->switch_one == 0 || scheduler_random(host->switch_one) != 0)
		return;
	host->switched++;
	if (moment == BETWEEN_PREFETCHES)
		arena_begin_stale_reads();
	if (stall->state != STALL_REACHED)
		scheduler_sleep(1 + scheduler_random(SWITCH_US));
	while (stall->state == STALL_REACHED)
		scheduler_wait(NEVER);
	if (moment == BETWEEN_PREFETCHES)
		arena_end_stale_reads();
	host->switched--;
}

static void
after_effect(void)
{
	for (unsigned i = 0; i < NET_HOSTS_MAX; i++) {
		struct host *host = running[i];
		if (host == NULL || host->tasks[0] != scheduler_self() ||
		    host->control_stop.effects == 0 || --host->control_stop.effects > 0)
			continue;
		env_say("---- the control lcore stops for %lu us", host->control_stop.us);
		host->switched++;
		scheduler_sleep(host->control_stop.us);
		host->switched--;
	}
}

/* The node calls the first function after each effect that it runs, and the second after each that
 * has waited for the disk. */
/* NOLINTBEGIN(*-reserved-identifier,cert-dcl*,readability-identifier-naming): the linker's names */
typeof(timeline_on_effect) __real_timeline_on_effect, __wrap_timeline_on_effect;
typeof(deferred_effects_free) __real_deferred_effects_free, __wrap_deferred_effects_free;

void
__wrap_timeline_on_effect(struct timeline *t, const struct cluster *c, const struct effect *e,
			  uint64_t now_us)
{
	__real_timeline_on_effect(t, c, e, now_us);
	after_effect();
}

void
__wrap_deferred_effects_free(struct deferred *deferred, struct deferred_effect *item)
{
	__real_deferred_effects_free(deferred, item);
	after_effect();
}
/* NOLINTEND(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */

void
interleave_begin(struct host *host)
{
	running[host->id] = host;
	host->switch_one = host->shape.switch_one;
	for (unsigned i = 0; i < host->shape.data_lcores; i++)
		host->node.data[i]->server->watch.interleave = at_switch_point;
}

/* An lcore that waits for another may have received frames that only its stack refers to. */
static bool
is_inside_work(const struct host *host)
{
	bool inside = host->switched > 0;
	for (unsigned i = 0; i < host->shape.data_lcores; i++)
		inside |= keyspace_locks_held(host->node.data[i]->server->keys) > 0 ||
			  env_waits_for_lcore(host->tasks[i + 1]);
	return inside;
}

void
interleave_end(struct host *host)
{
	running[host->id] = NULL;
	if (host->control_stop.us != 0)
		scheduler_wake(host->tasks[0], scheduler_now_us());
	host->control_stop = (struct control_stop){0};
	host->switch_one = 0;
	for (unsigned lcore = 1; lcore <= host->shape.data_lcores; lcore++)
		stall_release(host, lcore);
	while (is_inside_work(host)) {
		host_freeze(host, false);
		scheduler_sleep(1);
	}
}

void
stall_arm(struct host *host, unsigned lcore, enum lock_moment moment, uint32_t slot)
{
	host->stalls[lcore - 1] = (struct lcore_stall){STALL_ARMED, moment, slot};
}

bool
stall_await(const struct host *host, unsigned lcore, uint64_t patience_us)
{
	const struct lcore_stall *stall = &host->stalls[lcore - 1];
	uint64_t until_us = scheduler_now_us() + patience_us;
	while (stall->state != STALL_REACHED && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	return stall->state == STALL_REACHED;
}

void
stall_release(struct host *host, unsigned lcore)
{
	struct lcore_stall *stall = &host->stalls[lcore - 1];
	if (stall->state == STALL_REACHED)
		scheduler_wake(host->tasks[lcore], scheduler_now_us());
	stall->state = STALL_NONE;
}
