/* tests/sim/node/syncs.c - replicas with less data than they could believe, and full syncs that are
 * interrupted. */
#include "tests/sim/node/syncs.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "proto/base/assert.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/disk.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/excuses.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/shards.h"
#include "tests/sim/node/world.h"

#define LOOK_US        200
#define TAKEOVER_US    20000000
#define SYNC_US        10000000
#define WAIT_MS        2500
#define MB             (1u << 20)
#define LINK_RATE      (3 * MB) /* bytes per second of a slow link */
#define KEY_MAX        32
#define PING_PERIOD_US 1000000 /* repl-ping-replica-period of all hosts */

/* ---- parts of the faults ---- */

/* Finds a key that the host serves; different numbers give different keys. */
static void
name_key(const struct host *host, unsigned number, char key[KEY_MAX])
{
	unsigned tag = 0;
	do
		snprintf(key, KEY_MAX, "b%u{t%u}", number, tag++);
	while (!host_serves(host, key) && tag < 100);
}

static void
put(const struct host *host, unsigned number, uint32_t size, bool wait)
{
	struct caller c = {.conn = NULL};
	struct answer answer = {.kind = ANSWER_NONE};
	char key[KEY_MAX];
	name_key(host, number, key);
	if (caller_call(&c, host->id))
		caller_put(&c, &answer, key, size);
	if (answer.kind != ANSWER_TEXT)
		violate("%s answers '%s' to a SET of %u bytes", host->name, answer.text, size);
	if (wait)
		caller_ask(&c, &answer, "WAIT 1 %u", WAIT_MS);
	if (wait && answer.number != 1)
		violate("%s answers %ld to WAIT after a SET of %u bytes", host->name, answer.number,
			size);
	caller_hang_up(&c);
}

/* Cuts the host off from all other nodes. Clients can still reach it. */
static void
cut_off(const struct world *w, unsigned host, bool cut)
{
	for (unsigned other = 0; other < w->host_count; other++)
		if (other != host) {
			net_cut(host, other, cut);
			net_cut(other, host, cut);
		}
}

/* False: it took too long, which is a violation. */
static bool
await_role(const struct host *host, bool replica, const char *after)
{
	uint64_t until_us = scheduler_now_us() + TAKEOVER_US;
	while (host_is_replica(host) != replica && !violated()) {
		if (scheduler_now_us() > until_us)
			violate("%s is no %s after %s", host->name, replica ? "replica" : "primary",
				after);
		scheduler_sleep(LOOK_US);
	}
	return !violated();
}

/* Checks that the host does not take over during this time. */
static void
watch_replica(const struct host *host, uint64_t us, const char *why)
{
	uint64_t until_us = scheduler_now_us() + us;
	while (scheduler_now_us() < until_us && !violated()) {
		if (!host_is_replica(host))
			violate("%s takes over, though %s", host->name, why);
		scheduler_sleep(LOOK_US);
	}
}

