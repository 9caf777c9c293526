/* app/node/requests/park.h - clients whose next command has to wait. */
#pragma once
#include "app/node/requests/serve.h"
#include "app/node/requests/verdict.h"

#define SERVE_RETRY_US 50 /* the shortest sleep while something waits for a slot */

/* Returns whether the client's command has lost its slot so often that it needs a barrier. */
bool serve_is_starved(const struct client *client);
/* Parks a client that has more input, if the turn's share is spent. Returns whether it did. */
bool serve_park_if_spent(struct serve *serve, struct client *client);
void serve_park(struct serve *serve, struct client *client, enum verdict verdict);
/* Takes a client out of the parked ones. */
void serve_unpark(struct serve *serve, struct client *client);
/* Passes each parked client whose slot is free to retry(). It stops when the turn's share is
 * spent. */
void serve_retry_parked(struct serve *serve, uint64_t now_us,
			void (*retry)(struct serve *, struct client *));
