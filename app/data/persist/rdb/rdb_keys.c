/* app/data/persist/rdb/rdb_keys.c - puts values into the keyspaces, with their expiry, and refuses
 * what this node does not support. */
#include "app/data/persist/rdb/rdb_keys.h"

#include <stdio.h>
#include <string.h>

#include "app/data/persist/shard_slots.h"
#include "app/db/cmd/scripts/functions.h"
#include "app/db/cmd/values/rdb_names.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/server.h"
#include "app/db/exec/text.h"
#include "app/db/store/field_times.h"
#include "proto/base/number.h"
#include "proto/rdb/skim.h"

/* A step ends at either limit. */
#define STEP_EVENTS   512
#define STEP_BYTES    32768
#define RECORD_EVENTS 3 /* key, string and end */
/* Nearly every key takes more bytes of a file, together with its value. */
#define RECORD_LEN_MIN 8u
#define ADOPTED_MIN    65536u /* such a string keeps the blob into which it was read */

void
rdb_keys_init(struct rdb_keys *keys, struct server *server, struct allocator *allocator,
	      uint64_t size)
{
	struct rdb_limits limits = {
		.string_max = STRING_LEN_MAX,
		.count_max = UINT32_MAX,
		.size = size,
		.refuses_newer = server_config(server)->rdb_version_check == VERSION_CHECK_STRICT,
	};
	memset(keys, 0, sizeof(*keys));
	keys->server = server;
	keys->allocator = allocator;
	keys->templates = &keys->own_templates;
	keys->history.offset = keys->history.db = -1;
	rdb_reader_init(&keys->reader, &limits, keys->scratch, sizeof(keys->scratch));
}

static void
free_aux(const struct rdb_keys *keys, struct span *kept)
{
	if (kept->at != NULL)
		keys->allocator->release(keys->allocator, (void *)(uintptr_t)kept->at, kept->len);
	*kept = (struct span){0};
}

static void
free_room(const struct rdb_keys *keys, struct blob **room)
{
	if (*room != NULL)
		blob_release(server_data_allocator(keys->server), *room);
	*room = NULL;
}

void
rdb_keys_free(struct rdb_keys *keys)
{
	free_aux(keys, &keys->open_slots);
	free_aux(keys, &keys->shard_slots);
	rdb_estimate_free(&keys->estimate);
	rdb_templates_free(&keys->own_templates, keys->allocator);
	free_room(keys, &keys->room);
	free_room(keys, &keys->key_room);
	if (keys->building)
		rdb_value_free(&keys->value);
	keys->building = false;
	if (keys->expired_names != NULL)
		collection_destroy(keys->allocator, keys->expired_names);
	keys->expired_names = NULL;
}

/* A long key stays in its room until its value ends (reader.h), so that room is set aside. */
static bool
give_room(struct rdb_keys *keys)
{
	if (keys->room != NULL && keys->reader.item.key.at == keys->room->bytes) {
		free_room(keys, &keys->key_room);
		keys->key_room = blob_ref(keys->room);
	}
	free_room(keys, &keys->room);
	keys->room = blob_create(server_data_allocator(keys->server), keys->reader.item.number);
	rdb_reader_room(&keys->reader, keys->room != NULL ? keys->room->bytes : NULL);
	return keys->room != NULL;
}

/* To the store 0 means no expiry. In a file it is a time long past, as negative ones are. */
static uint64_t
expiry_of(const struct rdb_item *item)
{
	if (item->expire_ms == RDB_NO_EXPIRE)
		return 0;
	return item->expire_ms > 0 ? (uint64_t)item->expire_ms : 1;
}

static bool
add_expired_word(struct rdb_keys *keys, struct span word)
{
	struct tree *names = &keys->expired_names->items;
	struct tree_cursor at;
	tree_seek(names, names->count, &at);
	return tree_insert(keys->allocator, names, &at, &(struct item){.name = word});
}

