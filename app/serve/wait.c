/* app/serve/wait.c - clients that wait for replicas (WAIT), for the disk (SAVE, SHUTDOWN)
 * or for the control lcore (CONFIG SET): each is looked at once a turn. */
#include "app/serve/serve_internal.h"
#include "app/server/blocked_client.h"
#include "proto/base/number.h"

#define WAIT_MS_MAX (INT64_MAX / 2000)

/* Returns whether CLIENT REPLY suppresses a reply that is written here instead of by the handler.
 * The remote call has the session's flags from when the command came. */
static bool
is_silent(const struct remote_call *p)
{
	return (p->session.flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT)) != 0;
}

static bool
config_is_applied(const struct serve *serve, const struct remote_call *p)
{
	return p->wait_offset <= atomic_load(&serve->of.repl->node->config_applied);
}

/* ---- replicas ---- */

void
serve_begin_wait(struct serve *serve, struct remote_call *p)
{
	struct repl_lcore *repl = serve->of.repl;
	const struct span *argv = p->calls[0].argv;
	uint64_t now_us = server_now_us(serve->of.server);
	int64_t timeout_ms;
	repl_flush(repl);
	p->wait_offset = p->client->session.commands > 0 ? stream_end(&repl->node->stream) : 0;
	p->wait_until_us = 0; /* it is answered at once: with an error */
	if (repl->node->role == REPL_PRIMARY &&
	    number_parse(argv[1].at, argv[1].len, &p->wait_count) &&
	    number_parse(argv[2].at, argv[2].len, &timeout_ms) && timeout_ms >= 0)
		p->wait_until_us = timeout_ms == 0 || timeout_ms > WAIT_MS_MAX
					   ? UINT64_MAX
					   : now_us + (uint64_t)timeout_ms * 1000;
	session_set_wait(&p->client->session, WAIT_REPLICAS);
	server_count_blocked(serve->of.server, 1);
	STAILQ_INSERT_TAIL(&serve->waiting, p, link);
	if ((int64_t)repl_acked(repl->node, p->wait_offset) < p->wait_count)
		repl_ask_acks(repl);
}

static bool
wait_is_over(const struct serve *serve, const struct remote_call *p, uint64_t now_us)
{
	const struct repl *repl = serve->of.repl->node;
	return p->client->session.wait != WAIT_REPLICAS || now_us >= p->wait_until_us ||
	       repl->role == REPL_REPLICA ||
	       (int64_t)repl_acked(repl, p->wait_offset) >= p->wait_count;
}

bool
serve_wait_is_over(const struct serve *serve)
{
	const struct remote_call *p;
	STAILQ_FOREACH(p, &serve->waiting, link)
	if (wait_is_over(serve, p, 0))
		return true;
	STAILQ_FOREACH(p, &serve->saving, link)
	if (p->client->session.wait == WAIT_BARRIER && config_is_applied(serve, p))
		return true;
	return false;
}

/* Returns the error for a WAIT that ends without a count, or NULL if it has one or never waited. */
static const char *
wait_error(const struct serve *serve, const struct remote_call *p)
{
	if (p->client->session.wait == WAIT_UNBLOCKED_ERROR)
		return "UNBLOCKED client unblocked via CLIENT UNBLOCK";
	if (p->wait_until_us != 0 && serve->of.repl->node->role == REPL_REPLICA)
		return UNBLOCKED_ROLE_ERROR;
	return NULL;
}

static void
end_wait(struct serve *serve, struct remote_call *p)
{
	const char *error = wait_error(serve, p);
	server_count_blocked(serve->of.server, -1);
	serve->of.repl->wait_offset = p->wait_offset;
	if (p->unanswered) {
		serve_return_unanswered(serve, p);
		return;
	}
	if (error == NULL) {
		serve_remote_call(serve, p);
		serve_answer(serve, p);
		return;
	}
	remote_call_open(p, serve->of.self, serve->of.allocator);
	if (!is_silent(p))
		resp_error(&p->writer, error);
	p->session.flags &= ~(uint32_t)SESSION_REPLY_SKIP_NEXT;
	if (p->client->session.wait != WAIT_UNBLOCKED_ERROR)
		p->calls[0].session->flags |= SESSION_CLOSE_AFTER_REPLY;
	remote_call_close(p);
	serve_answer(serve, p);
}

