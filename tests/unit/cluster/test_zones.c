/* tests/unit/cluster/test_zones.c - zones, priorities and failback: RULES.md "Zones and priorities"
 * and "Failback". */
#include "cluster/election/position.h"
#include "cluster/membership/migrate.h"
#include "tests/unit/cluster/node_fixture_ask.h"
#include "tests/unit/runner.h"

#define DELAY_MS 1000

/* We and SIBLING replicate OURS. FAR replicates SECOND. */
enum { ME, OURS, SECOND, THIRD, SIBLING, FAR, NODES };

static struct node_fixture *h;
static struct {
	char zone;
	int32_t priority;
	uint16_t flags;
	bool is_stock, is_silent;
} peers[NODES];

static void
hear(uint32_t node, enum bus_type type)
{
	struct bus_head *head = node_fixture_frame(h, type, node);
	head->generation = peers[node].is_stock ? 0 : POSITION_NO_GENERATION;
	head->priority = peers[node].priority;
	head->message_flags = BUS_EXT_DATA | peers[node].flags;
	h->msg.ping.extensions = BUS_EXT_SHARD_ID | (peers[node].zone != 0 ? BUS_EXT_ZONE : 0);
	h->msg.ping.shard_id = h->c->nodes[node].shard_id;
	h->msg.ping.zone[0] = peers[node].zone;
	node_fixture_receive(h, type == BUS_PONG ? h->c->nodes[node].out : h->c->nodes[node].in);
}

/* Returns the number of failbacks so far. */
static uint64_t
pass(uint64_t ms)
{
	for (; ms > 0; ms -= CLUSTER_TICK_MS) {
		for (uint32_t node = 1; node < NODES; node++)
			if (!peers[node].is_silent)
				hear(node, BUS_PONG);
		node_fixture_tick(h, CLUSTER_TICK_MS);
		node_fixture_saved(h);
	}
	return h->c->counters.traced[TRACE_FAILBACK];
}

/* zones has a letter for each node, or "-". */
static void
begin(const char *zones)
{
	if (h != NULL)
		node_fixture_free(h);
	memset(peers, 0, sizeof(peers));
	h = node_fixture_new();
	node_fixture_primary(h, 'b', 0, 99);
	node_fixture_primary(h, 'c', 100, 199);
	node_fixture_primary(h, 'd', 200, SLOT_COUNT - 1);
	node_fixture_replica(h, 'm', OURS);
	node_fixture_replica(h, 'r', OURS);
	node_fixture_replica(h, 'f', SECOND);
	for (unsigned i = 0; i < NODES; i++)
		peers[i].zone = (char)(zones[i] != '-' ? zones[i] : 0);
	h->c->config.zone[0] = peers[ME].zone;
	pass(200);
	h->c->config.failback_ms = DELAY_MS;
}

START_TEST(risks_are_counted_by_zone)
{
	static const struct {
		const char *zones;
		bool is_sync;
		uint32_t count, critical, dependent;
	} cases[] = {
		{"------", false, 0, 0, 0}, {"bab-ac", false, 3, 0, 0}, {"babcac", false, 3, 0, 1},
		{"baa-ac", false, 3, 1, 0}, {"aab-ab", false, 2, 0, 2}, {"bab-cc", true, 3, 0, 0},
		{"bab-ac", true, 3, 0, 1},  {"bab-bc", true, 3, 0, 1},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin(cases[i].zones);
		h->c->nodes[OURS].sync_replication = cases[i].is_sync;
		zones_count(h->c, h->out);
		ck_assert_uint_eq(h->c->zones.count, cases[i].count);
		ck_assert_uint_eq(h->c->zones.critical, cases[i].critical);
		ck_assert_uint_eq(h->c->zones.dependent_shards, cases[i].dependent);
	}
}
END_TEST

static const char *
zone_told_to(uint32_t node)
{
	hear(node, BUS_PONG);
	hear(node, BUS_PING);
	return node_fixture_sent(h, BUS_PONG)->msg->ping.zone;
}

