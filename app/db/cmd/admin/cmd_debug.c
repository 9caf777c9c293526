/* app/db/cmd/admin/cmd_debug.c - DEBUG: what tests ask a node to do, and the digest by
 * which two nodes are compared.
 *
 *     mix(d, x)       sha1(d ^ sha1(x))
 *     a key           d = mix(mix(mix(0, name), type), value); if it expires, ^ sha1("!!expire!!")
 *     a database      mix(those before, its number) ^ sha1(d) of every key, in any order
 *     a list          mix of every element in turn
 *     a set           ^ sha1 of every member
 *     a hash or zset  ^ sha1 of mix(mix(0, name), value or score)
 *
 * These are the digests of redis-server, so that a node can be compared with one.
 */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/admin/debug_restart.h"
#include "app/db/cmd/admin/key_sizes.h"
#include "app/db/cmd/command.h"
#include "app/db/cmd/values/rdb_value.h"
#include "app/db/cmd/values/stream_words.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/script/interpreter.h"
#include "app/db/store/slot_table.h"
#include "proto/base/bytes.h"
#include "proto/base/number.h"
#include "proto/base/sha1.h"
#include "proto/resp/double.h"

#define SLEEP_TEXT_MAX    32u
#define OBJECT_TEXT_MAX   256u
#define POPULATE_TEXT_MAX 128u /* of a key, as in Redis */
#define LOG_TEXT_MAX      512u
#define DUMP_FRAME_SIZE   11u /* type, version and checksum around a DUMP payload's value */

/* ---- digests ---- */

static void
add_hash(uint8_t digest[SHA1_SIZE], struct span bytes)
{
	uint8_t hash[SHA1_SIZE];
	sha1(bytes, hash);
	for (unsigned i = 0; i < SHA1_SIZE; i++)
		digest[i] ^= hash[i];
}

static void
mix(uint8_t digest[SHA1_SIZE], struct span bytes)
{
	uint8_t before[SHA1_SIZE];
	add_hash(digest, bytes);
	memcpy(before, digest, SHA1_SIZE);
	sha1((struct span){before, SHA1_SIZE}, digest);
}

/* Items that may come in any order. */
static void
add_pair(uint8_t digest[SHA1_SIZE], struct span name, struct span value)
{
	uint8_t pair[SHA1_SIZE] = {0};
	mix(pair, name);
	mix(pair, value);
	add_hash(digest, (struct span){pair, SHA1_SIZE});
}

static void
mix_entries(uint8_t digest[SHA1_SIZE], const struct stream_value *s)
{
	struct stream_walk at = stream_walk(s, (struct stream_id){0, 0}, STREAM_ID_MAX, false);
	char text[2][STREAM_ID_TEXT_MAX];
	while (stream_walk_next(&at)) {
		struct span id = stream_id_text(at.entry.id, text[0]);
		*(char *)memchr(text[0], '-', id.len) = '.';
		mix(digest, id);
		while (at.entry.fields > 0) {
			struct packed_entry name, value;
			stream_entry_field(&at.node, &at.entry, &name, &value);
			mix(digest, packed_text(&name, text[0]));
			mix(digest, packed_text(&value, text[1]));
		}
	}
}

/* Scores have 17 digits here, so that digests equal those of Redis 7.0 and of earlier releases. */
static struct span
score_text(double score, char text[DOUBLE_TEXT_MAX])
{
	int len = snprintf(text, DOUBLE_TEXT_MAX, "%.17g", score);
	return (struct span){(const uint8_t *)text, (size_t)len};
}

