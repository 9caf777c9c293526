/* tests/sim/node/chaos/copies.c - compares each node with its state after the turn before. */
#include "tests/sim/node/chaos/copies.h"

#include <string.h>

#include "app/data/migration/migration.h"
#include "app/data/persist/persist.h"
#include "app/db/cmd/command.h"
#include "app/db/store/slot_table.h"
#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/members.h"

struct node_facts facts[WORLD_HOSTS_MAX];

static struct copies copies[SLOTS][WRITES_MAX];
static unsigned complete;
static unsigned recorded; /* slots of which a node had a migration's record when the round began */
static struct seen {
	bool has_role;
	uint64_t offset, keys;
	size_t lengths[SLOTS];
	const char *states[SLOTS];
} seen[WORLD_HOSTS_MAX];
static uint64_t round_began_ms; /* Unix time */

void
copies_begin(void)
{
	memset(copies, 0, sizeof(copies));
	for (unsigned i = 0; i < SLOTS * WRITES_MAX; i++)
		copies[i / WRITES_MAX][i % WRITES_MAX].earlier_owner = NOBODY;
	memset(seen, 0, sizeof(seen));
	for (unsigned node = 0; node < WORLD_HOSTS_MAX; node++)
		facts[node] = (struct node_facts){.primary = node, .synced_with = NOBODY};
}

static const struct moving_task *
task_of(unsigned node, unsigned slot)
{
	return moving_task_of(&run.hosts[node].node.repl->moving, slots[slot].number);
}

void
copies_begin_round(void)
{
	round_began_ms = env_unix_us() / 1000;
	recorded = 0;
	FOR_EACH (node, copies_running())
		for (unsigned slot = 0; slot < SLOTS; slot++)
			recorded |= task_of(node, slot) != NULL ? BIT(slot) : 0;
	complete = copies_primaries();
	FOR_EACH (node, run.nodes) {
		facts[node].replaced = NOBODY;
		facts[node].siblings = copies_shard(node);
		facts[node].has_begun_as_primary = facts[node].primary == node;
		facts[node].members =
			members_among(run.hosts, copies_shard(node) & copies_running());
		complete |= facts[node].is_linked ? BIT(node) : 0;
	}
	for (unsigned slot = 0; slot < SLOTS; slot++)
		for (unsigned i = 0; i < slots[slot].write_count; i++) {
			copies[slot][i].ended = copies[slot][i].discarded = 0;
			copies[slot][i].owner = copies_owner(slot);
			copies[slot][i].earlier_owner = NOBODY;
		}
}

/* A restarted source has taken the slot back from a target that had not served it. */
static void
recall_source(struct copies *c, unsigned node, unsigned slot)
{
	const struct move *m = &moves[slot];
	if (c->owner == node && HAS(c->holders & m->targets, node) && m->kind != MOVE_CLASSIC &&
	    !plan_has(SYNC_REPLICATION) && facts[node].served_us[slot] < c->got_us[node] &&
	    !HAS(facts[node].owned, slot) && HAS(c->ended, m->source) &&
	    HAS(facts[m->source].owned, slot))
		c->owner = m->source;
}

/* Returns the nodes that have replaced this one, and their replicas. */
static unsigned
heirs_of(unsigned node)
{
	unsigned set = 0;
	FOR_EACH (heir, facts[node].siblings & copies_primaries())
		set |= facts[heir].replaced == node ? copies_shard(heir) : 0;
	return set;
}

static void
note_discard(struct copies *c, unsigned node)
{
	bool is_outsider =
		c->owner != NOBODY && !HAS(facts[c->owner].siblings | copies_shard(c->owner), node);
	c->discarded_us[node] = scheduler_now_us();
	c->passed_on = is_outsider ? c->passed_on | BIT(node) : c->passed_on & ~BIT(node);
}

/* The node's keys are from an old file, which says that an earlier move has given them away. They
 * are not those that MIGRATE has brought back since. */
static bool
has_exported_keys(unsigned node, unsigned slot)
{
	const struct moving_task *task = task_of(node, slot);
	const struct node_facts *primary = &facts[facts[node].primary];
	return task != NULL && !task->imports && task->decided && !task->is_recent &&
	       !HAS(recorded | primary->owned | primary->open, slot) &&
	       moves[slot].kind == MOVE_CLASSIC && HAS(moves[slot].targets, node) &&
	       seen[node].lengths[slot] == 0;
}

