/* tests/sim/cluster/check_slots.c - K3: two nodes never claim one slot with the same configuration
 * epoch.
 *
 * Redis Cluster does not promise this for an epoch that a node has taken without votes (TAKEOVER,
 * SETSLOT, BUMPEPOCH, a resolved collision): another node may have the same one until the collision
 * is noticed. Only the claims of that node with that epoch are exempt.
 */
#include <stdlib.h>
#include <string.h>

#include "proto/base/assert.h"
#include "tests/sim/cluster/book.h"
#include "tests/sim/cluster/check.h"

#define CLAIMS_MAX 256

enum origin { ORIGIN_OTHER, ORIGIN_ELECTED, ORIGIN_UNVOTED };

struct claim {
	uint64_t epoch;
	struct node_id id;
	struct slot_bitmap slots; /* all slots that it ever claimed with this epoch */
};

struct slots {
	struct claim claims[CLAIMS_MAX]; /* a ring: new ones replace the oldest */
	unsigned count;
	struct book origins; /* (node, epoch) -> enum origin */
	struct claim *last;  /* by host: the last claim that was checked */
};

static void *
init(const struct world *w)
{
	struct slots *slots = calloc(1, sizeof(*slots));
	ASSERT(slots != NULL);
	slots->last = calloc(w->host_count, sizeof(*slots->last));
	ASSERT(slots->last != NULL);
	return slots;
}

static void
release(void *state)
{
	struct slots *slots = state;
	book_free(&slots->origins);
	free(slots->last);
	free(slots);
}

/* Returns the first slot in both; SLOT_COUNT if there is none. */
static unsigned
overlap(const struct slot_bitmap *a, const struct slot_bitmap *b)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_bitmap_has(a, slot) && slot_bitmap_has(b, slot))
			return slot;
	return SLOT_COUNT;
}

static bool
is_empty(const struct slot_bitmap *map)
{
	static const struct slot_bitmap none;
	return memcmp(map, &none, sizeof(none)) == 0;
}

/* Two winners of one epoch have passed K2 only if they knew different voters. */
static enum exemption
exemption_of(struct slots *slots, const struct claim *claim, const struct node_id *rival)
{
	uint64_t a = book_at(&slots->origins, &claim->id, claim->epoch)->value;
	uint64_t b = book_at(&slots->origins, rival, claim->epoch)->value;
	if (a == ORIGIN_UNVOTED || b == ORIGIN_UNVOTED)
		return EXEMPT_EPOCH_WITHOUT_VOTES;
	return a == ORIGIN_ELECTED && b == ORIGIN_ELECTED ? EXEMPT_VOTERS_CHANGED : EXEMPT_NONE;
}

static void
look(struct slots *slots, struct world *w, const struct host *h, const struct bus_head *head)
{
	struct claim *own = NULL;
	unsigned held = slots->count < CLAIMS_MAX ? slots->count : CLAIMS_MAX;
	for (unsigned i = 0; i < held; i++) {
		struct claim *claim = &slots->claims[i];
		if (claim->epoch != head->config_epoch)
			continue;
		if (node_id_equal(&claim->id, &head->sender)) {
			own = claim;
			continue;
		}
		unsigned slot = overlap(&claim->slots, &head->slots);
		char other[16];
		if (slot < SLOT_COUNT && !exempt(w, exemption_of(slots, claim, &head->sender)))
			world_violate(w, VIOLATION_SAFETY,
				      "K3: n%u claims slot %u with epoch %llu, as %s does",
				      h->index + 1, slot, (unsigned long long)head->config_epoch,
				      world_name(w, &claim->id, other));
	}
	if (own == NULL) {
		own = &slots->claims[slots->count++ % CLAIMS_MAX];
		*own = (struct claim){.epoch = head->config_epoch, .id = head->sender};
	}
	for (unsigned i = 0; i < SLOT_BITMAP_SIZE; i++)
		own->slots.bytes[i] |= head->slots.bytes[i];
}

static void
on_send(void *state, struct world *w, const struct host *h, const struct bus_head *head,
	uint64_t after, uint32_t to)
{
	(void)after;
	(void)to;
	struct slots *slots = state;
	struct claim *last = &slots->last[h->index];
	if (!node_id_is_nobody(&head->replica_of))
		return;
	if (last->epoch == head->config_epoch && node_id_equal(&last->id, &head->sender) &&
	    memcmp(&last->slots, &head->slots, sizeof(last->slots)) == 0)
		return;
	*last = (struct claim){head->config_epoch, head->sender, head->slots};
	if (!is_empty(&head->slots))
		look(slots, w, h, head);
}

static void
on_trace(void *state, struct world *w, const struct host *h, const struct effect *effect)
{
	(void)w;
	struct slots *slots = state;
	if (effect->trace == TRACE_TAKEOVER || effect->trace == TRACE_EPOCH_BUMP ||
	    effect->trace == TRACE_EPOCH_COLLISION)
		book_at(&slots->origins, &h->id, effect->number)->value = ORIGIN_UNVOTED;
	else if (effect->trace == TRACE_WON)
		book_at(&slots->origins, &h->id, effect->number)->value = ORIGIN_ELECTED;
}

const struct checker check_slots = {
	.name = "slots", .init = init, .free = release, .send = on_send, .trace = on_trace};
