/* cluster/consent.c - asking for consent, and giving it. tests/model has the model of these rules.
 *
 * A replica cuts its link before it compares positions, because only then is its own position
 * final. If it turns out to be ahead, its promise has risen in vain, which is always safe: its
 * primary then takes a greater epoch (S6).
 */
#include "cluster/consent.h"

#include "cluster/emit.h"
#include "cluster/epoch.h"
#include "cluster/module.h"
#include "cluster/slots.h"
#include "cluster/view.h"
#include "proto/base/bytes.h"

#define LEASE_POLL_MS 5

static bool
is_on(const struct cluster *c)
{
	return c->config.sync_replication;
}

/* While our role changes, the report still describes the old one. */
static bool
is_whole(const struct cluster *c)
{
	return c->facts->sync.whole && persist_role_is_durable(c);
}

static bool
is_ahead(struct sync_position a, struct sync_position b)
{
	return a.epoch != b.epoch ? a.epoch > b.epoch : a.offset > b.offset;
}

static bool
lease_is_over(const struct cluster *c)
{
	return c->now_ms >= c->facts->sync.lease_until_ms || quick_knows_crash(c);
}

static void
raise_promise(struct cluster *c, uint64_t epoch)
{
	if (epoch <= c->live.promise)
		return;
	c->live.promise = epoch;
	epoch_raise_current(c, epoch);
	persist_want(c);
}

/* Ends our own attempt, because the epoch is promised to another node. */
static void
give_up(struct cluster *c, uint64_t epoch)
{
	c->consent.attempt = (struct consent_attempt){0};
	if (c->election.state == ELECTION_ASKING && c->election.epoch <= epoch)
		election_give_up(c);
}

static bool
tell(struct cluster *c, const struct node_id *to, enum module_type type, struct span payload,
     struct effects *out)
{
	uint32_t node = view_find(c, to);
	return node != NODE_NONE && emit_module(c, out, node, type, payload);
}

/* ---- roles ---- */

/* A primary without slots acknowledges writes too, such as the keys of a slot that it imports. */
void
consent_on_restart(struct cluster *c)
{
	c->consent.lost_data = is_on(c) && node_is_primary(&c->nodes[0]) &&
			       (node_votes(&c->nodes[0]) || restart_has_replica(c));
	c->consent.starts_afresh = node_is_primary(&c->nodes[0]) && !c->consent.lost_data;
}

void
consent_on_role(struct cluster *c)
{
	struct consent *s = &c->consent;
	s->attempt = (struct consent_attempt){0};
	s->grant = (struct consent_grant){0};
	s->lost_data = s->starts_afresh = false;
	s->wanted_ms = s->outbid_ms = 0;
	s->imported = (struct slot_bitmap){{0}};
}

void
consent_start_afresh(struct cluster *c)
{
	consent_on_role(c);
	c->consent.starts_afresh = true;
}

enum election_refusal
consent_decide_standing(const struct cluster *c, bool manual)
{
	if (!is_on(c) || (manual && c->facts->sync.unguarded))
		return ELECTION_ALLOWED;
	if (!is_whole(c))
		return ELECTION_NOT_WHOLE;
	return c->facts->sync.may_stand ? ELECTION_ALLOWED : ELECTION_NOT_IN_SET;
}

bool
consent_is_member(const struct cluster *c)
{
	return is_on(c) && node_is_replica(&c->nodes[0]) &&
	       consent_decide_standing(c, false) == ELECTION_ALLOWED;
}

bool
consent_is_last_member(const struct cluster *c)
{
	uint32_t primary = c->nodes[0].primary;
	return consent_is_member(c) && c->facts->sync.deciders.count == 0 && primary != NODE_NONE &&
	       node_votes(&c->nodes[primary]);
}

/* ---- asking (S4) ---- */

static void
begin_attempt(struct cluster *c, uint64_t epoch, struct effects *out)
{
	struct consent *s = &c->consent;
	raise_promise(c, epoch);
	s->grant = (struct consent_grant){0};
	s->attempt = (struct consent_attempt){
		.epoch = epoch, .order = ++s->orders.number, .began_ms = c->now_ms};
	emit_trace(c, out, TRACE_CONSENT_ASKED, 0, epoch);
}

