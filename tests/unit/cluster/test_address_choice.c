/* tests/unit/cluster/test_address_choice.c - which address a shard uses (cluster/address/choice.h).
 * We are the primary of two replicas, and the view has a primary of another shard too. */
#include "tests/unit/runner.h"

#include "cluster/address/choice.h"
#include "tests/unit/cluster/node_fixture.h"

enum { NONE, OLD = 10, NEW }; /* addresses, by their last byte */

static struct node_fixture *h;
static struct choice choice;
static uint32_t first, second, stranger;
static uint64_t now_ms;

static struct service_address
address_of(uint8_t last)
{
	return (struct service_address){
		{last != NONE ? address_from_ipv4(0xc0000200u | last) : ADDRESS_NONE}};
}

static struct service_wish
wish_for(uint8_t last)
{
	return (struct service_wish){address_of(last), 6379};
}

static uint32_t
add_member(char letter)
{
	uint32_t node = node_fixture_replica(h, letter, 0);
	h->c->nodes[node].kind = PEER_QUICK;
	return node;
}

static void
start(void)
{
	if (h != nullptr)
		node_fixture_free(h);
	h = node_fixture_new();
	h->c->nodes[0].shard_id = node_fixture_id('m');
	first = add_member('a');
	second = add_member('b');
	stranger = node_fixture_primary(h, 's', 0, 0);
	now_ms = h->facts.now_ms;
	choice = (struct choice){};
}

static unsigned
place(uint32_t node)
{
	return choice_place_of(&choice, h->c, node);
}

/* Time passes, in which the members answer pings. */
static void
pass(uint64_t ms)
{
	now_ms += ms;
	h->c->nodes[first].data_received_ms = h->c->nodes[second].data_received_ms = now_ms;
}

static void
run(uint8_t wished, bool may_speak)
{
	const struct service_wish wish = wish_for(wished);
	choice_run(&choice, h->c, &wish, may_speak, now_ms);
}

static void
hear(uint32_t node, struct service_wish wish, struct service_choice used)
{
	choice_on_status(&choice, place(node), &(struct service_status){wish, used}, now_ms);
}

/* The member knows our choice. */
static void
hear_wish(uint32_t node, uint8_t wished)
{
	hear(node, wish_for(wished), choice.own.choice);
}

static bool
uses(uint8_t last, uint64_t number, bool is_probed)
{
	const struct service_address address = address_of(last);
	const struct service_choice *used = &choice.own.choice;
	return service_address_equal(&used->address, &address) && used->number == number &&
	       used->is_probed == is_probed;
}

static bool
tells(uint32_t node)
{
	return choice_tells(&choice, place(node), choice_link(&choice, h->c, place(node)), now_ms);
}

static bool
differs(uint32_t node)
{
	return choice_differing(&choice, h->c, now_ms) == &choice.members[place(node)];
}

/* The shard uses OLD, as choice number 2, and both members have just been told. */
static void
start_in_use(void)
{
	start();
	hear_wish(first, OLD);
	hear_wish(second, OLD);
	run(OLD, true);
	choice_note_probed(&choice);
	ck_assert(uses(OLD, 2, true) && tells(first) && tells(second));
}

/* ---- decisions ---- */

START_TEST(use_begins_when_all_running_members_have_the_wish)
{
	start();
	run(OLD, true);
	ck_assert(uses(NONE, 0, false) && differs(first));
	hear_wish(first, OLD);
	hear_wish(second, NEW);
	run(OLD, true);
	ck_assert(uses(NONE, 0, false) && differs(second));
	hear_wish(second, OLD);
	run(OLD, false);
	ck_assert(uses(NONE, 0, false));
	ck_assert_ptr_null(choice_differing(&choice, h->c, now_ms));
	run(OLD, true);
	run(OLD, true);
	ck_assert(uses(OLD, 1, false));
}
END_TEST

