/* tests/unit/app/db/script/test_library.c - libraries: what redis-server 7.0.15 answers to FUNCTION
 * LOAD, and the rules of the registry. */
#include "app/db/script/library.h"
#include "tests/unit/app/db/script/script_fixture.h"
#include "tests/unit/runner.h"

#define MEMORY (16u << 20)
#define LIB    "#!lua name=lib\n"

/* As FUNCTION LOAD: the library's name, or the error. */
static struct library *
load(struct fixture *f, const char *text)
{
	static uint32_t number;
	struct resp_writer w = fixture_writer(f, 2);
	struct library *library = library_create(&f->allocator, span_of(text), ++number, &w);
	if (library != NULL && !interpreter_load(f->in, library, &w)) {
		library_free(library);
		library = NULL;
	}
	fixture_close(f, &w);
	return library;
}

static const char *
call(struct fixture *f, const struct library *library, const char *function, const char *argument)
{
	struct resp_writer w = fixture_writer(f, 2);
	struct span word = span_of(argument);
	struct script_call what = {
		.source = library->source, .name = function, .args = &word, .arg_count = 1};
	interpreter_run(f->in, &what, &w, &f->counted);
	fixture_close(f, &w);
	return (const char *)f->reply;
}

START_TEST(wrong_libraries_are_refused_as_in_redis)
{
	/* clang-format off */
	static const struct {
		const char *text, *error;
	} rows[] = {
		{"redis.x", "Missing library metadata"},
		{"#!lua name=x", "Invalid library metadata"},
		{"#!lua name='x\n", "Invalid library metadata"},
		{"#!lua\n", "Library name was not given"},
		{"#!lua a=b\nx", "Invalid metadata value given: a=b"},
		{"#!lua name=a name=b\n",
		 "Invalid metadata value, name argument was given multiple times"},
		{"#! name=x\n", "Engine '' not found"},
		{"#!foo name=x\n", "Engine 'foo' not found"},
		{"#!lua name=a-b\nx",
		 "Library names can only contain letters, numbers, or underscores(_) and must be at least "
		 "one character long"},
		{LIB "bad script here",
		 "Error compiling function: user_function:2: '=' expected near 'script'"},
		{LIB "x=1",
		 "Error registering functions: ERR user_function:2: Attempt to modify a readonly table"},
		{LIB "return redis.call('ping')",
		 "Error registering functions: ERR user_function:2: Script attempted to access nonexistent "
		 "global variable 'call'"},
		{LIB "math.random()",
		 "Error registering functions: ERR user_function:2: Script attempted to access nonexistent "
		 "global variable 'math'"},
		{LIB "redis.register_function()",
		 "Error registering functions: ERR wrong number of arguments to redis.register_function"},
		{LIB "redis.register_function('f')",
		 "Error registering functions: ERR calling redis.register_function with a single argument is "
		 "only applicable to Lua table (representing named arguments)."},
		{LIB "redis.register_function('f', 'g')",
		 "Error registering functions: ERR second argument to redis.register_function must be a "
		 "function"},
		{LIB "redis.register_function{function_name = 'f'}",
		 "Error registering functions: ERR redis.register_function must get a callback argument"},
		{LIB "redis.register_function{callback = redis.log}",
		 "Error registering functions: ERR redis.register_function must get a function name argument"},
		{LIB "redis.register_function{1, 2}",
		 "Error registering functions: ERR unknown argument given to redis.register_function"},
		{LIB "redis.register_function('f', redis.log) redis.register_function('f', redis.log)",
		 "Error registering functions: ERR Function already exists in the library"},
		{LIB "return 1", "No functions registered"},
	};
	/* clang-format on */
	struct fixture *f = fixture_create_kind(MEMORY, true);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char expected[512];
		ck_assert_ptr_null(load(f, rows[i].text));
		snprintf(expected, sizeof(expected), "-ERR %s\r\n", rows[i].error);
		ck_assert_str_eq((const char *)f->reply, expected);
	}
	fixture_free(f);
}
END_TEST

