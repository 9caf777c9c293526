/* cluster/consent.h - the gate of sync-replication: no node of a shard takes a new config epoch
 * without the consent of a replica that has every acknowledged write (RULES.md S4 to S9).
 *
 *     asker                                        replica of the asker's set
 *     has the votes, or wants an epoch
 *     raises its promise, cuts its link
 *     ASK(epoch, position, shard) ---------------> raises its promise, cuts its link
 *                                                  is not ahead; its promise is on disk
 *     waits for the end of the lease  <----------- CONSENT(epoch), at the end of the lease
 *     takes the epoch
 *
 * Replication cuts the link and knows the position. The gate gives it orders, and goes on when the
 * report shows that they were obeyed (sync_facts.h). Without sync-replication the gate is open.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "cluster/election.h"
#include "cluster/sync_facts.h"

struct bus_module;
struct cluster;
struct effects;

#define CONSENT_AGAIN_MS  50 /* between two ASKs of one attempt */
#define CONSENT_ASK_LEN   (3 * 8 + NODE_ID_LEN)
#define CONSENT_GRANT_LEN 8

/* Why an ASK gets no CONSENT. */
enum consent_refusal {
	CONSENT_GIVEN,
	CONSENT_MALFORMED,
	CONSENT_NOT_IN_MODE,
	CONSENT_NOT_A_REPLICA,
	CONSENT_OTHER_SHARD,
	CONSENT_NOT_WHOLE,
	CONSENT_PROMISED, /* the epoch is not above our promise */
	CONSENT_AHEAD,    /* we have writes that the asker lacks */
	CONSENT_REFUSAL_COUNT,
};

struct consent_attempt { /* ours */
	uint64_t epoch;  /* 0: there is none */
	uint64_t order;  /* the number of the orders that must be obeyed */
	uint64_t began_ms, ask_at_ms;
	struct sync_set consents;
	bool overdue; /* that has been reported */
};

struct consent_grant {  /* the ASK for which we raised our promise last */
	uint64_t epoch; /* 0: there is none */
	uint64_t order;
	struct node_id asker;
	struct sync_position position;
	bool due; /* it has not been answered */
};

struct consent {
	struct sync_orders orders;
	struct sync_note note; /* nodes.conf has one only while the node is down */
	struct consent_attempt attempt;
	struct consent_grant grant;
	uint64_t refused_epoch; /* of the last ASK that was refused */
	/* The rest is a primary's. */
	bool lost_data;              /* it has restarted, and is not whole (S8) */
	bool starts_afresh;          /* the next orders start an empty set */
	uint64_t wanted_ms;          /* since when it wants a new epoch; 0: it does not */
	uint64_t requests;           /* how often it has asked the gate for one */
	uint64_t outbid_ms;          /* since when a replica's promise is above its epoch */
	uint32_t outsider;           /* see sync_orders.has_outsider; 0: none */
	struct slot_bitmap imported; /* slots that become ours with the new epoch */
};

const char *consent_refusal_name(enum consent_refusal refusal);

/* Call this when nodes.conf has been read. */
void consent_on_restart(struct cluster *c);
/* Ends all that belongs to the old role. */
void consent_on_role(struct cluster *c);
/* Makes this primary go on with the data that it has, and with an empty set. */
void consent_start_afresh(struct cluster *c);

/* Returns why this replica may not stand, or ELECTION_ALLOWED (S4). */
enum election_refusal consent_decide_standing(const struct cluster *c, bool manual);
/* Returns whether this replica is in a set, and whether it is the only one there. */
bool consent_is_member(const struct cluster *c);
bool consent_is_last_member(const struct cluster *c);
/* Returns whether this replica, which has the votes for the epoch, may take over now. Until then
 * call it in each run of the election. */
bool consent_permits_takeover(struct cluster *c, uint64_t epoch, struct effects *out);
/* Returns true if this primary cannot take a new epoch at once. The gate then gets one for it. */
bool consent_defers_epoch(struct cluster *c);
/* Returns whether such an epoch may still come soon, so that a reply should wait for it. */
bool consent_awaits_epoch(const struct cluster *c);

/* Handles a MODULE message. One that is not ASK or CONSENT is ignored. */
void consent_on_message(struct cluster *c, uint32_t sender, const struct bus_module *module,
			struct effects *out);
/* Does what is due, before the election of this step. */
void consent_run(struct cluster *c, struct effects *out);
/* Updates the orders, after all decisions of this step. */
void consent_update_orders(struct cluster *c);
/* Returns when consent_run() is due, or UINT64_MAX. */
uint64_t consent_next_at(const struct cluster *c);
