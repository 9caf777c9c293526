/* cluster/membership/namesake.h - parts two shards that have one id (RULES.md "Namesakes").
 *
 * A namesake is another primary with our shard id. Just after a failover that is normal. One
 * that has heard us, and neither follows us nor claims our slots, leads a shard of its own. We then
 * give our shard a new id. It is derived from the old one and our node id, so that a replica that
 * has missed the change can recognize it in the message of a sibling.
 */
#pragma once
#include <stdint.h>

struct bus_head;
struct bus_ping;
struct cluster;
struct effects;

#define NAMESAKE_SETTLE_MS 2000 /* until UPDATEs have corrected two primaries that have just met */

/* Returns whether we and this other node are primaries with one shard id. It may be NODE_NONE. */
bool namesake_is(const struct cluster *c, uint32_t node);
/* Pings the namesakes whose answer could end the sharing. */
void namesake_tick(struct cluster *c);
/* Renames our shard if this answer to our PING proves that the sender leads another. */
void namesake_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head,
		      struct effects *out);
/* Takes the new id of our shard from our primary or a sibling. Call it before the heartbeat's role
 * is applied. */
void namesake_on_heartbeat(struct cluster *c, uint32_t sender, const struct bus_ping *ping);
