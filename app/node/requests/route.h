/* app/node/requests/route.h - starts a command that does not run in a group. It becomes a waiter,
 * and runs here, inside the barrier or on another lcore. */
#pragma once
#include "app/node/requests/serve.h"

/* Identifies the call of a waiter again, after it has waited, and starts it. */
void serve_start_again(struct serve *serve, struct waiter *waiter);
/* Takes a command out of the client's input as a waiter, and starts it. No more input is
 * parsed until the reply is delivered, and the arguments stay where they are (R2). */
void serve_set_apart(struct serve *serve, struct client *client, const struct call *call,
		     const struct resp_command *command);
