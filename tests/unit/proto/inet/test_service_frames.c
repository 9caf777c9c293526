/* tests/unit/proto/inet/test_service_frames.c - the frames of a service address: those that its
 * holder writes, those that it hears, and its multicast group.
 *
 * The expected frames follow the RFCs, with the checksums of an independent calculation. */
#include "tests/unit/runner.h"

#include <stdcountof.h>
#include <stdlib.h>

#include "proto/inet/icmpv6.h"
#include "proto/inet/mld.h"
#include "proto/inet/service_frames.h"
#include "tests/unit/proto/inet/frames.h"

#define OUR_MAC   "020000000001"
#define PEER_MAC  "020000000002"
#define SERVICE4  "0a00000a"
#define PEER4     "0a000002"
#define SERVICE6  "20010db8 00000000 00000000 0012340a"
#define PEER6     "20010db8 00000000 00000000 00000002"
#define GROUP6    "ff020000 00000000 00000001 ff12340a" /* the solicited-node group of SERVICE6 */
#define ALL_NODES "ff020000 00000000 00000000 00000001"
#define ARP       "0806 0001 0800 06 04"

/* clang-format off */
/* RFC 5227 2.1.1 and 2.3, and RFC 826 */
static const char arp_probe[] =
	"ffffffffffff" OUR_MAC ARP "0001" OUR_MAC "00000000" "000000000000" SERVICE4;
static const char arp_announcement[] =
	"ffffffffffff" OUR_MAC ARP "0001" OUR_MAC SERVICE4 "000000000000" SERVICE4;
static const char arp_question[] =
	"ffffffffffff" PEER_MAC ARP "0001" PEER_MAC PEER4 "000000000000" SERVICE4;
static const char arp_answer[] =
	PEER_MAC OUR_MAC ARP "0002" OUR_MAC SERVICE4 PEER_MAC PEER4;
static const char arp_answer_to_probe[] =
	PEER_MAC OUR_MAC ARP "0002" OUR_MAC SERVICE4 PEER_MAC "00000000";

/* RFC 4862 5.4.2, and RFC 4861 7.2.6, 7.2.2 and 7.2.4 */
static const char nd_dad_probe[] =
	"3333ff12340a" OUR_MAC "86dd 60000000 0018 3a ff 00000000 00000000 00000000 00000000" GROUP6
	"87 00 e4b6 00000000" SERVICE6;
static const char nd_announcement[] =
	"333300000001" OUR_MAC "86dd 60000000 0020 3a ff" SERVICE6 ALL_NODES
	"88 00 90f4 20000000" SERVICE6 "02 01" OUR_MAC;
static const char nd_question[] =
	"3333ff12340a" PEER_MAC "86dd 60000000 0020 3a ff" PEER6 GROUP6
	"87 00 b3f0 00000000" SERVICE6 "01 01" PEER_MAC;
static const char nd_answer[] =
	PEER_MAC OUR_MAC "86dd 60000000 0020 3a ff" SERVICE6 PEER6
	"88 00 223d 60000000" SERVICE6 "02 01" OUR_MAC;

/* RFC 9293 3.1, from port 6379 to port 51000 */
static const char ack_tickle4[] =
	PEER_MAC OUR_MAC "0800 4500 0028 0000 4000 40 06 26c5" SERVICE4 PEER4
	"18eb c738 00000000 00000000 50 10 0400 b7a5 0000";
static const char syn_tickle4[] =
	PEER_MAC OUR_MAC "0800 4500 0028 0000 4000 40 06 26c5" SERVICE4 PEER4
	"18eb c738 00000000 00000000 50 12 0400 b7a3 0000";
static const char ack_tickle6[] =
	PEER_MAC OUR_MAC "86dd 60000000 0014 06 40" SERVICE6 PEER6
	"18eb c738 00000000 00000000 50 10 0400 3c21 0000";
static const char syn_tickle6[] =
	PEER_MAC OUR_MAC "86dd 60000000 0014 06 40" SERVICE6 PEER6
	"18eb c738 00000000 00000000 50 12 0400 3c1f 0000";

