/* tests/sim/node/volume.c - keeps the synced length of each file in a table, and the synced names
 * as hard links in a shadow of the host's folder. */
#include "tests/sim/node/volume.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proto/base/assert.h"
#include "tests/sim/node/disk.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/scheduler.h"

#define PATH_SIZE    512
#define FDS_MAX      512
#define SHADOW       ".synced" /* follows the host's folder */
#define WRITE_US     30        /* at most, for a step */
#define SYNC_US      1500
#define SLOW_SYNC_US 40000 /* one step of a sync in SLOW_ONE */
#define SLOW_ONE     40
#define SPLIT_ONE    4 /* one write in so many has a step in its middle */
#define LOOK_US      200
#define HUNG_LOOK_US 20000

struct file {
	ino_t inode;
	off_t synced;
};

struct volume {
	struct host *host; /* NULL: not mounted */
	struct volume_faults faults;
	bool has_trap, is_trapped, has_exited;
	enum volume_steps trap_steps;
	unsigned steps_left, crashes;
	struct file *files;
	size_t file_count;
};

/* A descriptor during one call. */
struct file_call {
	struct volume *volume;
	unsigned crashes; /* of the volume, when the call began */
	char path[PATH_SIZE];
	struct stat stat;
};

static struct volume volumes[NET_HOSTS_MAX];
static unsigned mounted;
static struct volume *failed; /* the last one that has returned an error */

/* ---- what is synced ---- */

static off_t *
synced_length(struct volume *v, const struct stat *file)
{
	size_t i = v->file_count;
	while (i > 0 && v->files[i - 1].inode != file->st_ino)
		i--;
	if (i == 0) {
		i = ++v->file_count;
		v->files = realloc(v->files, i * sizeof(*v->files));
		ASSERT(v->files != NULL);
		v->files[i - 1] = (struct file){.inode = file->st_ino};
	}
	off_t *synced = &v->files[i - 1].synced;
	*synced = *synced < file->st_size ? *synced : file->st_size;
	return synced;
}

static const char *
join(char path[PATH_SIZE], const char *folder, const char *name)
{
	ASSERT(snprintf(path, PATH_SIZE, "%s/%s", folder, name) < PATH_SIZE);
	return path;
}

static const char *
shadow_of(const struct volume *v, const char *path, char shadow[PATH_SIZE])
{
	const char *dir = v->host->dir;
	ASSERT(snprintf(shadow, PATH_SIZE, "%s" SHADOW "%s", dir, path + strlen(dir)) < PATH_SIZE);
	return shadow;
}

typedef void visitor(struct volume *v, const char *path, const struct stat *stat);

/* Visits the entries that listed has, in the order of their names, as paths below folder. */
static void
visit(struct volume *v, const char *listed, const char *folder, visitor *call)
{
	struct dirent **entries = NULL;
	char path[PATH_SIZE];
	struct stat entry;
	int count = scandir(listed, &entries, NULL, alphasort);
	for (int i = 0; i < count; i++) {
		const char *name = entries[i]->d_name;
		if (name[0] != '.' && stat(join(path, listed, name), &entry) == 0)
			call(v, join(path, folder, name), &entry);
		free(entries[i]);
	}
	free(entries);
}

static void
forget_name(struct volume *v, const char *shadow, const struct stat *stat)
{
	(void)v;
	ASSERT(S_ISDIR(stat->st_mode) || unlink(shadow) == 0);
}

static void
keep_name(struct volume *v, const char *path, const struct stat *stat)
{
	char shadow[PATH_SIZE];
	shadow_of(v, path, shadow);
	if (S_ISDIR(stat->st_mode))
		ASSERT(mkdir(shadow, 0700) == 0 || errno == EEXIST);
	else /* without a shadow, the folder's own name is not synced */
		ASSERT(link(path, shadow) == 0 || errno == ENOENT);
}

