/* cluster/sync/recovery.h - a shard with sync-replication that does not serve finds the member that
 * can lead it, or says what it waits for (RULES.md "Status exchange", "Unreachable primary" and
 * "Disk error").
 *
 * An attempt raises promises and cuts links, so a node that is unlikely to win must not make one.
 * The nodes of such a shard therefore send each other a STATUS, which changes nothing. Each of them
 * applies the rule of elections to what it has heard, so they choose the same node. A status may be
 * stale: it decides only who asks, and the consents decide who wins (consent.h).
 */
#pragma once
#include <stdint.h>

#include "cluster/sync/sync_facts.h"

struct cluster;
struct effects;
struct received;

#define RECOVERY_STATUS_MS 100  /* between two statuses */
#define RECOVERY_FRESH_MS  1000 /* an older status is ignored */
#define RECOVERY_PEERS_MAX 8    /* a spare's status gives way to a member's */

enum status_flag {
	STATUS_NEEDS_ANSWER = 1, /* the sender misses something, so the others send theirs too */
	STATUS_SERVED = 2,       /* it knows of a primary that works or is being elected */
	STATUS_LEADS = 4,
	STATUS_REFUSES = 8,      /* it leads, and refuses writes */
	STATUS_CAN_CONSENT = 16, /* it would consent */
	STATUS_STANDS = 32,      /* it would ask */
	STATUS_CENSUS = 64,      /* it has sync-census yes */
	STATUS_BAD_DISK = 128,
	STATUS_KEEPS_MODE = 256, /* it has sync-replication yes (sync_switch.h) */
};

struct status {
	uint64_t heard_ms; /* 0: the place is free */
	uint64_t flags;    /* enum status_flag */
	struct witness witness;
};

struct recovery {
	struct status peers[RECOVERY_PEERS_MAX];
	uint64_t send_at_ms;
	uint64_t sent_flags;  /* a status that asked for answers is followed by one that does not */
	uint64_t role_ms;     /* when our role began */
	uint64_t starving_ms; /* since when we lead without ACKs; 0: we do not */
	uint64_t troubled_ms; /* since when the shard refuses writes; 0: it does not */
	uint64_t relieve_ms;  /* when we may take over from a primary with a disk error */
	uint64_t silent_ms;   /* how long no record had come when we began to stand */
	enum sync_wait wait;  /* what it has waited for, for a lease or longer */
	bool stands;          /* this node should ask now */
	/* It cannot win by the others' statuses, or must not (RULES.md "Switching the mode"). */
	bool gives_way;
};

void recovery_on_role(struct cluster *c);
void recovery_on_status(struct cluster *c, const struct received *m, struct effects *out);
/* Returns the fresh status of a node, or NULL. */
const struct status *recovery_status_of(const struct cluster *c, const struct node_id *id);
/* Returns whether this primary has lacked ACKs for the node timeout. */
bool recovery_is_starved(const struct cluster *c);
/* Returns whether CLUSTER INFO says fail for the shard's sake. That spares a primary that is the
 * only node of its shard, because scripts that create a cluster wait for ok before they add
 * replicas. */
bool recovery_fails_state(const struct cluster *c);
/* Sends our status if it is due, and decides. Call it before consent_run(). */
void recovery_run(struct cluster *c, struct effects *out);
/* Makes a restarted primary without slots join the shard that its members have gone to. */
void recovery_follow_members(struct cluster *c, struct effects *out);
