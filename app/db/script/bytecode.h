/* app/db/script/bytecode.h - Lua 5.1's code, as lua_dump() gives it: ldump.c and lopcodes.h of Lua
 * 5.1 have the order of the fields. What Lua has compiled itself is read without checks. */
#pragma once
#include <lua5.1/lua.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/span.h"

#define BYTECODE_HEADER_SIZE 12
/* A function's line numbers, then how many upvalues, parameters and varargs it has, and the size of
 * its stack. */
#define BYTECODE_LINES_SIZE 8
#define BYTECODE_SIZES_SIZE 4

enum opcode {
	OP_MOVE,
	OP_LOADK,
	OP_LOADBOOL,
	OP_LOADNIL,
	OP_GETUPVAL,
	OP_GETGLOBAL,
	OP_GETTABLE,
	OP_SETGLOBAL,
	OP_SETUPVAL,
	OP_SETTABLE,
	OP_NEWTABLE,
	OP_SELF,
	OP_ADD,
	OP_SUB,
	OP_MUL,
	OP_DIV,
	OP_MOD,
	OP_POW,
	OP_UNM,
	OP_NOT,
	OP_LEN,
	OP_CONCAT,
	OP_JMP,
	OP_EQ,
	OP_LT,
	OP_LE,
	OP_TEST,
	OP_TESTSET,
	OP_CALL,
	OP_TAILCALL,
	OP_RETURN,
	OP_FORLOOP,
	OP_FORPREP,
	OP_TFORLOOP,
	OP_SETLIST,
	OP_CLOSE,
	OP_CLOSURE,
	OP_VARARG,
	OPCODES,
};

/* An instruction's parts: 6, 8, 9 and 9 bits; BX is C and B in one. */
#define OPCODE(i)    ((i)&0x3f)
#define ARG_A(i)     ((i) >> 6 & 0xff)
#define ARG_C(i)     ((i) >> 14 & 0x1ff)
#define ARG_B(i)     ((i) >> 23)
#define ARG_BX(i)    ((i) >> 14)
#define JUMP(i)      ((int)ARG_BX(i) - 0x1ffff)
#define CONSTANT_BIT 0x100u /* of B and C: a constant is meant, not a register */

/* Returns the bytecode of the function on top of the stack, and pushes a value that holds it. The
 * span is valid while that value is on the stack. */
struct span bytecode_push(lua_State *L);

static inline int
bytecode_int(const uint8_t **at)
{
	int value;
	memcpy(&value, *at, sizeof(value));
	*at += sizeof(value);
	return value;
}

/* Reads a string, without its zero. An absent string reads as empty. */
static inline struct span
bytecode_text(const uint8_t **at)
{
	size_t size;
	memcpy(&size, *at, sizeof(size));
	const uint8_t *text = *at + sizeof(size);
	*at = text + size;
	return (struct span){text, size > 0 ? size - 1 : 0};
}

/* Reads a constant. One that is no string reads as empty. */
static inline struct span
bytecode_constant(const uint8_t **at)
{
	uint8_t type = *(*at)++;
	if (type == LUA_TSTRING)
		return bytecode_text(at);
	*at += type == LUA_TNUMBER ? sizeof(lua_Number) : type == LUA_TBOOLEAN;
	return SPAN("");
}
