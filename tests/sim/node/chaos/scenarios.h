/* tests/sim/node/chaos/scenarios.h - directed rounds, which the same oracles judge. */
#pragma once
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/excuses.h"

#define T     plan.timeout_us
#define SHORT BIT(SHORT_TIMEOUT)
#define SYNC  (BIT(SYNC_REPLICATION) | BIT(TWO_REPLICAS))

struct scenario {
	const char *name;
	void (*play)(void);
	struct outline outline;
	enum excuse excuse; /* that it must need, or NO_EXCUSE */
};

/* Each table ends with an entry without a name. */
extern const struct scenario claim_scenarios[], term_scenarios[], restart_scenarios[],
	silence_scenarios[];

/* name may be NULL. Returns NULL if there is no such scenario. */
const struct scenario *scenario_named(const char *name);
/* Returns the excuse that the scenario must need, or NO_EXCUSE. */
enum excuse scenario_excuse(const char *name);

/* ---- steps of scenarios ---- */

/* Sends a command, which must succeed. */
void tell(unsigned node, const char *format, ...) __attribute__((format(printf, 2, 3)));
void slow_down(unsigned node, uint64_t sync_us);
/* Waits at most 5 T until the node has won its election, which it may not have saved yet. */
void await_win(unsigned node);
/* Returns the first primary of the last shard. */
unsigned last_primary(void);
/* Begins to move slot 0 to the last shard, and waits for the event. */
void move_until(enum move_kind kind, enum event event);
