/* tests/unit/app/db/script/test_interpreter.c - isolation, memory, errors, commands and what they
 * answer. */
#include "app/db/script/interpreter_internal.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/script/script_fixture.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define MEMORY (16u << 20)

static const char *
eval(struct fixture *f, const char *script)
{
	fixture_eval(f, span_of(script), 3, NULL, 0, 0);
	return (const char *)f->reply;
}

/* What a script makes of a command's reply, as Redis 7.0 documents it. */
START_TEST(replies_become_values)
{
	static const struct {
		const char *reply, *script, *expected;
	} rows[] = {
		{":5\r\n", "return r + 1", ":6\r\n"},
		{"$3\r\na\r\n\r\n", "return #r", ":3\r\n"},
		{"$-1\r\n", "return r == false", ":1\r\n"},
		{"*-1\r\n", "return r == false", ":1\r\n"},
		{"_\r\n", "return r == nil", ":1\r\n"},
		{"+OK\r\n", "return r.ok", "$2\r\nOK\r\n"},
		{"-ERR no\r\n", "return r.err", "$6\r\nERR no\r\n"},
		{"*2\r\n:1\r\n*1\r\n$1\r\nx\r\n", "return r[2][1]", "$1\r\nx\r\n"},
		{"%1\r\n$1\r\nk\r\n:7\r\n", "return r.map.k", ":7\r\n"},
		{"~1\r\n$1\r\nk\r\n", "return r.set.k", ":1\r\n"},
		{",1.5\r\n", "return r.double * 2", ":3\r\n"},
		{",inf\r\n", "return r.double == 1/0", ":1\r\n"},
		{"#t\r\n", "return r == true", ":1\r\n"},
		{"(123\r\n", "return r.big_number", "$3\r\n123\r\n"},
		{"=7\r\ntxt:abc\r\n", "return r.verbatim_string.format", "$3\r\ntxt\r\n"},
		{"=7\r\ntxt:abc\r\n", "return r.verbatim_string.string", "$3\r\nabc\r\n"},
		{"|1\r\n+a\r\n+b\r\n:9\r\n", "return r", ":9\r\n"},
	};
	struct fixture *f = fixture_create(MEMORY);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char script[256];
		struct span words[] = {span_of(rows[i].reply)};
		snprintf(script, sizeof(script), "local r = redis.pcall('reply', ARGV[1]); %s",
			 rows[i].script);
		fixture_eval(f, span_of(script), 2, words, 0, 1);
		ck_assert_str_eq((const char *)f->reply, rows[i].expected);
	}
	fixture_free(f);
}
END_TEST

START_TEST(errors_of_commands_are_counted_once)
{
	struct fixture *f = fixture_create(MEMORY);
	eval(f, "return redis.call('nope')");
	ck_assert(f->counted);
	eval(f, "return redis.pcall('nope')");
	ck_assert(f->counted);
	eval(f, "error('own')");
	ck_assert(!f->counted);
	ck_assert_uint_eq(f->calls, 2);
	fixture_free(f);
}
END_TEST

START_TEST(keys_and_arguments_are_new_for_each_run)
{
	struct fixture *f = fixture_create(MEMORY);
	struct span words[] = {SPAN("k"), SPAN("a"), SPAN("b\0c")};
	static const char *const scripts[] = {
		"return 1",
		"KEYS[5] = 'left'",
		"KEYS.left = 1",
		"KEYS[1] = nil",
		"ARGV[1], ARGV[2] = ARGV[2]",
		"table.insert(ARGV, 'left')",
		"setmetatable(KEYS, {__index = function() return 'left' end})",
		"rawset(KEYS, 5, 'left')",
		"loadstring('KEYS[5] = 1')()",
		"_G['tab' .. 'le'].insert(KEYS, 'left')",
		"__redis__err__handler(KEYS)",
		"error(KEYS)",
		"pcall(error, KEYS) return KEYS",
		"local keys = KEYS (function() (function() keys.left = 1 end)() end)()",
	};
	const char *look = "local n = 0 for _ in pairs(KEYS) do n = n + 1 end "
			   "return {n, #ARGV, KEYS[1], ARGV[2], KEYS[5] == nil}";
	for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
		fixture_eval(f, span_of(scripts[i]), 2, words, 1, 2);
		fixture_eval(f, span_of(look), 2, words, 1, 2);
		ck_assert_msg(memcmp(f->reply, "*5\r\n:1\r\n:2\r\n$1\r\nk\r\n$3\r\nb\0c\r\n:1\r\n",
				     33) == 0,
			      "%s", scripts[i]);
	}
	ck_assert_str_eq(eval(f, "return #KEYS + #ARGV"), ":0\r\n");
	fixture_free(f);
}
END_TEST

