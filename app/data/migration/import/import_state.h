/* app/data/migration/import/import_state.h - what the files of the target's side share.
 *
 *     RUNNING --the slots are ours--> ENDING --barrier--> GONE
 *        |                              ^  '--Redis's protocol, after a failure--> RESTING
 *        '--a failure--> CLEANING ------'                                             |
 *        ^----------------------------------------------------------------------------'
 *
 * An import belongs to one lcore. The actor of a barrier may change its phase, and that lcore then
 * closes its connections. A node that becomes a replica makes all its imports GONE, and keeps their
 * tasks: only a primary may delete keys.
 *
 * - Rule "Writes to hidden slots". The source's commands change only slots that are hidden, and
 *   known to our replicas as moving.
 * - Rule "An open claim keeps the keys". While a claim is open, or the source may have given us the
 *   slots, the import neither fails nor deletes a key.
 */
#pragma once
#include <sys/queue.h>

#include "app/data/migration/import/apply.h"
#include "app/data/migration/import/import.h"
#include "app/data/migration/import/progress.h"
#include "app/data/migration/partner.h"
#include "app/data/migration/trim.h"
#include "app/data/migration/waits.h"
#include "app/db/exec/admit/held_slots.h"
#include "app/net/resp/link.h"

#define IMPORT_REST_US UINT64_C(10000) /* between two looks at what wakes no lcore */

enum import_phase { PHASE_RUNNING, PHASE_CLEANING, PHASE_ENDING, PHASE_RESTING, PHASE_GONE };

/* A client that has sent ESTABLISH or a connection of our own, and what has come on it. */
struct inbound {
	struct link link;
	struct reader reader;
};

struct import {
	TAILQ_ENTRY(import) link;
	enum import_phase phase;
	struct progress progress;
	struct job *job;          /* NULL when it is GONE */
	struct moving_task *task; /* NULL until the slots are announced */
	enum job_outcome outcome; /* from CLEANING or ENDING on */
	bool acted;               /* the step's action is done */
	bool skips;               /* that action was not needed, so nothing is awaited */
	bool wants_barrier;
	bool shows;       /* it has unhidden its slots for the claim */
	bool claims;      /* the control lcore has its request */
	bool polls;       /* it waits for something that does not wake this lcore */
	bool inherited;   /* another primary or process began it */
	bool has_kept;    /* it has asked for a kept file with the old keys of its slots */
	bool trims;       /* trim has been filled */
	bool unconfirmed; /* it has appended to the stream since it last waited for the replicas */
	uint64_t offset, asked_us; /* what the replicas were asked to confirm, and when */
	uint64_t counted_from;     /* see own_replicas.h */
	struct waits waits;
	uint64_t rests_until_us; /* the next attempt does not begin before */
	/* These are the slot table's generations when trim and the source were last checked. */
	uint32_t generation, owner_generation;
	struct inbound channels[CHANNEL_COUNT];
	struct address_check check; /* of the one that is being opened */
	/* These belong to take.c, from the pause on. */
	struct partner partner;
	struct held_slots held;
	struct node_id grantor;        /* the node that has last granted or offered the slots */
	uint64_t owned_us;             /* since when our view gives us all slots; 0: it does not */
	bool source_leads, has_outbid; /* since then (take.c "One more epoch") */
	unsigned missing;              /* the first that it does not give us, or SLOT_COUNT */
	struct trim trim;
	struct import_scope scope;
	struct applier applier;
};

TAILQ_HEAD(import_list, import);

struct imports {
	struct import_list of[SERVER_GROUP_MAX]; /* by server */
	/* Data lcore 1 is to call inherit_tasks() at this time, or never. A barrier sets it. */
	uint64_t inherit_at_us;
	bool leads; /* the control lcore has made this node a primary */
};

static inline struct import_list *
imports_of(const struct migration_lcore *l)
{
	return &l->node->imports->of[l->repl->self - 1];
}

static inline struct moving_slots *
moving_of(const struct migration_lcore *l)
{
	return &l->repl->node->moving;
}

/* ---- life.c ---- */

/* Adds an import with a job like model, inside a barrier. Returns NULL without memory. */
[[nodiscard]] struct import *import_create(struct migration_lcore *l, struct job *model);
/* The only writer of im->phase. It asserts the transition, and what holds in the new phase. */
void import_set_phase(struct import *im, enum import_phase phase);
/* Closes its connections, and frees it. */
void import_free(struct migration_lcore *l, struct import *im);
void import_close_channel(struct migration_lcore *l, struct inbound *in);
void import_hang_up(struct migration_lcore *l, struct import *im);
/* Returns whether this node is a primary that may append to its stream now. */
bool import_may_write(const struct migration_lcore *l);
/* Returns whether an import can still fail or be cancelled. */
bool import_may_fail(const struct import *im);
/* Ends a running or resting import with JOB_FAILED or JOB_CANCELLED. Its keys are deleted next. */
void import_fail(struct migration_lcore *l, struct import *im, enum job_outcome outcome,
		 const char *message);
/* Does a step of deleting the keys of its slots that are another shard's. Returns true when none is
 * left. It sets *busy if there was work. */
bool import_trim(struct migration_lcore *l, struct import *im, bool *busy);
/* Hides its slots again, or shows them, inside a barrier. They stay spared until it ends. */
void import_show(struct migration_lcore *l, struct import *im, bool shows);
/* Ends an import that is ENDING, inside a barrier. */
void import_end(struct migration_lcore *l, struct import *im);

/* ---- run.c ---- */

/* Goes on with a running import. Returns true if there was work. */
bool import_run(struct migration_lcore *l, struct import *im);

/* ---- take.c ---- */

/* Returns whether the import's task is PREPARED or TAKEN, so that take_turn() ends it. */
static inline bool
import_is_bound(const struct import *im)
{
	return im->task != NULL && im->task->imports && (im->task->commits || im->task->decided);
}

/* The next two run inside a barrier. The first finds the source's shard, and holds the slots of a
 * task that is PREPARED. The second sets the flags of the task, and appends it to the stream. */
void take_begin(struct migration_lcore *l, struct import *im);
void take_record(struct migration_lcore *l, struct import *im, bool commits, bool decided);
/* Goes on with the last step of a bound import, which may leave PHASE_RUNNING. */
void take_turn(struct migration_lcore *l, struct import *im);

/* ---- inherit.c ---- */

/* This is moving_slots.observer. */
void inherit_observe(void *slot_migration, enum moving_event event, struct moving_task *task,
		     struct span message);
/* Gives each task that nobody runs a job on a replica, and an import on a primary. It runs inside a
 * barrier. */
void inherit_tasks(struct slot_migration *node);
