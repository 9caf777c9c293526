/* cluster/sync/tiebreak.c - when a member claims its tiebreak, and how a primary chooses the
 * arbiter. Neither decision can lose a write: roster.c has the rules that safety depends on. */
#include "cluster/sync/tiebreak.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/sync/witness.h"
#include "proto/base/elapsed.h"

[[nodiscard]] static bool
request(struct cluster *c, const struct node_id *to, enum arbiter_verb verb, uint64_t number,
	struct effects *out)
{
	uint32_t node = view_find(c, to);
	struct module_msg asked = {MODULE_ARBITER_REQUEST,
				   .arbiter = {.verb = (uint8_t)verb, .number = number}};
	return node != NODE_NONE && emit_module(c, out, node, &asked);
}

static void
repeat(struct cluster *c, struct tiebreak_watch *w, enum arbiter_verb verb, uint64_t every_ms,
       struct effects *out)
{
	uint64_t number = verb == ARBITER_CREATE ? c->tiebreaks.request : w->tiebreak.number;
	if ((w->asked_ms == 0 || c->now_ms >= w->asked_ms + every_ms) &&
	    request(c, &w->tiebreak.arbiter, verb, number, out))
		w->asked_ms = c->now_ms;
}

static void
release(struct cluster *c, struct tiebreak *tiebreak, struct effects *out)
{
	if (tiebreak->number != 0)
		emit_may_be_lost(
			request(c, &tiebreak->arbiter, ARBITER_RELEASE, tiebreak->number, out));
	*tiebreak = (struct tiebreak){0};
}

static bool
is_open(const struct cluster *c, const struct tiebreak_watch *w)
{
	uint64_t silent_ms = c->now_ms - greater(w->since_ms, w->heard_ms);
	return w->tiebreak.number != 0 && w->state == TIEBREAK_OPEN &&
	       silent_ms < c->config.node_timeout_ms + TIEBREAK_CHECK_MS;
}

/* ---- claims (RULES.md "Tiebreak") ---- */

static const struct node_id *
partner_id(const struct cluster *c)
{
	const struct roster *roster = witness_roster(c);
	return node_id_equal(&roster->primary, &c->nodes[0].id) ? &roster->members.ids[0]
								: &roster->primary;
}

/* A node that could not go on with the tiebreak must leave it to the other member. */
static bool
could_use(const struct cluster *c)
{
	const struct roster *roster = witness_roster(c);
	const struct node_id *me = &c->nodes[0].id;
	return roster->tiebreak.number != 0 && witness_is_whole(c) &&
	       (roster->pending ? sync_set_has(&roster->set, me) : roster_names(roster, me));
}

static bool
partner_is_absent(const struct cluster *c)
{
	uint32_t node = view_find(c, partner_id(c));
	const struct status *status = recovery_status_of(c, partner_id(c));
	if (node == NODE_NONE || c->quick.cause != FAILOVER_NO_CAUSE)
		return true;
	if (status != NULL)
		return (status->flags & STATUS_CAN_CONSENT) == 0;
	return node_has(&c->nodes[node], NODE_PFAIL | NODE_FAIL) || !view_same_shard(c, 0, node);
}

/* A primary that hands over at its shutdown runs on for its clients, but never connects to us. The
 * time limit excludes our later terms, which leave the cause as it is. */
static bool
replica_shuts_down(const struct cluster *c)
{
	const struct sync_report *report = &c->facts->sync;
	return c->election.cause == FAILOVER_SHUTDOWN_HANDOVER &&
	       c->now_ms < c->election.began_ms + c->config.manual_failover_timeout_ms &&
	       report->roster.since.offset == 0 && !report->committed;
}

/* A node that stops in order sends no notice, but closes its links. */
static bool
replica_is_gone(const struct cluster *c)
{
	uint32_t node = view_find(c, partner_id(c));
	const struct node *n = node != NODE_NONE ? &c->nodes[node] : NULL;
	bool has_ended = n == NULL || n->crash.at_ms != 0 || (!n->out_up && n->in == 0);
	return c->facts->sync.replica_is_late || (c->facts->sync.starves && has_ended) ||
	       replica_shuts_down(c);
}

