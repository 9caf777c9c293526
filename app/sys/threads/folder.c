/* app/sys/threads/folder.c - a table of open folders. Each call counts as a user of its folder, so
 * the lock is never held while a thread waits for the disk. */
#include "app/sys/threads/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "proto/base/assert.h"

struct folder {
	char name[DISK_PATH_MAX]; /* empty: the entry is free */
	char alias[sizeof("/proc/self/fd/-2147483648")];
	int fd;
	dev_t device;
	ino_t inode;
	uint64_t order; /* of two folders with one name, the later counts */
	atomic_uint users;
	atomic_bool is_pinned;
};

struct folders {
	pthread_mutex_t lock;
	struct folder all[FOLDERS_MAX];
	struct folder *_Atomic current;
	uint64_t holds;
	atomic_bool has_earlier;
};

/* A path in the form that openat() takes. */
struct place {
	struct folder *folder; /* or NULL */
	int fd;
	const char *name;
	uint64_t order; /* that the folder had when it was chosen */
};

static struct folders *
folders(void)
{
	static struct folders state = {.lock = PTHREAD_MUTEX_INITIALIZER};
	return &state;
}

/* ---- changing dir ---- */

static struct folder *
free_entry(struct folders *t)
{
	for (struct folder *f = t->all; f < t->all + FOLDERS_MAX; f++)
		if (f->name[0] == '\0')
			return f;
	return NULL;
}

static void
close_unused(struct folders *t)
{
	t->has_earlier = false;
	for (struct folder *f = t->all; f < t->all + FOLDERS_MAX; f++) {
		if (f->name[0] == '\0' || f == t->current)
			continue;
		if (f->users > 0) {
			t->has_earlier = true;
		} else if (!f->is_pinned) {
			close(f->fd);
			f->name[0] = '\0';
		}
	}
}

int
folder_find(const char *path)
{
	struct folders *t = folders();
	struct stat status;
	pthread_mutex_lock(&t->lock);
	if (free_entry(t) == NULL) /* a save under way then finds its folder by name */
		close_unused(t);
	bool has_room = free_entry(t) != NULL;
	pthread_mutex_unlock(&t->lock);
	if (!has_room)
		return -EMFILE;
	int opened = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (opened < 0)
		return -errno;
	/* O_PATH checks no rights. The number of a closed standard stream would be overwritten. */
	bool may_search = fstatat(opened, ".", &status, 0) == 0;
	int fd = may_search ? fcntl(opened, F_DUPFD_CLOEXEC, STDERR_FILENO + 1) : -1;
	int result = fd < 0 ? -errno : fd;
	close(opened);
	return result;
}

static bool
is_same(const struct folder *f, const struct stat *status)
{
	return f->device == status->st_dev && f->inode == status->st_ino;
}

bool
folder_is_current(int fd)
{
	const struct folder *current = folders()->current;
	struct stat status;
	return current != NULL && fstat(fd, &status) == 0 && is_same(current, &status);
}

void
folder_hold(int fd, const char *name)
{
	struct folders *t = folders();
	struct stat status = {0};
	struct folder *held = NULL;
	bool is_known = fstat(fd, &status) == 0;
	pthread_mutex_lock(&t->lock);
	for (struct folder *f = t->all; is_known && f < t->all + FOLDERS_MAX; f++)
		if (strcmp(f->name, name) == 0 && is_same(f, &status))
			held = f;
	if (held != NULL) {
		close(fd);
	} else {
		held = free_entry(t);
		ASSERT(held != NULL);
		*held = (struct folder){.fd = fd, .device = status.st_dev, .inode = status.st_ino};
		snprintf(held->name, sizeof(held->name), "%s", name);
		snprintf(held->alias, sizeof(held->alias), "/proc/self/fd/%d", fd);
	}
	held->order = ++t->holds;
	t->has_earlier = t->current != NULL;
	t->current = held;
	pthread_mutex_unlock(&t->lock);
}

