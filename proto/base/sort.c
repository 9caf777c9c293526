/* proto/base/sort.c - one copy of the sort, for callers that sort few items or seldom. */
#include "proto/base/sort.h"

void
sort(void *items, size_t count, size_t size, sort_compare *compare, const void *context)
{
	sort_first(items, count, count, size, compare, context);
}
