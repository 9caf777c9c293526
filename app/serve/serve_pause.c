/* app/serve/serve_pause.c - commands that wait for the end of a pause (CLIENT PAUSE, a manual
 * failover, SHUTDOWN) or of a MIGRATE of their keys.
 *
 * They run in the order in which they came, and before all that comes later, so each waits at the
 * lcore of its keys. Those that need all lcores, or none in particular, wait at home. As in Redis,
 * a command that a pause has stopped is dropped if its client disconnects.
 */
#include "app/cmd/command.h"
#include "app/serve/serve_internal.h"

static bool
is_stopped(const struct remote_call *p, enum pause_level level)
{
	bool stopped = false;
	for (uint32_t i = 0; i < p->count; i++)
		stopped |= call_is_paused(&p->calls[i], level);
	return stopped;
}

/* Returns the last earlier remote call of its scatter that waits here, and so may have its keys, or
 * NULL. Those in between may have been refused during a long script. */
static const struct remote_call *
paused_before(const struct remote_call *p)
{
	do
		p = p->earlier;
	while (p != NULL && !p->queued);
	return p;
}

bool
serve_is_paused(struct serve *serve, const struct remote_call *p, enum pause_level level)
{
	bool locked = paused_before(p) != NULL;
	for (uint32_t i = 0; i < p->count; i++)
		locked |= call_writes_locked_key(serve->of.server, &p->calls[i]);
	return locked || is_stopped(p, level);
}

void
serve_pause(struct serve *serve, struct remote_call *p, struct remote_call_list *list)
{
	enum pause_level level = serve_pause_level(serve);
	const struct remote_call *before = paused_before(p);
	p->paused = is_stopped(p, level) || (before != NULL && before->paused);
	p->queued = true;
	serve->paused_at = level > serve->paused_at ? level : serve->paused_at;
	STAILQ_INSERT_TAIL(list, p, link);
	serve->of.server->blocked++;
	if (list == &serve->paused)
		session_set_wait(&p->client->session, WAIT_PAUSE);
	if (list == &serve->paused_remote && serve->remote_poll_at_us == UINT64_MAX)
		serve->remote_poll_at_us = serve->of.server->now_us + SERVE_POLL_US;
}

static struct remote_call *
take_first(struct serve *serve, struct remote_call_list *list)
{
	struct remote_call *p = STAILQ_FIRST(list);
	if (p == NULL)
		return NULL;
	STAILQ_REMOVE_HEAD(list, link);
	p->queued = false;
	serve->of.server->blocked--;
	return p;
}

/* Sends those calls of a list home that a pause has stopped and whose clients have left. */
static void
drop(struct serve *serve, struct remote_call_list *list)
{
	struct remote_call_list all = STAILQ_HEAD_INITIALIZER(all);
	struct remote_call *p;
	STAILQ_CONCAT(&all, list);
	while ((p = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, link);
		if (!p->paused || !atomic_load_explicit(&p->left, memory_order_relaxed)) {
			STAILQ_INSERT_TAIL(list, p, link);
			continue;
		}
		p->queued = false;
		serve->has_dropped |= p->scatter != NULL;
		serve->of.server->blocked--;
		serve_return_unanswered(serve, p);
	}
}

void
serve_drop_left(struct serve *serve, uint64_t now_us)
{
	if (serve->some_left)
		drop(serve, &serve->paused);
	serve->some_left = false;
	if (now_us < serve->remote_poll_at_us)
		return;
	drop(serve, &serve->paused_remote); /* other lcores do not tell when a client leaves */
	serve->remote_poll_at_us =
		STAILQ_EMPTY(&serve->paused_remote) ? UINT64_MAX : now_us + SERVE_POLL_US;
}

/* Runs the calls that nothing stops any more: the pause is over, or the MIGRATE of their keys.
 * Slots may have moved meanwhile, so those of our own clients are identified again. */
