/* app/data/persist/aof/aof_load.c - one file after the other, a piece in each barrier. The messages
 * are Redis's where it has one. */
#include "app/data/persist/aof/aof_load.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "app/data/persist/aof/aof.h"
#include "app/data/persist/aof/aof_commands.h"
#include "app/data/persist/aof/aof_mark.h"
#include "app/data/persist/aof/aof_state.h"
#include "app/data/persist/persist.h"
#include "app/db/cmd/scripts/functions.h"
#include "app/db/exec/feed.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/replay/applier.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/ipc/relax.h"
#include "app/sys/threads/log.h"
#include "proto/aof/checksum.h"
#include "proto/aof/encoder.h"
#include "proto/aof/rebuild.h"
#include "proto/base/crc64.h"

#define CHECK_TOOL                                                                                 \
	"make a backup of your AOF file, then use redis-check-aof --fix <filename.manifest>"
#define ACCEPT_HINT "To load the files as they are, create %s/%s" AOF_ACCEPT_SUFFIX

enum stage {
	STAGE_BETWEEN,  /* the next file is opened when the last one has been closed */
	STAGE_FIRST,    /* its first piece tells its format */
	STAGE_RDB,      /* its RDB part */
	STAGE_COMMANDS, /* the rest */
	STAGE_OPENING,  /* all have been loaded, and the writer opens the last one */
};

struct listed_file {
	const struct manifest_entry *entry;
	uint64_t size;
};

enum aof_replay_status {
	AOF_REPLAY_OK,
	AOF_REPLAY_NO_MEMORY,
	AOF_REPLAY_UNKNOWN,   /* applier.name is not a command */
	AOF_REPLAY_MISFRAMED, /* a command has run, although it lacks a line end */
	AOF_REPLAY_FAILED,    /* applier.name has failed with applier.error */
};

struct aof_replay {           /* all zero at first */
	struct reader reader; /* its offset is that in the file, after the commands that ran */
	struct applier applier;
	struct aof_position position; /* in the replication stream, after those commands */
	struct aof_checksum checksum; /* of their bytes, and of the annotations between them */
	struct aof_rebuild rebuild;   /* without emit(), no backlog is rebuilt */
	bool has_run;                 /* a command of this file has */
	int64_t db;                   /* that they have selected */
	bool has_commands;            /* aof_replay_run() has work */
	bool is_malformed;            /* the reader has stopped at bytes that are no command */
};

struct aof_load {
	enum stage stage;
	bool resumes; /* the writer goes on with the files afterwards */
	struct aof_folder folder;
	struct manifest manifest;
	struct listed_file *files; /* those that are not empty, in the order of loading */
	size_t count, next;
	uint64_t base_size, file_began_us;
	/* Of the RDB file, if that is loaded (rule "No manifest"); else empty. */
	char rdb_path[DISK_PATH_MAX];
	struct manifest_entry rdb;
	uint64_t commands_at;         /* the offset at which the current file's commands begin */
	struct aof_position position; /* at the end of the last file that had anything to load */
	int64_t db;                   /* that the stream has selected there */
	bool was_closed;              /* in an orderly shutdown, which has left this record */
	struct aof_record closed;
	struct aof_tear tear;
	bool survives_damage; /* a damaged tail is set aside, and the node starts as not whole */
	bool is_accepted;     /* an operator has accepted the changes to the files */
	struct aof_replay replay;
};

static __attribute__((format(printf, 2, 3))) void
refuse(const struct persist_lcore *l, const char *format, ...)
{
	struct rdb_load *load = &l->node->load;
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(load->error, sizeof(load->error), format, arguments);
	va_end(arguments);
}

static bool
has_failed(const struct persist_lcore *l)
{
	return l->node->load.error[0] != '\0';
}

static void
refuse_damage(const struct persist_lcore *l, const struct aof_load *a, const char *sign)
{
	l->node->load.is_damaged = true;
	refuse(l, "The append-only files are damaged: %s. " ACCEPT_HINT, sign, a->folder.path,
	       a->folder.name);
}

/* ---- before the first file ---- */

static void
add_file(const struct persist_lcore *l, struct aof_load *a, const struct manifest_entry *entry,
	 const struct stat *file)
{
	if (file->st_size > 0)
		a->files[a->count++] = (struct listed_file){entry, (uint64_t)file->st_size};
	l->node->load.size += (uint64_t)file->st_size;
}

