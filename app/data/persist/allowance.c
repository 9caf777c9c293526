/* app/data/persist/allowance.c - writes can fill a container between two measurements, so the room
 * at the cut is also reduced by the growth since. */
#include "app/data/persist/allowance.h"

#include "proto/base/elapsed.h"

static uint64_t
growth_of(const struct allowance_facts *f)
{
	return elapsed(f->at_cut.keys, f->now.keys) + elapsed(f->at_cut.buffers, f->now.buffers);
}

uint64_t
allowance_free_bytes(const struct allowance_facts *f)
{
	uint64_t of_kernel = elapsed(f->now.stream, f->now.room);
	uint64_t of_overdraft = elapsed(f->overdraft_used, f->overdraft_size / 2);
	if (f->node_grows)
		of_kernel =
			sooner(of_kernel, elapsed(f->now.stream + growth_of(f), f->at_cut.room));
	if (f->lacks_pages)
		return sooner(of_kernel, of_overdraft);
	if (f->node_grows)
		return of_kernel;
	return elapsed(f->now.keys + f->now.buffers, f->capacity) + sooner(of_kernel, of_overdraft);
}

bool
allowance_is_exceeded(const struct allowance_facts *f)
{
	uint64_t cost = sooner(f->pile, growth_of(f));
	return cost > ALLOWANCE_LEAST &&
	       allowance_free_bytes(f) < sooner(cost, ALLOWANCE_SPARE_MAX);
}
