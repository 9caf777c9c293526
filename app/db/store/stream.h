/* app/db/store/stream.h - a stream: its entries, ordered by ID, and its consumer groups
 * (stream_group.h).
 *
 *     base.items           a tree of nodes (stream_node.h), by the ID of each node's first entry
 *     length, last ...     numbers that RDB files hold, too
 *     groups ... owned     trees of stream_group.h; they are empty without consumer groups
 *     idmp                 the idempotent IDs of recent entries (stream_idmp.h)
 *
 * - Rule "Nodes as in Redis". After the same commands nodes begin, end and look exactly as in
 *   redis-server: XTRIM with ~ removes whole nodes, and RDB files hold them. The exception is an
 *   entry that XSETID has let in below the last node's ID: nodes stay in order here, and do not in
 *   Redis 7.0.
 * - Only the first node can be without live entries, after a trim that ended at a deleted one.
 * - A stream without entries still exists and keeps its last ID, unlike other collections.
 * - When memory is refused nothing has changed. Only stream_trim() may have done a part, and
 *   returns how much.
 * The last node has room for more entries, so XADD copies it only if a snapshot holds it.
 */
#pragma once
#include "app/db/store/collection.h"
#include "app/db/store/stream_node.h"

#define STREAM_BYTES_MAX (UINT64_C(1) << 30) /* of an entry's names and values, of a node */

#define IDMP_DURATION_DEFAULT 100u /* seconds */
#define IDMP_MAXSIZE_DEFAULT  100u

struct stream_idmp {
	struct tree producers, ids, order;
	uint32_t duration_s, max_ids; /* how long IDs are kept, and how many for each producer */
	uint32_t sweep;               /* rank of the producer that is checked for expiry next */
	bool has_own_settings;        /* files must hold duration_s and max_ids (stream_idmp.h) */
	uint64_t added, duplicates;   /* XINFO: iids-added, iids-duplicates */
	uint64_t serial;              /* numbers the producers and their records */
};

struct stream_value {
	struct collection base;
	uint64_t length, added;       /* entries now; entries ever added */
	struct stream_id last, first; /* last: ever added. first: 0-0 without entries */
	struct stream_id max_deleted; /* the greatest ID that XDEL has removed */
	struct tree groups, consumers, consumer_names, pending, owned, by_time;
	uint32_t next_number; /* of a group or consumer; none is used twice */
	tree_trail pending_trail, owned_trail;
	uint64_t unindexed; /* pending entries that by_time has dropped (stream_group.h) */
	uint64_t released;  /* pending entries of all groups that XNACK has released */
	struct stream_idmp idmp;
};

/* Whether the stream has state that only RDB version 14 can hold. */
static inline bool
stream_is_extended(const struct stream_value *s)
{
	return s->released > 0 || s->idmp.added > 0 || s->idmp.producers.count > 0 ||
	       s->idmp.has_own_settings;
}

static inline struct stream_value *
stream_of(struct collection *c) /* NULL gives NULL */
{
	return (struct stream_value *)c;
}

/* These work as collection_create() and collection_ref(). NULL: no memory. */
[[nodiscard]] struct stream_value *stream_create(struct allocator *a);
struct stream_value *stream_ref(struct allocator *a, const struct stream_value *s);
/* collection_check() calls this once it has checked the trees. */
void stream_check(const struct stream_value *s);

/* Appends an entry. id must be above s->last, and the fields must not exceed STREAM_BYTES_MAX.
 * False: no memory. */
bool stream_add(struct allocator *a, const struct collection_rules *rules, struct stream_value *s,
		struct stream_id id, const struct stream_fields *fields);
/* Appends a node that was read from a file, and adds its entries to s->length. The caller sets the
 * other numbers. PUT_OLD: the bytes are no node, or its ID is not above those of all nodes and
 * live entries before it. A later node without live entries is left out. */
enum put_result stream_add_node(struct allocator *a, struct stream_value *s, struct stream_id id,
				struct span pack);
/* PUT_OLD: the entry existed and is deleted. PUT_NEW: there was none. PUT_FULL: no memory. */
enum put_result stream_delete(struct allocator *a, struct stream_value *s, struct stream_id id);

struct stream_trim {
	bool by_id;          /* MINID, else MAXLEN */
	bool approximate;    /* ~: only whole nodes are removed */
	uint64_t length;     /* MAXLEN */
	struct stream_id id; /* MINID */
	uint64_t limit;      /* at most so many entries are removed; 0: any number */
};
/* Returns how many entries it removed. *full: it ended early for lack of memory. Many nodes are
 * freed later, in steps. */
uint64_t stream_trim(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
		     const struct stream_trim *trim, bool *full);

/* An iterator over the entries of a range. The entries of the stream must not change while it is
 * used; its groups may. */
struct stream_walk {
	struct stream_id from, to; /* both included */
	bool backwards;
	bool deleted; /* whether deleted entries are returned, too */
	bool open;    /* node and entry are set */
	struct tree_cursor at;
	struct stream_node node;
	struct stream_entry entry;
};

/* Begins before the first entry of the range, or behind its last one. Nothing has to be freed.
 * A copy of a walk goes on from the same place, without another search. */
struct stream_walk stream_walk(const struct stream_value *s, struct stream_id from,
			       struct stream_id to, bool backwards);
/* Sets w->entry to the next entry. False: there are no more. */
bool stream_walk_next(struct stream_walk *w);
/* The ID of the first entry at or above from. False: there is none. */
bool stream_first_from(const struct stream_value *s, struct stream_id from, struct stream_id *id);
/* The number of entries in a range, or max if there are more. */
uint64_t stream_count(const struct stream_value *s, struct stream_id from, struct stream_id to,
		      uint64_t max);
/* Whether there is a node without live entries. */
bool stream_begins_with_empty_node(const struct stream_value *s);
/* Whether the entry exists and is not deleted. */
bool stream_has(const struct stream_value *s, struct stream_id id);
/* Does the same, and sets w->entry to it. w is zeroed, or left by an earlier call: ascending IDs in
 * one node then take one walk together. */
bool stream_seek(const struct stream_value *s, struct stream_id id, struct stream_walk *w);
struct stream_id stream_node_id(const struct item *item); /* item: of s->base.items */
