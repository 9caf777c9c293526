/* app/db/cmd/values/rdb_stream.c - a stream is written and read one element at a time, so that both
 * can pause at any byte. */
#include "app/db/cmd/values/rdb_stream.h"

#include "proto/base/assert.h"

static_assert(STREAM_ID_SIZE == RDB_STREAM_ID_SIZE, "an ID is 16 bytes");

/* ---- writing ---- */

/* As a rank: a consumer without a name, for released entries of a group that has no consumer. */
#define MADE_UP_CONSUMER UINT64_MAX

enum part {
	PART_NODES, /* how many */
	PART_NODE_ID_SIZE,
	PART_NODE_ID,
	PART_NODE,
	PART_NUMBERS,
	PART_GROUPS, /* how many */
	PART_GROUP_NAME,
	PART_GROUP_MS,
	PART_GROUP_SEQ,
	PART_GROUP_READ,
	PART_PENDING, /* how many */
	PART_PENDING_ID,
	PART_PENDING_TIME,
	PART_PENDING_DELIVERIES,
	PART_CONSUMERS, /* how many */
	PART_CONSUMER_NAME,
	PART_CONSUMER_SEEN,
	PART_CONSUMER_ACTIVE,
	PART_OWNED, /* how many */
	PART_OWNED_ID,
	PART_RELEASED, /* how many */
	PART_RELEASED_ID,
	PART_IDMP_DURATION,
	PART_IDMP_MAXSIZE,
	PART_PRODUCERS, /* how many */
	PART_PRODUCER_NAME,
	PART_RECORDS, /* how many */
	PART_RECORD_IID,
	PART_RECORD_MS,
	PART_RECORD_SEQ,
	PART_IDMP_ADDED,
	PART_IDMP_DUPLICATES,
	PART_END,
};

static bool
write_id(struct rdb_writer *w, struct stream_id id)
{
	uint8_t at[RDB_STREAM_ID_SIZE];
	stream_id_store(at, id);
	return rdb_write_id(w, at);
}

/* A node's ID is written as a string of 16 bytes. */
static bool
write_nodes(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	    const struct stream_value *s)
{
	if (o->part == PART_NODES) {
		uint64_t first = stream_begins_with_empty_node(s);
		tree_seek(&s->base.items, first, at);
		o->part = tree_at_end(at) ? PART_NUMBERS : PART_NODE_ID_SIZE;
		return rdb_write_number(w, s->base.items.count - first);
	}
	struct item item = tree_item(at);
	if (o->part++ == PART_NODE_ID_SIZE)
		return rdb_write_number(w, RDB_STREAM_ID_SIZE);
	if (o->part == PART_NODE)
		return write_id(w, stream_node_id(&item));
	tree_next(at);
	o->part = tree_at_end(at) ? PART_NUMBERS : PART_NODE_ID_SIZE;
	return rdb_write_string(w, item.value);
}

static uint64_t
entries_read(const struct stream_value *s, const struct stream_group *g)
{
	uint64_t read = (uint64_t)g->read;
	return g->read == READ_UNKNOWN || read < s->added ? read : s->added;
}

static bool
write_numbers(struct rdb_writer *w, struct rdb_stream_out *o, const struct stream_value *s)
{
	const uint64_t numbers[RDB_STREAM_NUMBERS] = {
		s->length,    s->last.ms,        s->last.seq,        s->first.ms,
		s->first.seq, s->max_deleted.ms, s->max_deleted.seq, s->added};
	uint64_t number = numbers[o->number++];
	if (o->number == RDB_STREAM_NUMBERS)
		o->part = PART_GROUPS;
	return rdb_write_number(w, number);
}

/* Continues with the group at rank o->group, or ends. */
static void
next_group(struct rdb_stream_out *o, const struct stream_value *s)
{
	o->part = o->group < s->groups.count ? PART_GROUP_NAME
		  : o->extended              ? PART_IDMP_DURATION
					     : PART_END;
}

static bool
write_group(struct rdb_writer *w, struct rdb_stream_out *o, const struct stream_value *s,
	    const struct item *item)
{
	struct stream_group g = group_of(item);
	switch (o->part++) {
	case PART_GROUP_NAME:
		return rdb_write_string(w, item->name);
	case PART_GROUP_MS:
		return rdb_write_number(w, g.last.ms);
	case PART_GROUP_SEQ:
		return rdb_write_number(w, g.last.seq);
	default:
		return rdb_write_number(w, entries_read(s, &g));
	}
}

