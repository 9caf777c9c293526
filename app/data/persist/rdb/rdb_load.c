/* app/data/persist/rdb/rdb_load.c - loads the pieces of the file in order, and tells an operator
 * what a refusal means. */
#include "app/data/persist/rdb/rdb_load.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "app/data/persist/aof/aof_load.h"
#include "app/data/persist/file_facts.h"
#include "app/data/persist/persist.h"
#include "app/db/exec/feed.h"
#include "app/db/exec/info_fields.h"
#include "app/db/exec/rdb_version.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "proto/base/elapsed.h"

#define DELAYED_SLICE 64u /* bytes that are read at a time under key-load-delay */

bool
rdb_load_pauses(const struct persist_lcore *first)
{
	return server_config(first->server)->key_load_delay != 0 && !first->node->load.again &&
	       key_delay_waits(&first->node->load.delay, server_now_us(first->server));
}

uint64_t
rdb_load_next_at(const struct persist_lcore *first)
{
	return rdb_load_pauses(first) ? first->node->load.delay.until_us : UINT64_MAX;
}

void
rdb_load_delay(struct persist_lcore *first, uint64_t keys)
{
	key_delay_add(&first->node->load.delay, server_config(first->server)->key_load_delay, keys,
		      server_now_us(first->server));
}

static enum rdb_keys_refusal
read_keys(struct persist_lcore *first, struct rdb_keys *keys, struct span *in)
{
	uint32_t version_before = keys->reader.version;
	enum rdb_keys_refusal refusal = rdb_keys_read(keys, in);
	if (version_before == 0 && rdb_version_is_newer(keys->reader.version) &&
	    keys->bad != RDB_BAD_VERSION)
		notes_add(first->notes, NOTE_WARNING, RDB_NEWER_VERSION_LOG, keys->reader.version);
	if (keys->skipped_aux[0] != '\0')
		notes_add(first->notes, NOTE_WARNING, "Skipped the aux data of modules:%s",
			  keys->skipped_aux);
	keys->skipped_aux[0] = '\0';
	return refusal;
}

enum rdb_keys_refusal
rdb_load_read(struct persist_lcore *first, struct rdb_keys *keys, struct span *in)
{
	enum rdb_keys_refusal refusal = RDB_KEYS_TAKEN;
	if (server_config(first->server)->key_load_delay == 0)
		return read_keys(first, keys, in);
	while (refusal == RDB_KEYS_TAKEN && in->len > 0 && !keys->done && !rdb_load_pauses(first)) {
		struct span slice = {in->at, in->len < DELAYED_SLICE ? in->len : DELAYED_SLICE};
		size_t offered = slice.len;
		uint64_t count = keys->count;
		refusal = read_keys(first, keys, &slice);
		*in = (struct span){in->at + offered - slice.len, in->len - offered + slice.len};
		rdb_load_delay(first, keys->count - count);
	}
	return refusal;
}

static const char no_memory[] = "out of memory: increase EAL memory (-m)";

/* A file that is refused may be intact, and the only copy. So no reason advises removing it. */
static void
refuse(struct rdb_load *load, const char *reason)
{
	snprintf(load->error, sizeof(load->error), "%.110s is not loaded: %.*s", load->path,
		 RDB_LOAD_REASON_MAX, reason);
}

bool
rdb_load_begin(struct persist_lcore *l, uint64_t size)
{
	struct rdb_load *load = &l->node->load;
	load->keys = l->allocator->alloc(l->allocator, sizeof(*load->keys));
	if (load->keys == NULL)
		return false;
	load->size = size;
	load->taken_in = 0;
	load->started_us = l->now_us;
	load->started_s = server_unix_ms(l->server) / 1000;
	rdb_keys_init(load->keys, l->server, l->allocator, size);
	load->under_way = true;
	stops_set(l->node->group, STOP_LOADING_FILE, true);
	return true;
}

bool
rdb_load_open(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	const struct config *config = server_config(first->server);
	struct stat stat = {.st_size = 0};
	load->from_aof = config->appendonly;
	folder_path(load->path, config->dir,
		    load->from_aof ? config->appenddirname : config->dbfilename);
	if (!aof_open_claim(first))
		return false;
	if (load->from_aof) {
		load->found = aof_load_open(first);
	} else {
		int fd = folder_open(load->path, O_RDONLY | O_CLOEXEC, 0);
		if (fd < 0 && errno == ENOENT)
			return true;
		if (fd < 0 || fstat(fd, &stat) < 0) {
			refuse(load, strerrordesc_np(errno));
			return false;
		}
		load->written_ms = file_written_ms(&stat);
		load->found =
			file_pieces_begin(&first->node->pieces, first->allocator, fd, load->path) &&
			rdb_load_begin(first, (uint64_t)stat.st_size);
	}
	if (!load->found)
		refuse(load, no_memory);
	return load->found;
}

