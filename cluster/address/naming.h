/* cluster/address/naming.h - the slot map names a shard's service address for its primary, so that
 * a failover does not change the map.
 *
 * Each member tells all Pollis nodes the address in its heartbeats, and they repeat what the
 * primary has told them. So the map is the same at every node, and names a winner's address at
 * once. A stock winner tells none, and is named by its own. Nothing is stored.
 *
 * - Rule "No name without a lease". A member tells the address only if a replaced primary would
 *   fall silent by itself: with sync-replication, or with self-fencing among three shards.
 * - Rule "One node has the name". A replaced primary does not get it. An emptied one keeps it.
 */
#pragma once
#include <stdint.h>

struct bus_ping;
struct cluster;
struct node;
struct service_endpoint;

/* Takes our own endpoint from the configuration. Call it before each step. */
void naming_follow_config(struct cluster *c);
void naming_on_heartbeat(struct cluster *c, uint32_t sender, const struct bus_ping *ping);
/* Stock nodes would log the extensions. */
bool naming_is_sent_to(const struct cluster *c, const struct node *n);
/* Returns what clients are given for the node, or nullptr if that is its own address. */
const struct service_endpoint *naming_of(const struct cluster *c, const struct node *n);
/* Returns whether a primary of another shard is named by this IP address. */
bool naming_is_taken(const struct cluster *c, const char *ip);
/* Returns whether the node is a primary without slots, beside one of its shard that has some. */
bool naming_is_replaced(const struct cluster *c, const struct node *n);
