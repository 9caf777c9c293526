/* app/data/repl/synchronous/promise.c - the checks of a replica's link. */
#include "app/data/repl/synchronous/promise.h"

#include "app/data/repl/repl_aof.h"
#include "app/data/repl/replica/sync_state.h"
#include "app/sys/threads/clock.h"
#include "proto/base/fields.h"

static bool
is_eligible(const struct repl_lcore *l)
{
	const struct config *config = server_config(l->server);
	return config->sync_eligible && config->cluster_replica_no_failover != NO_FAILOVER_YES;
}

/* A primary outside the mode ignores the option, or does not know it. It is followed only while the
 * shard is being switched over, that is, by a node that has never been part of a set. */
static enum sync_end
judge_outsider(const struct sync_repl *s, struct span answer)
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
	struct sync_repl *s = &l->node->sync_repl;
	struct link_promise link = {.in_mode = true, .eligible = is_eligible(l)};
	struct span rest = answer;
	struct node_id id;
	if (!span_equal(field_next(&rest, " "), SPAN("+EPOCH")))
		return judge_outsider(s, answer);
	if (!node_id_parse(field_next(&rest, " "), &id) ||
	    !field_number(field_next(&rest, " "), INT64_MAX, &link.epoch) ||
	    !field_number(field_next(&rest, " "), INT64_MAX, &link.whole_at) ||
	    !node_id_equal(&id, &s->orders.primary))
		return SYNC_END_OTHER_NODE;
	if (!span_equal(field_next(&rest, " "), SPAN("MARKS")))
		return SYNC_END_NOT_IN_MODE;
	if (link.epoch < s->orders.floor)
		return SYNC_END_OLD_EPOCH;
	/* A primary's stream only grows within a term, so this one has started from old files. */
	if (s->whole && link.epoch == s->record.epoch &&
	    node_id_equal(&id, &s->record.roster.primary) &&
	    link.whole_at < stream_end(&l->node->stream))
		return SYNC_END_PRIMARY_BEHIND;
	if (!roster_parse(rest, &s->offered) || s->offered.since.epoch != link.epoch)
		s->offered.exists = false;
	l->primary_link->promise = link;
	s->offered_epoch = link.epoch;
	s->report_is_due = true;
	return SYNC_END_NONE;
}

bool
promise_allows_psync(const struct repl_lcore *l)
{
	const struct link_promise *link = &l->primary_link->promise;
	const struct sync_orders *orders = &l->node->sync_repl.orders;
	return !link->in_mode ||
	       (link->epoch >= orders->floor && link->epoch <= orders->promised_epoch);
}

void
promise_accepted(struct repl_lcore *l)
{
	struct sync_repl *s = &l->node->sync_repl;
	s->unguarded = s->on && !l->primary_link->promise.in_mode;
	s->report_is_due = true;
}

uint64_t
promise_limit_ack(const struct repl_lcore *l, uint64_t offset)
{
	if (!l->primary_link->promise.in_mode)
		return offset;
	uint64_t kept = repl_aof_kept_offset(l->node);
	return mark_limit(&l->node->sync_repl.hold, offset < kept ? offset : kept);
}

/* A new handshake tells whether the primary is in the mode. */
void
promise_on_switch(struct repl_lcore *l)
{
	if (l->primary_link == NULL)
		return;
	l->primary_link->promise.in_mode = false;
	if (l->node->sync_repl.on && l->primary_link->state != SYNC_IDLE)
		sync_hang_up(l, SYNC_END_ELIGIBILITY);
}

void
promise_lose_data(struct repl *repl)
{
	struct sync_repl *s = &repl->sync_repl;
	s->whole = s->has_history = false;
	s->record = (struct record){0};
	s->report_is_due = true;
	if (s->on)
		mark_await_record(repl);
}

void
promise_load_data(struct repl_lcore *l)
{
	struct sync_repl *s = &l->node->sync_repl;
	s->record.epoch = l->primary_link->promise.epoch;
	s->has_history = l->primary_link->promise.in_mode;
}

void
promise_apply_record(struct repl_lcore *l, struct span text, uint64_t offset)
{
	struct sync_repl *s = &l->node->sync_repl;
	struct link_promise *link = &l->primary_link->promise;
	struct record record;
	if (!record_parse(text, &record))
		return;
	link->is_outdated = s->on && !link->in_mode;
	if (!link->in_mode)
		return;
	/* The election of our primary has replaced the roster of an earlier epoch. */
	if (record.epoch != link->epoch) {
		s->record.epoch = record.epoch;
		s->report_is_due = true;
		return;
	}
	bool is_new =
		!s->whole || s->hold.end == 0 || !roster_equal(&record.roster, &s->record.roster);
	s->record = record;
	s->record_us = l->now_us;
	s->has_history = true;
	s->whole |= offset >= link->whole_at;
	if (is_new)
		mark_on_record(l->node, offset, offset + record_size(text));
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
	struct sync_repl *s = &l->node->sync_repl;
	const struct link_promise *link =
		l->primary_link != NULL ? &l->primary_link->promise : NULL;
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
	const struct primary_link *s = l->primary_link;
	if (s != NULL && (s->promise.is_outdated ||
			  (s->promise.in_mode && s->promise.eligible != is_eligible(l))))
		sync_hang_up(l, SYNC_END_ELIGIBILITY);
}
