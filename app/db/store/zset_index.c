/* app/db/store/zset_index.c - twins with one label have equal entries, so it does not matter which
 * of them an edit takes. */
#include "app/db/store/zset_index.h"

#include "app/db/store/collection_forms.h"
#include "app/db/store/label_tree.h"
#include "proto/base/assert.h"

#define NO_NAME ((struct span){nullptr, 0})

/* An item of zones has the fence's name. Its value is the fence's key, the shift and the count.
 * That of an item of fences is the ID and the shift. */
constexpr size_t SHIFT_AT = sizeof(uint64_t);
constexpr size_t COUNT_AT = SHIFT_AT + 1;
static_assert(ZONE_MAX <= UINT8_MAX, "a count is one byte");

constexpr unsigned STEP_BITS = 6;
constexpr uint32_t STEP_MASK = (1u << STEP_BITS) - 1;
constexpr uint32_t ZONES_MAX = (UINT32_MAX >> STEP_BITS) / 4 * 3; /* 1.6 billion members or more */

static const struct shape ids_by_fence = {.key_size = 8, .has_value = 1, .scattered = 1};
static const struct item least_fence;

/* ---- labels ---- */

/* How one zone labels its members. */
struct scale {
	uint64_t first; /* the key of its fence */
	uint32_t id;
	uint8_t shift; /* a step has 2^shift keys */
};

static uint32_t
id_in(uint32_t label)
{
	return label & ~STEP_MASK;
}

static uint32_t
label_by(struct scale scale, uint64_t key)
{
	uint64_t step = (key - scale.first) >> scale.shift;
	return scale.id | (step < STEP_MASK ? (uint32_t)step : STEP_MASK);
}

static struct scale
scale_of(const struct item *zone)
{
	return (struct scale){load_le64(zone->value.at), (uint32_t)zone->key,
			      zone->value.at[SHIFT_AT]};
}

/* Returns the key and name at which the members with this label begin. */
static struct item
start_of(const struct item *zone, uint32_t label)
{
	struct scale scale = scale_of(zone);
	uint64_t step = label & STEP_MASK;
	return (struct item){.key = scale.first + (step << scale.shift),
			     .name = step == 0 ? zone->name : NO_NAME};
}

/* Finds the label for an item of the scores. Returns false if all zones begin behind it. */
static bool
label_of(const struct zset_index *x, const struct item *item, uint32_t *label)
{
	struct tree_cursor at;
	if (!tree_find(&x->fences, item->key, item->name, &at) && !tree_prev(&at))
		return false;
	struct item fence = tree_item(&at);
	struct scale scale = {fence.key, load_le32(fence.value.at), fence.value.at[sizeof(*label)]};
	*label = label_by(scale, item->key);
	return true;
}

/* ---- zones ---- */

/* Returns the item of a label's zone, which must exist. */
static struct item
find_zone(const struct zset_index *x, uint32_t label, struct tree_cursor *at)
{
	tree_find(&x->zones, id_in(label), NO_NAME, at);
	struct item zone = tree_item(at);
	ASSERT(zone.key == id_in(label));
	return zone;
}

/* Sets the cursor to where the members with this label begin, and returns their zone. */
static struct item
seek_members(const struct collection *c, uint32_t label, struct tree_cursor *at)
{
	struct item zone = find_zone(c->index, label, at), start = start_of(&zone, label);
	tree_find(&c->scores, start.key, start.name, at);
	return zone;
}

/* It finds each member with this label, and may find others. A start with a name lies among equal
 * scores, so the member probably has that score too. */
static bool
find_by_label(const struct collection *c, uint32_t label, struct span name, struct tree_cursor *at)
{
	struct item zone = find_zone(c->index, label, at), start = start_of(&zone, label);
	if (start.name.len > 0 && tree_find(&c->scores, start.key, name, at))
		return true;
	tree_find(&c->scores, start.key, start.name, at);
	return tree_find_within(at, name, false, &(uint64_t){zone.value.at[COUNT_AT]}, nullptr);
}

