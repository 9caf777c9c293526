/* app/serve/serve_busy.c - clients while a script runs for longer than busy-reply-threshold.
 *
 * The lcore whose script it is calls serve_while_busy() and serve_refuse_mail() from within the
 * script, so only what cannot disturb a command that is half done happens there: a client whose
 * earlier commands still wait for their turn is left alone, and so is every command that would need
 * other lcores. Commands that run are those which Redis allows then (COMMAND_ALLOW_BUSY); all
 * others are refused. Other lcores refuse what would have to wait for the script's.
 *
 * A script that waits for the barrier calls them too, while another lcore's script is the long one.
 * That one can end at any moment, so each command's fate is decided once, and call_execute() gets
 * no command that it would have to refuse as BUSY.
 */
#include "app/cmd/command.h"
#include "app/cmd/transaction.h"
#include "app/serve/serve_internal.h"

/* Returns whether the client's input can be handled now. */
static bool
can_talk(const struct serve *serve, const struct client *client)
{
	return client->end == CLIENT_OPEN && !client->in_group && client->remote_call == NULL &&
	       client->cork == CORK_NONE && !serve_client_stopped(client) && !serve->draining;
}

/* Returns whether the call touches no key, so that it can run in the middle of a script. */
static bool
runs_inside_script(struct serve *serve, const struct call *call)
{
	return serve_runs_here(serve, call) &&
	       (!call->admitted || (call_flags(call) & COMMAND_ALLOW_BUSY) != 0);
}

/* Returns whether the call only starts or ends a WATCH of other lcores' keys, and touches no
 * key. */
static bool
is_about_watches(const struct call *call)
{
	const unsigned more = TRAIT_RESETS | TRAIT_ENDS_SCRIPTS;
	return (call->route == ROUTE_MEMBER || call->route == ROUTE_BARRIER) && call->admitted &&
	       (call->command->flags & COMMAND_ALLOW_BUSY) != 0 &&
	       (call->command->traits & more) == 0;
}

/* Handles the client's next command. Returns false if none can run now, and sets *again if one has
 * to wait for the end of the script. */
static bool
talk_step(struct serve *serve, struct client *client, bool *again)
{
	struct server *server = serve->of.server;
	struct resp_command command;
	struct call call;
	struct span source = client_source(client);
	if (source.len == 0)
		return false;
	enum resp_status status = serve_parse(serve, client, source, &call, &command);
	if (status == RESP_MORE && conn_unread(client->conn) > 0)
		return client_collect(client, command.want,
				      server_config(server)->client_query_buffer_limit);
	if (status == RESP_MORE)
		return false;
	if (status == RESP_OK && command.argc > 0 && server->group->actor != NULL &&
	    is_about_watches(&call))
		call.route = ROUTE_HERE; /* all lcores stand still for the script */
	bool is_call = status == RESP_OK && command.argc > 0;
	bool refused = is_call && server_refuses_as_busy(server, &call);
	*again = status != RESP_OK || (is_call && !refused && !runs_inside_script(serve, &call));
	if (*again)
		return false;
	client->session.bytes_in += command.size;
	client->taken = command.size;
	if (refused)
		server_reply_busy(server, &call, &client->writer);
	else if (is_call)
		call_execute(server, &call, &client->writer);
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
	if ((serve->of.repl != NULL && repl_owns(serve->of.repl, conn)) ||
	    migrate_owns(&serve->migration, conn))
		return false;
	if (head->events & CONN_ACCEPTED) {
		head->events &= (uint8_t)~CONN_ACCEPTED;
		serve_accept(serve, conn, now_us);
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

/* Refuses a remote call. Returns false, and does nothing, if one of its commands may run later. */
static bool
refuse_remote_call(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	bool refused[CALL_GROUP_MAX];
	uint32_t count = p->count;
	for (uint32_t i = 0; i < count; i++) {
		const struct call *call = &p->calls[i];
		refused[i] = server_refuses_as_busy(server, call);
		if (!refused[i] && !(serve_is_ours(serve, call) && is_about_watches(call)))
			return false;
	}
	if (p->gathers)
		serve_drop_gathered(serve, p);
	p->gathers = false;
	remote_call_open(p, serve->of.self, serve->of.allocator);
	for (uint32_t i = 0; i < count; i++) {
		if (refused[i])
			server_reply_busy(server, &p->calls[i], &p->writer);
		else
			call_execute(server, &p->calls[i], &p->writer);
		remote_call_end_reply(p, i);
	}
	remote_call_close(p);
	serve_answer(serve, p);
	return true;
}

/* Refuses the remote calls of a batch. Returns false if the script has ended before the last. */
static bool
refuse_batch(struct serve *serve, struct remote_batch *batch)
{
	for (unsigned i = 0; i < batch->used.remote_calls; i++) {
		if (!refuse_remote_call(serve, batch->remote_calls[i].remote_call))
			return false;
		remote_batch_detach(batch, i);
	}
	serve_return_batch(serve, batch);
	return true;
}

bool
serve_refuse_mail(struct serve *serve, const struct mail *mail)
{
	void *carried = (void *)(uintptr_t)mail->a;
	struct remote_call *p = carried;
	if (mail->kind == MAIL_BATCH)
		return refuse_batch(serve, carried);
	if (mail->kind == MAIL_BATCH_DONE) {
		serve_deliver_batch(serve, carried);
		return true;
	}
	if (mail->kind != MAIL_CALLS && mail->kind != MAIL_REPLIES)
		return false;
	if (mail->kind == MAIL_CALLS || p->gathers)
		return refuse_remote_call(serve, p);
	serve_deliver(serve, p);
	return true;
}

void
serve_refuse_acting(struct serve *serve)
{
	struct remote_call_list all = STAILQ_HEAD_INITIALIZER(all);
	struct remote_call *p;
	if (!server_is_busy(serve->of.server))
		return;
	while ((p = STAILQ_FIRST(&serve->pipelines)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->pipelines, link);
		serve_send_off(serve, p); /* the lcore of its keys answers */
	}
	STAILQ_CONCAT(&all, &serve->acting);
	while ((p = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, link);
		if (!refuse_remote_call(serve, p))
			STAILQ_INSERT_TAIL(&serve->acting, p, link);
	}
}

void
serve_while_busy(struct serve *serve, uint64_t now_us)
{
	struct conn *conn, *first_kept = NULL;
	serve_refuse_acting(serve);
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
