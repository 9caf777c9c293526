/* cluster/quick.h - the quick election: a replica that has evidence of its primary's end stands
 * without waiting for FAIL (RULES.md Q1 to Q5).
 *
 *     IDLE --a notice, or a confirmed silence--> APPLYING --its offset is final--> COMPARING
 *       ^                                                                              |
 *       '--it has won, or gives up: enum quick_end-- STANDING <--no sibling is ahead---'
 *
 * While it stands, the election (election.h) runs as for a FAIL, but without a delay and with
 * FORCEACK. Votes, epochs and consent are the usual ones. An attempt that fails costs an epoch and
 * leaves no flag behind, so the ordinary path still runs.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "cluster/notice.h"

struct bus_module;
struct cluster;
struct effects;

/* Evidence counts for so long. A primary that has restarted serves no earlier (health.h H2). */
#define QUICK_WINDOW_MS 2000
/* The wait for what is still on its way: the stream's end, old frames, the siblings' offsets. */
#define QUICK_SETTLE_MS 20
#define QUICK_RANK_MS   200   /* for each sibling that is ahead */
#define QUICK_TOKEN_MS  10000 /* the token is repeated, in case the replica did not know us yet */

enum quick_state { QUICK_IDLE, QUICK_APPLYING, QUICK_COMPARING, QUICK_STANDING };
enum quick_cause { QUICK_CRASH, QUICK_SILENCE };

/* Why evidence has not led to a win. */
enum quick_end {
	QUICK_NO_OBSTACLE,
	QUICK_SWITCHED_OFF,  /* cluster-quick-election, here or at the primary */
	QUICK_OTHER_HISTORY, /* our keys are not those of the process that has died */
	QUICK_BEHIND,        /* we lack writes that clients were told of */
	QUICK_NO_QUORUM,     /* too few voters have links with us */
	QUICK_OUTRANKED,     /* a sibling is ahead, or has asked for votes first */
	QUICK_PRIMARY_HEARD,
	QUICK_NOT_ELECTED,
	QUICK_END_COUNT,
};

struct quick {
	enum quick_state state;
	enum quick_cause cause;
	uint64_t since_ms, until_ms; /* of the evidence */
	uint64_t final_ms;           /* when our offset was final */
	uint64_t rival_ms;           /* when a sibling last asked for votes; 0: none has */
	uint64_t offset;             /* we must have the stream up to here */
	/* The primary of this history has crashed, so its lease is over (Q5); 0: none has. */
	uint64_t ended_history;
	uint64_t
		crashed_ms; /* when our primary crashed; 0: it has not. The detector renews this. */
	bool owes_fail;     /* we have won, and the replaced node is not FAIL yet */
	uint32_t replaced;
};

const char *quick_end_name(enum quick_end end);

/* Gives our token to the node if it is our replica and that is due. Call it once per tick. */
void quick_send_token(struct cluster *c, uint32_t node, struct effects *out);
/* Handles a MODULE message. One that is not TOKEN is ignored. */
void quick_on_message(struct cluster *c, uint32_t sender, const struct bus_module *module,
		      struct effects *out);
/* The node has connected anew, and may be another process. It repeats its token. */
void quick_on_new_link(struct cluster *c, uint32_t node);
/* Handles CLUSTER_NOTICE. One that is not signed with our primary's token is ignored. */
void quick_on_notice(struct cluster *c, const struct notice *notice, struct effects *out);
/* A quorum has confirmed that our primary is silent since heard_ms. We must have reached offset. */
void quick_on_silence(struct cluster *c, uint64_t heard_ms, uint64_t offset, struct effects *out);
/* Our primary's detector has been heard. */
void quick_on_beat(struct cluster *c, struct effects *out);
/* Another replica asks for votes. */
void quick_on_rival(struct cluster *c, uint32_t rival);
/* Notes that we are about to take the slots of our primary by an election. */
void quick_on_win(struct cluster *c);
/* Ends all that belongs to the old role. */
void quick_on_role(struct cluster *c);

bool quick_stands(const struct cluster *c);
/* Returns whether we have evidence, and our offset is final. Our frames say so. */
bool quick_is_final(const struct cluster *c);
/* Returns whether the process from which our keys come is known to have crashed (Q5). */
bool quick_knows_crash(const struct cluster *c);

/* Does what is due, before the election of this step. */
void quick_run(struct cluster *c, struct effects *out);
/* Returns when quick_run() is due, or UINT64_MAX. */
uint64_t quick_next_at(const struct cluster *c);