/* RFC 3810 5.2 and 5.1, and RFC 2710 3. The queries allow no delay. */
static const char mld_joins[] =
	"333300000016" OUR_MAC "86dd 60000000 004c 00 01 fe800000 00000000 000000ff fe000001"
	"ff020000 00000000 00000000 00000016" "3a00 0502 0000 0100" "8f 00 38b6 0000 0003"
	"04 00 0000 ff020000 00000000 00000001 ff000101"
	"04 00 0000 ff020000 00000000 00000001 ff000001"
	"04 00 0000" GROUP6;
static const char mld_group_query[] =
	"3333ff12340a" PEER_MAC "86dd 60000000 0024 00 01 fe800000 00000000 000000ff fe000002"
	GROUP6 "3a00 0502 0000 0100" "82 00 1967 0000 0000" GROUP6 "02 7d 0000";
static const char mld_v1_query[] =
	"333300000001" PEER_MAC "86dd 60000000 0020 00 01 fe800000 00000000 000000ff fe000002"
	ALL_NODES "3a00 0502 0000 0100" "82 00 8126 0000 0000 00000000 00000000 00000000 00000000";
static const char mld_v1_report[] =
	"3333ff12340a" OUR_MAC "86dd 60000000 0020 00 01 fe800000 00000000 000000ff fe000001"
	GROUP6 "3a00 0502 0000 0100" "83 00 1ae9 0000 0000" GROUP6;
/* clang-format on */

/* A host on 10.0.0.0/24 and 2001:db8::/64 that knows the service address. */
static struct packet_host
member(uint8_t number, uint8_t ipv6_byte)
{
	return (struct packet_host){
		.mac = {{2, [5] = number}},
		.address = 0x0a000000u | number,
		.netmask = 0xffffff00,
		.ipv6 = {{0x20, 0x01, 0x0d, 0xb8, [14] = ipv6_byte, number}},
		.ipv6_prefix = 64,
		.ipv6_assigned = true,
		.service = 0x0a00000a,
		.service_ipv6 = {{0x20, 0x01, 0x0d, 0xb8, [13] = 0x12, 0x34, 0x0a}}};
}

/* The group of our own IPv6 address differs from that of our link-local one. */
#define US   member(1, 1)
#define PEER member(2, 0)

static struct packet_host
without_service(struct packet_host host)
{
	host.service = 0;
	host.service_ipv6 = ADDRESS_NONE;
	return host;
}

static struct address
address_of(struct packet_host host, enum address_family family)
{
	return family == ADDRESS_IPV4 ? address_from_ipv4(host.address) : host.ipv6;
}

static struct address
service_of(struct packet_host host, enum address_family family)
{
	return address_of(host_at(&host, true), family);
}

static struct frame
frame_of(const char *hex)
{
	struct frame f = {};
	for (hex += strspn(hex, " "); *hex != '\0'; hex += 2 + strspn(hex + 2, " "))
		f.bytes[f.len++] = (uint8_t)strtoul((char[]){hex[0], hex[1], '\0'}, nullptr, 16);
	return f;
}

static void
expect_frame(const uint8_t *frame, uint16_t len, const char *hex)
{
	const struct frame want = frame_of(hex);
	ck_assert_uint_eq(len, want.len);
	ck_assert_mem_eq(frame, want.bytes, len);
}

/* *out is spoiled first, so that a field which the parser leaves alone is noticed. */
static enum packet_kind
parse(struct packet_host host, struct frame f, struct packet *out)
{
	memset(out, 1, sizeof(*out));
	return packet_parse(&host, f.bytes, f.len, f.len, (struct packet_vouched){}, out);
}

static bool
hears(struct packet_host host, struct frame f, struct service_heard *out)
{
	struct packet packet;
	struct nd_message nd;
	enum packet_kind kind = parse(host, f, &packet);
	if (kind == PACKET_ARP)
		return service_heard_in_arp(&host, &packet.arp, out);
	if (kind == PACKET_DROP_IP_DEST)
		return false;
	ck_assert_int_eq(kind, PACKET_ICMPV6);
	ck_assert(nd_decode(f.bytes, &packet, &nd));
	return service_heard_in_nd(&host, &nd, out);
}

