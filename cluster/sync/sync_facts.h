/* cluster/sync/sync_facts.h - what the gate of sync-replication (consent.h) and the node's
 * replication tell each other. Both are states, not events: each side acts on the latest one that
 * it has.
 *
 *     gate --struct sync_orders--> replication --struct sync_report--> gate
 */
#pragma once
#include <stdint.h>

#include "cluster/sync/roster.h"
#include "proto/bus/msg.h"

#define SYNC_SIBLING_PING_MS 500 /* so that sync_ready can tell that the other replica answers */
#define SYNC_LEASE_MS_MAX    2000
#define SYNC_FOLLOWERS_MAX   8 /* further replicas join when one of these has gone */
#define FOREIGN_PSYNCS_MAX   8 /* so many outsiders can be known to lack our data */

/* Why a shard refuses writes (recovery.h). */
enum sync_wait {
	SYNC_WAIT_NONE,
	SYNC_WAIT_REPLICA,  /* it has a primary, whose sync_refusal says more */
	SYNC_WAIT_ELECTION, /* a member can take over */
	SYNC_WAIT_MEMBER,   /* none can before a silent member answers */
	SYNC_WAIT_CENSUS,   /* one could with sync-census yes */
	SYNC_WAIT_OPERATOR, /* all members run, and none can */
	SYNC_WAIT_COUNT,
};

const char *sync_wait_name(enum sync_wait wait);

struct sync_orders {
	/* This grows when the gate needs a position or a roster that no longer changes. */
	uint64_t number;
	uint64_t floor;          /* take nothing from a primary whose epoch is below this */
	uint64_t promised_epoch; /* it is on disk; take nothing from a primary of a greater epoch */
	uint64_t epoch;          /* with is_primary: our term, which is on disk */
	uint64_t terms;          /* when this grows, lead with the first roster */
	struct roster first;
	struct roster saved_roster; /* it is on disk */
	struct node_id primary;     /* the node that we follow; all zero: none */
	/* A primary's replicas in the cluster's view. Only they may be members. */
	struct node_id followers[SYNC_FOLLOWERS_MAX];
	uint64_t zone, follower_zones[SYNC_FOLLOWERS_MAX]; /* digests; 0: none */
	uint32_t follower_count;
	struct tiebreak_orders tiebreaks;
	enum sync_wait wait;
	bool on; /* the mode is in force (sync_switch.h) */
	bool is_primary;
	bool leads;          /* a primary that does not has restarted, or has consented */
	bool asks;           /* we ask for consent, so the roster must not change */
	bool gives_up_lease; /* for a manual failover */
	bool has_outsider;   /* one with our data (outsider.h "No writes past an outsider") */
};

struct sync_report {
	uint64_t obeyed; /* the number of the orders that are carried out */
	/* The offset is that of the last record, or of the moment at which orders were obeyed. */
	struct sync_position position;
	struct roster roster;    /* of the last record; a restart leaves one only if whole */
	struct roster offered;   /* a replica: the first roster of offered_epoch, if it is known */
	uint64_t record_ms;      /* a replica: when it has applied its last record */
	uint64_t lease_until_ms; /* until then another node may answer reads */
	uint64_t offered_epoch;  /* a replica: that of the primary that it would follow */
	uint64_t outbid_by;      /* a primary: the greatest promise that a replica has named */
	bool is_current; /* false: replication is changing its role, and the rest means nothing */
	bool whole;
	bool leads;
	bool file_vouches;  /* appendfsync always is to keep this node whole */
	bool roster_is_due; /* it may become the saved roster: a file that vouches has its record */
	bool committed;     /* a primary: the first record of the roster is */
	bool refuses;       /* a primary: it refuses writes */
	bool starves;       /* a primary: that is for lack of ACKs */
	bool disk_error;
	bool replica_is_late; /* a primary with a tiebreak: no ACK has come for a lease */
	bool unguarded;       /* we follow a primary that is not in the mode */
	bool holds_lease;     /* a primary: its last record asks for a lease */
};

/* What a whole node leaves in nodes.conf when it ends in order. If its next start loads exactly
 * this history, it has lost nothing (RULES.md "Whole node"). */
struct sync_note {
	bool exists;
	struct node_id history; /* the replication id */
	uint64_t offset;
	uint64_t epoch; /* of the last record */
	/* A note comes with the roster of that record. At a start this is the saved roster, also
	 * without a note. */
	struct roster roster;
};

/* Returns the length of a lease, L, for this cluster-node-timeout. cluster-shard-timeout may
 * shorten it. */
static inline uint64_t
sync_lease_ms(uint64_t node_timeout_ms)
{
	uint64_t half_ms = (node_timeout_ms + 1) / 2;
	return half_ms < SYNC_LEASE_MS_MAX ? half_ms : SYNC_LEASE_MS_MAX;
}
