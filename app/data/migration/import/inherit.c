/* app/data/migration/import/inherit.c - migrations that another primary or an earlier process
 * began. A replica lists them, and a primary finishes them. */
#include <string.h>

#include "app/data/migration/export/export.h"
#include "app/data/migration/import/import_state.h"

#define AGAIN_US 100000 /* after a lack of memory, and while a file is loaded */

static struct span
name_of(const struct moving_task *task)
{
	return (struct span){(const uint8_t *)task->name, MOVING_NAME_LEN};
}

/* The ranges of the model are valid until the next command. */
static struct job
model_of(struct slot_migration *node, const struct moving_task *task)
{
	struct job model = {.direction = JOB_IMPORT,
			    .protocol = JOB_VALKEY,
			    .source = task->source,
			    .target = task->target,
			    .ranges.at = node->parsed};
	memcpy(model.name, task->name, JOB_NAME_LEN);
	for (unsigned first = 0, last;
	     moving_next_range(moving_of(node->by_server[0]), task, &first, &last);
	     first = last + 1)
		model.ranges.at[model.ranges.count++] =
			(struct slot_range){(uint16_t)first, (uint16_t)last};
	return model;
}

static struct job *
find_record(struct slot_migration *node, const struct moving_task *task)
{
	struct job *job = jobs_find(&node->jobs, name_of(task));
	return job != NULL && job->on_primary && job->outcome == JOB_RUNNING ? job : NULL;
}

/* Returns the job that lists an import of our primary, or NULL without memory. */
static struct job *
record_of(struct slot_migration *node, const struct moving_task *task)
{
	struct job *job = find_record(node, task);
	if (job != NULL)
		return job;
	struct server *server = node->by_server[0]->repl->server;
	struct job model = model_of(node, task);
	model.on_primary = true;
	model.state = "occurring-on-primary";
	jobs_limit(&node->jobs, JOB_VALKEY, server_config(server)->slot_migration_log_max);
	return jobs_add(&node->jobs, &model, server_unix_ms(server));
}

/* Returns false without memory. */
static bool
take_over(struct migration_lcore *l, struct moving_task *task)
{
	struct repl *repl = l->repl->node;
	struct job *record = find_record(l->node, task), model = model_of(l->node, task);
	struct import *im = import_create(l, &model);
	if (im == NULL)
		return false;
	if (record != NULL)
		jobs_remove(&l->node->jobs, record);
	im->inherited = true;
	im->task = task;
	task->runner = im;
	if (model.ranges.count > 0 && import_is_bound(im) &&
	    (task->commits || repl->sync_repl.on)) {
		take_begin(l, im);
		progress_resume(&im->progress, l->repl->now_us);
		im->progress.is_final = repl->sync_repl.on && task->decided && task->is_recent;
		im->job->state = im->progress.step->state;
	} else if (task->imports) {
		im->job->state = "occurring-on-primary";
		import_fail(l, im, JOB_FAILED,
			    repl->applied.number > 1 ? "A failover occurred during slot import"
						     : "Process restarted");
	} else {
		im->job->state = "cleaning-up";
		im->outcome = JOB_FAILED;
		import_set_phase(im, PHASE_CLEANING);
	}
	return true;
}

static bool
is_granted(const struct migration_lcore *l, const struct moving_task *task)
{
	unsigned first = 0, last;
	return !task->imports && task->decided &&
	       moving_next_range(moving_of(l), task, &first, &last);
}

void
inherit_tasks(struct slot_migration *node)
{
	struct migration_lcore *l = node->by_server[0];
	struct moving_task *tasks = moving_of(l)->tasks;
	bool loads = group_has(l->repl->node->group, STOP_LOADING_FILE);
	bool leads = node->imports->leads, done = !loads; /* the file may yet end the tasks */
	for (struct moving_task *task = tasks; task < tasks + MOVING_TASKS_MAX; task++) {
		if (loads || !task->in_use || task->runner != NULL)
			continue;
		if (leads)
			done &= is_granted(l, task) ? export_adopt(l, task) : take_over(l, task);
		else if (task->imports)
			done &= record_of(node, task) != NULL;
	}
	node->imports->inherit_at_us = done ? UINT64_MAX : l->repl->now_us + AGAIN_US;
	l->sides |= SIDE_IMPORT;
}

/* Our new primary tells us how the import ends, or a full sync replaces its keys. */
static void
abandon(struct migration_lcore *l, struct import *im)
{
	if (im->phase == PHASE_GONE)
		return;
	import_show(l, im, false);
	held_slots_remove(l->repl->node->group, &im->held);
	if (im->task != NULL)
		im->task->runner = NULL;
	if (im->task != NULL && im->job->protocol == JOB_VALKEY) {
		jobs_remove(&l->node->jobs, im->job);
	} else {
		job_set_message(im->job, "A failover occurred during slot import");
		job_end(&l->node->jobs, im->job,
			im->job->protocol == JOB_VALKEY ? JOB_FAILED : JOB_CANCELLED,
			server_unix_ms(l->repl->server));
	}
	im->job = NULL;
	im->task = NULL;
	im->wants_barrier = false;
	import_set_phase(im, PHASE_GONE);
}

static void
follow_role(struct slot_migration *node)
{
	const struct repl *repl = node->by_server[0]->repl->node;
	struct import *im;
	node->imports->leads = !node_follows(repl->group);
	for (unsigned i = 0; !node->imports->leads && i < repl->lcores; i++)
		TAILQ_FOREACH (im, &node->imports->of[i], link)
			abandon(node->by_server[i], im);
	inherit_tasks(node);
}

void
inherit_observe(void *slot_migration, enum moving_event event, struct moving_task *task,
		struct span message)
{
	struct slot_migration *node = slot_migration;
	struct migration_lcore *first = node->by_server[0];
	if (event == MOVING_ROLE) {
		follow_role(node);
		return;
	}
	if (event == MOVING_BEGUN) { /* more of its slots may follow */
		node->imports->inherit_at_us = 0;
		first->sides |= SIDE_IMPORT;
		return;
	}
	struct job *job = record_of(node, task);
	if (job == NULL)
		return;
	job_set_message(job, "%.*s", message.len < JOB_MESSAGE_MAX ? (int)message.len : 0,
			(const char *)message.at);
	job_end(&node->jobs, job, event == MOVING_SUCCEEDED ? JOB_SUCCEEDED : JOB_FAILED,
		server_unix_ms(first->repl->server));
}