static const char *
reason_of_unsupported(const struct rdb_keys *keys, char text[RDB_LOAD_REASON_MAX])
{
	char detail[RDB_KEYS_DETAIL_SIZE];
	rdb_keys_refusal_detail(keys, detail);
	snprintf(text, RDB_LOAD_REASON_MAX, "unsupported %s: %s%s",
		 keys->bad == RDB_BAD_OPCODE ? "record" : "value type", detail,
		 keys->bad == RDB_MODULE_AUX ? " (see rdb-skip-module-aux)" : "");
	return text;
}

static const char *
reason_of_version(const struct rdb_reader *r, char text[RDB_LOAD_REASON_MAX])
{
	bool is_newer =
		rdb_version_is_newer(r->version) && rdb_version_dialect(r->version) == r->dialect;
	snprintf(text, RDB_LOAD_REASON_MAX, "unsupported RDB version %u%s", r->version,
		 is_newer ? ": to read it, set rdb-version-check relaxed" : "");
	return text;
}

/* Returns NULL, or why the file is refused. A reason with details is written to text. */
static const char *
reason_of(const struct rdb_keys *keys, enum rdb_keys_refusal refusal,
	  char text[RDB_LOAD_REASON_MAX])
{
	switch (refusal) {
	case RDB_KEYS_TAKEN:
		return NULL;
	case RDB_KEYS_NO_ROOM:
	case RDB_KEYS_NO_MEMORY:
		return no_memory;
	case RDB_KEYS_OTHER_TYPE:
		return reason_of_unsupported(keys, text);
	case RDB_KEYS_BAD_VALUE:
		return "malformed collection, the file may be damaged";
	case RDB_KEYS_OTHER_DATABASE:
		snprintf(text, RDB_LOAD_REASON_MAX,
			 "it has keys in database %lu: increase databases (cluster-databases in a "
			 "cluster)",
			 keys->reader.item.number);
		return text;
	case RDB_KEYS_FUNCTIONS:
		return "a function library failed to load";
	case RDB_KEYS_BAD:
		break;
	}
	switch ((unsigned)keys->bad) {
	case RDB_BAD_MAGIC:
		return "not an RDB file";
	case RDB_BAD_ENVELOPE:
		return "it is compressed as a whole: save it again in Valkey, with rdbcompression "
		       "yes";
	case RDB_BAD_VERSION:
		return reason_of_version(&keys->reader, text);
	case RDB_BAD_TYPE:
	case RDB_BAD_OPCODE:
		return reason_of_unsupported(keys, text);
	case RDB_BAD_SHORT:
		return "the file is truncated";
	case RDB_BAD_CHECKSUM:
		return "wrong checksum, the file is damaged: restore it from a backup";
	default:
		return rdb_event_name(keys->bad);
	}
}

static void
hand_over(struct persist_lcore *l)
{
	struct persist *node = l->node;
	struct rdb_load *load = &node->load;
	load->expired_names = load->keys->expired_names;
	load->keys->expired_names = NULL;
	if (!load->again) {
		node->hooks->loaded(l->replication, load->keys);
		departed_slots_note_load(l, load->keys);
		if (!load->from_aof)
			outdated_aof_note_load(l, load->keys);
	}
	for (unsigned i = 0; i < node->group->count; i++)
		persist_count_changes(node->by_server[i],
				      keyspace_counters(server_keys(node->by_server[i]->server)));
	node->file.changes_saved = rdb_file_changes(node);
	stops_set(node->group, STOP_LOADING_FILE, false);
}

/* If another node may have the keys, a node with a damaged file starts empty and awaits a sync. */
static void
start_without_keys(struct persist_lcore *l)
{
	struct rdb_load *load = &l->node->load;
	rdb_keys_free(load->keys);
	rdb_keys_init(load->keys, l->server, l->allocator, 0);
	if (!l->node->hooks->await_copy(l->replication))
		return;
	memcpy(load->damage, load->error, sizeof(load->damage));
	load->error[0] = '\0';
}

void
rdb_load_end(struct persist_lcore *l)
{
	struct rdb_load *load = &l->node->load;
	struct rdb_keys *keys = load->keys;
	if (load->is_damaged && !load->again)
		start_without_keys(l);
	load->under_way = false;
	load->took_us = l->now_us - load->started_us;
	load->loaded = keys->count;
	load->expired = keys->expired;
	load->empty += keys->empty;
	if (load->error[0] == '\0') /* otherwise the node ends */
		hand_over(l);
	rdb_keys_free(keys);
	l->allocator->release(l->allocator, keys, sizeof(*keys));
	load->keys = NULL;
}

