/* tests/unit/proto/bus/test_service.c - statuses and reports about a service address. */
#include "tests/unit/runner.h"

#include <stdcountof.h>
#include <stdlib.h>

#include "proto/base/prng.h"
#include "proto/bus/service.h"

#define MAPPED "\0\0\0\0\0\0\0\0\0\0\xff\xff" /* in front of an IPv4 address */
#define PREFIX "\x20\x01\x0d\xb8\0\0\0\0\0\0\0\0"
#define NONE   "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"

/* Members of different releases exchange these bytes, so they must never change. */
/* clang-format off */
static const uint8_t status_bytes[] =
	"\x01"
	MAPPED "\xc0\x00\x02\x0a" PREFIX "\0\0\0\x0a" "\x18\xeb" "\x18\xec" /* the wish */
	MAPPED "\xc0\x00\x02\x0b" NONE "\x01\x02\x03\x04\x05\x06\x07\x08" "\x01"; /* the choice */
static const uint8_t report_bytes[] =
	"\x03"
	"\x01\x02\x03\x04" MAPPED "\xc6\x33\x64\x07" "\x9c\x40" "\x18\xeb" "\x02\0\0\0\0\x07"
	"\0\0\0\x05" PREFIX "\0\0\0\x08" "\x9c\x41" "\x18\xec" "\x02\0\0\0\0\x08"
	"\0\0\0\x06" NONE "\0\0" "\0\0" "\0\0\0\0\0\0";
/* clang-format on */
static const struct span status_payload = {status_bytes, sizeof(status_bytes) - 1};
static const struct span report_payload = {report_bytes, sizeof(report_bytes) - 1};

static struct service_status status;
static struct service_report report;

/* The payload gets a block of its exact size, so that a sanitizer notices a read beyond it. */
static enum service_form
decode(struct span payload)
{
	uint8_t *exact = malloc(payload.len + (payload.len == 0));
	memcpy(exact, payload.at, payload.len);
	enum service_form form =
		service_decode((struct span){exact, payload.len}, &status, &report);
	free(exact);
	return form;
}

static enum service_form
decode_changed(struct span payload, size_t at, const void *bytes, size_t len)
{
	uint8_t changed[SERVICE_PAYLOAD_MAX];
	memcpy(changed, payload.at, payload.len);
	memcpy(changed + at, bytes, len);
	return decode((struct span){changed, payload.len});
}

static struct address
address_of(const char *text)
{
	struct address address;
	ck_assert(address_parse((struct span){(const uint8_t *)text, strlen(text)}, &address));
	return address;
}

static void
expect_status(const struct service_status *want)
{
	ck_assert(service_address_equal(&status.wish.address, &want->wish.address));
	ck_assert_uint_eq(status.wish.port, want->wish.port);
	ck_assert_uint_eq(status.wish.tls_port, want->wish.tls_port);
	ck_assert(service_address_equal(&status.choice.address, &want->choice.address));
	ck_assert_uint_eq(status.choice.number, want->choice.number);
	ck_assert(status.choice.is_probed == want->choice.is_probed);
	ck_assert(status.has_clients == want->has_clients);
	ck_assert_str_eq(status.wish.name, want->wish.name);
	ck_assert_str_eq(status.choice.name, want->choice.name);
}

static void
expect_report(const struct service_report *want)
{
	ck_assert(report.is_first == want->is_first);
	ck_assert(report.lacks_clients == want->lacks_clients);
	ck_assert_uint_eq(report.count, want->count);
	for (uint32_t i = 0; i < want->count; i++) {
		const struct service_change *a = &report.changes[i], *b = &want->changes[i];
		ck_assert_uint_eq(a->place, b->place);
		ck_assert(address_equal(a->client.address, b->client.address));
		ck_assert_uint_eq(a->client.port, b->client.port);
		ck_assert_uint_eq(a->client.local_port, b->client.local_port);
		ck_assert_mem_eq(a->client.mac.bytes, b->client.mac.bytes, MAC_SIZE);
	}
}

START_TEST(a_status_has_fixed_bytes)
{
	const struct service_status want = {
		.wish = {{{address_of("192.0.2.10"), address_of("2001:db8::a")}}, 6379, 6380},
		.choice = {{{address_of("192.0.2.11")}}, 0x0102030405060708, true}};
	uint8_t at[SERVICE_STATUS_MAX];
	ck_assert(span_equal(service_encode_status(&want, at), status_payload));
	ck_assert_int_eq(decode(status_payload), SERVICE_STATUS);
	expect_status(&want);
}
END_TEST

