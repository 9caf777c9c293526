/* tests/sim/cluster/keeper.c - see keeper.h. */
#include "tests/sim/cluster/keeper.h"

#include "proto/base/bytes.h"
#include "tests/sim/cluster/check.h"
#include "tests/sim/cluster/say.h"

#define FAILS_ONE_IN  6
#define LATE_US_MAX   8000000u /* long enough for the next process to serve */
#define FORGED_RESETS 3

static bool
fails(struct world *w)
{
	return w->keepers_fail && prng_below(&w->fault_prng, FAILS_ONE_IN) == 0;
}

static struct notice_token
token_of(const struct host *h, uint32_t life)
{
	struct notice_token token;
	store_be64(token.bytes, h->index);
	store_be64(token.bytes + 8, life);
	return token;
}

struct notice_token
keeper_token(const struct host *h)
{
	return token_of(h, h->life);
}

uint32_t
keeper_signer(const struct host *h, const struct notice *notice)
{
	for (uint32_t life = h->life; life > 0; life--) {
		struct notice_token token = token_of(h, life);
		if (notice_is_signed_by(notice, &token))
			return life;
	}
	return 0;
}

static void
post(struct world *w, uint32_t from, const struct host *to, const struct notice *notice)
{
	struct frame *frame = frame_new(NOTICE_LEN);
	notice_encode(notice, frame->bytes);
	uint64_t delay_us = net_distance_us(w, from, to->index) +
			    prng_below(&w->fault_prng, fails(w) ? LATE_US_MAX : w->jitter_us + 1);
	world_push(w, (struct event){.due_us = w->now_us + delay_us,
				     .kind = EVENT_NOTICE,
				     .host = to->index,
				     .life = to->life,
				     .frame = frame,
				     .number = from});
}

void
keeper_on_crash(struct world *w, struct host *h)
{
	if (fails(w))
		return;
	if (host_running(h))
		repl_update(w, h);
	repl_finish(w, h, fails(w) ? NET_RTO_US : 0);
	struct notice notice =
		notice_sign(&h->config.token, h->repl.copy.history, h->repl.copy.end);
	for (uint32_t i = 0; i < w->host_count; i++)
		if (i != h->index && !net_blocked(w, h->index, i) && !fails(w))
			post(w, h->index, &w->hosts[i], &notice);
}

void
keeper_forge(struct world *w, struct host *h)
{
	if (!host_running(h) || h->repl.primary == HOST_NONE)
		return;
	say(w, h, "gets resets from a firewall");
	struct notice notice =
		notice_sign(&w->hosts[h->repl.primary].config.token, h->repl.copy.history, 0);
	notice.signature[prng_below(&w->fault_prng, NOTICE_SIGNATURE_LEN)] ^= 0x80;
	post(w, HOST_NONE, h, &notice);
	for (unsigned i = 0; i < FORGED_RESETS && host_running(h); i++)
		(void)net_break_one(w, h, false);
}

void
keeper_deliver(struct world *w, struct host *h, const struct event *event)
{
	struct notice notice = notice_decode(event->frame->bytes);
	check_notice(w, h, (uint32_t)event->number, &notice);
	host_event(w, h, &(struct cluster_event){.kind = CLUSTER_NOTICE, .notice = &notice});
}
