/* app/bench/zipf.h - chooses among keys so that the n-th has the weight 1 / n^exponent.
 *
 * The first two weights are exact. The others follow the integral of the density, which is off by
 * less than 1 %. So no table is needed, which would take the server's place in the cache.
 */
#pragma once
#include <stdint.h>

struct zipf {
	uint32_t keys;
	double power;     /* 1 - exponent */
	double head, sum; /* the weight of the first two keys, and of all */
	double tail_from; /* 2.5^power, where the integral begins */
};

/* keys is at least 1, and exponent is in [0, 1). */
void zipf_init(struct zipf *z, uint32_t keys, double exponent);
/* Maps a uniform random number to a key below z->keys. Key 0 is the most frequent. */
uint32_t zipf_rank(const struct zipf *z, uint32_t random);
