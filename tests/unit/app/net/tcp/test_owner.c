/* tests/unit/app/net/tcp/test_owner.c - every frame has exactly one owner, the same as the
 * flow's. */
#include "app/net/tcp/owner.h"

#include <string.h>

#include "proto/base/bytes.h"
#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define FRAME_MAX 128
#define LOCAL     0x0a4d0002

static const struct owner_map three = {.data_count = 3, .client_port = 6379, .bus_port = 16379};
static const struct owner_map alone = {.data_count = 1, .client_port = 6379};

static uint16_t
ip_header(uint8_t *at, uint8_t protocol, uint32_t source, uint32_t destination)
{
	memset(at, 0, 20);
	at[0] = 0x45;
	at[9] = protocol;
	store_be32(at + 12, source);
	store_be32(at + 16, destination);
	return 20;
}

/* A segment as it arrives: from remote to local. */
static uint16_t
tcp_frame(uint8_t *at, const struct flow *flow)
{
	memset(at, 0, FRAME_MAX);
	store_be16(at + 12, 0x0800);
	ip_header(at + 14, 6, address_to_ipv4(flow->remote), LOCAL);
	store_be16(at + 34, flow->remote_port);
	store_be16(at + 36, flow->local_port);
	return 54;
}

/* An ICMP error that quotes a segment of ours: from local to remote. */
static uint16_t
icmp_frame(uint8_t *at, const struct flow *flow)
{
	memset(at, 0, FRAME_MAX);
	store_be16(at + 12, 0x0800);
	ip_header(at + 14, 1, 0x0a000001, LOCAL);
	ip_header(at + 42, 6, LOCAL, address_to_ipv4(flow->remote));
	store_be16(at + 62, flow->local_port);
	store_be16(at + 64, flow->remote_port);
	return 70;
}

static struct flow
random_flow(struct prng *prng)
{
	return (struct flow){.remote = address_from_ipv4((uint32_t)prng_next(prng)),
			     .remote_port = (uint16_t)prng_next(prng),
			     .local_port = 6379};
}

START_TEST(segments_and_the_errors_that_quote_them_have_the_flows_owner)
{
	struct prng prng;
	prng_seed(&prng, 1);
	unsigned seen[4] = {0};
	for (unsigned i = 0; i < 3000; i++) {
		uint8_t frame[FRAME_MAX];
		struct flow flow = random_flow(&prng);
		unsigned owner = owner_of_flow(&three, &flow, address_from_ipv4(LOCAL));
		ck_assert(owner >= 1 && owner <= 3);
		seen[owner]++;
		ck_assert_uint_eq(owner_of_frame(&three, frame, tcp_frame(frame, &flow)), owner);
		ck_assert_uint_eq(owner_of_frame(&three, frame, icmp_frame(frame, &flow)), owner);
	}
	for (unsigned i = 1; i <= 3; i++)
		ck_assert_msg(seen[i] > 800, "lcore %u got %u of 3000", i, seen[i]);
}
END_TEST

static uint8_t *
ipv6_header(uint8_t *ip, uint8_t next, struct address source, struct address destination)
{
	ip[0] = 0x60;
	ip[6] = next;
	memcpy(ip + 8, source.bytes, 16);
	memcpy(ip + 24, destination.bytes, 16);
	return ip + 40;
}

START_TEST(ipv6_segments_and_errors_have_the_flows_owner_and_neighbour_discovery_everybody)
{
	struct address local = {.bytes[0] = 0xfd, .bytes[15] = 2};
	struct flow flow = {.remote.bytes[0] = 0xfd, .local_port = 6379};
	unsigned seen = 0;
	for (flow.remote_port = 1; flow.remote_port < 50; flow.remote_port++) {
		uint8_t frame[FRAME_MAX] = {[12] = 0x86, 0xdd};
		unsigned owner = owner_of_flow(&three, &flow, local);
		seen |= 1u << owner;
		uint8_t *at =
			ipv6_header(frame + 14, 60, flow.remote, local); /* destination options */
		at[0] = 6;
		store_be32(at + 8, (uint32_t)flow.remote_port << 16 | flow.local_port);
		ck_assert_uint_eq(owner_of_frame(&three, frame, FRAME_MAX), owner);
		frame[20] = 44; /* the same bytes as a first fragment */
		at[3] = 1;
		ck_assert_uint_eq(owner_of_frame(&three, frame, FRAME_MAX), 1);
		frame[20] = 58;
		at[0] = 2; /* Packet Too Big */
		store_be32(ipv6_header(at + 8, 6, local, flow.remote),
			   (uint32_t)flow.local_port << 16 | flow.remote_port);
		ck_assert_uint_eq(owner_of_frame(&three, frame, FRAME_MAX), owner);
		at[0] = 135;
		ck_assert_uint_eq(owner_of_frame(&three, frame, FRAME_MAX), OWNER_EVERYBODY);
	}
	ck_assert_uint_eq(seen, 2 | 4 | 8);
}
END_TEST

