/* proto/inet/fragment.c - each fragment is a copy of the headers, and a piece of the payload. */
#include "proto/inet/fragment.h"

#include "proto/base/bytes.h"
#include "proto/inet/bounds.h"
#include "proto/inet/checksum.h"
#include "proto/inet/headers.h"

#define UNIT 8u /* of offsets, and of the size of all fragments but the last */

static void
mark_ipv4(uint8_t *ip, const struct fragmenter *f, uint32_t size, bool more)
{
	store_be16(ip + 2, (uint16_t)(IP_SIZE + size));
	store_be16(ip + 4, (uint16_t)f->id);
	store_be16(ip + 6, (uint16_t)(f->done / UNIT | (more ? IP_MORE_FRAGMENTS : 0)));
	store_be16(ip + 10, 0);
	checksum_store(ip + 10, checksum_ipv4_header(ip));
}

static void
mark_ipv6(uint8_t *ip, const struct fragmenter *f, uint32_t size, bool more)
{
	uint8_t *header = ip + IPV6_SIZE;
	header[0] = ip[IPV6_NEXT_AT];
	header[1] = 0;
	store_be16(header + 2, (uint16_t)(f->done | more));
	store_be32(header + 4, f->id);
	store_be16(ip + IPV6_LENGTH_AT, (uint16_t)(IPV6_FRAGMENT_SIZE + size));
	ip[IPV6_NEXT_AT] = PROTOCOL_FRAGMENT;
}

uint16_t
fragment_next(struct fragmenter *f, uint8_t *out)
{
	bool ipv6 = load_be16(f->frame + ETHER_SIZE - 2) == ETHERTYPE_IPV6;
	uint32_t copied = ETHER_SIZE + (ipv6 ? IPV6_SIZE : IP_SIZE);
	uint32_t headers = copied + (ipv6 ? IPV6_FRAGMENT_SIZE : 0);
	uint32_t left = f->len - copied - f->done;
	uint32_t size = least(left, (ETHER_SIZE + f->mtu - headers) / UNIT * UNIT);
	if (size == 0)
		return 0;
	memcpy(out, f->frame, copied);
	memcpy(out + headers, f->frame + copied + f->done, size);
	if (ipv6)
		mark_ipv6(out + ETHER_SIZE, f, size, size < left);
	else
		mark_ipv4(out + ETHER_SIZE, f, size, size < left);
	f->done = (uint16_t)(f->done + size);
	return (uint16_t)(headers + size);
}
