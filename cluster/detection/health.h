/* cluster/detection/health.h - is the cluster ok, as far as this node can tell: may it serve
 * (RULES.md "State of the cluster")?
 *
 * - Rule "Coverage and quorum". fail: a slot without owner or with a failed one
 *   (require_full_coverage), or fewer than a quorum of voting primaries in reach. RULES.md
 *   "Serving in a minority" has the exception for sync-replication. A primary that yields
 *   (restart.h) counts as failed only when it is silent, so its wait stops no other shard.
 * - Rule "Delay before serving". A primary is not ok for HEALTH_WRITABLE_MS after its start and
 *   after loading its file, nor for clamp(T, 0.5 s, 5 s) after it was in a minority: it may have
 *   been replaced and not know. A replica does not wait.
 * - Rule "Fenced without answers". A voter cannot suspect us before T has passed since a PING that
 *   it has answered (RULES.md "Marking PFAIL"). With self_fencing, a primary that a replica could
 *   replace has a lease until 7/8 T after the PINGs of so many voters that the others are no
 *   quorum. Its caller holds replies from then on, by its own clock. Answers within T renew the
 *   lease, and nothing was refused. After T the primary is fenced: it is not ok, waits as after a
 *   minority, and its caller gives up the replies that it holds.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;
struct node;

#define HEALTH_WRITABLE_MS   2000
#define HEALTH_REJOIN_MS_MIN 500
#define HEALTH_REJOIN_MS_MAX 5000
#define HEALTH_HOLD_PARTS    8 /* replies are held for the last of so many parts of T */

enum health_reason : uint8_t {
	HEALTH_OK,
	HEALTH_SLOT_UNOWNED,
	HEALTH_OWNER_FAILED,
	HEALTH_MINORITY,
	HEALTH_FENCED,      /* a quorum of other voters has not answered within T */
	HEALTH_STARTING,    /* we have just started, and may have been replaced */
	HEALTH_REJOINING,   /* we were in a minority, and may have been replaced */
	HEALTH_HANDOVER,    /* we have restarted, and a replica may have more data */
	HEALTH_SHARD_WAITS, /* only reported: a synchronous shard refuses commands by itself */
	HEALTH_MIGRATION,   /* we have restarted, and may have granted slots (grant_note.h) */
	HEALTH_REASON_COUNT,
};

struct health {
	bool ok, was_ok;
	bool is_fenced; /* the lease has lapsed since we last were ok */
	enum health_reason reason;
	uint64_t started_ms, /* of this process */
		loading_ms,  /* a primary last loaded, or had to put off a collision; 0: never */
		minority_ms; /* last seen in a minority; 0: never */
	uint64_t lease_until_ms; /* 0: we need none */
};

const char *health_reason_name(enum health_reason reason);

/* Derives the state from the view, with the delays before a primary serves, and changes nothing. */
enum health_reason health_decide(const struct cluster *c);
/* Returns how long a primary waits after it was in a minority (rule "Delay before serving"). */
uint64_t health_rejoin_ms(const struct cluster *c);
/* Applies the decision; a change is traced and published by EFFECT_SLOTS. */
void health_run(struct cluster *c, struct effects *out);
/* Returns when the lease ends or lapses, if nothing is heard; UINT64_MAX: never. */
uint64_t health_next_at(const struct cluster *c);
/* Notes that n has answered a PING. A tick renews the lease, unless that is about to end. */
void health_on_answer(struct cluster *c, const struct node *n);
/* Returns whether the start, or the end of the load, is less than HEALTH_WRITABLE_MS ago. */
bool health_is_starting(const struct cluster *c);
