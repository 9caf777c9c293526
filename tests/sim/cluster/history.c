/* tests/sim/cluster/history.c - a tree of histories. Two copies share the writes up to the point
 * where their histories branched. */
#include "tests/sim/cluster/history.h"

#include <stdlib.h>

#include "proto/base/assert.h"

struct copy
history_begin(struct histories *all, struct copy from)
{
	if (all->count == all->room) {
		all->room = all->room == 0 ? 64 : 2 * all->room;
		all->list = realloc(all->list, all->room * sizeof(*all->list));
		ASSERT(all->list != NULL);
	}
	if (all->count == HISTORY_NONE)
		all->list[all->count++] = (struct history){.before = HISTORY_NONE};
	all->list[all->count] = (struct history){
		.before = from.history, .at = from.end, .stamp = all->list[from.history].stamp};
	return (struct copy){.history = (uint32_t)all->count++, .end = from.end};
}

/* Returns the part of a copy that was written in the history before its own. */
static struct copy
earlier(const struct histories *all, struct copy copy)
{
	const struct history *h = &all->list[copy.history];
	return (struct copy){h->before, copy.end < h->at ? copy.end : h->at};
}

uint64_t
history_lacks(const struct histories *all, struct copy copy, struct copy all_of)
{
	struct copy wanted = all_of;
	for (; wanted.history != HISTORY_NONE; wanted = earlier(all, wanted))
		for (struct copy held = copy; held.history != HISTORY_NONE;
		     held = earlier(all, held))
			if (held.history == wanted.history)
				return held.end < wanted.end ? all_of.end - held.end
							     : all_of.end - wanted.end;
	return all_of.end - wanted.end;
}

void
histories_free(struct histories *all)
{
	free(all->list);
	*all = (struct histories){.list = NULL};
}
