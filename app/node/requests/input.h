/* app/node/requests/input.h - takes a client's commands from its input, and adds them to the group
 * or starts them as waiters. */
#pragma once
#include "app/node/requests/serve.h"

/* Runs the client's commands. The client goes on later if it has a waiter, if it is parked, or if
 * its replies wait for the stream. */
void serve_pump(struct serve *serve, struct client *client);
/* Ends a client whose peer has sent a FIN: now, or when its commands have run. Call it after
 * serve_pump(). */
void serve_end_half_closed(struct serve *serve, struct client *client);
