/* tests/unit/app/node/cluster/test_settings.c - what the cluster's steps and commands are
 * configured with. Both take it from cluster_settings(). */
#include "tests/unit/runner.h"

#include "app/node/cluster/cluster_node_state.h"
#include "cluster/election/failback.h"

START_TEST(a_primary_with_edited_files_does_not_hand_over)
{
	static struct repl_facts facts;
	const struct config config = {.cluster_restart_handover = true};
	const struct cluster_node_options of = {.config = &config, .facts = &facts};
	struct cluster_config settings;
	cluster_settings(&of, &settings);
	ck_assert(settings.restart_handover);
	facts.files_edited = true;
	cluster_settings(&of, &settings);
	ck_assert(!settings.restart_handover);
}
END_TEST

START_TEST(only_a_replica_set_obeys_the_directives_for_sentinel_and_its_own_come_first)
{
	static struct repl_facts facts;
	struct config config = {.port = 6379,
				.replica_priority = 10,
				.replica_announce_port = 7000,
				.replica_announce_ip = "192.0.2.1"};
	const struct cluster_node_options of = {
		.config = &config, .facts = &facts, .learns_address = true};
	struct cluster_config s;
	cluster_settings(&of, &s);
	ck_assert(s.priority == 0 && !s.is_unlisted && s.port == 6379 && s.ip[0] == '\0');
	strcpy(config.replica_set.name, "shop");
	cluster_settings(&of, &s);
	ck_assert(s.priority == -90 && s.is_unlisted && s.port == 7000 && s.pport == 0);
	ck_assert_str_eq(s.ip, "192.0.2.1");
	config.tls_cluster = config.tls_replication = true;
	cluster_settings(&of, &s);
	ck_assert(s.port == 7000 && s.pport == 6379);

	config.cluster_replica_priority = 5;
	config.cluster_announce_tls_port = 8000;
	strcpy(config.cluster_announce_ip, "192.0.2.2");
	cluster_settings(&of, &s);
	ck_assert(s.priority == 5 && s.port == 8000);
	ck_assert_str_eq(s.ip, "192.0.2.2");
	config.replica_priority = 0;
	cluster_settings(&of, &s);
	ck_assert_int_eq(s.priority, PRIORITY_NEVER);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"control_settings", a_primary_with_edited_files_does_not_hand_over,
		only_a_replica_set_obeys_the_directives_for_sentinel_and_its_own_come_first);
}