START_TEST(both_ports_and_both_families_must_match)
{
	struct service_wish others[3] = {wish_for(OLD), wish_for(OLD), wish_for(OLD)};
	others[0].port = 6380;
	others[1].tls_port = 6380;
	others[2].address.of[ADDRESS_IPV6] = (struct address){{0x20, 0x01, 0x0d, 0xb8, [15] = 1}};
	start();
	hear_wish(first, OLD);
	for (unsigned i = 0; i < 3; i++) {
		hear(second, others[i], choice.own.choice);
		run(OLD, true);
		ck_assert(uses(NONE, 0, false) && differs(second));
	}
}
END_TEST

START_TEST(the_absent_do_not_delay_a_start)
{
	for (unsigned sign = 0; sign < 4; sign++) {
		start();
		struct node *absent = &h->c->nodes[second];
		absent->out_up = sign != 0;
		absent->flags |= sign == 1 ? NODE_PFAIL : sign == 2 ? NODE_FAIL : 0;
		absent->data_received_ms -= sign == 3 ? 3000 : 0;
		absent->ping_sent_ms = sign == 3 ? now_ms - 3000 : 0;
		hear_wish(first, OLD);
		run(OLD, true);
		ck_assert(uses(OLD, 1, false));
		ck_assert_ptr_null(choice_differing(&choice, h->c, now_ms));
	}
}
END_TEST

START_TEST(a_founder_waits_for_one_member_but_may_end_the_use_alone)
{
	start();
	view_remove(h->c, first, h->out);
	view_remove(h->c, second, h->out);
	run(OLD, true);
	ck_assert(uses(NONE, 0, false));
	first = add_member('a');
	hear_wish(first, OLD);
	run(OLD, true);
	ck_assert(uses(OLD, 1, false));
	view_remove(h->c, first, h->out);
	run(NONE, true);
	ck_assert(uses(NONE, 2, false));
}
END_TEST

START_TEST(a_member_whose_status_arrives_is_not_absent)
{
	start();
	h->c->nodes[second].out_up = false;
	hear_wish(first, OLD);
	hear_wish(second, NEW);
	run(OLD, true);
	ck_assert(uses(NONE, 0, false) && differs(second));
}
END_TEST

START_TEST(a_member_that_was_not_asked_lately_is_not_absent)
{
	start();
	h->c->nodes[second].data_received_ms -= 7500;
	hear_wish(first, OLD);
	run(OLD, true);
	ck_assert(uses(NONE, 0, false) && differs(second));
}
END_TEST

START_TEST(use_changes_or_ends_only_when_all_agree)
{
	for (unsigned ends = 0; ends < 2; ends++) {
		const uint8_t next = ends ? NONE : NEW;
		start_in_use();
		hear_wish(first, next);
		run(next, true);
		ck_assert(uses(OLD, 2, true) && differs(second));
		hear_wish(second, next);
		run(OLD, true);
		ck_assert(uses(OLD, 2, true) && differs(first));
		run(next, true);
		ck_assert(uses(next, 3, false));
	}
}
END_TEST

START_TEST(a_member_that_is_down_delays_a_change_or_an_end)
{
	for (unsigned ends = 0; ends < 2; ends++) {
		const uint8_t next = ends ? NONE : NEW;
		start_in_use();
		hear_wish(second, next);
		h->c->nodes[second].out_up = false;
		pass(2999);
		ck_assert(choice_is_heard(&choice, place(second), now_ms));
		pass(1);
		ck_assert(!choice_is_heard(&choice, place(second), now_ms));
		hear_wish(first, next);
		run(next, true);
		ck_assert(uses(OLD, 2, true));
		ck_assert_ptr_null(choice_differing(&choice, h->c, now_ms));
		view_remove(h->c, second, h->out);
		run(next, true);
		ck_assert(uses(next, 3, false));
	}
}
END_TEST

START_TEST(ports_do_not_matter_for_an_end)
{
	start_in_use();
	hear(first, (struct service_wish){.port = 7000}, choice.own.choice);
	hear(second, (struct service_wish){.tls_port = 7001}, choice.own.choice);
	run(NONE, true);
	ck_assert(uses(NONE, 3, false));
}
END_TEST

/* It may have restarted without the directive, or with an earlier release. */
START_TEST(a_running_member_that_falls_silent_differs)
{
	start_in_use();
	pass(3000);
	hear_wish(first, OLD);
	run(OLD, true);
	ck_assert(uses(OLD, 2, true) && differs(second));
}
END_TEST

