/* proto/base/sort.h - a stable sort in memory that the caller provides: libc's may allocate. */
#pragma once
#include <stddef.h>

/* Negative: a before b. context is the caller's. */
typedef int sort_compare(const void *a, const void *b, const void *context);

/* Sorts count items of size bytes each. They must be followed by room for as many more. */
void sort(void *items, size_t count, size_t size, sort_compare *compare, const void *context);
