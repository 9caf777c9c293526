/* tests/sim/node/lossless/recovery.h - waits for a shard to recover, as INFO shows it.
 *
 * Nobody repairs a shard. Only one that has sync-census no may stop, if too few members are whole.
 * All of them must then say why, and it must recover when the directive is set.
 */
#pragma once
#include "tests/sim/node/lossless/faults.h"

/* Returns the primary's set, or 0 if the set is changing or the primary refuses writes or does not
 * answer. Without the mode, it returns two replicas. */
unsigned recovery_committed_set(const struct shard *s, unsigned primary);
/* Waits until one of these members acknowledges a write, while a fault lasts. Returns false after a
 * violation. */
bool recovery_await_write(struct episode *e, unsigned members, const char *after);
/* Starts the two other members of a shard of three. If both are whole, they must acknowledge a
 * write without the third. */
void recovery_await_two(struct episode *e, unsigned third);
/* Starts all members, and waits until one primary has been settled for a node timeout, has
 * acknowledged a write, and has two replicas in its set, and all members are whole. Then it assigns
 * the roles of the next episode. Returns false after a violation. */
bool recovery_await(struct episode *e, const char *after);
/* Waits until a shard that has recovered is also calm. A check that allows no further fault must
 * call this first. The roles may change. Returns false after a violation. */
bool recovery_await_calm(struct episode *e);
