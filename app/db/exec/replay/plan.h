/* app/db/exec/replay/plan.h - the next commands of our primary that can join a batch (batch.h).
 *
 *     reader:  | used | parsed | planned | the rest |
 *
 * Only one lcore can plan, so it finds out no more than each command's size and slots. The lcore
 * that runs a command parses it again, and hashes its key.
 *
 * - A plan has writes that name their keys, messages, SELECT, and whole transactions of those.
 * - With sync-replication, a transaction of several slow commands is left to the applier, which
 *   tells the primary between them that it is still at work (sync_wait.h "Busy shard").
 * - It changes nothing in the reader. Whoever takes planned commands from there calls plan_drop().
 */
#pragma once
#include "app/db/exec/replay/reader.h"

#define PLAN_STEPS_MAX  512u
#define PLAN_WEIGHT_MIN 96u /* less is not worth a batch */
#define PLAN_WEIGHT_MAX 1024u

enum plan_kind : uint8_t {
	PLAN_WRITE,
	PLAN_MESSAGE, /* its slot is the channel's */
	PLAN_SELECT,
	PLAN_MARKER, /* MULTI or EXEC */
};

struct plan_step {
	uint32_t size; /* of the command, in bytes */
	/* Its arguments, 1 for each 256 bytes, and more if its value can make it slow. */
	uint16_t weight;
	uint16_t slot;       /* of its first key; for SELECT, the database */
	uint16_t more_slots; /* how many of plan.more_slots are of its other keys */
	uint16_t row;        /* in the command table */
	enum plan_kind kind;
	bool open; /* it belongs to a transaction that goes on behind it */
};

struct replay_plan { /* all zero: it is empty */
	uint32_t count, weight, more_count;
	size_t size;    /* of its commands */
	bool is_closed; /* the next command cannot join, or does not fit */
	struct plan_step steps[PLAN_STEPS_MAX];
	uint16_t more_slots[PLAN_WEIGHT_MAX];
	struct span args[PLAN_WEIGHT_MAX]; /* of the command that is being looked at */
};

/* Returns false while a client could see the order of all writes, or memory is short. */
bool plan_is_allowed(const struct server *server);
/* Returns whether the reader's next commands are planned, or enough have arrived for a plan. */
bool plan_is_due(const struct replay_plan *p, const struct reader *r);
/* Adds the reader's next commands, as far as they are complete, can join and fit. */
void plan_extend(struct replay_plan *p, const struct reader *r);
/* Forgets the first so many commands. */
void plan_drop(struct replay_plan *p, uint32_t count);
