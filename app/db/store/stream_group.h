/* app/db/store/stream_group.h - the consumer groups of a stream: which consumer was given which
 * entries, and which of them it has not acknowledged yet ("pending").
 *
 *     tree            key, name            value
 *     groups          name of the group    its number, last delivered ID, entries read
 *     consumers       group, name          its number, when it was last seen and active
 *     consumer_names  consumer             its name
 *     pending         group, entry's ID    consumer, time and number of deliveries
 *     owned           consumer, entry's ID
 *     by_time         group, time of delivery, entry's ID
 *
 * All groups of a stream share these six trees, so a snapshot takes six references
 * however many groups there are. Groups and consumers have numbers; the items of one are
 * neighbours in a tree, and their count is the difference of two ranks.
 *
 * - Rule "One consumer per entry". Each pending entry has exactly one consumer, of the same group,
 *   or has been released by XNACK. The group's own number then stands for the consumer.
 * - When memory is refused nothing has changed.
 * - Rule "Index by time". by_time has all pending entries that are still in the stream, or none.
 *   It is built when XREADGROUP CLAIM needs it, and is dropped instead of letting an edit fail.
 *   Deleted entries cannot be claimed, and leave it when a search would have to pass them.
 * An entry may be deleted from the stream while it is pending.
 *
 * The structs below are copies: a change of one takes effect when it is stored. Times are in ms
 * since 1970. PUT_FULL always means that memory was refused.
 */
#pragma once
#include "app/db/store/stream.h"

#define READ_UNKNOWN (-1)
#define NEVER_ACTIVE (-1)

struct stream_group {
	uint32_t number;
	struct stream_id last;
	int64_t read; /* entries added up to last (XINFO: entries-read), or READ_UNKNOWN */
};

struct stream_consumer {
	uint32_t number;
	int64_t seen_ms;   /* its last attempt to read or claim */
	int64_t active_ms; /* its last success, or NEVER_ACTIVE */
};

struct stream_pending {
	struct stream_id id;
	uint32_t consumer;
	int64_t delivered_ms;
	uint64_t deliveries;
};

static inline bool
pending_is_released(const struct stream_group *g, const struct stream_pending *p)
{
	return p->consumer == g->number;
}

/* stream.c calls these for its functions of the same names. */
void stream_groups_init(struct stream_value *s);
void stream_groups_check(const struct stream_value *s);

/* ---- groups; s->groups has them in byte order of their names ---- */

/* False: there is no such group. */
bool group_find(const struct stream_value *s, struct span name, struct stream_group *g);
/* Sets g->number. PUT_OLD: a group of that name exists. */
enum put_result group_create(struct allocator *a, struct stream_value *s, struct span name,
			     struct stream_group *g);
/* Stores the fields of an existing group. False: no memory. After one success it cannot fail again
 * until the next stream_ref(). */
bool group_store(struct allocator *a, struct stream_value *s, struct span name,
		 const struct stream_group *g);
/* Lowers the entries-read of all groups to at most limit. False: no memory. */
bool groups_limit_read(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
		       int64_t limit);
/* Removes an existing group with its consumers and pending entries. False: no memory. */
bool group_destroy(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
		   struct span name);
struct stream_group group_of(const struct item *item); /* item: of s->groups */

/* ---- consumers: as for groups ---- */

bool consumer_find(const struct stream_value *s, const struct stream_group *g, struct span name,
		   struct stream_consumer *c);
enum put_result consumer_create(struct allocator *a, struct stream_value *s,
				const struct stream_group *g, struct span name,
				struct stream_consumer *c);
bool consumer_store(struct allocator *a, struct stream_value *s, const struct stream_group *g,
		    struct span name, const struct stream_consumer *c);
/* Removes an existing consumer with its pending entries, in time that grows with their number.
 * False: no memory. */
bool consumer_delete(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
		     const struct stream_group *g, struct span name);
/* Returns the name of an existing consumer. It points into the stream, and is valid until a
 * consumer is created or removed. The number of a group gives an empty name (rule
 * "One consumer per entry"). */
struct span consumer_name(const struct stream_value *s, uint32_t number);
struct stream_consumer consumer_of(const struct item *item); /* item: of s->consumers */

/* ---- pending entries ---- */

