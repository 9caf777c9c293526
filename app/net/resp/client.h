/* app/net/resp/client.h - one RESP client on one connection: its input and its output.
 *
 *     in place    A command that lies whole in one received mbuf is parsed there.
 *     input       Any other is copied to a buffer, which exists until the command is complete.
 *     blob        The long value of a SET is copied to a blob instead, which its key then
 *                 shares. The buffer has an empty argument in its place.
 *     output      Replies are written straight into the connection's chunks. Beyond its share of
 *                 mbufs (conn_has_its_share()) they go to heap blocks, so that a client that does
 *                 not read costs memory, not mbufs.
 *
 * - Between two turns a client keeps no received mbuf, and no buffer unless a part of a command
 *   has arrived.
 * Only the lcore that has the connection calls these functions.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/exec/server.h"
#include "app/db/store/allocator.h"
#include "app/net/tcp/stack.h"
#include "proto/resp/parser.h"
#include "proto/resp/writer.h"

#define CLIENT_BLOCK_SIZE ((size_t)16 * 1024) /* heap blocks for replies */
#define CLIENT_QUEUED_MAX (1u << 30)          /* limits queued output, whose offsets have 32 bits */
#define CLIENT_INPUT_MIN  1024u
/* This limits the output of a client that has never logged in. Redis allows 16 KB beside the
 * kernel's buffer. Here, replies also count while they await their ACK or the end of a turn. */
#define CLIENT_NO_LOGIN_MAX (64u << 10)
/* This is more than a window, so only a backlog is collected in several steps. */
#define CLIENT_COLLECT_MAX (1u << 20)

/* These say why a client ended. INFO counts all but CLIENT_OPEN, as client_end_NAME. From
 * CLIENT_END_KILLED on, the server has decided it. */
enum client_end : uint8_t {
	CLIENT_OPEN,
	CLIENT_END_PEER,        /* FIN, reset or timeout */
	CLIENT_END_QUIT,        /* after a reply: QUIT, shutdown */
	CLIENT_END_PROTOCOL,    /* after the reply to a protocol error */
	CLIENT_END_KILLED,      /* CLIENT KILL, timeout of idle clients */
	CLIENT_END_OUTPUT,      /* client-output-buffer-limit */
	CLIENT_END_INPUT,       /* client-query-buffer-limit */
	CLIENT_END_NO_MEMORY,   /* for its replies, or for a command */
	CLIENT_END_UNCONFIRMED, /* its output could not be made safe (app/node/requests/cork.c) */
	CLIENT_END_EVICTED,     /* app/db/exec/clients/client_memory.h */
	CLIENT_END_COUNT,
};

/* These say whether a client's replies wait for the replication stream (cork.c). */
enum client_cork : uint8_t {
	CORK_NONE,
	CORK_TURN,  /* until the end of this turn, which shows whether they have to wait */
	CORK_WAITS, /* until the stream is safe; only the rest of its batch is read */
	CORK_OVER,  /* the wait is over: the next turn goes on with its commands */
};

/* These say where the reply to its last write at the service address is (receipts.h). */
enum client_receipt : uint8_t {
	RECEIPT_NONE,   /* the client has it, and is not linked by receipt_link */
	RECEIPT_HELD,   /* it has no fence yet */
	RECEIPT_QUEUED, /* it ends at receipt_position */
	RECEIPT_MOVED,  /* it has been sent to our successor, and is in the list of those */
};

