/* app/db/exec/admit/refuse.c - the checks before a command runs. They only return a reason; the
 * error is written and counted in one place, which a command that runs never reaches. */
#include "app/db/exec/admit/refuse.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/db/exec/admit/access.h"
#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/admit/set_gate.h"
#include "app/db/exec/admit/sync_wait.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/server_internal.h"
#include "app/db/exec/table/subcommand.h"
#include "app/db/exec/table/unsupported.h"
#include "app/db/script/interpreter.h"
#include "app/db/store/slot_table.h"
#include "proto/base/compiler.h"
#include "proto/base/counter.h"

#define ARGS_SHOWN_MAX  128u /* of an unknown command's arguments, as Redis */
#define REPLICA_LOG_MAX 160
#define NO_AUTH         "NOAUTH Authentication required."

static const struct {
	const char *name;
	const char *error; /* NULL: it depends on the call, see reply_refusal() */
} refusals[REFUSAL_COUNT] = {
	/* clang-format off */
	[REFUSAL_NONE] = {"none", NULL},
	[REFUSAL_HTTP] = {"http", NULL},
	[REFUSAL_UNKNOWN_COMMAND] = {"unknown_command", NULL},
	[REFUSAL_ARITY] = {"arity", NULL},
	[REFUSAL_DENIED] = {"denied", NULL},
	[REFUSAL_NO_AUTH] = {"no_auth", NO_AUTH},
	[REFUSAL_NO_PERMISSION] = {"no_permission", NULL},
	[REFUSAL_IN_TRANSACTION] = {"in_transaction",
		"ERR Command not allowed inside a transaction"},
	[REFUSAL_REDIRECTED] = {"redirected", NULL},
	[REFUSAL_SENT_AWAY] = {"sent_away", NULL},
	[REFUSAL_READ_ONLY] = {"read_only",
		"READONLY You can't write against a read only replica."},
	[REFUSAL_STALE] = {"stale",
		"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."},
	[REFUSAL_LOADING] = {"loading", "LOADING Redis is loading the dataset in memory"},
	[REFUSAL_UNDECIDED] = {"undecided",
		"CLUSTERDOWN This node has restarted, and does not know yet whether it is still a "
		"primary"},
	[REFUSAL_BUSY] = {"busy", NULL},
	[REFUSAL_NO_MEMORY] = {"no_memory", ERROR_OOM},
	[REFUSAL_SAVE_FAILED] = {"save_failed",
		"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to "
		"persist to disk. Commands that may modify the data set are disabled, because this "
		"instance is configured to report errors during writes if RDB snapshotting fails "
		"(stop-writes-on-bgsave-error option). Please check the Redis logs for details "
		"about the RDB error."},
	[REFUSAL_AOF_FAILED] = {"aof_failed", NULL},
	[REFUSAL_NO_REPLICAS] = {"no_replicas", "NOREPLICAS Not enough good replicas to write."},
	[REFUSAL_NO_SYNC_REPLICAS] = {"no_sync_replicas",
		"CLUSTERDOWN NOSYNCREPLICAS Not enough synchronous replicas. The command was not "
		"executed."},
	[REFUSAL_MONITOR] = {"monitor", "ERR Replica can't interact with the keyspace"},
	[REFUSAL_SUBSCRIBED] = {"subscribed", NULL},
	[REFUSAL_REPLICA_LINK] = {"replica_link", NULL},
	[REFUSAL_NO_DATABASE] = {"no_database", NULL},
	[REFUSAL_CLUSTER_MODE] = {"cluster_mode", NULL},
	[REFUSAL_NO_CLUSTER_MODE] = {"no_cluster_mode", NULL},
	[REFUSAL_NO_FEATURE] = {"no_feature", NULL},
	[REFUSAL_DEBUG_DISABLED] = {"debug_disabled", NULL},
	[REFUSAL_SAVING] = {"saving", NULL},
	[REFUSAL_CONFIG_UNKNOWN] = {"config_unknown", NULL},
	[REFUSAL_CONFIG_IMMUTABLE] = {"config_immutable", NULL},
	[REFUSAL_CONFIG_PROTECTED] = {"config_protected", NULL},
	[REFUSAL_CONFIG_DUPLICATE] = {"config_duplicate", NULL},
	[REFUSAL_CONFIG_BAD_VALUE] = {"config_bad_value", NULL},
	[REFUSAL_CONFIG_UNSUPPORTED] = {"config_unsupported", NULL},
	[REFUSAL_CONFIG_NO_FILE] = {"config_no_file", NULL},
	[REFUSAL_SCRIPT_NOT_ALLOWED] = {"script_not_allowed", NULL},
	[REFUSAL_SCRIPT_UNSUPPORTED] = {"script_unsupported", NULL},
	[REFUSAL_SCRIPT_READ_ONLY] = {"script_read_only", NULL},
	[REFUSAL_SCRIPT_KILLED] = {"script_killed", NULL},
	[REFUSAL_SCRIPT_NO_LOCK] = {"script_no_lock", NULL},
	[REFUSAL_SCRIPT_CROSS_SLOT] = {"script_cross_slot", NULL},
	[REFUSAL_SCRIPT_KEY_MOVING] = {"script_key_moving", NULL},
	/* clang-format on */
};

