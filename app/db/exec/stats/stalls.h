/* app/db/exec/stats/stalls.h - records the turns that took LONG_TURN_US or longer (turn.h).
 *
 * Each gets an entry in COMMANDLOG's log "stall", with its longest phase and its slowest command.
 * That phase also gets a LATENCY sample and a SLOWLOG entry if it exceeds their thresholds, unless
 * it reports itself there, as commands do, or the thread was preempted.
 */
#pragma once
#include <stdint.h>

struct server;

/* Records the turn that has ended at ticks. Returns the name of its longest phase. */
const char *stall_note(struct server *server, uint64_t ticks, bool preempted);
