/* tests/sim/node/excuses.h - every reason for which an oracle accepts what it would otherwise
 * report. tests/sim/node/EXEMPTIONS.md explains each.
 *
 * An *exemption* is a limit of the design, most of which Redis has too. The faults of Pollis that
 * are not fixed yet are in chaos/known.c.
 */
#pragma once
#include <stdint.h>

#define EXEMPTIONS(X)                                                                              \
	X(UNSAVED_WRITE)                                                                           \
	X(UNREPLICATED_WRITE)                                                                      \
	X(REPLICA_OVERWRITTEN)                                                                     \
	X(STALE_PRIMARY)                                                                           \
	X(OPEN_SLOT_LOSS)                                                                          \
	X(OPEN_SLOT_STOPS)                                                                         \
	X(RESHARD_RESUMED)                                                                         \
	X(OLD_KEYS_LOADED)                                                                         \
	X(TOO_FEW_NODES)                                                                           \
	X(MEMBER_AWAITED)                                                                          \
	X(CENSUS_ALLOWED)                                                                          \
	X(SHARD_STOPS)                                                                             \
	X(NO_COPY_LEFT)                                                                            \
	X(CLUSTER_GIVEN_UP)                                                                        \
	X(WRITE_WITHOUT_WAIT)                                                                      \
	X(REPLICA_FILE_REMOVED)                                                                    \
	X(REPLICA_REASSIGNED)                                                                      \
	X(REPLICA_FORCED)

#define EXCUSE_VALUE(name) name,
enum excuse { NO_EXCUSE, EXEMPTIONS(EXCUSE_VALUE) EXCUSE_COUNT };

/* Begins new counts, which later children share. */
void excuses_reset(void);
void excuses_begin(uint64_t seed);
/* Counts the excuse for what the text describes. With NO_EXCUSE, the seed fails. */
void excuse(enum excuse why, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Returns whether a shard of the current seed has stopped, and waited for its operator. */
bool excuses_show_a_wait(void);
/* Returns how many seeds have needed it. */
uint64_t excuse_seeds(enum excuse why);
void excuses_print(void);
