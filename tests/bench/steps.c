/* tests/bench/steps.c - measures how long work on millions of keys, or on a key with millions of
 * members, occupies its lcore, in microseconds.
 *
 *     bench_steps [EAL options: -m 6144 for 10 million members] -- [MEMBERS [LONGEST_US [stream]]]
 *
 * A step is what cannot be interrupted: a group of calls, a part of a snapshot, what is loaded of a
 * file in one turn, or one tick of the server, which frees a part of what DEL, FLUSHALL or XTRIM
 * left, or deletes a part of what has expired.
 * Members are added in an order that is bad for every type. Interruptions by the host take longer
 * than any step, but hit other steps each time. So the whole sequence runs ROUNDS times and the
 * shortest time of each step counts; "once" is the longest time in any round.
 * With "stream" the other types are left out.
 * Status 1: a step took longer than LONGEST_US, if that is given.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_eal.h>

#include "app/data/persist/file_pieces.h"
#include "app/data/persist/rdb_keys.h"
#include "app/db/cmd/command.h"
#include "app/db/cmd/commands.h"
#include "app/sys/memory/arena.h"
#include "proto/resp/parser.h"
#include "proto/resp/writer.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define MEMBERS        10000000u
#define ROUNDS         3u
#define REQUEST        160u
#define WORDS          9u
#define REPLY_ROOM     ((size_t)CALL_GROUP_MAX * RESP_ROOM_MAX)
#define TICKS_MAX      2000000u /* a million elements need fewer */
#define SCRAMBLE       0x9e3779b97f4a7c15u
#define FIRST_MS       1700000000000u
#define PER_MS         10u /* entries of the stream */
#define LIFE_MS        1000u
#define CONSUMERS      10u
#define SAVE_PART      ((size_t)64 * 1024) /* as in snapshot.c */
#define FILE_PER_ENTRY 48u                 /* bytes that are enough */

enum work {
	SET,
	FLUSHALL,
	HSETEX,
	EXPIRE,
	SADD,
	ZADD,
	ZINCRBY,
	HSET,
	XADD,
	XREADGROUP,
	XGROUP,
	XTRIM_MAXLEN,
	XTRIM_MINID,
	DEL,
	SAVE,
	LOAD
};

struct phase {
	const char *name;
	enum work work;
	uint32_t share; /* a call for one in so many of MEMBERS; 0: a single one */
	bool anew;      /* begins with an empty keyspace */
};

/* XTRIM counts the entries of the shorter side, so it takes longest in the middle. */
static const struct phase phases[] = {
	{"keys are set", SET, 10, true},        {"FLUSHALL ASYNC", FLUSHALL, 0, false},
	{"keys are set", SET, 10, true},        {"they expire", EXPIRE, 0, false},
	{"fields are set", HSETEX, 10, true},   {"they expire", EXPIRE, 0, false},
	{"a set grows", SADD, 1, true},         {"DEL of it", DEL, 0, false},
	{"a sorted set grows", ZADD, 1, true},  {"DEL of it", DEL, 0, false},
	{"a smaller one grows", ZADD, 5, true}, {"its scores change", ZINCRBY, 5, false},
	{"a hash grows", HSET, 2, true},        {"a stream grows", XADD, 1, true},
	{"it gets a group", XGROUP, 0, false},  {"a tenth is pending", XREADGROUP, 10, false},
	{"it is saved", SAVE, 0, false},        {"MAXLEN trims half", XTRIM_MAXLEN, 0, false},
	{"it is loaded", LOAD, 0, true},        {"MINID trims half", XTRIM_MINID, 0, false},
	{"it is loaded", LOAD, 0, true},        {"DEL of it", DEL, 0, false},
};
#define PHASES (sizeof(phases) / sizeof(phases[0]))

struct bench {
	struct allocator arena;
	struct config config;
	struct server *server;
	struct session session;
	struct resp_writer writer;
	struct resp_parser parser;
	uint32_t members;
	unsigned first; /* phase */
	uint8_t *file;
	size_t file_len, file_size;
	float *least[PHASES]; /* us per step */
	uint32_t steps[PHASES], room;
	float once[PHASES];
	uint8_t requests[CALL_GROUP_MAX][REQUEST], replies[REPLY_ROOM];
};