static bool
own_zone(struct allocator *a, struct zset_index *x, uint32_t label, struct zone *zone)
{
	struct tree_cursor at;
	find_zone(x, label, &at);
	if (!tree_own(a, &x->zones, &at))
		return false;
	*zone = (struct zone){label, (uint8_t *)(uintptr_t)tree_item(&at).value.at + COUNT_AT};
	return true;
}

/* Returns the shortest fence that parts two neighbours. */
static struct item
fence_between(const struct item *before, const struct item *first)
{
	struct item fence = {.key = first->key, .name = first->name};
	size_t len = 0;
	while (before->key == first->key && len < before->name.len &&
	       before->name.at[len] == first->name.at[len])
		len++;
	fence.name.len = before->key == first->key ? len + 1 : 0;
	return fence;
}

/* Returns the scale for a new zone whose keys probably reach so far beyond its fence. IDs are
 * evenly spread, as the tree of zones needs. hash is that of any of its members. */
static struct scale
new_scale(const struct zset_index *x, const struct item *fence, uint64_t reach, uint32_t hash)
{
	constexpr uint64_t GOLDEN = 0x9e3779b97f4a7c15;
	struct tree_cursor at;
	struct scale scale = {fence->key, id_in(hash ^ (uint32_t)(fence->key * GOLDEN >> 32)),
			      (uint8_t)(64 - STEP_BITS - __builtin_clzll(reach | STEP_MASK))};
	for (;; scale.id += STEP_MASK + 1) {
		tree_find(&x->zones, scale.id, NO_NAME, &at);
		if (tree_at_end(&at) || tree_item(&at).key != scale.id)
			return scale;
	}
}

static bool
add_zone(struct allocator *a, struct zset_index *x, struct scale scale, const struct item *fence,
	 uint64_t count)
{
	uint8_t value[COUNT_AT + 1];
	struct tree_cursor by_fence, by_id;
	struct item item = {
		.key = fence->key, .name = fence->name, .value = {value, sizeof(scale.id) + 1}};
	store_le32(value, scale.id);
	value[sizeof(scale.id)] = scale.shift;
	bool there = tree_find(&x->fences, item.key, item.name, &by_fence);
	ASSERT(!there);
	if (x->zones.count == ZONES_MAX || !tree_insert(a, &x->fences, &by_fence, &item))
		return false;
	store_le64(value, fence->key);
	value[SHIFT_AT] = scale.shift;
	value[COUNT_AT] = (uint8_t)count;
	item.key = scale.id;
	item.value.len = sizeof(value);
	tree_find(&x->zones, scale.id, NO_NAME, &by_id);
	if (tree_insert(a, &x->zones, &by_id, &item))
		return true;
	bool removed = tree_remove(a, &x->fences, &by_fence);
	ASSERT(removed);
	return false;
}

/* Counts a member less. If there is no memory to remove an empty zone, it waits for new members. */
static void
leave_zone(struct allocator *a, struct zset_index *x, struct zone *zone)
{
	struct tree_cursor by_fence, by_id;
	if (--*zone->count > 0)
		return;
	zone->count = nullptr;
	struct item item = find_zone(x, zone->label, &by_id);
	bool there = tree_find(&x->fences, load_le64(item.value.at), item.name, &by_fence);
	ASSERT(there);
	bool is_whole = !tree_remove(a, &x->fences, &by_fence) || tree_remove(a, &x->zones, &by_id);
	ASSERT(is_whole);
}

/* ---- entries ---- */

/* Goes on from one of some twins to the next with this label, which must exist. */
static void
pass_twins(struct tree_cursor *entry, uint32_t hash, uint32_t label)
{
	for (;; tree_next(entry)) {
		ASSERT(label_has_hash(entry, hash));
		if (label_at(entry) == label)
			return;
	}
}

