/* proto/base/address.c - classes of addresses, and their texts by way of the C library. */
#include "proto/base/address.h"

#include <arpa/inet.h>

#include "proto/base/number.h"

#define IPV4_AT (ADDRESS_MAPPED_BITS / 8)

bool
address_is_unicast(struct address address)
{
	if (address_is_ipv4(address)) {
		uint8_t net = address.bytes[IPV4_AT];
		return net != 0 && net != 127 && net < 224;
	}
	/* ::/64 has the unspecified, the loopback and the IPv4-compatible addresses. */
	return load_le64(address.bytes) != 0 && address.bytes[0] != 0xff;
}

bool
address_same_prefix(struct address a, struct address b, unsigned length)
{
	unsigned bits = address_is_ipv4(a) ? ADDRESS_MAPPED_BITS + length : length;
	unsigned whole = bits / 8, rest = bits % 8;
	return address_family(a) == address_family(b) && memcmp(a.bytes, b.bytes, whole) == 0 &&
	       (rest == 0 || (a.bytes[whole] ^ b.bytes[whole]) >> (8 - rest) == 0);
}

const char *
address_text(struct address address, char text[ADDRESS_TEXT_MAX])
{
	if (address_is_ipv4(address))
		inet_ntop(AF_INET, address.bytes + IPV4_AT, text, ADDRESS_TEXT_MAX);
	else
		inet_ntop(AF_INET6, address.bytes, text, ADDRESS_TEXT_MAX);
	return text;
}

const char *
address_endpoint_text(struct address address, uint16_t port, char text[ADDRESS_ENDPOINT_MAX])
{
	char number[NUMBER_SIZE_MAX], *at = text;
	bool brackets = !address_is_ipv4(address);
	if (brackets)
		*at++ = '[';
	at += strlen(address_text(address, at));
	if (brackets)
		*at++ = ']';
	*at++ = ':';
	size_t digits = number_format_unsigned(port, number);
	memcpy(at, number, digits);
	at[digits] = '\0';
	return text;
}

bool
address_parse(struct span text, struct address *address)
{
	char string[INET6_ADDRSTRLEN];
	struct address parsed = address_from_ipv4(0);
	if (text.len == 0 || text.len >= sizeof(string) || memchr(text.at, 0, text.len) != NULL)
		return false;
	memcpy(string, text.at, text.len);
	string[text.len] = '\0';
	if (inet_pton(AF_INET, string, parsed.bytes + IPV4_AT) != 1 &&
	    inet_pton(AF_INET6, string, parsed.bytes) != 1)
		return false;
	*address = parsed;
	return true;
}
