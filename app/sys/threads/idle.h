/* app/sys/threads/idle.h - how an lcore sleeps in adaptive mode, and how others wake it.
 *
 *     lcore:  polls a little -> asleep = true -> looks for work again -> epoll -> asleep = false
 *     waker:  sends mail -> full fence -> if asleep: writes the eventfd
 *
 * - Rule "No lost wake-up". No wake-up is lost: the lcore sets the flag before it looks for work a
 *   last time, and the waker reads the flag after its mail is visible (both sequentially
 *   consistent).
 * - Waking an lcore that is awake costs a fence and a load; one that never sleeps, only a load.
 *   The fence waits for the cache lines of the mail, which another core has.
 * - Rule "Adaptive polling". The number of empty turns before a sleep depends on how long the last
 *   sleeps were: if work arrives milliseconds apart, polling would only take the core from other
 *   processes.
 * - Rule "Client on the same core". A local client may be waiting for the lcore's own core, and
 *   then sends only when the lcore sleeps. So if a socket ends a short sleep although the lcore has
 *   polled in full, some sleeps follow without polling. Their number doubles each time, and halves
 *   when polling finds work. On a busy core, long sleeps keep polling from reaching its full
 *   length, so many shorter polls in vain count as one in full.
 * - idle_poll() is limited by a credit of time. Polling that finds work earns what a wake-up
 *   costs. Polling in vain loses a quarter of its limit, and all the time for which others kept
 *   the core beyond that limit. Without credit, each wait earns 1 us, and so wastes at most 4.
 *   Once it has ended, idle_wait() sleeps at once, because the awaited thread may need this core.
 *   Such a sleep says nothing about clients, and does not count for the two rules above.
 * The main thread sets it up and closes it. In between only its lcore calls, but where noted.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/epoll.h>

#define IDLE_SPINS 64 /* maximum of empty turns before a sleep */
/* It is so many times higher after a socket's event, because that peer often has to wake up. */
#define IDLE_SOCKET_FACTOR 3
/* A shorter sleep was not worth it: polling would have found the work. */
#define IDLE_SHORT_US     100
#define IDLE_POLL_US      1000 /* longest sleep if a port has no descriptor to wait for */
#define IDLE_SLEEP_MAX_US 1000000
#define IDLE_EVENTS_MAX   64
/* The lcore may add descriptors to epoll_fd itself, with data.u64 from this value on. */
#define IDLE_FIRST_TAG (UINT64_C(1) << 32)

struct clock;

/* What idle_poll() has done since the last work. */
enum idle_poll { IDLE_POLL_UNUSED, IDLE_POLL_RUNS, IDLE_POLL_ENDED };

struct idle {
	int epoll_fd, event_fd;
	bool sleep_limited;        /* a port has no descriptor: at most IDLE_POLL_US */
	bool lacks_pwait2;         /* epoll_pwait2() has failed */
	unsigned spins, spins_max; /* empty turns since the last work, and their limit */
	unsigned spins_now;        /* empty turns before the next sleep (rule "Adaptive polling") */
	/* Sleeps without polling: those left, and of how many (rule "Client on the same core"). */
	unsigned skips, skips_max;
	unsigned vain_spins; /* since polling last found work, or skips were last set */
	bool is_spinning;    /* the last idle_wait() has polled, and not slept */
	enum idle_poll poll;
	int poll_credit_us;
	uint64_t poll_began_us;
	/* These have ended the last sleep. The next one overwrites them. */
	int event_count;
	struct epoll_event events[IDLE_EVENTS_MAX];
	/* Wakers read these, apart from what the lcore writes in every turn. */
	alignas(64) _Atomic bool asleep;
	bool never_sleeps; /* set before lcores start */
};

/* Returns 0 or negative errno. */
int idle_init(struct idle *idle);
void idle_close(struct idle *idle);
/* Wakes the lcore when fd becomes readable. Returns 0 or negative errno. */
int idle_add_fd(struct idle *idle, int fd);
/* The lcore polls something without a descriptor, so it must never sleep longer than
 * IDLE_POLL_US. */
void idle_limit_sleep(struct idle *idle);
/* Lets the lcore sleep without polling first. For an lcore whose work comes in single pieces
 * milliseconds apart, like heartbeats: polling would be most of what it does. */
void idle_sleep_at_once(struct idle *idle);
/* Called by the lcore after a turn without work. sleep_us: time until its next deadline.
 * work_waiting: looks for work a last time before the sleep. */
void idle_wait(struct idle *idle, uint64_t sleep_us, bool (*work_waiting)(void *), void *owner);
/* Call this before idle_wait() if another thread should bring work within max_us. Returns true if
 * the caller is to look for work again instead. It has then offered its core, which that thread may
 * need. */
bool idle_poll(struct idle *idle, const struct clock *clock, unsigned max_us);
/* To be called after a turn with work: the lcore polls again before it sleeps. */
static inline void
idle_busy(struct idle *idle)
{
	if (idle->is_spinning) {
		idle->skips_max /= 2;
		idle->vain_spins = 0;
		idle->is_spinning = false;
	}
	idle->spins = 0;
	idle->poll = IDLE_POLL_UNUSED;
}
/* Returns whether a descriptor of idle_add_fd() is among the events of the last sleep. */
static inline bool
idle_was_woken_by(const struct idle *idle, int fd)
{
	for (int i = 0; i < idle->event_count; i++)
		if (idle->events[i].data.u64 == (uint64_t)fd)
			return true;
	return false;
}
/* Any thread. True: the lcore sleeps, and its descriptors will wake it. */
static inline bool
idle_asleep(const struct idle *idle)
{
	return atomic_load_explicit(&idle->asleep, memory_order_relaxed);
}
/* Any thread, after it has left work for the lcore (rule "No lost wake-up"). A system call only if
 * that sleeps. */
void idle_wake(struct idle *idle);