static bool
no_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false; /* the buffer has room for the replies of a whole group */
}

static void
command_line(const struct bench *b, enum work work, uint32_t number, char line[REQUEST])
{
	uint64_t member = (number + 1) * SCRAMBLE;
	if (work == SET)
		snprintf(line, REQUEST, "SET %016lx value PX %u", member, LIFE_MS);
	else if (work == FLUSHALL)
		snprintf(line, REQUEST, "FLUSHALL ASYNC");
	else if (work == HSETEX)
		snprintf(line, REQUEST, "HSETEX key PX %u FIELDS 1 %016lx value", LIFE_MS, member);
	else if (work == SADD)
		snprintf(line, REQUEST, "SADD key %016lx", member);
	else if (work == ZADD || work == ZINCRBY)
		snprintf(line, REQUEST, "%s key %lu %016lx", work == ZADD ? "ZADD" : "ZINCRBY",
			 member >> 40, member);
	else if (work == HSET)
		snprintf(line, REQUEST, "HSET key %016lx 0123456789abcdef", member);
	else if (work == XADD)
		snprintf(line, REQUEST, "XADD key %lu-* field %016lx", FIRST_MS + number / PER_MS,
			 member);
	else if (work == XGROUP)
		snprintf(line, REQUEST, "XGROUP CREATE key group 0");
	else if (work == XREADGROUP)
		snprintf(line, REQUEST, "XREADGROUP GROUP group c%u COUNT 1 STREAMS key >",
			 number % CONSUMERS);
	else if (work == XTRIM_MAXLEN)
		snprintf(line, REQUEST, "XTRIM key MAXLEN %u", b->members / 2);
	else if (work == XTRIM_MINID)
		snprintf(line, REQUEST, "XTRIM key MINID %lu", FIRST_MS + b->members / 2 / PER_MS);
	else
		snprintf(line, REQUEST, "DEL key");
}

static size_t
render(const struct bench *b, enum work work, uint32_t number, uint8_t *out)
{
	const char *argv[WORDS];
	char line[REQUEST], *rest = line;
	size_t argc = 0, len;
	command_line(b, work, number, line);
	while (rest != NULL)
		argv[argc++] = strsep(&rest, " ");
	len = (size_t)snprintf((char *)out, REQUEST, "*%zu\r\n", argc);
	for (size_t i = 0; i < argc; i++)
		len += (size_t)snprintf((char *)out + len, REQUEST - len, "$%zu\r\n%s\r\n",
					strlen(argv[i]), argv[i]);
	return len;
}

static void
note(struct bench *b, unsigned phase, uint32_t step, uint64_t begun)
{
	float us = (float)(rte_rdtsc() - begun) * 1e6f / (float)rte_get_tsc_hz();
	if (step >= b->room)
		return;
	if (step >= b->steps[phase]) {
		b->steps[phase] = step + 1;
		b->least[phase][step] = us;
	}
	if (us < b->least[phase][step])
		b->least[phase][step] = us;
	if (us > b->once[phase])
		b->once[phase] = us;
}

/* Does what serve.c does with a group of so many requests. */
static bool
run_group(struct bench *b, unsigned phase, uint32_t from, uint32_t count)
{
	static const struct resp_limits limits = {.bulk_max = 1u << 20};
	struct span argv[CALL_GROUP_MAX][WORDS];
	struct call calls[CALL_GROUP_MAX];
	size_t lens[CALL_GROUP_MAX];
	for (uint32_t i = 0; i < count; i++)
		lens[i] = render(b, phases[phase].work, from + i, b->requests[i]);
	b->writer.at = b->replies;
	b->writer.end = b->replies + sizeof(b->replies);
	uint64_t begun = rte_rdtsc();
	for (uint32_t i = 0; i < count; i++) {
		struct resp_command command;
		if (resp_parse(&b->parser, &limits, b->requests[i], lens[i], argv[i], WORDS,
			       &command) != RESP_OK)
			return false;
		calls[i] = (struct call){
			.session = &b->session, .argv = argv[i], .argc = command.argc};
		call_identify(b->server, &calls[i]);
	}
	call_prefetch(b->server, calls, count);
	for (uint32_t i = 0; i < count; i++)
		call_execute(b->server, &calls[i], &b->writer);
	note(b, phase, from / CALL_GROUP_MAX, begun);
	return b->writer.at > b->replies && b->replies[0] != '-';
}

