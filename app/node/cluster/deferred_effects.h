/* app/node/cluster/deferred_effects.h - a queue of effects that must not be carried out before a
 * state number is on disk (cluster.h "Order of effects"). Effects that need not wait overtake them.
 *
 *     frame or change, after 7 or 8 --> [7][7][8][8] --> deferred_effects_take(7): two, then NULL
 *
 * - Effects that wait for the same number leave in the order in which they were added. Frames are
 *   copied, so the caller may use their memory again.
 * - Rule "Frames may be refused". A frame is refused if more than DEFERRED_BYTES_MAX would wait, or
 *   there is no memory for it; for the cluster it is as if the network had lost it.
 * - Rule "Changes are never refused". A change (a new role, DROP_ALL, the end of a pause) needs no
 *   memory and is never refused. If DEFERRED_CHANGES_MAX wait, the oldest one that a later one
 *   supersedes makes room. There always is one: changes are of four kinds, and wait for one of two
 *   saves (persist.h "Changes join the next save").
 * Used by the control lcore only.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/store/allocator.h"
#include "cluster/effect.h"
#include "proto/base/span.h"

#define DEFERRED_BYTES_MAX   (32u << 20)
#define DEFERRED_CHANGES_MAX 64

struct deferred_effect {
	STAILQ_ENTRY(deferred_effect) next;
	struct effect effect; /* without msg: frame has its encoding */
	uint32_t len;         /* of frame */
	uint8_t *frame;       /* NULL for a change */
};

struct deferred {
	struct allocator *allocator;
	STAILQ_HEAD(, deferred_effect) items, unused; /* unused: the free ones of changes[] */
	size_t count, bytes;                          /* of items, and of their frames */
	struct deferred_effect changes[DEFERRED_CHANGES_MAX];
};

/* The allocator provides the memory of frames. deferred must not move afterwards. */
void deferred_effects_init(struct deferred *deferred, struct allocator *allocator);
/* Discards all that still waits. */
void deferred_effects_close(struct deferred *deferred);
/* Adds an EFFECT_SEND with its encoded message. Returns false if it is refused (rule
 * "Frames may be refused"). */
bool deferred_effects_add_frame(struct deferred *deferred, const struct effect *effect,
				struct span frame);
/* Adds any other effect (rule "Changes are never refused"). */
void deferred_effects_add_change(struct deferred *deferred, const struct effect *effect);
bool deferred_effects_has(const struct deferred *deferred, enum effect_kind kind);
/* Removes and returns the first effect whose number is at most durable; NULL if there is none. The
 * caller frees it with deferred_effects_free(), before it adds another change. */
struct deferred_effect *deferred_effects_take(struct deferred *deferred, uint64_t durable);
void deferred_effects_free(struct deferred *deferred, struct deferred_effect *item);
