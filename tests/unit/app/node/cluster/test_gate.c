/* tests/unit/app/node/cluster/test_gate.c - who is admitted to the bus, and what each end reveals
 * before that. */
#include <limits.h>

#include "app/db/exec/text.h"
#include "app/node/cluster/refusals.h"
#include "cluster/membership/forget.h"
#include "tests/unit/app/node/cluster/gate_pair.h"
#include "tests/unit/runner.h"

#define PASSWORD "requirepass secret\nmasterauth secret\n"
#define ADMIN    "user default on >secret ~* &* +@all\n"

static struct party a, d, other;

static void
open_all(const char *of_a, const char *of_d)
{
	pair_begin();
	party_open(&a, 1, of_a);
	party_open(&d, 2, of_d);
	party_open(&other, 3, of_a);
}

static void
close_all(void)
{
	party_close(&a);
	party_close(&d);
	party_close(&other);
}

/* Lets p learn of the member, and dial it. */
static uint32_t
learn_key(struct party *p, struct party *member)
{
	uint32_t node = party_learn(p, member);
	call_prove(p, node, member);
	ck_assert_int_eq(p->c->nodes[node].credential.state, CREDENTIAL_DIRECT);
	return node;
}

static bool
reply_has(const struct call_pair *call, struct span bytes)
{
	return memmem(call->answer.reply.at, call->answer.reply.len, bytes.at, bytes.len) != NULL;
}

START_TEST(a_meet_is_admitted_by_a_user_that_may_meet_or_replicate)
{
	static const struct {
		const char *of_a, *of_d;
		bool is_admitted;
	} cases[] = {
		{PASSWORD, PASSWORD, true},
		{PASSWORD, "requirepass secret\n", true},
		{PASSWORD, "requirepass other\nmasterauth secret\n", true},
		{PASSWORD, "requirepass other\n", false},
		{PASSWORD, "", false},
		{"user r on >word +psync\n" PASSWORD, "masteruser r\nmasterauth word\n", true},
		{"user r on >word (+cluster|meet)\n" PASSWORD, "masteruser r\nmasterauth word\n",
		 true},
		{"user r on >word +@read\n" PASSWORD, "masteruser r\nmasterauth word\n", false},
		{"user r off >word +psync\n" PASSWORD, "masteruser r\nmasterauth word\n", false},
		{"user r on nopass +psync\n" PASSWORD, "masteruser r\nmasterauth word\n", false},
		{ADMIN, ADMIN, true},
		{ADMIN, PASSWORD, true},
		{PASSWORD, ADMIN, false}, /* it takes no hash */
		{"protected-mode no\n", "", true},
		{"protected-mode yes\n", PASSWORD, false},
		{"protected-mode no\nuser default on nopass +@all -cluster\n", "", false},
		{"protected-mode no\nuser default off nopass +@all\n", "", false},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		open_all(cases[i].of_a, cases[i].of_d);
		ck_assert_msg(call_try(&d, party_meet(&d, &a), &a, BUS_MEET) ==
				      (cases[i].is_admitted ? GATE_PASS : GATE_REFUSED),
			      "case %zu", i);
		close_all();
	}
}
END_TEST

START_TEST(protected_mode_admits_loopback)
{
	open_all("protected-mode yes\n", "");
	d.place.address = address_from_ipv4(0x7f000001u);
	ck_assert_int_eq(call_try(&d, party_meet(&d, &a), &a, BUS_MEET), GATE_PASS);
	ck_assert(!gate_is_open(a.gate));
	close_all();
}
END_TEST

START_TEST(no_frame_has_an_id_and_only_a_meet_has_the_password)
{
	open_all(PASSWORD, PASSWORD);
	uint32_t nodes[] = {party_learn(&d, &a), party_meet(&d, &a), party_meet(&d, &other)};
	d.c->nodes[nodes[2]].invited = false; /* as after that node's MEET */
	for (unsigned i = 0; i < 3; i++) {
		struct call_pair call = call_begin(&d, nodes[i], &a);
		for (unsigned frame = 0; frame < 3; frame++) {
			ck_assert(!reply_has(&call, (struct span){a.c->nodes[0].id.bytes, 8}));
			ck_assert(!reply_has(&call, (struct span){d.c->nodes[0].id.bytes, 8}));
			ck_assert(reply_has(&call, SPAN("secret")) == (i == 1 && frame == 2));
			(frame == 1 ? call_to_d : call_to_a)(&call, call_reply(&call));
		}
	}
	close_all();
}
END_TEST

