/* app/db/script/interpreter.c - creates interpreters, and runs scripts and functions in them.
 *
 * Everything that may raise an error of Lua runs inside run_protected(): also the reply, since each
 * string that is pushed takes memory. Compiled scripts are cached by the number of their text, and
 * dropped when they fill the interpreter. Libraries stay, because their functions may share
 * variables.
 */
#include "app/db/script/interpreter.h"

#include <lua5.1/lauxlib.h>
#include <string.h>

#include "app/db/script/bytecode.h"
#include "app/db/script/declared_keys.h"
#include "app/db/script/interpreter_internal.h"
#include "app/db/script/library.h"
#include "app/db/script/short_script.h"
#include "proto/base/assert.h"

#define SCRIPT_CHUNK  "@user_script"
#define LIBRARY_CHUNK "@user_function"

/*
 * The collector's pause, in percent of the memory in use. Short scripts leave little garbage, so
 * marking the live data would cost more than running them. But what they allocate between
 * collections should fit in the spare pieces and in the CPU cache.
 */
#define PAUSE_SHORT 400
#define PAUSE_LONG  200

/* Beyond what the collector's pause allows, so much garbage may wait for the next script. */
#define GARBAGE_MAX ((size_t)4 << 20)

#define COLLECT_STEP_KB 4
#define COLLECT_CYCLES  2    /* the one that is under way may have marked the garbage as live */
#define COLLECT_RESERVE 1024 /* bytes beyond memory_max for the call of the collector */

/* ---- memory ---- */

/* This is a cached block. Scripts allocate and free the same few small sizes again and again. */
struct spare {
	struct spare *next;
};

/*
 * Lua requires that shrinking a block never fails. Without memory for a smaller block the old one
 * stays, and this record in its unused last bytes keeps the size with which it must be released.
 */
struct oversized {
	struct oversized *next;
	size_t size;
};

/* Rounds up, so that a block that is too large has room for a struct oversized. */
static size_t
block_size(size_t size)
{
	static_assert(sizeof(struct oversized) <= SPARE_SIZE(0), "fits in one step of sizes");
	return (size + SPARE_SIZE(0) - 1) / SPARE_SIZE(0) * SPARE_SIZE(0);
}

static void
note_oversized(struct interpreter *in, void *at, size_t held)
{
	struct oversized *o = (struct oversized *)at + held / sizeof(*o) - 1;
	*o = (struct oversized){in->oversized, held};
	in->oversized = o;
}

/* Returns the true size of a block that has size bytes for Lua, and drops its record, if any. */
static size_t
take_held_size(struct interpreter *in, const void *at, size_t size)
{
	for (struct oversized **link = &in->oversized, *o; (o = *link) != NULL; link = &o->next)
		if ((const char *)(o + 1) - o->size == at) {
			*link = o->next;
			return o->size;
		}
	return block_size(size);
}

static void *
take(struct interpreter *in, size_t size)
{
	unsigned class = SPARE_CLASS(size);
	if (size > SPARE_MAX)
		return in->allocator->alloc(in->allocator, size);
	struct spare *spare = in->spare[class];
	if (spare == NULL)
		return in->allocator->alloc(in->allocator, SPARE_SIZE(class));
	in->spare[class] = spare->next;
	__builtin_prefetch(spare->next, 1);
	in->spare_bytes -= SPARE_SIZE(class);
	return spare;
}

static void
give_back(struct interpreter *in, void *at, size_t size)
{
	unsigned class = SPARE_CLASS(size);
	if (size > SPARE_MAX) {
		in->allocator->release(in->allocator, at, size);
	} else if (in->spare_bytes >= SPARE_BYTES_MAX) {
		in->allocator->release(in->allocator, at, SPARE_SIZE(class));
	} else {
		struct spare *spare = at;
		spare->next = in->spare[class];
		in->spare[class] = spare;
		in->spare_bytes += SPARE_SIZE(class);
	}
}

