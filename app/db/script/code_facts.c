/* app/db/script/code_facts.c - what the code of a script cannot do, seen once when it is
 * compiled. */
#include <stdcountof.h>

#include "app/db/script/bytecode.h"
#include "app/db/script/interpreter_internal.h"

struct code {
	uint8_t *at;
	size_t len;
};

static int
count_bytes(lua_State *, const void *, size_t size, void *code)
{
	((struct code *)code)->len += size;
	return 0;
}

static int
copy_bytes(lua_State *, const void *piece, size_t size, void *code)
{
	struct code *c = code;
	memcpy(c->at + c->len, piece, size);
	c->len += size;
	return 0;
}

struct span
bytecode_push(lua_State *L)
{
	struct code code = {0};
	lua_dump(L, count_bytes, &code);
	code.at = lua_newuserdata(L, code.len);
	code.len = 0;
	lua_pushvalue(L, -2);
	lua_dump(L, copy_bytes, &code);
	lua_pop(L, 1);
	return (struct span){code.at, code.len};
}

static unsigned
take_instructions(const uint8_t **at)
{
	unsigned facts = 0;
	for (int left = bytecode_int(at); left > 0; left--) {
		uint32_t opcode = OPCODE((uint32_t)bytecode_int(at));
		facts |= opcode == OP_SETGLOBAL  ? CODE_SETS_GLOBALS
			 : opcode == OP_SETTABLE ? CODE_SETS_ITEMS
						 : 0;
	}
	return facts;
}

/* Functions that change a table they are given, and what may lead to them by another name. */
static unsigned
facts_of_name(struct span name)
{
	static const char *const names[] = {"table", "rawset",     "setmetatable",
					    "load",  "loadstring", "__redis__err__handler",
					    "_G"};
	for (size_t i = 0; i < countof(names); i++)
		if (span_equal(name, span_of(names[i])))
			return CODE_SETS_ITEMS;
	return 0;
}

static unsigned
take_constants(const uint8_t **at)
{
	unsigned facts = 0;
	for (int left = bytecode_int(at); left > 0; left--)
		facts |= facts_of_name(bytecode_constant(at));
	return facts;
}

/* Skips the debug data: lines, local variables and names of upvalues. */
static void
skip_debug(const uint8_t **at)
{
	int lines = bytecode_int(at);
	*at += sizeof(int) * (size_t)lines;
	for (int left = bytecode_int(at); left > 0; left--) {
		bytecode_text(at);
		*at += 2 * sizeof(int);
	}
	for (int left = bytecode_int(at); left > 0; left--)
		bytecode_text(at);
}

/* Functions within functions: the parser allows 200 levels. */
static unsigned
take_function(const uint8_t **at)
{
	bytecode_text(at);
	*at += BYTECODE_LINES_SIZE + BYTECODE_SIZES_SIZE;
	unsigned facts = take_instructions(at);
	facts |= take_constants(at);
	for (int left = bytecode_int(at); left > 0; left--)
		facts |= take_function(at);
	skip_debug(at);
	return facts;
}

unsigned
code_facts(struct span bytecode)
{
	const uint8_t *at = bytecode.at + BYTECODE_HEADER_SIZE;
	return take_function(&at);
}
