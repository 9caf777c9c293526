/* app/db/exec/replay/applier.h - runs commands that have already run elsewhere: those of our
 * primary, of an append-only file, and of the source of a slot migration.
 *
 *     reader --applier_parse()--> a burst of calls --applier_run()--> keys
 *
 * - No key expires meanwhile, no call is redirected, and no limit for clients applies.
 * - Calls run under the locks of their slots, while other lcores serve clients. The slots of a
 *   transaction are locked together. A file is applied inside a barrier.
 * - A database that this node lacks may be selected, but must stay empty.
 * - A migration obeys maxmemory, and must not select a database that this node lacks.
 */
#pragma once
#include "app/db/exec/replay/reader.h"
#include "app/db/exec/server.h"

/* These bound the parsed commands that wait, and so the size of struct applier. */
#define BURST_CALLS_MAX 512u
#define BURST_ARGS_MAX  4096u

#define APPLIER_TEXT_MAX       160u
#define APPLIER_ERROR_DATABASE "ERR database %lld does not exist here: DB index is out of range"

struct replay_plan;

enum verdict : uint8_t {
	VERDICT_RUN,
	VERDICT_SKIP,
	VERDICT_REFUSE,
	VERDICT_TAKE,       /* applier_rules.take() gets it, without locks */
	VERDICT_TAKE_ALONE, /* the same, inside a barrier */
	VERDICT_STOP,       /* it counts as used, and applier_run() returns it to the owner */
	VERDICT_SELECT,     /* the applier does not ask about SELECT */
};

struct applier_rules {
	/* Is called when a call is parsed, which may be before earlier ones have run. */
	enum verdict (*judge)(void *owner, const struct call *call);
	void (*take)(void *owner, struct call *call, struct resp_writer *w);
	/* Returns whether to go on after a call has failed. error is the format of its message.
	 * NULL: never. */
	bool (*forgive)(void *owner, const struct call *call, const char *error);
	/* Is called before a call of a transaction runs. offset is the reader's at that call, and
	 * command is NULL if it is unknown or was wrapped. It may be NULL. */
	void (*note_part)(void *owner, const struct command *command, uint64_t offset);
	/* Returns 0 if it has taken planned commands away, to run them elsewhere (batch.h), and
	 * applier_run() then ends. Otherwise it returns how many of them the applier has to run.
	 * judge() is not asked about those that are taken. Only an applier with a plan needs it. */
	uint32_t (*delegate)(void *owner);
	/* Returns whether a call with VERDICT_TAKE_ALONE has to wait, unless its transaction has
	 * begun. It may be NULL. */
	bool (*is_busy)(void *owner);
};

struct burst_place {
	size_t size; /* of the command, in bytes */
	enum verdict verdict;
	bool open; /* it belongs to a transaction that goes on behind it */
	bool was_wrapped;
};

struct applier {
	const struct applier_rules *rules;
	void *owner;
	int64_t *db;              /* what the commands have selected */
	struct replay_plan *plan; /* of the commands behind the calls; NULL: none is made */
	struct session session;
	uint32_t next, count; /* calls[next ... count - 1] are to be run */
	uint32_t args_used;
	enum replay_status end;  /* of the reader, behind the calls; REPLAY_MORE: see the plan */
	bool in_transaction;     /* a part of one has run */
	bool needs_barrier;      /* the next call does, or its slot was busy for too long */
	uint64_t busy_since_us;  /* 0: its slot has not been busy */
	const struct call *last; /* that has stopped or failed; valid until the next parse */
	/* These describe the last one that has failed. The error ends with its key, if any. */
	char name[APPLIER_TEXT_MAX], error[2 * APPLIER_TEXT_MAX];
	struct call calls[BURST_CALLS_MAX];
	struct burst_place places[BURST_CALLS_MAX];
	struct span args[BURST_ARGS_MAX];
};

/* Forgets all calls, and begins a new session. */
void applier_begin(struct applier *a, const struct applier_rules *rules, void *owner, int64_t *db);
/* From now on, calls that can join a batch go into this plan and to applier_rules.delegate(). */
void applier_use_plan(struct applier *a, struct replay_plan *plan);
/* Adds the reader's commands to the plan or to the calls that wait, as far as there is room. */
void applier_parse(struct applier *a, struct reader *r);
/* Parses and runs groups of calls, and begins no further group or transaction after budget_ticks.
 * No lock is held afterwards. The reader may change only while no call waits. */
enum replay_status applier_run(struct applier *a, struct reader *r, uint64_t budget_ticks);
/* Records that a call has failed, and returns the answer of applier_rules.forgive(). reply has the
 * first APPLIER_TEXT_MAX bytes of its reply. */
bool applier_forgives(struct applier *a, const struct call *call, const uint8_t *reply,
		      const char *error);

/* Returns whether more bytes in the reader would let applier_parse() go on. */
static inline bool
applier_wants_bytes(const struct applier *a)
{
	return a->end == REPLAY_STARVED || a->end == REPLAY_MORE;
}

static inline bool
applier_waits(const struct applier *a)
{
	return a->next < a->count;
}
