/* app/db/cmd/admin/cmd_replication.c - the commands of replication, and WAIT. app/data/repl answers
 * them, through struct server_hooks. */
#include "app/db/cmd/command.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/table/command_list.h"

/* A server without a node around it has no history that anybody could follow. */
static void
cmd_replication(struct server *server, struct call *call, struct resp_writer *w)
{
	server->hooks.repl.replicate(server->hooks.repl.owner, call, w);
}

static bool
check_wait(const struct call *call, struct resp_writer *w)
{
	int64_t replicas;
	uint64_t timeout_ms;
	return take_integer(call->argv[1], &replicas, w) &&
	       take_timeout_ms(call->argv[2], &timeout_ms, w);
}

/* WAIT is answered at once in a script, and if its arguments are wrong. */
static enum command_scope
wait_scope(const struct server *, const struct call *call)
{
	struct resp_writer nowhere = {.sink = &call_nowhere};
	bool waits = (call->session->flags & SESSION_SCRIPT) == 0 && check_wait(call, &nowhere);
	return waits ? SCOPE_REPLICAS : SCOPE_CONN;
}

static enum command_scope
waitaof_scope(const struct server *, const struct call *call)
{
	return call->session->flags & SESSION_SCRIPT ? SCOPE_CONN : SCOPE_REPLICAS;
}

/* A replica refuses WAIT whatever its arguments are. */
static void
cmd_wait(struct server *server, struct call *call, struct resp_writer *w)
{
	if (node_role(server->group) != ROLE_PRIMARY || check_wait(call, w))
		cmd_replication(server, call, w);
}

static void
cmd_replicaof(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->group->slots != NULL)
		resp_error(refuse_in_handler(server, REFUSAL_CLUSTER_MODE, w),
			   "ERR REPLICAOF not allowed in cluster mode.");
	else
		cmd_replication(server, call, w);
}

static void
cmd_failover(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->group->slots != NULL)
		resp_error(refuse_in_handler(server, REFUSAL_CLUSTER_MODE, w),
			   "ERR FAILOVER not allowed in cluster mode. "
			   "Use CLUSTER FAILOVER command instead.");
	else
		cmd_replication(server, call, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"failover", cmd_failover, -1, ADMIN | NOSCRIPT | STALE, SCOPE_STILL,
	 .traits = TRAIT_STANDS_ALONE,
	 SYNTAX("[TO:(host port/integer [FORCE])] [ABORT] [TIMEOUT:milliseconds/integer]"),
	 ABOUT("6.2.0", "server", "@admin @slow @dangerous",
	       "Hands the role of primary over to a replica")},
	{"psync", cmd_replication, -3, ADMIN | NOSCRIPT | NO_MULTI | NO_ASYNC_LOADING, SCOPE_CONN,
	 SYNTAX("replicationid offset/integer"),
	 ABOUT("2.8.0", "server", "@admin @slow @dangerous",
	       "Starts replication, resuming from an offset if possible")},
	{"replconf", cmd_replication, -1, ADMIN | NOSCRIPT | LOADING | STALE | ALLOW_BUSY,
	 SCOPE_CONN,
	 ABOUT("3.0.0", "server", "@admin @slow @dangerous",
	       "Exchanges replication settings and offsets")},
	{"replicaof", cmd_replicaof, 3, ADMIN | NOSCRIPT | STALE | NO_ASYNC_LOADING, SCOPE_BARRIER,
	 .traits = TRAIT_STANDS_ALONE, SYNTAX("((host port/integer)|(NO ONE))"),
	 ABOUT("5.0.0", "server", "@admin @slow @dangerous",
	       "Makes the server a replica, or a primary")},
	{"role", cmd_replication, 1, NOSCRIPT | LOADING | STALE | FAST, SCOPE_GATHER,
	 .gather = &gather_nothing,
	 ABOUT("2.8.12", "server", "@admin @fast @dangerous", "Reports the replication role")},
	{"slaveof", cmd_replicaof, 3, ADMIN | NOSCRIPT | STALE | NO_ASYNC_LOADING, SCOPE_BARRIER,
	 .traits = TRAIT_STANDS_ALONE, SYNTAX("((host port/integer)|(NO ONE))"),
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous", "The old name of REPLICAOF")},
	{"sync", cmd_replication, 1, ADMIN | NOSCRIPT | NO_MULTI | NO_ASYNC_LOADING, SCOPE_CONN,
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous",
	       "Starts replication with a full sync")},
	{"wait", cmd_wait, 3, BLOCKING, SCOPE_WORDS, .scope_of = wait_scope,
	 .tips = "request_policy:all_shards response_policy:agg_min",
	 SYNTAX("numreplicas/integer timeout/integer"),
	 ABOUT("3.0.0", "generic", "@slow @blocking @connection",
	       "Waits until replicas have acknowledged previous writes")},
	{"waitaof", cmd_replication, 4, BLOCKING, SCOPE_WORDS, .scope_of = waitaof_scope,
	 .tips = "request_policy:all_shards response_policy:agg_min",
	 SYNTAX("numlocal/integer numreplicas/integer timeout/integer"),
	 ABOUT("7.2.0", "generic", "@slow @blocking @connection",
	       "Waits until append-only files have synced previous writes")},
};
/* clang-format on */

const struct command_list replication_commands = COMMAND_LIST(rows);
