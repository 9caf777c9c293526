/* tests/bench/apply.c - how fast a replica applies its primary's stream, beside how fast a primary
 * with one lcore can write it. No wire: the stream lies in memory, so what limits is the code.
 *
 *     bench_apply [KEYS [SLICES]]   SETs of random keys of 16 bytes with values of 64
 *
 * Prints the nanoseconds per write of the primary and of the replica, the fastest of SLICES slices
 * each, and their ratio. One lcore applies the stream; if the replica has two, it takes slot locks
 * and runs all shares of each batch. The rest is the serial part, which no other lcore can take
 * over.
 * With GLIBC_TUNABLES=glibc.malloc.hugetlb=1 memory is as in the node.
 */
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <rte_cycles.h>

#include "app/data/repl/replica/sync_state.h"
#include "app/data/repl/synchronous/promise.h"
#include "app/db/cmd/command.h"
#include "app/db/cmd/commands.h"
#include "app/sys/threads/ipc/mail.h"
#include "proto/base/prng.h"
#include "proto/resp/parser.h"
#include "tests/unit/app/db/exec/default_hooks.h"

#define KEYS       1000000u
#define SLICES     10u
#define COMMANDS   (1u << 17) /* of a slice */
#define COMMAND    120u
#define SEGMENT    (1u << 20)
#define SEGMENTS   32u
#define LCORES_MAX 2u

struct bench {
	struct allocator allocators[LCORES_MAX];
	struct config config;
	struct server_group group;
	struct repl repl;
	struct repl_lcore lcore;
	struct idle idles[LCORES_MAX];
	uint64_t ticks_per_us;
	uint64_t serial_ticks, least_serial_ticks; /* of this slice, and of the fastest */
	uint32_t keys, slices;
	uint8_t *text; /* COMMANDS of them */
	size_t len;
};

/* Nobody is there to be told. */
void
aof_break(struct persist *node, int error)
{
	(void)node, (void)error;
}

void
sync_acknowledge(struct repl_lcore *l, uint64_t offset)
{
	(void)l, (void)offset;
}

void
promise_apply_record(struct repl_lcore *l, struct span text, uint64_t offset)
{
	(void)l, (void)text, (void)offset;
}

void
repl_mark_received(struct repl *node, const struct command *command, uint64_t offset)
{
	(void)node, (void)command, (void)offset;
}

void
repl_wake_senders(const struct repl_lcore *l)
{
	(void)l;
}

bool
mail_is_backed_up(const struct mailboxes *mailboxes, unsigned from, unsigned to)
{
	(void)mailboxes, (void)from, (void)to;
	return false;
}

void
idle_wake(struct idle *idle)
{
	(void)idle;
}

static double
now_ns(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec * 1e9 + (double)t.tv_nsec;
}

static uint64_t
ticks(void)
{
	return rte_rdtsc();
}

static uint64_t
ticks_per_us(void)
{
	double begun = now_ns();
	uint64_t before = ticks();
	while (now_ns() - begun < 1e7)
		;
	return (ticks() - before) / 10000;
}

static void
pin(unsigned core)
{
	cpu_set_t set;
	CPU_ZERO(&set);
	CPU_SET(core, &set);
	sched_setaffinity(0, sizeof(set), &set);
}

/* prng NULL: the keys from first on, one after the other. */
static void
write_text(struct bench *b, struct prng *prng, uint32_t first)
{
	b->len = 0;
	for (uint32_t i = 0; i < COMMANDS; i++) {
		uint32_t key =
			prng != NULL ? (uint32_t)prng_below(prng, b->keys) : (first + i) % b->keys;
		b->len += (size_t)snprintf((char *)b->text + b->len, COMMAND,
					   "*3\r\n$3\r\nSET\r\n$16\r\n%016x\r\n$64\r\n%064x\r\n",
					   key, key);
	}
}

static bool
open_node(struct bench *b, unsigned lcores)
{
	void *memory = aligned_alloc(64, (size_t)SEGMENTS * SEGMENT);
	struct primary_link *sync = calloc(1, sizeof(*sync));
	b->group = (struct server_group){.count = lcores};
	for (unsigned i = 0; i < lcores; i++) {
		allocator_init_libc(&b->allocators[i]);
		struct server_options options = {.commands = redis_commands(),
						 .hooks = default_hooks(),
						 .config = &b->config,
						 .allocator = &b->allocators[i],
						 .unix_ms = 1700000000000,
						 .now_us = 1000000,
						 .version = "bench",
						 .group = &b->group,
						 .number = i};
		options.hooks.process.ticks = ticks;
		options.hooks.process.ticks_per_us = b->ticks_per_us;
		if (server_create(&options) == NULL)
			return false;
	}
	if (memory == NULL || sync == NULL)
		return false;
	stream_init(
		&b->repl.stream,
		&(struct stream_memory){.own = memory, .own_count = SEGMENTS, .segment = SEGMENT},
		SEGMENT);
	b->repl.group = &b->group;
	b->repl.link = sync;
	b->repl.idles = b->idles;
	b->repl.lcores = lcores;
	b->lcore = (struct repl_lcore){.node = &b->repl,
				       .self = 1,
				       .server = b->group.servers[0],
				       .allocator = &b->allocators[0],
				       .primary_link = sync};
	sync_apply_begin(&b->lcore);
	return true;
}

