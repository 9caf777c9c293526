/* app/migration/import/inbound.c - one buffer, which is small enough to stay in the cache unless a
 * command needs more. */
#include "app/migration/import/inbound.h"

#include <stdio.h>
#include <string.h>

#include "app/client/client.h"
#include "app/repl/repl.h"
#include "proto/base/number.h"

void
inbound_adopt(struct inbound *in, struct repl_lcore *l, struct client *client)
{
	*in = (struct inbound){.conn = client->conn, .client = client, .connected = true};
	in->reader = (struct reader){.server = l->server, .source = REPLAY_MIGRATION};
	client->session.flags |= SESSION_MIGRATION | SESSION_IMPORTS;
}

bool
inbound_connect(struct inbound *in, struct repl_lcore *l, struct address address, uint16_t port,
		const char *host)
{
	in->reader = (struct reader){.server = l->server, .source = REPLAY_MIGRATION};
	in->conn = stack_connect(l->stack, address, port, NULL, l->now_us);
	if (server_config(l->server)->tls_replication)
		in->conn = conn_secure(in->conn, span_of(host));
	return in->conn != NULL;
}

void
inbound_event(struct inbound *in, uint8_t events)
{
	in->connected |= (events & CONN_CONNECTED) != 0;
	in->peer_done |= (events & (CONN_PEER_DONE | CONN_END)) != 0;
	in->ended |= (events & CONN_END) != 0;
}

void
inbound_close(struct inbound *in, struct repl_lcore *l)
{
	if (in->client != NULL) {
		in->client->session.flags &= ~(uint32_t)SESSION_MIGRATION;
		in->client->session.flags |= SESSION_CLOSE_NOW;
		server_add_wants(l->server, SERVER_WANT_SWEEP);
	} else if (in->conn != NULL) {
		if (!in->ended && (!in->connected || conn_unread(in->conn) > 0))
			conn_abort(in->conn);
		conn_release(in->conn, l->now_us);
	}
	reader_free(&in->reader);
	*in = (struct inbound){0};
}

/* ---- receiving ---- */

/* A client may have collected bytes that came behind its ESTABLISH. */
static size_t
take_collected(struct inbound *in)
{
	struct span collected = client_source(in->client);
	size_t len = collected.len < in->reader.in.size - in->reader.in.len
			     ? collected.len
			     : in->reader.in.size - in->reader.in.len;
	if (len > 0)
		memcpy(in->reader.in.at + in->reader.in.len, collected.at, len);
	in->client->taken = len;
	client_take(in->client);
	return len;
}

enum inbound_read
inbound_read(struct inbound *in)
{
	if (in->conn == NULL || (in->client != NULL && in->client->waiter != NULL))
		return READ_NOTHING;
	bool collected = in->client != NULL && in->client->input != NULL;
	if (!collected && conn_unread(in->conn) == 0)
		return READ_NOTHING;
	reader_shrink(&in->reader);
	if (!reader_reserve(&in->reader, 1))
		return READ_NO_MEMORY;
	in->reader.in.len += collected ? take_collected(in)
				       : conn_read(in->conn, in->reader.in.at + in->reader.in.len,
						   in->reader.in.size - in->reader.in.len, false);
	return READ_SOME;
}

bool
inbound_take_line(struct inbound *in, struct span *line)
{
	struct span bytes = reader_bytes(&in->reader);
	const uint8_t *end = bytes.at != NULL ? memchr(bytes.at, '\n', bytes.len) : NULL;
	if (end == NULL)
		return false;
	*line = (struct span){bytes.at, (size_t)(end - bytes.at)};
	in->reader.from += line->len + 1;
	line->len -= line->len > 0 && end[-1] == '\r';
	return true;
}

/* ---- sending ---- */

static bool
send_bytes(struct inbound *in, struct span bytes)
{
	uint8_t *at, *end;
	while (bytes.len > 0) {
		if (in->conn == NULL || in->ended || !conn_room(in->conn, 1, &at, &end))
			return false;
		size_t len = bytes.len < (size_t)(end - at) ? bytes.len : (size_t)(end - at);
		memcpy(at, bytes.at, len);
		conn_commit(in->conn, at + len);
		bytes = (struct span){bytes.at + len, bytes.len - len};
	}
	return true;
}

static bool
send_length(struct inbound *in, char mark, size_t length)
{
	char text[NUMBER_SIZE_MAX + 4];
	snprintf(text, sizeof(text), "%c%zu\r\n", mark, length);
	return send_bytes(in, span_of(text));
}

bool
inbound_send_header(struct inbound *in, uint32_t argc)
{
	return send_length(in, '*', argc);
}

bool
inbound_send_words(struct inbound *in, const struct span *argv, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (!send_length(in, '$', argv[i].len) || !send_bytes(in, argv[i]) ||
		    !send_bytes(in, SPAN("\r\n")))
			return false;
	return true;
}
