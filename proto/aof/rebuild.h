/* proto/aof/rebuild.h - turns files in exact mode (encoder.h "Exact mode") back into a replication
 * stream, so that a restarted node has a backlog.
 *
 * The stream has the original's commands at the original's offsets. A command that the file leaves
 * out becomes a PING of the same length, so every place where a replica can be is still between
 * two commands. What cannot be rebuilt is skipped: the next offset then does not continue the last.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/aof/encoder.h"

#define AOF_SELECT_MAX 48u

struct aof_rebuild {
	uint64_t from; /* the offset at which exact mode begins */
	void (*emit)(void *owner, uint64_t offset, struct span bytes);
	void *owner;
	uint8_t select[AOF_SELECT_MAX]; /* the last SELECT, which the encoder may have added */
	size_t select_len;
};

/* Does what aof_position_follow() does, and emits the stream up to the new position. */
void aof_rebuild_follow(struct aof_rebuild *r, struct aof_position *position, enum aof_item item,
			struct span bytes);
