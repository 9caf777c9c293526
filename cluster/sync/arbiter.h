/* cluster/sync/arbiter.h - this node as the arbiter of other shards (RULES.md "Tiebreak").
 * tiebreak.h has the side of those shards.
 *
 * An arbiter keeps *tiebreaks* in nodes.conf. Each is a random number, and goes to the first node
 * that claims it, for good. A number is never made twice, so an arbiter may forget a tiebreak at
 * any time: nobody can win it then.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"
#include "proto/bus/msg.h"

struct cluster;
struct effects;
struct received;
struct text_writer;

#define ARBITER_TIEBREAKS_MAX 64
#define ARBITER_IDLE_MS       60000       /* one that nobody has named for so long may make room */
#define ARBITER_VAR           "tiebreak:" /* in nodes.conf, before the number */

enum arbiter_verb {
	ARBITER_LOCATE, /* only the location in the answer matters */
	ARBITER_CREATE, /* the number is the sender's own, and identifies a repeated request */
	ARBITER_CHECK,
	ARBITER_CLAIM,
	ARBITER_RELEASE, /* it has no answer */
	ARBITER_VERB_COUNT,
};

enum tiebreak_state { /* for the node that asks */
		      TIEBREAK_OPEN,
		      TIEBREAK_WON,
		      TIEBREAK_LOST,
		      TIEBREAK_UNKNOWN,
		      TIEBREAK_STATE_COUNT,
};

enum arbiter_refusal {
	ARBITER_MALFORMED,
	ARBITER_FULL,
	ARBITER_TAKEN, /* the other member has claimed the tiebreak */
	ARBITER_UNKNOWN,
	ARBITER_REFUSAL_COUNT,
};

struct arbiter_request {
	struct node_id sender;
	enum arbiter_verb verb;
	uint64_t number;
};

struct arbiter_entry {
	uint64_t number;
	struct node_id winner; /* nobody: it is open */
	/* The rest is not saved. */
	uint64_t created_for; /* the number in CREATE */
	uint64_t used_ms;
	uint64_t save;               /* nothing is told of the entry before this one is complete */
	struct arbiter_request owed; /* this is answered then */
};

struct arbiter {
	uint32_t count;
	struct arbiter_entry entries[ARBITER_TIEBREAKS_MAX];
};

const char *arbiter_refusal_name(enum arbiter_refusal refusal);

void arbiter_on_request(struct cluster *c, const struct received *m, struct effects *out);
/* Sends the answers that have waited for a save. */
void arbiter_run(struct cluster *c, struct effects *out);

/* Writes "vars tiebreak:<number> <winner, or ->" for each entry. */
void arbiter_write(const struct cluster *c, struct text_writer *t);
/* Adds the entry of such a line, or returns false. */
bool arbiter_read(struct cluster *c, struct span number, struct span winner);
