/* app/data/persist/aof/aof_folder.c - each step opens the folder, reads the manifest, changes files
 * and writes the manifest back. The names and the order of lines are those of Redis's aof.c. */
#include "app/data/persist/aof/aof_folder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/data/persist/rdb/rdb_file.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "proto/aof/checksum.h"

#define INCR_SUFFIX   ".incr.aof"
#define NAME_SIZE     (CONFIG_TEXT_MAX + 32) /* of a name that may be too long for a file */
#define ENTRIES_ADDED 2                      /* by one step, at most */
#define FILE_MODE     (0666 & FOLDER_RIGHTS)
#define COPY_STEP     ((size_t)4 << 20)
#define RECORD_SIZE   64   /* of NAME.closed, at most */
#define SAMPLE_SIZE   4096 /* of each end of a file, in which a checksum is looked for */
#define APPENDS       (O_WRONLY | O_APPEND | O_CLOEXEC)

/* An open folder, during one step. */
struct visit {
	const struct aof_folder *folder;
	int dir;
	struct manifest manifest;
};

/* ---- names ---- */

void
aof_folder_init(struct aof_folder *folder, const struct config *config)
{
	char path[DISK_PATH_MAX];
	folder_path(path, config->dir, config->appenddirname);
	snprintf(folder->path, sizeof(folder->path), "%.*s", (int)sizeof(folder->path) - 1, path);
	snprintf(folder->name, sizeof(folder->name), "%s", config->appendfilename);
}

void
aof_folder_path(const struct aof_folder *folder, const char *name, char path[DISK_PATH_MAX])
{
	if (snprintf(path, DISK_PATH_MAX, "%s/%s", folder->path, name) >= DISK_PATH_MAX)
		path[0] = '\0';
}

static const char *
temporary_name(const struct aof_folder *folder, const char *kind, char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "temp-%s.%s", folder->name, kind);
	return name;
}

static const char *
manifest_name(const struct aof_folder *folder, char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "%s.manifest", folder->name);
	return name;
}

static const char *
record_name(const struct aof_folder *folder, char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "%s.closed", folder->name);
	return name;
}

static const char *
accept_name(const struct aof_folder *folder, char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "%s" AOF_ACCEPT_SUFFIX, folder->name);
	return name;
}

void
aof_folder_received_base(const struct aof_folder *folder, char path[DISK_PATH_MAX])
{
	char name[NAME_SIZE];
	aof_folder_path(folder, temporary_name(folder, "received", name), path);
}

void
aof_folder_temporary_base(const struct aof_folder *folder, char path[DISK_PATH_MAX])
{
	char name[NAME_SIZE];
	aof_folder_path(folder, temporary_name(folder, "base", name), path);
}

static bool
has_incr_suffix(const char *name)
{
	size_t len = strlen(name), suffix = strlen(INCR_SUFFIX);
	return len >= suffix && strcmp(name + len - suffix, INCR_SUFFIX) == 0;
}

/* Returns errno as a result, which is never taken for success. */
static int
last_error(void)
{
	int rc = -errno;
	return rc < 0 ? rc : -EIO;
}

/* Logs that an action on a file has failed with errno, and returns that as a result. */
static int
fail(const struct aof_folder *folder, const char *action, const char *name)
{
	int rc = last_error();
	log_warning("Can't %s the append-only file %s/%s: %s", action, folder->path, name,
		    strerrordesc_np(-rc));
	return rc;
}

/* ---- the manifest in memory ---- */

static struct manifest_entry *
last_of(const struct manifest *manifest, enum manifest_type type)
{
	for (size_t i = manifest->count; i-- > 0;)
		if (manifest->entries[i].type == type)
			return &manifest->entries[i];
	return NULL;
}

bool
aof_folder_lists_keys(const struct manifest *manifest)
{
	return last_of(manifest, MANIFEST_BASE) != NULL || last_of(manifest, MANIFEST_INCR) != NULL;
}

