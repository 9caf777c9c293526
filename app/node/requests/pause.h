/* app/node/requests/pause.h - commands that wait for the end of a pause (CLIENT PAUSE, a manual
 * failover, SHUTDOWN) or of a MIGRATE of their keys, or for their shard
 * (app/db/exec/admit/sync_wait.h). */
#pragma once
#include "app/node/requests/serve.h"
#include "app/node/requests/verdict.h"

/* Returns which commands wait now. It calls pause_settle() if none does. */
enum pause_level serve_pause_level(const struct serve *serve);
/* Returns whether these reasons (app/db/exec/stops.h) delay an identified call. */
bool pause_holds(const struct serve *serve, const struct call *call, uint32_t stops);
/* Lets keys expire again if a pause is over. Call it before a command runs. */
void pause_settle(const struct serve *serve);
/* Returns whether a pause is over, and another lcore has yet to run the calls that it stopped. */
bool serve_others_resume(const struct serve *serve);
/* Records what a call waits for. Its client must be parked before the next retry. */
void pause_note(struct serve *serve, struct call *call, enum verdict verdict);
/* These enclose a retry of all paused clients. The first returns false if none can go on. */
bool pause_begin_retry(struct serve *serve, uint64_t now_us);
void pause_end_retry(const struct serve *serve);
/* Returns when the paused clients next need a turn. */
uint64_t serve_pause_next_at(const struct serve *serve);
