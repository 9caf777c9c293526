/* proto/inet/fragment.h - cuts an IPv4 or IPv6 packet into fragments (RFC 791 3.2, RFC 8200 4.5).
 * Only echo replies need this: TCP never sends more than the path takes. */
#pragma once
#include <stdint.h>

struct fragmenter {
	const uint8_t *frame; /* Ethernet, and an IP header without options or extensions */
	uint16_t len;
	uint16_t mtu;
	uint32_t id;
	uint16_t done; /* bytes of the IP payload that have been taken; 0 at first */
};

/* Writes the next fragment to out, which has room for a frame of f->mtu. Returns its length, or 0
 * after the last one. */
uint16_t fragment_next(struct fragmenter *f, uint8_t *out);
