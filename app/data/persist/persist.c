/* app/data/persist/persist.c - runs snapshots, files and the shutdown from a data lcore's loop. */
#include "app/data/persist/persist.h"

#include "app/data/persist/aof/aof_load.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

bool
persist_open(struct persist *node)
{
	node->pieces.fd = -1;
	if (!rdb_file_open(node))
		return false;
	node->pieces.disk = disk_create(&node->idles[0], true);
	return node->pieces.disk != NULL && aof_open(node);
}

void
persist_close(struct persist *node)
{
	aof_close(node);
	aof_load_free(node->load.aof);
	rdb_file_close(&node->file);
	recall_file_close(node);
	kept_file_close(&node->kept);
	file_pieces_close(&node->pieces);
}

static bool
pieces_turn(struct persist_lcore *first)
{
	bool busy = replaced_files_turn(first->node);
	return file_pieces_turn(&first->node->pieces) || busy;
}

static bool
pieces_have_work(const struct persist_lcore *first)
{
	return disk_waiting(first->node->pieces.disk);
}

/* clang-format off */
static const struct { JOB_COLUMNS(struct persist_lcore); } jobs[] = {
	{.turn = pieces_turn, .has_work = pieces_have_work},
	{.watch = rdb_file_watch, .turn = rdb_file_turn, .next_at = rdb_file_next_at,
	 .has_work = rdb_file_has_work,
	 .barrier = {STEP_SNAPSHOT, rdb_file_wants_barrier, rdb_file_begin}},
	{.watch = arrived_slots_watch},
	{.watch = outdated_aof_watch},
	{.watch = aof_watch, .next_at = aof_next_at, .has_work = aof_has_work,
	 .barrier = {STEP_SNAPSHOT, aof_wants_barrier, nullptr}}, /* aof_act() ends every barrier */
	{.turn = kept_file_turn, .next_at = kept_file_next_at, .has_work = kept_file_has_work,
	 .barrier = {STEP_KEEP, kept_file_wants_barrier, kept_file_act}},
	{.turn = rdb_load_turn, .next_at = rdb_load_next_at,
	 .barrier = {STEP_LOAD, rdb_load_wants_barrier, rdb_load_act}},
	{.on_each_lcore = true, .turn = shutdown_turn, .next_at = shutdown_next_at,
	 .barrier = {STEP_SIGNAL, shutdown_wants_barrier, shutdown_act}},
};
/* clang-format on */

bool
persist_turn(struct persist_lcore *l, uint64_t now_us)
{
	l->now_us = now_us;
	EACH_JOB(jobs, l, begin, job->begin(l));
	if (now_us >= l->watch_at_us) {
		l->watch_at_us = now_us + JOB_WATCH_US;
		EACH_JOB(jobs, l, watch, job->watch(l));
	}
	if (l->self == 1 && group_has(l->node->group, STOP_MUST_EXIT))
		shutdown_end_snapshots(l->node);
	bool busy = l->share != NULL && snapshot_turn(l);
	busy |= aof_turn(l);
	EACH_JOB(jobs, l, turn, busy |= job->turn(l));
	snapshot_return_parts(l);
	return busy;
}

uint64_t
persist_next_at(const struct persist_lcore *l)
{
	if (!snapshot_waits(l) || l->used != NULL)
		return l->now_us;
	/* Nothing wakes an lcore when the snapshot becomes unwanted, so it polls. */
	uint64_t at = l->share != NULL ? l->watch_at_us : UINT64_MAX;
	if (l->share != NULL && key_delay_waits(&l->snapshot_delay, l->now_us))
		at = sooner(at, l->snapshot_delay.until_us);
	if (l->batch.until_us != 0)
		at = sooner(at, l->batch.crowded_until_us);
	EACH_JOB(jobs, l, next_at, at = sooner(at, job->next_at(l)));
	return at;
}

bool
persist_has_work(const struct persist_lcore *l)
{
	EACH_JOB(jobs, l, has_work, if (job->has_work(l)) return true);
	return !snapshot_waits(l);
}

ALWAYS_INLINE bool
persist_wants_barrier(const struct persist_lcore *l)
{
	bool loads = l->node->load.under_way;
	bool wants = false;
	EACH_JOB(jobs, l, barrier.wants,
		 wants = wants || ((loads ? job->barrier.step <= STEP_LOAD
					  : job->barrier.step != STEP_LOAD) &&
				   job->barrier.wants(l)));
	return wants;
}

void
persist_act(struct persist_lcore *l, enum barrier_step step)
{
	JOBS_ACT(jobs, l, step);
}

bool
persist_mail(struct persist_lcore *l, const struct mail *mail)
{
	struct remote_part *part = (struct remote_part *)(uintptr_t)mail->a;
	switch (mail->kind) {
	case MAIL_SNAPSHOT:
		if (part != NULL)
			snapshot_part(l, part);
		else
			snapshot_share_end(l, mail->b != 0);
		return true;
	case MAIL_PART_DONE:
		snapshot_part_done(l, part);
		return true;
	case MAIL_SIGNAL:
		shutdown_ask_later(l, (unsigned)mail->a);
		return true;
	default:
		return false;
	}
}
