/* app/cmd/scope.c - most subcommands are about their own connection or lcore only. */
#include "app/cmd/scope.h"

#include <string.h>
#include <strings.h>

#include "app/cmd/command.h"
#include "app/store/keyspace_hide.h"

/* Returns whether word, ignoring case, is one of the blank-separated words. */
static bool
is_one_of(struct span word, const char *words)
{
	for (const char *p = words; *p != '\0';) {
		size_t len = strcspn(p, " ");
		if (len == word.len && strncasecmp(p, (const char *)word.at, len) == 0)
			return true;
		p += len + (p[len] == ' ');
	}
	return false;
}

enum command_scope
acl_scope(const struct server *server, const struct call *call)
{
	if (call->argc == 2 && span_is(call->argv[1], "save") && server->config.aclfile[0] != '\0')
		return SCOPE_FILE;
	if (is_one_of(call->argv[1],
		      "deluser load setuser")) /* no identified call may be pending */
		return SCOPE_STILL;
	return span_is(call->argv[1], "log") ? SCOPE_BARRIER : SCOPE_CONN;
}

enum command_scope
client_scope(const struct server *server, const struct call *call)
{
	(void)server;
	if (span_is(call->argv[1], "list"))
		return SCOPE_GATHER;
	return is_one_of(call->argv[1], "kill pause unpause unblock tracking") ? SCOPE_BARRIER
									       : SCOPE_CONN;
}

enum command_scope
config_scope(const struct server *server, const struct call *call)
{
	bool rewrites = call->argc == 2 && span_is(call->argv[1], "rewrite");
	if (span_is(call->argv[1], "get")) /* every lcore has all directives */
		return SCOPE_CONN;
	if (span_is(call->argv[1], "set")) /* the node applies it after the barrier */
		return SCOPE_STILL;
	return rewrites && server->config.file[0] != '\0' ? SCOPE_FILE : SCOPE_BARRIER;
}

/* At an lcore's own port, and during an import, DBSIZE adds up the counts of slots. */
enum command_scope
dbsize_scope(const struct server *server, const struct call *call)
{
	bool adds = (call->session->flags & SESSION_ONE_LCORE) || keyspace_hides(server->keys);
	return adds ? SCOPE_BARRIER : SCOPE_CONN;
}

bool
debug_is_about_bus(const struct call *call)
{
	return is_one_of(call->argv[1],
			 "drop-cluster-packet-filter close-cluster-link-on-packet-drop "
			 "clusterlink disable-cluster-reconnection "
			 "disable-cluster-random-ping");
}

/* The subcommands that act on the cluster bus run on the control lcore, as CLUSTER does. */
enum command_scope
debug_scope(const struct server *server, const struct call *call)
{
	if (server->group->slots != NULL &&
	    session_is_enabled(call->session, server->config.enable_debug_command) &&
	    debug_is_about_bus(call))
		return SCOPE_CLUSTER;
	if (span_is(call->argv[1], "loadaof")) /* its scripts must not hold up a group's replies */
		return SCOPE_STILL;
	return span_is(call->argv[1], "sleep") ? SCOPE_CONN : SCOPE_BARRIER;
}

enum command_scope
log_scope(const struct server *server, const struct call *call)
{
	(void)server;
	return span_is(call->argv[1], "reset") ? SCOPE_BARRIER : SCOPE_GATHER;
}

/* MEMORY USAGE needs only its key; the reports need all lcores. */
enum command_scope
memory_scope(const struct server *server, const struct call *call)
{
	(void)server;
	return call->argc == 2 && !span_is(call->argv[1], "help") ? SCOPE_BARRIER : SCOPE_SLOT;
}

enum command_scope
function_scope(const struct server *server, const struct call *call)
{
	(void)server;
	return is_one_of(call->argv[1], "delete flush load restore") ? SCOPE_BARRIER : SCOPE_CONN;
}

enum command_scope
script_scope(const struct server *server, const struct call *call)
{
	(void)server;
	return span_is(call->argv[1], "flush") ? SCOPE_BARRIER : SCOPE_CONN;
}

enum command_scope
sort_scope(const struct server *server, const struct call *call)
{
	(void)server;
	return sort_reads_other_slots(call) ? SCOPE_BARRIER : SCOPE_SLOT;
}
