/* cluster/sync/recovery.c - statuses, and the choice of the member that asks. */
#include "cluster/sync/recovery.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/membership/role.h"
#include "cluster/sync/sync_switch.h"
#include "cluster/sync/witness.h"
#include "proto/base/elapsed.h"

#define GRANT_MS 1000 /* with one lease: the time that the node to which we consented gets */

struct hearing { /* our own status, and then the fresh ones of the others */
	const struct status *all[1 + RECOVERY_PEERS_MAX];
	uint32_t count;
	uint64_t flags; /* of the others */
};

static uint64_t
lease_ms(const struct cluster *c)
{
	return sync_lease_ms(c->config.node_timeout_ms);
}

static bool
is_fresh(const struct cluster *c, const struct status *status)
{
	return status->heard_ms != 0 && c->now_ms < status->heard_ms + RECOVERY_FRESH_MS;
}

const struct status *
recovery_status_of(const struct cluster *c, const struct node_id *id)
{
	for (uint32_t i = 0; i < RECOVERY_PEERS_MAX; i++) {
		const struct status *status = &c->recovery.peers[i];
		if (is_fresh(c, status) && node_id_equal(&status->witness.id, id))
			return status;
	}
	return NULL;
}

void
recovery_on_role(struct cluster *c)
{
	c->recovery = (struct recovery){.role_ms = c->now_ms};
}

static bool
is_of_our_shard(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return n->in_use && !node_has(n, NODE_HANDSHAKE) &&
	       (n->primary == 0 || node == c->nodes[0].primary ||
		node_id_equal(&n->shard_id, &c->data_shard));
}

static struct status *
place_for(struct cluster *c, const struct node_id *id)
{
	struct status *place = NULL;
	bool is_member = roster_names(&c->live.saved_roster, id);
	for (uint32_t i = 0; i < RECOVERY_PEERS_MAX; i++) {
		struct status *status = &c->recovery.peers[i];
		if (node_id_equal(&status->witness.id, id))
			return status;
		if (!is_fresh(c, status) ||
		    (place == NULL && is_member &&
		     !roster_names(&c->live.saved_roster, &status->witness.id)))
			place = status;
	}
	return place;
}

void
recovery_on_status(struct cluster *c, const struct received *m, struct effects *out)
{
	struct status status = {.heard_ms = c->now_ms, .flags = m->body.witness.number};
	if (!witness_read(c, m, &status.witness, out))
		return;
	struct status *place = place_for(c, &status.witness.id);
	if (place != NULL && is_of_our_shard(c, m->sender))
		*place = status;
}

/* ---- our own status ---- */

/* Returns for how long this replica has had no record. */
static uint64_t
silence_ms(const struct cluster *c)
{
	uint64_t record_ms = c->facts->sync.record_ms, role_ms = c->recovery.role_ms;
	return elapsed(record_ms > role_ms ? record_ms : role_ms, c->now_ms);
}

bool
recovery_is_starved(const struct cluster *c)
{
	uint64_t since_ms = c->recovery.starving_ms;
	return since_ms != 0 && c->now_ms >= since_ms + c->config.node_timeout_ms;
}

static bool
is_served(const struct cluster *c)
{
	if (node_is_replica(&c->nodes[0]))
		return c->facts->sync.unguarded ||
		       (c->facts->sync.record_ms != 0 && silence_ms(c) < lease_ms(c));
	return c->consent.leads && !recovery_is_starved(c);
}

/* Such a primary acknowledges writes without us, so being whole proves nothing. A later
 * record shows that it has entered the mode since. See RULES.md "Switching the mode". */
static bool
is_left_behind(const struct cluster *c)
{
	if (!sync_switch_primary_is_off(c))
		return false;
	const struct node *primary = &c->nodes[c->nodes[0].primary];
	return primary->offset_ms > c->facts->sync.record_ms && !primary->yields;
}

static bool
could_stand(const struct cluster *c)
{
	if (node_is_primary(&c->nodes[0]))
		return !c->consent.leads;
	uint32_t voters = 0;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		voters += n->in_use && node_votes(n) && n->in != 0 && n->acked_ms != 0;
	}
	return c->facts->has_data && !c->facts->damaged && !c->config.replica_no_failover &&
	       (term_elects(c) || voters >= election_votes_needed(c));
}

