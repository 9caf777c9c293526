/* cluster/sync/consent.c - asking for consent, and giving it. tests/model has the model of these
 * rules.
 *
 * A replica cuts its link before it compares positions, and a primary stops leading, because only
 * then is its own position final. If it turns out to be ahead, its promise has risen in vain, which
 * is always safe: the shard then takes a greater epoch (RULES.md "Promised epoch" and
 * "Status exchange").
 */
#include "cluster/sync/consent.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/sync/witness.h"
#include "proto/base/elapsed.h"

#define LEASE_POLL_MS 5
#define FAILURES_MAX  3 /* so often the time of an attempt doubles, for slow disks */

static bool
lease_is_over(const struct cluster *c)
{
	return c->now_ms >= c->facts->sync.lease_until_ms || quick_knows_crash(c);
}

static void
raise_promise(struct cluster *c, uint64_t epoch)
{
	if (epoch <= c->live.promised_epoch)
		return;
	c->live.promised_epoch = epoch;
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

static void
save_roster(struct cluster *c, const struct roster *roster)
{
	c->live.saved_roster = *roster;
	persist_want(c);
}

/* The first roster of an epoch is saved together with that epoch, which spares a failover two
 * saves. A file that vouches must have the record first. See RULES.md "Saved roster". */
static void
save_roster_early(struct cluster *c, const struct roster *first)
{
	if (first->exists && !c->facts->sync.file_vouches)
		save_roster(c, first);
}

/* ---- roles ---- */

/* A file of an earlier release may have its roster only in the note, and without the primary. That
 * is the one that the file shows as ours, unless a member has taken over since. The roster is then
 * dropped, so we count in no election until we have synced. */
static void
complete_saved_roster(struct cluster *c)
{
	struct roster *saved = &c->live.saved_roster;
	uint32_t primary = view_my_primary(c);
	if (c->consent.note.exists && !saved->exists)
		*saved = c->consent.note.roster;
	if (!saved->exists || !node_id_is_nobody(&saved->primary))
		return;
	if (primary != NODE_NONE && !roster_names(saved, &c->nodes[primary].id))
		saved->primary = c->nodes[primary].id;
	else
		*saved = (struct roster){0};
}

/* A primary without slots acknowledges writes too, such as the keys of a slot that it imports. */
void
consent_on_restart(struct cluster *c)
{
	struct consent *s = &c->consent;
	const struct node *me = &c->nodes[0];
	complete_saved_roster(c);
	s->on = c->config.sync_replication;
	if (!s->on)
		c->live.saved_roster = (struct roster){0};
	else
		s->note.roster = c->live.saved_roster;
	c->durable.saved_roster = c->live.saved_roster;
	consent_on_role(c);
	s->lost_data = s->on && node_is_primary(me) && (node_votes(me) || restart_has_replica(c));
	if (node_is_primary(me) && !s->lost_data)
		consent_start_afresh(c);
}

void
consent_on_role(struct cluster *c)
{
	struct consent *s = &c->consent;
	s->attempt = (struct consent_attempt){0};
	s->grant = (struct consent_grant){0};
	s->leads = s->lost_data = s->first.exists = false;
	s->wanted_ms = s->forgot_ms = s->outbid_ms = s->granted_ms = 0;
	s->failures = 0;
	recovery_on_role(c);
}

static void
lead(struct cluster *c, uint64_t term, const struct roster *first)
{
	if (c->consent.on)
		term_take(c, term);
	consent_on_role(c);
	c->consent.first = *first;
	c->consent.leads = true;
	c->restart.state = RESTART_DECIDED;
	c->health_wanted = true;
}

/* A node that has lost data must not continue its term. Term 0 would mean none. */
void
consent_start_afresh(struct cluster *c)
{
	if (c->consent.lost_data && c->nodes[0].term >= c->live.current_epoch)
		epoch_raise_current(c, c->nodes[0].term + 1);
	lead(c, greater(c->live.current_epoch, 1), &(struct roster){.exists = true});
}

bool
consent_is_member(const struct cluster *c)
{
	const struct node *me = &c->nodes[0];
	if (!c->consent.on || !node_is_replica(me) || !witness_is_whole(c))
		return false;
	const struct roster *roster = &c->facts->sync.roster;
	return sync_set_has(&roster->set, &me->id) ||
	       (node_id_equal(&roster->primary, &me->id) && roster->set.count > 0);
}

enum election_refusal
consent_decide_standing(const struct cluster *c, bool manual)
{
	if (!c->consent.on || (manual && c->facts->sync.unguarded) || c->recovery.stands)
		return ELECTION_ALLOWED;
	if (!witness_is_whole(c))
		return ELECTION_NOT_WHOLE;
	return consent_is_member(c) && (manual || !c->recovery.gives_way) ? ELECTION_ALLOWED
									  : ELECTION_NOT_IN_SET;
}

/* The primary may not have replaced a member yet that has left, or has been forgotten. */
bool
consent_is_last_member(const struct cluster *c)
{
	const struct node *me = &c->nodes[0];
	if (!consent_is_member(c) || me->primary == NODE_NONE ||
	    !node_votes(&c->nodes[me->primary]))
		return false;
	struct sync_set others = sync_set_without(&c->facts->sync.roster.set, &me->id);
	uint32_t other = others.count > 0 ? view_find(c, &others.ids[0]) : NODE_NONE;
	return other == NODE_NONE || node_has(&c->nodes[other], NODE_FAIL) ||
	       !view_same_shard(c, 0, other);
}

/* ---- asking (RULES.md "Election by consent") ---- */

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

static bool
has_consented(const struct consent_attempt *attempt, const struct node_id *id)
{
	for (uint32_t i = 0; i < attempt->consent_count; i++)
		if (node_id_equal(&attempt->consents[i].id, id))
			return true;
	return false;
}

/* A greater saved roster than ours may name other members. The old primary and a member that lags
 * are seldom needed, so they are left alone at first. */
static bool
is_asked(const struct cluster *c, const struct witness *self, const struct node_id *id)
{
	const struct consent_attempt *attempt = &c->consent.attempt;
	if (has_consented(attempt, id))
		return false;
	if (attempt->ask_at_ms == 0 && !c->recovery.stands &&
	    sync_set_without(&self->saved_roster.set, &self->id).count > 0)
		return sync_set_has(&self->saved_roster.set, id);
	for (uint32_t i = 0; i < attempt->consent_count; i++)
		if (roster_names(&attempt->consents[i].saved_roster, id) &&
		    sync_is_ahead(attempt->consents[i].saved_roster.since,
				  self->saved_roster.since))
			return true;
	return roster_names(&self->saved_roster, id);
}

static void
ask(struct cluster *c, const struct witness *self, struct effects *out)
{
	struct consent *s = &c->consent;
	struct module_msg question = {MODULE_ASK, .ask = {s->attempt.epoch, self->position.epoch,
							  self->position.offset, c->data_shard}};
	for (uint32_t i = 1; i < c->high; i++)
		if (c->nodes[i].in_use && is_asked(c, self, &c->nodes[i].id))
			emit_may_be_lost(emit_module(c, out, i, &question));
	s->attempt.ask_at_ms = c->now_ms + CONSENT_AGAIN_MS;
}

/* The data that the members have lost may have said that a slot has left. So a census waits until
 * we have heard, or suspect, each primary of another shard. */
static bool
allows_census(const struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && n->is_unheard && node_is_primary(n) &&
		    !node_has(n, NODE_PFAIL | NODE_FAIL) && !view_same_shard(c, 0, i))
			return false;
	}
	return c->config.sync_census;
}

