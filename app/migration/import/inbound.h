/* app/migration/import/inbound.h - a connection on which a source sends its slots, and the bytes
 * that have come on it.
 *
 * It is a client that has sent ESTABLISH, or a connection that we have opened. Bytes are taken from
 * the connection only as fast as they are applied, so TCP slows the source down.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/server/replay/reader.h"
#include "proto/base/address.h"
#include "proto/base/span.h"

struct client;
struct conn;
struct repl_lcore;

struct inbound {               /* all zero: closed */
	struct conn *conn;     /* NULL: none */
	struct client *client; /* not NULL: conn is that client's */
	bool connected;
	bool peer_done; /* no more bytes will arrive */
	bool ended;     /* CONN_END has come */
	struct reader reader;
};

enum inbound_read { READ_SOME, READ_NOTHING, READ_NO_MEMORY };

/* Takes over a client's input. */
void inbound_adopt(struct inbound *in, struct repl_lcore *l, struct client *client);
/* Begins to connect. Returns false if that has failed at once. */
bool inbound_connect(struct inbound *in, struct repl_lcore *l, struct address address,
		     uint16_t port, const char *host);
/* Notes the events of a connection that we have opened. */
void inbound_event(struct inbound *in, uint8_t events);
/* Closes the connection, if there is one, and frees the buffer. */
void inbound_close(struct inbound *in, struct repl_lcore *l);

/* Moves arrived bytes to the reader. */
enum inbound_read inbound_read(struct inbound *in);
/* Takes the next line, without its end. Returns false if none is complete. */
bool inbound_take_line(struct inbound *in, struct span *line);

/* These send the header of a command that has argc arguments, and some of those arguments. They
 * return false if the connection takes no more. */
bool inbound_send_header(struct inbound *in, uint32_t argc);
bool inbound_send_words(struct inbound *in, const struct span *argv, uint32_t count);
