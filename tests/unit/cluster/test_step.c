/* tests/unit/cluster/test_step.c - whole nodes meet, agree, fail and are
 * replaced (RULES.md "Sequences"). */
#include "tests/unit/runner.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/step.h"
#include "cluster/election/manual.h"
#include "cluster/membership/forget.h"
#include "cluster/membership/lcore_ports.h"
#include "cluster/membership/role.h"
#include "cluster/slots/slots.h"
#include "tests/unit/cluster/cluster_fixture.h"

START_TEST(strangers_meet_through_one_and_all_know_each_other)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_mesh(t);
	cluster_fixture_run(t, 10000);
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_PFAIL), 0);
	for (unsigned i = 0; i < 6; i++) {
		for (unsigned j = 0; j < 6; j++) {
			const struct node *n = cluster_fixture_see(t, i, j);
			ck_assert(i == j ||
				  (n->out_up && n->in != 0 && !node_has(n, NODE_HANDSHAKE)));
		}
	}
	/* Epochs 0 collided until all differ (RULES.md "Collision of epochs"). */
	for (unsigned i = 0; i < 6; i++) {
		for (unsigned j = 0; j < i; j++)
			ck_assert_uint_ne(t->nodes[i].c->nodes[0].config_epoch,
					  t->nodes[j].c->nodes[0].config_epoch);
	}
	cluster_fixture_free(t);
}
END_TEST

START_TEST(three_primaries_with_replicas_are_ok_and_stay_so)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_found(t, 3);
	uint64_t fails = cluster_fixture_traced(t, TRACE_STATE_FAIL);
	cluster_fixture_run(t, 30000);
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_STATE_FAIL), fails);
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_PFAIL), 0);
	for (unsigned i = 3; i < 6; i++)
		ck_assert(view_same_shard(t->nodes[0].c, cluster_fixture_index(t, 0, i),
					  cluster_fixture_index(t, 0, i - 3)));
	cluster_fixture_free(t);
}
END_TEST

START_TEST(a_replica_that_gets_data_moves_the_version_and_heartbeats_do_not)
{
	struct cluster_fixture *t = cluster_fixture_new(2);
	cluster_fixture_found(t, 1);
	cluster_fixture_run(t, 5000);
	uint64_t version = cluster_fixture_view(t, 0)->version;
	cluster_fixture_run(t, 5000);
	ck_assert_uint_eq(cluster_fixture_view(t, 0)->version, version);
	t->nodes[1].offset = 0;
	cluster_fixture_run(t, 3000);
	ck_assert_uint_gt(cluster_fixture_view(t, 0)->version, version);
	version = cluster_fixture_view(t, 0)->version;
	t->nodes[1].offset = 7;
	cluster_fixture_run(t, 3000);
	ck_assert_uint_gt(cluster_fixture_view(t, 0)->version, version);
	cluster_fixture_free(t);
}
END_TEST

static void
publish(struct cluster_fixture *t, unsigned node, bool shard)
{
	static const struct bus_publish message = {{(const uint8_t *)"channel", 7},
						   {(const uint8_t *)"text", 4}};
	struct effects *out = cluster_fixture_begin(t, node);
	emit_publish(t->nodes[node].c, out, shard, &message);
	cluster_fixture_end(t, node);
	cluster_fixture_run(t, 100);
}

/* Nodes 0 and 1 are primaries, 2 and 3 their replicas. */
START_TEST(a_message_reaches_every_node_or_its_shard)
{
	struct cluster_fixture *t = cluster_fixture_new(4);
	cluster_fixture_found(t, 2);
	publish(t, 0, false);
	for (unsigned i = 0; i < 4; i++)
		ck_assert_uint_eq(t->nodes[i].published, i != 0);
	publish(t, 3, true);
	ck_assert_uint_eq(t->nodes[0].published, 0);
	ck_assert_uint_eq(t->nodes[1].published, 2);
	ck_assert_uint_eq(t->nodes[2].published, 1);
	cluster_fixture_free(t);
}
END_TEST

