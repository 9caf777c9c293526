/* app/cmd/admin/cmd_replication.c - the commands of replication, and WAIT. app/repl answers them,
 * through struct server_hooks. */
#include "app/cmd/command.h"
#include "app/cmd/scope.h"
#include "app/server/refuse.h"

/* A server without a node around it has no history that anybody could follow. */
void
cmd_replication(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->hooks.replicate != NULL)
		server->hooks.replicate(server->hooks.replication, call, w);
	else
		resp_error(w, "ERR replication is not available in this context");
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
enum command_scope
wait_scope(const struct server *server, const struct call *call)
{
	(void)server;
	struct resp_writer nowhere = {.sink = &call_nowhere};
	bool waits = (call->session->flags & SESSION_SCRIPT) == 0 && check_wait(call, &nowhere);
	return waits ? SCOPE_REPLICAS : SCOPE_CONN;
}

enum command_scope
waitaof_scope(const struct server *server, const struct call *call)
{
	(void)server;
	return call->session->flags & SESSION_SCRIPT ? SCOPE_CONN : SCOPE_REPLICAS;
}

/* A replica refuses WAIT whatever its arguments are. */
void
cmd_wait(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server_is_replica(server) || check_wait(call, w))
		cmd_replication(server, call, w);
}

void
cmd_replicaof(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->group->slots != NULL)
		resp_error(refuse_in_handler(server, REFUSAL_CLUSTER_MODE, w),
			   "ERR REPLICAOF not allowed in cluster mode.");
	else
		cmd_replication(server, call, w);
}

void
cmd_failover(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->group->slots != NULL)
		resp_error(refuse_in_handler(server, REFUSAL_CLUSTER_MODE, w),
			   "ERR FAILOVER not allowed in cluster mode. "
			   "Use CLUSTER FAILOVER command instead.");
	else
		cmd_replication(server, call, w);
}
