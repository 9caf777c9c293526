/* app/db/script/redis_api.c - the Lua table redis: redis.call(), helpers for replies, and the
 * log. */
#include <limits.h>
#include <lua5.1/lauxlib.h>
#include <math.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/script/interpreter_internal.h"
#include "app/db/script/lua_bytes.h"
#include "app/db/script/short_script.h"
#include "proto/base/number.h"
#include "proto/base/sha1.h"

#define WORDS_ON_STACK   32
#define NUMBERS_ON_STACK 8

/* ---- commands ---- */

struct numbers { /* the texts of a call's first numeric arguments */
	char texts[NUMBERS_ON_STACK][DOUBLE_TEXT_MAX];
	unsigned count;
};
static_assert(DOUBLE_TEXT_MAX >= NUMBER_SIZE_MAX, "a text has room for both");

size_t
number_for_command(lua_Number number, char text[DOUBLE_TEXT_MAX])
{
	if (isnan(number)) { /* as printf() writes it */
		struct span nan = signbit(number) ? SPAN("-nan") : SPAN("nan");
		memcpy(text, nan.at, nan.len);
		return nan.len;
	}
	return double_format(number == 0 ? 0 : number, text); /* -0 loses its sign */
}

static struct span
take_number(lua_State *L, int index, struct numbers *numbers)
{
	char text[DOUBLE_TEXT_MAX], *at = text;
	if (numbers->count < NUMBERS_ON_STACK)
		at = numbers->texts[numbers->count++];
	size_t len = number_for_command(lua_tonumber(L, index), at);
	if (at == text) { /* Lua keeps further ones, in the argument's place */
		lua_pushlstring(L, text, len);
		lua_replace(L, index);
		at = (char *)(uintptr_t)lua_tostring(L, index);
	}
	return (struct span){(const uint8_t *)at, len};
}

/* Fills words with the call's arguments, which stay on Lua's stack. On error it pushes the error
 * and returns false. */
static bool
take_words(lua_State *L, struct span *words, int count, struct numbers *numbers)
{
	numbers->count = 0;
	if (count == 0) {
		push_error(L, "Please specify at least one argument for this redis lib call");
		return false;
	}
	for (int i = 1; i <= count; i++) {
		struct span *word = &words[i - 1];
		int type = lua_type(L, i);
		if (type == LUA_TSTRING) {
			word->at = (const uint8_t *)lua_tolstring(L, i, &word->len);
		} else if (type == LUA_TNUMBER) {
			*word = take_number(L, i, numbers);
		} else {
			push_error(L, "Lua redis lib command arguments must be strings or "
				      "integers");
			return false;
		}
	}
	return true;
}

/* Returns room for a call's words: few, or if that is too small, a userdata on the stack. */
static struct span *
room_for_words(lua_State *L, struct span few[WORDS_ON_STACK], int count)
{
	return count <= WORDS_ON_STACK ? few
				       : lua_newuserdata(L, (size_t)count * sizeof(struct span));
}

/* A script that Lua runs again first gets the recorded replies (short_script.h
 * "Falling back to Lua"). */
static struct span
run_command(struct interpreter *in, const struct span *words, uint32_t count)
{
	struct answers *answers = in->answers;
	if (answers != NULL && answers->taken < answers->count)
		return answers->replies[answers->taken++];
	return in->host.call(in->host.owner, words, count, in->protocol);
}

/* Runs the command and pushes its reply. Returns true if that is an error. */
static bool
call_command(lua_State *L)
{
	struct interpreter *in = interpreter_of(L);
	struct span few[WORDS_ON_STACK];
	struct numbers numbers;
	int count = lua_gettop(L);
	struct span *words = room_for_words(L, few, count);
	if (!take_words(L, words, count, &numbers))
		return true;
	struct span reply = run_command(in, words, (uint32_t)count);
	if (reply.at == NULL)
		return luaL_error(L, "not enough memory for a reply") != 0;
	if (count > WORDS_ON_STACK) /* the arguments would leave no room for the reply */
		lua_settop(L, 0);
	push_reply(L, reply);
	return reply.at[0] == '-';
}

