/* app/node/requests/group.c - a group of up to CALL_GROUP_MAX calls from any connections, which are
 * parsed, prefetched and run together. */
#include "app/node/requests/group.h"

#include "app/db/exec/locks.h"
#include "app/db/exec/sync_wait.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/park.h"
#include "app/node/requests/pause.h"
#include "proto/base/compiler.h"

void
serve_prefetch(struct serve *serve)
{
	if (serve->count == 0 || serve->fetched)
		return;
	call_prefetch(serve->of.server, serve->calls, serve->count);
	serve->fetched = true;
	counter_add(&serve->counters.batches, 1);
	counter_add(&serve->counters.calls, serve->count);
}

/* Handles call i of the group, which cannot run now. Its client's input goes back to that call, and
 * the client's later calls are dropped from the group. */
static NOINLINE void
take_back(struct serve *serve, uint32_t i)
{
	struct client *client = serve->owners[i];
	if (server_refuses_as_busy(serve->of.server, &serve->calls[i])) {
		server_reply_busy(serve->of.server, &serve->calls[i], &client->writer);
		return;
	}
	client->session.bytes_in -= client->taken - serve->starts[i];
	client->taken = serve->starts[i];
	client->parser = (struct resp_parser){0};
	client->protocol_error = RESP_OK;
	serve_park(serve, client);
}

/* Locks the slots of call i of the group. Returns false if it is not to run. */
static ALWAYS_INLINE bool
admit_call(struct serve *serve, uint32_t i, bool locks)
{
	struct server *server = serve->of.server;
	if (serve->owners[i]->parking == PARK_WAITS)
		return false;
	if (serve_admit(serve, serve->owners[i], &serve->calls[i], !serve->has_inline) &&
	    !(locks &&
	      call_writes_moving_key(server, &serve->calls[i]))) /* a MIGRATE has just begun */
		return true;
	take_back(serve, i);
	return false;
}

static NOINLINE void
run_calls(struct serve *serve)
{
	bool locks = keyspace_needs_locks(server_keys(serve->of.server));
	serve_prefetch(serve);
	serve->fetched = false;
	for (uint32_t i = 0; i < serve->count; i++) {
		struct client *client = serve->owners[i];
		if (serve_client_stopped(client) || !admit_call(serve, i, locks))
			continue;
		if (__builtin_expect(serve->corks != CORKS_NOTHING, false))
			cork_execute(serve, client, &serve->calls[i]);
		else
			call_execute(serve->of.server, &serve->calls[i], &client->writer);
	}
	call_end_group(serve->of.server);
	server_unlock(serve->of.server);
	for (uint32_t i = 0; i < serve->source_count; i++) {
		struct client *client = serve->sources[i];
		client->in_group = false;
		client_take(client);
		if (!client_flush(client))
			serve_mark_end(serve, client, CLIENT_END_OUTPUT);
		else if (serve_client_stopped(client))
			serve_mark_end(serve, client, CLIENT_END_QUIT);
	}
	turn_spend(serve->of.server, serve->count);
	serve->has_inline = false;
	serve->count = serve->source_count = serve->args_used = 0;
}

/* Every turn comes here several times, mostly with an empty group. */
ALWAYS_INLINE void
serve_run_group(struct serve *serve)
{
	server_thaw_time(serve->of.server);
	if (serve->source_count > 0)
		run_calls(serve);
	else
		server_unlock(serve->of.server);
}

static void
add_source(struct serve *serve, struct client *client)
{
	if (client->in_group)
		return;
	client->in_group = true;
	serve->sources[serve->source_count++] = client;
}

void
serve_take_command(struct serve *serve, struct client *client, const struct resp_command *command)
{
	client->taken += command->size;
	client->session.bytes_in += command->size;
	add_source(serve, client);
}

void
serve_add_call(struct serve *serve, struct client *client, const struct resp_command *command)
{
	serve->starts[serve->count] = client->taken;
	serve_take_command(serve, client, command);
	serve->owners[serve->count] = client;
	serve->calls[serve->count].grouped = true;
	serve->count++;
}

struct resp_limits
serve_limits_of(const struct serve *serve, const struct client *client)
{
	uint64_t limit = server_config(serve->of.server)->proto_max_bulk_len;
	return (struct resp_limits){
		.bulk_max = limit < STRING_LEN_MAX ? limit : STRING_LEN_MAX,
		.unauthenticated = (client->session.flags & SESSION_AUTHENTICATED) == 0,
	};
}

ALWAYS_INLINE void
serve_identify(struct serve *serve, struct call *call)
{
	call_identify(serve->of.server, call);
	if (serve_call_is_paused(serve, call) ||
	    call_may_write_moving_key(serve->of.server, call) ||
	    call_awaits_sync(serve->of.server, call))
		call->route = ROUTE_APART;
}

ALWAYS_INLINE enum resp_status
serve_parse(struct serve *serve, struct client *client, struct span source, struct call *call,
	    struct resp_command *command)
{
	struct resp_limits limits = serve_limits_of(serve, client);
	struct span *argv = &serve->args[serve->args_used];
	enum resp_status status = resp_parse(
		&client->parser, &limits, (uint8_t *)(uintptr_t)source.at + client->taken,
		source.len - client->taken, argv, SERVE_ARGS_MAX - serve->args_used, command);
	if (status != RESP_OK || command->argc == 0)
		return status;
	client_place_argument(client, argv);
	*call = (struct call){.session = &client->session, .argv = argv, .argc = command->argc};
	serve_identify(serve, call);
	return RESP_OK;
}
