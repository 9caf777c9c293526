/* app/db/cmd/admin/cmd_cluster.c - the side of cluster mode that data lcores answer
 * themselves: keys of slots, what a session asks for, and the replies that the
 * control lcore has cached (reply_cache.h).
 *
 * All other subcommands of CLUSTER are the control lcore's (cluster/commands/command.c), which has
 * the view.
 */
#include <stdcountof.h>

#include "app/db/cmd/admin/cmd_slot_stats.h"
#include "app/db/cmd/admin/reply_cache.h"
#include "app/db/cmd/command.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/keyspace_hide.h"
#include "proto/base/crc16.h"
#include "proto/base/number.h"

#define ERROR_NO_CLUSTER "ERR This instance has cluster support disabled"

enum about { ABOUT_KEYSLOT, ABOUT_COUNT_KEYS, ABOUT_GET_KEYS, ABOUT_FLUSH, ABOUT_COUNT };

static const char *const about_keys[ABOUT_COUNT] = {
	[ABOUT_KEYSLOT] = "keyslot",
	[ABOUT_COUNT_KEYS] = "countkeysinslot",
	[ABOUT_GET_KEYS] = "getkeysinslot",
	[ABOUT_FLUSH] = "flushslot",
};

/* ABOUT_COUNT: the subcommand is none of these. */
static enum about
about_of(const struct call *call)
{
	enum about about = ABOUT_KEYSLOT;
	while (about < ABOUT_COUNT && !span_is(call->argv[1], about_keys[about]))
		about++;
	return about;
}

#define IS_ONE_OF(call, names) is_one_of(call, names, countof(names))

static bool
is_one_of(const struct call *call, const char *const *subcommands, size_t count)
{
	for (size_t i = 0; call->argc > 1 && i < count; i++)
		if (span_is(call->argv[1], subcommands[i]))
			return true;
	return false;
}

/*
 * Returns the error for a subcommand that the node's mode does not have, or NULL. A replica set has
 * none that could add a shard or a stranger. It shows its nodes only to a client that has sent
 * CLIENT CAPA cluster, because StackExchange.Redis takes a server that does for a cluster.
 */
static const char *
refusal_of_mode(const struct server *server, const struct call *call)
{
	static const char *const init[] = {"init"};
	static const char *const kept[] = {"count-failure-reports",
					   "failover",
					   "forget",
					   "help",
					   "info",
					   "init",
					   "links",
					   "myid",
					   "myshardid",
					   "saveconfig",
					   "tcp-stats"};
	static const char *const views[] = {"nodes", "replicas", "shards", "slaves", "slots"};
	if (call->command->scope != SCOPE_CLUSTER) /* DEBUG */
		return NULL;
	if (server->group->sharded)
		return IS_ONE_OF(call, init) ? "ERR CLUSTER INIT needs the directive replica-set"
					     : NULL;
	if (server->group->slots == NULL)
		return ERROR_NO_CLUSTER;
	if (IS_ONE_OF(call, views))
		return session_origin(call->session)->knows_cluster ? NULL : ERROR_NO_CLUSTER;
	return IS_ONE_OF(call, kept) ? NULL
				     : ERROR_NO_CLUSTER ": a replica set manages its own members";
}

/* Returns whether the subcommand belongs to atomic slot migration. */
static bool
moves_slots(const struct call *call)
{
	static const char *const names[] = {"cancelslotmigrations", "getslotmigrations",
					    "migrateslots", "migration", "syncslots"};
	return IS_ONE_OF(call, names);
}

static bool
is_slot_stats(const struct call *call)
{
	return call->argc > 1 && span_is(call->argv[1], "slot-stats");
}

static bool
needs_barrier(const struct call *call)
{
	return moves_slots(call) || is_slot_stats(call);
}

enum cluster_need
cluster_need_of(const struct server *server, const struct call *call)
{
	static const char *const reads[] = {"count-failure-reports",
					    "help",
					    "info",
					    "links",
					    "myid",
					    "myshardid",
					    "nodes",
					    "replicas",
					    "shards",
					    "slaves",
					    "slots",
					    "tcp-stats"};
	if (about_of(call) != ABOUT_COUNT || needs_barrier(call) ||
	    refusal_of_mode(server, call) != NULL)
		return CLUSTER_USES_KEYS;
	return IS_ONE_OF(call, reads) ? CLUSTER_READS_VIEW : CLUSTER_CHANGES_VIEW;
}

