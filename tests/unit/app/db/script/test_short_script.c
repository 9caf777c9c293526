/* tests/unit/app/db/script/test_short_script.c - what runs without Lua answers as Lua does. */
#include "app/db/script/short_script.h"

#include <lua5.1/lauxlib.h>
#include <stdarg.h>

#include "app/db/script/bytecode.h"
#include "app/db/script/interpreter_internal.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/script/script_fixture.h"
#include "tests/unit/runner.h"

#define RANDOM_SCRIPTS 10000u
#define SCRIPT_MAX     16384u
#define NOT_SHORT      "for i = 2, 1 do end " /* in front of a script: Lua runs it */

static const struct span words[] = {SPAN("key"), SPAN("k2"),   SPAN("5"), SPAN("-3"),
				    SPAN("2.5"), SPAN("text"), SPAN("")};
#define KEY_COUNT 2u
#define ARG_COUNT 5u

/* ---- what is short ---- */

static bool
is_short(const char *text)
{
	static struct short_script script;
	lua_State *L = luaL_newstate();
	ck_assert_int_eq(luaL_loadstring(L, text), 0);
	bool known = short_script_read(bytecode_push(L), &script);
	lua_close(L);
	return known;
}

START_TEST(locks_counters_and_limiters_are_short)
{
	static const char *const texts[] = {
		"if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) "
		"else return 0 end",
		"local n = redis.call('incr', KEYS[1]) "
		"if n == 1 then redis.call('expire', KEYS[1], ARGV[1]) end return n",
		"local n = redis.call('incrby', KEYS[1], ARGV[1]) "
		"local ttl = redis.call('pttl', KEYS[1]) "
		"if ttl == -1 then ttl = 1000 * ARGV[2] end return {n, ttl}",
		"local n = tonumber(redis.call('get', KEYS[1]) or '0') "
		"if n + 1 > tonumber(ARGV[1]) then return 0 end "
		"return redis.call('incr', KEYS[1] .. ':' .. ARGV[2])",
	};
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		ck_assert_msg(is_short(texts[i]), "%s", texts[i]);
}
END_TEST

START_TEST(loops_functions_and_other_globals_are_not)
{
	static const char *const texts[] = {
		"for i = 1, 9 do redis.call('incr', KEYS[1]) end",
		"while redis.call('lpop', KEYS[1]) do end",
		"repeat local v = redis.call('lpop', KEYS[1]) until not v",
		"for k, v in pairs(KEYS) do end",
		"local function f() return 1 end return f()",
		"return cjson.encode(KEYS)",
		"return call('get', KEYS[1])",
		"KEYS[1] = 'other'",
		"x = 1",
		"return ...",
		"return {KEYS[1], redis.call('get', KEYS[1])}",
	};
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		ck_assert_msg(!is_short(texts[i]), "%s", texts[i]);
}
END_TEST

/* ---- beside Lua ---- */

/* Compiles the text, or finds it by its number, and runs it. */
static void
eval(struct fixture *f, uint32_t number, const char *text, unsigned protocol)
{
	struct resp_writer w = fixture_writer(f, protocol);
	struct script_call call = {.source = {number, span_of(text)},
				   .name = "name",
				   .keys = words,
				   .args = words + KEY_COUNT,
				   .key_count = KEY_COUNT,
				   .arg_count = ARG_COUNT};
	enum script_reach reach;
	f->calls = 0;
	f->words = 0;
	if (interpreter_compile(f->in, &call.source, &reach, &w))
		interpreter_run(f->in, &call, &w, &f->counted);
	fixture_close(f, &w);
}

static uint32_t
number_of_next(void)
{
	static uint32_t number;
	return ++number;
}

/* Whether it ran to its end without Lua. */
static bool
same_as_lua(struct fixture *f, struct fixture *lua, const char *text)
{
	static char other[SCRIPT_MAX + sizeof(NOT_SHORT)];
	uint32_t number = number_of_next();
	snprintf(other, sizeof(other), NOT_SHORT "%s", text);
	for (unsigned protocol = 2; protocol <= 3; protocol++) {
		eval(f, number, text, protocol);
		eval(lua, number, other, protocol);
		ck_assert_msg(f->reply_len == lua->reply_len && f->calls == lua->calls &&
				      memcmp(f->reply, lua->reply, f->reply_len) == 0 &&
				      f->words == lua->words && f->counted == lua->counted,
			      "%s\nanswers %s(%u calls), in Lua %s(%u calls)", text,
			      (const char *)f->reply, f->calls, (const char *)lua->reply,
			      lua->calls);
	}
	const struct short_script *script = f->in->shorts[number % SCRIPT_PLACES];
	return script != NULL && script->number == number && script->credit > 64;
}

