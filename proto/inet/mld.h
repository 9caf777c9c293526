/* proto/inet/mld.h - multicast listener reports (RFC 3810, and RFC 2710 for older routers).
 *
 * A switch that snoops MLD forwards neighbour solicitations only to ports that have reported their
 * group. The host is in at most three such groups, one for each of its addresses and one for the
 * service address. A report always names all, and a group that it no longer names times out.
 */
#pragma once
#include <stdint.h>

#include "proto/base/prng.h"
#include "proto/inet/packet.h"

#define MLD_GROUPS_MAX 3
#define MLD_FRAME_MAX  (ETHER_SIZE + IPV6_SIZE + 76)

struct mld {
	uint64_t next_at_us;  /* when a report is due; UINT64_MAX: never */
	uint64_t v1_until_us; /* until then the link has an MLDv1 router */
	bool joins;           /* the report that is due announces a change, and answers no query */
	uint8_t v1_sent;      /* groups that it has named so far; MLDv1 has a message for each */
};

/* Writes the host's groups, and returns their number. Two addresses may have the same one. */
unsigned mld_groups(const struct packet_host *host, struct address groups[MLD_GROUPS_MAX]);

void mld_init(struct mld *mld);
/* Makes a report due at once. */
void mld_join(struct mld *mld, uint64_t now_us);
/* Handles a frame that icmpv6_parse() has called ICMP_MLD_QUERY. Returns false if it is invalid. */
bool mld_input(struct mld *mld, const struct packet_host *host, const uint8_t *frame,
	       const struct packet *packet, struct prng *prng, uint64_t now_us);
/* Writes a frame that is due and returns its length. Call it until it returns 0. */
uint16_t mld_tick(struct mld *mld, const struct packet_host *host, uint64_t now_us,
		  uint8_t frame[MLD_FRAME_MAX]);
