/* tests/unit/cluster/test_announce.c - a role or claim stays due on each link (RULES.md
 * "Announcements"). */
#include "tests/unit/runner.h"

#include "cluster/slots/slots.h"
#include "tests/unit/cluster/node_fixture_ask.h"

enum { OTHER = 1, VOTER, REPLACED }; /* indexes in the view, the least urgent first */

static struct node_fixture *
replica_new(unsigned further_nodes)
{
	struct node_fixture *h = node_fixture_sized(HAND_NODES + further_nodes);
	node_fixture_add(h, 'o', NODE_PRIMARY);
	node_fixture_primary(h, 'v', 100, 16383);
	node_fixture_replica(h, 'm', node_fixture_primary(h, 'b', 0, 99));
	for (unsigned i = 0; i < further_nodes; i++) {
		struct node_id id = node_fixture_id('x');
		id.bytes[0] = (uint8_t)('a' + i % 26);
		id.bytes[1] = (uint8_t)('a' + i / 26);
		view_rename(h->c, node_fixture_add(h, 'z', NODE_PRIMARY), &id);
	}
	node_fixture_settle(h);
	return h;
}

static void
take_over(struct node_fixture *h)
{
	step_begin(h->c, &h->facts, h->out);
	manual_start(h->c, MANUAL_TAKEOVER, h->out);
	step_end(h->c, h->out);
}

/* Ends the save of our win as after a quick election, which declares the FAIL in that step. */
static void
end_save(struct node_fixture *h)
{
	step_begin(h->c, &h->facts, h->out);
	persist_done(h->c, h->c->in_flight_number);
	failure_declare(h->c, REPLACED, h->out);
	step_end(h->c, h->out);
}

static void
link_up(struct node_fixture *h, uint32_t node)
{
	node_fixture_step(
		h, &(struct cluster_event){.kind = CLUSTER_LINK_UP, .link = h->c->nodes[node].out});
}

/* Returns the first such frame of the last step, or NULL. Later frames have greater addresses. */
static const struct effect *
sent_on(const struct node_fixture *h, bus_link link, enum bus_type type)
{
	for (const struct effect *e = h->out->list; e < h->out->list + h->out->count; e++)
		if (e->kind == EFFECT_SEND && e->link == link && e->msg->head.type == type)
			return e;
	return NULL;
}

START_TEST(a_saved_claim_goes_to_the_shard_the_voters_and_the_rest_and_fail_follows)
{
	struct node_fixture *h = replica_new(0);
	take_over(h);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SEND), 0);
	end_save(h);
	for (uint32_t node = OTHER; node <= REPLACED; node++) {
		const struct node *n = &h->c->nodes[node];
		const struct effect *pong = sent_on(h, n->out, BUS_PONG),
				    *fail = sent_on(h, n->out, BUS_FAIL);
		ck_assert_ptr_eq(pong, node_fixture_find(h, EFFECT_SEND, REPLACED - node));
		ck_assert(node_id_is_nobody(&pong->msg->head.replica_of) && pong->after == 0);
		ck_assert_uint_eq(pong->msg->ping.gossip_count, 0);
		ck_assert_ptr_nonnull(sent_on(h, n->in, BUS_PONG));
		ck_assert(fail != NULL && fail > pong);
	}
	node_fixture_tick(h, 1);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SEND), 0);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_link_that_comes_up_during_the_save_is_told)
{
	struct node_fixture *h = replica_new(0);
	h->c->nodes[VOTER].out_up = false;
	take_over(h);
	link_up(h, VOTER);
	ck_assert(!node_id_is_nobody(&node_fixture_sent(h, BUS_PING)->msg->head.replica_of));
	end_save(h);
	const struct effect *pong = sent_on(h, h->c->nodes[VOTER].out, BUS_PONG);
	ck_assert(pong != NULL && node_id_is_nobody(&pong->msg->head.replica_of));
	node_fixture_free(h);
}
END_TEST

