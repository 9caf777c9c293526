/* tests/sim/node/scheduler.h - decides which task runs next. Everything in a simulation is done by
 * tasks, on one thread, in virtual time.
 *
 *     task: ... scheduler_wait(until) ------>
 *         the task that is due first; of several, one that the seed chooses
 *                  ^-- at until, or earlier: scheduler_wake(task, at) --'
 *
 * A task is a function with a stack of its own (ucontext). So the loops of lcores run unchanged,
 * even where they wait for one another within a turn (app/sys/threads/ipc/barrier.h), and clients
 * and faults are written as sequential code.
 *
 * T1  A task runs until it waits. Meanwhile nothing else happens and no time passes.
 * T2  Everything depends on the seed alone.
 * There is one simulation per process at a time.
 */
#pragma once
#include <stdint.h>

#define TASKS_MAX 256
#define TASK_NONE (-1)
#define NEVER     UINT64_MAX

/* Begins a new simulation and discards the tasks of the last one. */
void scheduler_begin(uint64_t seed);
uint64_t scheduler_now_us(void);
uint64_t scheduler_passed_us(void); /* since it began */
/* Returns a random number in [0, bound). */
uint64_t scheduler_random(uint64_t bound);
/* Returns a hash of all that has happened; equal seeds give equal hashes. */
uint64_t scheduler_fingerprint(void);

/* Starts a task, which first runs when the caller waits. It ends when run returns; after that calls
 * with its number do nothing. */
int scheduler_start(void (*run)(void *owner), void *owner);
/* Ends another task, wherever it waits. */
void scheduler_stop(int task);
/* Ends the running task. */
[[noreturn]] void scheduler_exit(void);
/* Returns the running task. */
int scheduler_self(void);
void scheduler_wait(uint64_t until_us);
/* Waits for so long while others run. */
static inline void
scheduler_sleep(uint64_t us)
{
	scheduler_wait(scheduler_now_us() + us);
}
void scheduler_wake(int task, uint64_t at_us);
/* A frozen task does not run, but calls that wake it are remembered. */
void scheduler_freeze(int task, bool frozen);
bool scheduler_is_frozen(int task);

bool scheduler_ended(int task);

/* Runs tasks until this one has ended. False: it never will, as no task is due. */
bool scheduler_run(int task);