static bool
begin_pending(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	      const struct stream_value *s, const struct stream_group *g)
{
	struct stream_range r = group_pending(s, g);
	*at = r.at;
	o->left = r.left;
	o->part = r.left > 0 ? PART_PENDING_ID : PART_CONSUMERS;
	return rdb_write_number(w, r.left);
}

static bool
write_pending(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at)
{
	struct item item = tree_item(at);
	struct stream_pending p = pending_of(&item);
	if (o->part++ == PART_PENDING_ID)
		return write_id(w, p.id);
	if (o->part == PART_PENDING_DELIVERIES)
		return rdb_write_time(w, p.delivered_ms);
	tree_next(at);
	o->part = --o->left > 0 ? PART_PENDING_ID : PART_CONSUMERS;
	return rdb_write_number(w, p.deliveries);
}

/* Continues after the IDs of a consumer, or after the released ones. */
static void
next_consumer(struct rdb_stream_out *o, const struct stream_value *s)
{
	if (o->released_left > 0 && (!o->extended || o->released_counted)) {
		o->part = PART_RELEASED_ID;
	} else if (o->consumers_left > 0) {
		o->part = PART_CONSUMER_NAME;
	} else if (o->extended && !o->released_counted) {
		o->part = PART_RELEASED;
	} else {
		o->group++;
		next_group(o, s);
	}
}

static bool
write_released(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	       const struct stream_value *s)
{
	if (o->part == PART_RELEASED) {
		o->released_counted = true;
		next_consumer(o, s);
		return rdb_write_number(w, o->released_left);
	}
	tree_seek(&s->owned, o->released++, at);
	struct item item = tree_item(at);
	o->released_left--;
	next_consumer(o, s);
	return write_id(w, owned_of(&item));
}

static bool
write_owned(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	    const struct stream_value *s)
{
	struct item item = tree_item(at);
	tree_next(at);
	if (--o->left == 0)
		next_consumer(o, s);
	return write_id(w, owned_of(&item));
}

static bool
write_consumer(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	       const struct stream_value *s)
{
	struct item item = {.name = SPAN("")};
	struct stream_consumer c = {0};
	if (o->consumer != MADE_UP_CONSUMER) {
		tree_seek(&s->consumers, o->consumer, at);
		item = tree_item(at);
		c = consumer_of(&item);
	}
	uint8_t part = o->part++;
	if (part == PART_CONSUMER_NAME)
		return rdb_write_string(w, item.name);
	if (part == PART_CONSUMER_SEEN && !o->extended)
		o->part = PART_OWNED;
	if (part != PART_OWNED)
		return rdb_write_time(w, part == PART_CONSUMER_SEEN ? c.seen_ms : c.active_ms);
	struct stream_range r = consumer_pending(s, c.number);
	*at = r.at;
	o->left = r.left;
	o->consumer++;
	o->consumers_left--;
	if (r.left == 0)
		next_consumer(o, s);
	return rdb_write_number(w, r.left + (o->extended ? 0 : o->released_left));
}

static bool
begin_consumers(struct rdb_writer *w, struct rdb_stream_out *o, const struct stream_value *s,
		const struct stream_group *g)
{
	struct stream_range consumers = group_consumers(s, g);
	struct stream_range released = consumer_pending(s, g->number);
	o->consumer = tree_rank(&consumers.at);
	o->consumers_left = consumers.left;
	o->released = tree_rank(&released.at);
	o->released_left = released.left;
	o->released_counted = false;
	if (consumers.left == 0 && released.left > 0 && !o->extended) {
		o->consumer = MADE_UP_CONSUMER;
		o->consumers_left = 1;
	}
	if (o->consumers_left > 0)
		o->part = PART_CONSUMER_NAME;
	else
		next_consumer(o, s);
	return rdb_write_number(w, o->consumers_left);
}

static bool
write_groups(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	     const struct stream_value *s)
{
	struct tree_cursor group;
	if (o->part == PART_GROUPS) {
		next_group(o, s);
		return rdb_write_number(w, s->groups.count);
	}
	if (o->part > PART_PENDING && o->part < PART_CONSUMERS)
		return write_pending(w, o, at);
	if (o->part >= PART_RELEASED)
		return write_released(w, o, at, s);
	if (o->part == PART_OWNED_ID)
		return write_owned(w, o, at, s);
	if (o->part > PART_CONSUMERS)
		return write_consumer(w, o, at, s);
	tree_seek(&s->groups, o->group, &group);
	struct item item = tree_item(&group);
	struct stream_group g = group_of(&item);
	if (o->part < PART_PENDING)
		return write_group(w, o, s, &item);
	if (o->part == PART_PENDING)
		return begin_pending(w, o, at, s, &g);
	return begin_consumers(w, o, s, &g);
}

