/* tests/sim/node/restarts.h - a standalone primary with appendonly, whose disk fails and which
 * crashes again and again. ledger.h has the invariants. In half of the seeds it has a replica with
 * the same faults, which must hold the primary's keys after each of them. */
#pragma once

struct world;

/* The world has one or two hosts, which have not been booted. */
void restarts_tell(struct world *w);
