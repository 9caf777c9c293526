/* app/data/repl/synchronous/commit.h - a primary with sync-replication: its roster, the committed
 * offset and its lease (cluster/RULES.md "Commit", "Roster change", "Read lease" and
 * "Short lease").
 *
 *     PSYNC --barrier--> a spare --has caught up, barrier--> a member, in the set while it keeps up
 *     ACK of a replica of the set --> reply_fences.committed --> replies leave; the lease grows
 *
 * The roster and the links change only inside a barrier, so the lcore that reads an ACK can commit
 * it without a lock. Data lcore 1 appends the records, and calls the functions unless they say
 * otherwise.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/stream/stream.h"
#include "cluster/sync/sync_facts.h"

#define COMMIT_RENEWALS_MAX 4u /* records that are awaited for the lease; as many fit into one */

struct repl;
struct repl_lcore;
struct replica_entry;
struct replica_terms;
struct resp_writer;

struct commit_link { /* a replica whose link was made in this epoch */
	struct node_id id;
	bool eligible;
	uint64_t began_at; /* the stream's end when it was accepted */
};

struct commit_renewal {
	uint64_t end;      /* of a record */
	uint64_t until_us; /* the lease, once that is committed */
	uint64_t serves_until_us;
};

struct commit {
	/* These change only inside a barrier. */
	bool leading;
	struct roster first; /* of this epoch */
	uint64_t first_end;  /* of the first record with the current roster */
	/* By the index in the set. NULL: it has had no link. */
	const struct replica_entry *counted_links[SYNC_SET_MAX];
	uint64_t linked;                              /* a bit for each entry that has links[] */
	struct commit_link links[STREAM_READERS_MAX]; /* by the index in repl.replicas */
	/* These are data lcore 1's. */
	uint64_t record_at_us; /* when the next heartbeat is due */
	uint64_t last_end;     /* of the last record */
	/* Replicas are measured against the last two marked records. With a short lease, only one
	 * record in L/4 is marked. */
	uint64_t marked_end, previous_end, mark_at_us;
	uint64_t kept_up_us[SYNC_SET_MAX]; /* by the index among the members */
	bool looks_at_roster;              /* even a complete roster may have to change */
	/* When a lease of L would end. Between the end of a shorter one and this time, commands
	 * still run, and their replies wait (RULES.md "Short lease"). A lease may be shorter than a
	 * round trip. */
	uint64_t serves_until_us;
	struct commit_renewal renewals[COMMIT_RENEWALS_MAX];
	uint32_t renewal_count;
	/* With a tiebreak: for how long the committed offset has stayed at stalled_at, although an
	 * ACK was due. */
	uint64_t stalled_us, stalled_at;
	bool replica_is_late; /* as in the report */
	uint64_t outbid_seen;
	_Atomic uint64_t outbid_by; /* the greatest promise above our epoch that a replica named */
};

/* Inside a barrier: appends the first record of the roster's epoch. */
void commit_begin_epoch(struct repl_lcore *first, const struct roster *roster);
/* Inside a barrier: this node no longer leads. */
void commit_stop(struct repl *repl);

/* Answers REPLCONF sync-promise. Any lcore may call it. */
void commit_greet(struct repl_lcore *l, uint64_t promise, struct resp_writer *w);
/* Inside a barrier of any lcore: notes the link of a replica that has named our epoch. */
void commit_accept(struct repl *repl, struct replica_entry *entry,
		   const struct replica_terms *terms);
/* Commits what has been acknowledged. Any lcore calls it after an ACK. */
void commit_on_ack(const struct repl_lcore *l);
/* Returns whether we lead, and the first record with the current roster is committed. */
bool commit_has_roster(const struct repl *repl);
/* Returns how many replicas of the set are online. */
uint32_t commit_linked(const struct repl *repl);

/* Inside a barrier, when a shutdown begins to hand over: appends a record without a lease. */
void commit_give_up_lease(struct repl_lcore *first);
/* Appends heartbeats, and renews the lease. */
void commit_turn(struct repl_lcore *first);
bool commit_has_work(const struct repl *repl);
uint64_t commit_next_at(const struct repl_lcore *first);
/* Returns whether commit_act() has a change of the roster to make, inside a barrier. */
bool commit_wants_barrier(const struct repl_lcore *first);
void commit_act(struct repl_lcore *first);
