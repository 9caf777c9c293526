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
static struct batch batch;
static pthread_t threads[LCORES];
static _Atomic bool stops;
static uint8_t text[4u << 20];
static size_t len;

static void
begin(void *(*lcore)(void *member))
{
	for (unsigned i = 0; i < LCORES; i++)
		allocator_init_libc(&allocators[i]);
	fixture = server_fixture_open_with(LCORES, allocators);
	stops = false;
	for (unsigned i = 1; i < LCORES; i++)
		ck_assert_int_eq(
			pthread_create(&threads[i], NULL, lcore, fixture->group.members[i]), 0);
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

static int64_t
read_counter(struct server *server, unsigned number)
{
	char name[16];
	struct key key;
	int64_t value = 0;
	snprintf(name, sizeof(name), "c%03u", number);
	keyspace_key(server_keys(server), span_of(name), &key);
	while (!server_lock(server, key.slot))
		if (!batch_run_share(&batch, server))
			sched_yield();
	const struct entry *e = keyspace_find(server_keys(server), &key, 0);
	ASSERT(e == NULL || number_parse(entry_value(e).at, entry_value(e).len, &value));
	server_unlock(server);
	return value;
}

static void *
read_and_apply(void *server)
{
	while (!stops) {
		unsigned later = 1 + (unsigned)prng_below(server_prng(server), COUNTERS - 1);
		int64_t newer = read_counter(server, later);
		unsigned earlier = (unsigned)prng_below(server_prng(server), later);
		ASSERT(read_counter(server, earlier) >= newer);
		if (!batch_run_share(&batch, server))
			sched_yield();
	}
	return NULL;
}

static enum verdict
judge(void *applier, const struct call *call)
{
	(void)applier, (void)call;
	return VERDICT_RUN;
}

static bool
delegate(void *applier)
{
	return batch_begin(&batch, applier, fixture->group.members[0]);
}

START_TEST(no_reader_sees_a_later_write_without_an_earlier_one)
{
	static const struct applier_rules rules = {.judge = judge, .delegate = delegate};
	static struct applier applier;
	int64_t db = 0;
	len = 0;
	for (unsigned i = 0; i < ROUNDS * COUNTERS; i++)
		len += (size_t)sprintf((char *)text + len,
				       "*3\r\n$6\r\nINCRBY\r\n$4\r\nc%03u\r\n$1\r\n1\r\n",
				       i % COUNTERS);
	begin(read_and_apply);
	struct server *server = fixture->group.members[0];
	struct reader reader = {.server = server, .in = {text, len, len}};
	applier_begin(&applier, &rules, &applier, &db);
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
	stop();
	for (unsigned i = 0; i < COUNTERS; i++)
		ck_assert_int_eq(read_counter(server, i), ROUNDS);
	ck_assert_uint_gt(batch.commands, 0);
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("replica", no_reader_sees_a_later_write_without_an_earlier_one);
}
