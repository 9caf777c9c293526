/* app/db/cmd/values/cmd_generic.c - commands for keys of any type: DEL, EXISTS, expiry,
 * FLUSHALL. */

#include "app/db/cmd/values/key_group.h"
#include "app/db/cmd/values/set_options.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

static void
cmd_del(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t deleted = 0;
	struct key keys[KEY_GROUP_MAX];
	for (uint32_t i = 1; i < call->argc; i++)
		deleted += keyspace_delete(server->keys, key_of_group(server, call, i - 1, 1, keys),
					   server->unix_ms);
	resp_integer(w, deleted);
}

static void
count_keys(struct server *server, struct call *call, bool touch, struct resp_writer *w)
{
	int64_t found = 0;
	struct key keys[KEY_GROUP_MAX];
	for (uint32_t i = 1; i < call->argc; i++) {
		struct entry *e = keyspace_find(
			server->keys, key_of_group(server, call, i - 1, 1, keys), server->unix_ms);
		count_lookup(server, e, call->argv[i]);
		found += e != NULL;
		if (e != NULL && touch)
			keyspace_touch(server->keys, e);
	}
	resp_integer(w, found);
}

static void
cmd_exists(struct server *server, struct call *call, struct resp_writer *w)
{
	count_keys(server, call, false, w);
}

static void
cmd_touch(struct server *server, struct call *call, struct resp_writer *w)
{
	bool frozen = server->access.frozen;
	server->access.frozen = false; /* TOUCH overrules CLIENT NO-TOUCH */
	count_keys(server, call, true, w);
	server->access.frozen = frozen;
}

/* ---- expiry ---- */

/* Returns whether an expiry has passed. It uses wall_ms, which advances during a script. While
 * unix_ms is 0 none has passed, because a replica waits for its primary's DEL. */
static bool
is_past(const struct server *server, uint64_t at)
{
	return (int64_t)at <= (int64_t)(server->unix_ms != 0 ? server->wall_ms : 0);
}

static void
expire(struct server *server, struct call *call, unsigned form, struct resp_writer *w)
{
	uint64_t at;
	unsigned conditions = 0;
	if (!take_conditions(call, 3, call->argc, &conditions, w) ||
	    !take_expiry(server, call, call->argv[2], form, &at, w))
		return;
	struct entry *e = use_key(server, &call->key);
	if (e == NULL || !expire_conditions_are_met(conditions, entry_expire_ms(e), (int64_t)at)) {
		resp_integer(w, 0);
		return;
	}
	if (is_past(server, at)) {
		keyspace_delete(server->keys, &call->key, server->unix_ms);
	} else if (keyspace_expire(server->keys, &call->key, at, server->unix_ms) == KEY_FULL) {
		reply_out_of_memory(w);
		return;
	}
	resp_integer(w, 1);
}

static void
cmd_expire(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, EXPIRY_SECONDS, w);
}

static void
cmd_pexpire(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, 0, w);
}

static void
cmd_expireat(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, EXPIRY_SECONDS | EXPIRY_ABSOLUTE, w);
}

static void
cmd_pexpireat(struct server *server, struct call *call, struct resp_writer *w)
{
	expire(server, call, EXPIRY_ABSOLUTE, w);
}

/* Replies with the key's expiry, -1 if it has none, or -2 if there is no such key. */
static void
reply_ttl(struct server *server, struct call *call, bool seconds, bool absolute,
	  struct resp_writer *w)
{
	struct entry *e = peek_first_key(server, call);
	uint64_t at = e != NULL ? entry_expire_ms(e) : 0;
	if (e == NULL || at == 0) {
		resp_integer(w, e == NULL ? -2 : -1);
		return;
	}
	uint64_t ms = absolute ? at : elapsed(server->wall_ms, at);
	/* TTL rounds to the nearest second, EXPIRETIME down. */
	resp_integer(w, (int64_t)(!seconds ? ms : absolute ? ms / 1000 : (ms + 500) / 1000));
}

static void
cmd_ttl(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, true, false, w);
}

static void
cmd_pttl(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, false, false, w);
}

static void
cmd_expiretime(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, true, true, w);
}

static void
cmd_pexpiretime(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_ttl(server, call, false, true, w);
}

static void
cmd_persist(struct server *server, struct call *call, struct resp_writer *w)
{
	struct entry *e = use_key(server, &call->key);
	if (e == NULL || entry_expire_ms(e) == 0)
		resp_integer(w, 0);
	else if (keyspace_expire(server->keys, &call->key, 0, server->unix_ms) == KEY_FULL)
		reply_out_of_memory(w);
	else
		resp_integer(w, 1);
}

static void
cmd_type(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = peek_first_key(server, call);
	resp_simple(w, e != NULL ? value_type_name(e->type) : "none");
}

static void
flush(struct server *server, struct call *call, void (*delete_keys)(struct server *server),
      enum save_how how, struct resp_writer *w)
{
	const uint32_t nobody_waits = SESSION_MULTI | SESSION_PRIMARY | SESSION_SCRIPT |
				      SESSION_REPLY_OFF | SESSION_REPLY_SKIP;
	bool later;
	if (call->argc > 2 || (call->argc == 2 && !span_is(call->argv[1], "sync") &&
			       !span_is(call->argv[1], "async"))) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	delete_keys(server);
	server_note_flush(server);
	feed_instead(server, call->argv, call->argc); /* as in Redis, even if there was no key */
	bool saves = server->hooks.persist.save(server->hooks.persist.owner, how, &later) == NULL;
	if (saves && (call->session->flags & nobody_waits) == 0)
		/* The lcore of the connection replies when the file is saved. */
		session_set_wait(call->session, WAIT_SAVE);
	else
		resp_simple(w, "OK");
}

