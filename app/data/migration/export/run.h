/* app/data/migration/export/run.h - the one export that a node runs at a time. Further jobs wait in
 * the table, oldest first. This header is private to export/.
 *
 * The run belongs to the lcore of its main channel. Only the sender, and with Redis's protocol the
 * second channel, may be on another lcore. A function's parameter l is the lcore that calls it: the
 * run's own, or the actor of a barrier.
 */
#pragma once
#include "app/data/migration/export/channel.h"
#include "app/data/migration/export/export.h"
#include "app/data/migration/export/filter.h"
#include "app/data/migration/export/sender.h"
#include "app/data/migration/export/states.h"
#include "app/data/migration/partner.h"
#include "app/data/migration/trim.h"
#include "app/data/migration/waits.h"
#include "app/db/exec/admit/held_slots.h"

struct export_run {
	struct job *job; /* NULL: there is no run */
	struct migration_lcore *lcore;
	enum export_state state;
	enum export_end end;
	bool wants_barrier;
	struct export_facts facts; /* some are noted as they happen, the others in each turn */
	struct slot_bitmap slots;
	struct partner partner;
	struct waits waits;
	uint32_t table_generation; /* of the slot table when facts.owner was found */
	/* The target. */
	struct channel main, second;
	bool target_is_pollis, target_has_restore;
	uint32_t lines_read, lines_left; /* of the message that is arriving */
	char detail[LINK_LINE_MAX];      /* its error */
	uint64_t acked;                  /* Redis: the bytes of changes that it has applied */
	/* The changes. */
	struct filter filter;
	bool reads_stream;
	uint64_t read_offset, pause_offset;
	char history[REPL_ID_LEN];
	bool pause_is_sent; /* all changes before the pause are in filter.out, or have left */
	/* The handover. */
	uint64_t pause_ms;                 /* its limit, which the target may have been told */
	bool announced;                    /* our replicas know that the slots are offered */
	bool grant_is_out;                 /* the target may know of it */
	bool has_arrived;                  /* our view has had the slots in the target's shard */
	bool inherited;                    /* another primary or process has made the grant */
	uint64_t counted_from, checked_us; /* see own_replicas.h; when they were asked, or 0 */
	struct held_slots held;
	struct trim trim;
	bool trimmed;
	/* These are monotonic times; 0: not yet. */
	uint64_t heard_us, ack_at_us, snapshot_us, drained_us, paused_us, pause_until_us,
		gathered_us;
	uint64_t grants_at_us, given_us, back_at_us;
	uint64_t left_us;       /* since when our view has other owners for all slots */
	uint64_t newline_at_us; /* it belongs to the second channel's lcore */
};

struct exports {
	struct export_run run;
	struct sender sender; /* its snapshot may outlive the run */
	/* An export has switched the feed on, when the node had had so many replicas. */
	bool began_feed;
	uint32_t replicas_taken;
};

static inline struct export_run *
run_of(const struct migration_lcore *l)
{
	return &l->node->exports->run;
}

/* ---- export.c; inside a barrier ---- */

/* Makes a job the run of l, in this state. client is the main channel, or NULL. */
void export_begin_run(struct migration_lcore *l, struct job *job, enum export_state state,
		      struct client *client);
/* Begins the oldest job that waits, unless there is a run. */
void export_begin_next(struct migration_lcore *l);
/* Returns the timeout of a pause. */
uint64_t export_pause_ms(const struct migration_lcore *l, enum job_protocol protocol);

/* ---- target.c: the dialogue with the target ---- */

/* Queues the command that belongs to the state which the run has just entered. */
void target_tell(struct export_run *r);
/* Connects, reads Valkey's messages, and sends keepalives. */
void target_turn(struct export_run *r, uint64_t now_us);
/* Sends keepalives on the second channel until the snapshot begins. Its own lcore calls this. */
void target_keep_waiting(struct export_run *r, uint64_t now_us);
/* Returns whether nothing has come from the target for too long. */
bool target_is_silent(const struct export_run *r, uint64_t now_us);
/* Queues the grant. */
void target_grant(struct export_run *r);

/* ---- grant.c: from the grant until the slots have a new owner, or are ours again ---- */

/* Returns whether a grant to the target's shard is final (states.h "Paused after the grant"). */
bool grant_is_final(const struct export_run *r);
/* Asks for the note of cluster/slots/grant_note.h if the run needs it. Returns whether that has yet
 * to reach the disk. */
bool grant_ask_for_note(const struct export_run *r);
/* Finds out which replicas the grant will wait for. Returns whether that is still under way. */
bool grant_check_replicas(struct export_run *r, uint64_t now_us);
/* Does the work of entering EXPORT_GRANTED. With a target that commits, it needs a barrier. */
void grant_begin(struct migration_lcore *l, uint64_t now_us);
/* Goes on in that state, and completes its facts. */
void grant_turn(struct export_run *r, uint64_t now_us);
/* Answers CLUSTER SYNCSLOTS READY of the node with this index, inside a barrier. */
void grant_answer(struct migration_lcore *l, struct span name, unsigned slot, uint32_t asker,
		  struct resp_writer *w);

/* ---- changes.c: from the replication stream to the target ---- */

/* These begin to collect the changes from now on, and give up the stream. The third switches the
 * feed off again if nothing else needs it. The first and the third need a barrier. */
void changes_begin(struct migration_lcore *l);
void changes_end(struct export_run *r);
void changes_release_feed(struct migration_lcore *l);
/* Filters and sends a limited number of bytes. Returns true if there was work. */
bool changes_turn(struct export_run *r);

/* ---- hold.c: the slots from the pause on ---- */

enum export_owner hold_find_owner(const struct export_run *r);
/* The next three run inside a barrier. The first pauses writes. The second
 * releases the slots that are still ours, and prepares r->trim for the others. The third ends what
 * the first has begun. */
void hold_begin(struct migration_lcore *l);
void hold_narrow(struct migration_lcore *l);
void hold_end(struct migration_lcore *l);
/* Appends the record of the grant, inside a barrier. It sets r->announced, or a fault. */
void hold_announce(struct migration_lcore *l);
/* While our view has other owners for the granted slots, their keys are hidden, and writes without
 * keys run. The first returns whether the second has to apply that, inside a barrier. */
bool hold_is_outdated(const struct export_run *r);
void hold_follow_owner(struct migration_lcore *l);
