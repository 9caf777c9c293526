/* app/db/store/lookahead.h - prefetches the members that a command names, a group at a time.
 *
 * A search by name in a large collection waits for memory three times in a row. The searches of a
 * group wait together, and leave hints with which the command finds each member again.
 *
 *     lookahead_begin(&ahead, argv + 2, 1, argc - 2, false);
 *     for (i = 0; i < argc - 2; i++)
 *             hint = lookahead_hint(&ahead, rules, c, i);
 */
#pragma once
#include "app/db/store/collection.h"

#define LOOKAHEAD_MIN 3u /* fewer names gain nothing */

struct lookahead {
	const struct span *names;
	uint32_t stride, count;
	bool writes;    /* the command adds or removes these members */
	bool has_hints; /* for the current group */
	struct tree_hint hints[TREE_GROUP_MAX];
};

/* The names are names[0], names[stride] and so on. */
static inline void
lookahead_begin(struct lookahead *l, const struct span *names, uint32_t stride, uint32_t count,
		bool writes)
{
	l->names = names;
	l->stride = stride;
	l->count = count;
	l->writes = writes;
}

void lookahead_prefetch(struct lookahead *l, const struct collection_rules *rules,
			const struct collection *c, uint32_t first);

/* Call this for each name in turn. It returns NULL if there is no hint. c is a hash, set or zset,
 * and may be edited between the calls. */
static inline const struct tree_hint *
lookahead_hint(struct lookahead *l, const struct collection_rules *rules,
	       const struct collection *c, uint32_t nth)
{
	if (l->count < LOOKAHEAD_MIN)
		return NULL;
	if (nth % TREE_GROUP_MAX == 0)
		lookahead_prefetch(l, rules, c, nth);
	return l->has_hints ? &l->hints[nth % TREE_GROUP_MAX] : NULL;
}
