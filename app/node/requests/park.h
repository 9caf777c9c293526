/* app/node/requests/park.h - clients whose next command has to wait. */
#pragma once
#include "app/node/requests/serve.h"

#define SERVE_RETRY_US 50 /* the shortest sleep while something waits for a slot */

/* Takes the locks of a client's call. Returns false if the call cannot run now; then
 * the caller either refuses it as BUSY, or parks its client. Without can_wait only a lock stops
 * it. */
bool serve_admit(struct serve *serve, struct client *client, const struct call *call,
		 bool can_wait);
/* Returns whether the call may take long, and so has to wait for a later turn. */
bool serve_puts_off(struct serve *serve, const struct call *call);
/* Parks a client that has more input, if the turn's share is spent. Returns whether it did. */
bool serve_put_off_if_spent(struct serve *serve, struct client *client);
void serve_park(struct serve *serve, struct client *client);
/* Takes a client out of the parked ones. */
void serve_unpark(struct serve *serve, struct client *client);
/* Passes each parked client whose slot is free to retry(). It stops when the turn's share is
 * spent. */
void serve_retry_parked(struct serve *serve, uint64_t now_us,
			void (*retry)(struct serve *, struct client *));