START_TEST(the_zone_goes_only_to_nodes_that_can_take_it)
{
	begin("a-b---");
	peers[SECOND].is_stock = peers[THIRD].is_stock = true;
	ck_assert_str_eq(zone_told_to(OURS), "a");
	ck_assert_str_eq(zone_told_to(SECOND), "a");
	ck_assert_str_eq(zone_told_to(THIRD), "");
	memcpy(h->c->config.zone, "rack 1", 7);
	ck_assert_str_eq(zone_told_to(OURS), "rack 1");
	ck_assert_str_eq(zone_told_to(SECOND), "");
}
END_TEST

START_TEST(a_priority_only_breaks_ties)
{
	static const struct {
		uint64_t offset;
		uint32_t priority, rank;
		bool is_stock;
	} cases[] = {{100, 4, 1, false}, {100, 5, 0, false}, {100, 6, 0, false},
		     {99, 0, 0, false},  {101, 9, 1, false}, {100, 0, 0, true}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin("------");
		h->c->config.priority = 5;
		h->c->nodes[SIBLING].offset = cases[i].offset;
		peers[SIBLING].priority = (int32_t)cases[i].priority;
		peers[SIBLING].is_stock = cases[i].is_stock;
		hear(SIBLING, BUS_PING);
		h->c->facts = &h->facts;
		ck_assert_uint_eq(election_rank(h->c), cases[i].rank);
	}
}
END_TEST

START_TEST(migration_keeps_both_shards_in_two_zones)
{
	static const struct {
		const char *zones;
		bool is_stock, we_go;
	} cases[] = {{"------", false, true},
		     {"ba-cc-", false, true},
		     {"ca-cb-", false, false},
		     {"ba-ca-", false, false},
		     {"ca-cb-", true, true}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin(cases[i].zones);
		peers[SIBLING].is_stock = cases[i].is_stock;
		h->c->nodes[THIRD].flags |= NODE_MIGRATE_TO;
		pass(MIGRATE_DELAY_MS + 200);
		ck_assert_uint_eq(h->c->nodes[ME].primary, cases[i].we_go ? THIRD : OURS);
	}
}
END_TEST

START_TEST(failback_needs_a_better_place)
{
	static const struct {
		const char *zones;
		uint32_t ours, theirs, failbacks;
	} cases[] = {{"------", 0, 0, 0}, {"------", 0, 1, 1}, {"abbc--", 0, 0, 1},
		     {"abbc--", 1, 0, 0}, {"abba--", 0, 0, 0}, {"-bbc--", 0, 0, 0},
		     {"a-----", 0, 0, 0}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin(cases[i].zones);
		h->c->config.priority = (int32_t)cases[i].ours;
		peers[OURS].priority = (int32_t)cases[i].theirs;
		ck_assert_uint_eq(pass(DELAY_MS), 0);
		ck_assert_uint_eq(pass(500), cases[i].failbacks);
	}
}
END_TEST

START_TEST(only_in_a_replica_set_priority_0_is_replaced_without_cluster_failback)
{
	static const struct {
		bool is_set;
		int32_t ours, theirs;
		unsigned failbacks;
	} cases[] = {{true, 0, PRIORITY_NEVER, 1},
		     {false, 0, PRIORITY_NEVER, 0},
		     {true, -90, 0, 0},
		     {true, PRIORITY_NEVER, PRIORITY_NEVER, 0}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin("------");
		h->c->config.failback_ms = 0;
		h->c->config.is_replica_set = cases[i].is_set;
		h->c->config.priority = (int32_t)cases[i].ours;
		peers[OURS].priority = (int32_t)cases[i].theirs;
		ck_assert_uint_eq(pass(FAILBACK_FROM_NEVER_MS + 600), cases[i].failbacks);
	}
}
END_TEST

