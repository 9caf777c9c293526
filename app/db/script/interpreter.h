/* app/db/script/interpreter.h - one Lua 5.1 that runs scripts, or functions of libraries, for one
 * lcore at a time.
 *
 *     text    --interpreter_compile()--> kept by its number
 *     library --interpreter_load()-----> runs once, and registers its functions; also kept
 *             --interpreter_run()------> keys and arguments --> its commands, by host->call()
 *                                                           --> its result, as a reply
 *
 * - All that a script can reach and did not make itself is read-only: no script changes what
 *   another one finds, but for cjson's settings, the sequence of math.random, and what functions
 *   of one library share.
 * - Rule "Bounded Lua memory". All its memory is the allocator's, and at most memory_max: what does
 *   not fit ends the script with an error.
 * - No error of Lua leaves these functions: each one is a reply.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/allocator.h"
#include "proto/base/span.h"
#include "proto/resp/writer.h"

/* host->poll is called after so many instructions of Lua. */
#define INTERPRETER_STEP 10000

#define SCRIPT_KILLED_BY(command) "Script killed by user with " command " KILL..."

enum script_verdict : uint8_t {
	SCRIPT_GOES_ON,
	SCRIPT_KILLED, /* the script ends with an error, whatever it catches */
};

enum script_log_level { SCRIPT_DEBUG, SCRIPT_VERBOSE, SCRIPT_NOTICE, SCRIPT_WARNING };

/* These are the flags of redis.set_repl(). */
enum script_target { SCRIPT_TO_FILE = 1, SCRIPT_TO_REPLICAS = 2 };

/* These say which keys a script uses, as far as that is known. */
enum script_reach : uint8_t {
	SCRIPT_REACH_UNKNOWN,  /* any key */
	SCRIPT_REACH_DECLARED, /* only its declared ones, by proof: declared_keys.h */
};

/* This is what a script's bytecode tells about the arguments of one redis.call(). */
struct command_shape {
	struct span name;
	uint32_t count;     /* of words, the name included; at most 32 */
	uint32_t keys;      /* bit i: word i is an element of KEYS */
	bool more;          /* any number of further words may follow */
	bool more_are_keys; /* and they are elements of KEYS */
};

struct script_host {
	/* Runs a command and returns its whole reply in that protocol, valid until the next call.
	 * The span's address is NULL if there was no memory for the reply. */
	struct span (*call)(void *owner, const struct span *argv, uint32_t argc, unsigned protocol);
	/* Returns whether there is such a command. */
	bool (*knows)(void *owner, const struct span *argv, uint32_t argc);
	/* Returns whether the user may run this known command. A NULL function means yes. */
	bool (*permits)(void *owner, const struct span *argv, uint32_t argc);
	void (*log)(void *owner, enum script_log_level level, struct span text);
	void (*set_targets)(void *owner, unsigned targets);
	/* This is called periodically while a script runs. */
	enum script_verdict (*poll)(void *owner);
	/* This is called when a script has failed, or returns an error. Returns true if it has
	 * written a redirection in place of that error. It may be NULL. */
	bool (*redirect)(void *owner, struct resp_writer *w);
	/* Returns a monotonic time for os.clock(). NULL: it is always 0. */
	uint64_t (*clock_us)(void *owner);
	void *owner;
	/* Returns whether every key that such a command can use is an element of KEYS. It is asked
	 * when a script is compiled or a library loads. NULL: no script is proven. */
	bool (*uses_declared_keys)(void *owner, const struct command_shape *shape);
};

struct interpreter_options {
	struct allocator *allocator;
	size_t memory_max;
	const struct script_host *host; /* copied */
	const char *version;            /* REDIS_VERSION: "7.0.15" */
	uint32_t seed;                  /* the seed of math.random */
	bool functions;                 /* it runs libraries' functions, not EVAL scripts */
};

struct interpreter;
struct library; /* app/db/script/library.h */

/* Returns a new interpreter, or NULL without memory. The allocator must outlive it. */
[[nodiscard]] struct interpreter *interpreter_create(const struct interpreter_options *options);
void interpreter_destroy(struct interpreter *in);
/* Lets another lcore use it, with this owner of the host. The allocator must share its memory with
 * the previous one. */
void interpreter_hand_over(struct interpreter *in, struct allocator *allocator, void *owner);
/* Returns the bytes that count towards memory_max. */
size_t interpreter_memory(const struct interpreter *in);
/* Returns whether much garbage waits. */
bool interpreter_has_garbage(const struct interpreter *in);
/* Does a step of collection between two runs if so, and else returns false. */
bool interpreter_collect_some(struct interpreter *in);

struct script_source {
	uint32_t number;  /* identifies the text, and is never used for another */
	struct span code; /* the text without its "#!lua" line; the newline stays */
};

struct script_call {
	struct script_source source;
	const char *name; /* for error messages: its SHA-1, or the function's name */
	const struct span *keys, *args;
	uint32_t key_count, arg_count;
	bool lua_only; /* do not use the short-script interpreter */
};

/* The interpreter that ran a script. */
enum script_engine {
	ENGINE_LUA,
	ENGINE_SHORT,    /* short_script.h, from start to end */
	ENGINE_FALLBACK, /* short_script.h stopped, and Lua ran the script again */
};

/* Compiles a new script, and sets *reach. On error it replies and returns false. */
bool interpreter_compile(struct interpreter *in, const struct script_source *source,
			 enum script_reach *reach, struct resp_writer *w);
/* Runs the library's text, which registers its functions. On error it replies and returns false. */
bool interpreter_load(struct interpreter *in, struct library *library, struct resp_writer *w);
/* Drops what the interpreter keeps of the script or library with this number. */
void interpreter_forget(struct interpreter *in, uint32_t number);
/* Runs a script or function, compiling or loading it first if needed. The result or error goes to
 * w. *counted is set if the reply is an error that host->call() has already returned. */
enum script_engine interpreter_run(struct interpreter *in, const struct script_call *call,
				   struct resp_writer *w, bool *counted);