/* Also what C functions collect (interpreter.h "Bounded Lua memory"). */
START_TEST(memory_is_bounded)
{
	static const char *const scripts[] = {
		"return string.rep('x', 1e9)",
		"local t = {} while true do t[#t + 1] = {} end",
		"local s = 'x' while true do s = s .. s end",
		"local t = {1} for i = 1, 60 do t = {t, t} end return cjson.encode(t)",
		"local t = 'x' for i = 1, 15 do t = {t, t, t, t} end return cmsgpack.pack(t)",
	};
	struct fixture *f = fixture_create(MEMORY);
	for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
		const char *reply = eval(f, scripts[i]);
		ck_assert_msg(strstr(reply, "not enough memory") != NULL, "%s: %s", scripts[i],
			      reply);
		ck_assert_uint_le(interpreter_memory(f->in), MEMORY);
		ck_assert_str_eq(eval(f, "return #string.rep('x', 1e6)"), ":1000000\r\n");
	}
	fixture_free(f);
}
END_TEST

/* redis-server encodes a text of any length. Here it must not need a multiple of its size. */
START_TEST(json_of_a_long_text_takes_little_more_memory_than_the_text)
{
	static uint8_t text[MEMORY / 5];
	struct fixture *f = fixture_create(MEMORY);
	char expected[32];
	memset(text, 'x', sizeof(text));
	text[1] = '"';
	text[sizeof(text) - 1] = 1;
	fixture_eval(f, SPAN("return #cjson.encode({ARGV[1], 1})"), 2,
		     &(struct span){text, sizeof(text)}, 0, 1);
	snprintf(expected, sizeof(expected), ":%zu\r\n",
		 sizeof(text) - 2 + strlen("[\"\\\"\\u0001\",1]"));
	ck_assert_str_eq((const char *)f->reply, expected);
	fixture_free(f);
}
END_TEST

/* Words of eight bytes are copied at once, and a single byte never is. */
START_TEST(json_of_a_text_is_that_of_its_single_bytes)
{
	struct fixture *f = fixture_create(MEMORY);
	uint8_t text[40];
	struct prng prng;
	prng_seed(&prng, 105);
	for (unsigned round = 0; round < 20 * 256; round++) {
		size_t len = 1 + prng_below(&prng, sizeof(text));
		for (size_t i = 0; i < len; i++)
			text[i] = (uint8_t) " !#.0[]~\x80\xff"[prng_below(&prng, 10)];
		text[prng_below(&prng, len)] = (uint8_t)round;
		fixture_eval(f,
			     SPAN("local json = cjson.encode(ARGV[1]) "
				  "local plain = ARGV[1]:gsub('.', function(c) "
				  " return cjson.encode(c):sub(2, -2) end) "
				  "return json == '\"' .. plain .. '\"' "
				  " and cjson.decode(json) == ARGV[1]"),
			     2, &(struct span){text, len}, 0, 1);
		ck_assert_msg(strcmp((const char *)f->reply, ":1\r\n") == 0, "round %u: %s", round,
			      f->reply);
	}
	fixture_free(f);
}
END_TEST

static void *
no_alloc(struct allocator *a, size_t size)
{
	(void)a, (void)size;
	return NULL;
}

static void *
no_resize(struct allocator *a, void *at, size_t old_size, size_t size)
{
	(void)a, (void)at, (void)old_size, (void)size;
	return NULL;
}

