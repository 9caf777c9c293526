/* tests/unit/app/db/script/test_declared_keys.c - which scripts are proven to use
 * declared keys only. Lua itself is the judge: a script that is proven is run, and its commands are
 * seen. */
#include "app/db/script/declared_keys.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/script/script_fixture.h"
#include "tests/unit/runner.h"

#define TEXT_MAX       8192
#define RANDOM_SCRIPTS 20000

static bool strayed; /* a command's key was not a declared one */
static unsigned commands;

/* Every word of a command but its name is a key here. */
static struct span
note_keys(void *owner, const struct span *argv, uint32_t argc, unsigned protocol)
{
	(void)owner, (void)protocol;
	commands++;
	for (uint32_t i = 1; i < argc; i++)
		strayed |= !span_equal(argv[i], SPAN("k1")) && !span_equal(argv[i], SPAN("k2"));
	return SPAN("$5\r\nother\r\n");
}

static bool
all_are_keys(void *owner, const struct command_shape *shape)
{
	(void)owner;
	return span_equal(shape->name, SPAN("del")) && (!shape->more || shape->more_are_keys) &&
	       (shape->keys | 1) == (UINT64_C(1) << shape->count) - 1;
}

static struct fixture *
open_fixture(void)
{
	struct fixture *f = fixture_create(1 << 24);
	struct script_host host = {.call = note_keys,
				   .knows = fixture_knows,
				   .log = fixture_log,
				   .set_targets = fixture_targets,
				   .poll = fixture_poll,
				   .owner = f,
				   .uses_declared_keys = all_are_keys};
	interpreter_destroy(f->in);
	f->in = interpreter_create(&(struct interpreter_options){.allocator = &f->allocator,
								 .memory_max = 1 << 24,
								 .host = &host,
								 .version = "7.0.15"});
	return f;
}

/* Compiles the script and runs it, once with ARGV[1] "yes" and once with "no". */
static bool
is_proven(struct fixture *f, const char *text)
{
	static uint32_t number;
	struct span words[] = {SPAN("k1"), SPAN("k2"), SPAN("yes")};
	struct script_call call = {{++number, span_of(text)}, "name", words, words + 2, 2, 1};
	struct resp_writer w = fixture_writer(f, 2);
	enum script_reach reach;
	if (!interpreter_compile(f->in, &call.source, &reach, &w))
		ck_abort_msg("does not compile: %s", text);
	strayed = false;
	commands = 0;
	interpreter_run(f->in, &call, &w, &f->counted);
	words[2] = SPAN("no");
	interpreter_run(f->in, &call, &w, &f->counted);
	if (reach == SCRIPT_REACH_DECLARED && strayed)
		ck_abort_msg("proven, but uses another key: %s", text);
	return reach == SCRIPT_REACH_DECLARED;
}

START_TEST(usual_ways_to_name_declared_keys_are_proven)
{
	static const char *const texts[] = {
		"return redis.call('del', KEYS[1])",
		"return {redis.pcall('del', KEYS[1], KEYS[#KEYS])}",
		"local key, call = KEYS[2], redis.call call('del', key)",
		"for i = 1, #KEYS do redis.call('del', KEYS[i]) end",
		"for _, key in ipairs(KEYS) do redis.call('del', key) end",
		"for _, key in pairs(KEYS) do redis.call('del', key) end",
		"return redis.call('del', unpack(KEYS))",
		"local a, b = unpack(KEYS) redis.call('del', b, a)",
		"redis.call('del', ARGV[1] == 'yes' and KEYS[1] or KEYS[2])",
		"for i = 1, 2 do for j = 1, 2 do redis.call('del', KEYS[j]) end end",
		"local t = {} table.insert(t, redis.call('del', KEYS[1]):upper() .. 'x')",
		"return redis.status_reply(cjson.encode({redis.call('del', KEYS[1])}))",
	};
	struct fixture *f = open_fixture();
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		ck_assert_msg(is_proven(f, texts[i]) && commands > 0, "%s", texts[i]);
	fixture_free(f);
}
END_TEST

START_TEST(scripts_that_use_other_keys_are_not_proven)
{
	static const char *const texts[] = {
		"redis.call('del', 'other')",
		"redis.call('del', ARGV[1])",
		"redis.call('del', KEYS[1] .. ':x')",
		"redis.call('del', KEYS[3] or 'other')",
		"redis.call('del', unpack(ARGV))",
		"redis.call('del', redis.call('del', KEYS[1]))",
		"redis.call(unpack({'del', 'other'}))",
		"KEYS[1] = 'other' redis.call('del', KEYS[1])",
		"table.insert(KEYS, 1, 'other') redis.call('del', KEYS[1])",
		"local t = {KEYS} t[1][1] = 'other' redis.call('del', KEYS[1])",
		"local _, t = ipairs(KEYS) t[1] = 'other' redis.call('del', KEYS[1])",
		"local _, t, _ = ipairs(KEYS) t[1] = 'other' redis.call('del', KEYS[1])",
		"local t = ARGV[1] == 'yes' and KEYS or ARGV redis.call('del', t[1])",
		"local k = KEYS[1] for i = 1, 2 do redis.call('del', k) k = 'other' end",
		"local k = KEYS[1] local function f() k = 'other' end f() redis.call('del', k)",
		"for i in ipairs(KEYS) do redis.call('del', i) end",
		"for _, k in ipairs(ARGV) do redis.call('del', k) end",
		"local f = ARGV[1] == 'yes' and redis.call or tostring f('del', 'other')",
		"pcall(redis.call, 'del', 'other')",
		"local name = 'ca' .. 'll' redis[name]('del', 'other')",
		"_G.redis.call('del', 'other')",
		"loadstring('redis.call(\"del\", \"other\")')()",
		"string.gsub('del other', '(%a+) (%a+)', redis.call)",
		"for _ in redis.call, 'del', 'other' do break end",
	};
	struct fixture *f = open_fixture();
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		ck_assert_msg(!is_proven(f, texts[i]) && strayed, "%s", texts[i]);
	fixture_free(f);
}
END_TEST

