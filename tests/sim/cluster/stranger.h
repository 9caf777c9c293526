/* tests/sim/cluster/stranger.h - frames that no healthy node would send: from other programs, and
 * from nodes with corrupt memory.
 *
 *     a program on some machine --connects--> host      well-formed frames that say nonsense
 *     a host's next heartbeat   --one field broken--> whoever it was for
 *
 * These are only frames that a node must refuse. A frame with a voter's id and plausible content is
 * believed in every Redis cluster, because the bus has no authentication.
 */
#pragma once

struct world;
struct host;
struct frame;

/* to must be running, and the machine of from must have power. */
void stranger_calls(struct world *w, struct host *from, struct host *to);
/* Corrupts a field of the next heartbeat that h sends. */
void stranger_breaks(struct world *w, struct host *h);
/* Returns the frame to send instead of this heartbeat of h. Takes ownership of the given
 * reference. */
struct frame *stranger_breaks_frame(struct host *h, struct frame *frame);
