/* cluster/membership/gossip.c - gossip carries Unix seconds, and our own times are monotonic, so
 * both directions convert by way of the age. A wrong wall clock therefore affects only whether a
 * PONG time from gossip saves us a ping (RULES.md "Learning from gossip").
 */
#include "cluster/membership/gossip.h"

#include "cluster/core/emit.h"
#include "cluster/core/step.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/membership/forget.h"
#include "cluster/membership/link.h"
#include "proto/base/address.h"
#include "proto/base/assert.h"

#define FETCH_AHEAD 16u /* prefetch distance: about the cache misses a core can overlap */

/* These flags are copied from gossip when we first hear of a node. */
#define FLAGS_LEARNED                                                                              \
	(NODE_MIGRATE_TO | NODE_NOFAILOVER | NODE_EXTENSIONS | NODE_LIGHT_PUBLISH |                \
	 NODE_LIGHT_MODULE)

static uint32_t
wanted_count(const struct cluster *c, bool brief)
{
	uint32_t percent =
		c->config.gossip_percent != 0 ? c->config.gossip_percent : GOSSIP_WANTED_PERCENT;
	uint32_t wanted = c->node_count * percent / 100;
	if (wanted < GOSSIP_WANTED_MIN || brief)
		wanted = GOSSIP_WANTED_MIN;
	if (wanted > GOSSIP_WANTED_MAX)
		wanted = GOSSIP_WANTED_MAX;
	uint32_t others = c->node_count > 2 ? c->node_count - 2 : 0;
	return wanted < others ? wanted : others;
}

uint32_t
gossip_room(const struct cluster *c)
{
	return wanted_count(c, false) + c->pfail_count;
}

static uint32_t
unix_seconds(const struct cluster *c, uint64_t at_ms)
{
	if (at_ms == 0)
		return 0;
	uint64_t age_ms = c->now_ms - at_ms, now_ms = c->facts->unix_ms;
	return (uint32_t)((now_ms > age_ms ? now_ms - age_ms : 0) / 1000);
}

static void
fill_entry(struct cluster *c, uint32_t node, struct bus_gossip *entry)
{
	struct node *n = &c->nodes[node];
	*entry = (struct bus_gossip){.id = n->id,
				     .ping_sent_s = unix_seconds(c, n->ping_sent_ms),
				     .pong_received_s = unix_seconds(c, n->pong_received_ms),
				     .port = n->port,
				     .cport = n->cport,
				     .pport = n->pport,
				     .flags = n->flags,
				     .credential = n->credential,
				     .is_reached =
					     n->out_up && !node_has(n, NODE_PFAIL | NODE_FAIL)};
	memcpy(entry->ip, n->ip, BUS_IP_LEN);
	n->sampled = c->sampled;
}

static bool
is_eligible(const struct cluster *c, uint32_t node, uint32_t receiver)
{
	const struct node *n = &c->nodes[node];
	if (!n->in_use || node == receiver || n->sampled == c->sampled)
		return false;
	if (node_has(n, NODE_MYSELF | NODE_PFAIL | NODE_HANDSHAKE | NODE_NOADDR))
		return false;
	return n->out != 0 || n->slot_count > 0;
}

static void
fetch_drawn(const struct cluster *c, struct prng *prng)
{
	const struct node *n = &c->nodes[prng_below(prng, c->high)];
	__builtin_prefetch(n);
	__builtin_prefetch(&n->pong_received_ms);
	__builtin_prefetch(n->ip);
}