static bool
file_is_older(const struct rdb_load *load, uint64_t at_us)
{
	return !load->from_aof &&
	       load->written_ms <= (env_unix_us() - (scheduler_now_us() - at_us)) / 1000;
}

static void
follow_log(unsigned node, unsigned slot, bool is_new_owner)
{
	struct span log = host_string(&run.hosts[node], slots[slot].log);
	bool has[WRITES_MAX], serves = HAS(facts[node].owned | facts[node].open, slot);
	if (log.len == seen[node].lengths[slot] && !is_new_owner)
		return;
	if (has_exported_keys(node, slot))
		return;
	if (log.len < seen[node].lengths[slot]) {
		env_say("---- n%u discards writes of slot %u", node, slots[slot].number);
		run_note(EVENT_DISCARD, node, slot);
	}
	seen[node].lengths[slot] = log.len;
	clients_parse(slot, log, has);
	bool is_from_old_file = seen[node].keys == 0 && facts[node].synced_with == NOBODY &&
				host_is_replica(&run.hosts[node]);
	const struct rdb_load *load = &run.hosts[node].node.persist->load;
	bool predates_import = is_from_old_file && HAS(moves[slot].targets, node) &&
			       !load->from_aof && load->written_ms < round_began_ms;
	bool is_elsewhere = !HAS(facts[node].siblings, copies_owner(slot));
	for (unsigned i = 0; i < slots[slot].write_count; i++) {
		struct copies *c = &copies[slot][i];
		if (has[i] && serves && (is_new_owner || !HAS(c->holders | c->ended, node))) {
			if (c->owner != node) {
				c->earlier_owner = (c->holders | c->ended) != 0 ? c->owner : NOBODY;
				c->owner_us = scheduler_now_us();
			}
			c->owner = node;
		}
		bool is_reshard = moves[slot].kind == MOVE_CLASSIC;
		bool has_left = c->got_us[node] != 0 &&
				(is_reshard || (is_elsewhere && !HAS(c->discarded, node)));
		/* The key has come back, so the replicas were right to delete it when it left. */
		if (has[i] && is_reshard && HAS(c->discarded, node) && facts[node].has_served &&
		    HAS(facts[node].open & ~facts[node].owned, slot))
			c->discarded &= ~(copies_shard(node) | heirs_of(node));
		if (has[i] && is_from_old_file && has_left && !HAS(c->holders | c->ended, node))
			c->outdated |= BIT(node);
		bool predates_return = is_from_old_file && HAS(c->passed_on, node) &&
				       file_is_older(load, c->discarded_us[node]);
		if (has[i] && (predates_import || predates_return) && !HAS(c->holders, node))
			c->outdated |= BIT(node);
		if (has[i] && !HAS(c->holders | c->ended, node)) {
			c->got_us[node] = scheduler_now_us();
			c->reloaded &= ~BIT(node);
		}
		if (has[i]) {
			c->holders |= BIT(node);
			c->ended &= ~BIT(node);
			c->discarded &= ~BIT(node);
		} else {
			recall_source(c, node, slot);
			if (HAS(c->holders, node))
				note_discard(c, node);
			c->discarded |= c->holders & ~c->outdated & BIT(node);
			c->holders &= ~BIT(node);
		}
		if (serves || !has[i])
			c->outdated &= ~BIT(node);
	}
}

static void
follow_role(const struct host *host)
{
	struct node_facts *f = &facts[host->id];
	unsigned primary = host_is_replica(host) ? host_primary(host) : host->id;
	if (primary == host->id && f->primary != host->id) {
		enum failover_cause cause = host->node.cluster->cluster->election.cause;
		f->replaced = f->primary;
		f->won_by_timeout =
			cause == FAILOVER_NODE_TIMEOUT && !HAS(run.taken_over, host->id);
		f->won_unlike_stock =
			cause == FAILOVER_CRASH_NOTICE || cause == FAILOVER_CONFIRMED_SILENCE ||
			(cause == FAILOVER_RESTART_HANDOVER && !HAS(plan.stock, host->id));
	}
	if (HAS(run.taken_over, host->id) && f->primary == host->id && primary == f->replaced &&
	    facts[primary].replaced != host->id)
		run.outbidders |= BIT(primary);
	if (primary < WORLD_HOSTS_MAX)
		f->primary = primary;
	if (f->is_linked && !host_in_sync(host))
		f->link.down_us = scheduler_now_us();
	if (!f->is_linked && host_in_sync(host)) {
		f->earlier_link = f->link;
		f->link = (struct replica_link_facts){f->primary, scheduler_now_us(), 0,
						      run.hosts[f->primary].booted_us};
	}
	f->is_linked = host_in_sync(host);
	if (f->is_linked)
		f->synced_with = f->primary;
	f->has_led = !f->is_linked && (f->has_led || primary == host->id);
}

