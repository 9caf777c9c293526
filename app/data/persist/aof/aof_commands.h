/* app/data/persist/aof/aof_commands.h - turns the RDB bytes of one of our snapshots into commands,
 * for a base file with aof-use-rdb-preamble no, and for the target of a slot migration.
 *
 * Strings, lists, sets, sorted sets and hashes become SET, RPUSH, SADD, ZADD and HMSET, as in
 * Redis. A field with a TTL becomes HSET and HPEXPIREAT, which both Redis and Valkey read. Streams
 * become RESTORE, which keeps all of their state. The memory that it needs grows with the largest
 * stream, and with the longest string.
 *
 * For a migration, the first 128 KB of a collection become RESTORE too, which both sides handle
 * several times faster. The rest follows as commands, because one RESTORE takes one turn.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct allocator;
struct aof_commands;

/* Takes the next bytes of the commands. Returns 0 or negative errno. */
typedef int (*aof_commands_output)(void *owner, struct span bytes);

/* Begins the output, with a time stamp unless stamp_s is 0. Returns NULL without memory. */
[[nodiscard]] struct aof_commands *aof_commands_create(struct allocator *allocator,
						       aof_commands_output output, void *owner,
						       uint64_t stamp_s);
/* Makes collections begin with RESTORE. Call it before the first key. */
void aof_commands_prefer_restore(struct aof_commands *c);
/* Takes the next bytes of the RDB file. Everything is written when its end has been taken. Returns
 * 0 or negative errno. */
int aof_commands_convert(struct aof_commands *c, struct span bytes);
/* Passes on the bytes that are still buffered. */
void aof_commands_flush(struct aof_commands *c);
/* Returns whether the first bytes of a base record Redis's format for field TTLs. */
bool aof_commands_are_from_redis(struct span base);
/* c may be NULL. */
void aof_commands_free(struct aof_commands *c);