START_TEST(what_only_lua_knows_does_not_run_a_command_twice)
{
	static const char *const texts[] = {
		"redis.call('reply', ':1\\r\\n') return redis.call('reply', '-ERR no\\r\\n')",
		"redis.call('reply', ':1\\r\\n')\nredis.call('reply', '$-1\\r\\n')\nreturn 1 + nil",
		"local a = redis.call('reply', '*1\\r\\n:7\\r\\n') return {a[1], a}",
		"return redis.pcall('unknown')",
		"redis.call('reply', ':1\\r\\n') redis.call()",
		"return redis.call('reply', ':1\\r\\n', {})",
		"local a = redis.call('reply', '+OK\\r\\n') return a.ok .. a['ok']",
	};
	struct fixture *f = fixture_create(64 << 20), *lua = fixture_create(64 << 20);
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		same_as_lua(f, lua, texts[i]);
	fixture_free(f);
	fixture_free(lua);
}
END_TEST

START_TEST(further_results_are_nil_and_every_value_can_be_returned)
{
	static const char *const texts[] = {
		"local n, rest = tonumber(ARGV[1]) return {n, rest == nil}",
		"local a, b, c = 1, tonumber('7') return {a, b, c}",
		"local n, err = redis.pcall('reply', ':1\\r\\n') return {n, err == nil}",
		"return redis",
		"return {redis, redis.call, tonumber, KEYS, 1}",
	};
	struct fixture *f = fixture_create(64 << 20), *lua = fixture_create(64 << 20);
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		ck_assert_msg(same_as_lua(f, lua, texts[i]), "%s needs Lua", texts[i]);
	fixture_free(f);
	fixture_free(lua);
}
END_TEST

START_TEST(limits_of_calls_bytes_and_lists_are_no_limits_to_scripts)
{
	static char text[SCRIPT_MAX];
	struct fixture *f = fixture_create(64 << 20), *lua = fixture_create(64 << 20);
	for (unsigned calls = SHORT_CALLS - 1; calls <= SHORT_CALLS + 1; calls++) {
		size_t len = 0;
		for (unsigned i = 0; i < calls; i++)
			len += (size_t)snprintf(text + len, sizeof(text) - len,
						"redis.call('reply', ':%u\\r\\n') ", i);
		snprintf(text + len, sizeof(text) - len, "return 1");
		ck_assert_uint_eq(same_as_lua(f, lua, text), calls <= SHORT_CALLS);
	}
	for (unsigned size = SHORT_BYTES / 2 - 2; size <= SHORT_BYTES / 2 + 2; size++) {
		snprintf(text, sizeof(text),
			 "local a = redis.call('reply', '$%u\\r\\n' .. ARGV[5] .. '%0*u' .. "
			 "'\\r\\n') return a .. a",
			 900, 900, size);
		same_as_lua(f, lua, text);
	}
	for (unsigned lists = SHORT_ITEMS / 8 - 1; lists <= SHORT_ITEMS / 8 + 1; lists++) {
		size_t len = (size_t)snprintf(text, sizeof(text), "local a = 0 ");
		for (unsigned i = 0; i < lists; i++)
			len += (size_t)snprintf(text + len, sizeof(text) - len,
						"a = {a, 1, 2, 3, 4, 5, 6, 7} ");
		snprintf(text + len, sizeof(text) - len, "return a");
		ck_assert_uint_eq(same_as_lua(f, lua, text), lists <= SHORT_ITEMS / 8);
	}
	fixture_free(f);
	fixture_free(lua);
}
END_TEST

/* ---- random scripts ---- */

struct draft {
	struct prng prng;
	unsigned locals, depth;
	size_t len;
	char text[SCRIPT_MAX];
};

static __attribute__((format(printf, 2, 3))) void
put(struct draft *d, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	int len = vsnprintf(d->text + d->len, SCRIPT_MAX - d->len, format, args);
	va_end(args);
	ck_assert_uint_lt(d->len + (size_t)len, SCRIPT_MAX);
	d->len += (size_t)len;
}

static unsigned
draw(struct draft *d, unsigned bound)
{
	return (unsigned)prng_below(&d->prng, bound);
}

#define PICK(d, words) (words)[draw(d, sizeof(words) / sizeof((words)[0]))]

static void put_value(struct draft *d);

static void
put_call(struct draft *d)
{
	static const char *const replies[] = {
		":5",  ":-7", ":0",  "$3\\r\\nabc", "$1\\r\\n4",         "$0\\r\\n",
		"$-1", "+OK", "*-1", "*1\\r\\n:1",  ":9007199254740993", "-ERR no"};
	if (draw(d, 8) == 0) {
		put(d, "redis.call('other', ");
		put_value(d);
		put(d, ")");
		return;
	}
	put(d, "redis.%s('reply', '%s\\r\\n')", draw(d, 4) == 0 ? "pcall" : "call",
	    replies[draw(d, draw(d, 4) == 0 ? sizeof(replies) / sizeof(replies[0]) : 8)]);
}

