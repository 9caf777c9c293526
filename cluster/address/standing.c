/* cluster/address/standing.c - it reads the view, and changes nothing in it. */
#include "cluster/address/standing.h"

#include "cluster/address/choice.h"
#include "cluster/core/view.h"

/* The loss of another shard stops clients, but gives no reason to think that we were replaced. */
static bool
is_in_office(const struct cluster *c)
{
	const struct health *h = &c->health;
	if (!node_votes(&c->nodes[0]))
		return c->restart.state == RESTART_DECIDED;
	bool lacks_slots = h->reason == HEALTH_SLOT_UNOWNED || h->reason == HEALTH_OWNER_FAILED;
	return h->ok || (lacks_slots && h->was_ok && !h->is_fenced);
}

enum standing
standing_without_consent(const struct cluster *c, uint64_t now_us)
{
	uint64_t now_ms = now_us / 1000, lease_ms = c->health.lease_until_ms;
	if (!node_is_primary(&c->nodes[0]) || !persist_role_is_durable(c) || !is_in_office(c))
		return STANDING_NONE;
	if (node_votes(&c->nodes[0]) &&
	    (now_ms >= c->detector.acknowledges_until_ms || (lease_ms != 0 && now_ms >= lease_ms)))
		return STANDING_NONE;
	return c->manual.state == MANUAL_PAUSED_FOR ? STANDING_ECHOED : STANDING_LEASED;
}

bool
standing_awaits_predecessor(struct address_handover *h, const struct cluster *c,
			    const struct choice *choice, bool may_speak, uint64_t now_us)
{
	if (node_is_replica(&c->nodes[0])) {
		h->is_offered = !c->config.is_replica_set && c->manual.state != MANUAL_IDLE &&
				c->manual.cause != FAILOVER_FORCED;
		h->until_us = 0;
	}
	if (!h->is_offered || !may_speak)
		return false;
	h->until_us = h->until_us != 0 ? h->until_us : now_us + STANDING_WAIT_US;
	h->is_offered = now_us < h->until_us && choice_hears_of_clients(choice, c, now_us / 1000);
	return h->is_offered;
}

bool
standing_has_clients(struct address_handover *h, enum holder_state state, bool owes_replies,
		     uint64_t now_us)
{
	if (state != HOLDER_YIELDING) {
		h->answered_us = 0;
		return state == HOLDER_HOLDING;
	}
	if (h->answered_us == 0 && !owes_replies)
		h->answered_us = now_us;
	return h->answered_us == 0 || owes_replies || now_us < h->answered_us + STANDING_QUIET_US;
}