const char *
refusal_name(enum refusal refusal)
{
	return refusals[refusal].name;
}

/* ---- reasons ---- */

/*
 * Returns why call_identify() did not admit a call. PING is special because a replica begins with
 * it, and goes on after no other error than NOAUTH.
 */
static NOINLINE enum refusal
refusal_of_words(const struct call *call)
{
	if (call->command == NULL)
		return span_is(call->argv[0], "post") || span_is(call->argv[0], "host:")
			       ? REFUSAL_HTTP
			       : REFUSAL_UNKNOWN_COMMAND;
	if (!call_arity_is_valid(call))
		return REFUSAL_ARITY;
	return call_is_authenticated(call) ? REFUSAL_NO_PERMISSION : REFUSAL_NO_AUTH;
}

/* A service may forward replicas only after PONG. Sentinel sends REPLICAOF in a transaction, whose
 * commands were checked when they were queued. */
static NOINLINE enum refusal
refusal_during_recall(const struct call *call, unsigned flags)
{
	if ((flags & COMMAND_LOADING) || call_is(call, "ping"))
		return REFUSAL_NONE;
	bool reconfigures = call_is(call, "psync") || call_is(call, "replicaof") ||
			    call_is(call, "slaveof") || call_is(call, "exec");
	return stops_refusal(stops_in_mode(0, call->conditions.mode),
			     reconfigures ? ACTION_RECONFIGURE : ACTION_USE_KEYS);
}

/* A standalone replica without a copy would answer that keys do not exist. DBSIZE tells no more
 * than INFO. PING must succeed, or a service that awaits it may never start the primary. A script
 * is refused at its first access to keys, and a function at once, since its library is missing. */
static NOINLINE bool
needs_copy(const struct server *server, const struct call *call)
{
	const struct transaction *t = call_transaction(call);
	unsigned flags = call_flags(call);
	if ((call->command->traits & TRAIT_RUNS_SCRIPT) && !call_is(call, "fcall") &&
	    !call_is(call, "fcall_ro"))
		return false;
	return server->group->slots == NULL && !(flags & COMMAND_STALE) &&
	       ((t != NULL ? t->flags : flags) & (COMMAND_READONLY | COMMAND_WRITE)) &&
	       !call_is(call, "dbsize");
}

/*
 * Applies the refusals of cluster nodes and replicas, in Redis's order. Redirections come first,
 * since a client that has to go elsewhere need not wait for us; they alone are written to w here. A
 * node that is taking over also refuses a write that came before that was known; later writes wait.
 */
