/* app/client/client.h - one RESP client on one connection: what has arrived,
 * and where its replies go.
 *
 *     in place    commands that lie whole in one received mbuf are parsed where they are
 *     input       others are collected here; the buffer exists only until the command is complete
 *     output      replies are written straight into the connection's chunks; beyond
 *                 its share (conn_has_its_share()) they go to heap
 *                 blocks, so that a client that does not read costs memory, not mbufs
 *
 * C1  Between two turns a client holds no received mbuf, and no buffer unless a part of a command
 *     has arrived.
 * Used by one lcore.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/cmd/server.h"
#include "app/net/stack.h"
#include "app/store/allocator.h"
#include "proto/resp/parser.h"
#include "proto/resp/writer.h"

#define CLIENT_BLOCK_SIZE ((size_t)16 * 1024) /* heap blocks for replies */
#define CLIENT_QUEUED_MAX (1u << 30) /* most that is ever queued: stream offsets have 32 bits */
#define CLIENT_INPUT_MIN  1024u

/* Why it ended. All but CLIENT_OPEN are counted in INFO as client_end_NAME. */
enum client_end {
	CLIENT_OPEN,
	CLIENT_END_PEER,      /* FIN, reset or timeout */
	CLIENT_END_QUIT,      /* after a reply: QUIT, shutdown */
	CLIENT_END_PROTOCOL,  /* after the reply to a protocol error */
	CLIENT_END_KILLED,    /* CLIENT KILL, timeout of idle clients */
	CLIENT_END_OUTPUT,    /* client-output-buffer-limit */
	CLIENT_END_INPUT,     /* client-query-buffer-limit */
	CLIENT_END_NO_MEMORY, /* for its replies, or for a command */
	CLIENT_END_COUNT,
};

/* Do its replies wait for the replication stream? (serve_cork.c) */
enum client_cork {
	CORK_NONE,
	CORK_TURN,  /* until the end of this turn, which shows whether they have to wait */
	CORK_WAITS, /* until the stream has left; no further command of the client is read */
	CORK_OVER,  /* the wait is over: the next turn goes on with its commands */
};

struct client {
	struct conn *conn;
	struct allocator *allocator;
	struct resp_parser parser;
	struct resp_writer writer;
	uint8_t *input;                           /* NULL: nothing collected */
	size_t input_from, input_len, input_size; /* start, end of the bytes left; size */
	size_t taken;   /* bytes of the current source that parsed commands used */
	uint8_t *block; /* heap block being written; NULL: writing into the connection */
	const struct config *config; /* of its lcore's server */
	uint32_t soft_at_s;          /* since when (s) beyond the soft limit; 0: it is not */
	bool beyond_limit;           /* it ends because its buffers are too large */
	bool in_group;               /* some of its commands wait for execution */
	/* The peer has sent a FIN: the client ends when its commands are answered, or when one of
	 * them would have to wait. */
	bool half_closed;
	/* Its commands that run elsewhere; nothing is parsed meanwhile. NULL: none. */
	struct remote_call *remote_call;
	uint64_t moved;         /* what client_moves() saw last */
	uint8_t protocol_error; /* enum resp_status; RESP_OK: none */
	uint8_t end;            /* enum client_end; not CLIENT_OPEN: linked in serve->closing */
	uint8_t cork;           /* enum client_cork; not CORK_NONE: linked in that list of serve */
	STAILQ_ENTRY(client) closing_link;
	struct session session;
	/* Used only while its replies may have to wait for the replication stream. */
	TAILQ_ENTRY(client) cork_link;
	uint64_t cork_offset, corked_at_us; /* CORK_WAITS: the offset it waits for; since when */
	struct buffer_sizes *largest;       /* of its lcore's server */
};

/* The first bytes, which every command reads. */
#define CLIENT_HOT_SIZE (offsetof(struct client, session) + SESSION_HOT_SIZE)
_Static_assert(CLIENT_HOT_SIZE <= 256, "four lines are fetched for every segment");

static inline struct client *
client_of_session(const struct session *session)
{
	return (struct client *)((char *)(uintptr_t)session - offsetof(struct client, session));
}

/* The name for counters. */
const char *client_end_name(enum client_end end);
/* NULL: no memory. */
struct client *client_open(struct server *server, struct allocator *allocator, struct conn *conn,
			   uint32_t local_address, uint64_t now_ms);
/* Frees the client, but not its connection. */
void client_free(struct server *server, struct client *client);

/* The bytes to parse next: what is collected, else the first unread mbuf; len 0: nothing. */
struct span client_source(struct client *client);
/* Drops the first taken bytes of the source, and sets taken to 0. What follows them stays where it
 * is until client_collect(), or until client_take() has dropped it too. */
void client_take(struct client *client);
/* Collects all that has arrived; want: bytes the command needs at least, 0: unknown.
 * False: no memory, or beyond limit. */
bool client_collect(struct client *client, size_t want, size_t limit);
/* struct server_hooks.moves */
bool client_moves(struct session *session);
/* struct server_hooks.writer */
struct resp_writer *client_writer(struct session *session);
/* Called when its peer has acknowledged output. */
void client_drained(struct client *client);
/* Hands the replies written so far to the connection. False: the writer has failed. */
bool client_flush(struct client *client);