/* Continues with the producer at rank o->producer, or with the counters. */
static void
next_producer(struct rdb_stream_out *o, const struct stream_idmp *d)
{
	o->part = o->producer < d->producers.count ? PART_PRODUCER_NAME : PART_IDMP_ADDED;
}

static bool
write_producer(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	       const struct stream_idmp *d)
{
	tree_seek(&d->producers, o->producer, at);
	struct item item = tree_item(at);
	if (o->part++ == PART_PRODUCER_NAME)
		return rdb_write_string(w, item.name);
	struct stream_range r = idmp_records(d, idmp_producer_of(&item));
	*at = r.at;
	o->left = r.left;
	o->producer++;
	if (r.left == 0)
		next_producer(o, d);
	return rdb_write_number(w, r.left);
}

static bool
write_record(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	     const struct stream_idmp *d)
{
	struct item item = tree_item(at);
	struct idmp_record record = idmp_record_of(d, &item);
	uint8_t part = o->part++;
	if (part == PART_RECORD_IID)
		return rdb_write_string(w, record.iid);
	if (part == PART_RECORD_MS)
		return rdb_write_number(w, record.id.ms);
	tree_next(at);
	o->part = PART_RECORD_IID;
	if (--o->left == 0)
		next_producer(o, d);
	return rdb_write_number(w, record.id.seq);
}

static bool
write_idmp(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
	   const struct stream_idmp *d)
{
	if (o->part == PART_PRODUCER_NAME || o->part == PART_RECORDS)
		return write_producer(w, o, at, d);
	if (o->part >= PART_RECORD_IID && o->part <= PART_RECORD_SEQ)
		return write_record(w, o, at, d);
	switch (o->part++) {
	case PART_IDMP_DURATION:
		return rdb_write_number(w, d->duration_s);
	case PART_IDMP_MAXSIZE:
		return rdb_write_number(w, d->max_ids);
	case PART_PRODUCERS:
		next_producer(o, d);
		return rdb_write_number(w, d->producers.count);
	case PART_IDMP_ADDED:
		return rdb_write_number(w, d->added);
	default:
		return rdb_write_number(w, d->duplicates);
	}
}

bool
rdb_stream_write(struct rdb_writer *w, struct rdb_stream_out *o, struct tree_cursor *at,
		 const struct stream_value *s, uint8_t type)
{
	bool fits = true;
	o->extended = type == RDB_TYPE_STREAM_5;
	while (fits && o->part != PART_END)
		fits = o->part < PART_NUMBERS         ? write_nodes(w, o, at, s)
		       : o->part == PART_NUMBERS      ? write_numbers(w, o, s)
		       : o->part < PART_IDMP_DURATION ? write_groups(w, o, at, s)
						      : write_idmp(w, o, at, &s->idmp);
	return fits;
}

/* An upper bound: all numbers count as long ones. */
static size_t
tree_size_max(const struct tree *t, size_t item_size, size_t limit)
{
	struct tree_cursor at;
	size_t size = 0;
	for (tree_seek(t, 0, &at); !tree_at_end(&at) && size <= limit; tree_next(&at)) {
		struct item item = tree_item(&at);
		size += item_size + item.name.len + item.value.len;
	}
	return size;
}

size_t
rdb_stream_size_max(const struct stream_value *s, size_t limit)
{
	const size_t number = RDB_LEN_SIZE_MAX;
	size_t size = (7 + RDB_STREAM_NUMBERS) * number;
	size += s->pending.count * (RDB_STREAM_ID_SIZE + sizeof(int64_t) + number);
	size += s->owned.count * RDB_STREAM_ID_SIZE;
	if (size <= limit)
		size += tree_size_max(&s->base.items, 2 * number + RDB_STREAM_ID_SIZE, limit);
	if (size <= limit)
		size += tree_size_max(&s->groups, 9 * number, limit);
	if (size <= limit)
		size += tree_size_max(&s->consumers, 4 * number, limit);
	if (size <= limit)
		size += tree_size_max(&s->idmp.producers, 2 * number, limit);
	if (size <= limit)
		size += tree_size_max(&s->idmp.order, 3 * number, limit);
	return size;
}

/* ---- reading ---- */

