/* tests/bench/path.c - the path of a request without network and DPDK: parser -> call -> store ->
 * reply writer, in groups as the node forms them.
 *
 *     path get|set|limit COUNT [KEYS]   COUNT requests over KEYS keys of 16 bytes with values of
 *                                       64, drawn at random; limit: EVALSHA of a rate limiter,
 *                                       which calls three commands about one key
 *
 * Prints nanoseconds per request, of the fastest of SLICES slices. With
 * GLIBC_TUNABLES=glibc.malloc.hugetlb=1 memory is as in the node. Under callgrind it counts
 * instructions, which other processes do not disturb: scripts/bench --instructions runs it with two
 * counts and divides the difference, so that start and loading do not count. The length of every
 * reply is checked; a wrong one ends the program with status 1.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/commands.h"
#include "proto/base/prng.h"
#include "proto/resp/parser.h"
#include "proto/resp/writer.h"

#define KEYS       20000u /* all are in the store; few, because callgrind is slow */
#define KEYS_MAX   1000000u
#define SLICES     20
#define KEY_LEN    16u
#define VALUE_LEN  64u
#define REQUEST    160u
#define WORDS_MAX  6
#define REPLY_ROOM ((size_t)CALL_GROUP_MAX * RESP_ROOM_MAX)

enum op { GET, SET, LIMIT, OPS };

static const struct {
	const char *name;
	size_t reply_min, reply_max; /* bytes; a limiter's has a counter of one to three digits */
} ops[OPS] = {
	{"get", VALUE_LEN + 7, VALUE_LEN + 7},
	{"set", 5, 5},
	{"limit", 18, 20},
};

/* As rate-limiter-flexible has it. */
#define LIMITER                                                                                    \
	"redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX') "                                      \
	"local consumed = redis.call('incrby', KEYS[1], ARGV[1]) "                                 \
	"local ttl = redis.call('pttl', KEYS[1]) "                                                 \
	"if ttl == -1 then redis.call('expire', KEYS[1], ARGV[2]) ttl = 1000 * ARGV[2] end "       \
	"return {consumed, ttl}"
#define DIGEST_LEN 40

struct request {
	uint8_t bytes[REQUEST];
	size_t len;
};

struct bench {
	struct server *server;
	struct session session;
	struct resp_writer writer;
	struct resp_parser parser;
	struct request *requests; /* one for each key, prepared */
	uint32_t keys;
	char digest[DIGEST_LEN + 1]; /* of the limiter */
	uint8_t replies[REPLY_ROOM];
};

static bool
no_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false; /* the buffer has room for the replies of a whole group */
}

/* A limiter has keys of its own: its values are counters. */
static int
render_one(const struct bench *b, enum op op, uint32_t key, char *text)
{
	if (op == GET)
		return snprintf(text, REQUEST, "*2\r\n$3\r\nGET\r\n$%u\r\n%0*x\r\n", KEY_LEN,
				(int)KEY_LEN, key);
	if (op == SET)
		return snprintf(text, REQUEST, "*3\r\n$3\r\nSET\r\n$%u\r\n%0*x\r\n$%u\r\n%0*x\r\n",
				KEY_LEN, (int)KEY_LEN, key, VALUE_LEN, (int)VALUE_LEN, key);
	return snprintf(text, REQUEST,
			"*6\r\n$7\r\nEVALSHA\r\n$%d\r\n%s\r\n$1\r\n1\r\n$%u\r\nrate:%0*x\r\n"
			"$1\r\n1\r\n$4\r\n3600\r\n",
			DIGEST_LEN, b->digest, KEY_LEN, (int)KEY_LEN - 5, key);
}

static void
render(struct bench *b, enum op op)
{
	for (uint32_t key = 0; key < b->keys; key++)
		b->requests[key].len =
			(size_t)render_one(b, op, key, (char *)b->requests[key].bytes);
}

static void
load_limiter(struct bench *b)
{
	struct span argv[] = {SPAN("SCRIPT"), SPAN("LOAD"), SPAN(LIMITER)};
	struct call call = {.session = &b->session, .argv = argv, .argc = 3};
	b->writer.at = b->replies;
	b->writer.end = b->replies + sizeof(b->replies);
	call_identify(b->server, &call);
	call_execute(b->server, &call, &b->writer);
	memcpy(b->digest, b->replies + strlen("$40\r\n"), DIGEST_LEN);
}

/* Does what serve.c does with a full group, one request per source; scripts run alone. Returns the
 * bytes of the replies. */
