/* app/data/persist/aof/aof_state.h - the state behind aof.h, shared by aof.c (states and orders),
 * aof_rewrite.c and aof_received.c (the base), aof_whole.c (the claim), and aof_load.c.
 *
 * Data lcore 1 or the actor of a barrier writes it. Other lcores read only the atomic fields.
 */
#pragma once
#include "app/data/persist/aof/aof.h"
#include "app/data/persist/aof/aof_steps.h"
#include "app/data/persist/aof/aof_writer.h"
#include "app/data/persist/persist.h"
#include "app/data/persist/snapshot_file.h"

struct aof_rewrite {
	struct snapshot_file file;
	bool scheduled;       /* by BGREWRITEAOF, or by the growth of the files */
	unsigned failures;    /* in a row */
	uint64_t retry_at_us; /* no automatic rewrite begins before this */
	uint64_t count, began_us;
	int64_t last_took_s; /* -1: none has ended yet */
	bool last_failed;
	/* These describe the rewrite under way. */
	bool sequel_failed;      /* its incr file could not be created, or was lost */
	uint64_t bytes_at_cut;   /* aof_writer.bytes */
	uint64_t changes_at_cut; /* rdb_file_changes() */
	/* The helper thread owns these while the file is busy. */
	struct aof_folder folder;
	struct aof_base base;
	uint64_t stamp_s;
	struct snapshot_history history; /* at the cut; without an id, the base names none */
	struct aof_checksum checksum;    /* of a base of commands */
	struct aof_commands *commands;
	struct allocator heap; /* for commands */
};

/* The snapshot of a full sync, until it is the base. */
struct aof_received {
	uint64_t size; /* 0: there is none */
	uint64_t position;
	struct snapshot_history history;
};

struct aof_whole {
	enum aof_claim_state state;
	uint64_t retry_at_us; /* 0: the last attempt to make the claim did not fail */
	/* These describe the load at the start. */
	bool vouches;
	struct aof_lineage lineage;
	uint64_t damaged_bytes; /* that it has moved out of the last file */
};

struct aof {
	struct aof_writer writer;
	struct aof_rewrite rewrite;
	struct aof_received received;
	struct aof_whole whole;
	_Atomic enum aof_state state;
	_Atomic bool awaits_base; /* writes wait for it (aof.h "Base after a full sync") */
	struct activity base_activity;
	/* Turns skip the file, because aof_is_idle(). Whatever brings it work ends this. */
	bool dormant;
	bool is_interrupted;   /* files that were in use have ended, and no base follows yet */
	bool wants_always;     /* appendfsync, as last seen */
	bool was_edited;       /* aof_was_edited() */
	_Atomic bool feeds;    /* lcores raise the writer's limit */
	_Atomic bool broken;   /* aof_break() was called, and aof_act() has not seen it yet */
	_Atomic bool settling; /* aof_is_settling() */
	struct aof_folder folder;
	struct aof_mark mark;
	char id[RDB_KEYS_ID_LEN]; /* that the writer has been given */
	bool ordering;            /* the result of writer.order has not been taken yet */
	bool stop_due, relabel_due, clean_due; /* orders that wait for their turn */
	bool keeps_history;                    /* aof-disable-auto-gc, as last seen */
	int hole;  /* the errno for which writes are refused until there is a new base; or 0 */
	int error; /* the errno for which they are refused now; or 0 */
	/* The files had base_size bytes after the load or the last rewrite. They have listed_size
	 * bytes, and those that the writer has added since its counter was at listed_bytes. */
	uint64_t base_size, listed_size, listed_bytes;
	uint64_t config_version;   /* that aof_act() has followed */
	uint64_t slow_syncs_reset; /* writer.slow_syncs at the last CONFIG RESETSTAT */
};

/* ---- aof.c ---- */

/* Gives the writer an order for the end of the stream. Call it inside a barrier, while
 * aof->ordering is false. */
void aof_order(struct persist_lcore *l, enum aof_order_kind kind);
/* Does the same for an earlier position. */
void aof_order_at(struct persist_lcore *l, enum aof_order_kind kind, uint64_t position,
		  const struct snapshot_history *history);
/* Leaves the files, because the stream does not continue them. Call it inside a barrier. */
void aof_start_over(struct persist_lcore *l);
/* Changes the state, and with it the reply fences and the writer's settings. */
void aof_set_state(struct persist_lcore *l, enum aof_state state);
/* Takes the result of a finished order. Returns true if there was one. */
bool aof_collect(struct persist_lcore *l);
/* Waits until the files are complete and closed. It blocks inside a barrier, for DEBUG LOADAOF.
 * Returns whether the state was ON; it is then LOADING. */
bool aof_suspend(struct persist_lcore *l);
/* Returns whether a rewrite is wanted, and waits for nothing but the writer and a barrier. */
bool aof_rewrite_is_due(const struct persist_lcore *l);
uint64_t aof_size(const struct aof *aof);

/* ---- aof_rewrite.c ---- */

extern const struct snapshot_file_use aof_base_file;

/* Begins a rewrite, inside a barrier, while aof->ordering is false. */
void aof_rewrite_begin(struct persist_lcore *l);
/* Takes the result of the order that created its incr file. */
void aof_rewrite_note_sequel(struct persist *node, const struct aof_order *order);
/* Takes note that a new base of this size has been listed. */
void aof_rewrite_note_base(struct persist_lcore *first, uint64_t size);

/* ---- aof_received.c ---- */

static inline bool
aof_adopts(const struct aof *aof)
{
	return aof->received.size > 0;
}

/* Takes AOF_STEP_RECEIVED, inside a barrier, while aof->ordering is false. */
void aof_received_step(struct persist_lcore *l);
/* Takes the result of an order, while aof_adopts(). */
void aof_received_note_order(struct persist_lcore *l, const struct aof_order *order);

/* ---- aof_whole.c ---- */

/* Returns whether the node is whole, and syncs all writes. */
bool aof_whole_is_wanted(const struct persist *node);
/* Makes or retracts the claim, inside a barrier, while aof->ordering is false. */
void aof_whole_step(struct persist_lcore *l);
/* Takes the result of its order. */
void aof_whole_note_order(struct persist_lcore *l, const struct aof_order *order);
/* Returns whether the files of a start, which end at this position, meet the claim. If not, the
 * caller has the writer retract it. */
bool aof_whole_judge_files(struct persist_lcore *l, const struct aof_position *position,
			   bool is_damaged);
