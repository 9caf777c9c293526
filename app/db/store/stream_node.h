/* app/db/store/stream_node.h - a node: entries of a stream, by default up to 100, in one listpack.
 * Its bytes are those that redis-server writes to RDB files, so files and payloads hold it as it
 * is.
 *
 *     | live, deleted, n, name 1 ... name n, 0 | entry | entry | ...
 *     entry: flags, ms, seq, value 1 ... value n, elements so far        (names as in the head)
 *            flags, ms, seq, m, name 1, value 1 ..., elements so far     (names of its own)
 *
 * ms and seq are differences to the node's ID, which is the ID of its first entry. The last element
 * of an entry says how many elements precede it, for iteration from the end. Deleted entries are
 * marked and keep their place until the node is removed as a whole.
 */
#pragma once
#include <stdint.h>

#include "app/db/store/allocator.h"
#include "app/db/store/blob.h"
#include "proto/base/bytes.h"
#include "proto/rdb/listpack.h"

struct stream_id {
	uint64_t ms, seq;
};

#define STREAM_ID_MAX  ((struct stream_id){UINT64_MAX, UINT64_MAX})
#define STREAM_ID_SIZE 16u

/* Negative if a is below b, 0 if they are equal, else positive. */
static inline int
stream_id_compare(struct stream_id a, struct stream_id b)
{
	if (a.ms != b.ms)
		return a.ms < b.ms ? -1 : 1;
	return (a.seq > b.seq) - (a.seq < b.seq);
}

static inline bool
stream_id_is_zero(struct stream_id id)
{
	return id.ms == 0 && id.seq == 0;
}

/* An ID as 16 bytes, whose order is that of the IDs. */
static inline void
stream_id_store(uint8_t at[STREAM_ID_SIZE], struct stream_id id)
{
	store_be64(at, id.ms);
	store_be64(at + sizeof(id.ms), id.seq);
}

static inline struct stream_id
stream_id_load(const uint8_t *at)
{
	return (struct stream_id){load_be64(at), load_be64(at + sizeof(uint64_t))};
}

/* Steps to the next or the previous possible ID. False: there is none, and *id has not changed. */
static inline bool
stream_id_next(struct stream_id *id)
{
	if (id->ms == UINT64_MAX && id->seq == UINT64_MAX)
		return false;
	id->ms += id->seq == UINT64_MAX;
	id->seq++;
	return true;
}

static inline bool
stream_id_prev(struct stream_id *id)
{
	if (stream_id_is_zero(*id))
		return false;
	id->ms -= id->seq == 0;
	id->seq--;
	return true;
}

/* A node whose head has been read. It points into the node's bytes and does not own them. */
struct stream_node {
	struct stream_id id;
	struct span pack;
	uint64_t live, deleted, names;
	/* Offsets in the listpack: n, the first name, the 0 that ends the head. */
	size_t counts_end, names_at, head_end;
};

struct stream_entry {
	struct stream_id id;
	uint64_t fields; /* how many stream_entry_field() has not returned yet */
	bool deleted, own_names;
	/* Offsets in the listpack: its flags, the next name, the next value. */
	size_t at, name_at, value_at;
};

/* pack must have passed stream_node_check(), or must have been made here. */
struct stream_node stream_node_open(struct span pack, struct stream_id id);
/* The number of live entries, without reading more of the head. */
uint64_t stream_node_live(struct span pack);
/* Whether untrusted bytes are a node whose entries have ascending IDs above *last, which is then
 * set to the last one. Deleted entries may have any ID, because XSETID may set the last ID below
 * theirs. */
bool stream_node_check(struct span pack, struct stream_id id, struct stream_id *last);

/* Place e before the first entry, or behind the last one. */
void stream_node_begin(const struct stream_node *n, struct stream_entry *e);
void stream_node_end(const struct stream_node *n, struct stream_entry *e);
/* Reads the entry whose flags are at this offset. */
void stream_node_entry_at(const struct stream_node *n, size_t at, struct stream_entry *e);
/* Step to the next or the previous entry, deleted ones included. False: there is none. */
bool stream_node_next(const struct stream_node *n, struct stream_entry *e);
bool stream_node_prev(const struct stream_node *n, struct stream_entry *e);
/* The next field, as long as e->fields > 0. name and value point into the node. */
void stream_entry_field(const struct stream_node *n, struct stream_entry *e,
			struct packed_entry *name, struct packed_entry *value);

struct stream_fields {            /* the fields of an entry that is to be added */
	const struct span *words; /* name, value, name, value ... */
	uint64_t count;           /* of fields, half the number of words */
};

/* A node with one entry; the caller has its only reference. NULL: no memory. */
[[nodiscard]] struct blob *stream_node_create(struct allocator *a,
					      const struct stream_fields *fields);
/* The node's size in bytes after one more entry. */
size_t stream_node_size_with(const struct stream_node *n, struct stream_id id,
			     const struct stream_fields *fields);
/* Appends an entry. pack holds the node's bytes and has room for the larger of both sizes. */
void stream_node_append(uint8_t *pack, const struct stream_node *n, struct stream_id id,
			const struct stream_fields *fields);
/* The node's size in bytes with other counts of live and deleted entries. */
size_t stream_node_size_counting(const struct stream_node *n, uint64_t live, uint64_t deleted);
/* Replaces the counts. pack holds the node's bytes and has room for the larger of both sizes. */
void stream_node_count(uint8_t *pack, const struct stream_node *n, uint64_t live, uint64_t deleted);
/* Marks an entry as deleted. It does not change the counts. */
void stream_node_mark(uint8_t *pack, const struct stream_entry *e);
