/* app/repl/replica/promise.c - the checks of a replica's link. */
#include "app/repl/replica/promise.h"

#include "app/env/clock.h"
#include "app/repl/replica/sync_state.h"

static bool
is_eligible(const struct repl_lcore *l)
{
	const struct config *config = server_config(l->server);
	return config->sync_eligible && !config->cluster_replica_no_failover;
}

/* A primary outside the mode ignores the option, or does not know it. It is followed only while the
 * shard is being switched over, that is, by a node that has never been part of a set. */
static enum sync_end
judge_outsider(const struct lossless *s, struct span answer)
{
	if (span_begins(answer, SPAN("-NOAUTH")))
		return SYNC_END_AUTH_NEEDED;
	if (node_id_is_nobody(&s->orders.primary) ||
	    (!span_begins(answer, SPAN("+")) && !span_begins(answer, SPAN("-ERR"))))
		return SYNC_END_PSYNC_REFUSED;
	return s->orders.floor > 0 || s->whole ? SYNC_END_NOT_IN_MODE : SYNC_END_NONE;
}

enum sync_end
promise_on_answer(struct repl_lcore *l, struct span answer)
{
	struct lossless *s = &l->node->lossless;
	struct link_promise link = {.in_mode = true, .eligible = is_eligible(l)};
	struct span rest = answer;
	struct node_id id;
	if (!span_equal(record_next_word(&rest), SPAN("+EPOCH")))
		return judge_outsider(s, answer);
	if (!record_next_id(&rest, &id) || !record_next_number(&rest, &link.epoch) ||
	    !record_next_number(&rest, &link.whole_at) || !node_id_equal(&id, &s->orders.primary))
		return SYNC_END_OTHER_NODE;
	if (link.epoch < s->orders.floor)
		return SYNC_END_OLD_EPOCH;
	l->sync->promise = link;
	s->offered_epoch = link.epoch;
	s->report_is_due = true;
	return SYNC_END_NONE;
}

bool
promise_allows_psync(const struct repl_lcore *l)
{
	const struct link_promise *link = &l->sync->promise;
	const struct sync_orders *orders = &l->node->lossless.orders;
	return !link->in_mode || (link->epoch >= orders->floor && link->epoch <= orders->promise);
}

void
promise_accepted(struct repl_lcore *l)
{
	struct lossless *s = &l->node->lossless;
	s->deposed = false;
	s->unguarded = s->on && !l->sync->promise.in_mode;
	s->report_is_due = true;
}

void
promise_lose_data(struct repl *repl)
{
	struct lossless *s = &repl->lossless;
	s->whole = s->deposed = false;
	s->record = (struct record){0};
	s->report_is_due = true;
}

void
promise_load_data(struct repl_lcore *l)
{
	l->node->lossless.record.epoch = l->sync->promise.epoch;
}

void
promise_apply_record(struct repl_lcore *l, struct span text, uint64_t offset)
{
	struct lossless *s = &l->node->lossless;
	const struct link_promise *link = &l->sync->promise;
	if (!link->in_mode || !record_parse(text, &s->record))
		return;
	s->whole |= offset >= link->whole_at;
	s->report_is_due = true;
	/* A shorter lease does not replace a longer one, because its ACK may be lost. */
	if (s->record.lease_ms == 0)
		s->lease_until_us = s->lease_asked_ms = 0;
	else if (s->record.lease_ms > s->lease_asked_ms)
		s->lease_asked_ms = s->record.lease_ms;
}

/* The lease counts from a time after the record has arrived, and the turn's time may be older. */
void
promise_obey(struct repl_lcore *l)
{
	struct lossless *s = &l->node->lossless;
	const struct link_promise *link = l->sync != NULL ? &l->sync->promise : NULL;
	uint64_t until_us = clock_now_us(l->node->clock) + s->lease_asked_ms * 1000;
	if (s->lease_asked_ms > 0 && until_us > s->lease_until_us)
		s->lease_until_us = until_us;
	s->lease_asked_ms = 0;
	if (link != NULL && link->in_mode && link->epoch < s->orders.floor)
		sync_hang_up(l, SYNC_END_OLD_EPOCH);
}

void
promise_turn(struct repl_lcore *l)
{
	const struct sync *s = l->sync;
	if (s != NULL && s->promise.in_mode && s->promise.eligible != is_eligible(l))
		sync_hang_up(l, SYNC_END_ELIGIBILITY);
}