START_TEST(the_bus_port_and_controls_source_ports_are_controls)
{
	static const struct {
		uint16_t local_port;
		bool control;
	} rows[] = {{16379, true},
		    {16378, false},
		    {6379, false},
		    {OWNER_CONTROL_PORT - 1, false},
		    {OWNER_CONTROL_PORT, true},
		    {65535, true}};
	struct owner_map high = three;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct flow flow = {address_from_ipv4(1), 3, rows[i].local_port};
		ck_assert_int_eq(owner_of_flow(&three, &flow, address_from_ipv4(LOCAL)) == 0,
				 rows[i].control);
		ck_assert_uint_ne(owner_of_flow(&alone, &flow, address_from_ipv4(LOCAL)), 0);
	}
	/* A client port up there stays the data lcores'. */
	high.client_port = 60000;
	struct flow client = {address_from_ipv4(1), 3, 60000};
	ck_assert_uint_ne(owner_of_flow(&high, &client, address_from_ipv4(LOCAL)), 0);
}
END_TEST

START_TEST(a_lcores_port_is_its_own)
{
	struct owner_map map = three;
	struct prng prng;
	prng_seed(&prng, 3);
	map.lcore_port = 7001;
	for (unsigned i = 0; i < 100; i++) {
		struct flow flow = random_flow(&prng);
		for (unsigned lcore = 0; lcore < 3; lcore++) {
			flow.local_port = (uint16_t)(7001 + lcore);
			ck_assert_uint_eq(owner_of_flow(&map, &flow, address_from_ipv4(LOCAL)),
					  1 + lcore);
		}
		flow.local_port = i % 2 ? 7000 : 7004;
		ck_assert_uint_eq(owner_of_flow(&map, &flow, address_from_ipv4(LOCAL)),
				  owner_of_flow(&three, &flow, address_from_ipv4(LOCAL)));
	}
}
END_TEST

/* Tags with VLAN 0 in front of a frame's EtherType, in its own room. */
static uint16_t
tag(uint8_t *frame, uint16_t len, uint16_t vlan)
{
	memmove(frame + 16, frame + 12, len - 12u);
	store_be16(frame + 12, 0x8100);
	store_be16(frame + 14, 0xa000 | vlan);
	return (uint16_t)(len + 4);
}

START_TEST(a_priority_changes_no_owner)
{
	uint8_t frame[FRAME_MAX];
	struct prng prng;
	prng_seed(&prng, 2);
	for (unsigned i = 0; i < 100; i++) {
		struct flow flow = random_flow(&prng);
		unsigned owner = owner_of_flow(&three, &flow, address_from_ipv4(LOCAL));
		uint16_t len = tag(frame, tcp_frame(frame, &flow), 0);
		ck_assert_uint_eq(owner_of_frame(&three, frame, len), owner);
		ck_assert_uint_eq(owner_of_frame(&three, frame, tag(frame, len, 0)), owner);
		len = tag(frame, icmp_frame(frame, &flow), 0);
		ck_assert_uint_eq(owner_of_frame(&three, frame, len), owner);
	}
	memset(frame, 0, sizeof(frame));
	store_be16(frame + 12, 0x0806);
	ck_assert_uint_eq(owner_of_frame(&three, frame, tag(frame, 60, 0)), OWNER_EVERYBODY);
	struct flow bus = {address_from_ipv4(0x01020304), 1000, 16379};
	uint16_t len = tag(frame, tcp_frame(frame, &bus), 7); /* another network's */
	ck_assert_uint_eq(owner_of_frame(&three, frame, len), 1);
}
END_TEST

START_TEST(arp_is_everybodys_and_what_is_broken_the_first_data_lcores)
{
	uint8_t frame[FRAME_MAX];
	struct flow flow = {address_from_ipv4(0x01020304), 1000, 16379};
	uint16_t len = tcp_frame(frame, &flow);
	ck_assert_uint_eq(owner_of_frame(&three, frame, len), 0);
	for (uint16_t cut = 0; cut < 38;
	     cut++) /* exactly so many bytes, so that ASan sees a read too far */
	{
		uint8_t copy[38];
		memcpy(copy, frame, cut);
		ck_assert_uint_eq(owner_of_frame(&three, copy, cut), 1);
	}
	frame[14] = 0x65; /* IP version 6 in an IPv4 frame */
	ck_assert_uint_eq(owner_of_frame(&three, frame, len), 1);
	frame[14] = 0x44; /* header shorter than it can be */
	ck_assert_uint_eq(owner_of_frame(&three, frame, len), 1);
	frame[14] = 0x4f; /* header beyond the frame */
	ck_assert_uint_eq(owner_of_frame(&three, frame, 60), 1);
	tcp_frame(frame, &flow);
	frame[20] = 0x20; /* a fragment: its ports may be anywhere */
	ck_assert_uint_eq(owner_of_frame(&three, frame, len), 1);
	tcp_frame(frame, &flow);
	store_be16(frame + 12, 0x0806);
	ck_assert_uint_eq(owner_of_frame(&three, frame, len), OWNER_EVERYBODY);
	store_be16(frame + 12, 0x86dd);
	ck_assert_uint_eq(owner_of_frame(&three, frame, len), 1);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"owner", segments_and_the_errors_that_quote_them_have_the_flows_owner,
		ipv6_segments_and_errors_have_the_flows_owner_and_neighbour_discovery_everybody,
		the_bus_port_and_controls_source_ports_are_controls, a_lcores_port_is_its_own,
		a_priority_changes_no_owner,
		arp_is_everybodys_and_what_is_broken_the_first_data_lcores);
}
