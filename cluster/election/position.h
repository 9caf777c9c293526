/* cluster/election/position.h - which of two nodes of a shard has the newer data.
 *
 * A position is a generation and an offset. A primary begins a history whenever it begins to
 * serve, after an election or a restart. It stamps the replication id with its shard and a
 * generation: its config epoch, followed by the number of its restarts. Every server copies that id
 * into its files and to its replicas, so the stamp stays with the data.
 *
 * A later generation is ahead whatever the offsets are, because what the earlier one has beyond it
 * was given up. Other histories can only be told apart: those of another shard, of a stock primary,
 * and of a shard with sync-replication, whose records have their own positions.
 */
#pragma once
#include <stdint.h>

#include "cluster/election/history_stamp.h"

struct cluster;
struct node;

#define POSITION_RESTART_BITS  24
#define POSITION_RESTARTS_MAX  ((UINT64_C(1) << POSITION_RESTART_BITS) - 2)
#define POSITION_NO_GENERATION (UINT64_C(1) << 63)

struct position {
	uint64_t generation; /* or POSITION_NO_GENERATION with a digest; 0: not told */
	uint64_t offset;     /* 0: it has no data */
};

struct position_state {
	struct position loaded; /* of the files, after a primary's restart */
	uint64_t count;         /* of our restarts as a primary; it is in nodes.conf */
	/* This is the digest of the last shard that we left with data. It is in nodes.conf. */
	uint64_t former_shard;
	/* So are our data's generations before and after our last promotion; 0: it had none. */
	uint64_t generation_before, generation_after;
	/* And so is this: 1 from a quick election until a stock replica would have won, too. */
	uint64_t won_early;
	uint64_t won_offset; /* our offset at that election, also in nodes.conf */
	uint64_t early_until_ms;
	/* These are the generations of this start, and of the last one after which we stayed the
	 * primary. The latter is in nodes.conf until our next promotion. */
	uint64_t generation_started, generation_resumed;
	bool is_promoted; /* in this step */
};

/* Counts the restart of a primary. Returns whether the caller has to save nodes.conf for that. */
bool position_note_restart(struct cluster *c);
/* Returns the stamp for a history that we begin now. */
struct history_stamp position_stamp(const struct cluster *c);

struct position position_own(const struct cluster *c);
struct position position_of(const struct node *n);
bool position_has_generation(struct position p);
/* Returns whether the history is one that we have begun in our present config epoch. */
bool position_is_of_our_epoch(const struct cluster *c, struct position p);
/* Returns whether the generations prove the order. Otherwise it rests on the offsets alone. */
bool position_is_comparable(struct position a, struct position b);
/* Returns a value above 0 if a is ahead of b, 0 if they are level, and else below 0. */
int position_order(struct position a, struct position b);
/* Does the same for the peer n and ourselves. */
int position_compare(const struct cluster *c, const struct node *n);
/* Returns whether n has data beyond what we loaded, and that was not given up earlier. */
bool position_is_ahead(const struct cluster *c, const struct node *n);
/* Returns whether a has newer data than b, as far as a restarted primary can tell. */
bool position_is_better(const struct cluster *c, const struct node *a, const struct node *b);
/* Notes the generations of a promotion, and forgets an early win when its time is over. */
void position_run(struct cluster *c);
