/* app/node/loop/watchdog.c - compares each data lcore's count of turns with the last one seen. */
#include "app/node/loop/watchdog.h"

#include "app/node/loop/data.h"
#include "app/sys/threads/log.h"

void
watchdog_turn(struct watchdog *watchdog, const struct config *config,
	      struct data_lcore *const *data, unsigned count, uint64_t now_us)
{
	uint64_t period_us = (uint64_t)config->watchdog_period_ms * 1000;
	for (unsigned i = 0; i < count; i++) {
		struct watchdog_lcore *seen = &watchdog->lcores[i];
		if (period_us == 0) {
			seen->since_us = 0;
			continue;
		}
		uint64_t turns = counter_read(&data[i]->counters.turns);
		if (turns != seen->turns || seen->since_us == 0 || idle_asleep(data[i]->idle))
			*seen = (struct watchdog_lcore){.turns = turns, .since_us = now_us};
		if (seen->logged || now_us - seen->since_us <= period_us)
			continue;
		seen->logged = true;
		log_warning("--- WATCHDOG TIMER EXPIRED --- Data lcore %u unresponsive for %lu ms",
			    i + 1, (now_us - seen->since_us) / 1000);
	}
}
