/* tests/fuzz/fuzz_short_script.c - compares the short-script interpreter with Lua. Both must call
 * the same commands with the same arguments, and write the same reply.
 *
 * The input is the source of a script. It is run only if the short-script interpreter accepts it,
 * so it has no loops. The first letter of a command's name selects the reply: see answer().
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/script/interpreter_internal.h"
#include "app/db/script/short_script.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

#define MEMORY_MAX    ((size_t)16 << 20)
#define ECHO_MAX      4096u /* more than SHORT_BYTES */
#define REPLY_MAX     16384u
#define SCRIPT_NUMBER 1u
#define KEY_COUNT     2u

static const struct span words[] = {SPAN("key"), SPAN("k2"),   SPAN("5"),    SPAN("-3"),
				    SPAN("2.5"), SPAN("text"), SPAN("1\0x"), SPAN("")};

struct outcome {
	uint64_t digest; /* of the arguments of all commands */
	unsigned calls;
	bool counted, overflowed;
	size_t len;
	uint8_t reply[REPLY_MAX];
	char buffer[ECHO_MAX + 16]; /* the reply to the last command */
};

static struct span
answer(struct outcome *o, struct span name, struct span last)
{
	int len;
	switch (name.len > 0 ? name.at[0] : 0) {
	case 'a':
		return SPAN("*2\r\n:1\r\n$1\r\nx\r\n");
	case 'b':
		return SPAN(":-9223372036854775807\r\n");
	case 'e': /* echoes the last argument */
		last.len = last.len < ECHO_MAX ? last.len : ECHO_MAX;
		len = snprintf(o->buffer, sizeof(o->buffer), "$%zu\r\n", last.len);
		memcpy(o->buffer + len, last.at, last.len);
		o->buffer[len + last.len] = '\r';
		o->buffer[len + last.len + 1] = '\n';
		return (struct span){(const uint8_t *)o->buffer, len + last.len + 2};
	case 'g':
		return SPAN("$-1\r\n");
	case 'i': /* differs if a command runs twice */
		snprintf(o->buffer, sizeof(o->buffer), ":%u\r\n", o->calls);
		return span_of(o->buffer);
	case 's':
		return SPAN("+OK\r\n");
	default:
		return SPAN("-ERR unknown command\r\n");
	}
}

static struct span
host_call(void *owner, const struct span *argv, uint32_t argc, unsigned protocol)
{
	struct outcome *o = owner;
	o->calls++;
	o->digest = o->digest * 31 + protocol;
	for (uint32_t i = 0; i < argc; i++)
		for (size_t at = 0; at <= argv[i].len; at++)
			o->digest = o->digest * 31 + (at < argv[i].len ? argv[i].at[at] : 256);
	return answer(o, argv[0], argv[argc - 1]);
}

static bool
host_knows(void *owner, const struct span *argv, uint32_t argc)
{
	(void)owner, (void)argv, (void)argc;
	return true;
}

static void
host_log(void *owner, enum script_log_level level, struct span text)
{
	(void)owner, (void)level, (void)text;
}

static void
host_set_targets(void *owner, unsigned targets)
{
	(void)owner, (void)targets;
}

static enum script_verdict
host_poll(void *owner)
{
	(void)owner;
	return SCRIPT_GOES_ON;
}

static bool
no_more_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false;
}

/* Runs the script in a new interpreter. Returns false if it is not a short script. */
static bool
run(struct span code, bool lua_only, struct outcome *o)
{
	static const struct resp_sink sink = {no_more_room, NULL};
	struct allocator allocator;
	allocator_init_libc(&allocator);
	struct script_host host = {.call = host_call,
				   .knows = host_knows,
				   .log = host_log,
				   .set_targets = host_set_targets,
				   .poll = host_poll,
				   .owner = o};
	struct interpreter *in =
		interpreter_create(&(struct interpreter_options){.allocator = &allocator,
								 .memory_max = MEMORY_MAX,
								 .host = &host,
								 .version = "7.0.15"});
	ASSERT(in != NULL);
	struct script_call call = {.name = "name", .keys = words, .args = words + KEY_COUNT};
	call.source = (struct script_source){SCRIPT_NUMBER, code};
	call.key_count = KEY_COUNT;
	call.arg_count = sizeof(words) / sizeof(words[0]) - KEY_COUNT;
	call.lua_only = lua_only;
	struct resp_writer w = {.at = o->reply, .end = o->reply + REPLY_MAX, .sink = &sink};
	w.protocol = code.len % 2 == 0 ? 2 : 3;
	enum script_reach reach;
	bool is_short = interpreter_compile(in, &call.source, &reach, &w) &&
			in->shorts[SCRIPT_NUMBER] != NULL &&
			in->shorts[SCRIPT_NUMBER]->number == SCRIPT_NUMBER;
	if (is_short) {
		enum script_engine engine = interpreter_run(in, &call, &w, &o->counted);
		ASSERT((engine == ENGINE_LUA) == lua_only);
		o->overflowed = w.failed;
		o->len = w.failed ? 0 : (size_t)(w.at - o->reply);
	}
	interpreter_destroy(in);
	return is_short;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct outcome fast = {0}, lua = {0};
	struct span code = {data, size};
	if (!run(code, false, &fast))
		return 0;
	bool ran = run(code, true, &lua);
	ASSERT(ran);
	ASSERT(fast.calls == lua.calls && fast.digest == lua.digest);
	/* The two ask for room in different steps, so a nearly full buffer may fail only one. */
	if (fast.overflowed || lua.overflowed)
		return 0;
	if (fast.counted != lua.counted || fast.len != lua.len ||
	    memcmp(fast.reply, lua.reply, lua.len) != 0) {
		fprintf(stderr, "short: %.*s\nLua: %.*s\n", (int)fast.len, (const char *)fast.reply,
			(int)lua.len, (const char *)lua.reply);
		abort();
	}
	return 0;
}
