/* app/db/store/access.h - a word in each entry that records when, or how often, it was accessed.
 * Eviction and OBJECT read it.
 *
 *     recency     32 bits: time in units of 64 ms                  how long ago, up to four years
 *     frequency   24 bits: minute of the last access   8: counter  a logarithm: see access_again()
 *
 * The maxmemory-policy determines which of the two a word is. After a change of policy words are
 * wrong until their entries are accessed, as in Redis. The figures are those of Redis's LFU mode
 * (lfu-log-factor, lfu-decay-time).
 */
#pragma once
#include <stdint.h>

#include "proto/base/prng.h"

#define ACCESS_COUNT_FIRST 5u /* of a new entry, so that it is not evicted first */
#define ACCESS_COUNT_MAX   255u

struct access { /* the settings and the time; the owner keeps them up to date */
	bool frequency;
	bool frozen; /* CLIENT NO-TOUCH: accesses are not recorded */
	uint32_t log_factor;
	uint32_t decay_min; /* minutes until the counter loses one; 0: never */
	uint64_t now_ms;    /* Unix time */
	struct prng *prng;
};

/* Returns the word of a new entry. */
uint32_t access_first(const struct access *rule);
/* Returns the word after one more access. An LFU counter rises with a probability of 1 in (counter
 * - ACCESS_COUNT_FIRST) * log_factor + 1. */
uint32_t access_again(const struct access *rule, uint32_t word);
/* Returns the time since the last access, in steps of 64 ms. It is for words of recency. */
uint64_t access_idle_ms(const struct access *rule, uint32_t word);
/* Returns the Unix time of the last access, rounded down to such a step. */
uint64_t access_last_ms(const struct access *rule, uint32_t word);
/* Returns the counter, reduced by what it has lost since the last access. */
unsigned access_frequency(const struct access *rule, uint32_t word);
/* These return the word of an entry with this idle time or this counter, for RESTORE. */
uint32_t access_with_idle(const struct access *rule, uint64_t idle_ms);
uint32_t access_with_frequency(const struct access *rule, unsigned count);
