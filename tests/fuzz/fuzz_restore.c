/* tests/fuzz/fuzz_restore.c - RESTORE of any payload with a correct checksum: it is refused, or
 * gives a value that DUMP and RESTORE do not change.
 *
 *     the input   a payload without its footer: type, value
 *
 * One server for all inputs; after each of them it is empty again.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/commands.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/rdb/dump.h"
#include "tests/fuzz/target.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define REPLY_MAX            ((size_t)1 << 20)
#define INPUT_MAX            ((size_t)64 << 10)
#define RDB_VERSION_OF_DUMPS 10

struct desk {
	struct resp_writer writer; /* must be first: the sink casts it back */
	struct allocator allocator;
	struct server *server;
	struct session session;
	size_t len;
	uint8_t reply[REPLY_MAX + RESP_ROOM_MAX];
};

static bool
room(struct resp_writer *w, size_t need)
{
	struct desk *d = (struct desk *)w;
	(void)need;
	d->len = w->at != NULL ? (size_t)(w->at - d->reply) : 0;
	w->at = d->reply + d->len;
	w->end = w->at + RESP_ROOM_MAX;
	return d->len < REPLY_MAX;
}

static struct span
ask(struct desk *d, const struct span *argv, uint32_t argc)
{
	static const struct resp_sink sink = {room, NULL};
	struct call call = {.session = &d->session, .argv = argv, .argc = argc};
	d->writer = (struct resp_writer){.sink = &sink, .protocol = 2};
	call_identify(d->server, &call);
	call_execute(d->server, &call, &d->writer);
	ASSERT(!d->writer.failed && d->writer.at != NULL);
	return (struct span){d->reply, (size_t)(d->writer.at - d->reply)};
}

static struct desk *
open_desk(void)
{
	static struct desk *desk;
	struct config config;
	if (desk != NULL)
		return desk;
	desk = calloc(1, sizeof(*desk));
	ASSERT(desk != NULL && config_init(&config));
	config.enable_debug_command = ENABLED_FOR_ALL;
	allocator_init_libc(&desk->allocator);
	struct server_options options = {.commands = redis_commands(),
					 .hooks = default_hooks(),
					 .config = &config,
					 .allocator = &desk->allocator,
					 .unix_ms = 1700000000000,
					 .version = "fuzz"};
	desk->server = server_create(&options);
	ASSERT(desk->server != NULL);
	config_free(&config);
	session_open(desk->server, &desk->session, "127.0.0.1:1", "127.0.0.1:2", 0);
	return desk;
}

static bool
restore(struct desk *d, struct span key, struct span payload)
{
	struct span reply = ask(d, (struct span[]){SPAN("RESTORE"), key, SPAN("0"), payload}, 4);
	ASSERT(reply.at[0] == '+' || reply.at[0] == '-');
	return reply.at[0] == '+';
}

/* Returns a copy of the reply's bulk string, which the caller frees. */
static struct span
dump(struct desk *d, struct span key)
{
	struct span reply = ask(d, (struct span[]){SPAN("DUMP"), key}, 2);
	const uint8_t *line = memchr(reply.at, '\n', reply.len);
	ASSERT(reply.at[0] == '$' && reply.at[1] != '-' && line != NULL);
	size_t len = (size_t)(reply.at + reply.len - 2 - (line + 1));
	uint8_t *copy = malloc(len);
	ASSERT(copy != NULL);
	memcpy(copy, line + 1, len);
	return (struct span){copy, len};
}

static void
check_same(struct desk *d, struct span a, struct span b)
{
	struct span reply = ask(d, (struct span[]){SPAN("DEBUG"), SPAN("DIGEST-VALUE"), a, b}, 4);
	/* The reply is "*2" and two lines of forty digits each, which must be equal. */
	size_t line = (reply.len - 4) / 2;
	ASSERT(reply.at[0] == '*' && memcmp(reply.at + 4, reply.at + 4 + line, line) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct desk *d = open_desk();
	if (size == 0 || size > INPUT_MAX)
		return 0;
	uint8_t *payload = malloc(size + RDB_DUMP_FOOTER_SIZE);
	ASSERT(payload != NULL);
	memcpy(payload, data, size);
	payload[size] = RDB_VERSION_OF_DUMPS;
	payload[size + 1] = 0;
	store_le64(payload + size + 2, crc64(0, payload, size + 2));
	if (restore(d, SPAN("a"), (struct span){payload, size + RDB_DUMP_FOOTER_SIZE})) {
		struct span own = dump(d, SPAN("a"));
		ASSERT(restore(d, SPAN("b"), own));
		check_same(d, SPAN("a"), SPAN("b"));
		free((void *)(uintptr_t)own.at);
		ask(d, (struct span[]){SPAN("FLUSHALL")}, 1);
		keyspace_check(d->server->keys);
	}
	free(payload);
	ASSERT(span_equal(ask(d, (struct span[]){SPAN("DBSIZE")}, 1), SPAN(":0\r\n")));
	struct keyspace_sums sums = keyspace_sums(d->server->keys);
	ASSERT(sums.expires == 0 && sums.expire_ms == 0 && sums.timed_hashes == 0);
	return 0;
}
