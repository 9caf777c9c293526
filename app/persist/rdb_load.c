/* app/persist/rdb_load.c - loads the pieces of the file in order, and tells an operator what a
 * refusal means. */
#include "app/persist/rdb_load.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/persist/persist.h"
#include "app/persist/rdb_keys.h"
#include "app/server/feed.h"
#include "app/server/text.h"
#include "proto/base/elapsed.h"

#define REASON_MAX    104
#define DELAYED_SLICE 64u /* bytes that are read at a time under key-load-delay */

bool
rdb_load_pauses(const struct persist_lcore *first)
{
	return server_config(first->server)->key_load_delay != 0 &&
	       key_delay_waits(&first->node->load.delay, server_now_us(first->server));
}

uint64_t
rdb_load_next_at(const struct persist_lcore *first)
{
	return rdb_load_pauses(first) ? first->node->load.delay.until_us : UINT64_MAX;
}

enum rdb_keys_refusal
rdb_load_read(struct persist_lcore *first, struct rdb_keys *keys, struct span *in)
{
	int64_t setting = server_config(first->server)->key_load_delay;
	enum rdb_keys_refusal refusal = RDB_KEYS_TAKEN;
	if (setting == 0)
		return rdb_keys_read(keys, in);
	while (refusal == RDB_KEYS_TAKEN && in->len > 0 && !keys->done && !rdb_load_pauses(first)) {
		struct span slice = {in->at, in->len < DELAYED_SLICE ? in->len : DELAYED_SLICE};
		size_t offered = slice.len;
		uint64_t count = keys->count;
		refusal = rdb_keys_read(keys, &slice);
		*in = (struct span){in->at + offered - slice.len, in->len - offered + slice.len};
		key_delay_add(&first->node->load.delay, setting, keys->count - count,
			      server_now_us(first->server));
	}
	return refusal;
}

static void
refuse(struct rdb_load *load, const char *reason)
{
	snprintf(load->error, sizeof(load->error),
		 "%.110s is not loaded: %.103s: repair or remove it", load->path, reason);
}

/* Frees what was needed to read the file, some of it memory of other lcores. Inside a
 * barrier, or before the lcores run. */
static void
put_away(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	if (load->keys != NULL)
		rdb_keys_free(load->keys);
	first->allocator->release(first->allocator, load->keys, sizeof(*load->keys));
	load->keys = NULL;
}

bool
rdb_load_open(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	const struct config *config = server_config(first->server);
	struct allocator *a = first->allocator;
	struct stat stat = {.st_size = 0};
	rdb_file_path(load->path, config->dir, config->dbfilename);
	int fd = open(load->path, O_RDONLY | O_CLOEXEC);
	if (fd < 0 && errno == ENOENT)
		return true;
	load->keys = a->alloc(a, sizeof(*load->keys));
	if (fd < 0 || fstat(fd, &stat) < 0)
		refuse(load, strerrordesc_np(errno));
	else if (load->keys == NULL || !file_pieces_begin(&first->node->pieces, a, fd, load->path))
		refuse(load, "out of memory: increase EAL memory (-m)");
	if (load->error[0] != '\0')
		return false;
	load->size = (uint64_t)stat.st_size;
	load->started_us = first->now_us;
	load->started_s = server_unix_ms(first->server) / 1000;
	rdb_keys_init(load->keys, first->server, a, load->size);
	load->found = load->under_way = true;
	atomic_fetch_or(&first->node->group->closed, GROUP_LOADING);
	return true;
}

