/* tests/unit/cluster/test_released_bus.c - frames of release 0.5.0 keep their numbers, their bytes
 * and their meaning. tests/golden/record_bus.py has recorded them, with the settings below. */
#include "tests/unit/runner.h"

#include <stdio.h>

#include "cluster/sync/roster.h"
#include "proto/bus/admission.h"
#include "proto/bus/codec.h"
#include "tests/unit/cluster/node_fixture_quick.h"

#define SHARD_TIMEOUT_MS 750
#define FIRST_LCORE_PORT 7100
#define PRIORITY         7
#define FRAMES_MAX       128
#define ANY_LEN          0

struct recording {
	uint8_t bytes[FRAMES_MAX * 4096];
	struct span frames[FRAMES_MAX];
	struct bus_msg messages[FRAMES_MAX];
	struct bus_gossip gossip[BUS_GOSSIP_MAX]; /* of the last heartbeat that was decoded */
	unsigned count;
};

static struct recording *
recording(void)
{
	static struct recording r;
	if (r.count > 0)
		return &r;
	FILE *file = fopen(GOLDEN_BUS, "rb");
	ck_assert_ptr_nonnull(file);
	struct span rest = {r.bytes, fread(r.bytes, 1, sizeof(r.bytes), file)};
	fclose(file);
	for (uint32_t len = 0; rest.len > 0; rest = (struct span){rest.at + len, rest.len - len}) {
		ck_assert_uint_lt(r.count, FRAMES_MAX);
		ck_assert_int_eq(bus_frame_len(rest, &len), BUS_OK);
		r.frames[r.count] = (struct span){rest.at, len};
		ck_assert_int_eq(bus_decode(r.frames[r.count], r.gossip, &r.messages[r.count]),
				 BUS_OK);
		r.count++;
	}
	return &r;
}

static const struct bus_msg *
recorded(enum module_type type)
{
	const struct recording *r = recording();
	for (const struct bus_msg *msg = r->messages; msg < r->messages + r->count; msg++)
		if (msg->head.type == BUS_MODULE && msg->module.type == type)
			return msg;
	ck_abort_msg("no message has the number %u", type);
	return NULL;
}

static struct module_msg
decoded(enum module_type type)
{
	struct module_msg body;
	ck_assert_int_eq(module_decode(&recorded(type)->module, &body), MODULE_OK);
	return body;
}

START_TEST(every_frame_is_written_again_byte_by_byte)
{
	struct recording *r = recording();
	for (unsigned i = 0; i < r->count; i++) {
		struct bus_msg msg;
		uint8_t again[2 * BUS_HEAD_SIZE];
		ck_assert_int_eq(bus_decode(r->frames[i], r->gossip, &msg), BUS_OK);
		struct module_msg body;
		uint8_t payload[MODULE_PAYLOAD_MAX];
		if (msg.head.type == BUS_MODULE && !bus_is_knock_sender(&msg.head.sender)) {
			ck_assert_int_eq(module_decode(&msg.module, &body), MODULE_OK);
			msg.module = module_encode(&body, payload);
		}
		ck_assert_uint_eq(bus_encoded_len(&msg), r->frames[i].len);
		ck_assert_uint_le(r->frames[i].len, sizeof(again));
		bus_encode(&msg, again);
		ck_assert_mem_eq(again, r->frames[i].at, r->frames[i].len);
	}
}
END_TEST

START_TEST(every_message_keeps_its_number_and_length)
{
	static const struct {
		enum module_type type;
		size_t len;
	} by_number[] = {
		[1] = {MODULE_PORTS, 3},
		[2] = {MODULE_ASK, CONSENT_ASK_LEN},
		[3] = {MODULE_CONSENT, ANY_LEN},
		[4] = {MODULE_TOKEN, NOTICE_TOKEN_LEN},
		[5] = {MODULE_BEAT, DETECTOR_BEAT_LEN},
		[6] = {MODULE_ECHO, DETECTOR_BEAT_LEN},
		[7] = {MODULE_SUSPECT, DETECTOR_BEAT_LEN},
		[8] = {MODULE_CONFIRM, DETECTOR_BEAT_LEN},
		[9] = {MODULE_DISREGARD, DETECTOR_BEAT_LEN + NODE_ID_LEN},
		[10] = {MODULE_AGREE, DETECTOR_BEAT_LEN + NODE_ID_LEN},
		[11] = {MODULE_STATUS, ANY_LEN},
		[12] = {MODULE_FILES, 8},
		[13] = {MODULE_CLAIM, 8 + NODE_ID_LEN},
		[14] = {MODULE_ACCEPT, 8},
		[15] = {MODULE_RENEW, DETECTOR_BEAT_LEN + 8},
		[16] = {MODULE_LEASE_ASK, 8},
		[17] = {MODULE_LEASE, 8},
		[18] = {MODULE_ARBITER_REQUEST, ARBITER_REQUEST_LEN},
		[19] = {MODULE_ARBITER_ANSWER, ARBITER_ANSWER_LEN},
		[20] = {MODULE_CHALLENGE, 112},
		[21] = {MODULE_PROOF, ANY_LEN},
	};
	for (unsigned number = 1; number < sizeof(by_number) / sizeof(by_number[0]); number++) {
		const struct bus_module *module = &recorded(by_number[number].type)->module;
		ck_assert_uint_eq(module->type, number);
		ck_assert_uint_eq(module->module_id, module_id());
		if (by_number[number].len != ANY_LEN)
			ck_assert_uint_eq(module->payload.len, by_number[number].len);
	}
}
END_TEST

