/* app/db/cmd/scripts/script_command.c - one redis.call: the questions of Redis 7.0 in its order,
 * then the command as any client's. */
#include "app/db/cmd/command.h"
#include "app/db/cmd/scripts/busy.h"
#include "app/db/exec/admit/access.h"
#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/table/subcommand.h"
#include "app/db/store/slot_table.h"

/* ---- the reply, in one piece ---- */

struct reply_writer {
	struct resp_writer w; /* first: the sink gets it alone */
	struct scripting *s;
};

static bool
reply_room(struct resp_writer *w, size_t need)
{
	struct scripting *s = ((struct reply_writer *)w)->s;
	return buffer_extend_writer(&s->reply, s->server->allocator, w, need);
}

static const struct resp_sink reply_sink = {reply_room, NULL};

/* ---- questions ---- */

static bool
is_known(const struct call *call)
{
	return call->command != NULL && (!(call->command->traits & TRAIT_CONTAINER) ||
					 call->argc == 1 || call_subcommand(call) != NULL);
}

bool
script_knows(void *scripting, const struct span *argv, uint32_t argc)
{
	const struct scripting *s = scripting;
	struct call call = {
		.argv = argv, .argc = argc, .command = command_lookup(s->server, argv[0])};
	return is_known(&call);
}

bool
script_permits(void *scripting, const struct span *argv, uint32_t argc)
{
	struct scripting *s = scripting;
	const struct call call = {.session = &s->session,
				  .argv = argv,
				  .argc = argc,
				  .command = command_lookup(s->server, argv[0])};
	return access_allows(s->server, &call);
}

static const char *
refusal_of_words(struct scripting *s, const struct call *call, unsigned flags)
{
	if (!call->admitted) /* a script may call whatever it likes */
		return refuse_in_script(
			s->server, REFUSAL_ARITY,
			"ERR Wrong number of args calling Redis command from script");
	if ((flags & COMMAND_NOSCRIPT) && !s->server->group->scripts_may_all)
		return refuse_in_script(s->server, REFUSAL_SCRIPT_NOT_ALLOWED,
					"ERR This Redis command is not allowed from script");
	const struct session *client = s->run.call->session;
	if ((client->flags & SESSION_RESTRICTED) && !access_allows(s->server, call))
		return refuse_in_script(s->server, REFUSAL_NO_PERMISSION,
					access_deny_in_script(s->server, call, client, s->denial));
	if (call->route == ROUTE_REWRITE ||
	    (call->route == ROUTE_CONTROL &&
	     cluster_need_of(s->server, call) != CLUSTER_READS_VIEW))
		return refuse_in_script(s->server, REFUSAL_SCRIPT_UNSUPPORTED,
					"ERR This Redis command is not supported inside a script");
	return NULL;
}

/* Returns the error, or NULL. Most checks apply only before the script's first write (scripting.h
 * "Admitted once"). */
static const char *
refusal_of_state(struct scripting *s, const struct call *call, unsigned flags)
{
	const struct script_run *run = &s->run;
	const char *why = refusal_when_stale(s->server, call);
	if (why != NULL)
		return why;
	if (run->read_only && (flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)))
		return refuse_in_script(
			s->server, REFUSAL_SCRIPT_READ_ONLY,
			"ERR Write commands are not allowed from read-only scripts.");
	if (run->wrote || !(flags & (COMMAND_WRITE | COMMAND_DENYOOM)))
		return NULL;
	why = refusal_of_script_write(s->server, call);
	if (why == NULL && run->oom_at_start && (flags & COMMAND_DENYOOM) &&
	    !(s->session.flags & SESSION_PRIMARY))
		why = refuse_in_script(s->server, REFUSAL_NO_MEMORY, ERROR_OOM);
	return why;
}

/* In cluster mode, checks for each call separately that its keys are served here. */
static const char *
refusal_of_slot(struct scripting *s, const struct call *call)
{
	uint8_t text[RESP_ROOM_MAX];
	struct resp_writer w = {.at = text, .end = text + sizeof(text), .sink = &call_nowhere};
	if (!s->server->group->sharded || call->key.at == NULL ||
	    (s->session.flags & SESSION_PRIMARY))
		return NULL;
	enum redirect redirect = redirect_check(s->server, call, &w);
	if (redirect == REDIRECT_DOWN_READS_ONLY)
		return refuse_in_script(
			s->server, REFUSAL_REDIRECTED,
			"ERR Script attempted to execute a write command while the cluster is down "
			"and readonly");
	if (redirect == REDIRECT_DOWN)
		return refuse_in_script(
			s->server, REFUSAL_REDIRECTED,
			"ERR Script attempted to execute a command while the cluster is down");
	if (redirect != REDIRECT_NONE)
		return refuse_in_script(
			s->server, REFUSAL_REDIRECTED,
			"ERR Script attempted to access a non local key in a cluster node");
	if (s->run.start->flags & (SCRIPT_UNFLAGGED | SCRIPT_ALLOW_CROSS_SLOT))
		return NULL;
	if (s->run.slot < 0)
		s->run.slot = call->key.slot;
	return s->run.slot == call->key.slot
		       ? NULL
		       : refuse_in_script(s->server, REFUSAL_SCRIPT_CROSS_SLOT,
					  "ERR Script attempted to access keys that do not "
					  "hash to the same slot");
}

