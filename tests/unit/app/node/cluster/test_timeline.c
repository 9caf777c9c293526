/* tests/unit/app/node/cluster/test_timeline.c - the cause and the steps of each kind of
 * promotion. */
#include <stdlib.h>
#include <string.h>

#include "app/db/exec/text.h"
#include "app/node/cluster/timeline.h"
#include "cluster/core/view.h"
#include "tests/unit/runner.h"

#define NODES    16
#define START_MS 100000
#define EPOCH    7

static struct timeline timeline;
static struct cluster *view;
static uint32_t primary, other;
static uint64_t now_us;

static uint32_t
add_primary(char letter)
{
	struct node_id id;
	memset(id.bytes, letter, sizeof(id.bytes));
	return view_add(view, &id, NODE_PRIMARY);
}

static void
fresh(void)
{
	struct cluster_config settings = {.node_timeout_ms = 1000, .port = 6379, .ip = "10.0.0.1"};
	free(view);
	view = cluster_format(aligned_alloc(64, (cluster_size(NODES) + 63) / 64 * 64), NODES,
			      &settings, 1, START_MS);
	primary = add_primary('a');
	other = add_primary('b');
	view_set_role(view, 0, true, primary);
	view->election.cause = FAILOVER_NODE_TIMEOUT;
	memset(&timeline, 0, sizeof(timeline));
	now_us = START_MS * UINT64_C(1000);
}

static void
effect_after(uint64_t us, struct effect e)
{
	now_us += us;
	view->now_ms = now_us / 1000;
	timeline_on_effect(&timeline, view, &e, now_us);
}

static void
trace_after(uint64_t us, enum cluster_trace trace, uint32_t node, uint64_t number)
{
	effect_after(us, (struct effect){.kind = EFFECT_TRACE,
					 .trace = (uint16_t)trace,
					 .node = node,
					 .number = number});
}

static void
role_after(uint64_t us, uint32_t followed)
{
	view_set_role(view, 0, followed != NODE_NONE, followed);
	effect_after(us, (struct effect){.kind = EFFECT_ROLE, .node = followed});
}

/* The save takes 1.3 ms, and the switch 0.05 ms. */
static void
serve(void)
{
	ck_assert(!timeline_on_role_taken(&timeline, now_us));
	role_after(1300, NODE_NONE);
	ck_assert(timeline_on_role_taken(&timeline, now_us + 50));
	ck_assert(!timeline_on_role_taken(&timeline, now_us + 60));
}

/* The wait takes 0.2 ms, and the vote 3 ms. */
static void
win(void)
{
	trace_after(200, TRACE_ELECTION_ASKING, primary, EPOCH);
	trace_after(3000, TRACE_WON, 0, EPOCH);
	serve();
}

static void
expect_in(void (*write)(const struct timeline *, struct text *), const char *part)
{
	char bytes[TIMELINE_LINE_MAX] = {0};
	write(&timeline, &(struct text){.at = bytes, .size = sizeof(bytes) - 1});
	ck_assert_msg(strstr(bytes, part) != NULL, "\"%s\" lacks \"%s\"", bytes, part);
}

static void
expect(const char *part)
{
	expect_in(timeline_describe, part);
}

START_TEST(the_log_and_info_show_the_same_steps_and_their_sum)
{
	fresh();
	expect_in(timeline_info, "failover_last_cause:none\r\nfailover_last_epoch:0\r\n");
	view->election.cause = FAILOVER_CONFIRMED_SILENCE;
	trace_after(0, TRACE_SILENCE_CONFIRMED, primary, 31);
	trace_after(200, TRACE_ELECTION_ASKING, primary, EPOCH);
	trace_after(3000, TRACE_CONSENT_ASKED, 0, EPOCH);
	trace_after(2004, TRACE_WON, 0, EPOCH);
	serve();
	expect("Failover complete: cause confirmed_silence, epoch 7; detect 31.000, wait 0.200, "
	       "vote 3.000, consent 2.004, save 1.300, switch 0.050, total 37.554 ms");
	expect_in(timeline_info, "failover_last_cause:confirmed_silence\r\n"
				 "failover_last_epoch:7\r\n"
				 "failover_last_detect_ms:31.000\r\n"
				 "failover_last_wait_ms:0.200\r\n"
				 "failover_last_vote_ms:3.000\r\n"
				 "failover_last_consent_ms:2.004\r\n"
				 "failover_last_save_ms:1.300\r\n"
				 "failover_last_switch_ms:0.050\r\n"
				 "failover_last_total_ms:37.554\r\n");
}
END_TEST

START_TEST(a_crash_notice_counts_from_its_arrival)
{
	fresh();
	view->nodes[primary].data_received_ms = START_MS - 5000;
	view->election.cause = FAILOVER_CRASH_NOTICE;
	trace_after(0, TRACE_CRASH_NOTICED, primary, 12345);
	win();
	expect("crash_notice, epoch 7; detect 0.000, wait 0.200, vote 3.000, consent 0.000, save");
}
END_TEST

START_TEST(a_timeout_after_a_failed_quick_election_counts_from_the_last_frame)
{
	fresh();
	view->nodes[primary].data_received_ms = START_MS;
	view->election.cause = FAILOVER_CRASH_NOTICE;
	trace_after(0, TRACE_CRASH_NOTICED, primary, 0);
	trace_after(0, TRACE_ELECTION_ASKING, primary, EPOCH - 1);
	view->election.cause = FAILOVER_NODE_TIMEOUT;
	trace_after(15000000, TRACE_FAIL_TOLD, primary, other);
	trace_after(100, TRACE_FAIL, other, 2);
	win();
	expect("node_timeout, epoch 7; detect 15000.000, wait 0.300, vote 3.000,");
}
END_TEST

