/* tests/unit/proto/inet/test_isn.c - RFC 6528: a clock, and an offset that nobody can guess. */
#include "tests/unit/runner.h"

#include "proto/inet/isn.h"

static const uint64_t secret[2] = {0x0123456789abcdef, 0xfedcba9876543210};
static const struct flow flow = {.remote.bytes[0] = 0xfd, .remote_port = 4, .local_port = 2};

START_TEST(numbers_of_one_flow_rise_every_four_microseconds)
{
	tcp_seq first = isn_generate(secret, &flow, 1000);
	ck_assert_uint_eq(isn_generate(secret, &flow, 1003), first);
	ck_assert_uint_eq(isn_generate(secret, &flow, 1004), first + 1);
	ck_assert_uint_eq(isn_generate(secret, &flow, 1000 + 4000000), first + 1000000);
}
END_TEST

/* Whoever could leave one bit out would find two flows with one number. */
START_TEST(every_bit_of_flow_and_secret_counts)
{
	enum { BITS = 128 + 8 * FLOW_SIZE };
	tcp_seq numbers[BITS + 1] = {isn_generate(secret, &flow, 0)};
	uint32_t offsets[BITS + 1] = {isn_ts_offset(secret, &flow)};
	for (unsigned bit = 0; bit < BITS; bit++) {
		uint64_t key[2] = {secret[0], secret[1]};
		struct flow other = flow;
		if (bit < 128)
			key[bit / 64] ^= UINT64_C(1) << bit % 64;
		else
			((uint8_t *)&other)[(bit - 128) / 8] ^= (uint8_t)(1u << bit % 8);
		numbers[bit + 1] = isn_generate(key, &other, 0);
		offsets[bit + 1] = isn_ts_offset(key, &other);
	}
	for (unsigned i = 0; i <= BITS; i++) {
		ck_assert_uint_ne(numbers[i], offsets[i]); /* one tells nothing of the other */
		for (unsigned j = 0; j < i; j++) {
			ck_assert_uint_ne(numbers[i], numbers[j]);
			ck_assert_uint_ne(offsets[i], offsets[j]);
		}
	}
}
END_TEST

START_TEST(neighbouring_ports_tell_nothing)
{
	/* Differences of successive ports' numbers spread over the whole space:
	 * all sixteen top nibbles occur. */
	unsigned seen = 0;
	for (uint16_t port = 1; port < 400; port++) {
		tcp_seq step =
			isn_generate(secret, &(struct flow){flow.remote, 4, port}, 0) -
			isn_generate(secret, &(struct flow){flow.remote, 4, (uint16_t)(port - 1)},
				     0);
		seen |= 1u << (step >> 28);
	}
	ck_assert_uint_eq(seen, 0xffff);
}
END_TEST

int
main(void)
{
	return RUN_CASES("isn", numbers_of_one_flow_rise_every_four_microseconds,
			 every_bit_of_flow_and_secret_counts, neighbouring_ports_tell_nothing);
}
