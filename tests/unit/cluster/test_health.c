/* tests/unit/cluster/test_health.c - may we serve (RULES.md "State of the cluster" and
 * "Self-fencing")? */
#include "tests/unit/runner.h"

#include "cluster/detection/health.h"
#include "cluster/membership/link.h"
#include "tests/unit/cluster/node_fixture_ask.h"

/* All slots owned: a third each by us, b and c. */
static struct node_fixture *
whole_new(void)
{
	struct node_fixture *h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 5000);
	node_fixture_primary(h, 'b', 5001, 10000);
	node_fixture_primary(h, 'c', 10001, SLOT_COUNT - 1);
	node_fixture_settle(h);
	node_fixture_tick(h, 5000);
	for (uint32_t i = 1; i < 3; i++) {
		h->c->nodes[i].ping_sent_ms = 0;
		h->c->nodes[i].pong_received_ms = h->c->nodes[i].data_received_ms = h->facts.now_ms;
	}
	node_fixture_tick(h, 100);
	return h;
}

START_TEST(every_reason_not_to_serve)
{
	struct node_fixture *h = whole_new();
	struct cluster *c = h->c;
	c->now_ms = h->facts.now_ms;
	ck_assert(c->health.ok);
	ck_assert_int_eq(health_decide(c), HEALTH_OK);
	view_set_owner(c, 77, NODE_NONE);
	ck_assert_int_eq(health_decide(c), HEALTH_SLOT_UNOWNED);
	c->config.require_full_coverage = false;
	ck_assert_int_eq(health_decide(c), HEALTH_OK);
	failure_set_flags(c, 1, NODE_FAIL);
	ck_assert_int_eq(health_decide(c), HEALTH_OK);
	c->config.require_full_coverage = true;
	view_set_owner(c, 77, 0);
	ck_assert_int_eq(health_decide(c), HEALTH_OWNER_FAILED);
	c->config.require_full_coverage = false;
	failure_set_flags(c, 2, NODE_PFAIL); /* 1 of 3 in reach */
	ck_assert_int_eq(health_decide(c), HEALTH_MINORITY);
	c->nodes[1].yields = true;
	c->nodes[1].data_received_ms = c->now_ms;
	ck_assert_int_eq(health_decide(c), HEALTH_OK);
	c->now_ms += c->config.node_timeout_ms;
	ck_assert_int_eq(health_decide(c), HEALTH_MINORITY);
	for (unsigned i = 0; i < HEALTH_REASON_COUNT; i++)
		ck_assert_ptr_nonnull(health_reason_name((enum health_reason)i));
	node_fixture_free(h);
}
END_TEST

START_TEST(a_primary_waits_two_seconds_after_its_start)
{
	for (unsigned replica = 0; replica < 2; replica++) {
		struct node_fixture *h = whole_new();
		struct cluster *c = h->c;
		for (unsigned slot = 0; replica && slot <= 5000; slot++)
			view_set_owner(c, (uint16_t)slot, 1);
		if (replica)
			node_fixture_replica(h, 'm', 1);
		c->health = (struct health){.started_ms = c->now_ms - HEALTH_WRITABLE_MS + 1};
		ck_assert_int_eq(health_decide(c), replica ? HEALTH_OK : HEALTH_STARTING);
		c->health.started_ms--;
		ck_assert_int_eq(health_decide(c), HEALTH_OK);
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(a_primary_that_was_in_a_minority_waits_before_it_serves_again)
{
	static const struct {
		uint64_t timeout_ms, delay_ms;
	} cases[] = {
		{100, 500}, {500, 500}, {1000, 1000}, {5000, 5000}, {15000, 5000},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct node_fixture *h = whole_new();
		struct cluster *c = h->c;
		c->config.node_timeout_ms = cases[i].timeout_ms;
		ck_assert_uint_eq(health_rejoin_ms(c), cases[i].delay_ms);
		c->health.ok = false;
		c->health.minority_ms = c->now_ms - cases[i].delay_ms + 1;
		ck_assert_int_eq(health_decide(c), HEALTH_REJOINING);
		c->health.minority_ms--;
		ck_assert_int_eq(health_decide(c), HEALTH_OK);
		node_fixture_free(h);
	}
}
END_TEST

/* clusterUpdateState() of Redis 7.0 notes no minority during its first two seconds. */
START_TEST(a_new_node_that_gets_all_slots_serves_two_seconds_after_its_start)
{
	struct node_fixture *h = node_fixture_new();
	h->c->config.node_timeout_ms = 15000;
	h->c->health = (struct health){.started_ms = h->facts.now_ms};
	node_fixture_tick(h, 100);
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		view_set_owner(h->c, (uint16_t)slot, 0);
	node_fixture_tick(h, 1899);
	ck_assert_uint_eq(h->c->health.reason, HEALTH_STARTING);
	node_fixture_tick(h, 1);
	ck_assert(h->c->health.ok);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_slow_load_does_not_put_a_new_node_in_a_minority)
{
	struct node_fixture *h = node_fixture_new();
	h->c->config.node_timeout_ms = 15000;
	h->c->health = (struct health){.started_ms = h->facts.now_ms};
	h->facts.loading = true;
	node_fixture_tick(h, 3000);
	h->facts.loading = false;
	node_fixture_primary(h, 'm', 0, SLOT_COUNT - 1);
	node_fixture_tick(h, 2000);
	ck_assert(h->c->health.ok);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_change_is_told_and_published)
{
	struct node_fixture *h = whole_new();
	failure_set_flags(h->c, 1, NODE_FAIL);
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(node_fixture_traced(h, TRACE_STATE_FAIL)->number, HEALTH_OWNER_FAILED);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SLOTS), 1);
	node_fixture_tick(h, 1);
	ck_assert_ptr_null(node_fixture_traced(h, TRACE_STATE_FAIL));
	node_fixture_frame(h, BUS_PONG, 2);
	node_fixture_deliver(h, 2);
	h->c->nodes[1].flags &= (uint16_t)~NODE_FAIL;
	node_fixture_tick(h, 1);
	/* It was no minority: no delay. */
	ck_assert_ptr_nonnull(node_fixture_traced(h, TRACE_STATE_OK));
	node_fixture_free(h);
}
END_TEST

