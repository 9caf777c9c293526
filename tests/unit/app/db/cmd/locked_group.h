/* tests/unit/app/db/cmd/locked_group.h - a group of two members that runs any command line under
 * locks, for test_locked_keys.c and tests/fuzz/fuzz_command.c. Both link the keyspace with debug
 * assertions, so they abort if a handler uses a slot that was not locked (keyspace_lock.h
 * "Use under the lock").
 *
 * The members have default hooks, so no command reaches a file, a socket or a clock.
 */
#pragma once
#include <stdlib.h>

#include "app/db/cmd/commands.h"
#include "tests/unit/app/db/cmd/dispatch.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define LOCKED_MEMBERS        2u
#define LOCKED_WORDS_MAX      32u
#define LOCKED_REPLY_MAX      ((size_t)64 << 10)
#define LOCKED_ALLOCATION_MAX ((size_t)2 << 20)

struct words {
	uint32_t count;
	struct span at[LOCKED_WORDS_MAX];
};

struct locked_group {
	struct allocator allocator;
	struct server_group group;
	struct session sessions[LOCKED_MEMBERS];
	uint8_t reply[LOCKED_REPLY_MAX]; /* the beginning of the last one */
};

/* Splits a line at each space, and drops the words that do not fit. */
static inline struct words
words_of(struct span line)
{
	struct words words = {0};
	for (size_t from = 0, i = 0; i <= line.len && words.count < LOCKED_WORDS_MAX; i++) {
		if (i < line.len && line.at[i] != ' ')
			continue;
		words.at[words.count++] = (struct span){line.at + from, i - from};
		from = i + 1;
	}
	return words;
}

static inline void *
locked_resize(struct allocator *a, void *at, size_t old_size, size_t size)
{
	void *moved = size <= LOCKED_ALLOCATION_MAX ? realloc(at, size) : NULL;
	if (moved != NULL)
		a->used += size - (at != NULL ? old_size : 0);
	return moved;
}

static inline void *
locked_alloc(struct allocator *a, size_t size)
{
	return locked_resize(a, NULL, 0, size);
}

static inline bool
locked_no_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false;
}

/* Runs a command of that member's client. Returns false if the reply is an error. */
static inline bool
locked_run(struct locked_group *g, unsigned member, const struct span *argv, uint32_t argc)
{
	static const struct resp_sink sink = {locked_no_room, NULL};
	struct server *server = g->group.servers[member];
	struct resp_writer w = {.at = g->reply, .end = g->reply + LOCKED_REPLY_MAX, .sink = &sink};
	struct call call = {.session = &g->sessions[member], .argv = argv, .argc = argc};
	call_identify(server, &call);
	dispatch(server, &call, &w);
	feed_take(server);
	return w.errors == 0;
}

static inline bool
locked_say(struct locked_group *g, unsigned member, const char *line)
{
	struct words words = words_of(span_of(line));
	return locked_run(g, member, words.at, words.count);
}

/* Runs a command from a script that has declared no key. */
static inline bool
locked_run_in_script(struct locked_group *g, unsigned member, const struct words *words)
{
	struct span argv[3 + LOCKED_WORDS_MAX] = {
		SPAN("EVAL"), SPAN("return redis.call(unpack(ARGV))"), SPAN("0")};
	memcpy(argv + 3, words->at, words->count * sizeof(argv[0]));
	return locked_run(g, member, argv, 3 + words->count);
}

/* The feed and all keyspace events are on, because they look keys up too. */
static inline void
locked_open(struct locked_group *g)
{
	static struct config config;
	bool fine = config_init(&config);
	allocator_init_libc(&g->allocator);
	g->allocator.alloc = locked_alloc;
	g->allocator.resize = locked_resize;
	g->group = (struct server_group){.count = LOCKED_MEMBERS};
	for (unsigned i = 0; i < LOCKED_MEMBERS; i++) {
		struct server *server = server_create(&(struct server_options){
			.commands = redis_commands(),
			.hooks = default_hooks(),
			.config = &config,
			.allocator = &g->allocator,
			.unix_ms = 1700000000000,
			.version = "test",
			.group = &g->group,
			.number = i,
		});
		ASSERT(server != NULL);
		server->feed.on = true;
		session_open(server, &g->sessions[i], "127.0.0.1:1", "127.0.0.1:2", 0);
	}
	config_free(&config);
	fine &= locked_say(g, 0, "CONFIG SET notify-keyspace-events KEAmn");
	ASSERT(fine);
}

static inline void
locked_close(struct locked_group *g)
{
	for (unsigned i = 0; i < LOCKED_MEMBERS; i++)
		session_close(g->group.servers[i], &g->sessions[i]);
	keyspace_set_exclusive(g->group.servers[0]->keys, true);
	keyspace_check(g->group.servers[0]->keys);
	for (unsigned i = 0; i < LOCKED_MEMBERS; i++)
		server_destroy(g->group.servers[i]);
	ASSERT(g->allocator.used == 0);
}
