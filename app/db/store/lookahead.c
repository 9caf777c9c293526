/* app/db/store/lookahead.c - hashes the names of a group, and has the tree prefetch them. */
#include "app/db/store/lookahead.h"

#include "app/db/store/collection_forms.h"
#include "app/db/store/zset_index.h"

void
lookahead_prefetch(struct lookahead *l, const struct collection_rules *rules,
		   const struct collection *c, uint32_t first)
{
	unsigned count = l->count - first < TREE_GROUP_MAX ? l->count - first : TREE_GROUP_MAX;
	bool is_zset = c->type == VALUE_ZSET && c->index != NULL;
	const struct tree *t = is_zset ? &c->index->entries : &c->items;
	l->has_hints =
		(is_zset || shape_is_by_hash(t->shape)) && t->count > 0 && t->root->level > 0;
	if (!l->has_hints)
		return;
	for (unsigned i = 0; i < count; i++)
		l->hints[i] = (struct tree_hint){
			.key = name_key(rules, l->names[(size_t)(first + i) * l->stride])};
	if (is_zset)
		zset_index_prefetch(c, l->hints, l->names + (size_t)first * l->stride, l->stride,
				    count);
	else
		tree_prefetch_group(t, l->hints, count, l->writes);
}
