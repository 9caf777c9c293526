/* tests/sim/node/chaos/known.h - the faults of Pollis that are not fixed yet.
 *
 * Each has a scenario of the same name, which fails unless it shows the failure. A random seed that
 * meets one ends there and counts in the rate, but does not fail the run.
 */
#pragma once

/* Returns the name of the known failure whose cause the violation states, or NULL. */
const char *known_failure_in(const char *violation);
/* name may be NULL. */
bool known_failure_named(const char *name);
