/* tests/unit/app/net/tcp/test_sources.c - counts per address against an array. */
#include "app/net/tcp/sources.h"

#include <stdlib.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define CONNS     64u
#define ADDRESSES 90u
#define STEPS     200000u
#define MOST      5u

START_TEST(counts_are_those_of_an_array_whoever_comes_and_goes)
{
	struct sources s;
	struct prng prng;
	uint32_t counts[ADDRESSES] = {0}, total = 0;
	void *memory = calloc(1, sources_size(CONNS));
	prng_seed(&prng, 1);
	sources_init(&s, memory, CONNS, MOST, 0x123456789abcdefull);
	for (unsigned step = 0; step < STEPS; step++) {
		uint32_t i = (uint32_t)prng_below(&prng, ADDRESSES);
		uint32_t address = i * 0x01000193u;
		if (prng_below(&prng, 2) == 0 && total < CONNS) {
			bool allowed = sources_add(&s, address_from_ipv4(address));
			ck_assert(allowed == (counts[i] < MOST));
			counts[i] += allowed;
			total += allowed;
		} else if (counts[i] > 0) {
			sources_remove(&s, address_from_ipv4(address));
			counts[i]--;
			total--;
		}
	}
	for (uint32_t i = 0; i < ADDRESSES; i++)
		for (; counts[i] > 0; counts[i]--)
			sources_remove(&s, address_from_ipv4(i * 0x01000193u));
	for (size_t i = 0; i < sources_size(CONNS) / sizeof(struct source); i++)
		ck_assert_uint_eq(s.at[i].count, 0);
	free(memory);
}
END_TEST

int
main(void)
{
	return RUN_CASES("sources", counts_are_those_of_an_array_whoever_comes_and_goes);
}
