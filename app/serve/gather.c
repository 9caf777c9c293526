/* app/serve/gather.c - passes a command from one data lcore to the next
 * (app/server/gather.h).
 *
 *     home: serve_begin_gather() --> lcore N --> ... --> lcore 1: replies --> home: serve_deliver()
 *
 * The remote call itself travels, and what each lcore has written lies in parts of its own, which
 * home sends and gives back (remote_call.h Q4). Rejected: asking all lcores at once, which needs a
 * remote call for each of them and takes every lcore's time at the same moment.
 */
#include "app/serve/serve_internal.h"

#include <stddef.h>
#include <string.h>

#include "app/server/gather.h"

/* This is gathered.append. With CLIENT REPLY OFF the handler has another writer, and the shares are
 * not sent. */
static void
append(struct gathered *g, struct resp_writer *w)
{
	struct remote_call *p =
		(struct remote_call *)((char *)g - offsetof(struct remote_call, gathered));
	if (w != &p->writer || w->failed)
		return;
	remote_call_close(p); /* what was written so far comes first */
	remote_parts_join(&p->parts, &p->body);
}

bool
serve_begin_gather(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	struct session *session = &p->client->session;
	struct call *call = &p->calls[0];
	const struct gather *gather = call->command->gather;
	size_t size = gather->size != NULL ? gather->size(server, call) : 0;
	void *sums = size > 0 ? serve->of.allocator->alloc(serve->of.allocator, size) : NULL;
	if (size > 0 && sums == NULL)
		return false;
	if (size > 0)
		memset(sums, 0, size);
	p->gathered = (struct gathered){.sums = sums, .sums_size = size, .append = append};
	p->gathers = true;
	p->to = server_group(server)->count;
	session_set_wait(session, WAIT_CALL);
	/* CLIENT LIST shows its own client, too. */
	session->last_command = call_name(call);
	session->active_ms = server_now_us(server) / 1000;
	if (p->to == serve->of.self)
		serve_gather(serve, p);
	else
		serve_post(serve, p);
	return true;
}

void
serve_drop_gathered(struct serve *serve, struct remote_call *p)
{
	serve_drop_parts(serve, &p->body);
	p->gathered.bytes = 0;
}

void
serve_end_gather(struct serve *serve, struct remote_call *p)
{
	if (p->gathered.sums != NULL)
		serve->of.allocator->release(serve->of.allocator, p->gathered.sums,
					     p->gathered.sums_size);
}

static void
add_share(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	struct gathered *g = &p->gathered;
	uint64_t start = server_ticks(server);
	remote_call_open(p, serve->of.self, serve->of.allocator);
	p->inline_len = REMOTE_CALL_INLINE; /* keeps the inline buffer free for the reply itself */
	g->w = &p->writer;
	p->calls[0].command->gather->share(server, &p->calls[0], g);
	remote_call_close(p);
	p->inline_len = 0;
	g->failed |= p->writer.failed;
	for (const struct remote_part *part = p->parts.first; part != NULL; part = part->next)
		g->bytes += part->bytes.len;
	remote_parts_join(&p->parts, &p->body);
	p->body = p->parts;
	p->parts = (struct remote_parts){NULL, NULL};
	g->ticks += server_ticks(server) - start;
}

/* Runs the handler and sends the reply home. Data lcore 1 does so, after adding the last share. */
static void
reply(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	p->gathers = false;
	server_set_gathered(server, &p->gathered);
	serve_remote_call(serve, p);
	server_set_gathered(server, NULL);
	p->writer.failed |= p->gathered.failed;
	serve_drop_gathered(serve, p); /* if the command was refused */
	serve_answer(serve, p);
}

void
serve_gather(struct serve *serve, struct remote_call *p)
{
	add_share(serve, p);
	if (serve->of.self > 1)
		serve_pass_on(serve, p, serve->of.self - 1);
	else
		reply(serve, p);
}