/* Loads the RDB file as the first base, unless the folder has commands that would be lost. */
static void
start_without_manifest(const struct persist_lcore *l, struct aof_load *a)
{
	const struct config *config = server_config(l->server);
	char path[DISK_PATH_MAX];
	struct stat file = {.st_size = 0};
	folder_path(path, config->dir, config->dbfilename);
	l->node->load.is_damaged = a->manifest.count == 0 && aof_folder_has_commands(&a->folder);
	if (l->node->load.is_damaged)
		refuse(l,
		       "%s has append-only files, but no manifest lists them: restore %s.manifest, "
		       "or move the folder away",
		       a->folder.path, a->folder.name);
	else if (folder_stat(path, &file) < 0 && errno != ENOENT)
		refuse(l, "Unable to obtain the length of %s: %s", path, strerrordesc_np(errno));
	if (file.st_size == 0)
		return;
	log_notice("There is no append-only file yet, so %s is loaded and becomes its base", path);
	memcpy(a->rdb_path, path, sizeof(path));
	a->rdb.type = MANIFEST_BASE;
	snprintf(a->rdb.name, sizeof(a->rdb.name), "%s", config->dbfilename);
	add_file(l, a, &a->rdb, &file);
	a->base_size = (uint64_t)file.st_size;
}

static void
list_files(const struct persist_lcore *l, struct aof_load *a, enum manifest_type type)
{
	char path[DISK_PATH_MAX];
	struct stat file;
	for (size_t i = 0; i < a->manifest.count && !has_failed(l); i++) {
		const struct manifest_entry *entry = &a->manifest.entries[i];
		if (entry->type != type)
			continue;
		aof_folder_path(&a->folder, entry->name, path);
		if (folder_stat(path, &file) == 0) {
			add_file(l, a, entry, &file);
			continue;
		}
		l->node->load.is_damaged = errno == ENOENT;
		refuse(l, "Unable to obtain the AOF file %s length. stat: %s", entry->name,
		       strerrordesc_np(errno));
	}
}

static void
find_files(const struct persist_lcore *l, struct aof_load *a)
{
	char error[AOF_ERROR_MAX];
	int rc = aof_folder_read(&a->folder, &a->manifest, error);
	if (rc < 0) {
		l->node->load.is_damaged = rc == -EINVAL;
		refuse(l, "%s", error);
		return;
	}
	a->files = calloc(a->manifest.count + 1, sizeof(*a->files));
	if (a->files == NULL) {
		refuse(l, "Out of memory for the AOF manifest");
		return;
	}
	list_files(l, a, MANIFEST_BASE);
	a->base_size = l->node->load.size;
	list_files(l, a, MANIFEST_INCR);
	a->is_accepted = aof_folder_is_accepted(&a->folder);
	if (!has_failed(l) && !a->is_accepted && !manifest_is_regular(&a->manifest) &&
	    aof_folder_has_checksums(&a->folder, &a->manifest))
		refuse_damage(l, a, "the manifest has a wrong number or type");
}

/* Sets up the load, which then refuses clients. Returns NULL without memory. */
static struct aof_load *
create(struct persist_lcore *l)
{
	struct rdb_load *load = &l->node->load;
	struct aof_load *a = calloc(1, sizeof(*a));
	if (a == NULL || !rdb_load_begin(l, UINT64_MAX)) {
		free(a);
		return NULL;
	}
	aof_folder_init(&a->folder, server_config(l->server));
	load->aof = a;
	load->size = 0;
	return a;
}

bool
aof_load_open(struct persist_lcore *first)
{
	const struct config *config = server_config(first->server);
	struct aof *aof = first->node->aof;
	struct aof_load *a = create(first);
	if (a == NULL)
		return false;
	a->resumes = true;
	a->survives_damage = config->sync_replication;
	if (aof->whole.state == AOF_CLAIM_HELD)
		a->replay.rebuild = (struct aof_rebuild){.from = aof->writer.claim.claim.exact_from,
							 .emit = first->node->hooks->aof->rebuilt,
							 .owner = first->replication};
	aof->state = AOF_LOADING;
	aof->dormant = false;
	aof->folder = a->folder;
	aof_mark_remove(&a->folder);
	int rc = aof_folder_upgrade(&a->folder, config->dir);
	if (rc < 0)
		refuse(first, "The old-style AOF file %s could not be moved into %s: %s",
		       a->folder.name, a->folder.path, strerrordesc_np(-rc));
	else
		find_files(first, a);
	if (!has_failed(first) && !aof_folder_lists_keys(&a->manifest))
		start_without_manifest(first, a);
	a->was_closed = a->manifest.count > 0 && aof_folder_read_record(&a->folder, &a->closed);
	return true;
}