enum expected {
	EXPECTS_NODES, /* how many */
	EXPECTS_NODE_ID,
	EXPECTS_NODE,
	EXPECTS_NUMBERS,
	EXPECTS_GROUPS, /* how many */
	EXPECTS_GROUP_NAME,
	EXPECTS_GROUP_NUMBERS,
	EXPECTS_PENDING, /* how many */
	EXPECTS_PENDING_ID,
	EXPECTS_PENDING_TIME,
	EXPECTS_PENDING_DELIVERIES,
	EXPECTS_CONSUMERS, /* how many */
	EXPECTS_CONSUMER_NAME,
	EXPECTS_CONSUMER_SEEN,
	/* only types from 21 on have this time; else the count of its pending entries comes */
	EXPECTS_CONSUMER_ACTIVE,
	EXPECTS_OWNED_ID,
	EXPECTS_RELEASED, /* how many; only in type 27 */
	EXPECTS_RELEASED_ID,
	/* Types before 26 end here. */
	EXPECTS_IDMP_DURATION,
	EXPECTS_IDMP_MAXSIZE,
	EXPECTS_PRODUCERS, /* how many */
	EXPECTS_PRODUCER_NAME,
	EXPECTS_RECORDS, /* how many */
	EXPECTS_RECORD_IID,
	EXPECTS_RECORD_MS,
	EXPECTS_RECORD_SEQ,
	EXPECTS_IDMP_ADDED,
	EXPECTS_IDMP_DUPLICATES,
	EXPECTS_END,
};

#define NUMBERS_BEFORE_7 3u /* length and last ID */

static enum rdb_stream_part
part_of(enum put_result result)
{
	return result == PUT_NEW   ? RDB_STREAM_TAKEN
	       : result == PUT_OLD ? RDB_STREAM_BAD
				   : RDB_STREAM_NO_MEMORY;
}

static enum rdb_stream_part
take_node(struct allocator *a, struct stream_value *s, struct rdb_stream_in *in,
	  const struct rdb_item *item)
{
	if (in->expects == EXPECTS_NODE_ID) {
		in->expects = EXPECTS_NODE;
		if (item->bytes.len != STREAM_ID_SIZE)
			return RDB_STREAM_BAD;
		in->node = stream_id_load(item->bytes.at);
		return RDB_STREAM_TAKEN;
	}
	in->expects = --in->nodes > 0 ? EXPECTS_NODE_ID : EXPECTS_NUMBERS;
	return part_of(stream_add_node(a, s, in->node, item->bytes));
}

/* Stock servers let a counter pass the greatest number that their commands accept. */
static uint64_t
limit_count(uint64_t count)
{
	return count < INT64_MAX ? count : INT64_MAX;
}

/* The length is what the nodes hold: files of a development version of Redis count deleted entries,
 * too, and redis-server opens them. */
static enum rdb_stream_part
settle_numbers(struct stream_value *s, const struct rdb_stream_in *in, bool before_7)
{
	const uint64_t *n = in->numbers;
	struct stream_id last = {n[1], n[2]};
	if ((s->length == 0 && n[0] != 0) || stream_id_compare(last, s->last) < 0)
		return RDB_STREAM_BAD;
	s->last = last;
	uint64_t added = before_7 ? n[0] : n[7];
	s->added = added < s->length ? s->length : limit_count(added);
	if (!before_7)
		s->max_deleted = (struct stream_id){n[5], n[6]};
	return RDB_STREAM_TAKEN;
}

static enum rdb_stream_part
take_number(struct stream_value *s, struct rdb_stream_in *in, const struct rdb_item *item)
{
	bool before_7 = item->type == RDB_TYPE_STREAM_1;
	in->numbers[in->number++] = item->number;
	if (in->number < (before_7 ? NUMBERS_BEFORE_7 : RDB_STREAM_NUMBERS))
		return RDB_STREAM_TAKEN;
	in->number = 0;
	in->expects = EXPECTS_GROUPS;
	return settle_numbers(s, in, before_7);
}

static enum rdb_stream_part
take_group_number(struct allocator *a, struct stream_value *s, struct rdb_stream_in *in,
		  const struct rdb_item *item, struct span name)
{
	bool before_7 = item->type == RDB_TYPE_STREAM_1;
	in->numbers[in->number++] = item->number;
	if (in->number < (before_7 ? 2 : 3))
		return RDB_STREAM_TAKEN;
	in->number = 0;
	in->expects = EXPECTS_PENDING;
	in->group.last = (struct stream_id){in->numbers[0], in->numbers[1]};
	in->group.read = before_7 ? stream_position(s, in->group.last) : (int64_t)in->numbers[2];
	if (in->group.read < READ_UNKNOWN) /* it has overflowed */
		in->group.read = (int64_t)s->added;
	return part_of(group_create(a, s, name, &in->group));
}

