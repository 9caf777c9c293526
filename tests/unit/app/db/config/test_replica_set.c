/* tests/unit/app/db/config/test_replica_set.c - the directive replica-set, and what it implies. */
#include "tests/unit/runner.h"

#include <stdio.h>

#include "app/db/config/set_settings.h"
#include "proto/base/prng.h"

#define LINE "replica-set shop 192.0.2.11:6379 192.0.2.12:6379 192.0.2.13:6379\n"

static struct config config;

/* Returns the first reason why a node with this file would not start, or "". */
static const char *
start_with(const char *file)
{
	static struct config_problem problem;
	struct config_text text;
	problem = (struct config_problem){0};
	config_free(&config);
	ck_assert(config_init(&config));
	config_text_open(&text, file, strlen(file), 1);
	if (config_read(&config, &text, problem.reason) != CONFIG_OK)
		return problem.reason;
	return config_next_problem(&config, &problem) ? problem.reason : "";
}

START_TEST(one_line_and_one_password_are_all)
{
	char file[CONFIG_VALUE_MAX];
	const char *given = LINE "requirepass word\n";
	ck_assert_str_eq(start_with(given), "");
	ck_assert(config.cluster_enabled && config.sync_replication && !config_is_sharded(&config));
	ck_assert_uint_eq(config_shard_wait_ms(&config), 1200);
	ck_assert_uint_eq(config_databases(&config), 16);
	ck_assert(span_equal(config_primary_password(&config), SPAN("word")));
	size_t len = config_rewrite(&config, given, strlen(given), file, sizeof(file) - 1);
	file[len] = '\0';
	ck_assert_ptr_nonnull(strstr(file, LINE));
	ck_assert_ptr_null(strstr(file, "cluster-"));
	ck_assert_ptr_null(strstr(file, "sync-"));

	ck_assert_str_eq(start_with("cluster-shard-timeout 100\nmasterauth own\n" LINE), "");
	ck_assert_uint_eq(config_shard_wait_ms(&config), 300);
	ck_assert(span_equal(config_primary_password(&config), SPAN("own")));
	ck_assert_str_eq(start_with(LINE "requirepass word\nreplica-set \"\"\n"), "");
	ck_assert(!config.cluster_enabled && config_primary_password(&config).len == 0);
	config_free(&config);
}
END_TEST

START_TEST(contradictions_are_refused_before_and_after_the_line)
{
	static const char *const lines[] = {"cluster-enabled no",
					    "sync-replication no",
					    "cluster-shard-timeout 0",
					    "replicaof 192.0.2.1 6379",
					    "replica-read-only no",
					    "sync-eligible no",
					    "cluster-replica-no-failover yes",
					    "lcore-ports 7000",
					    "cluster-slot-stats-enabled yes",
					    "cluster-databases 16"};
	char file[CONFIG_VALUE_MAX];
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		snprintf(file, sizeof(file), "%s\n" LINE, lines[i]);
		ck_assert_msg(strstr(start_with(file), "replica-set ") != NULL, "%s", file);
		snprintf(file, sizeof(file), LINE "%s\n", lines[i]);
		ck_assert_msg(strstr(start_with(file), "replica-set ") != NULL, "%s", file);
	}
	config_free(&config);
}
END_TEST

START_TEST(a_malformed_value_changes_nothing)
{
	static const char *const values[] = {"s",
					     "s a:1 b:1",
					     "s a:1 b:1 c:1 d:1",
					     "a:1 b:1 c:1",
					     "s a b:1 c:1",
					     "s a:0 b:1 c:1",
					     "s a:65536 b:1 c:1",
					     "s :1 b:1 c:1",
					     "s ::1:1 b:1 c:1",
					     "s [a]:1 b:1 c:1",
					     "s 10.0.0.256:1 b:1 c:1",
					     "s a:1 A:1 c:1",
					     "s [::1]:1 [0::1]:1 c:1",
					     "s,t a:1 b:1 c:1"};
	struct replica_set set = {.name = "kept"};
	for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
		ck_assert_msg(replica_set_parse(values[i], &set) != NULL, "%s", values[i]);
	ck_assert_str_eq(set.name, "kept");
}
END_TEST

START_TEST(what_is_accepted_is_shown_in_a_form_that_means_the_same)
{
	static const char *const hosts[][2] = {{"10.0.0.", ""},
					       {"[2001:DB8:0::", "]"},
					       {"Db-", ".example.org"},
					       {"[::ffff:10.0.1.", "]"}};
	char value[CONFIG_VALUE_MAX], shown[CONFIG_VALUE_MAX];
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned round = 0; round < 1000; round++) {
		struct replica_set set, again;
		int len = sprintf(value, " set%u", round);
		for (unsigned i = 0; i < SET_MEMBERS; i++) {
			const char *const *host = hosts[prng_below(&prng, 4)];
			len += sprintf(value + len, "  %s%u%s", host[0], round % 80 * 3 + i,
				       host[1]);
			len += sprintf(value + len, ":%u",
				       1 + (unsigned)prng_below(&prng, UINT16_MAX));
		}
		ck_assert_ptr_null(replica_set_parse(value, &set));
		replica_set_text(&set, shown, sizeof(shown));
		ck_assert_ptr_null(replica_set_parse(shown, &again));
		ck_assert_mem_eq(&set, &again, sizeof(set));
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("replica_set", one_line_and_one_password_are_all,
			 contradictions_are_refused_before_and_after_the_line,
			 a_malformed_value_changes_nothing,
			 what_is_accepted_is_shown_in_a_form_that_means_the_same);
}