/* Returns whether the attempt has succeeded, with *first. Otherwise it asks for what it lacks. */
static bool
has_consent(struct cluster *c, struct roster *first, struct effects *out)
{
	const struct consent_attempt *attempt = &c->consent.attempt;
	if (c->facts->sync.obeyed < attempt->order || !witness_is_ready(c))
		return false;
	struct witness self = witness_of_self(c);
	const struct witness *group[1 + CONSENTS_MAX] = {&self};
	for (uint32_t i = 0; i < attempt->consent_count; i++)
		group[1 + i] = &attempt->consents[i];
	enum roster_verdict verdict = roster_judge(group, 1 + attempt->consent_count, first);
	if (verdict == ROSTER_DENIED || (verdict == ROSTER_CENSUS && !allows_census(c))) {
		if (c->now_ms >= attempt->ask_at_ms)
			ask(c, &self, out);
		return false;
	}
	if (!c->facts->sync.leads && !lease_is_over(c))
		return false;
	first->since.epoch = attempt->epoch;
	if (verdict == ROSTER_CENSUS)
		emit_trace(c, out, TRACE_CENSUS, 0, attempt->epoch);
	return true;
}

bool
consent_take_over(struct cluster *c, uint64_t epoch, struct effects *out)
{
	struct consent *s = &c->consent;
	struct roster first = {.exists = true};
	if (s->on && !c->facts->sync.unguarded) {
		if (epoch > c->live.promised_epoch)
			begin_attempt(c, epoch, out);
		if (s->attempt.epoch != epoch || !has_consent(c, &first, out))
			return false;
		save_roster_early(c, &first);
	}
	election_win(c, out);
	if (s->on)
		lead(c, epoch, &first);
	return true;
}

