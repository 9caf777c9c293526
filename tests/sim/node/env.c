/* tests/sim/node/env.c - the simulation's version of what a node uses of app/sys: clocks, sleep,
 * random numbers, the log.
 *
 * It defines the functions of app/sys/threads/clock.h, idle.h, preempt.h, secret.h, log.h and of
 * app/sys/threads/ipc/relax.h under their own names. The linker takes them instead of those of the
 * archive, so the node has no code for simulation, and a function that is missing here does not
 * link.
 */
#include "tests/sim/node/env.h"

#include <liblzf/lzf.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "app/sys/process/secret.h"
#include "app/sys/threads/clock.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/ipc/relax.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/preempt.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "tests/sim/node/disk.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/scheduler.h"

#define CLOCKS_MAX   16
#define UNIX_US      1700000000000000ll /* the wall clock when a simulation begins */
#define WAKE_US_MAX  20                 /* at most so long does a sleeping lcore take to wake up */
#define LONG_US      50000              /* no timer ends such a sleep while a test holds it back */
#define NAP_US       100
#define PREEMPT_US   1000
#define TICKS_PER_US 10
#define LZF_FRAME    (260 * 1024) /* the stack frame of lzf_compress(), and some more */

static struct {
	bool verbose;
	struct clock *clocks[CLOCKS_MAX];
	uint64_t started_us[CLOCKS_MAX];
	int clock_errors[CLOCKS_MAX];
	unsigned clock_count;
	uint64_t ticks;
	const struct idle *kept_up;
	bool is_up;
	int preempted, log_reader; /* tasks, or TASK_NONE */
	int waiting[TASKS_MAX];    /* by the place in the scheduler's table: a task, or TASK_NONE */
} env;

void
env_begin(bool verbose)
{
	env.verbose = verbose;
	env.clock_count = 0;
	env.ticks = 0;
	env.preempted = env.log_reader = TASK_NONE;
	for (unsigned i = 0; i < TASKS_MAX; i++)
		env.waiting[i] = TASK_NONE;
	env_let_sleep();
}

/* ---- clocks stand still while a task runs ---- */

void
env_tell_time(void)
{
	uint64_t now_us = scheduler_now_us();
	for (unsigned i = 0; i < env.clock_count; i++) {
		uint64_t passed_us = now_us - env.started_us[i];
		env.clocks[i]->start_us =
			CLOCK_START_US + passed_us * (uint64_t)(1000 + env.clock_errors[i]) / 1000;
	}
}

void
env_set_clock_error(const struct clock *clock, int error)
{
	for (unsigned i = 0; i < env.clock_count; i++)
		if (env.clocks[i] == clock)
			env.clock_errors[i] = error;
}

void
clock_init(struct clock *clock)
{
	unsigned i = 0;
	while (i < env.clock_count && env.clocks[i] != clock)
		i++;
	ASSERT(i < CLOCKS_MAX);
	env.clock_count = i < env.clock_count ? env.clock_count : i + 1;
	env.clocks[i] = clock;
	env.started_us[i] = scheduler_now_us();
	env.clock_errors[i] = 0;
	*clock = (struct clock){.start_us = CLOCK_START_US};
	clock_sync(clock);
}

uint64_t
env_unix_us(void)
{
	return (uint64_t)UNIX_US + scheduler_now_us();
}

void
clock_sync(struct clock *clock)
{
	atomic_store(&clock->unix_offset_us,
		     UNIX_US + (int64_t)scheduler_now_us() - (int64_t)clock_now_us(clock));
}

/* Each reading takes a tick, so that a limit of time is also reached while a task runs. */
uint64_t
clock_ticks(void)
{
	uint64_t now = scheduler_now_us() * TICKS_PER_US;
	env.ticks = env.ticks < now ? now : env.ticks + 1;
	return env.ticks;
}

uint64_t
clock_ticks_per_us(void)
{
	return TICKS_PER_US;
}

/* The control lcore asks for this twice in each turn. */
int
getrusage(__rusage_who_t who, struct rusage *usage)
{
	(void)who;
	memset(usage, 0, sizeof(*usage));
	return 0;
}

bool
preempt_none(void)
{
	return true;
}

struct preempt_usage
preempt_usage(void)
{
	return (struct preempt_usage){0};
}

/* ---- rest: the descriptor of a struct idle is the task that sleeps on it ---- */

int
idle_init(struct idle *idle)
{
	*idle = (struct idle){.epoll_fd = TASK_NONE, .event_fd = TASK_NONE};
	return 0;
}

void
idle_close(struct idle *idle)
{
	idle->event_fd = TASK_NONE;
}

int
idle_add_fd(struct idle *idle, int fd)
{
	net_set_waker(fd, idle);
	idle->epoll_fd = fd;
	return 0;
}

void
idle_limit_sleep(struct idle *idle)
{
	idle->sleep_limited = true;
}

void
idle_sleep_at_once(struct idle *idle)
{
	(void)idle; /* simulated lcores always do */
}

bool
idle_poll(struct idle *idle, const struct clock *clock, unsigned max_us)
{
	(void)idle, (void)clock, (void)max_us;
	return false; /* simulated time passes only while tasks sleep */
}

