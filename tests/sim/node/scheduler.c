/* tests/sim/node/scheduler.c - a table of tasks, and the choice of the next one. */
#include "tests/sim/node/scheduler.h"

#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#include <sanitizer/common_interface_defs.h>
#endif

#include "proto/base/assert.h"
#include "proto/base/prng.h"
#include "tests/sim/node/env.h"

#ifdef __OPTIMIZE__
#define STACK_SIZE ((size_t)512 * 1024)
#else /* large compound literals are then built on the stack */
#define STACK_SIZE ((size_t)32 * 1024 * 1024)
#endif
#define START_US 10000000u /* not 0, which means "never" */

struct task {
	bool used, frozen;
	int name;       /* index in the table + TASKS_MAX * how often that place was used */
	uint64_t at_us; /* due then */
	void (*run)(void *owner);
	void *owner;
	void *stack; /* reused by the next task */
	bool begun;
	jmp_buf place; /* where it waits */
	ucontext_t context;
};

static struct {
	uint64_t now_us, fingerprint;
	struct prng prng;
	int self, count; /* count: places of the table that were ever used */
	jmp_buf scheduler;
	const void *stack; /* the scheduler's own, as AddressSanitizer reports it */
	size_t stack_size;
	struct task tasks[TASKS_MAX];
	uint64_t due_us[TASKS_MAX]; /* all that a switch reads of the other tasks */
} turns = {.self = TASK_NONE};

static void
set_due(struct task *task, uint64_t at_us)
{
	task->at_us = at_us;
	turns.due_us[task - turns.tasks] = task->frozen ? NEVER : at_us;
}

static void
end(struct task *task)
{
	task->used = false;
	set_due(task, NEVER);
}

#ifdef __SANITIZE_ADDRESS__
/* The check for uses after a return needs a second stack, which begin_switch() would free. */
const char *
__asan_default_options(void)
{
	return "detect_stack_use_after_return=0";
}

/* AddressSanitizer asks for the signal stack twice in each switch, which took 1/4 of a run. */
int
sigaltstack(const stack_t *wanted, stack_t *old)
{
	(void)wanted;
	if (old != NULL)
		*old = (stack_t){.ss_flags = SS_DISABLE};
	return 0;
}
#endif

/* AddressSanitizer must be told before and after each switch between stacks. */
static void
begin_switch(const struct task *to)
{
#ifdef __SANITIZE_ADDRESS__
	if (to != NULL && !to->begun) /* an earlier task may have been stopped inside a function */
		ASAN_UNPOISON_MEMORY_REGION(to->stack, STACK_SIZE);
	__sanitizer_start_switch_fiber(NULL, to != NULL ? to->stack : turns.stack,
				       to != NULL ? STACK_SIZE : turns.stack_size);
#endif
	(void)to;
}

static void
end_switch(bool in_task)
{
#ifdef __SANITIZE_ADDRESS__
	__sanitizer_finish_switch_fiber(NULL, in_task ? &turns.stack : NULL,
					in_task ? &turns.stack_size : NULL);
#endif
	(void)in_task;
}

void
scheduler_begin(uint64_t seed)
{
	for (int i = 0; i < turns.count; i++)
		end(&turns.tasks[i]);
	turns.count = 0;
	turns.now_us = START_US;
	turns.fingerprint = seed;
	turns.self = TASK_NONE;
	prng_seed(&turns.prng, seed);
}

uint64_t
scheduler_passed_us(void)
{
	return turns.now_us - START_US;
}

uint64_t
scheduler_now_us(void)
{
	return turns.now_us;
}

uint64_t
scheduler_random(uint64_t bound)
{
	return prng_below(&turns.prng, bound);
}

uint64_t
scheduler_fingerprint(void)
{
	return turns.fingerprint;
}

int
scheduler_self(void)
{
	return turns.self == TASK_NONE ? TASK_NONE : turns.tasks[turns.self].name;
}

/* Returns NULL if the task has ended. */
static struct task *
find(int name)
{
	struct task *task = name == TASK_NONE ? NULL : &turns.tasks[name % TASKS_MAX];
	return task != NULL && task->used && task->name == name ? task : NULL;
}