static enum slot_state
state_of(const struct host *host, unsigned number)
{
	return slot_word_state(slot_table_get(host->node.group.slots, (uint16_t)number));
}

/* A primary that was frozen may show a slot only after its successor has got it. It is still the
 * earlier owner. */
static uint64_t
time_of_gain(unsigned node, unsigned slot)
{
	FOR_EACH (heir, facts[node].replaced == NOBODY ? run.nodes : 0)
		if (facts[heir].replaced == node && HAS(facts[heir].owned, slot))
			return facts[heir].owned_us[slot] - 1;
	return scheduler_now_us();
}

void
copies_note_epoch(unsigned node)
{
	struct peer self;
	if (HAS(copies_running(), node) &&
	    peers_get(&run.hosts[node].node.migration->peers, 0, &self))
		facts[node].epoch = self.config_epoch;
}

/* Returns the slots that the node has gained. */
static unsigned
follow_slots(const struct host *host)
{
	struct node_facts *f = &facts[host->id];
	unsigned before = f->owned;
	f->owned = f->open = 0;
	for (unsigned slot = 0; slot < SLOTS && f->primary == host->id; slot++) {
		enum slot_state state = state_of(host, slots[slot].number);
		f->owned |= state == SLOT_LOCAL || state == SLOT_MIGRATING ? BIT(slot) : 0;
		f->open |= state == SLOT_IMPORTING || state == SLOT_MIGRATING ? BIT(slot) : 0;
	}
	f->has_slots = f->owned != 0;
	for (unsigned shard = 0; shard < plan.shards; shard++) /* these slots never move */
		f->has_slots |= state_of(host, SLOT_COUNT * shard / plan.shards) == SLOT_LOCAL;
	FOR_EACH (slot, f->owned & ~before) {
		env_say("---- %s owns slot %u", host->name, slots[slot].number);
		f->owned_us[slot] = time_of_gain(host->id, slot);
		copies_note_epoch(host->id);
		run_note(EVENT_OWNER, host->id, slot);
	}
	return f->owned & ~before;
}

static unsigned
slots_in(struct slot_ranges ranges)
{
	unsigned set = 0;
	RANGES_FOREACH (number, ranges)
		for (unsigned slot = 0; slot < SLOTS; slot++)
			set |= slots[slot].number == number ? BIT(slot) : 0;
	return set;
}

static void
follow_jobs(const struct host *host)
{
	const char *states[SLOTS] = {NULL};
	const struct job *job;
	TAILQ_FOREACH (job, &host->node.migration->jobs.list, link)
		FOR_EACH (slot, job->outcome == JOB_RUNNING ? slots_in(job->ranges) : 0)
			states[slot] = job->state;
	facts[host->id].moving = 0;
	for (unsigned slot = 0; slot < SLOTS; slot++) {
		const char *state = states[slot], *before = seen[host->id].states[slot];
		seen[host->id].states[slot] = state;
		facts[host->id].moving |= state != NULL ? BIT(slot) : 0;
		if (state == NULL || state == before || host_is_replica(host))
			continue;
		bool grants =
			strcmp(state, "failover-granted") == 0 || strcmp(state, "stream-eof") == 0;
		env_say("---- slot %u: %s", slots[slot].number, state);
		run_note(grants ? EVENT_GRANT : EVENT_MOVE, host->id, slot);
	}
}

/* A target owns a slot from the save of its claim, even if it ends before it shows that. */
static void
recall_claim(unsigned node, unsigned slot)
{
	const struct move *m = &moves[slot];
	if (m->kind == MOVE_CLASSIC || (m->target != node && m->target != facts[node].replaced))
		return;
	for (struct copies *c = copies[slot]; c < copies[slot] + slots[slot].write_count; c++)
		if (HAS(m->sources, c->owner) && HAS(c->ended, node) &&
		    c->got_us[node] > c->got_us[c->owner] &&
		    (!plan_has(SYNC_REPLICATION) ||
		     count_of((c->holders | c->ended) & copies_members(node)) >= 2))
			c->owner = node;
}

