/* app/sys/process/keeper.c - clone(CLONE_VM | CLONE_FILES), and a pidfd to learn of the node's end.
 *
 * The C library knows nothing of such a process. It borrows the stack and the thread-local storage
 * of a thread that only waits for it and for the spare.
 *
 * Rejected: the spare alone. Drivers such as mlx5 and vhost have state in private memory, and so
 * has any port after a restart.
 */
#include "app/sys/process/keeper.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <rte_launch.h>
#include <rte_lcore.h>

#include "app/sys/process/card.h"
#include "app/sys/process/kernel_file.h"
#include "app/sys/process/thread_end.h"
#include "app/sys/threads/crash.h"
#include "app/sys/threads/libc_clone.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/thread.h"
#include "proto/base/assert.h"

#define NAME_PREFIX   "keeper/"
#define STACK_BYTES   (THREAD_STACK_BYTES / 4)
#define LEAVE_SIGNAL  SIGURG /* harmless to any other process */
#define LEAVE_MS      10000  /* for a keeper to leave, and again after SIGKILL */
#define QUIET_MS      1000   /* of those pass before the log tells of the wait */
#define HOST_SIGNAL   SIGHUP /* tells of the host thread's end */
#define POLL_MS       1
#define DISK_POLL_MS  10
#define EXIT_POLLS    2000 /* the spare then waits for an event */
#define BALLAST_BYTES (4u << 20)
#define STATUS_BYTES  65536 /* of /proc/PID/status, which lists all groups */
#define INHERITED_MAX 1024  /* further descriptors stay open until the keeper exits */

static int
open_pidfd(pid_t pid)
{
	return (int)syscall(SYS_pidfd_open, pid, 0);
}

static bool
send_signal(int pidfd, int number)
{
	return syscall(SYS_pidfd_send_signal, pidfd, number, NULL, 0) == 0;
}

static bool
has_ended(int pidfd, int wait_ms)
{
	return poll(&(struct pollfd){.fd = pidfd, .events = POLLIN}, 1, wait_ms) == 1;
}

/* ---- descriptors ---- */

/* Visits all but the standard streams. */
static void
each_descriptor(void (*visit)(int fd, const void *context), const void *context)
{
	alignas(struct dirent64) char entries[4096];
	int fds = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fds < 0)
		return;
	for (ssize_t len; (len = getdents64(fds, entries, sizeof(entries))) > 0;) {
		const struct dirent64 *entry;
		for (ssize_t at = 0; at < len; at += entry->d_reclen) {
			entry = (const void *)(entries + at);
			int fd = (int)strtol(entry->d_name, NULL, 10);
			if (fd > STDERR_FILENO && fd != fds)
				visit(fd, context);
		}
	}
	close(fds);
}

/* The node never closes these, so their numbers are not reused.
 * NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): they are the process's */
static struct {
	int fds[INHERITED_MAX];
	unsigned count;
} inherited;
/* NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables) */

static void
add_inherited(int fd, const void *)
{
	if (inherited.count < INHERITED_MAX)
		inherited.fds[inherited.count++] = fd;
}

__attribute__((constructor)) static void
note_inherited(void)
{
	each_descriptor(add_inherited, NULL);
}

/* ---- in the keeper ---- */

static void
stand_apart(const struct keeper *k)
{
	char name[32];
	cpu_set_t all;
	memset(&all, 0xff, sizeof(all));
	snprintf(name, sizeof(name), NAME_PREFIX "%d", (int)k->node_pid);
	prctl(PR_SET_NAME, name);
	prctl(PR_SET_PDEATHSIG, HOST_SIGNAL); /* the parent is the thread that has called clone() */
	setsid();
	sched_setaffinity(0, sizeof(all), &all);
	setrlimit(RLIMIT_CORE, &(struct rlimit){0});
}

/* A data lcore may be sending to a replica's socket, which the keeper continues, so its system call
 * has to be over. The control lcore appends to nodes.conf, and may hang there. If the others have
 * stopped, it has been killed too. */
static bool
lcores_have_stopped(const struct keeper *k)
{
	for (unsigned i = 0; i < k->worker_count; i++)
		if (thread_fate(k->node_pid, k->workers[i]) != THREAD_STOPPED)
			return false;
	return k->worker_count > 0 && thread_fate(k->node_pid, k->node_pid) != THREAD_RUNS;
}