void
aof_load_free(struct aof_load *a)
{
	if (a == NULL)
		return;
	free(a->manifest.entries);
	free(a->files);
	free(a);
}

/* ---- running commands, inside a barrier ---- */

/* Prepares for a file whose commands begin at this offset. The position is kept. */
static void
aof_replay_begin_file(struct persist_lcore *l, struct aof_replay *r, uint64_t offset)
{
	reader_free(&r->reader);
	r->reader = (struct reader){.server = l->server, .source = REPLAY_FILE, .offset = offset};
	r->db = 0;
	r->has_run = false;
	applier_begin(&r->applier, l->node->hooks->aof->replay, l->replication, &r->db);
	snprintf(r->applier.session.address, sizeof(r->applier.session.address), "aof");
}

/* Copies the next bytes of the file. */
static enum aof_replay_status
aof_replay_add(struct aof_replay *r, struct span bytes)
{
	r->has_commands =
		reader_reserve(&r->reader, bytes.len) &&
		buffer_append(&r->reader.in, server_buffer_allocator(r->reader.server), bytes);
	return r->has_commands ? AOF_REPLAY_OK : AOF_REPLAY_NO_MEMORY;
}

/* Follows the position and the checksum through the items that have run. Returns false if the
 * scanner refuses one that the parser has taken. */
static bool
follow(struct persist_lcore *l, struct aof_replay *r, struct span ran)
{
	struct aof_scanner scanner = {0};
	uint64_t count = 0;
	for (; ran.len > 0; count++) {
		const uint8_t *at = ran.at;
		enum aof_item item = aof_scan(&scanner, &ran);
		if (item == AOF_BAD || item == AOF_MORE)
			return false;
		struct span bytes = {at, (size_t)(ran.at - at)};
		r->has_run |= item != AOF_ANNOTATION;
		if (r->rebuild.emit != NULL)
			aof_rebuild_follow(&r->rebuild, &r->position, item, bytes);
		else
			aof_position_follow(&r->position, item, bytes);
		aof_checksum_follow(&r->checksum, item, bytes);
	}
	rdb_load_delay(l, count);
	return true;
}

/* Runs commands until none is left, one fails, or key-load-delay asks for a pause. */
static enum aof_replay_status
aof_replay_run(struct persist_lcore *l, struct aof_replay *r)
{
	struct feed *feed = server_feed(l->server);
	enum replay_status status = REPLAY_MORE;
	bool feeds = feed->on, is_framed = true;
	feed->on = false;
	while (is_framed && status == REPLAY_MORE && !rdb_load_pauses(l)) {
		struct span unused = reader_bytes(&r->reader);
		status = applier_run(&r->applier, &r->reader, 0);
		unused.len -= reader_bytes(&r->reader).len;
		is_framed = follow(l, r, unused);
	}
	feed->on = feeds;
	if (!is_framed)
		return AOF_REPLAY_MISFRAMED;
	r->has_commands = status == REPLAY_MORE;
	r->is_malformed = status == REPLAY_MALFORMED || status == REPLAY_TOO_LONG;
	if (status != REPLAY_FAILED)
		return status == REPLAY_NO_MEMORY ? AOF_REPLAY_NO_MEMORY : AOF_REPLAY_OK;
	return r->applier.last->command == NULL ? AOF_REPLAY_UNKNOWN : AOF_REPLAY_FAILED;
}

/* ---- one file ---- */

static const char *
name_of(const struct aof_load *a)
{
	return a->files[a->next].entry->name;
}

/* Returns the file that the writer continues, or NULL if it has to create one. */
static const struct manifest_entry *
last_incr(const struct aof_load *a)
{
	for (size_t i = a->manifest.count; i-- > 0;)
		if (a->manifest.entries[i].type == MANIFEST_INCR)
			return &a->manifest.entries[i];
	return NULL;
}

static void
begin_commands(struct persist_lcore *l, struct aof_load *a, uint64_t offset)
{
	aof_replay_begin_file(l, &a->replay, offset);
	a->commands_at = offset;
	a->stage = STAGE_COMMANDS;
}

