/* app/db/exec/stats/stalls.h - records the turns that took LONG_TURN_US or longer (turn.h).
 *
 * Each gets an entry in COMMANDLOG's log "stall", with its longest phase and its slowest command.
 * That phase also gets a LATENCY sample if it exceeds the threshold, unless it reports itself
 * there, as commands do, or the thread was preempted. SLOWLOG is left to the commands.
 */
#pragma once
#include <stdint.h>

#include "proto/base/preempted.h"

struct server;

/* Records the turn that has ended at ticks. Returns the name of its longest phase. */
const char *stall_note(struct server *server, uint64_t ticks, enum preempted preempted);
