/* app/data/persist/key_delay.h - slows down a load or a snapshot, for tests: key-load-delay and
 * rdb-key-save-delay.
 *
 * Redis sleeps after each key. A data lcore must not sleep, so each key moves a deadline instead,
 * and the work pauses until that deadline has passed.
 */
#pragma once
#include <stdint.h>

/* Time that was spent waiting beyond the deadline counts for the next keys, up to this much. */
#define KEY_DELAY_CREDIT_US 2000

struct key_delay { /* all zero at first */
	uint64_t until_us;
	uint64_t keys; /* with a negative setting: keys that have not been paid for yet */
};

/* Adds the delay of so many keys. setting is the directive's value: microseconds per key, or -n for
 * 1 microsecond per n keys. */
static inline void
key_delay_add(struct key_delay *delay, int64_t setting, uint64_t keys, uint64_t now_us)
{
	if (setting == 0)
		return;
	if (delay->until_us + KEY_DELAY_CREDIT_US < now_us)
		delay->until_us = now_us - KEY_DELAY_CREDIT_US;
	if (setting > 0) {
		delay->until_us += keys * (uint64_t)setting;
		return;
	}
	delay->keys += keys;
	delay->until_us += delay->keys / (uint64_t)-setting;
	delay->keys %= (uint64_t)-setting;
}

static inline bool
key_delay_waits(const struct key_delay *delay, uint64_t now_us)
{
	return now_us < delay->until_us;
}
