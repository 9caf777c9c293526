/* app/repl/shutdown.h - a shutdown that may still fail or be aborted: SHUTDOWN, SIGTERM, SIGINT.
 *
 *     IDLE --asked, in a barrier: writes wait--> WAITING --replicas have caught up, or
 *     shutdown-timeout--> SAVING --on disk--> DONE: control ends the node
 *
 *     WAITING and SAVING go back to IDLE at SHUTDOWN ABORT, or if the file could not be written.
 *
 * L1  The file has every write that was acknowledged: from the first step on writes wait, while
 *     reads and the bus go on.
 * L2  Nothing is appended to the stream after the file's offset, so that replicas which have all of
 *     it go on with +CONTINUE after the restart.
 * Written inside a barrier, or by data lcore 1.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct repl_lcore;
struct text;

enum shutdown_state { SHUTDOWN_IDLE, SHUTDOWN_WAITING, SHUTDOWN_SAVING, SHUTDOWN_DONE };

/* Progress of a shutdown, which control reports to the log and to systemd. */
enum shutdown_event {
	SHUTDOWN_EVENT_NONE,
	SHUTDOWN_EVENT_SAVING,
	SHUTDOWN_EVENT_SAVE_FAILED,
	SHUTDOWN_EVENT_ABORTED,
	SHUTDOWN_EVENT_COUNT
};

struct shutdown {
	enum shutdown_state state; /* written by set_state() of shutdown.c only */
	_Atomic uint64_t event;    /* asked * SHUTDOWN_EVENT_COUNT + enum shutdown_event */
	bool asks_replica; /* SHUTDOWN FAILOVER: shutdown_act() is to ask a replica to take over */
	bool has_asked;
	unsigned words;            /* enum shutdown_word, of all requests together */
	uint64_t asked;            /* shutdowns so far */
	_Atomic uint64_t given_up; /* number of the last one that failed or was aborted */
	/* How long to wait for replicas, the offset that they must have, and the save to wait
	 * for. */
	uint64_t until_us, offset, save;
};

/* Inside a barrier: begins a shutdown, or aborts it. words: flags of enum shutdown_word. Returns
 * the error, or NULL. first: data lcore 1. */
const char *shutdown_ask(struct repl_lcore *first, unsigned words);
/* Each turn of data lcore 1: takes the next step when it is due. */
void shutdown_turn(struct repl_lcore *first);
/* Returns whether shutdown_act() has work for this lcore, inside a barrier. */
bool shutdown_wants_barrier(const struct repl_lcore *l);
void shutdown_act(struct repl_lcore *l);
/* Returns when shutdown_turn() is due, in monotonic microseconds; UINT64_MAX if never. */
uint64_t shutdown_next_at(const struct repl_lcore *first);
/* Appends the line of INFO server about a shutdown in progress. */
void shutdown_info(const struct repl_lcore *l, struct text *out);
