/* tests/unit/app/db/cmd/server_fixture.h - servers and one client without a network: words go in,
 * the reply comes out as it would be sent.
 *
 *     struct server_fixture *d = server_fixture_open(2);                     two data lcores'
 *         servers, run by hand
 *     ck_assert_str_eq(say(d, "SET key value"), "+OK\r\n");
 *     server_fixture_close(d);
 */
#pragma once
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/commands.h"
#include "app/db/cmd/scripts.h"
#include "app/db/exec/feed.h"
#include "tests/unit/app/db/cmd/dispatch.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define SERVER_FIXTURE_REPLY_MAX ((size_t)256 * 1024)
#define SERVER_FIXTURE_WORDS_MAX 64

struct server_fixture {
	struct allocator allocator;
	struct server_group group;
	struct session session;
	uint64_t unix_ms, now_us;
	size_t reply_len;
	char reply[SERVER_FIXTURE_REPLY_MAX];
	uint8_t window[RESP_ROOM_MAX];
	struct config config;
};

struct server_fixture_writer {
	struct resp_writer w; /* must be first: server_fixture_room() casts it back */
	struct server_fixture *server_fixture;
};

static inline bool
server_fixture_room(struct resp_writer *w, size_t need)
{
	struct server_fixture *d = ((struct server_fixture_writer *)w)->server_fixture;
	(void)need;
	if (w->at != NULL) {
		size_t len = (size_t)(w->at - d->window);
		ck_assert_uint_lt(d->reply_len + len, SERVER_FIXTURE_REPLY_MAX);
		memcpy(d->reply + d->reply_len, d->window, len);
		d->reply_len += len;
	}
	w->at = d->window;
	w->end = d->window + sizeof(d->window);
	return true;
}

/* allocators: one for each member, as data lcores have; NULL: they share the fixture's. */
static inline struct server_fixture *
server_fixture_open_with(unsigned members, struct allocator *allocators)
{
	struct server_fixture *d = calloc(1, sizeof(*d));
	ck_assert_ptr_nonnull(d);
	allocator_init_libc(&d->allocator);
	ck_assert(config_init(&d->config));
	d->config.enable_debug_command = ENABLED_FOR_ALL;
	d->group.count = members;
	d->unix_ms = 1700000000000;
	d->now_us = 1000000;
	for (unsigned i = 0; i < members; i++) {
		struct server_options o = {.commands = redis_commands(),
					   .hooks = default_hooks(),
					   .config = &d->config,
					   .allocator = allocators != NULL ? &allocators[i]
									   : &d->allocator,
					   .seed = i,
					   .unix_ms = d->unix_ms,
					   .now_us = d->now_us,
					   .version = "test",
					   .group = &d->group,
					   .number = i};
		ck_assert_ptr_nonnull(server_create(&o));
	}
	session_open(d->group.servers[0], &d->session, "127.0.0.1:1", "127.0.0.1:2", 1000);
	return d;
}

static inline struct server_fixture *
server_fixture_open(unsigned members)
{
	return server_fixture_open_with(members, NULL);
}

static inline void
server_fixture_close(struct server_fixture *d)
{
	session_close(d->group.servers[0], &d->session);
	keyspace_set_exclusive(d->group.servers[0]->keys, true);
	keyspace_check(d->group.servers[0]->keys);
	for (unsigned i = 0; i < d->group.count; i++)
		server_destroy(d->group.servers[i]);
	config_free(&d->config);
	ck_assert_uint_eq(d->allocator.used, 0);
	free(d);
}

/* Runs the command on member 0. Returns the reply, zero-terminated, with d->reply_len bytes. */
static inline const char *
say_words(struct server_fixture *d, const struct span *argv, uint32_t argc)
{
	static const struct resp_sink sink = {server_fixture_room, NULL};
	struct server_fixture_writer out = {.w = {.sink = &sink, .protocol = d->session.protocol},
					    .server_fixture = d};
	struct call call = {.session = &d->session, .argv = argv, .argc = argc};
	d->reply_len = 0;
	d->now_us++;
	for (unsigned i = 0; i < d->group.count; i++)
		server_set_time(d->group.servers[i], d->unix_ms, d->now_us);
	call_identify(d->group.servers[0], &call);
	dispatch(d->group.servers[0], &call, &out.w);
	server_fixture_room(&out.w, 0);
	d->reply[d->reply_len] = '\0';
	return d->reply;
}

/* text: words separated by single spaces; two spaces make an empty word. */
static inline const char *
say(struct server_fixture *d, const char *text)
{
	struct span argv[SERVER_FIXTURE_WORDS_MAX];
	uint32_t argc = 0;
	for (;; text++) {
		size_t len = strcspn(text, " ");
		ck_assert_uint_lt(argc, SERVER_FIXTURE_WORDS_MAX);
		argv[argc++] = (struct span){(const uint8_t *)text, len};
		text += len;
		if (*text == '\0')
			return say_words(d, argv, argc);
	}
}
