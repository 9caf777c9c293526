/* tests/fuzz/fuzz_struct.c - struct.unpack() refuses a format and its data, or stays within the
 * data. size() and pack() agree with it about the length.
 *
 * The input is a format, a line feed and the data.
 */
#include "tests/fuzz/lua_target.h"

static const char script[] =
	"local struct, input = ...\n"
	"local format, data = input:match('^([^\\n]*)\\n?(.*)')\n"
	"local fixed, size = pcall(struct.size, format)\n"
	"pcall(struct.unpack, format, data, (data:byte(-1) or 0) - 128)\n"
	"pcall(struct.pack, format, data, data)\n"
	"local got = {pcall(struct.unpack, format, data)}\n"
	"if not got[1] then return end\n"
	"local used = got[#got] - 1\n"
	"assert(used <= #data, 'unpack read beyond the data')\n"
	"assert(not fixed or used == size, 'size disagrees')\n"
	"local ok, packed = pcall(struct.pack, format, unpack(got, 2, #got - 1))\n"
	"assert(not fixed or (ok and #packed == size), 'pack disagrees')\n";

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	lua_target_run(script_open_struct, script, data, size);
	return 0;
}
