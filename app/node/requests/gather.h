/* app/node/requests/gather.h - passes a command from one data lcore to the next
 * (app/db/exec/gather.h). */
#pragma once
#include "app/node/requests/serve.h"

/* Starts a call of ROUTE_GATHER, at home. Returns false without memory. */
bool serve_begin_gather(struct serve *serve, struct waiter *waiter);
/* Discards what the lcores have written for the call. */
void serve_drop_gathered(struct serve *serve, struct waiter *waiter);
/* Adds this lcore's share to the call, and sends it on. */
void serve_gather(struct serve *serve, struct waiter *waiter);
