/* app/db/script/lua_stack.c - grows the stack of a coroutine without raising an error in it.
 *
 * Lua 5.1 makes room for the arguments of resume before the coroutine runs. Without memory it
 * raises an error in that coroutine, where nothing can catch it, and panics. The linker therefore
 * sends the calls of lua_checkstack() here (--wrap in meson.build), and they return 0 instead.
 */
#include <lua5.1/lua.h>

/* This is an internal function of Lua. It returns the status of an error, or 0. */
int lua_run_protected(lua_State *L, void (*run)(lua_State *L, void *argument),
		      void *argument) __asm__("luaD_rawrunprotected");

int grow_stack_or_raise(lua_State *L, int slots) __asm__("__real_lua_checkstack");
int grow_stack(lua_State *L, int slots) __asm__("__wrap_lua_checkstack");

struct growth {
	int slots, done;
};

static void
grow(lua_State *L, void *growth)
{
	struct growth *g = growth;
	g->done = grow_stack_or_raise(L, g->slots);
}

int
grow_stack(lua_State *L, int slots)
{
	struct growth growth = {.slots = slots};
	int is_main = lua_pushthread(L); /* every stack has a few spare slots */
	lua_pop(L, 1);
	if (is_main)
		grow(L, &growth);
	else
		lua_run_protected(L, grow, &growth);
	return growth.done;
}
