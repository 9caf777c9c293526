/* app/node/requests/wait.c - clients that wait for replicas (WAIT), for the disk (SAVE, SHUTDOWN)
 * or for the control lcore (CONFIG SET): each is looked at once a turn. */
#include "app/node/requests/wait.h"

#include "app/data/repl/repl_aof.h"
#include "app/db/exec/admit/set_gate.h"
#include "app/db/exec/clients/blocked_client.h"
#include "app/node/requests/queues.h"

#define WAIT_MS_MAX (INT64_MAX / 2000)

/* Returns whether CLIENT REPLY suppresses a reply that is written here instead of by the handler.
 * The waiter has the session's flags from when the command came. */
static bool
is_silent(const struct waiter *waiter)
{
	return (waiter->session.flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT)) != 0;
}

static bool
config_is_applied(const struct serve *serve, const struct waiter *waiter)
{
	return waiter->target <= atomic_load(&server_group(serve->of.server)->config_applied) &&
	       !aof_is_settling(serve->of.repl->node->persist);
}

/* Takes the arguments of WAIT or WAITAOF. Returns false if the handler has an error for them. */
static bool
take_arguments(const struct repl_lcore *repl, struct waiter *waiter, int64_t *timeout_ms)
{
	const struct call *call = &waiter->calls[0];
	struct resp_writer nowhere = {.sink = &call_nowhere};
	struct aof_wait wait;
	if (call->argc == 3)
		return repl_wait_parse(&call->argv[1], &waiter->replicas, timeout_ms) == NULL;
	if (!repl_waitaof_parse(repl, call, &wait, &nowhere))
		return false;
	waiter->on_disk = true;
	waiter->on_own_disk = wait.local > 0;
	waiter->replicas = wait.replicas;
	*timeout_ms = wait.timeout_ms;
	return true;
}

void
serve_begin_wait(struct serve *serve, struct waiter *waiter)
{
	struct repl_lcore *repl = serve->of.repl;
	uint64_t now_us = server_now_us(serve->of.server);
	int64_t timeout_ms;
	repl_flush(repl);
	waiter->target = waiter->client->session.commands > 0 ? stream_end(&repl->node->stream) : 0;
	waiter->until_us = 0; /* it is answered at once: with an error */
	if (!node_follows(repl->node->group) && take_arguments(repl, waiter, &timeout_ms))
		waiter->until_us = timeout_ms == 0 || timeout_ms > WAIT_MS_MAX
					   ? UINT64_MAX
					   : now_us + (uint64_t)timeout_ms * 1000;
	session_set_wait(&waiter->client->session, WAIT_REPLICAS);
	serve_set_blocked(serve, waiter, true);
	queue_add(serve, QUEUE_REPLICAS, waiter);
	if (waiter->on_disk ? !repl_waitaof_is_over(repl, waiter->target, false, waiter->replicas)
			    : (int64_t)repl_acked(repl->node, waiter->target) < waiter->replicas)
		repl_ask_acks(repl);
}

static bool
wait_is_over(const struct serve *serve, const struct waiter *waiter, uint64_t now_us)
{
	const struct repl *repl = serve->of.repl->node;
	return waiter->client->session.wait != WAIT_REPLICAS || now_us >= waiter->until_us ||
	       node_follows(repl->group) ||
	       (waiter->on_disk ? repl_waitaof_is_over(serve->of.repl, waiter->target,
						       waiter->on_own_disk, waiter->replicas)
				: (int64_t)repl_acked(repl, waiter->target) >= waiter->replicas);
}

bool
serve_wait_is_over(const struct serve *serve)
{
	const struct waiter *waiter;
	STAILQ_FOREACH (waiter, &serve->queues[QUEUE_REPLICAS], link)
		if (wait_is_over(serve, waiter, 0))
			return true;
	STAILQ_FOREACH (waiter, &serve->queues[QUEUE_OUTCOME], link)
		if (waiter->client->session.wait == WAIT_BARRIER &&
		    config_is_applied(serve, waiter))
			return true;
	return false;
}

/* Returns the error for a WAIT that ends without a count, or NULL if it has one or never waited. */
static const char *
wait_error(const struct serve *serve, const struct waiter *waiter)
{
	if (waiter->client->session.wait == WAIT_UNBLOCKED_ERROR)
		return "UNBLOCKED client unblocked via CLIENT UNBLOCK";
	if (waiter->until_us != 0 && node_follows(serve->of.repl->node->group))
		return group_is_replica_set(serve->of.repl->node->group) ? SET_ERROR_NOT_PRIMARY
									 : UNBLOCKED_ROLE_ERROR;
	return NULL;
}

