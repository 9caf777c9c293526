/* app/node/cluster/deferred_effects.c - frames and changes are in one list, which keeps their
 * order. Frames are allocated one by one; changes come from an array. */
#include "app/node/cluster/deferred_effects.h"

#include <string.h>

#include "cluster/core/view.h"
#include "proto/base/assert.h"

void
deferred_effects_init(struct deferred *deferred, struct allocator *allocator)
{
	*deferred = (struct deferred){.allocator = allocator};
	STAILQ_INIT(&deferred->items);
	STAILQ_INIT(&deferred->unused);
	for (unsigned i = 0; i < DEFERRED_CHANGES_MAX; i++)
		STAILQ_INSERT_TAIL(&deferred->unused, &deferred->changes[i], next);
}

void
deferred_effects_close(struct deferred *deferred)
{
	struct deferred_effect *item;
	while ((item = deferred_effects_take(deferred, UINT64_MAX)) != NULL)
		deferred_effects_free(deferred, item);
}

static void
append(struct deferred *deferred, struct deferred_effect *item)
{
	item->effect.msg = NULL;
	STAILQ_INSERT_TAIL(&deferred->items, item, next);
	deferred->count++;
	deferred->bytes += item->len;
}

static void
take_out(struct deferred *deferred, struct deferred_effect *item)
{
	STAILQ_REMOVE(&deferred->items, item, deferred_effect, next);
	deferred->count--;
	deferred->bytes -= item->len;
}

bool
deferred_effects_add_frame(struct deferred *deferred, const struct effect *effect,
			   struct span frame)
{
	struct allocator *a = deferred->allocator;
	if (deferred->bytes + frame.len > DEFERRED_BYTES_MAX)
		return false;
	struct deferred_effect *item = a->alloc(a, sizeof(*item) + frame.len);
	if (item == NULL)
		return false;
	*item = (struct deferred_effect){
		.effect = *effect, .len = (uint32_t)frame.len, .frame = (uint8_t *)(item + 1)};
	memcpy(item->frame, frame.at, frame.len);
	append(deferred, item);
	return true;
}

/* Becoming a primary and following one are different kinds: neither makes the other needless. */
static bool
supersedes(const struct effect *later, const struct effect *e)
{
	return later->kind == e->kind && later->after == e->after &&
	       (later->node == NODE_NONE) == (e->node == NODE_NONE);
}

/* Removes the oldest change that a later one supersedes, and returns it (rule
 * "Changes are never refused"). */
static struct deferred_effect *
take_superseded(struct deferred *deferred)
{
	struct deferred_effect *item, *later = NULL;
	STAILQ_FOREACH (item, &deferred->items, next) {
		if (item->frame != NULL)
			continue;
		later = STAILQ_NEXT(item, next);
		while (later != NULL && !supersedes(&later->effect, &item->effect))
			later = STAILQ_NEXT(later, next);
		if (later != NULL)
			break;
	}
	ASSERT(item != NULL && later != NULL);
	/* Once we have followed another shard's primary, our keys are not of the new history. */
	if (item->effect.kind == EFFECT_ROLE && item->effect.number == ROLE_OTHER_SHARD)
		later->effect.number = ROLE_OTHER_SHARD;
	take_out(deferred, item);
	return item;
}

void
deferred_effects_add_change(struct deferred *deferred, const struct effect *effect)
{
	struct deferred_effect *item = STAILQ_FIRST(&deferred->unused);
	if (item != NULL)
		STAILQ_REMOVE_HEAD(&deferred->unused, next);
	else
		item = take_superseded(deferred);
	*item = (struct deferred_effect){.effect = *effect};
	append(deferred, item);
}

bool
deferred_effects_has(const struct deferred *deferred, enum effect_kind kind)
{
	const struct deferred_effect *item = STAILQ_FIRST(&deferred->items);
	while (item != NULL && item->effect.kind != kind)
		item = STAILQ_NEXT(item, next);
	return item != NULL;
}

struct deferred_effect *
deferred_effects_take(struct deferred *deferred, uint64_t durable)
{
	struct deferred_effect *item = STAILQ_FIRST(&deferred->items);
	while (item != NULL && item->effect.after > durable)
		item = STAILQ_NEXT(item, next);
	if (item == NULL)
		return NULL;
	take_out(deferred, item);
	return item;
}

void
deferred_effects_free(struct deferred *deferred, struct deferred_effect *item)
{
	if (item->frame == NULL)
		STAILQ_INSERT_HEAD(&deferred->unused, item, next);
	else
		deferred->allocator->release(deferred->allocator, item, sizeof(*item) + item->len);
}
