/* app/node/requests/busy_waiters.h - what waiters get while a script runs for longer than
 * busy-reply-threshold. */
#pragma once
#include "app/node/requests/serve.h"

/* Answers a waiter with -BUSY if that is due, and returns whether it did. */
bool serve_refuse_as_busy(struct serve *serve, struct waiter *waiter);
/* Mails a WATCH to the lcore whose BUSY script holds its slot, and returns whether it did. That
 * lcore calls serve_run_lent(). */
bool serve_lend_watch(struct serve *serve, struct waiter *waiter);
void serve_run_lent(struct serve *serve, struct waiter *waiter);
/* Refuses the calls that wait for the barrier while a long script keeps it. Call it
 * once a turn. */
void serve_refuse_acting(struct serve *serve);