START_TEST(a_member_is_admitted_once_we_have_its_key)
{
	open_all(PASSWORD, "");
	uint32_t node = party_learn(&d, &a), of_d = party_learn(&a, &d);
	ck_assert_int_eq(call_try(&d, node, &a, BUS_PING), GATE_REFUSED);
	call_prove(&a, of_d, &d);
	d.place.address = other.place.address;
	ck_assert_int_eq(call_try(&d, node, &a, BUS_PING), GATE_PASS);
	ck_assert_uint_eq(pair.lines, 0);
	close_all();
}
END_TEST

START_TEST(a_proof_with_any_changed_bit_admits_nobody)
{
	uint8_t payload[BUS_KEY_SIZE + BUS_SIGNATURE_SIZE];
	open_all(PASSWORD, PASSWORD);
	learn_key(&a, &d);
	uint32_t node = party_learn(&d, &a);
	for (unsigned bit = 0; bit < 8 * sizeof(payload); bit++) {
		struct call_pair call = call_begin(&d, node, &a);
		call_to_a(&call, call_reply(&call));
		call_to_d(&call, call_reply(&call));
		struct bus_msg proof = call_reply(&call);
		ck_assert_uint_eq(proof.module.payload.len, sizeof(payload));
		proof.module.payload.at = memcpy(payload, proof.module.payload.at, sizeof(payload));
		payload[bit / 8] ^= (uint8_t)(1u << bit % 8);
		call_to_a(&call, proof);
		ck_assert_int_eq(call_to_a(&call, party_frame(&d, BUS_PING)), GATE_REFUSED);
	}
	close_all();
}
END_TEST

START_TEST(a_proof_is_good_for_one_link)
{
	open_all(PASSWORD, PASSWORD);
	learn_key(&a, &d);
	struct call_pair first = call_begin(&d, party_learn(&d, &a), &a), second = first;
	struct bus_msg knock = call_reply(&first);
	call_to_a(&second, knock);
	call_to_a(&first, knock);
	call_to_d(&first, call_reply(&first));
	struct bus_msg proof = call_reply(&first);
	call_to_a(&second, proof);
	call_to_a(&first, proof);
	ck_assert_int_eq(call_to_a(&second, party_frame(&d, BUS_PING)), GATE_REFUSED);
	ck_assert_int_eq(call_to_a(&first, party_frame(&d, BUS_PING)), GATE_PASS);
	close_all();
}
END_TEST

/* d dials one member, and gets the challenge of another. */
static void
check_other_member_answers(bool is_relayed)
{
	open_all(PASSWORD, PASSWORD);
	uint32_t expected = learn_key(&d, &other), found = learn_key(&d, &a);
	struct call_pair call = call_at(&d, expected, &a, other.place);
	if (!is_relayed)
		call.at_a.own = other.place;
	call_to_a(&call, call_reply(&call));
	ck_assert_int_eq(call_to_d(&call, call_reply(&call)), GATE_FAILED);
	ck_assert_uint_eq(call.answer.reply.len, 0);
	ck_assert(node_has(&d.c->nodes[expected], NODE_NOADDR));
	ck_assert_str_eq(d.c->nodes[found].ip, is_relayed ? "10.0.0.1" : "10.0.0.3");
	close_all();
}

START_TEST(another_member_gets_no_proof_and_the_address_only_if_it_is_there)
{
	check_other_member_answers(true);
	check_other_member_answers(false);
}
END_TEST