static void
close_node(struct bench *b)
{
	for (unsigned i = 0; i < b->group.count; i++)
		server_destroy(b->group.servers[i]);
	free(b->lcore.primary_link);
	free(b->repl.stream.memory.own);
}

/* As serve.c and repl_flush() do with pipelined commands, without their replies. */
static void
write_as_primary(struct bench *b)
{
	static const struct resp_limits limits = {.bulk_max = 1u << 20};
	struct server *server = b->lcore.server;
	struct session *session = &b->lcore.primary_link->applier.session;
	struct resp_parser parser = {0};
	uint8_t *at = b->text, *end = b->text + b->len;
	server->feed.on = true;
	while (at < end) {
		struct span argv[CALL_GROUP_MAX][4];
		struct call calls[CALL_GROUP_MAX];
		for (unsigned i = 0; i < CALL_GROUP_MAX; i++) {
			struct resp_command command;
			resp_parse(&parser, &limits, at, (size_t)(end - at), argv[i], 4, &command);
			calls[i] = (struct call){
				.session = session, .argv = argv[i], .argc = command.argc};
			call_identify(server, &calls[i]);
			at += command.size;
		}
		call_prefetch(server, calls, CALL_GROUP_MAX);
		for (unsigned i = 0; i < CALL_GROUP_MAX; i++) {
			uint8_t reply[RESP_ROOM_MAX];
			struct resp_writer w = {.at = reply,
						.end = reply + sizeof(reply),
						.sink = &call_nowhere,
						.protocol = 2};
			calls[i].grouped = true;
			call_execute(server, &calls[i], &w);
		}
		call_end_group(server);
		stream_append(&b->repl.stream, 1, feed_take(server));
	}
}

static void
apply_as_replica(struct bench *b)
{
	struct reader *r = &b->lcore.primary_link->reader;
	r->in = (struct buffer){b->text, b->len, b->len};
	r->from = 0;
	while (r->from < r->in.len) {
		uint64_t begun = ticks();
		sync_apply(&b->lcore);
		b->serial_ticks += ticks() - begun;
		sync_apply_shares(&b->lcore);
	}
}

/* Returns nanoseconds per write. */
static double
run(struct bench *b, void (*write_all)(struct bench *b))
{
	struct prng prng;
	double best = 1e9;
	prng_seed(&prng, 1);
	b->least_serial_ticks = UINT64_MAX;
	for (uint32_t key = 0; key < b->keys; key += COMMANDS) {
		write_text(b, NULL, key);
		write_all(b);
	}
	for (unsigned i = 0; i < b->slices; i++) {
		write_text(b, &prng, 0);
		b->serial_ticks = 0;
		double begun = now_ns();
		write_all(b);
		double each = (now_ns() - begun) / COMMANDS;
		best = each < best ? each : best;
		if (b->serial_ticks < b->least_serial_ticks)
			b->least_serial_ticks = b->serial_ticks;
	}
	return best;
}

int
main(int argc, char **argv)
{
	static struct bench b;
	b.ticks_per_us = ticks_per_us();
	b.keys = argc > 1 ? (uint32_t)strtoul(argv[1], NULL, 10) : KEYS;
	b.slices = argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : SLICES;
	b.text = malloc((size_t)COMMANDS * COMMAND);
	if (b.keys == 0 || b.slices == 0 || b.text == NULL || !config_init(&b.config) ||
	    !open_node(&b, 1))
		return EXIT_FAILURE;
	pin(0);
	double primary = run(&b, write_as_primary);
	close_node(&b);
	printf("primary, 1 lcore: %.0f ns a write\n", primary);
	for (unsigned lcores = 1; lcores <= LCORES_MAX; lcores++) {
		if (!open_node(&b, lcores))
			return EXIT_FAILURE;
		double replica = run(&b, apply_as_replica);
		printf("replica, %u lcores: %.0f ns a write, %.2f times the primary's rate\n",
		       lcores, replica, primary / replica);
		close_node(&b);
	}
	double serial = (double)b.least_serial_ticks * 1e3 / (double)b.ticks_per_us / COMMANDS;
	printf("its serial part: %.0f ns a write, so at most %.1f times the primary's rate\n",
	       serial, primary / serial);
	config_free(&b.config);
	free(b.text);
	return EXIT_SUCCESS;
}
