/* tests/unit/cluster/test_address_naming.c - which nodes the map names by a service address
 * (cluster/address/naming.h), and when a primary may speak for it (standing.h). */
#include "cluster/address/choice.h"
#include "cluster/address/naming.h"
#include "cluster/address/standing.h"
#include "cluster/election/position.h"
#include "tests/unit/cluster/node_fixture_ask.h"
#include "tests/unit/runner.h"

enum { ME, SECOND, THIRD, OURS, THEIRS }; /* the last two replicate us and SECOND */

static const struct service_endpoint none, mine = {"192.0.2.10", "a.test"}, other = {"192.0.2.11"};
static struct node_fixture *h;

static void
begin(void)
{
	if (h != nullptr)
		node_fixture_free(h);
	h = node_fixture_new();
	node_fixture_primary(h, 'm', 0, 99);
	node_fixture_primary(h, 'c', 100, 199);
	node_fixture_primary(h, 'd', 200, SLOT_COUNT - 1);
	node_fixture_replica(h, 'r', ME);
	node_fixture_replica(h, 'f', SECOND);
	h->c->config.self_fencing = true;
	h->c->config.service = (struct service_use){true, mine};
	node_fixture_settle(h);
	h->c->health = (struct health){.ok = true, .was_ok = true};
	h->c->health.lease_until_ms = h->c->now_ms + HAND_T;
}

static void
hear(uint32_t node, const struct service_endpoint *endpoint, bool is_stock)
{
	struct bus_head *head = node_fixture_frame(h, BUS_PING, node);
	head->generation = is_stock ? 0 : POSITION_NO_GENERATION;
	head->message_flags = BUS_EXT_DATA;
	h->msg.ping.extensions = BUS_EXT_SHARD_ID;
	h->msg.ping.shard_id = h->c->nodes[node].shard_id;
	h->msg.ping.service = *endpoint;
	node_fixture_deliver(h, node);
}

static const struct service_endpoint *
told_to(uint32_t node, bool is_stock)
{
	hear(node, &none, is_stock);
	return &node_fixture_sent(h, BUS_PONG)->msg->ping.service;
}

static bool
is_named(uint32_t node)
{
	return naming_of(h->c, &h->c->nodes[node]) != nullptr;
}

static void
give(unsigned first, unsigned last, uint32_t node)
{
	for (unsigned slot = first; slot <= last; slot++)
		view_set_owner(h->c, (uint16_t)slot, node);
}

START_TEST(only_pollis_nodes_are_told)
{
	begin();
	ck_assert_str_eq(told_to(SECOND, false)->ip, mine.ip);
	ck_assert_str_eq(told_to(SECOND, false)->name, mine.name);
	ck_assert_str_eq(told_to(THIRD, true)->ip, "");
}
END_TEST

START_TEST(nothing_is_told_without_a_lease)
{
	begin();
	h->c->config.self_fencing = false;
	ck_assert_str_eq(told_to(SECOND, false)->ip, "");
	h->c->config.self_fencing = true;
	ck_assert_str_eq(told_to(SECOND, false)->ip, mine.ip);
	give(100, 199, NODE_NONE); /* as during a failover */
	naming_follow_config(h->c);
	ck_assert(is_named(ME));
	give(100, 199, THIRD);
	naming_follow_config(h->c);
	ck_assert(!is_named(ME));
}
END_TEST

START_TEST(a_shard_has_its_name_at_one_node)
{
	begin();
	hear(SECOND, &other, false);
	hear(THEIRS, &other, false);
	ck_assert(is_named(SECOND) && !is_named(THEIRS) && !is_named(THIRD));
	ck_assert(naming_is_taken(h->c, other.ip) && !naming_is_taken(h->c, mine.ip));
	view_set_role(h->c, THEIRS, false, NODE_NONE);
	give(100, 199, THEIRS);
	ck_assert(!is_named(SECOND) && is_named(THEIRS));
}
END_TEST

START_TEST(an_emptied_primary_keeps_its_name_until_it_tells_none)
{
	begin();
	hear(SECOND, &other, false);
	give(100, 199, THIRD);
	ck_assert(is_named(SECOND));
	hear(SECOND, &none, false);
	ck_assert(!is_named(SECOND));
}
END_TEST

static enum standing
standing_at(uint64_t now_ms)
{
	return standing_without_consent(h->c, now_ms * 1000);
}

