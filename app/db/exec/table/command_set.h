/* app/db/exec/table/command_set.h - the commands that a server runs.
 *
 * A server knows no handler by name. Its owner passes the tables, and the few functions that the
 * server needs from the handlers' side, in server_options.commands.
 */
#pragma once
#include <stdint.h>

#include "app/db/acl/catalog.h"
#include "app/db/exec/table/command_row.h"
#include "app/db/exec/table/subcommand.h"
#include "proto/base/span.h"

struct entry;
struct key;
struct scripting;
struct server_group;
struct session;

struct script_support {
	/* A server's scripting state. create() returns NULL without memory. */
	struct scripting *(*create)(struct server *server);
	void (*destroy)(struct server *server);
	uint64_t (*memory)(const struct server *server); /* bytes in its Lua heaps */
	/* Sets call->script_flags and call->locks of an admitted call that runs a script. */
	void (*identify)(const struct server *server, struct call *call);
	/* Returns whether the call's script is proven to use only the keys that it declares. */
	bool (*keys_are_declared)(const struct server *server, const struct call *call);
	/* Returns the error for commands refused while a script exceeds busy-reply-threshold. */
	const char *(*busy_error)(const struct server_group *group);
	/* Collects some of Lua's garbage. Returns false if there was too little. */
	bool (*collect)(struct server *server);
	/* Shrinks the script cache to its limit. It needs a barrier. */
	void (*evict)(struct server *server);
};

/* This says what a subcommand of CLUSTER works on. */
enum cluster_need {
	CLUSTER_USES_KEYS,    /* a data lcore runs it */
	CLUSTER_READS_VIEW,   /* the control lcore can answer it at any time */
	CLUSTER_CHANGES_VIEW, /* it may wait for the disk and for all data lcores */
};

struct command_set {
	const struct command *rows;
	const struct subcommand *subcommands;
	unsigned row_count, subcommand_count;
	struct acl_catalog catalog; /* the same rows, numbered as call_row() does */
	struct script_support scripts;
	/* session_text(), for ACL LOG */
	size_t (*describe_client)(const struct server *server, const struct session *session,
				  char *at, size_t size);
	/* Sets call->route and call->locks for a subcommand of CLUSTER. */
	void (*route_cluster)(const struct server *server, struct call *call);
	enum cluster_need (*cluster_need)(const struct server *server, const struct call *call);
	/* keyspace_watch.fields_due */
	uint64_t (*fields_due)(void *server, const struct key *key, struct entry *entry,
			       uint64_t now_ms);
};

/* These look a command up, ignoring case, and return NULL if it is unknown. The first takes the
 * name that rename-command has given it. The second takes the name in its row, and is slow. */
const struct command *command_lookup(const struct server *server, struct span name);
const struct command *command_lookup_original(const struct server *server, struct span name);
/* Returns the name by which clients call a command; it is empty if they cannot. The name is valid
 * until the configuration changes. */
struct span command_offered_name(const struct server *server, const struct command *command);
/* Returns whether rename-command has left the command a name. */
bool command_is_offered(const struct server *server, const struct command *command);
/* Returns whether an identified call is of the command with this original, lower-case name. */
bool call_is(const struct call *call, const char *name);
/* Returns the row of a call's subcommand, or NULL if it has none or an unknown one. */
const struct subcommand *call_subcommand(const struct call *call);

/* Calls are counted by rows: the commands, then one for each subcommand ("config|get"), and a last
 * one for unknown subcommands, which is never shown. */
unsigned call_rows(const struct server *server);
unsigned call_row(const struct server *server, const struct call *call);
const char *call_row_name(const struct server *server, unsigned row); /* NULL for the last row */
/* Returns the name of the row of a call whose command is known. */
const char *call_name(const struct call *call);
/* Lets CLIENT LIST show a call that has arrived, but does not run at once in its session. */
void call_note_waiting(const struct server *server, const struct call *call,
		       struct session *session);