/* Leaves the current key out as expired. False: no memory for its name. */
static bool
drop_expired(struct rdb_keys *keys)
{
	keys->expired++;
	if (!rdb_keys_have_history(keys))
		return true;
	if (keys->expired_names == NULL)
		keys->expired_names = collection_create(keys->allocator, VALUE_LIST);
	if (keys->expired_names == NULL)
		return false;
	return add_expired_word(keys,
				(struct span){(const uint8_t *)&keys->db, sizeof(keys->db)}) &&
	       add_expired_word(keys, keys->reader.item.key);
}

/* Gives a key that has just been stored the idle time or LFU counter of the file, if it has the one
 * that the node tracks. */
static void
restore_access(struct rdb_keys *keys, const struct key *key)
{
	const struct rdb_item *item = &keys->reader.item;
	struct server *server = keys->server;
	const struct access *rule = server_access(server);
	if (rule->frequency ? item->freq == RDB_NO_FREQ : item->idle_s == RDB_NO_IDLE)
		return;
	struct entry *e = keyspace_find(server_keys(server), key, 0);
	uint64_t idle_ms = item->idle_s < UINT32_MAX ? item->idle_s * 1000 : UINT64_MAX;
	if (e != NULL)
		e->access = rule->frequency ? access_with_frequency(rule, (unsigned)item->freq)
					    : access_with_idle(rule, idle_ms);
}

static void
begin_key(struct rdb_keys *keys, struct key *key)
{
	keyspace_select(server_keys(keys->server), keys->db);
	keyspace_key(server_keys(keys->server), keys->reader.item.key, key);
	keys->count++;
}

static void
end_key(struct rdb_keys *keys, const struct key *key)
{
	restore_access(keys, key);
	if (key->slot != keys->slot)
		keyspace_load_next(server_keys(keys->server), keys->slot, key->slot);
	keys->slot = key->slot;
}

/* A long string is not copied: the node may have memory for it only once. */
static enum key_result
store_string(struct rdb_keys *keys, const struct key *key, uint64_t expire_ms)
{
	struct span value = keys->reader.item.bytes;
	struct blob *room = keys->room;
	if (value.len < ADOPTED_MIN || room == NULL || value.at != room->bytes ||
	    value.len != room->len)
		return keyspace_load(server_keys(keys->server), key, value, expire_ms);
	return keyspace_put_blob(server_keys(keys->server), key, room, expire_ms);
}

static bool
put_string(struct rdb_keys *keys)
{
	const struct rdb_item *item = &keys->reader.item;
	uint64_t expire_ms = expiry_of(item);
	struct key key;
	if (expire_ms != 0 && expire_ms <= keys->dead_ms)
		return drop_expired(keys);
	begin_key(keys, &key);
	if (store_string(keys, &key, expire_ms) != KEY_OK)
		return false;
	end_key(keys, &key);
	return true;
}

/* Begins the value of the key that has just been read. */
static enum rdb_keys_refusal
begin_collection(struct rdb_keys *keys)
{
	const struct rdb_item *item = &keys->reader.item;
	bool is_string = item->type == RDB_TYPE_STRING;
	if (item->type == RDB_TYPE_MODULE)
		return RDB_KEYS_TAKEN; /* refused at the next event, which names the module */
	keys->is_string = is_string && !keys->only_reads;
	if (is_string || keys->only_reads)
		return RDB_KEYS_TAKEN;
	const struct server *server = keys->server;
	keys->building = rdb_value_begin(&keys->value, server_data_allocator(server),
					 server_rules(server), item->type, keys->in_steps);
	keys->value.hash.templates = keys->templates;
	return keys->building ? RDB_KEYS_TAKEN : RDB_KEYS_NO_MEMORY;
}

static enum rdb_keys_refusal
refusal_of(enum rdb_value_status status)
{
	return status == RDB_VALUE_OK    ? RDB_KEYS_TAKEN
	       : status == RDB_VALUE_BAD ? RDB_KEYS_BAD_VALUE
					 : RDB_KEYS_NO_MEMORY;
}

