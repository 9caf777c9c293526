/* tests/bench/parts.c - compares parts of the node with possible replacements, in nanoseconds of
 * the fastest of ROUNDS rounds.
 *
 *     bench_parts [EAL options: two lcores for hops, -m 1024 for a million keys] -- [KEYS]
 *
 * keys       the store's table and rte_hash: 16-byte keys drawn at random in groups of 16, each
 *            ending with a look at the value
 * hop        mail to another lcore and back, one alone and 16 together; half of the way there and
 *            back, for each
 * lines      one cache line after the other, each named by the last one, anywhere in 128 MB: one
 *            such walk alone and 16 at a time
 * allocator an object of 96 bytes given back and another taken, among as many as there
 * are keys: the arena and malloc
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_eal.h>
#include <rte_hash.h>
#include <rte_launch.h>
#include <rte_lcore.h>
#include <rte_prefetch.h>

#include "app/db/store/entry.h"
#include "app/db/store/keyspace.h"
#include "app/sys/memory/arena.h"
#include "app/sys/threads/ipc/mail.h"
#include "proto/base/prng.h"

#define ROUNDS    5
#define KEYS      1000000u
#define GROUP     16u
#define KEY_LEN   16
#define VALUE_LEN 64
#define OBJECT    96u
#define LINES     (2u << 20)
#define LINE      16u /* numbers in a cache line */
#define STEPS     (1u << 20)
#define HOPS      20000u /* messages to the other lcore and back in a round */
#define NOW_MS    1

struct name {
	uint8_t bytes[KEY_LEN];
};

struct bench {
	struct allocator arena, libc;
	struct prng prng;
	uint32_t keys;
	struct keyspace *store;
	struct rte_hash *hash;
	struct mailboxes *mailboxes;
	uint64_t seen; /* bytes of values, so that reads are not optimized away */
};

static void
name_of(uint32_t number, struct name *out)
{
	char text[KEY_LEN + 1];
	snprintf(text, sizeof(text), "%0*x", KEY_LEN, number);
	memcpy(out->bytes, text, KEY_LEN);
}

static void
draw(struct bench *b, struct name *names)
{
	for (unsigned i = 0; i < GROUP; i++)
		name_of((uint32_t)prng_below(&b->prng, b->keys), &names[i]);
}

/* ---- keys ---- */

static void
find_in_store(struct bench *b, const struct name *names)
{
	struct key keys[GROUP];
	const struct key *group[GROUP];
	for (unsigned i = 0; i < GROUP; i++) {
		group[i] = &keys[i];
		keyspace_key(b->store, (struct span){names[i].bytes, KEY_LEN}, &keys[i]);
		keyspace_prefetch_table(b->store, keys[i].slot);
	}
	keyspace_prefetch(b->store, group, GROUP, 0);
	for (unsigned i = 0; i < GROUP; i++) {
		const struct entry *e = keyspace_find(b->store, &keys[i], NOW_MS);
		b->seen += e != NULL ? entry_value(e).at[0] : 0;
	}
}

static void
find_in_hash(struct bench *b, const struct name *names)
{
	const void *keys[GROUP];
	void *values[GROUP];
	uint64_t hits = 0;
	for (unsigned i = 0; i < GROUP; i++)
		keys[i] = &names[i];
	rte_hash_lookup_bulk_data(b->hash, keys, GROUP, &hits, values);
	for (unsigned i = 0; i < GROUP; i++)
		if (hits >> i & 1)
			rte_prefetch0(values[i]);
	for (unsigned i = 0; i < GROUP; i++)
		b->seen += hits >> i & 1 ? *(const uint8_t *)values[i] : 0;
}

