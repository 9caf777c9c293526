/* app/net/tcp/owner.c - reads just enough of a frame to find its owner.
 *
 * The owner checks the frame, so forged headers can only choose which lcore drops it.
 */
#include "app/net/tcp/owner.h"

#include <rte_branch_prediction.h>

#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/inet/icmp.h"
#include "proto/inet/ipv6.h"
#include "proto/inet/toeplitz.h"

#define DEFAULT_OWNER 1u
#define BY_HASH       (OWNER_EVERYBODY - 1)
#define PORTS_SIZE    4u

/* Returns BY_HASH if the port does not decide. */
static inline unsigned
owner_of_port(const struct owner_map *map, uint16_t local_port)
{
	if (owner_is_control(map, local_port))
		return 0;
	if (map->data_count == 1)
		return 1;
	unsigned lcore = (unsigned)local_port - map->lcore_port;
	if (map->lcore_port != 0 && lcore < map->data_count)
		return 1 + lcore;
	return BY_HASH;
}

static inline unsigned
owner_of_hash(const struct owner_map *map, uint32_t hash)
{
	if (map->rss_table != 0) /* a power of two */
		hash &= map->rss_table - 1u;
	return 1 + hash % map->data_count;
}

static inline unsigned
owner_of_ipv4(const struct owner_map *map, uint32_t remote, uint32_t local, uint16_t remote_port,
	      uint16_t local_port)
{
	unsigned owner = owner_of_port(map, local_port);
	return owner != BY_HASH
		       ? owner
		       : owner_of_hash(map, toeplitz_tcp4(remote, local, remote_port, local_port));
}

static unsigned
owner_of_ipv6(const struct owner_map *map, struct address remote, struct address local,
	      uint16_t remote_port, uint16_t local_port)
{
	unsigned owner = owner_of_port(map, local_port);
	return owner != BY_HASH
		       ? owner
		       : owner_of_hash(map, toeplitz_tcp6(remote, local, remote_port, local_port));
}

unsigned
owner_of_flow(const struct owner_map *map, const struct flow *flow, struct address local)
{
	if (!address_is_ipv4(local))
		return owner_of_ipv6(map, flow->remote, local, flow->remote_port, flow->local_port);
	return owner_of_ipv4(map, address_to_ipv4(flow->remote), address_to_ipv4(local),
			     flow->remote_port, flow->local_port);
}

/* Returns the ports of an IPv4 packet with a whole TCP segment, or NULL. */
static inline const uint8_t *
ipv4_ports(const uint8_t *ip, uint32_t len)
{
	if (len < IP_SIZE)
		return NULL;
	uint32_t header = (ip[0] & 0x0fu) * 4;
	if (ip[0] >> 4 != 4 || header < IP_SIZE || len < header + PORTS_SIZE ||
	    ip[9] != PROTOCOL_TCP || (load_be16(ip + 6) & (IP_MORE_FRAGMENTS | IP_OFFSET)) != 0)
		return NULL;
	return ip + header;
}

static inline unsigned
owner_of_ipv4_packet(const struct owner_map *map, const uint8_t *ip, uint32_t len)
{
	const uint8_t *ports = ipv4_ports(ip, len);
	if (likely(ports != NULL))
		return owner_of_ipv4(map, load_be32(ip + 12), load_be32(ip + 16), load_be16(ports),
				     load_be16(ports + 2));
	uint32_t quoted_at = (ip[0] & 0x0fu) * 4 + ICMP_SIZE;
	if (ip[9] != PROTOCOL_ICMP || len <= quoted_at ||
	    (load_be16(ip + 6) & (IP_MORE_FRAGMENTS | IP_OFFSET)) != 0)
		return DEFAULT_OWNER;
	const uint8_t *sent = ip + quoted_at; /* an error quotes a packet that we have sent */
	ports = ipv4_ports(sent, len - quoted_at);
	return ports == NULL ? DEFAULT_OWNER
			     : owner_of_ipv4(map, load_be32(sent + 16), load_be32(sent + 12),
					     load_be16(ports + 2), load_be16(ports));
}

static NOINLINE unsigned
owner_of_ipv6_packet(const struct owner_map *map, const uint8_t *ip, uint32_t len)
{
	uint8_t protocol;
	uint32_t at = ipv6_skip_extensions(ip, len, &protocol);
	if (at == 0 || len < at + PORTS_SIZE)
		return DEFAULT_OWNER;
	if (protocol == PROTOCOL_TCP)
		return owner_of_ipv6(map, ipv6_load(ip + IPV6_SOURCE_AT),
				     ipv6_load(ip + IPV6_DESTINATION_AT), load_be16(ip + at),
				     load_be16(ip + at + 2));
	if (protocol != PROTOCOL_ICMPV6)
		return DEFAULT_OWNER;
	uint8_t type = ip[at];
	if (type == ICMPV6_SOLICITATION || type == ICMPV6_ADVERTISEMENT || type == ICMPV6_MLD_QUERY)
		return OWNER_EVERYBODY;
	if (type >= ICMPV6_ECHO_REQUEST || len < at + ICMP_SIZE + IPV6_SIZE + PORTS_SIZE)
		return DEFAULT_OWNER;
	const uint8_t *sent = ip + at + ICMP_SIZE, *ports = sent + IPV6_SIZE;
	return owner_of_ipv6(map, ipv6_load(sent + IPV6_DESTINATION_AT),
			     ipv6_load(sent + IPV6_SOURCE_AT), load_be16(ports + 2),
			     load_be16(ports));
}

unsigned
owner_of_frame(const struct owner_map *map, const uint8_t *frame, uint16_t len)
{
	uint32_t l3 = ETHER_SIZE;
	if (len < l3 + IP_SIZE)
		return DEFAULT_OWNER;
	if (unlikely(load_be16(frame + l3 - 2) != ETHERTYPE_IPV4)) {
		l3 += packet_priority_tags(frame, len);
		uint16_t type = len < l3 + IP_SIZE ? 0 : load_be16(frame + l3 - 2);
		if (type == ETHERTYPE_IPV6)
			return owner_of_ipv6_packet(map, frame + l3, len - l3);
		if (type != ETHERTYPE_IPV4)
			return type == ETHERTYPE_ARP ? OWNER_EVERYBODY : DEFAULT_OWNER;
	}
	return owner_of_ipv4_packet(map, frame + l3, len - l3);
}
