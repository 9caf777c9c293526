/* app/serve/cork.h - replies to writes leave after the replication stream that has those writes. */
#pragma once
#include "app/serve/serve.h"

/* Makes the client's replies wait for the stream if the call may write. Call it
 * before the call runs, or before its reply from another lcore is queued. */
void serve_cork(struct serve *serve, struct client *client, const struct call *call);
/* Returns whether the client's next commands have to wait for another turn. */
bool serve_cork_ends_turn(struct serve *serve, const struct client *client);
void serve_forget_cork(struct serve *serve, struct client *client); /* the client ends */
/* Does the work of serve_begin_corks(). resume() gets each client whose wait is over. */
unsigned serve_start_cork_turn(struct serve *serve,
			       void (*resume)(struct serve *, struct client *));
uint64_t serve_cork_next_at(const struct serve *serve);