/* We have a replica. The voters answer PINGs up to *sent_ms, and then fall silent. */
static struct node_fixture *
leased_new(uint64_t *sent_ms)
{
	struct node_fixture *h = whole_new();
	struct cluster *c = h->c;
	node_fixture_replica(h, 'r', 0);
	c->config.self_fencing = true;
	node_fixture_tick(h, 0);
	h->facts.now_ms += 200;
	*sent_ms = h->facts.now_ms - 10;
	c->nodes[1].acked_ms = *sent_ms;
	c->nodes[2].acked_ms = *sent_ms - 100;
	c->nodes[1].ping_sent_ms = c->nodes[2].ping_sent_ms = *sent_ms + HAND_T / 4;
	node_fixture_tick(h, 0);
	return h;
}

static void
voter_answers(struct node_fixture *h)
{
	node_fixture_frame(h, BUS_PONG, 1);
	node_fixture_deliver(h, 1);
}

START_TEST(a_fenced_primary_stops_before_its_peers_may_replace_it)
{
	uint64_t sent_ms;
	struct node_fixture *h = leased_new(&sent_ms);
	struct cluster *c = h->c;
	/* One answer is enough, because the other voter is no quorum. */
	ck_assert_uint_eq(c->health.lease_until_ms, sent_ms + HAND_T - HAND_T / 8);
	h->facts.now_ms = sent_ms + HAND_T - 1;
	node_fixture_tick(h, 0);
	ck_assert(c->health.ok && !c->health.is_fenced);
	ck_assert_uint_eq(cluster_next_at(c), sent_ms + HAND_T);
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(node_fixture_traced(h, TRACE_STATE_FAIL)->number, HEALTH_FENCED);
	ck_assert_uint_eq(c->pfail_count, 0); /* sooner than any suspicion */
	voter_answers(h);
	node_fixture_tick(h, 1);
	ck_assert(c->health.reason == HEALTH_REJOINING && c->health.is_fenced);
	node_fixture_free(h);
}
END_TEST

