/* app/data/stream/stream_memory.h - the memory of the replication stream.
 *
 * In cluster mode the backlog is in EAL's memory from the start. What slow replicas need beyond it
 * is in pages of the kernel, which cost memory only while they are in use. A standalone node may
 * never have a replica, so all of its stream is in such pages. So is that of a node that grows,
 * and a backlog that EAL cannot hold: CONFIG SET accepts any size, and the next start must too.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/data/stream/stream.h"

/* Sets up memory for a backlog of so many bytes, in EAL's memory if own is true and it fits. It
 * reserves addresses for about most bytes, or twice the backlog if that is more. Returns false if
 * there are too few; stream_memory_free() must be called then too. */
bool stream_memory_create(struct stream_memory *memory, uint64_t backlog, size_t most, bool own,
			  int socket_id);
void stream_memory_free(struct stream_memory *memory);
/* Returns a few segments that no replica needs to the kernel. The control lcore calls it each turn.
 * Returns true if there may be more. */
bool stream_memory_turn(struct stream *stream);
/* For the keeper: returns all on-demand segments to the kernel. */
void stream_memory_abandon(const struct stream_memory *memory);