START_TEST(a_new_member_becomes_plain_only_by_a_pong_with_its_id)
{
	open_all(PASSWORD, PASSWORD);
	uint32_t node = party_learn(&d, &a);
	struct call_pair call = call_begin(&d, node, &a);
	ck_assert_int_eq(call_to_d(&call, party_frame(&a, BUS_PING)), GATE_FAILED);
	call = call_begin(&d, node, &a);
	ck_assert_int_eq(call_to_d(&call, party_frame(&other, BUS_PONG)), GATE_FAILED);
	ck_assert_int_eq(d.c->nodes[node].credential.state, CREDENTIAL_UNKNOWN);
	call = call_begin(&d, node, &a);
	ck_assert_int_eq(call_to_d(&call, party_frame(&a, BUS_PONG)), GATE_CONNECTED);
	ck_assert_uint_eq(call.answer.reply.len, 0);
	struct call_pair back = {.d = &a, .a = &d};
	ck_assert_int_eq(call_to_a(&back, party_frame(&a, BUS_PING)), GATE_PASS);
	close_all();
}
END_TEST

/* d dials a, whose challenge arrives with this length, and with one bit changed unless that is
 * beyond it. */
static enum gate_verdict
try_challenge(uint32_t node, size_t len, unsigned bit)
{
	uint8_t payload[BUS_CHALLENGE_MAX];
	struct call_pair call = call_begin(&d, node, &a);
	call_to_a(&call, call_reply(&call));
	struct bus_msg challenge = call_reply(&call);
	memcpy(payload, challenge.module.payload.at, sizeof(payload));
	challenge.module.payload = (struct span){payload, len};
	if (bit < 8 * len)
		payload[bit / 8] ^= (uint8_t)(1u << bit % 8);
	call_to_d(&call, challenge);
	ck_assert((call.answer.reply.len > 0) == (call.answer.verdict == GATE_CONNECTED));
	return call.answer.verdict;
}

START_TEST(a_member_that_has_signed_is_recognised_by_nothing_less)
{
	open_all(PASSWORD, PASSWORD);
	uint32_t node = learn_key(&d, &a);
	const struct credential known = d.c->nodes[node].credential;
	struct call_pair call = call_begin(&d, node, &a);
	ck_assert_int_eq(call_to_d(&call, party_frame(&a, BUS_PONG)), GATE_REFUSED);
	ck_assert_int_eq(try_challenge(node, BUS_CHALLENGE_MIN, UINT_MAX), GATE_REFUSED);
	view_rename(other.c, 0, &a.c->nodes[0].id);
	call = call_begin(&d, node, &other);
	call_to_a(&call, call_reply(&call));
	ck_assert_int_eq(call_to_d(&call, call_reply(&call)), GATE_REFUSED);
	ck_assert(!node_has(&d.c->nodes[node], NODE_NOADDR));
	for (unsigned bit = 0; bit < 8 * BUS_CHALLENGE_MAX; bit += 3)
		ck_assert_int_ne(try_challenge(node, BUS_CHALLENGE_MAX, bit), GATE_CONNECTED);
	ck_assert(credential_equal(&d.c->nodes[node].credential, &known));
	ck_assert_int_eq(try_challenge(node, BUS_CHALLENGE_MAX, UINT_MAX), GATE_CONNECTED);
	close_all();
}
END_TEST

START_TEST(a_challenge_is_good_for_one_link)
{
	open_all(PASSWORD, PASSWORD);
	uint32_t node = learn_key(&d, &a);
	struct call_pair first = call_begin(&d, node, &a);
	call_to_a(&first, call_reply(&first));
	struct bus_msg recorded = call_reply(&first);
	struct call_pair second = call_begin(&d, node, &a);
	ck_assert_int_ne(call_to_d(&second, recorded), GATE_CONNECTED);
	close_all();
}
END_TEST

/* d dials the address of other, from where its KNOCK reaches a. */
static enum gate_verdict
try_forwarded(uint32_t node, bool is_rewritten)
{
	struct call_pair call = call_at(&d, node, &a, other.place);
	struct bus_msg knock = call_reply(&call);
	if (is_rewritten)
		address_text(a.place.address, knock.head.my_ip);
	call_to_a(&call, knock);
	return call_to_d(&call, call_reply(&call));
}

