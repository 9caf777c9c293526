/* tests/sim/node/chaos/scenarios.h - directed rounds, which the same oracles judge. Each known
 * failure has one, which fails when the failure no longer occurs. */
#pragma once
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/excuses.h"

struct scenario {
	const char *name;
	void (*play)(void);
	struct outline outline;
	enum excuse failure; /* NO_EXCUSE: none is expected */
};

/* Each table ends with an entry without a name. */
extern const struct scenario claim_scenarios[], term_scenarios[];

/* name may be NULL. Returns NULL if there is no such scenario. */
const struct scenario *scenario_named(const char *name);
/* Returns the known failure that the scenario shows, or NO_EXCUSE. */
enum excuse scenario_failure(const char *name);