static enum rdb_keys_refusal
end_collection(struct rdb_keys *keys)
{
	const struct rdb_item *item = &keys->reader.item;
	uint64_t expire_ms = expiry_of(item);
	struct allocator *allocator = keys->value.allocator;
	struct collection *c;
	enum rdb_value_status status = rdb_value_take(&keys->value, &c);
	struct key key;
	keys->building = false;
	if (status != RDB_VALUE_OK)
		return refusal_of(status);
	if (c == NULL) { /* Redis up to 6.2 could keep such keys, and later ones skip them */
		keys->empty++;
		return RDB_KEYS_TAKEN;
	}
	if (expire_ms != 0 && expire_ms <= keys->dead_ms) {
		collection_destroy(allocator, c);
		return drop_expired(keys) ? RDB_KEYS_TAKEN : RDB_KEYS_NO_MEMORY;
	}
	/* With a history, active expiry removes the fields, and tells the replicas. */
	uint64_t fields_dead_ms = rdb_keys_have_history(keys) ? 0 : keys->dead_ms;
	if (!field_times_remove_over(allocator, keys->value.rules, c, fields_dead_ms)) {
		collection_destroy(allocator, c);
		return RDB_KEYS_NO_MEMORY;
	}
	if (collection_is_void(c)) {
		collection_destroy(allocator, c);
		return drop_expired(keys) ? RDB_KEYS_TAKEN : RDB_KEYS_NO_MEMORY;
	}
	begin_key(keys, &key);
	if (keyspace_put_collection(server_keys(keys->server), &key, c, expire_ms) != KEY_OK)
		return RDB_KEYS_NO_MEMORY;
	end_key(keys, &key);
	return RDB_KEYS_TAKEN;
}

static enum rdb_keys_refusal
take_part(struct rdb_keys *keys, enum rdb_event event)
{
	if (event == RDB_VALUE_END)
		return end_collection(keys);
	return refusal_of(rdb_value_part(&keys->value, event, &keys->reader.item));
}

/* Without memory the field counts as missing, as it is in a file of Redis. */
static void
keep_aux(const struct rdb_keys *keys, struct span *kept, struct span value)
{
	free_aux(keys, kept);
	uint8_t *copy = value.len > 0 ? keys->allocator->alloc(keys->allocator, value.len) : NULL;
	if (copy != NULL)
		*kept = (struct span){memcpy(copy, value.at, value.len), value.len};
}

static void
note_history(struct rdb_keys *keys, struct span name, struct span value)
{
	if (span_is(name, "redis-ver"))
		snprintf(keys->maker, sizeof(keys->maker), "%.*s", (int)value.len,
			 (const char *)value.at);
	else if (span_is(name, "ctime"))
		(void)!number_parse(value.at, value.len, &keys->made_s);
	else if (span_is(name, "repl-id") && value.len == sizeof(keys->history.id))
		memcpy(keys->history.id, value.at, value.len);
	else if (span_is(name, "repl-offset"))
		(void)!number_parse(value.at, value.len, &keys->history.offset);
	else if (span_is(name, "cluster-slot-states"))
		keep_aux(keys, &keys->open_slots, value);
	else if (span_is(name, SHARD_SLOTS_AUX))
		keep_aux(keys, &keys->shard_slots, value);
	else if (span_is(name, "cluster-asm-task") && keys->slot_task != NULL)
		keys->slot_task(keys->owner, value);
	else if (span_is(name, "repl-stream-db"))
		(void)!number_parse(value.at, value.len, &keys->history.db);
	else if (span_is(name, "sync-epoch"))
		(void)!number_parse(value.at, value.len, &keys->history.sync_epoch);
	else if (span_is(name, RDB_KEYS_CHANGED_AUX) && !keys->only_reads)
		atomic_store(&server_group(keys->server)->has_own_changes, true);
	if (rdb_keys_have_history(keys) && !keys->feeds_expired)
		keys->dead_ms = 0;
}

/* Finds out whether the keys come from Redis. Our own files name a Redis version too, but only
 * Redis and Valkey write used-mem, and Valkey names itself before that. */
static void
note_origin(struct rdb_keys *keys, struct span name, struct span value)
{
	if (span_is(name, "valkey-ver"))
		keys->by_valkey = true;
	else if (span_is(name, "used-mem"))
		keys->from_redis = !keys->by_valkey;
	else if (span_is(name, RDB_KEYS_FORMAT_AUX))
		keys->from_redis = span_is(value, "redis");
}

