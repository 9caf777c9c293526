/* tests/unit/app/node/requests/fake_conn.h - replaces app/net/tcp/stack.h at link time. The test is
 * the peer of each connection.
 *
 * Every segment has its own allocation, which is overwritten and freed once it is consumed. A call
 * for a connection that has been released fails the test.
 */
#pragma once
#include <sys/queue.h>

#include "app/net/tcp/stack.h"
#include "proto/resp/writer.h"

#define FAKE_PORT 6379

struct conn {
	struct conn_head head; /* must be first: conn_head() */
	bool peer_stalls;      /* set by the test: the peer neither reads nor acknowledges */
	bool released, aborted;

	/* The rest is private to fake_conn.c. */
	struct stack *stack;
	TAILQ_ENTRY(conn) ready_link;
	SLIST_ENTRY(conn) all_link;
	bool ready, corked;
	STAILQ_HEAD(, segment) segments;
	STAILQ_HEAD(, reference) references;
	uint32_t unread;
	char *output, *text;
	size_t read, sent, corked_at, queued; /* offsets in output */
	uint8_t window[RESP_ROOM_MAX];
};

struct stack {
	TAILQ_HEAD(, conn) ready;
	SLIST_HEAD(, conn) all;
};

void fake_stack_init(struct stack *stack);
/* Frees all connections. Each must have been released. */
void fake_stack_free(struct stack *stack);
/* Gives the peers what has been queued for them. */
void fake_stack_transmit(struct stack *stack);

/* These only raise events, which the next turn handles. */
struct conn *peer_connect(struct stack *stack);
void peer_send_bytes(struct conn *conn, const char *bytes, size_t len); /* as one segment */
void peer_send_text(struct conn *conn, const char *text);
void peer_fin(struct conn *conn);
void peer_reset(struct conn *conn);
/* Returns what has arrived since the last call. The text is valid until the next one. */
const char *peer_read(struct conn *conn);

/* Returns whether the node has closed the connection with a FIN. */
static inline bool
peer_got_fin(const struct conn *conn)
{
	return conn->released && !conn->aborted;
}
