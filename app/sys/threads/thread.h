/* app/sys/threads/thread.h - starts the helper threads: all threads of a node that are not
 * lcores. */
#pragma once
#include <pthread.h>

/* Starts a thread on the cores that the process may use and that have no lcore. If there is none,
 * it runs on the control lcore's core. name has at most 15 characters. Returns 0 or negative
 * errno. */
int thread_start(pthread_t *thread, const char *name, void *(*run)(void *), void *argument);
