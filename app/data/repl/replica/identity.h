/* app/data/repl/replica/identity.h - in a cluster, a replica sends PSYNC only to the node that it
 * means to follow (cluster/RULES.md "The node at the primary's address"). Another node at that
 * address would replace its keys.
 *
 *     CLUSTER MYID  -->
 *                   <--  the expected id: go on
 *                   <--  another id: the link ends
 *                   <--  an error: wait until the primary has answered a newer PING on the bus
 *
 * Only data lcore 1 calls these functions.
 */
#pragma once
#include <stdbool.h>

#include "app/data/repl/replica/sync_end.h"
#include "proto/base/span.h"

struct repl_lcore;

/* Judges the answer to CLUSTER MYID: the line with the id, or an error. Returns why the link ends,
 * or SYNC_END_NONE. */
enum sync_end identity_on_answer(struct repl_lcore *l, struct span answer);
/* Returns whether PSYNC may be sent. When that becomes true, the control lcore wakes this one. */
bool identity_allows_psync(const struct repl_lcore *l);