bool
rdb_keys_have_history(const struct rdb_keys *keys)
{
	return keys->history.id[0] != '\0' && keys->history.offset >= 0 && keys->history.db >= 0;
}

/* The server that wrote the file has run this library, so it may take its time to load. */
static bool
take_library(struct rdb_keys *keys)
{
	struct server *server = keys->server;
	struct resp_writer w = {.sink = &call_nowhere};
	struct library *library = functions_read(server, keys->reader.item.bytes, &w);
	return library != NULL && functions_add(server, library, REGISTRY_APPEND, &w);
}

/* Takes an event of RDB_OP_SLOT_IMPORT: the job's name, or one end of a range. False: the range is
 * invalid. */
static bool
take_import(struct rdb_keys *keys, enum rdb_event event)
{
	const struct rdb_item *item = &keys->reader.item;
	if (event == RDB_STRING) {
		keys->import.job_len =
			item->bytes.len < RDB_KEYS_ID_LEN ? item->bytes.len : RDB_KEYS_ID_LEN;
		if (item->bytes.at != NULL)
			memcpy(keys->import.job, item->bytes.at, keys->import.job_len);
	}
	if (event != RDB_NUMBER)
		return true;
	keys->import.has_first = !keys->import.has_first;
	if (keys->import.has_first) {
		keys->import.first = item->number;
		return true;
	}
	if (keys->import.first > item->number || item->number >= SLOT_COUNT)
		return false;
	if (keys->slot_import != NULL && !keys->only_reads)
		keys->slot_import(keys->owner,
				  (struct span){keys->import.job, keys->import.job_len},
				  (uint16_t)keys->import.first, (uint16_t)item->number);
	return true;
}

/* Only a module knows whether its aux data matters (a search index's definition does), so that is
 * refused like its keys, unless the operator has decided otherwise. */
static bool
is_unsupported(const struct rdb_keys *keys, enum rdb_event event)
{
	uint8_t type = keys->reader.item.type;
	if (event == RDB_MODULE_AUX)
		return !server_config(keys->server)->rdb_skip_module_aux;
	return (event == RDB_NUMBER && type == RDB_TYPE_MODULE) || event == RDB_BAD_ATTRIBUTE ||
	       (event == RDB_BAD_TYPE && rdb_foreign_type(type, keys->reader.dialect) != NULL);
}

static void
note_skipped_aux(struct rdb_keys *keys)
{
	char name[RDB_TYPE_NAME_SIZE];
	size_t len = strlen(keys->skipped_aux);
	rdb_module_name(keys->reader.item.number, name);
	snprintf(keys->skipped_aux + len, sizeof(keys->skipped_aux) - len, " %.9s", name);
}

/* Takes the events that describe the file as a whole. */
static void
note_file(struct rdb_keys *keys, enum rdb_event event)
{
	const struct rdb_item *item = &keys->reader.item;
	if ((event == RDB_SELECT || event == RDB_FILE_END) && keys->count > 0) {
		keyspace_select(server_keys(keys->server), keys->db);
		keyspace_load_next(server_keys(keys->server), keys->slot, keys->slot);
	}
	if (event == RDB_AUX) {
		note_history(keys, item->key, item->bytes);
		note_origin(keys, item->key, item->bytes);
	} else if (event == RDB_MODULE_AUX && !is_unsupported(keys, event)) {
		note_skipped_aux(keys);
	} else if (event == RDB_FILE_END) {
		/* Earlier releases recorded the format only by this version. */
		server_group(keys->server)->from_redis =
			keys->from_redis || keys->reader.version == RDB_VERSION_FIELD_TTLS;
	}
}

static void
estimate_memory(struct rdb_keys *keys, enum rdb_event event)
{
	rdb_estimate_add(&keys->estimate, keys->server, keys->templates, event, &keys->reader.item);
}

static enum rdb_keys_refusal
take_template(struct rdb_keys *keys, enum rdb_event event)
{
	enum put_result result =
		rdb_templates_part(&keys->own_templates, keys->allocator,
				   server_rules(keys->server), event, &keys->reader.item);
	return result == PUT_NEW   ? RDB_KEYS_TAKEN
	       : result == PUT_OLD ? RDB_KEYS_BAD_VALUE
				   : RDB_KEYS_NO_MEMORY;
}

