/* app/sys/threads/idle.c - epoll over rx descriptors, kernel sockets and one eventfd. */
#include "app/sys/threads/idle.h"

#include <errno.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <rte_cycles.h>
#include <rte_pause.h>

#define SKIPS_MAX 511u

int
idle_init(struct idle *idle)
{
	*idle = (struct idle){.spins_max = IDLE_SPINS,
			      .spins_now = IDLE_SPINS,
			      .epoll_fd = epoll_create1(EPOLL_CLOEXEC),
			      .event_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)};
	if (idle->epoll_fd < 0 || idle->event_fd < 0)
		return -errno;
	return idle_add_fd(idle, idle->event_fd);
}

void
idle_close(struct idle *idle)
{
	if (idle->epoll_fd > 0)
		close(idle->epoll_fd);
	if (idle->event_fd > 0)
		close(idle->event_fd);
	idle->epoll_fd = idle->event_fd = -1;
}

int
idle_add_fd(struct idle *idle, int fd)
{
	struct epoll_event event = {.events = EPOLLIN, .data.u64 = (uint64_t)fd};
	return epoll_ctl(idle->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0 ? 0 : -errno;
}

void
idle_limit_sleep(struct idle *idle)
{
	idle->sleep_limited = true;
}

void
idle_sleep_at_once(struct idle *idle)
{
	idle->spins_max = idle->spins_now = 0;
}

/* glibc 2.34 has no epoll_pwait2(). Kernels before 5.11 lack the system call, and a container's
 * seccomp filter may refuse it. */
static int
wait_for_events(int epoll_fd, struct epoll_event *events, const struct timespec *timeout)
{
	long n = syscall(SYS_epoll_pwait2, epoll_fd, events, IDLE_EVENTS_MAX, timeout, NULL, 0);
	if (n >= 0 || (errno != ENOSYS && errno != EPERM))
		return (int)n;
	struct pollfd set = {.fd = epoll_fd, .events = POLLIN};
	return ppoll(&set, 1, timeout, NULL) > 0 ? epoll_wait(epoll_fd, events, IDLE_EVENTS_MAX, 0)
						 : 0;
}

static void
adapt_polling(struct idle *idle, bool was_short)
{
	bool by_socket = idle->event_count > 0 && idle->events[0].data.u64 >= IDLE_FIRST_TAG;
	unsigned most = idle->spins_max * (by_socket ? IDLE_SOCKET_FACTOR : 1);
	if (idle->skips > 0)
		idle->skips = by_socket ? idle->skips - 1 : idle->skips / 2;
	else if (by_socket && was_short && most > 0 && idle->spins == most)
		idle->skips = idle->skips_max = RTE_MIN(idle->skips_max * 2 + 1, SKIPS_MAX);
	idle->spins_now = was_short ? RTE_MIN(idle->spins_now * 2 + 1, most) : idle->spins_now / 4;
}

void
idle_wait(struct idle *idle, uint64_t sleep_us, bool (*work_waiting)(void *), void *owner)
{
	uint64_t ignored;
	if (idle->spins < idle->spins_now && idle->skips == 0) {
		idle->spins++;
		rte_pause();
		return;
	}
	if (sleep_us > IDLE_SLEEP_MAX_US)
		sleep_us = IDLE_SLEEP_MAX_US;
	if (idle->sleep_limited && sleep_us > IDLE_POLL_US)
		sleep_us = IDLE_POLL_US;
	atomic_store_explicit(&idle->asleep, true, memory_order_seq_cst);
	/* work_waiting() reads rings without order, which on ARM could happen before the
	 * store: then neither side would see the other. */
	atomic_thread_fence(memory_order_seq_cst);
	if (sleep_us > 0 && !work_waiting(owner)) {
		struct timespec timeout = {.tv_sec = (time_t)(sleep_us / 1000000),
					   .tv_nsec = (long)(sleep_us % 1000000) * 1000};
		uint64_t began = rte_rdtsc();
		idle->event_count = wait_for_events(idle->epoll_fd, idle->events, &timeout);
		adapt_polling(idle,
			      rte_rdtsc() - began < rte_get_tsc_hz() / 1000000 * IDLE_SHORT_US);
		for (int i = 0; i < idle->event_count; i++)
			if (idle->events[i].data.u64 == (uint64_t)idle->event_fd &&
			    read(idle->event_fd, &ignored, sizeof(ignored)) < 0)
				continue;
	}
	atomic_store_explicit(&idle->asleep, false, memory_order_relaxed);
}

void
idle_wake(struct idle *idle)
{
	uint64_t one = 1;
	if (idle->never_sleeps)
		return;
	atomic_thread_fence(memory_order_seq_cst);
	if (atomic_load_explicit(&idle->asleep, memory_order_seq_cst) &&
	    write(idle->event_fd, &one, sizeof(one)) < 0)
		return; /* the counter is full, so the lcore wakes anyway */
}
