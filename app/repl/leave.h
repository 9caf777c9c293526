/* app/repl/leave.h - a shutdown that may still fail or be aborted: SHUTDOWN, SIGTERM, SIGINT.
 *
 *     STAY --asked, in a barrier: writes wait--> REPLICAS --all caught up, or shutdown-timeout-->
 *     SAVING --on disk--> GONE: control ends the node
 *
 *     REPLICAS and SAVING go back to STAY at SHUTDOWN ABORT, or if the file could not be written.
 *
 * L1  The file has every write that was acknowledged: from the first step on writes wait, while
 *     reads and the bus go on.
 * L2  Nothing is appended to the stream any more, so that replicas which have all of it go on with
 *     +CONTINUE after the restart.
 * Written inside a barrier, or by data lcore 1.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct repl_lcore;

enum leave_state { LEAVE_STAY, LEAVE_REPLICAS, LEAVE_SAVING, LEAVE_GONE };

/* Progress of a shutdown, which control reports to the log and to systemd. */
enum leave_news { LEAVE_SILENT, LEAVE_SAVES, LEAVE_SAVE_FAILED, LEAVE_ABORTED, LEAVE_NEWS_KINDS };

struct leave {
	enum leave_state state;    /* written by set_state() of leave.c only */
	_Atomic uint64_t news;     /* asked * LEAVE_NEWS_KINDS + enum leave_news */
	unsigned words;            /* enum shutdown_word, of all requests together */
	uint64_t asked;            /* shutdowns so far */
	_Atomic uint64_t given_up; /* number of the last one that failed or was aborted */
	/* How long to wait for replicas, the offset that they must have, and the save to wait
	 * for. */
	uint64_t until_us, offset, save;
};

/* Inside a barrier: begins a shutdown, or aborts it. words: flags of enum shutdown_word. Returns
 * the error, or NULL. first: data lcore 1. */
const char *leave_ask(struct repl_lcore *first, unsigned words);
/* Each turn of data lcore 1: takes the next step when it is due. */
void leave_turn(struct repl_lcore *first);
/* Returns when leave_turn() is due, in monotonic microseconds; UINT64_MAX if never. */
uint64_t leave_next_at(const struct repl_lcore *first);