/* Does the same for the entry of an item of the scores. */
static void
pass_to_entry(const struct zset_index *x, const struct item *item, struct tree_cursor *entry)
{
	uint32_t label;
	if (label_may_have_twin(entry) && label_of(x, item, &label))
		pass_twins(entry, label_hash_at(entry), label);
}

bool
zset_index_find(const struct collection *c, struct span name, const struct tree_hint *hint,
		struct zset_place *place)
{
	struct tree_cursor *entry = &place->entry, *at = &place->at;
	if (hint != nullptr)
		label_seek_hinted(&c->index->entries, hint, entry);
	else
		label_seek(&c->index->entries, place->key, entry);
	for (; label_has_hash(entry, place->key); tree_next(entry)) {
		if (!find_by_label(c, label_at(entry), name, at))
			continue;
		const struct item item = {.key = leaf_key(at->at[0].node, at->at[0].index),
					  .name = name};
		pass_to_entry(c->index, &item, entry);
		return true;
	}
	return false;
}

void
zset_index_prefetch(const struct collection *c, struct tree_hint *hints, const struct span *names,
		    uint32_t stride, unsigned count)
{
	const struct zset_index *x = c->index;
	struct tree_hint zones[TREE_GROUP_MAX];
	struct item wanted[TREE_GROUP_MAX];
	struct tree_cursor at;
	uint32_t labels[TREE_GROUP_MAX];
	unsigned known = 0;
	label_prefetch_group(&x->entries, hints, count);
	if (c->scores.count < TREE_UNCACHED_MIN)
		return;
	for (unsigned i = 0; i < count; i++) {
		label_seek_hinted(&x->entries, &hints[i], &at);
		if (!label_has_hash(&at, hints[i].key))
			continue;
		labels[known] = label_at(&at);
		zones[known] = (struct tree_hint){.key = id_in(labels[known])};
		wanted[known++].name = names[(size_t)i * stride];
	}
	tree_prefetch_group(&x->zones, zones, known, false);
	for (unsigned i = 0; i < known; i++) {
		tree_find_hinted(&x->zones, &zones[i], NO_NAME, &at);
		struct item zone = tree_item(&at), start = start_of(&zone, labels[i]);
		wanted[i].key = start.key;
		wanted[i].name = start.name.len > 0 ? wanted[i].name : NO_NAME;
	}
	tree_prefetch_finds(&c->scores, wanted, known);
}

/* ---- one member ---- */

/* Gives the second half of a full zone a new one. at is its first member. */
static bool
halve(struct allocator *a, const struct collection_rules *rules, struct collection *c,
      struct scale old, struct tree_cursor *at)
{
	constexpr unsigned HALF = ZONE_MAX / 2;
	struct zset_index *x = c->index;
	struct tree_cursor entry;
	struct tree_hint hints[HALF];
	uint64_t keys[HALF];
	uint8_t *labels[HALF];
	unsigned done = 0;
	tree_seek(&c->scores, tree_rank(at) + HALF - 1, at);
	struct digits digits[2];
	struct item before = tree_item_in(at, &digits[0]);
	tree_next(at);
	struct item first = tree_item_in(at, &digits[1]), fence = fence_between(&before, &first);
	for (unsigned i = 0; i < HALF; i++, tree_next(at)) {
		struct item item = tree_item(at);
		keys[i] = item.key;
		hints[i] = (struct tree_hint){.key = name_key(rules, item.name)};
	}
	static_assert(HALF % TREE_GROUP_MAX == 0);
	for (unsigned i = 0; i < HALF; i += TREE_GROUP_MAX)
		label_prefetch_group(&x->entries, hints + i, TREE_GROUP_MAX);
	struct scale scale = new_scale(x, &fence, keys[HALF - 1] - fence.key, hints[0].key);
	for (; done < HALF; done++) {
		label_seek_hinted(&x->entries, &hints[done], &entry);
		pass_twins(&entry, hints[done].key, label_by(old, keys[done]));
		if (!tree_own(a, &x->entries, &entry))
			break;
		labels[done] = label_bytes(&entry);
		store_le32(labels[done], label_by(scale, keys[done]));
	}
	bool is_halved = done == HALF && add_zone(a, x, scale, &fence, HALF);
	while (!is_halved && done-- > 0)
		store_le32(labels[done], label_by(old, keys[done]));
	struct zone zone;
	bool is_owned = own_zone(a, x, old.id, &zone);
	ASSERT(is_owned);
	*zone.count = is_halved ? ZONE_MAX - HALF : ZONE_MAX;
	return is_halved;
}

