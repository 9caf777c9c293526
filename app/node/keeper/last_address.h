/* app/node/keeper/last_address.h - the keeper's part in the service address. It acts as a node that
 * is no primary any more (cluster/address/holder.h): it never speaks for the address, and leaves
 * its clients alone until the successor has announced it. */
#pragma once
#include <stdint.h>

#include "app/net/tcp/final_resets.h"
#include "cluster/address/holder.h"

struct last_address {           /* all zero at first */
	enum service_mode mode; /* the node's last one; set it before last_address_begin() */
	struct holder holder;
	bool ends_clients;
	struct service_syns syns;
	uint32_t next_syn, end_syn; /* those that are due */
};

void last_address_begin(struct last_address *l, uint64_t now_us);
/* Returns whether the clients at the address must not be reset yet. */
bool last_address_yields(const struct last_address *l);
/* Returns whether the segment is for the address, and must not be refused. */
bool last_address_takes(struct last_address *l, const struct packet *segment);
void last_address_hear(struct last_address *l, const struct service_heard *heard, uint64_t now_us);
/* Returns true once, when the clients are to be reset. A keeper that leaves waits no longer. */
bool last_address_ends_clients(struct last_address *l, uint64_t now_us, bool leaves);
/* Writes the next tickle that is due, or returns false. */
bool last_address_tickle(struct last_address *l, const struct packet_host *host,
			 struct final_frame *out);
