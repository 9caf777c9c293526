/* app/db/store/keyspace_handover.h - passes slot locks from one view to another, which is not known
 * yet. In between the locks are *reserved*: no view holds them, and no attempt to take them
 * succeeds. The caller orders the two steps, by a release and an acquire. */
#pragma once
#include <stdint.h>

struct keyspace;

/* Reserves the first so many locks that this view holds. */
void keyspace_hand_over(struct keyspace *ks, uint32_t count);
/* Takes a lock that is reserved, unless this view has done so already. */
void keyspace_take_over(struct keyspace *ks, uint32_t slot);