/* Names the next base or incr file. History files count too, because they still exist. */
static int
name_next(const struct visit *v, enum manifest_type type, const char *suffix,
	  struct manifest_entry *next)
{
	*next = (struct manifest_entry){.type = type, .seq = 1};
	for (size_t i = 0; i < v->manifest.count; i++) {
		const struct manifest_entry *e = &v->manifest.entries[i];
		bool is_incr = e->type == MANIFEST_INCR ||
			       (e->type == MANIFEST_HISTORY && has_incr_suffix(e->name));
		if (is_incr == (type == MANIFEST_INCR) && e->seq >= next->seq)
			next->seq = e->seq + 1;
	}
	if (snprintf(next->name, sizeof(next->name), "%s.%ld%s", v->folder->name, next->seq,
		     suffix) < (int)sizeof(next->name))
		return 0;
	errno = ENAMETOOLONG;
	return fail(v->folder, "create", next->name);
}

static void
insert(struct manifest *manifest, size_t at, const struct manifest_entry *entry)
{
	struct manifest_entry *entries = manifest->entries;
	memmove(entries + at + 1, entries + at, (manifest->count++ - at) * sizeof(*entries));
	entries[at] = *entry;
}

static struct manifest_entry
take_out(struct manifest *manifest, struct manifest_entry *entry)
{
	struct manifest_entry taken = *entry;
	size_t behind = --manifest->count - (size_t)(entry - manifest->entries);
	memmove(entry, entry + 1, behind * sizeof(*entry));
	return taken;
}

/* Makes all files of a type history. They go to the front, and keep their order. */
static void
retire(struct manifest *manifest, enum manifest_type type)
{
	struct manifest_entry *entry;
	while ((entry = last_of(manifest, type)) != NULL) {
		struct manifest_entry retired = take_out(manifest, entry);
		retired.type = MANIFEST_HISTORY;
		insert(manifest, 0, &retired);
	}
}

/* ---- the manifest on disk ---- */

static int
parse(struct span text, const char *path, struct manifest *manifest, char error[AOF_ERROR_MAX])
{
	size_t line;
	manifest->entries =
		calloc(manifest_entries_max(text) + ENTRIES_ADDED, sizeof(*manifest->entries));
	if (manifest->entries == NULL) {
		snprintf(error, AOF_ERROR_MAX, "Out of memory for the AOF manifest %.400s", path);
		return -ENOMEM;
	}
	enum manifest_status status = manifest_parse(text, manifest, &line);
	if (status == MANIFEST_OK)
		return 0;
	snprintf(error, AOF_ERROR_MAX,
		 "*** FATAL AOF MANIFEST FILE ERROR *** in line %zu of %.300s: %s", line, path,
		 manifest_status_text(status));
	return -EINVAL;
}

int
aof_folder_read(const struct aof_folder *folder, struct manifest *manifest,
		char error[AOF_ERROR_MAX])
{
	char name[NAME_SIZE], path[sizeof(folder->path) + NAME_SIZE];
	size_t len = 0;
	*manifest = (struct manifest){0};
	snprintf(path, sizeof(path), "%s/%s", folder->path, manifest_name(folder, name));
	int fd = folder_open(path, O_RDONLY | O_CLOEXEC, 0);
	if (fd < 0 && errno == ENOENT)
		return parse(SPAN("#"), path, manifest, error); /* a comment lists nothing */
	uint8_t *text = fd >= 0 ? disk_read_file(fd, &len) : NULL;
	int rc = text != NULL ? parse((struct span){text, len}, path, manifest, error)
			      : last_error();
	if (text == NULL)
		snprintf(error, AOF_ERROR_MAX,
			 "Fatal error: can't open the AOF manifest file %.300s for reading: %s",
			 path, strerrordesc_np(-rc));
	free(text);
	if (fd >= 0)
		close(fd);
	return rc;
}

static int
sync_names(const struct visit *v)
{
	return disk_sync_names(v->dir) == 0
		       ? 0
		       : fail(v->folder, "sync the folder of", v->folder->name);
}

static int
rename_file(const struct visit *v, const char *from, const char *to)
{
	return renameat(v->dir, from, v->dir, to) == 0 ? 0 : fail(v->folder, "rename", from);
}

/* Creates a file with these bytes, and syncs them. */
static int
write_file(const struct visit *v, const char *name, struct span bytes)
{
	int fd = openat(v->dir, name, APPENDS | O_CREAT | O_TRUNC, FILE_MODE);
	if (fd < 0)
		return fail(v->folder, "create", name);
	int rc = 0;
	if (disk_write_all(fd, bytes.at, bytes.len) < 0 || disk_sync(fd) < 0)
		rc = fail(v->folder, "write", name);
	close(fd);
	return rc;
}

