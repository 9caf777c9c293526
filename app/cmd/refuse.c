/* app/cmd/refuse.c - what is not run: unknown words, wrong states of the node, too little memory,
 * too few replicas. */
#include "app/cmd/refuse.h"

#include <stdio.h>

#include "app/cmd/command.h"
#include "app/cmd/memory.h"
#include "app/cmd/redirect.h"
#include "app/cmd/scripts.h"
#include "app/cmd/subcommand.h"
#include "app/cmd/transaction.h"
#include "app/config/admission.h"
#include "app/store/slot_table.h"

#define ARGS_SHOWN_MAX 128u /* of an unknown command's arguments, as Redis */
#define LOADING        "LOADING Redis is loading the dataset in memory"
#define MISCONF                                                                                    \
	"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to "         \
	"persist to disk. Commands that may modify the data set are disabled, because this "       \
	"instance is configured to report errors during writes if RDB snapshotting fails "         \
	"(stop-writes-on-bgsave-error option). Please check the Redis logs for details about the " \
	"RDB error."
#define READ_ONLY   "READONLY You can't write against a read only replica."
#define NO_REPLICAS "NOREPLICAS Not enough good replicas to write."

static void
reply_unknown(struct call *call, struct resp_writer *w)
{
	char args[ARGS_SHOWN_MAX + 160];
	size_t len = 0;
	for (uint32_t i = 1; i < call->argc && len < ARGS_SHOWN_MAX; i++) {
		size_t room = ARGS_SHOWN_MAX - len;
		int shown = (int)(call->argv[i].len < room ? call->argv[i].len : room);
		len += (size_t)snprintf(args + len, sizeof(args) - len, "'%.*s' ", shown,
					(const char *)call->argv[i].at);
	}
	args[len < sizeof(args) ? len : sizeof(args) - 1] = '\0';
	int shown = call->argv[0].len < 128 ? (int)call->argv[0].len : 128;
	resp_errorf(w, "ERR unknown command '%.*s', with args beginning with: %s", shown,
		    (const char *)call->argv[0].at, args);
}

/*
 * Returns the error that a replica's state causes, in Redis's order: READONLY comes first. A node
 * that is taking over also refuses a write that came before that was known; later writes wait.
 */
static const char *
refusal_of_state(uint32_t mode, unsigned flags, bool read_only)
{
	bool replica = (mode & SLOT_MODE_REPLICA) != 0;
	if ((flags & COMMAND_WRITE) && ((replica && read_only) || slot_mode_takes_over(mode)))
		return READ_ONLY;
	if (replica && (mode & SLOT_MODE_STALE_REFUSED) && !(mode & SLOT_MODE_LINK_UP) &&
	    !(flags & COMMAND_STALE))
		return "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set "
		       "to 'no'.";
	if ((mode & SLOT_MODE_LOADING) && !(flags & COMMAND_LOADING))
		return LOADING;
	return NULL;
}

/*
 * Applies the refusals of cluster nodes and replicas. Redirections come first, since a client that
 * has to go elsewhere need not wait for us.
 */
static enum refusal
refuse_by_role(struct server *server, struct call *call, unsigned flags, struct resp_writer *w)
{
	const struct server_group *group = server->group;
	if (group->slots != NULL && call->key.at != NULL &&
	    redirect_check(server, call, w) != REDIRECT_NONE)
		return REDIRECTED;
	uint32_t mode = group_mode(group);
	if (group->slots == NULL && !server->config.replica_serve_stale_data)
		mode |= SLOT_MODE_STALE_REFUSED;
	const char *why = refusal_of_state(mode, flags, server->config.replica_read_only);
	if (why == NULL)
		return ADMITTED;
	resp_error(w, why);
	return REFUSED;
}

/* Returns whether there are fewer good replicas than min-replicas-to-write. */
static bool
lacks_replicas(const struct server *server)
{
	const struct config *config = &server->config;
	return config->min_replicas_to_write > 0 && config->min_replicas_max_lag_s > 0 &&
	       atomic_load_explicit(&server->group->good_replicas, memory_order_relaxed) <
		       config->min_replicas_to_write;
}

