/* app/sys/threads/ipc/relax.h - waiting for another lcore.
 *
 * If each lcore has a core, the waiter polls, and calls relax() between polls. If lcores share
 * cores, the other lcore may need this core, so after some polls the waiter calls relax_sleep().
 *
 * sched_yield() alone does not work on a shared core: two lcores that wait for a third yield to
 * each other thousands of times, and the kernel charges them for that time.
 * In tests/sim/node, where all lcores share one thread, these functions switch between them.
 */
#pragma once
#include <stdatomic.h>

/* Pauses between two polls. looks is the number of polls that have failed so far. */
void relax(unsigned spins);
/* Sleeps while *word equals seen, for at most us. Returns false if it timed out. It may return true
 * without a change, so check the word again. */
bool relax_sleep(_Atomic unsigned *word, unsigned seen, unsigned us);
/* Wakes the lcores that sleep on this word, after it has changed. */
void relax_wake(_Atomic unsigned *word);
/* Sleeps briefly. It is for waits that no other lcore ends with a wake-up. */
void relax_sleep_briefly(void);