static void
ask(struct cluster *c, struct effects *out)
{
	struct consent *s = &c->consent;
	const struct sync_report *report = &c->facts->sync;
	uint8_t payload[CONSENT_ASK_LEN];
	store_be64(payload, s->attempt.epoch);
	store_be64(payload + 8, report->position.epoch);
	store_be64(payload + 16, report->position.offset);
	memcpy(payload + 24, c->data_shard.bytes, NODE_ID_LEN);
	for (uint32_t i = 0; i < report->deciders.count; i++)
		tell(c, &report->deciders.ids[i], MODULE_ASK,
		     (struct span){payload, CONSENT_ASK_LEN}, out);
	s->attempt.ask_at_ms = c->now_ms + CONSENT_AGAIN_MS;
}

/* Returns whether the attempt has the consent that it needs, and asks for that otherwise. */
static bool
has_consent(struct cluster *c, struct effects *out)
{
	const struct consent_attempt *attempt = &c->consent.attempt;
	const struct sync_set *deciders = &c->facts->sync.deciders;
	if (c->facts->sync.obeyed < attempt->order || !is_whole(c))
		return false;
	bool has = deciders->count == 0;
	for (uint32_t i = 0; i < deciders->count; i++)
		has = has || sync_set_has(&attempt->consents, &deciders->ids[i]);
	if (!has && c->now_ms >= attempt->ask_at_ms)
		ask(c, out);
	return has;
}

bool
consent_permits_takeover(struct cluster *c, uint64_t epoch, struct effects *out)
{
	if (!is_on(c) || c->facts->sync.unguarded)
		return true;
	if (epoch > c->live.promise)
		begin_attempt(c, epoch, out);
	return c->consent.attempt.epoch == epoch && has_consent(c, out) && lease_is_over(c);
}

static void
on_consent(struct cluster *c, uint32_t sender, uint64_t epoch, struct effects *out)
{
	struct consent_attempt *attempt = &c->consent.attempt;
	const struct node_id *id = &c->nodes[sender].id;
	if (epoch == 0 || epoch != attempt->epoch || attempt->consents.count == SYNC_SET_MAX ||
	    sync_set_has(&attempt->consents, id))
		return;
	attempt->consents.ids[attempt->consents.count++] = *id;
	c->failover_wanted = true;
	emit_trace(c, out, TRACE_CONSENT_RECEIVED, sender, epoch);
}

/* ---- a primary that wants a new epoch ---- */

/* Without slots and without a set there is nothing that an epoch could take from anybody. */
bool
consent_defers_epoch(struct cluster *c)
{
	struct consent *s = &c->consent;
	const struct node *me = &c->nodes[0];
	if (!is_on(c) || !node_is_primary(me) ||
	    (me->slot_count == 0 && c->facts->sync.deciders.count == 0))
		return false;
	s->wanted_ms = s->wanted_ms != 0 ? s->wanted_ms : c->now_ms;
	s->requests++;
	return true;
}

bool
consent_awaits_epoch(const struct cluster *c)
{
	uint64_t wanted_ms = c->consent.wanted_ms;
	return (wanted_ms != 0 && c->now_ms < wanted_ms + election_timeout_ms(c)) ||
	       c->live.config_epoch != c->durable.config_epoch;
}

static void
take_epoch(struct cluster *c, struct effects *out)
{
	struct consent *s = &c->consent;
	struct slot_bitmap imported = s->imported;
	epoch_take(c, s->attempt.epoch, out);
	s->attempt = (struct consent_attempt){0};
	s->wanted_ms = s->outbid_ms = 0;
	s->imported = (struct slot_bitmap){{0}};
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_bitmap_has(&imported, slot) && c->importing_from[slot] != NODE_NONE)
			slots_settle(c, (uint16_t)slot, 0, out);
}

/* S6. A replica that is taking over needs a lease for that, so it gets that long and T/2 more. */
static void
watch_promises(struct cluster *c)
{
	struct consent *s = &c->consent;
	const struct sync_report *report = &c->facts->sync;
	uint64_t timeout_ms = c->config.node_timeout_ms;
	if (report->outbid_by <= c->nodes[0].config_epoch ||
	    !epoch_is_credible(c, report->outbid_by))
		return;
	s->outbid_ms = s->outbid_ms != 0 ? s->outbid_ms : c->now_ms;
	if (s->wanted_ms != 0 ||
	    (report->deciders.count > 0 &&
	     c->now_ms < s->outbid_ms + sync_lease_ms(timeout_ms) + timeout_ms / 2))
		return;
	epoch_raise_current(c, report->outbid_by);
	s->wanted_ms = c->now_ms;
}

