/* cluster/sync/witness.h - what this node says of its data to the other members of its shard, and
 * what it has heard from them. CONSENT (consent.h) and STATUS (recovery.h) carry the same fields.
 */
#pragma once
#include <stdint.h>

#include "cluster/sync/roster.h"
#include "proto/bus/module.h"

struct cluster;
struct effects;
struct received;

/* Returns whether our report describes our data, in our current role. */
bool witness_is_ready(const struct cluster *c);
bool witness_is_whole(const struct cluster *c);
/* Returns whether the word of this ready node counts in an election. */
bool witness_counts(const struct cluster *c);
/* Returns the roster of our last record if we are whole or it is the later one, or our saved
 * roster. */
const struct roster *witness_roster(const struct cluster *c);
struct witness witness_of_self(const struct cluster *c);

/* Returns false if the message could not be sent. */
bool witness_tell(struct cluster *c, uint32_t node, enum module_type type, uint64_t number,
		  struct effects *out);
/* Reads a CONSENT or STATUS. If its roster is malformed, counts a refusal and returns false. */
bool witness_read(struct cluster *c, const struct received *m, struct witness *witness,
		  struct effects *out);