uint32_t
gossip_build(struct cluster *c, uint32_t receiver, bool brief, struct bus_gossip *at, uint32_t room)
{
	uint32_t wanted = wanted_count(c, brief), count = 0;
	struct prng ahead = c->prng; /* a copy draws the same nodes earlier, to prefetch them */
	c->sampled++;
	for (uint32_t i = 0; i < FETCH_AHEAD && i < wanted; i++)
		fetch_drawn(c, &ahead);
	for (uint32_t tries = GOSSIP_TRIES_FACTOR * wanted;
	     tries > 0 && count < wanted && count < room; tries--) {
		fetch_drawn(c, &ahead);
		uint32_t node = (uint32_t)prng_below(&c->prng, c->high);
		if (is_eligible(c, node, receiver))
			fill_entry(c, node, &at[count++]);
	}
	/* Random draws seldom find a large share of the nodes, so the rest is taken in order. */
	bool most = wanted > GOSSIP_WANTED_MIN && wanted > c->node_count / 2;
	for (uint32_t i = 1; most && i < c->high && count < wanted && count < room; i++)
		if (is_eligible(c, i, receiver))
			fill_entry(c, i, &at[count++]);
	uint32_t left = c->pfail_count;
	for (uint32_t i = 1; i < c->high && left > 0 && count < room; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !node_has(n, NODE_PFAIL))
			continue;
		left--;
		/*
		 * Nodes without an address are included: another node answers at the old one, so a
		 * quorum must learn that they are unreachable. Redis omits them; Valkey 8.1
		 * declares FAIL without a quorum (RULES.md "Identity").
		 */
		if (!node_has(n, NODE_HANDSHAKE))
			fill_entry(c, i, &at[count++]);
	}
	ASSERT(count <= BUS_GOSSIP_MAX);
	return count;
}

bool
gossip_is_valid(const struct bus_ping *ping)
{
	for (unsigned i = 0; i < ping->gossip_count; i++) {
		if (!node_id_is_valid(&ping->gossip[i].id))
			return false;
	}
	return true;
}

static bool
same_address(const struct node *n, const struct bus_gossip *entry)
{
	return n->port == entry->port && n->cport == entry->cport &&
	       strncmp(n->ip, entry->ip, BUS_IP_LEN) == 0;
}

static void
copy_address(struct node *n, const struct bus_gossip *entry)
{
	memcpy(n->ip, entry->ip, BUS_IP_LEN);
	n->ip[BUS_IP_LEN - 1] = 0;
	n->port = entry->port;
	n->pport = entry->pport;
	n->cport = entry->cport;
	n->credential = credential_anywhere(n->credential);
}

static bool
has_keys(const struct bus_ping *ping)
{
	return (ping->extensions & BUS_EXT_KEYS) != 0;
}

/* A host name may lead the sender straight to the node, and us through a NAT. */
static void
take_key(struct cluster *c, uint32_t node, const struct bus_gossip *entry)
{
	const struct node *n = &c->nodes[node];
	bool is_same_place =
		same_address(n, entry) && address_parse(span_of(n->ip), &(struct address){});
	struct credential told =
		is_same_place ? entry->credential : credential_anywhere(entry->credential);
	if (!node_has(n, NODE_HANDSHAKE))
		credential_on_gossip(c, node, told, entry->is_reached);
}

/* Returns the new node, or NODE_NONE. */
static uint32_t
learn(struct cluster *c, const struct bus_gossip *entry, struct effects *out)
{
	if ((entry->flags & NODE_NOADDR) != 0 || forget_is_banned(c, &entry->id) ||
	    entry->ip[0] == 0 || entry->cport == 0)
		return NODE_NONE;
	bool replica = (entry->flags & NODE_REPLICA) != 0;
	uint16_t flags = (uint16_t)((entry->flags & FLAGS_LEARNED) |
				    (replica ? NODE_REPLICA : NODE_PRIMARY));
	uint32_t node = view_add(c, &entry->id, flags);
	if (node == NODE_NONE) {
		emit_trace(c, out, TRACE_MESSAGE_REFUSED, NODE_NONE, MESSAGE_NODES_FULL);
		return NODE_NONE;
	}
	copy_address(&c->nodes[node], entry);
	c->nodes[node].credential.state = CREDENTIAL_UNKNOWN;
	failure_set_flags(c, node, entry->flags & (NODE_PFAIL | NODE_FAIL));
	emit_trace(c, out, TRACE_NODE_ADDED, node, 0);
	persist_want(c);
	return node;
}

void
gossip_process_meet(struct cluster *c, const struct bus_ping *ping, struct effects *out)
{
	if (!gossip_is_valid(ping))
		return;
	for (unsigned i = 0; i < ping->gossip_count; i++) {
		const struct bus_gossip *entry = &ping->gossip[i];
		uint32_t node =
			view_find(c, &entry->id) == NODE_NONE ? learn(c, entry, out) : NODE_NONE;
		if (node == NODE_NONE)
			continue;
		c->nodes[node].invited = true;
		if (has_keys(ping))
			take_key(c, node, entry);
	}
}