static bool
fill(struct bench *b)
{
	static const uint8_t secret[16] = {1}, value[VALUE_LEN] = {1};
	struct rte_hash_parameters parameters = {.name = "parts",
						 .entries = b->keys,
						 .key_len = KEY_LEN,
						 .socket_id = SOCKET_ID_ANY};
	b->store = keyspace_create(&b->arena, secret, 1);
	b->hash = rte_hash_create(&parameters);
	if (b->store == NULL || b->hash == NULL)
		return false;
	for (uint32_t i = 0; i < b->keys; i++) {
		struct name name;
		struct key key;
		name_of(i, &name);
		keyspace_key(b->store, (struct span){name.bytes, KEY_LEN}, &key);
		void *at = b->arena.alloc(&b->arena, VALUE_LEN);
		if (at == NULL ||
		    keyspace_put(b->store, &key, (struct span){value, VALUE_LEN}, 0) != KEY_OK)
			return false;
		memcpy(at, value, VALUE_LEN);
		if (rte_hash_add_key_data(b->hash, &name, at) < 0)
			b->arena.release(&b->arena, at,
					 VALUE_LEN); /* it may refuse keys before it is full */
	}
	return true;
}

static void
release_hash(struct bench *b)
{
	const void *key;
	void *value;
	uint32_t next = 0;
	while (rte_hash_iterate(b->hash, &key, &value, &next) >= 0)
		b->arena.release(&b->arena, value, VALUE_LEN);
	rte_hash_free(b->hash);
}

/* Without the time that it takes to choose the names. */
static double
time_of_finds(struct bench *b, void (*find)(struct bench *b, const struct name *names))
{
	uint64_t best = UINT64_MAX;
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint64_t spent = 0;
		for (uint32_t done = 0; done < b->keys; done += GROUP) {
			struct name names[GROUP];
			draw(b, names);
			uint64_t begun = rte_rdtsc();
			find(b, names);
			spent += rte_rdtsc() - begun;
		}
		best = spent < best ? spent : best;
	}
	return (double)best * 1e9 / (double)rte_get_tsc_hz() / b->keys;
}

/* ---- lines ---- */

/* Makes one circle of all lines, in any order (Sattolo). */
static void
tie_lines(struct bench *b, uint32_t *lines)
{
	for (uint32_t i = 0; i < LINES; i++)
		lines[(size_t)i * LINE] = i;
	for (uint32_t i = LINES - 1; i > 0; i--) {
		uint32_t *other = &lines[prng_below(&b->prng, i) * LINE], last = *other;
		*other = lines[(size_t)i * LINE];
		lines[(size_t)i * LINE] = last;
	}
}

static double
cycles_of_line(struct bench *b, const uint32_t *lines, unsigned together)
{
	uint64_t best = UINT64_MAX;
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint32_t at[GROUP];
		for (unsigned i = 0; i < GROUP; i++)
			at[i] = (uint32_t)prng_below(&b->prng, LINES);
		uint64_t begun = rte_rdtsc();
		for (uint32_t step = 0; step < STEPS / together; step++)
			for (unsigned i = 0; i < together; i++)
				at[i] = lines[(size_t)at[i] * LINE];
		uint64_t spent = rte_rdtsc() - begun;
		best = spent < best ? spent : best;
		for (unsigned i = 0; i < GROUP; i++)
			b->seen += at[i];
	}
	return (double)best / STEPS;
}

static void
measure_lines(struct bench *b)
{
	size_t size = (size_t)LINES * LINE * sizeof(uint32_t);
	uint32_t *lines = b->arena.alloc(&b->arena, size);
	if (lines == NULL) {
		puts("lines: no memory");
		return;
	}
	tie_lines(b, lines);
	printf("lines: alone %.0f cycles, ", cycles_of_line(b, lines, 1));
	printf("16 together %.0f each\n", cycles_of_line(b, lines, GROUP));
	b->arena.release(&b->arena, lines, size);
}

/* ---- hop ---- */

/* Sends every mail back, until one has b != 0. */
static int
echo(void *bench)
{
	struct bench *b = bench;
	for (bool over = false; !over;) {
		struct mail mails[GROUP];
		unsigned n = mail_receive(b->mailboxes, 1, mails, GROUP);
		for (unsigned i = 0; i < n; i++) {
			(void)mail_send(b->mailboxes, 1, 0, MAIL_REPLIES, mails[i].a, 0);
			over |= mails[i].b != 0;
		}
	}
	return 0;
}

