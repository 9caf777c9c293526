/* proto/base/address.h - an IPv4 or IPv6 address as one value, and its texts.
 *
 * An IPv4 address is stored in its IPv4-mapped form, ::ffff:a.b.c.d (RFC 4291 2.5.5.2). Addresses
 * of both families can therefore be compared and hashed as bytes.
 */
#pragma once
#include <stdint.h>
#include <string.h>

#include "proto/base/bytes.h"
#include "proto/base/span.h"

#define ADDRESS_TEXT_MAX     40 /* 8 groups of 4 digits, 7 colons and the final zero */
#define ADDRESS_ENDPOINT_MAX (ADDRESS_TEXT_MAX + 8) /* with brackets, a colon and a port */
#define ADDRESS_BITS         128
#define ADDRESS_MAPPED_BITS  96 /* in front of an IPv4 address */

enum address_family { ADDRESS_IPV4, ADDRESS_IPV6, ADDRESS_FAMILIES };

struct address {
	alignas(uint32_t) uint8_t bytes[16]; /* in network byte order */
};

#define ADDRESS_NONE ((struct address){{0}}) /* the unspecified address, "::" */

/* ipv4 is in host byte order. */
static inline struct address
address_from_ipv4(uint32_t ipv4)
{
	struct address address = ADDRESS_NONE;
	store_le64(address.bytes + 8, (uint64_t)__builtin_bswap32(ipv4) << 32 | 0xffff0000u);
	return address;
}

/* Returns an IPv4 address in host byte order, or 0 for ADDRESS_NONE. */
static inline uint32_t
address_to_ipv4(struct address address)
{
	return load_be32(address.bytes + 12);
}

static inline bool
address_is_ipv4(struct address address)
{
	return load_le64(address.bytes) == 0 && load_le32(address.bytes + 8) == 0xffff0000u;
}

static inline enum address_family
address_family(struct address address)
{
	return address_is_ipv4(address) ? ADDRESS_IPV4 : ADDRESS_IPV6;
}

static inline bool
address_equal(struct address a, struct address b)
{
	return memcmp(a.bytes, b.bytes, sizeof(a.bytes)) == 0;
}

static inline bool
address_is_none(struct address address)
{
	return address_equal(address, ADDRESS_NONE);
}

/* Returns whether the address is in fe80::/10. */
static inline bool
address_is_link_local(struct address address)
{
	return address.bytes[0] == 0xfe && (address.bytes[1] & 0xc0) == 0x80;
}

/* Returns whether the address is ::1, or in 127.0.0.0/8. */
static inline bool
address_is_loopback(struct address address)
{
	if (address_is_ipv4(address))
		return address_to_ipv4(address) >> 24 == 127;
	return address_equal(address, (struct address){.bytes[15] = 1});
}

/* Returns whether one host on a network can have the address. That excludes unspecified, loopback,
 * multicast and reserved addresses (RFC 1122 3.2.1.3, RFC 4291 2.5). */
bool address_is_unicast(struct address address);
/* Returns whether two addresses have one family and share a prefix of so many bits. The length
 * counts as in that family: at most 32 for IPv4. */
bool address_same_prefix(struct address a, struct address b, unsigned length);

/* Writes the form of inet_ntop(), which Redis uses: cluster nodes compare addresses as text.
 * Returns text, so that a call can stand among the arguments of a printf. */
const char *address_text(struct address address, char text[ADDRESS_TEXT_MAX]);
/* Writes "10.0.0.1:6379" or "[2001:db8::1]:6379", as in CLIENT LIST. Returns text. */
const char *address_endpoint_text(struct address address, uint16_t port,
				  char text[ADDRESS_ENDPOINT_MAX]);

/* Accepts what inet_pton() accepts, so no brackets and no zone. Otherwise it returns false and
 * leaves *address alone. */
bool address_parse(struct span text, struct address *address);
