/* app/db/script/interpreter_internal.h - what the files behind interpreter.h share: interpreter.c
 * (memory, running), sandbox.c (the globals of scripts), redis_api.c (the table redis),
 * register_function.c and replies.c (conversion between RESP and Lua). */
#pragma once
#include <lua5.1/lua.h>

#include "app/db/script/interpreter.h"
#include "proto/resp/double.h"

/* Small blocks that Lua frees are cached by their size, in steps of 16 bytes. */
#define SPARE_MAX         256u
#define SPARE_CLASSES     (SPARE_MAX / 16)
#define SPARE_CLASS(size) ((unsigned)((size) + 15) / 16 - 1)
#define SPARE_SIZE(class) ((size_t)((class) + 1) * 16)
#define SPARE_BYTES_MAX   ((size_t)256 * 1024)

#define SCRIPT_PLACES 256u

struct oversized;
struct spare;

struct interpreter {
	lua_State *L;
	struct allocator *allocator;
	struct script_host host;
	size_t used, memory_max;
	struct spare *spare[SPARE_CLASSES];
	size_t spare_bytes;
	struct oversized *oversized; /* blocks that could not be shrunk */
	size_t live;                 /* used, after the last collection between two runs */
	unsigned cycles_left;        /* of interpreter_collect_some() */
	size_t collect_at;           /* a full collection is forced when used reaches this */
	uint64_t random;             /* lib_random.c */
	/* These are references into Lua's registry. */
	int globals;    /* the table of globals */
	int loader;     /* what a library sees as its globals while it loads */
	int runner;     /* run_protected() */
	int handler;    /* interpreter_locate_error() */
	int compiled;   /* functions by the number of their text; for a library a table of them */
	int functions;  /* that table of the library that is loading */
	int keys, args; /* KEYS and ARGV of the last script */
	uint32_t key_count, arg_count;
	bool words_kept;                      /* the last script has not changed either table */
	uint32_t keeps_tables[SCRIPT_PLACES]; /* numbers of scripts that change no table */
	struct short_script *shorts[SCRIPT_PLACES]; /* short scripts, by their number */
	/* Recorded replies to replay (short_script.h "Falling back to Lua"), or NULL. */
	struct answers *answers;
	struct library *library; /* the new library that is loading; NULL: a registered one */
	bool loading;
	bool used_alias; /* the loading library has called the table redis "server" */
	bool for_functions;
	uint8_t protocol; /* the RESP version in which the script gets replies */
	enum script_verdict verdict;
};

/* Returns the interpreter that L, or the coroutine L, belongs to. */
static inline struct interpreter *
interpreter_of(lua_State *L)
{
	void *in;
	lua_getallocf(L, &in);
	return in;
}

/* Pushes a field of the table at a negative index. Once a script has ended, its tables are read in
 * this way, because a metamethod could fail, call commands or run without end. */
static inline void
push_raw_field(lua_State *L, int index, const char *name)
{
	lua_pushstring(L, name);
	lua_rawget(L, index - 1);
}

/* This is the error handler for lua_pcall(). It returns a table with err, source and line. */
int interpreter_locate_error(lua_State *L);
void interpreter_seed(struct interpreter *in, uint32_t seed); /* lib_random.c */

/* sandbox.c. Fills an empty interpreter: in->globals, and what functions see as their globals. */
void sandbox_open(lua_State *L, const char *version);
/* Switches functions' globals to those of a loading library, or back. A loading library sees only
 * the table redis, with other entries than a running function. */
void sandbox_set_loading(lua_State *L, bool loads);
/*
 * Compiles source text, never bytecode, and pushes the function or the error. name appears in
 * errors: "@user_script".
 */
int sandbox_load(lua_State *L, struct span code, const char *name);

/* code_facts.c. code_facts() returns these flags for what a function, or one within it, may do. */
enum code_fact {
	CODE_SETS_GLOBALS = 1,
	CODE_SETS_ITEMS = 2, /* in tables that exist already */
};
unsigned code_facts(struct span bytecode);

/* redis_api.c. redis_api_open() pushes the table redis as that user sees it. */
enum api_user { API_SCRIPTS = 1, API_FUNCTIONS = 2, API_LOADER = 4 };
void redis_api_open(lua_State *L, const char *version, enum api_user user);
int redis_register_function(lua_State *L); /* register_function.c */
/* Pushes {err = "CODE text"}. The code is ERR unless text begins with "-CODE ". */
void push_error(lua_State *L, const char *text);
/* Raises the error, and does not return. */
static inline int
fail(lua_State *L, const char *text)
{
	push_error(L, text);
	return lua_error(L);
}

/* Formats a number as a command's argument, since Lua keeps only 14 digits. Returns the length. */
size_t number_for_command(lua_Number number, char text[DOUBLE_TEXT_MAX]);

/* replies.c. Pushes a whole reply as one Lua value. */
void push_reply(lua_State *L, struct span reply);
/*
 * Pops a value and writes it as a reply. protocol is the script's; see interpreter_run() for
 * *counted.
 */
void write_value(lua_State *L, struct resp_writer *w, unsigned protocol, bool *counted);
/* Truncates towards zero. NaN and numbers out of range become INT64_MIN. */
int64_t number_for_reply(lua_Number number);
/* Returns n if the table on top of the stack is short and has the keys 1 to n; else -1. */
int short_list_length(lua_State *L);
/* Writes the error of a failed script, which is on top of the stack. */
void write_failure(lua_State *L, struct resp_writer *w, const char *name, bool *counted);
