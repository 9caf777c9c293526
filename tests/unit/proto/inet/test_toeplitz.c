/* tests/unit/proto/inet/test_toeplitz.c - the hash that NICs compute, by the verification suite of
 * Microsoft's RSS specification (also in Intel's 82599 datasheet, 7.1.2.8.3). */
#include "proto/inet/toeplitz.h"

#include "tests/unit/runner.h"

#define IP(a, b, c, d) ((uint32_t)(a) << 24 | (uint32_t)(b) << 16 | (uint32_t)(c) << 8 | (d))

START_TEST(the_verification_suite_gives_its_hashes)
{
	static const struct {
		uint32_t destination, source;
		uint16_t destination_port, source_port;
		uint32_t hash;
	} rows[] = {
		{IP(161, 142, 100, 80), IP(66, 9, 149, 187), 1766, 2794, 0x51ccc178},
		{IP(65, 69, 140, 83), IP(199, 92, 111, 2), 4739, 14230, 0xc626b0ea},
		{IP(12, 22, 207, 184), IP(24, 19, 198, 95), 38024, 12898, 0x5c2b394a},
		{IP(209, 142, 163, 6), IP(38, 27, 205, 30), 2217, 48228, 0xafc7327f},
		{IP(202, 188, 127, 2), IP(153, 39, 163, 191), 1303, 44251, 0x10e828a2},
	};
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
		ck_assert_uint_eq(toeplitz_tcp4(rows[i].source, rows[i].destination,
						rows[i].source_port, rows[i].destination_port),
				  rows[i].hash);
}
END_TEST

START_TEST(the_verification_suite_gives_its_ipv6_hashes)
{
	static const struct {
		const char *destination, *source;
		uint16_t destination_port, source_port;
		uint32_t hash;
	} rows[] = {
		{"3ffe:2501:200:3::1", "3ffe:2501:200:1fff::7", 1766, 2794, 0x40207d3d},
		{"ff02::1", "3ffe:501:8::260:97ff:fe40:efab", 4739, 14230, 0xdde51bbf},
		{"fe80::200:f8ff:fe21:67cf", "3ffe:1900:4545:3:200:f8ff:fe21:67cf", 38024, 44251,
		 0x02d1feef},
	};
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct address source, destination;
		ck_assert(address_parse(span_of(rows[i].source), &source));
		ck_assert(address_parse(span_of(rows[i].destination), &destination));
		ck_assert_uint_eq(toeplitz_tcp6(source, destination, rows[i].source_port,
						rows[i].destination_port),
				  rows[i].hash);
	}
}
END_TEST

START_TEST(the_key_is_the_specifications)
{
	static const uint8_t key[40] = {
		0x6d, 0x5a, 0x56, 0xda, 0x25, 0x5b, 0x0e, 0xc2, 0x41, 0x67, 0x25, 0x3d, 0x43, 0xa3,
		0x8f, 0xb0, 0xd0, 0xca, 0x2b, 0xcb, 0xae, 0x7b, 0x30, 0xb4, 0x77, 0xcb, 0x2d, 0xa3,
		0x80, 0x30, 0xf2, 0x0c, 0x6a, 0x42, 0xb7, 0x3b, 0xbe, 0xac, 0x01, 0xfa,
	};
	ck_assert_mem_eq(toeplitz_key, key, sizeof(key));
}
END_TEST

int
main(void)
{
	return RUN_CASES("toeplitz", the_verification_suite_gives_its_hashes,
			 the_verification_suite_gives_its_ipv6_hashes,
			 the_key_is_the_specifications);
}
