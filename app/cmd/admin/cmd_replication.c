/* app/cmd/admin/cmd_replication.c - the commands of replication, and WAIT. app/repl answers them,
 * through struct server_hooks. */
#include "app/cmd/command.h"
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