/* The pidfd reports only the end of the last thread. The host thread waits for no disk, so its end
 * is the first sign of a kill. A core dump holds all threads up, so a crash has its own sign. */
static void
await_sign(const struct keeper *k)
{
	struct signalfd_siginfo info;
	struct pollfd signs[] = {{.fd = k->node_fd, .events = POLLIN},
				 {.fd = k->crash_fd, .events = POLLIN},
				 {.fd = k->signal_fd, .events = POLLIN}};
	for (;;) {
		if (poll(signs, countof(signs), -1) <= 0)
			continue;
		if (signs[0].revents != 0 || signs[1].revents != 0)
			return;
		if (read(k->signal_fd, &info, sizeof(info)) > 0 &&
		    (pid_t)info.ssi_pid == k->node_pid)
			return;
	}
}

/* Looks so many times before it waits for a sign. */
static void
await_lcores(const struct keeper *k, unsigned polls)
{
	for (uint64_t i = 0;; i++) {
		if (i == polls)
			await_sign(k);
		if (has_ended(k->node_fd, POLL_MS) || lcores_have_stopped(k))
			return;
	}
}

static bool
begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* The node opens its files with O_CLOEXEC, and EAL does not. EAL's locks and those of the cards
 * must last as long as the port. A descriptor with O_PATH holds no lock. */
static bool
is_file_of_node(int fd, const char *path)
{
	struct stat status;
	return path[0] == '/' && !begins_with(path, CARD_LOCKS "/pollis-") &&
	       (fcntl(fd, F_GETFD) & FD_CLOEXEC) != 0 && (fcntl(fd, F_GETFL) & O_PATH) == 0 &&
	       fstat(fd, &status) == 0 && (S_ISREG(status.st_mode) || S_ISDIR(status.st_mode));
}

static bool
is_for_others(const struct keeper *k, int fd)
{
	struct sockaddr_un address = {0};
	socklen_t address_len = sizeof(address) - 1;
	char name[32], path[PATH_MAX] = "";
	if (getsockname(fd, (struct sockaddr *)&address, &address_len) == 0)
		return address.sun_family == AF_UNIX && k->socket_path[0] != '\0' &&
		       strcmp(address.sun_path, k->socket_path) == 0;
	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	if (readlink(name, path, sizeof(path) - 1) < 0)
		return false;
	return begins_with(path, "net:[") /* stopping_announce() */ || is_file_of_node(fd, path);
}

static void
close_if_for_others(int fd, const void *keeper)
{
	if (is_for_others(keeper, fd))
		close(fd);
}

/* A launcher that gets its own lock back may start the next server at once, so that goes last. */
void
keeper_close_files(const struct keeper *keeper)
{
	int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
		dup2(nothing, fd);
	each_descriptor(close_if_for_others, keeper);
	while (inherited.count > 0)
		close(inherited.fds[--inherited.count]);
}

static void
do_duty(const struct keeper *k)
{
	sigset_t alarm_only;
	sigemptyset(&alarm_only);
	sigaddset(&alarm_only, SIGALRM);
	signal(SIGALRM, SIG_IGN); /* discards one that was sent while the node ran */
	signal(SIGALRM, SIG_DFL);
	alarm(k->seconds);
	pthread_sigmask(SIG_UNBLOCK, &alarm_only, NULL);
	k->run(k->owner);
	close_range(0, UINT_MAX, 0); /* the node may still dump its core */
}

static int
keep(void *keeper)
{
	stand_apart(keeper);
	await_lcores(keeper, 0);
	do_duty(keeper);
	return 0;
}

bool
keeper_threads_have_stopped(const struct keeper *keeper)
{
	return has_ended(keeper->node_fd, 0) || thread_all_have_stopped(keeper->node_pid);
}

/* The next node learns from the keeper's presence that it has to wait. */
void
keeper_await_threads(const struct keeper *keeper)
{
	unsigned seconds = alarm(0);
	while (!keeper_threads_have_stopped(keeper))
		has_ended(keeper->node_fd, DISK_POLL_MS);
	alarm(seconds);
}

