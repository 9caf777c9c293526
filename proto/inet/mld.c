/* proto/inet/mld.c - one timer serves all queries, since every report is complete. */
#include "proto/inet/mld.h"

#include "proto/base/bytes.h"
#include "proto/base/elapsed.h"
#include "proto/inet/icmpv6.h"

#define GROUP_AT      8 /* in a query, and in an MLDv1 report */
#define V1_SIZE       24
#define V2_QUERY_SIZE 28
#define RECORD_SIZE   20
#define V1_ROUTER_US  UINT64_C(260000000) /* RFC 3810 9.12, with the default intervals */

static const struct address v2_routers = {.bytes[0] = 0xff, .bytes[1] = 2, .bytes[15] = 0x16};

enum { RECORD_IS_EXCLUDE = 2, RECORD_TO_EXCLUDE = 4 }; /* no source is excluded */

/* A hop-by-hop header with the router alert for MLD (RFC 2711), and 2 bytes of padding. */
static const uint8_t router_alert[] = {PROTOCOL_ICMPV6, 0, 5, 2, 0, 0, 1, 0};

#define MESSAGE_AT (ETHER_SIZE + IPV6_SIZE + sizeof(router_alert))
static_assert(MESSAGE_AT + ICMP_SIZE + (size_t)MLD_GROUPS_MAX * RECORD_SIZE == MLD_FRAME_MAX,
	      "the longest report");

static bool
is_among(struct address group, const struct address *groups, unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		if (address_equal(group, groups[i]))
			return true;
	return false;
}

unsigned
mld_groups(const struct packet_host *host, struct address groups[MLD_GROUPS_MAX])
{
	const struct address own[MLD_GROUPS_MAX] = {host->ipv6, ipv6_link_local(host->mac.bytes),
						    host->service_ipv6};
	unsigned count = 1;
	groups[0] = ipv6_solicited_node(own[0]);
	for (unsigned i = 1; i < MLD_GROUPS_MAX && !address_is_none(own[i]); i++) {
		groups[count] = ipv6_solicited_node(own[i]);
		count += !is_among(groups[count], groups, count);
	}
	return count;
}

void
mld_init(struct mld *mld)
{
	*mld = (struct mld){.next_at_us = UINT64_MAX};
}

void
mld_join(struct mld *mld, uint64_t now_us)
{
	mld->next_at_us = now_us;
	mld->joins = true;
}

/* RFC 3810 5.1.3: large values have a floating-point form. */
static uint64_t
delay_max_ms(uint16_t code, bool v1)
{
	if (v1 || code < 0x8000)
		return code;
	return (uint64_t)((code & 0xfffu) | 0x1000u) << ((code >> 12 & 7) + 3);
}

bool
mld_input(struct mld *mld, const struct packet_host *host, const uint8_t *frame,
	  const struct packet *packet, struct prng *prng, uint64_t now_us)
{
	const uint8_t *message = frame + packet->payload_offset;
	bool v1 = packet->payload_len == V1_SIZE;
	if ((!v1 && packet->payload_len < V2_QUERY_SIZE) || !packet->router_alert ||
	    frame[ETHER_SIZE + IPV6_HOP_LIMIT_AT] != 1 || !address_is_link_local(packet->source))
		return false; /* RFC 3810 6.2 and 8.1 */
	if (v1)
		mld->v1_until_us = now_us + V1_ROUTER_US;
	struct address groups[MLD_GROUPS_MAX], asked = ipv6_load(message + GROUP_AT);
	if (address_is_none(asked) || is_among(asked, groups, mld_groups(host, groups))) {
		uint64_t delay_us =
			prng_below(prng, delay_max_ms(load_be16(message + 4), v1) * 1000 + 1);
		mld->next_at_us = sooner(mld->next_at_us, now_us + delay_us);
	}
	return true;
}

/* The source is unspecified while the link-local address is tentative (RFC 3810 5.2.13). */
static uint16_t
finish(const struct packet_host *host, struct address destination, size_t len, uint8_t *frame)
{
	struct ipv6_head head = {
		.source_mac = host->mac,
		.destination_mac = ipv6_group_mac(destination),
		.source = host->ipv6_assigned ? ipv6_link_local(host->mac.bytes) : ADDRESS_NONE,
		.destination = destination,
		.payload_len = (uint16_t)(sizeof(router_alert) + len),
		.protocol = PROTOCOL_HOP_BY_HOP,
		.hop_limit = 1,
	};
	memcpy(frame + ETHER_SIZE + IPV6_SIZE, router_alert, sizeof(router_alert));
	return icmpv6_finish(frame, &head, sizeof(router_alert));
}

static uint16_t
report_v1(const struct packet_host *host, struct address group, uint8_t *frame)
{
	frame[MESSAGE_AT] = ICMPV6_MLD_REPORT_V1;
	memcpy(frame + MESSAGE_AT + GROUP_AT, group.bytes, sizeof(group.bytes));
	return finish(host, group, V1_SIZE, frame);
}

static uint16_t
report_v2(const struct packet_host *host, const struct address *groups, size_t count, uint8_t type,
	  uint8_t *frame)
{
	uint8_t *message = frame + MESSAGE_AT;
	message[0] = ICMPV6_MLD_REPORT_V2;
	store_be16(message + 6, (uint16_t)count);
	for (size_t i = 0; i < count; i++) {
		uint8_t *record = message + ICMP_SIZE + i * RECORD_SIZE;
		record[0] = type;
		memcpy(record + 4, groups[i].bytes, sizeof(groups[i].bytes));
	}
	return finish(host, v2_routers, ICMP_SIZE + count * RECORD_SIZE, frame);
}

uint16_t
mld_tick(struct mld *mld, const struct packet_host *host, uint64_t now_us,
	 uint8_t frame[MLD_FRAME_MAX])
{
	if (now_us < mld->next_at_us)
		return 0;
	struct address groups[MLD_GROUPS_MAX];
	unsigned count = mld_groups(host, groups);
	uint8_t type = mld->joins ? RECORD_TO_EXCLUDE : RECORD_IS_EXCLUDE;
	bool v1 = now_us < mld->v1_until_us;
	memset(frame, 0, MLD_FRAME_MAX);
	uint16_t len = v1 ? report_v1(host, groups[mld->v1_sent++ % count], frame)
			  : report_v2(host, groups, count, type, frame);
	if (!v1 || mld->v1_sent >= count)
		*mld = (struct mld){.next_at_us = UINT64_MAX, .v1_until_us = mld->v1_until_us};
	return len;
}