/*
 * Adopts a newer PONG time from gossip, which saves a ping (RULES.md "Learning from gossip"). This
 * is off with a configured ping interval, which promises that each node checks its peers itself.
 */
static void
adopt_pong(struct cluster *c, struct node *n, const struct bus_gossip *entry)
{
	uint64_t at_ms = (uint64_t)entry->pong_received_s * 1000, unix_ms = c->facts->unix_ms;
	if (n->ping_sent_ms != 0 || n->report_count != 0 || c->config.ping_interval_ms != 0)
		return;
	if (at_ms > unix_ms + GOSSIP_PONG_TOLERANCE_MS)
		return;
	uint64_t age_ms = at_ms < unix_ms ? unix_ms - at_ms : 0;
	if (age_ms < c->now_ms && c->now_ms - age_ms > n->pong_received_ms)
		n->pong_received_ms = c->now_ms - age_ms;
}

/* A FAIL needs the suspicions of a quorum, and each of them takes T from that voter's own PING. So
 * a voter that hears of a PING without an answer sends its own now, instead of up to T/2 later. */
static void
join_probe(const struct cluster *c, struct node *n, const struct bus_gossip *entry)
{
	if (entry->ping_sent_s == 0 || n->ping_sent_ms != 0 || !c->config.fast_suspicion ||
	    !node_votes(&c->nodes[0]) || c->now_ms - n->data_received_ms < GOSSIP_PROBE_MS)
		return;
	uint64_t latest_ms =
		((uint64_t)entry->ping_sent_s + 1) * 1000; /* seconds are rounded down */
	if (c->facts->unix_ms >= latest_ms + GOSSIP_PROBE_MS)
		n->ping_pending = true;
}

/* After our start, nodes.conf may have the old address of a node that has moved too. Only gossip
 * can then bring the two together. The sender's address may be as old if its PING is unanswered. */
static bool
may_have_moved(const struct node *n, const struct bus_gossip *entry)
{
	return node_has(n, NODE_PFAIL | NODE_FAIL) ||
	       (n->is_unheard && !n->out_up && entry->ping_sent_s == 0);
}

static void
adopt_address(struct cluster *c, uint32_t node, const struct bus_gossip *entry, struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (!may_have_moved(n, entry) ||
	    (entry->flags & (NODE_NOADDR | NODE_PFAIL | NODE_FAIL)) != 0)
		return;
	if (same_address(n, entry) || entry->ip[0] == 0 || entry->cport == 0)
		return;
	link_close_out(c, node, out);
	copy_address(n, entry);
	n->flags &= (uint16_t)~NODE_NOADDR;
	c->slots_changed = true;
	persist_want(c);
	emit_trace(c, out, TRACE_ADDRESS_CHANGED, node, 0);
	if (node_is_replica(&c->nodes[0]) && c->nodes[0].primary == node)
		emit_role(c, out, node); /* as Valkey 8 (its pull request 965) */
}

struct teller {            /* how far the gossip of one message counts */
	uint32_t reporter; /* the sender; NODE_NONE if its failure reports do not count */
	bool has_keys;
	bool introduces; /* we add the nodes that we do not know */
};

static void
take_news(struct cluster *c, uint32_t node, uint32_t reporter, const struct bus_gossip *entry,
	  struct effects *out)
{
	bool failing = (entry->flags & (NODE_PFAIL | NODE_FAIL)) != 0;
	if (reporter != NODE_NONE && failing)
		failure_report(c, node, reporter, out);
	else if (reporter != NODE_NONE)
		failure_unreport(c, node, reporter);
	if (!failing)
		adopt_pong(c, &c->nodes[node], entry);
	join_probe(c, &c->nodes[node], entry);
	adopt_address(c, node, entry, out);
}

static void
take_entry(struct cluster *c, const struct teller *from, const struct bus_gossip *entry,
	   uint64_t hash, struct effects *out)
{
	uint32_t node = view_find_hashed(c, &entry->id, hash);
	if (node == 0)
		return;
	if (node != NODE_NONE)
		take_news(c, node, from->reporter, entry, out);
	else if (from->introduces)
		node = learn(c, entry, out);
	if (node != NODE_NONE && from->has_keys)
		take_key(c, node, entry);
}