bool
keeper_node_needs_memory(const struct keeper *keeper)
{
	return !has_ended(keeper->node_fd, 0);
}

static sigjmp_buf *
way_out(void)
{
	static sigjmp_buf place;
	return &place;
}

static void
leave_step(int number)
{
	siglongjmp(*way_out(), number);
}

/* A sanitizer keeps its handlers, so that it reports the fault. */
static void
handle_faults(void (*handler)(int))
{
#ifdef __SANITIZE_ADDRESS__
	(void)handler;
#else
	static const int numbers[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT};
	sigset_t faults;
	sigemptyset(&faults);
	for (size_t i = 0; i < countof(numbers); i++) {
		signal(numbers[i], SIG_IGN); /* discards one that was sent while the node ran */
		signal(numbers[i], handler);
		sigaddset(&faults, numbers[i]);
	}
	pthread_sigmask(SIG_UNBLOCK, &faults, NULL);
#endif
}

bool
keeper_try(void (*step)(void *owner), void *owner)
{
	if (sigsetjmp(*way_out(), true) != 0) {
		handle_faults(SIG_DFL);
		return false;
	}
	handle_faults(leave_step);
	step(owner);
	handle_faults(SIG_DFL);
	return true;
}

bool
keeper_rest(uint32_t us)
{
	sigset_t leave;
	sigemptyset(&leave);
	sigaddset(&leave, LEAVE_SIGNAL);
	return sigtimedwait(&leave, NULL, &(struct timespec){us / 1000000, us % 1000000 * 1000l}) <
	       0;
}

/* ---- in the spare ---- */

static void
await_exit(pid_t pid, int pidfd)
{
	for (unsigned i = 0;
	     !has_ended(pidfd, i < EXIT_POLLS ? POLL_MS : -1) && !thread_all_have_stopped(pid); i++)
		continue;
}

/* Of the node and the keeper, the last to exit unmaps their memory, which takes 80 ms per GB. The
 * other one wakes the spare. Memory is then still exhausted, so the spare frees some of its own. */
