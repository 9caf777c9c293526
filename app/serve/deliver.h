/* app/serve/deliver.h - copies a waiter's reply to its client, and resumes the client. */
#pragma once
#include "app/serve/serve.h"

/* Gives the replies to the client, frees the waiter, and resumes the client. Call it at home. */
void serve_deliver(struct serve *serve, struct waiter *waiter);
/* Delivers the replies of the waiters in QUEUE_ANSWERED. */
void serve_return_acted(struct serve *serve);