/* Consent is better, because it keeps both copies. It is expected of a primary that has given up
 * its lease or does not lead. A node that has had no record since its start may have an old folder,
 * so it never passes over a member that runs. */
static bool
is_needed(const struct cluster *c)
{
	const struct sync_report *report = &c->facts->sync;
	const struct consent_attempt *attempt = &c->consent.attempt;
	if (c->consent.leads)
		return c->config.sync_alone && report->leads && replica_is_gone(c);
	if (attempt->epoch == 0 || attempt->consent_count > 0)
		return false;
	const struct status *status = recovery_status_of(c, partner_id(c));
	bool expects_consent = report->lease_until_ms == 0 ||
			       (status != NULL && (status->flags & STATUS_LEADS) == 0);
	return partner_is_absent(c) ||
	       (report->record_ms != 0 &&
		(!expects_consent || c->now_ms >= attempt->began_ms + TIEBREAK_CONSENT_MS));
}

uint64_t
tiebreak_won(const struct cluster *c)
{
	const struct tiebreak_watch *w = &c->tiebreaks.current;
	return w->state == TIEBREAK_WON && c->tiebreaks.needed_ms != 0 ? w->tiebreak.number : 0;
}

uint64_t
tiebreak_in_reach(const struct cluster *c)
{
	const struct tiebreak_watch *w = &c->tiebreaks.current;
	return (w->state == TIEBREAK_WON || is_open(c, w)) && could_use(c) && partner_is_absent(c)
		       ? w->tiebreak.number
		       : 0;
}

/* We claim only after an answer has come. A node that can send but not receive would otherwise take
 * the tiebreak from the member that could use it. */
static void
watch_current(struct cluster *c, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	struct tiebreak_watch *w = &t->current;
	if (!could_use(c) || !is_needed(c)) {
		t->needed_ms = 0;
	} else if (t->needed_ms == 0) {
		t->needed_ms = c->now_ms;
		w->since_ms = greater(w->since_ms, w->heard_ms);
		w->asked_ms = w->heard_ms = 0;
	}
	bool claims = t->needed_ms != 0 && w->heard_ms != 0;
	if (w->tiebreak.number != 0 && w->state == TIEBREAK_OPEN)
		repeat(c, w, claims ? ARBITER_CLAIM : ARBITER_CHECK,
		       t->needed_ms != 0 ? TIEBREAK_AGAIN_MS : TIEBREAK_CHECK_MS, out);
}

static void
follow_roster(struct cluster *c, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	const struct tiebreak *named = &witness_roster(c)->tiebreak;
	if (named->number != t->current.tiebreak.number) {
		if (t->current.tiebreak.number != 0)
			t->retired = t->current.tiebreak;
		t->current = (struct tiebreak_watch){.tiebreak = *named, .since_ms = c->now_ms};
		t->needed_ms = t->survey_at_ms = 0;
		if (named->number != 0 && named->number == t->next.tiebreak.number)
			t->next = (struct tiebreak_watch){0};
	}
	if (c->facts->sync.committed && t->retired.number != named->number)
		release(c, &t->retired, out);
}

/* ---- the choice of the arbiter (RULES.md "Choice of the arbiter") ---- */

/* A new link may be that of another process, on another machine or of another release. */
static bool
is_located(const struct node *n)
{
	return n->candidate.heard_ms != 0 && n->candidate.heard_ms >= n->linked_ms;
}

static void
locate(struct cluster *c, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	for (uint32_t seen = 1, sent = 0; seen < c->high && sent < TIEBREAK_LOCATES; seen++) {
		t->cursor = t->cursor + 1 < c->high ? t->cursor + 1 : 1;
		struct node *n = &c->nodes[t->cursor];
		uint64_t every_ms = is_located(n) ? TIEBREAK_LOCATE_MS : TIEBREAK_CHECK_MS;
		if (n->in_use && (n->sync_replication || n->kind == PEER_QUICK) &&
		    c->now_ms >= n->candidate.asked_ms + every_ms &&
		    request(c, &n->id, ARBITER_LOCATE, 0, out)) {
			n->candidate.asked_ms = c->now_ms;
			sent++;
		}
	}
}