static void
release_spares(struct interpreter *in)
{
	for (unsigned class = 0; class < SPARE_CLASSES; class ++) {
		struct spare *next;
		for (struct spare *s = in->spare[class]; s != NULL; s = next) {
			next = s->next;
			in->allocator->release(in->allocator, s, SPARE_SIZE(class));
		}
	}
}

static void *
move(struct interpreter *in, void *at, size_t old_size, size_t size)
{
	if (old_size > SPARE_MAX && size > SPARE_MAX)
		return in->allocator->resize(in->allocator, at, old_size, size);
	void *moved = take(in, size);
	if (moved == NULL)
		return NULL;
	memcpy(moved, at, old_size < size ? old_size : size);
	give_back(in, at, old_size);
	return moved;
}

static void *
reallocate(struct interpreter *in, void *at, size_t old_size, size_t size)
{
	size_t held = take_held_size(in, at, old_size);
	if (block_size(size) == held)
		return at;
	void *moved = move(in, at, held, block_size(size));
	if (moved != NULL)
		return moved;
	bool fits = size <= held;
	if (block_size(fits ? size : old_size) < held)
		note_oversized(in, at, held);
	return fits ? at : NULL;
}

/* This is Lua's allocator, which enforces memory_max (rule "Bounded Lua memory"). */
static void *
allocate(void *owner, void *at, size_t old_size, size_t size)
{
	struct interpreter *in = owner;
	if (size == 0) {
		if (at != NULL)
			give_back(in, at, take_held_size(in, at, old_size));
		in->used -= old_size;
		return NULL;
	}
	if (size > old_size && in->used + (size - old_size) > in->memory_max)
		return NULL;
	void *moved = at == NULL ? take(in, block_size(size)) : reallocate(in, at, old_size, size);
	if (moved != NULL)
		in->used += size - old_size;
	return moved;
}

static void
collect(struct interpreter *in, lua_State *L)
{
	lua_gc(L, LUA_GCCOLLECT, 0);
	in->collect_at = in->used + in->memory_max / 8;
	if (in->collect_at < in->memory_max / 2)
		in->collect_at = in->memory_max / 2;
}

/* Collects garbage between two runs, and drops compiled scripts if memory stays short. */
static int
make_room_protected(lua_State *L)
{
	struct interpreter *in = lua_touserdata(L, 1);
	collect(in, L);
	if (in->used < in->memory_max / 2 || in->for_functions) /* libraries have state */
		return 0;
	lua_createtable(L, 0, 0);
	lua_rawseti(L, LUA_REGISTRYINDEX, in->compiled);
	collect(in, L);
	return 0;
}

/* Collecting allocates too, so it may fail. The next run then tries again. */
static void
make_room(struct interpreter *in)
{
	if (in->used < in->collect_at)
		return;
	/* The call itself needs memory, also when a script has used up all that it may. */
	in->memory_max += COLLECT_RESERVE;
	int status = lua_cpcall(in->L, make_room_protected, in);
	in->memory_max -= COLLECT_RESERVE;
	in->live = in->used;
	if (status != 0)
		lua_settop(in->L, 0);
}

static int
step_protected(lua_State *L)
{
	struct interpreter *in = lua_touserdata(L, 1);
	if (lua_gc(L, LUA_GCSTEP, COLLECT_STEP_KB) != 0)
		in->cycles_left--;
	return 0;
}

bool
interpreter_has_garbage(const struct interpreter *in)
{
	return in->cycles_left > 0 || in->used >= in->live / 100 * PAUSE_SHORT + GARBAGE_MAX;
}

bool
interpreter_collect_some(struct interpreter *in)
{
	if (!interpreter_has_garbage(in))
		return false;
	if (in->cycles_left == 0)
		in->cycles_left = COLLECT_CYCLES;
	if (lua_cpcall(in->L, step_protected, in) != 0) {
		lua_settop(in->L, 0);
		in->cycles_left = 0;
	}
	if (in->cycles_left == 0)
		in->live = in->used;
	return true;
}

/* ---- creating and destroying ---- */

