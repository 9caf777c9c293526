/* app/db/store/order.h - maps integers and scores to 64-bit keys whose unsigned order is that of
 * the numbers. */
#pragma once
#include <stdint.h>
#include <string.h>

#define SIGN_BIT (UINT64_C(1) << 63)

static inline uint64_t
number_key(int64_t number)
{
	return (uint64_t)number ^ SIGN_BIT;
}

static inline int64_t
key_number(uint64_t key)
{
	return (int64_t)(key ^ SIGN_BIT);
}

/* The bits of negative scores are inverted, so that they are in order, below all others. -0 is
 * 0. */
static inline uint64_t
score_key(double score)
{
	uint64_t bits;
	if (score == 0)
		score = 0;
	memcpy(&bits, &score, sizeof(bits));
	return bits & SIGN_BIT ? ~bits : bits | SIGN_BIT;
}

static inline double
key_score(uint64_t key)
{
	uint64_t bits = key & SIGN_BIT ? key & ~SIGN_BIT : ~key;
	double score;
	memcpy(&score, &bits, sizeof(score));
	return score;
}
