/* tests/sim/node/restarts.h - a standalone primary with appendonly, whose disk fails and which
 * crashes again and again. ledger.h has the invariants. In half of the seeds it has a replica with
 * the same faults, which must hold the primary's keys after each of them. */
#pragma once

struct world;

/* The world has one or two hosts, which have not been booted. */
void restarts_tell(struct world *w);
/* The same for a primary with only RDB files, and its replica. Only the primary crashes, and must
 * then serve all that the replica had (app/data/repl/recall.h). */
void restarts_tell_recall(struct world *w);
