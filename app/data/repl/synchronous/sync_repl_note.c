/* app/data/repl/synchronous/sync_repl_note.c - what a node notes in nodes.conf when it ends in
 * order (RULES.md "Whole node"). */
#include "app/data/repl/synchronous/sync_repl.h"

#include <string.h>

#include "app/data/repl/repl.h"

/* Returns whether we are about to lead with a roster that does not follow from our last one, as
 * after TAKEOVER or RESET. An election gives its first roster an epoch, even without members. */
static bool
starts_afresh(const struct sync_repl *s)
{
	const struct roster *first = &s->orders.first;
	return s->orders.leads && s->terms != s->orders.terms && first->since.epoch == 0;
}

/* A winner that has not begun its epoch notes the old roster, and wins by it again. */
struct sync_note
sync_repl_note(const struct repl *repl)
{
	const struct sync_repl *s = &repl->sync_repl;
	struct sync_note note = {
		.exists = s->whole && !starts_afresh(s),
		.offset = stream_end(&repl->stream),
		.epoch = s->record.epoch,
		.roster = s->record.roster,
	};
	memcpy(note.history.bytes, repl->id, NODE_ID_LEN);
	return note;
}