static int
panic(lua_State *)
{
	assert_failed(__FILE__, __LINE__, __func__, "an error of Lua that nothing catches");
	return 0;
}

static int run_protected(lua_State *L);

/* The metatable makes set_words() replace this table before the first script sees it. */
static int
open_words(lua_State *L)
{
	lua_newtable(L);
	lua_newtable(L);
	lua_setmetatable(L, -2);
	return luaL_ref(L, LUA_REGISTRYINDEX);
}

/* Lua makes these strings where nothing catches an error, so they must need no memory then. */
static void
keep_error_texts(lua_State *L)
{
	lua_pushliteral(L, "C stack overflow");
	luaL_ref(L, LUA_REGISTRYINDEX);
	lua_pushliteral(L, "error in error handling");
	luaL_ref(L, LUA_REGISTRYINDEX);
}

static int
open_protected(lua_State *L)
{
	struct interpreter *in = interpreter_of(L);
	keep_error_texts(L);
	sandbox_open(L, lua_touserdata(L, 1));
	lua_newtable(L);
	in->compiled = luaL_ref(L, LUA_REGISTRYINDEX);
	in->keys = open_words(L);
	in->args = open_words(L);
	lua_pushcfunction(L, run_protected);
	in->runner = luaL_ref(L, LUA_REGISTRYINDEX);
	lua_pushcfunction(L, interpreter_locate_error);
	in->handler = luaL_ref(L, LUA_REGISTRYINDEX);
	return 0;
}

struct interpreter *
interpreter_create(const struct interpreter_options *options)
{
	struct allocator *a = options->allocator;
	struct interpreter *in = a->alloc(a, sizeof(*in));
	if (in == NULL)
		return NULL;
	*in = (struct interpreter){.allocator = a,
				   .host = *options->host,
				   .memory_max = options->memory_max,
				   .collect_at = options->memory_max / 2,
				   .for_functions = options->functions,
				   .protocol = 2};
	interpreter_seed(in, options->seed);
	in->L = lua_newstate(allocate, in);
	if (in->L != NULL) {
		lua_atpanic(in->L, panic);
		if (lua_cpcall(in->L, open_protected, (void *)(uintptr_t)options->version) == 0)
			return in;
	}
	interpreter_destroy(in);
	return NULL;
}

void
interpreter_destroy(struct interpreter *in)
{
	if (in->L != NULL)
		lua_close(in->L);
	for (unsigned i = 0; i < SCRIPT_PLACES; i++)
		if (in->shorts[i] != NULL)
			allocate(in, in->shorts[i], sizeof(*in->shorts[i]), 0);
	release_spares(in);
	in->allocator->release(in->allocator, in, sizeof(*in));
}

void
interpreter_hand_over(struct interpreter *in, struct allocator *allocator, void *owner)
{
	in->allocator = allocator;
	in->host.owner = owner;
}

size_t
interpreter_memory(const struct interpreter *in)
{
	return in->used;
}

/* ---- errors ---- */

static void
push_any_as_text(lua_State *L, int index)
{
	if (lua_isstring(L, index))
		lua_pushvalue(L, index);
	else if (lua_isnil(L, index))
		lua_pushliteral(L, "nil");
	else if (lua_isboolean(L, index))
		lua_pushstring(L, lua_toboolean(L, index) ? "true" : "false");
	else
		lua_pushfstring(L, "%s: %p", luaL_typename(L, index), lua_topointer(L, index));
}

/* A C function has no line numbers, so its caller's are reported. */
int
interpreter_locate_error(lua_State *L)
{
	lua_Debug where;
	lua_settop(L, 1);
	if (!lua_istable(L, 1)) {
		push_any_as_text(L, 1);
		lua_createtable(L, 0, 3);
		lua_pushfstring(L, "ERR %s", lua_tostring(L, 2));
		lua_setfield(L, 3, "err");
		lua_replace(L, 1);
		lua_settop(L, 1);
	}
	bool found = lua_getstack(L, 1, &where) && lua_getinfo(L, "S", &where);
	if (found && where.what[0] == 'C')
		found = lua_getstack(L, 2, &where) != 0;
	if (found && lua_getinfo(L, "Sl", &where)) {
		lua_pushstring(L, where.source);
		lua_setfield(L, 1, "source");
		lua_pushinteger(L, where.currentline);
		lua_setfield(L, 1, "line");
	}
	return 1;
}

