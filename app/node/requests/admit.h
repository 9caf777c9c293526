/* app/node/requests/admit.h - decides whether a call runs now. First attempts, retries, the barrier
 * and a busy node all ask here. */
#pragma once
#include "app/node/requests/serve.h"
#include "app/node/requests/verdict.h"

/* Returns the verdict on an identified call, as far as that needs no lock. It changes neither the
 * node nor the client, and only notes in the call which state it has seen. */
enum verdict serve_judge(const struct serve *serve, const struct client *client, struct call *call);
/* Judges a call, and takes the locks that it needs to run here. The caller must act on the verdict,
 * and release the locks whatever that is. */
enum verdict serve_admit(struct serve *serve, struct client *client, struct call *call);
/* Does the same for a call of the group, which runs here and never in the middle of a script. */
enum verdict serve_admit_grouped(struct serve *serve, struct client *client, struct call *call);
/* Returns whether the call may take long, and so has to wait for a later turn. */
bool serve_must_yield(const struct serve *serve, const struct call *call);
