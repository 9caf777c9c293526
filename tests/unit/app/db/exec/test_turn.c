/* tests/unit/app/db/exec/test_turn.c - the length of the quantum, and of the jobs' shares. */
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define PER_US  UINT64_C(1000)
#define QUANTUM (QUANTUM_US * PER_US)

static struct server_fixture *d;
static uint64_t now, ticks_per_unit;

static struct server *
server(void)
{
	return d->group.servers[0];
}

static uint64_t
ticks_after_work(void)
{
	return now +
	       ticks_per_unit * (keyspace_counters(server()->keys)->work + server()->turn.units);
}

static void
open_server(void)
{
	d = server_fixture_open(1);
	now = ticks_per_unit = 0;
	server()->hooks.process.ticks = ticks_after_work;
	server()->hooks.process.ticks_per_us = PER_US;
}

static uint64_t
quantum_after(unsigned sends, uint64_t ticks)
{
	for (unsigned i = 0; i < sends; i++)
		turn_note_send(server(), ticks);
	return turn_quantum(server());
}

START_TEST(only_frames_that_are_all_slow_lengthen_the_quantum)
{
	open_server();
	ck_assert_uint_eq(quantum_after(1000, PER_US / 4), QUANTUM);
	ck_assert_uint_eq(quantum_after(10, 5000 * PER_US), QUANTUM);
	ck_assert_uint_eq(quantum_after(1000, 4 * PER_US), 32 * PER_US);
	ck_assert_uint_eq(quantum_after(1000, 5000 * PER_US), QUANTUM_MAX_US * PER_US);
	ck_assert_uint_eq(quantum_after(1, PER_US / 4), QUANTUM);
	server_fixture_close(d);
}
END_TEST

/* Returns the share of each job in a turn whose commands take so long. The jobs use it up. */
static uint64_t
job_us_after(uint64_t commands_us, unsigned jobs)
{
	turn_begin(server(), now);
	turn_mark_at(server(), PHASE_COMMAND, now += commands_us * PER_US);
	uint64_t ticks = turn_job_ticks(server());
	now += jobs * ticks;
	turn_settle(server(), (struct turn_jobs){.behind = jobs});
	return ticks / PER_US;
}

START_TEST(jobs_divide_a_quantum_or_the_time_of_the_commands)
{
	open_server();
	ck_assert_uint_eq(job_us_after(0, 2), QUANTUM_US);
	ck_assert_uint_eq(job_us_after(1, 2), QUANTUM_US / 2);
	ck_assert_uint_eq(job_us_after(60, 2), 30);
	server_fixture_close(d);
}
END_TEST

START_TEST(an_old_debt_is_paid_a_quantum_at_a_time)
{
	open_server();
	job_us_after(0, 1);
	ck_assert_uint_eq(job_us_after(JOBS_US + 100 * QUANTUM_US, 1), JOBS_US);
	for (unsigned i = 0; i < 100; i++)
		ck_assert_uint_eq(job_us_after(20, 1), 20 + QUANTUM_US);
	ck_assert_uint_eq(job_us_after(20, 1), 20);
	server_fixture_close(d);
}
END_TEST

static unsigned
long_calls_in_a_turn(uint64_t ticks_of_each)
{
	unsigned calls = 0;
	for (turn_begin(server(), now); !turn_is_full(server()); calls++) {
		turn_note_long_call(server());
		turn_mark_at(server(), PHASE_COMMAND, now += ticks_of_each);
	}
	return calls;
}

START_TEST(long_calls_end_with_the_quantum_unless_they_are_quick)
{
	open_server();
	ck_assert_uint_eq(long_calls_in_a_turn(100 * PER_US), 1);
	ck_assert_uint_eq(long_calls_in_a_turn(3 * PER_US), QUANTUM_US / 3 + 1);
	ck_assert_uint_eq(long_calls_in_a_turn(PER_US), 4 * QUANTUM_US);
	server_fixture_close(d);
}
END_TEST

static unsigned
group_after_calls_of(uint64_t ticks_of_each)
{
	unsigned calls = 1;
	long_calls_in_a_turn(ticks_of_each);
	turn_begin(server(), now);
	while (calls < CALL_GROUP_MAX && !turn_is_filled_by(server(), calls))
		calls++;
	return calls;
}

START_TEST(a_group_has_only_as_many_long_calls_as_will_run)
{
	open_server();
	ck_assert_uint_eq(group_after_calls_of(100 * PER_US), 1);
	ck_assert_uint_eq(group_after_calls_of(3 * PER_US), long_calls_in_a_turn(3 * PER_US));
	ck_assert_uint_eq(group_after_calls_of(PER_US), CALL_GROUP_MAX);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_slow_call_begins_only_if_half_of_it_fits)
{
	open_server();
	const struct call scan = {.session = &(struct session){0},
				  .command = command_lookup(server(), SPAN("scan"))};
	for (uint64_t us = 6; us <= 8; us += 2) {
		turn_begin(server(), now);
		turn_mark_call(server(), &scan, us * PER_US, now += us * PER_US);
		ck_assert_uint_eq(turn_is_spent(server()), us + us / 2 > QUANTUM_US);
	}
	server_fixture_close(d);
}
END_TEST

static void
fill(const char *options)
{
	char words[64];
	for (unsigned i = 0; i < 20000; i++) {
		snprintf(words, sizeof(words), "SET key:%u v%s", i, options);
		ck_assert_str_eq(say(d, words), "+OK\r\n");
	}
}

/* Runs turns until no housekeeping is behind. A unit takes 0.1 us, about as a key does. */
static void
expect_short_turns(void)
{
	unsigned turns = 0;
	ticks_per_unit = PER_US / 10;
	do {
		uint64_t began = ticks_after_work();
		turn_begin(server(), began);
		server_tick(server(), 0);
		ck_assert_uint_le(ticks_after_work() - began, 2 * QUANTUM);
		turn_settle(server(), (struct turn_jobs){.behind = server_is_behind(server())});
	} while (server_is_behind(server()) && ++turns < 100000);
	ck_assert(turns > 1 && !server_is_behind(server()));
}

START_TEST(expiry_takes_a_quantum_in_each_turn)
{
	open_server();
	fill(" PX 100");
	server_set_time(server(), d->unix_ms + 1000, d->now_us + 1000000);
	expect_short_turns();
	ck_assert_uint_eq(server()->counters.expired_keys, 20000);
	server_fixture_close(d);
}
END_TEST

START_TEST(freeing_takes_a_quantum_in_each_turn)
{
	open_server();
	fill("");
	ck_assert_str_eq(say(d, "FLUSHALL ASYNC"), "+OK\r\n");
	expect_short_turns();
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("turn", only_frames_that_are_all_slow_lengthen_the_quantum,
			 jobs_divide_a_quantum_or_the_time_of_the_commands,
			 an_old_debt_is_paid_a_quantum_at_a_time,
			 long_calls_end_with_the_quantum_unless_they_are_quick,
			 a_group_has_only_as_many_long_calls_as_will_run,
			 a_slow_call_begins_only_if_half_of_it_fits,
			 expiry_takes_a_quantum_in_each_turn, freeing_takes_a_quantum_in_each_turn);
}