static enum rdb_stream_part
take_pending(struct allocator *a, struct stream_value *s, struct rdb_stream_in *in,
	     const struct rdb_item *item)
{
	switch (in->expects++) {
	case EXPECTS_PENDING_ID:
		in->entry.id = stream_id_load(item->bytes.at);
		return RDB_STREAM_TAKEN;
	case EXPECTS_PENDING_TIME:
		in->entry.delivered_ms = item->time_ms;
		return RDB_STREAM_TAKEN;
	default:
		in->entry.deliveries = limit_count(item->number);
		in->expects = --in->pending > 0 ? EXPECTS_PENDING_ID : EXPECTS_CONSUMERS;
		return part_of(pending_load(a, s, &in->group, &in->entry));
	}
}

/* At the end of a group each pending entry must have a consumer, or be released. */
static enum rdb_stream_part
end_group(const struct stream_value *s, struct rdb_stream_in *in)
{
	in->expects = --in->groups > 0 ? EXPECTS_GROUP_NAME : EXPECTS_IDMP_DURATION;
	return s->owned.count == s->pending.count ? RDB_STREAM_TAKEN : RDB_STREAM_BAD;
}

static enum rdb_stream_part
next_expected_consumer(const struct stream_value *s, struct rdb_stream_in *in, uint8_t type)
{
	if (in->consumers == 0 && type != RDB_TYPE_STREAM_5)
		return end_group(s, in);
	in->expects = in->consumers > 0 ? EXPECTS_CONSUMER_NAME : EXPECTS_RELEASED;
	return RDB_STREAM_TAKEN;
}

/* Takes an ID of the current consumer, or a released one. */
static enum rdb_stream_part
take_owned(struct allocator *a, struct stream_value *s, struct rdb_stream_in *in,
	   const struct rdb_item *item)
{
	bool released = in->expects == EXPECTS_RELEASED_ID;
	enum put_result result = pending_assign(a, s, &in->group, stream_id_load(item->bytes.at),
						released ? in->group.number : in->consumer.number);
	if (result != PUT_NEW || --in->owned > 0)
		return part_of(result);
	return released ? end_group(s, in) : next_expected_consumer(s, in, item->type);
}

static enum rdb_stream_part
take_idmp_setting(uint32_t *setting, uint64_t number, uint32_t max)
{
	*setting = (uint32_t)number;
	return number >= 1 && number <= max ? RDB_STREAM_TAKEN : RDB_STREAM_BAD;
}

static void
next_expected_record(struct rdb_stream_in *in)
{
	in->expects = in->records > 0     ? EXPECTS_RECORD_IID
		      : in->producers > 0 ? EXPECTS_PRODUCER_NAME
					  : EXPECTS_IDMP_ADDED;
}

static enum rdb_stream_part
take_idmp(struct allocator *a, struct stream_idmp *d, struct rdb_stream_in *in, uint64_t number,
	  struct span name)
{
	switch (in->expects++) {
	case EXPECTS_IDMP_DURATION:
		return take_idmp_setting(&d->duration_s, number, IDMP_DURATION_MAX);
	case EXPECTS_IDMP_MAXSIZE:
		return take_idmp_setting(&d->max_ids, number, IDMP_MAXSIZE_MAX);
	case EXPECTS_PRODUCERS:
		in->producers = number;
		next_expected_record(in);
		return RDB_STREAM_TAKEN;
	case EXPECTS_PRODUCER_NAME:
	case EXPECTS_RECORD_IID:
		return RDB_STREAM_NAME;
	case EXPECTS_RECORDS:
		in->producers--;
		in->records = number;
		next_expected_record(in);
		return number > 0 ? part_of(idmp_open_producer(a, d, name, &in->producer))
				  : RDB_STREAM_TAKEN;
	case EXPECTS_RECORD_MS:
		in->numbers[0] = number;
		return RDB_STREAM_TAKEN;
	case EXPECTS_RECORD_SEQ:
		in->records--;
		next_expected_record(in);
		return part_of(idmp_put(a, d, in->producer, name,
					(struct stream_id){in->numbers[0], number}));
	case EXPECTS_IDMP_ADDED:
		d->added = number;
		return RDB_STREAM_TAKEN;
	default:
		d->duplicates = number;
		return RDB_STREAM_TAKEN;
	}
}