START_TEST(only_an_answer_within_the_node_timeout_avoids_the_fence)
{
	for (uint64_t is_late = 0; is_late <= 1; is_late++) {
		uint64_t sent_ms;
		struct node_fixture *h = leased_new(&sent_ms);
		h->facts.now_ms =
			sent_ms + HAND_T - 1 + is_late; /* without a tick, as in a freeze */
		voter_answers(h);
		ck_assert_uint_gt(h->c->health.lease_until_ms, h->facts.now_ms);
		ck_assert(h->c->health.ok == !is_late && h->c->health.is_fenced == is_late);
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(a_primary_that_nobody_can_replace_needs_no_lease)
{
	enum { NO_FAILOVER, TWO_SHARDS, SWITCHED_OFF, CASES };
	for (int i = 0; i < CASES; i++) {
		uint64_t sent_ms;
		struct node_fixture *h = leased_new(&sent_ms);
		h->c->nodes[3].flags |= i == NO_FAILOVER ? NODE_NOFAILOVER : 0;
		for (uint16_t slot = 10001; i == TWO_SHARDS && slot < SLOT_COUNT; slot++)
			view_set_owner(h->c, slot, 1);
		h->c->config.self_fencing = i != SWITCHED_OFF;
		node_fixture_tick(h, 0);
		node_fixture_tick(h, HAND_T);
		ck_assert(h->c->health.ok && h->c->health.lease_until_ms == 0);
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(a_ping_renews_the_lease_whatever_gossip_says)
{
	uint64_t sent_ms;
	struct node_fixture *h = leased_new(&sent_ms);
	struct node *voter = &h->c->nodes[1];
	voter->ping_sent_ms = 0;
	h->c->debug.no_random_ping = true;
	h->facts.now_ms = voter->pong_received_ms = sent_ms + HAND_T / 2;
	node_fixture_tick(h, 0);
	ck_assert_uint_eq(voter->ping_sent_ms, 0);
	node_fixture_tick(h, HAND_T / LINK_RENEWAL_PARTS + 1);
	ck_assert_uint_eq(voter->ping_sent_ms, h->facts.now_ms);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_link_without_answers_is_replaced_before_the_lease_ends)
{
	uint64_t sent_ms;
	struct node_fixture *h = leased_new(&sent_ms);
	struct node *voter = &h->c->nodes[1];
	bus_link old = view_new_link(h->c, 1);
	view_set_out(h->c, 1, old);
	voter->out_up = true;
	h->facts.now_ms = voter->data_received_ms = sent_ms + HAND_T * 3 / 4 - 1;
	voter->out_created_ms = h->facts.now_ms - HAND_T - 1;
	node_fixture_tick(h, 0);
	ck_assert_uint_eq(voter->out, old);
	node_fixture_tick(h, 1);
	ck_assert_uint_ne(voter->out, old);
	node_fixture_free(h);
}
END_TEST

static bool
has_not_delivered(void *owner, bus_link link)
{
	(void)owner;
	(void)link;
	return false;
}

static uint64_t
lease_after_inbound_pong(struct node_fixture *h, bool with_gossip)
{
	struct bus_gossip gossip = {.id = h->c->nodes[2].id, .flags = NODE_PRIMARY};
	node_fixture_frame(h, BUS_PONG, 1);
	h->msg.ping.gossip = &gossip;
	h->msg.ping.gossip_count = with_gossip;
	node_fixture_receive(h, h->c->nodes[1].in);
	node_fixture_tick(h, 0);
	return h->c->health.lease_until_ms;
}

START_TEST(a_voter_that_cannot_be_dialled_renews_the_lease_on_its_own_link)
{
	uint64_t sent_ms;
	struct node_fixture *h = leased_new(&sent_ms);
	struct node *voter = &h->c->nodes[1];
	uint64_t until_ms = h->c->health.lease_until_ms;
	h->facts.now_ms = voter->ping_sent_ms + HAND_T / 8;
	ck_assert_uint_eq(lease_after_inbound_pong(h, true), until_ms); /* nothing was asked */

	node_fixture_tick(h, 1);
	uint64_t asked_ms = h->facts.now_ms;
	ck_assert_uint_eq(node_fixture_sent(h, BUS_PING)->link, voter->in);
	h->facts.now_ms += 10;
	ck_assert_uint_eq(lease_after_inbound_pong(h, false), until_ms);
	h->facts.link_has_delivered = has_not_delivered;
	ck_assert_uint_eq(lease_after_inbound_pong(h, true), until_ms);
	h->facts.link_has_delivered = NULL;
	ck_assert_uint_eq(lease_after_inbound_pong(h, true), asked_ms + HAND_T - HAND_T / 8);
	ck_assert_uint_eq(voter->acked_ms, sent_ms); /* its address is not proved */
	node_fixture_free(h);
}
END_TEST

START_TEST(the_log_follows_cluster_info_while_a_shard_waits)
{
	struct node_fixture *h = whole_new();
	h->c->recovery.wait = SYNC_WAIT_CENSUS;
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(node_fixture_traced(h, TRACE_STATE_FAIL)->number, HEALTH_SHARD_WAITS);
	ck_assert(h->c->health.ok);
	h->c->recovery.wait = SYNC_WAIT_NONE;
	node_fixture_tick(h, 1);
	ck_assert_ptr_nonnull(node_fixture_traced(h, TRACE_STATE_OK));
	node_fixture_free(h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("health", every_reason_not_to_serve,
			 the_log_follows_cluster_info_while_a_shard_waits,
			 a_new_node_that_gets_all_slots_serves_two_seconds_after_its_start,
			 a_primary_waits_two_seconds_after_its_start,
			 a_primary_that_was_in_a_minority_waits_before_it_serves_again,
			 a_slow_load_does_not_put_a_new_node_in_a_minority,
			 a_change_is_told_and_published,
			 a_fenced_primary_stops_before_its_peers_may_replace_it,
			 only_an_answer_within_the_node_timeout_avoids_the_fence,
			 a_primary_that_nobody_can_replace_needs_no_lease,
			 a_link_without_answers_is_replaced_before_the_lease_ends,
			 a_voter_that_cannot_be_dialled_renews_the_lease_on_its_own_link,
			 a_ping_renews_the_lease_whatever_gossip_says);
}
