/* tests/sim/node/excuses.c - counts the excuses of all seeds. */
#include "tests/sim/node/excuses.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"

#define EXEMPTION(name)     [name] = {"exemption " #name},
#define KNOWN_FAILURE(name) [name] = {"known failure " #name},

static struct {
	char name[48];
	uint64_t times, seeds, first_seed, last_seed;
} counts[EXCUSE_COUNT] = {EXEMPTIONS(EXEMPTION) KNOWN_FAILURES(KNOWN_FAILURE)};
static uint64_t current_seed;

static const char *
name_of(enum excuse why)
{
	for (char *c = counts[why].name; *c != '\0'; c++)
		*c = (char)tolower(*c);
	return counts[why].name;
}

void
excuses_begin(uint64_t seed)
{
	current_seed = seed;
}

void
excuse(enum excuse why, const char *format, ...)
{
	char what[256];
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
	counts[why].seeds += counts[why].times == 1 || counts[why].last_seed != current_seed;
	counts[why].last_seed = current_seed;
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