static bool
add_empty_zone(struct allocator *a, struct zset_index *x, struct item fence, uint64_t reach,
	       uint32_t hash)
{
	return add_zone(a, x, new_scale(x, &fence, reach, hash), &fence, 0);
}

/* An item behind all others begins a zone, so a set that grows at its end has full ones. */
static bool
divide(struct allocator *a, const struct collection_rules *rules, struct collection *c,
       uint32_t label, const struct item *item, uint32_t hash)
{
	struct tree_cursor at, end;
	struct item zone = seek_members(c, id_in(label), &at);
	tree_seek(&c->scores, c->scores.count - 1, &end);
	struct item last = tree_item(&end);
	if (last.key != item->key ? last.key < item->key : name_compare(last.name, item->name) < 0)
		return add_empty_zone(a, c->index, fence_between(&last, item),
				      item->key - tree_item(&at).key, hash);
	return halve(a, rules, c, scale_of(&zone), &at);
}

bool
zset_index_admit(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		 const struct item *item, struct zset_place *place, struct zone *to)
{
	for (uint32_t label;;) {
		if (!label_of(c->index, item, &label)) {
			if (!add_empty_zone(a, c->index, least_fence, 0, place->key))
				return false;
			continue;
		}
		if (place->found && id_in(label_at(&place->entry)) == id_in(label)) {
			*to = (struct zone){.label = label};
			return true;
		}
		if (!own_zone(a, c->index, label, to))
			return false;
		if (*to->count < ZONE_MAX)
			return true;
		if (!divide(a, rules, c, label, item, place->key))
			return false;
		zset_index_find(c, item->name, nullptr, place);
	}
}

bool
zset_index_enter(struct allocator *a, struct zset_index *x, struct zset_place *place,
		 struct zone to)
{
	if (!label_insert(a, &x->entries, &place->entry, place->key, to.label))
		return false;
	++*to.count;
	return true;
}

bool
zset_index_own(struct allocator *a, struct zset_index *x, struct zset_place *place, struct zone to,
	       struct zone *from)
{
	*from = (struct zone){.label = label_at(&place->entry)};
	return from->label == to.label ||
	       (tree_own(a, &x->entries, &place->entry) &&
		(to.count == nullptr || own_zone(a, x, from->label, from)));
}

void
zset_index_move(struct allocator *a, struct zset_index *x, const struct zset_place *place,
		struct zone from, struct zone to)
{
	if (from.label != to.label)
		store_le32(label_bytes(&place->entry), to.label);
	if (to.count == nullptr) /* it stays in its zone */
		return;
	++*to.count;
	leave_zone(a, x, &from);
}

/* *zone is that of the previous removal, which is often the same. */
static bool
remove_entry(struct allocator *a, struct zset_index *x, struct tree_cursor *entry,
	     struct zone *zone)
{
	uint32_t id = id_in(label_at(entry));
	if ((zone->count == nullptr || zone->label != id) && !own_zone(a, x, id, zone))
		return false;
	if (!tree_remove(a, &x->entries, entry))
		return false;
	leave_zone(a, x, zone);
	return true;
}

