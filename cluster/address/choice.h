/* cluster/address/choice.h - which service address a shard uses. The directive is only a wish, as
 * that of sync-replication is, so the members may be configured in any order.
 *
 * Each member tells the others its wish, and the newest choice that it knows. Only a primary that
 * may speak (holder.h) makes a new choice, and all take the one with the greatest number. So a
 * member whose wish differs still serves the shard's address if it wins.
 *
 * - Rule "All must agree". The use of an address changes or ends when all members have just named
 *   the same wish.
 * - Rule "The absent do not delay a start". Nothing is stored, so a shard whose members have all
 *   restarted begins anew. It then needs its address even if one member stays down. But a
 *   founder, which knows of no member yet, waits for one. In a cluster it waits for one or for a
 *   slot, since it may be about to become a replica.
 * - Rule "The choice stays with its shard". A node that changes its shard forgets the choice. Only
 *   a holder whose shard gets another id, as by CLUSTER RESET, keeps it.
 *
 * A node without a wish that knows of no choice sends nothing, and so counts as differing.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"
#include "proto/bus/service.h"

struct cluster;
struct node;

constexpr unsigned CHOICE_MEMBERS_MAX = 16; /* other nodes of the shard */
constexpr uint64_t CHOICE_REPEAT_MS = 1000;
constexpr uint64_t CHOICE_FRESH_MS = 3 * CHOICE_REPEAT_MS;

struct choice_member {
	bool in_use;
	struct node_id id;
	struct service_status status;
	uint64_t heard_ms;   /* of that status; 0: none has come */
	bus_link link;       /* on which we have told it our own */
	uint64_t tell_at_ms; /* when to do that again */
};

struct choice { /* all zero at first */
	struct service_status own;
	struct node_id shard;
	uint64_t view_version, scan_at_ms; /* of the last search for members, and the next */
	struct choice_member members[CHOICE_MEMBERS_MAX];
};

/* Returns whether the node has nothing to do until it gets a wish, or hears of one. */
bool choice_is_idle(const struct choice *choice, const struct service_address *wished);
/* Call it in each turn, and before a status is taken. */
void choice_follow_shard(struct choice *choice, const struct cluster *c, bool holds);
/* Follows the view and the wish, and decides if that is due. Call it in each turn. */
void choice_run(struct choice *choice, const struct cluster *c, const struct service_wish *wish,
		bool may_speak, uint64_t now_ms);
/* Returns the place of a node among the members, and gives it one if it has none. It returns
 * CHOICE_MEMBERS_MAX for a node of another shard, and if all places are taken. */
unsigned choice_place_of(struct choice *choice, const struct cluster *c, uint32_t node);
void choice_on_status(struct choice *choice, unsigned place, const struct service_status *status,
		      uint64_t now_ms);
void choice_note_probed(struct choice *choice);
void choice_note_clients(struct choice *choice, bool has_clients);
/* Returns whether a member with a link has just told us that it has clients at the address. */
bool choice_hears_of_clients(const struct choice *choice, const struct cluster *c, uint64_t now_ms);
/* Returns the link for our messages to a member, or 0. */
bus_link choice_link(const struct choice *choice, const struct cluster *c, unsigned place);
/* Returns whether choice->own is to be sent on the member's link now, and counts it as sent. */
bool choice_tells(struct choice *choice, unsigned place, bus_link link, uint64_t now_ms);
/* Returns whether a member has just sent its status, and so understands reports. */
bool choice_is_heard(const struct choice *choice, unsigned place, uint64_t now_ms);
/* Returns a member that runs and whose wish is not ours, or NULL. */
const struct choice_member *choice_differing(const struct choice *choice, const struct cluster *c,
					     uint64_t now_ms);
