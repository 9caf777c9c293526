/* app/node/requests/gather.c - passes a command from one data lcore to the next
 * (app/db/exec/gather.h).
 *
 *     home: serve_begin_gather() --> lcore N --> ... --> lcore 1: replies --> home: serve_deliver()
 *
 * The waiter itself travels, and what each lcore has written lies in parts of its own, which
 * home sends and gives back (waiter.h "The allocating lcore frees"). Rejected: asking all lcores at
 * once, which needs a waiter for each of them and takes every lcore's time at the same moment.
 */
#include "app/node/requests/gather.h"

#include <stddef.h>

#include "app/db/exec/gather.h"
#include "app/node/requests/post.h"
#include "app/node/requests/queues.h"

/* This is gathered.append. With CLIENT REPLY OFF the handler has another writer, and the shares are
 * not sent. */
static void
append(struct gathered *g, struct resp_writer *w)
{
	struct waiter *waiter = (struct waiter *)((char *)g - offsetof(struct waiter, gathered));
	if (w != &waiter->writer || w->failed)
		return;
	waiter_close(waiter); /* what was written so far comes first */
	remote_parts_join(&waiter->parts, &waiter->body);
}

bool
serve_begin_gather(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	struct session *session = &waiter->client->session;
	struct call *call = &waiter->calls[0];
	if (!gather_begin(server, call, &waiter->gathered))
		return false;
	waiter->gathered.append = append;
	waiter->gathers = true;
	waiter->to = server_group(server)->count;
	session_set_wait(session, WAIT_CALL);
	if (waiter->to == serve->of.self)
		serve_gather(serve, waiter);
	else
		serve_post(serve, waiter);
	return true;
}

void
serve_drop_gathered(struct serve *serve, struct waiter *waiter)
{
	serve_drop_parts(serve, &waiter->body);
	waiter->gathered.bytes = 0;
}

static void
add_share(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	struct gathered *g = &waiter->gathered;
	uint64_t start = server_ticks(server);
	waiter_open(waiter, serve->of.self, serve->of.allocator);
	waiter->inline_len = WAITER_INLINE; /* keeps the inline buffer free for the reply itself */
	g->w = &waiter->writer;
	waiter->calls[0].command->gather->share(server, &waiter->calls[0], g);
	waiter_close(waiter);
	waiter->inline_len = 0;
	g->failed |= waiter->writer.failed;
	for (const struct remote_part *part = waiter->parts.first; part != NULL; part = part->next)
		g->bytes += part->bytes.len;
	remote_parts_join(&waiter->parts, &waiter->body);
	waiter->body = waiter->parts;
	waiter->parts = (struct remote_parts){NULL, NULL};
	g->ticks += server_ticks(server) - start;
}

/* Runs the handler and sends the reply home. Data lcore 1 does so, after adding the last share. */
static void
reply(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	waiter->gathers = false;
	server_set_gathered(server, &waiter->gathered);
	serve_run_waiter(serve, waiter);
	server_set_gathered(server, NULL);
	waiter->writer.failed |= waiter->gathered.failed;
	serve_drop_gathered(serve, waiter); /* if the command was refused */
	serve_answer(serve, waiter);
}

void
serve_gather(struct serve *serve, struct waiter *waiter)
{
	add_share(serve, waiter);
	if (serve->of.self > 1)
		serve_pass_on(serve, waiter, serve->of.self - 1);
	else
		reply(serve, waiter);
}