void
gossip_process(struct cluster *c, uint32_t sender, const struct bus_msg *msg, struct effects *out)
{
	const struct bus_ping *ping = &msg->ping;
	if (!gossip_is_valid(ping)) {
		emit_trace(c, out, TRACE_MESSAGE_REFUSED, sender, MESSAGE_BAD_GOSSIP);
		return;
	}
	/* A view of a thousand nodes exceeds the cache, so entries are prefetched ahead. */
	/* Only voters report. */
	bool reports = node_votes(&c->nodes[sender]) && node_id_is_nobody(&msg->head.replica_of);
	/* A sender that signs adds the keys as soon as it knows us. Until then we would have to
	 * believe whichever server answers at a new node's address. */
	const struct teller from = {
		.reporter = reports ? sender : NODE_NONE,
		.has_keys = has_keys(ping),
		.introduces = has_keys(ping) || !credential_signs(&c->nodes[sender].credential),
	};
	uint64_t hashes[FETCH_AHEAD];
	for (unsigned i = 0; i < ping->gossip_count + FETCH_AHEAD; i++) {
		uint64_t *hash = &hashes[i % FETCH_AHEAD];
		if (i >= FETCH_AHEAD)
			take_entry(c, &from, &ping->gossip[i - FETCH_AHEAD], *hash, out);
		if (i < ping->gossip_count) {
			*hash = view_hash(c, &ping->gossip[i].id);
			view_fetch_place(c, *hash);
		}
		unsigned half = i - FETCH_AHEAD / 2;
		if (i >= FETCH_AHEAD / 2 && half < ping->gossip_count)
			view_fetch_node(c, hashes[half % FETCH_AHEAD]);
	}
}

static void
take_name(struct cluster *c, char *to, const char *from, bool present)
{
	if (!present && to[0] == 0)
		return;
	char name[BUS_NAME_MAX] = {0};
	for (unsigned i = 0; present && i < BUS_NAME_MAX - 1 && from[i] != 0; i++)
		name[i] = from[i];
	if (memcmp(to, name, BUS_NAME_MAX) == 0)
		return;
	memcpy(to, name, BUS_NAME_MAX);
	c->slots_changed = true;
	persist_want(c);
}

/* Redis nodes agree on the least secret that they hear of. They forget it when all have restarted,
 * so a greater one replaces ours if the node that told us has changed its mind, or is down. */
static void
take_secret(struct cluster *c, uint32_t sender, const uint8_t secret[BUS_SECRET_LEN])
{
	uint32_t from = c->has_secret ? view_find(c, &c->secret_from) : NODE_NONE;
	int order = memcmp(secret, c->secret, BUS_SECRET_LEN);
	if (order > 0 && from != NODE_NONE && from != sender &&
	    !node_has(&c->nodes[from], NODE_PFAIL | NODE_FAIL))
		return;
	c->version += order != 0;
	c->has_secret = true;
	memcpy(c->secret, secret, BUS_SECRET_LEN);
	c->secret_from = c->nodes[sender].id;
}

void
gossip_process_extensions(struct cluster *c, uint32_t sender, const struct bus_ping *ping,
			  struct effects *out)
{
	struct node *n = &c->nodes[sender];
	take_name(c, n->hostname, ping->hostname, (ping->extensions & BUS_EXT_HOSTNAME) != 0);
	take_name(c, n->nodename, ping->nodename, (ping->extensions & BUS_EXT_NODENAME) != 0);
	if (ping->has_secret)
		take_secret(c, sender, ping->secret);
	else if ((ping->extensions & BUS_EXT_SHARD_ID) != 0) /* it no longer runs Redis 8 */
		view_drop_secret_of(c, sender);
	if ((ping->extensions & BUS_EXT_FORGOTTEN) == 0)
		return;
	for (unsigned i = 0; i < ping->forgotten_count; i++) {
		const struct bus_forgotten *f = &ping->forgotten[i];
		uint32_t node = view_find(c, &f->id);
		if (node != NODE_NONE && node != sender && f->ttl_s > 0)
			forget_on_report(c, node, f->ttl_s, out);
	}
}
