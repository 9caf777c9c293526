/* app/node/requests/group.c - a group of up to CALL_GROUP_MAX calls from any connections, which are
 * parsed, prefetched and run together. */
#include "app/node/requests/group.h"

#include "app/db/exec/feed.h"
#include "app/db/exec/locks.h"
#include "app/node/requests/admit.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/park.h"
#include "proto/base/clear.h"
#include "proto/base/compiler.h"

static void
serve_prefetch(struct serve *serve)
{
	if (serve->count == 0)
		return;
	call_prefetch(serve->of.server, serve->calls, serve->count);
	counter_add(&serve->counters.batches, 1);
	counter_add(&serve->counters.calls, serve->count);
}

NOINLINE void
serve_take_back(struct serve *serve, struct client *client, size_t start, enum verdict verdict)
{
	client->session.bytes_in -= client->taken - start;
	client->taken = start;
	client->parser = (struct resp_parser){0};
	serve_park(serve, client, verdict);
}

ALWAYS_INLINE void
serve_follow_verdict(struct serve *serve, struct client *client, struct call *call, size_t start,
		     enum verdict verdict)
{
	if (verdict == VERDICT_BUSY)
		server_reply_busy(serve->of.server, call, &client->writer);
	else if (verdict != VERDICT_RUN)
		serve_take_back(serve, client, start, verdict);
	else if (__builtin_expect(serve->cork.holds != CORKS_NOTHING, false) &&
		 !serve->inside_script)
		cork_execute(serve, client, call);
	else
		call_execute(serve->of.server, call, &client->writer);
}

ALWAYS_INLINE void
serve_end_commands(struct serve *serve, struct client *client)
{
	client->in_group = false;
	client_take(client);
	if (!client_flush(client))
		serve_mark_end(serve, client, CLIENT_END_OUTPUT);
	else if (serve_client_stopped(client))
		serve_mark_end(serve, client, CLIENT_END_QUIT);
}

static NOINLINE void
run_calls(struct serve *serve)
{
	serve_prefetch(serve);
	for (uint32_t i = 0; i < serve->count; i++) {
		struct client *client = serve->owners[i];
		struct call *call = &serve->calls[i];
		if (serve_client_stopped(client) || client->is_parked)
			continue;
		enum verdict verdict = serve_admit_grouped(serve, client, call);
		serve_follow_verdict(serve, client, call, serve->starts[i], verdict);
	}
	call_end_group(serve->of.server);
	server_unlock(serve->of.server);
	for (uint32_t i = 0; i < serve->source_count; i++)
		serve_end_commands(serve, serve->sources[i]);
	turn_spend(serve->of.server, serve->count);
	serve->count = serve->source_count = serve->args_used = 0;
}

/* Every turn comes here several times, mostly with an empty group. */
ALWAYS_INLINE void
serve_run_group(struct serve *serve)
{
	if (__builtin_expect(serve->inside_script, false))
		return; /* the group is the script's, and is running */
	server_thaw_time(serve->of.server);
	if (serve->source_count > 0)
		run_calls(serve);
	else
		server_unlock(serve->of.server);
}

ALWAYS_INLINE void
serve_take_command(struct client *client, const struct resp_command *command)
{
	client->taken += command->size;
	client->session.bytes_in += command->size;
}

ALWAYS_INLINE void
serve_add_call(struct serve *serve, struct client *client, const struct resp_command *command)
{
	serve->starts[serve->count] = client->taken;
	serve_take_command(client, command);
	if (!client->in_group) {
		client->in_group = true;
		serve->sources[serve->source_count++] = client;
	}
	if (command->argc == 0)
		return;
	serve->args_used += command->argc;
	serve->owners[serve->count] = client;
	serve->calls[serve->count].grouped = true;
	if (server_feed(serve->of.server)->on && command->is_plain && command->size <= UINT16_MAX &&
	    !client_has_long_argument(client))
		serve->calls[serve->count].plain_size = (uint16_t)command->size;
	serve->count++;
}

struct resp_limits
serve_limits_of(const struct serve *serve, const struct client *client)
{
	uint64_t limit = server_config(serve->of.server)->proto_max_bulk_len;
	return (struct resp_limits){
		.bulk_max = limit < STRING_LEN_MAX ? limit : STRING_LEN_MAX,
		.unauthenticated = (client->session.flags & SESSION_AUTHENTICATED) == 0,
		.keeps_bytes = true,
	};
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
	if (__builtin_expect(status != RESP_OK || command->argc == 0, false))
		return status;
	client_place_argument(client, argv);
	clear_small(call, sizeof(*call));
	call->session = &client->session;
	call->argv = argv;
	call->argc = command->argc;
	call_identify(serve->of.server, call);
	return RESP_OK;
}
