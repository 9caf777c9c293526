/* app/db/store/lookahead.c - hashes the names of a group, and has the tree prefetch them. */
#include "app/db/store/lookahead.h"

#include "app/db/store/collection_forms.h"

void
lookahead_prefetch(struct lookahead *l, const struct collection_rules *rules,
		   const struct collection *c, uint32_t first)
{
	unsigned count = l->count - first < TREE_GROUP_MAX ? l->count - first : TREE_GROUP_MAX;
	l->has_hints =
		shape_is_by_hash(c->items.shape) && c->items.count > 0 && c->items.root->level > 0;
	if (!l->has_hints)
		return;
	for (unsigned i = 0; i < count; i++)
		l->hints[i] = (struct tree_hint){
			.key = name_key(rules, l->names[(size_t)(first + i) * l->stride])};
	tree_prefetch_group(&c->items, l->hints, count, l->writes);
}
