/* tests/sim/node/env.h - functions of env.c for the simulation itself; the others replace app/sys
 * for the nodes. */
#pragma once
#include <stdint.h>

struct clock;
struct idle;

void env_begin(bool verbose);
/* Sets the clocks of all nodes to the virtual time. Called before a task runs. */
void env_tell_time(void);
/* Lets a clock that has just been started gain so many microseconds in each millisecond. */
void env_set_clock_error(const struct clock *clock, int error);
/* Wakes the lcore that sleeps on idle at that time, or earlier. */
void env_wake(struct idle *idle, uint64_t at_us);
/* The next time that this lcore is about to sleep for long, it stops right before it says so, until
 * env_let_sleep(). What other lcores send it meanwhile does not wake it. */
void env_keep_up(struct idle *idle);
bool env_is_up(void); /* the lcore has stopped there */
void env_let_sleep(void);
/* From now on this task stops for a millisecond whenever it has sent mail, so the receiver acts on
 * it before the sender's next instruction. */
void env_preempt_after_mail(int task);
/* Returns whether the task waits for another lcore in the middle of its turn
 * (app/sys/threads/ipc/relax.h). */
bool env_waits_for_lcore(int task);
/* Returns at the next line that any node logs, or at that time. */
void env_await_log(uint64_t until_us);
/* Prints a line if the run is verbose. */
void env_say(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns the name of the host whose task is running, for that line. */
const char *env_speaker(void);
/* Returns the virtual wall clock, which is the same on all hosts. */
uint64_t env_unix_us(void);
