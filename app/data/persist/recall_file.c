/* app/data/persist/recall_file.c - the note has a helper of its own, because that of a save may be
 * busy for minutes. */
#include "app/data/persist/recall_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/data/persist/persist.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"

#define SUFFIX    ".replicas"
#define TEMPORARY SUFFIX ".tmp"

constexpr size_t PATH_SIZE = DISK_PATH_MAX + sizeof(TEMPORARY);

static const char *
path_of(const struct recall_file *f, const char *suffix, char path[PATH_SIZE])
{
	snprintf(path, PATH_SIZE, "%s%s", f->rdb_path, suffix);
	return path;
}

static uint64_t
ns_of(struct statx_timestamp time)
{
	return ((uint64_t)time.tv_sec * 1000000000 + time.tv_nsec) & INT64_MAX;
}

/* The time of the last change of status is left out, because a platform may set the owner of all
 * files at each start. */
static struct recall_rdb
describe(int fd)
{
	struct statx file;
	if (fd < 0 || statx(fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, &file) < 0)
		return (struct recall_rdb){0};
	return (struct recall_rdb){
		.mark = file.stx_mask & STATX_BTIME ? ns_of(file.stx_btime)
						    : file.stx_ino & INT64_MAX,
		.size = file.stx_size,
		.written_ns = ns_of(file.stx_mtime),
	};
}

static struct recall_rdb
describe_path(const char *path)
{
	int fd = folder_open(path, O_PATH | O_CLOEXEC, 0);
	struct recall_rdb file = describe(fd);
	if (fd >= 0)
		close(fd);
	return file;
}

/* ---- on a helper, with the lock ---- */

static void
remove_note(const struct recall_file *f)
{
	char path[PATH_SIZE];
	if (folder_unlink(path_of(f, SUFFIX, path)) == 0)
		disk_sync_directory(path);
}

static int
write_note(struct recall_file *f, const char *temporary, const char *path)
{
	uint8_t text[RECALL_NOTE_MAX];
	folder_unlink(temporary); /* a crash may have left one */
	int fd = folder_open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	if (fd < 0)
		return -errno;
	f->note.mark = describe(fd).mark;
	int rc = disk_write_all(fd, text, recall_note_format(&f->note, text));
	if (rc == 0)
		rc = disk_sync(fd);
	close(fd);
	if (rc < 0)
		return rc;
	return folder_rename(temporary, path) < 0 ? -errno : disk_sync_directory(path);
}

static void
store(struct recall_file *f)
{
	char temporary[PATH_SIZE], path[PATH_SIZE];
	int rc = write_note(f, path_of(f, TEMPORARY, temporary), path_of(f, SUFFIX, path));
	if (rc == 0)
		return;
	folder_unlink(temporary);
	remove_note(f);
	log_warning("%s cannot be written: %s. After a crash, this node would not ask its replicas "
		    "for the writes since its last save",
		    path, strerrordesc_np(-rc));
}

/* Within one history only a save changes the RDB file of the note. Any other file that has taken
 * its place meanwhile is an operator's. */
static void
run(struct disk_job *job)
{
	struct recall_file *f = (struct recall_file *)job;
	struct recall_note *note = &f->note;
	pthread_mutex_lock(&f->lock);
	bool moves = strcmp(f->rdb_path, f->asked_rdb) != 0;
	if (note->history.count > 0 && (moves || f->asked.count == 0))
		remove_note(f);
	memcpy(f->rdb_path, f->asked_rdb, sizeof(f->rdb_path));
	if (moves || memcmp(note->history.id, f->asked.id, RECALL_ID_LEN) != 0)
		note->files[0] = note->files[1] = describe_path(f->rdb_path);
	note->history = f->asked;
	if (note->history.count > 0)
		store(f);
	pthread_mutex_unlock(&f->lock);
	job->result = 0;
}