static void
mix_members(uint8_t digest[SHA1_SIZE], struct collection *c)
{
	struct tree_cursor at;
	struct leaf_buffer buffer;
	char text[DOUBLE_TEXT_MAX];
	for (tree_seek(collection_order(c), 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_open_item(&at, &buffer);
		if (c->type == VALUE_LIST)
			mix(digest, item.name);
		else if (c->type == VALUE_SET)
			add_hash(digest, item.name);
		else if (c->type == VALUE_HASH)
			add_pair(digest, item.name, item.value);
		else
			add_pair(digest, item.name, score_text(item_score(&item), text));
	}
}

static void
mix_value(uint8_t digest[SHA1_SIZE], const struct entry *e)
{
	struct collection_view view;
	/* Between hashes and streams Redis counts modules' types. */
	const uint8_t type[4] = {0, 0, 0, e->type == VALUE_STREAM ? 6 : e->type};
	mix(digest, (struct span){type, sizeof(type)});
	if (e->type == VALUE_STRING)
		mix(digest, entry_value(e));
	else if (e->type == VALUE_STREAM)
		mix_entries(digest, stream_of(entry_collection(e)));
	else
		mix_members(digest, entry_open(e, &view));
	if (entry_expire_ms(e) != 0)
		add_hash(digest, SPAN("!!expire!!"));
}

static void
add_key(void *owner, const struct entry *e)
{
	uint8_t digest[SHA1_SIZE] = {0};
	mix(digest, entry_key(e));
	mix_value(digest, e);
	add_hash(owner, (struct span){digest, SHA1_SIZE});
}

static void
reply_digest(const uint8_t digest[SHA1_SIZE], struct resp_writer *w)
{
	char text[SHA1_TEXT_SIZE + 1] = "";
	sha1_text(digest, text);
	resp_simple(w, text);
}

static void
debug_digest(struct server *server, const struct call *call, struct resp_writer *w)
{
	uint8_t digest[SHA1_SIZE] = {0}, number[4];
	DATABASE_FOREACH (db, server->keys) {
		if (keyspace_count_of(server->keys, db) == 0)
			continue;
		store_be32(number, db);
		mix(digest, (struct span){number, sizeof(number)});
		keyspace_select(server->keys, db);
		for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
			keyspace_slot_visit(server->keys, (uint16_t)slot, add_key, digest);
	}
	keyspace_select(server->keys, call->session->db);
	reply_digest(digest, w);
}

static void
debug_digest_value(struct server *server, struct call *call, struct resp_writer *w)
{
	resp_array(w, call->argc - 2);
	for (uint32_t i = 2; i < call->argc; i++) {
		uint8_t digest[SHA1_SIZE] = {0};
		const struct entry *e = find_key(server, call->argv[i]);
		if (e != NULL)
			mix_value(digest, e);
		reply_digest(digest, w);
	}
}

/* ---- the others ---- */

/* Converts seconds such as "1.5" to microseconds, as far as the word is a number. */
static uint64_t
sleep_time_us(struct span word)
{
	uint64_t us = 0, scale = 1000000;
	bool fraction = false;
	for (size_t i = 0; i < word.len && i < SLEEP_TEXT_MAX; i++) {
		unsigned digit = word.at[i] - '0';
		if (word.at[i] == '.' && !fraction) {
			fraction = true;
			continue;
		}
		if (digit > 9 || us > UINT32_MAX * 1000000ul)
			break;
		scale /= fraction ? 10 : 1;
		us = fraction ? us + digit * scale : us * 10 + digit * scale;
	}
	return us;
}

/* Only the lcore that serves this connection stands still. */
static void
debug_sleep(struct server *server, struct call *call, struct resp_writer *w)
{
	server->hooks.process.sleep_us(sleep_time_us(call->argv[2]));
	resp_simple(w, "OK");
}

static void
debug_set_active_expire(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t on = 0;
	number_parse(call->argv[2].at, call->argv[2].len, &on);
	for (unsigned i = 0; i < server->group->count; i++)
		server->group->servers[i]->active_expire = on != 0;
	resp_simple(w, "OK");
}

/* Stops the rounds of server_tick(), which do the work of Redis's cron. */
static void
debug_pause_cron(struct server *server, struct span value, struct resp_writer *w)
{
	int64_t on = 0;
	number_parse(value.at, value.len, &on);
	for (unsigned i = 0; i < server->group->count; i++)
		server->group->servers[i]->rounds_paused = on != 0;
	resp_simple(w, "OK");
}

/* This runs inside a barrier. */
static void
debug_set_scripts(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t on = 0;
	number_parse(call->argv[2].at, call->argv[2].len, &on);
	server->group->scripts_may_all = on != 0;
	resp_simple(w, "OK");
}

/* DEBUG OBJECT has the fields that Redis's test suite reads. */
static void
debug_object(struct server *server, struct call *call, struct resp_writer *w)
{
	char text[OBJECT_TEXT_MAX];
	const struct entry *e = find_key_as_left(server, call->argv[2]);
	struct blob *payload =
		e != NULL ? rdb_value_dump(server->data, e, &server->rules, RDB_VERSION_NEWEST)
			  : NULL;
	if (e == NULL) {
		resp_error(w, "ERR no such key");
		return;
	}
	if (payload == NULL) {
		reply_out_of_memory(w);
		return;
	}
	unsigned long long idle_s = access_idle_ms(&server->access, e->access) / 1000;
	snprintf(text, sizeof(text),
		 "Value at:%p refcount:1 encoding:%s serializedlength:%zu lru:%u "
		 "lru_seconds_idle:%llu",
		 (const void *)e, entry_encoding_name(server, e), payload->len - DUMP_FRAME_SIZE,
		 e->access, idle_s);
	blob_release(server->data, payload);
	resp_simple(w, text);
}

/* DEBUG PROTOCOL replies with a sample of the named reply type. */
static void
debug_protocol(struct call *call, struct resp_writer *w)
{
	struct span kind = call->argv[2];
	if (span_is(kind, "string")) {
		resp_bulk_text(w, "Hello World");
	} else if (span_is(kind, "integer")) {
		resp_integer(w, 12345);
	} else if (span_is(kind, "double")) {
		resp_raw(w, w->protocol > 2 ? SPAN(",3.141\r\n") : SPAN("$5\r\n3.141\r\n"));
	} else if (span_is(kind, "null")) {
		resp_null(w);
	} else if (span_is(kind, "array") || span_is(kind, "set")) {
		if (span_is(kind, "set"))
			resp_set(w, 3);
		else
			resp_array(w, 3);
		for (int i = 0; i < 3; i++)
			resp_integer(w, i);
	} else if (span_is(kind, "map")) {
		resp_map(w, 3);
		for (int i = 0; i < 3; i++) {
			resp_integer(w, i);
			resp_bool(w, i == 1);
		}
	} else if (span_is(kind, "attrib")) {
		if (w->protocol > 2)
			resp_raw(w, SPAN("|1\r\n$14\r\nkey-popularity\r\n*2\r\n$7\r\nkey:123\r\n"
					 ":90\r\n"));
		resp_bulk_text(w, "Some real reply following the attribute");
	} else if (span_is(kind, "push") && w->protocol < 3) {
		resp_error(w, "ERR RESP2 is not supported by this command");
	} else if (span_is(kind, "push")) {
		resp_push(w, 2);
		resp_bulk_text(w, "server-cpu-usage");
		resp_integer(w, 42);
		resp_bulk_text(w, "Some real reply following the push reply");
	} else if (span_is(kind, "true") || span_is(kind, "false")) {
		resp_bool(w, span_is(kind, "true"));
	} else if (span_is(kind, "verbatim")) {
		resp_verbatim(w, "txt", SPAN("This is a verbatim\nstring"));
	} else if (span_is(kind, "bignum")) {
		resp_raw(w, w->protocol > 2 ? SPAN("(1234567999999999999999999999999999999\r\n")
					    : SPAN("$37\r\n1234567999999999999999999999999999999"
						   "\r\n"));
	} else {
		resp_error(w, "ERR Wrong protocol type name. Please use one of the following: "
			      "string|integer|double|bignum|null|array|set|map|attrib|push|"
			      "verbatim|true|false");
	}
}

/* ---- DEBUG RELOAD: every value is written as in a file, and read back ---- */

/* The keys of a slot, one after the other: a length, then the name. */
struct name_list {
	uint8_t *at; /* NULL: only measured */
	size_t len;
};

static void
add_name(void *owner, const struct entry *e)
{
	struct name_list *list = owner;
	uint32_t len = entry_key_len(e);
	if (list->at != NULL) {
		memcpy(list->at + list->len, &len, sizeof(len));
		memcpy(list->at + list->len + sizeof(len), entry_key_at(e), len);
	}
	list->len += sizeof(len) + len;
}

/* Reloads a key through RESTORE, which validates it. False: refused, or no memory. */
static bool
reload_key(struct server *server, struct call *call, struct span name)
{
	char text[NUMBER_SIZE_MAX];
	uint8_t answer[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = answer, .end = answer + sizeof(answer), .sink = &call_nowhere};
	struct entry *e = find_key(server, name);
	if (e == NULL)
		return true;
	struct blob *payload = rdb_value_dump(server->data, e, &server->rules, RDB_VERSION_NEWEST);
	if (payload == NULL)
		return false;
	struct span argv[] = {SPAN("RESTORE"),
			      name,
			      {(uint8_t *)text, number_format_unsigned(entry_expire_ms(e), text)},
			      {payload->bytes, payload->len},
			      SPAN("REPLACE"),
			      SPAN("ABSTTL")};
	uint32_t access = e->access;
	struct call restore = *call;
	restore.argv = argv;
	restore.argc = countof(argv);
	keyspace_key(server->keys, name, &restore.key);
	cmd_restore(server, &restore, &w);
	blob_release(server->data, payload);
	e = find_key(server, name);
	if (e != NULL)
		e->access = access;
	return w.errors == 0;
}

static bool
reload_slot(struct server *server, struct call *call, struct keyspace *ks, uint16_t slot)
{
	struct allocator *a = server->allocator;
	struct name_list names = {NULL, 0};
	bool fine = true;
	keyspace_slot_visit(ks, slot, add_name, &names);
	size_t size = names.len;
	if (size == 0)
		return true;
	names = (struct name_list){a->alloc(a, size), 0};
	if (names.at == NULL)
		return false;
	keyspace_slot_visit(ks, slot, add_name, &names);
	for (size_t at = 0; at < size && fine;) {
		uint32_t len;
		memcpy(&len, names.at + at, sizeof(len));
		fine = reload_key(server, call, (struct span){names.at + at + sizeof(len), len});
		at += sizeof(len) + len;
	}
	a->release(a, names.at, size);
	return fine;
}

/* Nothing is fed to replicas, since they have these values already. */
static void
debug_reload(struct server *server, struct call *call, struct resp_writer *w)
{
	bool fed = server->feed.on, fine = true;
	server->feed.on = false;
	DATABASE_FOREACH (db, server->keys) {
		keyspace_select(server->keys, db);
		for (uint32_t slot = 0; slot < SLOT_COUNT && fine; slot++)
			fine = reload_slot(server, call, server->keys, (uint16_t)slot);
	}
	keyspace_select(server->keys, call->session->db);
	server->feed.on = fed;
	if (fine)
		resp_simple(w, "OK");
	else
		resp_error(w, "ERR Error trying to load the RDB dump, check server logs.");
}

/* The file's commands cannot run in the middle of a transaction or script. */
static void
debug_load_aof(struct server *server, struct call *call, struct resp_writer *w)
{
	const char *error = "ERR DEBUG LOADAOF is not available in this context";
	if (!server->in_script && !(call->session->flags & SESSION_MULTI))
		error = server->hooks.persist.load_aof(server->hooks.persist.owner);
	if (error != NULL)
		resp_error(w, error);
	else
		resp_simple(w, "OK");
}

/* ---- DEBUG POPULATE, LOG and REPLICATE ---- */

static bool
take_count(struct span word, int64_t *count, struct resp_writer *w)
{
	if (number_parse(word.at, word.len, count) && *count >= 0)
		return true;
	resp_error(w, "ERR value is out of range, must be positive");
	return false;
}

/* Adds the keys prefix:0 and so on that do not exist yet. Their values are value:0 and so on, cut
 * or padded with zero bytes to size unless that is 0. value is zeroed, and has room for either.
 * Returns false if memory ran out. */
static bool
populate(struct server *server, struct span prefix, int64_t count, size_t size, char *value)
{
	char name[POPULATE_TEXT_MAX];
	int shown = prefix.len < sizeof(name) ? (int)prefix.len : (int)sizeof(name);
	for (int64_t i = 0; i < count; i++) {
		struct key key;
		snprintf(name, sizeof(name), "%.*s:%ld", shown, (const char *)prefix.at, i);
		if (find_key(server, span_of(name)) != NULL)
			continue;
		size_t len = (size_t)snprintf(value, POPULATE_TEXT_MAX, "value:%ld", i);
		keyspace_key(server->keys, span_of(name), &key);
		if (keyspace_put(server->keys, &key,
				 (struct span){(uint8_t *)value, size > 0 ? size : len},
				 0) != KEY_OK)
			return false;
	}
	return true;
}

/* DEBUG POPULATE count [prefix [size]]. As in Redis, replicas do not get the keys. */
static void
debug_populate(struct server *server, struct call *call, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	int64_t count, size = 0;
	if (!take_count(call->argv[2], &count, w) ||
	    (call->argc == 5 && !take_count(call->argv[4], &size, w)))
		return;
	if (!server_allows(server, ACTION_USE_KEYS)) {
		resp_error(w, "LOADING Redis is loading the dataset in memory");
		return;
	}
	if ((uint64_t)size > string_limit(server, call->session)) {
		resp_error(w, ERROR_TOO_LONG);
		return;
	}
	size_t room = (size_t)size + POPULATE_TEXT_MAX;
	char *value = a->alloc(a, room);
	if (value != NULL)
		memset(value, 0, room);
	if (value != NULL && populate(server, call->argc > 3 ? call->argv[3] : SPAN("key"), count,
				      (size_t)size, value))
		resp_simple(w, "OK");
	else
		reply_out_of_memory(w);
	a->release(a, value, room);
}

static void
debug_log(struct server *server, struct span message, struct resp_writer *w)
{
	char text[LOG_TEXT_MAX];
	snprintf(text, sizeof(text), "DEBUG LOG: %.*s",
		 message.len < sizeof(text) ? (int)message.len : (int)sizeof(text),
		 (const char *)message.at);
	server->hooks.lcore.log(server->hooks.lcore.owner, SCRIPT_WARNING, span_of(text));
	resp_simple(w, "OK");
}

static void
debug_replicate(struct server *server, struct call *call, struct resp_writer *w)
{
	feed_command(server, call->argv + 2, call->argc - 2);
	resp_simple(w, "OK");
}

static void
debug_delay_aof(struct server *server, struct span word, struct resp_writer *w)
{
	int64_t us;
	if (!take_count(word, &us, w))
		return;
	server->hooks.persist.delay_aof(server->hooks.persist.owner, (uint64_t)us);
	resp_simple(w, "OK");
}

static bool
is_restart(const struct call *call)
{
	return span_is(call->argv[1], "restart") || span_is(call->argv[1], "crash-and-recover");
}

/* DEBUG RESTART [ms] rewrites the configuration file and saves as SHUTDOWN does.
 * DEBUG CRASH-AND-RECOVER [ms] does neither. */
static void
debug_restart(struct server *server, struct call *call, struct resp_writer *w)
{
	static_assert(SHUTDOWN_RESTART >> RESTART_DELAY_SHIFT == 0, "the delay has its own bits");
	bool graceful = span_is(call->argv[1], "restart");
	int64_t ms = 0;
	if (call->argc > 2 && (!number_parse(call->argv[2].at, call->argv[2].len, &ms) ||
			       ms > RESTART_DELAY_MS_MAX)) {
		resp_error(w, "ERR value is not an integer or out of range");
		return;
	}
	unsigned words = SHUTDOWN_RESTART | SHUTDOWN_NOW | (graceful ? 0 : SHUTDOWN_NOSAVE) |
			 (unsigned)(ms > 0 ? ms : 0) << RESTART_DELAY_SHIFT;
	bool rewrites = graceful && server->config.file[0] != '\0';
	if (server->in_script ||
	    (rewrites && server->hooks.process.rewrite(&server->config) != NULL) ||
	    server->hooks.persist.shutdown(server->hooks.persist.owner, words) != NULL)
		resp_error(w, "ERR failed to restart the server. Check server logs.");
	else
		session_set_wait(call->session, WAIT_SHUTDOWN);
}

/* In cluster mode the control lcore runs these, unless they are in a transaction. */
static void
debug_bus(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->group->slots != NULL)
		resp_error(w, "ERR Command not allowed inside a transaction");
	else if (span_is(call->argv[1], "clusterlink"))
		resp_error(w, "ERR Debug option only available for cluster mode enabled setup!");
	else
		resp_simple(w, "OK");
}

