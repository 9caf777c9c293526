/* tests/fuzz/fuzz_cjson.c - cjson.decode() refuses a text, or gives a value that is the same after
 * it is encoded and decoded again. Numbers are compared by the 14 digits that cjson writes. */
#include "tests/fuzz/lua_target.h"

static const char script[] =
	"local cjson, input = ...\n"
	"local function same(a, b)\n"
	"  if type(a) ~= type(b) then return false end\n"
	"  if a ~= a then return b ~= b end\n"
	"  if type(a) == 'number' then return tostring(a) == tostring(b) end\n"
	"  if type(a) ~= 'table' then return a == b end\n"
	"  for k, v in pairs(a) do if not same(v, b[k]) then return false end end\n"
	"  for k in pairs(b) do if a[k] == nil then return false end end\n"
	"  return true\n"
	"end\n"
	"assert(cjson.decode(cjson.encode(input)) == input, 'the string changed')\n"
	"cjson.encode_invalid_numbers(true)\n"
	"local ok, value = pcall(cjson.decode, input)\n"
	"assert(not ok or same(value, cjson.decode(cjson.encode(value))), 'the value changed')\n"
	"cjson.decode_invalid_numbers(false)\n"
	"assert(not pcall(cjson.decode, input) or ok, 'strict decoding accepts more')\n";

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	lua_target_run(script_open_cjson, script, data, size);
	return 0;
}
