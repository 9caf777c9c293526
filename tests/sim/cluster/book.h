/* tests/sim/cluster/book.h - a hash table in which checkers record what they saw of a node and an
 * epoch. Entries are never removed.
 *
 *     book_at(book, id, epoch) --> the entry, made now if it is new
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/bus/msg.h"

struct book_entry {
	struct node_id id;
	uint64_t epoch;
	bool used;
	/* For the checker; zero in a new entry. */
	struct node_id other;
	uint64_t value;
};

struct book {
	struct book_entry *entries;
	size_t count, room; /* room: a power of two */
};

/* The entry is valid until the next call. */
struct book_entry *book_at(struct book *book, const struct node_id *id, uint64_t epoch);
void book_free(struct book *book);
