/* app/db/store/key_search.h - searches sorted keys of eight bytes. No branch depends on a key, and
 * the three loads of a step wait for memory together. */
#pragma once
#include "proto/base/bytes.h"

/* Returns how many of count > 0 keys are below this one. They are stride bytes apart. */
static inline unsigned
keys_below(const void *keys, size_t stride, unsigned count, uint64_t key)
{
	unsigned below = 0;
	for (unsigned step = 1u << ((31 - __builtin_clz(count)) & ~1); step > 0; step /= 4) {
		unsigned quarters = 0;
#pragma GCC unroll 3
		for (unsigned i = 1; i <= 3; i++) {
			unsigned end = below + i * step < count ? below + i * step : count;
			quarters += load_le64((const uint8_t *)keys + (end - 1) * stride) < key;
		}
		below += quarters * step;
	}
	return below < count ? below : count;
}
