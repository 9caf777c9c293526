/* app/node/requests/busy.c - clients while a script runs for longer than busy-reply-threshold.
 *
 * The lcore whose script it is calls serve_while_busy() and serve_refuse_mail() from within the
 * script, so only what cannot disturb a command that is half done happens there: a client whose
 * earlier commands still wait for their turn is left alone, and so is every command that would need
 * other lcores. Commands that run are those which Redis allows then (COMMAND_ALLOW_BUSY); all
 * others are refused. Other lcores refuse the same commands in their usual way.
 *
 * A script that waits for a slot or the barrier calls them too, while another lcore's script is the
 * long one. That one can end at any moment, so each command's fate is decided once, and
 * call_execute() gets no command that it would have to refuse as BUSY.
 */
#include <string.h>

#include "app/db/exec/locks.h"
#include "app/db/exec/transaction.h"
#include "app/node/requests/busy_waiters.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/deliver.h"
#include "app/node/requests/group.h"
#include "app/node/requests/park.h"
#include "app/node/requests/serve.h"

#define LOCAL_SPANS 64 /* a command that needs more room is parsed into the heap */

/* Returns whether the client's input can be handled now. */
static bool
can_talk(const struct serve *serve, const struct client *client)
{
	return client->end == CLIENT_OPEN && !client->in_group && client->waiter == NULL &&
	       client->parking != PARK_WAITS && client->cork == CORK_NONE &&
	       !serve_client_stopped(client) && !serve->draining &&
	       !(client->session.flags & SESSION_IMPORTS);
}

/* Returns whether the call can run in the middle of a script. Of those only WATCH needs a lock,
 * which is released with the script's. */
static bool
runs_inside_script(struct serve *serve, const struct call *call)
{
	return call->route == ROUTE_HERE &&
	       (!call->admitted || (call_flags(call) & COMMAND_ALLOW_BUSY) != 0) &&
	       call_lock_also(serve->of.server, call);
}

/* Runs or refuses a parsed command. Returns false if it has to wait for the end of the script. */
static bool
answer(struct serve *serve, struct client *client, struct span *argv,
       const struct resp_command *command)
{
	struct server *server = serve->of.server;
	struct call call = {.session = &client->session, .argv = argv, .argc = command->argc};
	client_place_argument(client, argv);
	serve_identify(serve, &call);
	if (server_refuses_as_busy(server, &call))
		server_reply_busy(server, &call, &client->writer);
	else if (runs_inside_script(serve, &call))
		call_execute(server, &call, &client->writer);
	else
		return false;
	return true;
}

/* Does the same for a complete command of known size at bytes. The parser unquotes an inline
 * command in place, so it gets a copy: a command that has to wait is parsed again. */
static bool
parse_and_answer(struct serve *serve, struct client *client, uint8_t *bytes,
		 struct resp_command command)
{
	struct allocator *a = serve->of.allocator;
	struct resp_limits limits = serve_limits_of(serve, client);
	struct span local[LOCAL_SPANS]; /* SCRIPT KILL and SHUTDOWN must work without free memory */
	bool is_inline = bytes[0] != '*';
	size_t size = command.argc * sizeof(*local) + (is_inline ? command.size : 0);
	struct span *argv = size <= sizeof(local) ? local : a->alloc(a, size);
	if (argv == NULL)
		return false;
	if (is_inline)
		bytes = memcpy(argv + command.argc, bytes, command.size);
	bool answered = resp_parse(&client->parser, &limits, bytes, command.size, argv,
				   command.argc, &command) == RESP_OK &&
			answer(serve, client, argv, &command);
	if (argv != local)
		a->release(a, argv, size);
	return answered;
}

/* Handles the client's next command. Returns false if none can run now, and sets *again if one has
 * to wait for the end of the script. */
