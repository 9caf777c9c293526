/* app/node/sentinel/view.c - decides whom this node may name as the primary, and which replicas are
 * down. */
#include "app/node/sentinel/view.h"

#include <stdio.h>
#include <string.h>

#include "cluster/core/view.h"
#include "proto/base/elapsed.h"

const struct sentinel_member *
sentinel_view_find(const struct sentinel_view *view, const char *id)
{
	for (uint32_t i = 0; i < view->count; i++)
		if (strcmp(view->members[i].id, id) == 0)
			return &view->members[i];
	return NULL;
}

struct sentinel_place
sentinel_view_primary_place(const struct sentinel_view *view)
{
	struct sentinel_place place = {.port = view->members[view->primary].port};
	memcpy(place.host, view->members[view->primary].host, sizeof(place.host));
	return place;
}

/* A replica replaces its primary no earlier than one shard timeout after such a beat. */
static bool
is_recent(const struct cluster *c, uint64_t beat_ms, uint64_t timeout_ms)
{
	return elapsed(beat_ms, c->facts->now_ms) < timeout_ms * 7 / 8;
}

/* The next two are for rule "A slow command changes nothing". A handover gives up the lease. */
static bool
leads_by_beats(const struct cluster *c)
{
	const struct sync_report *report = &c->facts->sync;
	bool is_echoed = false;
	for (unsigned i = 0; i < DETECTOR_REPLICAS_MAX; i++) {
		const struct replica_watch *w = &c->detector.watches[i];
		is_echoed |= w->replica != 0 && w->echoed.series != 0 &&
			     sync_set_has(&report->roster.set, &c->nodes[w->replica].id) &&
			     is_recent(c, w->echoed.sent_ms, w->echoed.timeout_ms);
	}
	return is_echoed && report->holds_lease && !recovery_is_starved(c);
}

static bool
follows_by_beats(const struct cluster *c)
{
	const struct suspicion *s = &c->detector.suspicion;
	return c->facts->sync.record_ms != 0 && c->facts->sync.lease_until_ms != 0 &&
	       s->series != 0 && is_recent(c, s->heard_ms, s->timeout_ms);
}

/* A restart extends lease_until_ms without a record, so the record's age counts too. */
static bool
follows_current_primary(const struct cluster *c, const struct node *primary)
{
	const struct cluster_facts *facts = c->facts;
	const struct sync_report *report = &facts->sync;
	bool has_lease = facts->now_ms < report->lease_until_ms &&
			 elapsed(report->record_ms, facts->now_ms) < SYNC_LEASE_MS_MAX;
	return report->is_current && facts->primary_link_up && report->roster.exists &&
	       node_id_equal(&report->roster.primary, &primary->id) &&
	       report->position.epoch >= c->live.promised_epoch &&
	       (has_lease || follows_by_beats(c));
}

bool
sentinel_view_names_itself(const struct cluster *c, bool has_lease)
{
	const struct node *me = &c->nodes[0];
	return (c->config.is_replica_set ? node_votes(me) : node_is_primary(me)) &&
	       c->consent.leads && c->facts->sync.leads && (has_lease || leads_by_beats(c));
}

/* Returns the index of the node that we may name, or NODE_NONE. */
static uint32_t
primary_to_name(const struct cluster *c, const struct sentinel_facts *facts, bool named_itself)
{
	const struct node *me = &c->nodes[0];
	if (node_votes(me))
		return sentinel_view_names_itself(c, facts->has_lease) ? 0 : NODE_NONE;
	if (me->primary == NODE_NONE || node_has(&c->nodes[me->primary], NODE_FAIL))
		return NODE_NONE;
	bool is_last_word = facts->is_leaving && named_itself;
	return is_last_word || follows_current_primary(c, &c->nodes[me->primary]) ? me->primary
										  : NODE_NONE;
}

static bool
is_reachable(const struct cluster *c, const struct node *n, uint64_t down_after_ms)
{
	return n == &c->nodes[0] || (n->out_up && !node_has(n, NODE_PFAIL | NODE_FAIL) &&
				     (n->ping_sent_ms == 0 ||
				      elapsed(n->ping_sent_ms, c->facts->now_ms) <= down_after_ms));
}

