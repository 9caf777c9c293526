/* app/node/requests/wait.h - clients that wait for replicas (WAIT), for the disk (SAVE, SHUTDOWN)
 * or for the control lcore (CONFIG SET): each is looked at once a turn. */
#pragma once
#include "app/node/requests/serve.h"

/* All writes of the client lie below the stream's current end, so WAIT waits for that
 * offset. A client that has sent no command before waits for offset 0, as in Redis. Wrong arguments
 * are answered at once, by the handler. */
void serve_begin_wait(struct serve *serve, struct waiter *waiter);
void serve_answer_waits(struct serve *serve);
/* Queues a SAVE or SHUTDOWN that has begun in this barrier, until its outcome is known. Returns
 * false if the call waits for neither. */
bool serve_await_save(struct serve *serve, struct waiter *waiter);
/* Holds back the replies of a call that has changed the configuration since that version, until the
 * control lcore has applied it too. Returns false if the call has changed nothing. */
bool serve_await_config(struct serve *serve, struct waiter *waiter, uint64_t version);
void serve_answer_saves(struct serve *serve);
