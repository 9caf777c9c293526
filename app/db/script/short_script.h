/* app/db/script/short_script.h - scripts without loops, run from Lua's own bytecode without Lua.
 *
 *     text --Lua compiles it--> bytecode --short_script_read()--> kept, if all of it is known here
 *     call ------------------------------short_script_run()-----> its commands, and its reply
 *                                            '--> it stops: Lua runs it, from its start
 *
 * Locks, counters and limiters are a few commands and a comparison. Lua's tables, interned texts
 * and garbage cost more than these commands do.
 *
 * - Rule "Falling back to Lua". It does what Lua does, or stops. When Lua then runs the script,
 *   commands that have already run get their recorded replies: no command runs twice, and the
 *   errors are Lua's own.
 * - No instruction runs twice, so it needs no time limit.
 *
 * The scope of this interpreter is frozen: fix its bugs, but add no instruction, global or reply
 * type. Each addition is another way to differ from Lua.
 */
#pragma once
#include <stdint.h>

#include "app/db/script/interpreter.h"

#define SHORT_CODE      128u /* instructions */
#define SHORT_CONSTANTS 48u
#define SHORT_TEXTS     1024u /* bytes of constants */
#define SHORT_REGISTERS 32u
#define SHORT_CALLS     16u   /* commands of one run */
#define SHORT_BYTES     2048u /* bytes of its replies and of the texts that it makes */
#define SHORT_ITEMS     32u   /* items of all its lists */

/* These are the types of values. A condition takes the first two for false. */
enum item_kind : uint8_t {
	ITEM_NIL,
	ITEM_FALSE,
	ITEM_TRUE,
	ITEM_NUMBER,
	ITEM_TEXT,
	ITEM_STATUS, /* a reply such as "+OK", a table to scripts; text has all of it */
	ITEM_LIST,   /* a table that the script has made, and does not change */
	ITEM_WORDS,  /* KEYS, ARGV */
	ITEM_REDIS,
	ITEM_CALL, /* redis.call, redis.pcall */
	ITEM_TO_NUMBER,
};

/* These say what a text means as the name of a global, or of an entry of the table redis. */
enum item_name : uint8_t {
	NAME_KEYS,
	NAME_ARGV,
	NAME_REDIS,
	NAME_TO_NUMBER,
	GLOBALS,
	NAME_CALL,
	NAME_OTHER
};

struct item {
	enum item_kind kind;
	enum item_name name; /* of texts */
	uint32_t count;      /* of list or words */
	union {
		double number;
		struct span text;
		const struct item *list;
		const struct span *words;
	};
};

struct short_script {
	uint32_t number; /* of its source */
	uint32_t code[SHORT_CODE];
	struct item constants[SHORT_CONSTANTS];
	uint8_t texts[SHORT_TEXTS];
	uint8_t registers; /* how many it uses */
	uint8_t credit;    /* falls when it stops; at 0 only Lua runs it */
};

/* These are the replies that a script has had so far. They are replayed when Lua runs it again. */
struct answers {
	struct span replies[SHORT_CALLS];
	uint32_t count, taken;
	uint8_t bytes[SHORT_BYTES];
};

/* Reads a script's bytecode into out, which points into itself and must not move. Returns false if
 * it is too long, or uses anything that is not implemented here. */
bool short_script_read(struct span bytecode, struct short_script *out);
/* Runs the script, writes its result to w and returns true. If it has to stop, it returns false,
 * and answers has the replies for Lua's run (rule "Falling back to Lua"). */
bool short_script_run(struct short_script *s, const struct script_host *host,
		      const struct script_call *call, struct answers *answers,
		      struct resp_writer *w);
