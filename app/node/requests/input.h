/* app/node/requests/input.h - takes a client's commands from its input, and adds them to the group
 * or starts them as waiters. */
#pragma once
#include "app/node/requests/serve.h"

/* Handles the events of a connection. */
void serve_conn(struct serve *serve, struct conn *conn, uint64_t now_us);
/* Runs the client's commands, and ends it if its peer has left. The client goes on later if it has
 * a waiter, if it is parked, or if its replies wait for the stream. */
void serve_pump(struct serve *serve, struct client *client);
/* Does the same for a client that has just had a reply, and so gets nothing of a spent turn. */
void serve_pump_rest(struct serve *serve, struct client *client);
/* Does the same for a client that was parked, after trying its first command without a group. */
void serve_retry_alone(struct serve *serve, struct client *client);
