/* proto/inet/routes.h - a cache of the kernel's answers about routes. One thread writes it, and all
 * lcores read it without waiting.
 *
 * The key is a flow without the client's port, so a peer's connections share an entry. A new entry
 * may push out any other one.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/inet/flow.h"

#define ROUTES_MAX  8192
#define ROUTES_WAYS 4 /* entries in which a key may be */
#define ROUTE_WORDS 6

struct route {
	struct address hop; /* of either family; ADDRESS_NONE: only the kernel can send there */
	uint32_t mtu;       /* 0: not even the kernel can */
};

struct routes {                      /* zeroed: empty */
	uint64_t secret;             /* random, so that nobody can choose peers that collide */
	_Atomic uint32_t generation; /* raised when the route of an entry changes */
	uint32_t pushed_out;
	/* The source address of a family that had none at the start. It is set only once. */
	const struct address *_Atomic late_address[ADDRESS_FAMILIES];
	struct route_entry {
		_Atomic uint32_t version; /* odd while it is written */
		_Atomic uint64_t words[ROUTE_WORDS];
	} at[ROUTES_MAX];
};

static inline struct flow
routes_key(struct flow flow)
{
	flow.remote_port = 0;
	return flow;
}

/* Returns false if there is no entry, or if it is being written. */
bool routes_find(const struct routes *routes, const struct flow *key, struct route *route);

/* These two are for the writer. */
void routes_put(struct routes *routes, const struct flow *key, const struct route *route);
/* Returns false if the entry at that index is empty. */
bool routes_key_at(const struct routes *routes, uint32_t index, struct flow *key);
