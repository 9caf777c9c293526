/* app/data/migration/job.h - the table of a node's slot migrations, running and finished, and the
 * replies that list them. The code is pure.
 *
 * A job is only a record for the operator. The side that runs it (export/ or import/) has the state
 * machine, and keeps the record up to date.
 *
 * - Rule "Jobs change in a barrier". Jobs are added, ended and removed inside a barrier.
 * - Rule "One writer per job". The lcore that runs a job may write its state, message, times and
 *   figures at any time. Other lcores read them inside a barrier.
 * - Rule "Lifetime of a job". A job stays in place while it runs. Once it has ended it may be freed
 *   at any time.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/data/migration/ranges.h"

#define JOB_NAME_LEN    40u
#define JOB_MESSAGE_MAX 256u
/* A Pollis source tells these capabilities to its target. */
#define JOB_CAPA_COMMITS "handover"       /* it can commit the handover in its stream */
#define JOB_CAPA_FINAL   "awaits-outcome" /* it never takes its grant back */
#define JOB_CAPA_PAUSE   "pause-ms:"      /* the timeout follows */
#define JOB_CAPA_EPOCH   "epoch:"         /* its config epoch follows */

struct allocator;
struct prng;

enum job_direction { JOB_EXPORT, JOB_IMPORT, JOB_DIRECTION_COUNT };
enum job_protocol { JOB_VALKEY, JOB_REDIS, JOB_PROTOCOL_COUNT };
enum job_outcome { JOB_RUNNING, JOB_SUCCEEDED, JOB_FAILED, JOB_CANCELLED };

struct job {
	TAILQ_ENTRY(job) link;
	enum job_direction direction;
	enum job_protocol protocol;
	enum job_outcome outcome; /* written by job_end() only */
	const char *state;        /* as the protocol names it; a static string */
	char name[JOB_NAME_LEN];
	struct node_id source, target;
	bool on_primary; /* our primary runs it; this replica only follows its progress */
	/* These are Unix times. Redis shows started_ms and ended_ms as -1 while they are 0. */
	uint64_t created_ms, updated_ms, acked_ms, started_ms, ended_ms;
	uint64_t retries;
	uint64_t pause_ms;     /* how long writes were paused */
	uint64_t unsent_bytes; /* changes that wait at the source */
	char message[JOB_MESSAGE_MAX];
	void *user;                /* for the side that runs it */
	struct slot_ranges ranges; /* they follow the struct */
};

TAILQ_HEAD(job_list, job);

struct jobs {
	struct job_list list; /* the newest comes first */
	struct allocator *allocator;
	uint64_t count[JOB_PROTOCOL_COUNT];
	/* Any lcore may read these. They leave out jobs with on_primary. */
	_Atomic uint32_t running[JOB_PROTOCOL_COUNT][JOB_DIRECTION_COUNT];
	_Atomic uint32_t tasks_of[SLOT_COUNT]; /* the running jobs of Redis's protocol */
};

void jobs_init(struct jobs *jobs, struct allocator *allocator);
void jobs_free(struct jobs *jobs);
/* Adds a running job with the direction, protocol, state, name, nodes, on_primary and ranges of
 * model, which are all copied. Returns NULL without memory. */
struct job *jobs_add(struct jobs *jobs, const struct job *model, uint64_t unix_ms);
/* Returns the newest job of this name, running or not, or NULL. */
struct job *jobs_find(const struct jobs *jobs, struct span name);
/* Frees a job, running or not. */
void jobs_remove(struct jobs *jobs, struct job *job);
/* Frees the oldest finished jobs of a protocol until it has at most so many jobs. */
void jobs_limit(struct jobs *jobs, enum job_protocol protocol, uint64_t most);
/* Sets the bits of the slots of all running jobs of this direction, and clears the others. */
void jobs_slots(const struct jobs *jobs, enum job_direction direction, struct slot_bitmap *map);

void job_draw_name(char name[JOB_NAME_LEN], struct prng *prng);

static inline struct span
job_name(const struct job *job)
{
	return (struct span){(const uint8_t *)job->name, JOB_NAME_LEN};
}

void job_set_state(struct job *job, const char *state, uint64_t unix_ms);
/* Sets the message, cut to fit. */
void job_set_message(struct job *job, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Ends a running job, and sets the state by which its protocol names that outcome. */
void job_end(struct jobs *jobs, struct job *job, enum job_outcome outcome, uint64_t unix_ms);

/* These reply to CLUSTER GETSLOTMIGRATIONS and to CLUSTER MIGRATION STATUS. Each lists the jobs of
 * its own protocol. With a name, the second lists only that job. */
void jobs_reply_valkey(const struct jobs *jobs, struct resp_writer *w);
void jobs_reply_redis(const struct jobs *jobs, const struct span *name, struct resp_writer *w);
