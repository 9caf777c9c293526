/* tests/fuzz/fuzz_service.c - the messages by which members share a service address. The input is a
 * row of payloads from one member, each after a big-endian length of 2 bytes.
 *
 * An accepted payload must be encoded as it came. The reports go to one copy, and each client of
 * that must get tickles that it can read. */
#include <stdlib.h>

#include "app/db/store/allocator.h"
#include "app/node/service_address/rounds.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

constexpr size_t COPY_BYTES_MAX = 4096 * sizeof(struct service_client);

static const struct packet_host holder = {
	.mac = {{2, 0, 0, 0, 0, 1}},
	.service = 0xc000020a,
	.service_ipv6 = {{0x20, 0x01, 0x0d, 0xb8, [15] = 0x0a}},
};

/* A valid place can ask for 2 GB. state is the allocator without a limit. */
static void *
resize_capped(struct allocator *a, void *at, size_t old_size, size_t size)
{
	const struct allocator *libc = a->state;
	return size <= COPY_BYTES_MAX ? libc->resize(a, at, old_size, size) : nullptr;
}

/* The payload gets a block of its exact size, so that a sanitizer notices a read beyond it. */
static void
receive(struct span bytes, struct client_copy *copy, struct allocator *a)
{
	static struct service_report report;
	struct service_status status;
	uint8_t again[SERVICE_PAYLOAD_MAX];
	uint8_t *block = malloc(bytes.len + (bytes.len == 0));
	ASSERT(block != nullptr);
	const struct span payload = {memcpy(block, bytes.at, bytes.len), bytes.len};
	enum service_form form = service_decode(payload, &status, &report);
	if (form == SERVICE_STATUS)
		ASSERT(span_equal(payload, service_encode_status(&status, again)));
	if (form == SERVICE_REPORT) {
		ASSERT(span_equal(payload, service_encode_report(&report, again)));
		client_copy_apply(copy, &report, a);
	}
	free(block);
}

/* The decoder does not know the service address, and lets port 0 pass. */
static void
check_tickle(const struct service_client *client, bool with_syn)
{
	const bool ipv4 = address_is_ipv4(client->address);
	const struct packet_host host = {.mac = client->mac,
					 .address = ipv4 ? address_to_ipv4(client->address) : 0,
					 .ipv6 = ipv4 ? ADDRESS_NONE : client->address,
					 .ipv6_assigned = true};
	const struct address service =
		ipv4 ? address_from_ipv4(holder.service) : holder.service_ipv6;
	uint8_t frame[SERVICE_FRAME_MAX];
	struct packet packet;
	uint16_t len = service_write_tickle(&holder, client, with_syn, frame);
	ASSERT(len > 0 && len <= sizeof(frame));
	enum packet_kind kind =
		packet_parse(&host, frame, len, len, (struct packet_vouched){}, &packet);
	if (address_equal(client->address, service) || client->port == 0 ||
	    client->local_port == 0) {
		ASSERT(kind == PACKET_DROP_IP_LAND || kind == PACKET_DROP_TCP_PORT);
		return;
	}
	ASSERT(kind == PACKET_TCP && address_equal(packet.source, service));
	ASSERT(packet.source_port == client->local_port && packet.destination_port == client->port);
	ASSERT(packet.segment.flags == (with_syn ? TCP_SYN | TCP_ACK : TCP_ACK));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct allocator libc;
	allocator_init_libc(&libc);
	struct allocator a = libc;
	a.resize = resize_capped;
	a.state = &libc;

	struct client_copy copy = {};
	for (size_t at = 0; at + 2 <= size;) {
		size_t len = load_be16(data + at), rest = size - at - 2;
		len = len < rest ? len : rest;
		receive((struct span){data + at + 2, len}, &copy, &a);
		at += 2 + len;
	}

	const uint32_t count = copy.count;
	uint32_t tickled = 0;
	struct rounds rounds = {};
	rounds_begin(&rounds, &copy, 1, 0, &a);
	for (const struct service_client *client; (client = rounds_next(&rounds, 0, &a)) != nullptr;
	     tickled++) {
		check_tickle(client, false);
		check_tickle(client, true);
	}
	rounds_end(&rounds, &a);
	ASSERT(tickled == count && a.used == 0);
	return 0;
}
