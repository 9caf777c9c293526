/* app/data/repl/replica/sync_file.c - writes a primary's payload to a temporary file, while our old
 * keys stay: they are served, this node can be elected with them, and if the payload breaks off it
 * goes on with their history. As Redis with repl-diskless-load disabled. A payload that is damaged,
 * or has something that this node does not support, is refused while it arrives, and replaces
 * nothing either.
 *
 * If the old keys may be the last copy, they go to a kept file before the payload is loaded.
 *
 * This needs no barrier, since no key is touched. If the disk is slower, bytes wait in the
 * connection, whose window closes.
 *
 * With repl-diskless-load swapdb the file is in memory. A file on disk replaces the RDB file once
 * it has been loaded, or with appendonly the base of that file. A node without keys writes it while
 * it loads.
 */
#include "app/data/repl/replica/sync_state.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <rte_common.h>

#include "app/sys/memory/mapping.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"

#define FILE_PREFIX    "temp-sync-"
#define FILE_NAME      FILE_PREFIX "%d.rdb" /* by process id */
#define FILE_NAME_SIZE 32
#define SAME_SHARE     64u /* by so much of its size, a dataset differs between two nodes */
#define MARGIN_SHARE   16u /* of the estimated memory: for its error, and for partly used pages */

/* True: the name has exactly this form, and its process has ended. The id may also be our own, as
 * process ids of containers repeat: this process has not made its file yet. */
static bool
is_stale(int folder, const char *name)
{
	char again[FILE_NAME_SIZE];
	struct stat file;
	if (strncmp(name, FILE_PREFIX, strlen(FILE_PREFIX)) != 0)
		return false;
	int pid = (int)strtol(name + strlen(FILE_PREFIX), NULL, 10);
	if (pid <= 0)
		return false;
	snprintf(again, sizeof(again), FILE_NAME, pid);
	if (strcmp(name, again) != 0 || fstatat(folder, name, &file, AT_SYMLINK_NOFOLLOW) != 0 ||
	    !S_ISREG(file.st_mode))
		return false;
	return pid == (int)getpid() || (kill(pid, 0) != 0 && errno == ESRCH);
}

void
sync_remove_stale_files(const char *dir)
{
	DIR *folder = folder_opendir(dir);
	const struct dirent *entry;
	if (folder == NULL)
		return;
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): a stream of our own */
	while ((entry = readdir(folder)) != NULL)
		if (is_stale(dirfd(folder), entry->d_name) &&
		    unlinkat(dirfd(folder), entry->d_name, 0) == 0)
			log_notice("Removed %s/%s, left by a node that was killed during a sync",
				   dir, entry->d_name);
	closedir(folder);
}

/* Returns the next received bytes: those read with the line before the payload, then the
 * connection's. */
static struct span
next_bytes(const struct primary_link *s)
{
	if (reader_bytes(&s->reader).len > 0)
		return reader_bytes(&s->reader);
	return conn_peek(s->link.conn);
}

static void
consume(struct primary_link *s, size_t len)
{
	if (reader_bytes(&s->reader).len > 0)
		s->reader.from += len;
	else
		conn_consume(s->link.conn, (uint32_t)len);
}

/* Remembers the last bytes that arrived, as many as a mark has. If they are the mark, the payload
 * has ended: nothing follows it before our ACK. */
static void
note_tail(struct primary_link *s, const uint8_t *at, size_t len)
{
	size_t keep = len < REPL_ID_LEN ? REPL_ID_LEN - len : 0;
	memmove(s->tail, s->tail + REPL_ID_LEN - keep, keep);
	memcpy(s->tail + keep, at + len - (REPL_ID_LEN - keep), REPL_ID_LEN - keep);
}

static bool
is_complete(const struct primary_link *s)
{
	return s->by_mark ? memcmp(s->tail, s->mark, REPL_ID_LEN) == 0
			  : s->payload_read == s->payload_size;
}

/* Copies received bytes into the piece. */
static void
fill(struct primary_link *s, struct file_piece *piece)
{
	while (piece->len < FILE_PIECE_SIZE && !is_complete(s)) {
		struct span in = next_bytes(s);
		size_t len = FILE_PIECE_SIZE - piece->len;
		len = len < in.len ? len : in.len;
		if (!s->by_mark && len > (size_t)(s->payload_size - s->payload_read))
			len = (size_t)(s->payload_size - s->payload_read);
		if (len == 0)
			return;
		memcpy(piece->bytes + piece->len, in.at, len);
		note_tail(s, in.at, len);
		consume(s, len);
		piece->len += len;
		s->payload_read += (int64_t)len;
	}
}