START_TEST(the_greatest_number_wins_whatever_we_wish)
{
	start();
	hear(first, wish_for(OLD), (struct service_choice){address_of(OLD), 7, true});
	hear(second, wish_for(NEW), (struct service_choice){address_of(NEW), 6, false});
	ck_assert(uses(OLD, 7, true));
	run(NEW, true);
	run(NONE, true);
	ck_assert(uses(OLD, 7, true));
}
END_TEST

START_TEST(a_primary_outbids_another_choice_with_its_number)
{
	const struct service_choice others[] = {{address_of(NEW), 2, true},
						{address_of(OLD), 2, false}};
	for (unsigned i = 0; i < 2; i++) {
		start_in_use();
		hear_wish(first, OLD);
		run(OLD, true);
		hear(second, wish_for(OLD), others[i]);
		run(OLD, false);
		ck_assert(uses(OLD, 2, true));
		run(OLD, true);
		run(OLD, true);
		ck_assert(uses(OLD, 3, true));
	}
}
END_TEST

/* ---- messages ---- */

START_TEST(a_node_without_a_wish_is_silent_until_it_hears_of_a_choice)
{
	const struct service_wish none = wish_for(NONE), some = wish_for(OLD);
	start();
	run(NONE, true);
	ck_assert(choice_is_idle(&choice, &none.address) &&
		  !choice_is_idle(&choice, &some.address));
	ck_assert(!tells(first));
	hear_wish(first, OLD);
	run(NONE, true);
	ck_assert(!choice_is_idle(&choice, &none.address) && !tells(first) && differs(first));
	hear(first, some, (struct service_choice){some.address, 1});
	ck_assert(tells(first) && tells(second));
}
END_TEST

START_TEST(a_status_is_repeated_each_second)
{
	start_in_use();
	for (unsigned i = 0; i < 3; i++) {
		pass(999);
		hear_wish(first, OLD);
		run(OLD, true);
		ck_assert(!tells(first));
		pass(1);
		ck_assert(tells(first) && !tells(first));
	}
}
END_TEST

START_TEST(news_are_told_to_all_at_once)
{
	start_in_use();
	run(NEW, true);
	ck_assert(tells(first) && tells(second));
	choice_note_probed(&choice);
	ck_assert(tells(first) && tells(second));
	hear(first, wish_for(NEW), (struct service_choice){address_of(NEW), 9});
	ck_assert(tells(first) && tells(second));
}
END_TEST

START_TEST(a_member_that_lags_or_has_a_new_link_is_told_at_once)
{
	start_in_use();
	hear(first, wish_for(OLD), (struct service_choice){});
	ck_assert(tells(first) && !tells(second));
	view_set_in(h->c, second, h->accepted += 2);
	ck_assert(!tells(first) && tells(second));
}
END_TEST

START_TEST(messages_use_only_a_link_that_a_pollis_member_has_bound)
{
	start();
	run(OLD, false);
	struct node *n = &h->c->nodes[first];
	ck_assert_uint_eq(choice_link(&choice, h->c, place(first)), n->in);
	n->pong_pending = true;
	ck_assert(!tells(first));
	n->pong_pending = false;
	n->kind = PEER_STOCK;
	ck_assert(!tells(first));
	n->kind = PEER_PLAIN;
	ck_assert(tells(first));
	/* A link stays bound, so a later PONG that has to wait does not end its reports. */
	n->pong_pending = true;
	ck_assert_uint_eq(choice_link(&choice, h->c, place(first)), n->in);
	view_set_in(h->c, second, 0);
	ck_assert(!tells(second));
	ck_assert_uint_eq(choice_link(&choice, h->c, CHOICE_MEMBERS_MAX - 1), 0);
}
END_TEST

/* ---- places ---- */

