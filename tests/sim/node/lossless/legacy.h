/* tests/sim/node/lossless/legacy.h - lets a replica pass for one of release a426d8bf.
 *
 * The network blanks the word MARKS in each handshake that the replica receives, so it answers
 * MEMBER, as that release does. Its primary then adds it by a legacy roster, under which it also
 * consents in the old form. Unlike that release it keeps a mark, so it must not restart meanwhile.
 */
#pragma once
#include "tests/sim/node/lossless/faults.h"

/* Takes effect at the member's next handshake. */
void legacy_begin(unsigned member);
/* Until it has had a full sync, it is a violation if a primary lets that member continue. */
void legacy_expect_full_sync(void);
/* Makes Q such a member, and waits until P has taken it back into its set. Returns false after a
 * violation. */
bool legacy_join(struct episode *e);
/* For so long, it is a violation if P names that member in a roster that is not legacy. */
void legacy_watch_roster(const struct episode *e, uint64_t us);
/* Ends all faults, waits for the shard to recover, and upgrades the member. */
void legacy_end(struct episode *e);
