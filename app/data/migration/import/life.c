/* app/data/migration/import/life.c - how an import begins and ends, whatever its protocol. */
#include <string.h>

#include "app/data/migration/checks.h"
#include "app/data/migration/import/import_state.h"
#include "app/db/store/keyspace_hide.h"
#include "proto/base/assert.h"

#define RETRY_US 1000000 /* as in Redis */

struct import *
import_create(struct migration_lcore *l, struct job *model)
{
	struct allocator *a = l->repl->allocator;
	struct import *im = a->alloc(a, sizeof(*im));
	if (im == NULL)
		return NULL;
	memset(im, 0, sizeof(*im));
	progress_begin(&im->progress, model->protocol, server_now_us(l->repl->server));
	model->direction = JOB_IMPORT;
	model->state = im->progress.step->state;
	model->user = im;
	im->job = jobs_add(&l->node->jobs, model, server_unix_ms(l->repl->server));
	if (im->job == NULL) {
		a->release(a, im, sizeof(*im));
		return NULL;
	}
	for (unsigned i = 0; i < CHANNEL_COUNT; i++)
		im->channels[i].reader =
			(struct reader){.server = l->repl->server, .source = REPLAY_MIGRATION};
	ranges_mark(model->ranges, &im->scope.slots);
	TAILQ_INSERT_TAIL(imports_of(l), im, link);
	l->sides |= SIDE_IMPORT;
	return im;
}

void
import_set_phase(struct import *im, enum import_phase phase)
{
	static const unsigned allowed[] = {
		[PHASE_RUNNING] = 1u << PHASE_CLEANING | 1u << PHASE_ENDING | 1u << PHASE_GONE,
		[PHASE_CLEANING] = 1u << PHASE_ENDING | 1u << PHASE_GONE,
		[PHASE_ENDING] = 1u << PHASE_RESTING | 1u << PHASE_GONE,
		[PHASE_RESTING] = 1u << PHASE_RUNNING | 1u << PHASE_ENDING | 1u << PHASE_GONE,
		[PHASE_GONE] = 0,
	};
	ASSERT(allowed[im->phase] & 1u << phase);
	/* An import does not fail while its claim is open. */
	ASSERT(!im->claims || phase == PHASE_GONE);
	ASSERT((im->job == NULL) == (phase == PHASE_GONE));
	ASSERT(phase == PHASE_ENDING || (im->task != NULL) == (phase == PHASE_CLEANING));
	im->phase = phase;
}

void
import_close_channel(struct migration_lcore *l, struct inbound *in)
{
	link_close(&in->link, l->repl->server, false, l->repl->now_us);
	reader_free(&in->reader);
}

void
import_hang_up(struct migration_lcore *l, struct import *im)
{
	for (unsigned i = 0; i < CHANNEL_COUNT; i++)
		import_close_channel(l, &im->channels[i]);
	partner_hang_up(&im->partner, l->repl->now_us);
}

void
import_free(struct migration_lcore *l, struct import *im)
{
	import_hang_up(l, im);
	TAILQ_REMOVE(imports_of(l), im, link);
	l->repl->allocator->release(l->repl->allocator, im, sizeof(*im));
}

bool
import_may_write(const struct migration_lcore *l)
{
	return server_allows(l->repl->server, ACTION_MOVE_KEYS);
}

bool
import_may_fail(const struct import *im)
{
	if (im->phase != PHASE_RUNNING)
		return im->phase == PHASE_RESTING;
	return !im->claims && !progress_is_ready(&im->progress) &&
	       !(import_is_bound(im) && progress_is_granted(&im->progress));
}

void
import_fail(struct migration_lcore *l, struct import *im, enum job_outcome outcome,
	    const char *message)
{
	const char *state = im->job->protocol == JOB_VALKEY ? "cleaning-up"
			    : outcome == JOB_CANCELLED      ? "canceled"
							    : "failed";
	notes_add(l->repl->notes, NOTE_WARNING, "Slot import %.*s ends in state %s: %s",
		  (int)JOB_NAME_LEN, im->job->name, im->job->state, message);
	job_set_message(im->job, "%s", message);
	job_set_state(im->job, state, server_unix_ms(l->repl->server));
	im->outcome = outcome;
	import_set_phase(im, im->task != NULL ? PHASE_CLEANING : PHASE_ENDING);
	im->trims = im->wants_barrier = false;
	im->waits = (struct waits){0};
}