static int
redis_call(lua_State *L)
{
	return call_command(L) ? lua_error(L) : 1;
}

static int
redis_pcall(lua_State *L)
{
	call_command(L);
	return 1;
}

static int
redis_acl_check_cmd(lua_State *L)
{
	struct interpreter *in = interpreter_of(L);
	struct span few[WORDS_ON_STACK];
	struct numbers numbers;
	int count = lua_gettop(L);
	struct span *words = room_for_words(L, few, count);
	if (!take_words(L, words, count, &numbers))
		return lua_error(L);
	if (!in->host.knows(in->host.owner, words, (uint32_t)count))
		return fail(L, "Invalid command passed to redis.acl_check_cmd()");
	lua_pushboolean(L, in->host.permits == NULL ||
				   in->host.permits(in->host.owner, words, (uint32_t)count));
	return 1;
}

/* ---- helpers that build replies ---- */

static bool
is_one_text(lua_State *L)
{
	if (lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING)
		return true;
	push_error(L, "wrong number or type of arguments");
	return false;
}

static int
redis_error_reply(lua_State *L)
{
	if (!is_one_text(L))
		return 1;
	const char *text = lua_tostring(L, 1);
	push_error(L, text[0] == '-' ? text : lua_pushfstring(L, "-%s", text));
	return 1;
}

static int
redis_status_reply(lua_State *L)
{
	if (!is_one_text(L))
		return 1;
	lua_createtable(L, 0, 1);
	lua_pushvalue(L, 1);
	lua_setfield(L, -2, "ok");
	return 1;
}

static int
redis_sha1hex(lua_State *L)
{
	struct span text = {0};
	uint8_t digest[SHA1_SIZE];
	char digits[SHA1_TEXT_SIZE];
	if (lua_gettop(L) != 1)
		return fail(L, "wrong number of arguments");
	text.at = (const uint8_t *)lua_tolstring(L, 1, &text.len);
	sha1(text, digest);
	sha1_text(digest, digits);
	lua_pushlstring(L, digits, sizeof(digits));
	return 1;
}

/* ---- how the script runs ---- */

/* Truncates towards zero, as Redis does. Numbers out of range become INT_MIN. */
static int
take_int(lua_State *L, int index)
{
	lua_Number number = lua_tonumber(L, index);
	return number > INT_MIN - 1.0 && number < INT_MAX + 1.0 ? (int)number : INT_MIN;
}

static int
redis_setresp(lua_State *L)
{
	if (lua_gettop(L) != 1)
		return fail(L, "redis.setresp() requires one argument.");
	int protocol = take_int(L, 1);
	if (protocol != 2 && protocol != 3)
		return fail(L, "RESP version must be 2 or 3.");
	interpreter_of(L)->protocol = (uint8_t)protocol;
	return 0;
}

static int
redis_set_repl(lua_State *L)
{
	struct interpreter *in = interpreter_of(L);
	if (lua_gettop(L) != 1)
		return fail(L, "redis.set_repl() requires two arguments.");
	int targets = take_int(L, 1);
	if ((targets & ~(SCRIPT_TO_FILE | SCRIPT_TO_REPLICAS)) != 0)
		return fail(L, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL "
			       "or REPL_NONE.");
	in->host.set_targets(in->host.owner, (unsigned)targets);
	return 0;
}

static int
redis_log(lua_State *L)
{
	struct interpreter *in = interpreter_of(L);
	int count = lua_gettop(L);
	struct lua_bytes line;
	if (count < 2)
		return fail(L, "redis.log() requires two arguments or more.");
	if (!lua_isnumber(L, 1))
		return fail(L, "First argument must be a number (log level).");
	int level = take_int(L, 1);
	if (level < SCRIPT_DEBUG || level > SCRIPT_WARNING)
		return fail(L, "Invalid log level.");
	lua_bytes_begin(&line, L);
	for (int i = 2; i <= count; i++) {
		size_t len;
		const char *word = lua_tolstring(L, i, &len);
		if (word == NULL)
			continue;
		if (i > 2)
			lua_bytes_add_char(&line, ' ');
		lua_bytes_add(&line, word, len);
	}
	in->host.log(in->host.owner, (enum script_log_level)level,
		     (struct span){(const uint8_t *)line.at, line.len});
	return 0;
}

