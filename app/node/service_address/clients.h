/* app/node/service_address/clients.h - the holder tells the other members who its clients are. Only
 * that lets its successor reach a client that is idle, blocked or subscribed.
 *
 *     tables of the data lcores --changed places--> a feed for each member --reports--> a copy
 *
 * A place in a report is index * lcores + lcore. Reports use the bus, and not the replication
 * stream, which files and stock replicas get too. A client that connects in a lost host's last
 * milliseconds is in no copy. On a shared interface that can be 50 ms, since a report waits for the
 * ACK of the one before.
 */
#pragma once
#include <stdint.h>

#include "app/net/tcp/service.h"
#include "proto/bus/service.h"

struct allocator;

struct client_copy { /* of one member's table; all zero: empty */
	struct service_client *at;
	uint32_t size;  /* places */
	uint32_t count; /* those with a client */
};

struct client_feed { /* what one member lacks; all zero: there is no feed */
	uint64_t link;
	/* These have a bit for each place. Their word w * lcores + lcore is that table's word w. */
	uint64_t *changed, *filled; /* filled: the member has a client there */
	uint32_t next;              /* the word at which the next report begins */
	bool is_new, lags;
};

struct client_tables {
	struct service_shared *shared;
	unsigned lcores;
	struct allocator *allocator;
};

/* Without memory, the rest of the report is left out. */
void client_copy_apply(struct client_copy *copy, const struct service_report *report,
		       struct allocator *a);
void client_copy_free(struct client_copy *copy, struct allocator *a);

/* Begins a feed of all clients. Returns false without memory. */
bool client_feed_open(struct client_feed *feed, const struct client_tables *tables, uint64_t link);
void client_feed_close(struct client_feed *feed, const struct client_tables *tables);
/* Moves the tables' changes to the open ones of these feeds. Returns whether there were any. */
bool client_feeds_collect(struct client_feed *feeds, unsigned count,
			  const struct client_tables *tables);
/* Fills the next report, and counts it as sent. Returns false if there is nothing to tell. */
bool client_feed_next(struct client_feed *feed, const struct client_tables *tables,
		      struct service_report *report);
/* Returns the number of clients in the tables. */
uint32_t client_tables_count(const struct client_tables *tables);