/* ---- keys ---- */

static bool
is_foreign(const struct migration_lcore *l, unsigned slot)
{
	enum slot_state state = slot_word_state(slot_table_get(l->node->slots, (uint16_t)slot));
	return state == SLOT_REMOTE || state == SLOT_UNOWNED;
}

/* A slot that has become ours meanwhile may have keys of clients. */
static void
choose_slots(struct migration_lcore *l, struct import *im)
{
	uint32_t generation = atomic_load(&l->node->slots->generation);
	if (!im->trims)
		im->trim = (struct trim){.slots = im->scope.slots};
	else if (generation == im->generation)
		return;
	im->trims = true;
	im->generation = generation;
	RANGES_FOREACH (slot, im->job->ranges)
		if (!is_foreign(l, slot))
			slot_bitmap_set(&im->trim.slots, slot, false);
}

/* After a promotion the slot table shows our new slots only when nodes.conf has them. */
bool
import_trim(struct migration_lcore *l, struct import *im, bool *busy)
{
	/* No key is deleted while the slots may become ours. */
	ASSERT(!im->claims && !im->shows && !import_is_bound(im));
	if (!import_may_write(l) ||
	    !atomic_load(&l->repl->node->facts->slot_claim.table_is_current))
		return false;
	choose_slots(l, im);
	bool empty = trim_step(&im->trim, l->repl->server);
	repl_flush(l->repl);
	*busy = true;
	return empty;
}

void
import_show(struct migration_lcore *l, struct import *im, bool shows)
{
	if (im->shows == shows)
		return;
	im->shows = shows;
	struct keyspace *keys = server_keys(server_group(l->repl->server)->actor);
	RANGES_FOREACH (slot, im->job->ranges) {
		if (shows)
			keyspace_spare_slot(keys, (uint16_t)slot);
		else
			keyspace_hide_slot(keys, (uint16_t)slot, true);
	}
}

/* ---- the end ---- */

/* The control lcore leaves the keys to us if a slot is lost while it has a task. */
static void
trim_lost(struct migration_lcore *l, const struct import *im)
{
	struct trim trim = {0};
	RANGES_FOREACH (slot, im->job->ranges)
		slot_bitmap_set(&trim.slots, slot,
				moving_task_of(moving_of(l), slot) == im->task &&
					is_foreign(l, slot));
	trim_finish(&trim, l->repl->server);
}

static void
end_task(struct migration_lcore *l, struct import *im)
{
	struct moving_task *task = im->task;
	trim_lost(l, im);
	if (im->inherited && ranges_owner(l->node->slots, im->job->ranges) == 0)
		im->outcome = JOB_SUCCEEDED; /* the old primary had claimed the slots */
	if (im->outcome == JOB_SUCCEEDED)
		im->job->message[0] = '\0';
	if (task->imports)
		stream_cluster_feed_end(l->repl, task, im->outcome == JOB_SUCCEEDED,
					im->job->message);
	else if (task->decided) /* an inherited export, whose keys are deleted */
		stream_cluster_feed_task(l->repl, task, "failed");
	if (task->imports && im->outcome == JOB_SUCCEEDED)
		notes_add(l->repl->notes, NOTE_NOTICE,
			  "Slot import %.*s has succeeded. This node now owns the slots",
			  (int)JOB_NAME_LEN, im->job->name);
	else if (im->trim.deleted > 0)
		notes_add(l->repl->notes, NOTE_NOTICE,
			  "Deleted %lu keys of a slot migration that was interrupted",
			  im->trim.deleted);
	moving_remove(moving_of(l), task, false);
	im->task = NULL;
}

void
import_end(struct migration_lcore *l, struct import *im)
{
	bool is_listed = im->task == NULL || im->task->imports;
	if (im->task != NULL)
		end_task(l, im);
	im->shows = false;
	if (im->job->protocol == JOB_REDIS && im->outcome == JOB_FAILED) {
		import_set_phase(im, PHASE_RESTING);
		im->rests_until_us = l->repl->now_us + RETRY_US;
		return;
	}
	if (is_listed)
		job_end(&l->node->jobs, im->job, im->outcome, server_unix_ms(l->repl->server));
	else
		jobs_remove(&l->node->jobs, im->job);
	im->job = NULL;
	import_set_phase(im, PHASE_GONE);
}
