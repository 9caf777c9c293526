/* app/db/exec/admit/room.h - the size of a write, a transaction or a script, as far as its
 * arguments show it. memory.h refuses those that are too large for the node.
 *
 * This covers the arguments, and the strings that APPEND, SETRANGE, SETBIT and BITFIELD lengthen.
 * What a command or a script computes from other values is left to the overdraft.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct allocator;
struct call;
struct server;

/* Returns about how many bytes the call adds to the keys. Its slots must be locked. */
uint64_t room_needed(struct server *server, const struct call *call);
/* Returns whether a value may be received straight into the overdraft of this allocator, because
 * eviction will make room for it. */
bool room_is_lent(const struct server *server, const struct allocator *data, size_t len);

/* Values of command.string_end. */
uint64_t room_end_of_append(const struct call *call, size_t len);
uint64_t room_end_of_bitfield(const struct call *call, size_t len);
uint64_t room_end_of_setbit(const struct call *call, size_t len);
uint64_t room_end_of_setrange(const struct call *call, size_t len);