/* stop-writes-on-bgsave-error makes sure that a failed save does not go unnoticed. */
static bool
lacks_disk(const struct server *server)
{
	const struct config *config = &server->config;
	return atomic_load_explicit(&server->group->save_failed, memory_order_relaxed) &&
	       config->stop_writes_on_bgsave_error && config->save_points.count > 0;
}

/*
 * Returns why a write cannot run, or NULL. PING is checked too, since monitoring notices a failed
 * disk by it. Our primary's commands need only memory, which queued commands need too.
 */
static const char *
refusal_of_write(struct server *server, const struct call *call, unsigned flags)
{
	bool writes = (flags & (COMMAND_WRITE | COMMAND_DENYOOM)) != 0 ||
		      (call->command->traits & TRAIT_PROBES) != 0;
	if (((flags & COMMAND_DENYOOM) || call->queues) && !memory_make_room(server, call))
		return ERROR_OOM;
	if (!writes || (call->session->flags & SESSION_PRIMARY))
		return NULL;
	if (lacks_disk(server))
		return MISCONF;
	if ((flags & COMMAND_WRITE) && lacks_replicas(server))
		return NO_REPLICAS;
	return NULL;
}

const char *
refusal_when_stale(const struct server *server, unsigned flags)
{
	uint32_t mode = group_mode(server->group);
	bool refused = server->group->slots != NULL ? (mode & SLOT_MODE_STALE_REFUSED) != 0
						    : !server->config.replica_serve_stale_data;
	bool stale = (mode & SLOT_MODE_REPLICA) && !(mode & SLOT_MODE_LINK_UP);
	return stale && refused && !(flags & COMMAND_STALE)
		       ? "ERR Can not execute the command on a stale replica"
		       : NULL;
}

const char *
refusal_of_script_write(const struct server *server, const struct call *call)
{
	uint32_t mode = group_mode(server->group);
	if (!(call->command->flags & COMMAND_WRITE) || (call->session->flags & SESSION_PRIMARY))
		return NULL;
	if (((mode & SLOT_MODE_REPLICA) && server->config.replica_read_only) ||
	    slot_mode_takes_over(mode))
		return READ_ONLY;
	if (lacks_disk(server))
		return MISCONF;
	return lacks_replicas(server) ? NO_REPLICAS : NULL;
}

/*
 * Writes the error for a known command that was not admitted. PING is special because a replica
 * begins with it, and goes on after no other error than NOAUTH.
 */
static void
refuse_words(const struct server *server, const struct call *call, struct resp_writer *w)
{
	char denied[ADMISSION_TEXT_MAX];
	if (!call_arity_holds(call)) {
		reply_wrong_arity(w, call_row_name(call_row(call)));
	} else if ((call->session->flags & SESSION_NOT_BOUND) &&
		   ((call->command->traits & TRAIT_PROBES) == 0 ||
		    server->config.requirepass[0] == '\0')) {
		admission_refusal(&server->config, denied);
		resp_error(w, denied[0] != '\0' ? denied : "NOAUTH Authentication required.");
		call->session->flags |= SESSION_CLOSE_AFTER_REPLY;
	} else {
		resp_error(w, "NOAUTH Authentication required.");
	}
}

/* Refuses an unknown command. */
static void
refuse_name(struct call *call, struct resp_writer *w)
{
	/* As in Redis, an HTTP request gets no reply, and its connection is closed. */
	if (span_is(call->argv[0], "post") || span_is(call->argv[0], "host:"))
		call->session->flags |= SESSION_CLOSE_AFTER_REPLY | SESSION_ATTACK;
	else
		reply_unknown(call, w);
}

/* In RESP2 a reply looks like a message, so a subscriber may run only a few commands. */
static bool
only_listens(const struct call *call)
{
	const struct command *c = call->command;
	return (call->session->flags & SESSION_SUBSCRIBED) != 0 && call->session->protocol < 3 &&
	       !command_replies_by_push(c) && (c->traits & TRAIT_WHILE_SUBSCRIBED) == 0;
}