/* The collection after a run allocates too: Lua makes a smaller table for the remaining strings. */
START_TEST(a_node_without_memory_fails_the_script_and_goes_on)
{
	static const char script[] =
		"local t = {} for i = 1, 20000 do t[i] = 'string ' .. i end return #t";
	struct fixture *f = fixture_create(MEMORY);
	struct allocator working = f->allocator;
	ck_assert_str_eq(eval(f, script), ":20000\r\n");
	f->allocator.alloc = no_alloc;
	f->allocator.resize = no_resize;
	/* The text of the error needs memory too. Without it the reply fails, and is empty here. */
	const char *reply = eval(f, script);
	ck_assert_msg(reply[0] == '\0' || strstr(reply, "not enough memory") != NULL, "%s", reply);
	f->allocator.alloc = working.alloc;
	f->allocator.resize = working.resize;
	ck_assert_str_eq(eval(f, script), ":20000\r\n");
	fixture_free(f);
}
END_TEST

/* Functions are kept as long as there is room, and made again afterwards. */
START_TEST(many_scripts_do_not_fill_the_interpreter)
{
	char script[256], expected[32];
	struct fixture *f = fixture_create(1 << 20);
	for (int i = 0; i < 5000; i++) {
		snprintf(script, sizeof(script), "local a, b, c = 1, 2, 3; return %d", i);
		snprintf(expected, sizeof(expected), ":%d\r\n", i);
		ck_assert_str_eq(eval(f, script), expected);
	}
	ck_assert_str_eq(eval(f, "local a, b, c = 1, 2, 3; return 0"), ":0\r\n");
	fixture_free(f);
}
END_TEST

START_TEST(garbage_is_collected_before_the_bound)
{
	struct fixture *f = fixture_create(MEMORY);
	const char *script = "local n = 0 for i = 1, 2000 do n = n + #string.rep('x', 100000 + i) "
			     "end return n";
	ck_assert_str_eq(eval(f, script), ":202001000\r\n");
	fixture_free(f);
}
END_TEST

START_TEST(killed_script_does_not_survive)
{
	static const char *const scripts[] = {
		"while true do end",
		"while true do pcall(function() while true do end end) end",
		"local f = coroutine.wrap(function() while true do end end) while true do "
		"pcall(f) end",
	};
	struct fixture *f = fixture_create(MEMORY);
	for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
		f->verdict = SCRIPT_KILLED;
		const char *reply = eval(f, scripts[i]);
		ck_assert_ptr_nonnull(
			strstr(reply, "-ERR Script killed by user with SCRIPT KILL... script: "));
		f->verdict = SCRIPT_GOES_ON;
		ck_assert_str_eq(eval(f, "local n = 0 for i = 1, 1e5 do n = n + 1 end return n"),
				 ":100000\r\n");
	}
	ck_assert_uint_gt(f->looks, 10);
	fixture_free(f);
}
END_TEST

START_TEST(words_of_commands_are_limited_by_the_stack_alone)
{
	struct fixture *f = fixture_create(MEMORY);
	const char *script = "local t = {} for i = 1, 7998 do t[i] = i end "
			     "return redis.pcall('nope', unpack(t)).err";
	ck_assert_ptr_nonnull(strstr(eval(f, script), "Unknown Redis command"));
	fixture_free(f);
}
END_TEST

START_TEST(log_and_targets_reach_the_host)
{
	struct fixture *f = fixture_create(MEMORY);
	eval(f, "redis.log(redis.LOG_WARNING, 'a', 1, nil, 'b') redis.set_repl(redis.REPL_AOF)");
	ck_assert_str_eq(f->logged, "3a 1 b");
	ck_assert_uint_eq(f->targets, SCRIPT_TO_FILE);
	ck_assert_str_eq(eval(f, "return redis.acl_check_cmd('reply')"), ":1\r\n");
	ck_assert_ptr_nonnull(
		strstr(eval(f, "return redis.acl_check_cmd('nope')"), "Invalid command"));
	fixture_free(f);
}
END_TEST