/* An attempt keeps its epoch while nobody else has used that, because a set without a whole replica
 * may be silent for hours. */
static void
seek_epoch(struct cluster *c, struct effects *out)
{
	struct consent *s = &c->consent;
	bool overdue = c->now_ms > s->attempt.began_ms + election_timeout_ms(c);
	bool used = c->live.current_epoch > s->attempt.epoch ||
		    c->facts->sync.outbid_by >= s->attempt.epoch;
	if (s->attempt.epoch == 0 || (overdue && used)) {
		begin_attempt(c, c->live.current_epoch + 1, out);
	} else if (overdue && !s->attempt.overdue) {
		s->attempt.overdue = true;
		emit_trace(c, out, TRACE_CONSENT_OVERDUE, 0, s->attempt.epoch);
	}
	if (has_consent(c, out))
		take_epoch(c, out);
}

/* A node that has not been heard since our start may be in the mode. */
static void
watch_outsiders(struct cluster *c, struct effects *out)
{
	uint32_t outsider = 0;
	for (uint32_t i = 1; i < c->high && outsider == 0; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && n->primary == 0 && n->offset_ms != 0 && !n->sync_replication &&
		    !node_has(n, NODE_NOFAILOVER))
			outsider = i;
	}
	if (outsider != 0 && outsider != c->consent.outsider)
		emit_trace(c, out, TRACE_OUTSIDER, outsider, 0);
	c->consent.outsider = outsider;
}

static void
run_primary(struct cluster *c, struct effects *out)
{
	const struct node *me = &c->nodes[0];
	watch_outsiders(c, out);
	if (node_votes(me))
		raise_promise(c, me->config_epoch);
	if (!is_whole(c))
		return;
	c->consent.lost_data = false;
	watch_promises(c);
	if (c->consent.wanted_ms != 0)
		seek_epoch(c, out);
}

/* ---- consenting (S5) ---- */

static void
refuse(struct cluster *c, uint32_t asker, uint64_t epoch, enum consent_refusal refusal,
       struct effects *out)
{
	if (epoch != 0 && epoch == c->consent.refused_epoch)
		return; /* the ASK is repeated */
	c->consent.refused_epoch = epoch;
	emit_trace(c, out, TRACE_CONSENT_REFUSED, asker, refusal);
}

/* The other replica of our set has the votes, and lacks writes. It waits for us in vain. */
static void
stand_instead(struct cluster *c, uint32_t asker, uint64_t epoch, struct effects *out)
{
	if (epoch != c->consent.refused_epoch && c->election.epoch <= epoch &&
	    sync_set_has(&c->facts->sync.deciders, &c->nodes[asker].id))
		manual_start(c, MANUAL_FORCE, out);
}

static enum consent_refusal
judge(const struct cluster *c, const struct consent_grant *asked, const uint8_t *shard)
{
	struct sync_position now = {c->facts->sync.position.epoch, c->facts->offset};
	if (!is_on(c))
		return CONSENT_NOT_IN_MODE;
	if (!node_is_replica(&c->nodes[0]))
		return CONSENT_NOT_A_REPLICA;
	if (memcmp(shard, c->data_shard.bytes, NODE_ID_LEN) != 0)
		return CONSENT_OTHER_SHARD;
	if (!is_whole(c))
		return CONSENT_NOT_WHOLE;
	if (asked->epoch <= c->live.promise)
		return CONSENT_PROMISED;
	return is_ahead(now, asked->position) ? CONSENT_AHEAD : CONSENT_GIVEN;
}

static void
on_ask(struct cluster *c, uint32_t sender, const uint8_t *payload, struct effects *out)
{
	struct consent *s = &c->consent;
	struct consent_grant asked = {
		.epoch = load_be64(payload),
		.asker = c->nodes[sender].id,
		.position = {load_be64(payload + 8), load_be64(payload + 16)},
		.due = true,
	};
	if (asked.epoch == 0 || !epoch_is_credible(c, asked.epoch)) {
		refuse(c, sender, 0, CONSENT_MALFORMED, out);
		return;
	}
	if (asked.epoch == s->grant.epoch && node_id_equal(&asked.asker, &s->grant.asker)) {
		s->grant.due = true; /* the answer may have been lost */
		return;
	}
	enum consent_refusal refusal = judge(c, &asked, payload + 24);
	if (refusal == CONSENT_AHEAD) {
		epoch_raise_current(c, asked.epoch);
		stand_instead(c, sender, asked.epoch, out);
	}
	if (refusal != CONSENT_GIVEN) {
		refuse(c, sender, asked.epoch, refusal, out);
		return;
	}
	raise_promise(c, asked.epoch);
	give_up(c, asked.epoch);
	asked.order = ++s->orders.number;
	s->grant = asked;
}

