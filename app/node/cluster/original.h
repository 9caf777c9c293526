/* app/node/cluster/original.h - finds out whether this node's folder is a copy of one that is in
 * use (cluster/RULES.md "Copied folder").
 *
 *     NONE --our former address, or one that a peer tells--> SOUGHT --our own key--> FOUND
 *       ^--------------------any other answer, or silence--------'
 *
 * This is only the state. The gate (gate.h) reports what it hears, and knock.c dials and ends the
 * node. All zero: the node seeks nothing, and asks nobody.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"

/* An address that is silent for this long has no original. Peers are asked for as long after the
 * first of them has answered. */
constexpr uint64_t ORIGINAL_PATIENCE_MS = 1000;
constexpr unsigned ORIGINAL_SEARCHES_MAX = 3; /* of one process */
constexpr unsigned ORIGINAL_LINKS = 2;

enum original_state : uint8_t { ORIGINAL_NONE, ORIGINAL_SOUGHT, ORIGINAL_FOUND };

enum search_end {
	SEARCH_OWN_KEY,
	SEARCH_NO_ORIGINAL, /* another server answers there, or this process */
	SEARCH_UNREACHED,
};

struct original {
	enum original_state state;
	uint64_t asks_until_ms; /* UINT64_MAX: no peer has answered yet */
	unsigned searches;
	struct node_id knock; /* the sender of KNOCK in all searches; nobody: none was sent */

	/* These belong to the last search. */
	char host[BUS_IP_LEN];
	uint16_t cport;
	uint64_t silent_since_ms;
	bool is_dialled; /* else the links are of a search that is over */
	bus_link links[ORIGINAL_LINKS];
};

/* Begins the checks of a node whose nodes.conf names other nodes, and this address as its own. */
void original_begin(struct original *o, const char host[BUS_IP_LEN], uint16_t cport,
		    uint64_t now_ms);
/* Seeks the original at this address, unless that is empty or the last one that was tried. */
void original_seek(struct original *o, const char host[BUS_IP_LEN], uint16_t cport,
		   uint64_t now_ms);
void original_end_search(struct original *o, enum search_end end);
/* Ends the search if the address has been silent for long enough. */
void original_expire(struct original *o, uint64_t now_ms);
/* Returns whether this link was dialled by a search, which may be over. */
bool original_has_link(const struct original *o, bus_link link);
/* Takes the answer on such a link, or its end. */
void original_on_link(struct original *o, enum search_end end);
/* Notes that a peer has answered a KNOCK. */
void original_on_peer(struct original *o, uint64_t now_ms);

/* Returns whether an original may run, so that this node must not act under its id. */
static inline bool
original_is_possible(const struct original *o)
{
	return o->state != ORIGINAL_NONE;
}

/* Returns whether a new link asks its peer where that hears us. */
static inline bool
original_is_asked_for(const struct original *o, uint64_t now_ms)
{
	return now_ms < o->asks_until_ms;
}