static size_t
run_group(struct bench *b, const uint32_t *keys, uint32_t count)
{
	static const struct resp_limits limits = {.bulk_max = 1u << 20};
	struct span argv[CALL_GROUP_MAX][WORDS_MAX];
	struct call calls[CALL_GROUP_MAX];
	if (count == 0)
		return 0;
	b->writer.at = b->replies;
	b->writer.end = b->replies + sizeof(b->replies);
	for (unsigned i = 0; i < count; i++) {
		struct resp_command command;
		struct request *r = &b->requests[keys[i]];
		if (resp_parse(&b->parser, &limits, r->bytes, r->len, argv[i], WORDS_MAX,
			       &command) != RESP_OK)
			return 0;
		calls[i] = (struct call){
			.session = &b->session, .argv = argv[i], .argc = command.argc};
		call_identify(b->server, &calls[i]);
		calls[i].grouped = true;
	}
	call_prefetch(b->server, calls, count);
	for (unsigned i = 0; i < count; i++)
		call_execute(b->server, &calls[i], &b->writer);
	call_end_group(b->server);
	return (size_t)(b->writer.at - b->replies);
}

/* Chooses the keys of the next group. Their requests are prefetched while this one runs, as a
 * device puts frames into the cache. prng NULL: one key after the other. */
static void
draw(struct bench *b, uint32_t *keys, uint32_t from, struct prng *prng)
{
	for (uint32_t i = 0; i < CALL_GROUP_MAX; i++) {
		keys[i] = prng != NULL ? (uint32_t)prng_below(prng, b->keys) : from + i;
		if (keys[i] >= b->keys)
			keys[i] = 0;
		for (size_t at = 0; at < REQUEST; at += 64)
			__builtin_prefetch(&b->requests[keys[i]].bytes[at]);
	}
}

static bool
run(struct bench *b, enum op op, uint32_t count, struct prng *prng)
{
	uint32_t keys[2][CALL_GROUP_MAX], together = op == LIMIT ? 1 : CALL_GROUP_MAX;
	draw(b, keys[0], 0, prng);
	for (uint32_t group = 0; group * CALL_GROUP_MAX < count; group++) {
		draw(b, keys[(group + 1) % 2], (group + 1) * CALL_GROUP_MAX, prng);
		const uint32_t *now = keys[group % 2];
		size_t bytes = 0;
		for (uint32_t i = 0; i < CALL_GROUP_MAX; i += together)
			bytes += run_group(b, now + i, together);
		size_t each = bytes / CALL_GROUP_MAX;
		if (each < ops[op].reply_min || each > ops[op].reply_max)
			return false;
	}
	return true;
}

/* As the node's. */
static uint64_t
read_ticks(void)
{
	return __builtin_ia32_rdtsc();
}

static double
now_ns(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec * 1e9 + (double)t.tv_nsec;
}

/* OPS: there is none of that name. */
static enum op
op_of(const char *name)
{
	enum op op = GET;
	while (op < OPS && strcmp(ops[op].name, name) != 0)
		op++;
	return op;
}

int
main(int argc, char **argv)
{
	static const struct resp_sink sink = {no_room, NULL};
	static struct bench b;
	struct allocator allocator;
	struct config config;
	struct prng prng;
	b.keys = argc == 4 ? (uint32_t)strtoul(argv[3], NULL, 10) : KEYS;
	enum op op = argc == 3 || argc == 4 ? op_of(argv[1]) : OPS;
	if (op == OPS) {
		fputs("usage: path get|set|limit COUNT [KEYS]\n", stderr);
		return EXIT_FAILURE;
	}
	allocator_init_libc(&allocator);
	b.requests = b.keys > 0 && b.keys <= KEYS_MAX ? calloc(b.keys, sizeof(*b.requests)) : NULL;
	if (b.requests == NULL || !config_init(&config))
		return EXIT_FAILURE;
	struct server_options options = {
		.commands = redis_commands(),
		.config = &config,
		.allocator = &allocator,
		.unix_ms = 1700000000000,
		.now_us = 1000000,
		.hooks.process = {.ticks = read_ticks, .ticks_per_us = 2000},
		.version = "bench"};
	b.server = server_create(&options);
	if (b.server == NULL)
		return EXIT_FAILURE;
	b.writer.sink = &sink;
	session_open(b.server, &b.session, "127.0.0.1:1", "127.0.0.1:2", 1000);
	prng_seed(&prng, 1);
	uint32_t slice = (uint32_t)strtoul(argv[2], NULL, 10) / SLICES;
	load_limiter(&b);
	render(&b, SET);
	bool good = run(&b, SET, b.keys, NULL);
	render(&b, op);
	double best = 1e9;
	for (unsigned i = 0; i < SLICES && good; i++) {
		double begun = now_ns();
		good = run(&b, op, slice, &prng);
		double each = (now_ns() - begun) / slice;
		best = each < best ? each : best;
	}
	printf("%s: %.1f ns\n", argv[1], best);
	if (!good)
		fputs("path: a reply is not the one to its request\n", stderr);
	session_close(b.server, &b.session);
	server_destroy(b.server);
	config_free(&config);
	free(b.requests);
	return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
