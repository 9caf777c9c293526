/* tests/unit/proto/base/test_address.c - texts as in RFC 5952, classes as in RFC 1122 and 4291. */
#include "tests/unit/runner.h"

#include "proto/base/address.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static struct address
parsed(const char *text)
{
	struct address address;
	ck_assert_msg(address_parse(span_of(text), &address), "%s", text);
	return address;
}

START_TEST(every_spelling_has_one_text)
{
	static const char *const rows[][2] = {
		{"192.0.2.1", "192.0.2.1"},
		{"::ffff:192.0.2.1", "192.0.2.1"},
		{"2001:0DB8:0:0:0:0:2:0001", "2001:db8::2:1"},
		{"2001:db8::1:1:1:1:1", "2001:db8:0:1:1:1:1:1"},
		{"2001:0:0:1:0:0:0:1", "2001:0:0:1::1"},
		{"2001:db8:0:0:1:0:0:1", "2001:db8::1:0:0:1"},
		{"ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255",
		 "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"},
	};
	char text[ADDRESS_TEXT_MAX];
	for (size_t i = 0; i < COUNT(rows); i++)
		ck_assert_str_eq(address_text(parsed(rows[i][0]), text), rows[i][1]);
	ck_assert_uint_eq(address_to_ipv4(parsed("192.0.2.1")), 0xc0000201);
	ck_assert(address_equal(address_from_ipv4(0xc0000201), parsed("192.0.2.1")));
}
END_TEST

START_TEST(only_ipv6_endpoints_have_brackets)
{
	char text[ADDRESS_ENDPOINT_MAX];
	ck_assert_str_eq(address_endpoint_text(parsed("192.0.2.1"), 6379, text), "192.0.2.1:6379");
	ck_assert_str_eq(address_endpoint_text(parsed("2001:1db8:1111:2222:3333:4444:5555:6666"),
					       65535, text),
			 "[2001:1db8:1111:2222:3333:4444:5555:6666]:65535");
}
END_TEST

START_TEST(other_texts_are_no_address)
{
	static const char *const texts[] = {
		"",           "1",
		"1.2.3",      "1.2.3.",
		"1..2.3",     "1.2.3.256",
		"1.2.3.4.5",  "01.2.3.4",
		"1.2.3.4 ",   "1.2.3.4/8",
		"localhost",  "[::1]",
		"fe80::1%lo", "1::2::3",
		"12345::",    "0000:0000:0000:0000:0000:0000:0000:0000:0000:0000"};
	struct address address = address_from_ipv4(7);
	for (size_t i = 0; i < COUNT(texts); i++)
		ck_assert(!address_parse(span_of(texts[i]), &address));
	ck_assert(!address_parse(SPAN("1.2.3.4\0x"), &address));
	ck_assert_uint_eq(address_to_ipv4(address), 7);
}
END_TEST

START_TEST(group_and_reserved_addresses_are_not_unicast)
{
	static const char *const yes[] = {"1.0.0.1", "223.255.255.1", "2001:db8::1",
					  "fd00::1", "fe80::1",       "64:ff9b::192.0.2.1"};
	static const char *const no[] = {
		"0.0.0.0", "0.1.2.3", "127.0.0.1", "224.0.0.1", "255.255.255.255",
		"::",      "::1",     "::1.2.3.4", "ff02::1"};
	for (size_t i = 0; i < COUNT(yes); i++)
		ck_assert_msg(address_is_unicast(parsed(yes[i])), "%s", yes[i]);
	for (size_t i = 0; i < COUNT(no); i++)
		ck_assert_msg(!address_is_unicast(parsed(no[i])), "%s", no[i]);
}
END_TEST

START_TEST(a_prefix_may_end_inside_a_byte)
{
	ck_assert(address_same_prefix(parsed("10.0.0.1"), parsed("10.0.1.1"), 23));
	ck_assert(!address_same_prefix(parsed("10.0.0.1"), parsed("10.0.1.1"), 24));
	ck_assert(address_same_prefix(parsed("10.0.0.1"), parsed("10.0.0.1"), 32));
	ck_assert(address_same_prefix(parsed("fd00::2"), parsed("fd00::3"), 127));
	ck_assert(!address_same_prefix(parsed("fd00::2"), parsed("fd00::3"), 128));
	ck_assert(!address_same_prefix(parsed("2001:db8::1"), parsed("10.0.0.1"), 1));
}
END_TEST

int
main(void)
{
	return RUN_CASES("address", every_spelling_has_one_text, only_ipv6_endpoints_have_brackets,
			 other_texts_are_no_address, group_and_reserved_addresses_are_not_unicast,
			 a_prefix_may_end_inside_a_byte);
}
