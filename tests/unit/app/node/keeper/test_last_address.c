/* tests/unit/app/node/keeper/test_last_address.c - the service address after its node has died. */
#include "tests/unit/runner.h"

#include "app/node/keeper/last_address.h"

constexpr uint64_t SECOND = 1'000'000;
constexpr uint64_t CRASH_US = 1000 * SECOND;

static const struct packet_host host = {
	.mac = {{2, [5] = 1}}, .address = 0x0a000001, .netmask = 0xffffff00, .service = 0x0a00000a};
static const struct packet_host client = {
	.mac = {{2, [5] = 2}}, .address = 0x0a000002, .netmask = 0xffffff00};

static struct last_address keeper;

static void
crash(enum service_mode mode)
{
	memset(&keeper, 0, sizeof(keeper));
	keeper.mode = mode;
	last_address_begin(&keeper, CRASH_US);
}

static struct packet
segment_from(uint16_t port, uint8_t flags)
{
	return (struct packet){.source_mac = client.mac,
			       .source = address_from_ipv4(client.address),
			       .source_port = port,
			       .destination_port = 6379,
			       .at_service = true,
			       .segment.flags = flags};
}

static bool
takes(uint16_t port, uint8_t flags)
{
	const struct packet segment = segment_from(port, flags);
	return last_address_takes(&keeper, &segment);
}

static void
hear(enum service_message message)
{
	last_address_hear(&keeper, &(struct service_heard){message, .mac = {{2, [5] = 3}}},
			  CRASH_US + 1);
}

static bool
ends_clients(uint64_t us)
{
	return last_address_ends_clients(&keeper, CRASH_US + us, false);
}

/* Returns the client's port that the next tickle reaches, or 0 if none is due. */
static uint16_t
tickled_port(void)
{
	struct final_frame frame;
	struct packet packet;
	if (!last_address_tickle(&keeper, &host, &frame))
		return 0;
	ck_assert_int_eq(packet_parse(&client, frame.bytes, frame.len, frame.len,
				      (struct packet_vouched){}, &packet),
			 PACKET_TCP);
	ck_assert_uint_eq(address_to_ipv4(packet.source), host.service);
	ck_assert(packet.source_port == 6379 && packet.segment.flags == TCP_ACK);
	return packet.destination_port;
}

START_TEST(clients_are_left_alone_until_the_successor_announces)
{
	for (unsigned yielded = 0; yielded < 2; yielded++) {
		crash(yielded ? SERVICE_YIELDS : SERVICE_SERVES);
		ck_assert(takes(1, TCP_SYN) && takes(2, TCP_ACK));
		hear(SERVICE_QUESTION);
		hear(SERVICE_PROBE);
		ck_assert(last_address_yields(&keeper) && !ends_clients(1));
		ck_assert_uint_eq(tickled_port(), 0);
		hear(SERVICE_CLAIM);
		ck_assert(!last_address_yields(&keeper) && ends_clients(2));
		ck_assert_uint_eq(tickled_port(), 1);
		/* With a successor, nobody is refused. */
		hear(SERVICE_CLAIM);
		ck_assert(!ends_clients(60 * SECOND) && takes(3, TCP_SYN));
	}
}
END_TEST

START_TEST(without_a_successor_it_resets_and_refuses_after_1_s)
{
	crash(SERVICE_SERVES);
	ck_assert(takes(1, TCP_SYN) && !ends_clients(SECOND - 1));
	ck_assert(ends_clients(SECOND) && !ends_clients(SECOND));
	ck_assert(!last_address_yields(&keeper) && !takes(2, TCP_SYN) && !takes(3, TCP_ACK));
	ck_assert_uint_eq(tickled_port(), 1);
	ck_assert_uint_eq(tickled_port(), 0);
	hear(SERVICE_CLAIM);
	ck_assert(!ends_clients(2 * SECOND) && takes(4, TCP_SYN));
}
END_TEST

START_TEST(a_keeper_that_leaves_resets_at_once)
{
	crash(SERVICE_SERVES);
	ck_assert(takes(1, TCP_SYN));
	ck_assert(last_address_ends_clients(&keeper, CRASH_US, true));
	ck_assert(!last_address_yields(&keeper));
	ck_assert_uint_eq(tickled_port(), 1);
}
END_TEST

START_TEST(the_keeper_of_another_member_has_no_clients_and_refuses_nobody)
{
	crash(SERVICE_SILENT);
	ck_assert(!last_address_yields(&keeper) && !ends_clients(60 * SECOND));
	ck_assert(!last_address_ends_clients(&keeper, CRASH_US + 60 * SECOND, true));
	ck_assert(takes(1, TCP_SYN));
}
END_TEST

START_TEST(the_keeper_of_a_node_that_refused_goes_on_refusing)
{
	crash(SERVICE_REFUSES);
	ck_assert(!last_address_yields(&keeper) && !ends_clients(1) && !takes(1, TCP_SYN));
	hear(SERVICE_CLAIM);
	ck_assert(takes(1, TCP_SYN));
}
END_TEST

START_TEST(only_a_syn_at_the_address_is_tickled_and_only_once)
{
	struct packet elsewhere = segment_from(1, TCP_SYN), ipv6 = segment_from(2, TCP_SYN);
	elsewhere.at_service = false;
	ipv6.source.bytes[0] = 0xfd; /* the host has no such service address any more */
	crash(SERVICE_SILENT);
	ck_assert(!last_address_takes(&keeper, &elsewhere) && last_address_takes(&keeper, &ipv6));
	ck_assert(takes(3, TCP_SYN | TCP_ACK) && takes(4, TCP_SYN | TCP_RST) && takes(5, TCP_ACK));
	ck_assert(takes(6, TCP_SYN));
	hear(SERVICE_CLAIM);
	ck_assert(takes(7, TCP_SYN)); /* it waits for the next announcement */
	for (uint16_t port = 6; port <= 7; port++) {
		ck_assert_uint_eq(tickled_port(), port);
		ck_assert_uint_eq(tickled_port(), 0);
		hear(SERVICE_CLAIM);
	}
	ck_assert_uint_eq(tickled_port(), 0);
}
END_TEST

START_TEST(the_newest_syns_of_a_flood_are_tickled)
{
	crash(SERVICE_SERVES);
	/* The ring's count wraps around meanwhile. */
	keeper.syns.count = keeper.next_syn = keeper.end_syn = UINT32_MAX - 2500;
	for (uint16_t port = 1; port <= 3000; port++)
		ck_assert(takes(port, TCP_SYN));
	hear(SERVICE_CLAIM);
	for (uint16_t port = 3001 - SERVICE_SYNS_MAX; port <= 3000; port++)
		ck_assert_uint_eq(tickled_port(), port);
	ck_assert_uint_eq(tickled_port(), 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("last_address", clients_are_left_alone_until_the_successor_announces,
			 without_a_successor_it_resets_and_refuses_after_1_s,
			 a_keeper_that_leaves_resets_at_once,
			 the_keeper_of_another_member_has_no_clients_and_refuses_nobody,
			 the_keeper_of_a_node_that_refused_goes_on_refusing,
			 only_a_syn_at_the_address_is_tickled_and_only_once,
			 the_newest_syns_of_a_flood_are_tickled);
}
