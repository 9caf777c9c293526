/* app/node/keeper/last_address.c - the successor knows the connections, but not the SYNs that have
 * come here since the crash. */
#include "app/node/keeper/last_address.h"

static void
obey(struct last_address *l, unsigned actions)
{
	l->ends_clients |= (actions & HOLDER_END_CLIENTS) != 0;
	if (actions & HOLDER_TICKLE_SYNS)
		l->end_syn = atomic_load(&l->syns.count);
}

void
last_address_begin(struct last_address *l, uint64_t now_us)
{
	if (l->mode == SERVICE_SERVES || l->mode == SERVICE_YIELDS)
		l->holder.state = HOLDER_HOLDING;
	else if (l->mode == SERVICE_REFUSES)
		l->holder.state = HOLDER_REFUSING;
	obey(l, holder_run(&l->holder, &(struct holder_facts){.now_us = now_us}));
}

bool
last_address_yields(const struct last_address *l)
{
	return l->holder.state == HOLDER_YIELDING;
}

bool
last_address_takes(struct last_address *l, const struct packet *segment)
{
	if (!segment->at_service || l->holder.state == HOLDER_REFUSING)
		return false;
	service_note_syn(&l->syns, segment);
	return true;
}

void
last_address_hear(struct last_address *l, const struct service_heard *heard, uint64_t now_us)
{
	obey(l, holder_hear(&l->holder, &(struct holder_facts){.now_us = now_us}, heard));
}

bool
last_address_ends_clients(struct last_address *l, uint64_t now_us, bool leaves)
{
	const struct holder_facts facts = {.now_us = leaves ? now_us + HOLDER_YIELD_US : now_us};
	obey(l, holder_run(&l->holder, &facts));
	bool ends = l->ends_clients;
	l->ends_clients = false;
	return ends;
}

bool
last_address_tickle(struct last_address *l, const struct packet_host *host, struct final_frame *out)
{
	struct service_client client;
	out->len = 0;
	while (out->len == 0 && service_next_syn(&l->syns, &l->next_syn, l->end_syn, &client))
		out->len = service_write_tickle(host, &client, false, out->bytes);
	return out->len > 0;
}