bool
zset_index_remove(struct allocator *a, struct zset_index *x, struct zset_place *place)
{
	return remove_entry(a, x, &place->entry, &(struct zone){});
}

/* ---- many members ---- */

unsigned
zset_index_remove_run(struct allocator *a, const struct collection_rules *rules,
		      struct zset_index *x, const struct item *run, unsigned count)
{
	struct tree_hint hints[TREE_GROUP_MAX];
	struct tree_cursor entry;
	struct zone zone = {};
	for (unsigned i = 0; i < count; i++)
		hints[i] = (struct tree_hint){.key = name_key(rules, run[i].name)};
	label_prefetch_group(&x->entries, hints, count);
	for (unsigned i = 0, ahead = 0; i < count; i++) {
		for (; ahead < count && ahead <= i + LABELS_AHEAD; ahead++)
			label_prefetch_edit(&x->entries, &hints[ahead]);
		label_seek_hinted(&x->entries, &hints[i], &entry);
		pass_to_entry(x, &run[i], &entry);
		if (!remove_entry(a, x, &entry, &zone))
			return i;
	}
	return count;
}

bool
zset_index_follows(const struct zset_index *x, const struct item *item)
{
	return !label_of(x, item, &(uint32_t){});
}

static bool
create_empty(struct allocator *a, struct collection *c)
{
	c->index = a->alloc(a, sizeof(*c->index));
	if (c->index != nullptr)
		*c->index = (struct zset_index){.entries = tree_empty(labels_by_hash),
						.zones = tree_empty(pairs_by_hash),
						.fences = tree_empty(ids_by_fence)};
	return c->index != nullptr;
}

bool
zset_index_enter_staged(struct allocator *a, struct collection *c, struct staging *s, bool is_only)
{
	struct item before = {};
	if (c->index == nullptr && !create_empty(a, c))
		return false;
	for (uint32_t i = 0; i < s->count;) {
		uint32_t end = s->count - i < ZONE_MAX ? s->count : i + ZONE_MAX;
		struct item first = staging_item(s, &s->items[i]);
		struct item fence = i > 0     ? fence_between(&before, &first)
				    : is_only ? least_fence
					      : first;
		before = staging_item(s, &s->items[end - 1]);
		struct scale scale =
			new_scale(c->index, &fence, before.key - fence.key, s->items[i].hash);
		if (!add_zone(a, c->index, scale, &fence, end - i))
			return false;
		for (; i < end; i++)
			s->items[i].key = label_by(scale, s->items[i].key);
	}
	return label_insert_staged(a, &c->index->entries, s);
}

static bool
enter_all(struct allocator *a, const struct collection_rules *rules, struct collection *c)
{
	struct tree_cursor at, entry;
	struct item before = {};
	struct digits digits[2];
	struct scale scale = {};
	tree_seek(&c->scores, 0, &at);
	for (uint64_t i = 0; i < c->scores.count; i++, tree_next(&at)) {
		struct item item = tree_item_in(&at, &digits[i % 2]);
		uint32_t hash = name_key(rules, item.name);
		if (i % ZONE_MAX == 0) {
			uint64_t count =
				c->scores.count - i < ZONE_MAX ? c->scores.count - i : ZONE_MAX;
			struct item fence = i > 0 ? fence_between(&before, &item) : least_fence;
			tree_seek(&c->scores, i + count - 1, &entry);
			scale = new_scale(c->index, &fence, tree_item(&entry).key - fence.key,
					  hash);
			if (!add_zone(a, c->index, scale, &fence, count))
				return false;
		}
		label_seek(&c->index->entries, hash, &entry);
		if (!label_insert(a, &c->index->entries, &entry, hash, label_by(scale, item.key)))
			return false;
		before = item;
	}
	return true;
}

