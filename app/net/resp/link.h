/* app/net/resp/link.h - a connection on which this node talks RESP to another node: to its primary,
 * to the other side of a slot migration, or to the target of MIGRATE.
 *
 *     closed --link_connect()--> connecting --> connected --> peer_done --link_close()--> closed
 *        '-----link_adopt()-----------------------^
 *
 * A link belongs to one data lcore, and must not move while it is open. Other lcores may read
 * peer_done, and use the link inside a barrier.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/base/span.h"

#define LINK_LINE_MAX 256u /* longer lines are cut */

struct client;
struct config;
struct conn;
struct reader;
struct server;
struct stack;

enum link_status {
	LINK_OK,
	LINK_RESOLVING, /* ask again after RESOLVER_POLL_US */
	/* The others are failures. */
	LINK_NO_ADDRESS,
	LINK_NOT_UNICAST, /* a loopback, multicast or reserved address */
	LINK_OWN_ADDRESS,
	LINK_NONE_FREE, /* no connection or local port is left */
};

struct link_peer {
	struct span host;
	struct address address; /* none: the host is not resolved yet */
	uint16_t port;
	bool tls;
};

struct link {                  /* all zero: closed */
	struct conn *conn;     /* NULL: not yet, or no longer */
	struct client *client; /* not NULL: conn is that client's */
	/* Is called after the flags below have been set for CONN_* events. It may close the link.
	 * NULL: the owner looks at the flags in each turn. */
	void (*on_event)(struct link *link, uint8_t events, uint64_t now_us);
	void *owner;
	bool connected;
	_Atomic bool peer_done; /* no more bytes will arrive, or link_connect() has failed */
	bool ended;             /* CONN_END has come */
	size_t line_len;
	char line[LINK_LINE_MAX];
};

/* Sets the peer's address unless it has one, and checks that this node can connect to it. */
enum link_status link_resolve(struct server *server, struct link_peer *peer);
/* Does the same, and begins to connect a closed link. */
enum link_status link_connect(struct link *link, struct server *server, struct stack *stack,
			      struct link_peer *peer, uint64_t now_us);
/* Takes over the connection of a client, until link_close() or link_lose_client(). */
void link_adopt(struct link *link, struct client *client);
/* Call this when that client is about to be freed. */
void link_lose_client(struct link *link);
/* Passes the events of a connection with conn_head.is_link to its link. */
void link_event(struct conn *conn, uint8_t events, uint64_t now_us);
/* Closes the connection, if there is one. Without resets, queued bytes are still delivered. */
void link_close(struct link *link, struct server *server, bool resets, uint64_t now_us);

/* Returns how many of the bytes the connection has taken. Up to RESP_ROOM_MAX bytes are taken whole
 * or not at all. */
[[nodiscard]] size_t link_send(struct link *link, struct span bytes);
/* The first sends the first count of a command's argc arguments, and the second further ones. After
 * they have returned false, the link must be closed. */
[[nodiscard]] bool link_send_command(struct link *link, const struct span *argv, uint32_t count,
				     uint32_t argc);
[[nodiscard]] bool link_send_words(struct link *link, const struct span *argv, uint32_t count);
/* Makes AUTH with masteruser and masterauth, and returns the number of its words. */
uint32_t link_auth_words(const struct config *config, struct span argv[3]);
/* Sends that AUTH if there is a password. It returns as link_send_command() does. */
bool link_log_in(struct link *link, const struct config *config);

/* Returns the next whole line without its end, or NULL. It is valid until the next call. */
const char *link_read_line(struct link *link);
/* Moves at most max bytes that have arrived to a reader. Returns their number, or -1 if the reader
 * has no memory. TCP slows the peer down as long as bytes are not taken. */
int64_t link_read(struct link *link, struct reader *reader, size_t max);
