/* cluster/election/failback.h - cluster-failback: a replica in a better place than its primary
 * takes over by an ordinary manual failover (RULES.md "Failback").
 *
 *     WAITING --in sync for the delay--> ANNOUNCED --its shard has answered--> RUNNING
 *
 * A place is better if its priority is, or if the priorities are equal and its zone has at least
 * two voting primaries fewer. Each failback lowers the sum of the primaries' priorities, or else
 * the sum of the squares of the zones' counts. So failbacks come to an end.
 *
 * A member of a replica set with replica-priority 0 is elected if no other one has all writes. The
 * others then take over from it even without cluster-failback.
 *
 * One runs at a time. A replica shows BUS_FAILBACK, then hears its shard, and starts only if no
 * other node shows that flag. Of two siblings at least one therefore sees the other.
 *
 * Each attempt doubles the delay, and nodes.conf keeps their number. So a node that keeps crashing
 * soon waits for longer than it lives.
 */
#pragma once
#include <stdint.h>

struct bus_head;
struct cluster;
struct effects;
struct node;

#define FAILBACK_NOTICE_MS 200  /* other shards get this long to see the flag */
#define FAILBACK_ANSWER_MS 2000 /* for our shard to answer, and for us to reach its offset */
/* The delay doubles up to this time. So long without a fault also resets it. */
#define FAILBACK_PROBATION_MS 3600000

constexpr int32_t PRIORITY_NEVER = INT32_MAX; /* in a replica set: replica-priority 0 */
constexpr uint64_t FAILBACK_FROM_NEVER_MS = 1000;

enum failback_state { FAILBACK_WAITING, FAILBACK_ANNOUNCED, FAILBACK_RUNNING };

struct failback {
	enum failback_state state;
	uint64_t attempts;
	/* Since then we have been fit to lead, and our shard has had this epoch and slot count. */
	uint64_t steady_ms, epoch;
	uint32_t slot_count;
	uint64_t announced_ms;
	uint64_t offset; /* that our primary has answered with; UINT64_MAX: none yet */
};

void failback_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
		      struct effects *out);
/* Returns whether the node is about to replace its primary by a failback. */
bool failback_is_announced_by(const struct cluster *c, const struct node *n);
/* Returns whether a failback would disturb a slot migration, a shutdown or a manual failover. */
bool failback_would_disturb(const struct cluster *c);
/* Part of a tick, after zones_count(). */
void failback_run(struct cluster *c, struct effects *out);
