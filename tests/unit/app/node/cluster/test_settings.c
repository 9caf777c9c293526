/* tests/unit/app/node/cluster/test_settings.c - what the cluster's steps and commands are
 * configured with. Both take it from cluster_settings(). */
#include "tests/unit/runner.h"

#include "app/node/cluster/cluster_node_state.h"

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

int
main(void)
{
	return RUN_CASES("control_settings", a_primary_with_edited_files_does_not_hand_over);
}
