/* proto/rdb/zipmap.h - small hashes of Redis 2.4 and before; only read.
 *
 *     | pairs, 1; 254: not told | length | field | length | free, 1 | value | free bytes | ...
 *         | 0xff |
 *
 *     length: one byte up to 253, or fe and 4 bytes, least significant first
 *
 * Entries are fields and values in turn.
 */
#pragma once
#include "proto/rdb/packed.h"

/* packed.h has the contract of these two functions. Redis: zipmapValidateIntegrity(). */
[[nodiscard]] enum packed_status zipmap_check(struct span blob, uint32_t *count);
bool zipmap_next(struct span blob, size_t *at, struct packed_entry *out);
