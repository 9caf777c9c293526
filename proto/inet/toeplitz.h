/* proto/inet/toeplitz.h - the hash by which NICs spread connections over their queues (receive side
 * scaling, RSS).
 *
 * A bit of the input that is set adds 32 bits of the key, from the place of that bit on. The key is
 * that of Microsoft's RSS specification, whose verification suite is the unit test.
 */
#pragma once
#include <stdint.h>

/* What devices take is 40 or 52 bytes long; TCP over IPv4 uses the first 16, the rest is 0. */
#define TOEPLITZ_KEY_MAX 64

extern const uint8_t toeplitz_key[TOEPLITZ_KEY_MAX];

/* Hashes the addresses and ports of an incoming segment, given in host order. */
uint32_t toeplitz_tcp4(uint32_t source, uint32_t destination, uint16_t source_port,
		       uint16_t destination_port);