/* False: the entry is not pending in this group, and *p has not changed. */
bool pending_find(const struct stream_value *s, const struct stream_group *g, struct stream_id id,
		  struct stream_pending *p);
/* Does the same for the first pending entry whose ID is not below from. */
bool pending_find_from(const struct stream_value *s, const struct stream_group *g,
		       struct stream_id from, struct stream_pending *p);
/* Makes an entry pending, or changes its consumer, time and deliveries. False: no memory. */
bool pending_put(struct allocator *a, struct stream_value *s, const struct stream_group *g,
		 const struct stream_pending *p);
/* A file has a group's pending entries before its consumers, so rule "One consumer per entry" holds
 * only when each entry that was loaded has been assigned. PUT_OLD: the file is damaged; it has the
 * entry twice, or assigns one that is not pending. */
enum put_result pending_load(struct allocator *a, struct stream_value *s,
			     const struct stream_group *g, const struct stream_pending *p);
enum put_result pending_assign(struct allocator *a, struct stream_value *s,
			       const struct stream_group *g, struct stream_id id,
			       uint32_t consumer);
/* PUT_OLD: it was pending and is not any more. PUT_NEW: it was not pending. */
enum put_result pending_remove(struct allocator *a, struct stream_value *s,
			       const struct stream_group *g, struct stream_id id);

/* ---- ranges: the items of one group or consumer ---- */

/* An iterator over neighbours in one of the trees, valid until that tree changes. */
struct stream_range {
	struct tree_cursor at;
	uint64_t left; /* items still to come: at first the size of the range */
};
struct stream_range group_consumers(const struct stream_value *s, const struct stream_group *g);
struct stream_range group_pending(const struct stream_value *s, const struct stream_group *g);
/* The greatest pending ID of a group that has pending entries. */
struct stream_id group_pending_last(const struct stream_value *s, const struct stream_group *g);
/* The functions that end in _from begin at the first item whose ID is not below from. */
struct stream_range group_pending_from(const struct stream_value *s, const struct stream_group *g,
				       struct stream_id from);
struct stream_range consumer_pending(const struct stream_value *s, uint32_t consumer);
struct stream_range consumer_pending_from(const struct stream_value *s, uint32_t consumer,
					  struct stream_id from);
/* False: there are no more. */
bool stream_range_next(struct stream_range *r, struct item *item);
struct stream_pending pending_of(const struct item *item); /* item: of s->pending */
struct stream_id owned_of(const struct item *item);        /* item: of s->owned */

/* Builds by_time if it is missing (rule "Index by time"). False: no memory. */
bool pending_index(struct allocator *a, struct stream_value *s);
/* Takes the deleted entries at the start of a group's index out of it. The stream's contents do not
 * change, so this needs only the lock of its slot. */
void pending_prune(struct allocator *a, struct stream_value *s, const struct stream_group *g);
/* Drops by_time. Call it if the IDs of deleted entries can be used again. */
void pending_drop_index(struct allocator *a, struct stream_value *s);
/* Finds up to max pending entries that were delivered at or before until_ms, and are still in the
 * stream. Returns their number, and writes them to out unless that is NULL. The oldest come first
 * if pending_index() has succeeded; otherwise all pending entries are searched. */
uint64_t pending_idle(const struct stream_value *s, const struct stream_group *g, int64_t until_ms,
		      uint64_t max, struct stream_pending *out);

/* The lowest last delivered ID of all groups; STREAM_ID_MAX if there is no group. */
struct stream_id groups_last_read_by_all(const struct stream_value *s);
/* Whether the entry is pending in some group. */
bool groups_have_pending(const struct stream_value *s, struct stream_id id);

/* ---- entries-read and lag, by the rules of Valkey 9 ---- */

/* How many entries were ever added up to and including that ID. READ_UNKNOWN: entries have been
 * deleted, so it cannot be computed. */
int64_t stream_position(const struct stream_value *s, struct stream_id id);
/* Moves g->last and g->read on to an entry that is delivered, if it is above g->last. */
void group_advance(const struct stream_value *s, struct stream_group *g, struct stream_id id);
/* The number of entries that were not delivered to the group yet. False: it cannot be computed. */
bool group_lag(const struct stream_value *s, const struct stream_group *g, int64_t *lag);