START_TEST(only_other_members_get_places_and_keep_them)
{
	start();
	ck_assert_uint_eq(place(0), CHOICE_MEMBERS_MAX);
	ck_assert_uint_eq(place(stranger), CHOICE_MEMBERS_MAX);
	h->c->nodes[first].flags |= NODE_HANDSHAKE;
	ck_assert_uint_eq(place(first), CHOICE_MEMBERS_MAX);
	h->c->nodes[first].flags &= (uint16_t)~NODE_HANDSHAKE;
	ck_assert_uint_eq(place(second), 0);
	ck_assert_uint_eq(place(first), 1);
	for (unsigned i = 2; i <= CHOICE_MEMBERS_MAX; i++)
		ck_assert_uint_eq(place(add_member((char)('A' + i))), i);
	run(OLD, true);
	ck_assert(place(second) == 0 && place(first) == 1);
}
END_TEST

START_TEST(a_new_member_inherits_nothing_with_a_place)
{
	start_in_use();
	const unsigned freed = place(first);
	h->c->nodes[first].shard_id = h->c->nodes[stranger].shard_id;
	ck_assert_uint_eq(choice_link(&choice, h->c, freed), 0);
	const uint32_t third = add_member('c');
	run(OLD, true);
	ck_assert_uint_eq(place(third), freed);
	ck_assert(!choice_is_heard(&choice, freed, now_ms) && differs(third) && tells(third));
}
END_TEST

START_TEST(a_new_name_needs_all_members_but_no_probe)
{
	struct service_wish wish = wish_for(OLD);
	start_in_use();
	strcpy(wish.name, "a.test");
	hear(first, wish, choice.own.choice);
	choice_run(&choice, h->c, &wish, true, now_ms);
	ck_assert(uses(OLD, 2, true) && differs(second));
	hear(second, wish, choice.own.choice);
	choice_run(&choice, h->c, &wish, true, now_ms);
	ck_assert(uses(OLD, 3, true));
	ck_assert_str_eq(choice.own.choice.name, "a.test");
}
END_TEST

START_TEST(only_a_holder_takes_the_choice_to_another_shard_id)
{
	start_in_use();
	choice_follow_shard(&choice, h->c, true);
	choice_follow_shard(&choice, h->c, false);
	h->c->nodes[0].shard_id = node_fixture_id('n');
	choice_follow_shard(&choice, h->c, true);
	ck_assert(uses(OLD, 2, true));
	h->c->nodes[0].shard_id = node_fixture_id('o');
	choice_follow_shard(&choice, h->c, false);
	ck_assert(uses(NONE, 0, false));
}
END_TEST

START_TEST(a_lone_primary_of_a_cluster_needs_a_slot)
{
	start();
	h->c->nodes[0].shard_id = node_fixture_id('n');
	run(OLD, true);
	ck_assert(uses(NONE, 0, false));
	view_set_owner(h->c, 1, 0);
	h->c->config.is_replica_set = true;
	run(OLD, true);
	ck_assert(uses(NONE, 0, false));
	h->c->config.is_replica_set = false;
	run(OLD, true);
	ck_assert(uses(OLD, 1, false));
}
END_TEST

int
main(void)
{
	return RUN_CASES("address_choice", use_begins_when_all_running_members_have_the_wish,
			 both_ports_and_both_families_must_match, the_absent_do_not_delay_a_start,
			 a_founder_waits_for_one_member_but_may_end_the_use_alone,
			 a_member_whose_status_arrives_is_not_absent,
			 a_member_that_was_not_asked_lately_is_not_absent,
			 use_changes_or_ends_only_when_all_agree,
			 a_member_that_is_down_delays_a_change_or_an_end,
			 ports_do_not_matter_for_an_end, a_running_member_that_falls_silent_differs,
			 the_greatest_number_wins_whatever_we_wish,
			 a_primary_outbids_another_choice_with_its_number,
			 a_node_without_a_wish_is_silent_until_it_hears_of_a_choice,
			 a_status_is_repeated_each_second, news_are_told_to_all_at_once,
			 a_member_that_lags_or_has_a_new_link_is_told_at_once,
			 messages_use_only_a_link_that_a_pollis_member_has_bound,
			 only_other_members_get_places_and_keep_them,
			 a_new_member_inherits_nothing_with_a_place,
			 a_new_name_needs_all_members_but_no_probe,
			 only_a_holder_takes_the_choice_to_another_shard_id,
			 a_lone_primary_of_a_cluster_needs_a_slot);
}
