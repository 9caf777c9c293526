/* app/serve/park.h - clients whose next command has found a slot busy. */
#pragma once
#include "app/serve/serve.h"

#define SERVE_RETRY_US 50 /* the shortest sleep while something waits for a slot */

/* Takes the locks of a client's call. Returns false if the call cannot run now; then
 * the caller either refuses it as BUSY, or parks its client. */
bool serve_lock(struct serve *serve, struct client *client, const struct call *call);
void serve_park(struct serve *serve, struct client *client);
/* Takes a client out of the parked ones. */
void serve_unpark(struct serve *serve, struct client *client);
/* Passes each parked client whose slot is free to retry(). Call it once a turn. */
void serve_retry_parked(struct serve *serve, uint64_t now_us,
			void (*retry)(struct serve *, struct client *));