/* This hook runs every INTERPRETER_STEP instructions; once the script has to end also on each line,
 * so that it does not survive by catching the error. */
static void
on_count(lua_State *L, lua_Debug *)
{
	struct interpreter *in = interpreter_of(L);
	lua_gc(L, LUA_GCSETPAUSE, PAUSE_LONG);
	if (in->used >= in->collect_at)
		collect(in, L);
	if (in->verdict == SCRIPT_GOES_ON)
		in->verdict = in->host.poll(in->host.owner);
	if (in->verdict == SCRIPT_GOES_ON)
		return;
	lua_sethook(L, on_count, LUA_MASKLINE, 0);
	if (in->loading)
		fail(L, "FUNCTION LOAD timeout");
	else
		fail(L,
		     in->for_functions ? SCRIPT_KILLED_BY("FUNCTION") : SCRIPT_KILLED_BY("SCRIPT"));
}

/* ---- running ---- */

struct run {
	struct interpreter *in;
	const struct script_call *call; /* NULL: it is only compiled, or loaded */
	const struct script_source *source;
	struct resp_writer *w;
	bool *counted;
	bool proven;   /* a script that is only compiled uses declared keys alone */
	bool done;     /* something was written, or there is nothing to write */
	bool replying; /* an error now would cut the reply */
};

/* Pushes the table of compiled sources, and then this source's entry: a function, or for a library
 * a table of them. If there is no entry, it pushes only the table and returns false. */
static bool
push_kept(lua_State *L, const struct run *r)
{
	lua_rawgeti(L, LUA_REGISTRYINDEX, r->in->compiled);
	lua_rawgeti(L, -1, (int)r->source->number);
	bool kept = !lua_isnil(L, -1);
	if (!kept)
		lua_pop(L, 1);
	return kept;
}

/* Returns the place that has the script's number if it changes no table. Another script may take
 * the place; then this one's KEYS and ARGV are checked like any other's. */
static uint32_t *
keeps_tables_place(const struct run *r)
{
	return &r->in->keeps_tables[r->source->number % SCRIPT_PLACES];
}

/* Returns the place where the script is kept if it is short. */
static struct short_script **
short_place(const struct run *r)
{
	return &r->in->shorts[r->source->number % SCRIPT_PLACES];
}

/* A script that takes another's place reuses its memory. */
static void
keep_short(const struct run *r, struct span bytecode)
{
	struct short_script **place = short_place(r);
	if (*place == NULL)
		*place = allocate(r->in, NULL, 0, sizeof(**place));
	if (*place != NULL)
		(*place)->number = short_script_read(bytecode, *place) ? r->source->number : 0;
}

/* Pushes the script's function, compiling it if needed. On error it replies and returns false. */
static bool
push_script(lua_State *L, struct run *r)
{
	if (push_kept(L, r))
		return true;
	if (sandbox_load(L, r->source->code, SCRIPT_CHUNK) != 0) {
		resp_errorf(r->w, "ERR Error compiling script (new function): %s",
			    lua_tostring(L, -1));
		return false;
	}
	struct span bytecode = bytecode_push(L);
	unsigned facts = code_facts(bytecode);
	keep_short(r, bytecode);
	lua_pop(L, 1);
	if ((facts & CODE_SETS_GLOBALS) == 0) { /* it needs no read-only proxy */
		lua_rawgeti(L, LUA_REGISTRYINDEX, r->in->globals);
		lua_setfenv(L, -2);
	}
	if (facts == 0)
		*keeps_tables_place(r) = r->source->number;
	lua_pushvalue(L, -1);
	lua_rawseti(L, -3, (int)r->source->number);
	return true;
}