static bool
is_eligible(const struct cluster *c, uint32_t node)
{
	return node != NODE_NONE && !view_same_shard(c, 0, node) &&
	       !node_has(&c->nodes[node], NODE_PFAIL | NODE_FAIL | NODE_NOADDR);
}

static bool
is_usable(const struct cluster *c, const struct tiebreak_watch *w)
{
	return is_open(c, w) && is_eligible(c, view_find(c, &w->tiebreak.arbiter));
}

/* Returns our other member, or a node that may become it, or else ourselves. */
static uint32_t
likely_partner(const struct cluster *c)
{
	uint32_t found =
		witness_roster(c)->members.count > 0 ? view_find(c, partner_id(c)) : NODE_NONE;
	for (uint32_t i = 1; i < c->high && found == NODE_NONE; i++)
		if (c->nodes[i].in_use && view_same_shard(c, 0, i))
			found = i;
	return found != NODE_NONE ? found : 0;
}

/* The distance from the nearer member counts first. An unknown location is near to all. */
static unsigned
score(const struct cluster *c, uint32_t node, uint32_t partner)
{
	struct location at = c->nodes[node].candidate.location;
	unsigned ours = location_distance(at, c->config.location);
	unsigned theirs = location_distance(at, c->nodes[partner].candidate.location);
	return ours < theirs ? ours * DISTANCE_COUNT + theirs : theirs * DISTANCE_COUNT + ours;
}

/* Members in two zones are meant to survive the loss of either, which needs a third zone. */
static bool
is_apart(const struct cluster *c, uint32_t node, uint32_t partner)
{
	enum distance members =
		location_distance(c->config.location, c->nodes[partner].candidate.location);
	return score(c, node, partner) / DISTANCE_COUNT >= greater(members, DISTANCE_OTHER_MACHINE);
}

/* Returns one of the best candidates with at least this score, or NODE_NONE. The hash differs from
 * node to node, which spreads the shards over the arbiters. */
static uint32_t
choose(const struct cluster *c, uint32_t partner, unsigned least)
{
	uint32_t best = NODE_NONE;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!n->in_use || !n->out_up || !is_located(n) || score(c, i, partner) < least ||
		    c->now_ms < n->candidate.passed_until_ms || !is_eligible(c, i))
			continue;
		if (best == NODE_NONE || score(c, i, partner) > least ||
		    view_hash(c, &n->id) > view_hash(c, &c->nodes[best].id))
			best = i;
		least = score(c, i, partner);
	}
	return best;
}

/* A replica that knows no terms could not read a record that names a tiebreak either. */
static bool
wants_arbiter(const struct cluster *c)
{
	return c->config.sync_alone && c->consent.leads && term_elects(c) &&
	       witness_roster(c)->members.count < SYNC_SET_MAX;
}

static void
drop_next(struct cluster *c, struct effects *out)
{
	release(c, &c->tiebreaks.next.tiebreak, out);
	c->tiebreaks.next = (struct tiebreak_watch){0};
}

static bool
is_creating(const struct cluster *c)
{
	const struct tiebreak_watch *w = &c->tiebreaks.next;
	return w->since_ms != 0 && w->heard_ms == 0 && c->now_ms < w->since_ms + TIEBREAK_CREATE_MS;
}

/* Returns the tiebreak that the roster should name, or NULL. */
static const struct tiebreak *
best_at_hand(const struct cluster *c)
{
	const struct tiebreaks *t = &c->tiebreaks;
	if (is_usable(c, &t->next))
		return &t->next.tiebreak;
	return is_usable(c, &t->current) ? &t->current.tiebreak : NULL;
}

static void
seek_better(struct cluster *c, uint32_t partner, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	if (t->next.since_ms != 0 && !is_usable(c, &t->next)) {
		uint32_t failed = view_find(c, &t->next.tiebreak.arbiter);
		if (failed != NODE_NONE)
			c->nodes[failed].candidate.passed_until_ms =
				c->now_ms + c->config.node_timeout_ms;
		drop_next(c, out);
	}
	const struct tiebreak *held = best_at_hand(c);
	uint32_t holder = held != NULL ? view_find(c, &held->arbiter) : NODE_NONE;
	if (holder != NODE_NONE && !is_located(&c->nodes[holder]))
		return;
	uint32_t better = choose(c, partner, held != NULL ? score(c, holder, partner) + 1 : 0);
	if (better == NODE_NONE)
		return;
	drop_next(c, out);
	t->next.tiebreak.arbiter = c->nodes[better].id;
	t->next.since_ms = c->now_ms;
	t->request = prng_next(&c->prng) | 1;
}