/* ---- ARP and neighbour discovery ---- */

START_TEST(probes_and_announcements_are_those_of_the_rfcs)
{
	const struct packet_host us = US;
	uint8_t frame[SERVICE_FRAME_MAX];
	expect_frame(frame, service_write_probe(&us, ADDRESS_IPV4, frame), arp_probe);
	expect_frame(frame, service_write_probe(&us, ADDRESS_IPV6, frame), nd_dad_probe);
	expect_frame(frame, service_write_announcement(&us, ADDRESS_IPV4, frame), arp_announcement);
	expect_frame(frame, service_write_announcement(&us, ADDRESS_IPV6, frame), nd_announcement);
}
END_TEST

START_TEST(a_question_is_answered_to_its_asker)
{
	static const char *const questions[] = {arp_question, nd_question};
	static const char *const answers[] = {arp_answer, nd_answer};
	const struct packet_host us = US;
	uint8_t frame[SERVICE_FRAME_MAX];
	struct service_heard heard;
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++) {
		ck_assert(hears(us, frame_of(questions[family]), &heard));
		ck_assert_int_eq(heard.message, SERVICE_QUESTION);
		expect_frame(frame, service_write_answer(&us, &heard, frame), answers[family]);
	}
}
END_TEST

START_TEST(a_probe_is_answered_so_that_its_sender_hears_a_claim)
{
	static const char *const answers[] = {arp_answer_to_probe, nd_announcement};
	const struct packet_host us = US, peer = PEER;
	struct service_heard heard;
	struct frame f;
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++) {
		f.len = service_write_probe(&peer, family, f.bytes);
		ck_assert(hears(us, f, &heard));
		ck_assert_int_eq(heard.message, SERVICE_PROBE);
		ck_assert_mem_eq(heard.mac.bytes, peer.mac.bytes, MAC_SIZE);
		f.len = service_write_answer(&us, &heard, f.bytes);
		expect_frame(f.bytes, f.len, answers[family]);
		ck_assert(hears(peer, f, &heard));
		ck_assert_int_eq(heard.message, SERVICE_CLAIM);
	}
}
END_TEST

START_TEST(a_host_that_speaks_from_the_address_claims_it)
{
	static const char *const claims[] = {arp_announcement, arp_answer,
					     "ffffffffffff" OUR_MAC ARP "0001" OUR_MAC SERVICE4
					     "000000000000 0a0000fe",
					     nd_announcement, nd_answer};
	struct service_heard heard;
	for (size_t i = 0; i < countof(claims); i++) {
		ck_assert(hears(PEER, frame_of(claims[i]), &heard));
		ck_assert_int_eq(heard.message, SERVICE_CLAIM);
		ck_assert_int_eq(heard.family, i < 3 ? ADDRESS_IPV4 : ADDRESS_IPV6);
		ck_assert_mem_eq(heard.mac.bytes, US.mac.bytes, MAC_SIZE);
	}
}
END_TEST

/* A switch may send a host's own broadcast back to it. */
START_TEST(own_frames_and_other_addresses_are_not_heard)
{
	static const char *const own[] = {arp_probe, arp_announcement, nd_dad_probe,
					  nd_announcement};
	struct packet_host elsewhere = PEER;
	struct service_heard heard;
	elsewhere.service++;
	elsewhere.service_ipv6.bytes[8]++; /* its group is the same */
	for (size_t i = 0; i < countof(own); i++) {
		ck_assert(hears(PEER, frame_of(own[i]), &heard));
		ck_assert(!hears(US, frame_of(own[i]), &heard));
		ck_assert(!hears(elsewhere, frame_of(own[i]), &heard));
		ck_assert(!hears(without_service(PEER), frame_of(own[i]), &heard));
	}
	/* A reply to the address asks nothing. */
	ck_assert(!hears(US, frame_of(OUR_MAC PEER_MAC ARP "0002" PEER_MAC PEER4 OUR_MAC SERVICE4),
			 &heard));
}
END_TEST

