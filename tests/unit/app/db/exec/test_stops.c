/* tests/unit/app/db/exec/test_stops.c - the table of reasons: its rows, their order, and what INFO
 * shows of them. */
#include <string.h>

#include "app/db/exec/text.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

constexpr unsigned SERVERS = 2;
constexpr uint32_t BY_CLIENTS = ACTION_COMMAND | ACTION_USE_KEYS | ACTION_READ | ACTION_WRITE |
				ACTION_PROBE | ACTION_RECONFIGURE;

static struct session_fixture servers[SERVERS];
static struct server_group group;

static void
expect_info(const char *line)
{
	const char *info = session_fixture_line(&servers[0], "INFO clients");
	ck_assert_msg(strstr(info, line) != nullptr, "no %s in %s", line, info);
}

START_TEST(each_reason_has_a_name_and_each_refusal_of_a_client_an_error)
{
	for (uint32_t stop = 1; stop != 0 && stop <= STOP_LAST; stop <<= 1) {
		char name[32];
		struct text text = {.at = name, .size = sizeof(name)};
		stops_describe(stop, &text);
		ck_assert_msg(text.len > 0 && name[0] >= 'a', "reason %#x has no row", stop);
		for (uint32_t action = 1; action <= BY_CLIENTS; action <<= 1)
			if (!stops_allow(stop, action) && !stops_delay(stop, action))
				ck_assert_int_ne(stops_refusal(stop, action), REFUSAL_NONE);
	}
}
END_TEST

/* Redis: processCommand() and writeCommandsDeniedByDiskError(). */
START_TEST(errors_come_in_the_order_of_redis)
{
	ck_assert_int_eq(stops_refusal(STOP_LOADING_FILE | STOP_BUSY, BY_CLIENTS), REFUSAL_LOADING);
	ck_assert_int_eq(stops_refusal(STOP_SAVE_FAILED | STOP_AOF_FAILED, ACTION_WRITE),
			 REFUSAL_SAVE_FAILED);
	ck_assert_int_eq(stops_refusal(STOP_AOF_FAILED | STOP_FEW_REPLICAS, ACTION_WRITE),
			 REFUSAL_AOF_FAILED);
}
END_TEST

START_TEST(a_node_is_busy_until_its_last_long_script_ends)
{
	session_fixture_open_group(servers, &group, SERVERS);
	stops_set(&group, STOP_AOF_FAILED, true);
	stops_count_script(&group, 1);
	stops_count_script(&group, 1);
	stops_set(&group, STOP_AOF_FAILED, false);
	stops_count_script(&group, -1);
	ck_assert_uint_eq(group_stops(&group), STOP_BUSY);
	stops_count_script(&group, -1);
	ck_assert_uint_eq(group_stops(&group), 0);
	session_fixture_close_group(servers, &group);
}
END_TEST

START_TEST(a_slow_disk_delays_only_the_writes_of_a_primary)
{
	session_fixture_open_group(servers, &group, SERVERS);
	stops_set_own(servers[0].server, STOP_DISK_BEHIND, true);
	ck_assert_int_eq(stops_pause_level(server_stops(servers[0].server)), PAUSE_WRITES);
	ck_assert_int_eq(stops_pause_level(server_stops(servers[1].server)), PAUSE_NONE);
	expect_info("paused_reason:none\r\npaused_actions:none\r\n");
	group.mode = ROLE_REPLICA;
	ck_assert_int_eq(stops_pause_level(server_stops(servers[0].server)), PAUSE_NONE);
	ck_assert(!server_allows(servers[0].server, ACTION_APPLY));
	session_fixture_close_group(servers, &group);
}
END_TEST

START_TEST(info_names_all_reasons_and_the_first_pause)
{
	session_fixture_open_group(servers, &group, SERVERS);
	expect_info("stop_reasons:none\r\n");
	servers[0].server->config.min_replicas_to_write = 1;
	expect_info("stop_reasons:too_few_replicas\r\n");
	group.good_replicas = 1u << 3;
	group.failover_until_us = UINT64_MAX;
	stops_set(&group, STOP_DAMAGED, true);
	expect_info("paused_reason:failover_in_progress\r\npaused_actions:write\r\n");
	expect_info("stop_reasons:failover_in_progress,files_damaged\r\n");
	ck_assert_str_eq(session_fixture_line(&servers[1], "CLIENT PAUSE 100"), "+OK\r\n");
	expect_info("paused_reason:client_pause\r\npaused_actions:all\r\n");
	session_fixture_close_group(servers, &group);
}
END_TEST

/* In Redis, DEBUG POPULATE is refused whenever INFO shows loading:1. */
START_TEST(debug_populate_changes_no_keys_that_a_replica_is_giving_back)
{
	session_fixture_open_group(servers, &group, SERVERS);
	servers[0].server->config.enable_debug_command = ENABLED_FOR_ALL;
	group.mode = ROLE_REPLICA | SLOT_MODE_RECALLS;
	ck_assert_str_eq(session_fixture_line(&servers[0], "DEBUG POPULATE 1"),
			 "-LOADING Redis is loading the dataset in memory\r\n");
	session_fixture_close_group(servers, &group);
}
END_TEST

int
main(void)
{
	return RUN_CASES("stops", each_reason_has_a_name_and_each_refusal_of_a_client_an_error,
			 errors_come_in_the_order_of_redis,
			 a_node_is_busy_until_its_last_long_script_ends,
			 a_slow_disk_delays_only_the_writes_of_a_primary,
			 info_names_all_reasons_and_the_first_pause,
			 debug_populate_changes_no_keys_that_a_replica_is_giving_back);
}