/* Even with only_reads, a hash's end and size cannot be found without its template. */
static enum rdb_keys_refusal
take_long_string(struct rdb_keys *keys)
{
	uint8_t type = keys->reader.item.type;
	bool is_needed = type == RDB_OP_TEMPLATE ||
			 (rdb_type_has_template(type) && type != RDB_TYPE_TEMPLATE_ARRAY_REF);
	if (!is_needed && rdb_estimate_needs_string(&keys->estimate, &keys->reader.item)) {
		give_room(keys); /* without memory, the string is skipped */
		return RDB_KEYS_TAKEN;
	}
	if ((keys->only_reads && !is_needed) || type == RDB_OP_MODULE_AUX) {
		rdb_reader_room(&keys->reader, NULL); /* skips the string */
		return RDB_KEYS_TAKEN;
	}
	return give_room(keys) ? RDB_KEYS_TAKEN : RDB_KEYS_NO_ROOM;
}

static enum rdb_keys_refusal
take(struct rdb_keys *keys, enum rdb_event event)
{
	const struct rdb_item *item = &keys->reader.item;
	if (event == RDB_ROOM)
		return take_long_string(keys);
	if (item->type == RDB_OP_TEMPLATE && event < RDB_FILE_END)
		return take_template(keys, event);
	if (keys->building && event < RDB_FILE_END)
		return take_part(keys, event);
	if (event == RDB_KEY)
		return begin_collection(keys);
	if (!keys->only_reads)
		note_file(keys, event);
	if (event == RDB_STRING && keys->is_string && !put_string(keys))
		return RDB_KEYS_NO_MEMORY;
	if (event == RDB_VALUE_END)
		keys->is_string = false;
	keys->bad = event;
	if (is_unsupported(keys, event))
		return RDB_KEYS_OTHER_TYPE;
	if (item->type == RDB_OP_SLOT_IMPORT && !take_import(keys, event))
		return RDB_KEYS_BAD_VALUE;
	if (event == RDB_SELECT && item->number >= keyspace_databases(server_keys(keys->server)))
		return RDB_KEYS_OTHER_DATABASE;
	if (event == RDB_SELECT)
		keys->db = (uint32_t)item->number;
	if (event == RDB_FUNCTION && !keys->only_reads && !take_library(keys))
		return RDB_KEYS_FUNCTIONS;
	keys->done = event == RDB_FILE_END;
	return event >= RDB_BAD_MAGIC ? RDB_KEYS_BAD : RDB_KEYS_TAKEN;
}

bool
rdb_keys_refusal_detail(const struct rdb_keys *keys, char text[RDB_KEYS_DETAIL_SIZE])
{
	const struct rdb_reader *r = &keys->reader;
	char name[RDB_TYPE_NAME_SIZE];
	text[0] = '\0';
	if (keys->bad == RDB_BAD_VERSION) {
		snprintf(text, RDB_KEYS_DETAIL_SIZE, "RDB version %u", r->version);
	} else if (keys->bad == RDB_BAD_OPCODE) {
		bool is_write =
			r->item.type == RDB_OP_INLINE_WRITE && r->dialect == RDB_DIALECT_VALKEY;
		snprintf(text, RDB_KEYS_DETAIL_SIZE, "RDB version %u, opcode %u%s", r->version,
			 r->item.type,
			 is_write ? " (a write during a forkless sync): run SAVE in Valkey" : "");
	} else if (keys->bad == RDB_MODULE_AUX) {
		rdb_module_name(r->item.number, name);
		snprintf(text, RDB_KEYS_DETAIL_SIZE, "RDB version %u, aux data of module %.9s",
			 r->version, name);
	} else if (keys->bad == RDB_BAD_TYPE || is_unsupported(keys, keys->bad)) {
		rdb_type_name(r->item.type, r->dialect, r->item.number, name);
		snprintf(text, RDB_KEYS_DETAIL_SIZE, "RDB version %u, %s, key %s in database %u",
			 r->version, name, keys->refused_key, keys->db);
	}
	return text[0] != '\0';
}