static void
end_file(struct persist_lcore *l, struct aof_load *a)
{
	bool is_base = a->files[a->next].entry->type == MANIFEST_BASE;
	notes_add(l->notes, NOTE_NOTICE, "DB loaded from %s file %s: %.3f seconds",
		  is_base ? "base" : "incr", name_of(a),
		  (double)(server_now_us(l->server) - a->file_began_us) / 1e6);
	file_pieces_end(&l->node->pieces);
	if (a->replay.reader.offset > a->commands_at) {
		a->position = a->replay.position;
		a->db = a->replay.has_run || a->position.epoch == 0 ? a->replay.db : a->db;
	}
	if (a->files[a->next].entry != last_incr(a))
		aof_checksum_next_file(&a->replay.checksum);
	a->next++;
	a->stage = STAGE_BETWEEN;
}

/* Gives up the bytes behind the last whole command, as the directive allows. */
static void
cut_tail(struct persist_lcore *l, struct aof_load *a, const char *directive)
{
	if (a->next + 1 < a->count) {
		l->node->load.is_damaged = true;
		refuse(l, "Fatal error: the truncated file is not the last file: %s", name_of(a));
		return;
	}
	snprintf(a->tear.name, sizeof(a->tear.name), "%s", name_of(a));
	a->tear.size = a->replay.reader.offset;
	if (a->replay.reader.scanner.in_transaction)
		notes_add(l->notes, NOTE_WARNING,
			  "Revert incomplete MULTI/EXEC transaction in AOF file %s", name_of(a));
	notes_add(l->notes, NOTE_WARNING, "!!! Truncating the AOF %s at offset %lu !!!", name_of(a),
		  a->tear.size);
	notes_add(l->notes, NOTE_WARNING, "AOF %s loaded anyway because %s is enabled", name_of(a),
		  directive);
	end_file(l, a);
}

/* A damaged length makes a command reach beyond the end of the file, over later checksums. */
static bool
hides_checksum(const struct aof_load *a)
{
	return aof_checksum_is_in_tail(&a->replay.checksum, reader_bytes(&a->replay.reader));
}

/* It can also make a command end at a wrong place, and that command has then run. Neither another
 * item follows it, nor the zeros of a power failure. */
static bool
may_have_run_damage(const struct aof_load *a)
{
	const struct aof_checksum *checksum = &a->replay.checksum;
	uint8_t next = reader_bytes(&a->replay.reader).at[0];
	return checksum->has_lengths && checksum->has_later_command && next != '*' && next != '#' &&
	       next != 0;
}

static void
on_malformed(struct persist_lcore *l, struct aof_load *a)
{
	uint64_t tail = a->files[a->next].size - a->replay.reader.offset;
	bool is_last = a->next + 1 == a->count;
	bool moves_tail = is_last && a->survives_damage && a->rdb_path[0] == '\0';
	bool drops_tail =
		is_last && tail <= server_config(l->server)->aof_load_corrupt_tail_max_size;
	if (!a->is_accepted &&
	    (moves_tail ? may_have_run_damage(a) : drops_tail && hides_checksum(a))) {
		refuse_damage(l, a, "a command is malformed");
	} else if (moves_tail) {
		notes_add(l->notes, NOTE_WARNING,
			  "The last %lu bytes of the AOF %s are damaged. They are moved to "
			  "%s" AOF_DAMAGED_SUFFIX ", and this node starts as not whole",
			  tail, name_of(a), name_of(a));
		a->tear.is_kept = true;
		l->node->aof->whole.damaged_bytes = tail;
		cut_tail(l, a, "sync-replication");
	} else if (drops_tail) {
		cut_tail(l, a, "aof-load-corrupt-tail-max-size");
	} else {
		l->node->load.is_damaged = true;
		refuse(l,
		       "Bad file format reading the append only file %s at offset %lu: " CHECK_TOOL
		       ". In the last file, aof-load-corrupt-tail-max-size %lu discards the rest",
		       name_of(a), a->replay.reader.offset, tail);
	}
}

