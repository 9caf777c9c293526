/* tests/sim/node/shards.h - the state of the cluster as a whole, read from the nodes' memory:
 * roles, replicas and slots. */
#pragma once

struct world;

struct pair { /* a shard of one primary and one replica */
	unsigned primary, replica;
};

/* Writes a nodes.conf for every host, as if the cluster had been running: host i is the primary of
 * shard i, host i + shards its replica. */
void shards_write_files(struct world *w);
/* Returns NULL if every shard has a primary and a replica in sync, and they serve all slots; else
 * what is missing. */
const char *shards_missing(const struct world *w);
/* Waits until nothing is missing. False: it took too long, which is a violation. */
bool shards_heal(struct world *w, const char *after);
/* Gives a replica of a primary that has two to one that has none, as an operator would. */
void shards_even(const struct world *w);
/* The shards of a whole cluster. */
void shards_list(const struct world *w, struct pair *out);
/* Waits until a primary and its replica have the same keys and offset. */
void shards_compare_pair(struct world *w, const struct pair *pair);
/* Checks that the members of each shard have the same keys and offsets, and every write that
 * clients were promised (book.h). */
void shards_compare(struct world *w);