void
copies_follow(struct host *host)
{
	struct seen *s = &seen[host->id];
	uint64_t keys = keyspace_count(host->node.data[0]->server->keys);
	unsigned gained = 0;
	/* A node that has just started takes a moment to assume the role in its nodes.conf. */
	if (scheduler_now_us() > host->booted_us + 10 * MS) {
		follow_role(host);
		gained = follow_slots(host);
		FOR_EACH (slot, s->has_role && facts[host->id].replaced == NOBODY ? 0 : gained)
			recall_claim(host->id, slot);
		s->has_role = true;
	}
	follow_jobs(host);
	if (host->node.persist->load.under_way)
		facts[host->id].loading_us = scheduler_now_us();
	if (host->node.persist->load.under_way && gained == 0) /* the files may yet be refused */
		return;
	FOR_EACH (slot, s->offset != host_offset(host) || s->keys != keys ? BIT(SLOTS) - 1 : gained)
		follow_log(host->id, slot, HAS(gained, slot));
	s->offset = host_offset(host);
	s->keys = keys;
}

void
copies_note_end(unsigned node)
{
	for (unsigned slot = 0; slot < SLOTS; slot++)
		for (struct copies *c = copies[slot]; c < copies[slot] + slots[slot].write_count;
		     c++) {
			if (facts[node].has_served && c->got_us[node] < run.hosts[node].booted_us)
				c->reloaded |= c->holders & BIT(node);
			if (HAS(c->holders, node))
				c->ended_us[node] = scheduler_now_us();
			c->ended |= c->holders & BIT(node);
			c->holders &= ~BIT(node);
		}
	seen[node] = (struct seen){0};
	facts[node].synced_with = NOBODY;
	facts[node].link = facts[node].earlier_link = (struct replica_link_facts){0};
	facts[node].is_linked = facts[node].has_served = false;
	facts[node].moving = 0;
}

void
copies_refresh(unsigned slot)
{
	FOR_EACH (node, copies_running())
		follow_log(node, slot, false);
}

const struct copies *
copies_of(unsigned slot, unsigned write)
{
	copies_refresh(slot);
	return &copies[slot][write];
}

unsigned
copies_owner(unsigned slot)
{
	unsigned owner = NOBODY;
	FOR_EACH (node, run.nodes)
		if (HAS(facts[node].owned, slot) &&
		    (owner == NOBODY || facts[node].owned_us[slot] > facts[owner].owned_us[slot]))
			owner = node;
	return owner;
}

unsigned
copies_shard(unsigned node)
{
	unsigned set = 0;
	FOR_EACH (other, run.nodes)
		set |= facts[other].primary == facts[node].primary ? BIT(other) : 0;
	return set;
}

unsigned
copies_primaries(void)
{
	unsigned set = 0;
	FOR_EACH (node, run.nodes)
		set |= facts[node].primary == node ? BIT(node) : 0;
	return set;
}

unsigned
copies_voters(void)
{
	unsigned set = 0;
	FOR_EACH (node, copies_primaries())
		set |= facts[node].has_slots ? BIT(node) : 0;
	FOR_EACH (node, set) /* a replaced primary may not know that yet */
		if (facts[node].replaced != NOBODY && facts[facts[node].replaced].replaced != node)
			set &= ~BIT(facts[node].replaced);
	return set;
}

unsigned
copies_complete(void)
{
	return complete;
}

unsigned
copies_running(void)
{
	unsigned set = 0;
	FOR_EACH (node, run.nodes & ~run.strangers)
		set |= run.hosts[node].alive && !scheduler_ended(run.hosts[node].tasks[0])
			       ? BIT(node)
			       : 0;
	return set;
}

/* The nodes of an emptied shard join another one as spares, which a census does not ask. */
unsigned
copies_members(unsigned node)
{
	unsigned shard = copies_shard(node), siblings = facts[node].siblings;
	FOR_EACH (sibling, HAS(siblings, facts[node].primary) ? siblings : 0)
		if (HAS(siblings, facts[sibling].primary)) /* it may follow a winner already */
			shard |= BIT(sibling);
	if (count_of(siblings) > 3) /* a spare may have replaced a founder in an earlier round */
		return shard & facts[node].members;
	unsigned founders = (BIT(plan.members) - 1) << (node - node % plan.members);
	return count_of(shard) > 3 ? shard & founders : shard;
}
