/* tests/sim/cluster/check_quick.c - K14 to K17: the evidence for a quick election, what it leaves
 * behind, and the primary that it replaces (RULES.md "Evidence", "Standing early",
 * "FAIL after the win" and "Hold and disregard"). */
#include "proto/base/bytes.h"
#include "tests/sim/cluster/check.h"
#include "tests/sim/cluster/keeper.h"

struct life {            /* of one host's process; times are the world's, 0: never */
	struct noticed { /* the notice of each host's latest process that has crashed */
		struct notice notice;
		uint64_t at_us;
		uint32_t signer;
	} noticed[WORLD_HOSTS_MAX];
	uint64_t confirmed
		[WORLD_HOSTS_MAX]; /* the last question that each has confirmed, by sent_ms */
	uint64_t confirmed_us;
	uint32_t primary;        /* index in its view, as of its last step */
	bool primary_failed;     /* as of its last step, or by a trace of this one */
	struct node_id replaced; /* by its last quick win */
	/* A replica has replaced this host in a quick election. */
	uint32_t successor, successor_life;
	uint64_t succeeded_us;
	enum exemption exemption; /* if it acknowledges writes nevertheless */
	bool asked_by_silence;    /* in its last request for votes */
};

static void
on_boot(void *state, struct world *w, const struct host *h)
{
	(void)w;
	((struct life *)state)[h->index] = (struct life){.primary = NODE_NONE};
}

static uint32_t
primary_of(const struct world *w, const struct host *h)
{
	uint32_t node = h->cluster->nodes[0].primary;
	return node != NODE_NONE ? world_find(w, &h->cluster->nodes[node].id) : HOST_NONE;
}

static void
on_notice(void *state, struct world *w, const struct host *h, uint32_t from,
	  const struct notice *notice)
{
	struct life *life = (struct life *)state + h->index;
	if (from == HOST_NONE)
		return;
	uint32_t signer = keeper_signer(&w->hosts[from], notice);
	if (signer >= life->noticed[from].signer) /* notices can overtake each other */
		life->noticed[from] = (struct noticed){*notice, w->now_us, signer};
}

static void
on_receive(void *state, struct world *w, const struct host *h, const struct host *from,
	   const struct bus_msg *msg)
{
	struct life *life = (struct life *)state + h->index;
	if (msg->head.type != BUS_MODULE || msg->module.type != MODULE_CONFIRM)
		return;
	uint64_t question = load_be64(msg->module.payload.at + 8);
	uint32_t confirmations = 0;
	life->confirmed[from->index] = question;
	for (uint32_t i = 0; i < w->host_count; i++)
		confirmations += life->confirmed[i] >= question;
	if (confirmations > h->cluster->voter_count / 2)
		life->confirmed_us = w->now_us;
}

static bool
is_recent(const struct world *w, uint64_t at_us)
{
	return at_us != 0 && w->now_us - at_us <= QUICK_WINDOW_MS * US_PER_MS;
}

static void
on_bid(struct life *life, struct world *w, const struct host *h)
{
	const struct cluster *c = h->cluster;
	life->asked_by_silence = false;
	if (c->manual.state == MANUAL_CAN_START || c->nodes[0].primary == NODE_NONE ||
	    node_has(&c->nodes[c->nodes[0].primary], NODE_FAIL) || primary_of(w, h) == HOST_NONE)
		return;
	const struct noticed *last = &life->noticed[primary_of(w, h)];
	life->asked_by_silence = c->election.cause != FAILOVER_CRASH_NOTICE;
	bool noticed = !life->asked_by_silence && last->at_us != 0;
	if (!(noticed && is_recent(w, last->at_us)) &&
	    !((noticed || life->asked_by_silence) && is_recent(w, life->confirmed_us)))
		world_violate(w, VIOLATION_SAFETY,
			      "K14: n%u stands without a notice or a quorum of confirmations",
			      h->index + 1);
	struct copy told = {(uint32_t)last->notice.history, last->notice.offset};
	if (noticed && history_lacks(&w->histories, h->repl.copy, told) > 0)
		world_violate(w, VIOLATION_SAFETY,
			      "K15: n%u stands with offset %llu, but clients were told of %llu",
			      h->index + 1, (unsigned long long)h->repl.copy.end,
			      (unsigned long long)told.end);
}