static struct status
own_status(const struct cluster *c)
{
	const struct sync_report *report = &c->facts->sync;
	uint64_t granted_ms = c->consent.granted_ms;
	bool served = is_served(c), leads = c->consent.leads, refuses = leads && report->refuses;
	bool electing = granted_ms != 0 && c->now_ms < granted_ms + lease_ms(c) + GRANT_MS;
	bool misses =
		!served || refuses || (leads && report->disk_error) || !c->config.sync_replication;
	bool counts = witness_counts(c);
	struct status status = {.heard_ms = c->now_ms, .witness = witness_of_self(c)};
	status.witness.tiebreak_won = tiebreak_in_reach(c);
	status.flags = (misses ? STATUS_NEEDS_ANSWER : 0) |
		       (served || electing ? STATUS_SERVED : 0) | (leads ? STATUS_LEADS : 0) |
		       (refuses ? STATUS_REFUSES : 0) | (counts ? STATUS_CAN_CONSENT : 0) |
		       (counts && !served && could_stand(c) ? STATUS_STANDS : 0) |
		       (c->config.sync_census ? STATUS_CENSUS : 0) |
		       (report->disk_error ? STATUS_BAD_DISK : 0) |
		       (c->config.sync_replication ? STATUS_KEEPS_MODE : 0);
	return status;
}

static void
send_status(struct cluster *c, uint64_t flags, struct effects *out)
{
	if (c->now_ms < c->recovery.send_at_ms)
		return;
	c->recovery.sent_flags = flags;
	c->recovery.send_at_ms = c->now_ms + RECOVERY_STATUS_MS / 2; /* the next tick */
	for (uint32_t i = 1; i < c->high; i++)
		if (is_of_our_shard(c, i) && c->nodes[i].sync_replication)
			witness_tell(c, i, MODULE_STATUS, flags, out);
}

/* ---- the choice (RULES.md "Status exchange") ---- */

/* Returns what an attempt of this node would come to. With any_census its setting is ignored. */
static enum roster_verdict
forecast(const struct hearing *h, const struct status *asker, bool any_census)
{
	const struct witness *group[1 + RECOVERY_PEERS_MAX] = {&asker->witness};
	uint32_t count = 1;
	struct roster first;
	if ((asker->flags & STATUS_STANDS) == 0)
		return ROSTER_DENIED;
	for (uint32_t i = 0; i < h->count; i++)
		if (h->all[i] != asker && (h->all[i]->flags & STATUS_CAN_CONSENT) != 0 &&
		    !sync_is_ahead(h->all[i]->witness.position, asker->witness.position))
			group[count++] = &h->all[i]->witness;
	enum roster_verdict verdict = roster_judge(group, count, &first);
	bool may_census = any_census || (asker->flags & STATUS_CENSUS) != 0;
	return verdict == ROSTER_CENSUS && !may_census ? ROSTER_DENIED : verdict;
}

/* Among equals the primary goes first, because it needs no failover. */
static bool
goes_first(const struct witness *a, const struct witness *b)
{
	if (sync_is_ahead(a->position, b->position) || sync_is_ahead(b->position, a->position))
		return sync_is_ahead(a->position, b->position);
	if (a->whole != b->whole)
		return a->whole;
	bool a_led = node_id_equal(&a->id, &a->saved_roster.primary);
	bool b_led = node_id_equal(&b->id, &b->saved_roster.primary);
	return a_led != b_led ? a_led : node_id_compare(&a->id, &b->id) < 0;
}

/* Returns the node that should ask, or NULL. */
static const struct status *
choose(const struct hearing *h, bool any_census)
{
	const struct status *best = NULL;
	enum roster_verdict best_verdict = ROSTER_DENIED;
	for (uint32_t i = 0; i < h->count; i++) {
		enum roster_verdict verdict = forecast(h, h->all[i], any_census);
		if (verdict > best_verdict || (best != NULL && verdict == best_verdict &&
					       goes_first(&h->all[i]->witness, &best->witness))) {
			best = h->all[i];
			best_verdict = verdict;
		}
	}
	return best;
}

/* The usual election replaces a primary that has failed by a replica of its set. See RULES.md
 * "Unreachable primary". */
static bool
may_replace_primary(const struct cluster *c, const struct hearing *h)
{
	const struct node *primary = &c->nodes[c->nodes[0].primary];
	const struct status *status = recovery_status_of(c, &primary->id);
	bool is_replaceable = node_votes(primary) || (node_is_primary(primary) && term_elects(c));
	if (node_has(primary, NODE_FAIL))
		return !consent_is_member(c) && (is_replaceable || primary->yields);
	if (status != NULL && (status->flags & STATUS_LEADS) == 0)
		return true;
	bool can_fail = c->voter_count > view_quorum(c);
	return is_replaceable && silence_ms(c) >= c->config.node_timeout_ms + lease_ms(c) &&
	       (h->count > 1 || tiebreak_in_reach(c) != 0 ||
		(!can_fail && node_has(primary, NODE_PFAIL)));
}

static bool
has_working_leader(const struct hearing *h)
{
	const uint64_t both = STATUS_LEADS | STATUS_SERVED;
	for (uint32_t i = 0; i < h->count; i++)
		if ((h->all[i]->flags & both) == both)
			return true;
	return false;
}