/* Runs the library's chunk, which is on top of the stack. The error handler is at index 1. */
static int
run_loader(lua_State *L, struct interpreter *in)
{
	lua_newtable(L);
	in->functions = luaL_ref(L, LUA_REGISTRYINDEX);
	in->loading = true;
	in->used_alias = false;
	sandbox_set_loading(L, true);
	int status = lua_pcall(L, 0, 0, 1);
	sandbox_set_loading(L, false);
	in->loading = false;
	return status;
}

/* Pushes the table of the library's functions, loading it if needed. On error it replies and
 * returns false. */
static bool
push_library(lua_State *L, struct run *r)
{
	struct interpreter *in = r->in;
	if (push_kept(L, r))
		return true;
	if (sandbox_load(L, r->source->code, LIBRARY_CHUNK) != 0) {
		resp_errorf(r->w, "ERR Error compiling function: %s", lua_tostring(L, -1));
		return false;
	}
	bool loaded = run_loader(L, in) == 0;
	if (!loaded) {
		if (lua_istable(L, -1))
			push_raw_field(L, -1, "err");
		resp_errorf(r->w, "ERR Error registering functions: %s",
			    lua_isstring(L, -1) ? lua_tostring(L, -1) : "unknown error");
	} else {
		lua_rawgeti(L, LUA_REGISTRYINDEX, in->functions);
		lua_pushvalue(L, -1);
		lua_rawseti(L, -3, (int)r->source->number);
	}
	luaL_unref(L, LUA_REGISTRYINDEX, in->functions);
	return loaded;
}

/* Fills the table on top of the stack with the words. */
static void
fill_words(lua_State *L, const struct span *words, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		lua_pushlstring(L, (const char *)words[i].at, words[i].len);
		lua_rawseti(L, -2, (int)i + 1);
	}
}

static void
push_words(lua_State *L, const struct span *words, uint32_t count)
{
	lua_createtable(L, (int)count, 0);
	fill_words(L, words, count);
}

/*
 * Sets KEYS or ARGV. The last script's table is reused if it has kept its shape, since nothing that
 * a script holds outlives it. Only an emptied hash part may remain, which could change the order of
 * pairs() over string keys.
 */
static void
set_words(lua_State *L, int kept, const char *name, const struct span *words, uint32_t count,
	  bool as_it_was)
{
	lua_rawgeti(L, LUA_REGISTRYINDEX, kept);
	if (!as_it_was && (lua_getmetatable(L, -1) || short_list_length(L) != (int)count)) {
		push_words(L, words, count);
		lua_pushvalue(L, -1);
		lua_rawseti(L, LUA_REGISTRYINDEX, kept);
		lua_rawgeti(L, LUA_REGISTRYINDEX, interpreter_of(L)->globals);
		lua_insert(L, -2);
		lua_setfield(L, -2, name);
	} else {
		fill_words(L, words, count);
	}
}

/*
 * Pushes the function and its arguments, and returns their number; if negative, the error has been
 * written. An EVAL script gets its arguments in globals instead.
 */
static int
push_call(lua_State *L, struct run *r)
{
	const struct script_call *call = r->call;
	if (r->in->for_functions) {
		if (!push_library(L, r))
			return -1;
		lua_getfield(L, -1, call->name);
		push_words(L, call->keys, call->key_count);
		push_words(L, call->args, call->arg_count);
		return 2;
	}
	struct interpreter *in = r->in;
	bool kept = in->words_kept;
	in->words_kept = false;
	set_words(L, in->keys, "KEYS", call->keys, call->key_count,
		  kept && in->key_count == call->key_count);
	set_words(L, in->args, "ARGV", call->args, call->arg_count,
		  kept && in->arg_count == call->arg_count);
	in->key_count = call->key_count;
	in->arg_count = call->arg_count;
	return push_script(L, r) ? 0 : -1;
}

/* Only compiles or loads the source, and returns -1 since there is nothing to call. */
static int
push_source(lua_State *L, struct run *r)
{
	if (r->in->for_functions)
		push_library(L, r);
	else if (push_script(L, r))
		r->proven = declared_keys_prove(L, &r->in->host);
	return -1;
}