/* ---- redirection (scripting.h "Scripts at a replica") ---- */

static bool
has_effects(unsigned flags)
{
	const unsigned publishes = COMMAND_PUBSUB | COMMAND_MAY_REPLICATE;
	return (flags & COMMAND_WRITE) || (flags & publishes) == publishes;
}

/* Clients route a script by its declared keys, so these count if it has any. */
static void
note_refused_write(struct script_run *run, const struct server *server, const struct call *write)
{
	const struct call *routed = run->call->key.at != NULL ? run->call : write;
	if (!server->group->sharded || run->read_only || !redirect_is_for_primary(routed))
		return;
	run->needs_primary = true;
	run->refused_slot = routed->key.slot;
}

bool
script_redirect(void *scripting, struct resp_writer *w)
{
	struct scripting *s = scripting;
	const struct script_run *run = &s->run;
	if (!run->needs_primary || run->has_effects ||
	    (run->call->session->flags & (SESSION_MULTI | SESSION_PRIMARY)))
		return false;
	redirect_write(s->server, run->call, run->refused_slot, w);
	return true;
}

/* ---- the command ---- */

static const char *
refusal_of(struct scripting *s, struct call *call)
{
	struct server *server = s->server;
	if (!is_known(call))
		return refuse_in_script(s->server, REFUSAL_UNKNOWN_COMMAND,
					"ERR Unknown Redis command called from script");
	unsigned flags = call_flags(call);
	const char *why = refusal_of_words(s, call, flags);
	if (why == NULL)
		why = refusal_of_state(s, call, flags);
	if (why != NULL)
		return why;
	if ((flags & COMMAND_WRITE) && !s->run.wrote && !script_may_write(server))
		return refuse_in_script(s->server, REFUSAL_SCRIPT_KILLED,
					s->run.start->kind == SCRIPT_FUNCTION
						? "ERR " SCRIPT_KILLED_BY("FUNCTION")
						: "ERR " SCRIPT_KILLED_BY("SCRIPT"));
	s->run.wrote |= (flags & COMMAND_WRITE) != 0;
	if (!script_reach(s, call))
		return refuse_in_script(
			s->server, REFUSAL_SCRIPT_NO_LOCK,
			"ERR Script attempted to access a key that it has not locked");
	why = refusal_of_slot(s, call);
	if (why == NULL && call_writes_moving_key(server, call))
		why = refuse_in_script(s->server, REFUSAL_SCRIPT_KEY_MOVING,
				       "TRYAGAIN The key is being moved to another node");
	s->run.has_effects |= why == NULL && has_effects(flags);
	return why;
}

static void
run_command(struct scripting *s, struct call *call, struct resp_writer *w)
{
	struct server *server = s->server;
	bool fed = server->feed.on;
	/* The append-only file is a copy of the stream, so its writes go to replicas too. */
	unsigned targets = SCRIPT_TO_REPLICAS | (server->config.appendonly ? SCRIPT_TO_FILE : 0);
	server->feed.on = fed && (s->run.targets & targets) != 0;
	call_run(server, call, w);
	server->feed.on = fed;
}

struct span
script_command(void *scripting, const struct span *argv, uint32_t argc, unsigned protocol)
{
	struct scripting *s = scripting;
	struct server *server = s->server;
	struct call call = {.session = &s->session, .argv = argv, .argc = argc};
	struct reply_writer to = {.w = {.at = s->reply.at,
					.end = s->reply.at + s->reply.size,
					.sink = &reply_sink,
					.protocol = (uint8_t)protocol},
				  .s = s};
	s->session.protocol = (uint8_t)protocol;
	keyspace_interleave(server->keys, BEFORE_INNER_CALL);
	call_identify_inside(server, &call, s->run.call);
	redirect_inherit_conditions(server, &call, s->run.call);
	const char *why = refusal_of(s, &call);
	if (why != NULL)
		resp_error(&to.w, why);
	else
		run_command(s, &call, &to.w);
	if (why != NULL && call.command != NULL) {
		server->stats.commands[call_row(server, &call)].rejected++;
		if (call.admitted && (call_flags(&call) & COMMAND_WRITE))
			note_refused_write(&s->run, server, &call);
	}
	if (to.w.errors > 0)
		server_count_error(server, to.w.error);
	if (to.w.failed)
		return (struct span){NULL, 0};
	return (struct span){s->reply.at, (size_t)(to.w.at - s->reply.at)};
}