START_TEST(only_a_member_that_was_never_reached_directly_may_be_behind_an_unknown_address)
{
	open_all(PASSWORD, PASSWORD);
	uint32_t node = party_learn(&d, &a);
	ck_assert_int_eq(try_forwarded(node, false), GATE_CONNECTED);
	ck_assert_int_eq(d.c->nodes[node].credential.state, CREDENTIAL_SIGNS);
	call_prove(&d, node, &a);
	ck_assert_int_eq(try_forwarded(node, false), GATE_REFUSED);
	ck_assert_int_eq(try_forwarded(node, true), GATE_REFUSED);
	address_text(other.place.address, a.c->config.ip);
	ck_assert_int_eq(try_forwarded(node, false), GATE_CONNECTED);
	close_all();
}
END_TEST

START_TEST(a_host_name_that_stays_forwarded_is_believed_and_an_address_is_not)
{
	for (unsigned is_name = 0; is_name < 2; is_name++) {
		open_all(PASSWORD, PASSWORD);
		uint32_t node = learn_key(&d, &a);
		if (is_name)
			snprintf(d.c->nodes[node].ip, BUS_IP_LEN, "a.example");
		for (uint64_t ms = 0; ms < GATE_STALE_NAME_MS; ms += 1000, pair.now_ms += 1000)
			ck_assert_int_eq(try_forwarded(node, false), GATE_REFUSED);
		ck_assert_int_eq(try_forwarded(node, false),
				 is_name ? GATE_CONNECTED : GATE_REFUSED);
		close_all();
	}
}
END_TEST

START_TEST(an_open_bus_lets_a_member_lose_its_key)
{
	open_all("protected-mode no\n", "protected-mode no\n");
	uint32_t node = learn_key(&d, &a);
	struct call_pair call = call_begin(&d, node, &a);
	ck_assert_int_eq(call_to_d(&call, party_frame(&a, BUS_PONG)), GATE_CONNECTED);
	ck_assert_int_eq(d.c->nodes[node].credential.state, CREDENTIAL_PLAIN);
	close_all();
}
END_TEST

START_TEST(only_a_member_itself_can_say_that_it_no_longer_signs)
{
	open_all(PASSWORD, PASSWORD);
	uint32_t of_a = learn_key(&d, &a), of_d = party_learn(&a, &d);
	for (unsigned is_own_word = 0; is_own_word < 2; is_own_word++) {
		struct call_pair call = call_begin(&a, of_d, &d);
		struct bus_msg knock = call_reply(&call);
		knock.head.sender.bytes[strlen("pollis1knock")] = '0';
		call_to_a(&call, knock);
		/* A stranger on the path cannot make a sign the changed KNOCK. */
		if (is_own_word)
			call.at_d.exchange.knock = knock.head.sender;
		else
			a.c->nodes[of_d].flags |= NODE_HANDSHAKE; /* so that it signs at all */
		ck_assert_int_eq(call_to_d(&call, call_reply(&call)), GATE_CONNECTED);
		a.c->nodes[of_d].flags &= (uint16_t)~NODE_HANDSHAKE;
		call_to_a(&call, call_reply(&call));
		ck_assert_int_eq(try_challenge(of_a, BUS_CHALLENGE_MIN, UINT_MAX),
				 is_own_word ? GATE_CONNECTED : GATE_REFUSED);
	}
	call_prove(&a, of_d, &d);
	ck_assert_int_eq(try_challenge(of_a, BUS_CHALLENGE_MIN, UINT_MAX), GATE_REFUSED);
	close_all();
}
END_TEST

START_TEST(a_key_with_a_login_replaces_the_old_one)
{
	open_all(PASSWORD, PASSWORD);
	learn_key(&a, &d);
	uint32_t node = party_learn(&d, &a);
	d.c->own_key.exists = false;
	ck_assert(gate_follow_identity(d.gate));
	ck_assert_int_eq(call_try(&d, node, &a, BUS_PING), GATE_REFUSED);
	ck_assert_int_eq(call_try(&d, party_meet(&d, &a), &a, BUS_MEET), GATE_PASS);
	ck_assert_int_eq(call_try(&d, node, &a, BUS_PING), GATE_PASS);
	close_all();
}
END_TEST

