/* cluster/address/standing.h - what the elections allow a node to do with its shard's address.
 *
 * - Rule "Speak while you may reply". The primary of an asynchronous shard speaks while it may
 *   answer clients (RULES.md "Self-fencing" and "Hold and disregard"). One that has offered its
 *   role only answers questions, and so yields to the first claim.
 * - Rule "Redirect before the address moves". In a handover of a cluster's shard, the requests that
 *   the old primary has held need their MOVED, and the address would take their connections away.
 *   So the winner waits until no member that it hears has clients, at most STANDING_WAIT_US.
 *
 * Times are monotonic microseconds.
 */
#pragma once
#include <stdint.h>

#include "cluster/address/holder.h"

struct choice;
struct cluster;

constexpr uint64_t STANDING_WAIT_US = HOLDER_YIELD_US / 2;
/* A busy client is between two requests half of the time. It sends its next one within this. */
constexpr uint64_t STANDING_QUIET_US = 10'000;

enum standing : uint8_t { /* see struct holder_facts */
			  STANDING_NONE,
			  STANDING_ECHOED,
			  STANDING_LEASED,
};

struct address_handover {  /* all zero at first */
	bool is_offered;   /* our primary has offered us its role, and we may have won it since */
	uint64_t until_us; /* the end of our wait as the winner; 0: it has not begun */
	uint64_t answered_us; /* when we, as the old primary, had first answered all; 0: not yet */
};

/* This is for a shard without sync-replication. The view needs its facts. */
enum standing standing_without_consent(const struct cluster *c, uint64_t now_us);
/* Returns whether a node that may speak has to wait for its predecessor. Call it in each turn. */
bool standing_awaits_predecessor(struct address_handover *h, const struct cluster *c,
				 const struct choice *choice, bool may_speak, uint64_t now_us);
/* Returns whether our successor is to wait for us. owes_replies: a data lcore has yet to redirect a
 * request at the address, or to deliver that reply. Call it in each turn. */
bool standing_has_clients(struct address_handover *h, enum holder_state state, bool owes_replies,
			  uint64_t now_us);