static enum rdb_stream_part
take_consumer(struct allocator *a, struct stream_value *s, struct rdb_stream_in *in,
	      const struct rdb_item *item, struct span name)
{
	switch (in->expects++) {
	case EXPECTS_CONSUMER_NAME:
		in->consumers--;
		return RDB_STREAM_NAME;
	case EXPECTS_CONSUMER_SEEN:
		in->consumer.seen_ms = in->consumer.active_ms = item->time_ms;
		return part_of(consumer_create(a, s, &in->group, name, &in->consumer));
	default:
		/* active time, which Redis 7.0 does not have */
		in->expects = EXPECTS_CONSUMER_ACTIVE;
		in->consumer.active_ms = item->time_ms;
		return consumer_store(a, s, &in->group, name, &in->consumer) ? RDB_STREAM_TAKEN
									     : RDB_STREAM_NO_MEMORY;
	}
}

static enum rdb_stream_part
take_count(const struct stream_value *s, struct rdb_stream_in *in, const struct rdb_item *item)
{
	uint64_t count = item->number;
	switch (in->expects) {
	case EXPECTS_NODES:
		in->nodes = count;
		in->expects = count > 0 ? EXPECTS_NODE_ID : EXPECTS_NUMBERS;
		return RDB_STREAM_TAKEN;
	case EXPECTS_GROUPS:
		in->groups = count;
		in->expects = count > 0 ? EXPECTS_GROUP_NAME : EXPECTS_IDMP_DURATION;
		return RDB_STREAM_TAKEN;
	case EXPECTS_PENDING:
		in->pending = count;
		in->expects = count > 0 ? EXPECTS_PENDING_ID : EXPECTS_CONSUMERS;
		return RDB_STREAM_TAKEN;
	case EXPECTS_CONSUMERS:
		in->consumers = count;
		return next_expected_consumer(s, in, item->type);
	case EXPECTS_RELEASED:
		in->owned = count;
		in->expects = EXPECTS_RELEASED_ID;
		return count > 0 ? RDB_STREAM_TAKEN : end_group(s, in);
	default:
		ASSERT(in->expects == EXPECTS_CONSUMER_ACTIVE);
		in->owned = count;
		in->expects = EXPECTS_OWNED_ID;
		return count > 0 ? RDB_STREAM_TAKEN : next_expected_consumer(s, in, item->type);
	}
}

/* Whether the event is a part of a stream. Others are errors, or the end of the input. */
static bool
is_part(enum rdb_event event)
{
	return event == RDB_COUNT || event == RDB_STRING || event == RDB_NUMBER ||
	       event == RDB_TIME || event == RDB_ID;
}

/* The reader returns the parts of a stream in the right order (reader.h), so only their contents
 * are checked. */
enum rdb_stream_part
rdb_stream_part(struct allocator *a, struct stream_value *s, struct rdb_stream_in *in,
		enum rdb_event event, const struct rdb_item *item, struct span name)
{
	if (!is_part(event) || in->expects == EXPECTS_END)
		return RDB_STREAM_BAD;
	if (in->expects >= EXPECTS_IDMP_DURATION)
		return take_idmp(a, &s->idmp, in, item->number, name);
	if (event == RDB_COUNT)
		return take_count(s, in, item);
	switch (in->expects) {
	case EXPECTS_NODE_ID:
	case EXPECTS_NODE:
		return take_node(a, s, in, item);
	case EXPECTS_NUMBERS:
		return take_number(s, in, item);
	case EXPECTS_GROUP_NAME:
		in->expects = EXPECTS_GROUP_NUMBERS;
		return RDB_STREAM_NAME;
	case EXPECTS_GROUP_NUMBERS:
		return take_group_number(a, s, in, item, name);
	case EXPECTS_PENDING_ID:
	case EXPECTS_PENDING_TIME:
	case EXPECTS_PENDING_DELIVERIES:
		return take_pending(a, s, in, item);
	case EXPECTS_CONSUMER_NAME:
	case EXPECTS_CONSUMER_SEEN:
	case EXPECTS_CONSUMER_ACTIVE:
		return take_consumer(a, s, in, item, name);
	case EXPECTS_OWNED_ID:
	case EXPECTS_RELEASED_ID:
		return take_owned(a, s, in, item);
	default:
		return RDB_STREAM_BAD;
	}
}