static void
sync_names(struct volume *v, const char *folder)
{
	char shadow[PATH_SIZE];
	shadow_of(v, folder, shadow);
	visit(v, shadow, shadow, forget_name);
	visit(v, folder, folder, keep_name);
}

static void
sync_all(struct volume *v, const char *path, const struct stat *stat)
{
	if (stat != NULL && !S_ISDIR(stat->st_mode)) {
		*synced_length(v, stat) = stat->st_size;
		return;
	}
	sync_names(v, path);
	visit(v, path, path, sync_all);
}

/* ---- a power failure ---- */

/* Takes back a name that is new, or that now belongs to another file. */
static void
undo_creation(struct volume *v, const char *path, const struct stat *now)
{
	char shadow[PATH_SIZE];
	struct stat synced;
	bool existed = stat(shadow_of(v, path, shadow), &synced) == 0;
	if (S_ISDIR(now->st_mode)) {
		visit(v, path, path, undo_creation);
	} else if ((!existed || synced.st_ino != now->st_ino) && scheduler_random(2) == 0) {
		env_say("---- %s %s", path + strlen(v->host->dir),
			existed ? "is the old file again" : "is lost");
		ASSERT(unlink(path) == 0 && (!existed || link(shadow, path) == 0));
	}
}

static void
undo_removal(struct volume *v, const char *path, const struct stat *synced)
{
	char shadow[PATH_SIZE];
	shadow_of(v, path, shadow);
	if (S_ISDIR(synced->st_mode)) {
		visit(v, shadow, path, undo_removal);
	} else if (access(path, F_OK) < 0 && scheduler_random(2) == 0) {
		env_say("---- %s is back", path + strlen(v->host->dir));
		ASSERT(link(shadow, path) == 0);
	}
}

static void
tear(struct volume *v, const char *path, const struct stat *now)
{
	if (S_ISDIR(now->st_mode)) {
		visit(v, path, path, tear);
		return;
	}
	off_t length = *synced_length(v, now);
	if (length == now->st_size)
		return;
	if (scheduler_random(3) != 0)
		length += (off_t)scheduler_random((uint64_t)(now->st_size - length) + 1);
	env_say("---- %s keeps %ld of %ld bytes", path + strlen(v->host->dir), length,
		now->st_size);
	ASSERT(truncate(path, length) == 0);
	ASSERT(utimensat(AT_FDCWD, path, (struct timespec[]){now->st_atim, now->st_mtim}, 0) == 0);
}

void
volume_lose_power(const struct host *host)
{
	struct volume *v = &volumes[host->id];
	char shadow[PATH_SIZE];
	ASSERT(!host->alive);
	env_say("---- %s loses power", host->name);
	visit(v, host->dir, host->dir, undo_creation);
	visit(v, shadow_of(v, host->dir, shadow), host->dir, undo_removal);
	visit(v, host->dir, host->dir, tear);
	volume_sync(host);
}

void
volume_sync(const struct host *host)
{
	struct volume *v = &volumes[host->id];
	v->file_count = 0;
	sync_all(v, host->dir, NULL);
}

/* ---- the node's calls ---- */

/* Returns false if the descriptor belongs to no volume. */
static bool
begin_call(struct file_call *a, int fd)
{
	char link[32];
	if (mounted == 0)
		return false;
	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	ssize_t len = readlink(link, a->path, sizeof(a->path) - 1);
	a->path[len > 0 ? len : 0] = '\0';
	for (a->volume = volumes; a->volume < volumes + NET_HOSTS_MAX; a->volume++) {
		const struct host *host = a->volume->host;
		a->crashes = a->volume->crashes;
		if (host != NULL && strncmp(a->path, host->dir, strlen(host->dir)) == 0 &&
		    !isdigit(a->path[strlen(host->dir)]))
			return fstat(fd, &a->stat) == 0;
	}
	return false;
}

static struct volume_faults
faults_of(const struct file_call *a)
{
	return strstr(a->path, "/appendonlydir") != NULL ? a->volume->faults
							 : (struct volume_faults){0};
}

