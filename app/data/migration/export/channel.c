/* app/data/migration/export/channel.c - a link, and a queue for what it does not take. */
#include "app/data/migration/export/channel.h"

#include "app/net/resp/client.h"

void
channel_init(struct channel *c, struct migration_lcore *l, struct client *client)
{
	*c = (struct channel){.lcore = l, .out.server = l->repl->server};
	if (client != NULL)
		link_adopt(&c->link, client);
}

void
channel_connect(struct channel *c, const struct peer *peer, uint64_t now_us)
{
	const struct repl_lcore *repl = c->lcore->repl;
	struct link_peer target = {.host = span_of(peer->port != 0 ? peer->ip : ""),
				   .port = peer->port,
				   .tls = server_config(repl->server)->tls_replication};
	link_connect(&c->link, repl->server, repl->stack, &target, now_us);
	address_check_begin(&c->check, c->lcore, peer);
}

bool
channel_is_ready(struct channel *c, uint64_t now_us)
{
	return address_check_passes(&c->check, c->lcore, &c->link, now_us);
}

void
channel_authenticate(struct channel *c)
{
	struct span argv[3];
	uint32_t argc = link_auth_words(server_config(c->lcore->repl->server), argv);
	spool_add_header(&c->out, '*', argc);
	for (uint32_t i = 0; i < argc; i++)
		spool_add_word(&c->out, argv[i]);
}

void
channel_close(struct channel *c, uint64_t now_us)
{
	if (c->lcore == NULL)
		return;
	link_close(&c->link, c->lcore->repl->server, true, now_us);
	spool_clear(&c->out);
}

/* ---- bytes ---- */

static bool
is_open(const struct channel *c)
{
	const struct client *client = c->link.client;
	return c->link.conn != NULL && c->link.connected && !c->link.peer_done &&
	       (client == NULL || (client->end == CLIENT_OPEN && !client->half_closed));
}

/* Returns how many of the bytes the connection has taken. */
static size_t
give(struct channel *c, struct span bytes)
{
	size_t queued = is_open(c) ? conn_waiting(c->link.conn) : CHANNEL_AHEAD;
	size_t room = queued < CHANNEL_AHEAD ? CHANNEL_AHEAD - queued : 0;
	return link_send(&c->link, (struct span){bytes.at, bytes.len < room ? bytes.len : room});
}

void
channel_write(struct channel *c, struct span bytes)
{
	size_t done = c->out.bytes == 0 && !c->out.failed ? give(c, bytes) : 0;
	spool_add(&c->out, (struct span){bytes.at + done, bytes.len - done});
}

bool
channel_send(struct channel *c, struct spool *from)
{
	uint64_t before = from->bytes;
	size_t done;
	while (!from->failed && (done = give(c, spool_peek(from))) > 0)
		spool_consume(from, done);
	return from->bytes != before;
}

uint64_t
channel_unsent(const struct channel *c)
{
	return c->out.bytes + (is_open(c) ? conn_unsent(c->link.conn) : 0);
}

const char *
channel_read_line(struct channel *c)
{
	return c->link.ended ? NULL : link_read_line(&c->link);
}