/* ---- TCP ---- */

START_TEST(a_tickle_is_a_bare_segment_from_the_address)
{
	static const char *const tickles[][2] = {{ack_tickle4, syn_tickle4},
						 {ack_tickle6, syn_tickle6}};
	const struct packet_host us = US;
	struct packet packet;
	struct frame f;
	for (unsigned i = 0; i < 2 * ADDRESS_FAMILIES; i++) {
		const struct service_client client = {address_of(PEER, i / 2), 51000, 6379,
						      PEER.mac};
		f.len = service_write_tickle(&us, &client, i % 2 == 1, f.bytes);
		expect_frame(f.bytes, f.len, tickles[i / 2][i % 2]);
		ck_assert_int_eq(parse(without_service(PEER), f, &packet), PACKET_TCP);
		ck_assert(address_equal(packet.source, service_of(us, i / 2)));
	}
}
END_TEST

START_TEST(nothing_is_written_for_a_family_without_a_service_address)
{
	uint8_t frame[SERVICE_FRAME_MAX];
	for (unsigned i = 0; i < 2 * ADDRESS_FAMILIES; i++) {
		const enum address_family family = i / 2, kept = i % 2;
		const struct service_client client = {address_of(PEER, family), 1, 2, PEER.mac};
		const struct service_heard heard = {SERVICE_QUESTION, family, client.address};
		struct packet_host us = US;
		if (kept == ADDRESS_IPV4)
			us.service_ipv6 = ADDRESS_NONE;
		else
			us.service = 0;
		const bool has = family == kept;
		ck_assert((service_write_probe(&us, family, frame) > 0) == has);
		ck_assert((service_write_announcement(&us, family, frame) > 0) == has);
		ck_assert((service_write_answer(&us, &heard, frame) > 0) == has);
		ck_assert((service_write_tickle(&us, &client, false, frame) > 0) == has);
		ck_assert_uint_eq(
			service_write_tickle(&us, &(struct service_client){}, false, frame), 0);
	}
}
END_TEST

/* Returns a SYN to our MAC, from the peer's own address or from the service address. */
static struct frame
syn_to(struct address destination, bool from_service)
{
	const struct packet_host peer = PEER;
	const struct flow flow = {destination, 6379, 51000, from_service};
	const struct tcp_segment syn = {.flags = TCP_SYN, .options.wscale = TCP_WSCALE_ABSENT};
	struct frame f;
	f.len = packet_tcp_frame(f.bytes, &peer, &flow, US.mac, &syn, nullptr);
	return f;
}

START_TEST(a_segment_says_to_which_of_our_addresses_it_came)
{
	struct packet own, served;
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++) {
		ck_assert_int_eq(parse(US, syn_to(address_of(US, family), false), &own),
				 PACKET_TCP);
		ck_assert_int_eq(parse(US, syn_to(service_of(US, family), false), &served),
				 PACKET_TCP);
		/* Flows are compared and hashed as bytes. */
		ck_assert_uint_eq(own.flow.at_service, 0);
		ck_assert_uint_eq(served.flow.at_service, 1);

		const struct service_client client = service_client_of(&served);
		ck_assert(address_equal(client.address, address_of(PEER, family)));
		ck_assert(client.port == 51000 && client.local_port == 6379);
		ck_assert_mem_eq(client.mac.bytes, PEER.mac.bytes, MAC_SIZE);
	}
}
END_TEST

START_TEST(segments_to_other_addresses_or_from_their_destination_are_dropped)
{
	const struct address unspecified[] = {address_from_ipv4(0), ADDRESS_NONE};
	const struct packet_host plain = without_service(US);
	struct packet packet;
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++) {
		const struct address service = service_of(US, family);
		ck_assert_int_eq(
			parse(US, syn_to(address_of(member(3, 0), family), false), &packet),
			PACKET_DROP_IP_DEST);
		ck_assert_int_eq(parse(plain, syn_to(service, false), &packet),
				 PACKET_DROP_IP_DEST);
		/* The value that means "no service address" is not an address of ours. */
		ck_assert_int_eq(parse(plain, syn_to(unspecified[family], false), &packet),
				 PACKET_DROP_IP_DEST);
		ck_assert_int_eq(parse(US, syn_to(service, true), &packet), PACKET_DROP_IP_LAND);
	}
}
END_TEST