void
consent_on_consent(struct cluster *c, const struct received *m, struct effects *out)
{
	struct consent_attempt *attempt = &c->consent.attempt;
	uint64_t epoch = m->body.witness.number;
	struct witness witness;
	if (!witness_read(c, m, &witness, out))
		return;
	if (epoch == 0 || epoch != attempt->epoch || attempt->consent_count == CONSENTS_MAX ||
	    has_consented(attempt, &witness.id))
		return;
	attempt->consents[attempt->consent_count++] = witness;
	c->failover_wanted = true;
	emit_trace(c, out, TRACE_CONSENT_RECEIVED, m->sender, epoch);
}

/* ---- a primary ---- */

void
consent_on_forget(struct cluster *c, const struct node_id *id)
{
	struct consent *s = &c->consent;
	if (!s->on || !s->leads || !sync_set_has(&witness_roster(c)->members, id) ||
	    !restart_has_replica(c))
		return;
	s->forgot_ms = c->now_ms;
	s->requests++;
}

bool
consent_awaits_member(const struct cluster *c)
{
	return c->consent.forgot_ms != 0;
}

static void
watch_forgotten(struct cluster *c)
{
	const struct sync_report *report = &c->facts->sync;
	bool replaced = report->committed && !report->roster.pending;
	for (uint32_t i = 0; i < report->roster.members.count; i++)
		replaced = replaced && view_find(c, &report->roster.members.ids[i]) != NODE_NONE;
	if (replaced || c->now_ms >= c->consent.forgot_ms + c->config.node_timeout_ms)
		c->consent.forgot_ms = 0;
}

/* A primary that leads keeps its roster. */
static void
take_term(struct cluster *c, const struct roster *first)
{
	struct consent *s = &c->consent;
	if (s->leads) {
		term_take(c, s->attempt.epoch);
	} else {
		save_roster_early(c, first);
		lead(c, s->attempt.epoch, first);
	}
	s->attempt = (struct consent_attempt){0};
	s->wanted_ms = s->outbid_ms = 0;
}

/* A replica that is taking over needs a lease for that, so it gets that long and T/2 more. See
 * RULES.md "Promised epoch". */