static double
time_of_hop(struct bench *b, unsigned together)
{
	uint64_t best = UINT64_MAX;
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint64_t begun = rte_rdtsc();
		for (unsigned i = 0; i < HOPS / together; i++) {
			struct mail mails[GROUP];
			for (unsigned k = 0; k < together; k++)
				(void)mail_send(b->mailboxes, 0, 1, MAIL_CALLS, k, 0);
			for (unsigned back = 0; back < together;)
				back += mail_receive(b->mailboxes, 0, mails, GROUP);
		}
		uint64_t spent = rte_rdtsc() - begun;
		best = spent < best ? spent : best;
	}
	return (double)best * 1e9 / (double)rte_get_tsc_hz() / HOPS / 2;
}

static bool
measure_hops(struct bench *b)
{
	static struct idle idles[2];
	struct idle *const both[] = {&idles[0], &idles[1]};
	unsigned other = rte_get_next_lcore(-1, 1, 0);
	b->mailboxes = mailboxes_create(0, 2, both);
	if (b->mailboxes == NULL || rte_eal_remote_launch(echo, b, other) != 0)
		return false;
	printf("hop: alone %.0f ns, ", time_of_hop(b, 1));
	printf("16 together %.0f ns each\n", time_of_hop(b, GROUP));
	(void)mail_send(b->mailboxes, 0, 1, MAIL_CALLS, 0, 1);
	rte_eal_mp_wait_lcore();
	mailboxes_destroy(b->mailboxes);
	return true;
}

/* ---- allocator ---- */

static double
time_of_pair(struct bench *b, struct allocator *a)
{
	void **objects = calloc(b->keys, sizeof(*objects));
	uint64_t best = UINT64_MAX;
	for (uint32_t i = 0; objects != NULL && i < b->keys; i++)
		objects[i] = a->alloc(a, OBJECT);
	for (unsigned round = 0; objects != NULL && round < ROUNDS; round++) {
		uint64_t begun = rte_rdtsc();
		for (uint32_t i = 0; i < b->keys; i++) {
			uint32_t at = (uint32_t)prng_below(&b->prng, b->keys);
			a->release(a, objects[at], OBJECT);
			objects[at] = a->alloc(a, OBJECT);
		}
		uint64_t spent = rte_rdtsc() - begun;
		best = spent < best ? spent : best;
	}
	for (uint32_t i = 0; objects != NULL && i < b->keys; i++)
		a->release(a, objects[i], OBJECT);
	free(objects);
	return (double)best * 1e9 / (double)rte_get_tsc_hz() / b->keys;
}

int
main(int argc, char **argv)
{
	static struct bench b;
	int used = rte_eal_init(argc, argv);
	if (used < 0)
		return EXIT_FAILURE;
	b.keys = argc > used + 1 ? (uint32_t)strtoul(argv[used + 1], NULL, 10) : KEYS;
	prng_seed(&b.prng, 1);
	allocator_init_libc(&b.libc);
	if (b.keys < GROUP || arena_allocator_init(&b.arena, 0, 0) < 0 || !fill(&b)) {
		fputs("bench_parts: no memory for so many keys: see its first lines\n", stderr);
		return EXIT_FAILURE;
	}
	printf("keys: store %.0f ns, ", time_of_finds(&b, find_in_store));
	printf("rte_hash %.0f ns a lookup among %u\n", time_of_finds(&b, find_in_hash), b.keys);
	printf("allocator: arena %.0f ns, ", time_of_pair(&b, &b.arena));
	printf("malloc %.0f ns for 96 bytes back and 96 taken\n", time_of_pair(&b, &b.libc));
	measure_lines(&b);
	bool good = rte_lcore_count() < 2 || measure_hops(&b);
	release_hash(&b);
	rte_eal_cleanup();
	return good && b.seen > 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
