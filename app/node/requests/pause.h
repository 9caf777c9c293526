/* app/node/requests/pause.h - commands that wait for the end of a pause (CLIENT PAUSE, a manual
 * failover, SHUTDOWN) or of a MIGRATE of their keys, or for their shard
 * (app/db/exec/sync_wait.h). */
#pragma once
#include "app/node/requests/serve.h"

/* Returns the stricter of the pauses of CLIENT PAUSE and of a manual failover. */
enum pause_level serve_pause_level(const struct serve *serve);
/* Returns whether an identified call has to wait for the end of a pause. */
bool serve_call_is_paused(const struct serve *serve, const struct call *call);
/* Returns whether a pause is over, and another lcore has yet to run the calls that it stopped. */
bool serve_others_resume(const struct serve *serve);
/* Lets a call wait for the end of a pause or of a MIGRATE of its keys, or for its shard. */
void serve_pause(struct serve *serve, struct waiter *waiter);
/* Ends paused calls whose clients have left. Call it once a turn. */
void serve_drop_left(struct serve *serve);
/* Passes the paused waiters to start() if they may be able to go on, and returns whether it did. */
bool serve_end_pause(struct serve *serve, uint64_t now_us,
		     void (*start)(struct serve *, struct waiter *));
/* Returns when the paused waiters next need a turn. */
uint64_t serve_pause_next_at(const struct serve *serve);