void
env_keep_up(struct idle *idle)
{
	env.kept_up = idle;
	env.is_up = false;
	idle_wake(idle);
}

bool
env_is_up(void)
{
	return env.is_up;
}

void
env_let_sleep(void)
{
	env.kept_up = NULL;
}

static void
stay_up(const struct idle *idle, uint64_t sleep_us)
{
	while (env.kept_up == idle && sleep_us >= LONG_US) {
		env.is_up = true;
		scheduler_sleep(1);
	}
}

void
idle_wait(struct idle *idle, uint64_t sleep_us, bool (*work_waiting)(void *), void *owner)
{
	sleep_us = sleep_us < IDLE_SLEEP_MAX_US ? sleep_us : IDLE_SLEEP_MAX_US;
	uint64_t until_us = scheduler_now_us() + sleep_us;
	stay_up(idle, sleep_us);
	uint64_t frame_us = net_next_at(idle);
	until_us = frame_us < until_us ? frame_us : until_us;
	idle->event_fd = scheduler_self();
	atomic_store(&idle->asleep, true);
	if (until_us > scheduler_now_us() && !work_waiting(owner))
		scheduler_wait(until_us);
	atomic_store(&idle->asleep, false);
}

void
env_wake(struct idle *idle, uint64_t at_us)
{
	if (atomic_load(&idle->asleep))
		scheduler_wake(idle->event_fd, at_us);
}

void
idle_wake(struct idle *idle)
{
	if (atomic_load(&idle->asleep))
		env_wake(idle, scheduler_now_us() + scheduler_random(WAKE_US_MAX));
	if (env.preempted != TASK_NONE && env.preempted == scheduler_self())
		scheduler_sleep(PREEMPT_US);
}

void
env_preempt_after_mail(int task)
{
	env.preempted = task;
}

bool
env_waits_for_lcore(int task)
{
	return env.waiting[task % TASKS_MAX] == task;
}

static void
wait_for_lcore(void)
{
	int self = scheduler_self();
	env.waiting[self % TASKS_MAX] = self;
	scheduler_sleep(1);
	env.waiting[self % TASKS_MAX] = TASK_NONE;
}

void
relax(unsigned looks)
{
	(void)looks;
	wait_for_lcore();
}

bool
relax_sleep(_Atomic unsigned *word, unsigned seen, unsigned us)
{
	for (; disk_is_helper() && us >= NAP_US && atomic_load(word) == seen; us -= NAP_US)
		scheduler_sleep(NAP_US);
	for (; us > 0 && atomic_load(word) == seen; us--)
		wait_for_lcore();
	return us > 0;
}

void
relax_wake(_Atomic unsigned *word)
{
	(void)word;
}

void
relax_sleep_briefly(void)
{
	scheduler_sleep(NAP_US);
}

/* ---- randomness, of the seed's ---- */

int
secret_fill(void *at, size_t size)
{
	uint8_t *bytes = at;
	for (size_t i = 0; i < size; i++)
		bytes[i] = (uint8_t)scheduler_random(256);
	return 0;
}

static NOINLINE __attribute__((no_sanitize_address)) void
clear_stack(void)
{
	uint8_t frame[LZF_FRAME];
	explicit_bzero(frame, sizeof(frame));
}

/* liblzf leaves its hash table on the stack uninitialised. Its output is always valid, but the
 * length depends on what the stack held before. */
/* NOLINTBEGIN(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */
typeof(lzf_compress) __real_lzf_compress, __wrap_lzf_compress;

unsigned
__wrap_lzf_compress(const void *in, unsigned in_size, void *out, unsigned out_size)
{
	clear_stack();
	return __real_lzf_compress(in, in_size, out, out_size);
}
/* NOLINTEND(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */

/* ---- the log, as part of the story ---- */

void
env_await_log(uint64_t until_us)
{
	env.log_reader = scheduler_self();
	scheduler_wait(until_us);
	env.log_reader = TASK_NONE;
}

static void
say(const char *format, va_list arguments)
{
	scheduler_wake(env.log_reader, scheduler_now_us());
	if (!env.verbose)
		return;
	printf("%11.6f  %-6s ", (double)scheduler_now_us() / 1e6, env_speaker());
	vprintf(format, arguments);
	putchar('\n');
}

#define LOG_FUNCTION(name)                                                                         \
	void name(const char *format, ...)                                                         \
	{                                                                                          \
		va_list arguments;                                                                 \
		va_start(arguments, format);                                                       \
		say(format, arguments);                                                            \
		va_end(arguments);                                                                 \
	}

LOG_FUNCTION(log_debug)
LOG_FUNCTION(log_verbose)
LOG_FUNCTION(log_notice)
LOG_FUNCTION(log_warning)
LOG_FUNCTION(env_say)

void
log_configure(enum log_level level, enum log_format format, enum log_time time)
{
	(void)level, (void)format, (void)time;
}

int
log_use_thread(void)
{
	return 0;
}

void
log_fatal(const char *text)
{
	log_warning("%s", text);
}

void
log_flush(void)
{
}

void
log_set_role(bool replica)
{
	(void)replica;
}