static void
resume(struct serve *serve, enum pause_level level)
{
	struct remote_call_list paused_remote = STAILQ_HEAD_INITIALIZER(paused_remote), paused;
	struct remote_call *p;
	drop(serve, &serve->paused_remote);
	drop(serve, &serve->paused);
	STAILQ_INIT(&paused);
	STAILQ_CONCAT(&paused_remote, &serve->paused_remote);
	STAILQ_CONCAT(&paused, &serve->paused);
	serve->paused_at = level;
	serve->of.server->released = false;
	serve->retry_at_us = UINT64_MAX;
	while ((p = take_first(serve, &paused_remote)) != NULL)
		serve_take_calls(serve, p);
	while ((p = take_first(serve, &paused)) != NULL) {
		struct call *call = &p->calls[0];
		call_identify(serve->of.server, call);
		if (call_is_paused(call, level) ||
		    (serve_is_ours(serve, call) &&
		     call_writes_locked_key(serve->of.server, call))) {
			serve_pause(serve, p, &serve->paused);
		} else if (call->route == ROUTE_WAIT) {
			serve_begin_wait(serve, p);
		} else if (serve_runs_here(serve, call)) {
			call->session = &p->client->session;
			serve_remote_call(serve, p);
			serve_deliver(serve, p);
		} else {
			serve_send_off(serve, p);
		}
	}
}

/* Returns whether a pause or key lock that stopped commands may have ended. */
static bool
may_resume(const struct serve *serve, uint64_t now_us)
{
	if (STAILQ_EMPTY(&serve->paused) && STAILQ_EMPTY(&serve->paused_remote))
		return false;
	return serve_pause_level(serve) < serve->paused_at || serve->of.server->released ||
	       now_us >= serve->retry_at_us;
}

void
serve_resume(struct serve *serve, uint64_t now_us)
{
	if (!may_resume(serve, now_us))
		return;
	resume(serve, serve_pause_level(serve));
	serve_acted(serve, now_us);
}

/* Returns when the pause that stops commands ends. */
static uint64_t
pause_ends_at(const struct serve *serve)
{
	uint64_t at = UINT64_MAX;
	if (serve_pause_level(serve) == PAUSE_NONE)
		return 0; /* it has ended */
	if (serve->of.server->now_us < serve->of.server->pause_until_us)
		at = serve->of.server->pause_until_us;
	if (serve->of.repl != NULL) {
		uint64_t failover = atomic_load_explicit(
			&serve->of.repl->node->facts->paused_until_us, memory_order_relaxed);
		at = failover != 0 && failover < at ? failover : at;
	}
	return at;
}

uint64_t
serve_next_at(const struct serve *serve)
{
	const struct remote_call *p;
	/* No mail tells how a save or a shutdown ends. */
	bool polls =
		!STAILQ_EMPTY(&serve->saving) ||
		atomic_load_explicit(&serve->of.server->group->shutting_down, memory_order_relaxed);
	uint64_t at = polls ? serve->of.server->now_us + SERVE_POLL_US : UINT64_MAX;
	STAILQ_FOREACH(p, &serve->waiting, link)
	at = p->wait_until_us < at ? p->wait_until_us : at;
	if (serve->paused_at != PAUSE_NONE &&
	    (!STAILQ_EMPTY(&serve->paused) || !STAILQ_EMPTY(&serve->paused_remote))) {
		uint64_t ends = pause_ends_at(serve);
		at = ends < at ? ends : at;
	}
	if (serve->of.server->config.client_output_soft != 0 && serve->limits_at_us < at)
		at = serve->limits_at_us;
	uint64_t corks = serve_cork_next_at(serve);
	at = corks < at ? corks : at;
	at = serve->retry_at_us < at ? serve->retry_at_us : at;
	at = serve->remote_poll_at_us < at ? serve->remote_poll_at_us : at;
	uint64_t migrates = migrate_next_at(serve);
	return migrates < at ? migrates : at;
}
