/* app/db/cmd/values/cmd_database.c - commands that name a database: SELECT, SWAPDB, MOVE and
 * COPY. */
#include <limits.h>

#include "app/db/cmd/command.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/number.h"

/* ---- numbers of databases ---- */

static uint32_t
select_database_at(const struct span *, uint32_t)
{
	return 1;
}

static uint32_t
move_database_at(const struct span *, uint32_t)
{
	return 2;
}

/* The last DB option counts. */
static uint32_t
copy_database_at(const struct span *argv, uint32_t argc)
{
	uint32_t at = 0;
	for (uint32_t i = 3; i + 1 < argc; i++)
		if (span_is(argv[i], "db"))
			at = ++i;
	return at;
}

static bool
is_int(int64_t number)
{
	return number >= INT_MIN && number <= INT_MAX;
}

/* On error this and the next two functions reply and return false. */
static bool
take_int(struct span word, int64_t *number, struct resp_writer *w)
{
	if (!take_integer(word, number, w))
		return false;
	if (!is_int(*number))
		resp_errorf(w, "ERR value is out of range, value must between %d and %d", INT_MIN,
			    INT_MAX);
	return is_int(*number);
}

static bool
check_database(struct server *server, int64_t db, struct resp_writer *w)
{
	bool exists = db >= 0 && db < keyspace_databases(server->keys);
	if (!exists)
		resp_error(refuse_in_handler(server, REFUSAL_NO_DATABASE, w),
			   "ERR DB index is out of range");
	return exists;
}

/* Without cluster-databases, a cluster node refuses other databases in the words of Redis. */
static bool
check_mode(struct server *server, const char *what, struct resp_writer *w)
{
	bool allowed = !server->group->sharded || keyspace_databases(server->keys) > 1;
	if (!allowed)
		resp_errorf(refuse_in_handler(server, REFUSAL_CLUSTER_MODE, w),
			    "ERR %s is not allowed in cluster mode", what);
	return allowed;
}

/* ---- SELECT, SWAPDB ---- */

static void
cmd_select(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t db;
	if (!take_int(call->argv[1], &db, w) || (db != 0 && !check_mode(server, "SELECT", w)) ||
	    !check_database(server, db, w))
		return;
	call->session->db = (uint16_t)db;
	resp_simple(w, "OK");
}

static void
swap(struct server *server, struct call *call, uint32_t first, uint32_t second,
     struct resp_writer *w)
{
	if (first != second)
		watch_note_swap(server, first, second);
	keyspace_select(server->keys, call->session->db);
	if (!keyspace_swap(server->keys, first, second)) {
		reply_out_of_memory(w);
		return;
	}
	if (first != second)
		tracking_note_flush(server);
	keyspace_count_changes(server->keys, 1);
	resp_simple(w, "OK");
}

static void
cmd_swapdb(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct span *argv = call->argv;
	int64_t first, second;
	if (server->group->sharded && !(call->session->flags & SESSION_PRIMARY))
		resp_error(refuse_in_handler(server, REFUSAL_CLUSTER_MODE, w),
			   "ERR SWAPDB is not allowed in cluster mode");
	else if (!number_parse(argv[1].at, argv[1].len, &first) || !is_int(first))
		resp_error(w, "ERR invalid first DB index");
	else if (!number_parse(argv[2].at, argv[2].len, &second) || !is_int(second))
		resp_error(w, "ERR invalid second DB index");
	else if (check_database(server, first, w) && check_database(server, second, w))
		swap(server, call, (uint32_t)first, (uint32_t)second, w);
}

/* ---- MOVE, COPY ---- */

struct target {
	int64_t db;
	struct span name;
	bool replace, moves;
	bool existed; /* set by copy_to() */
};

/* Copies the call's first key to the target, and returns true if it has. Otherwise it has replied.
 * Either way the session's database is selected afterwards. */
static bool
copy_to(struct server *server, struct call *call, const struct entry *from, struct target *to,
	struct resp_writer *w)
{
	keyspace_select(server->keys, (uint32_t)to->db);
	to->existed = from != NULL && use_key_named(server, to->name) != NULL;
	bool refused = from == NULL || (to->existed && !to->replace);
	bool copied = !refused && put_copy(server, to->name, from, to->moves, w);
	if (refused)
		resp_integer(w, 0);
	if (copied && to->db != call->session->db && !(to->moves && to->existed))
		notify_key(server, NOTIFY_NEW, "new", to->name);
	keyspace_select(server->keys, call->session->db);
	return copied;
}

