/* app/sys/memory/mapping.h - the memory of a node that was given neither hugepages nor a size.
 *
 * Such a node *grows*. EAL holds only its fixed tables, and the pool of pages (pages.h) gets its
 * blocks from one private mapping with transparent hugepages. The mapping's addresses are reserved
 * at the start, unless ulimit -v is set. The kernel commits only the blocks.
 *
 * The spare keeper does not have this mapping. Buffers therefore lie in shared ones.
 */
#pragma once
#include <stddef.h>

/* Makes this node one that grows. Call it before EAL starts. */
void mapping_choose(void);
bool mapping_is_chosen(void);
/* Returns the sentence that tells an operator how to give this node more memory. */
const char *mapping_remedy(void);

/* Chooses the addresses, and sets *size. Returns the first, or NULL. */
void *mapping_open(size_t *size);
/* Returns the next block, or NULL if the limits refuse it. size is a multiple of PURGE_WINDOW.
 * One thread at a time may call it. */
[[nodiscard]] void *mapping_grow(size_t size);
/* Returns how much the mapping can hold within the present limits of the machine, the cgroup and
 * the process. From now on, mapping_grow() leaves the heap its room under those limits
 * (reservation.h). It reads files. */
size_t mapping_limit(void);
/* Returns how far the overdraft can take the node beyond that limit. At the machine's or the
 * cgroup's, that is the swap, after which the kernel kills the node. Otherwise it is SIZE_MAX. */
size_t mapping_excess_max(void);
/* Returns how large another mapping that is mostly unused may be. That is SIZE_MAX, unless the node
 * grows and unused pages count against a limit, which the keys would then reach earlier. */
size_t mapping_allowance(void);
/* Maps shared memory for the buffers of a data lcore. *size is the least that is needed, and
 * becomes what was mapped. Returns NULL on failure. */
void *mapping_for_buffers(size_t *size);