/* Returns NULL, or why the file is refused. A reason with details is written to text. */
static const char *
reason_of(const struct rdb_keys *keys, enum rdb_keys_refusal refusal, char text[REASON_MAX])
{
	char detail[RDB_KEYS_DETAIL_SIZE];
	switch (refusal) {
	case RDB_KEYS_TAKEN:
		return NULL;
	case RDB_KEYS_NO_ROOM:
		return "out of memory";
	case RDB_KEYS_NO_MEMORY:
		return "out of memory: increase EAL memory (-m)";
	case RDB_KEYS_OTHER_TYPE:
		snprintf(text, REASON_MAX, "unsupported value type%s%s",
			 rdb_keys_refusal_detail(keys, detail) ? ": " : "", detail);
		return text;
	case RDB_KEYS_BAD_VALUE:
		return "malformed collection, the file may be damaged";
	case RDB_KEYS_OTHER_DATABASE:
		snprintf(text, REASON_MAX,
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
	case RDB_BAD_VERSION:
		snprintf(text, REASON_MAX, "unsupported RDB version %u", keys->reader.version);
		return text;
	case RDB_BAD_SHORT:
		return "the file is truncated";
	case RDB_BAD_CHECKSUM:
		return "wrong checksum, the file is damaged";
	default:
		return rdb_event_name(keys->bad);
	}
}

static const char *
take_in(struct persist_lcore *first, const struct file_piece *piece, struct span *in,
	char text[REASON_MAX])
{
	struct rdb_keys *keys = first->node->load.keys;
	if (piece->job.result < 0)
		return strerrordesc_np(-piece->job.result);
	if (piece->len == 0)
		return "the file is truncated";
	return reason_of(keys, rdb_load_read(first, keys, in), text);
}

static void
end(struct persist_lcore *l)
{
	struct persist *node = l->node;
	struct rdb_load *load = &node->load;
	const struct rdb_keys *keys = load->keys;
	load->under_way = false;
	load->took_us = l->now_us - load->started_us;
	load->loaded = keys->count;
	load->expired = keys->expired;
	load->empty += keys->empty;
	if (load->error[0] != '\0')
		return; /* the node ends */
	load->expired_names = keys->expired_names;
	load->keys->expired_names = NULL;
	node->hooks->loaded(l->replication, keys);
	node->file.changes_saved = rdb_file_changes(node);
	atomic_fetch_and(&node->group->closed, ~(uint32_t)GROUP_LOADING);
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
	collection_destroy(l->node->members[0]->allocator, names);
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

bool
rdb_load_wants_barrier(const struct persist_lcore *l)
{
	const struct persist *node = l->node;
	return l->self == 1 && node->load.under_way && file_pieces_next(&node->pieces) != NULL &&
	       !rdb_load_pauses(l);
}

void
rdb_load_act(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	if (!rdb_load_wants_barrier(first))
		return;
	const struct file_piece *piece = file_pieces_next(&first->node->pieces);
	char text[REASON_MAX];
	struct span rest = file_pieces_rest(&first->node->pieces), in = rest;
	const char *reason = take_in(first, piece, &in, text);
	log_maker(first);
	atomic_fetch_add_explicit(&load->taken_in, rest.len - in.len, memory_order_relaxed);
	file_pieces_used(&first->node->pieces, in.len);
	if (reason != NULL)
		refuse(load, reason);
	if (reason != NULL || load->keys->done) {
		end(first);
		put_away(first);
	}
}

bool
rdb_load_turn(struct persist_lcore *first)
{
	struct rdb_load *load = &first->node->load;
	struct file_pieces *pieces = &first->node->pieces;
	if (load->mailed || !load->found)
		return false;
	if (load->under_way) {
		file_pieces_read_ahead(pieces);
		return rdb_load_wants_barrier(first);
	}
	file_pieces_end(pieces);
	if (!pieces->open)
		load->mailed = mail_send(first->mailboxes, first->self, 0, MAIL_LOADED, 0, 0);
	return load->mailed;
}

void
rdb_load_info(const struct rdb_load *load, uint64_t now_us, struct text *out)
{
	uint64_t done = atomic_load_explicit(&load->taken_in, memory_order_relaxed);
	uint64_t seconds = elapsed(load->started_us, now_us) / 1000000;
	text_add(out, "rdb_last_load_keys_expired:%lu\r\nrdb_last_load_keys_loaded:%lu\r\n",
		 load->expired, load->loaded);
	text_add(out, "rdb_empty_keys_skipped:%lu\r\n", load->empty);
	if (!load->under_way)
		return;
	text_add(
		out,
		"loading_start_time:%lu\r\nloading_total_bytes:%lu\r\nloading_loaded_bytes:%lu\r\n",
		load->started_s, load->size, done);
	text_add(out, "loading_loaded_perc:%.2f\r\nloading_eta_seconds:%lu\r\n",
		 100.0 * (double)done / (double)(load->size > 0 ? load->size : 1),
		 done > 0 && done < load->size ? seconds * (load->size - done) / done : 0);
}
