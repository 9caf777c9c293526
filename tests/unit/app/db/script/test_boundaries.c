/* tests/unit/app/db/script/test_boundaries.c - calls every function that a script can reach with
 * boundary arguments. The functions are found by walking the interpreter's tables.
 *
 * Each value is tried in each position. The other arguments are mostly those of a call that has
 * succeeded, so that the value gets past the type checks. POLLIS_SEED selects other combinations,
 * and POLLIS_TRACE prints each script before it runs.
 */
#include "app/db/script/interpreter_internal.h"
#include "app/db/script/library.h"
#include "tests/unit/app/db/script/script_fixture.h"
#include "tests/unit/runner.h"

#define MEMORY       (1u << 20)
#define NAMES_MAX    256
#define NAME_SIZE    96
#define CALL_SIZE    1024
#define POSITIONS    5
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* clang-format off */
static const char *const usual[] = {"1", "2", "'abc'", "{1, 2, 3}", "function(...) return ... end"};
static const char *const limits[] = {
	"2147483647", "2147483647.25", "2147483647.75", "2147483648", "2147483648.25",
	"-2147483647", "-2147483647.75", "-2147483648", "-2147483648.25", "-2147483649",
	"4294967295.75", "4294967296.25", "6442450944.25", "'-2147483648.25'", "' 0x7fffffff '",
	"2^53", "2^63 - 1024", "2^63", "-2^63", "2^64", "'9223372036854775807'", "-1e308",
	"0/0", "-(0/0)", "1/0", "-1/0", "'nan'", "'-inf'", "'1e999'",
};
static const char *const others[] = {
	"0", "-1", "0.5", "-0.5", "5e-324", "32", "255.5", "8000", "'1'", "nil", "true", "false",
	"''", "'1\\0a'", "'%'", "'(.-)%1()'", "'%99.99f%c%d%x'", "'%q%s'", "'step'", "'#'",
	"'!8i32Lf'", "'dc0'", "'c2147483647'", "'[1e999,\"\\\\ud800\"]'", "'\\221\\255\\255\\255\\255'",
	"('['):rep(17000)", "('\\145'):rep(9000)", "{}", "{0/0, 2^63, -1/0}", "{[2^31] = 1, [-2^31] = 1}",
	"{[2^31 - 1] = 1}", "{err = 0/0}", "(function() local t = {} t[1] = t return t end)()",
	"{function_name = 'g', callback = function() end, flags = {0/0}}",
	"redis", "cjson.null", "coroutine.create(function(...) coroutine.yield(...) end)",
	"unpack({}, 1, 7990)",
};
/* These functions are in no table. */
static const char *const returned[] = {
	"ipairs({})", "pairs({})", "('abc'):gmatch('.')", "getmetatable(_G).__index",
	"coroutine.wrap(function(...) coroutine.yield(...) end)",
};
/* clang-format on */

enum place { IN_SCRIPT, IN_FUNCTION, IN_LOADER };

struct trial {
	struct fixture *f;
	enum place place;
	unsigned seed, number, name_count, succeeded, short_runs;
	char names[NAMES_MAX][NAME_SIZE];
};

struct arguments {
	const char *at[POSITIONS];
	unsigned count;
};

static unsigned
draw(struct trial *t, size_t count)
{
	return (unsigned)rand_r(&t->seed) % (unsigned)count;
}

static const char *
value(unsigned i)
{
	return i < COUNT(limits) ? limits[i] : others[i - COUNT(limits)];
}

/* Collects the functions that the value on top of the stack leads to, and pops it. */
static void
walk(struct trial *t, lua_State *L, const char *path)
{
	if (lua_isfunction(L, -1)) {
		ck_assert_uint_lt(t->name_count, NAMES_MAX);
		snprintf(t->names[t->name_count++], NAME_SIZE, "%s", path);
	}
	if (lua_getmetatable(L, -1)) { /* a locked table, or a string */
		lua_getfield(L, -1, "__index");
		if (lua_istable(L, -1) && (lua_istable(L, -3) || path[0] == '('))
			lua_replace(L, -3);
		else
			lua_pop(L, 1);
		lua_pop(L, 1);
	}
	if (lua_istable(L, -1))
		for (lua_pushnil(L); lua_next(L, -2);) {
			char name[NAME_SIZE];
			snprintf(name, sizeof(name), "%.40s%s%.40s", path,
				 path[0] != '\0' ? "." : "", lua_tostring(L, -2));
			if (strcmp(name, "_G") == 0)
				lua_pop(L, 1);
			else
				walk(t, L, name);
		}
	lua_pop(L, 1);
}

static void
run_script(struct trial *t, const char *text, struct resp_writer *w)
{
	struct script_call call = {.source = {++t->number, span_of(text)}, .name = "f"};
	enum script_reach reach;
	if (!interpreter_compile(t->f->in, &call.source, &reach, w))
		ck_abort_msg("%s does not compile", text);
	t->short_runs += interpreter_run(t->f->in, &call, w, &t->f->counted) == ENGINE_SHORT;
}

static void
run_library(struct trial *t, const char *text, struct resp_writer *w)
{
	struct library *library = library_create(&t->f->allocator, span_of(text), ++t->number, w);
	struct script_call call = {.source = library->source, .name = "f"};
	if (interpreter_load(t->f->in, library, w))
		interpreter_run(t->f->in, &call, w, &t->f->counted);
	library_free(library);
}

