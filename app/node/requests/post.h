/* app/node/requests/post.h - mails waiters, parts of replies and published messages to other
 * lcores. */
#pragma once
#include "app/node/requests/serve.h"

/* Mails a waiter to waiter->to, now or when there is room (serve.h "Queued mail"). */
void serve_post(struct serve *serve, struct waiter *waiter);
/* Returns a part that has been sent to the lcore that made it (waiter.h
 * "The allocating lcore frees"). */
void serve_part_done(void *serve_owner, void *object);
/* Does the same for all parts of a list that will not be sent. */
void serve_drop_parts(struct serve *serve, struct remote_parts *parts);
/* Sends the mail that had found a ring full. */
void serve_post_waiting(struct serve *serve);
/* Sends a waiter on to another lcore, after all that its commands have done here. */
void serve_pass_on(struct serve *serve, struct waiter *waiter, unsigned to);