static void
on_end_of_file(struct persist_lcore *l, struct aof_load *a)
{
	if (reader_bytes(&a->replay.reader).len == 0) {
		end_file(l, a);
	} else if (a->survives_damage && hides_checksum(a)) {
		on_malformed(l, a);
	} else if (!a->is_accepted && hides_checksum(a)) {
		refuse_damage(l, a, "a command reaches beyond the end of its file");
	} else if (server_config(l->server)->aof_load_truncated) {
		notes_add(l->notes, NOTE_WARNING,
			  "!!! Warning: short read while loading the AOF file %s!!!", name_of(a));
		cut_tail(l, a, "aof-load-truncated");
	} else {
		refuse(l,
		       "Unexpected end of file reading the append only file %s: " CHECK_TOOL
		       ", or set aof-load-truncated to yes",
		       name_of(a));
	}
}

static void
check_replay(struct persist_lcore *l, const struct aof_load *a, enum aof_replay_status status)
{
	l->node->load.is_damaged = status != AOF_REPLAY_OK && status != AOF_REPLAY_NO_MEMORY;
	if (status == AOF_REPLAY_NO_MEMORY)
		refuse(l, "Out of memory reading the append only file %s: increase EAL memory (-m)",
		       name_of(a));
	else if (status == AOF_REPLAY_MISFRAMED)
		refuse(l, "Bad file format reading the append only file %s: " CHECK_TOOL,
		       name_of(a));
	else if (status == AOF_REPLAY_UNKNOWN)
		refuse(l, "Unknown command '%s' reading the append only file %s",
		       a->replay.applier.name, name_of(a));
	else if (status == AOF_REPLAY_FAILED)
		refuse(l, "Command '%s' failed reading the append only file %s: %s",
		       a->replay.applier.name, name_of(a), a->replay.applier.error);
}

/* This position holds only if no command follows, because another server may have written it. */
static void
take_position(struct aof_load *a, const struct rdb_keys *keys)
{
	memcpy(a->position.id, keys->history.id, sizeof(a->position.id));
	a->position.offset = (uint64_t)keys->history.offset;
	a->position.epoch = (uint64_t)keys->history.sync_epoch;
	a->db = keys->history.db;
	if (a->position.epoch != 0) { /* it also holds if the next file is cut before its mark */
		a->replay.position = a->position;
		a->replay.position.awaits_mark = true;
	}
}

/* The reader gets the size of the file, so that a damaged length is not taken for a large value. */
static void
begin_rdb(const struct persist_lcore *l, struct aof_load *a)
{
	struct rdb_keys *keys = l->node->load.keys;
	struct rdb_limits limits = keys->reader.limits;
	limits.size = a->files[a->next].size;
	rdb_reader_init(&keys->reader, &limits, keys->scratch, sizeof(keys->scratch));
	a->stage = STAGE_RDB;
}

/* As in Redis, keys that have expired are loaded too, because commands may follow for them. */
static void
take_rdb(struct persist_lcore *l, struct aof_load *a, struct span *in)
{
	struct rdb_keys *keys = l->node->load.keys;
	char text[RDB_LOAD_REASON_MAX];
	keys->dead_ms = 0;
	const char *reason = rdb_load_take(l, in, text);
	if (reason != NULL) {
		refuse(l, "Error reading the RDB base file %s, AOF loading aborted: %s", name_of(a),
		       reason);
	} else if (keys->done) {
		if (rdb_keys_have_history(keys))
			take_position(a, keys);
		begin_commands(l, a, rdb_reader_used(&keys->reader));
	}
}

static void
take_piece(struct persist_lcore *l, struct aof_load *a)
{
	struct file_pieces *pieces = &l->node->pieces;
	int result = file_pieces_next(pieces)->job.result;
	struct span rest = file_pieces_rest(pieces), in = rest;
	if (a->stage == STAGE_FIRST) {
		bool is_rdb = span_begins(in, SPAN("REDIS")) || span_begins(in, SPAN("VALKEY")) ||
			      span_begins(in, SPAN(RDB_MAGIC_COMPRESSED));
		begin_commands(l, a, 0);
		if (a->next == 0 && (is_rdb || a->rdb_path[0] != '\0'))
			begin_rdb(l, a);
		if (a->next == 0)
			l->node->group->from_redis = aof_commands_are_from_redis(in);
	}
	if (result < 0) {
		refuse(l, "Unrecoverable error reading the append only file %s: %s", name_of(a),
		       strerrordesc_np(-result));
	} else if (a->stage == STAGE_RDB) {
		take_rdb(l, a, &in);
	} else if (in.len == 0) {
		on_end_of_file(l, a);
	} else {
		check_replay(l, a, aof_replay_add(&a->replay, in));
		in.len = 0;
	}
	atomic_fetch_add_explicit(&l->node->load.taken_in, rest.len - in.len, memory_order_relaxed);
	file_pieces_used(pieces, in.len);
}