bool
folder_has_namesake(void)
{
	struct folders *t = folders();
	unsigned count = 0;
	pthread_mutex_lock(&t->lock);
	for (const struct folder *f = t->all; t->current != NULL && f < t->all + FOLDERS_MAX; f++)
		count += strcmp(f->name, t->current->name) == 0;
	pthread_mutex_unlock(&t->lock);
	return count > 1;
}

void
folder_close_earlier(void)
{
	struct folders *t = folders();
	if (!t->has_earlier || pthread_mutex_trylock(&t->lock) != 0)
		return;
	close_unused(t);
	pthread_mutex_unlock(&t->lock);
}

/* ---- safe in a signal handler ---- */

void
folder_enter_for_core(void)
{
	const struct folder *current = folders()->current;
	if (current != NULL)
		(void)!fchdir(current->fd);
}

void
folder_close_all_but_first(void)
{
	const struct folder *first = &folders()->all[0];
	unsigned kept = first->is_pinned ? (unsigned)first->fd : STDERR_FILENO;
	if (kept > STDERR_FILENO + 1)
		close_range(STDERR_FILENO + 1, kept - 1, 0);
	close_range(kept + 1, UINT_MAX, 0);
}

/* ---- paths ---- */

/* Returns the rest of a path that lies in dir, or NULL. The root folder cannot move, so its paths
 * are left to the kernel. So is one that begins with two slashes. */
static const char *
name_within(const char *dir, const char *path)
{
	size_t len = strlen(dir);
	if (dir[0] != '/' || len == 1 || strncmp(path, dir, len) != 0)
		return NULL;
	if (path[len] == '\0')
		return path + len;
	return path[len] == '/' && path[len + 1] != '/' ? path + len + 1 : NULL;
}

void
folder_path(char path[DISK_PATH_MAX], const char *dir, const char *name)
{
	size_t len = strlen(dir);
	if (name[0] == '/' || len == 0 || strcmp(dir, ".") == 0) {
		bool would_follow = name_within(dir, name) != NULL;
		snprintf(path, DISK_PATH_MAX, "%s%s", would_follow ? "/" : "", name);
	} else {
		snprintf(path, DISK_PATH_MAX, "%s%s%s", dir, dir[len - 1] == '/' ? "" : "/", name);
	}
}

/* Chooses the innermost folder among those of a lower order than below. release() must follow. */
static struct place
acquire_below(const char *path, uint64_t below)
{
	struct folders *t = folders();
	struct place at = {.fd = AT_FDCWD, .name = path};
	pthread_mutex_lock(&t->lock);
	for (struct folder *f = t->all; f < t->all + FOLDERS_MAX; f++) {
		const char *name = f->order < below ? name_within(f->name, path) : NULL;
		if (name != NULL && (at.folder == NULL || name > at.name ||
				     (name == at.name && f->order > at.order)))
			at = (struct place){f, f->fd, name, f->order};
	}
	if (at.folder != NULL)
		at.folder->users++;
	pthread_mutex_unlock(&t->lock);
	if (at.folder != NULL && at.name[0] == '\0')
		at.name = ".";
	else if (strncmp(at.name, "//", 2) == 0)
		at.name++;
	return at;
}

static struct place
acquire(const char *path)
{
	return acquire_below(path, UINT64_MAX);
}

static int
release(struct place at, int result)
{
	if (at.folder != NULL)
		at.folder->users--;
	return result;
}

int
folder_pin(const char **path)
{
	const struct place at = acquire(*path);
	if (at.folder != NULL)
		at.folder->is_pinned = true;
	*path = at.name;
	return release(at, at.fd);
}

const char *
folder_alias(const char *dir)
{
	const struct place at = acquire(dir);
	const char *name = dir;
	struct stat status;
	if (at.folder != NULL && strcmp(at.name, ".") == 0 &&
	    lstat(at.folder->alias, &status) == 0) {
		at.folder->is_pinned = true;
		name = at.folder->alias;
	}
	release(at, 0);
	return name;
}

/* It is no error if that fails: some file systems have no modes, and the owner may be another user.
 * A device or a shared folder such as /tmp, to which a link may lead, is not ours to change. */
