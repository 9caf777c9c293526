/* tests/unit/app/db/script/test_lib_cmsgpack.c - random nested values, against a plain encoder and
 * against tables that have grown one element at a time, as they do in Redis. */
#include "app/db/script/libraries.h"

#include <lua5.1/lauxlib.h>
#include <lua5.1/lualib.h>

#include "tests/unit/runner.h"

/* value(depth, size, nils) returns a random value. A table has up to size elements, of which the
 * share nils is nil in an array. lengths has the number of elements of each array. A nil is
 * assigned too, as in Redis, because that can resize the table. */
static const char values[] =
	"math.randomseed(1) random, lengths = math.random, {} "
	"local function scalar() "
	" local kind, sign = random(6), random(2) * 2 - 3 "
	" if kind == 1 then return sign > 0 end "
	" if kind == 2 then return string.char(random(0, 255)):rep(random(0, 2^random(9))) end "
	" if kind == 3 then return sign * (random(2^random(30)) + 0.5) end "
	" return sign * 2^random(0, 40) + random(-1, 1) end "
	"function array(count, depth, nils) "
	" local t = {} lengths[t] = count "
	" for i = 1, count do "
	"  if random() < nils then t[i] = nil else t[i] = value(depth - 1, 5, nils) end end "
	" return t end "
	"function value(depth, size, nils) "
	" if depth == 0 or random(3) == 1 then return scalar() end "
	" if random(3) > 1 then return array(random(0, size), depth, nils) end "
	" local t = {} "
	" for i = 1, random(size) do t['k' .. i] = value(depth - 1, 5, nils) end "
	" return t end";

/* encode(value) follows the MessagePack specification, and chooses the shortest form. */
static const char encoder[] =
	"function bytes(n, size) "
	" if size == 0 then return '' end "
	" return bytes(math.floor(n / 256), size - 1) .. string.char(n % 256) end "
	"local function head(n, short, short_end, long, size) "
	" if n < short_end then return bytes(short + n, 1) end "
	" while n >= 256^size do long, size = long + 1, size * 2 end "
	" return bytes(long, 1) .. bytes(n, size) end "
	"local function number(n) "
	" if n % 1 ~= 0 then "
	"  local m, e = math.frexp(math.abs(n)) "
	"  if m * 2^24 % 1 == 0 then "
	"   return '\\202' .. bytes((n < 0 and 2^31 or 0) + (e + 125 + 2 * m) * 2^23, 4) end "
	"  local high = (n < 0 and 2^31 or 0) + (e + 1021) * 2^20 + math.floor(m * 2^21) "
	"  return '\\203' .. bytes(high, 4) .. bytes(m * 2^53, 4) end "
	" if n >= -32 then return head(n, 0, 128, 0xcc, 1) end "
	" local long, size = 0xd0, 1 "
	" while n < -256^size / 2 do long, size = long + 1, size * 2 end "
	" return bytes(long, 1) .. bytes(n, size) end "
	"function elements(t) "
	" local parts = {} for i = 1, lengths[t] do parts[i] = encode(t[i]) end "
	" return table.concat(parts) end "
	"function encode(v) "
	" if v == nil then return '\\192' end "
	" if type(v) == 'boolean' then return v and '\\195' or '\\194' end "
	" if type(v) == 'number' then return number(v) end "
	" if type(v) == 'string' then return head(#v, 0xa0, 32, 0xd9, 1) .. v end "
	" if lengths[v] then return head(lengths[v], 0x90, 16, 0xdc, 2) .. elements(v) end "
	" local parts = {} for k, x in pairs(v) do parts[#parts + 1] = encode(k) .. encode(x) end "
	" return head(#parts, 0x80, 16, 0xde, 2) .. table.concat(parts) end";

/* check(got, want) also compares what depends on an array's allocated size: # and next(). */
static const char comparison[] =
	"function check(got, want) "
	" if type(want) ~= 'table' then return assert(got == want, 'values differ') end "
	" for k in pairs(got) do assert(want[k] ~= nil, 'extra key') end "
	" for k, v in pairs(want) do check(got[k], v) end "
	" if not lengths[want] then return end "
	" assert(#got == #want and next(got) == next(want), 'lengths or first keys differ') "
	" for k in pairs(want) do assert(next(got, k) == next(want, k), 'orders differ') end end "
	"function check_short(text) "
	" local ok, message = pcall(cmsgpack.unpack, text) "
	" assert(not ok and message == 'Missing bytes in input.', 'not refused as too short') end";

static void
run(const char *script)
{
	const char *const parts[] = {values, encoder, comparison, script};
	lua_State *L = luaL_newstate();
	luaL_openlibs(L);
	script_open_cmsgpack(L);
	lua_setglobal(L, "cmsgpack");
	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
		ck_assert_msg(!luaL_dostring(L, parts[i]), "%s", lua_tostring(L, -1));
	lua_close(L);
}

START_TEST(nested_values_are_packed_and_unpacked_as_specified)
{
	run("for i = 1, 300 do "
	    " local v = value(i % 5, 20, 0) "
	    " assert(cmsgpack.pack(v) == encode(v), 'bytes differ') "
	    " check(cmsgpack.unpack(encode(v)), v) end");
}
END_TEST

/* Arrays of up to 128 elements are presized. Holes, and then writes beyond the end, show the
 * size of one without nils. */
START_TEST(unpacked_arrays_behave_like_grown_ones)
{
	run("for count = 0, 135 do for _, nils in ipairs{0, 1 / (count + 1), 0.5} do "
	    " local want = array(count, count < 12 and 3 or 1, nils) "
	    " local got = cmsgpack.unpack(encode(want)) "
	    " check(got, want) "
	    " for step = 1, 6 do "
	    "  local k, v = random(count + 1), nil "
	    "  if step > 3 then k, v = count + k, 1 end "
	    "  got[k], want[k] = v, v "
	    "  check(got, want) end end end");
}
END_TEST

START_TEST(every_truncation_is_refused)
{
	run("for i = 1, 100 do "
	    " local text = encode(value(i % 3, 20, 0.2)) "
	    " for len = 1, #text - 1 do check_short(text:sub(1, len)) end end");
}
END_TEST

/* The elements beyond a count that is too low are values of their own. A count that is too high
 * is refused, and reserves no memory: here for a string, an array and a map. */
START_TEST(wrong_counts_are_not_trusted)
{
	run("for i = 1, 200 do "
	    " local count = random(140) "
	    " local t, low = array(count, 1, i % 2 / 10), random(0, count - 1) "
	    " local body = elements(t) "
	    " local got = {cmsgpack.unpack('\\220' .. bytes(low, 2) .. body)} "
	    " for k = 1, count do "
	    "  if k <= low then check(got[1][k], t[k]) else check(got[k - low + 1], t[k]) end end "
	    " check_short('\\220' .. bytes(count + 1, 2) .. body) "
	    " body = elements(array(count, 1, 0)) "
	    " for _, form in ipairs{'\\219', '\\221', '\\223'} do "
	    "  local text = form .. bytes(math.min(#body + 2^random(0, 32), 2^32 - 1), 4) .. body "
	    "  collectgarbage('stop') "
	    "  local before = collectgarbage('count') "
	    "  check_short(text) "
	    "  assert(collectgarbage('count') - before < 64, 'over 64 KiB allocated') "
	    "  collectgarbage('restart') end end");
}
END_TEST

int
main(void)
{
	return RUN_CASES("lib_cmsgpack", nested_values_are_packed_and_unpacked_as_specified,
			 unpacked_arrays_behave_like_grown_ones, every_truncation_is_refused,
			 wrong_counts_are_not_trusted);
}
