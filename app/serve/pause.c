/* app/serve/pause.c - commands that wait for the end of a pause (CLIENT PAUSE, a manual
 * failover, SHUTDOWN) or of a MIGRATE of their keys.
 *
 * They run in the order in which they came. After a pause they also run before all that comes
 * later, on any lcore: the others hold their calls back meanwhile. As in Redis, a command that a
 * pause has stopped is dropped if its client disconnects.
 */
#include "app/serve/serve_internal.h"
#include "app/server/blocked_client.h"
#include "proto/base/compiler.h"

#define TRANSFER_POLL_US 1000 /* another lcore does not wake us when its MIGRATE ends */

static uint32_t
own_bit(const struct serve *serve)
{
	return UINT32_C(1) << server_member(serve->of.server);
}

ALWAYS_INLINE bool
serve_others_resume(const struct serve *serve)
{
	uint32_t members = atomic_load_explicit(&server_group(serve->of.server)->paused_members,
						memory_order_relaxed);
	return __builtin_expect(members != 0, false) && (members & own_bit(serve)) == 0 &&
	       serve_pause_level(serve) == PAUSE_NONE;
}

void
serve_pause(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	enum pause_level level = serve_pause_level(serve);
	p->paused = call_is_paused(&p->calls[0], level);
	if (p->paused)
		atomic_fetch_or(&server_group(server)->paused_members, own_bit(serve));
	else
		serve->retry_at_us = server_now_us(server) + TRANSFER_POLL_US;
	serve->paused_at = level > serve->paused_at ? level : serve->paused_at;
	STAILQ_INSERT_TAIL(&serve->paused, p, link);
	server_count_blocked(server, 1);
	session_set_wait(&p->client->session, WAIT_PAUSE);
}

/* Tells the other lcores if no call is stopped by a pause here any more. */
static void
note_end_of_pause(const struct serve *serve)
{
	const struct remote_call *p;
	STAILQ_FOREACH(p, &serve->paused, link)
	if (p->paused)
		return;
	atomic_fetch_and(&server_group(serve->of.server)->paused_members, ~own_bit(serve));
}

void
serve_drop_left(struct serve *serve)
{
	struct remote_call_list all = STAILQ_HEAD_INITIALIZER(all);
	struct remote_call *p;
	bool some_left = serve->some_left;
	serve->some_left = false;
	if (!some_left || STAILQ_EMPTY(&serve->paused))
		return;
	STAILQ_CONCAT(&all, &serve->paused);
	while ((p = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, link);
		if (!p->paused || !atomic_load_explicit(&p->left, memory_order_relaxed)) {
			STAILQ_INSERT_TAIL(&serve->paused, p, link);
			continue;
		}
		server_count_blocked(serve->of.server, -1);
		serve_return_unanswered(serve, p);
	}
	note_end_of_pause(serve);
}

static uint32_t
transfers_ended(const struct serve *serve)
{
	return atomic_load_explicit(&server_group(serve->of.server)->transfers_ended,
				    memory_order_relaxed);
}

/* Returns whether a pause or a MIGRATE that stopped commands may have ended. */
static bool
may_resume(const struct serve *serve, uint64_t now_us)
{
	return !STAILQ_EMPTY(&serve->paused) &&
	       (serve_pause_level(serve) < serve->paused_at ||
		transfers_ended(serve) != serve->transfers_ended || now_us >= serve->retry_at_us);
}

void
serve_resume(struct serve *serve, uint64_t now_us)
{
	struct remote_call_list all = STAILQ_HEAD_INITIALIZER(all);
	struct remote_call *p;
	if (!may_resume(serve, now_us))
		return;
	serve->some_left = true;
	serve_drop_left(serve);
	STAILQ_CONCAT(&all, &serve->paused);
	serve->paused_at = PAUSE_NONE;
	serve->transfers_ended = transfers_ended(serve);
	serve->retry_at_us = UINT64_MAX;
	while ((p = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, link);
		server_count_blocked(serve->of.server, -1);
		serve_start_again(serve, p);
	}
	note_end_of_pause(serve);
	serve_acted(serve, now_us);
}

/* Returns when the pause that stops commands ends. */
static uint64_t
pause_ends_at(const struct serve *serve)
{
	uint64_t at = UINT64_MAX;
	if (serve_pause_level(serve) == PAUSE_NONE)
		return 0; /* it has ended */
	if (server_now_us(serve->of.server) < server_paused_until_us(serve->of.server))
		at = server_paused_until_us(serve->of.server);
	if (serve->of.repl != NULL) {
		uint64_t failover = atomic_load_explicit(
			&serve->of.repl->node->facts->paused_until_us, memory_order_relaxed);
		at = failover != 0 && failover < at ? failover : at;
	}
	return at;
}

/* Returns when the clients that depend on slots need a turn: those that are parked, and blocked
 * ones that have their replies. */
static uint64_t
slots_next_at(const struct serve *serve)
{
	const struct server *server = serve->of.server;
	if (blocked_clients_have_answers(server) || !STAILQ_EMPTY(&serve->acted))
		return 0;
	if (!STAILQ_EMPTY(&serve->leaving))
		return server_now_us(server) + SERVE_RETRY_US;
	return serve->parked_count > 0 ? serve->parked_due_us : UINT64_MAX;
}

uint64_t
serve_next_at(const struct serve *serve)
{
	const struct remote_call *p;
	/* No mail tells how a save or a shutdown ends. */
	bool polls = !STAILQ_EMPTY(&serve->saving) ||
		     atomic_load_explicit(&server_group(serve->of.server)->shutting_down,
					  memory_order_relaxed);
	uint64_t at = polls ? server_now_us(serve->of.server) + SERVE_POLL_US : UINT64_MAX;
	STAILQ_FOREACH(p, &serve->waiting, link)
	at = p->wait_until_us < at ? p->wait_until_us : at;
	if (serve->paused_at != PAUSE_NONE && !STAILQ_EMPTY(&serve->paused)) {
		uint64_t ends = pause_ends_at(serve);
		at = ends < at ? ends : at;
	}
	if (server_config(serve->of.server)->client_output_soft != 0 && serve->limits_at_us < at)
		at = serve->limits_at_us;
	uint64_t corks = serve_cork_next_at(serve);
	at = corks < at ? corks : at;
	at = serve->retry_at_us < at ? serve->retry_at_us : at;
	uint64_t slots = slots_next_at(serve);
	at = slots < at ? slots : at;
	uint64_t migrates = migrate_next_at(serve);
	return migrates < at ? migrates : at;
}
