/* app/data/repl/synchronous/mark.c - holds the stream at a roster that is not saved yet. */
#include "app/data/repl/synchronous/mark.h"

#include "app/data/repl/repl.h"
#include "app/data/repl/repl_aof.h"

static bool
needs_save(const struct sync_repl *s)
{
	if (s->commit.leading)
		return !roster_equal(&s->record.roster, &s->orders.saved_roster);
	return roster_replaces(&s->record.roster, &s->orders.saved_roster, s->whole);
}

static bool
is_held(const struct mark_hold *hold)
{
	return atomic_load_explicit(&hold->from, memory_order_relaxed) != MARK_NOT_HELD;
}

static bool
is_due(const struct repl *repl)
{
	const struct mark_hold *hold = &repl->sync_repl.hold;
	return is_held(hold) && hold->end != 0 && repl_aof_kept_offset(repl) >= hold->end;
}

void
mark_await_record(struct repl *repl)
{
	atomic_store(&repl->sync_repl.hold.from, 0);
	repl->sync_repl.hold.end = 0;
}

void
mark_on_record(struct repl *repl, uint64_t begin, uint64_t end)
{
	struct mark_hold *hold = &repl->sync_repl.hold;
	if (hold->end == 0)
		atomic_store(&hold->from, needs_save(&repl->sync_repl) ? 0 : MARK_NOT_HELD);
	else if (!is_held(hold) && needs_save(&repl->sync_repl))
		atomic_store(&hold->from, begin);
	hold->end = end;
	hold->is_due = false;
}

bool
mark_has_work(const struct repl *repl)
{
	const struct sync_repl *s = &repl->sync_repl;
	bool due = is_due(repl);
	return due != s->hold.is_due || (due && !needs_save(s));
}

void
mark_turn(struct repl_lcore *first)
{
	struct sync_repl *s = &first->node->sync_repl;
	if (!mark_has_work(first->node))
		return;
	s->hold.is_due = is_due(first->node);
	s->report_is_due = true;
	if (!s->hold.is_due || needs_save(s))
		return;
	s->hold.is_due = false;
	atomic_store(&s->hold.from, MARK_NOT_HELD);
	repl_wake_senders(first);
}
