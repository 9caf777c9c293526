/* tests/unit/app/node/sentinel/test_view.c - whom the sentinel port names, and the events between
 * two views. The texts have the forms that Valkey 9.1 publishes. */
#include <stdio.h>
#include <stdlib.h>

#include "app/node/sentinel/replies.h"
#include "cluster/core/view.h"
#include "tests/unit/runner.h"

#define NODES 16

static struct cluster *c;
static struct cluster_facts facts;
static struct sentinel_facts more;
static struct sentinel_view view, named;
static char events[2048];

static uint32_t
add_node(uint32_t number)
{
	struct node_id id;
	memset(id.bytes, 'a' + (int)number, sizeof(id.bytes));
	uint32_t index = view_add(c, &id, NODE_PRIMARY);
	snprintf(c->nodes[index].ip, BUS_IP_LEN, "10.0.0.%u", number);
	c->nodes[index].port = 6379;
	c->nodes[index].out_up = true;
	return index;
}

static void
renew_lease(void)
{
	facts.sync.record_ms = facts.now_ms;
	facts.sync.lease_until_ms = facts.now_ms + 1000;
}

/* Nodes 0 to 2 follow the primary, and are in its set. */
static void
elect(uint32_t primary)
{
	view_set_owner(c, 0, NODE_NONE);
	view_set_role(c, primary, false, NODE_NONE);
	view_set_owner(c, 0, primary);
	facts.sync.roster = (struct roster){.exists = true, .primary = c->nodes[primary].id};
	for (uint32_t i = 0; i < 3; i++) {
		if (i == primary)
			continue;
		view_set_role(c, i, true, primary);
		if (facts.sync.roster.set.count < SYNC_SET_MAX)
			sync_set_add(&facts.sync.roster.set, &c->nodes[i].id);
	}
	facts.sync.position.epoch = c->nodes[primary].term = ++c->live.promised_epoch;
	c->consent.leads = facts.sync.leads = more.has_lease = primary == 0;
	facts.primary_link_up = primary != 0;
	renew_lease();
}

static void
fresh(uint32_t primary)
{
	struct cluster_config settings = {.node_timeout_ms = 1000};
	free(c);
	c = cluster_format(aligned_alloc(64, (cluster_size(NODES) + 63) / 64 * 64), NODES,
			   &settings, 1, 1000);
	facts = (struct cluster_facts){.now_ms = 10000, .sync.is_current = true};
	more = (struct sentinel_facts){
		.name = "shop", .port_offset = 20000, .down_after_ms = 1000, .settle_ms = 3000};
	named = (struct sentinel_view){.primary = SENTINEL_NO_MEMBER};
	c->facts = &facts;
	snprintf(c->nodes[0].ip, BUS_IP_LEN, "10.0.0.0");
	c->nodes[0].port = 6379;
	add_node(1);
	add_node(2);
	elect(primary);
}

static void
note_event(void *owner, const struct sentinel_event *event)
{
	struct span channel = sentinel_channel_name(event->channel);
	size_t len = strlen(events);
	(void)owner;
	snprintf(events + len, sizeof(events) - len, "%.*s %.*s\n", (int)channel.len, channel.at,
		 (int)event->text.len, event->text.at);
}

/* Does what a turn of the port does. Returns the primary's host, or "". */
static const char *
look(void)
{
	events[0] = '\0';
	sentinel_view_make(&view, &named, c, &more);
	if (!sentinel_view_has_primary(&view))
		return "";
	if (sentinel_view_has_primary(&named))
		sentinel_events_each(&named, &view, note_event, NULL);
	named = view;
	return view.members[view.primary].host;
}

static const char *
look_after(uint64_t ms)
{
	facts.now_ms += ms;
	renew_lease();
	return look();
}

START_TEST(a_primary_names_itself_only_while_it_leads_with_a_lease)
{
	bool *const conditions[] = {&more.has_lease, &facts.sync.leads, NULL};
	for (size_t i = 0; i < 3; i++) {
		fresh(0);
		ck_assert_str_eq(look(), "10.0.0.0");
		*(conditions[i] != NULL ? conditions[i] : &c->consent.leads) = false;
		ck_assert_str_eq(look(), "");
	}
}

START_TEST(a_replica_names_its_primary_only_within_the_lease_and_its_promise)
{
	for (unsigned fault = 0; fault < 7; fault++) {
		fresh(1);
		facts.now_ms += 999;
		ck_assert_str_eq(look(), "10.0.0.1");
		facts.now_ms += fault == 0;
		c->live.promised_epoch += fault == 1;
		facts.primary_link_up = fault != 2;
		facts.sync.is_current = fault != 3;
		c->nodes[1].flags |= fault == 4 ? NODE_FAIL : 0;
		facts.sync.record_ms *= fault != 5; /* it has restarted */
		facts.sync.roster.primary = c->nodes[fault == 6 ? 2 : 1].id;
		ck_assert_msg(look()[0] == '\0', "fault %u", fault);
	}
}

START_TEST(during_a_slow_command_a_primary_names_itself_while_its_beats_are_echoed)
{
	for (unsigned fault = 0; fault < 6; fault++) {
		fresh(0);
		more.has_lease = false;
		facts.sync.holds_lease = true;
		c->detector.watches[1] =
			(struct replica_watch){.replica = 2, .echoed = {1, facts.now_ms, 1000}};
		facts.sync.starves = true; /* its replicas are busy */
		c->recovery.starving_ms = facts.now_ms;
		c->now_ms = facts.now_ms + c->config.node_timeout_ms - 1;
		facts.now_ms += 874;
		ck_assert_str_eq(look(), "10.0.0.0");
		facts.now_ms += fault == 0;
		facts.sync.holds_lease = fault != 1; /* it hands over */
		c->now_ms += fault == 2;
		c->consent.leads = fault != 3;
		c->detector.watches[1].replica = fault == 4 ? add_node(3) : 2;
		c->detector.watches[1].echoed.series = fault != 5;
		ck_assert_msg(look()[0] == '\0', "fault %u", fault);
	}
}