START_TEST(a_forgotten_member_is_answered_during_its_ban_but_cannot_return_or_pose)
{
	open_all(PASSWORD, PASSWORD);
	learn_key(&a, &d);
	learn_key(&a, &other);
	uint32_t node = party_learn(&d, &a);
	step_begin(a.c, pair_facts(), &pair.effects);
	forget_node(a.c, &d.c->nodes[0].id, 60000, &pair.effects);
	step_end(a.c, &pair.effects);
	const struct bus_msg refused[] = {party_frame(&d, BUS_MEET),
					  party_frame(&other, BUS_PING),
					  {.head = {.type = BUS_PUBLISH, .light = true}}};
	for (unsigned i = 0; i < 3; i++) {
		struct call_pair call = call_prove(&d, node, &a);
		ck_assert_int_eq(call_to_a(&call, party_frame(&d, BUS_PING)), GATE_PASS);
		ck_assert_int_eq(call_to_a(&call, refused[i]), GATE_REFUSED);
	}
	struct call_pair by_id = {.d = &d, .a = &a};
	ck_assert_int_eq(call_to_a(&by_id, party_frame(&d, BUS_PING)), GATE_REFUSED);
	a.c->now_ms += 60000;
	ck_assert_int_eq(call_try(&d, node, &a, BUS_PING), GATE_REFUSED);
	close_all();
}
END_TEST

START_TEST(a_link_of_no_member_does_not_outlast_what_has_admitted_it)
{
	open_all("protected-mode no\n", "");
	struct call_pair call = {.d = &d, .a = &a, .at_a = {.id = 1, a.place, d.place}};
	struct bus_msg meet = party_frame(&d, BUS_MEET);
	ck_assert_int_eq(call_to_a(&call, party_frame(&d, BUS_PING)), GATE_PASS);
	a.config.protected_mode = true;
	strncpy(meet.head.my_ip, "10.0.0.99", BUS_IP_LEN);
	ck_assert_int_eq(call_to_a(&call, meet), GATE_REFUSED);
	ck_assert_ptr_nonnull(strstr(pair.line, "Refused 10.0.0.2 (which claims to be 10.0.0.99)"));
	view_set_in(a.c, party_learn(&a, &d), call.at_a.id);
	ck_assert_int_eq(call_to_a(&call, party_frame(&d, BUS_PING)), GATE_PASS);
	close_all();
}
END_TEST

START_TEST(a_round_checks_a_limited_number_of_signatures)
{
	struct call_pair calls[GATE_SIGNATURES_MAX + 1];
	open_all(PASSWORD, PASSWORD);
	learn_key(&a, &d);
	uint32_t node = party_learn(&d, &a);
	for (unsigned i = 0; i <= GATE_SIGNATURES_MAX; i++)
		calls[i] = call_prove(&d, node, &a);
	gate_begin_round(a.gate, pair.now_ms);
	for (unsigned i = 0; i < GATE_SIGNATURES_MAX; i++) {
		ck_assert(!gate_must_wait(a.gate, &calls[i].at_a));
		call_to_a(&calls[i], party_frame(&d, BUS_PING));
	}
	ck_assert(gate_must_wait(a.gate, &calls[GATE_SIGNATURES_MAX].at_a));
	ck_assert(gate_must_wait(a.gate, &(struct gate_link){.stage = GATE_ACCEPTED}));
	ck_assert(!gate_must_wait(a.gate, &calls[0].at_a));
	gate_begin_round(a.gate, pair.now_ms);
	ck_assert(!gate_must_wait(a.gate, &calls[GATE_SIGNATURES_MAX].at_a));
	close_all();
}
END_TEST

