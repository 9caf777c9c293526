/* app/sys/threads/ipc/relax.c - polls with the CPU's pause instruction, and sleeps with
 * futex(2). */
#include "app/sys/threads/ipc/relax.h"

#include <errno.h>
#include <limits.h>
#include <linux/futex.h>
#include <sched.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define POLITE         200   /* after so many polls the core is offered to other threads */
#define BRIEF_SLEEP_NS 50000 /* the kernel's default timer slack; less would gain little */

static_assert(sizeof(_Atomic unsigned) == 4, "futex(2) compares four bytes");

void
relax(unsigned spins)
{
#ifdef __x86_64__
	__builtin_ia32_pause();
#elif defined(__aarch64__)
	__asm__ volatile("isb"); /* takes about as long as x86's pause; yield takes no time */
#endif
	if (spins > 0 && spins % POLITE == 0)
		sched_yield();
}

bool
relax_sleep(_Atomic unsigned *word, unsigned seen, unsigned us)
{
	struct timespec most = {.tv_sec = us / 1000000, .tv_nsec = (long)(us % 1000000) * 1000};
	return syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, seen, &most, NULL, 0) == 0 ||
	       errno != ETIMEDOUT;
}

void
relax_wake(_Atomic unsigned *word)
{
	syscall(SYS_futex, word, FUTEX_WAKE_PRIVATE, INT_MAX, NULL, NULL, 0);
}

void
relax_sleep_briefly(void)
{
	nanosleep(&(struct timespec){.tv_nsec = BRIEF_SLEEP_NS}, NULL);
}
