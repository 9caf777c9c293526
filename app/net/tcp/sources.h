/* app/net/tcp/sources.h - how many connections each remote address has: a table with open
 * addressing, in memory from the caller.
 *
 * It is never more than half full: there are at most half as many addresses as places.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/address.h"

struct source {
	struct address address;
	uint32_t count; /* count 0: free */
};

struct sources {
	struct source *at; /* NULL: connections are not counted */
	uint32_t mask;     /* places - 1 */
	uint32_t most;     /* connections of one address */
	uint64_t key;      /* random, so that nobody can choose addresses that collide */
};

/* Bytes for so many connections at a time. */
size_t sources_size(uint32_t conn_max);
/* memory has sources_size(conn_max) bytes of zeros, and stays the caller's to free. most is the
 * limit for one address. At most conn_max connections may be counted at a time. */
void sources_init(struct sources *s, void *memory, uint32_t conn_max, uint32_t most, uint64_t key);
/* Counts one more connection of this address. False: it has the most already. */
bool sources_add(struct sources *s, struct address address);
/* Counts one less, of those that were added. */
void sources_remove(struct sources *s, struct address address);