static int
stand_by(void *keeper)
{
	const struct keeper *k = keeper;
	struct pollfd ends[] = {{.fd = k->node_fd, .events = POLLIN},
				{.fd = k->fd, .events = POLLIN}};
	stand_apart(k);
	void *ballast = mmap(NULL, BALLAST_BYTES, PROT_READ | PROT_WRITE,
			     MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
	while (poll(ends, 2, -1) <= 0)
		continue;
	if (ballast != MAP_FAILED)
		munmap(ballast, BALLAST_BYTES);
	await_exit(k->pid, k->fd);
	await_lcores(k, EXIT_POLLS);
	if (keeper_is_spare(k)) /* spare_pid was set after our start, so EAL's memory is shared */
		do_duty(k);
	return 0;
}

bool
keeper_is_spare(const struct keeper *keeper)
{
	return getpid() == keeper->spare_pid;
}

/* Only the node is its parent, and waits. */
void
keeper_dismiss_spare(const struct keeper *keeper)
{
	if (keeper->spare_pid <= 0 || keeper_is_spare(keeper))
		return;
	send_signal(keeper->spare_fd, SIGKILL);
	while (waitpid(keeper->spare_pid, NULL, __WALL) < 0 && errno == EINTR)
		continue;
}

/* ---- in the node ---- */

static void
report_end(struct keeper *k, bool is_spare)
{
	pthread_mutex_lock(&k->watch_lock);
	if (k->ended != NULL)
		k->ended(k->owner, is_spare);
	pthread_mutex_unlock(&k->watch_lock);
}

/* Returns when both have ended. */
static void
watch(struct keeper *k)
{
	const pid_t pids[] = {k->pid, k->spare_pid};
	struct pollfd ends[] = {{.fd = k->fd, .events = POLLIN},
				{.fd = k->spare_pid > 0 ? k->spare_fd : -1, .events = POLLIN}};
	while (ends[0].fd >= 0 || ends[1].fd >= 0) {
		if (poll(ends, 2, -1) <= 0)
			continue;
		bool is_spare = ends[0].revents == 0;
		ends[is_spare].fd = -1;
		waitpid(pids[is_spare], NULL, __WALL);
		report_end(k, is_spare);
	}
	crash_set_keeper(0);
}

static void *
host(void *keeper)
{
	struct keeper *k = keeper;
	alignas(64) char stack[STACK_BYTES], spare_stack[STACK_BYTES];
	sigset_t all;
	sigfillset(&all);
#ifdef __SANITIZE_ADDRESS__ /* it cannot report a fault whose signal is blocked */
	static const int faults[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP};
	for (size_t i = 0; i < countof(faults); i++)
		sigdelset(&all, faults[i]);
#endif
	pthread_sigmask(SIG_SETMASK, &all, NULL);
	pid_t pid = libc_clone(keep, stack + sizeof(stack), CLONE_VM | CLONE_FILES | CLONE_PIDFD, k,
			       &k->fd);
	k->error = pid < 0 ? -errno : 0;
	k->pid = pid;
	if (pid > 0)
		k->spare_pid = libc_clone(stand_by, spare_stack + sizeof(spare_stack),
					  CLONE_FILES | CLONE_PIDFD, k, &k->spare_fd);
	sem_post(&k->started);
	if (pid > 0)
		watch(k);
	return NULL;
}

static int
tell_thread(void *)
{
	return gettid();
}

static void
find_workers(struct keeper *k)
{
	unsigned id;
	RTE_LCORE_FOREACH_WORKER (id) {
		int rc = rte_eal_remote_launch(tell_thread, NULL, id);
		ASSERT(rc == 0);
		k->workers[k->worker_count++] = rte_eal_wait_lcore(id);
	}
}

/* Returns 0 or negative errno. A signalfd shows each process its own signals. */
static int
open_signs(struct keeper *k)
{
	sigset_t host_only;
	sigemptyset(&host_only);
	sigaddset(&host_only, HOST_SIGNAL);
	k->node_fd = open_pidfd(k->node_pid);
	k->crash_fd = k->node_fd < 0 ? -1 : eventfd(0, EFD_CLOEXEC);
	k->signal_fd = k->crash_fd < 0 ? -1 : signalfd(-1, &host_only, SFD_CLOEXEC | SFD_NONBLOCK);
	return k->signal_fd < 0 ? -errno : 0;
}

int
keeper_start(struct keeper *keeper)
{
#ifdef __SANITIZE_THREAD__
	return -ENOTSUP; /* it takes the keeper for its host thread */
#endif
	keeper->node_pid = getpid();
	find_workers(keeper);
	pthread_mutex_init(&keeper->watch_lock, NULL);
	sem_init(&keeper->started, 0, 0);
	int rc = open_signs(keeper);
	if (rc == 0)
		rc = thread_start(&keeper->host, "pollis-keeper", host, keeper);
	if (rc < 0)
		return rc;
	while (sem_wait(&keeper->started) < 0)
		continue;
	if (keeper->error < 0)
		pthread_join(keeper->host, NULL);
	else
		crash_set_keeper(keeper->crash_fd);
	return keeper->error;
}

bool
keeper_will_survive(const struct keeper *keeper)
{
	return keeper->node_pid != 1 && !has_ended(keeper->fd, 0);
}

void
keeper_stop_watching(struct keeper *keeper)
{
	pthread_mutex_lock(&keeper->watch_lock);
	keeper->ended = NULL;
	pthread_mutex_unlock(&keeper->watch_lock);
}

void
keeper_dismiss(struct keeper *keeper)
{
	keeper_dismiss_spare(keeper);
	send_signal(keeper->fd, SIGKILL);
	pthread_join(keeper->host, NULL);
}

/* ---- in the next node ---- */

/* A process that exits leaves its namespaces before the kernel releases its files: the port, EAL's
 * memory and EAL's locks. It may have been in ours.
 *
 * Rejected: /proc/PID/ns, which only root can read if the program has file capabilities. */
static bool
may_share_network(pid_t pid)
{
	char path[64];
	struct stat ours, theirs;
	if (stat("/proc/self/net/dev", &ours) < 0)
		return false;
	snprintf(path, sizeof(path), "/proc/%d/net/dev", (int)pid);
	return stat(path, &theirs) == 0 ? theirs.st_ino == ours.st_ino : errno == ENOENT;
}

/* A process in a PID namespace below ours has more than one number. */
static bool
shares_pid_namespace(pid_t pid)
{
	char status[STATUS_BYTES], line[32];
	kernel_file_text(status, sizeof(status), "/proc/%d/status", (int)pid);
	snprintf(line, sizeof(line), "\nNSpid:\t%d\n", (int)pid);
	return strstr(status, line) != NULL;
}

/* Returns the node of a keeper whose footprint overlaps ours, or else 0. The number in its name
 * means nothing in another PID namespace. A keeper without a record is exiting, or belongs to an
 * earlier release. Its parent changes when the node has ended. */
static pid_t
node_in_the_way(pid_t pid, const struct footprint *own, int records, bool *node_has_ended)
{
	static const char name[] = "(" NAME_PREFIX;
	char text[128], *at;
	/* PID (keeper/NODE) S PARENT ... */
	kernel_file_text(text, sizeof(text), "/proc/%d/stat", (int)pid);
	at = strchr(text, '(');
	if (at == NULL || strncmp(at, name, strlen(name)) != 0)
		return 0;
	pid_t node = (pid_t)strtol(at + strlen(name), &at, 10);
	if (strlen(at) < strlen(") S 1"))
		return 0;
	*node_has_ended = strtol(at + strlen(") S"), NULL, 10) != node;
	bool overlaps =
		may_share_network(pid) && shares_pid_namespace(pid) &&
		(footprint_overlaps(own, records, node) || !footprint_is_recorded(records, node));
	return overlaps ? node : 0;
}

static bool
is_in_the_way(pid_t pid, const struct footprint *own, int records)
{
	bool node_has_ended = false;
	return node_in_the_way(pid, own, records, &node_has_ended) > 0 && node_has_ended;
}

static bool
is_ours(pid_t pid)
{
	char status[STATUS_BYTES], line[32];
	kernel_file_text(status, sizeof(status), "/proc/%d/status", (int)pid);
	snprintf(line, sizeof(line), "\nUid:\t%u\t", (unsigned)getuid());
	return strstr(status, line) != NULL;
}

/* The keeper closes the listeners of a killed node at once, so a free port does not show that the
 * node's last write is over. Returns the node if it is still not over after LEAVE_MS. Any user can
 * imitate such a node, so one of another user only delays the start. */
static pid_t
await_last_write(pid_t pid, const struct footprint *own, int records)
{
	bool node_has_ended = false;
	pid_t node = node_in_the_way(pid, own, records, &node_has_ended);
	int fd = node > 0 && !node_has_ended && thread_some_linger(node) ? open_pidfd(node) : -1;
	if (fd < 0)
		return 0;
	if (!has_ended(fd, QUIET_MS))
		log_notice(
			"waiting for process %d, the previous node, whose last write is not over",
			(int)node);
	bool hangs =
		!has_ended(fd, LEAVE_MS - QUIET_MS) && thread_some_linger(node) && is_ours(node);
	close(fd);
	return hangs ? node : 0;
}

static void
relieve(pid_t pid, const struct footprint *own, int records)
{
	int fd = is_in_the_way(pid, own, records) ? open_pidfd(pid) : -1;
	if (fd < 0)
		return;
	bool stays = send_signal(fd, LEAVE_SIGNAL) && !has_ended(fd, QUIET_MS);
	if (stays)
		log_notice("waiting for process %d, the keeper of the previous node, which still "
			   "answers its clients or replicas",
			   (int)pid);
	if (stays && !has_ended(fd, LEAVE_MS - QUIET_MS) && is_in_the_way(pid, own, records)) {
		send_signal(fd, SIGKILL);
		has_ended(fd, LEAVE_MS);
	}
	close(fd);
}

pid_t
keeper_relieve_others(const struct footprint *own, int records)
{
	DIR *processes = thread_numbers_are_ours() ? opendir("/proc") : NULL;
	pid_t hung = 0;
	if (processes == NULL)
		return 0;
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread reads this folder */
	for (const struct dirent *entry; hung == 0 && (entry = readdir(processes)) != NULL;) {
		pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
		hung = pid > 0 ? await_last_write(pid, own, records) : 0;
		if (pid > 0 && hung == 0)
			relieve(pid, own, records);
	}
	closedir(processes);
	return hung;
}
