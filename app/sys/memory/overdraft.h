/* app/sys/memory/overdraft.h - the pages of the overdraft (app/db/store/allocator.h): one mapping
 * of ordinary memory, outside EAL.
 *
 * It is mapped at startup, so taking pages costs page faults but no system call. Pages that were
 * never used take no memory, and freed ones go back to the kernel. No device can read them.
 * Any thread may call these functions after overdraft_map().
 */
#pragma once
#include <stddef.h>

/* Maps at least size bytes. Returns false if the kernel refuses. */
bool overdraft_map(size_t size);
bool overdraft_contains(const void *at);
/* These work as pages_take() and pages_give(). */
void *overdraft_take(void *at, size_t size, size_t alignment);
void overdraft_give(void *at, size_t size);
/* For the keeper: returns all pages to the kernel, without a lock. */
void overdraft_abandon(void);
