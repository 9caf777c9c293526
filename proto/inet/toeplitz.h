/* proto/inet/toeplitz.h - the hash by which NICs spread connections over their queues (receive side
 * scaling, RSS).
 *
 * For each bit that is set in the input, the 32 bits of the key that begin at the same position are
 * XORed into the hash. The key is that of Microsoft's RSS specification, whose verification suite
 * is the unit test.
 */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"

/* Devices take a key of 40 or 52 bytes. Ours has 40, padded with zeros. IPv4 uses 16 of them. */
#define TOEPLITZ_KEY_MAX 64

extern const uint8_t toeplitz_key[TOEPLITZ_KEY_MAX];

/* Hashes the addresses and ports of an incoming segment, given in host order. */
uint32_t toeplitz_tcp4(uint32_t source, uint32_t destination, uint16_t source_port,
		       uint16_t destination_port);
uint32_t toeplitz_tcp6(struct address source, struct address destination, uint16_t source_port,
		       uint16_t destination_port);