void
serve_answer_waits(struct serve *serve, uint64_t now_us)
{
	struct remote_call_list still = STAILQ_HEAD_INITIALIZER(still);
	struct remote_call *p;
	while ((p = STAILQ_FIRST(&serve->waiting)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->waiting, link);
		bool over = wait_is_over(serve, p, now_us);
		p->unanswered = !over && atomic_load_explicit(&p->left, memory_order_relaxed);
		if (over || p->unanswered)
			end_wait(serve, p);
		else
			STAILQ_INSERT_TAIL(&still, p, link);
	}
	STAILQ_CONCAT(&serve->waiting, &still);
	serve_acted(serve, now_us);
}

/* ---- the disk ---- */

bool
serve_await_save(struct serve *serve, struct remote_call *p)
{
	const struct persist_lcore *l = server_hooks(serve->of.server)->persistence;
	enum session_wait wait = p->client->session.wait;
	if (wait != WAIT_SAVE && wait != WAIT_SHUTDOWN)
		return false;
	p->wait_offset =
		wait == WAIT_SAVE ? rdb_file_awaited(&l->node->file) : l->node->shutdown.asked;
	server_count_blocked(serve->of.server, wait == WAIT_SHUTDOWN);
	STAILQ_INSERT_TAIL(&serve->saving, p, link);
	return true;
}

bool
serve_await_config(struct serve *serve, struct remote_call *p, uint64_t version)
{
	if (server_config(serve->of.server)->version == version || serve->of.repl == NULL)
		return false;
	p->wait_offset = server_config(serve->of.server)->version;
	STAILQ_INSERT_TAIL(&serve->saving, p, link);
	return true;
}

static void
reply_outcome(const struct persist *persist, bool saves, struct resp_writer *w)
{
	if (!saves)
		resp_error(w, "ERR Errors trying to SHUTDOWN. Check logs.");
	else if (atomic_load(&persist->group->save_failed))
		resp_error(w, "ERR the file could not be written: see the log");
	else
		resp_simple(w, "OK");
}

/* Replies to SAVE or SHUTDOWN, or returns false if its outcome is not known yet. If the node ends,
 * no reply is sent. */
static bool
answer_save(const struct serve *serve, struct remote_call *p)
{
	const struct persist_lcore *l = server_hooks(serve->of.server)->persistence;
	const struct persist *persist = l->node;
	if (p->client->session.wait == WAIT_BARRIER) /* CONFIG SET has its reply already */
		return config_is_applied(serve, p) || serve->draining;
	bool saves = p->client->session.wait == WAIT_SAVE;
	bool known = p->wait_offset <=
		     atomic_load(saves ? &persist->file.ended : &persist->shutdown.given_up);
	if (!known && !serve->draining)
		return false;
	server_count_blocked(serve->of.server, -!saves);
	remote_call_open(p, serve->of.self, serve->of.allocator);
	known &= !is_silent(p);
	if (known && (p->calls[0].command->flags & COMMAND_WRITE))
		resp_simple(&p->writer, "OK"); /* FLUSHALL, whatever became of the file: as Redis */
	else if (known)
		reply_outcome(persist, saves, &p->writer);
	remote_call_close(p);
	return true;
}

void
serve_answer_saves(struct serve *serve)
{
	struct remote_call_list all = STAILQ_HEAD_INITIALIZER(all);
	struct remote_call *p;
	STAILQ_CONCAT(&all, &serve->saving);
	while ((p = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, link);
		struct remote_call_list *to =
			answer_save(serve, p) ? &serve->acted : &serve->saving;
		STAILQ_INSERT_TAIL(to, p, link);
	}
}