/* The others consent to an attempt that has begun, and then say that they are served. */
static void
decide(struct cluster *c, const struct hearing *h, const struct status *chosen)
{
	struct recovery *r = &c->recovery;
	const struct node *me = &c->nodes[0];
	bool asking = node_is_replica(me) ? c->election.state == ELECTION_ASKING
					  : c->consent.attempt.epoch != 0;
	bool stands =
		chosen == h->all[0] && ((h->all[0]->flags | h->flags) & STATUS_SERVED) == 0 &&
		(node_is_primary(me) || (me->primary != NODE_NONE && may_replace_primary(c, h)));
	bool is_informed = chosen != NULL || h->all[0]->witness.saved_roster.tiebreak.number != 0 ||
			   h->count > 1;
	r->gives_way = is_informed && forecast(h, h->all[0], false) == ROSTER_DENIED &&
		       (h->all[0]->flags & STATUS_STANDS) != 0;
	stands = stands || (r->stands && asking && !r->gives_way && !has_working_leader(h));
	if (is_left_behind(c)) {
		r->gives_way = true;
		stands = false;
	}
	if (stands && !r->stands) {
		r->silent_ms = silence_ms(c);
		c->failover_wanted = true;
		if (!asking)
			election_reset(c);
	}
	r->stands = stands;
}

/* The replicas of the set take turns, so that one that cannot does not hold up the other. See
 * RULES.md "Disk error". */
static void
relieve_primary(struct cluster *c, const struct status *own, struct effects *out)
{
	struct recovery *r = &c->recovery;
	uint32_t primary = c->nodes[0].primary;
	const struct status *status =
		primary != NODE_NONE ? recovery_status_of(c, &c->nodes[primary].id) : NULL;
	uint64_t turn_ms = c->config.manual_failover_timeout_ms + RECOVERY_FRESH_MS;
	if (status == NULL || (status->flags & STATUS_BAD_DISK) == 0 || !consent_is_member(c) ||
	    (own->flags & STATUS_BAD_DISK) != 0 || c->config.replica_no_failover) {
		r->relieve_ms = 0;
		return;
	}
	bool is_first = node_id_equal(&own->witness.saved_roster.set.ids[0], &own->witness.id);
	if (r->relieve_ms == 0)
		r->relieve_ms = c->now_ms + (is_first ? 0 : turn_ms);
	if (c->now_ms < r->relieve_ms || c->manual.state != MANUAL_IDLE)
		return;
	r->relieve_ms = c->now_ms + 2 * turn_ms;
	if (manual_start(c, MANUAL_DEFAULT, out) != MANUAL_STARTED)
		return;
	c->manual.cause = FAILOVER_DISK_ERROR;
	emit_trace(c, out, TRACE_BAD_DISK, primary, 0);
}

/* ---- what the shard waits for ---- */

static bool
all_members_count(const struct cluster *c, const struct roster *saved)
{
	for (uint32_t i = 0; i <= saved->members.count; i++) {
		const struct node_id *id =
			i < saved->members.count ? &saved->members.ids[i] : &saved->primary;
		if (!node_id_equal(id, &c->nodes[0].id) && recovery_status_of(c, id) == NULL)
			return false;
	}
	return true;
}

/* The nodes have all been restarted with the directive, and were never in the mode before. */
static bool
nobody_has_a_mark(const struct cluster *c, const struct hearing *h, uint32_t primary)
{
	for (uint32_t i = 0; i < h->count; i++)
		if (h->all[i]->witness.saved_roster.exists)
			return false;
	return primary == 0 ? h->count > 1 : recovery_status_of(c, &c->nodes[primary].id) != NULL;
}

/* A node that needs votes does not stand before it has reached the voters. */
static bool
all_would_stand(const struct hearing *h)
{
	uint64_t flags = 0;
	for (uint32_t i = 0; i < h->count; i++) {
		if ((h->all[i]->flags & (STATUS_CAN_CONSENT | STATUS_STANDS)) == STATUS_CAN_CONSENT)
			return false;
		flags |= h->all[i]->flags;
	}
	return (flags & STATUS_STANDS) != 0;
}