static void
watch_promises(struct cluster *c)
{
	struct consent *s = &c->consent;
	const struct sync_report *report = &c->facts->sync;
	uint64_t timeout_ms = c->config.node_timeout_ms;
	if (report->outbid_by <= c->nodes[0].term || !epoch_is_credible(c, report->outbid_by))
		return;
	s->outbid_ms = s->outbid_ms != 0 ? s->outbid_ms : c->now_ms;
	if (s->wanted_ms != 0 ||
	    (report->roster.members.count > 0 &&
	     c->now_ms < s->outbid_ms + sync_lease_ms(timeout_ms) + timeout_ms / 2))
		return;
	epoch_raise_current(c, report->outbid_by);
	s->wanted_ms = c->now_ms;
}

/* An attempt keeps its epoch while nobody else has used that, because the members may be silent for
 * hours. */
static void
seek_epoch(struct cluster *c, struct effects *out)
{
	struct consent *s = &c->consent;
	struct roster first;
	bool overdue = c->now_ms > s->attempt.began_ms + election_timeout_ms(c);
	bool used = c->live.current_epoch > s->attempt.epoch ||
		    c->facts->sync.outbid_by >= s->attempt.epoch;
	if (s->attempt.epoch == 0 || (overdue && used)) {
		begin_attempt(c, c->live.current_epoch + 1, out);
	} else if (overdue && !s->attempt.overdue) {
		s->attempt.overdue = true;
		emit_trace(c, out, TRACE_CONSENT_OVERDUE, 0, s->attempt.epoch);
	}
	if (has_consent(c, &first, out))
		take_term(c, &first);
}

/* A restarted primary always asks, because only the others can tell that its files are an
 * old copy. It first gives them the time to answer. See RULES.md "Whole node" and
 * "Status exchange". */
static void
seek_lead(struct cluster *c, struct effects *out)
{
	struct consent *s = &c->consent;
	struct roster first;
	uint64_t limit_ms = (sync_lease_ms(c->config.node_timeout_ms) + CONSENT_RETRY_MS)
			    << s->failures;
	if (!c->recovery.stands || c->now_ms < c->health.started_ms + HEALTH_WRITABLE_MS) {
		s->attempt = (struct consent_attempt){0};
	} else if (s->attempt.epoch == 0) {
		begin_attempt(c, c->live.current_epoch + 1, out);
	} else if (has_consent(c, &first, out)) {
		take_term(c, &first);
	} else if (c->now_ms > s->attempt.began_ms + limit_ms) {
		s->attempt = (struct consent_attempt){0};
		s->failures += s->failures < FAILURES_MAX;
	}
}

static void
run_primary(struct cluster *c, struct effects *out)
{
	struct consent *s = &c->consent;
	const struct node *me = &c->nodes[0];
	if (node_votes(me) || c->live.saved_roster.members.count > 0)
		raise_promise(c, me->term);
	if (!witness_is_ready(c))
		return;
	if (s->forgot_ms != 0)
		watch_forgotten(c);
	if (!s->leads) {
		seek_lead(c, out);
	} else if (c->facts->sync.leads) {
		watch_promises(c);
		if (s->wanted_ms != 0)
			seek_epoch(c, out);
	}
}

/* ---- consenting (RULES.md "Giving consent") ---- */

static void
refuse(struct cluster *c, uint32_t asker, uint64_t epoch, enum consent_refusal refusal,
       struct effects *out)
{
	if (epoch != 0 && epoch == c->consent.refused_epoch)
		return; /* the ASK is repeated */
	c->consent.refused_epoch = epoch;
	emit_trace(c, out, TRACE_CONSENT_REFUSED, asker, refusal);
}

/* Asks for a greater epoch than the other replica of our set, which waits for us in vain. If that
 * is our primary by now, it has won without us, and its ASK has waited during our pause. */
