/* app/data/repl/synchronous/promise.h - a replica with sync-replication: which primary it may
 * follow, the records that it applies, and when it is whole (cluster/RULES.md "Promised epoch",
 * "Whole node" and "Read lease").
 *
 *     REPLCONF sync-promise <promise>  -->
 *                                      <--  +EPOCH <node id> <epoch> <offset> MARKS [<roster>]
 *     the epoch becomes our promise, on disk
 *     PSYNC <id> <offset> MARKS|SPARE <epoch>  -->
 *
 * The roster is the first of the epoch.
 *
 * Only data lcore 1 calls these functions.
 */
#pragma once
#include <stdint.h>

#include "app/data/repl/replica/sync_end.h"
#include "proto/base/span.h"

struct repl;
struct repl_lcore;

struct link_promise {      /* of one connection to our primary */
	bool in_mode;      /* the primary has named its epoch */
	bool is_outdated;  /* it has not, but sends records: it has entered the mode since */
	bool eligible;     /* we offer to join its set */
	uint64_t epoch;    /* the primary's */
	uint64_t whole_at; /* a record behind this offset makes us whole */
};

/* Judges the answer to REPLCONF sync-promise. Returns why the link ends, or SYNC_END_NONE. */
enum sync_end promise_on_answer(struct repl_lcore *l, struct span answer);
/* Returns whether PSYNC may be sent: our promise covers the primary's epoch, and is on disk. */
bool promise_allows_psync(const struct repl_lcore *l);
/* The primary has accepted us, with a partial or a full sync. */
void promise_accepted(struct repl_lcore *l);
/* Returns how much of the stream up to offset we may acknowledge (RULES.md "Prompt ACK"). */
uint64_t promise_limit_ack(const struct repl_lcore *l, uint64_t offset);
/* The mode has been turned on or off. */
void promise_on_switch(struct repl_lcore *l);
/* Our keys are deleted, or are those of another shard. */
void promise_lose_data(struct repl *repl);
/* A full sync has loaded the primary's snapshot. We are not whole before the next record. */
void promise_load_data(struct repl_lcore *l);
/* Applies the argument of a PING that begins at this offset of the stream, if it is a record. */
void promise_apply_record(struct repl_lcore *l, struct span text, uint64_t offset);
/* Before a report: notes the lease that we have given, and ends a link that the orders forbid. */
void promise_obey(struct repl_lcore *l);
/* Ends the link if our eligibility has changed, so that the primary learns of that. */
void promise_turn(struct repl_lcore *l);