static const char *
repeated(const char *first, const char *piece, unsigned count)
{
	static char text[TEXT_MAX];
	size_t len = (size_t)snprintf(text, sizeof(text), "%s", first);
	for (unsigned i = 0; i < count; i++)
		len += (size_t)snprintf(text + len, sizeof(text) - len, "%s", piece);
	ck_assert_uint_lt(len, sizeof(text));
	return text;
}

/* "local a = 1" and "a = 1" are an instruction each, and one more ends the script. */
START_TEST(proof_ends_at_its_limits)
{
	struct fixture *f = open_fixture();
	ck_assert(is_proven(f, repeated("local a = 1", " a = 1", DECLARED_KEYS_CODE_MAX - 2)));
	ck_assert(!is_proven(f, repeated("local a = 1", " a = 1", DECLARED_KEYS_CODE_MAX - 1)));
	ck_assert(is_proven(f, repeated("", " local a = 1", DECLARED_KEYS_REGISTERS_MAX)));
	ck_assert(!is_proven(f, repeated("", " local a = 1", DECLARED_KEYS_REGISTERS_MAX + 1)));
	/* Each pass carries the other name one variable further. */
	ck_assert(!is_proven(f, "local a = KEYS[1] local b, c, d, e, f, g, h, i, j = a, a, a, a, "
				"a, a, a, a, a for n = 1, 20 do redis.call('del', a) a = b b = c "
				"c = d d = e e = f f = g g = h h = i i = j j = 'other' end"));
	ck_assert(strayed);
	fixture_free(f);
}
END_TEST

/* Appends a piece of that kind to the text. In a piece, @s is a statement and @e an expression; the
 * last piece of each kind has neither. */
static void
draw(struct prng *prng, char kind, unsigned depth, char **at)
{
	static const char *const statements[] = {
		"a = @e;",
		"b = @e;",
		"a, b = b, a;",
		"a, b = unpack(@e);",
		"t[1] = @e;",
		"t = @e;",
		"@s @s",
		"@s @s",
		"if @e then @s else @s end",
		"for i = 1, 2 do @s end",
		"for _, b in ipairs(t) do @s end",
		"for _, a in pairs(KEYS) do @s end",
		"repeat @s until true",
		"redis.call('del', @e);",
		"redis.call('del', b);",
		"redis.call('del', unpack(t));",
		"redis.call('del', a);",
	};
	static const char *const expressions[] = {
		"(@e and @e or @e)",
		"(@e or @e)",
		"(ARGV[1] == 'yes')",
		"'other'",
		"KEYS",
		"ARGV",
		"t",
		"t[1]",
		"{@e}",
		"a",
		"b",
		"KEYS[2]",
		"KEYS[1]",
	};
	const char *const *pieces = kind == 's' ? statements : expressions;
	uint32_t count = kind == 's' ? sizeof(statements) / sizeof(statements[0])
				     : sizeof(expressions) / sizeof(expressions[0]);
	for (const char *c = pieces[depth == 0 ? count - 1 : prng_below(prng, count)]; *c; c++)
		if (*c == '@')
			draw(prng, *++c, depth - 1, at);
		else
			*(*at)++ = *c;
	*(*at)++ = ' ';
}

START_TEST(no_random_script_that_is_proven_uses_another_key)
{
	struct fixture *f = open_fixture();
	struct prng prng;
	unsigned proven = 0, strays = 0;
	prng_seed(&prng, 1);
	for (unsigned i = 0; i < RANDOM_SCRIPTS; i++) {
		char text[TEXT_MAX] = "local a, b, t = KEYS[1], KEYS[2], KEYS ";
		char *at = text + strlen(text);
		for (unsigned statement = 0; statement < 3; statement++)
			draw(&prng, 's', 3, &at);
		proven += is_proven(f, text) && commands > 0;
		strays += strayed;
	}
	ck_assert_uint_gt(proven, RANDOM_SCRIPTS / 10);
	ck_assert_uint_gt(strays, RANDOM_SCRIPTS / 50);
	fixture_free(f);
}
END_TEST

/* The loop moves a new value along a chain of variables, by one of them in each pass. One more pass
 * finds that nothing changes. */
static bool
chain_is_proven(struct fixture *f, unsigned variables)
{
	char text[TEXT_MAX], *at = text;
	for (unsigned i = 1; i <= variables; i++)
		at += snprintf(at, 32, "local v%u = 'old' ", i);
	at = stpcpy(at, "while ARGV[9] do ");
	for (unsigned i = 1; i < variables; i++)
		at += snprintf(at, 32, "v%u = v%u ", i, i + 1);
	snprintf(at, 32, "v%u = 'new' end", variables);
	return is_proven(f, text);
}

START_TEST(proof_takes_the_most_passes_and_no_more)
{
	struct fixture *f = open_fixture();
	ck_assert(chain_is_proven(f, DECLARED_KEYS_PASSES_MAX - 1));
	ck_assert(!chain_is_proven(f, DECLARED_KEYS_PASSES_MAX));
	fixture_free(f);
}
END_TEST

int
main(void)
{
	return RUN_CASES("declared_keys", usual_ways_to_name_declared_keys_are_proven,
			 scripts_that_use_other_keys_are_not_proven, proof_ends_at_its_limits,
			 no_random_script_that_is_proven_uses_another_key,
			 proof_takes_the_most_passes_and_no_more);
}
