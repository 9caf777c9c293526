/* app/serve/pipeline_budget.h - how many commands of pipelines may run in one barrier.
 *
 * All other lcores stand still meanwhile. Lcores that share cores may need a millisecond to meet,
 * so pipelines run for about as long as they waited for the barrier.
 */
#pragma once
#include <stdint.h>

#define PIPELINE_CALLS     256u
#define PIPELINE_CALLS_MAX 4096u
#define PIPELINE_RATE      4u /* commands in a microsecond */

/* Returns how many commands may run, from PIPELINE_CALLS to PIPELINE_CALLS_MAX. */
static inline uint32_t
pipeline_budget(uint64_t waited_us)
{
	uint64_t calls = waited_us * PIPELINE_RATE;
	calls = calls < PIPELINE_CALLS ? PIPELINE_CALLS : calls;
	return calls < PIPELINE_CALLS_MAX ? (uint32_t)calls : PIPELINE_CALLS_MAX;
}
