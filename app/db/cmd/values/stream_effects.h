/* app/db/cmd/values/stream_effects.h - what reading from a group changes: when its consumer was
 * seen, and what replicas get.
 *
 *     XREADGROUP, XCLAIM, XAUTOCLAIM  ->  XCLAIM of each entry, with time, deliveries and the
 *                                         group's last ID; XGROUP SETID, XGROUP CREATECONSUMER
 *
 * Callers feed between feed_begin() and feed_end(), so that several commands become one
 * transaction.
 */
#pragma once
#include "app/db/store/stream_group.h"
#include "proto/base/span.h"

struct members;
struct server;

struct group_place { /* a group, and the key and name under which it is found */
	struct span key, name;
	struct stream_group group;
};

/* Finds the consumer in the group, or creates it, and sets its seen time to now. PUT_OLD: it
 * existed. PUT_NEW: it is new, and replicas have not been told. PUT_FULL: no memory. */
enum put_result see_consumer(const struct members *m, const struct group_place *g, struct span name,
			     struct stream_consumer *c);
/* Records that the consumer has been given entries. The same command must have seen it. */
void activate_consumer(const struct members *m, const struct group_place *g, struct span name,
		       struct stream_consumer *c);
/* Makes the entry pending at replicas as p says. If it was deleted from the stream, they drop it
 * from the pending entries. */
void feed_claim(struct server *server, const struct group_place *g, const struct stream_value *s,
		const struct stream_pending *p);
/* Feeds XACK of one entry. */
void feed_ack(struct server *server, struct span key, struct span group, struct stream_id id);
/* Feeds a command that only Redis 8 and Pollis have. Older replicas ignore it (feed.h). */
void feed_newer(struct server *server, const struct span *argv, uint32_t argc);
/* Feeds XCFGSET with both settings: a replica's stream may have inherited other ones. */
void feed_idmp_settings(const struct members *m);
/* Feeds the group's last delivered ID and entries read. */
void feed_group_position(struct server *server, const struct group_place *g);
/* Feeds XGROUP CREATECONSUMER, for a new consumer that no XCLAIM may tell replicas of. */
void feed_new_consumer(struct server *server, const struct group_place *g, struct span consumer);