START_TEST(an_asynchronous_primary_speaks_while_it_may_reply)
{
	begin();
	const uint64_t until_ms = h->c->health.lease_until_ms;
	ck_assert_int_eq(standing_at(until_ms - 1), STANDING_LEASED);
	ck_assert_int_eq(standing_at(until_ms), STANDING_NONE);
	h->c->detector.acknowledges_until_ms = until_ms - 1;
	ck_assert_int_eq(standing_at(until_ms - 1), STANDING_NONE);

	h->c->health.ok = false;
	for (enum health_reason reason = HEALTH_OK + 1; reason < HEALTH_REASON_COUNT; reason++) {
		bool is_elsewhere = reason == HEALTH_SLOT_UNOWNED || reason == HEALTH_OWNER_FAILED;
		h->c->health.reason = reason;
		ck_assert_int_eq(standing_at(h->c->now_ms),
				 is_elsewhere ? STANDING_LEASED : STANDING_NONE);
	}
	begin();
	h->c->manual.state = MANUAL_PAUSED_FOR;
	ck_assert_int_eq(standing_at(h->c->now_ms), STANDING_ECHOED);
}
END_TEST

static struct address_handover handover;
static struct choice choice;

static bool
awaits(uint64_t after_us)
{
	return standing_awaits_predecessor(&handover, h->c, &choice, true,
					   h->c->now_ms * 1000 + after_us);
}

static void
hear_of_clients(bool has_clients)
{
	choice_on_status(&choice, choice_place_of(&choice, h->c, OURS),
			 &(struct service_status){.has_clients = has_clients}, h->c->now_ms);
}

/* We win against OURS, which has clients. */
static void
win(enum manual_state state, enum failover_cause cause)
{
	begin();
	choice = (struct choice){};
	hear_of_clients(true);
	h->c->nodes[ME].flags ^= NODE_PRIMARY | NODE_REPLICA;
	h->c->manual = (struct manual){.state = state, .cause = cause};
	standing_awaits_predecessor(&handover, h->c, &choice, false, h->c->now_ms * 1000);
	h->c->nodes[ME].flags ^= NODE_PRIMARY | NODE_REPLICA;
	h->c->manual = (struct manual){};
}

START_TEST(only_the_winner_of_a_handover_waits_and_not_for_long)
{
	win(MANUAL_IDLE, FAILOVER_NO_CAUSE);
	ck_assert(!awaits(0));
	win(MANUAL_CAN_START, FAILOVER_FORCED);
	ck_assert(!awaits(0));
	win(MANUAL_CAN_START, FAILOVER_SHUTDOWN_HANDOVER);
	ck_assert(awaits(0) && awaits(STANDING_WAIT_US - 1) && !awaits(STANDING_WAIT_US));
	win(MANUAL_CAN_START, FAILOVER_MANUAL);
	ck_assert(awaits(0));
	hear_of_clients(false);
	ck_assert(!awaits(1));
	hear_of_clients(true);
	ck_assert(!awaits(2));
	win(MANUAL_CAN_START, FAILOVER_FAILBACK);
	h->c->nodes[OURS].out_up = false;
	ck_assert(!awaits(0));
}
END_TEST

START_TEST(a_former_holder_has_clients_until_it_has_answered_and_listened)
{
	struct address_handover its = {};
	ck_assert(standing_has_clients(&its, HOLDER_HOLDING, false, 1));
	ck_assert(standing_has_clients(&its, HOLDER_YIELDING, true, 2));
	ck_assert(standing_has_clients(&its, HOLDER_YIELDING, false, 100));
	ck_assert(standing_has_clients(&its, HOLDER_YIELDING, false, 99 + STANDING_QUIET_US));
	ck_assert(!standing_has_clients(&its, HOLDER_YIELDING, false, 100 + STANDING_QUIET_US));
	ck_assert(!standing_has_clients(&its, HOLDER_STANDBY, true, 200 + STANDING_QUIET_US));
}
END_TEST

int
main(void)
{
	return RUN_CASES("address_naming", only_pollis_nodes_are_told,
			 nothing_is_told_without_a_lease, a_shard_has_its_name_at_one_node,
			 an_emptied_primary_keeps_its_name_until_it_tells_none,
			 an_asynchronous_primary_speaks_while_it_may_reply,
			 only_the_winner_of_a_handover_waits_and_not_for_long,
			 a_former_holder_has_clients_until_it_has_answered_and_listened);
}
