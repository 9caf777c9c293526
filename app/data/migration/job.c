/* app/data/migration/job.c - the list of jobs, and its two forms of reply. */
#include "app/data/migration/job.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "app/db/store/allocator.h"
#include "proto/base/assert.h"
#include "proto/base/prng.h"
#include "proto/resp/writer.h"

static size_t
job_size(struct slot_ranges ranges)
{
	return sizeof(struct job) + ranges.count * sizeof(struct slot_range);
}

static void
count_running(struct jobs *jobs, const struct job *job, int change)
{
	if (job->outcome != JOB_RUNNING || job->on_primary)
		return;
	atomic_fetch_add(&jobs->running[job->protocol][job->direction], (uint32_t)change);
	if (job->protocol == JOB_REDIS)
		RANGES_FOREACH (slot, job->ranges)
			atomic_fetch_add(&jobs->tasks_of[slot], (uint32_t)change);
}

void
jobs_init(struct jobs *jobs, struct allocator *allocator)
{
	*jobs = (struct jobs){.allocator = allocator};
	TAILQ_INIT(&jobs->list);
}

void
jobs_free(struct jobs *jobs)
{
	while (!TAILQ_EMPTY(&jobs->list))
		jobs_remove(jobs, TAILQ_FIRST(&jobs->list));
}

struct job *
jobs_add(struct jobs *jobs, const struct job *model, uint64_t unix_ms)
{
	struct job *job = jobs->allocator->alloc(jobs->allocator, job_size(model->ranges));
	if (job == NULL)
		return NULL;
	*job = *model;
	job->outcome = JOB_RUNNING;
	job->created_ms = job->updated_ms = job->acked_ms = unix_ms;
	job->ranges.at = (struct slot_range *)(job + 1);
	memcpy(job->ranges.at, model->ranges.at, model->ranges.count * sizeof(struct slot_range));
	TAILQ_INSERT_HEAD(&jobs->list, job, link);
	jobs->count[job->protocol]++;
	count_running(jobs, job, 1);
	return job;
}

struct job *
jobs_find(const struct jobs *jobs, struct span name)
{
	struct job *job;
	TAILQ_FOREACH (job, &jobs->list, link)
		if (span_equal(name, job_name(job)))
			break;
	return job;
}

void
jobs_remove(struct jobs *jobs, struct job *job)
{
	count_running(jobs, job, -1);
	jobs->count[job->protocol]--;
	TAILQ_REMOVE(&jobs->list, job, link);
	jobs->allocator->release(jobs->allocator, job, job_size(job->ranges));
}

void
jobs_limit(struct jobs *jobs, enum job_protocol protocol, uint64_t most)
{
	struct job *job = TAILQ_LAST(&jobs->list, job_list), *newer;
	for (; job != NULL && jobs->count[protocol] > most; job = newer) {
		newer = TAILQ_PREV(job, job_list, link);
		if (job->protocol == protocol && job->outcome != JOB_RUNNING)
			jobs_remove(jobs, job);
	}
}

void
jobs_slots(const struct jobs *jobs, enum job_direction direction, struct slot_bitmap *map)
{
	const struct job *job;
	memset(map, 0, sizeof(*map));
	TAILQ_FOREACH (job, &jobs->list, link)
		if (job->direction == direction && job->outcome == JOB_RUNNING)
			ranges_mark(job->ranges, map);
}

/* ---- one job ---- */

void
job_draw_name(char name[JOB_NAME_LEN], struct prng *prng)
{
	for (unsigned i = 0; i < JOB_NAME_LEN; i++)
		name[i] = "0123456789abcdef"[prng_below(prng, 16)];
}

void
job_set_state(struct job *job, const char *state, uint64_t unix_ms)
{
	job->state = state;
	job->updated_ms = unix_ms;
}

void
job_set_message(struct job *job, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	/* NOLINTNEXTLINE(clang-analyzer-valist.Uninitialized): it is started above */
	vsnprintf(job->message, sizeof(job->message), format, args);
	va_end(args);
}