/* Returns false if there is no memory. The last attempt's file must have been closed. */
static bool
open_file(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct file_pieces *file = &l->node->persist->pieces;
	char path[DISK_PATH_MAX] = "", name[FILE_NAME_SIZE];
	snprintf(name, sizeof(name), FILE_NAME, (int)getpid());
	if (s->on_disk)
		folder_path(path, server_config(l->server)->dir, name);
	s->file_begun = file_pieces_begin(file, l->allocator, -1, path);
	if (s->file_begun)
		file->only_written = s->payload == PAYLOAD_DIRECT;
	return s->file_begun;
}

static enum sync_end
begin_file(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	if (l->node->persist->pieces.open) /* the last attempt's file is still being closed */
		return SYNC_END_NONE;
	memset(s->tail, 0, sizeof(s->tail));
	rdb_keys_init(&s->keys, l->server, l->allocator,
		      s->by_mark ? UINT64_MAX : (uint64_t)s->payload_size);
	s->keys.only_reads = true;
	return open_file(l) ? SYNC_END_NONE : SYNC_END_NO_MEMORY;
}

static enum sync_end
reason_of(int error)
{
	if (error == -ENOSPC || error == -EDQUOT)
		return SYNC_END_DISK_FULL;
	return SYNC_END_WRITE_FAILED;
}

/* Returns what the container or machine has for keys, once the old ones and a file in memory are
 * gone. */
static uint64_t
room_of_kernel(const struct repl_lcore *l)
{
	uint64_t room = atomic_load(&l->node->retention.room_with_swap);
	uint64_t old = RTE_MAX(allocator_mapped(server_data_allocator(l->server)),
			       keyspace_used(server_keys(l->server)));
	uint64_t file = l->primary_link->on_disk ? 0 : (uint64_t)l->primary_link->payload_read;
	return room == UINT64_MAX ? room : room + old + file;
}

/* The estimate can err, so the overdraft does not count once memory has run out. The node has room
 * for about as much as it holds, or it could never repeat a sync. */
static bool
is_too_large(const struct repl_lcore *l)
{
	const struct overdraft *o = server_data_allocator(l->server)->overdraft;
	uint64_t capacity = server_group(l->server)->capacity;
	uint64_t needed = l->primary_link->keys.estimate.bytes;
	uint64_t held = keyspace_used(server_keys(l->server));
	if (o == NULL || capacity == 0 || needed <= held + held / SAME_SHARE)
		return false;
	uint64_t overdraft = RTE_MIN(o->size, mapping_excess_max());
	uint64_t room =
		l->primary_link->lacked_memory ? atomic_load(&o->capacity) : capacity + overdraft;
	if (o->node_grows)
		room = RTE_MIN(room, room_of_kernel(l));
	if (needed + needed / MARGIN_SHARE <= room)
		return false;
	notes_add(
		l->notes, NOTE_WARNING,
		"The master's dataset needs more than the %lu MB that this node has for keys. The "
		"old keys are kept. %s",
		room >> 20, mapping_remedy());
	return true;
}

/* Checks whether the piece can be loaded, as far as that is known without the values. */
static enum sync_end
check_piece(struct primary_link *s, const struct file_piece *piece)
{
	struct span in = {piece->bytes, piece->len};
	enum sync_end reason = sync_load_reason(rdb_keys_read(&s->keys, &in));
	if (reason == SYNC_END_NONE && s->file_complete && !s->keys.done)
		return SYNC_END_SHORT_SNAPSHOT;
	return reason;
}

/* A snapshot of another history may replace the last copy of our keys: if it has fewer than half as
 * many, whoever sends it, or if the primary that we have followed on this link has lost ours. The
 * keys of a shard that we have left are still there. With sync-replication the primary has been
 * checked for the acknowledged writes (promise.h). A primary that takes its own history back has
 * counted the keys before (recall.h). */
static bool
may_have_last_copy(const struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	uint64_t held = keyspace_count(server_keys(l->server));
	if (held == 0 || memcmp(s->id, l->node->id, REPL_ID_LEN) == 0 || l->node->sync_repl.on ||
	    l->primary_link->recalls)
		return false;
	return s->streams_since_us != 0 ||
	       (2 * s->keys.estimate.keys < held && dataset_is_whole(&l->node->dataset));
}

