/* app/data/migration/export/channel.h - a connection between a source and its target, with the
 * bytes that wait for it. With Valkey's protocol the source opens it. With Redis's it is a
 * client's.
 */
#pragma once
#include <stdint.h>

#include "app/data/migration/address_check.h"
#include "app/data/migration/export/spool.h"
#include "app/data/migration/migration.h"
#include "app/net/resp/link.h"

#define CHANNEL_AHEAD (1u << 20) /* bytes that are queued beside those in flight */

struct channel {
	struct migration_lcore *lcore; /* NULL: it is not in use */
	struct link link;
	struct address_check check;
	struct spool out;
};

/* Gives a closed channel to an lcore, inside a barrier. client may be NULL. */
void channel_init(struct channel *c, struct migration_lcore *l, struct client *client);
/* Opens a connection to a node, with TLS if tls-replication is set. Call it in each turn until
 * there is a connection, or link.peer_done is set. */
void channel_connect(struct channel *c, const struct peer *peer, uint64_t now_us);
/* Returns whether the channel is connected, and may carry a password. Poll it until then. */
bool channel_is_ready(struct channel *c, uint64_t now_us);
/* Queues AUTH with masteruser and masterauth. */
void channel_authenticate(struct channel *c);
/* Closes the connection and drops what waits. The channel may connect again. */
void channel_close(struct channel *c, uint64_t now_us);

/* Gives bytes to the connection, and queues those that it does not take now. */
void channel_write(struct channel *c, struct span bytes);
/* Moves bytes from a queue to the connection, as far as there is room. Returns true if it has. */
bool channel_send(struct channel *c, struct spool *from);
/* Returns the bytes that have not left this node, without those of other queues. */
uint64_t channel_unsent(const struct channel *c);
/* Works as link_read_line(), but ignores what a target has sent before a reset. */
const char *channel_read_line(struct channel *c);
