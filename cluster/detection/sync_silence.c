/* cluster/detection/sync_silence.c - see sync_silence.h. */
#include "cluster/detection/sync_silence.h"

#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/sync/witness.h"

/* Returns the roster's other replica, or NODE_NONE. */
static uint32_t
other_member(const struct cluster *c, const struct roster *roster)
{
	struct sync_set others = sync_set_without(&roster->members, &c->nodes[0].id);
	uint32_t node = others.count == 1 ? view_find(c, &others.ids[0]) : NODE_NONE;
	return node != c->nodes[0].primary ? node : NODE_NONE;
}

/* A winner that needs both replicas could take no write without the old primary. */
uint32_t
sync_silence_confirmer(const struct cluster *c)
{
	const struct roster *roster = witness_roster(c);
	enum tiebreak_state state = c->tiebreaks.current.state;
	if (!term_elects(c) || c->config.sync_needs_both ||
	    !sync_set_has(&roster->set, &c->nodes[0].id))
		return NODE_NONE;
	if (roster->tiebreak.number == 0)
		return other_member(c, roster);
	return state == TIEBREAK_OPEN || state == TIEBREAK_WON
		       ? view_find(c, &roster->tiebreak.arbiter)
		       : NODE_NONE;
}

static bool
seems_to_run(const struct node *n)
{
	return n->out_up && n->crash.at_ms == 0 && !node_has(n, NODE_PFAIL | NODE_FAIL);
}

static bool
has_syncing_spare(const struct cluster *c)
{
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		if (n->in_use && n->primary == c->nodes[0].primary && seems_to_run(n) &&
		    (n->offset == 0 || n->loading))
			return true;
	return false;
}

/* A deposed primary usually needs a full sync, so it is of no use to its successor at first. A pair
 * without an arbiter has nothing better to wait for, unless a third node is joining it. A member
 * that is not whole shows NOFAILOVER. */
static bool
winner_would_wait(const struct cluster *c)
{
	const struct roster *roster = witness_roster(c);
	if (roster->members.count < SYNC_SET_MAX)
		return roster->tiebreak.number == 0 && has_syncing_spare(c);
	uint32_t other = other_member(c, roster);
	return other == NODE_NONE || !sync_set_has(&roster->set, &c->nodes[other].id) ||
	       node_has(&c->nodes[other], NODE_NOFAILOVER) || !seems_to_run(&c->nodes[other]);
}

bool
sync_silence_is_too_short(const struct cluster *c, uint64_t since_ms)
{
	return c->now_ms < since_ms + SYNC_SILENCE_WAIT_MS + failure_stalled_ms(c, since_ms) &&
	       term_elects(c) && winner_would_wait(c);
}
