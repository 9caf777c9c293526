/* app/cmd/admin/cmd_cluster.c - the side of cluster mode that data lcores answer
 * themselves: keys of slots, what a session asks for, and copies of replies that the
 * control lcore has cached (reply_cache.h).
 *
 * All other subcommands of CLUSTER are the control lcore's (cluster/command.c), which has the view.
 */
#include <string.h>

#include "app/cmd/admin/cmd_slot_stats.h"
#include "app/cmd/admin/reply_cache.h"
#include "app/cmd/command.h"
#include "app/server/redirect.h"
#include "app/server/refuse.h"
#include "app/store/keyspace_hide.h"
#include "proto/base/crc16.h"
#include "proto/base/number.h"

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

/* Returns whether the subcommand belongs to atomic slot migration. */
static bool
moves_slots(const struct call *call)
{
	static const char *const names[] = {"cancelslotmigrations", "getslotmigrations",
					    "migrateslots", "migration", "syncslots"};
	for (size_t i = 0; call->argc > 1 && i < sizeof(names) / sizeof(names[0]); i++)
		if (span_is(call->argv[1], names[i]))
			return true;
	return false;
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
cluster_need_of(const struct call *call)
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
					    "slots"};
	if (about_of(call) != ABOUT_COUNT || needs_barrier(call))
		return CLUSTER_USES_KEYS;
	for (size_t i = 0; i < sizeof(reads) / sizeof(reads[0]); i++)
		if (span_is(call->argv[1], reads[i]))
			return CLUSTER_READS_VIEW;
	return CLUSTER_CHANGES_VIEW;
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
	if (server->group->slots == NULL ||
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

void
cmd_cluster(struct server *server, struct call *call, struct resp_writer *w)
{
	/* The flag comes first: a reply that is fresh now may replace the one that was read. */
	bool is_fresh = reply_cache_has(server->group->reply_cache, cached_kind(call));
	struct span reply_cache =
		reply_cache_get(server->group->reply_cache, cached_kind(call), w->protocol);
	if (server->group->slots == NULL)
		resp_error(refuse_in_handler(server, REFUSAL_NO_CLUSTER_MODE, w),
			   "ERR This instance has cluster support disabled");
	else if (call_is_inside(call) && cluster_need_of(call) == CLUSTER_READS_VIEW && !is_fresh &&
		 server->hooks.ask_control != NULL)
		server->hooks.ask_control(server->hooks.owner, call, w);
	else if (reply_cache.len > 0)
		resp_raw(w, reply_cache);
	else if (is_slot_stats(call))
		cmd_slot_stats(server, call, w);
	else if (moves_slots(call) && server->hooks.migrate_slots != NULL)
		server->hooks.migrate_slots(server->hooks.slot_migration, call, w);
	else
		run_about_keys(server, call, about_of(call), w);
}

void
cmd_trimslots(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->group->slots == NULL || server->hooks.migrate_slots == NULL)
		resp_error(refuse_in_handler(server, REFUSAL_NO_CLUSTER_MODE, w),
			   "ERR This instance has cluster support disabled");
	else
		server->hooks.migrate_slots(server->hooks.slot_migration, call, w);
}

/* ---- what a session asks for ---- */

void
cmd_asking(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->group->slots == NULL) {
		resp_error(refuse_in_handler(server, REFUSAL_NO_CLUSTER_MODE, w),
			   "ERR This instance has cluster support disabled");
		return;
	}
	call->session->flags |= SESSION_ASKING;
	resp_simple(w, "OK");
}

/* Outside cluster mode the flag matters only after CLIENT CAPA redirect. */
void
cmd_readonly(struct server *server, struct call *call, struct resp_writer *w)
{
	(void)server;
	call->session->flags |= SESSION_READONLY;
	resp_simple(w, "OK");
}

void
cmd_readwrite(struct server *server, struct call *call, struct resp_writer *w)
{
	(void)server;
	call->session->flags &= ~(uint32_t)SESSION_READONLY;
	resp_simple(w, "OK");
}
