/* tests/sim/node/excuses.c - counts the excuses of all seeds. */
#include "tests/sim/node/excuses.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/shared.h"

#define EXEMPTION(name) [name] = "exemption " #name,

static char names[EXCUSE_COUNT][48] = {EXEMPTIONS(EXEMPTION)};
static struct {
	_Atomic uint64_t times, seeds, first_seed;
} * counts;
static uint64_t current_seed, used; /* the latter is the set of that seed's excuses */

static const char *
name_of(enum excuse why)
{
	for (char *c = names[why]; *c != '\0'; c++)
		*c = (char)tolower(*c);
	return names[why];
}

void
excuses_reset(void)
{
	counts = shared_zeroes(EXCUSE_COUNT * sizeof(*counts));
}

void
excuses_begin(uint64_t seed)
{
	used = 0;
	current_seed = seed;
}

void
excuse(enum excuse why, const char *format, ...)
{
	char what[512];
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(what, sizeof(what), format, arguments);
	va_end(arguments);
	if (why == NO_EXCUSE) {
		violate("%s", what);
		return;
	}
	env_say("==== %s: %s", name_of(why), what);
	if (counts[why].times++ == 0)
		counts[why].first_seed = current_seed;
	counts[why].seeds += (used >> why & 1) == 0;
	used |= 1ull << why;
}

bool
excuses_show_a_wait(void)
{
	return (used & (1ull << TOO_FEW_NODES | 1ull << MEMBER_AWAITED | 1ull << SHARD_STOPS |
			1ull << OPEN_SLOT_STOPS)) != 0;
}

uint64_t
excuse_seeds(enum excuse why)
{
	return counts[why].seeds;
}

void
excuses_print(void)
{
	for (enum excuse why = NO_EXCUSE + 1; why < EXCUSE_COUNT; why++)
		if (counts[why].times > 0)
			printf("%-42s %6lu times in %4lu seeds, first in %lu\n", name_of(why),
			       counts[why].times, counts[why].seeds, counts[why].first_seed);
}
