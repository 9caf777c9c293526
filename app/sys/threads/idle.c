/* app/sys/threads/idle.c - epoll over rx descriptors, kernel sockets and one eventfd. */
#include "app/sys/threads/idle.h"

#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include <rte_common.h>
#include <rte_pause.h>

#include "app/sys/threads/clock.h"

#define SKIPS_MAX     511u
#define VAIN_FACTOR   3u /* times a full poll; more than the polls that lead up to one */
#define WAKE_US       20 /* the cost of a sleep and its wake-up */
#define LOSS_MAX_US   UINT64_C(3000) /* of one poll; about a time slice of the kernel */
#define CREDIT_MAX_US 10000

int
idle_init(struct idle *idle)
{
	*idle = (struct idle){.spins_max = IDLE_SPINS,
			      .spins_now = IDLE_SPINS,
			      .poll_credit_us = CREDIT_MAX_US,
			      .epoll_fd = epoll_create1(EPOLL_CLOEXEC),
			      .event_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)};
	if (idle->epoll_fd < 0 || idle->event_fd < 0)
		return -errno;
	/* Each write is an edge, so the counter never has to be read. */
	struct epoll_event event = {.events = EPOLLIN | EPOLLET,
				    .data.u64 = (uint64_t)idle->event_fd};
	return epoll_ctl(idle->epoll_fd, EPOLL_CTL_ADD, idle->event_fd, &event) == 0 ? 0 : -errno;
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

/* epoll_wait() counts whole milliseconds. epoll_pwait2() needs Linux 5.11, and a filter of system
 * calls may refuse it. Without it, a wake-up takes two calls. */
static int
wait_for_events(struct idle *idle, const struct timespec *timeout)
{
	if (!idle->lacks_pwait2) {
		int count =
			epoll_pwait2(idle->epoll_fd, idle->events, IDLE_EVENTS_MAX, timeout, NULL);
		if (count >= 0 || errno == EINTR)
			return RTE_MAX(count, 0);
		idle->lacks_pwait2 = true;
	}
	struct pollfd set = {.fd = idle->epoll_fd, .events = POLLIN};
	if (ppoll(&set, 1, timeout, NULL) <= 0)
		return 0;
	return epoll_wait(idle->epoll_fd, idle->events, IDLE_EVENTS_MAX, 0);
}

static void
adapt_polling(struct idle *idle, bool was_short)
{
	bool by_socket = idle->event_count > 0 && idle->events[0].data.u64 >= IDLE_FIRST_TAG;
	unsigned most = idle->spins_max * (by_socket ? IDLE_SOCKET_FACTOR : 1);
	bool in_full = idle->spins == most || idle->vain_spins >= VAIN_FACTOR * most;
	if (idle->skips > 0) {
		idle->skips = by_socket ? idle->skips - 1 : idle->skips / 2;
	} else if (by_socket && was_short && most > 0 && in_full) {
		idle->skips = idle->skips_max = RTE_MIN(idle->skips_max * 2 + 1, SKIPS_MAX);
		idle->vain_spins = 0;
	}
	idle->spins_now = was_short ? RTE_MIN(idle->spins_now * 2 + 1, most) : idle->spins_now / 4;
}

bool
idle_poll(struct idle *idle, const struct clock *clock, unsigned max_us)
{
	if (idle->poll == IDLE_POLL_UNUSED) {
		bool polls = idle->poll_credit_us >= 0;
		idle->poll = polls ? IDLE_POLL_RUNS : IDLE_POLL_ENDED;
		idle->poll_credit_us =
			RTE_MIN(idle->poll_credit_us + (polls ? WAKE_US : 1), CREDIT_MAX_US);
		idle->poll_began_us = clock_now_us(clock);
	}
	if (idle->poll == IDLE_POLL_ENDED)
		return false;
	sched_yield();
	uint64_t took_us = clock_now_us(clock) - idle->poll_began_us;
	if (took_us > max_us) {
		idle->poll_credit_us -=
			WAKE_US + (int)RTE_MIN(max_us / 4 + took_us - max_us, LOSS_MAX_US);
		idle->poll = IDLE_POLL_ENDED;
	}
	return true;
}

void
idle_wait(struct idle *idle, uint64_t sleep_us, bool (*work_waiting)(void *), void *owner)
{
	bool may_poll = idle->poll != IDLE_POLL_ENDED;
	idle->is_spinning = may_poll && idle->spins < idle->spins_now && idle->skips == 0;
	if (idle->is_spinning) {
		idle->spins++;
		idle->vain_spins++;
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
		uint64_t began = clock_ticks();
		idle->event_count = wait_for_events(idle, &timeout);
		if (may_poll)
			adapt_polling(idle,
				      clock_ticks() - began < clock_ticks_per_us() * IDLE_SHORT_US);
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
		return; /* only after 2^64 writes */
}
