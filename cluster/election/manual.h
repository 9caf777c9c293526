/* cluster/election/manual.h - manual failover: CLUSTER FAILOVER in its three forms (RULES.md
 * "Manual failover" and "Steps of a manual failover").
 *
 *     replica: IDLE --FAILOVER--> WAIT_OFFSET --PAUSED frame, offset reached--> CAN_START
 *              IDLE --FORCE--> WAIT_VOTERS --they have links to us--> CAN_START
 *              CAN_START begins an election with FORCE_ACK
 *              IDLE --TAKEOVER--> primary at once, with an epoch bump (epoch.h)
 *     primary: IDLE --MFSTART--> PAUSED_FOR: writes pause, frames carry PAUSED and the offset
 *
 * - Rule "Final offset". The offset that we announce is final: PAUSED is not set before
 *   facts.writes_paused says that every data lcore has stopped.
 * - Rule "Bounded pause". Each state but IDLE ends at deadline_ms, and the pause of writes with it.
 * - Rule "Imported slots before PAUSED". PAUSED is not set while a claim of imported slots is being
 *   saved. Our frames lack those slots until then, so the replica would take only the others, and
 *   split the shard.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"
#include "cluster/election/election.h"

struct cluster;
struct cluster_facts;
struct bus_head;

#define MANUAL_PAUSE_FACTOR   2  /* writes pause until now + 2 x the failover's timeout: 10 s */
#define MANUAL_OFFSET_POLL_MS 10 /* how often the offset is compared while waiting for it */

enum manual_state {
	MANUAL_IDLE,
	MANUAL_WAIT_OFFSET,
	MANUAL_WAIT_VOTERS,
	MANUAL_CAN_START,
	MANUAL_PAUSED_FOR
};

enum manual_form { MANUAL_DEFAULT, MANUAL_FORCE, MANUAL_TAKEOVER };

enum manual_refusal {
	MANUAL_STARTED,
	MANUAL_NOT_A_REPLICA,   /* "You should send CLUSTER FAILOVER to a replica" */
	MANUAL_PRIMARY_UNKNOWN, /* "I'm a replica but my master is unknown to me" */
	MANUAL_PRIMARY_DOWN,    /* "Master is down or failed, please use CLUSTER FAILOVER FORCE" */
	/* Only part of the keys is here. Redis also refuses every form while it loads. */
	MANUAL_LOADING,
	MANUAL_NOT_IN_SET, /* sync-replication: we are a spare, or not whole */
	MANUAL_REFUSAL_COUNT,
};

enum mfstart_refusal {
	MFSTART_PAUSED,
	MFSTART_NOT_A_PRIMARY,
	MFSTART_NOT_OUR_REPLICA,
	MFSTART_REFUSAL_COUNT
};

enum manual_end {
	MANUAL_WON,
	MANUAL_TIMED_OUT,
	MANUAL_REPLACED,
	MANUAL_ROLE_CHANGED,
	MANUAL_END_COUNT
};

struct manual { /* in MANUAL_PAUSED_FOR we are the primary, otherwise the replica */
	enum manual_state state;
	enum failover_cause cause;
	uint64_t deadline_ms;
	uint64_t offset; /* what our primary stopped at */
	bool offset_known;
	uint32_t replica; /* the replica for which we pause */
	bus_link link;    /* MFSTART came on it: the first PAUSED frame leaves there */
	bool announced;   /* that frame has been sent */
};

const char *manual_end_name(enum manual_end end);

/* Decides whether this form may start, and changes nothing. MANUAL_LOADING and MANUAL_NOT_IN_SET
 * come only from manual_start(). */
enum manual_refusal manual_decide(const struct cluster *c, enum manual_form form);
/* Starts a manual failover if manual_decide() allows it, and returns that decision. */
enum manual_refusal manual_start(struct cluster *c, enum manual_form form, struct effects *out);
/* Pauses writes for the replica that sent MFSTART on link, or returns why not. */
enum mfstart_refusal manual_on_mfstart(struct cluster *c, uint32_t node, bus_link link,
				       struct effects *out);
/* Returns whether our offset is final (rule "Final offset"), so that our frames may say PAUSED. */
bool manual_is_paused(const struct cluster *c);
/* Handles a frame with the PAUSED flag from our primary. */
void manual_on_paused(struct cluster *c, uint32_t node, const struct bus_head *head);
/* Advances a manual failover that is under way, or ends it at its deadline (rule
 * "Bounded pause"). */
void manual_run(struct cluster *c, struct effects *out);
/* Ends the manual failover, which must be under way. A primary resumes writes. */
void manual_end(struct cluster *c, enum manual_end end, struct effects *out);