/* Past its limit a primary holds reads and writes. That counts until it hears of its successor. */
static void
check_limit(struct life *life, struct world *w, const struct host *h)
{
	if (life->succeeded_us == 0)
		return;
	const struct cluster *c = h->cluster;
	const struct host *successor = &w->hosts[life->successor];
	uint32_t node = view_find(c, &successor->id);
	uint64_t won_ms = h->clock_ms + life->succeeded_us / US_PER_MS;
	if (!h->alive || node == NODE_NONE || c->nodes[node].primary != 0 ||
	    !node_votes(&c->nodes[0]))
		life->succeeded_us = 0;
	if (!successor->alive || successor->life != life->successor_life ||
	    !node_is_primary(&successor->cluster->nodes[0]))
		life->exemption = EXEMPT_SUCCESSOR_GONE;
	if (life->succeeded_us == 0 || !c->health.ok)
		return;
	if (c->detector.acknowledges_until_ms <= won_ms)
		return;
	life->succeeded_us = 0;
	if (!exempt(w, life->exemption))
		world_violate(w, VIOLATION_SAFETY,
			      "K17: n%u may answer reads or writes after n%u has replaced it",
			      h->index + 1, successor->index + 1);
}

/* The step is over, so the winner's view no longer names its primary. */
static void
on_win(struct life *lives, struct world *w, const struct host *h)
{
	struct life *life = &lives[h->index];
	const struct cluster *c = h->cluster;
	if (!c->claim.owes_fail || life->primary == NODE_NONE)
		return;
	w->counts.quick_wins++;
	life->replaced = c->nodes[life->primary].id;
	uint32_t old = world_find(w, &life->replaced);
	if (old == HOST_NONE)
		return;
	bool fenced = life->asked_by_silence && !life->primary_failed;
	lives[old].exemption = fenced ? EXEMPT_NONE : EXEMPT_UNFENCED_PRIMARY;
	lives[old].successor = h->index;
	lives[old].successor_life = h->life;
	lives[old].succeeded_us = w->now_us;
	check_limit(&lives[old], w, &w->hosts[old]);
}

static void
on_trace(void *state, struct world *w, const struct host *h, const struct effect *effect)
{
	struct life *life = (struct life *)state + h->index;
	if (effect->trace == TRACE_ELECTION_ASKING)
		on_bid(life, w, h);
	if (effect->trace == TRACE_WON)
		on_win(state, w, h);
	if (effect->trace == TRACE_FAIL || effect->trace == TRACE_FAIL_TOLD)
		life->primary_failed |= effect->node == life->primary;
	if (effect->trace != TRACE_FAIL_DECLARED)
		return;
	const struct node *n = &h->cluster->nodes[effect->node];
	if (!node_id_equal(&n->id, &life->replaced) || n->slot_count > 0 || !h->disk.facts.primary)
		world_violate(w, VIOLATION_SAFETY, "K16: n%u declares a FAIL before it has won",
			      h->index + 1);
}

static void
on_stepped(void *state, struct world *w, const struct host *h)
{
	struct life *life = (struct life *)state + h->index;
	uint32_t primary = h->cluster->nodes[0].primary;
	bool failed = primary != NODE_NONE && node_has(&h->cluster->nodes[primary], NODE_FAIL);
	if (failed && primary == life->primary && !life->primary_failed)
		world_violate(w, VIOLATION_SAFETY,
			      "K16: n%u marks its primary FAIL without a quorum or a message",
			      h->index + 1);
	life->primary = primary;
	life->primary_failed = failed;
	check_limit(life, w, h);
}

const struct checker check_quick = {.name = "quick",
				    .host_size = sizeof(struct life),
				    .boot = on_boot,
				    .receive = on_receive,
				    .notice = on_notice,
				    .trace = on_trace,
				    .stepped = on_stepped};