static bool
slot_in_range(int64_t value)
{
	return value >= 0 && value < SLOT_COUNT;
}

/* Parses argv[2] as a slot. The call's arity must have been checked. */
static bool
names_slot(const struct call *call, int64_t *slot)
{
	return number_parse(call->argv[2].at, call->argv[2].len, slot) && slot_in_range(*slot);
}

static enum reply_cache_kind
cached_kind(const struct call *call)
{
	return reply_cache_kind_of(call->argv, call->argc, session_uses_tls(call->session));
}

/* A malformed command stays on this lcore, since any lcore can write its error. */
void
cluster_choose_route(const struct server *server, struct call *call)
{
	int64_t slot;
	enum about about = call->argc > 1 ? about_of(call) : ABOUT_COUNT;
	call->route = ROUTE_HERE;
	if (refusal_of_mode(server, call) != NULL ||
	    reply_cache_has(server->group->reply_cache, cached_kind(call)))
		return;
	if (about == ABOUT_COUNT) {
		call->route = needs_barrier(call) ? ROUTE_BARRIER : ROUTE_CONTROL;
	} else if (about != ABOUT_KEYSLOT && names_slot(call, &slot)) {
		call->locks = LOCKS_SLOT;
		call->key.slot = (uint16_t)slot;
	}
}

static void
write_key(void *w, const struct entry *e)
{
	resp_bulk(w, entry_key(e));
}

static void
count_keys(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t slot;
	if (!take_integer(call->argv[2], &slot, w))
		return;
	if (slot_in_range(slot))
		resp_integer(w, keyspace_slot_count(server->keys, (uint16_t)slot));
	else
		resp_error(w, "ERR Invalid slot");
}

static void
get_keys(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t slot, max;
	if (!take_integer(call->argv[2], &slot, w) || !take_integer(call->argv[3], &max, w))
		return;
	if (!slot_in_range(slot) || max < 0) {
		resp_error(w, "ERR Invalid slot or number of keys");
		return;
	}
	uint32_t have = keyspace_slot_count(server->keys, (uint16_t)slot);
	uint32_t count = max < have ? (uint32_t)max : have;
	resp_array(w, count);
	keyspace_slot_visit_some(server->keys, (uint16_t)slot, count, write_key, w);
}

static void
notify_deletion(void *server, const struct entry *e)
{
	notify_key(server, NOTIFY_GENERIC, "del", entry_key(e));
}

/* Deletes the slot's keys in all databases. Replicas get a DEL for each. */
static void
flush_slot(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t slot;
	if (call->argc > 4) {
		reply_subcommand_syntax(w, call);
	} else if (!names_slot(call, &slot)) {
		resp_error(w, "ERR Invalid or out of range slot");
	} else if (call->argc == 4 && !span_is(call->argv[3], "sync") &&
		   !span_is(call->argv[3], "async")) {
		resp_error(w, ERROR_SYNTAX);
	} else if (keyspace_slot_is_spared(server->keys, (uint32_t)slot)) {
		resp_error(w, "ERR Slot is in use by a slot migration");
	} else {
		DATABASE_FOREACH (db, server->keys) {
			keyspace_select(server->keys, db);
			if (server->notices.classes != 0)
				keyspace_slot_visit(server->keys, (uint16_t)slot, notify_deletion,
						    server);
		}
		struct feed_mark mark = feed_begin(server);
		server_slot_drop(server, (uint16_t)slot);
		feed_end(server, mark);
		server->feed.by_handler = true;
		resp_ok(w);
	}
}

static void
run_about_keys(struct server *server, struct call *call, enum about about, struct resp_writer *w)
{
	if (about == ABOUT_COUNT) /* routed to control, which has the view */
		reply_unknown_subcommand(w, call);
	else if (about == ABOUT_KEYSLOT)
		resp_integer(w, key_slot(call->argv[2].at, call->argv[2].len));
	else if (about == ABOUT_COUNT_KEYS)
		count_keys(server, call, w);
	else if (about == ABOUT_GET_KEYS)
		get_keys(server, call, w);
	else
		flush_slot(server, call, w);
}