static bool
debug_value(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc != 3)
		return false;
	if (span_is(call->argv[1], "object"))
		debug_object(server, call, w);
	else if (span_is(call->argv[1], "log"))
		debug_log(server, call->argv[2], w);
	else if (span_is(call->argv[1], "aof-flush-sleep"))
		debug_delay_aof(server, call->argv[2], w);
	else if (span_is(call->argv[1], "pause-cron"))
		debug_pause_cron(server, call->argv[2], w);
	else if (span_is(call->argv[1], "protocol"))
		debug_protocol(call, w);
	else if (span_is(call->argv[1], "quicklist-packed-threshold"))
		resp_simple(w, "OK"); /* lists here have no such nodes */
	else
		return false;
	return true;
}

static bool
debug_is_about_bus(const struct call *call)
{
	return span_is_one_of(call->argv[1],
			      "drop-cluster-packet-filter close-cluster-link-on-packet-drop "
			      "clusterlink disable-cluster-reconnection "
			      "disable-cluster-random-ping");
}

static const char *const help_lines[] = {
	"DEBUG <subcommand> [<argument> ...]. Subcommands are:",
	"AOF-FLUSH-SLEEP <microseconds>",
	"    Delays each write to the append-only file.",
	"CLOSE-CLUSTER-LINK-ON-PACKET-DROP (0|1)",
	"    Closes the link of a bus message that the filter drops.",
	"CLUSTERLINK KILL (TO|FROM|ALL) (<node-id>|ALL)",
	"    Closes links of the cluster bus.",
	"CRASH-AND-RECOVER [<milliseconds>]",
	"    Restarts the node without saving.",
	"DIGEST",
	"    Returns a digest of all data.",
	"DIGEST-VALUE [<key> ...]",
	"    Returns a digest of each value.",
	"DISABLE-CLUSTER-RANDOM-PING (0|1)",
	"    Stops the pings to random nodes.",
	"DISABLE-CLUSTER-RECONNECTION (0|1)",
	"    Stops opening links of the cluster bus.",
	"DROP-CLUSTER-PACKET-FILTER <type>",
	"    Drops bus messages of this type, or none with -1.",
	"HELP",
	"    Lists the subcommands.",
	"LOADAOF",
	"    Loads the append-only file again.",
	"LOG <message>",
	"    Writes a line to the log.",
	"OBJECT <key>",
	"    Describes how a value is stored.",
	"PAUSE-CRON (0|1)",
	"    Stops periodic work.",
	"POPULATE <count> [<prefix> [<size>]]",
	"    Creates string keys.",
	"PROTOCOL <type>",
	"    Returns a sample of a reply type.",
	"QUICKLIST-PACKED-THRESHOLD <size>",
	"    Has no effect.",
	"RELOAD [<option> ...]",
	"    Encodes and decodes every value in memory. It uses no file, and ignores the options.",
	"REPLICATE <argument> ...",
	"    Sends a command to the replicas without running it.",
	"RESTART [<milliseconds>]",
	"    Shuts the node down, and starts it again.",
	"SET-ACTIVE-EXPIRE (0|1)",
	"    Turns the search for expired keys off or on.",
	"SET-DISABLE-DENY-SCRIPTS (0|1)",
	"    Lets scripts call commands that are denied to them.",
	"SLEEP <seconds>",
	"    Stops this connection's data lcore.",
	"SLOT-SIZES <first> <last> <large>",
	"    Sums up the memory of the keys in these slots, for pollis-backup.",
};

