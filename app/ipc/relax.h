/* app/ipc/relax.h - waiting for another lcore.
 *
 *     each lcore has a core     it looks again and again, with pauses: relax()
 *     lcores share cores        the one that is waited for may need this core: after some looks
 *                               the waiting one sleeps until it is woken: relax_sleep()
 *
 * sched_yield() is no way to wait on a shared core. Two lcores that wait for a third one give the
 * core to each other, thousands of times, and the kernel takes each time for a share of the core
 * that was used.
 * In tests/sim/node, where all lcores share one thread, these functions switch between them.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>

/* Pauses between two polls. looks is the number of polls that have failed so far. */
void relax(unsigned looks);
/* Sleeps while the word is as it was seen, for at most us. False: the time is over. */
bool relax_sleep(_Atomic unsigned *word, unsigned seen, unsigned us);
/* Wakes the lcores that sleep on this word, after it has changed. */
void relax_wake(_Atomic unsigned *word);
/* Sleeps briefly. It is for waits that no other lcore ends with a wake-up. */
void relax_nap(void);