static void
cmd_cluster(struct server *server, struct call *call, struct resp_writer *w)
{
	/* The flag comes first: a reply that is fresh now may replace the one that was read. */
	bool is_fresh = reply_cache_has(server->group->reply_cache, cached_kind(call));
	struct cached_reply *cached =
		reply_cache_get(server->group->reply_cache, cached_kind(call));
	const char *refusal = refusal_of_mode(server, call);
	if (refusal != NULL)
		resp_error(refuse_in_handler(server, REFUSAL_NO_CLUSTER_MODE, w), refusal);
	else if (call_is_inside(call) && cluster_need_of(server, call) == CLUSTER_READS_VIEW &&
		 !is_fresh)
		server->hooks.lcore.ask_control(server->hooks.lcore.owner, call, w);
	else if (cached != NULL)
		cached_reply_write(cached, w);
	else if (is_slot_stats(call))
		cmd_slot_stats(server, call, w);
	else if (moves_slots(call) && server->hooks.migration.migrate_slots != NULL)
		server->hooks.migration.migrate_slots(server->hooks.migration.owner, call, w);
	else
		run_about_keys(server, call, about_of(call), w);
}

static void
cmd_trimslots(struct server *server, struct call *call, struct resp_writer *w)
{
	if (!server->group->sharded || server->hooks.migration.migrate_slots == NULL)
		resp_error(refuse_in_handler(server, REFUSAL_NO_CLUSTER_MODE, w), ERROR_NO_CLUSTER);
	else
		server->hooks.migration.migrate_slots(server->hooks.migration.owner, call, w);
}

/* ---- what a session asks for ---- */

static void
cmd_asking(struct server *server, struct call *call, struct resp_writer *w)
{
	if (!server->group->sharded) {
		resp_error(refuse_in_handler(server, REFUSAL_NO_CLUSTER_MODE, w), ERROR_NO_CLUSTER);
		return;
	}
	call->session->flags |= SESSION_ASKING;
	resp_simple(w, "OK");
}

/* Outside cluster mode the flag matters only after CLIENT CAPA redirect. */
static void
cmd_readonly(struct server *, struct call *call, struct resp_writer *w)
{
	call->session->flags |= SESSION_READONLY;
	resp_simple(w, "OK");
}

static void
cmd_readwrite(struct server *, struct call *call, struct resp_writer *w)
{
	call->session->flags &= ~(uint32_t)SESSION_READONLY;
	resp_simple(w, "OK");
}

/* ---- the rows ---- */

