/* app/sys/process/thread_end.c - proc_pid_stat(5) has the fields, and linux/sched.h the flags. */
#include "app/sys/process/thread_end.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/sys/process/kernel_file.h"

#define PF_EXITING      0x004u
#define PF_POSTCOREDUMP 0x008u /* it exits, or waits for another thread's dump */
#define PF_DUMPCORE     0x200u
#define PF_SIGNALED     0x400u /* it has taken a fatal signal */

enum stat_field { STAT_NAME = 2, STAT_FLAGS = 9, STAT_THREADS = 20 };

struct thread_stat { /* all zero if it cannot be read */
	char state;
	unsigned long flags, threads;
};

bool
thread_numbers_are_ours(void)
{
	char self[16] = "";
	return readlink("/proc/self", self, sizeof(self) - 1) > 0 &&
	       strtol(self, NULL, 10) == getpid();
}

/* at: the end of the name. */
static unsigned long
number_at(const char *at, enum stat_field field)
{
	for (unsigned i = STAT_NAME; at != NULL && i < field; i++)
		at = strchr(at + 1, ' ');
	return at != NULL ? strtoul(at, NULL, 10) : 0;
}

static struct thread_stat
read_stat(pid_t process, pid_t thread)
{
	char text[512];
	kernel_file_text(text, sizeof(text), "/proc/%d/task/%d/stat", (int)process, (int)thread);
	const char *at = strrchr(text, ')');
	if (at == NULL || at[1] == '\0' || !thread_numbers_are_ours())
		return (struct thread_stat){0};
	return (struct thread_stat){at[2], number_at(at, STAT_FLAGS), number_at(at, STAT_THREADS)};
}

static bool
has_stopped(struct thread_stat stat)
{
	return (stat.flags & (PF_EXITING | PF_POSTCOREDUMP | PF_DUMPCORE)) != 0;
}

enum thread_fate
thread_fate(pid_t process, pid_t thread)
{
	struct thread_stat stat = read_stat(process, thread);
	if (has_stopped(stat) || (tgkill(process, thread, 0) < 0 && errno == ESRCH))
		return THREAD_STOPPED;
	return stat.state == 'D' ? THREAD_BLOCKED : THREAD_RUNS;
}

/* The threads are counted first, because the listing may skip one while others leave. */
bool
thread_all_have_stopped(pid_t process)
{
	alignas(struct dirent64) char entries[4096];
	const struct dirent64 *entry;
	char path[64];
	unsigned long threads = read_stat(process, process).threads, stopped = 0;
	snprintf(path, sizeof(path), "/proc/%d/task", (int)process);
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return false;
	ssize_t len = getdents64(fd, entries, sizeof(entries));
	close(fd);
	for (ssize_t at = 0; at < len; at += entry->d_reclen) {
		entry = (const void *)(entries + at);
		pid_t thread = (pid_t)strtol(entry->d_name, NULL, 10);
		if (thread > 0 && !has_stopped(read_stat(process, thread)))
			return false;
		stopped += thread > 0;
	}
	return threads > 0 && stopped == threads;
}

/* The main thread may be the one that lingers. It then has SIGKILL pending. */
bool
thread_some_linger(pid_t process)
{
	static const char label[] = "\nSigPnd:\t";
	char status[4096];
	kernel_file_text(status, sizeof(status), "/proc/%d/status", (int)process);
	const char *pending = strstr(status, label);
	bool is_killed = (read_stat(process, process).flags & (PF_SIGNALED | PF_EXITING)) != 0 ||
			 (pending != NULL &&
			  (strtoull(pending + strlen(label), NULL, 16) >> (SIGKILL - 1) & 1) != 0);
	return is_killed && !thread_all_have_stopped(process);
}
