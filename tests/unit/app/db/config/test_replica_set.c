/* tests/unit/app/db/config/test_replica_set.c - the directive replica-set, and what it implies. */
#include "tests/unit/runner.h"

#include <stdcountof.h>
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

#define PORT    "ip 192.0.2.2/25 2001:db8::2/64\ngateway 192.0.2.1\n"
#define CLUSTER PORT "cluster-enabled yes\n"

/* Returns why a node with these lines and this service address would not start, or "". */
static const char *
start_at(const char *lines, const char *service)
{
	char file[CONFIG_VALUE_MAX];
	snprintf(file, sizeof(file), "%sservice-address %s\n", lines, service);
	const char *why = start_with(file);
	if (*why == '\0')
		why = config_refuse_service_address(&config);
	return why != nullptr ? why : "";
}

START_TEST(a_service_address_is_shown_rewritten_and_removed)
{
	char value[CONFIG_VALUE_MAX], file[CONFIG_VALUE_MAX] = "", error[CONFIG_ERROR_MAX];
	const char *name;
	ck_assert_str_eq(start_at(LINE PORT, "2001:DB8:0::10  192.0.2.10"), "");
	ck_assert_uint_eq(config.cluster_shard_timeout_ms, SET_SHARD_TIMEOUT_MS);
	config_next(&config, SPAN("service-address"), 0, &name, value);
	ck_assert_str_eq(value, "192.0.2.10 2001:db8::10");
	config_rewrite(&config, "", 0, file, sizeof(file) - 1);
	ck_assert_ptr_nonnull(strstr(file, "\nservice-address 192.0.2.10 2001:db8::10\n"));

	const struct service_address both = config.service_address;
	ck_assert_int_eq(config_set(&config, name, "192.0.2.20 x_y", false, error),
			 CONFIG_BAD_VALUE);
	ck_assert(service_address_equal(&config.service_address, &both));
	ck_assert_int_eq(config_set(&config, name, "2001:db8::10", false, error), CONFIG_OK);
	ck_assert(!service_address_equal(&config.service_address, &both));
	ck_assert_str_eq(service_address_text(&config.service_address, ',', value), "2001:db8::10");
	ck_assert_int_eq(config_set(&config, name, "", false, error), CONFIG_OK);
	ck_assert(!service_address_exists(&config.service_address));
	config_free(&config);
}
END_TEST

START_TEST(an_unfit_service_address_is_refused_with_its_cause)
{
	static const struct {
		const char *lines, *service, *cause; /* no cause: it is accepted */
	} cases[] = {
		{PORT, "192.0.2.10", "needs replica-set"},
		{CLUSTER, "192.0.2.10", nullptr},
		{CLUSTER, "192.0.2.10 2001:db8::10 db-1.example.org", nullptr},
		{CLUSTER, "192.0.2.10 a.test b.test", "at most one host name"},
		{CLUSTER, "192.0.2.10 192.0.2.300", "an IP address"},
		{CLUSTER "cluster-announce-hostname n.test\n", "192.0.2.10", "add a host name"},
		{CLUSTER "cluster-announce-hostname n.test\n", "192.0.2.10 a.test", nullptr},
		{CLUSTER "cluster-announce-ip 192.0.2.2\n", "192.0.2.10", nullptr},
		{CLUSTER "cluster-announce-ip 198.51.100.2\n", "192.0.2.10 a.test",
		 "endpoint-type"},
		{CLUSTER
		 "cluster-announce-ip 198.51.100.2\ncluster-preferred-endpoint-type hostname\n",
		 "192.0.2.10 a.test", nullptr},
		{LINE PORT, "192.0.2.10 a.test", "remove the name"},
		{LINE, "192.0.2.10", "set interface"},
		{LINE, "\"\"", nullptr},
		{LINE PORT, "192.0.2.10 192.0.2.20", "at most one"},
		{LINE PORT, "2001:db8::10 2001:db8::20", "at most one"},
		{LINE PORT, "192.0.2.10:6379", "without a port"},
		{LINE PORT, "192.0.2.10/25", "or a prefix"},
		{LINE PORT, "db.example.org", "an IP address"},
		{LINE PORT, "0.0.0.0", "not a loopback"},
		{LINE PORT, "::", "not a loopback"},
		{LINE PORT, "127.0.0.2", "loopback"},
		{LINE PORT, "224.0.0.18", "multicast"},
		{LINE PORT, "fe80::10", "link-local"},
		{LINE PORT, "192.0.2.13", "a member's"},
		{"replica-set s a:1 b:1 [2001:DB8:0::3]:1\n" PORT, "2001:db8::3", "a member's"},
		{LINE PORT, "192.0.2.10 2001:db8::2", "own address"},
		{LINE PORT, "192.0.2.1", "gateway"},
		{LINE PORT, "192.0.2.0", "network or broadcast"},
		{LINE PORT, "192.0.2.127", "network or broadcast"},
		{LINE PORT, "2001:db8::", "network or broadcast"},
		{LINE PORT, "192.0.2.126 2001:db8::ffff:ffff:ffff:ffff", nullptr},
		{LINE "ip 10.0.1.2/16\n", "10.0.0.255", nullptr},
		{LINE "ip 192.0.2.2/31\n", "192.0.2.3", nullptr},
		{LINE PORT, "192.0.2.129", "outside"},
		{LINE PORT, "2001:db8:0:1::10", "outside"},
		{LINE "ip 192.0.2.2/32\ngateway 192.0.2.1\n", "192.0.2.10", "outside"},
		{LINE "ip 192.0.2.2/24\n", "2001:db8::10", "IP version"},
		{LINE "interface eth0\n", "192.0.2.10", "IP version"},
		{LINE "interface eth0\nip 192.0.2.2/24\n", "192.0.2.10", nullptr},
	};
	for (size_t i = 0; i < countof(cases); i++) {
		const char *why = start_at(cases[i].lines, cases[i].service);
		ck_assert_msg(cases[i].cause ? strstr(why, cases[i].cause) != nullptr : !*why,
			      "%s: '%s'", cases[i].service, why);
	}
	config_free(&config);
}
END_TEST

START_TEST(config_set_cannot_give_a_member_the_service_address)
{
	static const char *const changes[][2] = {
		{"service-address", "192.0.2.12"},
		{"replica-set", "shop 192.0.2.11:6379 192.0.2.12:6379 192.0.2.10:6379"}};
	char error[CONFIG_ERROR_MAX];
	ck_assert_str_eq(start_at(LINE PORT, "192.0.2.10"), "");
	for (size_t i = 0; i < countof(changes); i++) {
		struct config changed;
		ck_assert(config_copy(&changed, &config));
		ck_assert_ptr_null(config_refuse_set_change(&config, &changed));
		ck_assert_int_eq(config_set(&changed, changes[i][0], changes[i][1], false, error),
				 CONFIG_OK);
		ck_assert_ptr_nonnull(config_refuse_set_change(&config, &changed));
		config_free(&changed);
	}
	config_free(&config);
}
END_TEST

int
main(void)
{
	return RUN_CASES("replica_set", one_line_and_one_password_are_all,
			 contradictions_are_refused_before_and_after_the_line,
			 a_malformed_value_changes_nothing,
			 what_is_accepted_is_shown_in_a_form_that_means_the_same,
			 a_service_address_is_shown_rewritten_and_removed,
			 an_unfit_service_address_is_refused_with_its_cause,
			 config_set_cannot_give_a_member_the_service_address);
}
