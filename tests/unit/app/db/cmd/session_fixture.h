/* tests/unit/app/db/cmd/session_fixture.h - a server to talk to: a line of words goes in, the reply
 * comes out as it would on the wire.
 *
 *     session_fixture_open(&t, group, member)    its memory is counted and may be refused
 *                                                (limited.h)
 *     session_fixture_line(&t, "SET k v")          -> "+OK\r\n"
 */
#pragma once
#include <check.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/commands.h"
#include "app/db/exec/server.h"
#include "tests/unit/app/db/cmd/dispatch.h"
#include "tests/unit/app/db/exec/default_hooks.h"
#include "tests/unit/app/db/store/limited.h"

#define SESSION_FIXTURE_REPLY_MAX 131072
#define SESSION_FIXTURE_ARGS_MAX  16
#define SESSION_FIXTURE_LINE_MAX  1024
#define SESSION_FIXTURE_UNIX_MS   1700000000000ull

struct session_fixture {
	struct resp_writer writer; /* must be first: session_fixture_room() casts it back */
	struct limited memory;
	struct server *server;
	struct session session;
	struct call call; /* the last one */
	struct span argv[SESSION_FIXTURE_ARGS_MAX];
	char line[SESSION_FIXTURE_LINE_MAX];
	uint8_t reply[SESSION_FIXTURE_REPLY_MAX];
};

static inline bool
session_fixture_room(struct resp_writer *w, size_t need)
{
	struct session_fixture *t = (struct session_fixture *)w;
	(void)need;
	if (w->at != NULL)
		return false;
	w->at = t->reply;
	w->end = t->reply + SESSION_FIXTURE_REPLY_MAX - 1;
	return true;
}

static inline void
session_fixture_open(struct session_fixture *t, struct server_group *group, unsigned member)
{
	static struct config config;
	struct server_options options = {
		.commands = redis_commands(),
		.hooks = default_hooks(),
		.config = &config,
		.allocator = &t->memory.table,
		.unix_ms = SESSION_FIXTURE_UNIX_MS,
		.seed = member + 1,
		.hash_secret = "a secret of 16.",
		.version = "test",
		.group = group,
		.number = member,
	};
	memset(t, 0, sizeof(*t));
	limited_init(&t->memory);
	ck_assert(config_init(&config));
	t->server = server_create(&options);
	ck_assert_ptr_nonnull(t->server);
	config_free(&config);
	session_open(t->server, &t->session, "127.0.0.1:1", "127.0.0.1:2", 0);
}

static inline void
session_fixture_close(struct session_fixture *t)
{
	session_close(t->server, &t->session);
	server_destroy(t->server);
	ck_assert_uint_eq(t->memory.table.used, 0);
}

/* Opens count servers that are the members of one group. */
static inline void
session_fixture_open_group(struct session_fixture *members, struct server_group *group,
			   unsigned count)
{
	*group = (struct server_group){.count = count};
	for (unsigned i = 0; i < count; i++)
		session_fixture_open(&members[i], group, i);
}

static inline void
session_fixture_close_group(struct session_fixture *members, const struct server_group *group)
{
	size_t used = 0; /* a member may free what another has allocated */
	for (unsigned i = 0; i < group->count; i++)
		session_close(members[i].server, &members[i].session);
	for (unsigned i = 0; i < group->count; i++) {
		server_destroy(members[i].server);
		used += members[i].memory.table.used;
	}
	ck_assert_uint_eq(used, 0);
}

/* Splits words into t->call and identifies the command. Two spaces make an empty word. */
static inline void
session_fixture_identify(struct session_fixture *t, const char *words)
{
	uint32_t argc = 0;
	size_t len = strlen(words);
	ck_assert_uint_lt(len, SESSION_FIXTURE_LINE_MAX);
	memcpy(t->line, words, len + 1);
	for (char *word = t->line; *word != '\0';) {
		size_t n = strcspn(word, " ");
		ck_assert_uint_lt(argc, SESSION_FIXTURE_ARGS_MAX);
		t->argv[argc++] = (struct span){(const uint8_t *)word, n};
		word += n + (word[n] == ' ');
	}
	t->call = (struct call){.session = &t->session, .argv = t->argv, .argc = argc};
	call_identify(t->server, &t->call);
}

static inline void
session_fixture_writer(struct session_fixture *t)
{
	static const struct resp_sink sink = {session_fixture_room, NULL};
	t->writer = (struct resp_writer){.sink = &sink, .protocol = t->session.protocol};
}

static inline const char *
session_fixture_reply(struct session_fixture *t)
{
	ck_assert(!t->writer.failed);
	if (t->writer.at == NULL)
		return "";
	*t->writer.at = '\0';
	return (const char *)t->reply;
}

static inline const char *
session_fixture_line(struct session_fixture *t, const char *words)
{
	session_fixture_identify(t, words);
	session_fixture_writer(t);
	dispatch(t->server, &t->call, &t->writer);
	return session_fixture_reply(t);
}