static void
outbid(struct cluster *c, uint32_t asker, struct effects *out)
{
	if (asker != c->nodes[0].primary && consent_is_member(c) &&
	    sync_set_has(&c->facts->sync.roster.set, &c->nodes[asker].id) &&
	    manual_start(c, MANUAL_FORCE, out) == MANUAL_STARTED)
		c->manual.cause = FAILOVER_RECOVERY;
}

/* The asker lacks writes. */
static void
stand_instead(struct cluster *c, uint32_t asker, uint64_t epoch, struct effects *out)
{
	if (epoch != c->consent.refused_epoch && c->election.epoch <= epoch)
		outbid(c, asker, out);
}

/* Without votes, both replicas can ask for the same epoch, and then neither can consent. */
static bool
must_end_split(const struct cluster *c, const struct consent_grant *asked)
{
	return asked->epoch == c->consent.attempt.epoch && asked->epoch == c->election.epoch &&
	       node_id_compare(&c->nodes[0].id, &asked->asker) < 0;
}

static enum consent_refusal
judge(const struct cluster *c, const struct consent_grant *asked, const struct node_id *shard)
{
	if (!c->consent.on)
		return CONSENT_NOT_IN_MODE;
	if (!node_id_equal(shard, &c->data_shard))
		return CONSENT_OTHER_SHARD;
	if (!witness_is_ready(c) || !witness_counts(c))
		return CONSENT_NOT_WHOLE;
	if (asked->epoch <= c->live.promised_epoch)
		return CONSENT_PROMISED;
	struct sync_position now = witness_of_self(c).position;
	if (c->consent.leads)
		now = (struct sync_position){c->nodes[0].term, c->facts->offset};
	return sync_is_ahead(now, asked->position) ? CONSENT_AHEAD : CONSENT_GIVEN;
}

void
consent_on_ask(struct cluster *c, const struct received *m, struct effects *out)
{
	struct consent *s = &c->consent;
	uint32_t sender = m->sender;
	struct consent_grant asked = {
		.epoch = m->body.ask.epoch,
		.asker = c->nodes[sender].id,
		.position = {m->body.ask.position_epoch, m->body.ask.position_offset},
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
	enum consent_refusal refusal = judge(c, &asked, &m->body.ask.shard);
	if (refusal == CONSENT_AHEAD) {
		epoch_raise_current(c, asked.epoch);
		stand_instead(c, sender, asked.epoch, out);
	} else if (refusal == CONSENT_PROMISED && must_end_split(c, &asked)) {
		outbid(c, sender, out);
	}
	if (refusal != CONSENT_GIVEN) {
		refuse(c, sender, asked.epoch, refusal, out);
		return;
	}
	raise_promise(c, asked.epoch);
	give_up(c, asked.epoch);
	asked.order = ++s->orders.number;
	s->grant = asked;
	s->granted_ms = c->now_ms;
	s->leads = s->first.exists = false;
	s->forgot_ms = 0;
}

/* The only lease that we have given is the asker's, if our last record is its own. See RULES.md
 * "Read lease". */
static bool
is_our_primarys(const struct cluster *c, const struct consent_grant *grant)
{
	return grant->position.offset == SYNC_OFFSET_ALL && witness_is_whole(c) &&
	       grant->position.epoch == c->facts->sync.position.epoch;
}

static void
answer(struct cluster *c, struct effects *out)
{
	struct consent_grant *grant = &c->consent.grant;
	uint32_t asker = view_find(c, &grant->asker);
	if (c->facts->sync.obeyed < grant->order || asker == NODE_NONE || !witness_is_ready(c))
		return;
	bool counts = witness_counts(c);
	if (!counts || sync_is_ahead(witness_of_self(c).position, grant->position)) {
		grant->due = false;
		stand_instead(c, asker, grant->epoch, out);
		refuse(c, asker, grant->epoch, counts ? CONSENT_AHEAD : CONSENT_NOT_WHOLE, out);
		return;
	}
	if (c->durable.promised_epoch < grant->epoch ||
	    !(is_our_primarys(c, grant) || lease_is_over(c)))
		return;
	grant->due = false;
	if (witness_tell(c, asker, MODULE_CONSENT, grant->epoch, out))
		emit_trace(c, out, TRACE_CONSENT_GIVEN, asker, grant->epoch);
}

/* ---- steps ---- */

static void
run_replica(struct cluster *c)
{
	struct consent *s = &c->consent;
	uint64_t offered = c->facts->sync.offered_epoch;
	/* A primary's greater term becomes our promise before we follow it. */
	if (offered > c->live.promised_epoch && epoch_is_credible(c, offered)) {
		raise_promise(c, offered);
		save_roster_early(c, &c->facts->sync.offered);
		give_up(c, offered);
	}
	if (s->attempt.epoch != c->election.epoch)
		s->attempt = (struct consent_attempt){0};
}

/* Saves a new roster, which may be sent or acknowledged only when it is on disk. */
static void
follow_roster(struct cluster *c)
{
	const struct sync_report *report = &c->facts->sync;
	bool replaces = report->leads ? !roster_equal(&report->roster, &c->live.saved_roster)
				      : roster_replaces(&report->roster, &c->live.saved_roster,
							report->whole);
	if (report->roster_is_due && replaces && persist_role_is_durable(c))
		save_roster(c, &report->roster);
}

void
consent_run(struct cluster *c, struct effects *out)
{
	outsider_run(c, out);
	if (!c->consent.on)
		return;
	follow_roster(c);
	if (node_is_primary(&c->nodes[0]))
		run_primary(c, out);
	else
		run_replica(c);
	if (c->consent.grant.due)
		answer(c, out);
}

/* After a failover the view shows the members in their old roles for a while. */
static void
list_followers(const struct cluster *c, bool members, struct sync_orders *orders)
{
	for (uint32_t i = 1; i < c->high && orders->follower_count < SYNC_FOLLOWERS_MAX; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && (n->primary == 0 || view_same_shard(c, 0, i)) &&
		    roster_names(&c->live.saved_roster, &n->id) == members) {
			orders->follower_zones[orders->follower_count] = n->zone.digest;
			orders->followers[orders->follower_count++] = n->id;
		}
	}
}

