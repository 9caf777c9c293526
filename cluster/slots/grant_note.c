/* cluster/slots/grant_note.c - keeps the note while jobs run, and resolves it after a restart. */
#include "cluster/slots/grant_note.h"

#include "cluster/core/epoch.h"
#include "cluster/core/view.h"

#define ROUNDS_BEFORE_SKIP 2    /* an UPDATE comes on another link than the first PONG */
#define STALL_MS           1000 /* answers that have waited so long for us prove nothing */

static bool
names(const struct cluster *c, uint32_t node)
{
	return c->grant_note.exists && node_id_equal(&c->grant_note.target, &c->nodes[node].id);
}

static void
erase(struct cluster *c)
{
	c->grant_note = (struct grant_note){0};
	c->health_wanted = true;
	persist_want(c);
	persist_number(c);
}

/* A job whose target has been forgotten must go on to its end. */
bool
grant_note_is_saved(const struct cluster *c, uint32_t node)
{
	return !view_has(c, node) || (names(c, node) && !c->grant_note.is_in_doubt &&
				      c->durable_number >= c->grant_note.save_number);
}

static void
follow_jobs(struct cluster *c)
{
	struct grant_note *g = &c->grant_note;
	uint32_t node = c->facts->grantee;
	if (node == 0 || !view_has(c, node)) {
		if (g->exists && c->now_ms - g->needed_ms > GRANT_NOTE_KEEP_MS)
			erase(c);
		return;
	}
	if (!names(c, node)) {
		*g = (struct grant_note){c->nodes[node].id, true, .save_number = persist_number(c)};
		persist_want(c);
	}
	g->needed_ms = c->now_ms;
}

/* ---- after a restart ---- */

static bool
outbids(const struct grant_note *g, uint64_t config_epoch)
{
	return g->skipped_to != 0 && config_epoch > g->skipped_to;
}

/* A target is also silent while its claim waits for a slow disk. */
static bool
awaits_claim(const struct cluster *c)
{
	return c->now_ms - c->health.started_ms <= GRANT_NOTE_CLAIM_MS;
}

void
grant_note_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	struct grant_note *g = &c->grant_note;
	if (!g->is_in_doubt || !names(c, sender) || outbids(g, c->nodes[0].config_epoch))
		return;
	uint32_t successor = c->nodes[sender].primary;
	if (successor != NODE_NONE && successor != 0) {
		g->target = c->nodes[successor].id;
		c->nodes[successor].ping_pending = true;
	} else if ((head->message_flags & BUS_CLAIMING) != 0 && awaits_claim(c)) {
		c->nodes[sender].ping_pending = true;
	} else {
		erase(c);
	}
}

void
grant_note_on_loss(struct cluster *c, uint32_t node)
{
	if (c->grant_note.is_in_doubt && names(c, node))
		erase(c);
}

/* Returns whether our headers show the skip. */
static bool
skip_epochs(struct cluster *c)
{
	struct grant_note *g = &c->grant_note;
	if (g->skipped_to == 0) {
		g->skipped_to = c->live.current_epoch + acquire_back_epochs(c);
		epoch_raise_current(c, g->skipped_to);
	}
	return c->durable.current_epoch >= g->skipped_to;
}

bool
grant_note_admit_heir(struct cluster *c)
{
	return !c->grant_note.is_in_doubt || (!awaits_claim(c) && skip_epochs(c));
}

/* Returns whether a majority has answered. Each voter needs a link on which to send UPDATE. */
static bool
ask_voters(struct cluster *c)
{
	uint32_t answered = 1;
	for (struct node *n = c->nodes + 1; n < c->nodes + c->high; n++) {
		if (!n->in_use || !node_votes(n))
			continue;
		if (n->acked_ms > c->grant_note.asked_ms && n->in != 0)
			answered++;
		else
			n->ping_pending |= n->ping_sent_ms == 0;
	}
	return answered >= view_quorum(c);
}

/* The last round spreads the skip before we use it, so that a successor could still outbid us. */
static void
outbid_silent_target(struct cluster *c, struct effects *out)
{
	struct grant_note *g = &c->grant_note;
	if (c->health.reason != HEALTH_MIGRATION || awaits_claim(c) || succession_is_possible(c) ||
	    c->manual.state != MANUAL_IDLE || c->last_stall_ms > g->asked_ms + STALL_MS) {
		g->rounds = 0;
		g->asked_ms = c->now_ms;
	} else if (g->rounds == ROUNDS_BEFORE_SKIP &&
		   (succession_lacks_replica(c, true) || term_has_unheard_replica(c))) {
		erase(c);
	} else if (g->rounds == ROUNDS_BEFORE_SKIP && !skip_epochs(c)) {
		g->asked_ms = c->now_ms;
	} else if (ask_voters(c)) {
		g->asked_ms = c->now_ms;
		if (++g->rounds > ROUNDS_BEFORE_SKIP)
			epoch_take(c, 0, out);
	}
}

void
grant_note_run(struct cluster *c, struct effects *out)
{
	const struct grant_note *g = &c->grant_note;
	if (!g->is_in_doubt)
		follow_jobs(c);
	else if (c->consent.on || !node_votes(&c->nodes[0]) ||
		 view_find(c, &g->target) == NODE_NONE || outbids(g, c->durable.config_epoch))
		erase(c);
	else if (!outbids(g, c->nodes[0].config_epoch))
		outbid_silent_target(c, out);
}