/* The sentinel port and the bus both use TLS or both do not, so n->port suits our clients. */
static void
describe(struct sentinel_member *m, const struct cluster *c, const struct node *n,
	 const struct sentinel_facts *facts)
{
	bool is_me = n == &c->nodes[0];
	bool by_name = facts->prefers_hostnames && n->hostname[0] != '\0';
	*m = (struct sentinel_member){
		.port = n->port,
		.sentinel_port = (uint16_t)(n->port + facts->port_offset),
		.is_reachable = is_reachable(c, n, facts->down_after_ms),
		.silent_ms = is_me ? 0 : elapsed(n->data_received_ms, c->facts->now_ms),
		.asked_ms = n->ping_sent_ms != 0 ? elapsed(n->ping_sent_ms, c->facts->now_ms) : 0,
		.is_unlisted = n->is_unlisted,
		.priority = n->priority,
		.offset = is_me ? c->facts->offset : n->offset,
	};
	memcpy(m->id, n->id.bytes, NODE_ID_LEN);
	snprintf(m->host, sizeof(m->host), "%s", by_name ? n->hostname : n->ip);
	m->is_fit = m->is_reachable && sync_set_has(&c->facts->sync.roster.set, &n->id);
}

static void
settle(struct sentinel_member *m, bool is_primary, const struct sentinel_view *named,
       uint64_t now_ms, uint64_t settle_ms)
{
	const struct sentinel_member *old = sentinel_view_find(named, m->id);
	bool has_role = old != nullptr &&
			((uint32_t)(old - named->members) == named->primary) == is_primary;
	m->role_since_ms = has_role ? old->role_since_ms : now_ms;
	m->fit_since_ms = has_role && old->is_fit == m->is_fit ? old->fit_since_ms : now_ms;
	m->is_down = !m->is_fit || now_ms - m->fit_since_ms < settle_ms;
	m->down_since_ms = has_role && old->is_down == m->is_down ? old->down_since_ms : now_ms;
	m->reachable_since_ms = old != nullptr && old->is_reachable == m->is_reachable
					? old->reachable_since_ms
					: now_ms;
}

/* A node that learns its address from its peers has none at first, and names nobody until then. */
void
sentinel_view_make(struct sentinel_view *view, const struct sentinel_view *named,
		   const struct cluster *c, const struct sentinel_facts *facts)
{
	uint32_t primary = primary_to_name(c, facts, named->primary == 0);
	const struct node *successor = NULL;
	view->name = facts->name;
	view->now_ms = c->facts->now_ms;
	view->down_after_ms = facts->down_after_ms;
	view->failover_timeout_ms = c->config.manual_failover_timeout_ms;
	view->fails_over = c->manual.state != MANUAL_IDLE;
	view->primary = view->successor = SENTINEL_NO_MEMBER;
	view->count = 0;
	if (primary == NODE_NONE || c->nodes[0].ip[0] == '\0')
		return;
	view->term = c->nodes[primary].term;
	for (uint32_t i = 0; i < c->high && view->count < SENTINEL_MEMBERS_MAX; i++) {
		const struct node *n = &c->nodes[i];
		bool is_last_place = view->count == SENTINEL_MEMBERS_MAX - 1;
		if (!n->in_use || node_has(n, NODE_HANDSHAKE | NODE_NOADDR) ||
		    (is_last_place && i < primary))
			continue;
		struct sentinel_member *m = &view->members[view->count];
		describe(m, c, n, facts);
		m->is_fit &= i != primary;
		m->is_reachable |= i == primary; /* it answers no PING during a slow command */
		settle(m, i == primary, named, c->facts->now_ms, facts->settle_ms);
		if (i == primary)
			view->primary = view->count;
		if (m->is_fit && n->priority != PRIORITY_NEVER &&
		    (successor == NULL || node_precedes(n, successor))) {
			successor = n;
			view->successor = view->count;
		}
		view->count++;
	}
}