START_TEST(during_a_slow_command_a_replica_names_the_primary_whose_beats_it_hears)
{
	for (unsigned fault = 0; fault < 5; fault++) {
		fresh(1);
		facts.now_ms += 7000;
		c->detector.suspicion = (struct suspicion){
			.series = 1, .timeout_ms = 1000, .heard_ms = facts.now_ms};
		facts.now_ms += 874;
		c->nodes[1].ping_sent_ms = facts.now_ms - 7000;
		ck_assert_str_eq(look(), "10.0.0.1");
		ck_assert(view.members[1].is_reachable);
		facts.now_ms += fault == 0;
		facts.sync.lease_until_ms *= fault != 1; /* the primary hands over */
		facts.sync.record_ms *= fault != 2;
		facts.primary_link_up = fault != 3;
		c->live.promised_epoch += fault == 4;
		ck_assert_msg(look()[0] == '\0', "fault %u", fault);
	}
}

START_TEST(a_primary_that_leaves_names_its_successor_once)
{
	for (unsigned leaves = 0; leaves < 2; leaves++) {
		fresh(0);
		look();
		elect(2);
		facts.primary_link_up = false;
		more.is_leaving = leaves;
		ck_assert_str_eq(look(), leaves ? "10.0.0.2" : "");
		ck_assert_str_eq(look(), "");
	}
}

START_TEST(a_switch_is_followed_by_the_replicas_and_the_former_primary_comes_up_late)
{
	fresh(1);
	look();
	look_after(3000);
	elect(2);
	look();
	ck_assert_str_eq(events, "+switch-master shop 10.0.0.1 6379 10.0.0.2 6379\n"
				 "+slave slave 10.0.0.0:6379 10.0.0.0 6379 @ shop 10.0.0.2 6379\n"
				 "+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ shop 10.0.0.2 6379\n"
				 "+sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ shop 10.0.0.2 6379\n");
	look_after(2999);
	ck_assert_str_eq(events, "");
	look_after(1);
	ck_assert_str_eq(events, "-sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ shop 10.0.0.2 6379\n");
}

START_TEST(a_replica_that_is_silent_or_outside_the_set_is_down)
{
	for (unsigned fault = 0; fault < 4; fault++) {
		fresh(0);
		look();
		look_after(3000);
		c->nodes[1].ping_sent_ms = facts.now_ms - 1000 - (fault == 0);
		c->nodes[1].out_up = fault != 1;
		c->nodes[1].flags |= fault == 2 ? NODE_PFAIL : 0;
		facts.sync.roster.set =
			fault != 3 ? facts.sync.roster.set
				   : sync_set_without(&facts.sync.roster.set, &c->nodes[1].id);
		look();
		const char *both =
			"+sdown sentinel bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb 10.0.0.1 "
			"26379 @ shop 10.0.0.0 6379\n"
			"+sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ shop 10.0.0.0 6379\n";
		ck_assert_str_eq(events, fault != 3 ? both : strchr(both, '\n') + 1);
		ck_assert_uint_eq(view.successor, 2);
	}
}

START_TEST(a_new_member_is_introduced_with_brackets_around_an_ipv6_address)
{
	fresh(0);
	look();
	snprintf(c->nodes[add_node(3)].ip, BUS_IP_LEN, "fd00::3");
	look();
	ck_assert_str_eq(events,
			 "+sentinel sentinel dddddddddddddddddddddddddddddddddddddddd fd00::3 "
			 "26379 @ shop 10.0.0.0 6379\n"
			 "+slave slave [fd00::3]:6379 fd00::3 6379 @ shop 10.0.0.0 6379\n"
			 "+sdown slave [fd00::3]:6379 fd00::3 6379 @ shop 10.0.0.0 6379\n");
}

START_TEST(the_primary_is_listed_however_many_nodes_are_known)
{
	fresh(1);
	for (uint32_t i = 3; i < NODES; i++)
		add_node(i);
	elect(NODES - 1);
	ck_assert_str_eq(look(), "10.0.0.15");
	ck_assert_uint_eq(view.count, SENTINEL_MEMBERS_MAX);
}

START_TEST(a_primary_without_an_address_is_not_named)
{
	fresh(1);
	c->nodes[1].flags |= NODE_NOADDR;
	ck_assert_str_eq(look(), "");
	fresh(0);
	c->nodes[0].ip[0] = '\0';
	ck_assert_str_eq(look(), "");
}

int
main(void)
{
	return RUN_CASES("sentinel view", a_primary_names_itself_only_while_it_leads_with_a_lease,
			 a_replica_names_its_primary_only_within_the_lease_and_its_promise,
			 during_a_slow_command_a_primary_names_itself_while_its_beats_are_echoed,
			 during_a_slow_command_a_replica_names_the_primary_whose_beats_it_hears,
			 a_primary_that_leaves_names_its_successor_once,
			 a_switch_is_followed_by_the_replicas_and_the_former_primary_comes_up_late,
			 a_replica_that_is_silent_or_outside_the_set_is_down,
			 a_new_member_is_introduced_with_brackets_around_an_ipv6_address,
			 the_primary_is_listed_however_many_nodes_are_known,
			 a_primary_without_an_address_is_not_named);
}
