/* tests/sim/node/chaos/recovery.h - the third oracle: when the faults have ended, every slot takes
 * writes again within 5 node timeouts and 70 s, with no operator.
 *
 * That time covers the detection of a failure, Redis's wait after one failed election,
 * repl-timeout, and a full sync. Nodes that stay down are still down meanwhile. When they are back,
 * the cluster has as long to come to rest, and must then have the same keys on all nodes of a
 * shard.
 */
#pragma once

/* Ends the round, and pauses the clients. */
void recovery_check(void);
/* Waits until all nodes run, agree and are in sync, and no slot moves. */
void recovery_await_rest(void);
