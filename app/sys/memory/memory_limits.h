/* app/sys/memory/memory_limits.h - how much memory the kernel allows this process. All functions
 * make system calls, and return bytes. */
#pragma once
#include <stdint.h>

/* The first is the machine's memory, and the second what our cgroups allow of it. */
uint64_t limits_physical_memory(void);
uint64_t limits_of_cgroups(void);
/* These return how much more the process may map, or UINT64_MAX if there is no limit. The first
 * applies RLIMIT_AS. The second is for writable pages, under RLIMIT_DATA and strict overcommit. */
uint64_t limits_free_addresses(void);
uint64_t limits_free_commitment(void);
/* Returns the machine's available memory, or the limit of our cgroups if that is less. */
uint64_t limits_available(void);
/* The same, but without the part of that limit which this process has used. */
uint64_t limits_unused(void);
/* The first is how much more the kernel would swap out before it kills this process. The second is
 * the private memory that it has swapped out. */
uint64_t limits_free_swap(void);
uint64_t limits_used_swap(void);