/* Refuses the commands that MONITOR clients and subscribers may not run. */
static bool
refuse_listener(const struct call *call, unsigned flags, struct resp_writer *w)
{
	if ((call->session->flags & SESSION_MONITOR) &&
	    (flags & (COMMAND_WRITE | COMMAND_READONLY))) {
		resp_error(w, "ERR Replica can't interact with the keyspace");
		return true;
	}
	if (!only_listens(call))
		return false;
	const struct subcommand_facts *sub =
		call->argc > 1 ? subcommand_facts_of(call->command->name, call->argv[1]) : NULL;
	resp_errorf(w,
		    "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
		    "PING / QUIT / RESET are allowed in this context",
		    sub != NULL ? sub->name : call->command->name);
	return true;
}

/* SHUTDOWN without NOSAVE would have to wait for the script: that may take for ever. */
static bool
may_run_while_busy(const struct call *call, unsigned flags)
{
	bool ends_scripts = (call->command->traits & TRAIT_ENDS_SCRIPTS) != 0;
	for (uint32_t i = 1; ends_scripts && i < call->argc; i++)
		if (span_is(call->argv[i], "nosave"))
			return true;
	return !ends_scripts && (flags & COMMAND_ALLOW_BUSY) != 0;
}

static bool
refuse_closed(struct server *server, const struct call *call, uint32_t closed, unsigned flags,
	      struct resp_writer *w)
{
	if ((closed & GROUP_LOADING) && !(flags & COMMAND_LOADING)) {
		resp_error(w, LOADING);
		return true;
	}
	if (closed < GROUP_BUSY || may_run_while_busy(call, flags) ||
	    (call->session->flags & SESSION_PRIMARY))
		return false;
	resp_error(w, scripts_busy_error(server->group));
	return true;
}

bool
server_is_busy(const struct server *server)
{
	return atomic_load_explicit(&server->group->closed, memory_order_relaxed) >= GROUP_BUSY;
}

bool
server_refuses_as_busy(const struct server *server, const struct call *call)
{
	if (!server_is_busy(server) || !call->admitted)
		return false;
	if (!may_run_while_busy(call, call_flags(call)))
		return true;
	if (call->command->traits & TRAIT_ENDS_SCRIPTS)
		scripts_end_all(server->group);
	return false;
}

void
server_reply_busy(struct server *server, const struct call *call, struct resp_writer *w)
{
	struct call refused = *call;
	refused.meets_script = true;
	refused.route = ROUTE_HERE; /* no other lcore takes part */
	call_execute(server, &refused, w);
}

/* Whether a call does not run; if so, it has been told why. Asked of every request: what nobody
 * uses must cost a test of flags at most. */
enum refusal
call_refuse(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct server_group *group = server->group;
	uint32_t session = call->session->flags;
	enum refusal refusal = ADMITTED;
	if (call->command == NULL) {
		refuse_name(call, w);
		return REFUSED;
	}
	if (!call->admitted) {
		refuse_words(server, call, w);
		return REFUSED;
	}
	if (__builtin_expect(call->meets_script, false)) {
		resp_error(w, scripts_busy_error(group));
		return REFUSED;
	}
	unsigned flags = call_flags(call);
	if ((session & SESSION_MULTI) != 0 && (flags & COMMAND_NO_MULTI)) {
		resp_error(w, "ERR Command not allowed inside a transaction");
		return REFUSED;
	}
	if ((group->slots != NULL || group->mode != 0) && (session & SESSION_PRIMARY) == 0)
		refusal = refuse_by_role(server, call, flags, w);
	if (refusal != ADMITTED)
		return refusal;
	uint32_t closed = atomic_load_explicit(&group->closed, memory_order_relaxed);
	if (__builtin_expect(closed != 0, false) && refuse_closed(server, call, closed, flags, w))
		return REFUSED;
	const char *why = refusal_of_write(server, call, flags);
	if (why != NULL) {
		resp_error(w, why);
		return REFUSED;
	}
	return (session & (SESSION_MONITOR | SESSION_SUBSCRIBED)) && refuse_listener(call, flags, w)
		       ? REFUSED
		       : ADMITTED;
}