/* The Lua arguments are the error handler and the struct run. */
static int
run_protected(lua_State *L)
{
	struct run *r = lua_touserdata(L, 2);
	int arguments = r->call != NULL ? push_call(L, r) : push_source(L, r);
	r->done = true;
	if (arguments < 0)
		return 0;
	int status = lua_pcall(L, arguments, 1, 1);
	/* A failed script may have changed KEYS: interpreter_locate_error() writes to the table
	 * that error() was given. */
	r->in->words_kept = status == 0 && *keeps_tables_place(r) == r->source->number;
	if (status == LUA_ERRMEM) /* the error reply needs memory too */
		collect(r->in, L);
	r->replying = true;
	if (status == 0)
		write_value(L, r->w, r->in->protocol, r->counted);
	else
		write_failure(L, r->w, r->call->name, r->counted);
	r->replying = false;
	return 0;
}

static void
run(struct run *r)
{
	struct interpreter *in = r->in;
	in->protocol = 2;
	in->verdict = SCRIPT_GOES_ON;
	lua_sethook(in->L, on_count, LUA_MASKCOUNT, INTERPRETER_STEP);
	lua_gc(in->L, LUA_GCSETPAUSE, PAUSE_SHORT);
	lua_rawgeti(in->L, LUA_REGISTRYINDEX, in->runner);
	lua_rawgeti(in->L, LUA_REGISTRYINDEX, in->handler);
	lua_pushlightuserdata(in->L, r);
	int status = lua_pcall(in->L, 2, 0, 0);
	lua_settop(in->L, 0);
	if (status != 0 && r->replying)
		r->w->failed = true; /* half a reply */
	else if (status != 0 && !r->done)
		resp_error(r->w, "ERR Error running script, not enough memory");
	if (status != 0)
		in->collect_at = 0;
	make_room(in);
}

/* Compiles or loads the source. On error it replies and returns false. */
static bool
prepare(struct run *r)
{
	uint32_t errors = r->w->errors;
	run(r);
	return r->w->errors == errors;
}

bool
interpreter_compile(struct interpreter *in, const struct script_source *source,
		    enum script_reach *reach, struct resp_writer *w)
{
	struct run r = {.in = in, .source = source, .w = w};
	bool compiled = prepare(&r);
	*reach = r.proven ? SCRIPT_REACH_DECLARED : SCRIPT_REACH_UNKNOWN;
	return compiled;
}

bool
interpreter_load(struct interpreter *in, struct library *library, struct resp_writer *w)
{
	in->library = library;
	bool loaded = prepare(&(struct run){.in = in, .source = &library->source, .w = w});
	in->library = NULL;
	if (loaded && library->first == NULL) {
		resp_error(w, "ERR No functions registered");
		loaded = false;
	}
	return loaded;
}

void
interpreter_forget(struct interpreter *in, uint32_t number)
{
	lua_rawgeti(in->L, LUA_REGISTRYINDEX, in->compiled);
	lua_rawgeti(in->L, -1, (int)number);
	if (!lua_isnil(in->L, -1)) { /* setting an absent key might allocate */
		lua_pushnil(in->L);
		lua_rawseti(in->L, -3, (int)number);
	}
	lua_settop(in->L, 0);
}

enum script_engine
interpreter_run(struct interpreter *in, const struct script_call *call, struct resp_writer *w,
		bool *counted)
{
	struct answers answers;
	struct run r = {
		.in = in, .call = call, .source = &call->source, .w = w, .counted = counted};
	struct short_script *script = in->for_functions || call->lua_only ? NULL : *short_place(&r);
	enum script_engine engine = ENGINE_LUA;
	*counted = false;
	if (script != NULL && script->number == call->source.number && script->credit > 0) {
		if (short_script_run(script, &in->host, call, &answers, w))
			return ENGINE_SHORT;
		in->answers = &answers;
		engine = ENGINE_FALLBACK;
	}
	run(&r);
	in->answers = NULL;
	return engine;
}