bool
zset_index_create(struct allocator *a, const struct collection_rules *rules, struct collection *c)
{
	if (!create_empty(a, c))
		return false;
	if (enter_all(a, rules, c))
		return true;
	tree_release(a, &c->index->entries);
	tree_release(a, &c->index->zones);
	tree_release(a, &c->index->fences);
	a->release(a, c->index, sizeof(*c->index));
	c->index = nullptr;
	return false;
}

/* ---- all members ---- */

/* Sets the cursor to the member of an entry, and adds the bytes that it has hashed. Twins may have
 * the same label, so it counts the equal entries before. */
static void
seek_member(const struct collection_rules *rules, const struct collection *c,
	    const struct tree_cursor *entry, unsigned twins_before, struct tree_cursor *at,
	    size_t *hashed)
{
	const uint32_t hash = label_hash_at(entry), label = label_at(entry);
	struct item_texts names;
	unsigned nth = 0;
	if (twins_before > 0)
		*at = *entry;
	while (twins_before-- > 0 && tree_prev(at))
		nth += label_at(at) == label;
	seek_members(c, label, at);
	for (unsigned most = 2;; most = TREE_GROUP_MAX) { /* most steps have few members */
		ASSERT(!tree_at_end(at));
		const struct tree_node *leaf = at->at[0].node;
		unsigned count =
			leaf->count - at->at[0].index < most ? leaf->count - at->at[0].index : most;
		count = leaf_texts(leaf, at->at[0].index, at->skip, count, LEAF_NAMES, &names);
		if (count == 0)
			names.at[count++] = tree_item(at).name;
		for (unsigned i = 0; i < count; i++) {
			*hashed += names.at[i].len;
			if (name_key(rules, names.at[i]) != hash || nth-- > 0)
				continue;
			if (i > 0)
				tree_pass_run(at, i, false);
			return;
		}
		tree_pass_run(at, count, false);
	}
}

uint64_t
zset_index_scan(const struct collection_rules *rules, const struct collection *c, uint64_t cursor,
		uint64_t want, void (*visit)(void *owner, const struct item *item), void *owner)
{
	constexpr size_t HASHED_PER_WANTED =
		(size_t)64 * ZONE_MAX; /* bytes; long names end a call early */
	struct tree_cursor entry, at;
	uint32_t last = 0;
	unsigned twins = 0;
	size_t hashed = 0;
	if (cursor > UINT32_MAX)
		return 0;
	label_seek(&c->index->entries, (uint32_t)cursor, &entry);
	for (uint64_t done = 0; !tree_at_end(&entry); tree_next(&entry), done++) {
		uint32_t hash = label_hash_at(&entry);
		twins = done > 0 && hash == last ? twins + 1 : 0;
		if ((done >= want || hashed / HASHED_PER_WANTED >= want) && hash != last)
			return hash;
		seek_member(rules, c, &entry, twins, &at, &hashed);
		struct item item = tree_item(&at);
		visit(owner, &item);
		last = hash;
	}
	return 0;
}

void
zset_index_check(const struct collection *c)
{
	const struct zset_index *x = c->index;
	struct tree_cursor by_fence, at;
	uint64_t members = 0;
	ASSERT(x->entries.count == c->scores.count && x->zones.count == x->fences.count);
	for (tree_seek(&x->fences, 0, &by_fence); !tree_at_end(&by_fence); tree_next(&by_fence)) {
		struct item fence = tree_item(&by_fence);
		struct item zone = find_zone(x, load_le32(fence.value.at), &at);
		ASSERT(load_le64(zone.value.at) == fence.key && span_equal(zone.name, fence.name));
		ASSERT(zone.value.at[SHIFT_AT] == fence.value.at[sizeof(uint32_t)]);
		unsigned count = seek_members(c, (uint32_t)zone.key, &at).value.at[COUNT_AT];
		ASSERT(count <= ZONE_MAX && tree_rank(&at) == members);
		members += count;
	}
	ASSERT(members == c->scores.count);
}