/* A table that holds itself, or others many times over, has an end. */
START_TEST(endless_replies_end)
{
	struct fixture *f = fixture_create(MEMORY);
	eval(f, "local t = {} t[1] = t return t");
	ck_assert_ptr_nonnull(strstr((const char *)f->reply, "-ERR reached lua stack limit"));
	eval(f, "local t = {1} for i = 1, 60 do t = {t, t} end return t");
	ck_assert_uint_eq(f->reply_len, 0); /* the writer has failed */
	fixture_free(f);
}
END_TEST

/* Faults of Lua 5.1.5 that Redis's own copy has mended. */
START_TEST(known_faults_are_mended)
{
	struct fixture *f = fixture_create(MEMORY);
	const char *deep = "return string.find(string.rep('a', 1e6), string.rep('a?', 1e6))";
	ck_assert_ptr_nonnull(strstr(eval(f, deep), "pattern too long"));
	ck_assert_str_eq(eval(f, "return #bit.tohex(65535, -2147483648)"), ":8\r\n");
	const char *name = "for i = 1, 2000 do loadstring('local a = {} return a', string.rep('n', "
			   "i)) end return 1";
	ck_assert_str_eq(eval(f, name), ":1\r\n");
	fixture_free(f);
}
END_TEST

/* The replies are those of Valkey 9.1. */
START_TEST(tohex_rounds_its_count_before_it_limits_it)
{
	static const char *const cases[][2] = {
		{"-2147483648.25", "000000FF"},
		{"-2147483647.75", "000000FF"},
		{"2147483647.5", "000000FF"},
		{"'6442450944.25'", "000000FF"},
		{"2147483647.25", "000000ff"},
		{"2.5", "ff"},
		{"-3.5", "00FF"},
		{"2^32 + 1", "f"},
		{"0/0", ""},
		{"1/0", ""},
	};
	struct fixture *f = fixture_create(MEMORY);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char script[64], reply[48];
		snprintf(script, sizeof(script), "return bit.tohex(255, %s)", cases[i][0]);
		snprintf(reply, sizeof(reply), "$%zu\r\n%s\r\n", strlen(cases[i][1]), cases[i][1]);
		ck_assert_str_eq(eval(f, script), reply);
	}
	fixture_free(f);
}
END_TEST

START_TEST(only_a_search_without_recursion_may_have_a_long_pattern)
{
	static const char *const cases[][2] = {
		{"s:match(p, 1, true)", "pattern too long"},
		{"s:gmatch(p, 1, true)()", "pattern too long"},
		{"s:gfind(p, 1, true)()", "pattern too long"},
		{"s:gsub(p, '', true)", "pattern too long"},
		{"s:find(p, 1, false)", "pattern too long"},
		{"p:find(p, 1, true)", ":1\r\n"},
		{"p:find(p, 1, 0)", ":1\r\n"},
		{"#s:match(s)", ":300000\r\n"},
		{"#s:match('a?\\0' .. p)", ":1\r\n"},
	};
	struct fixture *f = fixture_create(MEMORY);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char script[128];
		snprintf(script, sizeof(script),
			 "local s, p = ('a'):rep(3e5), ('a?'):rep(3e5) return %s", cases[i][0]);
		ck_assert_msg(strstr(eval(f, script), cases[i][1]) != NULL, "%s", script);
	}
	fixture_free(f);
}
END_TEST

static void
exhaust_memory(void *fixture, unsigned targets)
{
	(void)targets;
	((struct fixture *)fixture)->in->memory_max = 0;
}

