/* tests/unit/proto/bus/test_module.c - the codec of our own messages. test_released_bus.c has the
 * frames of a release. */
#include "proto/bus/module.h"

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define WITNESS_LEN 25

/* The lengths of release 0.5.0, by number. A text may follow WITNESS_LEN. */
static const uint8_t lengths[] = {0,  3,           64, WITNESS_LEN, 16, 24, 24, 24, 24, 64,
				  64, WITNESS_LEN, 8,  48,          8,  32, 8,  8,  9,  34};
static const uint8_t counting[] = "\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f\x10"
				  "\x11\x12\x13\x14\x15\x16\x17\x18\x19\x1a\x1b\x1c\x1d\x1e\x1f\x20"
				  "abcdefghijklmnopqrstuvwxyz012345";

static enum module_status
expected_status(unsigned type, size_t len)
{
	if (type == 0 || type >= sizeof(lengths))
		return MODULE_UNKNOWN_TYPE;
	bool has_text = lengths[type] == WITNESS_LEN && len > WITNESS_LEN;
	return len == lengths[type] || (has_text && len <= MODULE_PAYLOAD_MAX) ? MODULE_OK
									       : MODULE_BAD_LENGTH;
}

START_TEST(a_payload_of_the_right_length_survives_a_round_trip_and_no_other_is_read)
{
	struct prng prng;
	uint8_t bytes[MODULE_PAYLOAD_MAX + 1], again[MODULE_PAYLOAD_MAX];
	unsigned wrong = 0;
	prng_seed(&prng, 1);
	for (unsigned type = 0; type <= UINT8_MAX; type++) {
		for (size_t len = 0; len <= sizeof(bytes); len++) {
			uint8_t *at = bytes + sizeof(bytes) - len;
			struct bus_module module = {module_id(), (uint8_t)type, {at, len}};
			struct module_msg msg;
			for (size_t i = 0; i < len; i++)
				at[i] = (uint8_t)prng_next(&prng);
			enum module_status status = module_decode(&module, &msg);
			wrong += status != expected_status(type, len);
			if (status != MODULE_OK)
				continue;
			struct bus_module written = module_encode(&msg, again);
			ck_assert(written.module_id == module_id() && written.type == type);
			ck_assert(span_equal(written.payload, module.payload));
		}
	}
	ck_assert_uint_eq(wrong, 0);
}
END_TEST

static struct module_msg
decode_counting(enum module_type type)
{
	struct bus_module module = {module_id(), (uint8_t)type, {counting, lengths[type]}};
	struct module_msg msg;
	ck_assert_int_eq(module_decode(&module, &msg), MODULE_OK);
	return msg;
}

/* A round trip would not notice two fields that have changed places. */
START_TEST(every_field_keeps_its_place)
{
	const uint64_t first = 0x0102030405060708, second = 0x090a0b0c0d0e0f10,
		       third = 0x1112131415161718;
	struct module_msg m = decode_counting(MODULE_PORTS);
	ck_assert(m.ports.first == 0x0102 && m.ports.count == 3);
	m = decode_counting(MODULE_ASK);
	ck_assert(m.ask.epoch == first && m.ask.position_epoch == second);
	ck_assert(m.ask.position_offset == third && m.ask.shard.bytes[0] == 0x19);
	m = decode_counting(MODULE_CONSENT);
	ck_assert(m.witness.number == first && m.witness.position_epoch == second);
	ck_assert(m.witness.position_offset == third && m.witness.whole == 0x19);
	m = decode_counting(MODULE_RENEW);
	ck_assert(m.beat.series == first && m.beat.sent_ms == second && m.beat.timeout_ms == third);
	ck_assert_uint_eq(m.age_ms, 0x191a1b1c1d1e1f20);
	ck_assert_uint_eq(decode_counting(MODULE_DISREGARD).replica.bytes[0], 0x19);
	ck_assert_uint_eq(decode_counting(MODULE_AGREE).replica.bytes[0], 0x19);
	m = decode_counting(MODULE_CLAIM);
	ck_assert(m.claim.epoch == first && m.claim.replaced.bytes[0] == 0x09);
	struct module_arbiter a = decode_counting(MODULE_ARBITER_ANSWER).arbiter;
	ck_assert(a.verb == 1 && a.number == 0x0203040506070809 && a.state == 0x0a);
	ck_assert(a.tiebreak == 0x0b0c0d0e0f101112 && a.zone == 0x131415161718191a);
	ck_assert_uint_eq(a.machine, 0x1b1c1d1e1f206162);
}
END_TEST

/* No recording of a release has these two yet. */
START_TEST(the_messages_that_begin_a_link_keep_their_numbers)
{
	ck_assert_int_eq(MODULE_CHALLENGE, 20);
	ck_assert_int_eq(MODULE_PROOF, 21);
	ck_assert_int_eq(MODULE_FIRST_PROOF, 22);
	ck_assert_int_eq(MODULE_HEARD_AT, 23);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"module", a_payload_of_the_right_length_survives_a_round_trip_and_no_other_is_read,
		every_field_keeps_its_place, the_messages_that_begin_a_link_keep_their_numbers);
}