static int
fail(const struct file_call *a, int error)
{
	failed = a->volume;
	errno = error;
	return -1;
}

/* V1. Returns false if the node has crashed meanwhile. */
static bool
step(const struct file_call *a, uint64_t us_min, uint64_t us_span)
{
	struct volume *v = a->volume;
	if (!disk_is_helper())
		return true;
	bool counts = v->trap_steps == STEPS_OF_NODES_FILE
			      ? strstr(a->path, "/nodes.conf") != NULL
			      : v->trap_steps == STEPS_ALL || strstr(a->path, ".incr") == NULL;
	uint64_t until_us =
		scheduler_now_us() + us_min + scheduler_random(us_span + faults_of(a).slow_us);
	if (v->has_trap && counts && v->steps_left-- == 0) {
		env_say("---- a helper stops at %s", a->path + strlen(v->host->dir));
		v->has_trap = false;
		v->is_trapped = true;
		until_us = NEVER;
	}
	while (a->crashes == v->crashes && (scheduler_now_us() < until_us || v->has_exited))
		scheduler_wait(v->has_exited ? NEVER : until_us);
	while (a->crashes == v->crashes && v->faults.hangs)
		scheduler_sleep(HUNG_LOOK_US);
	return a->crashes == v->crashes;
}

/* NOLINTBEGIN(*-reserved-identifier,cert-dcl*,readability-identifier-naming): the linker's names */
ssize_t __real_write(int fd, const void *bytes, size_t len);
ssize_t __wrap_write(int fd, const void *bytes, size_t len);
int __real_fsync(int fd);
int __wrap_fsync(int fd);
int __wrap_fdatasync(int fd);
int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex);
[[noreturn]] void __real__exit(int status);
[[noreturn]] void __wrap__exit(int status);

ssize_t
__wrap_write(int fd, const void *bytes, size_t len)
{
	struct file_call a;
	if (len == 0 || !begin_call(&a, fd))
		return __real_write(fd, bytes, len);
	synced_length(a.volume, &a.stat); /* the file may have been shortened */
	if (!step(&a, 0, WRITE_US))
		return (ssize_t)len;
	bool is_full = faults_of(&a).is_full;
	if (is_full && (len == 1 || scheduler_random(2) == 0))
		return fail(&a, ENOSPC);
	if (len > 1 && disk_is_helper() && (is_full || scheduler_random(SPLIT_ONE) == 0))
		len = 1 + scheduler_random(len - 1);
	ssize_t written = __real_write(fd, bytes, len);
	uint64_t us = env_unix_us();
	struct timespec now = {(time_t)(us / 1000000), (long)(us % 1000000 * 1000)};
	if (written > 0)
		ASSERT(futimens(fd, (struct timespec[]){now, now}) == 0);
	return written;
}

/* It covers what had been written when it began. */
int
__wrap_fsync(int fd)
{
	struct file_call a;
	if (!begin_call(&a, fd))
		return __real_fsync(fd);
	if (!step(&a, a.volume->faults.sync_us,
		  scheduler_random(SLOW_ONE) == 0 ? SLOW_SYNC_US : SYNC_US))
		return 0;
	if (faults_of(&a).fails_syncs)
		return fail(&a, EIO);
	if (S_ISDIR(a.stat.st_mode))
		sync_names(a.volume, a.path);
	else
		*synced_length(a.volume, &a.stat) = a.stat.st_size;
	step(&a, 0, WRITE_US);
	return 0;
}

int
__wrap_fdatasync(int fd)
{
	return __wrap_fsync(fd);
}

/* A helper may be in a step while it has a lock, and all tasks share one thread. */
int
__wrap_pthread_mutex_lock(pthread_mutex_t *mutex)
{
	int rc;
	while ((rc = pthread_mutex_trylock(mutex)) == EBUSY)
		scheduler_sleep(LOOK_US);
	return rc;
}

