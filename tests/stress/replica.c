/* tests/stress/replica.c - threads apply one stream together while they read its keys (batch.h). */
#include <pthread.h>
#include <sched.h>

#include "app/db/exec/replay/batch.h"
#include "proto/base/number.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define LCORES   3u
#define COUNTERS 150u
#define ROUNDS   150u

static struct server_fixture *fixture;
static struct allocator allocators[LCORES];
static struct applier applier;
static struct batch batch;
static pthread_t threads[LCORES];
static _Atomic bool stops;
static uint8_t text[4u << 20];
static size_t len;

/* With this clock some long commands seem slow, and their shares change hands. */
static uint64_t
uneven_ticks(void)
{
	static thread_local uint64_t readings;
	readings++;
	return readings + readings / 32 * 500;
}

static void
begin(void *(*lcore)(void *member))
{
	for (unsigned i = 0; i < LCORES; i++)
		allocator_init_libc(&allocators[i]);
	fixture = server_fixture_open_with(LCORES, allocators);
	for (unsigned i = 0; i < LCORES; i++) {
		fixture->group.servers[i]->hooks.process.ticks = uneven_ticks;
		fixture->group.servers[i]->hooks.process.ticks_per_us = 1;
	}
	stops = false;
	for (unsigned i = 1; i < LCORES; i++)
		ck_assert_int_eq(
			pthread_create(&threads[i], NULL, lcore, fixture->group.servers[i]), 0);
}

static void
stop(void)
{
	stops = true;
	for (unsigned i = 1; i < LCORES; i++)
		pthread_join(threads[i], NULL);
}

static void
end(void)
{
	size_t used = 0;
	server_fixture_close(fixture);
	for (unsigned i = 0; i < LCORES; i++)
		used += allocators[i].used;
	ck_assert_uint_eq(used, 0);
}

static void
lock_key(struct server *server, const char *name)
{
	while (!server_lock(server, slot_of(name)))
		if (!batch_run_share(&batch, server))
			sched_yield();
}

static int64_t
value_of(struct server *server, const char *name)
{
	struct key key;
	int64_t value = 0;
	keyspace_select(server_keys(server), 0);
	keyspace_key(server_keys(server), span_of(name), &key);
	const struct entry *e = keyspace_find(server_keys(server), &key, 0);
	ASSERT(e == NULL || number_parse(entry_value(e).at, entry_value(e).len, &value));
	return value;
}

static int64_t
read_counter(struct server *server, unsigned number)
{
	char name[16];
	snprintf(name, sizeof(name), "c%u", number);
	lock_key(server, name);
	int64_t value = value_of(server, name);
	server_unlock(server);
	return value;
}

static void
expect_equal(struct server *server, const char *one, const char *other)
{
	lock_key(server, one);
	if (server_lock(server, slot_of(other)))
		ASSERT(value_of(server, one) == value_of(server, other));
	server_unlock(server);
}

static void *
read_and_apply(void *server)
{
	while (!stops) {
		unsigned later = 1 + (unsigned)prng_below(server_prng(server), COUNTERS - 1);
		int64_t newer = read_counter(server, later);
		unsigned earlier = (unsigned)prng_below(server_prng(server), later);
		ASSERT(read_counter(server, earlier) >= newer);
		expect_equal(server, "debit", "credit");
		expect_equal(server, "left", "right");
		if (!batch_run_share(&batch, server))
			sched_yield();
	}
	return NULL;
}

static enum verdict
judge(void *owner, const struct call *call)
{
	(void)owner;
	return call_is(call, "multi") || call_is(call, "exec") ? VERDICT_SKIP : VERDICT_RUN;
}

static bool
forgive(void *owner, const struct call *call, const char *error)
{
	(void)owner, (void)call;
	return strcmp(error, "ERR no such key") == 0;
}

static uint32_t
delegate(void *reader)
{
	return batch_begin(&batch, &applier, reader);
}

/* The commands are separated by semicolons. # stands for the number, and ? for a random digit. */
static void
write_commands(const char *form, unsigned number, struct prng *prng)
{
	char line[256], *rest = line, *command, *word;
	for (size_t at = 0; *form != '\0'; form++)
		at += (size_t)(*form == '#' ? sprintf(line + at, "%u", number)
			       : *form == '?'
				       ? sprintf(line + at, "%u", (unsigned)prng_below(prng, 10))
				       : sprintf(line + at, "%c", *form));
	while ((command = strsep(&rest, ";")) != NULL) {
		unsigned count = 1;
		for (const char *at = command; *at != '\0'; at++)
			count += *at == ' ';
		len += (size_t)sprintf((char *)text + len, "*%u\r\n", count);
		while ((word = strsep(&command, " ")) != NULL)
			len += (size_t)sprintf((char *)text + len, "$%zu\r\n%s\r\n", strlen(word),
					       word);
	}
}

/* Each round raises the counters in their order. The lists depend on the order of all the rest. */
static void
write_stream(void)
{
	static const char *const forms[] = {
		"MULTI;INCR debit;RPUSH l? #;LTRIM l? -50 -1;INCR credit;EXEC",
		"MSET left # right #",
		"RPUSH l? # ?",
		"RPUSH l? ?;LMOVE l? l? LEFT RIGHT",
		"LREM l? 1 ?",
		"RENAME l? m?;COPY m? l? REPLACE",
		"SELECT 1;RPUSH l? #;SELECT 0",
		"PUBLISH l? #",
	};
	struct prng prng;
	prng_seed(&prng, 1);
	len = 0;
	for (unsigned i = 0; i < ROUNDS * COUNTERS; i++) {
		write_commands("INCRBY c# 1", i % COUNTERS, &prng);
		if (prng_below(&prng, 5) == 0)
			write_commands(forms[prng_below(&prng, sizeof(forms) / sizeof(forms[0]))],
				       i, &prng);
	}
}

static void
apply_stream(struct server *server, struct replay_plan *plan)
{
	static const struct applier_rules rules = {
		.judge = judge, .forgive = forgive, .delegate = delegate};
	int64_t db = 0;
	struct reader reader = {.server = server, .in = {text, len, len}};
	applier_begin(&applier, &rules, &reader, &db);
	if (plan != NULL)
		applier_use_plan(&applier, plan);
	while (reader.from < len) {
		if (!batch_is_open(&batch)) {
			ASSERT(applier_run(&applier, &reader, 0) < REPLAY_BARRIER);
			sched_yield();
		} else if (batch_is_done(&batch)) {
			ASSERT(batch_end(&batch, &applier, &reader));
		} else {
			applier_parse(&applier, &reader);
			if (!batch_run_share(&batch, server))
				sched_yield();
		}
	}
}

START_TEST(readers_see_the_order_of_the_stream_and_the_end_is_that_of_one_thread)
{
	static struct replay_plan plan;
	write_stream();
	struct server_fixture *alone = server_fixture_open(1);
	apply_stream(alone->group.servers[0], NULL);
	begin(read_and_apply);
	apply_stream(fixture->group.servers[0], &plan);
	stop();
	for (unsigned i = 0; i < COUNTERS; i++)
		ck_assert_int_eq(read_counter(fixture->group.servers[0], i), ROUNDS);
	ck_assert_str_eq(say(fixture, "DEBUG DIGEST"), say(alone, "DEBUG DIGEST"));
	ck_assert(fixture->reply[0] == '+');
	ck_assert_uint_gt(batch.commands, 0);
	server_fixture_close(alone);
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("replica",
			 readers_see_the_order_of_the_stream_and_the_end_is_that_of_one_thread);
}
