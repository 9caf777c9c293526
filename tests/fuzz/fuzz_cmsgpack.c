/* tests/fuzz/fuzz_cmsgpack.c - cmsgpack refuses the bytes, or gives values that are the same after
 * they are packed and unpacked again.
 *
 * Entries whose key is a table are not compared, nor are tables at a depth that pack() cuts off.
 * unpack() may refuse what pack() wrote only if a key was cut off in this way.
 */
#include "tests/fuzz/lua_target.h"

static const char script[] =
	"local cmsgpack, input = ...\n"
	"local function same(a, b, depth)\n"
	"  if type(a) ~= 'table' then return a == b or (a ~= a and b ~= b) end\n"
	"  if depth == 16 then return true end\n"
	"  if type(b) ~= 'table' then return false end\n"
	"  for k, v in pairs(a) do\n"
	"    if type(k) ~= 'table' and not same(v, b[k], depth + 1) then return false end\n"
	"  end\n"
	"  return true\n"
	"end\n"
	"local whole, from = pcall(cmsgpack.unpack, input), 0\n"
	"while from ~= -1 do\n"
	"  local ok, to, value = pcall(cmsgpack.unpack_one, input, from)\n"
	"  if not ok then return assert(not whole, 'only unpack_one refuses') end\n"
	"  assert(to == -1 or (to > from and to < #input), 'the offset is wrong')\n"
	"  local read, again = pcall(cmsgpack.unpack, cmsgpack.pack(value))\n"
	"  assert(read or again:find('index is nil'), 'the packed value is refused')\n"
	"  assert(not read or same(value, again, 0), 'the value changed')\n"
	"  from = to\n"
	"end\n";

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	lua_target_run(script_open_cmsgpack, script, data, size);
	return 0;
}