/* ---- the end ---- */

/* Writes the base of a folder that has no keys yet, and returns its length. */
static size_t
write_empty_rdb(const struct persist_lcore *l, uint8_t *at)
{
	size_t len = snapshot_header(l, NULL, SNAPSHOT_FOR_POLLIS, at);
	return len + rdb_footer(at + len, RDB_OF_FILE, crc64(0, at, len));
}

/* Adds the evidence of the record of an orderly shutdown to that of the checksums. */
static enum aof_verdict
verdict_of(const struct persist_lcore *l, const struct aof_load *a)
{
	const struct aof_checksum *checksum = &a->replay.checksum;
	if (checksum->verdict == AOF_DAMAGED || !a->was_closed)
		return checksum->verdict;
	if (a->closed.size != l->node->load.size)
		return AOF_EDITED;
	if (checksum->verdict != AOF_SOUND || a->tear.is_kept)
		return checksum->verdict;
	return a->closed.checksum == checksum->file.crc ? AOF_SOUND : AOF_DAMAGED;
}

/* Tells edited files from damaged ones, and refuses damage that no operator has accepted. */
static void
check_for_changes(struct persist_lcore *l, const struct aof_load *a)
{
	struct aof *aof = l->node->aof;
	enum aof_verdict verdict = verdict_of(l, a);
	if (verdict > AOF_EDITED && !a->is_accepted)
		refuse_damage(l, a, "a checksum is wrong");
	if (has_failed(l) || l->node->load.again)
		return;
	aof->was_edited = verdict != AOF_SOUND || a->is_accepted;
	if (aof->was_edited)
		notes_add(l->notes, NOTE_WARNING,
			  "The append-only files were changed after this node wrote them. It "
			  "starts a "
			  "new replication history, so a full sync follows");
}

static void
open_for_writing(struct persist_lcore *l, struct aof_load *a)
{
	const struct config *config = server_config(l->server);
	struct aof *aof = l->node->aof;
	struct aof_order *order = &aof->writer.order;
	struct aof_first_base *first = &order->first_base;
	bool rewrites = snapshot_file_is_busy(&aof->rewrite.file);
	order->tear = a->tear;
	check_for_changes(l, a);
	if (has_failed(l))
		return;
	order->retracts =
		!l->node->load.again && !aof_whole_judge_files(l, &a->position, a->tear.is_kept);
	order->checksum = a->replay.checksum;
	if (rewrites) /* the earlier files are about to be replaced */
		order->checksum.earlier = (struct aof_digest){0};
	order->base = (struct aof_base){.as_commands = !config->aof_use_rdb_preamble &&
						       a->rdb_path[0] == '\0',
					.keeps_history = config->aof_disable_auto_gc,
					.sequel = rewrites ? AOF_SEQUEL_LISTED : AOF_SEQUEL_NONE};
	memcpy(first->rdb_path, a->rdb_path, sizeof(first->rdb_path));
	first->len = order->base.as_commands ? 0 : write_empty_rdb(l, first->bytes);
	aof->base_size = a->base_size;
	aof->listed_size = a->manifest.count + a->count > 0 ? l->node->load.size : first->len;
	if (a->tear.name[0] != '\0')
		aof->listed_size -= a->files[a->count - 1].size - a->tear.size;
	aof->listed_bytes = atomic_load(&aof->writer.bytes);
	aof_order(l, AOF_ORDER_OPEN);
	a->stage = STAGE_OPENING;
}

/* Offset 0 is left out, as in an RDB file: in a cluster it says that a node has no data. */
static void
describe_keys(const struct persist_lcore *l, const struct aof_load *a)
{
	struct rdb_keys *keys = l->node->load.keys;
	const struct aof_position *position = &a->position;
	keys->count = keyspace_count(server_keys(l->server));
	memcpy(keys->history.id, position->id, sizeof(keys->history.id));
	keys->history.offset = position->offset > 0 ? (int64_t)position->offset : -1;
	keys->history.db = a->db;
	keys->history.sync_epoch = (int64_t)position->epoch;
}

