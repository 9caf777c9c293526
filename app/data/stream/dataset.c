/* app/data/stream/dataset.c - the transitions between the states of dataset.h. */
#include "app/data/stream/dataset.h"

#include "proto/base/assert.h"

#define STATE_BITS 3

/* Only a sync or a promotion ends PARTIAL, and a primary never receives a stream. */
static void
enter(struct dataset *d, enum dataset_state state, uint64_t fresh_us)
{
	static const uint8_t allowed[] = {
		[DATASET_NONE] = 1u << DATASET_NONE | 1u << DATASET_PARTIAL | 1u << DATASET_WHOLE |
				 1u << DATASET_STREAMING | 1u << DATASET_OWN,
		[DATASET_PARTIAL] =
			1u << DATASET_PARTIAL | 1u << DATASET_STREAMING | 1u << DATASET_OWN,
		[DATASET_WHOLE] = 1u << DATASET_NONE | 1u << DATASET_PARTIAL |
				  1u << DATASET_BEHIND | 1u << DATASET_STREAMING |
				  1u << DATASET_OWN,
		[DATASET_BEHIND] = 1u << DATASET_NONE | 1u << DATASET_PARTIAL |
				   1u << DATASET_STREAMING | 1u << DATASET_OWN,
		[DATASET_STREAMING] = 1u << DATASET_NONE | 1u << DATASET_PARTIAL |
				      1u << DATASET_BEHIND | 1u << DATASET_WHOLE |
				      1u << DATASET_STREAMING | 1u << DATASET_OWN,
		[DATASET_OWN] = 1u << DATASET_NONE | 1u << DATASET_PARTIAL | 1u << DATASET_WHOLE |
				1u << DATASET_OWN,
	};
	ASSERT((allowed[d->state] >> state & 1) != 0);
	*d = (struct dataset){.state = state, .fresh_us = fresh_us};
	dataset_check(d);
}

void
dataset_restore(struct dataset *d)
{
	ASSERT(d->state == DATASET_NONE);
	enter(d, DATASET_WHOLE, 0);
}

void
dataset_lead(struct dataset *d)
{
	enter(d, DATASET_OWN, 0);
}

void
dataset_follow(struct dataset *d, bool same_shard)
{
	if (d->state == DATASET_PARTIAL)
		return;
	if (!same_shard)
		enter(d, DATASET_NONE, 0);
	else if (d->state == DATASET_OWN) /* replicas may not have received our last writes */
		enter(d, DATASET_WHOLE, 0);
	else
		dataset_lose_link(d);
}

void
dataset_clear(struct dataset *d)
{
	enter(d, DATASET_PARTIAL, 0);
}

void
dataset_stream(struct dataset *d, uint64_t now_us)
{
	enter(d, DATASET_STREAMING, now_us);
}

void
dataset_hear(struct dataset *d, uint64_t now_us)
{
	if (d->state == DATASET_STREAMING) /* only the stream keeps data fresh */
		d->fresh_us = now_us;
}

void
dataset_refuse_stream(struct dataset *d, uint64_t fresh_us)
{
	ASSERT(d->state == DATASET_STREAMING);
	enter(d, DATASET_WHOLE, fresh_us);
}

void
dataset_refuse(struct dataset *d)
{
	if (d->state == DATASET_WHOLE || d->state == DATASET_STREAMING)
		enter(d, DATASET_BEHIND, 0);
}

void
dataset_lose_link(struct dataset *d)
{
	if (d->state == DATASET_STREAMING)
		enter(d, DATASET_WHOLE, d->fresh_us);
}

bool
dataset_is_whole(const struct dataset *d)
{
	return d->state >= DATASET_WHOLE;
}

bool
dataset_is_eligible(const struct dataset *d)
{
	return dataset_is_whole(d) && d->state != DATASET_BEHIND;
}

uint64_t
dataset_offset(const struct dataset *d, uint64_t end)
{
	return dataset_is_eligible(d) ? end : 0;
}

void
dataset_check(const struct dataset *d)
{
	ASSERT(d->state < DATASET_STATE_COUNT);
	ASSERT(d->fresh_us == 0 || d->state == DATASET_WHOLE || d->state == DATASET_STREAMING);
	ASSERT(d->fresh_us != 0 || d->state != DATASET_STREAMING);
	ASSERT(d->fresh_us >> (64 - STATE_BITS) == 0);
}

uint64_t
dataset_pack(const struct dataset *d)
{
	return d->fresh_us << STATE_BITS | (uint64_t)d->state;
}

struct dataset
dataset_unpack(uint64_t word)
{
	return (struct dataset){.state = (enum dataset_state)(word & ((1u << STATE_BITS) - 1)),
				.fresh_us = word >> STATE_BITS};
}
