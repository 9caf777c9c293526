/* app/sys/threads/thread.h - starts the helper threads: all threads of a node that are not
 * lcores. */
#pragma once
#include <pthread.h>

#define THREAD_STACK_BYTES ((size_t)2 << 20) /* whatever ulimit -s is */

/* Starts a thread on the cores that the process may use and that have no lcore. If there is none,
 * it runs on the control lcore's core. name has at most 15 characters. Returns 0 or negative
 * errno. */
int thread_start(pthread_t *thread, const char *name, void *(*run)(void *), void *argument);
/* Returns whether helper threads have a core without an lcore. */
bool thread_has_spare_core(void);
