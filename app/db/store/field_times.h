/* app/db/store/field_times.h - hash fields with an expire time of their own.
 *
 *     hash --HEXPIRE--> small timed hash:  items   fields and values, with the time as their key
 *                       else:              items   fields and values, by hash of the name
 *                                          times   the fields that have a time (time_index.h)
 *
 * - A timed hash is small within the limits of a listpack, and while its times fit in six bytes.
 * - A hash whose fields never had a time has no memory for times. Once it has some, it keeps it.
 * - An expired field stays until it is removed. The functions below let readers skip it.
 * - If there is no memory nothing has changed. One exception: if a field's old time cannot be
 *   restored either, the new one stays.
 * Times are unix ms. With now_ms = 0 no field counts as expired: a replica applies its primary's
 * commands like that.
 */
#pragma once
#include "app/db/store/time_index.h"

#define FIELD_TIME_MAX ((uint64_t)INT64_MAX) /* later times are set to this one */

/* Returns when the field expires; FIELD_FOREVER: never, or there is no such field. */
uint64_t field_time(const struct collection_rules *rules, struct collection *c, struct span name);
/* Returns the earliest time of all fields; FIELD_FOREVER: none has one. */
uint64_t field_times_first(const struct collection *c);
/* Returns whether some field has an expire time. c may be NULL. */
static inline bool
hash_has_times(const struct collection *c)
{
	return c != NULL && c->timed &&
	       (collection_has_index(c) ? c->times->scores.count > 0
					: field_times_first(c) != FIELD_FOREVER);
}
/* Returns how many fields have expired. */
uint64_t field_times_over(const struct collection *c, uint64_t now_ms);
/* Sets *at, in c->items, to the field that expired first, or returns false if none has. *name is
 * valid until the hash changes. */
bool field_times_next_over(const struct collection *c, uint64_t now_ms, struct tree_cursor *at,
			   struct span *name);
/* Goes through all fields with a time, earliest first: field_times_name() returns the name,
 * field_times_at() the time, or FIELD_FOREVER behind the last, and tree_next() goes on. The hash
 * must be a timed one. */
void field_times_begin(const struct collection *c, struct tree_cursor *at);
struct span field_times_name(const struct collection *c, const struct tree_cursor *at);
uint64_t field_times_at(const struct tree_cursor *at);
bool field_has_expired(const struct collection *c, struct tree_cursor *at, uint64_t now_ms);
/* Returns whether the field at this cursor of c->items has not expired. */
static inline bool
field_is_live(const struct collection *c, struct tree_cursor *at, uint64_t now_ms)
{
	return !hash_has_times(c) || !field_has_expired(c, at, now_ms);
}

/* As collection_find(), but expired fields are not found. */
bool field_find(const struct collection_rules *rules, struct collection *c, struct span name,
		uint64_t now_ms, struct tree_cursor *at);
/* Returns whether it costs less to find so many live fields by field_live_rank() than to remove the
 * over expired ones from a copy. */
bool field_times_are_skipped(const struct collection *c, uint64_t over, uint64_t fields);
/* Returns the rank in items of the nth field that is not among the over expired ones. */
uint64_t field_live_rank(const struct collection *c, uint64_t over, uint64_t nth);
/* Removes all expired fields. Returns false if memory ran out and some are left. */
bool field_times_remove_over(struct allocator *a, const struct collection_rules *rules,
			     struct collection *c, uint64_t now_ms);
/* Returns the hash without its expired fields, or NULL if there is no memory. Both share memory;
 * the caller destroys the result. */
struct collection *field_times_live(struct allocator *a, const struct collection_rules *rules,
				    const struct collection *c, uint64_t now_ms);

/* Sets the time of an existing field, or removes it with FIELD_FOREVER. *c may change: the old hash
 * is then freed, and the caller updates its entry (entry_set_collection()). Returns false if there
 * is no memory. */
bool field_set_time(struct allocator *a, const struct collection_rules *rules,
		    struct collection **c, struct span name, uint64_t at_ms);
/* Sets a field's value and time, which may be FIELD_FOREVER. *c may change. The result is as of
 * collection_put(). */
enum put_result field_put(struct allocator *a, const struct collection_rules *rules,
			  struct collection **c, struct span name, struct span value,
			  uint64_t at_ms);