START_TEST(functions_share_what_their_library_keeps)
{
	struct fixture *f = fixture_create_kind(MEMORY, true);
	struct library *l = load(
		f, LIB "local n = 0\n"
		       "redis.register_function('up', function(k, a) n = n + a[1] return n end)\n"
		       "redis.register_function{function_name = 'now', flags = {'no-writes'}, "
		       "description = 'tells', callback = function() return n end}");
	ck_assert_ptr_nonnull(l);
	ck_assert_str_eq(call(f, l, "up", "2"), ":2\r\n");
	ck_assert_str_eq(call(f, l, "up", "3"), ":5\r\n");
	ck_assert_str_eq(call(f, l, "now", ""), ":5\r\n");
	ck_assert_uint_eq(l->function_count, 2);
	ck_assert_uint_eq(l->first->next->flags, SCRIPT_NO_WRITES);
	ck_assert_str_eq(l->first->next->description, "tells");
	interpreter_forget(f->in, l->source.number);
	ck_assert_str_eq(call(f, l, "now", ""), ":0\r\n"); /* its text has run anew */
	library_free(l);
	fixture_free(f);
}
END_TEST

START_TEST(fields_and_flags_are_taken_in_any_case)
{
	struct fixture *f = fixture_create_kind(MEMORY, true);
	struct library *l = load(f, LIB "redis.register_function{FUNCTION_NAME = 'f', flags = "
					"{'NO-WRITES'}, Callback = function() return 1 end}");
	ck_assert_ptr_nonnull(l);
	ck_assert_uint_eq(l->first->flags, SCRIPT_NO_WRITES);
	ck_assert_str_eq(call(f, l, "f", ""), ":1\r\n");
	library_free(l);
	fixture_free(f);
}
END_TEST

/* The replies are those of Valkey 9.1.0. */
START_TEST(libraries_of_valkey_find_the_table_redis_as_server)
{
	struct fixture *f = fixture_create_kind(MEMORY, true);
	struct library *l = load(
		f, LIB "server.register_function('same', function() return server == redis end)\n"
		       "server.register_function('write', function() server.call = 1 end)");
	ck_assert_ptr_nonnull(l);
	ck_assert_str_eq(call(f, l, "same", ""), ":1\r\n");
	ck_assert_ptr_nonnull(strstr(call(f, l, "write", ""), "modify a readonly table"));
	library_free(l);
	ck_assert_ptr_null(load(f, LIB "server.call('ping')"));
	ck_assert_ptr_nonnull(strstr((const char *)f->reply, "nonexistent global variable 'call'"));
	ck_assert_ptr_null(load(f, LIB "server.register_function()"));
	ck_assert_ptr_nonnull(strstr((const char *)f->reply, "to server.register_function"));
	ck_assert_ptr_null(load(f, LIB "redis.register_function()")); /* as in Redis 8.8 */
	ck_assert_ptr_nonnull(strstr((const char *)f->reply, "to redis.register_function"));
	fixture_free(f);
}
END_TEST

START_TEST(functions_cannot_register_others)
{
	struct fixture *f = fixture_create_kind(MEMORY, true);
	struct library *l = load(f, LIB "local lib = redis redis.register_function('f', function() "
					"lib.register_function('g', function() end) end)");
	ck_assert_ptr_nonnull(
		strstr(call(f, l, "f", ""), "can only be called on FUNCTION LOAD command"));
	library_free(l);
	fixture_free(f);
}
END_TEST

