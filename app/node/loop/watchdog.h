/* app/node/loop/watchdog.h - watchdog-period: the control lcore logs each data lcore that has been
 * stalled for longer than that. Unlike Redis, it logs no stack trace. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "app/db/exec/hooks.h"

struct data_lcore;

struct watchdog { /* all zero at first */
	struct watchdog_lcore {
		uint64_t turns, since_us; /* it has had this count of turns since then */
		bool logged;
	} lcores[SERVER_GROUP_MAX];
};

/* The control lcore calls this each turn. */
void watchdog_turn(struct watchdog *watchdog, const struct config *config,
		   struct data_lcore *const *data, unsigned count, uint64_t now_us);
