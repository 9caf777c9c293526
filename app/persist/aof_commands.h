/* app/persist/aof_commands.h - turns the RDB bytes of one of our snapshots into commands, for a
 * base file with aof-use-rdb-preamble no.
 *
 * Strings, lists, sets, sorted sets and hashes become SET, RPUSH, SADD, ZADD and HMSET, as in
 * Redis. Streams and hashes with field TTLs become RESTORE, which keeps all of their state.
 * It allocates from libc and writes to a file, so it is for a helper thread.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct aof_commands;
struct snapshot_file;

/* Begins to write to file, with a time stamp unless stamp_s is 0. Returns NULL without memory. */
struct aof_commands *aof_commands_create(struct snapshot_file *file, uint64_t stamp_s);
/* Takes the next bytes of the RDB file. Everything is written when its end has been taken. Returns
 * 0 or negative errno. */
int aof_commands_convert(struct aof_commands *c, struct span bytes);
/* c may be NULL. */
void aof_commands_free(struct aof_commands *c);
