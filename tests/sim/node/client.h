/* tests/sim/node/client.h - families of clients: one client writes a key, one reads it, and one
 * runs all kinds of other commands.
 *
 * All keys of a family have the same hash tag, so they share one slot, shard and lcore. Clients
 * follow -MOVED, and try another node if theirs does not answer.
 */
#pragma once
#include <stdint.h>

#include "tests/sim/node/book.h"

#define FAMILIES_MAX 8
#define BOOKS_MAX    64 /* of a family: each write without an answer needs a new one */

struct host;

struct family {
	unsigned number;
	struct book books[BOOKS_MAX];
	unsigned book_count;
};

struct clients {
	struct host *hosts;
	unsigned host_count, family_count;
	bool replicated; /* WAIT 1 can return 1 */
	bool strict;     /* every write that got OK must survive, with or without WAIT */
	bool stopping;
	unsigned running;
	uint64_t written, acked, read, refused, lost, noise;
	struct family families[FAMILIES_MAX];
};

/* The fields above stopping must be set. */
void clients_start(struct clients *clients);
/* Waits until the last one has ended. */
void clients_stop(struct clients *clients);