START_TEST(a_later_link_gets_the_fail_unless_that_is_out_of_date)
{
	enum { CURRENT, RETURNED, FOLLOWS, OLD };
	for (int state = CURRENT; state <= OLD; state++) {
		struct node_fixture *h = replica_new(0);
		h->c->nodes[VOTER].out_up = false;
		take_over(h);
		end_save(h);
		h->facts.now_ms += HAND_T + (state == OLD);
		if (state == RETURNED) {
			node_fixture_frame(h, BUS_PONG, REPLACED);
			node_fixture_deliver(h, REPLACED);
		}
		if (state == FOLLOWS)
			view_set_role(h->c, REPLACED, true, 0);
		link_up(h, VOTER);
		const struct bus_head *first = &node_fixture_find(h, EFFECT_SEND, 0)->msg->head;
		ck_assert(first->type == BUS_PING && node_id_is_nobody(&first->replica_of));
		ck_assert_uint_eq(node_fixture_sent_count(h, BUS_FAIL), state == CURRENT);
		node_fixture_free(h);
	}
}
END_TEST

START_TEST(a_late_fail_is_checked_before_the_node_can_win_slots)
{
	struct node_fixture *h = replica_new(0);
	const struct node *n = &h->c->nodes[OTHER];
	step_begin(h->c, &h->facts, h->out);
	ck_assert_int_eq(failure_on_message(h->c, &n->id, VOTER, h->out), FAIL_TAKEN);
	step_end(h->c, h->out);
	node_fixture_tick(h, CLUSTER_TICK_MS);
	ck_assert_ptr_nonnull(sent_on(h, n->out, BUS_PING));
	node_fixture_frame(h, BUS_PONG, OTHER);
	node_fixture_deliver(h, OTHER);
	ck_assert(!node_has(n, NODE_FAIL));
	node_fixture_free(h);
}
END_TEST

START_TEST(what_does_not_fit_one_step_follows_in_the_next)
{
	struct node_fixture *h = replica_new(ANNOUNCE_FRAMES_MAX);
	unsigned peers = h->c->node_count - 1, pongs = 0, fails = 0;
	take_over(h);
	end_save(h);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SEND), ANNOUNCE_FRAMES_MAX);
	ck_assert_uint_eq(cluster_next_at(h->c), h->facts.now_ms + 1);
	for (int step = 0; step < 4; step++) {
		pongs += node_fixture_sent_count(h, BUS_PONG);
		fails += node_fixture_sent_count(h, BUS_FAIL);
		ck_assert(fails == 0 || pongs == 2 * peers);
		node_fixture_tick(h, 1);
	}
	ck_assert_uint_eq(fails, peers);
	node_fixture_free(h);
}
END_TEST

START_TEST(a_node_that_cannot_serve_tells_when_it_can)
{
	struct node_fixture *h = replica_new(0);
	take_over(h);
	h->facts.data_alive = false;
	end_save(h);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_SEND), 0);
	h->facts.data_alive = true;
	node_fixture_tick(h, 1);
	ck_assert_ptr_nonnull(sent_on(h, h->c->nodes[VOTER].out, BUS_PONG));
	node_fixture_free(h);
}
END_TEST

START_TEST(a_claim_does_not_wait_for_the_saves_of_later_ones)
{
	struct node_fixture *h = replica_new(0);
	take_over(h);
	step_begin(h->c, &h->facts, h->out);
	slots_settle(h->c, 100, 0, h->out);
	step_end(h->c, h->out);
	for (int save = 0; save < 2; save++) {
		end_save(h);
		const struct effect *pong = sent_on(h, h->c->nodes[VOTER].out, BUS_PONG);
		ck_assert(pong != NULL &&
			  slot_bitmap_has(&pong->msg->head.slots, 100) == (save == 1));
	}
	node_fixture_free(h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("cluster_announce",
			 a_saved_claim_goes_to_the_shard_the_voters_and_the_rest_and_fail_follows,
			 a_link_that_comes_up_during_the_save_is_told,
			 a_later_link_gets_the_fail_unless_that_is_out_of_date,
			 a_late_fail_is_checked_before_the_node_can_win_slots,
			 what_does_not_fit_one_step_follows_in_the_next,
			 a_node_that_cannot_serve_tells_when_it_can,
			 a_claim_does_not_wait_for_the_saves_of_later_ones);
}
