/* tests/unit/app/node/cluster/test_original.c - which answers show that a node is a copy, and what
 * a member tells a node that has just started. */
#include "tests/unit/app/node/cluster/gate_pair.h"
#include "tests/unit/runner.h"

#define PASSWORD "requirepass secret\n"

static const char former[BUS_IP_LEN] = "10.0.0.1", elsewhere[BUS_IP_LEN] = "10.0.0.9";
static struct party original, copy, member;
static struct original *search;

static void
open_all(void)
{
	pair_begin();
	party_open(&original, 1, PASSWORD);
	party_open(&copy, 2, PASSWORD);
	party_open(&member, 3, PASSWORD);
	view_rename(copy.c, 0, &original.c->nodes[0].id);
	gate_destroy(copy.gate);
	copy.c->own_key = original.c->own_key;
	party_open_gate(&copy);
	search = gate_original(copy.gate);
	original_begin(search, former, original.place.port, pair.now_ms);
}

static void
close_all(void)
{
	party_close(&original);
	party_close(&copy);
	party_close(&member);
}

/* The copy dials its former address, and a answers. */
static struct call_pair
knock_at(struct party *a)
{
	struct call_pair call = {.d = &copy, .a = a};
	call.at_d = (struct gate_link){.id = view_new_link(copy.c, 0), copy.place, original.place};
	call.at_a = (struct gate_link){.id = 1, original.place, copy.place};
	search->links[0] = call.at_d.id;
	search->is_dialled = true;
	call.answer = gate_on_connect(copy.gate, &call.at_d);
	ck_assert_int_eq(call_to_a(&call, call_reply(&call)), GATE_TAKEN);
	return call;
}

/* The member has both links with the original. */
static void
link_original(void)
{
	uint32_t node = party_learn(&member, &original);
	call_prove(&member, node, &original);
	member.c->nodes[node].out_up = true;
	view_set_in(member.c, node, 3);
}

/* The copy dials the member. Returns the call, whose answer is FIRST_PROOF. */
static struct call_pair
ask_member(void)
{
	struct call_pair call = call_begin(&copy, party_learn(&copy, &member), &member);
	ck_assert_int_eq(call_to_a(&call, call_reply(&call)), GATE_TAKEN);
	ck_assert_int_eq(call_to_d(&call, call_reply(&call)), GATE_TAKEN);
	ck_assert_int_eq(call_reply(&call).module.type, MODULE_FIRST_PROOF);
	return call;
}

static void
hear_member(void)
{
	struct call_pair call = ask_member();
	ck_assert_int_eq(call_to_a(&call, call_reply(&call)), GATE_TAKEN);
	ck_assert_int_eq(call_to_d(&call, call_reply(&call)), GATE_CONNECTED);
}

START_TEST(the_signature_of_our_own_key_ends_the_start_and_gets_no_proof)
{
	open_all();
	struct call_pair call = knock_at(&original);
	call_to_d(&call, call_reply(&call));
	ck_assert_int_eq(search->state, ORIGINAL_FOUND);
	ck_assert_uint_eq(call.answer.reply.len, 0);
	close_all();
}
END_TEST

/* Each has the id and the public key: the stock server, 0.5.0, and any changed byte. */
START_TEST(nothing_less_does)
{
	for (unsigned i = 0; i < BUS_CHALLENGE_MAX + 2; i++) {
		uint8_t payload[BUS_CHALLENGE_MAX];
		open_all();
		struct call_pair call = knock_at(&original);
		struct bus_msg msg = call_reply(&call);
		msg.module.payload.at = memcpy(payload, msg.module.payload.at, sizeof(payload));
		if (i < BUS_CHALLENGE_MAX)
			payload[i] ^= 1;
		else if (i == BUS_CHALLENGE_MAX)
			msg.module.payload.len = BUS_CHALLENGE_MIN;
		else
			msg = party_frame(&original, BUS_PONG);
		call_to_d(&call, msg);
		ck_assert_int_eq(search->state, ORIGINAL_NONE);
		close_all();
	}
}
END_TEST

START_TEST(another_member_at_the_address_is_no_original)
{
	open_all();
	struct call_pair call = knock_at(&member);
	call_to_d(&call, call_reply(&call));
	ck_assert_int_eq(search->state, ORIGINAL_NONE);
	close_all();
}
END_TEST

START_TEST(a_node_signs_nothing_for_its_own_knock)
{
	open_all();
	ck_assert_uint_eq(knock_at(&copy).answer.reply.len, 0);
	ck_assert_int_eq(search->state, ORIGINAL_NONE);
	close_all();
}
END_TEST

START_TEST(a_member_tells_where_it_hears_the_key_and_only_to_its_owner)
{
	uint8_t forged[BUS_KEY_SIZE + BUS_SIGNATURE_SIZE];
	open_all();
	link_original();
	struct call_pair call = ask_member();
	struct bus_msg proof = call_reply(&call);
	proof.module.payload.at = memcpy(forged, proof.module.payload.at, sizeof(forged));
	forged[BUS_KEY_SIZE] ^= 1;
	call_to_a(&call, proof);
	ck_assert_str_eq(call_reply(&call).head.my_ip, "");
	view_remove(copy.c, 1, &pair.effects);

	original_begin(search, elsewhere, original.place.port, pair.now_ms);
	hear_member();
	ck_assert_int_eq(search->state, ORIGINAL_SOUGHT);
	ck_assert_str_eq(search->host, former);
	close_all();
}
END_TEST

/* The host is lost, and the member has not noticed that. Or the copy's network did not work yet. */
START_TEST(a_silent_address_is_tried_again_only_if_no_member_had_answered)
{
	for (int had_answered = 0; had_answered < 2; had_answered++) {
		open_all();
		link_original();
		if (had_answered)
			original_on_peer(search, pair.now_ms);
		pair.now_ms += ORIGINAL_PATIENCE_MS - 1;
		original_expire(search, pair.now_ms);
		ck_assert_int_eq(search->state, ORIGINAL_SOUGHT);
		original_expire(search, pair.now_ms + 1);
		ck_assert_int_eq(search->state, ORIGINAL_NONE);
		hear_member();
		ck_assert_int_eq(search->state, had_answered ? ORIGINAL_NONE : ORIGINAL_SOUGHT);
		close_all();
	}
}
END_TEST

/* A machine that boots may have no route yet. */
START_TEST(so_is_one_that_could_not_be_dialled)
{
	open_all();
	link_original();
	search->is_dialled = true;
	original_on_link(search, SEARCH_UNREACHED);
	ck_assert_int_eq(search->state, ORIGINAL_NONE);
	hear_member();
	ck_assert_int_eq(search->state, ORIGINAL_SOUGHT);
	close_all();
}
END_TEST

/* A copy could otherwise end its original, when that dials a member again. */
START_TEST(a_running_node_asks_no_member)
{
	open_all();
	original_on_peer(search, pair.now_ms);
	pair.now_ms += ORIGINAL_PATIENCE_MS;
	ck_assert_int_eq(call_prove(&copy, party_learn(&copy, &member), &member).at_d.stage,
			 GATE_INTRODUCED);
	close_all();
}
END_TEST

int
main(void)
{
	return RUN_CASES("original", the_signature_of_our_own_key_ends_the_start_and_gets_no_proof,
			 nothing_less_does, another_member_at_the_address_is_no_original,
			 a_node_signs_nothing_for_its_own_knock,
			 a_member_tells_where_it_hears_the_key_and_only_to_its_owner,
			 a_silent_address_is_tried_again_only_if_no_member_had_answered,
			 so_is_one_that_could_not_be_dialled, a_running_node_asks_no_member);
}
