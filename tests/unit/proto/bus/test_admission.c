/* tests/unit/proto/bus/test_admission.c - the payloads that begin a link, against their layouts in
 * RULES.md, and over random values. */
#include "proto/bus/admission.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base/hex.h"
#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define HEAD (BUS_KEY_SIZE + BUS_SIGNATURE_SIZE)

static struct prng prng;
static uint8_t noise[BUS_PROOF_MAX], bytes[BUS_PROOF_MAX + 1], again[BUS_PROOF_MAX];

static void
fill(void *at, size_t size)
{
	for (uint8_t *byte = at; byte < (uint8_t *)at + size; byte++)
		*byte = (uint8_t)prng_next(&prng);
}

static struct span
some_noise(void)
{
	return (struct span){noise + prng_below(&prng, 100), prng_below(&prng, 40)};
}

START_TEST(the_sender_of_a_knock_is_a_valid_id)
{
	struct node_id id = bus_knock_sender((const uint8_t *)"\x00\x01\xab\xff"
							      "012345678");
	ck_assert_mem_eq(id.bytes, "pollis1knockv20001abff303132333435363738", NODE_ID_LEN);
	ck_assert(node_id_is_valid(&id) && bus_is_knock_sender(&id) && bus_knocker_signs(&id));
	id.bytes[12] = 'a';
	ck_assert(bus_is_knock_sender(&id) && !bus_knocker_signs(&id));
	id.bytes[11] = 'j';
	ck_assert(!bus_is_knock_sender(&id));
}
END_TEST

START_TEST(a_challenge_has_two_lengths_and_its_fields_in_order)
{
	struct bus_challenge c;
	prng_seed(&prng, 1);
	fill(bytes, 200);
	bytes[112] = 1;
	for (size_t len = 0; len < 200; len++)
		ck_assert(bus_challenge_decode((struct span){bytes, len}, &c) ==
			  (len == 112 || len == 177));
	ck_assert(c.is_signed && c.is_direct);
	ck_assert_mem_eq(c.signature, bytes + 113, 64);
	ck_assert_uint_eq(bus_challenge_encode(&c, again), 177);
	ck_assert_mem_eq(again, bytes, 177);
	bytes[112] = 2;
	ck_assert(!bus_challenge_decode((struct span){bytes, 177}, &c));
	ck_assert(bus_challenge_decode((struct span){bytes, 112}, &c) && !c.is_signed);
	ck_assert_mem_eq(c.random, bytes, 16);
	ck_assert_mem_eq(c.key.bytes, bytes + 16, 32);
	ck_assert_mem_eq(c.identity, bytes + 48, 32);
	ck_assert_mem_eq(c.place, bytes + 80, 32);
	ck_assert_uint_eq(bus_challenge_encode(&c, again), 112);
	ck_assert_mem_eq(again, bytes, 112);
}
END_TEST

START_TEST(a_login_has_its_kind_and_lengths_first)
{
	struct bus_proof proof = {0};
	ck_assert(bus_proof_add(&proof, (struct bus_login){true, SPAN("me"), SPAN("abc")}));
	ck_assert_uint_eq(bus_proof_encode(&proof, bytes), HEAD + 10);
	ck_assert_mem_eq(bytes + HEAD, "\1\0\2\0\3meabc", 10);
	bytes[HEAD] = 2;
	ck_assert(!bus_proof_decode((struct span){bytes, HEAD + 10}, &proof));
}
END_TEST

/* Returns how many prefixes of the payload are proofs, each in memory of exactly its size. */
static unsigned
count_valid_prefixes(size_t len)
{
	struct bus_proof read;
	unsigned count = 0;
	for (size_t n = 1; n <= len; n++) {
		uint8_t *exact = memcpy(malloc(n), bytes, n);
		if (bus_proof_decode((struct span){exact, n}, &read)) {
			ck_assert_uint_eq(read.login_count, count++);
			ck_assert_uint_eq(bus_proof_encode(&read, again), n);
			ck_assert(memcmp(again, bytes, n) == 0);
		}
		free(exact);
	}
	return count;
}

START_TEST(random_proofs_survive_a_round_trip_and_end_only_between_logins)
{
	prng_seed(&prng, 2);
	fill(noise, sizeof(noise));
	for (unsigned round = 0; round < 200; round++) {
		struct bus_proof proof = {0};
		fill(&proof.key, BUS_KEY_SIZE);
		fill(proof.signature, BUS_SIGNATURE_SIZE);
		for (uint64_t n = prng_below(&prng, BUS_LOGINS_MAX + 1); n > 0; n--)
			ck_assert(bus_proof_add(&proof, (struct bus_login){n % 3 == 0, some_noise(),
									   some_noise()}));
		ck_assert_uint_eq(count_valid_prefixes(bus_proof_encode(&proof, bytes)),
				  proof.login_count + 1);
	}
}
END_TEST

START_TEST(a_proof_has_a_limit_for_its_logins_and_one_for_its_bytes)
{
	struct bus_proof proof = {0};
	struct bus_login longest = {.secret = {noise, BUS_PROOF_MAX - HEAD - 5 + 1}};
	ck_assert(!bus_proof_add(&proof, longest));
	longest.secret.len--;
	ck_assert(bus_proof_add(&proof, longest));
	ck_assert_uint_eq(bus_proof_encode(&proof, bytes), BUS_PROOF_MAX);
	ck_assert(bus_proof_decode((struct span){bytes, BUS_PROOF_MAX}, &proof));
	bytes[HEAD + 4]++;
	ck_assert(!bus_proof_decode((struct span){bytes, BUS_PROOF_MAX + 1}, &proof));
	memset(bytes, 0, sizeof(bytes));
	ck_assert(bus_proof_decode((struct span){bytes, HEAD + 5 * BUS_LOGINS_MAX}, &proof));
	ck_assert(!bus_proof_decode((struct span){bytes, HEAD + 5 * BUS_LOGINS_MAX + 5}, &proof));
}
END_TEST

START_TEST(hexadecimal_digits_are_those_of_printf)
{
	for (unsigned value = 0; value < 65536; value++) {
		uint8_t text[2] = {(uint8_t)(value >> 8), (uint8_t)value}, byte, written[2];
		char printed[3];
		bool is_hex = text[0] != 0 && strchr("0123456789abcdef", text[0]) != NULL &&
			      text[1] != 0 && strchr("0123456789abcdef", text[1]) != NULL;
		if (hex_decode((struct span){text, 2}, &byte, 1) != is_hex)
			ck_abort_msg("%04x", value);
		if (!is_hex)
			continue;
		snprintf(printed, sizeof(printed), "%02x", byte);
		hex_encode((struct span){&byte, 1}, written);
		ck_assert(memcmp(printed, text, 2) == 0 && memcmp(written, text, 2) == 0);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("admission", the_sender_of_a_knock_is_a_valid_id,
			 a_challenge_has_two_lengths_and_its_fields_in_order,
			 a_login_has_its_kind_and_lengths_first,
			 random_proofs_survive_a_round_trip_and_end_only_between_logins,
			 a_proof_has_a_limit_for_its_logins_and_one_for_its_bytes,
			 hexadecimal_digits_are_those_of_printf);
}