static void
shut_others_out(const struct place *at)
{
	struct stat status;
	if (fstatat(at->fd, at->name, &status, 0) < 0 || (status.st_mode & S_IRWXO) == 0)
		return;
	if (S_ISREG(status.st_mode) || (S_ISDIR(status.st_mode) && !(status.st_mode & S_ISVTX)))
		(void)!fchmodat(at->fd, at->name, status.st_mode & (S_ISGID | FOLDER_RIGHTS), 0);
}

int
folder_open(const char *path, int flags, mode_t mode)
{
	const struct place at = acquire(path);
	int fd = openat(at.fd, at.name, flags, mode & FOLDER_RIGHTS);
	if (fd >= 0 && (flags & O_ACCMODE) != O_RDONLY)
		shut_others_out(&at);
	return release(at, fd);
}

DIR *
folder_opendir(const char *path)
{
	int fd = folder_open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
	DIR *stream = fd >= 0 ? fdopendir(fd) : NULL;
	if (stream == NULL && fd >= 0)
		close(fd);
	return stream;
}

int
folder_stat(const char *path, struct stat *status)
{
	const struct place at = acquire(path);
	return release(at, fstatat(at.fd, at.name, status, 0));
}

int
folder_access(const char *path, int mode)
{
	const struct place at = acquire(path);
	return release(at, faccessat(at.fd, at.name, mode, 0));
}

int
folder_mkdir(const char *path, mode_t mode)
{
	const struct place at = acquire(path);
	shut_others_out(&at); /* if it exists */
	return release(at, mkdirat(at.fd, at.name, mode & FOLDER_RIGHTS));
}

int
folder_unlink(const char *path)
{
	const struct place at = acquire(path);
	return release(at, unlinkat(at.fd, at.name, 0));
}

int
folder_link(const char *from, const char *to)
{
	const struct place a = acquire(from), b = acquire(to);
	shut_others_out(&a);
	return release(a, release(b, linkat(a.fd, a.name, b.fd, b.name, 0)));
}

/* If another folder has taken the name of dir while a file was written, that file is in the earlier
 * folder, and gets its name there. */
int
folder_rename(const char *from, const char *to)
{
	const struct place a = acquire(from), b = acquire(to);
	shut_others_out(&a);
	int rc = renameat(a.fd, a.name, b.fd, b.name);
	if (rc < 0 && errno == ENOENT && a.folder != NULL && a.folder == b.folder) {
		const struct place earlier = acquire_below(from, a.order);
		if (earlier.folder != NULL && earlier.name == a.name)
			rc = renameat(earlier.fd, a.name, earlier.fd, b.name);
		release(earlier, 0);
	}
	return release(a, release(b, rc));
}

int
folder_exchange(const char *one, const char *other)
{
	const struct place a = acquire(one), b = acquire(other);
	return release(a, release(b, renameat2(a.fd, a.name, b.fd, b.name, RENAME_EXCHANGE)));
}

/* ---- what is in the way ---- */

static bool
has_name(const char *path)
{
	const struct place at = acquire(path);
	struct stat status;
	return release(at, fstatat(at.fd, at.name, &status, AT_SYMLINK_NOFOLLOW)) == 0;
}

const char *
folder_obstacle(const char *path, int mode)
{
	char part[DISK_PATH_MAX];
	if (folder_access(path, mode) == 0)
		return nullptr;
	if (errno != ENOENT)
		return strerrordesc_np(errno);
	snprintf(part, sizeof(part), "%s", path);
	while (!has_name(part)) {
		char *slash = strrchr(part, '/');
		if (slash == nullptr)
			return nullptr;
		*slash = '\0';
	}
	return folder_access(part, F_OK) == 0
		       ? nullptr
		       : "a symbolic link leads nowhere. Mount its target, or remove the link";
}

bool
folder_may_write(const char *path)
{
	char folder[DISK_PATH_MAX];
	if (folder_access(path, W_OK) == 0)
		return true;
	if (errno != ENOENT)
		return false;
	snprintf(folder, sizeof(folder), "%s", path);
	char *slash = strrchr(folder, '/');
	if (slash != NULL)
		slash[1] = '\0';
	return folder_access(slash != NULL ? folder : ".", W_OK | X_OK) == 0;
}
