/* proto/inet/checksum.h - the Internet checksum (RFC 1071): a one's complement sum of 16-bit words.
 *
 *     sum = checksum_pseudo(...)          0 where there is no pseudo-header
 *     sum = checksum_add(sum, at, len)    any number of pieces
 *     checksum_store(field, sum)          or checksum_is_valid(sum), with the field as it came
 *
 * A running sum counts words in memory order, so that it needs no byte swap (RFC 1071 2 (B)). Every
 * piece but the last has an even length.
 */
#pragma once
#include <endian.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

uint64_t checksum_add(uint64_t sum, const void *bytes, size_t len);

/* The sum of the 20 bytes of an IPv4 header without options. Every frame has one, and most need it
 * twice. */
static inline uint64_t
checksum_ipv4_header(const uint8_t *ip)
{
	uint32_t words[5];
	memcpy(words, ip, sizeof(words));
	return (uint64_t)words[0] + words[1] + words[2] + words[3] + words[4];
}

/* The IPv4 pseudo-header of TCP and UDP (RFC 9293 3.1); arguments in host order. */
static inline uint64_t
checksum_pseudo(uint32_t source, uint32_t destination, uint8_t protocol, uint16_t len)
{
	return (uint64_t)htobe32(source) + htobe32(destination) + htobe16(protocol) + htobe16(len);
}

/* A number added to itself with its halves swapped has, in its upper half, their sum and its
 * carry. */
static inline uint16_t
checksum_fold(uint64_t sum)
{
	sum += sum << 32 | sum >> 32;
	uint32_t half = (uint32_t)(sum >> 32);
	half += half << 16 | half >> 16;
	return (uint16_t)(half >> 16);
}

/* All bytes, checksum field included, add up to minus zero. */
static inline bool
checksum_is_valid(uint64_t sum)
{
	return sum != 0 && sum % 0xffff == 0;
}

/* Writes the checksum of what was summed while the field was zero. */
static inline void
checksum_store(uint8_t *field, uint64_t sum)
{
	uint16_t raw = (uint16_t)~checksum_fold(sum);
	memcpy(field, &raw, sizeof(raw));
}

/* Writes the folded sum itself: what a device that completes checksums expects to find, summed over
 * the pseudo-header. */
static inline void
checksum_store_raw(uint8_t *field, uint64_t sum)
{
	uint16_t raw = checksum_fold(sum);
	memcpy(field, &raw, sizeof(raw));
}
