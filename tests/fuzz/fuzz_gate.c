/* tests/fuzz/fuzz_gate.c - the start of a link, with a stranger on its path that changes, replaces,
 * repeats and invents frames. A link is admitted only if a member's proof has arrived as it was
 * made, for the challenge that was sent on that link. Likewise, a node that knows the key of the
 * one that it dials goes on only after that node's own challenge.
 *
 * The first byte chooses what the two nodes know. Each further step is
 *
 *     action[1] offset[1] length[1] bytes
 *
 * and sends the last frame of the start to one end, with those bytes in it or in its place.
 */
#include "proto/bus/module.h"
#include "tests/fuzz/target.h"
#include "tests/unit/app/node/cluster/gate_pair.h"

#define PASSWORD  "requirepass 9f2c41d7a8e35b06\n"
#define STEPS_MAX 8

enum setup { A_KNOWS_D = 1, D_MEETS = 2, D_HAS_PASSWORD = 4, ONLY_USERS = 8, D_KNOWS_A = 16 };

enum action {
	TO_D = 1,
	CHANGES = 2,  /* XORs the bytes into the payload, at the offset */
	REPLACES = 4, /* the bytes are the payload; the offset is the type of the MODULE frame */
	ORDINARY = 8, /* a frame of the other end instead; the offset is its type */
};

struct held { /* the last frame that a gate has made */
	struct bus_msg msg;
	uint8_t payload[BUS_PROOF_MAX];
};

static bool has_admitted;

static void
check_round_trips(struct span payload)
{
	static uint8_t again[BUS_PROOF_MAX];
	struct bus_challenge challenge;
	struct bus_proof proof;
	if (bus_challenge_decode(payload, &challenge))
		ASSERT(span_equal(payload,
				  (struct span){again, bus_challenge_encode(&challenge, again)}));
	if (bus_proof_decode(payload, &proof))
		ASSERT(span_equal(payload, (struct span){again, bus_proof_encode(&proof, again)}));
}

static void
hold(struct held *held, const struct call_pair *call)
{
	if (call->answer.reply.len == 0)
		return;
	held->msg = call_reply(call);
	struct span *payload = &held->msg.module.payload;
	if (held->msg.head.type == BUS_MODULE)
		payload->at = memcpy(held->payload, payload->at, payload->len);
}

static struct bus_msg
frame_of_step(struct held *held, const struct call_pair *call, const uint8_t *step)
{
	struct span bytes = {step + 3, step[2]};
	struct bus_msg msg = held->msg;
	if (step[0] & ORDINARY) {
		msg = party_frame(step[0] & TO_D ? call->a : call->d, step[1] % BUS_TYPE_COUNT);
		memcpy(msg.head.my_ip, bytes.at, bytes.len < BUS_IP_LEN ? bytes.len : BUS_IP_LEN);
	} else if (step[0] & REPLACES) {
		msg.head.type = BUS_MODULE;
		msg.module = (struct bus_module){module_id(), step[1], bytes};
	} else if ((step[0] & CHANGES) && msg.head.type == BUS_MODULE) {
		for (size_t i = 0; i < bytes.len; i++)
			held->payload[step[1] + i] ^= bytes.at[i];
	}
	return msg;
}

/* Returns whether both ends have the same KNOCK, and the same first bytes of CHALLENGE. */
static bool
have_same(const struct call_pair *call, size_t len)
{
	uint8_t sent[BUS_CHALLENGE_MAX] = {}, received[BUS_CHALLENGE_MAX] = {};
	bus_challenge_encode(&call->at_a.exchange.challenge, sent);
	bus_challenge_encode(&call->at_d.exchange.challenge, received);
	return node_id_equal(&call->at_a.exchange.knock, &call->at_d.exchange.knock) &&
	       memcmp(sent, received, len) == 0;
}

static void
check_admitted(const struct call_pair *call, unsigned setup, const struct bus_key *key_of_d)
{
	const struct gate_link *link = &call->at_a;
	ASSERT((setup & A_KNOWS_D) || ((setup & D_MEETS) && (setup & D_HAS_PASSWORD)));
	ASSERT(call->at_d.stage == GATE_INTRODUCED || call->at_d.stage == GATE_OPEN);
	ASSERT(have_same(call, BUS_CHALLENGE_MIN));
	ASSERT(link->has_login || bus_key_equal(&link->key, key_of_d));
	has_admitted = true;
}

static void
run_steps(struct call_pair *call, unsigned setup, const struct bus_key *key_of_d, struct span in)
{
	static struct held held;
	hold(&held, call);
	for (unsigned i = 0; i < STEPS_MAX && in.len >= 3 && in.len >= 3u + in.at[2]; i++) {
		struct bus_msg msg = frame_of_step(&held, call, in.at);
		bool to_d = (in.at[0] & TO_D) != 0;
		enum gate_verdict verdict = to_d ? call_to_d(call, msg) : call_to_a(call, msg);
		if (!to_d && verdict == GATE_PASS)
			check_admitted(call, setup, key_of_d);
		if (verdict == GATE_CONNECTED && (setup & (D_KNOWS_A | D_MEETS)) == D_KNOWS_A)
			ASSERT(have_same(call, BUS_CHALLENGE_MAX));
		if (verdict == GATE_REFUSED)
			gate_on_end(call->d->gate, &call->at_d);
		if (verdict == GATE_REFUSED || verdict == GATE_FAILED)
			break;
		hold(&held, call);
		in = (struct span){in.at + 3 + in.at[2], in.len - 3 - in.at[2]};
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct party a, d;
	struct signer of_d = {0};
	if (size == 0)
		return 0;
	check_round_trips((struct span){data + 1, size - 1});
	const char *password =
		data[0] & ONLY_USERS ? "user default on >9f2c41d7a8e35b06 +@all\n" : PASSWORD;
	pair_begin();
	party_open(&a, 1, password);
	party_open(&d, 2, data[0] & D_HAS_PASSWORD ? password : "requirepass other\n");
	ASSERT(signer_set(&of_d, &d.c->own_key.secret));
	if (data[0] & A_KNOWS_D)
		a.c->nodes[party_learn(&a, &d)].credential =
			(struct credential){CREDENTIAL_KEYED, of_d.public};
	uint32_t node = data[0] & D_MEETS ? party_meet(&d, &a) : party_learn(&d, &a);
	if ((data[0] & (D_KNOWS_A | D_MEETS)) == D_KNOWS_A)
		call_prove(&d, node, &a);
	struct call_pair call = call_begin(&d, node, &a);
	run_steps(&call, data[0], &of_d.public, (struct span){data + 1, size - 1});
	ASSERT(pair.lines == 0 || strpbrk(pair.line, "\r\n$`;") == NULL);
	signer_free(&of_d);
	party_close(&a);
	party_close(&d);
	return 0;
}

/* NOLINTNEXTLINE(readability-identifier-naming) */
int LLVMFuzzerInitialize(int *argc, char ***argv);

/* Unchanged steps must get through the handlers of KNOCK, CHALLENGE and PROOF, or no input does. */
int /* NOLINTNEXTLINE(readability-non-const-parameter): libFuzzer's signature */
LLVMFuzzerInitialize(int *argc, char ***argv)
{
	static const uint8_t honest[] = {
		A_KNOWS_D | D_KNOWS_A, 0, 0, 0, TO_D, 0, 0, 0, 0, 0, ORDINARY, BUS_PING, 0};
	(void)argc;
	(void)argv;
	LLVMFuzzerTestOneInput(honest, sizeof(honest));
	ASSERT(has_admitted);
	return 0;
}
