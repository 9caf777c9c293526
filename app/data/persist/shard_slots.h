/* app/data/persist/shard_slots.h - the aux field in which a snapshot of a cluster node lists the
 * slots of its shard. The code is pure.
 *
 *     shard-slots = "<shard id> <config epoch> <first>-<last> <first>-<last> ..."
 *
 * With it, a node that starts from the file can tell keys that have left its shard from keys that
 * are arriving. Other servers and earlier releases ignore the field.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"
#include "proto/bus/msg.h"

#define SHARD_SLOTS_AUX        "shard-slots"
#define SHARD_SLOTS_LOGGED_MAX 204u

struct shard_slots {
	struct node_id shard;
	uint64_t config_epoch; /* of the shard's primary */
	struct slot_bitmap slots;
};

/* Returns how many bytes shard_slots_write() needs at at. */
size_t shard_slots_room(const struct shard_slots *s);
/* Writes the aux field, and returns its length. */
size_t shard_slots_write(const struct shard_slots *s, uint8_t *at);
/* Parses the field's value. Returns false if any part of it is malformed. */
bool shard_slots_parse(struct span value, struct shard_slots *out);
/* Writes " 0-5 9-9" as snprintf() does, and returns the length of the whole text. */
size_t shard_slots_ranges(const struct slot_bitmap *slots, char *text, size_t size);
/* Does the same, but ends a long list with " ...". Returns text. */
const char *shard_slots_for_log(const struct slot_bitmap *slots, char text[SHARD_SLOTS_LOGGED_MAX]);
