/* app/db/store/zset_index.h - finds the members of a large sorted set by name, without a second
 * copy of the names.
 *
 * The order of the members is divided into *zones* of at most ZONE_MAX neighbours. A zone begins at
 * its *fence*: a score, and among equal scores the start of a name. Its scores are divided into 64
 * equal *steps*, of which the last is open. A member's *label* is its zone's ID and its step.
 *
 *     entries   hash of a name -> label                                 8 bytes for each member
 *     zones     ID             -> fence, size of a step, members        for a search by name
 *     fences    fence          -> ID, size of a step                    for an insertion
 *
 * A search goes from the hash to the zone, to the step in the tree of scores, and on through the
 * names there. Zones are independent of leaves, so all four trees are copied on write like any.
 * A full zone is halved, and an empty one is removed. Fences and steps never move.
 *
 * Rejected: entries with the score in place of a zone. They are larger, and among equal scores they
 * do not lead to a name, which a scan in the order of the hashes needs.
 *
 * A function that returns false has found no memory, and the index describes the same members.
 */
#pragma once
#include "app/db/store/collection.h"
#include "app/db/store/staging.h"

constexpr unsigned ZONE_MAX = 64;

struct zset_index {
	struct tree entries, zones, fences;
};

/* A zone whose count may be written, until a zone is added or removed. */
struct zone {
	uint32_t label;
	uint8_t *count; /* nullptr: none */
};

/* Gives a small zset an index of its members. Without memory it stays small. */
bool zset_index_create(struct allocator *a, const struct collection_rules *rules,
		       struct collection *c);
/* Returns whether the member whose hash is place->key exists, and sets the place's cursors. hint
 * may be nullptr. */
bool zset_index_find(const struct collection *c, struct span name, const struct tree_hint *hint,
		     struct zset_place *place);
/* As tree_prefetch_group(), for members whose names are stride spans apart. */
void zset_index_prefetch(const struct collection *c, struct tree_hint *hints,
			 const struct span *names, uint32_t stride, unsigned count);
/* As collection_scan(). */
uint64_t zset_index_scan(const struct collection_rules *rules, const struct collection *c,
			 uint64_t cursor, uint64_t want,
			 void (*visit)(void *owner, const struct item *item), void *owner);
void zset_index_check(const struct collection *c);

/* ---- edits of one member, whose place is from zset_find() ---- */

/* Prepares the zone for a member that is about to become this item of the scores. */
bool zset_index_admit(struct allocator *a, const struct collection_rules *rules,
		      struct collection *c, const struct item *item, struct zset_place *place,
		      struct zone *to);
/* Enters a new member in that zone. */
bool zset_index_enter(struct allocator *a, struct zset_index *x, struct zset_place *place,
		      struct zone to);
/* Prepares an old member's move to that zone, and sets *from. zset_index_move() then completes
 * it. */
bool zset_index_own(struct allocator *a, struct zset_index *x, struct zset_place *place,
		    struct zone to, struct zone *from);
void zset_index_move(struct allocator *a, struct zset_index *x, const struct zset_place *place,
		     struct zone from, struct zone to);
bool zset_index_remove(struct allocator *a, struct zset_index *x, struct zset_place *place);

/* ---- edits of many ---- */

/* Removes at most TREE_GROUP_MAX items of the scores from the index, and returns how many it
 * could. */
unsigned zset_index_remove_run(struct allocator *a, const struct collection_rules *rules,
			       struct zset_index *x, const struct item *run, unsigned count);
/* Returns whether this item would come before all zones. */
bool zset_index_follows(const struct zset_index *x, const struct item *item);
/* Enters a sorted batch that is before all zones, or behind all of them and their members. The
 * index is created if there is none. The batch's keys and order are lost, and without memory the
 * zset can only be destroyed. is_only: no other batch has come, or will. */
bool zset_index_enter_staged(struct allocator *a, struct collection *c, struct staging *s,
			     bool is_only);