/* The first step is the call, each tick that frees something is another one. */
static bool
run_single(struct bench *b, unsigned phase)
{
	uint32_t step = 1;
	if (!run_group(b, phase, 0, 1))
		return false;
	do {
		uint64_t begun = rte_rdtsc();
		server_tick(b->server, 0);
		note(b, phase, step++, begun);
	} while (b->server->memory.lazyfree_pending && step < TICKS_MAX);
	return !b->server->memory.lazyfree_pending;
}

/* A tick without a time budget takes one step of active expiry. */
static bool
run_expiry(struct bench *b, unsigned phase)
{
	struct server *s = b->server;
	for (uint32_t step = 0; keyspace_count(s->keys) > 0 && step < TICKS_MAX; step++) {
		server_set_time(s, FIRST_MS + LIFE_MS + 1, s->active_expire_at_us + 1000000);
		uint64_t begun = rte_rdtsc();
		server_tick(s, 0);
		note(b, phase, step, begun);
	}
	return keyspace_count(s->keys) == 0;
}

/* Does what snapshot.c does with a large key. */
static bool
run_save(struct bench *b, unsigned phase)
{
	static uint8_t part[SAVE_PART];
	struct keyspace *keys = b->server->keys;
	struct rdb_writer w;
	struct key key;
	uint64_t begun = rte_rdtsc();
	keyspace_key(keys, SPAN("key"), &key);
	struct entry *held = keyspace_ref(keys, keyspace_find(keys, &key, FIRST_MS));
	if (held == NULL)
		return false;
	struct rdb_value_out out = rdb_value_out(held, &b->server->rules, RDB_VERSION_NEWEST);
	const struct rdb_write_key head = {SPAN("key"), out.type, RDB_NO_EXPIRE, RDB_NO_IDLE,
					   RDB_NO_FREQ};
	bool whole = false;
	rdb_writer_init(&w, &(struct rdb_writer_options){0});
	b->file_len = 0;
	for (uint32_t step = 0; !whole && b->file_len + SAVE_PART <= b->file_size; step++) {
		bool fits = rdb_writer_window(&w, part, SAVE_PART);
		if (step == 0)
			fits = rdb_write_magic(&w, RDB_VERSION_WRITTEN) && rdb_write_key(&w, &head);
		whole = fits && rdb_value_write(&w, &out);
		size_t len = rdb_writer_take(&w);
		note(b, phase, step, begun);
		memcpy(b->file + b->file_len, part, len);
		b->file_len += len;
		begun = rte_rdtsc();
	}
	whole = whole && rdb_writer_window(&w, b->file + b->file_len, b->file_size - b->file_len) &&
		rdb_write_footer(&w, RDB_OF_FILE);
	b->file_len = w.total;
	keyspace_unref(keys, held);
	return whole;
}

/* Does what rdb_load.c does with the pieces of a file. */
static bool
run_load(struct bench *b, unsigned phase)
{
	static struct rdb_keys keys;
	bool good = true;
	size_t at = 0;
	rdb_keys_init(&keys, b->server, &b->arena, b->file_len);
	keys.in_steps = true;
	for (uint32_t step = 0; good && !keys.done && at < b->file_len; step++) {
		struct span in = {b->file + at, RTE_MIN(FILE_PIECE_SIZE, b->file_len - at)};
		uint64_t begun = rte_rdtsc();
		good = rdb_keys_read(&keys, &in) == RDB_KEYS_TAKEN;
		note(b, phase, step, begun);
		at = (size_t)(in.at - b->file);
	}
	rdb_keys_free(&keys);
	return good && keys.done && keys.count == 1;
}