struct client {
	struct conn *conn;
	struct resp_parser parser;
	struct resp_writer writer;
	uint8_t *input; /* NULL: nothing collected */
	size_t taken;   /* bytes of the current source that parsed commands used */
	uint8_t *block; /* heap block being written; NULL: writing into the connection */
	const struct config *config; /* that of its lcore's server */
	uint32_t soft_at_s;          /* when output passed the soft limit; 0: it is below */
	bool beyond_limit;           /* it ends because its buffers are too large */
	bool in_group;               /* some of its commands wait for execution */
	bool half_closed;            /* the peer sends no more, because of a FIN or a reset */
	bool reads_on;               /* client_read_on() */
	/* Its command that waits or runs elsewhere, or NULL. Nothing is parsed meanwhile. */
	struct waiter *waiter;
	enum client_end end;
	enum client_cork cork; /* not CORK_NONE: linked in that list of serve */
	uint8_t postponed;     /* enum verdict: why its next command could not run so far */
	uint8_t urgent_tries;  /* of that command, after a long wait for its slot */
	bool is_parked;        /* it is linked by park_link, and nothing is parsed */
	bool is_reset;         /* the connection has ended, so its replies go nowhere */
	bool has_backlog;      /* it reads on, or has yet to run what it received that way */
	bool lingers;          /* it has ended, and stays until its output is safe and has left */
	/* cork_link and the next six fields are used only while cork is not CORK_NONE. */
	TAILQ_ENTRY(client) cork_link;
	uint32_t cork_position; /* CORK_WAITS: the end of the output that has a fence */
	bool cork_again;        /* later output needs a fence of its own */
	bool had_fence;         /* CORK_TURN: its batch goes on */
	uint16_t
		fence_number; /* its last fence in the lcore's count; 0: none. It is always valid */
	uint64_t cork_offset, corked_at_us; /* CORK_WAITS: the offset it waits for; since when */
	struct session session;
	struct allocator *allocator;
	size_t input_from, input_len, input_size; /* input[from, len) is not consumed yet */
	uint64_t moved;                           /* what client_moves() saw last */
	STAILQ_ENTRY(client) closing_link;
	bool is_closing;              /* it is linked by closing_link */
	struct buffer_sizes *largest; /* server_largest() of its lcore's server */
	struct server *server;
	/* These are the position of session.long_argument in argv, and its bytes so far. */
	uint32_t blob_index;
	size_t blob_filled;
	uint64_t first_fence, batch_until_us; /* cork.c "One fence for a batch" */
	enum client_receipt receipt;
	uint32_t receipt_position;
	TAILQ_ENTRY(client) receipt_link;
	/* The rest is used only while its command is postponed. */
	TAILQ_ENTRY(client) park_link;
	uint64_t parked_at_us;
	uint32_t parked_slot; /* with VERDICT_SLOT: the busy lock */
};

/* Every command reads so many bytes at the start of the struct. */
#define CLIENT_HOT_SIZE (offsetof(struct client, session) + SESSION_HOT_SIZE)
static_assert(CLIENT_HOT_SIZE <= 256, "four lines are fetched for every segment");

/* Only collected input can have one, so most commands read nothing beyond CLIENT_HOT_SIZE. */
static inline bool
client_has_long_argument(const struct client *client)
{
	return client->input != NULL && client->session.long_argument != NULL;
}

static inline struct client *
client_of_session(const struct session *session)
{
	return (struct client *)((char *)(uintptr_t)session - offsetof(struct client, session));
}

/* Returns the NAME of the counter client_end_NAME. */
const char *client_end_name(enum client_end end);
/* Creates the client of a connection, with its session. Returns NULL without memory. */
struct client *client_open(struct server *server, struct allocator *allocator, struct conn *conn,
			   uint64_t now_ms);
/* Frees the client, but not its connection. */
void client_free(struct server *server, struct client *client);

/* Returns the bytes to parse next: those in the input buffer, else those of the first unread mbuf.
 * The span is empty if there are none. */
struct span client_source(struct client *client);
/* Completes argv, which the parser has just filled from the source at offset taken. */
static inline void
client_place_argument(const struct client *client, struct span *argv)
{
	if (!client_has_long_argument(client) || client->taken > 0)
		return;
	const struct blob *blob = client->session.long_argument;
	argv[client->blob_index] = (struct span){blob->bytes, blob->len};
}
/* Drops the first taken bytes of the source, and sets taken to 0. What follows them stays where it
 * is until client_collect(), or until client_take() has dropped it too. */
void client_take(struct client *client);
/* Copies what has arrived to the input buffer, up to CLIENT_COLLECT_MAX bytes. want is the least
 * that the first command needs, as the parser has just returned it, or 0. Returns false without
 * memory, or if the input exceeds limit; in that case it sets beyond_limit. */
bool client_collect(struct client *client, size_t want, size_t limit);
/* Returns whether a long argument is still arriving, so that there is nothing new to parse. */
bool client_awaits_argument(const struct client *client);
/* While a client waits for a key, all its input is received, as in Redis. Otherwise its FIN could
 * stay behind a closed window, and it would pop an element that nobody gets. */
void client_read_on(struct client *client, bool reads_on);
/* Counts that input. Beyond client-query-buffer-limit it sets beyond_limit, and returns false. */
bool client_check_unread(struct client *client);
/* Returns whether the client has a command under way, or its buffers have changed since the last
 * call. A blocked command with much input or output does not count. This is serve_hooks.moves. */
bool client_moves(struct session *session);
/* Returns the writer of the client's replies. This is serve_hooks.writer. */
struct resp_writer *client_writer(struct session *session);
/* Updates the accounting of output. Call it when the peer has acknowledged some. */
void client_drained(struct client *client);
/* Returns whether the client's output is beyond the hard limit of its class, or has been beyond the
 * soft limit for too long. It is not for replicas. */
bool client_exceeds_limits(struct client *client, uint64_t now_us);
/* Hands the replies written so far to the connection. Returns false if the writer has failed. */
bool client_flush(struct client *client);