static enum sync_wait
wait_of(const struct cluster *c, const struct hearing *h, const struct status *chosen)
{
	const struct status *own = h->all[0];
	uint32_t primary = view_my_primary(c);
	uint64_t flags = own->flags | h->flags;
	bool is_new = own->witness.saved_roster.members.count == 0 &&
		      !(primary == 0 && c->consent.lost_data && h->count > 1);
	if (primary == NODE_NONE || (!node_votes(&c->nodes[primary]) && is_new))
		return SYNC_WAIT_NONE;
	if ((own->flags & STATUS_REFUSES) != 0 ||
	    ((h->flags & STATUS_REFUSES) != 0 && chosen == NULL))
		return SYNC_WAIT_REPLICA;
	if (is_served(c) || has_working_leader(h) ||
	    (primary != 0 && h->count == 1 && !own->witness.saved_roster.exists))
		return SYNC_WAIT_NONE;
	if (is_left_behind(c))
		return node_has(&c->nodes[primary], NODE_FAIL) ? SYNC_WAIT_OPERATOR
							       : SYNC_WAIT_NONE;
	if (chosen != NULL)
		return SYNC_WAIT_ELECTION;
	if (primary != 0 && (flags & STATUS_SERVED) != 0 && c->consent.granted_ms == 0)
		return SYNC_WAIT_NONE; /* only our own link is down */
	if (choose(h, true) != NULL)
		return SYNC_WAIT_CENSUS;
	if (nobody_has_a_mark(c, h, primary))
		return SYNC_WAIT_OPERATOR;
	if (!all_members_count(c, &own->witness.saved_roster))
		return SYNC_WAIT_MEMBER;
	bool is_final = all_would_stand(h) || (term_elects(c) && (flags & STATUS_SERVED) == 0);
	return is_final ? SYNC_WAIT_OPERATOR : SYNC_WAIT_ELECTION;
}

/* Every new term interrupts a shard for a moment, and commands wait that out. */
static void
show_wait(struct cluster *c, enum sync_wait wait, struct effects *out)
{
	struct recovery *r = &c->recovery;
	if (wait == SYNC_WAIT_NONE)
		r->troubled_ms = 0;
	else if (r->troubled_ms == 0)
		r->troubled_ms = c->now_ms;
	if (wait == r->wait || (wait != SYNC_WAIT_NONE && c->now_ms < r->troubled_ms + lease_ms(c)))
		return;
	r->wait = wait;
	emit_trace(c, out, TRACE_SHARD_WAITS, 0, wait);
}

bool
recovery_fails_state(const struct cluster *c)
{
	const struct recovery *r = &c->recovery;
	/* The members of a primary without slots may all have followed its last one. */
	bool is_empty = node_is_primary(&c->nodes[0]) && !node_votes(&c->nodes[0]);
	if (r->wait != SYNC_WAIT_REPLICA || (c->live.saved_roster.members.count > 0 && !is_empty))
		return r->wait != SYNC_WAIT_NONE;
	for (uint32_t i = 1; i < c->high; i++)
		if (is_of_our_shard(c, i))
			return true;
	return false;
}

void
recovery_run(struct cluster *c, struct effects *out)
{
	struct recovery *r = &c->recovery;
	if (!c->consent.on || !witness_is_ready(c))
		return;
	if (!c->facts->sync.starves)
		r->starving_ms = 0;
	else if (r->starving_ms == 0)
		r->starving_ms = c->now_ms;
	struct status own = own_status(c);
	struct hearing h = {.all = {&own}, .count = 1};
	for (uint32_t i = 0; i < RECOVERY_PEERS_MAX; i++) {
		if (!is_fresh(c, &r->peers[i]))
			continue;
		h.all[h.count++] = &r->peers[i];
		h.flags |= r->peers[i].flags;
	}
	if (((own.flags | h.flags | r->sent_flags) & STATUS_NEEDS_ANSWER) != 0)
		send_status(c, own.flags, out);
	const struct status *chosen = choose(&h, false);
	decide(c, &h, chosen);
	relieve_primary(c, &own, out);
	show_wait(c, wait_of(c, &h, chosen), out);
}

static bool
has_lost_data_too(const struct cluster *c, const struct node_id *member)
{
	const struct status *status = recovery_status_of(c, member);
	return c->recovery.wait == SYNC_WAIT_MEMBER && !c->facts->sync.whole && status != NULL &&
	       !status->witness.whole;
}

/* Members have followed our last slot, and the rest can never elect without them. See restart.h
 * "Primary without slots". */
void
recovery_follow_members(struct cluster *c, struct effects *out)
{
	const struct sync_set *members = &c->live.saved_roster.members;
	uint32_t heir = NODE_NONE;
	if (!c->consent.lost_data || !node_is_primary(&c->nodes[0]) || node_votes(&c->nodes[0]) ||
	    !c->config.allow_replica_migration)
		return;
	for (uint32_t i = 0; i < members->count; i++) {
		uint32_t node = view_find(c, &members->ids[i]);
		uint32_t its = node != NODE_NONE ? c->nodes[node].primary : NODE_NONE;
		if (its != NODE_NONE && node_votes(&c->nodes[its]) && !view_same_shard(c, 0, its))
			heir = its;
		else if (!has_lost_data_too(c, &members->ids[i]))
			return;
	}
	if (heir == NODE_NONE)
		return;
	emit_trace(c, out, TRACE_DEMOTED, heir, 0);
	role_follow(c, heir, out);
}