static enum refusal
refusal_of_role(struct server *server, struct call *call, unsigned flags, struct resp_writer *w)
{
	const struct server_group *group = server->group;
	if (group->sharded && call->key.at != NULL &&
	    redirect_check(server, call, w) != REDIRECT_NONE)
		return REFUSAL_REDIRECTED;
	if (group_is_replica_set(group) && set_role_stops(call))
		return REFUSAL_SENT_AWAY;
	uint32_t mode = call->conditions.mode;
	if (mode & SLOT_MODE_RECALLS)
		return refusal_during_recall(call, flags);
	if (!group->sharded && !server->config.replica_serve_stale_data)
		mode |= SLOT_MODE_STALE_REFUSED;
	bool replica = node_acts_as_replica(mode);
	if (replica && !group->sharded && redirect_to_primary(server, call, flags, w))
		return REFUSAL_REDIRECTED;
	if ((flags & COMMAND_WRITE) &&
	    ((replica && server->config.replica_read_only) || role_in(mode) == ROLE_PROMOTING))
		return REFUSAL_READ_ONLY;
	if (replica && (mode & SLOT_MODE_STALE_REFUSED) && !(mode & SLOT_MODE_LINK_UP) &&
	    !(flags & COMMAND_STALE))
		return REFUSAL_STALE;
	if ((mode & SLOT_MODE_LOADING) && !(flags & COMMAND_LOADING))
		return REFUSAL_LOADING;
	if (replica && (mode & SLOT_MODE_NO_COPY) && needs_copy(server, call))
		return REFUSAL_LOADING;
	return REFUSAL_NONE;
}

static uint32_t
actions_of(const struct call *call, unsigned flags)
{
	return (flags & COMMAND_ALLOW_BUSY ? 0 : ACTION_COMMAND) |
	       (flags & COMMAND_LOADING ? 0 : ACTION_USE_KEYS) |
	       (flags & COMMAND_READONLY ? ACTION_READ : 0) |
	       (flags & COMMAND_WRITE ? ACTION_WRITE : 0) |
	       (call->command->traits & TRAIT_PROBES ? ACTION_PROBE : 0);
}

/* The commands of a transaction were checked against the history when they were queued. */
static uint32_t
stops_of_call(const struct server *server, const struct call *call)
{
	uint32_t stops = call->conditions.stops;
	if (call->command->traits & TRAIT_RUNS_QUEUE)
		stops &= ~STOP_OWES_HISTORY;
	return (stops & STOP_NO_SYNC) && !sync_applies(server, call) ? stops & ~STOP_NO_SYNC
								     : stops;
}

static enum refusal
refusal_of_stops(const struct server *server, const struct call *call, unsigned flags)
{
	if (call->session->flags & SESSION_PRIMARY) /* or the file that is being loaded */
		return REFUSAL_NONE;
	if (group_is_replica_set(server->group) && set_shard_stops(call))
		return REFUSAL_SENT_AWAY;
	return stops_refusal(stops_of_call(server, call), actions_of(call, flags));
}

static ALWAYS_INLINE void
read_write_conditions(const struct server_group *group, struct conditions *c)
{
	uint64_t good = atomic_load_explicit(&group->good_replicas, memory_order_relaxed);
	c->good_replicas = (uint8_t)__builtin_popcountll(good);
	c->save_failed = atomic_load_explicit(&group->save_failed, memory_order_relaxed);
}

