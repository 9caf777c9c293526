/* app/node/requests/deliver.h - copies a waiter's reply to its client, and resumes the client. */
#pragma once
#include "app/node/requests/serve.h"

/* Gives the replies to the client, frees the waiter, and resumes the client. Call it at home. */
void serve_deliver(struct serve *serve, struct waiter *waiter);
/* Delivers the replies of the waiters in QUEUE_ANSWERED. */
void serve_return_acted(struct serve *serve);
/* Abandons all held output if the generation of the fences has changed, and returns whether it
 * has. Call it after a barrier, before a command runs. */
bool serve_follow_fences(struct serve *serve);
