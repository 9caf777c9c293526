/* tests/unit/app/db/script/script_fixture.h - an interpreter whose one command
 * answers what the test says. */
#pragma once
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/script/interpreter.h"
#include "app/db/script/script_cache.h"

struct fixture {
	struct allocator allocator;
	struct interpreter *in;
	struct script_cache cache;
	enum script_verdict verdict; /* what the host says when it looks */
	unsigned looks, calls, targets;
	uint64_t words; /* of all calls, as one number */
	char logged[128];
	uint8_t reply[1 << 16];
	size_t reply_len;
	bool counted;
};

/* call('reply', RESP) answers those bytes, and every other command does not exist. */
static inline struct span
fixture_call(void *owner, const struct span *argv, uint32_t argc, unsigned protocol)
{
	struct fixture *f = owner;
	(void)protocol;
	f->calls++;
	for (uint32_t i = 0; i < argc; i++)
		for (size_t at = 0; at <= argv[i].len; at++)
			f->words = f->words * 31 + (at < argv[i].len ? argv[i].at[at] : 256);
	if (argc == 2 && span_equal(argv[0], SPAN("reply"))) {
		static char bytes[1 << 16];
		memcpy(bytes, argv[1].at, argv[1].len);
		return (struct span){(const uint8_t *)bytes, argv[1].len};
	}
	return SPAN("-ERR Unknown Redis command called from script\r\n");
}

static inline bool
fixture_knows(void *owner, const struct span *argv, uint32_t argc)
{
	(void)owner, (void)argc;
	return span_equal(argv[0], SPAN("reply"));
}

static inline void
fixture_log(void *owner, enum script_log_level level, struct span text)
{
	struct fixture *f = owner;
	if (text.len > sizeof(f->logged) - 2)
		text.len = sizeof(f->logged) - 2;
	f->logged[0] = (char)('0' + level);
	memcpy(f->logged + 1, text.at, text.len);
	f->logged[1 + text.len] = '\0';
}

static inline void
fixture_targets(void *owner, unsigned targets)
{
	((struct fixture *)owner)->targets = targets;
}

static inline enum script_verdict
fixture_poll(void *owner)
{
	struct fixture *f = owner;
	f->looks++;
	return f->verdict;
}

/* functions: of libraries, not scripts. */
static inline struct fixture *
fixture_create_kind(size_t memory_max, bool functions)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct script_host host = {.call = fixture_call,
				   .knows = fixture_knows,
				   .log = fixture_log,
				   .set_targets = fixture_targets,
				   .poll = fixture_poll,
				   .owner = f};
	allocator_init_libc(&f->allocator);
	f->in = interpreter_create(&(struct interpreter_options){.allocator = &f->allocator,
								 .memory_max = memory_max,
								 .host = &host,
								 .version = "7.0.15",
								 .seed = 1,
								 .functions = functions});
	return f;
}

static inline struct fixture *
fixture_create(size_t memory_max)
{
	return fixture_create_kind(memory_max, false);
}

static inline void
fixture_free(struct fixture *f)
{
	interpreter_destroy(f->in);
	script_cache_clear(&f->cache);
	free(f);
}

static inline bool
fixture_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false;
}

static const struct resp_sink fixture_sink = {fixture_room, NULL};

static inline struct resp_writer
fixture_writer(struct fixture *f, unsigned protocol)
{
	return (struct resp_writer){.at = f->reply,
				    .end = f->reply + sizeof(f->reply) - 1,
				    .sink = &fixture_sink,
				    .protocol = (uint8_t)protocol};
}

/* The reply is left in f->reply, with a zero behind it. */
static inline void
fixture_close(struct fixture *f, const struct resp_writer *w)
{
	f->reply_len = w->failed ? 0 : (size_t)(w->at - f->reply);
	f->reply[f->reply_len] = '\0';
}

/* As EVAL does it. */
static inline void
fixture_eval(struct fixture *f, struct span text, unsigned protocol, const struct span *words,
	     uint32_t key_count, uint32_t arg_count)
{
	struct resp_writer w = fixture_writer(f, protocol);
	uint8_t digest[SHA1_SIZE];
	sha1(text, digest);
	struct script *script = script_cache_find(&f->cache, digest);
	if (script == NULL) {
		enum script_reach reach;
		script = script_create(&f->cache, &f->allocator, text, digest, &w);
		if (script != NULL && !interpreter_compile(f->in, &script->source, &reach, &w)) {
			script_free(script);
			script = NULL;
		}
		if (script != NULL)
			script = script_cache_add(&f->cache, script);
	}
	if (script != NULL) {
		struct script_call call = {.source = script->source,
					   .name = script->name,
					   .keys = words,
					   .args = words != NULL ? words + key_count : NULL,
					   .key_count = key_count,
					   .arg_count = arg_count};
		interpreter_run(f->in, &call, &w, &f->counted);
	}
	fixture_close(f, &w);
}
