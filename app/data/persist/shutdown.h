/* app/data/persist/shutdown.h - a shutdown that may still fail or be aborted: SHUTDOWN, SIGTERM,
 * SIGINT.
 *
 *     IDLE --asked, in a barrier: writes wait--> WAITING --replicas have caught up, or
 *     shutdown-timeout--> SAVING --on disk--> DONE: control ends the node
 *
 * With FAILOVER, a cluster primary takes these steps before it saves:
 *
 *     WAITING --it names a successor--> HANDING_OVER --it is a replica, or 2 s--> WAITING
 *     WAITING --it is a replica--> REDIRECTING --its clients know--> SAVING
 *
 * The latter also applies to a primary that is replaced without having asked for it. A node that
 * had lost its slots before the request works on as usual at first, so it stays a good replica:
 *
 *     IDLE --> LINGERING --its clients know--> WAITING
 *
 * A node also lingers until a MIGRATE under way has ended. After NOW or shutdown-timeout, the keys
 * of that MIGRATE stay here, although the target may have them too.
 *
 * Each step goes back to IDLE at SHUTDOWN ABORT, or if a file could not be written. SAVING is
 * skipped if there is nothing to save.
 *
 * - The file has every write that was acknowledged: from the first step on writes wait, while
 *   reads and the bus go on.
 * - Rule "The stream ends with the file". Nothing is appended to the stream after the file's
 *   offset, so that replicas which have all of it go on with +CONTINUE after the restart.
 * - A save under way becomes the last one if nothing has changed since its cut. Otherwise it is
 *   given up, and what it has not written yet is dropped.
 * - A node that has handed over pauses nothing, and replies MOVED until it ends. It does not
 *   connect to the new primary: a full sync would delete the keys that it is about to save, and
 *   with sync-replication it would join a set that it leaves at once. Its keys grow old, so
 *   it redirects READONLY clients too, and invalidates what tracking clients have cached.
 * - SHUTDOWN ABORT prolongs HANDING_OVER until the successor has won or given up, because it
 *   would lack the writes that were resumed.
 * - Rule "Staying for MOVED". Some client libraries learn of a new owner only by MOVED. So the node
 *   stays until each connection that used its slots has had one or has ended, and none has been
 *   needed for 1 s. NOW ends that wait. So does shutdown-timeout, from the request or from an
 *   earlier loss.
 *
 * The state is written inside a barrier, or by data lcore 1.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

struct persist;
struct persist_lcore;
struct text;

enum shutdown_state {
	SHUTDOWN_IDLE,
	SHUTDOWN_LINGERING,
	SHUTDOWN_WAITING,
	SHUTDOWN_HANDING_OVER,
	SHUTDOWN_REDIRECTING,
	SHUTDOWN_SAVING,
	SHUTDOWN_DONE,
};

static inline bool
shutdown_may_become(enum shutdown_state from, enum shutdown_state to)
{
	static const uint8_t next[] = {
		[SHUTDOWN_IDLE] = (1u << SHUTDOWN_LINGERING) | (1u << SHUTDOWN_WAITING),
		[SHUTDOWN_LINGERING] = (1u << SHUTDOWN_IDLE) | (1u << SHUTDOWN_WAITING),
		[SHUTDOWN_WAITING] = (1u << SHUTDOWN_IDLE) | (1u << SHUTDOWN_HANDING_OVER) |
				     (1u << SHUTDOWN_REDIRECTING) | (1u << SHUTDOWN_SAVING) |
				     (1u << SHUTDOWN_DONE),
		[SHUTDOWN_HANDING_OVER] = (1u << SHUTDOWN_IDLE) | (1u << SHUTDOWN_WAITING),
		[SHUTDOWN_REDIRECTING] =
			(1u << SHUTDOWN_IDLE) | (1u << SHUTDOWN_SAVING) | (1u << SHUTDOWN_DONE),
		[SHUTDOWN_SAVING] = (1u << SHUTDOWN_IDLE) | (1u << SHUTDOWN_DONE),
		[SHUTDOWN_DONE] = 0,
	};
	return (next[from] & (1u << to)) != 0;
}

/* Progress of a shutdown, which control reports to the log and to systemd. */
enum shutdown_event {
	SHUTDOWN_EVENT_NONE,
	SHUTDOWN_EVENT_REDIRECTING,
	SHUTDOWN_EVENT_SAVING,
	SHUTDOWN_EVENT_SAVE_FAILED,
	SHUTDOWN_EVENT_AOF_INCOMPLETE,
	SHUTDOWN_EVENT_ABORTED,
	SHUTDOWN_EVENT_COUNT
};

struct shutdown {
	_Atomic enum shutdown_state state; /* written by set_state() of shutdown.c only */
	_Atomic uint64_t event;            /* asked * SHUTDOWN_EVENT_COUNT + enum shutdown_event */
	unsigned words;                    /* enum shutdown_word, of all requests together */
	uint64_t asked;                    /* shutdowns so far */
	_Atomic uint64_t given_up;         /* number of the last one that failed or was aborted */
	uint64_t until_us;                 /* end of the wait for replicas, and of REDIRECTING */
	uint64_t step_until_us;            /* end of LINGERING, HANDING_OVER or REDIRECTING */
	_Atomic uint32_t
		untold;   /* a bit for each data lcore whose clients may still need a MOVED */
	bool had_slots;   /* when WAITING began */
	bool step_is_due; /* the next step needs a barrier */
	uint64_t save;    /* number of the save to wait for */
};

/* Inside a barrier: begins a shutdown, or aborts it. words: flags of enum shutdown_word. Returns
 * the error, or NULL. first: data lcore 1. */
const char *shutdown_ask(struct persist_lcore *first, unsigned words);
/* Any data lcore: leaves the request to shutdown_act() in its next barrier. */
void shutdown_ask_later(struct persist_lcore *l, unsigned words);
/* Any data lcore, during a long script: returns the error if a shutdown with NOSAVE would fail.
 * Otherwise all scripts end, and the shutdown can neither fail nor be aborted. */
const char *shutdown_ask_while_busy(void *persist_lcore, unsigned words);
/* Data lcore 1: gives up every save, rewrite and full sync. */
void shutdown_end_snapshots(struct persist *node);
/* Inside a barrier, in WAITING: a replica is being asked to take over. */
void shutdown_hand_over(struct persist_lcore *first);
/* The background job (background.h). Its act also begins the shutdown that a signal asks for. */
bool shutdown_turn(struct persist_lcore *l);
uint64_t shutdown_next_at(const struct persist_lcore *l);
bool shutdown_wants_barrier(const struct persist_lcore *l);
void shutdown_act(struct persist_lcore *l);
/* Appends the line of INFO server about a shutdown in progress. */
void shutdown_info(const struct persist_lcore *l, struct text *out);