bool
rdb_load_feed_expired(struct persist_lcore *l)
{
	struct collection *names = l->node->load.expired_names;
	struct tree_cursor at;
	if (names == NULL)
		return false;
	for (tree_seek(&names->items, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		uint32_t db;
		memcpy(&db, tree_item(&at).name.at, sizeof(db));
		keyspace_select(server_keys(l->server), db);
		tree_next(&at);
		feed_delete(l->server, tree_item(&at).name);
	}
	collection_destroy(l->node->by_server[0]->allocator, names);
	l->node->load.expired_names = NULL;
	return true;
}

/* Logs which server made the file, once its first lines are read. */
static void
log_maker(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	const struct rdb_keys *keys = load->keys;
	if (load->maker_logged || keys->maker[0] == '\0')
		return;
	load->maker_logged = true;
	notes_add(first->notes, NOTE_NOTICE, "Loading RDB produced by version %s", keys->maker);
	if (keys->made_s > 0)
		notes_add(first->notes, NOTE_NOTICE, "RDB age %lu seconds",
			  elapsed((uint64_t)keys->made_s, load->started_s));
}

const char *
rdb_load_take(struct persist_lcore *l, struct span *in, char text[RDB_LOAD_REASON_MAX])
{
	const struct file_piece *piece = file_pieces_next(&l->node->pieces);
	struct rdb_keys *keys = l->node->load.keys;
	if (piece->job.result < 0)
		return strerrordesc_np(-piece->job.result);
	const char *reason = piece->len == 0 ? "the file is truncated"
					     : reason_of(keys, rdb_load_read(l, keys, in), text);
	l->node->load.is_damaged = reason != NULL && reason != no_memory;
	log_maker(l);
	return reason;
}

bool
rdb_load_wants_barrier(const struct persist_lcore *l)
{
	const struct persist *node = l->node;
	if (!node->load.under_way || rdb_load_pauses(l))
		return false;
	return node->load.aof != NULL ? aof_load_has_step(l)
				      : file_pieces_next(&node->pieces) != NULL;
}

static void
take_piece(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	char text[RDB_LOAD_REASON_MAX];
	struct span rest = file_pieces_rest(&first->node->pieces), in = rest;
	const char *reason = rdb_load_take(first, &in, text);
	atomic_fetch_add_explicit(&load->taken_in, rest.len - in.len, memory_order_relaxed);
	file_pieces_used(&first->node->pieces, in.len);
	if (reason != NULL)
		refuse(load, reason);
	if (reason != NULL || load->keys->done)
		rdb_load_end(first);
}

static void
allow_keys(const struct server_group *group, enum overdraw overdraws)
{
	for (unsigned i = 0; i < group->count; i++)
		allocator_allow(server_data_allocator(group->servers[i]), overdraws);
}

/* The keys of a node that was full may take a little more memory when they are loaded. */
void
rdb_load_act(struct persist_lcore *first)
{
	enum overdraw before = server_data_allocator(first->server)->overdraws;
	allow_keys(first->node->group, OVERDRAW_RESERVE);
	if (first->node->load.aof != NULL)
		aof_load_step(first);
	else
		take_piece(first);
	allow_keys(first->node->group, before);
}

bool
rdb_load_turn(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	struct file_pieces *pieces = &first->node->pieces;
	if (load->mailed || !load->found)
		return false;
	if (load->under_way) {
		if (load->aof != NULL)
			aof_load_open_next(first);
		file_pieces_read_ahead(pieces);
		return rdb_load_wants_barrier(first);
	}
	file_pieces_end(pieces);
	if (pieces->open)
		return false;
	if (departed_slots_settle(first))
		load->mailed = mail_send(first->mailboxes, first->self, 0, MAIL_LOADED, 0, 0);
	/* Nothing wakes us when the control lcore has published its view, in its first turn. */
	return load->mailed || first->node->departed.state == DEPARTED_UNCHECKED;
}

void
rdb_load_log(const struct rdb_load *load)
{
	double seconds = (double)load->took_us / 1e6;
	if (load->damage[0] != '\0') {
		log_warning("%s", load->damage);
		log_warning("This node starts without its files, and waits for the keys of another "
			    "node");
	} else if (load->from_aof) {
		log_notice("DB loaded from append only file: %.3f seconds, %lu keys", seconds,
			   load->loaded);
	} else {
		log_notice("Done loading RDB, keys loaded: %lu, keys expired: %lu.", load->loaded,
			   load->expired);
		log_notice("DB loaded from disk: %s, %lu keys, %.3f seconds", load->path,
			   load->loaded, seconds);
	}
	if (load->empty > 0)
		log_warning("%lu empty keys were skipped", load->empty);
}

void
rdb_load_info(const struct rdb_load *load, uint64_t now_us, struct text *out)
{
	uint64_t done = atomic_load_explicit(&load->taken_in, memory_order_relaxed);
	uint64_t seconds = elapsed(load->started_us, now_us) / 1000000;
	const struct info_field fields[] = {
		INFO_NUMBER("rdb_last_load_keys_expired", load->expired),
		INFO_NUMBER("rdb_last_load_keys_loaded", load->loaded),
		INFO_NUMBER("rdb_empty_keys_skipped", load->empty),
	};
	INFO_ADD(out, fields);
	if (!load->under_way)
		return;
	double percent = 100.0 * (double)done / (double)(load->size > 0 ? load->size : 1);
	uint64_t left_s = done > 0 && done < load->size ? seconds * (load->size - done) / done : 0;
	const struct info_field progress[] = {
		INFO_NUMBER("loading_start_time", load->started_s),
		INFO_NUMBER("loading_total_bytes", load->size),
		INFO_NUMBER("loading_loaded_bytes", done),
		INFO_REAL("loading_loaded_perc", percent, 2),
		INFO_NUMBER("loading_eta_seconds", left_s),
	};
	INFO_ADD(out, progress);
}