static struct lcore_ports
ports_seen(struct cluster_fixture *t, unsigned in, unsigned of)
{
	return cluster_fixture_see(t, in, of)->lcore_ports;
}

/* Node 1 has lcores with ports, the others are as stock nodes. */
START_TEST(the_ports_of_lcores_are_told_while_their_node_is_connected)
{
	struct cluster_fixture *t = cluster_fixture_new(3);
	cluster_config(t->nodes[1].c)->lcore_ports = (struct lcore_ports){7001, 3};
	cluster_fixture_found(t, 3);
	cluster_fixture_run(t, LCORE_PORTS_SEND_MS);
	for (unsigned i = 0; i < 3; i++) {
		ck_assert_uint_eq(ports_seen(t, i, 1).first, 7001);
		ck_assert_uint_eq(ports_seen(t, i, 1).count, 3);
		ck_assert_uint_eq(ports_seen(t, 1, i).first, i == 1 ? 7001 : 0);
		ck_assert_uint_eq(t->nodes[i].sent[BUS_MODULE] > 0, i == 1);
	}
	uint64_t version = cluster_fixture_view(t, 0)->version;
	cluster_fixture_run(t, 2 * LCORE_PORTS_SEND_MS);
	ck_assert_uint_eq(cluster_fixture_view(t, 0)->version, version);
	cluster_fixture_kill(t, 1);
	cluster_fixture_run(t, 5 * CLUSTER_FIXTURE_TIMEOUT);
	ck_assert_uint_eq(ports_seen(t, 0, 1).first, 0);
	ck_assert_uint_gt(cluster_fixture_view(t, 0)->version, version);
	cluster_fixture_free(t);
}
END_TEST

START_TEST(other_modules_messages_say_nothing_of_ports)
{
	static const uint8_t bytes[] = {0x1b, 0x59, 3, 0};
	struct cluster_fixture *t = cluster_fixture_new(2);
	cluster_fixture_found(t, 2);
	uint64_t id;
	memcpy(&id, "pollis01", sizeof(id));
	static const struct {
		uint8_t type, at, len;
		bool own, taken;
	} rows[] = {
		{1, 0, 3, false, false}, {2, 0, 3, true, false}, {1, 0, 4, true, false},
		{1, 0, 0, true, false},  {1, 1, 3, true, false}, /* none of them */
		{1, 0, 3, true, true},
	};
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct bus_module module = {.module_id = rows[i].own ? id : 1,
					    .type = rows[i].type,
					    .payload = {bytes + rows[i].at, rows[i].len}};
		uint32_t sender = cluster_fixture_index(t, 0, 1);
		static struct effects out;
		dispatch_module(t->nodes[0].c, sender, &(struct bus_msg){.module = module}, &out);
		ck_assert_uint_eq(ports_seen(t, 0, 1).first, rows[i].taken ? 7001 : 0);
	}
	cluster_fixture_free(t);
}
END_TEST

START_TEST(a_killed_primary_is_replaced_by_its_replica)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_found(t, 3);
	uint64_t killed_ms = t->now_ms;
	cluster_fixture_kill(t, 0);
	ck_assert(cluster_fixture_run_until(t, 3, TRACE_WON, 10000));
	ck_assert_uint_le(t->now_ms - killed_ms, 4 * CLUSTER_FIXTURE_TIMEOUT);
	cluster_fixture_run(t, 3000);
	ck_assert_uint_eq(t->nodes[3].histories, 1);
	ck_assert_uint_eq(t->nodes[3].role_of, NODE_NONE);
	for (unsigned i = 1; i < 6; i++) {
		ck_assert(t->nodes[i].c->health.ok);
		ck_assert_uint_eq(t->nodes[i].c->owner[0], cluster_fixture_index(t, i, 3));
		ck_assert(node_has(cluster_fixture_see(t, i, 0), NODE_FAIL));
	}
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_WON), 1);
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_VOTE), 2);
	cluster_fixture_free(t);
}
END_TEST

