/* cluster/membership/forget.c - the blacklist is a small array: entries expire, and the one that
 * would expire first makes room. */
#include "cluster/membership/forget.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/membership/role.h"
#include "cluster/slots/slots.h"
#include "proto/base/elapsed.h"

static bool
is_current(const struct cluster *c, const struct banned *b)
{
	return b->until_ms > c->now_ms;
}

/* This saves searching the blacklist for every frame: it is nearly always empty. */
static bool
anybody_is_banned(const struct cluster *c)
{
	return c->banned_until_ms > c->now_ms;
}

bool
forget_is_banned(const struct cluster *c, const struct node_id *id)
{
	for (unsigned i = 0; i < VIEW_BLACKLIST_MAX && anybody_is_banned(c); i++) {
		if (is_current(c, &c->blacklist[i]) && node_id_equal(&c->blacklist[i].id, id))
			return true;
	}
	return false;
}

static void
ban(struct cluster *c, const struct node *n, uint64_t ttl_ms)
{
	struct banned *place = &c->blacklist[0];
	for (unsigned i = 1; i < VIEW_BLACKLIST_MAX; i++) {
		if (c->blacklist[i].until_ms < place->until_ms)
			place = &c->blacklist[i];
	}
	*place = (struct banned){
		.id = n->id, .until_ms = c->now_ms + ttl_ms, .credential = n->credential};
	if (place->until_ms > c->banned_until_ms)
		c->banned_until_ms = place->until_ms;
}

uint32_t
forget_list(const struct cluster *c, struct bus_forgotten *at, uint32_t room)
{
	uint32_t count = 0;
	for (unsigned i = 0; i < VIEW_BLACKLIST_MAX && count < room && anybody_is_banned(c); i++) {
		const struct banned *b = &c->blacklist[i];
		if (is_current(c, b) && b->until_ms - c->now_ms >= 1000)
			at[count++] = (struct bus_forgotten){
				.id = b->id, .ttl_s = (b->until_ms - c->now_ms) / 1000};
	}
	return count;
}

enum forget_refusal
forget_node(struct cluster *c, const struct node_id *id, uint64_t ttl_ms, struct effects *out)
{
	uint32_t node = view_find(c, id);
	if (node == NODE_NONE)
		return forget_is_banned(c, id) ? FORGET_ALREADY : FORGET_UNKNOWN;
	if (node == 0)
		return FORGET_MYSELF;
	if (node_is_replica(&c->nodes[0]) && c->nodes[0].primary == node)
		return FORGET_MY_PRIMARY;
	ban(c, &c->nodes[node], ttl_ms);
	emit_trace(c, out, TRACE_NODE_REMOVED, node, 0);
	view_remove(c, node, out);
	consent_on_forget(c, id);
	persist_want(c);
	return FORGET_DONE;
}

void
forget_pardon(struct cluster *c, const struct node_id *id)
{
	for (unsigned i = 0; i < VIEW_BLACKLIST_MAX && anybody_is_banned(c); i++) {
		if (node_id_equal(&c->blacklist[i].id, id))
			c->blacklist[i].until_ms = 0;
	}
}

/* The report has only the time that is left, so the ban is taken to last as long as ours. */
void
forget_on_report(struct cluster *c, uint32_t node, uint64_t left_s, struct effects *out)
{
	const struct node *n = &c->nodes[node];
	uint64_t age_ms = elapsed(left_s, c->config.blacklist_ttl_s) * 1000;
	struct node_id id = n->id;
	if (n->met_ms == 0 || c->now_ms - n->met_ms >= age_ms)
		forget_node(c, &id, left_s * 1000, out);
}

static void
take_new_identity(struct cluster *c)
{
	struct node *me = view_myself(c);
	struct node_id id = view_random_id(c);
	view_rename(c, 0, &id);
	c->own_key = (struct own_key){0};
	c->data_shard = me->shard_id = view_random_id(c);
	me->term = c->consent.on; /* the first */
	c->live = (struct public_state){0};
	/* No peer knows the new identity, so it may be shown before it is saved. */
	c->durable = c->live;
	c->in_flight = c->live;
	epoch_return_to_saved(c);
}

enum reset_refusal
reset_node(struct cluster *c, bool hard, struct effects *out)
{
	struct node *me = view_myself(c);
	bool has_keys = node_is_primary(me) && slots_have_keys(c);
	/* A restarted primary that waits for its shard refuses FLUSHALL, as a replica does. */
	if (has_keys && (c->restart.state == RESTART_DECIDED || c->consent.on))
		return RESET_HAS_KEYS;
	if (consent_is_last_member(c))
		return RESET_LAST_IN_SET;
	if (c->manual.state != MANUAL_IDLE)
		manual_end(c, MANUAL_ROLE_CHANGED, out);
	election_reset(c);
	if (node_is_replica(me) || has_keys)
		role_leave_shard(c, out);
	else if (c->consent.on) /* our next term must not count in the shard that we leave */
		c->data_shard = me->shard_id = view_random_id(c);
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		view_set_owner(c, (uint16_t)slot, NODE_NONE);
	slots_close_all(c);
	while (c->high > 1) /* index high - 1 is always in use */
		view_remove(c, c->high - 1, out);
	consent_start_afresh(c);
	c->broadcast = PONG_TO_NOBODY;
	if (hard)
		take_new_identity(c);
	c->slots_changed = true;
	persist_want(c);
	return RESET_DONE;
}
