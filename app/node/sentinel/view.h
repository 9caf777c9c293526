/* app/node/sentinel/view.h - the replica set as the sentinel port shows it. It is made from the
 * cluster's view, and is all that replies and events know.
 *
 * - Rule "Name only a primary that serves". A node names itself while it has its lease, or leads
 *   without members. It names another node while it follows that node's stream, the last record is
 *   younger than the lease, and it has promised no later term.
 * - Rule "A slow command changes nothing". It stops the records and so the lease, but not the beats
 *   of the control lcore, and causes no failover. So a recent beat counts as the lease does: at the
 *   primary, one that a replica of the set has echoed. The client port still needs the lease.
 * - Rule "Last word". A primary that has handed over in a shutdown will not follow its successor.
 *   It names that node once, so that its subscribers hear of it.
 * - Rule "Replicas come up late". A replica is down until it has been reachable and in the
 *   synchronous set for settle_ms. So no client is sent to a former primary or a new member, which
 *   refuse clients for that long.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct cluster;

#define SENTINEL_MEMBERS_MAX 8u /* three, and those that replace them or await CLUSTER FORGET */
#define SENTINEL_NO_MEMBER   UINT32_MAX
#define SENTINEL_QUORUM      2u /* an election needs so many members */

struct sentinel_member {
	char id[NODE_ID_LEN + 1];
	char host[BUS_NAME_MAX];
	uint16_t port, sentinel_port;
	bool is_reachable;
	bool is_fit;  /* it is a replica in the synchronous set, and reachable */
	bool is_down; /* as a replica (rule "Replicas come up late") */
	bool is_unlisted;
	int32_t priority; /* as in struct cluster_config */
	/* When is_fit, is_down, is_reachable and its role last changed, as far as we have seen. */
	uint64_t fit_since_ms, down_since_ms, reachable_since_ms, role_since_ms;
	uint64_t silent_ms; /* the time since we last heard of it */
	uint64_t asked_ms;  /* the age of our unanswered PING; 0: there is none */
	uint64_t offset;
};

struct sentinel_place { /* a member's address for clients */
	char host[BUS_NAME_MAX];
	uint16_t port; /* 0: none */
};

struct sentinel_view {
	const char *name; /* of the set */
	uint64_t now_ms, term;
	uint64_t down_after_ms, failover_timeout_ms;
	bool fails_over;  /* a manual failover is under way */
	uint32_t primary; /* SENTINEL_NO_MEMBER: we can name none, and the rest means nothing */
	/* The fit replica with the best priority, but not PRIORITY_NEVER; or SENTINEL_NO_MEMBER. */
	uint32_t successor;
	uint32_t count;
	struct sentinel_member members[SENTINEL_MEMBERS_MAX]; /* the first is this node */
};

struct sentinel_facts { /* what the cluster's view does not have */
	const char *name;
	int32_t port_offset; /* from a member's client port to its sentinel port */
	bool prefers_hostnames;
	bool has_lease;  /* as a primary */
	bool is_leaving; /* a shutdown is under way */
	uint64_t down_after_ms, settle_ms;
};

/* Makes the view. named is the last one that had a primary, or one without if there was none yet.
 * c->facts must be set. */
void sentinel_view_make(struct sentinel_view *view, const struct sentinel_view *named,
			const struct cluster *c, const struct sentinel_facts *facts);
/* Returns whether this node is a primary that may name itself. c->facts must be set. */
bool sentinel_view_names_itself(const struct cluster *c, bool has_lease);
/* Returns the member with this id, or NULL. */
const struct sentinel_member *sentinel_view_find(const struct sentinel_view *view, const char *id);
/* The view must have a primary. */
struct sentinel_place sentinel_view_primary_place(const struct sentinel_view *view);

static inline bool
sentinel_view_has_primary(const struct sentinel_view *view)
{
	return view->primary != SENTINEL_NO_MEMBER;
}