/* An RDB file from before the flush would bring the keys back at a restart. */
static void
cmd_flushdb(struct server *server, struct call *call, struct resp_writer *w)
{
	flush(server, call, memory_flush_selected, SAVE_ANEW, w);
}

/* With save points the empty data set is saved before the client is answered, so that a restart
 * does not bring the keys back. */
static void
cmd_flushall(struct server *server, struct call *call, struct resp_writer *w)
{
	flush(server, call, memory_flush, SAVE_FLUSHED, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"del", cmd_del, -2, WRITE, SCOPE_SLOT, KEYS(RM | DELETE), FEED(SAME), EVENTS(LEFT),
	 .tips = "request_policy:multi_shard response_policy:agg_sum", .traits = TRAIT_SHORT,
	 SYNTAX("key..."),
	 ABOUT("1.0.0", "generic", "@keyspace @write @slow", "Removes keys")},
	{"exists", cmd_exists, -2, READONLY | FAST, SCOPE_SLOT, KEYS(RO),
	 .tips = "request_policy:multi_shard response_policy:agg_sum", SYNTAX("key..."),
	 ABOUT("1.0.0", "generic", "@keyspace @read @fast", "Counts how many of the keys exist")},
	{"expire", cmd_expire, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(TIME),
	 EVENTS(LEFT), SYNTAX("key seconds/integer [NX|XX|GT|LT]"),
	 ABOUT("1.0.0", "generic", "@keyspace @write @fast", "Sets a key's TTL in seconds")},
	{"expireat", cmd_expireat, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(TIME),
	 EVENTS(LEFT), SYNTAX("key seconds/unix-time [NX|XX|GT|LT]"),
	 ABOUT("1.2.0", "generic", "@keyspace @write @fast",
	       "Sets a key's expiry as a Unix time in seconds")},
	{"expiretime", cmd_expiretime, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key"),
	 ABOUT("7.0.0", "generic", "@keyspace @read @fast",
	       "Returns a key's expiry as a Unix time in seconds")},
	{"flushall", cmd_flushall, -1, WRITE | ALL_DATABASES, SCOPE_STILL, FEED(HANDLER),
	 EVENTS(SILENT),
	 .tips = "request_policy:all_shards response_policy:all_succeeded", SYNTAX("[ASYNC|SYNC]"),
	 ABOUT("1.0.0", "server", "@keyspace @write @slow @dangerous",
	       "Removes the keys of all databases")},
	{"flushdb", cmd_flushdb, -1, WRITE, SCOPE_STILL, FEED(HANDLER), EVENTS(SILENT),
	 .tips = "request_policy:all_shards response_policy:all_succeeded",
	 SYNTAX("[ASYNC|SYNC]"),
	 ABOUT("1.0.0", "server", "@keyspace @write @slow @dangerous",
	       "Removes all keys of the database")},
	{"persist", cmd_persist, 2, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(TIME),
	 EVENTS(LEFT), SYNTAX("key"),
	 ABOUT("2.2.0", "generic", "@keyspace @write @fast", "Removes a key's TTL")},
	{"pexpire", cmd_pexpire, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(TIME),
	 EVENTS(LEFT), SYNTAX("key milliseconds/integer [NX|XX|GT|LT]"),
	 ABOUT("2.6.0", "generic", "@keyspace @write @fast", "Sets a key's TTL in milliseconds")},
	{"pexpireat", cmd_pexpireat, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(TIME),
	 EVENTS(LEFT), SYNTAX("key milliseconds/unix-time [NX|XX|GT|LT]"),
	 ABOUT("2.6.0", "generic", "@keyspace @write @fast",
	       "Sets a key's expiry as a Unix time in milliseconds")},
	{"pexpiretime", cmd_pexpiretime, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key"),
	 ABOUT("7.0.0", "generic", "@keyspace @read @fast",
	       "Returns a key's expiry as a Unix time in milliseconds")},
	{"pttl", cmd_pttl, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output", SYNTAX("key"),
	 ABOUT("2.6.0", "generic", "@keyspace @read @fast", "Returns a key's TTL in milliseconds")},
	{"touch", cmd_touch, -2, READONLY | FAST, SCOPE_SLOT, KEYS(RO),
	 .tips = "request_policy:multi_shard response_policy:agg_sum", SYNTAX("key..."),
	 ABOUT("3.2.1", "generic", "@keyspace @read @fast",
	       "Marks keys as used, and counts those that exist")},
	{"ttl", cmd_ttl, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output", SYNTAX("key"),
	 ABOUT("1.0.0", "generic", "@keyspace @read @fast", "Returns a key's TTL in seconds")},
	{"type", cmd_type, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key"),
	 ABOUT("1.0.0", "generic", "@keyspace @read @fast", "Returns the type of a value")},
	{"unlink", cmd_del, -2, WRITE | FAST, SCOPE_SLOT, KEYS(RM | DELETE), FEED(SAME),
	 EVENTS(LEFT), .tips = "request_policy:multi_shard response_policy:agg_sum",
	 SYNTAX("key..."),
	 ABOUT("4.0.0", "generic", "@keyspace @write @fast", "Removes keys")},
};
/* clang-format on */

const struct command_list generic_commands = COMMAND_LIST(rows);
