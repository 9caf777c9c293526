/* app/serve/serve_pipeline.c - clients that send many commands at once about keys of many lcores.
 *
 * A remote call takes along only those next commands that go to the same lcore, and the client is
 * parked until it is back: with random keys that is a round trip for nearly every command. So such
 * a client asks for the barrier, and its lcore runs its commands there, on any lcore's keys:
 *
 *     parked --barrier--> the remote call's commands run here, and what follows them
 *                             --many commands, or a long one--> the next turn goes on
 *
 * The commands of a pipeline take effect in their order for everybody who looks: a worker that
 * gets a job's number from one key finds the job under the other. Rejected: sending each lcore its
 * commands at once, which would let some of the later ones run first.
 */
#include "app/serve/serve_internal.h"

#include "app/cmd/command.h"
#include "app/serve/pipeline_budget.h"

/* Copying so many bytes of replies takes as long as running a command. */
#define PIPELINE_COPY     2048u
#define PIPELINE_CROWD_US 1000u /* two clients' pipelines within this time count as concurrent */
#define PIPELINE_FOLLOW   8u    /* commands that must have arrived behind the remote call's */
#define PIPELINE_RUN      4u    /* a remote call with more is worth its round trip */

/* Returns whether PIPELINE_FOLLOW more commands of this size have arrived. */
static bool
more_follow(const struct client *client, size_t size)
{
	size_t queued = client->input_len - client->input_from + conn_unread(client->conn);
	return queued >= client->taken + PIPELINE_FOLLOW * size;
}

/* Returns whether remote calls are better, because several clients have pipelines. If every lcore
 * has a core, they keep all lcores busy at once, while only one works in the barrier. */
static bool
is_crowded(struct serve *serve, const struct client *client)
{
	uint64_t now_us = serve->of.server->now_us;
	if (client->session.id != serve->pipeline_client &&
	    now_us < serve->pipeline_at_us + PIPELINE_CROWD_US)
		serve->crowded_until_us = now_us + PIPELINE_CROWD_US;
	serve->pipeline_client = client->session.id;
	serve->pipeline_at_us = now_us;
	return !serve->of.shares_cores && now_us < serve->crowded_until_us;
}

/* Judges by the command alone. Its key is another lcore's, and is checked in the barrier. */
static bool
may_be_short(const struct command *command)
{
	return command_is_short(command) || (command->traits & TRAIT_SIZED) != 0;
}

bool
serve_prefers_barrier(const struct serve *serve, const struct remote_call *p, size_t size)
{
	return serve->of.shares_cores && more_follow(p->client, size);
}

bool
serve_begin_pipeline(struct serve *serve, struct remote_call *p, size_t size)
{
	if (p->calls[0].route != ROUTE_MEMBER || p->count > PIPELINE_RUN ||
	    !may_be_short(p->calls[0].command) || !more_follow(p->client, size) ||
	    call_is_paused(&p->calls[0], serve_pause_level(serve)) || is_crowded(serve, p->client))
		return false;
	if (STAILQ_EMPTY(&serve->pipelines))
		serve->pipelines_since = server_ticks(serve->of.server);
	STAILQ_INSERT_TAIL(&serve->pipelines, p, link);
	session_set_wait(&p->client->session, WAIT_BARRIER);
	return true;
}

/* A call that a pause or a MIGRATE stops has to wait on the lcore of its keys. */
bool
serve_runs_in_pipeline(struct serve *serve, const struct call *call)
{
	struct call here = *call;
	here.route = ROUTE_BARRIER;
	return call_is_short(serve->of.server, call) &&
	       !call_is_paused(call, serve_pause_level(serve)) &&
	       !call_writes_locked_key(serve->of.server, &here);
}

void
serve_route_in_pipeline(struct serve *serve, struct call *call)
{
	if (call->route == ROUTE_MEMBER && !serve_is_ours(serve, call) &&
	    serve_runs_in_pipeline(serve, call))
		call->route = ROUTE_BARRIER;
}

/* Returns whether the call would run here, and keep all others waiting for long. A script could
 * also want the barrier for itself. */
static bool
lasts_here(struct serve *serve, const struct call *call)
{
	return serve_is_ours(serve, call) && call->command != NULL &&
	       !call_is_short(serve->of.server, call);
}

bool
serve_pipeline_goes_on(struct serve *serve, struct client *client, const struct call *call)
{
	uint32_t queued = conn_queued(client->conn);
	uint32_t cost = 1 + (queued - serve->pipeline_queued) / PIPELINE_COPY;
	serve->pipeline_queued = queued;
	serve->pipeline_calls -= cost < serve->pipeline_calls ? cost : serve->pipeline_calls;
	if (serve->pipeline_calls > 0 && !lasts_here(serve, call))
		return true;
	serve_put_off(client);
	return false;
}

/* Runs the calls that the client was parked with, then gives it their replies, with which it goes
 * on. */
static void
run(struct serve *serve, struct remote_call *p)
{
	bool all = true;
	for (uint32_t i = 0; i < p->count; i++)
		all &= serve_runs_in_pipeline(serve, &p->calls[i]);
	if (!all) {
		serve_send_off(serve, p);
		return;
	}
	serve->pipeline_queued = conn_queued(p->client->conn);
	for (uint32_t i = 0; i < p->count; i++) {
		p->calls[i].route = ROUTE_BARRIER;
		p->calls[i].session = &p->client->session;
	}
	serve_remote_call(serve, p);
	serve_deliver(serve, p);
}

static uint32_t
calls_allowed(const struct serve *serve)
{
	const struct server *server = serve->of.server;
	uint64_t waited = server_ticks(server) - serve->pipelines_since;
	if (server->hooks.ticks == NULL)
		return PIPELINE_CALLS;
	return pipeline_budget(waited / server->hooks.ticks_per_us);
}

void
serve_run_pipelines(struct serve *serve)
{
	struct remote_call *p;
	if (STAILQ_EMPTY(&serve->pipelines))
		return;
	serve->in_pipelines = true;
	serve->pipeline_calls = calls_allowed(serve);
	while (serve->pipeline_calls > 0 && (p = STAILQ_FIRST(&serve->pipelines)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->pipelines, link);
		if (serve_is_killed(p))
			serve_return_unanswered(serve, p);
		else
			run(serve, p);
	}
	serve_run_group(serve);
	serve->in_pipelines = false;
	serve->pipelines_since = server_ticks(serve->of.server); /* of those that are left */
}