enum sync_end
sync_file_turn(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct file_pieces *file = &l->node->persist->pieces;
	struct file_piece *piece;
	if (!s->file_begun) {
		enum sync_end reason = begin_file(l);
		if (reason != SYNC_END_NONE || !s->file_begun)
			return reason;
	}
	if (file->error != 0) {
		s->disk_failed = true;
		return s->on_disk ? reason_of(file->error) : SYNC_END_NO_MEMORY;
	}
	while (!s->file_complete && (piece = file_pieces_room(file)) != NULL) {
		fill(s, piece);
		s->file_complete = is_complete(s);
		if (piece->len < FILE_PIECE_SIZE && !s->file_complete)
			return SYNC_END_NONE; /* more will come */
		enum sync_end reason = check_piece(s, piece);
		if (reason != SYNC_END_NONE)
			return reason;
		if (is_too_large(l))
			return SYNC_END_NO_MEMORY;
		file_pieces_write(file);
		if (s->file_complete && may_have_last_copy(l))
			kept_file_ask_all(l->persist);
	}
	if (s->file_complete && kept_file_is_pending(&l->node->persist->kept))
		s->heard_at_us = l->now_us; /* the primary waits for us */
	else if (s->file_complete && file_pieces_settled(file))
		sync_set_payload(s, PAYLOAD_IN_FILE);
	return SYNC_END_NONE;
}

/* ---- the copy of a payload that is loaded directly ---- */

bool
sync_file_is_behind(const struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	const struct file_pieces *file = &l->node->persist->pieces;
	return l->node->persist->replaced.under_way ||
	       (s->on_disk && (s->file_begun ? file_pieces_full(file) : file->open));
}

size_t
sync_file_room(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct file_pieces *file = &l->node->persist->pieces;
	if (sync_file_is_behind(l))
		return 0;
	if (s->on_disk && (s->file_begun ? file->error != 0 : !open_file(l))) {
		notes_add(l->notes, NOTE_WARNING,
			  "The master's snapshot is loaded, but cannot be written to dir: %s",
			  strerrordesc_np(s->file_begun ? -file->error : ENOMEM));
		file_pieces_end(file);
		s->on_disk = s->file_begun = false;
	}
	return s->on_disk ? FILE_PIECE_SIZE - file_pieces_room(file)->len : SIZE_MAX;
}

void
sync_file_copy(struct repl_lcore *l, struct span bytes)
{
	struct file_pieces *file = &l->node->persist->pieces;
	if (!l->primary_link->on_disk)
		return;
	struct file_piece *piece = file_pieces_room(file);
	memcpy(piece->bytes + piece->len, bytes.at, bytes.len);
	piece->len += bytes.len;
	if (piece->len == FILE_PIECE_SIZE || l->primary_link->keys.done)
		file_pieces_write(file);
}

/* ---- the end ---- */

uint64_t
sync_file_end(struct repl_lcore *l)
{
	const struct primary_link *s = l->primary_link;
	const struct config *config = server_config(l->server);
	struct persist *persist = l->node->persist;
	char path[DISK_PATH_MAX];
	bool has_mark = s->by_mark && s->payload == PAYLOAD_FROM_FILE;
	uint64_t len = (uint64_t)s->payload_read - (has_mark ? REPL_ID_LEN : 0);
	if (!s->file_begun)
		return 0;
	if (!s->on_disk) {
		file_pieces_end(&persist->pieces);
		return 0;
	}
	bool is_base = aof_received_path(persist, path);
	bool is_saving = rdb_file_is_saving(&persist->file); /* the old keys, over our file */
	if (is_saving)
		rdb_file_give_up(persist, "a full sync has replaced the keys");
	if (is_saving || (is_base && config->save_points.count > 0))
		rdb_file_schedule(&persist->file, "Saving the dataset received in the full sync...",
				  RDB_SAVE_URGENT);
	if (is_base) {
		file_pieces_keep(&persist->pieces, path, len);
	} else if (is_saving) {
		file_pieces_end(&persist->pieces);
	} else {
		bool removes = config->rdb_del_sync_files && config->save_points.count == 0;
		folder_path(path, config->dir, config->dbfilename);
		file_pieces_keep(&persist->pieces, path, removes ? 0 : len);
	}
	return is_base ? len : 0;
}
