/* app/db/cmd/values/cmd_key.c - a key as a whole: RENAME, OBJECT, and its payload: DUMP,
 * RESTORE. */
#include <limits.h>
#include <stdcountof.h>
#include <string.h>

#include "app/db/cmd/values/hash_fields.h"
#include "app/db/cmd/values/rdb_names.h"
#include "app/db/cmd/values/rdb_value.h"
#include "app/db/exec/rdb_version.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/blob.h"
#include "proto/base/number.h"
#include "proto/rdb/dump.h"
#include "proto/rdb/listpack.h"
#include "proto/rdb/reader.h"
#include "proto/rdb/skim.h"

#define EMBEDDED_MAX       44u   /* longest string that Redis keeps within its object */
#define SHARED_INTEGER_MAX 10000 /* Redis shares the objects of smaller integers */
#define DUMP_SCRATCH_SIZE  ((size_t)64 * 1024)

/* ---- RENAME ---- */

static enum key_result
put_long_string(struct server *server, const struct key *to, const struct entry *e, bool moves)
{
	struct blob *blob =
		moves ? blob_ref(entry_blob(e)) : blob_copy(server->data, entry_blob(e));
	if (blob == NULL)
		return KEY_FULL;
	enum key_result result = keyspace_put_blob(server->keys, to, blob, entry_expire_ms(e));
	blob_release(server->data, blob);
	return result;
}

/* Two keys never go on sharing a value. A file or a replica would need its memory twice. */
static enum key_result
put_value(struct server *server, const struct key *to, const struct entry *e, bool moves)
{
	struct collection_view view;
	const struct collection *c = entry_open(e, &view);
	uint64_t expire_ms = entry_expire_ms(e);
	if (c == &view.c)
		return keyspace_put_embedded(server->keys, to, c, expire_ms);
	if (entry_blob(e) != NULL)
		return put_long_string(server, to, e, moves);
	if (c == NULL)
		return keyspace_put(server->keys, to, entry_value(e), expire_ms);
	struct collection *copy =
		moves ? collection_ref(server->data, c) : collection_copy(server->data, c);
	return copy != NULL ? keyspace_put_collection(server->keys, to, copy, expire_ms) : KEY_FULL;
}

bool
put_copy(struct server *server, struct span name, const struct entry *e, bool moves,
	 struct resp_writer *w)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	bool done = put_value(server, &key, e, moves) == KEY_OK;
	if (done) /* as in Redis it is a new key, whatever it replaces */
		keyspace_find(server->keys, &key, 0)->access = access_first(&server->access);
	else
		reply_out_of_memory(w);
	return done;
}

/* Moves the key, for RENAME and RENAMENX. On error it replies and returns false. */
static bool
rename_key(struct server *server, struct call *call, const struct entry *from,
	   struct resp_writer *w)
{
	if (!put_copy(server, call->argv[2], from, true, w))
		return false;
	struct keyspace *keys = server->keys;
	keyspace_delete(keys, &call->key, server->unix_ms);
	keyspace_count_changes(keys, -1); /* Redis counts a move once */
	return true;
}

static void
cmd_rename(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *from = use_key(server, &call->key);
	if (from == NULL)
		resp_error(w, "ERR no such key");
	else if (span_equal(call->argv[1], call->argv[2]) || rename_key(server, call, from, w))
		resp_simple(w, "OK");
}

static void
cmd_renamenx(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *from = use_key(server, &call->key);
	if (from == NULL)
		resp_error(w, "ERR no such key");
	else if (use_key_named(server, call->argv[2]) != NULL) /* even if it is the source */
		resp_integer(w, 0);
	else if (rename_key(server, call, from, w))
		resp_integer(w, 1);
}

/* ---- OBJECT ---- */

static bool
is_integer(struct span value)
{
	int64_t number;
	return number_parse(value.at, value.len, &number);
}

/* A negative limit selects a size from 4 KB to 64 KB. Any other is a number of elements, which must
 * also fit in 8 KB. */