int
recall_file_replace_rdb(struct recall_file *f, const char *temporary, const char *path)
{
	struct recall_rdb *files = f->note.files;
	pthread_mutex_lock(&f->lock);
	bool is_noted = f->note.history.count > 0 && strcmp(path, f->rdb_path) == 0;
	if (is_noted) {
		files[1] = describe_path(temporary);
		store(f);
	}
	bool is_renamed = folder_rename(temporary, path) == 0;
	int rc = is_renamed ? disk_sync_directory(path) : -errno;
	if (is_noted) {
		files[0] = files[1] = files[is_renamed];
		store(f);
	}
	pthread_mutex_unlock(&f->lock);
	return rc;
}

/* ---- data lcore 1, and the main thread ---- */

static bool
is_valid(struct recall_file *f, int fd)
{
	uint8_t text[RECALL_NOTE_MAX];
	struct recall_rdb *files = f->note.files, rdb = describe_path(f->rdb_path);
	ssize_t len = read(fd, text, sizeof(text));
	if (len <= 0 || !recall_note_parse((struct span){text, (size_t)len}, &f->note) ||
	    f->note.mark != describe(fd).mark ||
	    (memcmp(&files[0], &rdb, sizeof(rdb)) != 0 &&
	     memcmp(&files[1], &rdb, sizeof(rdb)) != 0))
		return false;
	files[0] = files[1] = rdb;
	return true;
}

bool
recall_file_open(struct persist_lcore *first, bool is_wanted)
{
	const struct config *config = server_config(first->server);
	struct recall_file *f = &first->node->recall;
	char path[PATH_SIZE];
	folder_path(f->rdb_path, config->dir, config->dbfilename);
	int fd = folder_open(path_of(f, SUFFIX, path), O_RDONLY | O_CLOEXEC, 0);
	if (fd < 0)
		return false;
	f->is_awaited = is_wanted && is_valid(f, fd);
	close(fd);
	if (is_wanted && !f->is_awaited)
		log_warning("%s is damaged, a copy, or of another RDB file. This node does not ask "
			    "its replicas for newer data",
			    path);
	if (!f->is_awaited) {
		f->note = (struct recall_note){0};
		remove_note(f);
	}
	f->asked = f->note.history;
	memcpy(f->asked_rdb, f->rdb_path, sizeof(f->asked_rdb));
	return f->is_awaited;
}

bool
recall_file_set(struct persist_lcore *first, const struct recall_history *history)
{
	const struct config *config = server_config(first->server);
	struct recall_file *f = &first->node->recall;
	char path[DISK_PATH_MAX];
	if (f->under_way && disk_done(f->disk) == nullptr)
		return false;
	f->under_way = false;
	if (history->count == 0 && f->asked.count == 0)
		return true;
	folder_path(path, config->dir, config->dbfilename);
	if (memcmp(history, &f->asked, sizeof(*history)) == 0 && strcmp(path, f->asked_rdb) == 0)
		return true;
	if (file_pieces_keeps(&first->node->pieces)) /* a full sync is replacing the RDB file */
		return false;
	if (f->disk == nullptr)
		f->disk = disk_create(&first->node->idles[0], false);
	if (f->disk == nullptr) /* the next call tries again */
		return true;
	f->asked = history->count > 0 ? *history : (struct recall_history){0};
	memcpy(f->asked_rdb, path, sizeof(f->asked_rdb));
	f->job.run = run;
	f->under_way = disk_submit(f->disk, &f->job);
	return false;
}

void
recall_file_close(struct persist *node)
{
	const struct shutdown *shutdown = &node->shutdown;
	struct recall_file *f = &node->recall;
	disk_destroy(f->disk);
	f->disk = nullptr;
	bool has_saved = !f->is_awaited && node->file.settled >= shutdown->save;
	bool is_orderly = shutdown->state == SHUTDOWN_DONE &&
			  (has_saved || (shutdown->words & SHUTDOWN_NOSAVE));
	if (f->note.history.count > 0 && (is_orderly || f->is_given_up))
		remove_note(f);
}
