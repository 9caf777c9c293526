/* cluster/formats/node_line.c - a node as a line of text. */
#include "cluster/formats/node_line.h"

#include "cluster/address/naming.h"
#include <stdcountof.h>

bool
slot_range_next(const struct slot_bitmap *map, unsigned from, struct slot_range *out)
{
	unsigned first = slot_bitmap_seek(map, from, true);
	if (first >= SLOT_COUNT)
		return false;
	*out = (struct slot_range){first, slot_bitmap_seek(map, first, false) - 1};
	return true;
}

uint64_t
node_epoch(const struct cluster *c, const struct node *n)
{
	return n->primary != NODE_NONE ? c->nodes[n->primary].config_epoch : n->config_epoch;
}

static void
put_flags(struct text_writer *t, unsigned flags)
{
	static const struct {
		uint16_t flag;
		const char *name;
	} names[] = {
		{NODE_MYSELF, "myself"}, {NODE_PRIMARY, "master"},
		{NODE_REPLICA, "slave"}, {NODE_PFAIL, "fail?"},
		{NODE_FAIL, "fail"},     {NODE_HANDSHAKE, "handshake"},
		{NODE_NOADDR, "noaddr"}, {NODE_NOFAILOVER, "nofailover"},
	};
	bool any = false;
	for (size_t i = 0; i < countof(names); i++) {
		if ((flags & names[i].flag) == 0)
			continue;
		if (any)
			text_word(t, ",");
		text_word(t, names[i].name);
		any = true;
	}
	if (!any)
		text_word(t, "noflags");
}

/* Appends a monotonic time as Unix ms. */
static void
put_instant(struct text_writer *t, uint64_t at_ms, const struct cluster_facts *facts)
{
	uint64_t age = facts->now_ms > at_ms ? facts->now_ms - at_ms : 0;
	text_word(t, " ");
	text_number(t, at_ms == 0 || age > facts->unix_ms ? 0 : facts->unix_ms - age);
}

static void
put_slots(struct text_writer *t, const struct slot_bitmap *slots, uint32_t left)
{
	struct slot_range range;
	/* Most nodes own one range: what is behind the last one need not be searched. */
	for (unsigned from = 0; left > 0 && slot_range_next(slots, from, &range);
	     from = range.last + 1) {
		left -= range.last - range.first + 1;
		text_word(t, " ");
		text_number(t, range.first);
		if (range.last != range.first) {
			text_word(t, "-");
			text_number(t, range.last);
		}
	}
}

static void
put_open_slot(struct text_writer *t, unsigned slot, const char *arrow, const struct node *peer)
{
	text_word(t, " [");
	text_number(t, slot);
	text_word(t, arrow);
	text_id(t, &peer->id);
	text_word(t, "]");
}

static void
put_open_slots(struct text_writer *t, const struct cluster *c)
{
	for (uint16_t s = 0; slot_bitmap_next(&c->marked, &s); s++) {
		if (c->migrating_to[s] != NODE_NONE)
			put_open_slot(t, s, "->-", &c->nodes[c->migrating_to[s]]);
		else
			put_open_slot(t, s, "-<-", &c->nodes[c->importing_from[s]]);
	}
}

/* Redis: clusterGenNodeDescription(). */
static void
put_line(struct text_writer *t, const struct cluster *c, const struct node *n, const char *hostname,
	 const struct cluster_facts *facts)
{
	bool myself = (n->flags & NODE_MYSELF) != 0;
	text_id(t, &n->id);
	text_word(t, " ");
	text_word(t, n->ip);
	text_word(t, ":");
	text_number(t, node_client_port(n, facts->other_transport));
	text_word(t, "@");
	text_number(t, n->cport);
	if (hostname[0] != '\0') {
		text_word(t, ",");
		text_word(t, hostname);
	}
	text_word(t, " ");
	put_flags(t, n->flags);
	text_word(t, " ");
	if (n->primary != NODE_NONE)
		text_id(t, &c->nodes[n->primary].id);
	else
		text_word(t, "-");
	put_instant(t, n->ping_sent_ms, facts);
	put_instant(t, n->pong_received_ms, facts);
	text_word(t, " ");
	text_number(t, node_epoch(c, n));
	text_word(t, myself || n->out_up ? " connected" : " disconnected");
	put_slots(t, &n->slots, n->slot_count);
	if (myself)
		put_open_slots(t, c);
}

void
node_line(struct text_writer *t, const struct cluster *c, const struct node *n,
	  const struct cluster_facts *facts)
{
	put_line(t, c, n, n->hostname, facts);
}

static const char *
host_of(const struct service_endpoint *service)
{
	return service->name[0] != '\0' ? service->name : service->ip;
}

void
node_line_for_client(struct text_writer *t, const struct cluster *c, const struct node *n,
		     const struct cluster_facts *facts)
{
	const struct service_endpoint *service = naming_of(c, n);
	put_line(t, c, n, service != nullptr ? host_of(service) : n->hostname, facts);
}

struct client_names
node_client_names(const struct cluster *c, const struct node *n,
		  const struct service_endpoint *service)
{
	struct client_names names = {n->ip, n->hostname};
	const char *host = n->hostname[0] != '\0' ? n->hostname : "?";
	if (service != nullptr) {
		names = (struct client_names){service->ip, service->name};
		host = host_of(service);
	}
	if (c->config.preferred_endpoint != ENDPOINT_UNKNOWN)
		names.endpoint = c->config.preferred_endpoint == ENDPOINT_IP ? names.ip : host;
	return names;
}