START_TEST(a_report_has_fixed_bytes)
{
	struct service_report want = {
		.is_first = true,
		.count = 3,
		.changes = {{0x01020304, {address_of("198.51.100.7"), 40000, 6379, {{2, [5] = 7}}}},
			    {5, {address_of("2001:db8::8"), 40001, 6380, {{2, [5] = 8}}}},
			    {6}}};
	uint8_t at[SERVICE_PAYLOAD_MAX];
	ck_assert(span_equal(service_encode_report(&want, at), report_payload));
	ck_assert_int_eq(decode(report_payload), SERVICE_REPORT);
	expect_report(&want);
	want.lacks_clients = true;
	ck_assert_uint_eq(service_encode_report(&want, at).at[0], 4);
	ck_assert_int_eq(decode_changed(report_payload, 0, "\4", 1), SERVICE_REPORT);
	expect_report(&want);
	want.is_first = want.lacks_clients = false;
	ck_assert_uint_eq(service_encode_report(&want, at).at[0], 2);
	ck_assert_int_eq(decode_changed(report_payload, 0, "\2", 1), SERVICE_REPORT);
	expect_report(&want);
}
END_TEST

/* One in eight is ADDRESS_NONE. */
static struct address
random_address(struct prng *prng, enum address_family family)
{
	struct address address;
	if (prng_below(prng, 8) == 0)
		return ADDRESS_NONE;
	do {
		store_be64(address.bytes, prng_next(prng));
		store_be64(address.bytes + 8, prng_next(prng));
		if (family == ADDRESS_IPV4)
			address = address_from_ipv4(address_to_ipv4(address));
	} while (!address_is_unicast(address));
	return address;
}

/* One in four is empty. */
static void
random_name(struct prng *prng, char name[SERVICE_NAME_MAX])
{
	size_t len = prng_below(prng, 4) == 0 ? 0 : prng_below(prng, SERVICE_NAME_MAX);
	for (size_t i = 0; i < len; i++)
		name[i] = (char)(i % 8 == 7 ? '.' : 'a' + prng_below(prng, 26));
}

START_TEST(random_statuses_survive_a_round_trip)
{
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned i = 0; i < 2000; i++) {
		struct service_status sent = {};
		uint8_t at[SERVICE_STATUS_MAX];
		for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++) {
			sent.wish.address.of[family] = random_address(&prng, family);
			sent.choice.address.of[family] = random_address(&prng, family);
		}
		sent.wish.port = (uint16_t)prng_next(&prng);
		sent.wish.tls_port = (uint16_t)prng_next(&prng);
		sent.choice.number = prng_next(&prng) >> (1 + i % 63);
		sent.choice.is_probed = prng_below(&prng, 2) == 0;
		sent.has_clients = prng_below(&prng, 2) == 0;
		random_name(&prng, sent.wish.name);
		random_name(&prng, sent.choice.name);
		ck_assert_int_eq(decode(service_encode_status(&sent, at)), SERVICE_STATUS);
		expect_status(&sent);
	}
}
END_TEST

START_TEST(random_reports_of_every_size_survive_a_round_trip)
{
	struct prng prng;
	prng_seed(&prng, 2);
	for (uint32_t count = 0; count <= SERVICE_CHANGES_MAX; count++) {
		struct service_report sent = {.is_first = count % 3 != 0,
					      .lacks_clients = count % 3 == 2,
					      .count = count};
		uint8_t at[SERVICE_PAYLOAD_MAX];
		for (uint32_t i = 0; i < count; i++) {
			struct service_client *client = &sent.changes[i].client;
			sent.changes[i].place = (uint32_t)prng_below(&prng, SERVICE_PLACES_MAX);
			client->address = random_address(&prng, i % ADDRESS_FAMILIES);
			client->port = (uint16_t)prng_next(&prng);
			client->local_port = (uint16_t)prng_next(&prng);
			memcpy(client->mac.bytes, &(uint64_t){prng_next(&prng)}, MAC_SIZE);
			client->mac.bytes[0] &= 0xfe;
		}
		ck_assert_int_eq(decode(service_encode_report(&sent, at)), SERVICE_REPORT);
		expect_report(&sent);
	}
}
END_TEST

START_TEST(a_status_without_names_has_only_one_length)
{
	for (size_t len = 0; len <= sizeof(status_bytes); len++)
		ck_assert_int_eq(decode((struct span){status_bytes, len}),
				 len == 78 ? SERVICE_STATUS : SERVICE_MALFORMED);
}
END_TEST

static enum service_form
decode_with_names(struct span names)
{
	uint8_t bytes[SERVICE_STATUS_MAX + 1];
	memcpy(mempcpy(bytes, status_payload.at, status_payload.len), names.at, names.len);
	return decode((struct span){bytes, status_payload.len + names.len});
}

