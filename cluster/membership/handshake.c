/* cluster/membership/handshake.c - MEET and addresses. Each side of a MEET keeps the other under a
 * random id until the other's PONG gives the real one. Until then, only its address is used.
 */
#include "cluster/membership/handshake.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/membership/forget.h"
#include "cluster/membership/link.h"

#define UNANSWERED_MS 500  /* a refusal would have come by then */
#define THIRD_SYN_MS  3500 /* TCP repeats a SYN after 1 s and 3 s */

static bool
same_ip(const char *a, const char *b)
{
	return strncmp(a, b, BUS_IP_LEN) == 0;
}

static void
copy_ip(char *to, const char *from)
{
	memset(to, 0, BUS_IP_LEN);
	for (unsigned i = 0; i < BUS_IP_LEN - 1 && from[i] != 0; i++)
		to[i] = from[i];
}

static bool
in_progress(const struct cluster *c, const char *ip, uint16_t port, uint16_t cport)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && node_has(n, NODE_HANDSHAKE) && n->port == port &&
		    n->cport == cport && same_ip(n->ip, ip))
			return true;
	}
	return false;
}

static enum meet_result
begin(struct cluster *c, const char *ip, const struct bus_head *address, uint16_t flags)
{
	if (ip == NULL || ip[0] == 0 || address->port == 0 || address->cport == 0)
		return MEET_BAD_ADDRESS;
	if (in_progress(c, ip, address->port, address->cport))
		return MEET_IN_PROGRESS;
	struct node_id id = view_random_id(c);
	uint32_t node = view_add(c, &id, (uint16_t)(NODE_HANDSHAKE | flags));
	if (node == NODE_NONE)
		return MEET_FULL;
	struct node *n = &c->nodes[node];
	n->invited = (flags & NODE_MEET) != 0;
	n->credential.state = CREDENTIAL_UNKNOWN;
	copy_ip(n->ip, ip);
	n->port = address->port;
	n->pport = address->pport;
	n->cport = address->cport;
	c->version++; /* CLUSTER NODES shows it at once */
	return MEET_STARTED;
}

enum meet_result
handshake_start(struct cluster *c, const char *ip, uint16_t port, uint16_t cport)
{
	struct bus_head address = {.port = port, .cport = cport};
	return begin(c, ip, &address, NODE_MEET);
}

/* Returns the address that the sender announces, else the frame's source; NULL if unknown. */
static const char *
claimed_ip(const struct cluster_event *event)
{
	const char *mine = event->msg->head.my_ip;
	return mine[0] != 0 ? mine : event->ip;
}

enum meet_result
handshake_on_meet(struct cluster *c, const struct cluster_event *event)
{
	return begin(c, claimed_ip(event), &event->msg->head, 0);
}

static void
set_address(struct cluster *c, uint32_t node, const char *ip, const struct bus_head *head,
	    struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (ip == NULL || ip[0] == 0)
		ip = n->ip;
	if (same_ip(n->ip, ip) && n->port == head->port && n->pport == head->pport &&
	    n->cport == head->cport)
		return;
	char kept[BUS_IP_LEN];
	copy_ip(kept, ip);
	copy_ip(n->ip, kept);
	n->port = head->port;
	n->pport = head->pport;
	n->cport = head->cport;
	n->flags &= (uint16_t)~NODE_NOADDR;
	n->credential = credential_anywhere(n->credential);
	link_close_out(c, node, out);
	emit_trace(c, out, TRACE_ADDRESS_CHANGED, node, 0);
	persist_want(c);
	c->slots_changed = true; /* redirections name the address */
	if (node_is_replica(&c->nodes[0]) && c->nodes[0].primary == node)
		emit_role(c, out, node);
}

void
handshake_update_address(struct cluster *c, uint32_t node, const struct cluster_event *event,
			 struct effects *out)
{
	if (event->link != c->nodes[node].out)
		set_address(c, node, claimed_ip(event), &event->msg->head, out);
}

