/* cluster/sync/tiebreak.h - a shard of two members with min-sync-replicas 0 keeps a tiebreak at an
 * arbiter (arbiter.h), and the member that wins it goes on alone (RULES.md "Tiebreak" and
 * "Choice of the arbiter").
 *
 *     primary --LOCATE--> nodes of other shards; the farthest one becomes the arbiter
 *     primary --CREATE--> arbiter; the roster then names the tiebreak
 *     members --CHECK---> arbiter; the primary replaces a tiebreak that is of no use any more
 *     the member that misses the other one --CLAIM--> arbiter
 *
 * The loser can never lead without the winner's consent. So the winner needs no lease, and no
 * longer needs the arbiter.
 */
#pragma once
#include <stdint.h>

#include "cluster/membership/location.h"
#include "cluster/sync/arbiter.h"
#include "cluster/sync/sync_facts.h"

struct received;

#define TIEBREAK_AGAIN_MS   50    /* between two requests for which the shard waits */
#define TIEBREAK_CHECK_MS   500   /* between other requests to one node */
#define TIEBREAK_LOCATE_MS  10000 /* a known location is asked for again after this time */
#define TIEBREAK_LOCATES    2     /* in one tick */
#define TIEBREAK_CREATE_MS  2000  /* a node that needs longer is passed over for a node timeout */
#define TIEBREAK_CONSENT_MS 1000  /* the wait for a member that is expected to consent */

struct candidate { /* for the part of our arbiter; part of struct node */
	struct location location;
	uint64_t asked_ms, heard_ms; /* heard_ms 0: its location is unknown */
	uint64_t passed_until_ms;
};

struct tiebreak_watch {
	struct tiebreak tiebreak;
	enum tiebreak_state state;
	uint64_t since_ms, asked_ms, heard_ms;
};

struct tiebreaks {
	struct tiebreak_watch current; /* the one in our roster */
	/* A primary's next one. Its number is 0 until CREATE is answered, and since_ms is 0 if
	 * there is none. */
	struct tiebreak_watch next;
	uint64_t request;        /* the number in that CREATE */
	struct tiebreak retired; /* it is released when the roster without it is committed */
	uint64_t needed_ms;      /* since when we want to win the current one; 0: we do not */
	uint64_t lacking_ms;     /* since when this primary has none to offer; 0: it has one */
	uint64_t survey_at_ms;
	uint32_t cursor; /* the node that was last considered for LOCATE */
	struct tiebreak_orders orders;
};

/* Returns the number of our roster's tiebreak if we have won it, or else 0. */
uint64_t tiebreak_won(const struct cluster *c);
/* The same if an attempt of ours would claim it at once, and probably win it. */
uint64_t tiebreak_in_reach(const struct cluster *c);

void tiebreak_on_answer(struct cluster *c, const struct received *m, struct effects *out);
/* Does what is due, after the election of this step, and updates the orders. */
void tiebreak_run(struct cluster *c, struct effects *out);