/* Lua allocates for a coroutine that does not run yet: its stack, or the text of an error. */
START_TEST(a_resume_without_memory_fails_only_the_script)
{
	static const char *const scripts[] = {
		"local co = coroutine.create(function() end) unpack({}, 1, 900) "
		"redis.set_repl(0) return coroutine.resume(co, unpack(KEYS, 1, 400))",
		"local co = coroutine.wrap(function() end) unpack({}, 1, 900) "
		"redis.set_repl(0) return co(unpack(KEYS, 1, 400))",
		"local c, resume = {}, coroutine.resume for i = 1, 250 do "
		"c[i] = coroutine.create(function() resume(c[i + 1]) end) end "
		"redis.set_repl(0) resume(c[1])",
	};
	for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
		struct fixture *f = fixture_create(MEMORY);
		f->in->host.set_targets = exhaust_memory;
		eval(f, scripts[i]);
		ck_assert_uint_eq(f->in->memory_max, 0);
		f->in->memory_max = MEMORY;
		ck_assert_str_eq(eval(f, "return coroutine.wrap(function(...) return #{...} "
					 "end)(('a'):rep(400):byte(1, -1))"),
				 ":400\r\n");
		fixture_free(f);
	}
}
END_TEST

/* VALUES_MAX is lower here, see meson.build. The array itself is one of the values. */
START_TEST(a_reply_of_too_many_values_fails)
{
	struct fixture *f = fixture_create(MEMORY);
	for (unsigned values = VALUES_MAX; values <= VALUES_MAX + 1; values++) {
		char script[96], head[16];
		snprintf(script, sizeof(script),
			 "local t = {} for i = 1, %u do t[i] = 1 end return t", values - 1);
		size_t whole = (size_t)snprintf(head, sizeof(head), "*%u\r\n", values - 1) +
			       (values - 1) * strlen(":1\r\n");
		eval(f, script);
		ck_assert_uint_lt(whole, sizeof(f->reply));
		ck_assert_uint_eq(f->reply_len, values == VALUES_MAX ? whole : 0);
	}
	fixture_free(f);
}
END_TEST

/* Takes blocks from Lua's allocator and frees them. Returns how many bytes the interpreter keeps of
 * them. */
static size_t
bytes_kept(size_t size, unsigned count)
{
	static void *blocks[SPARE_BYTES_MAX / SPARE_MAX + 1];
	struct fixture *f = fixture_create(MEMORY);
	void *owner;
	lua_Alloc allocate = lua_getallocf(f->in->L, &owner);
	for (unsigned i = 0; i < count; i++)
		blocks[i] = allocate(owner, NULL, 0, size);
	size_t taken = f->allocator.used;
	f->in->spare_bytes = 0; /* the blocks of its start do not count */
	for (unsigned i = 0; i < count; i++)
		allocate(owner, blocks[i], size, 0);
	size_t released = (taken - f->allocator.used) / f->allocator.usable(&f->allocator, size);
	fixture_free(f);
	return (count - released) * size;
}

START_TEST(only_small_blocks_are_kept_and_only_so_many)
{
	const unsigned most = SPARE_BYTES_MAX / SPARE_MAX;
	ck_assert_uint_eq(bytes_kept(SPARE_MAX, 1), SPARE_MAX);
	ck_assert_uint_eq(bytes_kept(SPARE_MAX + 1, 1), 0);
	ck_assert_uint_eq(bytes_kept(SPARE_MAX, most), SPARE_BYTES_MAX);
	ck_assert_uint_eq(bytes_kept(SPARE_MAX, most + 1), SPARE_BYTES_MAX);
}
END_TEST

/* The order is that of redis-server 7.0.15. It depends on a hash of every byte. */
START_TEST(long_fields_come_in_the_order_of_redis)
{
	struct fixture *f = fixture_create(MEMORY);
	ck_assert_str_eq(eval(f, "local t, order = {}, '' "
				 "for i = 1, 9 do t[i .. string.rep('x', 99)] = i end "
				 "for _, i in pairs(t) do order = order .. i end return order"),
			 "$9\r\n769813254\r\n");
	fixture_free(f);
}
END_TEST

/* Strings are created again while the collector is about to sweep their first copies. */
START_TEST(equal_long_strings_stay_one_string)
{
	struct fixture *f = fixture_create(MEMORY);
	ck_assert_str_eq(eval(f, "local t, pad, found = {}, string.rep('x', 99), 0 "
				 "for i = 1, 5000 do local garbage = (i + 1) .. pad "
				 "garbage = nil collectgarbage('step') t[i .. pad] = i end "
				 "collectgarbage() for i = 1, 5000 do "
				 "if t[i .. pad] == i then found = found + 1 end end return found"),
			 ":5000\r\n");
	fixture_free(f);
}
END_TEST

