/* proto/base/sort.h - a stable sort in memory that the caller provides: libc's may allocate. */
#pragma once
#include <stddef.h>

/* Returns a negative number if a sorts before b. context is the one that sort() was given. */
typedef int sort_compare(const void *a, const void *b, const void *context);

/* Sorts count items of size bytes each. The array must have room for 2 * count items: the second
 * half is scratch space. */
void sort(void *items, size_t count, size_t size, sort_compare *compare, const void *context);
