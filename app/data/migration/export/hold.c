/* app/data/migration/export/hold.c - holds the moving slots from the pause until their keys are
 * deleted.
 *
 * Our replicas know the export for that time (app/data/repl/moving_slots.h). One that is promoted
 * meanwhile goes on with the pause (export_adopt()), because the target may still claim the slots.
 * Then it deletes the keys of those that have gone.
 */
#include "app/data/migration/checks.h"
#include "app/data/migration/export/run.h"
#include "app/db/exec/feed.h"
#include "app/db/store/keyspace_hide.h"
#include "proto/base/assert.h"

/* After a failover the table may still name our old primary. */
static enum export_owner
owner_of(const struct export_run *r, uint32_t index)
{
	if (index == 0)
		return OWNER_HERE;
	if (index == PEER_NONE)
		return OWNER_UNCLEAR;
	if (partner_has(&r->partner, index))
		return OWNER_TARGET;
	if (partner_is_ours(&r->partner, index))
		return OWNER_UNCLEAR;
	return r->has_arrived ? OWNER_TARGET : OWNER_OTHER; /* they may have moved on */
}

enum export_owner
hold_find_owner(const struct export_run *r)
{
	uint32_t last = 0;
	unsigned seen = 0;
	RANGES_FOREACH (slot, r->job->ranges) {
		uint32_t index = slot_owner(r->lcore->node->slots, slot);
		if (seen == 0 || index != last)
			seen |= 1u << owner_of(r, index);
		last = index;
	}
	if (seen == 1u << OWNER_HERE)
		return OWNER_HERE;
	if (seen & (1u << OWNER_HERE | 1u << OWNER_UNCLEAR))
		return OWNER_UNCLEAR;
	return seen == 1u << OWNER_TARGET ? OWNER_TARGET : OWNER_OTHER;
}

/* A promoted replica has the task already. */
static bool
announce(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	struct moving_slots *moving = &l->repl->node->moving;
	struct moving_task *task = moving_find(moving, job_name(r->job));
	bool is_new = r->snapshot_us != 0;
	if (task == NULL && (task = moving_add(moving, job_name(r->job), false)) == NULL)
		return false;
	task->source = r->job->source;
	if (!node_id_is_nobody(&r->job->target))
		task->target = r->job->target;
	task->decided = true;
	task->commits = r->facts.commits;
	task->other_shard = r->partner.shard;
	task->runner = r;
	RANGES_FOREACH (slot, r->job->ranges)
		moving_mark(moving, slot, task);
	if (is_new)
		stream_cluster_feed_task(l->repl, task, NULL);
	return true;
}

static bool
has_lost_a_write(const struct server_group *group)
{
	for (unsigned i = 0; i < group->count; i++)
		if (server_feed(group->servers[i])->failed)
			return true;
	return false;
}

void
hold_announce(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	r->announced = announce(l);
	if (!r->announced || has_lost_a_write(l->repl->node->group))
		r->facts.fault = END_NO_MEMORY;
	r->pause_offset = stream_end(&l->repl->node->stream);
}

void
hold_begin(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	struct repl *repl = l->repl->node;
	ASSERT(r->paused_us == 0 && (r->state == EXPORT_PAUSED || r->state == EXPORT_GRANTED));
	r->paused_us = server_now_us(l->repl->server);
	r->pause_until_us = r->paused_us + r->pause_ms * 1000;
	/* If our predecessor has saved the claim, the target serves already. */
	bool reads = repl->sync_repl.on || (r->facts.commits && r->state == EXPORT_GRANTED);
	r->held = (struct held_slots){r->slots, .reads = reads, .all_writes = true};
	held_slots_add(repl->group, &r->held);
	repl_flush_all(repl);
	r->pause_offset = stream_end(&repl->stream);
	if (!r->facts.commits || r->state == EXPORT_GRANTED)
		hold_announce(l);
	else if (has_lost_a_write(repl->group))
		r->facts.fault = END_NO_MEMORY;
}

bool
hold_is_outdated(const struct export_run *r)
{
	return r->state == EXPORT_GRANTED && r->held.all_writes != (r->left_us == 0);
}

void
hold_follow_owner(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	r->held.all_writes = r->left_us == 0;
	RANGES_FOREACH (slot, r->job->ranges)
		keyspace_hide_slot(server_keys(l->repl->server), (uint16_t)slot, r->left_us != 0);
}

/* A replica's keys are its primary's business. */
static bool
has_gone(const struct migration_lcore *l, unsigned slot)
{
	uint32_t word = slot_table_get(l->node->slots, (uint16_t)slot);
	return !node_follows(l->repl->node->group) && slot_word_state(word) == SLOT_REMOTE &&
	       owner_of(run_of(l), slot_word_node(word)) >= OWNER_TARGET;
}

/* The slots that have gone stay held, so that nobody sees their old keys if one comes back. */
void
hold_narrow(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	struct server *server = l->repl->server;
	/* The slots stay paused until the outcome of the grant is known. */
	ASSERT(r->state >= EXPORT_CLEANING);
	r->trimmed = true;
	if (r->paused_us == 0)
		return;
	RANGES_FOREACH (slot, r->job->ranges) {
		if (!has_gone(l, slot))
			continue;
		slot_bitmap_set(&r->trim.slots, slot, true);
		keyspace_hide_slot(server_keys(server), (uint16_t)slot, true);
	}
	r->trimmed = false;
	held_slots_remove(server_group(server), &r->held);
	r->held = (struct held_slots){r->trim.slots, .reads = true};
	held_slots_add(server_group(server), &r->held);
}

/* A node that has become a replica keeps the task, for its new primary to end. */
void
hold_end(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	struct repl *repl = l->repl->node;
	struct moving_task *task = moving_find(&repl->moving, job_name(r->job));
	if (r->paused_us == 0)
		return;
	held_slots_remove(repl->group, &r->held);
	RANGES_FOREACH (slot, r->job->ranges) /* that shows the slots again */
		moving_mark(&repl->moving, slot, moving_task_of(&repl->moving, slot));
	if (task == NULL || task->runner != r)
		return;
	task->runner = NULL;
	if (node_follows(repl->group))
		return;
	stream_cluster_feed_task(l->repl, task, r->end == END_MOVED ? "completed" : "failed");
	moving_remove(&repl->moving, task, false);
}
