/* app/db/script/lib_bit.c - bit: Debian's lua-bitop, with a replacement for its tohex. */
#include <lua5.1/lauxlib.h>
#include <stdint.h>
#include <string.h>

#include <lua5.1/lua-bitop.h>

#include "app/db/script/libraries.h"

#define HEX_DIGITS_MAX 8u

/* Converts an argument as lua-bitop does. The addition rounds it to the nearest integer, and leaves
 * that in the low bits of the sum. */
static uint32_t
check_bits(lua_State *L, int index)
{
	double sum = luaL_checknumber(L, index) + 0x1.8p52;
	uint64_t bits;
	memcpy(&bits, &sum, sizeof(bits));
	return (uint32_t)bits;
}

/* A negative count of digits selects upper case. The library's tohex writes outside its buffer if
 * the count is -2^31 (CVE-2024-31449). */
static int
bit_tohex(lua_State *L)
{
	uint32_t value = check_bits(L, 1);
	uint32_t count = lua_isnone(L, 2) ? HEX_DIGITS_MAX : check_bits(L, 2);
	bool upper = count > INT32_MAX;
	const char *digits = upper ? "0123456789ABCDEF" : "0123456789abcdef";
	char text[HEX_DIGITS_MAX];
	if (upper)
		count = -count;
	if (count > HEX_DIGITS_MAX)
		count = HEX_DIGITS_MAX;
	for (uint32_t i = count; i > 0; i--, value >>= 4)
		text[i - 1] = digits[value & 15];
	lua_pushlstring(L, text, count);
	return 1;
}

int
script_open_bit(lua_State *L)
{
	luaopen_bit(L);
	lua_pushcfunction(L, bit_tohex);
	lua_setfield(L, -2, "tohex");
	return 1;
}
