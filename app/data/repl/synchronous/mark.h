/* app/data/repl/synchronous/mark.h - no other node learns that we have a new roster before it is
 * our mark in nodes.conf (cluster/RULES.md "Saved roster"). Until then a primary does not send its
 * record, and a replica does not acknowledge it.
 *
 *     record --> [in a file that vouches] --report--> the gate saves it --orders--> released
 *
 * Data lcore 1 calls these functions, except for mark_limit().
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

struct repl;
struct repl_lcore;

#define MARK_NOT_HELD UINT64_MAX

struct mark_hold {
	_Atomic uint64_t from; /* the stream is held from this offset on */
	uint64_t end;          /* of the record; 0: we do not know which roster our data has */
	bool is_due;           /* as last reported */
};

/* Returns how much of the stream up to offset may be sent or acknowledged. */
static inline uint64_t
mark_limit(const struct mark_hold *hold, uint64_t offset)
{
	uint64_t from = atomic_load(&hold->from);
	return offset < from ? offset : from;
}

/* Holds the whole stream until the next record. */
void mark_await_record(struct repl *repl);
/* Holds the stream from the last record on, which lies between these offsets, if it needs a save.
 * A primary calls it before the record can be sent. */
void mark_on_record(struct repl *repl, uint64_t begin, uint64_t end);
bool mark_has_work(const struct repl *repl);
/* Reports the roster, or releases the stream. */
void mark_turn(struct repl_lcore *first);
