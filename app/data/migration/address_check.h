/* app/data/migration/address_check.h - holds a password back until the bus has confirmed that the
 * node which we have dialled is still at that address (cluster/RULES.md "The node at the primary's
 * address"). After the loss of a host, its link can seem up while another server has the address.
 */
#pragma once
#include <stdint.h>

#include "app/data/stream/peers.h"

struct link;
struct migration_lcore;

struct address_check { /* all zero: it has passed */
	bool is_due;
	struct node_id node;
	char ip[BUS_IP_LEN];
	uint16_t port;
	uint64_t connected_us, probe_at_us; /* 0: the connection is not established yet */
};

/* Call this when a peer is dialled. Without masterauth or a secret, the check passes at once. */
void address_check_begin(struct address_check *check, const struct migration_lcore *l,
			 const struct peer *peer);
/* Returns whether the link is connected and may carry a password. Poll it until then. */
bool address_check_passes(struct address_check *check, const struct migration_lcore *l,
			  const struct link *link, uint64_t now_us);