static bool
list_fits_listpack(const struct tree *list, int64_t limit)
{
	struct tree_cursor at;
	struct leaf_buffer buffer;
	int64_t level = limit >= 0 ? 2 : limit < -5 ? 5 : -limit;
	size_t size = LISTPACK_HEAD_SIZE + 1, size_max = (size_t)2048 << level;
	if (limit >= 0 && list->count > 1 && list->count > (uint64_t)limit)
		return false;
	for (tree_seek(list, 0, &at); !tree_at_end(&at) && size <= size_max; tree_next(&at))
		size += listpack_put(NULL, tree_open_item(&at, &buffer).name);
	return size <= size_max;
}

/* In Redis, an intset that outgrows its limit becomes a hash table. */
static bool
set_fits_listpack(const struct tree *set, const struct config *config)
{
	struct tree_cursor at;
	bool only_integers = true;
	if (set->count > config->set_max_listpack_entries)
		return false;
	for (tree_seek(set, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct span member = tree_item(&at).name;
		if (member.len > config->set_max_listpack_value)
			return false;
		only_integers &= is_integer(member);
	}
	return !only_integers || set->count <= config->set_max_intset_entries;
}

static enum encoding
shown_encoding(const struct collection *c, const struct config *config)
{
	if (c->type == VALUE_LIST && list_fits_listpack(&c->items, config->list_max_listpack_size))
		return ENCODING_LISTPACK;
	if (c->type == VALUE_SET && c->encoding == ENCODING_HASHTABLE &&
	    set_fits_listpack(&c->items, config))
		return ENCODING_LISTPACK;
	return c->encoding;
}

/* The encoding of a string, list or set is derived from its value; Redis reports how it happens
 * to be stored. */
const char *
entry_encoding_name(const struct server *server, const struct entry *e)
{
	struct collection_view view;
	if (e->type != VALUE_STRING)
		return encoding_name(shown_encoding(entry_open(e, &view), &server->config));
	if (is_integer(entry_value(e)))
		return "int";
	return entry_value(e).len <= EMBEDDED_MAX ? "embstr" : "raw";
}

/* Counts a hit or a miss, but sends no keymiss event. */
static const struct entry *
find_object(struct server *server, const struct call *call)
{
	const struct entry *e = find_key(server, call->argv[2]);
	server->counters.keyspace_hits += e != NULL;
	server->counters.keyspace_misses += e == NULL;
	return e;
}

static void
object_encoding(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = find_object(server, call);
	if (e == NULL)
		resp_null(w);
	else
		resp_bulk_text(w, entry_encoding_name(server, e));
}

static void
object_refcount(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t number;
	const struct entry *e = find_object(server, call);
	if (e == NULL) {
		resp_null(w);
		return;
	}
	if (e->type != VALUE_STRING) {
		resp_integer(w, 1);
		return;
	}
	struct span value = entry_value(e);
	bool shared = number_parse(value.at, value.len, &number) && number >= 0 &&
		      number < SHARED_INTEGER_MAX;
	resp_integer(w, shared ? INT_MAX : 1);
}

/* OBJECT reads a key's access data without counting as an access. */
static void
object_idletime(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = find_object(server, call);
	if (e == NULL)
		resp_null(w);
	else if (server->access.frequency)
		resp_error(w, "ERR An LFU maxmemory policy is selected, idle time not tracked. "
			      "Please note that when switching between policies at runtime LRU and "
			      "LFU data will take some time to adjust.");
	else
		resp_integer(w, (int64_t)(access_idle_ms(&server->access, e->access) / 1000));
}

static void
object_freq(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct entry *e = find_object(server, call);
	if (e == NULL)
		resp_null(w);
	else if (!server->access.frequency)
		resp_error(w, "ERR An LFU maxmemory policy is not selected, access frequency not "
			      "tracked. Please note that when switching between policies at "
			      "runtime LRU and LFU data will take some time to adjust.");
	else
		resp_integer(w, access_frequency(&server->access, e->access));
}

/* ---- DUMP, RESTORE ---- */

static void
dump_collection(struct server *server, const struct entry *e, struct resp_writer *w)
{
	struct blob *payload =
		rdb_value_dump(server->data, e, &server->rules, rdb_payload_version(e, server));
	if (payload == NULL) {
		reply_out_of_memory(w);
		return;
	}
	reply_blob(server, payload, w);
	blob_release(server->data, payload);
}

static void
cmd_dump(struct server *server, struct call *call, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	const struct entry *e = find_first_key(server, call);
	if (e == NULL) {
		resp_null(w);
		return;
	}
	if (e->type != VALUE_STRING) {
		dump_collection(server, e, w);
		return;
	}
	struct span value = entry_value(e);
	size_t size = rdb_dump_string_size_max(value.len);
	size_t scratch_size = value.len > DUMP_SCRATCH_SIZE ? value.len : DUMP_SCRATCH_SIZE;
	uint8_t *at = a->alloc(a, size), *scratch = a->alloc(a, scratch_size);
	if (at != NULL && scratch != NULL) {
		size_t len = rdb_dump_string(value, at, scratch, scratch_size);
		resp_bulk(w, (struct span){at, len});
	} else {
		reply_out_of_memory(w);
	}
	a->release(a, at, size);
	a->release(a, scratch, scratch_size);
}

struct restore {
	bool replace, absolute, idle_given, frequency_given;
	int64_t ttl;
	int64_t idle_s, frequency;
	uint64_t expire_ms;
};

static bool
take_restore_number(struct span word, int64_t max, const char *error, int64_t *value,
		    struct resp_writer *w)
{
	if (!take_integer(word, value, w))
		return false;
	if (*value >= 0 && *value <= max)
		return true;
	resp_error(w, error);
	return false;
}

/* IDLETIME and FREQ are always validated, and kept by the policies that use them. */
static bool
take_restore_options(struct call *call, struct restore *r, struct resp_writer *w)
{
	for (uint32_t i = 4; i < call->argc; i++) {
		struct span word = call->argv[i];
		bool more = i + 1 < call->argc;
		if (span_is(word, "replace")) {
			r->replace = true;
		} else if (span_is(word, "absttl")) {
			r->absolute = true;
		} else if (span_is(word, "idletime") && more && !r->frequency_given) {
			if (!take_restore_number(call->argv[++i], INT64_MAX,
						 "ERR Invalid IDLETIME value, must be >= 0",
						 &r->idle_s, w))
				return false;
			r->idle_given = true;
		} else if (span_is(word, "freq") && more && !r->idle_given) {
			if (!take_restore_number(call->argv[++i], UINT8_MAX,
						 "ERR Invalid FREQ value, must be >= 0 and <= 255",
						 &r->frequency, w))
				return false;
			r->frequency_given = true;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

static bool
take_restore_ttl(struct server *server, struct call *call, struct restore *r, struct resp_writer *w)
{
	if (!take_integer(call->argv[2], &r->ttl, w))
		return false;
	if (r->ttl < 0) {
		resp_error(w, "ERR Invalid TTL value, must be >= 0");
		return false;
	}
	return r->ttl == 0 || take_expiry(server, call, call->argv[2],
					  r->absolute ? EXPIRY_ABSOLUTE : 0, &r->expire_ms, w);
}

/* Decodes a payload's string, which ends up in the payload, the reader or *room. Returns false if
 * it cannot be decoded. */
static bool
decode(struct server *server, const struct call *call, const struct rdb_dump *dump,
       struct rdb_reader *reader, struct span *out, struct span *room)
{
	struct allocator *a = server->allocator;
	struct rdb_limits limits = {.string_max = string_limit(server, call->session),
				    .count_max = 1,
				    .size = dump->body.len};
	struct span in = dump->body;
	enum rdb_event event;
	rdb_reader_init_value(reader, &limits, dump->type, dump->dialect, SPAN(""));
	while ((event = rdb_read(reader, &in)) == RDB_ROOM) {
		uint8_t *at = a->alloc(a, reader->item.number);
		*room = (struct span){at, reader->item.number};
		if (at == NULL)
			return false;
		rdb_reader_room(reader, at);
	}
	*out = reader->item.bytes;
	return event == RDB_STRING;
}

static void
restore_access(struct server *server, const struct call *call, const struct restore *r)
{
	struct entry *e = keyspace_find(server->keys, &call->key, server->unix_ms);
	uint64_t idle_s = (uint64_t)r->idle_s;
	if (e != NULL) /* with REPLACE too, it is a new key */
		e->access = access_first(&server->access);
	if (e != NULL && r->idle_given && !server->access.frequency)
		e->access = access_with_idle(&server->access,
					     idle_s < UINT32_MAX ? idle_s * 1000 : UINT64_MAX);
	if (e != NULL && r->frequency_given && server->access.frequency)
		e->access = access_with_frequency(&server->access, (unsigned)r->frequency);
}

static bool
restores_to_nothing(const struct server *server, const struct restore *r)
{
	return r->ttl > 0 && r->expire_ms <= server->unix_ms;
}

/* Finishes a RESTORE; put is the result of storing the key. */
static void
restore_done(struct server *server, struct call *call, const struct restore *r, enum key_result put,
	     struct resp_writer *w)
{
	if (put != KEY_OK) {
		reply_out_of_memory(w);
		return;
	}
	restore_access(server, call, r);
	resp_simple(w, "OK");
}

static void
restore_string(struct server *server, struct call *call, const struct restore *r,
	       const struct rdb_dump *dump, struct resp_writer *w)
{
	struct rdb_reader reader; /* a number's text lies in it */
	struct span value, room = {NULL, 0};
	struct keyspace *ks = server->keys;
	if (!decode(server, call, dump, &reader, &value, &room)) {
		resp_error(w, "ERR Bad data format");
	} else if (restores_to_nothing(server, r)) {
		keyspace_delete(ks, &call->key, server->unix_ms);
		resp_simple(w, "OK");
	} else {
		restore_done(server, call, r, keyspace_put(ks, &call->key, value, r->expire_ms), w);
	}
	server->allocator->release(server->allocator, (void *)(uintptr_t)room.at, room.len);
}

/* Decodes a payload's collection, or returns NULL and sets *status. */
static struct collection *
decode_collection(struct server *server, const struct call *call, const struct rdb_dump *dump,
		  enum rdb_value_status *status)
{
	struct allocator *a = server->allocator;
	struct rdb_limits limits = {.string_max = string_limit(server, call->session),
				    .count_max = UINT32_MAX,
				    .size = dump->body.len};
	struct rdb_reader reader;
	struct rdb_value value;
	struct span in = dump->body, room = {NULL, 0};
	enum rdb_event event = RDB_COUNT;
	*status = RDB_VALUE_NO_MEMORY;
	if (!rdb_value_begin(&value, server->data, &server->rules, dump->type, false))
		return NULL;
	*status = RDB_VALUE_OK;
	rdb_reader_init_value(&reader, &limits, dump->type, dump->dialect, SPAN(""));
	while (*status == RDB_VALUE_OK && (event = rdb_read(&reader, &in)) != RDB_VALUE_END) {
		if (event != RDB_ROOM) {
			*status = rdb_value_part(&value, event, &reader.item);
			if (*status == RDB_VALUE_OK)
				*status = rdb_value_items(&value, &reader, &in, &(unsigned){0});
			continue;
		}
		a->release(a, (void *)(uintptr_t)room.at, room.len);
		room = (struct span){a->alloc(a, reader.item.number), reader.item.number};
		if (room.at == NULL)
			*status = RDB_VALUE_NO_MEMORY;
		rdb_reader_room(&reader, (uint8_t *)(uintptr_t)room.at);
	}
	if (room.at != NULL)
		a->release(a, (void *)(uintptr_t)room.at, room.len);
	if (*status != RDB_VALUE_OK || in.len > 0) {
		*status = *status == RDB_VALUE_OK ? RDB_VALUE_BAD : *status;
		rdb_value_free(&value);
		return NULL;
	}
	struct collection *c;
	*status = rdb_value_take(&value, &c);
	if (*status == RDB_VALUE_OK && c == NULL)
		*status = RDB_VALUE_BAD;
	return c;
}

/* Feeds the absolute time, whatever the call's options were. Releases the payload; if that is NULL,
 * the call's own is fed. */
static void
feed_payload(struct server *server, const struct call *call, const struct restore *r,
	     struct blob *payload)
{
	char text[NUMBER_SIZE_MAX];
	const struct span argv[] = {
		SPAN("RESTORE"),
		call->argv[1],
		{(uint8_t *)text, number_format_unsigned(r->expire_ms, text)},
		payload != NULL ? (struct span){payload->bytes, payload->len} : call->argv[3],
		SPAN("REPLACE"),
		SPAN("ABSTTL"),
	};
	feed_instead(server, argv, countof(argv));
	if (payload != NULL)
		blob_release(server->data, payload);
}

/* Replicas get a payload of the version that all of them read, and a stream in a form that all of
 * them load (rdb_stream.h). What that version leaves out follows, for the replicas that support
 * it. */
static void
feed_restored(struct server *server, const struct call *call, const struct restore *r,
	      const struct rdb_dump *dump)
{
	const struct entry *e = find_key_as_left(server, call->argv[1]);
	struct blob *older = NULL;
	bool is_stream = dump->type == RDB_TYPE_STREAM_1 || dump->type == RDB_TYPE_STREAM_2;
	if (server->feed.on && (dump->version > RDB_VERSION_WRITTEN || is_stream))
		older = rdb_value_dump(server->data, e, &server->rules, RDB_VERSION_WRITTEN);
	bool is_extended =
		older != NULL && rdb_value_type(e, RDB_VERSION_NEWEST) == RDB_TYPE_STREAM_5;
	struct feed_mark mark = older != NULL ? feed_begin(server) : FEED_NO_MARK;
	feed_payload(server, call, r, older);
	if (is_extended)
		feed_payload(server, call, r,
			     rdb_value_dump(server->data, e, &server->rules, RDB_VERSION_NEWEST));
	hash_feed_all_times(server, e);
	feed_end(server, mark);
}

static void
restore_collection(struct server *server, struct call *call, const struct restore *r,
		   const struct rdb_dump *dump, struct resp_writer *w)
{
	enum rdb_value_status status;
	struct collection *c = decode_collection(server, call, dump, &status);
	if (status == RDB_VALUE_BAD) {
		resp_error(w, "ERR Bad data format");
		return;
	}
	if (status == RDB_VALUE_NO_MEMORY) {
		reply_out_of_memory(w);
		return;
	}
	if (restores_to_nothing(server, r)) {
		collection_destroy(server->data, c);
		keyspace_delete(server->keys, &call->key, server->unix_ms);
		resp_simple(w, "OK");
		return;
	}
	enum key_result put = keyspace_put_collection(server->keys, &call->key, c, r->expire_ms);
	if (put == KEY_OK)
		feed_restored(server, call, r, dump);
	restore_done(server, call, r, put, w);
}

static void
refuse_type(const struct rdb_dump *dump, struct resp_writer *w)
{
	struct rdb_limits limits = {.size = dump->body.len};
	struct rdb_reader reader;
	struct span in = dump->body;
	char name[RDB_TYPE_NAME_SIZE];
	rdb_reader_init_value(&reader, &limits, dump->type, dump->dialect, SPAN(""));
	/* A module's value begins with the module's ID. */
	uint64_t module_id = rdb_read(&reader, &in) == RDB_NUMBER ? reader.item.number : 0;
	rdb_type_name(dump->type, dump->dialect, module_id, name);
	resp_errorf(w, "ERR Bad data format: %s of RDB version %u is not supported", name,
		    dump->version);
}

void
cmd_restore(struct server *server, struct call *call, struct resp_writer *w)
{
	struct restore r = {.replace = false};
	struct rdb_dump dump;
	if (!take_restore_options(call, &r, w))
		return;
	if (!r.replace && find_key(server, call->argv[1]) != NULL) {
		resp_error(w, "BUSYKEY Target key name already exists.");
		return;
	}
	if (!take_restore_ttl(server, call, &r, w))
		return;
	if (rdb_dump_open(call->argv[3], &dump) != DUMP_OK ||
	    !rdb_version_accept(server, dump.version))
		resp_error(w, "ERR DUMP payload version or checksum are wrong");
	else if (dump.type == RDB_TYPE_STRING)
		restore_string(server, call, &r, &dump, w);
	else if (rdb_value_known(dump.type) && rdb_value_program(dump.type, dump.dialect) != NULL)
		restore_collection(server, call, &r, &dump, w);
	else
		refuse_type(&dump, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct subcommand object_rows[] = {
	{"object|encoding", object_encoding, 3, READONLY, .key = 2, .does = RO,
	 .tips = "nondeterministic_output", SYNTAX("key"),
	 SUB_ABOUT("2.2.3", "@keyspace @read @slow", "Returns the encoding of a value")},
	{"object|freq", object_freq, 3, READONLY, .key = 2, .does = RO,
	 .tips = "nondeterministic_output", SYNTAX("key"),
	 SUB_ABOUT("4.0.0", "@keyspace @read @slow", "Returns the LFU counter of a key")},
	HELP_OF("object", "@keyspace @slow"),
	{"object|idletime", object_idletime, 3, READONLY, .key = 2, .does = RO,
	 .tips = "nondeterministic_output", SYNTAX("key"),
	 SUB_ABOUT("2.2.3", "@keyspace @read @slow", "Returns the seconds since a key was used")},
	{"object|refcount", object_refcount, 3, READONLY, .key = 2, .does = RO,
	 .tips = "nondeterministic_output", SYNTAX("key"),
	 SUB_ABOUT("2.2.3", "@keyspace @read @slow", "Returns the reference count of a value")},
};

static const struct command rows[] = {
	{"dump", cmd_dump, 2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output", SYNTAX("key"),
	 ABOUT("2.6.0", "generic", "@keyspace @read @slow", "Serializes a value")},
	{"object", run_subcommand, -2, 0, SCOPE_SLOT, KEYS_AT(2, 2, 1),
	 CONTAINER(object_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("2.2.3", "generic", "@slow", "Inspects how a value is stored")},
	{"rename", cmd_rename, 3, WRITE, SCOPE_SLOT, TWO_KEYS(RW | ACCESS | DELETE, OW | UPDATE),
	 FEED(SAME), EVENTS(RENAMED), .traits = TRAIT_REPLACES, SYNTAX("key newkey/key"),
	 ABOUT("1.0.0", "generic", "@keyspace @write @slow", "Renames a key")},
	{"renamenx", cmd_renamenx, 3, WRITE | FAST, SCOPE_SLOT,
	 TWO_KEYS(RW | ACCESS | DELETE, OW | INSERT), FEED(SAME), EVENTS(RENAMED),
	 SYNTAX("key newkey/key"),
	 ABOUT("1.0.0", "generic", "@keyspace @write @fast",
	       "Renames a key unless the new name exists")},
	{"restore", cmd_restore, -4, WRITE | DENYOOM, SCOPE_SLOT, KEY(OW | UPDATE), FEED(STRING),
	 EVENT(STORED, GENERIC, "restore"), .traits = TRAIT_REPLACES,
	 SYNTAX("key ttl/integer serialized-value [REPLACE] [ABSTTL] [IDLETIME:seconds/integer] "
		"[FREQ:frequency/integer]"),
	 ABOUT("2.6.0", "generic", "@keyspace @write @slow @dangerous",
	       "Creates a key from a serialized value")},
	{"restore-asking", cmd_restore, -4, WRITE | DENYOOM | ASKING, SCOPE_SLOT, KEY(OW | UPDATE),
	 FEED(STRING), EVENT(STORED, GENERIC, "restore"), .traits = TRAIT_REPLACES,
	 SYNTAX("key ttl/integer serialized-value [REPLACE] [ABSTTL] [IDLETIME:seconds/integer] "
		"[FREQ:frequency/integer]"),
	 ABOUT("3.0.0", "server", "@keyspace @write @slow @dangerous",
	       "Runs RESTORE in a slot that is being imported")},
};
/* clang-format on */

const struct command_list key_commands = COMMAND_LIST(rows);
