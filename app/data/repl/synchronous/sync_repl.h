/* app/data/repl/synchronous/sync_repl.h - sync-replication on the data lcores (cluster/RULES.md
 * "Synchronous replication").
 *
 *     cluster/sync/consent.h --orders--> sync_repl_turn() --report--> cluster/sync/consent.h
 *                                     |-- synchronous/commit.h    the roster, commits and the lease
 *                                     |-- mark.h              rosters that are not saved yet
 *                                     '-- synchronous/promise.h   whom to follow, records, being
 * whole
 *
 * Data lcore 1 owns this state. Other lcores read it inside a barrier, and at any time the fields
 * that only a barrier changes. Without the directive the functions do nothing.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/repl/synchronous/commit.h"
#include "app/data/repl/synchronous/mark.h"
#include "app/data/repl/synchronous/record.h"
#include "app/data/repl/synchronous/sync_refusal.h"

struct repl;
struct repl_lcore;
struct text;

struct sync_repl {
	bool on;              /* it changes only inside a barrier */
	bool has_history;     /* the stream's end is an offset of this shard */
	bool whole;           /* no restart or full sync has cost us acknowledged writes */
	struct record record; /* the last one; of one in a file or snapshot, only the epoch */
	struct sync_orders orders;
	uint32_t orders_version;
	uint64_t terms; /* the count of the orders that has been acted on */
	struct mark_hold hold;
	struct sync_report report;
	bool report_is_due; /* something in it may have changed */
	enum sync_repl_refusal refusal, logged_refusal;
	uint64_t refusing_since_us;
	_Atomic uint32_t psyncs_refused[SYNC_REPL_REFUSAL_COUNT];
	struct commit commit;
	/* The rest is a replica's. */
	struct roster offered;   /* as in the report */
	bool unguarded;          /* its primary is not in the mode */
	uint64_t lease_asked_ms; /* the longest lease of the records since the last report */
	uint64_t record_us, lease_until_us, offered_epoch;
};

/* Switches the mode on if the configuration says so. Call it before the lcores run. */
void sync_repl_init(struct repl_lcore *first);
/* The background job (background.h). Its turn comes before the link to our primary is served. */
void sync_repl_turn(struct repl_lcore *l);
bool sync_repl_has_work(const struct repl_lcore *l);
uint64_t sync_repl_next_at(const struct repl_lcore *l);
bool sync_repl_wants_barrier(const struct repl_lcore *l);
void sync_repl_act(struct repl_lcore *l);
/* Returns whether a promotion has to wait, because the orders do not name its epoch yet. */
bool sync_repl_delays_role(struct repl_lcore *first, bool to_replica);
/* Call this when the role has been set, before anything is appended. It runs inside a barrier. */
void sync_repl_change_role(struct repl_lcore *first, bool other_shard);
/* Counts a refusal and returns its error if a PSYNC must be refused, or returns NULL. in_mode: the
 * replica has named our epoch. Any lcore may call it. */
const char *sync_repl_refuse_psync(struct repl *repl, bool in_mode);
/* Returns the note for nodes.conf, when the data lcores have stopped. */
struct sync_note sync_repl_note(const struct repl *repl);
/* Call this when a start has loaded a history, with the epoch in its file. The node is whole if the
 * note names that history. vouched: the node was whole, and the file has all that it has
 * acknowledged or shown. */
void sync_repl_restore(struct repl_lcore *first, int64_t epoch, bool vouched);
/* Returns our id in the cluster. */
struct node_id sync_repl_own_id(const struct repl *repl);
/* Appends the lines of INFO replication. */
void sync_repl_info(const struct repl_lcore *l, struct text *out);
