/* app/net/resp/link.c - events only set flags, unless the owner has a callback. */
#include "app/net/resp/link.h"

#include <string.h>

#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "app/db/exec/replay/reader.h"
#include "app/net/resp/client.h"
#include "app/sys/threads/resolver.h"
#include "proto/base/number.h"

/* ---- life ---- */

/* Only the kernel reaches the other programs of this machine. It judges addresses itself. */
static enum link_status
check_peer(const struct config *config, const struct link_peer *peer)
{
	bool is_shared = config_uses_kernel(config);
	if (!address_is_unicast(peer->address))
		return is_shared ? LINK_OK : LINK_NOT_UNICAST;
	bool is_own = address_equal(peer->address, networks_own(&config->networks, peer->address));
	bool has_port = !is_shared || peer->port == config->port || peer->port == config->tls_port;
	return is_own && has_port ? LINK_OWN_ADDRESS : LINK_OK;
}

enum link_status
link_resolve(struct server *server, struct link_peer *peer)
{
	enum resolve_result found = RESOLVE_DONE;
	if (address_is_none(peer->address))
		found = peer->host.len > 0 ? resolver_lookup(peer->host, &peer->address)
					   : RESOLVE_FAILED;
	if (found != RESOLVE_DONE)
		return found == RESOLVE_PENDING ? LINK_RESOLVING : LINK_NO_ADDRESS;
	return check_peer(server_config(server), peer);
}

enum link_status
link_connect(struct link *link, struct server *server, struct stack *stack, struct link_peer *peer,
	     uint64_t now_us)
{
	enum link_status status = link_resolve(server, peer);
	if (status == LINK_OK)
		link->conn = stack_connect(stack, peer->address, peer->port, link, now_us);
	if (peer->tls)
		link->conn = conn_secure(link->conn, peer->host);
	if (link->conn != NULL) {
		conn_head(link->conn)->is_link = true;
		conn_set_prompt(link->conn);
	} else if (status == LINK_OK) {
		status = LINK_NONE_FREE;
	}
	link->peer_done = status > LINK_RESOLVING;
	return status;
}

void
link_adopt(struct link *link, struct client *client)
{
	*link = (struct link){.conn = client->conn, .client = client, .connected = true};
	client->session.flags |= SESSION_MIGRATION;
	conn_set_prompt(client->conn);
}

void
link_lose_client(struct link *link)
{
	link->conn = NULL;
	link->client = NULL;
	link->peer_done = true;
}

void
link_event(struct conn *conn, uint8_t events, uint64_t now_us)
{
	struct link *link = conn_head(conn)->user;
	link->connected |= (events & CONN_CONNECTED) != 0;
	link->ended |= (events & CONN_END) != 0;
	if (events & (CONN_PEER_DONE | CONN_END))
		link->peer_done = true;
	if (link->on_event != NULL)
		link->on_event(link, events, now_us);
}

void
link_close(struct link *link, struct server *server, bool resets, uint64_t now_us)
{
	if (link->client != NULL) {
		link->client->session.flags &= ~(uint32_t)SESSION_MIGRATION;
		link->client->session.flags |= SESSION_CLOSE_NOW;
		server_add_wants(server, SERVER_WANT_SWEEP);
	} else if (link->conn != NULL) {
		if (!link->ended && (resets || !link->connected || conn_unread(link->conn) > 0))
			conn_abort(link->conn);
		conn_release(link->conn, now_us);
	}
	link->conn = NULL;
	link->client = NULL;
	link->connected = link->ended = false;
	link->peer_done = false;
	link->line_len = 0;
}

/* ---- sending ---- */

size_t
link_send(struct link *link, struct span bytes)
{
	uint32_t need = bytes.len <= RESP_ROOM_MAX ? (uint32_t)bytes.len : 1;
	size_t done = 0;
	uint8_t *at, *end;
	while (done < bytes.len && link->conn != NULL && !link->ended &&
	       conn_room(link->conn, need, &at, &end)) {
		size_t room = (size_t)(end - at), len = bytes.len - done;
		len = len < room ? len : room;
		memcpy(at, bytes.at + done, len);
		conn_commit(link->conn, at + len);
		done += len;
	}
	return done;
}

static bool
send_line(struct link *link, struct span text)
{
	return link_send(link, text) == text.len && link_send(link, SPAN("\r\n")) > 0;
}

static bool
send_length(struct link *link, char mark, uint64_t length)
{
	char text[1 + NUMBER_SIZE_MAX] = {mark};
	size_t len = 1 + number_format_unsigned(length, text + 1);
	return send_line(link, (struct span){(const uint8_t *)text, len});
}

bool
link_send_command(struct link *link, const struct span *argv, uint32_t count, uint32_t argc)
{
	return send_length(link, '*', argc) && link_send_words(link, argv, count);
}

bool
link_send_words(struct link *link, const struct span *argv, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (!send_length(link, '$', argv[i].len) || !send_line(link, argv[i]))
			return false;
	return true;
}

uint32_t
link_auth_words(const struct config *config, struct span argv[3])
{
	uint32_t argc = 0;
	argv[argc++] = SPAN("AUTH");
	if (config->masteruser[0] != '\0')
		argv[argc++] = span_of(config->masteruser);
	argv[argc++] = config_primary_password(config);
	return argc;
}

/* ---- receiving ---- */

bool
link_log_in(struct link *link, const struct config *config)
{
	struct span auth[3];
	uint32_t count = link_auth_words(config, auth);
	return config_primary_password(config).len == 0 ||
	       link_send_command(link, auth, count, count);
}

const char *
link_read_line(struct link *link)
{
	struct span in;
	while (link->conn != NULL && link->client == NULL && (in = conn_peek(link->conn)).len > 0) {
		const uint8_t *end = memchr(in.at, '\n', in.len);
		size_t len = end != NULL ? (size_t)(end - in.at) : in.len;
		size_t room = LINK_LINE_MAX - 1 - link->line_len, kept = len < room ? len : room;
		memcpy(link->line + link->line_len, in.at, kept);
		link->line_len += kept;
		conn_consume(link->conn, (uint32_t)len + (end != NULL));
		if (end == NULL)
			continue;
		link->line_len -= link->line_len > 0 && link->line[link->line_len - 1] == '\r';
		link->line[link->line_len] = '\0';
		link->line_len = 0;
		return link->line;
	}
	return NULL;
}

/* A client may have collected bytes that came behind its last command. */
static size_t
take_collected(struct client *client, uint8_t *to, size_t room)
{
	struct span collected = client_source(client);
	size_t len = collected.len < room ? collected.len : room;
	if (len > 0)
		memcpy(to, collected.at, len);
	client->taken = len;
	client_take(client);
	return len;
}

int64_t
link_read(struct link *link, struct reader *reader, size_t max)
{
	struct buffer *in = &reader->in;
	if (link->conn == NULL || (link->client != NULL && link->client->waiter != NULL))
		return 0;
	bool collected = link->client != NULL && link->client->input != NULL;
	if (!collected && conn_unread(link->conn) == 0)
		return 0;
	if (!reader_reserve(reader, 1))
		return reader->parsed > 0 ? 0 : -1;
	size_t room = in->size - in->len < max ? in->size - in->len : max;
	size_t len = collected ? take_collected(link->client, in->at + in->len, room)
			       : conn_read(link->conn, in->at + in->len, room, false);
	in->len += len;
	return (int64_t)len;
}