unsigned
rdb_keys_expected(const struct rdb_keys *keys, size_t len)
{
	size_t records = len / RECORD_LEN_MIN;
	return (unsigned)(keys->in_steps && records > STEP_EVENTS ? STEP_EVENTS : records);
}

/* Takes what rdb_take_record() has read. */
static enum rdb_keys_refusal
take_record(struct rdb_keys *keys)
{
	if (keys->only_reads) {
		estimate_memory(keys, RDB_KEY);
		estimate_memory(keys, RDB_STRING);
		estimate_memory(keys, RDB_VALUE_END);
		return RDB_KEYS_TAKEN;
	}
	if (keys->reader.item.type == RDB_TYPE_STRING)
		return put_string(keys) ? RDB_KEYS_TAKEN : RDB_KEYS_NO_MEMORY;
	enum rdb_keys_refusal refusal = begin_collection(keys);
	if (refusal == RDB_KEYS_TAKEN)
		refusal = take_part(keys, RDB_STRING);
	return refusal == RDB_KEYS_TAKEN ? end_collection(keys) : refusal;
}

/* Loads whole records without events, as far as that is possible. It stops after bytes_max, or at
 * the end of a step. */
static enum rdb_keys_refusal
read_records(struct rdb_keys *keys, struct span *in, size_t bytes_max, unsigned *events)
{
	enum rdb_keys_refusal refusal = RDB_KEYS_TAKEN;
	struct span rest = rdb_records_in(&keys->reader, *in);
	size_t used = 0;
	while (refusal == RDB_KEYS_TAKEN && rest.len > 0 && used < bytes_max &&
	       (!keys->in_steps || *events < STEP_EVENTS) &&
	       rdb_take_record(&keys->reader, &rest)) {
		used = (size_t)(rest.at - in->at);
		*events += RECORD_EVENTS;
		refusal = take_record(keys);
	}
	if (used > 0)
		rdb_reader_pass(&keys->reader, (struct span){in->at, used});
	*in = (struct span){in->at + used, in->len - used};
	return refusal;
}

static enum rdb_keys_refusal
read_event(struct rdb_keys *keys, enum rdb_event event, struct span *in, unsigned *events)
{
	++*events;
	if (keys->only_reads)
		estimate_memory(keys, event);
	if (event == RDB_TEMPLATE_ID)
		rdb_reader_fields(
			&keys->reader,
			rdb_templates_fields(keys->templates, keys->reader.item.numbers[0]));
	enum rdb_keys_refusal refusal = take(keys, event);
	if (refusal == RDB_KEYS_OTHER_TYPE || event == RDB_BAD_TYPE)
		text_quote(keys->reader.item.key, keys->refused_key, sizeof(keys->refused_key));
	if (refusal == RDB_KEYS_TAKEN && keys->only_reads)
		rdb_estimate_items(&keys->estimate, &keys->reader, in);
	if (refusal != RDB_KEYS_TAKEN || !keys->building)
		return refusal;
	return refusal_of(rdb_value_items(&keys->value, &keys->reader, in, events));
}

enum rdb_keys_refusal
rdb_keys_read(struct rdb_keys *keys, struct span *in)
{
	enum rdb_keys_refusal refusal = RDB_KEYS_TAKEN;
	const size_t offered = in->len, step = keys->in_steps ? STEP_BYTES : SIZE_MAX;
	rdb_sum_begin(&keys->reader, *in);
	for (unsigned events = 0; refusal == RDB_KEYS_TAKEN && !keys->done;) {
		size_t left = in->len, used = offered - left;
		if (left > 0 && (used >= step || (keys->in_steps && events >= STEP_EVENTS)))
			break;
		if (left > 0 && rdb_is_between_keys(&keys->reader))
			refusal = read_records(keys, in, step - used, &events);
		if (in->len < left)
			continue;
		enum rdb_event event = rdb_read(&keys->reader, in);
		if (event == RDB_MORE)
			break;
		refusal = read_event(keys, event, in, &events);
	}
	rdb_sum_end(&keys->reader, *in);
	return refusal;
}