START_TEST(the_start_of_a_link_keeps_its_layout)
{
	struct bus_challenge challenge;
	struct bus_proof proof;
	ck_assert(bus_is_knock_sender(&recorded(MODULE_CHALLENGE)->head.sender));
	ck_assert(bus_challenge_decode(recorded(MODULE_CHALLENGE)->module.payload, &challenge));
	ck_assert(!challenge.is_signed && !bus_knocker_signs(&recorded(MODULE_PROOF)->head.sender));
	ck_assert(bus_proof_decode(recorded(MODULE_PROOF)->module.payload, &proof));
	ck_assert_uint_eq(proof.login_count, 1);
	ck_assert(span_equal(proof.logins[0].secret, SPAN("one-password")));
}
END_TEST

START_TEST(every_flag_keeps_its_bit)
{
	static const unsigned by_bit[16] = {[4] = BUS_QUICK_ELECTION,   [5] = BUS_LOADING,
					    [6] = BUS_SYNC_REPLICATION, [7] = BUS_DATA_TOO_OLD,
					    [8] = BUS_REPLICA_SET,      [9] = BUS_NO_OPEN_SLOTS,
					    [10] = BUS_CLAIMING,        [11] = BUS_FAILBACK,
					    [12] = BUS_REVOCABLE,       [13] = 0x2000,
					    [14] = BUS_TWO_PHASES,      [15] = BUS_STANDS};
	unsigned seen = 0;
	for (unsigned i = 0; i < recording()->count; i++)
		seen |= recording()->messages[i].head.message_flags;
	for (unsigned bit = 4; bit < 16; bit++)
		ck_assert_uint_eq(seen & 1u << bit, by_bit[bit]);
}
END_TEST

START_TEST(heads_and_heartbeats_have_the_term_history_priority_and_zone)
{
	const struct bus_head *head = &recorded(MODULE_SUSPECT)->head;
	unsigned zones = 0;
	ck_assert_int_eq(head->priority, PRIORITY);
	ck_assert(!head->is_unlisted);
	ck_assert_uint_ne(head->generation, 0);
	ck_assert_uint_eq(recorded(MODULE_ASK)->head.term,
			  load_be64(recorded(MODULE_ASK)->module.payload.at + 8));
	for (unsigned i = 0; i < recording()->count; i++) {
		const struct bus_msg *msg = &recording()->messages[i];
		if (msg->head.type > BUS_MEET)
			continue;
		ck_assert_uint_eq(msg->ping.skipped_extensions, 0);
		zones += (msg->ping.extensions & BUS_EXT_ZONE) != 0 && msg->ping.zone[0] == 'z';
	}
	ck_assert_uint_gt(zones, 0);
}
END_TEST

START_TEST(a_notice_keeps_its_bytes_and_its_signature)
{
	struct {
		struct notice_token token;
		uint8_t notice[NOTICE_LEN], offset[sizeof(uint64_t)];
	} crash;
	uint8_t again[NOTICE_LEN];
	FILE *file = fopen(GOLDEN_NOTICE, "rb");
	ck_assert_ptr_nonnull(file);
	ck_assert(fread(&crash, sizeof(crash), 1, file) == 1 && fgetc(file) == EOF);
	fclose(file);
	struct notice notice = notice_decode(crash.notice);
	ck_assert(notice_is_signed_by(&notice, &crash.token));
	notice = notice_sign(&crash.token, notice.history, load_be64(crash.offset));
	notice_encode(&notice, again);
	ck_assert_mem_eq(again, crash.notice, NOTICE_LEN);
}
END_TEST

/* ---- a node of today gets the payloads ---- */

struct scene { /* we vote; r replicates p */
	struct node_fixture *h;
	uint32_t p, r;
};

static struct scene
scene_new(void)
{
	struct scene s = {.h = node_fixture_new()};
	s.p = node_fixture_primary(s.h, 'p', 0, 99);
	node_fixture_primary(s.h, 'm', 100, 16383);
	s.r = node_fixture_replica(s.h, 'r', s.p);
	node_fixture_make_quick(s.h);
	node_fixture_tick(s.h, DETECTOR_MEMORY_MS);
	return s;
}