START_TEST(an_isolated_primary_stops_and_follows_its_replacement_when_it_returns)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_found(t, 3);
	t->nodes[0].keys[7] = 1;
	cluster_fixture_isolate(t, 0, true);
	cluster_fixture_run(t, 8000);
	ck_assert(!t->nodes[0].c->health.ok);
	ck_assert_uint_eq(t->nodes[0].c->health.reason, HEALTH_MINORITY);
	ck_assert(node_is_primary(&t->nodes[3].c->nodes[0]));
	cluster_fixture_isolate(t, 0, false);
	cluster_fixture_run(t, 8000);
	const struct node *back = &t->nodes[0].c->nodes[0];
	ck_assert(node_is_replica(back));
	ck_assert_uint_eq(back->primary, cluster_fixture_index(t, 0, 3));
	ck_assert_uint_eq(t->nodes[0].role_of, cluster_fixture_index(t, 0, 3));
	ck_assert_uint_eq(t->nodes[0].dropped_slots, 0); /* slots.h "Keys of lost slots" */
	for (unsigned i = 0; i < 6; i++) {
		ck_assert(t->nodes[i].c->health.ok);
		ck_assert_uint_eq(t->nodes[i].c->owner[0], cluster_fixture_index(t, i, 3));
	}
	cluster_fixture_free(t);
}
END_TEST

START_TEST(a_manual_failover_swaps_the_roles_without_a_fail)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_found(t, 3);
	t->nodes[0].offset = 500;
	t->nodes[3].offset = 499;
	struct effects *out = cluster_fixture_begin(t, 3);
	ck_assert_int_eq(manual_start(t->nodes[3].c, MANUAL_DEFAULT, out), MANUAL_STARTED);
	cluster_fixture_end(t, 3);
	cluster_fixture_run(t, 300);
	ck_assert(t->nodes[0].paused);
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_WON), 0);
	t->nodes[3].offset = 500;
	cluster_fixture_run(t, 300);
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_WON), 1);
	ck_assert(!t->nodes[0].paused);
	ck_assert(node_is_replica(&t->nodes[0].c->nodes[0]));
	ck_assert(node_is_primary(&t->nodes[3].c->nodes[0]));
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_FAIL), 0);
	cluster_fixture_run(t, 3000);
	for (unsigned i = 0; i < 6; i++)
		ck_assert(t->nodes[i].c->health.ok);
	cluster_fixture_free(t);
}
END_TEST

START_TEST(forced_and_taken_failovers_need_no_primary)
{
	static const enum manual_form forms[] = {MANUAL_FORCE, MANUAL_TAKEOVER};
	for (unsigned i = 0; i < 2; i++) {
		struct cluster_fixture *t = cluster_fixture_new(6);
		cluster_fixture_found(t, 3);
		cluster_fixture_kill(t, 0);
		struct effects *out = cluster_fixture_begin(t, 3);
		ck_assert_int_eq(manual_start(t->nodes[3].c, forms[i], out), MANUAL_STARTED);
		cluster_fixture_end(t, 3);
		cluster_fixture_run(t, 500);
		ck_assert(node_is_primary(&t->nodes[3].c->nodes[0]));
		ck_assert_uint_eq(t->nodes[1].c->owner[0], cluster_fixture_index(t, 1, 3));
		ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_VOTE),
				  forms[i] == MANUAL_FORCE ? 2 : 0);
		cluster_fixture_free(t);
	}
}
END_TEST