/* A replica that joins without a tiebreak would stop the shard if it failed again, so it waits a
 * little for one. */
static void
provide(struct cluster *c, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	uint32_t partner = likely_partner(c);
	if (!is_creating(c) && partner != 0)
		seek_better(c, partner, out);
	if (t->next.since_ms != 0)
		repeat(c, &t->next, is_creating(c) ? ARBITER_CREATE : ARBITER_CHECK,
		       TIEBREAK_CHECK_MS, out);
	const struct tiebreak *held = best_at_hand(c);
	if (held != NULL || partner == 0)
		t->lacking_ms = 0;
	else if (t->lacking_ms == 0)
		t->lacking_ms = c->now_ms;
	t->orders.wanted = held != NULL ? *held : (struct tiebreak){0};
	t->orders.is_coming =
		held == NULL && is_creating(c) && c->now_ms < t->lacking_ms + TIEBREAK_CREATE_MS;
	t->orders.is_apart = held != NULL && is_apart(c, view_find(c, &held->arbiter), partner);
}

/* A replica collects locations too, because it needs them as soon as it takes over. */
static void
survey(struct cluster *c, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	t->survey_at_ms = c->now_ms + CLUSTER_TICK_MS;
	if (c->config.sync_alone)
		locate(c, out);
	if (wants_arbiter(c)) {
		provide(c, out);
		return;
	}
	drop_next(c, out);
	t->lacking_ms = 0;
	t->orders = (struct tiebreak_orders){0};
	if (!c->consent.leads)
		t->orders.wanted = t->current.tiebreak; /* if we win by consent, it stays */
}

/* ---- steps ---- */

static void
take_state(struct cluster *c, uint32_t sender, struct tiebreak_watch *w, enum tiebreak_state state,
	   struct effects *out)
{
	if (w->heard_ms == 0)
		w->asked_ms = 0; /* a claim may have waited for this answer */
	w->heard_ms = c->now_ms;
	if (w->state != TIEBREAK_OPEN || state == TIEBREAK_OPEN)
		return;
	w->state = state;
	c->tiebreaks.survey_at_ms = 0;
	c->failover_wanted = true;
	if (state == TIEBREAK_WON)
		emit_trace(c, out, TRACE_TIEBREAK_WON, sender, w->tiebreak.number);
}

void
tiebreak_on_answer(struct cluster *c, const struct received *m, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	struct node *n = &c->nodes[m->sender];
	const struct module_arbiter *answer = &m->body.arbiter;
	if (answer->state >= TIEBREAK_STATE_COUNT || answer->tiebreak > INT64_MAX) {
		emit_trace(c, out, TRACE_ARBITER_REFUSED, m->sender, ARBITER_MALFORMED);
		return;
	}
	uint64_t number = answer->number;
	n->candidate.location = (struct location){answer->zone, answer->machine};
	n->candidate.heard_ms = c->now_ms;
	struct tiebreak_watch *w = number == t->current.tiebreak.number ? &t->current : &t->next;
	if (number == 0 || !node_id_equal(&w->tiebreak.arbiter, &n->id))
		return;
	if (answer->verb == ARBITER_CREATE && number == t->request && w->tiebreak.number == 0) {
		number = w->tiebreak.number = answer->tiebreak;
		t->survey_at_ms = 0;
	}
	if (number == w->tiebreak.number)
		take_state(c, m->sender, w, answer->state, out);
}

void
tiebreak_run(struct cluster *c, struct effects *out)
{
	struct tiebreaks *t = &c->tiebreaks;
	if (!c->consent.on || !witness_is_ready(c))
		return;
	follow_roster(c, out);
	watch_current(c, out);
	if (c->now_ms >= t->survey_at_ms)
		survey(c, out);
	t->orders.won = c->consent.leads ? tiebreak_won(c) : 0;
}
