/* app/server/room.h - predicts the memory that a write, a transaction or a script will allocate.
 *
 * The prediction covers the arguments, and the strings that APPEND, SETRANGE, SETBIT and BITFIELD
 * lengthen. It does not cover what a command or a script computes from other values.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct call;
struct server;

#define ROOM_PIECE_MIN 16384u /* smaller allocations share their pages */

/* Calls visit for each range of free memory that the call needs, and ends with false when that
 * returns false. Each size is at least ROOM_PIECE_MIN. The call's slots must be locked. */
bool room_visit(struct server *server, const struct call *call,
		bool (*visit)(void *owner, size_t size), void *owner);
/* Returns about how many bytes the call, or the transaction that it runs, adds to the feed. */
size_t room_in_feed(const struct call *call);
/* Returns whether the call lengthens a string, which may succeed without a new range. */
bool room_may_grow_in_place(const struct call *call);

/* Values of command.string_end. */
uint64_t room_end_of_append(const struct call *call, size_t len);
uint64_t room_end_of_bitfield(const struct call *call, size_t len);
uint64_t room_end_of_setbit(const struct call *call, size_t len);
uint64_t room_end_of_setrange(const struct call *call, size_t len);
