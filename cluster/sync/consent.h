/* cluster/sync/consent.h - the gate of sync-replication: no node of a shard begins a term (term.h)
 * without the consent that shows it to have every acknowledged write (RULES.md
 * "Election by consent" to "Read lease").
 *
 *     asker                                        another member
 *     stands, or is the primary
 *     raises its promise, cuts its link
 *     ASK(epoch, position, shard) ---------------> raises its promise, cuts its link or stops
 *                                                  is not ahead; its promise is on disk
 *     waits for the end of the lease  <----------- CONSENT(epoch, witness), at the end of the lease
 *     takes the epoch if roster_judge() agrees
 *
 * Replication cuts the link and knows the position. The gate gives it orders, and goes on when the
 * report shows that they were obeyed (sync_facts.h). Without sync-replication the gate is open.
 */
#pragma once
#include <stdint.h>

#include "cluster/election/election.h"
#include "cluster/sync/sync_facts.h"

struct cluster;
struct effects;
struct received;

#define CONSENT_AGAIN_MS 50   /* between two ASKs of one attempt */
#define CONSENT_RETRY_MS 1000 /* with a lease: the first attempt of a primary that does not lead */
#define CONSENTS_MAX     4    /* the members of two rosters, but for the asker */

/* Why an ASK gets no CONSENT. */
enum consent_refusal {
	CONSENT_GIVEN,
	CONSENT_MALFORMED,
	CONSENT_NOT_IN_MODE,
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
	struct witness consents[CONSENTS_MAX];
	uint32_t consent_count;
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
	bool on; /* the mode is in force (sync_switch.h) */
	struct sync_orders orders;
	struct sync_note note; /* nodes.conf has one only while the node is down */
	struct consent_attempt attempt;
	struct consent_grant grant;
	uint64_t granted_ms;    /* when we have last raised our promise for another node */
	uint64_t refused_epoch; /* of the last ASK that was refused */
	/* The rest is a primary's. */
	bool leads;
	bool lost_data;      /* it has restarted, and has not led since (RULES.md "Whole node") */
	struct roster first; /* if it exists, the next orders begin a term with it */
	uint32_t failures;   /* attempts since it has stopped leading */
	uint64_t wanted_ms;  /* since when it wants a new term; 0: it does not */
	uint64_t forgot_ms;  /* since when a forgotten member awaits its replacement */
	uint64_t requests;   /* how often a command has forgotten a member */
	uint64_t outbid_ms;  /* since when a replica's promise is above its epoch */
};

const char *consent_refusal_name(enum consent_refusal refusal);

/* Call this when nodes.conf has been read. */
void consent_on_restart(struct cluster *c);
/* Ends all that belongs to the old role. */
void consent_on_role(struct cluster *c);
/* Makes this primary go on with the data that it has, and without other members. */
void consent_start_afresh(struct cluster *c);

/* Returns why this replica may not stand, or ELECTION_ALLOWED (RULES.md "Election by consent"). */
enum election_refusal consent_decide_standing(const struct cluster *c, bool manual);
/* Returns whether this replica is whole and in the set, so that it stands as any replica does. */
bool consent_is_member(const struct cluster *c);
/* Returns whether the shard would stop if this replica left it. */
bool consent_is_last_member(const struct cluster *c);
/* Takes over if this replica, whose election has this epoch, may do so now, and returns
 * whether it has. Until then call it in each run of the election. */
bool consent_take_over(struct cluster *c, uint64_t epoch, struct effects *out);
/* Call this when CLUSTER FORGET has removed a node. */
void consent_on_forget(struct cluster *c, const struct node_id *id);
/* Returns whether a forgotten member may still be replaced soon, so that a reply should wait. */
bool consent_awaits_member(const struct cluster *c);

/* These handle ASK and CONSENT. */
void consent_on_ask(struct cluster *c, const struct received *m, struct effects *out);
void consent_on_consent(struct cluster *c, const struct received *m, struct effects *out);
/* Does what is due, before the election of this step. */
void consent_run(struct cluster *c, struct effects *out);
/* Updates the orders, after all decisions of this step. */
void consent_update_orders(struct cluster *c);
/* Returns when consent_run() is due, or UINT64_MAX. */
uint64_t consent_next_at(const struct cluster *c);
