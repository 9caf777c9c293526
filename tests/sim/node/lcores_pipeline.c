/* tests/sim/node/lcores_pipeline.c - cases of pipelines, and of clients whose commands run in one
 * group. They stop lcores, so redis-server cannot run them, but every reply is the one that it
 * gives. */
#include <stdio.h>
#include <string.h>

#include "tests/sim/node/env.h"
#include "tests/sim/node/lcores.h"

#define TEXT_MAX 8192
#define PIPELINE 600u

void
send_increments(struct caller *c, unsigned rounds)
{
	for (unsigned i = 0; i < rounds * KEY_NAMES; i++)
		caller_say(c, "INCR %s", key_name(i % KEY_NAMES + 1));
}

void
hear_increments(struct caller *c, unsigned before, unsigned rounds)
{
	struct answer answer;
	for (unsigned i = 0; i < rounds * KEY_NAMES; i++) {
		caller_hear(c, &answer);
		expect(answer.kind == ANSWER_NUMBER && answer.number == before + i / KEY_NAMES + 1,
		       "reply %u is %ld, %s", i, answer.number, answer.text);
	}
}

/* ---- groups ---- */

/* The two clients' commands arrive in one turn of their lcore. */
static void
say_together(struct host *host, struct caller c[2], const char *first, const char *second)
{
	freeze(host, HOME, true);
	caller_say(&c[0], "%s %s", first, key_name(3));
	caller_say(&c[1], "%s %s", second, key_name(3));
	pass(QUICK_US);
	freeze(host, HOME, false);
}

void
clients_share_a_group_and_keep_their_sessions(struct host *host)
{
	const struct serve_counters *counters = &serve_of(host, HOME)->counters;
	struct caller c[2];
	struct answer answer;
	char text[TEXT_MAX];
	dial(&c[0], host, HOME);
	dial(&c[1], host, HOME);
	caller_ask(&c[1], &answer, "HELLO 3 SETNAME second");
	caller_ask(&c[0], &answer, "CLIENT SETNAME first");
	caller_ask(&c[0], &answer, "CONFIG SET slowlog-log-slower-than 0");
	uint64_t groups = counters->batches;
	say_together(host, c, "GET", "HGETALL");
	size_t len = caller_read(&c[0], text, sizeof(text), SOON_US);
	expect(len == 5 && memcmp(text, "$-1\r\n", 5) == 0, "no null of RESP2");
	len = caller_read(&c[1], text, sizeof(text), SOON_US);
	expect(len == 4 && memcmp(text, "%0\r\n", 4) == 0, "no map of RESP3");
	expect(counters->batches == groups + 1, "they did not run in one group");
	caller_say(&c[0], "SLOWLOG GET 2");
	pass(SOON_US);
	text[caller_read(&c[0], text, sizeof(text) - 1, SOON_US)] = '\0';
	const char *second = strstr(text, "second");
	expect(second != NULL && strstr(second, "first") != NULL, "SLOWLOG has %s", text);
	caller_say(&c[0], "CLIENT LIST");
	pass(SOON_US);
	text[caller_read(&c[0], text, sizeof(text) - 1, SOON_US)] = '\0';
	expect(strstr(text, "cmd=hgetall") != NULL, "CLIENT LIST has %s", text);
}

void
paused_write_does_not_stop_its_group(struct host *host)
{
	struct caller c[2];
	struct answer answer;
	dial(&c[0], host, HOME);
	dial(&c[1], host, HOME);
	caller_ask(&c[0], &answer, "CLIENT PAUSE 500 WRITE");
	say_together(host, c, "INCR", "GET");
	expect_reply(&c[1], NULL);
	expect_reply(&c[0], "1");
}

/* ---- pipelines ---- */

void
a_pipeline_needs_no_other_lcore(struct host *host)
{
	struct caller c;
	dial(&c, host, HOME);
	freeze(host, 3, true);
	uint64_t round_trips = round_trips_of(host);
	send_increments(&c, PIPELINE / KEY_NAMES);
	hear_increments(&c, 0, PIPELINE / KEY_NAMES);
	expect(round_trips_of(host) == round_trips, "%lu round trips for %u commands",
	       round_trips_of(host) - round_trips, PIPELINE);
}

void
reads_stay_behind_a_paused_write(struct host *host)
{
	struct caller c, admin;
	struct answer answer;
	dial(&c, host, HOME);
	dial(&admin, host, 1);
	caller_ask(&admin, &answer, "CLIENT PAUSE 5000 WRITE");
	caller_say(&c, "INCR %s", key_name(3));
	for (unsigned i = 0; i < 2 * CALL_GROUP_MAX; i++)
		caller_say(&c, "GET %s", key_name(3));
	expect_silence(&c, "a paused pipeline");
	expect_value(&admin, key_name(3), NULL);
	caller_ask(&admin, &answer, "CLIENT UNPAUSE");
	for (unsigned i = 0; i <= 2 * CALL_GROUP_MAX; i++)
		expect_reply(&c, "1");
}

/* The paused write is dropped, so none of those behind it may run either. */
void
client_of_a_paused_pipeline_may_leave(struct host *host)
{
	struct caller c, admin;
	struct answer id, answer;
	dial(&admin, host, 1);
	for (enum leaving how = 0; how < LEAVINGS; how++) {
		dial(&c, host, HOME);
		caller_ask(&c, &id, "CLIENT ID");
		caller_ask(&admin, &answer, "CLIENT PAUSE 5000 WRITE");
		send_increments(&c, CALL_GROUP_MAX);
		pass(QUICK_US);
		leave(&c, &admin, how, id.number);
		if (how == IS_KILLED)
			expect_reply(&admin, "1");
		pass(SOON_US);
		expect(clients_of(host) == 1, "it stays a client until the pause ends");
		caller_ask(&admin, &answer, "CLIENT UNPAUSE");
		pass(SOON_US);
		for (unsigned i = 1; i <= KEY_NAMES; i++)
			expect_value(&admin, key_name(i), NULL);
		caller_hang_up(&c);
	}
}

/* ---- the order of effects ---- */

void
expect_first_before_second(struct caller *c, const char *who)
{
	char text[1024];
	size_t len = 0, n;
	while ((n = caller_read(c, text + len, sizeof(text) - 1 - len, SOON_US)) > 0)
		len += n;
	text[len] = '\0';
	const char *first = strstr(text, "first");
	expect(first != NULL && strstr(first, "second") != NULL, "%s gets %s", who, text);
}

void
effects_keep_the_order_of_a_pipeline(struct host *host)
{
	struct caller replica, monitor, c;
	struct answer answer;
	follow(&replica, host, 1);
	dial(&c, host, HOME);
	dial(&monitor, host, 1);
	caller_ask(&monitor, &answer, "MONITOR");
	env_preempt_after_mail(host->tasks[HOME]);
	send_text(&c, "SET %s first\r\nSET %s second\r\n", key_name(2), key_name(3));
	expect_first_before_second(&replica, "the replica");
	expect_first_before_second(&monitor, "the monitor");
}