/* Reads what the commands of a script will be checked against. Returns false without memory. */
static NOINLINE bool
read_script_conditions(struct server *server, struct call *call)
{
	const struct transaction *t = call_transaction(call);
	bool has_script =
		t != NULL ? t->has_script : (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
	read_write_conditions(server->group, &call->conditions);
	return !has_script || !server->group->sharded || (call->session->flags & SESSION_PRIMARY) ||
	       redirect_copy_slots(server);
}

/*
 * PING is checked like a write, since monitoring notices a failed disk by it. Our primary's
 * commands need only memory.
 */
static enum refusal
refusal_of_write(struct server *server, struct call *call, unsigned flags)
{
	const uint32_t runs_others = TRAIT_RUNS_QUEUE | TRAIT_RUNS_SCRIPT;
	uint32_t traits = call->command->traits;
	bool writes = (flags & (COMMAND_WRITE | COMMAND_DENYOOM)) != 0;
	if (!writes && !(traits & (TRAIT_PROBES | runs_others)))
		return REFUSAL_NONE;
	if ((flags & COMMAND_DENYOOM) && !memory_make_room(server, call))
		return REFUSAL_NO_MEMORY;
	if (__builtin_expect(!(traits & runs_others), true))
		read_write_conditions(server->group, &call->conditions);
	else if (!read_script_conditions(server, call))
		return REFUSAL_NO_MEMORY;
	if ((!writes && (traits & runs_others)) || (call->session->flags & SESSION_PRIMARY))
		return REFUSAL_NONE;
	const struct conditions *c = &call->conditions;
	uint32_t stops = stops_of_directives(&server->config, c->save_failed, c->good_replicas);
	return stops != 0
		       ? stops_refusal(stops, flags & COMMAND_WRITE ? ACTION_WRITE : ACTION_PROBE)
		       : REFUSAL_NONE;
}

/* In RESP2 a reply looks like a message, so a subscriber may run only a few commands. */
static bool
only_listens(const struct call *call)
{
	const struct command *c = call->command;
	return (call->session->flags & SESSION_SUBSCRIBED) != 0 && call->session->protocol < 3 &&
	       !command_replies_by_push(c) && (c->traits & TRAIT_WHILE_SUBSCRIBED) == 0;
}

static enum refusal
refusal_of_session(const struct server *server, const struct call *call, unsigned flags)
{
	/* Rights may have changed while it was waiting for the barrier. */
	if (call->route == ROUTE_BARRIER && !access_allows(server, call))
		return REFUSAL_NO_PERMISSION;
	if ((call->session->flags & SESSION_MONITOR) &&
	    (flags & (COMMAND_WRITE | COMMAND_READONLY)))
		return REFUSAL_MONITOR;
	return only_listens(call) ? REFUSAL_SUBSCRIBED : REFUSAL_NONE;
}

/* Only REPLCONF ACK and a repeated PSYNC have no reply. */
static NOINLINE bool
has_reply(const struct call *call)
{
	if (!call->admitted)
		return true;
	if (call_is(call, "replconf"))
		return call->argc < 3 || call->argc % 2 == 0 || !span_is(call->argv[1], "ack");
	return !call_is(call, "psync") && !call_is(call, "sync");
}

/* As in Redis, redirections, the error for a subscriber and LOADING come before BUSY. */
static NOINLINE enum refusal
refusal_by_script(struct server *server, struct call *call, struct resp_writer *w)
{
	enum refusal refusal = refusal_of_role(server, call, call_flags(call), w);
	if (refusal != REFUSAL_NONE)
		return refusal;
	if (only_listens(call))
		return REFUSAL_SUBSCRIBED;
	uint32_t actions = ACTION_COMMAND | (actions_of(call, call_flags(call)) & ACTION_USE_KEYS);
	return stops_refusal(stops_written(server->group) | STOP_BUSY,
			     actions); /* it may be over */
}

/* Every request comes through here, so a feature that is not in use may cost a test of flags. */
static ALWAYS_INLINE enum refusal
refusal_of(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct server_group *group = server->group;
	uint32_t session = call->session->flags;
	enum refusal refusal = REFUSAL_NONE;
	if (__builtin_expect(session & SESSION_REPLICA, false) && has_reply(call))
		return REFUSAL_REPLICA_LINK;
	if (__builtin_expect(call->command == NULL || !call->admitted, false))
		return refusal_of_words(call);
	redirect_read_conditions(server, call);
	unsigned flags = call_flags(call);
	if ((session & SESSION_MULTI) != 0 && (flags & COMMAND_NO_MULTI))
		return REFUSAL_IN_TRANSACTION;
	if (__builtin_expect(call->refused_as_busy, false) &&
	    !(call->command->traits & TRAIT_ENDS_SCRIPTS))
		return refusal_by_script(server, call, w);
	if ((group->slots != NULL || call->conditions.mode != 0) &&
	    (session & SESSION_PRIMARY) == 0)
		refusal = refusal_of_role(server, call, flags, w);
	if (refusal != REFUSAL_NONE)
		return refusal;
	call->conditions.stops = stops_written(group) & ~call->passed;
	if (__builtin_expect(call->conditions.stops != 0, false))
		refusal = refusal_of_stops(server, call, flags);
	if (refusal == REFUSAL_NONE)
		refusal = refusal_of_write(server, call, flags);
	if (refusal == REFUSAL_NONE &&
	    (session & (SESSION_RESTRICTED | SESSION_MONITOR | SESSION_SUBSCRIBED)))
		refusal = refusal_of_session(server, call, flags);
	return refusal;
}

/* ---- errors ---- */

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
	const struct unsupported_feature *feature = unsupported_feature_of(call->argv[0]);
	/* Clients that probe for a feature look for the beginning of the usual error. */
	resp_errorf(w, "ERR unknown command '%.*s', %s %s", shown, (const char *)call->argv[0].at,
		    feature != NULL ? "because Pollis does not support"
				    : "with args beginning with:",
		    feature != NULL ? feature->name : args);
}