/* A node exits on a helper thread after a fault of its disk. Any other exit is an error. */
void
__wrap__exit(int status)
{
	if (mounted == 0)
		__real__exit(status);
	ASSERT(disk_is_helper() && failed != NULL);
	failed->has_exited = true;
	host_freeze(failed->host, true);
	scheduler_exit();
}
/* NOLINTEND(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */

/* ---- life ---- */

void
volume_mount(struct host *host)
{
	struct volume *v = &volumes[host->id];
	char shadow[PATH_SIZE];
	*v = (struct volume){.host = host};
	ASSERT(mkdir(shadow_of(v, host->dir, shadow), 0700) == 0);
	sync_all(v, host->dir, NULL);
	mounted++;
}

void
volume_unmount(struct host *host)
{
	if (host->alive)
		volume_crash(host);
	free(volumes[host->id].files);
	volumes[host->id] = (struct volume){.host = NULL};
	mounted--;
}

struct volume_faults *
volume_faults(const struct host *host)
{
	return &volumes[host->id].faults;
}

void
volume_set_trap(const struct host *host, enum volume_steps steps, unsigned count)
{
	struct volume *v = &volumes[host->id];
	v->has_trap = true;
	v->trap_steps = steps;
	v->steps_left = count;
}

void
volume_remove_trap(const struct host *host)
{
	volumes[host->id].has_trap = false;
}

void
volume_await_trap(const struct host *host, uint64_t patience_us)
{
	const struct volume *v = &volumes[host->id];
	uint64_t until_us = scheduler_now_us() + patience_us;
	while (!v->is_trapped && !v->has_exited && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
}

bool
volume_has_exited(const struct host *host)
{
	return volumes[host->id].has_exited;
}

static void
drain_and(void (*kill)(struct host *host), struct host *host)
{
	disk_drain(true);
	kill(host);
	disk_drain(false);
}

void
volume_close(struct host *host)
{
	drain_and(host_kill, host);
}

static bool
is_open_as(int fd, const struct stat *file)
{
	struct stat opened;
	return fstat(fd, &opened) == 0 && opened.st_dev == file->st_dev &&
	       opened.st_ino == file->st_ino;
}

/* The node's helpers finish their jobs and free their memory, but must not change a file any more.
 * So its folder has another name meanwhile, and its descriptors lead to a file without a name. */
static void
crash(struct host *host, void (*kill)(struct host *host))
{
	struct volume *v = &volumes[host->id];
	char away[PATH_SIZE];
	struct file_call a;
	struct stat sink;
	env_say("---- %s has crashed; its next lines have no effect", host->name);
	int sink_fd = memfd_create("sink", MFD_CLOEXEC);
	ASSERT(sink_fd >= 0 && sink_fd < FDS_MAX / 2 && fstat(sink_fd, &sink) == 0);
	for (int fd = 0; fd < FDS_MAX; fd++)
		if (fcntl(fd, F_GETFD) >= 0 && begin_call(&a, fd) && a.volume == v)
			ASSERT(dup2(sink_fd, fd) == fd);
	snprintf(away, sizeof(away), "%s.away", host->dir);
	ASSERT(rename(host->dir, away) == 0);
	v->crashes++;
	v->has_trap = v->is_trapped = v->has_exited = false;
	v->faults = (struct volume_faults){0};
	failed = v; /* its calls fail now */
	drain_and(kill, host);
	failed = NULL;
	v->has_exited = false;
	ASSERT(rename(away, host->dir) == 0);
	for (int fd = 0; fd < FDS_MAX; fd++)
		if (is_open_as(fd, &sink))
			close(fd);
}

void
volume_crash(struct host *host)
{
	host_halt(host);
	crash(host, host_kill);
}

void
volume_kill(struct host *host, void (*kill)(struct host *host))
{
	interleave_end(host);
	if (host_has_ended(host))
		drain_and(kill, host);
	else
		crash(host, kill);
}
