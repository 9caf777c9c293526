/* app/db/store/access.c - computes the access word in both forms. */
#include "app/db/store/access.h"

#include "proto/base/compiler.h"

#define TICK_MS     64u
#define MINUTE_MS   60000u
#define MINUTE_MASK 0xffffffu
/* This is the greatest age of a word. A greater difference means that another lcore's clock was
 * ahead. */
#define TICKS_MAX INT32_MAX

static uint32_t
minute(const struct access *rule)
{
	return (uint32_t)(rule->now_ms / MINUTE_MS) & MINUTE_MASK;
}

static uint32_t
tick(const struct access *rule)
{
	return (uint32_t)(rule->now_ms / TICK_MS);
}

uint32_t
access_with_frequency(const struct access *rule, unsigned count)
{
	return minute(rule) << 8 | (count < ACCESS_COUNT_MAX ? count : ACCESS_COUNT_MAX);
}

uint32_t
access_with_idle(const struct access *rule, uint64_t idle_ms)
{
	uint64_t ticks = idle_ms / TICK_MS;
	return tick(rule) - (uint32_t)(ticks < TICKS_MAX ? ticks : TICKS_MAX);
}

uint32_t
access_first(const struct access *rule)
{
	return rule->frequency ? access_with_frequency(rule, ACCESS_COUNT_FIRST) : tick(rule);
}

unsigned
access_frequency(const struct access *rule, uint32_t word)
{
	unsigned count = word & 0xff;
	uint32_t minutes = (minute(rule) - (word >> 8)) & MINUTE_MASK;
	if (minutes > MINUTE_MASK / 2) /* another lcore's clock was ahead */
		minutes = 0;
	uint32_t lost = rule->decay_min > 0 ? minutes / rule->decay_min : 0;
	return lost < count ? count - lost : 0;
}

static NOINLINE uint32_t
count_access(const struct access *rule, uint32_t word)
{
	unsigned count = access_frequency(rule, word);
	uint64_t above = count > ACCESS_COUNT_FIRST ? count - ACCESS_COUNT_FIRST : 0;
	if (count < ACCESS_COUNT_MAX && prng_below(rule->prng, above * rule->log_factor + 1) == 0)
		count++;
	return access_with_frequency(rule, count);
}

ALWAYS_INLINE uint32_t
access_again(const struct access *rule, uint32_t word)
{
	if (rule->frozen)
		return word;
	return rule->frequency ? count_access(rule, word) : tick(rule);
}

uint64_t
access_idle_ms(const struct access *rule, uint32_t word)
{
	uint32_t ticks = tick(rule) - word;
	return ticks <= TICKS_MAX ? (uint64_t)ticks * TICK_MS : 0;
}

uint64_t
access_last_ms(const struct access *rule, uint32_t word)
{
	uint64_t now_ms = rule->now_ms - rule->now_ms % TICK_MS,
		 idle_ms = access_idle_ms(rule, word);
	return now_ms > idle_ms ? now_ms - idle_ms : 0;
}