/* clang-format off */
static const struct subcommand cluster_rows[] = {
	{"cluster|addslots", NULL, -3, ADMIN | NO_ASYNC_LOADING | STALE, SYNTAX("slot/integer..."),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "Assigns slots to this node")},
	{"cluster|addslotsrange", NULL, -4, ADMIN | NO_ASYNC_LOADING | STALE,
	 SYNTAX("(start-slot/integer end-slot/integer)..."),
	 SUB_ABOUT("7.0.0", "@admin @slow @dangerous", "Assigns slot ranges to this node")},
	{"cluster|bumpepoch", NULL, 2, ADMIN | NO_ASYNC_LOADING | STALE,
	 .tips = "nondeterministic_output",
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous",
		   "Raises this node's config epoch above all others")},
	{"cluster|cancelslotmigrations", NULL, 2, ADMIN | NO_ASYNC_LOADING | STALE | ALL_DATABASES,
	 .of_valkey = true,
	 SUB_ABOUT("9.0.0", "@admin @slow @dangerous", "Stops all slot migrations from this node")},
	{"cluster|count-failure-reports", NULL, 3, ADMIN | STALE, .tips = "nondeterministic_output",
	 SYNTAX("node-id"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous",
		   "Counts the primaries that report a node as failing")},
	{"cluster|countkeysinslot", NULL, 3, STALE | READS_DATABASE, SYNTAX("slot/integer"),
	 SUB_ABOUT("3.0.0", "@slow", "Counts this node's keys in a slot")},
	{"cluster|delslots", NULL, -3, ADMIN | NO_ASYNC_LOADING | STALE, SYNTAX("slot/integer..."),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "Marks slots as unassigned")},
	{"cluster|delslotsrange", NULL, -4, ADMIN | NO_ASYNC_LOADING | STALE,
	 SYNTAX("(start-slot/integer end-slot/integer)..."),
	 SUB_ABOUT("7.0.0", "@admin @slow @dangerous", "Marks slot ranges as unassigned")},
	{"cluster|failover", NULL, -2, ADMIN | NO_ASYNC_LOADING | STALE, SYNTAX("[FORCE|TAKEOVER]"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous",
		   "Makes this replica the primary of its shard")},
	{"cluster|flushslot", NULL, -3, WRITE | ADMIN | NO_ASYNC_LOADING | ALL_DATABASES,
	 .of_valkey = true, SYNTAX("slot/integer [ASYNC|SYNC]"),
	 SUB_ABOUT("9.0.0", "@keyspace @write @admin @slow @dangerous",
		   "Deletes this node's keys in a slot")},
	{"cluster|flushslots", NULL, 2, ADMIN | NO_ASYNC_LOADING | STALE,
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous",
		   "Marks all slots of this node as unassigned")},
	{"cluster|forget", NULL, 3, ADMIN | NO_ASYNC_LOADING | STALE, SYNTAX("node-id"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "Removes a node from this node's view")},
	{"cluster|getkeysinslot", NULL, 4, STALE | READS_DATABASE,
	 .tips = "nondeterministic_output", SYNTAX("slot/integer count/integer"),
	 SUB_ABOUT("3.0.0", "@slow", "Lists this node's keys in a slot")},
	{"cluster|getslotmigrations", NULL, 2, ADMIN | NO_ASYNC_LOADING | STALE, .of_valkey = true,
	 SUB_ABOUT("9.0.0", "@admin @slow @dangerous",
		   "Lists the running and recent slot migrations")},
	HELP_OF("cluster", "@slow"),
	{"cluster|info", NULL, 2, LOADING | STALE, .tips = "nondeterministic_output",
	 SUB_ABOUT("3.0.0", "@slow", "Reports the state and counters of the cluster")},
	{"cluster|init", NULL, 2, ADMIN | NO_ASYNC_LOADING | STALE,
	 SUB_ABOUT("9.1.0", "@admin @slow @dangerous",
		   "Founds a replica set, with this node as its primary")},
	{"cluster|keyslot", NULL, 3, STALE, SYNTAX("key/string"),
	 SUB_ABOUT("3.0.0", "@slow", "Returns the slot of a key")},
	{"cluster|links", NULL, 2, STALE, .tips = "nondeterministic_output",
	 SUB_ABOUT("7.0.0", "@slow", "Lists the connections to and from other nodes")},
	{"cluster|meet", NULL, -4, ADMIN | NO_ASYNC_LOADING | STALE,
	 SYNTAX("ip port/integer [cluster-bus-port/integer]"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "Joins the cluster of another node")},
	{"cluster|migrateslots", NULL, -4, ADMIN | NO_ASYNC_LOADING | STALE | ALL_DATABASES,
	 .of_valkey = true,
	 SYNTAX("(SLOTSRANGE:(start-slot/integer end-slot/integer)... NODE:node-id)..."),
	 SUB_ABOUT("9.0.0", "@admin @slow @dangerous", "Moves whole slots to other nodes")},
	{"cluster|migration", NULL, -4, ADMIN | NO_ASYNC_LOADING | STALE | ALL_DATABASES,
	 SYNTAX("(IMPORT:(start-slot/integer end-slot/integer)...|CANCEL:(ID:task-id|ALL)|"
		"STATUS:([ID:task-id]|[ALL]))"),
	 SUB_ABOUT("8.4.0", "@admin @slow @dangerous",
		   "Starts, stops or reports the import of whole slots")},
	{"cluster|myid", NULL, 2, LOADING | STALE,
	 SUB_ABOUT("3.0.0", "@slow", "Returns the ID of this node")},
	{"cluster|myshardid", NULL, 2, LOADING | STALE, .tips = "nondeterministic_output",
	 SUB_ABOUT("7.2.0", "@slow", "Returns the ID of this node's shard")},
	{"cluster|nodes", NULL, 2, LOADING | STALE, .tips = "nondeterministic_output",
	 SUB_ABOUT("3.0.0", "@slow", "Lists all known nodes")},
	{"cluster|replicas", NULL, 3, ADMIN | STALE, .tips = "nondeterministic_output",
	 SYNTAX("node-id"),
	 SUB_ABOUT("5.0.0", "@admin @slow @dangerous", "Lists the replicas of a primary")},
	{"cluster|replicate", NULL, -3, ADMIN | NO_ASYNC_LOADING | STALE,
	 SYNTAX("(node-id|(NO ONE))"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous",
		   "Makes this node a replica, or an empty primary")},
	{"cluster|reset", NULL, -2, ADMIN | NOSCRIPT | STALE, SYNTAX("[HARD|SOFT]"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "Forgets all nodes and slots")},
	{"cluster|saveconfig", NULL, 2, ADMIN | NO_ASYNC_LOADING | STALE,
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "Writes nodes.conf now")},
	{"cluster|set-config-epoch", NULL, 3, ADMIN | NO_ASYNC_LOADING | STALE,
	 SYNTAX("config-epoch/integer"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "Gives a new node its first config epoch")},
	{"cluster|setslot", NULL, -4, ADMIN | NO_ASYNC_LOADING | STALE,
	 SYNTAX("slot/integer (IMPORTING:node-id|MIGRATING:node-id|NODE:node-id|STABLE) "
		"[TIMEOUT:milliseconds/integer]"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous",
		   "Sets the migration state or the owner of a slot")},
	{"cluster|shards", NULL, 2, LOADING | STALE, .tips = "nondeterministic_output",
	 SUB_ABOUT("7.0.0", "@slow", "Lists the slots and nodes of every shard")},
	{"cluster|slaves", NULL, 3, ADMIN | STALE, .tips = "nondeterministic_output",
	 SYNTAX("node-id"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous", "The old name of CLUSTER REPLICAS")},
	{"cluster|slot-stats", NULL, -4, LOADING | STALE,
	 .tips = "nondeterministic_output request_policy:all_shards",
	 SYNTAX("(SLOTSRANGE:(start-slot/integer end-slot/integer)|ORDERBY:(metric "
		"[LIMIT:limit/integer] [ASC|DESC]))"),
	 SUB_ABOUT("8.2.0", "@slow", "Reports the keys and the load of this node's slots")},
	{"cluster|slots", NULL, 2, LOADING | STALE, .tips = "nondeterministic_output",
	 SUB_ABOUT("3.0.0", "@slow", "Lists the slot ranges with their nodes")},
	{"cluster|syncslots", NULL, -3, ADMIN | NO_ASYNC_LOADING | STALE,
	 .tips = "nondeterministic_output", SYNTAX("step [arg...]"),
	 SUB_ABOUT("8.4.0", "@admin @slow @dangerous",
		   "Carries the messages between two nodes of a slot migration")},
	{"cluster|tcp-stats", NULL, 2, LOADING | STALE, .tips = "nondeterministic_output",
	 SUB_ABOUT("9.1.0", "@slow", "Reports the TCP state of the connections to other nodes")},
};

static const struct command rows[] = {
	{"asking", cmd_asking, 1, FAST, SCOPE_CONN, .traits = TRAIT_KEEPS_ASKING,
	 ABOUT("3.0.0", "cluster", "@fast @connection",
	       "Lets the next command use a slot that is being imported")},
	{"cluster", cmd_cluster, -2, LOADING | STALE, SCOPE_CLUSTER, FEED(HANDLER), EVENTS(SILENT),
	 CONTAINER(cluster_rows, 0),
	 ABOUT("3.0.0", "cluster", "@slow", "Inspects and manages the cluster")},
	{"readonly", cmd_readonly, 1, LOADING | STALE | FAST, SCOPE_CONN,
	 ABOUT("3.0.0", "cluster", "@fast @connection",
	       "Lets a replica answer reads on this connection")},
	{"readwrite", cmd_readwrite, 1, LOADING | STALE | FAST, SCOPE_CONN,
	 ABOUT("3.0.0", "cluster", "@fast @connection", "Cancels READONLY")},
	{"trimslots", cmd_trimslots, -5, WRITE | ALL_DATABASES, SCOPE_STILL, FEED(HANDLER),
	 EVENTS(SILENT),
	 SYNTAX("RANGES:(numranges/integer (start-slot/integer end-slot/integer)...)"),
	 ABOUT("8.4.0", "server", "@keyspace @write @slow @dangerous",
	       "Deletes the keys of slots that this node does not serve")},
};
/* clang-format on */

const struct command_list cluster_commands = COMMAND_LIST(rows);