static bool
talk_step(struct serve *serve, struct client *client, bool *again)
{
	struct resp_limits limits = serve_limits_of(serve, client);
	struct resp_command command;
	struct span source = client_source(client);
	uint8_t *bytes = (uint8_t *)(uintptr_t)source.at;
	if (source.len == 0)
		return false;
	/* Without room for arguments the parser only measures, and RESP_OK is an empty command. */
	enum resp_status status =
		resp_parse(&client->parser, &limits, bytes, source.len, NULL, 0, &command);
	if (status == RESP_MORE && conn_unread(client->conn) > 0)
		return client_collect(client, command.want,
				      server_config(serve->of.server)->client_query_buffer_limit);
	if (status == RESP_MORE)
		return false;
	*again = status == RESP_WIDE ? !parse_and_answer(serve, client, bytes, command)
				     : status != RESP_OK;
	if (*again)
		return false;
	client->session.bytes_in += command.size;
	client->taken = command.size;
	client_take(client);
	return client_flush(client) && !serve_client_stopped(client);
}

/* Ends a client that has left or is to be closed, so that its place is free for the operator who
 * comes to kill the script. */
static void
end_if_done(struct serve *serve, struct client *client, uint64_t now_us)
{
	if (serve_client_stopped(client))
		serve_end_now(serve, client, CLIENT_END_QUIT, now_us);
	else if (client->half_closed)
		serve_end_now(serve, client, CLIENT_END_PEER, now_us);
}

/* Handles a connection's events. Returns false if they have to wait for the end of the script. */
static bool
talk(struct serve *serve, struct conn *conn, uint64_t now_us)
{
	struct conn_head *head = conn_head(conn);
	if (head->is_link)
		return false;
	if (head->events & CONN_ACCEPTED) {
		head->events &= (uint8_t)~CONN_ACCEPTED;
		if (!serve_accept(serve, conn, now_us))
			return true;
	}
	struct client *client = head->user;
	bool leaves = (head->events & (CONN_END | CONN_PEER_DONE)) != 0;
	if (client == NULL)
		return (head->events & CONN_END) == 0;
	bool replicates = (client->session.flags & SESSION_REPLICA) != 0;
	if (!can_talk(serve, client) || (leaves && replicates))
		return false;
	bool again = false;
	while (talk_step(serve, client, &again))
		;
	if (again)
		return false;
	head->events = 0;
	client->half_closed |= leaves;
	if (!replicates)
		end_if_done(serve, client, now_us);
	else if (serve_client_stopped(client))
		serve_mark_end(serve, client, CLIENT_END_QUIT); /* once the script has ended */
	return true;
}

bool
serve_refuse_mail(struct serve *serve, const struct mail *mail)
{
	struct waiter *waiter = (struct waiter *)(uintptr_t)mail->a;
	if (mail->kind != MAIL_CALLS && mail->kind != MAIL_REPLIES)
		return false;
	if (waiter->gathers)
		return serve_refuse_as_busy(serve, waiter);
	serve_mail(serve, mail);
	return true;
}

/* Refuses the waiters of parked clients, and leaves the others' commands to talk(). */
static void
refuse_parked(struct serve *serve)
{
	for (struct client *client = TAILQ_FIRST(&serve->parked), *next; client != NULL;
	     client = next) {
		next = TAILQ_NEXT(client, park_link);
		struct waiter *waiter = client->waiter;
		if (client->in_group || (waiter != NULL && !serve_refuse_as_busy(serve, waiter)))
			continue;
		serve_unpark(serve, client);
		if (waiter == NULL)
			serve_put_off(client);
	}
}

void
serve_while_busy(struct serve *serve, uint64_t now_us)
{
	struct conn *conn, *first_kept = NULL;
	serve_refuse_acting(serve);
	refuse_parked(serve);
	serve_return_acted(serve); /* also what has run just before the script */
	while ((conn = stack_next_ready(serve->of.stack)) != NULL) {
		bool seen = conn == first_kept;
		if (!seen && talk(serve, conn, now_us))
			continue;
		conn_remind(conn);
		if (seen)
			return;
		first_kept = first_kept != NULL ? first_kept : conn;
	}
}