/* Creates a file with the bytes of another from an offset on, and syncs them. Nothing is logged. */
static int
copy_file(int from_dir, const char *from, off_t offset, int to_dir, const char *to)
{
	int in = from_dir == AT_FDCWD ? folder_open(from, O_RDONLY | O_CLOEXEC, 0)
				      : openat(from_dir, from, O_RDONLY | O_CLOEXEC);
	if (in < 0)
		return last_error();
	int out = openat(to_dir, to, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
	ssize_t len = out < 0 ? -1 : 1;
	while (len > 0)
		len = sendfile(out, in, &offset, COPY_STEP);
	int rc = len < 0 ? last_error() : disk_sync(out);
	close(in);
	if (out >= 0)
		close(out);
	if (rc < 0)
		unlinkat(to_dir, to, 0);
	return rc;
}

/* Syncs the names of the listed files, and then replaces the manifest. If that fails, the old one
 * is still in force. */
static int
replace_manifest(const struct visit *v)
{
	char temporary[NAME_SIZE], name[NAME_SIZE];
	char *text = malloc((v->manifest.count + 1) * MANIFEST_LINE_MAX);
	size_t len = 0, line = 1;
	for (size_t i = 0; text != NULL && line > 0 && i < v->manifest.count; i++) {
		line = manifest_format(&v->manifest.entries[i], text + len);
		len += line;
	}
	errno = text == NULL ? ENOMEM : ENAMETOOLONG;
	int rc = text != NULL && line > 0
			 ? sync_names(v)
			 : fail(v->folder, "write", manifest_name(v->folder, name));
	if (rc == 0)
		rc = write_file(v, temporary_name(v->folder, "manifest", temporary),
				(struct span){(uint8_t *)text, len});
	free(text);
	return rc == 0 ? rename_file(v, temporary, manifest_name(v->folder, name)) : rc;
}

static int
store_manifest(const struct visit *v)
{
	int rc = replace_manifest(v);
	return rc == 0 ? sync_names(v) : rc;
}

/* ---- steps ---- */

int
aof_folder_make(const struct aof_folder *folder)
{
	int rc = folder_mkdir(folder->path, 0755) == 0 || errno == EEXIST ? 0 : -errno;
	if (rc == 0) /* also if it exists: another thread may just have made it */
		rc = disk_sync_directory(folder->path);
	if (rc < 0)
		log_warning("Can't open or create append-only dir %s: %s", folder->path,
			    strerrordesc_np(-rc));
	return rc;
}

/* Begins a step. leave() must follow, also after a failure. */
static int
enter(struct visit *v, const struct aof_folder *folder)
{
	char error[AOF_ERROR_MAX];
	*v = (struct visit){.folder = folder};
	v->dir = folder_open(folder->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
	if (v->dir < 0)
		return fail(folder, "open the folder of", folder->name);
	int rc = aof_folder_read(folder, &v->manifest, error);
	if (rc < 0)
		log_warning("%s", error);
	return rc;
}

static int
leave(struct visit *v, int result)
{
	free(v->manifest.entries);
	if (v->dir >= 0)
		close(v->dir);
	return result;
}

bool
aof_folder_test_files(const struct aof_folder *folder,
		      bool (*test)(const void *owner, const char *path), const void *owner)
{
	char error[AOF_ERROR_MAX], path[DISK_PATH_MAX];
	struct manifest manifest;
	bool pass =
		aof_folder_read(folder, &manifest, error) == 0 && aof_folder_lists_keys(&manifest);
	for (size_t i = 0; pass && i < manifest.count; i++) {
		aof_folder_path(folder, manifest.entries[i].name, path);
		pass = manifest.entries[i].type == MANIFEST_HISTORY || test(owner, path);
	}
	free(manifest.entries);
	return pass;
}

bool
aof_folder_has_commands(const struct aof_folder *folder)
{
	DIR *dir = folder_opendir(folder->path);
	const struct dirent *entry;
	size_t len = strlen(folder->name);
	struct stat file;
	bool found = false;
	if (dir == NULL)
		return false;
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): a stream of our own */
	while (!found && (entry = readdir(dir)) != NULL) {
		const char *name = entry->d_name;
		found = strncmp(name, folder->name, len) == 0 && name[len] == '.' &&
			strcmp(name + len + 1 + strspn(name + len + 1, "0123456789"),
			       INCR_SUFFIX) == 0 &&
			fstatat(dirfd(dir), name, &file, 0) == 0 && file.st_size > 0;
	}
	closedir(dir);
	return found;
}

int
aof_folder_close(const struct aof_folder *folder, uint64_t checksum)
{
	char temporary[NAME_SIZE], name[NAME_SIZE], text[RECORD_SIZE];
	struct visit v;
	uint64_t size = 0;
	int rc = enter(&v, folder);
	for (size_t i = 0; rc == 0 && i < v.manifest.count; i++) {
		const struct manifest_entry *entry = &v.manifest.entries[i];
		struct stat file = {.st_size = 0};
		if (entry->type != MANIFEST_HISTORY && fstatat(v.dir, entry->name, &file, 0) < 0)
			rc = fail(folder, "find", entry->name);
		size += (uint64_t)file.st_size;
	}
	const struct manifest_entry *incr = last_of(&v.manifest, MANIFEST_INCR);
	snprintf(text, sizeof(text), "%lu %016lx %ld\n", size, checksum,
		 incr != NULL ? incr->seq : 0);
	if (rc == 0)
		rc = write_file(&v, temporary_name(folder, "closed", temporary), span_of(text));
	if (rc == 0)
		rc = rename_file(&v, temporary, record_name(folder, name));
	return leave(&v, rc == 0 ? sync_names(&v) : rc);
}

bool
aof_folder_read_record(const struct aof_folder *folder, struct aof_record *record)
{
	char name[NAME_SIZE], path[DISK_PATH_MAX], text[RECORD_SIZE] = "", *end;
	aof_folder_path(folder, record_name(folder, name), path);
	int fd = folder_open(path, O_RDONLY | O_CLOEXEC, 0);
	if (fd < 0)
		return false;
	ssize_t len = read(fd, text, sizeof(text) - 1);
	close(fd);
	record->size = strtoull(text, &end, 10);
	record->checksum = strtoull(end, &end, 16);
	record->seq = strtoll(end, &end, 10);
	return len > 0 && *end == '\n';
}

bool
aof_folder_is_accepted(const struct aof_folder *folder)
{
	char name[NAME_SIZE], path[DISK_PATH_MAX];
	aof_folder_path(folder, accept_name(folder, name), path);
	return folder_access(path, F_OK) == 0;
}

static bool
has_checksum_at(int fd, off_t offset)
{
	static const char line[] = "\r\n" AOF_CHECKSUM_PREFIX;
	char bytes[SAMPLE_SIZE];
	ssize_t len = pread(fd, bytes, sizeof(bytes), offset);
	return len > 0 && memmem(bytes, (size_t)len, line, strlen(line)) != NULL;
}

bool
aof_folder_has_checksums(const struct aof_folder *folder, const struct manifest *manifest)
{
	char path[DISK_PATH_MAX];
	bool found = false;
	for (size_t i = 0; !found && i < manifest->count; i++) {
		aof_folder_path(folder, manifest->entries[i].name, path);
		int fd = folder_open(path, O_RDONLY | O_CLOEXEC, 0);
		if (fd < 0)
			continue;
		found = has_checksum_at(fd, 0) ||
			has_checksum_at(fd, lseek(fd, -SAMPLE_SIZE, SEEK_END));
		close(fd);
	}
	return found;
}

/* The caller syncs the names before it changes a listed file or the manifest. */
static int
remove_record(const struct visit *v)
{
	char name[NAME_SIZE];
	if ((unlinkat(v->dir, record_name(v->folder, name), 0) < 0 && errno != ENOENT) ||
	    (unlinkat(v->dir, accept_name(v->folder, name), 0) < 0 && errno != ENOENT))
		return fail(v->folder, "remove", name);
	return 0;
}

/* The manifest is written first, so that an upgrade which is interrupted can be continued. */
static int
move_in(struct visit *v, const char *old)
{
	struct manifest_entry base = {.seq = 1, .type = MANIFEST_BASE};
	const char *name = v->folder->name;
	char path[DISK_PATH_MAX];
	aof_folder_path(v->folder, name, path);
	snprintf(base.name, sizeof(base.name), "%s", name);
	v->manifest.count = 0;
	insert(&v->manifest, 0, &base);
	int rc = store_manifest(v);
	if (rc == 0 && folder_rename(old, path) < 0)
		rc = fail(v->folder, "move the old file to", name);
	if (rc == 0)
		rc = sync_names(v);
	if (rc == 0)
		log_notice(
			"Successfully migrated an old-style AOF file (%s) into the AOF directory "
			"(%s).",
			name, v->folder->path);
	return rc;
}

int
aof_folder_upgrade(const struct aof_folder *folder, const char *dir)
{
	char old[DISK_PATH_MAX];
	struct stat file;
	struct visit v;
	folder_path(old, dir, folder->name);
	if (folder_stat(old, &file) < 0 || !S_ISREG(file.st_mode))
		return 0;
	int rc = aof_folder_make(folder);
	if (rc < 0)
		return rc;
	rc = enter(&v, folder);
	if (rc < 0 || last_of(&v.manifest, MANIFEST_INCR) != NULL)
		return leave(&v, rc);
	const struct manifest_entry *base = last_of(&v.manifest, MANIFEST_BASE);
	if (base == NULL || (strcmp(base->name, folder->name) == 0 &&
			     faccessat(v.dir, base->name, F_OK, 0) < 0 && errno == ENOENT))
		rc = move_in(&v, old);
	return leave(&v, rc);
}

static bool
is_in_use(const struct manifest *manifest, const char *name)
{
	for (size_t i = 0; i < manifest->count; i++)
		if (manifest->entries[i].type != MANIFEST_HISTORY &&
		    strcmp(manifest->entries[i].name, name) == 0)
			return true;
	return false;
}

static int
delete_history(struct visit *v)
{
	struct manifest_entry *entry;
	size_t count = v->manifest.count;
	while ((entry = last_of(&v->manifest, MANIFEST_HISTORY)) != NULL) {
		struct manifest_entry old = take_out(&v->manifest, entry);
		log_notice("Removing the history file %s in the background", old.name);
		if (!is_in_use(&v->manifest, old.name) && unlinkat(v->dir, old.name, 0) < 0 &&
		    errno != ENOENT)
			fail(v->folder, "remove", old.name);
	}
	return v->manifest.count < count && v->manifest.count > 0 ? store_manifest(v) : 0;
}

int
aof_folder_clean(const struct aof_folder *folder)
{
	struct visit v;
	if (folder_access(folder->path, F_OK) < 0)
		return 0;
	int rc = enter(&v, folder);
	return leave(&v, rc == 0 ? delete_history(&v) : rc);
}

int
aof_folder_retire(const struct aof_folder *folder)
{
	char name[NAME_SIZE];
	struct visit v;
	int rc = enter(&v, folder);
	if (rc == 0)
		rc = remove_record(&v);
	if (rc < 0)
		return leave(&v, rc);
	retire(&v.manifest, MANIFEST_BASE);
	retire(&v.manifest, MANIFEST_INCR);
	rc = store_manifest(&v);
	/* Without a manifest, an incr file that a power failure brings back would be damage. */
	if (rc == 0 && delete_history(&v) == 0 && sync_names(&v) == 0 &&
	    !aof_folder_has_commands(folder))
		unlinkat(v.dir, manifest_name(folder, name), 0);
	return leave(&v, rc);
}

/* Creates the next incr file and lists it. occasion is for the log. */
static int
add_incr(struct visit *v, const char *occasion)
{
	struct manifest_entry incr;
	int rc = name_next(v, MANIFEST_INCR, INCR_SUFFIX, &incr);
	if (rc < 0)
		return rc;
	int fd = openat(v->dir, incr.name, APPENDS | O_CREAT | O_TRUNC, FILE_MODE);
	if (fd < 0)
		return fail(v->folder, "create", incr.name);
	insert(&v->manifest, v->manifest.count, &incr);
	/* A file of this name may have existed, so its new size is synced. */
	rc = disk_sync(fd) == 0 ? store_manifest(v) : fail(v->folder, "sync", incr.name);
	if (rc < 0) {
		close(fd);
		return rc;
	}
	log_notice("Creating AOF incr file %s on %s", incr.name, occasion);
	return fd;
}

static const char *
base_suffix(const struct aof_base *base)
{
	return base->as_commands ? ".base.aof" : ".base.rdb";
}

static int
add_first_base(struct visit *v, const struct aof_base *base, const struct aof_first_base *first)
{
	struct manifest_entry entry;
	int rc = name_next(v, MANIFEST_BASE, base_suffix(base), &entry);
	if (rc == 0 && first->rdb_path[0] != '\0') {
		errno = -copy_file(AT_FDCWD, first->rdb_path, 0, v->dir, entry.name);
		rc = errno != 0 ? fail(v->folder, "create", entry.name) : 0;
	} else if (rc == 0) {
		rc = write_file(v, entry.name, (struct span){first->bytes, first->len});
	}
	if (rc < 0)
		return rc;
	insert(&v->manifest, 0, &entry);
	log_notice("Creating AOF base file %s on server start", entry.name);
	return 0;
}

static int
keep_damaged(const struct visit *v, const struct aof_tear *tear)
{
	char name[sizeof(tear->name) + sizeof(AOF_DAMAGED_SUFFIX)];
	snprintf(name, sizeof(name), "%s" AOF_DAMAGED_SUFFIX, tear->name);
	errno = -copy_file(v->dir, tear->name, (off_t)tear->size, v->dir, name);
	return errno != 0 ? fail(v->folder, "create", name) : sync_names(v);
}

/* Cuts off a torn tail, and syncs what a killed process may have left in the page cache. */
static int
settle_files(const struct visit *v, const struct aof_tear *tear)
{
	int rc = tear->is_kept ? keep_damaged(v, tear) : 0;
	for (size_t i = 0; rc == 0 && i < v->manifest.count; i++) {
		const struct manifest_entry *entry = &v->manifest.entries[i];
		bool is_torn = strcmp(entry->name, tear->name) == 0;
		if (entry->type == MANIFEST_HISTORY)
			continue;
		int fd = openat(v->dir, entry->name, (is_torn ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
		if (fd < 0)
			return fail(v->folder, "open", entry->name);
		if ((is_torn && ftruncate(fd, (off_t)tear->size) < 0) || disk_sync(fd) < 0)
			rc = fail(v->folder, is_torn ? "truncate" : "sync", entry->name);
		close(fd);
	}
	if (rc == 0)
		rc = remove_record(v);
	return rc == 0 ? sync_names(v) : rc;
}

static int
open_last_incr(struct visit *v, const struct aof_base *base, const struct aof_first_base *first)
{
	const struct manifest_entry *incr = last_of(&v->manifest, MANIFEST_INCR);
	if (incr == NULL) {
		bool has_base = last_of(&v->manifest, MANIFEST_BASE) != NULL;
		int rc = has_base ? 0 : add_first_base(v, base, first);
		return rc == 0 ? add_incr(v, "server start") : rc;
	}
	int fd = openat(v->dir, incr->name, APPENDS);
	if (fd < 0)
		return fail(v->folder, "open", incr->name);
	log_notice("Opening AOF incr file %s on server start", incr->name);
	return fd;
}

int
aof_folder_open(const struct aof_folder *folder, const struct aof_tear *tear,
		const struct aof_base *base, const struct aof_first_base *first)
{
	char name[NAME_SIZE];
	struct visit v;
	int rc = aof_folder_make(folder);
	if (rc < 0)
		return rc;
	rc = enter(&v, folder);
	if (rc == 0)
		rc = settle_files(&v, tear);
	if (rc < 0)
		return leave(&v, rc);
	if (base->sequel == AOF_SEQUEL_NONE) { /* no rewrite is under way: these are leftovers */
		unlinkat(v.dir, temporary_name(folder, "base", name), 0);
		unlinkat(v.dir, temporary_name(folder, "received", name), 0);
		unlinkat(v.dir, temporary_name(folder, "incr", name), 0);
	}
	if (!base->keeps_history)
		delete_history(&v); /* a full disk must not keep the node from starting */
	return leave(&v, open_last_incr(&v, base, first));
}

int
aof_folder_rotate(const struct aof_folder *folder)
{
	char name[NAME_SIZE];
	struct visit v;
	int rc = enter(&v, folder);
	if (rc == 0 && last_of(&v.manifest, MANIFEST_INCR) == NULL) {
		errno = ENOENT;
		rc = fail(folder, "find", manifest_name(folder, name));
	}
	return leave(&v, rc == 0 ? add_incr(&v, "background rewrite") : rc);
}

int
aof_folder_start(const struct aof_folder *folder)
{
	char name[NAME_SIZE], path[DISK_PATH_MAX];
	int rc = aof_folder_make(folder);
	if (rc < 0)
		return rc;
	aof_folder_path(folder, temporary_name(folder, "incr", name), path);
	folder_unlink(path); /* a new file, so that a power failure cannot bring old bytes back */
	int fd = folder_open(path, APPENDS | O_CREAT | O_EXCL, FILE_MODE);
	if (fd < 0)
		return fail(folder, "create", name);
	log_notice("Creating AOF incr file %s on background rewrite", name);
	return fd;
}

void
aof_folder_abandon(const struct aof_folder *folder)
{
	char name[NAME_SIZE], path[DISK_PATH_MAX];
	aof_folder_path(folder, temporary_name(folder, "incr", name), path);
	if (folder_unlink(path) == 0)
		log_notice("Removing the temp incr aof file %s in the background", name);
}

int
aof_folder_extend_base(const struct aof_folder *folder, struct span bytes)
{
	char path[DISK_PATH_MAX];
	aof_folder_temporary_base(folder, path);
	int fd = folder_open(path, APPENDS, 0), rc = 0;
	if (fd < 0 || disk_write_all(fd, bytes.at, bytes.len) < 0 || disk_sync(fd) < 0)
		rc = fail(folder, "write the base of", folder->name);
	if (fd >= 0)
		close(fd);
	return rc;
}

/* Makes a received snapshot the temporary base. If there is another file or none, the snapshot has
 * not been stored. Before the base of a rewrite, such a file is a leftover. */
static int
take_received(const struct visit *v, uint64_t size)
{
	char received[NAME_SIZE], name[NAME_SIZE];
	struct stat file;
	temporary_name(v->folder, "received", received);
	if (size > 0 && fstatat(v->dir, received, &file, 0) == 0 && (uint64_t)file.st_size == size)
		return rename_file(v, received, temporary_name(v->folder, "base", name));
	unlinkat(v->dir, received, 0);
	errno = ENOENT;
	return size > 0 ? fail(v->folder, "find", received) : 0;
}

/* Gives the base's incr file its name if it has none, and takes it out of the manifest if it is
 * listed. */
static int
take_sequel(struct visit *v, enum aof_sequel sequel, struct manifest_entry *incr)
{
	char name[NAME_SIZE];
	struct manifest_entry *last = last_of(&v->manifest, MANIFEST_INCR);
	if (sequel == AOF_SEQUEL_TEMPORARY) {
		int rc = name_next(v, MANIFEST_INCR, INCR_SUFFIX, incr);
		return rc == 0 ? rename_file(v, temporary_name(v->folder, "incr", name), incr->name)
			       : rc;
	}
	if (sequel == AOF_SEQUEL_LISTED && last == NULL) {
		errno = ENOENT;
		return fail(v->folder, "find", manifest_name(v->folder, name));
	}
	if (sequel == AOF_SEQUEL_LISTED)
		*incr = take_out(&v->manifest, last);
	return 0;
}

static int
list_base(struct visit *v, const struct aof_base *base)
{
	char name[NAME_SIZE];
	struct manifest_entry entry, incr;
	int rc = name_next(v, MANIFEST_BASE, base_suffix(base), &entry);
	if (rc == 0)
		rc = take_sequel(v, base->sequel, &incr);
	if (rc != 0)
		return rc;
	retire(&v->manifest, MANIFEST_BASE);
	retire(&v->manifest, MANIFEST_INCR);
	insert(&v->manifest, 0, &entry);
	if (base->sequel != AOF_SEQUEL_NONE)
		insert(&v->manifest, v->manifest.count, &incr);
	rc = rename_file(v, temporary_name(v->folder, "base", name), entry.name);
	if (rc == 0)
		rc = replace_manifest(v);
	if (rc == 0)
		return sync_names(v);
	unlinkat(v->dir, entry.name, 0);
	if (base->sequel == AOF_SEQUEL_TEMPORARY)
		unlinkat(v->dir, incr.name, 0);
	return rc;
}

int
aof_folder_install(const struct aof_folder *folder, const struct aof_base *base)
{
	struct visit v;
	int rc = enter(&v, folder);
	if (rc == 0)
		rc = take_received(&v, base->received_size);
	if (rc == 0)
		rc = remove_record(&v);
	if (rc == 0)
		rc = list_base(&v, base);
	if (rc == 0 && !base->keeps_history)
		delete_history(&v); /* after a failure the next rewrite or start tries again */
	return leave(&v, rc);
}

static int
keep_file(const struct visit *v, int to_dir, const char *name)
{
	if (linkat(v->dir, name, to_dir, name, AT_SYMLINK_FOLLOW) == 0)
		return 0;
	return copy_file(v->dir, name, 0, to_dir, name);
}

/* The manifest comes last, so a copy that has one is complete. */
static int
keep_files(const struct visit *v, DIR *to)
{
	char name[NAME_SIZE];
	const struct dirent *entry;
	int rc = 0;
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): a stream of our own */
	while ((entry = readdir(to)) != NULL)
		if (entry->d_type != DT_DIR && unlinkat(dirfd(to), entry->d_name, 0) < 0 &&
		    errno != EISDIR)
			return last_error();
	for (size_t i = 0; rc == 0 && i < v->manifest.count; i++)
		if (v->manifest.entries[i].type != MANIFEST_HISTORY)
			rc = keep_file(v, dirfd(to), v->manifest.entries[i].name);
	if (rc == 0)
		rc = keep_file(v, dirfd(to), manifest_name(v->folder, name));
	return rc == 0 ? disk_sync_names(dirfd(to)) : rc;
}

/* A symbolic link could lead to files that are not ours to remove. */
static int
open_copy(const char *path)
{
	if (folder_mkdir(path, 0755) < 0 && errno != EEXIST)
		return -1;
	return folder_open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
}

int
aof_folder_keep(const struct aof_folder *folder, const char *path)
{
	struct visit v;
	int rc = enter(&v, folder);
	if (rc < 0)
		return leave(&v, rc);
	int fd = open_copy(path);
	DIR *to = fd >= 0 ? fdopendir(fd) : NULL;
	if (to == NULL) {
		rc = last_error();
		if (fd >= 0)
			close(fd);
		return leave(&v, rc);
	}
	rc = keep_files(&v, to);
	closedir(to);
	return leave(&v, rc == 0 ? disk_sync_directory(path) : rc);
}

static int
move_file(int from_dir, int to_dir, const char *name)
{
	if (renameat(from_dir, name, to_dir, name) == 0 || errno == ENOENT)
		return 0;
	int rc = copy_file(from_dir, name, 0, to_dir, name);
	return rc == 0 && unlinkat(from_dir, name, 0) < 0 ? last_error() : rc;
}

/* The manifest goes last, so what an interruption leaves does not load either. */
static int
move_files(const struct aof_folder *folder, DIR *from, int to_dir)
{
	char manifest[NAME_SIZE];
	const struct dirent *entry;
	size_t len = strlen(folder->name);
	int rc = 0;
	manifest_name(folder, manifest);
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): a stream of our own */
	while (rc == 0 && (entry = readdir(from)) != NULL) {
		const char *name = entry->d_name;
		if (strncmp(name, folder->name, len) == 0 &&
		    (name[len] == '.' || name[len] == '\0') && strcmp(name, manifest) != 0)
			rc = move_file(dirfd(from), to_dir, name);
	}
	if (rc == 0)
		rc = move_file(dirfd(from), to_dir, manifest);
	if (rc == 0)
		rc = disk_sync_names(to_dir);
	return rc == 0 ? disk_sync_names(dirfd(from)) : rc;
}

int
aof_folder_move(const struct aof_folder *folder, const char *path)
{
	DIR *from = folder_opendir(folder->path);
	if (from == NULL)
		return last_error();
	int to_dir = open_copy(path);
	int rc = to_dir < 0 ? last_error() : disk_sync_directory(path);
	if (rc == 0)
		rc = move_files(folder, from, to_dir);
	if (to_dir >= 0)
		close(to_dir);
	closedir(from);
	return rc;
}
