/* tests/unit/app/db/exec/test_timing.c - calls of a group share readings of the clock, and SLOWLOG
 * and INFO commandstats still say what each command has cost. */
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define GROUP_MAX 16

static uint64_t now_us = 1000, look_us; /* look_us: what each look at the clock takes */
static unsigned looks;

static uint64_t
look(void)
{
	looks++;
	now_us += look_us;
	return now_us * 1000;
}

struct costly { /* a request, and what it costs */
	const char *text;
	uint64_t us;
};

struct costly_writer {
	struct resp_writer w; /* must be first */
	uint64_t us;
	uint8_t bytes[RESP_ROOM_MAX];
};

/* A command has cost what it costs when it writes its reply. */
static bool
room(struct resp_writer *w, size_t need)
{
	struct costly_writer *c = (struct costly_writer *)w;
	(void)need;
	now_us += c->us;
	c->us = 0;
	w->at = c->bytes;
	w->end = c->bytes + sizeof(c->bytes);
	return true;
}

static struct server_fixture *
open_with_clock(const char *slower_than)
{
	struct server_fixture *d = server_fixture_open(1);
	char text[64];
	d->group.servers[0]->hooks.process.ticks = look;
	d->group.servers[0]->hooks.process.ticks_per_us = 1000;
	say(d, "SET key value");
	snprintf(text, sizeof(text), "CONFIG SET slowlog-log-slower-than %s", slower_than);
	say(d, text);
	say(d, "CONFIG RESETSTAT");
	return d;
}

static void
run_group(struct server_fixture *d, const struct costly *requests, unsigned count)
{
	static const struct resp_sink sink = {room, NULL};
	struct span words[GROUP_MAX][5];
	struct call calls[GROUP_MAX];
	ck_assert_uint_le(count, GROUP_MAX);
	for (unsigned i = 0; i < count; i++) {
		uint32_t argc = 0;
		for (const char *at = requests[i].text; *at != '\0'; at += *at == ' ') {
			size_t len = strcspn(at, " ");
			words[i][argc++] = (struct span){(const uint8_t *)at, len};
			at += len;
		}
		calls[i] = (struct call){.session = &d->session, .argv = words[i], .argc = argc};
		call_identify(d->group.servers[0], &calls[i]);
		calls[i].grouped = true;
	}
	for (unsigned i = 0; i < count; i++) {
		struct costly_writer out = {.w = {.sink = &sink, .protocol = 2},
					    .us = requests[i].us};
		call_execute(d->group.servers[0], &calls[i], &out.w);
	}
	call_end_group(d->group.servers[0]);
}

START_TEST(equal_calls_read_the_clock_twice_and_each_counts_with_its_share)
{
	static const struct costly requests[] = {
		{"GET key", 1},   {"GET nokey", 2}, {"GET key", 6},
		{"SET key v", 4}, {"SET key w", 8},
	};
	struct server_fixture *d = open_with_clock("10000");
	looks = 0;
	run_group(d, requests, 5);
	ck_assert_uint_eq(looks, 3); /* before them, between GET and SET, behind them */
	now_us += 1000000;           /* between two groups nobody works */
	run_group(d, requests, 3);
	const char *info = say(d, "INFO commandstats latencystats");
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_get:calls=6,usec=18,usec_per_call=3.00,"));
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_set:calls=2,usec=12,usec_per_call=6.00,"));
	ck_assert_ptr_nonnull(strstr(info, "latency_percentiles_usec_get:p50=3."));
	server_fixture_close(d);
}
END_TEST

START_TEST(set_is_timed_with_its_neighbours_only_if_its_option_is_a_ttl)
{
	static const struct costly requests[] = {
		{"SET key v", 1},        {"SET key v EX 10", 1},  {"SET key v px 10", 1},
		{"SET key v XX GET", 1}, {"SET key v IFEQ v", 1},
	};
	struct server_fixture *d = open_with_clock("10000");
	looks = 0;
	run_group(d, requests, 3);
	ck_assert_uint_eq(looks, 2);
	run_group(d, requests + 3, 2);
	ck_assert_uint_eq(looks, 2 + 3);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_slow_command_among_quick_ones_is_found_with_its_own_time)
{
	static const struct costly requests[] = {
		{"GET key", 3}, {"GET key", 3},       {"STRLEN key", 20000},
		{"GET key", 3}, {"ECHO hello", 9999},
	};
	struct server_fixture *d = open_with_clock("10000");
	run_group(d, requests, 5);
	ck_assert_str_eq(say(d, "SLOWLOG LEN"), ":1\r\n");
	ck_assert_ptr_nonnull(
		strstr(say(d, "SLOWLOG GET"), "\r\n:20000\r\n*2\r\n$6\r\nSTRLEN\r\n$3\r\nkey\r\n"));
	server_fixture_close(d);
}
END_TEST

/* Who asks for commands of 5 us hears of each GET that took so long, and of no other. */
START_TEST(with_a_small_limit_each_call_is_timed_by_itself)
{
	static const struct costly requests[] = {
		{"GET a", 4},
		{"GET b", 5},
		{"GET c", 4},
		{"GET d", 4},
	};
	struct server_fixture *d = open_with_clock("5");
	run_group(d, requests, 4);
	ck_assert_str_eq(say(d, "SLOWLOG LEN"), ":1\r\n");
	ck_assert_ptr_nonnull(
		strstr(say(d, "SLOWLOG GET"), "\r\n:5\r\n*2\r\n$3\r\nGET\r\n$1\r\nb\r\n"));
	server_fixture_close(d);
}
END_TEST

/* The host has taken the core away: redis-server, too, tells that of the command that ran. */
START_TEST(a_pause_of_the_machine_is_told_of_a_call_that_it_met)
{
	static const struct costly requests[] = {
		{"GET key", 3},
		{"GET key", 30000},
	};
	struct server_fixture *d = open_with_clock("10000");
	say(d, "CONFIG SET latency-monitor-threshold 20");
	run_group(d, requests, 2);
	ck_assert_ptr_nonnull(strstr(say(d, "SLOWLOG GET"), "\r\n:30003\r\n*2\r\n$3\r\nGET\r\n"));
	ck_assert_ptr_nonnull(strstr(say(d, "LATENCY LATEST"), "fast-command"));
	server_fixture_close(d);
}
END_TEST

/* redis-server 7.0.15 tells of a script's commands, too, each with its own time and before the
 * script: call() in server.c. */
START_TEST(each_slow_command_of_a_script_is_told_of)
{
	struct server_fixture *d = open_with_clock("10000");
	look_us = 10000;
	say(d, "EVAL for\ti=1,3\tdo\tredis.call('incr','n')\tend 0");
	look_us = 0;
	ck_assert_str_eq(say(d, "SLOWLOG LEN"), ":4\r\n");
	const char *at = say(d, "SLOWLOG GET");
	ck_assert_ptr_nonnull(at = strstr(at, "\r\n$4\r\nEVAL\r\n"));
	for (unsigned i = 0; i < 3; i++)
		ck_assert_ptr_nonnull(at = strstr(at + 1, "\r\n:10000\r\n*2\r\n$4\r\nincr\r\n"));
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("timing", equal_calls_read_the_clock_twice_and_each_counts_with_its_share,
			 set_is_timed_with_its_neighbours_only_if_its_option_is_a_ttl,
			 a_slow_command_among_quick_ones_is_found_with_its_own_time,
			 with_a_small_limit_each_call_is_timed_by_itself,
			 a_pause_of_the_machine_is_told_of_a_call_that_it_met,
			 each_slow_command_of_a_script_is_told_of);
}
