/* tests/sim/node/chaos/damage.h - scenarios in which the primary of slot 0 restarts with bad files.
 * All nodes of its shard must end with the keys from before, and no excuse applies. */
#pragma once

/* Flips 10 bits, one for each restart. */
void damage_flip_bits(void);
/* Restores an old folder 4 times, with and without its nodes.conf. */
void damage_restore_folders(void);
/* Restores a folder from before two failovers, with its nodes.conf. */
void damage_restore_epoch(void);
/* Flips a bit while the replica is down, for longer than a sound primary would wait. */
void damage_without_replica(void);
