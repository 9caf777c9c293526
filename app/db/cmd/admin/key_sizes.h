/* app/db/cmd/admin/key_sizes.h - the memory of one key, and of the keys of each slot. */
#pragma once
#include "app/db/cmd/command.h"

/* Returns what the entry and its value take from the allocator, and its place in a bucket. samples
 * is as for collection_memory(). */
size_t entry_memory(const struct allocator *a, const struct entry *e, uint64_t samples);

/*
 * DEBUG SLOT-SIZES first last large, with which pollis-backup examines a file. It replies with an
 * array for each of these slots, and describes its keys in groups: each key with more than `large`
 * bytes alone, and all others together. A group is two strings:
 *
 *     number of keys, their memory, that of the largest      8 bytes each, little-endian
 *     the name of the largest
 */
void debug_slot_sizes(struct server *server, const struct call *call, struct resp_writer *w);