static void
set_obstacle(unsigned which, bool on)
{
	unsigned bits = (unsigned)on << which;
	h->facts.primary_link_up = !(bits & 1);
	h->facts.refuses_writes = bits & 2;
	h->facts.is_busy = bits & 4;
	h->c->config.replica_no_failover = bits & 8;
	view_set_migrating(h->c, 0, bits & 16 ? SECOND : NODE_NONE);
	h->facts.offset = bits & 32 ? 99 : 100;
	peers[FAR].flags = bits & 64 ? BUS_FAILBACK : 0;
	h->c->config.failback_ms = bits & 128 ? 0 : DELAY_MS;
	h->c->nodes[THIRD].out_up = !(bits & 256);
	peers[SIBLING].is_silent = bits & 512;
}

START_TEST(failback_waits_for_each_obstacle)
{
	for (unsigned which = 0; which < 10; which++) {
		begin("abbc--");
		h->c->config.node_timeout_ms = 60000;
		set_obstacle(which, true);
		ck_assert_msg(pass(4000) == 0, "obstacle %u", which);
		set_obstacle(which, false);
		ck_assert_msg(pass(2000) == 1, "obstacle %u", which);
	}
}
END_TEST

START_TEST(of_two_announcements_the_worse_is_withdrawn_first)
{
	for (uint32_t rival = SIBLING; rival <= FAR; rival++) {
		begin("abbc--");
		pass(DELAY_MS + CLUSTER_TICK_MS);
		peers[rival].flags = BUS_FAILBACK;
		ck_assert_uint_eq(pass(500), 0);
		ck_assert_int_eq(h->c->failback.state,
				 rival == FAR ? FAILBACK_WAITING : FAILBACK_ANNOUNCED);
	}
}
END_TEST

START_TEST(an_announcement_ends_an_old_fail)
{
	begin("------");
	failure_set_flags(h->c, FAR, NODE_FAIL);
	hear(FAR, BUS_PING);
	ck_assert(node_fixture_flagged(h, FAR, NODE_FAIL));
	peers[FAR].flags = BUS_FAILBACK;
	hear(FAR, BUS_PING);
	ck_assert(!node_fixture_flagged(h, FAR, NODE_FAIL));
}
END_TEST

START_TEST(attempts_double_the_delay_until_a_calm_hour)
{
	begin("abbc--");
	h->c->failback.attempts = 2;
	ck_assert_uint_eq(pass(4ul * DELAY_MS), 0);
	ck_assert_uint_eq(pass(500), 1);
	peers[OURS].zone = 'a';
	pass(5000);
	ck_assert_uint_eq(h->c->failback.attempts, 3);
	node_fixture_tick(h, FAILBACK_PROBATION_MS);
	ck_assert_uint_eq(h->c->failback.attempts, 0);
}
END_TEST

START_TEST(a_primary_pauses_for_one_failback_and_not_while_it_is_busy)
{
	struct node_fixture *p = node_fixture_new();
	node_fixture_primary(p, 'm', 0, SLOT_COUNT - 1);
	uint32_t first = node_fixture_replica(p, 'r', 0), second = node_fixture_replica(p, 's', 0);
	node_fixture_settle(p);
	for (unsigned turn = 0; turn < 3; turn++) {
		uint32_t from = turn == 2 ? second : first;
		p->facts.is_busy = turn == 0;
		node_fixture_frame(p, BUS_MFSTART, from)->message_flags = BUS_FAILBACK;
		node_fixture_deliver(p, from);
		ck_assert_int_eq(node_fixture_refused(p),
				 turn == 1 ? MESSAGE_TAKEN : MESSAGE_FAILBACK_BUSY);
	}
	ck_assert_uint_eq(p->c->manual.replica, first);
	node_fixture_free(p);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"zones", risks_are_counted_by_zone, the_zone_goes_only_to_nodes_that_can_take_it,
		only_in_a_replica_set_priority_0_is_replaced_without_cluster_failback,
		a_priority_only_breaks_ties, migration_keeps_both_shards_in_two_zones,
		failback_needs_a_better_place, failback_waits_for_each_obstacle,
		of_two_announcements_the_worse_is_withdrawn_first, an_announcement_ends_an_old_fail,
		attempts_double_the_delay_until_a_calm_hour,
		a_primary_pauses_for_one_failback_and_not_while_it_is_busy);
}
