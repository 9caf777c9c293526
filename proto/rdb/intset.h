/* proto/rdb/intset.h - a set of integers in one blob, ascending.
 *
 *     | width, 4 | count, 4 | numbers of width bytes each ... |      least significant byte first
 *
 * The width is 2, 4 or 8. Redis: intsetValidateIntegrity().
 */
#pragma once
#include "proto/rdb/packed.h"

/* packed.h has the contract of these two functions. */
[[nodiscard]] enum packed_status intset_check(struct span blob, uint32_t *count);
bool intset_next(struct span blob, size_t *at, struct packed_entry *out);
