/* cluster/address/choice.c - it reads the view, and changes nothing in it. */
#include "cluster/address/choice.h"

#include "cluster/core/view.h"
#include "proto/base/elapsed.h"

static bool
is_member(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return node != 0 && n->in_use && !node_has(n, NODE_HANDSHAKE) &&
	       node_id_equal(&n->shard_id, &c->nodes[0].shard_id);
}

/* Returns nullptr if the place is free, or its node has left the shard. */
static const struct node *
node_of(const struct choice_member *m, const struct cluster *c)
{
	uint32_t node = m->in_use ? view_find(c, &m->id) : NODE_NONE;
	return node != NODE_NONE && is_member(c, node) ? &c->nodes[node] : nullptr;
}

static bool
is_heard(const struct choice_member *m, uint64_t now_ms)
{
	return m->heard_ms != 0 && elapsed(m->heard_ms, now_ms) < CHOICE_FRESH_MS;
}

/* Ports matter only at an address. */
static bool
wishes_equal(const struct service_wish *a, const struct service_wish *b)
{
	return service_address_equal(&a->address, &b->address) &&
	       (!service_address_exists(&a->address) ||
		(a->port == b->port && a->tls_port == b->tls_port &&
		 strcmp(a->name, b->name) == 0));
}

static bool
is_talking(const struct choice *choice)
{
	return choice->own.choice.number != 0 || service_address_exists(&choice->own.wish.address);
}

static void
tell_all(struct choice *choice)
{
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++)
		choice->members[i].tell_at_ms = 0;
}

bool
choice_is_idle(const struct choice *choice, const struct service_address *wished)
{
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++)
		if (choice->members[i].heard_ms != 0)
			return false;
	return !is_talking(choice) && !service_address_exists(wished);
}

unsigned
choice_place_of(struct choice *choice, const struct cluster *c, uint32_t node)
{
	unsigned free_place = CHOICE_MEMBERS_MAX;
	if (!is_member(c, node))
		return CHOICE_MEMBERS_MAX;
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++) {
		const struct choice_member *m = &choice->members[i];
		if (m->in_use && node_id_equal(&m->id, &c->nodes[node].id))
			return i;
		if (!m->in_use && free_place == CHOICE_MEMBERS_MAX)
			free_place = i;
	}
	if (free_place != CHOICE_MEMBERS_MAX)
		choice->members[free_place] =
			(struct choice_member){.in_use = true, .id = c->nodes[node].id};
	return free_place;
}

/* A member that has just started is answered at once. */
void
choice_on_status(struct choice *choice, unsigned place, const struct service_status *status,
		 uint64_t now_ms)
{
	struct choice_member *m = &choice->members[place];
	if (status->choice.number < choice->own.choice.number)
		m->tell_at_ms = 0;
	m->status = *status;
	m->heard_ms = now_ms;
	if (status->choice.number <= choice->own.choice.number)
		return;
	choice->own.choice = status->choice;
	tell_all(choice);
}

/* Heartbeats can be half a node timeout apart, so only an unanswered one shows an absence. */
static bool
is_running(const struct choice_member *m, const struct node *n, uint64_t now_ms)
{
	bool is_silent =
		n->ping_sent_ms != 0 &&
		elapsed(greater(n->ping_sent_ms, n->data_received_ms), now_ms) >= CHOICE_FRESH_MS;
	return is_heard(m, now_ms) ||
	       (n->out_up && !node_has(n, NODE_PFAIL | NODE_FAIL) && !is_silent);
}

/* With all, a member that is down differs too. */
static const struct choice_member *
find_differing(const struct choice *choice, const struct cluster *c, bool all, uint64_t now_ms)
{
	static const struct service_wish none;
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++) {
		const struct choice_member *m = &choice->members[i];
		const struct node *n = node_of(m, c);
		bool heard = is_heard(m, now_ms);
		if (n == nullptr || (!all && !is_running(m, n, now_ms)))
			continue;
		if ((all && !heard) ||
		    !wishes_equal(heard ? &m->status.wish : &none, &choice->own.wish))
			return m;
	}
	return nullptr;
}

const struct choice_member *
choice_differing(const struct choice *choice, const struct cluster *c, uint64_t now_ms)
{
	return find_differing(choice, c, false, now_ms);
}

static bool
is_agreed(const struct choice *choice, const struct cluster *c, uint64_t now_ms)
{
	bool hears_one = false;
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++)
		hears_one |= is_heard(&choice->members[i], now_ms);
	bool is_used = service_address_exists(&choice->own.choice.address);
	bool is_founded = !c->config.is_replica_set && node_votes(&c->nodes[0]);
	return (hears_one || is_used || is_founded) &&
	       find_differing(choice, c, is_used, now_ms) == nullptr;
}