/* Returns the payload. */
static struct span
hear(const struct scene *s, uint32_t from, enum module_type type)
{
	node_fixture_module(s->h, from, type, recorded(type)->module.payload);
	return recorded(type)->module.payload;
}

static void
check_told(const struct scene *s, uint32_t to, enum module_type type, struct span payload)
{
	const uint8_t *told = node_fixture_told(s->h, to, type);
	ck_assert_ptr_nonnull(told);
	ck_assert_mem_eq(told, payload.at, payload.len);
}

static void
rename_as(const struct scene *s, uint32_t node, const uint8_t *name)
{
	struct node_id id;
	ck_assert(node_id_parse((struct span){name, NODE_ID_LEN}, &id));
	view_rename(s->h->c, node, &id);
}

START_TEST(ports_tokens_and_the_end_of_files_are_learned)
{
	struct scene s = scene_new();
	const struct node *p = &s.h->c->nodes[s.p];
	hear(&s, s.p, MODULE_PORTS);
	ck_assert_uint_eq(p->lcore_ports.first, FIRST_LCORE_PORT);
	ck_assert_uint_eq(p->lcore_ports.count, 1);
	struct span token = hear(&s, s.p, MODULE_TOKEN);
	ck_assert_mem_eq(p->token.bytes, token.at, token.len);
	hear(&s, s.p, MODULE_FILES);
	ck_assert(p->crash.knows_files);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_voter_answers_the_detector_as_the_release_did)
{
	struct scene s = scene_new();
	check_told(&s, s.p, MODULE_ECHO, hear(&s, s.p, MODULE_BEAT));

	struct span question = hear(&s, s.r, MODULE_SUSPECT);
	ck_assert_uint_eq(node_fixture_beat(s.h, s.p, MODULE_BEAT).timeout_ms, SHARD_TIMEOUT_MS);
	node_fixture_tick(s.h, SHARD_TIMEOUT_MS / 3);
	check_told(&s, s.r, MODULE_CONFIRM, question);
	node_fixture_free(s.h);

	s = scene_new();
	hear(&s, s.r, MODULE_RENEW);
	ck_assert_ptr_nonnull(node_fixture_told(s.h, s.p, MODULE_BEAT));
	node_fixture_free(s.h);

	s = scene_new();
	rename_as(&s, s.r, recorded(MODULE_DISREGARD)->module.payload.at + DETECTOR_BEAT_LEN);
	check_told(&s, s.p, MODULE_AGREE, hear(&s, s.p, MODULE_DISREGARD));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_voter_accepts_a_claim_as_the_release_did)
{
	struct scene s = scene_new();
	rename_as(&s, s.r, recorded(MODULE_CLAIM)->module.payload.at + 8);
	node_fixture_settle(s.h);
	hear(&s, s.p, MODULE_CLAIM);
	check_told(&s, s.p, MODULE_ACCEPT, recorded(MODULE_ACCEPT)->module.payload);
	node_fixture_free(s.h);
}
END_TEST

START_TEST(an_arbiter_repeats_the_request_in_its_answer)
{
	struct scene s = scene_new();
	check_told(&s, s.p, MODULE_ARBITER_ANSWER, hear(&s, s.p, MODULE_ARBITER_REQUEST));
	node_fixture_free(s.h);
}
END_TEST

START_TEST(a_consent_has_the_epoch_of_its_request_and_the_roster)
{
	struct module_witness consent = decoded(MODULE_CONSENT).witness;
	struct roster roster;
	ck_assert_uint_eq(consent.number, decoded(MODULE_ASK).ask.epoch);
	ck_assert(consent.whole && roster_parse(consent.roster, &roster));
	ck_assert_uint_eq(roster.members.count, 2);
	struct span text = decoded(MODULE_STATUS).witness.roster;
	ck_assert(text.len == 0 || roster_parse(text, &roster));
}
END_TEST

int
main(void)
{
	return RUN_CASES("released_bus", every_frame_is_written_again_byte_by_byte,
			 every_message_keeps_its_number_and_length,
			 the_start_of_a_link_keeps_its_layout, every_flag_keeps_its_bit,
			 heads_and_heartbeats_have_the_term_history_priority_and_zone,
			 a_notice_keeps_its_bytes_and_its_signature,
			 ports_tokens_and_the_end_of_files_are_learned,
			 a_voter_answers_the_detector_as_the_release_did,
			 a_voter_accepts_a_claim_as_the_release_did,
			 an_arbiter_repeats_the_request_in_its_answer,
			 a_consent_has_the_epoch_of_its_request_and_the_roster);
}