/* This always returns true: since Redis 7.0 scripts are replicated by their effects. */
static int
redis_replicate_commands(lua_State *L)
{
	lua_pushboolean(L, 1);
	return 1;
}

/* There is no debugger, so this returns false. */
static int
redis_breakpoint(lua_State *L)
{
	lua_pushboolean(L, 0);
	return 1;
}

static int
redis_debug(lua_State *)
{
	return 0;
}

/* ---- the table ---- */

static void
set_version(lua_State *L, const char *version)
{
	unsigned long number = 0; /* a byte each: major, minor, patch */
	char *end;
	const char *at = version;
	for (int i = 0; i < 3; i++, at = end + (*end == '.'))
		number = number << 8 | strtoul(at, &end, 10);
	lua_pushstring(L, version);
	lua_setfield(L, -2, "REDIS_VERSION");
	lua_pushinteger(L, (lua_Integer)number);
	lua_setfield(L, -2, "REDIS_VERSION_NUM");
}

void
redis_api_open(lua_State *L, const char *version, enum api_user user)
{
	enum { RUNNING = API_SCRIPTS | API_FUNCTIONS, ANY = RUNNING | API_LOADER };
	static const struct {
		const char *name;
		lua_CFunction run;
		unsigned users;
	} functions[] = {
		/* clang-format off */
		{"call",               redis_call,               RUNNING},
		{"pcall",              redis_pcall,              RUNNING},
		{"acl_check_cmd",      redis_acl_check_cmd,      RUNNING},
		{"error_reply",        redis_error_reply,        RUNNING},
		{"status_reply",       redis_status_reply,       RUNNING},
		{"sha1hex",            redis_sha1hex,            RUNNING},
		{"setresp",            redis_setresp,            RUNNING},
		{"set_repl",           redis_set_repl,           RUNNING},
		{"log",                redis_log,                ANY},
		{"replicate_commands", redis_replicate_commands, API_SCRIPTS},
		{"breakpoint",         redis_breakpoint,         API_SCRIPTS},
		{"debug",              redis_debug,              API_SCRIPTS},
		{"register_function",  redis_register_function,  API_LOADER},
		/* clang-format on */
	};
	static const struct {
		const char *name;
		int value;
	} numbers[] = {
		{"LOG_DEBUG", SCRIPT_DEBUG},
		{"LOG_VERBOSE", SCRIPT_VERBOSE},
		{"LOG_NOTICE", SCRIPT_NOTICE},
		{"LOG_WARNING", SCRIPT_WARNING},
		{"REPL_NONE", 0},
		{"REPL_AOF", SCRIPT_TO_FILE},
		{"REPL_SLAVE", SCRIPT_TO_REPLICAS},
		{"REPL_REPLICA", SCRIPT_TO_REPLICAS},
		{"REPL_ALL", SCRIPT_TO_FILE | SCRIPT_TO_REPLICAS},
	};
	lua_newtable(L);
	for (size_t i = 0; i < countof(functions); i++) {
		if ((functions[i].users & user) == 0)
			continue;
		lua_pushcfunction(L, functions[i].run);
		lua_setfield(L, -2, functions[i].name);
	}
	for (size_t i = 0; i < countof(numbers); i++) {
		if (user == API_LOADER && strncmp(numbers[i].name, "LOG", 3) != 0)
			continue;
		lua_pushinteger(L, numbers[i].value);
		lua_setfield(L, -2, numbers[i].name);
	}
	set_version(L, version);
}
