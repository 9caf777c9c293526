/* app/node/service_address/rounds.c - a pause counts from the end of a round, so it is the least
 * time between two tickles of any client. */
#include "app/node/service_address/rounds.h"

#include "app/db/store/allocator.h"

void
rounds_end(struct rounds *r, struct allocator *a)
{
	if (r->clients != nullptr)
		a->release(a, r->clients, r->count * sizeof(*r->clients));
	*r = (struct rounds){};
}

void
rounds_begin(struct rounds *r, struct client_copy *copies, unsigned count, uint64_t now_us,
	     struct allocator *a)
{
	size_t total = 0;
	for (unsigned i = 0; i < count; i++)
		total += copies[i].count;
	rounds_end(r, a);
	r->clients = total > 0 ? a->alloc(a, total * sizeof(*r->clients)) : nullptr;
	r->due_us = now_us;
	for (unsigned i = 0; i < count; i++) {
		for (uint32_t place = 0; r->clients != nullptr && place < copies[i].size; place++)
			if (!address_is_none(copies[i].at[place].address))
				r->clients[r->count++] = copies[i].at[place];
		client_copy_free(&copies[i], a);
	}
}

const struct service_client *
rounds_next(struct rounds *r, uint64_t now_us, struct allocator *a)
{
	if (now_us < rounds_next_at(r))
		return nullptr;
	if (r->done == ROUNDS) {
		rounds_end(r, a);
		return nullptr;
	}
	const struct service_client *client = &r->clients[r->next++];
	if (r->next == r->count) {
		r->next = 0;
		r->due_us = now_us + (ROUNDS_FIRST_PAUSE_US << r->done++);
	}
	return client;
}

uint64_t
rounds_next_at(const struct rounds *r)
{
	return r->count > 0 ? r->due_us : UINT64_MAX;
}
