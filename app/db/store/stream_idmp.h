/* app/db/store/stream_idmp.h - the idempotent IDs ("iids") that producers have recently given to
 * XADD. A producer that repeats an iid gets the ID of the first entry, and nothing is added.
 *
 *     tree       key, name           value
 *     producers  name                its number
 *     ids        producer, iid       entry ID, serial number
 *     order      producer, serial    iid
 *
 * A record expires duration_s after the time in its entry ID. Readers skip expired records, and
 * idmp_prune() removes them as new ones are added. Times are Unix ms.
 *
 * A new stream inherits duration_s and max_ids from the node's directives. That alone does not make
 * it need RDB version 14: until it gets a record or settings of its own, each node that loads or
 * replicates it applies its own directives.
 */
#pragma once
#include "app/db/store/stream_group.h"

#define IDMP_DURATION_MAX 86400u
#define IDMP_MAXSIZE_MAX  10000u

struct idmp_record {
	struct span iid; /* points into the stream */
	struct stream_id id;
};

/* stream.c calls these when it creates, copies and checks a stream. */
void idmp_init(struct stream_idmp *d);
void idmp_check(const struct stream_idmp *d);
/* Gives a new stream the settings of the node. */
void idmp_inherit(struct stream_idmp *d, const struct collection_rules *rules);
/* Gives a stream settings of its own. If they are the defaults and also the node's, it stays
 * readable by servers that have no idempotent IDs. */
void idmp_configure(struct stream_idmp *d, const struct collection_rules *rules,
		    uint32_t duration_s, uint32_t max_ids);

/* Finds the entry ID of an iid. False: there is no such record, or it has expired. */
bool idmp_find(const struct stream_idmp *d, struct span producer, struct span iid, uint64_t now_ms,
	       struct stream_id *id);
/* Finds or creates a producer, and sets *number. PUT_OLD: it existed. PUT_FULL: no memory. */
enum put_result idmp_open_producer(struct allocator *a, struct stream_idmp *d, struct span name,
				   uint64_t *number);
/* Adds the producer's newest record. PUT_OLD: it has replaced one with the same iid. PUT_FULL: no
 * memory; an older record of the iid may be gone. */
enum put_result idmp_put(struct allocator *a, struct stream_idmp *d, uint64_t producer,
			 struct span iid, struct stream_id id);
/* Removes a record. It cannot fail right after the idmp_put() that added it. */
bool idmp_remove(struct allocator *a, struct stream_idmp *d, uint64_t producer, struct span iid);
/* Removes the producer's oldest records beyond max_ids, and a bounded number of expired records of
 * any producer. What is left for lack of memory is removed by later calls. */
void idmp_prune(struct allocator *a, struct stream_idmp *d, uint64_t producer, uint64_t now_ms);
/* Removes all records and producers. They are freed in steps. False: no memory. */
bool idmp_clear(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s);
/* Counts the records that have not expired, and their producers. It visits all records. */
void idmp_count(const struct stream_idmp *d, uint64_t now_ms, uint64_t *producers,
		uint64_t *records);

uint64_t idmp_producer_of(const struct item *item); /* item: of d->producers */
/* A producer's items of d->order, oldest first. */
struct stream_range idmp_records(const struct stream_idmp *d, uint64_t producer);
struct idmp_record idmp_record_of(const struct stream_idmp *d, const struct item *item);