/* Strings of one length differ in one byte, so many get each other's hints. Lua keeps a string's
 * hash 12 bytes before its text. */
START_TEST(any_string_has_its_own_bytes_and_the_hash_of_the_plain_loop)
{
	struct fixture *f = fixture_create(MEMORY);
	lua_State *L = f->in->L;
	uint8_t text[100];
	struct prng prng;
	prng_seed(&prng, 1);
	for (size_t i = 0; i < sizeof(text); i++)
		text[i] = (uint8_t)prng_next(&prng);
	for (int round = 0; round < 20000; round++) {
		size_t len = prng_below(&prng, sizeof(text));
		size_t changed = prng_below(&prng, sizeof(text));
		unsigned want = (unsigned)len, hash;
		text[changed] ^= 0x80;
		for (size_t i = len; i > 0; i--)
			want ^= (want << 5) + (want >> 2) + text[i - 1];
		lua_pushlstring(L, (const char *)text, len);
		lua_pushlstring(L, (const char *)text, len);
		memcpy(&hash, lua_tostring(L, -1) - sizeof(size_t) - sizeof(hash), sizeof(hash));
		ck_assert(hash == want && lua_rawequal(L, -1, -2) && lua_objlen(L, -1) == len &&
			  memcmp(lua_tostring(L, -1), text, len) == 0);
		lua_pop(L, 2);
		text[changed] ^= 0x80;
	}
	fixture_free(f);
}
END_TEST

/* Lua 5.1's manual requires this of a lua_Alloc. */
START_TEST(a_block_shrinks_without_memory_and_is_released_whole)
{
	static const size_t sizes[] = {100000, 5000, 257, 256, 17, 16, 1};
	const size_t count = sizeof(sizes) / sizeof(sizes[0]);
	for (size_t from = 0; from + 1 < count; from++) {
		struct limited memory;
		limited_init(&memory);
		struct interpreter *in = interpreter_create(
			&(struct interpreter_options){.allocator = &memory.table,
						      .memory_max = MEMORY,
						      .host = &(struct script_host){0},
						      .version = "7.0.15"});
		lua_Alloc allocate = lua_getallocf(in->L, NULL);
		size_t used = interpreter_memory(in);
		char *block = allocate(in, NULL, 0, sizes[from]);
		memory.refuse_all = true;
		for (size_t i = from + 1; i < count; i++) {
			block = allocate(in, block, sizes[i - 1], sizes[i]);
			ck_assert_ptr_nonnull(block);
			memset(block, 0xff, sizes[i]);
			ck_assert_ptr_null(allocate(in, block, sizes[i], 200000));
		}
		allocate(in, block, 1, 0);
		ck_assert_uint_eq(interpreter_memory(in), used);
		interpreter_destroy(in);
		ck_assert_uint_eq(memory.table.used, 0);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"interpreter", long_fields_come_in_the_order_of_redis,
		equal_long_strings_stay_one_string,
		any_string_has_its_own_bytes_and_the_hash_of_the_plain_loop,
		a_block_shrinks_without_memory_and_is_released_whole, replies_become_values,
		errors_of_commands_are_counted_once, keys_and_arguments_are_new_for_each_run,
		memory_is_bounded, json_of_a_text_is_that_of_its_single_bytes,
		json_of_a_long_text_takes_little_more_memory_than_the_text,
		a_node_without_memory_fails_the_script_and_goes_on,
		many_scripts_do_not_fill_the_interpreter, garbage_is_collected_before_the_bound,
		killed_script_does_not_survive, words_of_commands_are_limited_by_the_stack_alone,
		log_and_targets_reach_the_host, endless_replies_end, known_faults_are_mended,
		a_resume_without_memory_fails_only_the_script,
		tohex_rounds_its_count_before_it_limits_it,
		only_a_search_without_recursion_may_have_a_long_pattern,
		a_reply_of_too_many_values_fails, only_small_blocks_are_kept_and_only_so_many);
}
