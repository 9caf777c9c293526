/* tests/bench/tail/own_time.h - the data lcore's own time, in cycles of the TSC.
 *
 * It stands still while the simulated clients run on that lcore, and so does the node's
 * clock_ticks(). It also leaves out the time in which the kernel has run another thread. Only the
 * data lcore calls these functions, except for own_time_init().
 */
#pragma once
#include <stdint.h>

void own_time_init(void);
uint64_t own_time(void);
/* Leaves out all time since the last call of own_time(). */
void own_time_resume(void);
double own_time_per_us(void);
