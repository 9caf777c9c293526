/* tests/unit/app/db/script/test_lib_string.c - random texts and patterns, against Lua's own
 * functions. */
#include "app/db/script/libraries.h"

#include <lua5.1/lauxlib.h>
#include <lua5.1/lualib.h>

#include "tests/unit/runner.h"

static int
splitter_or_nil(lua_State *L)
{
	return script_push_splitter(L);
}

static void
run(const char *script)
{
	lua_State *L = luaL_newstate();
	luaL_openlibs(L);
	lua_newtable(L);
	script_replace_cases(L);
	lua_setglobal(L, "ours");
	lua_register(L, "splitter", splitter_or_nil);
	ck_assert(!luaL_dostring(L,
				 "math.randomseed(105) "
				 "function text(len) local t = {} "
				 " for i = 1, len do t[i] = string.char(math.random(0, 255)) end "
				 " return table.concat(t) end"));
	ck_assert_msg(!luaL_dostring(L, script), "%s", lua_tostring(L, -1));
	lua_close(L);
}

START_TEST(cases_change_as_in_lua)
{
	run("for i = 1, 2000 do local s = text(i % 100 == 0 and 3000 or i % 12) "
	    " assert(ours.lower(s) == s:lower() and ours.upper(s, 1) == s:upper(), s) end "
	    "assert(ours.lower(12) == '12' and ours.upper(1e100) == '1E+100') "
	    "assert(not pcall(ours.lower))");
}
END_TEST

START_TEST(texts_are_split_as_in_lua)
{
	run("local signs, handled, all = '%%%%%%^--[]()+,\\0\\200019bfgacdlpsuwxzACDLPSUWXZ', 0, "
	    "'' "
	    "local forms = {{'', '+'}, {'%', '+'}, {'[', ']+'}, {'[^', ']+'}, {'([', ']+)'}} "
	    "for c = 0, 255 do all = all .. string.char(c) end "
	    "for i = 1, 20000 do "
	    " local form, p = forms[i % #forms + 1], '' "
	    " for _ = 1, math.random(0, math.random(6)) do "
	    "  local n = math.random(#signs) p = p .. signs:sub(n, n) end "
	    " p = form[1] .. p .. form[2] "
	    " local s = text(i % 8) .. all .. text(i % 3) "
	    " local next_run = splitter(s, p) "
	    " if next_run then "
	    "  handled = handled + 1 "
	    "  for run in s:gmatch(p) do assert(next_run() == run, p) end "
	    "  assert(select('#', next_run()) == 0, p) end end "
	    "assert(handled > 5000)");
}
END_TEST

int
main(void)
{
	return RUN_CASES("lib_string", cases_change_as_in_lua, texts_are_split_as_in_lua);
}