START_TEST(library_that_loads_for_too_long_is_ended)
{
	struct fixture *f = fixture_create_kind(MEMORY, true);
	f->verdict = SCRIPT_KILLED;
	ck_assert_ptr_null(load(f, LIB "while 1 do end"));
	ck_assert_ptr_nonnull(strstr((const char *)f->reply, "FUNCTION LOAD timeout"));
	f->verdict = SCRIPT_GOES_ON;
	struct library *l = load(f, LIB "redis.register_function('f', function() return 1 end)");
	ck_assert_str_eq(call(f, l, "f", ""), ":1\r\n");
	library_free(l);
	fixture_free(f);
}
END_TEST

/* ---- the registry ---- */

static struct library *
with_function(struct fixture *f, const char *library, const char *function)
{
	char text[256];
	snprintf(text, sizeof(text), "#!lua name=%s\nredis.register_function('%s', function() end)",
		 library, function);
	return load(f, text);
}

static bool
add(struct fixture *f, struct registry *r, struct library *added, enum registry_policy policy)
{
	struct resp_writer w = fixture_writer(f, 2);
	bool fits = registry_add(r, added, policy, &w);
	fixture_close(f, &w);
	while (!fits && added != NULL) {
		struct library *next = added->next;
		library_free(added);
		added = next;
	}
	return fits;
}

static void
end_registry(struct registry *r)
{
	registry_clear(r);
	while (r->removed != NULL) {
		struct library *library = r->removed;
		r->removed = library->next;
		library_free(library);
	}
}

/* library.h "Adding is atomic" */
START_TEST(collision_leaves_the_registry_as_it_was)
{
	struct fixture *f = fixture_create_kind(MEMORY, true);
	struct registry r;
	registry_init(&r, &f->allocator);
	ck_assert(add(f, &r, with_function(f, "a", "f"), REGISTRY_APPEND));
	ck_assert(add(f, &r, with_function(f, "b", "g"), REGISTRY_APPEND));
	ck_assert(!add(f, &r, with_function(f, "a", "h"), REGISTRY_APPEND));
	ck_assert_str_eq((const char *)f->reply, "-ERR Library a already exists\r\n");
	ck_assert(!add(f, &r, with_function(f, "a", "G"), REGISTRY_REPLACE));
	ck_assert_str_eq((const char *)f->reply, "-ERR Function G already exists\r\n");
	struct library *two = with_function(f, "c", "i");
	two->next = with_function(f, "d", "f");
	ck_assert(!add(f, &r, two, REGISTRY_APPEND));
	ck_assert_uint_eq(r.libraries, 2);
	ck_assert_uint_eq(r.functions, 2);
	ck_assert_ptr_nonnull(registry_find_function(&r, SPAN("F")));
	ck_assert_ptr_null(registry_find_function(&r, SPAN("i")));
	end_registry(&r);
	fixture_free(f);
}
END_TEST

START_TEST(replaced_library_gives_its_names_free)
{
	struct fixture *f = fixture_create_kind(MEMORY, true);
	struct registry r;
	registry_init(&r, &f->allocator);
	ck_assert(add(f, &r, with_function(f, "a", "f"), REGISTRY_APPEND));
	ck_assert(add(f, &r, with_function(f, "a", "f"), REGISTRY_REPLACE));
	ck_assert(add(f, &r, with_function(f, "b", "f"), REGISTRY_FLUSH));
	ck_assert_uint_eq(r.libraries, 1);
	ck_assert_ptr_null(registry_find(&r, SPAN("a")));
	ck_assert_ptr_null(registry_find(&r, SPAN("B")));
	ck_assert_ptr_nonnull(registry_find(&r, SPAN("b")));
	end_registry(&r);
	ck_assert_uint_eq(r.bytes, 0);
	fixture_free(f);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"library", wrong_libraries_are_refused_as_in_redis,
		functions_share_what_their_library_keeps, fields_and_flags_are_taken_in_any_case,
		libraries_of_valkey_find_the_table_redis_as_server,
		functions_cannot_register_others, library_that_loads_for_too_long_is_ended,
		collision_leaves_the_registry_as_it_was, replaced_library_gives_its_names_free);
}