START_TEST(a_spare_replica_moves_to_the_orphan)
{
	struct cluster_fixture *t = cluster_fixture_new(7); /* node 6: second replica of node 0 */
	cluster_fixture_found(t, 3);
	ck_assert_uint_eq(cluster_fixture_see(t, 0, 6)->primary, 0);
	cluster_fixture_kill(t, 4); /* the only replica of node 1 */
	cluster_fixture_run(t, 15000);
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_MIGRATED), 1);
	unsigned moved =
		cluster_fixture_see(t, 2, 3)->primary == cluster_fixture_index(t, 2, 1) ? 3 : 6;
	ck_assert_uint_eq(cluster_fixture_see(t, 2, moved)->primary,
			  cluster_fixture_index(t, 2, 1));
	cluster_fixture_free(t);
}
END_TEST

START_TEST(fast_options_replace_a_dead_primary_soon_after_the_timeout)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_found(t, 3);
	for (unsigned i = 0; i < 6; i++) {
		struct cluster_config *config = cluster_config(t->nodes[i].c);
		config->node_timeout_ms = 500;
		config->fast_election = config->fast_suspicion = config->self_fencing = true;
		config->ping_interval_ms = 50;
	}
	cluster_fixture_run(t, 5000);
	for (unsigned i = 0; i < 6; i++)
		ck_assert(t->nodes[i].c->health.ok);
	uint64_t killed_ms = t->now_ms;
	cluster_fixture_kill(t, 0);
	ck_assert(cluster_fixture_run_until(t, 3, TRACE_WON, 10000));
	ck_assert_uint_ge(t->now_ms - killed_ms, 500 - 50);
	ck_assert_uint_le(t->now_ms - killed_ms, 600);
	cluster_fixture_free(t);
}
END_TEST

START_TEST(a_slow_disk_delays_votes_but_no_heartbeat)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_found(t, 3);
	for (unsigned i = 0; i < 6; i++)
		t->nodes[i].save_ms = 500;
	cluster_fixture_kill(t, 0);
	ck_assert(cluster_fixture_run_until(t, 3, TRACE_WON, 10000));
	ck_assert_uint_eq(cluster_fixture_see(t, 3, 1)->flags & (NODE_PFAIL | NODE_FAIL), 0);
	ck_assert(!slots_served_here(t->nodes[3].c, 0)); /* slots.h "Lose at once, win on disk" */
	cluster_fixture_run(t, 3000);
	ck_assert(slots_served_here(t->nodes[3].c, 0));
	/* Of node 0, by each of the others. */
	ck_assert_uint_eq(cluster_fixture_traced(t, TRACE_PFAIL), 5);
	cluster_fixture_free(t);
}
END_TEST

START_TEST(a_node_whose_data_lcores_stand_still_is_replaced)
{
	struct cluster_fixture *t = cluster_fixture_new(6);
	cluster_fixture_found(t, 3);
	t->nodes[0].data_alive = false;
	ck_assert(cluster_fixture_run_until(t, 3, TRACE_WON, 10000));
	t->nodes[0].data_alive = true;
	cluster_fixture_run(t, 5000);
	ck_assert(node_is_replica(&t->nodes[0].c->nodes[0]));
	cluster_fixture_free(t);
}
END_TEST

int
main(void)
{
	return RUN_CASES("step", strangers_meet_through_one_and_all_know_each_other,
			 three_primaries_with_replicas_are_ok_and_stay_so,
			 a_replica_that_gets_data_moves_the_version_and_heartbeats_do_not,
			 a_message_reaches_every_node_or_its_shard,
			 the_ports_of_lcores_are_told_while_their_node_is_connected,
			 other_modules_messages_say_nothing_of_ports,
			 a_killed_primary_is_replaced_by_its_replica,
			 an_isolated_primary_stops_and_follows_its_replacement_when_it_returns,
			 a_manual_failover_swaps_the_roles_without_a_fail,
			 forced_and_taken_failovers_need_no_primary,
			 a_spare_replica_moves_to_the_orphan,
			 fast_options_replace_a_dead_primary_soon_after_the_timeout,
			 a_slow_disk_delays_votes_but_no_heartbeat,
			 a_node_whose_data_lcores_stand_still_is_replaced);
}