static void
notify_target(struct server *server, const struct call *call, const char *event,
	      const struct target *to)
{
	keyspace_select(server->keys, (uint32_t)to->db);
	notify_key(server, NOTIFY_GENERIC, event, to->name);
	keyspace_select(server->keys, call->session->db);
}

/* On error it replies and returns false. */
static bool
check_target(const struct call *call, const struct target *to, struct resp_writer *w)
{
	bool same = to->db == call->session->db && span_equal(to->name, call->argv[1]);
	if (same)
		resp_error(w, "ERR source and destination objects are the same");
	return !same;
}

/* Only Valkey 9.2 has REPLACE, so replicas get DEL and a plain MOVE. */
static void
feed_move(struct server *server, const struct call *call, const struct target *to)
{
	struct feed_mark mark = feed_begin(server);
	keyspace_select(server->keys, (uint32_t)to->db);
	if (to->existed)
		feed_delete(server, to->name);
	keyspace_select(server->keys, call->session->db);
	feed_instead(server, call->argv, 3);
	feed_end(server, mark);
}

static void
cmd_move(struct server *server, struct call *call, struct resp_writer *w)
{
	struct target to = {.name = call->argv[1], .replace = call->argc > 3, .moves = true};
	if (to.replace && (call->argc > 4 || !span_is(call->argv[3], "replace"))) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (!check_mode(server, "MOVE", w) || !take_int(call->argv[2], &to.db, w) ||
	    !check_database(server, to.db, w) || !check_target(call, &to, w) ||
	    !copy_to(server, call, use_key(server, &call->key), &to, w))
		return;
	keyspace_delete(server->keys, &call->key, server->unix_ms);
	keyspace_count_changes(server->keys, -1); /* Redis counts a move once */
	if (to.replace)
		feed_move(server, call, &to);
	notify_key(server, NOTIFY_GENERIC, "move_from", to.name);
	notify_target(server, call, "move_to", &to);
	resp_integer(w, 1);
}

static bool
take_copy_database(struct server *server, struct span word, int64_t *db, struct resp_writer *w)
{
	return take_int(word, db, w) && check_database(server, *db, w);
}

static bool
take_copy_options(struct server *server, const struct call *call, struct target *to,
		  struct resp_writer *w)
{
	for (uint32_t i = 3; i < call->argc; i++) {
		if (span_is(call->argv[i], "replace")) {
			to->replace = true;
		} else if (!span_is(call->argv[i], "db") || i + 1 == call->argc) {
			resp_error(w, ERROR_SYNTAX);
			return false;
		} else if (!take_copy_database(server, call->argv[++i], &to->db, w)) {
			return false;
		}
	}
	return true;
}

static void
cmd_copy(struct server *server, struct call *call, struct resp_writer *w)
{
	struct target to = {.db = call->session->db, .name = call->argv[2]};
	if (!take_copy_options(server, call, &to, w) || !check_target(call, &to, w) ||
	    !copy_to(server, call, find_first_key(server, call), &to, w))
		return;
	if (to.db != call->session->db)
		notify_target(server, call, "copy_to", &to);
	resp_integer(w, 1);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"copy", cmd_copy, -3, WRITE | DENYOOM, SCOPE_SLOT, TWO_KEYS(RO | ACCESS, OW | UPDATE),
	 FEED(SAME), EVENT(NAMED, GENERIC, "copy_to"), .traits = TRAIT_REPLACES,
	 .database_at = copy_database_at,
	 SYNTAX("source/key destination/key [DB:destination-db/integer] [REPLACE]"),
	 ABOUT("6.2.0", "generic", "@keyspace @write @slow", "Copies a value to another key")},
	{"move", cmd_move, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE), FEED(HANDLER),
	 EVENTS(SILENT), .database_at = move_database_at, SYNTAX("key db/integer [REPLACE]"),
	 ABOUT("1.0.0", "generic", "@keyspace @write @fast", "Moves a key to another database")},
	{"select", cmd_select, 2, LOADING | STALE | FAST, SCOPE_CONN,
	 .traits = TRAIT_PICKS_DATABASE, .database_at = select_database_at, SYNTAX("index/integer"),
	 ABOUT("1.0.0", "connection", "@fast @connection",
	       "Chooses the database of the connection")},
	{"swapdb", cmd_swapdb, 3, WRITE | FAST, SCOPE_BARRIER, FEED(SAME), EVENTS(SILENT),
	 .traits = TRAIT_PICKS_DATABASE, SYNTAX("index1/integer index2/integer"),
	 ABOUT("4.0.0", "server", "@keyspace @write @fast @dangerous", "Swaps two databases")},
};
/* clang-format on */

const struct command_list database_commands = COMMAND_LIST(rows);
