/* app/sys/process/thread_end.h - how far the threads of a killed process have come.
 *
 * A pidfd reports only the end of the last thread, which may wait for a disk, write a core dump or
 * unmap the memory. These functions read /proc, take no lock and allocate nothing.
 */
#pragma once
#include <sys/types.h>

enum thread_fate {
	THREAD_RUNS,    /* or nothing is known of it */
	THREAD_BLOCKED, /* it waits in the kernel, and no signal ends that */
	THREAD_STOPPED, /* it is in no system call, and will not run its code again */
};

enum thread_fate thread_fate(pid_t process, pid_t thread);
bool thread_all_have_stopped(pid_t process);
/* Returns whether some threads have stopped and others have not, although it has been killed. */
bool thread_some_linger(pid_t process);
/* Returns whether /proc belongs to our PID namespace. It does not after "unshare --pid" without a
 * new mount, and then nothing is known of any thread that exists. */
bool thread_numbers_are_ours(void);