static void
put_simple(struct draft *d)
{
	static const char *const values[] = {"0",       "1",       "2",         "-1",
					     "2.5",     "1e15",    "-0.5",      "99999999999999",
					     "'5'",     "' 12 '",  "'0x1F'",    "'abc'",
					     "''",      "'1e2'",   "true",      "false",
					     "nil",     "KEYS[1]", "KEYS[2]",   "KEYS[3]",
					     "ARGV[1]", "ARGV[2]", "ARGV[3]",   "ARGV[4]",
					     "ARGV[5]", "#KEYS",   "#ARGV",     "#KEYS[1]",
					     "KEYS",    "{}",      "KEYS[1.5]", "KEYS[0]"};
	if (d->locals > 0 && draw(d, 2) == 0)
		put(d, "v%u", draw(d, d->locals));
	else
		put(d, "%s",
		    values[draw(d, draw(d, 3) == 0 ? sizeof(values) / sizeof(values[0]) : 9)]);
}

static void
put_value(struct draft *d)
{
	static const char *const operators[] = {
		"+", "-", "*", "/", "%", "..", "==", "~=", "<", "<=", ">", "and", "or", ">="};
	unsigned form = d->depth > 3 ? 0 : draw(d, 10);
	d->depth++;
	if (form < 4) {
		put_simple(d);
	} else if (form < 6) {
		put_call(d);
	} else if (form == 6) {
		put(d, "%s(", draw(d, 2) == 0 ? "tonumber" : draw(d, 2) == 0 ? "not " : "-");
		put_value(d);
		put(d, ")");
	} else if (form == 7 && draw(d, 3) == 0) {
		put(d, "{");
		for (unsigned i = draw(d, 4); i > 0; i--) {
			put(d, "(");
			put_value(d);
			put(d, "), ");
		}
		put(d, "}");
	} else {
		put(d, "(");
		put_value(d);
		put(d, " %s ", PICK(d, operators));
		put_value(d);
		put(d, ")");
	}
	d->depth--;
}

static void
put_statements(struct draft *d, unsigned count)
{
	unsigned locals = d->locals;
	for (; count > 0; count--) {
		unsigned form = draw(d, 6);
		if (form < 2) {
			put(d, "local v%u = ", d->locals);
			put_value(d);
			d->locals++;
		} else if (form == 2 && d->locals > 0) {
			put(d, "v%u = ", draw(d, d->locals));
			put_value(d);
		} else if (form == 3 && d->depth < 2) {
			d->depth++;
			put(d, "if ");
			put_value(d);
			put(d, " then ");
			put_statements(d, 1 + draw(d, 2));
			put(d, " else ");
			put_statements(d, draw(d, 2));
			put(d, " end");
			d->depth--;
		} else {
			put_call(d);
		}
		put(d, draw(d, 2) == 0 ? "\n" : "; ");
	}
	if (d->depth > 0)
		d->locals = locals;
}

START_TEST(random_scripts_answer_as_in_lua)
{
	static struct draft d;
	unsigned whole = 0;
	struct fixture *f = fixture_create(64 << 20), *lua = fixture_create(64 << 20);
	prng_seed(&d.prng, 1);
	for (unsigned i = 0; i < RANDOM_SCRIPTS; i++) {
		d.len = d.locals = 0;
		put_statements(&d, draw(&d, 6));
		put(&d, "return ");
		put_value(&d);
		whole += same_as_lua(f, lua, d.text);
	}
	fixture_free(f);
	fixture_free(lua);
	ck_assert_uint_gt(whole, RANDOM_SCRIPTS / 4);
}
END_TEST

/* CREDIT_MAX and STOP_COST: a script begins with 64, a whole run earns 1, and a stop costs 64. So
 * however long it went well, Lua takes it over after four stops. */
START_TEST(credit_ends_at_255_and_is_gone_after_four_stops)
{
	static const char text[] = "return redis.call(KEYS[1], ':1\\r\\n')";
	struct fixture *f = fixture_create(64 << 20);
	struct span key = SPAN("reply");
	struct script_call call = {.name = "name", .keys = &key, .key_count = 1};
	enum script_reach reach;
	call.source.number = number_of_next();
	call.source.code = span_of(text);
	struct resp_writer w = fixture_writer(f, 2);
	ck_assert(interpreter_compile(f->in, &call.source, &reach, &w));
	const struct short_script *script = f->in->shorts[call.source.number % SCRIPT_PLACES];
	for (unsigned credit = 65; credit <= 256; credit++) {
		interpreter_run(f->in, &call, &w, &f->counted);
		ck_assert_uint_eq(script->credit, credit < 255 ? credit : 255);
	}
	key = SPAN("unknown");
	for (unsigned stops = 1; stops <= 4; stops++) {
		interpreter_run(f->in, &call, &w, &f->counted);
		ck_assert((script->credit == 0) == (stops == 4));
	}
	fixture_free(f);
}
END_TEST

int
main(void)
{
	return RUN_CASES("short_script", locks_counters_and_limiters_are_short,
			 loops_functions_and_other_globals_are_not,
			 what_only_lua_knows_does_not_run_a_command_twice,
			 further_results_are_nil_and_every_value_can_be_returned,
			 limits_of_calls_bytes_and_lists_are_no_limits_to_scripts,
			 random_scripts_answer_as_in_lua,
			 credit_ends_at_255_and_is_gone_after_four_stops);
}