START_TEST(names_are_two_host_names_with_a_zero_between)
{
	uint8_t longest[1 + SERVICE_NAME_MAX] = {0, [1 ... SERVICE_NAME_MAX] = 'a'};
	ck_assert_int_eq(decode_with_names(SPAN("a.test\0b-1.test")), SERVICE_STATUS);
	ck_assert_str_eq(status.wish.name, "a.test");
	ck_assert_str_eq(status.choice.name, "b-1.test");
	ck_assert_int_eq(decode_with_names(SPAN("a.test")), SERVICE_MALFORMED);
	ck_assert_int_eq(decode_with_names(SPAN("a\0b\0")), SERVICE_MALFORMED);
	ck_assert_int_eq(decode_with_names(SPAN("a b\0")), SERVICE_MALFORMED);
	ck_assert_int_eq(decode_with_names((struct span){longest, SERVICE_NAME_MAX}),
			 SERVICE_STATUS);
	ck_assert_int_eq(decode_with_names((struct span){longest, sizeof(longest)}),
			 SERVICE_MALFORMED);
}
END_TEST

START_TEST(a_report_ends_after_at_most_256_whole_changes)
{
	static const uint8_t ends[1 + 258 * 30] = {2};
	for (size_t len = 0; len <= sizeof(ends); len++) {
		bool is_whole = len % 30 == 1 && len / 30 <= 256;
		ck_assert_int_eq(decode((struct span){ends, len}),
				 is_whole ? SERVICE_REPORT : SERVICE_MALFORMED);
		ck_assert(!is_whole || report.count == len / 30);
	}
}
END_TEST

START_TEST(other_forms_are_malformed)
{
	for (unsigned i = 0; i <= UINT8_MAX; i++) {
		const uint8_t form = (uint8_t)i;
		ck_assert_int_eq(decode_changed(status_payload, 0, &form, 1),
				 form == 1 ? SERVICE_STATUS : SERVICE_MALFORMED);
		ck_assert_int_eq(decode_changed(report_payload, 0, &form, 1),
				 form >= 2 && form <= 4 ? SERVICE_REPORT : SERVICE_MALFORMED);
	}
}
END_TEST

START_TEST(addresses_that_no_host_can_have_are_malformed)
{
	static const char *const texts[] = {"0.0.0.0",         "127.0.0.1", "224.0.0.1",
					    "255.255.255.255", "::1",       "ff02::1"};
	static const size_t in_status[] = {1, 17, 37, 53}, in_report[] = {5, 35, 65};
	for (size_t i = 0; i < countof(texts); i++) {
		const struct address address = address_of(texts[i]);
		for (size_t k = 0; k < countof(in_status); k++)
			ck_assert_int_eq(decode_changed(status_payload, in_status[k], &address, 16),
					 SERVICE_MALFORMED);
		for (size_t k = 0; k < countof(in_report); k++)
			ck_assert_int_eq(decode_changed(report_payload, in_report[k], &address, 16),
					 SERVICE_MALFORMED);
	}
	for (size_t k = 0; k < countof(in_status); k++) {
		const struct address other = address_of(k % 2 == 0 ? "2001:db8::1" : "192.0.2.1");
		ck_assert_int_eq(decode_changed(status_payload, in_status[k], &other, 16),
				 SERVICE_MALFORMED);
	}
}
END_TEST

START_TEST(fields_beyond_their_limits_are_malformed)
{
	ck_assert_int_eq(decode_changed(status_payload, 69, "\x7f", 1), SERVICE_STATUS);
	ck_assert_int_eq(decode_changed(status_payload, 69, "\x80\0\0\0\0\0\0\0", 8),
			 SERVICE_MALFORMED);
	ck_assert_int_eq(decode_changed(status_payload, 77, "\4", 1), SERVICE_MALFORMED);
	ck_assert_int_eq(decode_changed(report_payload, 31, "\x03\xff\xff\xff", 4), SERVICE_REPORT);
	ck_assert_int_eq(decode_changed(report_payload, 31, "\x04\0\0\0", 4), SERVICE_MALFORMED);
	/* The MAC is that of a group. */
	ck_assert_int_eq(decode_changed(report_payload, 55, "\x03", 1), SERVICE_MALFORMED);
}
END_TEST

int
main(void)
{
	return RUN_CASES("bus_service", a_status_has_fixed_bytes, a_report_has_fixed_bytes,
			 random_statuses_survive_a_round_trip,
			 random_reports_of_every_size_survive_a_round_trip,
			 a_status_without_names_has_only_one_length,
			 names_are_two_host_names_with_a_zero_between,
			 a_report_ends_after_at_most_256_whole_changes, other_forms_are_malformed,
			 addresses_that_no_host_can_have_are_malformed,
			 fields_beyond_their_limits_are_malformed);
}