static bool
open_server(struct bench *b)
{
	struct server_options options = {.commands = redis_commands(),
					 .hooks = default_hooks(),
					 .config = &b->config,
					 .allocator = &b->arena,
					 .unix_ms = FIRST_MS,
					 .now_us = 1000000,
					 .version = "bench"};
	b->server = server_create(&options);
	if (b->server != NULL)
		session_open(b->server, &b->session, "127.0.0.1:1", "127.0.0.1:2", 1000);
	return b->server != NULL;
}

static void
close_server(struct bench *b)
{
	session_close(b->server, &b->session);
	server_destroy(b->server);
	b->server = NULL;
}

static bool
run_phase(struct bench *b, unsigned phase)
{
	const struct phase *p = &phases[phase];
	if (p->anew && b->server != NULL)
		close_server(b);
	if (b->server == NULL && !open_server(b))
		return false;
	if (p->work == EXPIRE)
		return run_expiry(b, phase);
	if (p->work == SAVE)
		return run_save(b, phase);
	if (p->work == LOAD)
		return run_load(b, phase);
	if (p->share == 0)
		return run_single(b, phase);
	bool good = true;
	for (uint32_t i = 0; i < b->members / p->share && good; i += CALL_GROUP_MAX)
		good = run_group(b, phase, i, CALL_GROUP_MAX);
	return good;
}

/* longest_us: limit for a step; 0: none. */
static bool
report(const struct bench *b, unsigned long longest_us)
{
	bool good = true;
	printf("%-20s %9s %9s %11s %9s\n", "", "steps", "mean us", "longest us", "once us");
	for (unsigned phase = b->first; phase < PHASES; phase++) {
		double sum = 0;
		float longest = 0;
		for (uint32_t i = 0; i < b->steps[phase]; i++) {
			sum += b->least[phase][i];
			longest = b->least[phase][i] > longest ? b->least[phase][i] : longest;
		}
		printf("%-20s %9u %9.1f %11.1f %9.1f\n", phases[phase].name, b->steps[phase],
		       sum / b->steps[phase], longest, b->once[phase]);
		good &= longest_us == 0 || longest <= (float)longest_us;
	}
	if (longest_us > 0)
		printf("%s: no step longer than %lu us\n", good ? "ok" : "NOT MET", longest_us);
	return good;
}

int
main(int argc, char **argv)
{
	static const struct resp_sink sink = {no_room, NULL};
	static struct bench b;
	int used = rte_eal_init(argc, argv);
	if (used < 0)
		return EXIT_FAILURE;
	b.members = argc > used + 1 ? (uint32_t)strtoul(argv[used + 1], NULL, 10) : MEMBERS;
	b.room = b.members + 1;
	b.writer.sink = &sink;
	b.file_size = (size_t)b.members * FILE_PER_ENTRY + 2 * SAVE_PART;
	b.file = malloc(b.file_size);
	if (argc > used + 3 && strcmp(argv[used + 3], "stream") == 0)
		while (phases[b.first].work != XADD)
			b.first++;
	bool good = b.file != NULL && config_init(&b.config) &&
		    arena_allocator_init(&b.arena, 0, 0) == 0;
	for (unsigned i = 0; i < PHASES && good; i++)
		good = (b.least[i] = calloc(b.room, sizeof(*b.least[i]))) != NULL;
	for (unsigned i = 0; i < ROUNDS * PHASES && good; i++)
		good = i % PHASES < b.first || run_phase(&b, i % PHASES);
	bool met = good && report(&b, argc > used + 2 ? strtoul(argv[used + 2], NULL, 10) : 0);
	if (!good)
		fputs("bench_steps: not enough memory for so many members, or a reply is an "
		      "error\n",
		      stderr);
	if (b.server != NULL)
		close_server(&b);
	for (unsigned i = 0; i < PHASES; i++)
		free(b.least[i]);
	free(b.file);
	config_free(&b.config);
	rte_eal_cleanup();
	return met ? EXIT_SUCCESS : EXIT_FAILURE;
}