START_TEST(an_address_gets_few_guesses_and_blocks_no_other)
{
	open_all(PASSWORD, "requirepass guess\n");
	uint32_t node = party_meet(&d, &a);
	for (unsigned i = 0; i < REFUSALS_LOGINS_PER_S + 5; i++)
		call_try(&d, node, &a, BUS_MEET);
	ck_assert_uint_eq(a.logins_failed, REFUSALS_LOGINS_PER_S);
	ck_assert(config_secret_set(&d.config.requirepass, SPAN("secret")));
	ck_assert_int_eq(call_try(&d, node, &a, BUS_MEET), GATE_REFUSED);
	ck_assert_int_eq(call_try(&other, party_meet(&other, &a), &a, BUS_MEET), GATE_PASS);
	pair.now_ms += 1000;
	ck_assert_int_eq(call_try(&d, node, &a, BUS_MEET), GATE_PASS);
	close_all();
}
END_TEST

START_TEST(a_refusal_is_logged_after_the_node_timeout_and_then_once_a_minute)
{
	char bytes[256];
	struct text text = {.at = bytes, .size = sizeof(bytes)};
	open_all(PASSWORD, PASSWORD);
	d.place.port = 9000;
	uint32_t node = party_learn(&d, &a);
	for (uint64_t ms = 0; ms <= PAIR_TIMEOUT + REFUSALS_REPORT_MS; ms += 1000) {
		ck_assert_int_eq(call_try(&d, node, &a, BUS_PING), GATE_REFUSED);
		ck_assert_uint_eq(pair.lines, (unsigned)(ms >= PAIR_TIMEOUT) +
						      (ms >= PAIR_TIMEOUT + REFUSALS_REPORT_MS));
		pair.now_ms += 1000;
	}
	ck_assert_ptr_nonnull(strstr(pair.line, "run CLUSTER MEET 10.0.0.2 7000 9000 here"));
	ck_assert(gate_describe_refusals(a.gate, &text));
	learn_key(&a, &d);
	ck_assert_int_eq(call_try(&d, node, &a, BUS_PING), GATE_PASS);
	ck_assert(!gate_describe_refusals(a.gate, &text));
	close_all();
}
END_TEST

START_TEST(many_addresses_neither_fill_the_log_nor_get_more_guesses)
{
	open_all(PASSWORD, "requirepass guess\n");
	uint32_t node = party_meet(&d, &a);
	for (uint32_t i = 0; i < 3 * REFUSALS_ADDRESSES; i++) {
		d.place.address = address_from_ipv4(0x0b000000u + i);
		call_try(&d, node, &a, BUS_MEET);
	}
	ck_assert_uint_eq(pair.lines, REFUSALS_ADDRESSES + 1);
	ck_assert_uint_eq(a.logins_failed, REFUSALS_ADDRESSES + REFUSALS_LOGINS_PER_S);
	close_all();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"gate", a_meet_is_admitted_by_a_user_that_may_meet_or_replicate,
		protected_mode_admits_loopback, no_frame_has_an_id_and_only_a_meet_has_the_password,
		a_member_is_admitted_once_we_have_its_key,
		a_proof_with_any_changed_bit_admits_nobody, a_proof_is_good_for_one_link,
		another_member_gets_no_proof_and_the_address_only_if_it_is_there,
		a_new_member_becomes_plain_only_by_a_pong_with_its_id,
		a_member_that_has_signed_is_recognised_by_nothing_less,
		a_challenge_is_good_for_one_link,
		only_a_member_that_was_never_reached_directly_may_be_behind_an_unknown_address,
		a_host_name_that_stays_forwarded_is_believed_and_an_address_is_not,
		an_open_bus_lets_a_member_lose_its_key,
		only_a_member_itself_can_say_that_it_no_longer_signs,
		a_key_with_a_login_replaces_the_old_one,
		a_forgotten_member_is_answered_during_its_ban_but_cannot_return_or_pose,
		a_link_of_no_member_does_not_outlast_what_has_admitted_it,
		a_round_checks_a_limited_number_of_signatures,
		an_address_gets_few_guesses_and_blocks_no_other,
		a_refusal_is_logged_after_the_node_timeout_and_then_once_a_minute,
		many_addresses_neither_fill_the_log_nor_get_more_guesses);
}