/* ---- MLD ---- */

static struct mld
queried(struct packet_host host, const char *hex)
{
	const struct frame query = frame_of(hex);
	struct packet packet;
	struct prng prng;
	struct mld mld;
	prng_seed(&prng, 1);
	mld_init(&mld);
	ck_assert_int_eq(parse(US, query, &packet), PACKET_ICMPV6);
	ck_assert(mld_input(&mld, &host, query.bytes, &packet, &prng, 1000));
	return mld;
}

START_TEST(a_listener_report_names_the_third_group)
{
	const struct packet_host us = US;
	uint8_t frame[MLD_FRAME_MAX];
	struct mld mld;
	mld_init(&mld);
	mld_join(&mld, 1000);
	expect_frame(frame, mld_tick(&mld, &us, 1000, frame), mld_joins);
	ck_assert_uint_eq(mld_tick(&mld, &us, 2000, frame), 0);
}
END_TEST

START_TEST(addresses_with_one_group_name_it_once)
{
	struct address groups[MLD_GROUPS_MAX];
	struct packet_host host = without_service(US);
	ck_assert_uint_eq(mld_groups(&host, groups), 2);
	host.service_ipv6 = host.ipv6;
	host.service_ipv6.bytes[8] = 1;
	ck_assert_uint_eq(mld_groups(&host, groups), 2);
	host = PEER; /* its own and its link-local address end alike */
	ck_assert_uint_eq(mld_groups(&host, groups), 2);
	expect_frame(groups[1].bytes, sizeof(groups[1]), GROUP6);
}
END_TEST

START_TEST(a_query_for_the_third_group_is_answered_only_by_its_members)
{
	ck_assert_uint_eq(queried(US, mld_group_query).next_at_us, 1000);
	ck_assert_uint_eq(queried(without_service(US), mld_group_query).next_at_us, UINT64_MAX);
}
END_TEST

START_TEST(an_older_router_gets_a_report_for_each_group)
{
	const struct packet_host us = US, plain = without_service(us);
	uint8_t frame[MLD_FRAME_MAX];
	struct mld mld = queried(us, mld_v1_query);
	ck_assert_uint_gt(mld_tick(&mld, &us, 1000, frame), 0);
	ck_assert_uint_gt(mld_tick(&mld, &us, 1000, frame), 0);
	struct mld leaving = mld;
	expect_frame(frame, mld_tick(&mld, &us, 1000, frame), mld_v1_report);
	ck_assert_uint_eq(mld_tick(&mld, &us, 1000, frame), 0);
	/* If the address is removed before its report, the last one names a group that remains. */
	ck_assert_uint_gt(mld_tick(&leaving, &plain, 1000, frame), 0);
	expect_frame(frame, MAC_SIZE, "3333ff000101");
	ck_assert_uint_eq(mld_tick(&leaving, &plain, 1000, frame), 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("service_frames", probes_and_announcements_are_those_of_the_rfcs,
			 a_question_is_answered_to_its_asker,
			 a_probe_is_answered_so_that_its_sender_hears_a_claim,
			 a_host_that_speaks_from_the_address_claims_it,
			 own_frames_and_other_addresses_are_not_heard,
			 a_tickle_is_a_bare_segment_from_the_address,
			 nothing_is_written_for_a_family_without_a_service_address,
			 a_segment_says_to_which_of_our_addresses_it_came,
			 segments_to_other_addresses_or_from_their_destination_are_dropped,
			 a_listener_report_names_the_third_group,
			 addresses_with_one_group_name_it_once,
			 a_query_for_the_third_group_is_answered_only_by_its_members,
			 an_older_router_gets_a_report_for_each_group);
}
