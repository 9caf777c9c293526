/* proto/inet/service_frames.h - the frames by which a service address moves between hosts.
 *
 * ARP and neighbour discovery say the same three things about it, so the rest of the node sees no
 * difference between IPv4 and IPv6. A tickle is a TCP segment with wrong numbers. The client
 * answers with the right ones, and the holder of the address resets that answer.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/nd.h"

constexpr uint16_t SERVICE_FRAME_MAX = ND_FRAME_MAX;

enum service_message : uint8_t {
	SERVICE_QUESTION, /* a neighbour asks who has the address */
	SERVICE_PROBE,    /* a host asks before it takes the address (RFC 5227, RFC 4862 5.4) */
	SERVICE_CLAIM,    /* a host says that it has the address, or speaks from it */
};

struct service_heard {
	enum service_message message;
	enum address_family family;
	struct address asker; /* of a question */
	struct ether_address mac;
};

struct service_client {         /* the other end of a connection at the service address */
	struct address address; /* ADDRESS_NONE: there is none */
	uint16_t port, local_port;
	struct ether_address mac; /* of its next hop; all zero: not known */
};

/* These return false if the message is the host's own, or is not about its service address. */
bool service_heard_in_arp(const struct packet_host *host, const struct arp_packet *arp,
			  struct service_heard *out);
bool service_heard_in_nd(const struct packet_host *host, const struct nd_message *nd,
			 struct service_heard *out);
struct service_client service_client_of(const struct packet *segment);

/* The rest write a frame and return its length, or 0 if the host has no service address of that
 * family. */

uint16_t service_write_probe(const struct packet_host *host, enum address_family family,
			     uint8_t frame[SERVICE_FRAME_MAX]);
/* An announcement replaces the MAC that neighbours know. */
uint16_t service_write_announcement(const struct packet_host *host, enum address_family family,
				    uint8_t frame[SERVICE_FRAME_MAX]);
/* Answers a question or a probe. */
uint16_t service_write_answer(const struct packet_host *host, const struct service_heard *heard,
			      uint8_t frame[SERVICE_FRAME_MAX]);
/* A client needs both forms. NAT that drops invalid packets lets few plain ACKs pass, and Linux
 * before 6.0 answers only 1,000 SYNs a second on its connections (RFC 5961 4.2 and 7). */
uint16_t service_write_tickle(const struct packet_host *host, const struct service_client *client,
			      bool with_syn, uint8_t frame[SERVICE_FRAME_MAX]);