static void
renumber(struct choice *choice)
{
	choice->own.choice.number++;
	tell_all(choice);
}

static void
decide(struct choice *choice)
{
	const struct service_wish *wish = &choice->own.wish;
	struct service_choice *used = &choice->own.choice;
	used->is_probed &= service_address_equal(&used->address, &wish->address);
	used->address = wish->address;
	memcpy(used->name, wish->name, sizeof(used->name));
	renumber(choice);
}

void
choice_note_probed(struct choice *choice)
{
	choice->own.choice.is_probed = true;
	renumber(choice);
}

void
choice_note_clients(struct choice *choice, bool has_clients)
{
	if (choice->own.has_clients != has_clients)
		tell_all(choice);
	choice->own.has_clients = has_clients;
}

bool
choice_hears_of_clients(const struct choice *choice, const struct cluster *c, uint64_t now_ms)
{
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++) {
		const struct choice_member *m = &choice->members[i];
		const struct node *n = m->status.has_clients ? node_of(m, c) : nullptr;
		if (n != nullptr && n->out_up && is_heard(m, now_ms))
			return true;
	}
	return false;
}

void
choice_follow_shard(struct choice *choice, const struct cluster *c, bool holds)
{
	const struct node *me = &c->nodes[0];
	if (node_id_equal(&choice->shard, &me->shard_id))
		return;
	if (!holds || !node_is_primary(me))
		*choice = (struct choice){};
	choice->shard = me->shard_id;
}

/* Two primaries may have used one number, if the first was cut off before it could tell it. */
static bool
is_number_shared(const struct choice *choice)
{
	const struct service_choice *own = &choice->own.choice;
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++) {
		const struct service_choice *other = &choice->members[i].status.choice;
		if (own->number != 0 && other->number == own->number &&
		    (other->is_probed != own->is_probed || strcmp(other->name, own->name) != 0 ||
		     !service_address_equal(&other->address, &own->address)))
			return true;
	}
	return false;
}

/* A cluster may have thousands of nodes, so they are not visited in each turn. */
static void
follow_members(struct choice *choice, const struct cluster *c, uint64_t now_ms)
{
	for (unsigned i = 0; i < CHOICE_MEMBERS_MAX; i++)
		if (choice->members[i].in_use && node_of(&choice->members[i], c) == nullptr)
			choice->members[i] = (struct choice_member){};
	if (choice->view_version == c->version && now_ms < choice->scan_at_ms)
		return;
	choice->view_version = c->version;
	choice->scan_at_ms = now_ms + CLUSTER_TICK_MS;
	for (uint32_t node = 1; node < c->high; node++)
		choice_place_of(choice, c, node);
}

void
choice_run(struct choice *choice, const struct cluster *c, const struct service_wish *wish,
	   bool may_speak, uint64_t now_ms)
{
	const struct service_choice *used = &choice->own.choice;
	follow_members(choice, c, now_ms);
	if (!wishes_equal(wish, &choice->own.wish))
		tell_all(choice);
	choice->own.wish = *wish;
	if (!may_speak)
		return;
	bool differs = !service_address_equal(&wish->address, &used->address) ||
		       strcmp(wish->name, used->name) != 0;
	if (differs && is_agreed(choice, c, now_ms))
		decide(choice);
	else if (is_number_shared(choice))
		renumber(choice);
}

/* A light header ends a link that its receiver has not bound to the sender. A node's own link is
 * bound as soon as we have answered on it. */
bus_link
choice_link(const struct choice *choice, const struct cluster *c, unsigned place)
{
	const struct node *n = node_of(&choice->members[place], c);
	if (n == nullptr || n->kind == PEER_STOCK)
		return 0;
	return !n->pong_pending || n->in == choice->members[place].link ? n->in : 0;
}

bool
choice_tells(struct choice *choice, unsigned place, bus_link link, uint64_t now_ms)
{
	struct choice_member *m = &choice->members[place];
	if (link == 0 || !is_talking(choice) || (link == m->link && now_ms < m->tell_at_ms))
		return false;
	m->link = link;
	m->tell_at_ms = now_ms + CHOICE_REPEAT_MS;
	return true;
}

bool
choice_is_heard(const struct choice *choice, unsigned place, uint64_t now_ms)
{
	return is_heard(&choice->members[place], now_ms);
}