bool
scheduler_ended(int task)
{
	return find(task) == NULL;
}

void
scheduler_exit(void)
{
	end(&turns.tasks[turns.self]);
	begin_switch(NULL);
	_longjmp(turns.scheduler, 1);
}

static void
task_main(void)
{
	struct task *task = &turns.tasks[turns.self];
	end_switch(true);
	task->run(task->owner);
	scheduler_exit();
}

int
scheduler_start(void (*run)(void *owner), void *owner)
{
	int i = 0;
	while (i < TASKS_MAX && turns.tasks[i].used)
		i++;
	ASSERT(i < TASKS_MAX);
	struct task *task = &turns.tasks[i];
	if (task->stack == NULL)
		task->stack = mmap(NULL, STACK_SIZE, PROT_READ | PROT_WRITE,
				   MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
	ASSERT(task->stack != MAP_FAILED);
	task->used = true;
	task->begun = task->frozen = false;
	task->name = task->name == 0 ? i + TASKS_MAX : task->name + TASKS_MAX;
	set_due(task, turns.now_us);
	task->run = run;
	task->owner = owner;
	getcontext(&task->context);
	task->context.uc_stack.ss_sp = task->stack;
	task->context.uc_stack.ss_size = STACK_SIZE;
	task->context.uc_link = NULL;
	makecontext(&task->context, task_main, 0);
	turns.count = i < turns.count ? turns.count : i + 1;
	return task->name;
}

void
scheduler_stop(int task)
{
	struct task *found = find(task);
	ASSERT(found == NULL || found != &turns.tasks[turns.self]);
	if (found != NULL)
		end(found);
}

void
scheduler_wait(uint64_t until_us)
{
	ASSERT(turns.self != TASK_NONE);
	struct task *task = &turns.tasks[turns.self];
	set_due(task, until_us);
	if (_setjmp(task->place) == 0) {
		begin_switch(NULL);
		_longjmp(turns.scheduler, 1);
	}
	end_switch(true);
}

void
scheduler_wake(int task, uint64_t at_us)
{
	struct task *found = find(task);
	if (found != NULL && at_us < found->at_us)
		set_due(found, at_us);
}

void
scheduler_freeze(int task, bool frozen)
{
	struct task *found = find(task);
	if (found == NULL)
		return;
	found->frozen = frozen;
	set_due(found, found->at_us);
}

bool
scheduler_is_frozen(int task)
{
	const struct task *found = find(task);
	return found != nullptr && found->frozen;
}

/* Returns the task that is due first; one of them at random if there are several. */
static int
choose(void)
{
	uint64_t first = NEVER - 1;
	int chosen = TASK_NONE;
	unsigned equal = 0;
	for (int i = 0; i < turns.count; i++) {
		if (turns.due_us[i] > first)
			continue;
		uint64_t at_us = turns.due_us[i] > turns.now_us ? turns.due_us[i] : turns.now_us;
		equal = at_us < first ? 1 : equal + 1;
		first = at_us;
		if (equal == 1 || prng_below(&turns.prng, equal) == 0)
			chosen = i;
	}
	if (chosen != TASK_NONE)
		turns.now_us = first;
	return chosen;
}

/* ucontext only creates the stacks. Its switches are system calls, so setjmp() does those. */
static void
resume(struct task *task)
{
	if (_setjmp(turns.scheduler) != 0) {
		end_switch(false);
		return;
	}
	begin_switch(task);
	if (task->begun)
		_longjmp(task->place, 1);
	task->begun = true;
	setcontext(&task->context);
}

bool
scheduler_run(int task)
{
	while (!scheduler_ended(task)) {
		turns.self = choose();
		if (turns.self == TASK_NONE)
			return false;
		turns.fingerprint =
			(turns.fingerprint ^ turns.now_us ^ ((uint64_t)turns.self << 56)) *
			0x9e3779b97f4a7c15ull;
		turns.fingerprint ^= turns.fingerprint >> 32;
		env_tell_time();
		resume(&turns.tasks[turns.self]);
	}
	turns.self = TASK_NONE;
	return true;
}