static void
finish(struct persist_lcore *l, struct aof_load *a)
{
	struct aof *aof = l->node->aof;
	bool resumes = a->resumes;
	if (a->stage == STAGE_OPENING && aof->writer.order.result < 0)
		refuse(l, "Can't open the append-only file in %s: %s", a->folder.path,
		       strerrordesc_np(-aof->writer.order.result));
	describe_keys(l, a);
	file_pieces_end(&l->node->pieces);
	reader_free(&a->replay.reader);
	l->node->replaced.has_folder = a->rdb_path[0] == '\0';
	aof_load_free(a);
	l->node->load.aof = NULL;
	rdb_load_end(l);
	if (!resumes || has_failed(l))
		return;
	if (l->node->load.is_damaged) {
		aof_set_state(l, AOF_WAITING);
		return;
	}
	aof_order(l, AOF_ORDER_RESUME);
	aof_set_state(l, AOF_ON);
	aof->feeds = true; /* aof_act() does not follow DEBUG LOADAOF */
}

/* ---- steps ---- */

void
aof_load_open_next(struct persist_lcore *l)
{
	struct aof_load *a = l->node->load.aof;
	struct file_pieces *pieces = &l->node->pieces;
	char path[DISK_PATH_MAX];
	if (a->stage == STAGE_BETWEEN && a->next < a->count && !pieces->open && !has_failed(l)) {
		aof_folder_path(&a->folder, name_of(a), path);
		if (!file_pieces_begin_reading(pieces, l->allocator,
					       a->rdb_path[0] != '\0' ? a->rdb_path : path))
			check_replay(l, a, AOF_REPLAY_NO_MEMORY);
		a->stage = STAGE_FIRST;
		a->file_began_us = server_now_us(l->server);
	}
}

bool
aof_load_has_step(const struct persist_lcore *l)
{
	const struct aof_load *a = l->node->load.aof;
	if (has_failed(l))
		return true;
	if (a->stage == STAGE_BETWEEN)
		return a->next == a->count;
	if (a->stage == STAGE_OPENING)
		return !l->node->aof->ordering;
	return a->replay.has_commands || a->replay.is_malformed ||
	       file_pieces_next(&l->node->pieces) != NULL;
}

void
aof_load_step(struct persist_lcore *l)
{
	struct aof_load *a = l->node->load.aof;
	if (has_failed(l) || a->stage == STAGE_OPENING ||
	    (a->stage == STAGE_BETWEEN && !a->resumes))
		finish(l, a);
	else if (a->stage == STAGE_BETWEEN)
		open_for_writing(l, a);
	else if (a->replay.has_commands)
		check_replay(l, a, aof_replay_run(l, &a->replay));
	else if (a->replay.is_malformed)
		on_malformed(l, a);
	else
		take_piece(l, a);
}

/* ---- DEBUG LOADAOF ---- */

static void
run_to_end(struct persist_lcore *l)
{
	struct persist *node = l->node;
	while (node->load.aof != NULL || node->pieces.open) {
		file_pieces_turn(&node->pieces);
		aof_collect(l);
		if (node->load.aof != NULL)
			aof_load_open_next(l);
		file_pieces_read_ahead(&node->pieces);
		if (node->load.aof != NULL && aof_load_has_step(l))
			aof_load_step(l);
		else
			relax_sleep_briefly();
	}
}

const char *
aof_load_again(void *persist_lcore)
{
	struct persist_lcore *l = persist_lcore;
	struct persist *node = l->node;
	if (!server_allows(l->server, ACTION_SAVE) || node->pieces.open ||
	    node->replaced.under_way || has_failed(l))
		return "LOADING Redis is loading the dataset in memory";
	struct aof_load *a = create(l);
	if (a == NULL)
		return "ERR out of memory for loading the append only file";
	node->load.again = true;
	a->resumes = aof_suspend(l);
	memory_flush(l->server);
	server_note_flush(l->server); /* slot migrations end */
	functions_clear(node->group);
	find_files(l, a);
	run_to_end(l);
	if (has_failed(l)) {
		node->load.found = true; /* the control lcore is told, and ends the node */
		node->load.mailed = false;
		return "ERR Error trying to load the AOF files, check server logs.";
	}
	node->load.again = false;
	if (node->aof->state == AOF_STARTING) /* its base has the keys from before */
		aof_break(node, 0);
	notes_add(l->notes, NOTE_WARNING, "Append Only File loaded by DEBUG LOADAOF");
	return NULL;
}
