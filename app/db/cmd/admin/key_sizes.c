/* app/db/cmd/admin/key_sizes.c - a slot with large keys is visited twice, because a reply begins
 * with its length. */
#include "app/db/cmd/admin/key_sizes.h"

#include "proto/base/bytes.h"

size_t
entry_memory(const struct allocator *a, const struct entry *e, uint64_t samples)
{
	const struct blob *blob = entry_blob(e);
	const struct collection *c = entry_collection(e);
	size_t used = a->usable(a, entry_size_of(e)) + sizeof(e);
	if (blob != nullptr)
		used += a->usable(a, blob_size(blob));
	if (c != nullptr)
		used += collection_memory(a, c, samples);
	return used;
}

struct key_group {
	uint64_t count, memory, largest_memory;
	const struct entry *largest;
};

struct survey {
	const struct server *server;
	struct resp_writer *w;
	uint64_t small_max, large_count;
	struct key_group small;
};

static void
reply_group(const struct key_group *g, struct resp_writer *w)
{
	uint8_t numbers[3][sizeof(uint64_t)];
	store_le64(numbers[0], g->count);
	store_le64(numbers[1], g->memory);
	store_le64(numbers[2], g->largest_memory);
	resp_bulk(w, (struct span){(const uint8_t *)numbers, sizeof(numbers)});
	resp_bulk(w, entry_key(g->largest));
}

/* Returns 0 for a key that has expired. */
static uint64_t
live_memory(const struct survey *s, const struct entry *e)
{
	return entry_has_expired(e, s->server->unix_ms) ? 0 : entry_memory(s->server->data, e, 0);
}

static void
count_key(void *owner, const struct entry *e)
{
	struct survey *s = owner;
	uint64_t memory = live_memory(s, e);
	s->large_count += memory > s->small_max;
	if (memory == 0 || memory > s->small_max)
		return;
	s->small.count++;
	s->small.memory += memory;
	if (memory > s->small.largest_memory) {
		s->small.largest_memory = memory;
		s->small.largest = e;
	}
}

static void
reply_if_large(void *owner, const struct entry *e)
{
	const struct survey *s = owner;
	uint64_t memory = live_memory(s, e);
	if (memory > s->small_max)
		reply_group(&(struct key_group){1, memory, memory, e}, s->w);
}

void
debug_slot_sizes(struct server *server, const struct call *call, struct resp_writer *w)
{
	int64_t first, last, large;
	if (!take_integer(call->argv[2], &first, w) || !take_integer(call->argv[3], &last, w) ||
	    !take_integer(call->argv[4], &large, w))
		return;
	if (first < 0 || last < first || last >= SLOT_COUNT || large < 0) {
		resp_error(w, "ERR value is out of range");
		return;
	}
	resp_array(w, (size_t)(last - first + 1));
	for (uint16_t slot = (uint16_t)first; slot <= (uint16_t)last; slot++) {
		struct survey s = {.server = server, .w = w, .small_max = (uint64_t)large};
		keyspace_slot_visit(server->keys, slot, count_key, &s);
		resp_array(w, 2 * (s.large_count + (s.small.count > 0)));
		if (s.small.count > 0)
			reply_group(&s.small, w);
		if (s.large_count > 0)
			keyspace_slot_visit(server->keys, slot, reply_if_large, &s);
	}
}