void
job_end(struct jobs *jobs, struct job *job, enum job_outcome outcome, uint64_t unix_ms)
{
	static const char *const names[JOB_PROTOCOL_COUNT][JOB_CANCELLED + 1] = {
		[JOB_VALKEY] = {NULL, "success", "failed", "cancelled"},
		[JOB_REDIS] = {NULL, "completed", "failed", "canceled"},
	};
	ASSERT(job->outcome == JOB_RUNNING && outcome != JOB_RUNNING);
	count_running(jobs, job, -1);
	job->outcome = outcome;
	job->ended_ms = unix_ms;
	job->unsent_bytes = 0;
	job_set_state(job, names[job->protocol][outcome], unix_ms);
}

/* ---- replies ---- */

static void
put_text(struct resp_writer *w, const char *field, const char *text)
{
	resp_bulk_text(w, field);
	resp_bulk_text(w, text);
}

static void
put_bytes(struct resp_writer *w, const char *field, const void *bytes, size_t len)
{
	resp_bulk_text(w, field);
	resp_bulk(w, (struct span){bytes, len});
}

static void
put_number(struct resp_writer *w, const char *field, uint64_t number)
{
	resp_bulk_text(w, field);
	resp_integer(w, (int64_t)number);
}

static void
reply_valkey(const struct job *job, struct resp_writer *w)
{
	resp_map(w, job->on_primary ? 10 : 12);
	put_bytes(w, "name", job->name, JOB_NAME_LEN);
	put_text(w, "operation", job->direction == JOB_IMPORT ? "IMPORT" : "EXPORT");
	resp_bulk_text(w, "slot_ranges");
	ranges_reply(job->ranges, w);
	if (!job->on_primary) {
		put_bytes(w, "target_node", job->target.bytes, NODE_ID_LEN);
		put_bytes(w, "source_node", job->source.bytes, NODE_ID_LEN);
	}
	put_number(w, "create_time", job->created_ms / 1000);
	put_number(w, "last_update_time", job->updated_ms / 1000);
	put_number(w, "last_ack_time", job->acked_ms / 1000);
	put_text(w, "state", job->state);
	put_text(w, "message", job->message);
	put_number(w, "cow_size", 0); /* there is no fork */
	put_number(w, "remaining_repl_size", job->unsent_bytes);
}

void
jobs_reply_valkey(const struct jobs *jobs, struct resp_writer *w)
{
	const struct job *job;
	resp_array(w, jobs->count[JOB_VALKEY]);
	TAILQ_FOREACH (job, &jobs->list, link)
		if (job->protocol == JOB_VALKEY)
			reply_valkey(job, w);
}

static void
reply_redis(const struct job *job, struct resp_writer *w)
{
	resp_map(w, 12);
	put_bytes(w, "id", job->name, JOB_NAME_LEN);
	resp_bulk_text(w, "slots");
	ranges_reply(job->ranges, w);
	put_bytes(w, "source", job->source.bytes, NODE_ID_LEN);
	put_bytes(w, "dest", job->target.bytes, NODE_ID_LEN);
	put_text(w, "operation", job->direction == JOB_IMPORT ? "import" : "migrate");
	put_text(w, "state", job->state);
	put_text(w, "last_error", job->message);
	put_number(w, "retries", job->retries);
	put_number(w, "create_time", job->created_ms);
	put_number(w, "start_time", job->started_ms != 0 ? job->started_ms : UINT64_MAX);
	put_number(w, "end_time", job->ended_ms != 0 ? job->ended_ms : UINT64_MAX);
	put_number(w, "write_pause_ms", job->outcome == JOB_SUCCEEDED ? job->pause_ms : 0);
}

/* Of the attempts that have one name, a query by name shows the last. */
void
jobs_reply_redis(const struct jobs *jobs, const struct span *name, struct resp_writer *w)
{
	const struct job *job;
	if (name != NULL) {
		job = jobs_find(jobs, *name);
		bool listed = job != NULL && job->protocol == JOB_REDIS;
		resp_array(w, listed);
		if (listed)
			reply_redis(job, w);
		return;
	}
	resp_array(w, jobs->count[JOB_REDIS]);
	TAILQ_FOREACH (job, &jobs->list, link)
		if (job->protocol == JOB_REDIS)
			reply_redis(job, w);
}