START_TEST(a_lost_election_counts_as_waiting)
{
	fresh();
	trace_after(0, TRACE_FAIL, primary, 2);
	trace_after(1000, TRACE_ELECTION_ASKING, primary, EPOCH - 1);
	trace_after(1000, TRACE_CONSENT_ASKED, 0, EPOCH - 1);
	trace_after(2000000, TRACE_ELECTION_EXPIRED, primary, EPOCH - 1);
	win();
	expect("epoch 7; detect 0.000, wait 2002.200, vote 3.000, consent 0.000,");
}
END_TEST

START_TEST(the_failure_of_an_earlier_primary_does_not_count)
{
	fresh();
	view->nodes[primary].data_received_ms = START_MS - 1000;
	trace_after(0, TRACE_FAIL, primary, 2);
	role_after(5000, other);
	win();
	expect("node_timeout, epoch 7; detect 0.000, wait 0.000,");
}
END_TEST

START_TEST(a_primary_that_yields_is_a_restart_handover)
{
	fresh();
	view->election.cause = FAILOVER_RESTART_HANDOVER;
	trace_after(0, TRACE_FAIL_TOLD, primary, primary);
	win();
	expect("restart_handover, epoch 7; detect 0.000, wait 0.200,");
}
END_TEST

static void
request(enum manual_form form, enum failover_cause cause, const char *expected)
{
	fresh();
	trace_after(0, TRACE_FAIL, primary, 2);
	view->manual = (struct manual){.state = MANUAL_CAN_START, .cause = cause};
	view->election.cause = cause;
	trace_after(9000, TRACE_MANUAL_STARTED, 0, form);
	win();
	expect(expected);
	expect("detect 0.000, wait 0.200,");
}

START_TEST(each_kind_of_request_has_its_cause)
{
	request(MANUAL_DEFAULT, FAILOVER_MANUAL, "cause manual,");
	request(MANUAL_FORCE, FAILOVER_FORCED, "cause forced,");
	request(MANUAL_DEFAULT, FAILOVER_DISK_ERROR, "cause disk_error,");
	request(MANUAL_FORCE, FAILOVER_SHUTDOWN_HANDOVER, "cause shutdown_handover,");
	fresh();
	trace_after(0, TRACE_TAKEOVER, 0, EPOCH);
	serve();
	expect("takeover, epoch 7; detect 0.000, wait 0.000, vote 0.000, consent 0.000, save "
	       "1.300");
}
END_TEST

START_TEST(the_switch_lasts_until_the_slots_are_published_too)
{
	fresh();
	trace_after(0, TRACE_TAKEOVER, 0, EPOCH);
	effect_after(10, (struct effect){.kind = EFFECT_SLOTS});
	role_after(1000, NODE_NONE);
	uint64_t taken_us = now_us + 20;
	effect_after(150, (struct effect){.kind = EFFECT_SLOTS});
	effect_after(5000, (struct effect){.kind = EFFECT_SLOTS});
	ck_assert(timeline_on_role_taken(&timeline, taken_us));
	expect("save 1.010, switch 0.150,");
}
END_TEST

/* With sync-replication a primary accepts TAKEOVER. CLUSTER RESET makes a replica a primary. */
START_TEST(other_changes_of_role_are_no_failover)
{
	fresh();
	role_after(0, NODE_NONE);
	ck_assert(!timeline_on_role_taken(&timeline, now_us));
	trace_after(0, TRACE_TAKEOVER, 0, EPOCH);
	ck_assert(!timeline_on_role_taken(&timeline, now_us));
	role_after(1000, other);
	role_after(1000, NODE_NONE);
	ck_assert(!timeline_on_role_taken(&timeline, now_us));
	expect_in(timeline_info, "failover_last_cause:none\r\n");
}
END_TEST

START_TEST(later_promotions_keep_a_crash_until_it_is_the_oldest_of_too_many)
{
	char bytes[2048] = {0};
	fresh();
	for (unsigned n = 0; n <= TIMELINE_KEPT; n++) {
		view->election.cause = n == 0 ? FAILOVER_CRASH_NOTICE : FAILOVER_FORCED;
		win();
		timeline_keep(&timeline, 1000 + n);
		role_after(0, primary);
		struct text text = {.at = bytes, .size = sizeof(bytes) - 1};
		timeline_kept_info(&timeline, &text);
		bytes[text.len] = '\0';
		ck_assert_int_eq(strstr(bytes, ":time=1000,cause=crash_notice,epoch=7,") != NULL,
				 n < TIMELINE_KEPT);
		ck_assert_int_eq(strstr(bytes, "cluster_failover_time_crash_notice:1000") != NULL,
				 n < TIMELINE_KEPT);
	}
	ck_assert_ptr_eq(strstr(bytes, "failover0:time=1008,cause=forced,epoch=7,total_ms=4.350\r\n"
				       "cluster_failover_time_forced:1008\r\n"
				       "cluster_failover_ms_forced:4.350\r\n"
				       "failover1:time=1007,cause=forced,epoch=7,total_ms=4.350\r\n"
				       "failover2:"),
			 bytes);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"timeline", the_log_and_info_show_the_same_steps_and_their_sum,
		a_crash_notice_counts_from_its_arrival,
		a_timeout_after_a_failed_quick_election_counts_from_the_last_frame,
		a_lost_election_counts_as_waiting, the_failure_of_an_earlier_primary_does_not_count,
		a_primary_that_yields_is_a_restart_handover, each_kind_of_request_has_its_cause,
		the_switch_lasts_until_the_slots_are_published_too,
		other_changes_of_role_are_no_failover,
		later_promotions_keep_a_crash_until_it_is_the_oldest_of_too_many);
}