static void
reply_subscribed(const struct call *call, struct resp_writer *w)
{
	const struct subcommand *sub = call_subcommand(call);
	resp_errorf(w,
		    "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
		    "PING / QUIT / RESET are allowed in this context",
		    sub != NULL ? sub->name : call->command->name);
}

/* Disconnects a replica instead of replying, and logs that in redis-server's words. */
static void
close_replica_link(struct server *server, const struct call *call)
{
	char text[REPLICA_LOG_MAX];
	const char *name = call->command != NULL ? call_name(call) : NULL;
	call->session->flags |= SESSION_CLOSE_AFTER_REPLY;
	snprintf(text, sizeof(text),
		 "Replica generated a reply to command '%s', disconnecting it: addr=%s",
		 name != NULL ? name : "<unknown>", session_origin(call->session)->address);
	server->hooks.lcore.log(server->hooks.lcore.owner, SCRIPT_WARNING, span_of(text));
	if (call->command != NULL && (call_flags(call) & (COMMAND_WRITE | COMMAND_READONLY)))
		server->hooks.lcore.log(
			server->hooks.lcore.owner, SCRIPT_WARNING,
			SPAN("== CRITICAL == This master is sending an error to its "
			     "replica: 'Replica can't interact with the keyspace'"));
}

/* The text is valid until the next call. */
static const char *
aof_error(struct server *server)
{
	snprintf(server->aof_error, sizeof(server->aof_error),
		 "MISCONF Errors writing to the AOF file: %s",
		 strerrordesc_np(atomic_load(&server->group->aof_errno)));
	return server->aof_error;
}

/* Counts a refusal, and returns its error if that is the same for every call. */
static const char *
count(struct server *server, enum refusal refusal)
{
	counter_add(&server->refusals.refused[refusal], 1);
	return refusal == REFUSAL_AOF_FAILED ? aof_error(server) : refusals[refusal].error;
}

void
refuse_connection(struct server *server)
{
	count(server, REFUSAL_DENIED);
}

/* It is kept out of line, so that its buffers are not on the stack of commands that run. */
static NOINLINE void
reply_refusal(struct server *server, struct call *call, enum refusal refusal, struct resp_writer *w)
{
	const char *error = count(server, refusal);
	call->refused = true;
	if (error != NULL)
		resp_error(w, error);
	else if (refusal == REFUSAL_HTTP)
		call->session->flags |= SESSION_CLOSE_AFTER_REPLY | SESSION_ATTACK;
	else if (refusal == REFUSAL_UNKNOWN_COMMAND)
		reply_unknown(call, w);
	else if (refusal == REFUSAL_ARITY)
		reply_wrong_arity(w, call_name(call));
	else if (refusal == REFUSAL_NO_PERMISSION)
		access_deny(server, call, w);
	else if (refusal == REFUSAL_SENT_AWAY)
		set_send_away(call, w);
	else if (refusal == REFUSAL_BUSY)
		resp_error(w, server->commands.scripts.busy_error(server->group));
	else if (refusal == REFUSAL_SUBSCRIBED)
		reply_subscribed(call, w);
	else if (refusal == REFUSAL_REPLICA_LINK)
		close_replica_link(server, call);
}

