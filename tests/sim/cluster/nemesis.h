/* tests/sim/cluster/nemesis.h - random faults and operator's commands, all drawn from the seed.
 *
 *     nemesis_begin() --faults, each of which ends after some time-->
 *         nemesis_heal(): no faults from here on
 */
#pragma once
#include "tests/sim/cluster/world.h"

#define NEMESIS_KINDS_MAX 40

struct nemesis_profile {
	uint64_t interval_us; /* mean time between faults */
	bool unsafe;          /* also commands that change epochs without votes */
	bool rebuild; /* also FORGET, RESET, new addresses; an operator repairs at the end */
	bool quick;   /* also faults that aim at the quick election and the detector */
};

void nemesis_begin(struct world *w, const struct nemesis_profile *profile);
void nemesis_heal(struct world *w);
bool nemesis_has_stopped(const struct world *w); /* nemesis_heal() was called */
/* For world_run_until(): repairs what FORGET, RESET and new addresses have left, as an operator
 * would. True once all nodes agree. */
bool nemesis_repaired(struct world *w);
unsigned nemesis_kinds(void);
const char *nemesis_name(unsigned kind);
/* How often faults of this kind happened, in all worlds since the program started. */
uint64_t nemesis_count(unsigned kind);