/* Waits for a full sync. False: the host did not need one. */
static bool
await_loading(const struct host *host)
{
	uint64_t until_us = scheduler_now_us() + SYNC_US;
	while (!host_is_loading(host) && !host_in_sync(host) && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	return host_is_loading(host);
}

/* A replica that starts from an old file may take over before it has caught up, as in Redis. This
 * one must start without data. */
static void
lose_file(const struct host *host)
{
	char path[256];
	snprintf(path, sizeof(path), "%s/dump.rdb", host->dir);
	if (unlink(path) == 0)
		excuse(REPLICA_FILE_REMOVED, "%s starts empty", host->name);
}

/* ---- data of another primary, or too old ---- */

void
syncs_other_shard(struct world *w, const struct pair *pair)
{
	struct pair pairs[WORLD_HOSTS_MAX];
	struct answer answer;
	unsigned other = 0;
	shards_list(w, pairs);
	while (pairs[other].primary == pair->primary)
		other++;
	unsigned primary = pairs[other].primary, busy = pairs[other].replica;
	put(&w->hosts[primary], 0, 2 * MB, true);
	/* This replica gets a snapshot first, so that ours has to wait for its own. */
	host_kill(&w->hosts[busy]);
	lose_file(&w->hosts[busy]);
	net_slow(primary, busy, LINK_RATE);
	host_boot(&w->hosts[busy]);
	await_loading(&w->hosts[busy]);
	operator_ask(primary, &answer, "CLUSTER MYID");
	operator_ask(pair->replica, &answer, "CLUSTER REPLICATE %s", answer.text);
	scheduler_sleep(scheduler_random(300000));
	if (scheduler_random(2) == 0) {
		operator_ask(pair->replica, &answer, "CLUSTER FAILOVER");
	} else {
		cut_off(w, primary, true);
		scheduler_sleep(4 * world_timeout_us(w) + scheduler_random(2000000));
	}
	net_heal();
	shards_even(w);
}

void
syncs_see_saw(struct world *w, const struct pair *pair)
{
	cut_off(w, pair->primary, true);
	if (!await_role(&w->hosts[pair->replica], false, "its primary was cut off"))
		return;
	scheduler_sleep(scheduler_random(2000000));
	cut_off(w, pair->replica, true);
	cut_off(w, pair->primary, false);
	net_cut(pair->primary, pair->replica, true);
	net_cut(pair->replica, pair->primary, true);
	if (await_role(&w->hosts[pair->primary], true, "its successor was cut off"))
		watch_replica(&w->hosts[pair->primary], 8 * world_timeout_us(w),
			      "it has nothing of what its successor wrote");
	net_heal();
}

void
syncs_refused(struct world *w, const struct pair *pair)
{
	struct answer answer;
	uint64_t valid_us = 11 * world_timeout_us(w) + PING_PERIOD_US;
	operator_ask(pair->replica, &answer, "CONFIG SET masterauth wrong");
	operator_ask(pair->primary, &answer, "CLIENT KILL TYPE replica");
	scheduler_sleep(valid_us + 2000000);
	cut_off(w, pair->primary, true);
	watch_replica(&w->hosts[pair->replica], 8 * world_timeout_us(w),
		      "its copy is older than cluster-replica-validity-factor allows");
	net_heal();
	operator_ask(pair->replica, &answer, "CONFIG SET masterauth ");
}

/* ---- interrupted syncs ---- */

/* The primary is cut off while it has writes that its replica lacks, and is replaced. It then needs
 * a full sync, and keeps its old data until that. Returns when the sync has begun; false: it needs
 * none. */
static bool
begin_sync(struct world *w, const struct pair *pair)
{
	const struct host *old = &w->hosts[pair->primary];
	put(old, 0, MB, true);
	put(old, 1, MB, true);
	cut_off(w, pair->primary, true);
	if (!await_role(&w->hosts[pair->replica], false, "its primary was cut off"))
		return false;
	net_heal();
	net_slow(pair->replica, pair->primary, LINK_RATE);
	return await_loading(old);
}

void
syncs_broken(struct world *w, const struct pair *pair)
{
	const struct pair now = {pair->replica, pair->primary};
	struct answer answer;
	if (!begin_sync(w, pair)) {
		net_heal(); /* no full sync was needed */
		return;
	}
	/* By then the sync has not begun, is under way, or is over. */
	scheduler_sleep(scheduler_random(1200000));
	env_say("---- the sync ends here, if it has not");
	switch (scheduler_random(5)) {
	case 0: /* now only the old data of the replica remains */
		host_kill_somehow(&w->hosts[now.primary]);
		excuse(REPLICA_FORCED, "n%u has only old data", now.replica);
		operator_fail_over(w, &now, "CLUSTER FAILOVER FORCE");
		host_boot(&w->hosts[now.primary]);
		break;
	case 1:
		operator_ask(now.primary, &answer, "CLIENT KILL TYPE replica");
		break;
	case 2:
		net_cut(now.primary, now.replica, true);
		scheduler_sleep(scheduler_random(2 * world_timeout_us(w)));
		break;
	case 3:
		disk_fill(true);
		scheduler_sleep(scheduler_random(3000000));
		disk_fill(false);
		break;
	default:
		host_kill_somehow(&w->hosts[now.replica]);
		scheduler_sleep(scheduler_random(1000000));
		host_boot(&w->hosts[now.replica]);
	}
	net_heal();
}

/* ---- large values and many writes ---- */

void
syncs_large_values(struct world *w, const struct pair *pair)
{
	const struct host *primary = &w->hosts[pair->primary];
	uint32_t syncs = host_full_syncs(primary);
	uint64_t reign = host_reign(primary);
	put(primary, 0,
	    scheduler_random(4) == 0 ? VALUE_MAX : 1 + (uint32_t)scheduler_random(12 * MB), true);
	if (host_full_syncs(primary) != syncs || host_reign(primary) != reign)
		violate("%s gives a whole sync, or has a new history, after a large value",
			primary->name);
}

void
syncs_under_writes(struct world *w, const struct pair *pair)
{
	const struct host *primary = &w->hosts[pair->primary];
	for (unsigned i = 0; i < 4; i++)
		put(primary, i, MB, true);
	host_kill(&w->hosts[pair->replica]);
	lose_file(&w->hosts[pair->replica]); /* else it needs no full sync */
	uint32_t syncs = host_full_syncs(primary);
	net_slow(pair->primary, pair->replica, 2 * LINK_RATE);
	host_boot(&w->hosts[pair->replica]);
	uint64_t until_us = scheduler_now_us() + SYNC_US;
	while (host_full_syncs(primary) == syncs && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	for (unsigned i = 0; i < 20; i++)
		put(primary, i % 4, MB, false);
	while (!host_in_sync(&w->hosts[pair->replica]) && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	if (host_full_syncs(primary) > syncs + 1)
		violate("%s gives %u whole syncs where one would do", primary->name,
			host_full_syncs(primary) - syncs);
	net_heal();
}