ALWAYS_INLINE enum refusal
call_refuse(struct server *server, struct call *call, struct resp_writer *w)
{
	enum refusal refusal = refusal_of(server, call, w);
	if (__builtin_expect(refusal != REFUSAL_NONE, false))
		reply_refusal(server, call, refusal, w);
	return refusal;
}

bool
refuse_after_waiting(struct server *server, const struct call *call, struct resp_writer *w)
{
	if (access_allows(server, call))
		return false;
	access_deny(server, call, refuse_in_handler(server, REFUSAL_NO_PERMISSION, w));
	server->stats.commands[call_row(server, call)].rejected++;
	return true;
}

bool
refuse_in_transaction(struct server *server, const struct call *call, struct resp_writer *w)
{
	if (!(call->session->flags & SESSION_RESTRICTED) || access_allows(server, call))
		return false;
	access_deny_in_exec(server, call, refuse_in_handler(server, REFUSAL_NO_PERMISSION, w));
	return true;
}

struct resp_writer *
refuse_in_handler(struct server *server, enum refusal refusal, struct resp_writer *w)
{
	count(server, refusal);
	return w;
}

/* ---- scripts ---- */

const char *
refuse_in_script(struct server *server, enum refusal refusal, const char *error)
{
	count(server, refusal);
	return error;
}

const char *
refusal_when_stale(struct server *server, const struct call *call)
{
	uint32_t mode = call->conditions.mode;
	bool refused = server->group->sharded ? (mode & SLOT_MODE_STALE_REFUSED) != 0
					      : !server->config.replica_serve_stale_data;
	bool stale = node_acts_as_replica(mode) && !(mode & SLOT_MODE_LINK_UP);
	if (!stale || (call_flags(call) & COMMAND_STALE) ||
	    (call->session->flags & SESSION_PRIMARY))
		return NULL;
	if (!refused)
		return (mode & SLOT_MODE_NO_COPY) && needs_copy(server, call)
			       ? count(server, REFUSAL_LOADING)
			       : NULL;
	return refuse_in_script(server, REFUSAL_STALE,
				"ERR Can not execute the command on a stale replica");
}

const char *
refusal_of_script_write(struct server *server, const struct call *call)
{
	uint32_t mode = call->conditions.mode;
	if (!(call_flags(call) & COMMAND_WRITE) || (call->session->flags & SESSION_PRIMARY))
		return NULL;
	if ((node_acts_as_replica(mode) && server->config.replica_read_only) ||
	    role_in(mode) == ROLE_PROMOTING)
		return count(server, REFUSAL_READ_ONLY);
	const struct conditions *c = &call->conditions;
	uint32_t stops = stops_of_call(server, call) |
			 stops_of_directives(&server->config, c->save_failed, c->good_replicas);
	enum refusal refusal = stops_refusal(stops, ACTION_WRITE);
	return refusal != REFUSAL_NONE ? count(server, refusal) : NULL;
}

ALWAYS_INLINE bool
server_is_busy(const struct server *server)
{
	return (stops_written(server->group) & STOP_BUSY) != 0;
}

ALWAYS_INLINE bool
server_refuses_as_busy(const struct server *server, const struct call *call)
{
	if (!server_is_busy(server) || !call->admitted)
		return false;
	return !(call_flags(call) & COMMAND_ALLOW_BUSY) ||
	       (call->command->traits & TRAIT_ENDS_SCRIPTS);
}

void
server_reply_busy(struct server *server, const struct call *call, struct resp_writer *w)
{
	struct call refused = *call;
	refused.refused_as_busy = true;
	call_execute(server, &refused, w);
}