void
consent_update_orders(struct cluster *c)
{
	struct consent *s = &c->consent;
	struct sync_orders *orders = &s->orders;
	const struct node *me = &c->nodes[0];
	bool primary = node_is_primary(me);
	bool saved = persist_role_is_durable(c) && (!primary || c->durable.term == me->term);
	orders->on = s->on;
	if (!s->on)
		return;
	orders->asks = s->attempt.epoch != 0 || (primary && !saved);
	orders->floor = c->live.promised_epoch + (primary || orders->asks);
	orders->promised_epoch = c->durable.promised_epoch;
	orders->saved_roster = c->durable.saved_roster;
	orders->primary = c->durable.replica_of;
	orders->gives_up_lease = c->manual.state == MANUAL_PAUSED_FOR && c->facts->writes_paused;
	orders->has_outsider = c->outsider.has_data;
	orders->wait = c->recovery.wait;
	orders->tiebreaks = c->tiebreaks.orders;
	orders->leads = orders->leads && (s->leads || !primary);
	orders->zone = me->zone.digest;
	orders->follower_count = 0;
	if (primary) {
		list_followers(c, true, orders);
		list_followers(c, false, orders);
	}
	if (!saved)
		return;
	orders->is_primary = primary;
	orders->leads = s->leads;
	orders->epoch = primary ? me->term : 0;
	if (s->first.exists) {
		orders->first = s->first;
		orders->first.primary = me->id;
		orders->terms++;
		s->first.exists = false;
	}
}

uint64_t
consent_next_at(const struct cluster *c)
{
	const struct consent *s = &c->consent;
	return s->attempt.epoch != 0 || s->grant.due ? c->now_ms + LEASE_POLL_MS : UINT64_MAX;
}
