/* tests/sim/node/lossless/steps.h - the steps of which schedules consist. P is the primary, R and Q
 * are the replicas of its set, and S is a spare. */
#pragma once
#include "cluster/sync/sync_facts.h"
#include "tests/sim/node/lossless/faults.h"

#define LONG_LEASE_US (SYNC_LEASE_MS_MAX * UINT64_C(1000))
#define SHUTDOWN_US   15000000
#define MESSAGE_US    15000 /* enough for a few messages and disk writes, in most seeds */

/* They learn of no election from now on. A primary keeps serving for a node timeout. */
void step_deafen(unsigned members);
bool step_await_write(const struct episode *e, unsigned member, uint64_t patience_us);
bool step_await_promotion(const struct episode *e, unsigned member);
/* The result follows the member's records until it ends. */
const struct roster *step_last_roster(const struct episode *e, unsigned member);
/* CLUSTER FAILOVER FORCE. The second function also waits for the result. */
void step_force(const struct episode *e, unsigned member);
void step_take_over(const struct episode *e, unsigned member);
/* The replica misses writes that P acknowledges with the other one. */
void step_let_lag(const struct episode *e, unsigned replica);
/* Q lags until the set is R alone. */
void step_shrink_set(const struct episode *e);
/* Waits for the end of a member that shuts down, and kills it at that time. */
void step_await_end(const struct episode *e, unsigned member, uint64_t until_us);
/* Ends members in order, with a save. */
void step_shut_down(const struct episode *e, const unsigned *members, unsigned count);
/* Sends P a large write, and does not wait for its reply. */
void step_write_ballast(const struct episode *e);
void step_set_node_timeout(struct shard *s, uint64_t us);