/* S9. The only lease that we have given is the asker's, if our last record is its own. */
static bool
is_our_primarys(const struct cluster *c, const struct consent_grant *grant)
{
	return grant->position.offset == SYNC_OFFSET_ALL &&
	       grant->position.epoch == c->facts->sync.position.epoch;
}

static void
answer(struct cluster *c, struct effects *out)
{
	struct consent_grant *grant = &c->consent.grant;
	uint32_t asker = view_find(c, &grant->asker);
	if (c->facts->sync.obeyed < grant->order || asker == NODE_NONE)
		return;
	if (!is_whole(c) || is_ahead(c->facts->sync.position, grant->position)) {
		grant->due = false;
		stand_instead(c, asker, grant->epoch, out);
		refuse(c, asker, grant->epoch, is_whole(c) ? CONSENT_AHEAD : CONSENT_NOT_WHOLE,
		       out);
		return;
	}
	if (c->durable.promise < grant->epoch || !(is_our_primarys(c, grant) || lease_is_over(c)))
		return;
	grant->due = false;
	uint8_t payload[CONSENT_GRANT_LEN];
	store_be64(payload, grant->epoch);
	if (tell(c, &grant->asker, MODULE_CONSENT, (struct span){payload, CONSENT_GRANT_LEN}, out))
		emit_trace(c, out, TRACE_CONSENT_GIVEN, asker, grant->epoch);
}

void
consent_on_message(struct cluster *c, uint32_t sender, const struct bus_module *module,
		   struct effects *out)
{
	struct span payload = module->payload;
	if (module->module_id != module_id())
		return;
	if (module->type == MODULE_ASK && payload.len == CONSENT_ASK_LEN)
		on_ask(c, sender, payload.at, out);
	else if (module->type == MODULE_CONSENT && payload.len == CONSENT_GRANT_LEN)
		on_consent(c, sender, load_be64(payload.at), out);
	else if (module->type == MODULE_ASK || module->type == MODULE_CONSENT)
		refuse(c, sender, 0, CONSENT_MALFORMED, out);
}

/* ---- steps ---- */

static void
run_replica(struct cluster *c, struct effects *out)
{
	struct consent *s = &c->consent;
	uint64_t offered = c->facts->sync.offered_epoch;
	s->outsider = 0;
	if (offered > c->live.promise && epoch_is_credible(c, offered)) { /* S6 */
		raise_promise(c, offered);
		give_up(c, offered);
	}
	if (s->attempt.epoch != c->election.epoch)
		s->attempt = (struct consent_attempt){0};
	if (s->grant.due)
		answer(c, out);
}

void
consent_run(struct cluster *c, struct effects *out)
{
	if (is_on(c) && node_is_primary(&c->nodes[0]))
		run_primary(c, out);
	else if (is_on(c))
		run_replica(c, out);
}

void
consent_update_orders(struct cluster *c)
{
	struct consent *s = &c->consent;
	struct sync_orders *orders = &s->orders;
	const struct node *me = &c->nodes[0];
	bool primary = node_is_primary(me);
	if (!is_on(c))
		return;
	orders->asks = s->attempt.epoch != 0;
	orders->floor = c->live.promise + (primary || orders->asks);
	orders->promise = c->durable.promise;
	orders->primary = c->durable.replica_of;
	orders->gives_up_lease = c->manual.state == MANUAL_PAUSED_FOR && c->facts->writes_paused;
	orders->has_outsider = s->outsider != 0;
	if (!persist_role_is_durable(c) || (primary && c->durable.config_epoch != me->config_epoch))
		return;
	orders->leads = primary;
	orders->epoch = primary ? me->config_epoch : 0;
	orders->fresh_starts += s->starts_afresh;
	s->starts_afresh = false;
}

uint64_t
consent_next_at(const struct cluster *c)
{
	const struct consent *s = &c->consent;
	return s->attempt.epoch != 0 || s->grant.due ? c->now_ms + LEASE_POLL_MS : UINT64_MAX;
}
