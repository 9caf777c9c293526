/* app/data/migration/checks.h - whether a migration may begin, by the slot table. Both sides use
 * these checks. A function that fails has written the stock server's error to w. The code is
 * pure. */
#pragma once
#include <stdint.h>

#include "app/data/migration/ranges.h"
#include "app/data/stream/peers.h"

/* Returns the index of the node that serves a slot: 0 for this node, PEER_NONE for none. */
uint32_t slot_owner(const struct slot_table *slots, unsigned slot);
/* Returns the index of the node that serves all these slots, or PEER_NONE. */
uint32_t ranges_owner(const struct slot_table *slots, struct slot_ranges ranges);

bool has_open_slot(const struct slot_table *slots);

/* Checks that this node is a primary, and that CLUSTER SETSLOT has opened no slot. */
bool check_node_valkey(const struct slot_table *slots, struct resp_writer *w);
bool check_target_redis(const struct slot_table *slots, struct resp_writer *w);
/* Unlike in Redis, a source may be importing other slots. */
bool check_source_redis(const struct slot_table *slots, struct resp_writer *w);
/* These work as ranges_owner(), and fail with PEER_NONE. */
uint32_t check_owner_valkey(const struct slot_table *slots, struct slot_ranges ranges,
			    struct resp_writer *w);
uint32_t check_owner_redis(const struct slot_table *slots, struct slot_ranges ranges,
			   struct resp_writer *w);
/* Checks that neither the partner nor a live owner of slots is another primary with our shard id,
 * by which a handover tells its sides apart (cluster/RULES.md "Namesakes"). */
bool check_shard_id(const struct peers *peers, uint32_t partner, struct resp_writer *w);