/* Returns whether the expression gave no error. */
static bool
evaluate(struct trial *t, const char *expression)
{
	static const char *const around[][2] = {
		[IN_SCRIPT] = {"return ", ""},
		[IN_FUNCTION] = {"#!lua name=l\nredis.register_function('f', function() return ",
				 " end)"},
		[IN_LOADER] = {"#!lua name=l\nlocal r = ",
			       " redis.register_function('f', function() return r end)"},
	};
	char text[2 * CALL_SIZE];
	struct resp_writer w = fixture_writer(t->f, 2 + draw(t, 2));
	snprintf(text, sizeof(text), "%s%s%s", around[t->place][0], expression,
		 around[t->place][1]);
	if (getenv("POLLIS_TRACE") != NULL)
		fprintf(stderr, "%s\n", text);
	(t->place == IN_SCRIPT ? run_script : run_library)(t, text, &w);
	interpreter_forget(t->f->in, t->number);
	fixture_close(t->f, &w);
	if (t->f->reply_len == 0 && !w.failed)
		ck_abort_msg("%s has no reply", text);
	t->succeeded += w.errors == 0;
	return w.errors == 0;
}

/* These two count to 2^31 without using memory, as they do in Redis. */
static bool
takes_too_long(const char *name, const struct arguments *a)
{
	bool is_limit = false;
	for (size_t i = 0; i < COUNT(limits); i++)
		is_limit |= a->at[1] == limits[i];
	return is_limit && ((strstr(name, ".rep") != NULL && strcmp(a->at[0], "''") == 0) ||
			    (strcmp(name, "table.insert") == 0 && a->count == 3));
}

static bool
call_with(struct trial *t, const char *name, const struct arguments *a)
{
	char text[CALL_SIZE];
	size_t len = (size_t)snprintf(text, sizeof(text), "%s(", name);
	for (unsigned i = 0; i < a->count; i++)
		len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%s", i > 0 ? ", " : "",
					a->at[i]);
	snprintf(text + len, sizeof(text) - len, ")");
	return !takes_too_long(name, a) && evaluate(t, text);
}

static void
try_function(struct trial *t, const char *name)
{
	const unsigned values = COUNT(limits) + COUNT(others);
	struct arguments good = {{"1", "1", "1", "1", "1"}, 0}, a;
	for (unsigned step = 0; step < POSITIONS * values; step++) {
		a.count = draw(t, POSITIONS + 1);
		for (unsigned i = 0; i < POSITIONS; i++)
			a.at[i] = draw(t, 3) == 0 ? value(draw(t, values))
						  : usual[draw(t, COUNT(usual))];
		if (call_with(t, name, &a))
			good = a;
		unsigned position = step / values;
		a = good;
		a.at[position] = value(step % values);
		a.count = a.count > position ? a.count : position + 1;
		call_with(t, name, &a);
	}
	evaluate(t, "#('a'):rep(42)");
	ck_assert_msg(strcmp((const char *)t->f->reply, ":42\r\n") == 0, "after %s: %s", name,
		      t->f->reply);
}

static void
try_all_functions(enum place place, unsigned at_least)
{
	const char *seed = getenv("POLLIS_SEED");
	struct trial t = {.f = fixture_create_kind(MEMORY, place != IN_SCRIPT),
			  .place = place,
			  .seed = (seed != NULL ? (unsigned)strtoul(seed, NULL, 10) : 1) * 3 +
				  place};
	lua_State *L = t.f->in->L;
	lua_rawgeti(L, LUA_REGISTRYINDEX, place == IN_LOADER ? t.f->in->loader : t.f->in->globals);
	walk(&t, L, "");
	lua_pushliteral(L, "");
	walk(&t, L, "('')");
	ck_assert_uint_ge(t.name_count, at_least);
	for (unsigned i = 0; i < t.name_count; i++)
		try_function(&t, t.names[i]);
	for (size_t i = 0; i < COUNT(returned); i++)
		try_function(&t, returned[i]);
	ck_assert_uint_gt(t.succeeded, t.number / 8);
	ck_assert(place != IN_SCRIPT || t.short_runs > 0);
	fixture_free(t.f);
}

START_TEST(functions_of_scripts_survive)
{
	try_all_functions(IN_SCRIPT, 130);
}
END_TEST

START_TEST(functions_of_libraries_survive)
{
	try_all_functions(IN_FUNCTION, 130);
}
END_TEST

START_TEST(functions_of_a_loading_library_survive)
{
	try_all_functions(IN_LOADER, 17);
}
END_TEST

START_TEST(operators_of_short_scripts_survive)
{
	static const char *const operators[] = {"+", "-", "*", "/", "%", "^", "..", "<", "=="};
	static const char *const uses[][2] = {{"", ""}, {"ARGV[", "]"}, {"redis.pcall('x', ", ")"}};
	struct trial t = {.f = fixture_create(MEMORY)};
	for (size_t pair = 0; pair < COUNT(limits) * COUNT(limits); pair++)
		for (size_t i = 0; i < COUNT(operators); i++) {
			const char *const *use = uses[draw(&t, COUNT(uses))];
			char text[CALL_SIZE];
			snprintf(text, sizeof(text), "%stonumber(%s) %s (%s)%s", use[0],
				 limits[pair / COUNT(limits)], operators[i],
				 limits[pair % COUNT(limits)], use[1]);
			evaluate(&t, text);
		}
	ck_assert_uint_gt(t.short_runs, t.number / 20);
	fixture_free(t.f);
}
END_TEST

int
main(void)
{
	return RUN_CASES("boundaries", functions_of_scripts_survive, functions_of_libraries_survive,
			 functions_of_a_loading_library_survive,
			 operators_of_short_scripts_survive);
}