static void
debug_other(struct server *server, struct call *call, struct resp_writer *w)
{
	const size_t count = countof(help_lines);
	if (span_is(call->argv[1], "help") && call->argc == 2) {
		resp_array(w, count);
		for (size_t i = 0; i < count; i++)
			resp_simple(w, help_lines[i]);
	} else if (!debug_value(server, call, w)) {
		reply_subcommand_syntax(w, call);
	}
}

static void
cmd_debug(struct server *server, struct call *call, struct resp_writer *w)
{
	if (!session_is_enabled(call->session, server->config.enable_debug_command)) {
		resp_error(
			refuse_in_handler(server, REFUSAL_DEBUG_DISABLED, w),
			"ERR DEBUG command not allowed. If the enable-debug-command option is set "
			"to \"local\", you can run it from a local connection, otherwise you "
			"need to set this option in the configuration file, and then restart "
			"the server.");
	} else if (call->queues) {
		if (is_restart(call)) /* like SHUTDOWN; the others are checked by EXEC */
			resp_error(w, "ERR Command not allowed inside a transaction");
	} else if (span_is(call->argv[1], "set-active-expire") && call->argc == 3) {
		debug_set_active_expire(server, call, w);
	} else if (span_is(call->argv[1], "set-disable-deny-scripts") && call->argc == 3) {
		debug_set_scripts(server, call, w);
	} else if (span_is(call->argv[1], "sleep") && call->argc == 3) {
		debug_sleep(server, call, w);
	} else if (span_is(call->argv[1], "digest") && call->argc == 2) {
		debug_digest(server, call, w);
	} else if (span_is(call->argv[1], "digest-value")) {
		debug_digest_value(server, call, w);
	} else if (span_is(call->argv[1], "slot-sizes") && call->argc == 5) {
		debug_slot_sizes(server, call, w);
	} else if (span_is(call->argv[1], "reload")) {
		debug_reload(server, call, w);
	} else if (span_is(call->argv[1], "loadaof") && call->argc == 2) {
		debug_load_aof(server, call, w);
	} else if (span_is(call->argv[1], "populate") && call->argc >= 3 && call->argc <= 5) {
		debug_populate(server, call, w);
	} else if (span_is(call->argv[1], "replicate") && call->argc >= 3) {
		debug_replicate(server, call, w);
	} else if (is_restart(call)) {
		debug_restart(server, call, w);
	} else if (debug_is_about_bus(call)) {
		debug_bus(server, call, w);
	} else {
		debug_other(server, call, w);
	}
}

/* ---- the rows ---- */

/* The subcommands that act on the cluster bus run on the control lcore, as CLUSTER does. */
static enum command_scope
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

/* clang-format off */
static const struct command rows[] = {
	{"debug", cmd_debug, -2, ADMIN | NOSCRIPT | LOADING | STALE, SCOPE_WORDS,
	 .scope_of = debug_scope, .traits = TRAIT_CHECKS_WORDS,
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous",
	       "Provides subcommands for testing the server")},
};
/* clang-format on */

const struct command_list debug_commands = COMMAND_LIST(rows);
