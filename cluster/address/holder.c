/* cluster/address/holder.c - each state has one deadline, due_us. */
#include "cluster/address/holder.h"

#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

constexpr unsigned PROBES = 4; /* in HOLDER_PROBE_US, since one can be lost */
constexpr uint64_t FIRST_PAUSE_US = 2000;
constexpr unsigned PAUSE_FACTOR = 3;

const char *
holder_state_name(enum holder_state state)
{
	static const char *const names[HOLDER_STATE_COUNT] = {
		[HOLDER_STANDBY] = "standby",   [HOLDER_PROBING] = "probing",
		[HOLDER_CONFLICT] = "conflict", [HOLDER_HOLDING] = "holding",
		[HOLDER_YIELDING] = "yielding", [HOLDER_REFUSING] = "refusing",
	};
	ASSERT(state < HOLDER_STATE_COUNT);
	return names[state];
}

static void
enter(struct holder *h, enum holder_state state, uint64_t due_us)
{
	*h = (struct holder){.state = state, .due_us = due_us, .pause_us = FIRST_PAUSE_US};
}

static bool
tests_address(const struct holder *h)
{
	return h->state == HOLDER_PROBING || h->state == HOLDER_CONFLICT;
}

/* After a lapse of the lease, a former rival may have announced unheard. */
static unsigned
hold(struct holder *h, const struct holder_facts *facts)
{
	if (!facts->is_primary) {
		enter(h, HOLDER_YIELDING, facts->now_us + HOLDER_YIELD_US);
		return 0;
	}
	if (!facts->may_speak) {
		h->mute_since_us = h->mute_since_us != 0 ? h->mute_since_us : facts->now_us;
		return 0;
	}
	if (h->mute_since_us == 0 && facts->now_us < h->due_us)
		return 0;
	h->mute_since_us = 0;
	h->announced_us = facts->now_us;
	h->due_us = facts->now_us + h->pause_us;
	h->pause_us = sooner(h->pause_us * PAUSE_FACTOR, HOLDER_ANNOUNCE_US);
	return HOLDER_ANNOUNCE;
}

static unsigned
take(struct holder *h, const struct holder_facts *facts)
{
	enter(h, HOLDER_HOLDING, facts->now_us);
	return hold(h, facts) | HOLDER_TICKLE_SYNS | HOLDER_TICKLE_CLIENTS;
}

static unsigned
probe(struct holder *h, const struct holder_facts *facts)
{
	if (!tests_address(h))
		enter(h, HOLDER_PROBING, facts->now_us);
	if (facts->now_us < h->due_us)
		return 0;
	if (h->probes == PROBES && !facts->is_taken)
		return take(h, facts) | HOLDER_NOTE_PROBED;
	h->probes = h->probes % PROBES + 1;
	h->due_us = facts->now_us + HOLDER_PROBE_US / PROBES;
	return HOLDER_PROBE;
}

unsigned
holder_run(struct holder *h, const struct holder_facts *facts)
{
	if (h->state == HOLDER_HOLDING)
		return hold(h, facts);
	if (facts->is_primary && facts->may_speak)
		return facts->is_probed ? take(h, facts) : probe(h, facts);
	if (tests_address(h) && facts->is_primary && facts->is_echoed) {
		h->due_us = greater(h->due_us, facts->now_us + FIRST_PAUSE_US);
		return 0;
	}
	/* A node without its lease may be cut off, and would hear no answer to its probes. */
	h->probes = 0;
	if (h->state == HOLDER_PROBING || (h->state == HOLDER_CONFLICT && !facts->is_primary))
		enter(h, HOLDER_STANDBY, 0);
	else if (h->state == HOLDER_CONFLICT)
		h->due_us = greater(h->due_us, facts->now_us + HOLDER_PROBE_US);
	if (h->state != HOLDER_YIELDING || facts->now_us < h->due_us)
		return 0;
	enter(h, HOLDER_REFUSING, 0);
	return HOLDER_END_CLIENTS | HOLDER_TICKLE_SYNS;
}

static void
defend(struct holder *h, uint64_t now_us, struct ether_address rival)
{
	h->due_us = sooner(h->due_us, h->announced_us + HOLDER_DEFEND_US);
	if (h->rival_last_us == 0 || elapsed(h->rival_last_us, now_us) > HOLDER_RIVAL_US)
		h->rival_first_us = now_us;
	h->rival_last_us = now_us;
	h->rival = rival;
}

static bool
answers(const struct holder *h, const struct holder_facts *facts)
{
	return h->state == HOLDER_HOLDING &&
	       (facts->may_speak || facts->is_echoed ||
		elapsed(h->mute_since_us, facts->now_us) >= HOLDER_STRANDED_US);
}

unsigned
holder_hear(struct holder *h, const struct holder_facts *facts, const struct service_heard *heard)
{
	if (tests_address(h)) {
		bool outbids = heard->message == SERVICE_PROBE &&
			       memcmp(heard->mac.bytes, facts->mac.bytes, MAC_SIZE) < 0;
		if (h->probes > 0 && (heard->message == SERVICE_CLAIM || outbids)) {
			enter(h, HOLDER_CONFLICT, facts->now_us + HOLDER_RETRY_US);
			h->rival = heard->mac;
		}
		return 0;
	}
	if (heard->message != SERVICE_CLAIM)
		return answers(h, facts) ? HOLDER_ANSWER : 0;
	if (h->state == HOLDER_HOLDING && facts->may_speak) {
		defend(h, facts->now_us, heard->mac);
		return 0;
	}
	bool has_clients = h->state == HOLDER_HOLDING || h->state == HOLDER_YIELDING;
	enter(h, HOLDER_STANDBY, 0);
	return HOLDER_TICKLE_SYNS | (has_clients ? HOLDER_END_CLIENTS : 0);
}

uint64_t
holder_next_at(const struct holder *h)
{
	bool waits =
		h->state == HOLDER_STANDBY || h->state == HOLDER_REFUSING || h->mute_since_us != 0;
	return waits ? UINT64_MAX : h->due_us;
}

bool
holder_has_rival(const struct holder *h, uint64_t now_us)
{
	return h->state == HOLDER_CONFLICT ||
	       (h->rival_last_us >= h->rival_first_us + HOLDER_ANNOUNCE_US &&
		elapsed(h->rival_last_us, now_us) <= HOLDER_RIVAL_US);
}