uint32_t
handshake_on_answer(struct cluster *c, uint32_t temporary, uint32_t sender,
		    const struct cluster_event *event, struct effects *out)
{
	const struct bus_head *head = &event->msg->head;
	if (sender != NODE_NONE) { /* the node is known already, but may have moved */
		/* Our operator vouches for the node at this address, whatever its key is now. */
		if (sender != 0 && c->nodes[temporary].invited)
			credential_set(c, sender, &c->nodes[temporary].credential);
		if (sender != 0)
			set_address(c, sender, claimed_ip(event), head, out);
		view_remove(c, temporary, out);
		return NODE_NONE;
	}
	/*
	 * The sender claims the temporary id of a handshake. CLUSTER NODES shows such ids, but no
	 * real node has one.
	 */
	if (view_find(c, &head->sender) != NODE_NONE) {
		view_remove(c, temporary, out);
		return NODE_NONE;
	}
	struct node *n = &c->nodes[temporary];
	view_rename(c, temporary, &head->sender);
	n->met_ms = c->now_ms;
	forget_pardon(c, &n->id);
	n->flags &= (uint16_t) ~(NODE_HANDSHAKE | NODE_MEET);
	bool replica = !node_id_is_nobody(&head->replica_of);
	view_set_role(c, temporary, replica, replica ? view_find(c, &head->replica_of) : NODE_NONE);
	n->in_lost_ms = c->now_ms;
	emit_trace(c, out, TRACE_NODE_ADDED, temporary, 0);
	persist_want(c);
	return temporary;
}

void
handshake_pass_address(struct cluster *c, uint32_t from, uint32_t to, struct effects *out)
{
	const struct node *n = &c->nodes[from];
	const struct bus_head ports = {.port = n->port, .pport = n->pport, .cport = n->cport};
	if (!c->nodes[to].out_up)
		set_address(c, to, n->ip, &ports, out);
}

void
handshake_follow_name(struct cluster *c, uint32_t node, const char *ip, uint16_t port,
		      struct effects *out)
{
	const struct node *n = &c->nodes[node], *me = view_myself(c);
	struct bus_head ports = {.port = n->port, .pport = n->pport, .cport = n->cport};
	if (node_has(n, NODE_NOADDR)) {
		ports.port = port;
		ports.cport = (uint16_t)(port + me->cport - me->port);
	}
	set_address(c, node, ip, &ports, out);
}

void
handshake_on_wrong_id(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	link_close_out(c, node, out);
	if (n->ping_sent_ms == 0)
		/* A node that we can no longer reach counts as silent: see gossip_build(). */
		n->ping_sent_ms = c->now_ms;
	n->flags |= NODE_NOADDR;
	n->port = n->pport = n->cport = 0;
	memset(n->ip, 0, sizeof(n->ip));
	c->slots_changed = true;
	persist_want(c);
}

/* Nothing repeats an operator's MEET, so a short node timeout must not end it after a lost SYN. */
static bool
awaits_third_syn(const struct cluster *c, const struct node *n)
{
	return n->invited && !n->has_connected && n->out != 0 &&
	       c->now_ms - n->out_created_ms >= UNANSWERED_MS &&
	       c->now_ms - n->created_ms <= THIRD_SYN_MS;
}

bool
handshake_expire(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (!node_has(n, NODE_HANDSHAKE))
		return false;
	/* The peer cannot answer while we are silent, or before our first link is up. */
	if (!c->facts->data_alive || (n->out_up && !n->has_connected))
		n->created_ms = c->now_ms;
	n->has_connected |= n->out_up;
	if (c->now_ms - n->created_ms <= link_handshake_timeout_ms(c) || awaits_third_syn(c, n))
		return false;
	view_remove(c, node, out);
	return true;
}

void
handshake_learn_own_ip(struct cluster *c, const char *own_ip, bool meet)
{
	struct node *me = view_myself(c);
	if (c->config.ip[0] != 0 || own_ip == NULL || own_ip[0] == 0)
		return;
	if ((me->ip[0] != 0 && !meet) || same_ip(me->ip, own_ip))
		return;
	copy_ip(me->ip, own_ip);
	c->slots_changed = true;
	persist_want(c);
}