static void
end_wait(struct serve *serve, struct waiter *waiter)
{
	const char *error = wait_error(serve, waiter);
	serve->of.repl->wait_offset = waiter->target;
	if (waiter->unanswered) {
		serve_return_unanswered(serve, waiter);
		return;
	}
	if (error == NULL) {
		serve_run_waiter(serve, waiter);
		serve_answer(serve, waiter);
		return;
	}
	waiter_open(waiter, serve->of.self, serve->of.allocator);
	if (!is_silent(waiter))
		resp_error(&waiter->writer, error);
	waiter->session.flags &= ~(uint32_t)SESSION_REPLY_SKIP_NEXT;
	if (waiter->client->session.wait != WAIT_UNBLOCKED_ERROR)
		waiter->calls[0].session->flags |= SESSION_CLOSE_AFTER_REPLY;
	waiter_close(waiter);
	serve_answer(serve, waiter);
}

static bool
wait_goes_on(struct serve *serve, struct waiter *waiter)
{
	bool over = wait_is_over(serve, waiter, server_now_us(serve->of.server));
	waiter->unanswered = !over && waiter_has_left(waiter);
	if (!over && !waiter->unanswered)
		return true;
	end_wait(serve, waiter);
	return false;
}

void
serve_answer_waits(struct serve *serve)
{
	queue_filter(serve, QUEUE_REPLICAS, wait_goes_on);
}

bool
serve_await_save(struct serve *serve, struct waiter *waiter)
{
	const struct persist_lcore *l = serve->of.repl->persist;
	enum session_wait wait = waiter->client->session.wait;
	if (wait != WAIT_SAVE && wait != WAIT_SHUTDOWN)
		return false;
	waiter->target =
		wait == WAIT_SAVE ? rdb_file_awaited(&l->node->file) : l->node->shutdown.asked;
	serve_set_blocked(serve, waiter, wait == WAIT_SHUTDOWN);
	queue_add(serve, QUEUE_OUTCOME, waiter);
	return true;
}

bool
serve_await_config(struct serve *serve, struct waiter *waiter, uint64_t version)
{
	if (server_config(serve->of.server)->version == version)
		return false;
	waiter->target = server_config(serve->of.server)->version;
	queue_add(serve, QUEUE_OUTCOME, waiter);
	return true;
}

static void
reply_outcome(const struct persist *persist, bool saves, uint64_t number, struct resp_writer *w)
{
	if (!saves)
		resp_error(w, "ERR Errors trying to SHUTDOWN. Check logs.");
	else if (atomic_load(&persist->file.settled) < number)
		resp_error(w, "ERR the RDB file could not be written: see the log");
	else
		resp_simple(w, "OK");
}

/* Replies to SAVE or SHUTDOWN, or returns false if its outcome is not known yet. If the node ends,
 * no reply is sent. */
static bool
answer_save(const struct serve *serve, struct waiter *waiter)
{
	const struct persist_lcore *l = serve->of.repl->persist;
	const struct persist *persist = l->node;
	if (waiter->client->session.wait == WAIT_BARRIER) /* CONFIG SET has its reply already */
		return config_is_applied(serve, waiter) || serve->draining;
	bool saves = waiter->client->session.wait == WAIT_SAVE;
	bool known = waiter->target <=
		     atomic_load(saves ? &persist->file.ended : &persist->shutdown.given_up);
	if (!known && !serve->draining)
		return false;
	waiter_open(waiter, serve->of.self, serve->of.allocator);
	known &= !is_silent(waiter);
	if (known && (waiter->calls[0].command->flags & COMMAND_WRITE))
		/* FLUSHALL, whatever became of the file: as Redis */
		resp_simple(&waiter->writer, "OK");
	else if (known)
		reply_outcome(persist, saves, waiter->target, &waiter->writer);
	waiter_close(waiter);
	return true;
}

static bool
outcome_is_open(struct serve *serve, struct waiter *waiter)
{
	if (!answer_save(serve, waiter))
		return true;
	serve_answer(serve, waiter);
	return false;
}

void
serve_answer_saves(struct serve *serve)
{
	queue_filter(serve, QUEUE_OUTCOME, outcome_is_open);
}
