/* app/net/port/xdp/sort.bpf.c - the two programs of program.h, which clang compiles for the kernel.
 * Both collect a packet's connection in a struct xdp_record on their stack. */
#include <linux/bpf.h>
#include <linux/ip.h>
#include <linux/ipv6.h>
#include <stdbool.h>
#include <stddef.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "app/net/port/xdp/maps.h"
#include "proto/inet/headers.h"

#define INLINE       static __always_inline /* the verifier follows pointers best without calls */
#define FIRST_WINDOW 65536                  /* a client sends no more before it is acknowledged */
#define LOOPBACK     1                      /* the index of that interface */
#define RING_SIZE    (1024 * 1024)          /* about 5,700 SYNs; Linux's backlog is at most 4,096 */

enum { ETHER_TYPE_AT = 12, TAG_SIZE = 4, TAG_VLAN = 0xfff, ETHERTYPE_8021Q = 0x8100 };
enum { V4_UNREACHABLE = 3, V4_TIME_EXCEEDED = 11, V4_PARAMETER_PROBLEM = 12, V6_ERROR_MAX = 127 };
enum { FLAG_SYN = 2, FLAG_RST = 4, FLAG_ACK = 16 };

struct tcp_start {
	uint16_t source, destination;
	uint32_t seq, ack;
	uint8_t offset, flags;
};

#define PORTS_SIZE     offsetof(struct tcp_start, seq)
#define TCP_START_SIZE (offsetof(struct tcp_start, flags) + 1)

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(map_flags, BPF_F_MMAPABLE);
	__uint(max_entries, 1);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(struct xdp_table));
} table SEC(".maps");

struct { /* the node sets max_entries */
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(map_flags, BPF_F_MMAPABLE);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(struct flows_bucket));
} buckets SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_XSKMAP);
	__uint(max_entries, XDP_QUEUES_MAX);
	__uint(key_size, sizeof(uint32_t));
	__uint(value_size, sizeof(uint32_t));
} sockets SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, RING_SIZE);
} syns SEC(".maps");

char licence[] SEC("license") = "BSD-3-Clause";

/* ---- connections ---- */

INLINE bool
is_own(const struct xdp_table *t, unsigned family, const union xdp_address *local)
{
	return local->halves[0] == t->addresses[family][0] &&
	       local->halves[1] == t->addresses[family][1];
}

/* These two note a packet's addresses, and return whether the local one is the node's. */
INLINE bool
note_ipv4(const struct xdp_table *t, struct xdp_record *r, uint32_t local, uint32_t remote)
{
	r->local.halves[0] = r->key.remote[0] = r->key.remote[1] = 0;
	r->local.words[2] = r->key.remote[2] = bpf_htonl(UINT16_MAX);
	r->local.words[3] = local;
	r->key.remote[3] = remote;
	return is_own(t, XDP_IPV4, &r->local);
}

INLINE bool
note_ipv6(const struct xdp_table *t, struct xdp_record *r, const struct in6_addr *local,
	  const struct in6_addr *remote)
{
	__builtin_memcpy(r->local.words, local, sizeof(*local));
	__builtin_memcpy(r->key.remote, remote, sizeof(*remote));
	return is_own(t, XDP_IPV6, &r->local);
}

/* Notes the ports and the number of a segment that arrives, and returns its connection's hash. */
INLINE uint64_t
note_segment(const struct xdp_table *t, struct xdp_record *r, const struct tcp_start *tcp)
{
	r->key.local_port = tcp->destination;
	r->key.remote_port = tcp->source;
	r->seq = bpf_ntohl(tcp->seq);
	return xdp_hash(t->secret, &r->key);
}

INLINE bool
is_syn(const struct tcp_start *tcp)
{
	return (tcp->flags & (FLAG_SYN | FLAG_ACK | FLAG_RST)) == FLAG_SYN;
}

INLINE bool
node_has_flow(const struct xdp_table *t, uint64_t hash)
{
	uint32_t index = (uint32_t)(hash >> 32) & (t->bucket_count - 1);
	const struct flows_bucket *bucket = bpf_map_lookup_elem(&buckets, &index);
	for (unsigned i = 0; bucket != NULL && i < FLOWS_BUCKET_SIZE; i++)
		if (bucket->hashes[i] == hash)
			return true;
	return false;
}

/* Returns whether seq is at most distance behind that of the connection's SYN in openings. */
INLINE bool
follows_syn(const struct xdp_opening *openings, uint64_t hash, uint32_t seq, uint32_t distance)
{
	const struct xdp_opening *opening = &openings[hash >> OPENING_SHIFT];
	return opening->hash == (uint32_t)hash && seq - opening->seq <= distance;
}

/* ---- the XDP program; each "takes" returns whether the frame is the node's ---- */

struct frame {
	const void *at, *end; /* at is the current header */
	struct xdp_table *table;
	struct xdp_record *record;
};

INLINE bool
has_bytes(const struct frame *f, size_t count)
{
	return f->at + count <= f->end;
}

/* A SYN is the kernel's, but the filter may take it later. */
INLINE bool
takes_segment(const struct frame *f)
{
	const struct tcp_start *tcp = f->at;
	if (!has_bytes(f, TCP_START_SIZE))
		return false;
	uint64_t hash = note_segment(f->table, f->record, tcp);
	uint32_t seq = f->record->seq;
	if (is_syn(tcp)) {
		f->table->offered[hash >> OPENING_SHIFT] =
			(struct xdp_opening){(uint32_t)hash, seq};
		return false;
	}
	return node_has_flow(f->table, hash) ||
	       follows_syn(f->table->admitted, hash, seq, FIRST_WINDOW);
}

/* An ICMP error quotes a segment that was sent. */
INLINE bool
takes_quote(const struct frame *f)
{
	const struct tcp_start *tcp = f->at;
	if (!has_bytes(f, PORTS_SIZE))
		return false;
	f->record->key.local_port = tcp->source;
	f->record->key.remote_port = tcp->destination;
	return node_has_flow(f->table, xdp_hash(f->table->secret, &f->record->key));
}

/* Only the first fragment has ports, so the others follow it. If they overtake it, they are divided
 * between the kernel and the node, and TCP sends the segment again with another identification. */
INLINE bool
takes_fragment(const struct frame *f, const struct iphdr *ip)
{
	uint32_t *sender = &f->table->senders[ip->id], source = ip->saddr;
	if (ip->frag_off & bpf_htons(IP_OFFSET))
		return *sender == source;
	bool takes = takes_segment(f);
	*sender = takes ? source : 0;
	return takes;
}

INLINE bool
takes_icmp(struct frame *f)
{
	const struct iphdr *ip = f->at + ICMP_SIZE;
	if (!has_bytes(f, ICMP_SIZE + IP_SIZE))
		return false;
	uint8_t type = *(const uint8_t *)f->at;
	if (type != V4_UNREACHABLE && type != V4_TIME_EXCEEDED && type != V4_PARAMETER_PROBLEM)
		return false;
	f->at += ICMP_SIZE + ip->ihl * 4;
	return ip->protocol == PROTOCOL_TCP && !(ip->frag_off & bpf_htons(IP_OFFSET)) &&
	       note_ipv4(f->table, f->record, ip->saddr, ip->daddr) && takes_quote(f);
}

INLINE bool
takes_ipv4(struct frame *f)
{
	const struct iphdr *ip = f->at;
	if (!has_bytes(f, IP_SIZE) || !note_ipv4(f->table, f->record, ip->daddr, ip->saddr))
		return false;
	f->at += ip->ihl * 4;
	if (ip->frag_off & bpf_htons(IP_MORE_FRAGMENTS | IP_OFFSET))
		return ip->protocol == PROTOCOL_TCP && takes_fragment(f, ip);
	if (ip->protocol == PROTOCOL_TCP)
		return takes_segment(f);
	return ip->protocol == PROTOCOL_ICMP && takes_icmp(f);
}

INLINE bool
takes_icmpv6(struct frame *f)
{
	const struct ipv6hdr *ip = f->at + ICMP_SIZE;
	if (!has_bytes(f, ICMP_SIZE + IPV6_SIZE) || *(const uint8_t *)f->at > V6_ERROR_MAX)
		return false;
	f->at += ICMP_SIZE + IPV6_SIZE;
	return ip->nexthdr == PROTOCOL_TCP &&
	       note_ipv6(f->table, f->record, &ip->saddr, &ip->daddr) && takes_quote(f);
}

INLINE bool
takes_ipv6(struct frame *f)
{
	const struct ipv6hdr *ip = f->at;
	if (!has_bytes(f, IPV6_SIZE) || !note_ipv6(f->table, f->record, &ip->daddr, &ip->saddr))
		return false;
	f->at += IPV6_SIZE;
	if (ip->nexthdr == PROTOCOL_TCP)
		return takes_segment(f);
	return ip->nexthdr == PROTOCOL_ICMPV6 && takes_icmpv6(f);
}

/* A tag with VLAN 0 has only a priority, and is skipped. */
INLINE bool
takes_frame(struct frame *f)
{
	if (!has_bytes(f, ETHER_SIZE))
		return false;
	uint16_t type = *(const uint16_t *)(f->at + ETHER_TYPE_AT);
	f->at += ETHER_SIZE;
	if (type == bpf_htons(ETHERTYPE_8021Q)) {
		const uint16_t *tag = f->at;
		if (!has_bytes(f, TAG_SIZE) || (tag[0] & bpf_htons(TAG_VLAN)))
			return false;
		type = tag[1];
		f->at += TAG_SIZE;
	}
	if (type == bpf_htons(ETHERTYPE_IPV4))
		return takes_ipv4(f);
	return type == bpf_htons(ETHERTYPE_IPV6) && takes_ipv6(f);
}

SEC("xdp")
int
pollis(struct xdp_md *context)
{
	struct xdp_record record;
	struct xdp_table *t = bpf_map_lookup_elem(&table, &(uint32_t){0});
	struct frame frame = {(void *)(long)context->data, (void *)(long)context->data_end, t,
			      &record};
	if (t == NULL || !takes_frame(&frame))
		return XDP_PASS;
	return (int)bpf_redirect_map(&sockets, context->rx_queue_index, XDP_DROP);
}

/* ---- the socket filter, whose packets begin with the TCP header ---- */

/* A socket that waits for accept() has the filter too, and keeps its connection. A SYN on the
 * loopback interface may be one that the node has given back. */
INLINE bool
is_new_connection(const struct __sk_buff *packet, const struct tcp_start *tcp)
{
	const struct bpf_sock *socket = packet->sk;
	return is_syn(tcp) && socket != NULL && socket->state == BPF_TCP_LISTEN &&
	       packet->ingress_ifindex != LOOPBACK;
}

/* Notes the addresses. Returns the length of the frame, or 0 if it is not for the node. */
INLINE uint64_t
note_packet(const struct xdp_table *t, struct xdp_record *r, const struct __sk_buff *packet)
{
	struct iphdr v4;
	struct ipv6hdr v6;
	if (packet->protocol == bpf_htons(ETHERTYPE_IPV6)) {
		if (bpf_skb_load_bytes_relative(packet, 0, &v6, sizeof(v6), BPF_HDR_START_NET) ||
		    !note_ipv6(t, r, &v6.daddr, &v6.saddr))
			return 0;
		return ETHER_SIZE + IPV6_SIZE + (uint64_t)bpf_ntohs(v6.payload_len);
	}
	if (bpf_skb_load_bytes_relative(packet, 0, &v4, sizeof(v4), BPF_HDR_START_NET) ||
	    !note_ipv4(t, r, v4.daddr, v4.saddr))
		return 0;
	return ETHER_SIZE + (uint64_t)bpf_ntohs(v4.tot_len);
}

INLINE bool
takes_syn(struct xdp_table *t, const struct __sk_buff *packet)
{
	struct tcp_start tcp;
	if (bpf_skb_load_bytes(packet, 0, &tcp, sizeof(tcp)) || !is_new_connection(packet, &tcp))
		return false;
	struct xdp_record r = {0};
	uint64_t len = note_packet(t, &r, packet), hash = note_segment(t, &r, &tcp);
	if (!follows_syn(t->offered, hash, r.seq, 0) || t->leaves_syns)
		return false;
	/* The verifier must see both limits on the register that the call gets. */
	__asm__("" : "+r"(len));
	if (len > XDP_SYN_MAX)
		return false;
	__asm__("" : "+r"(len));
	if (len < ETHER_SIZE ||
	    bpf_skb_load_bytes_relative(packet, 0, r.frame, (uint32_t)len, BPF_HDR_START_MAC))
		return false;
	r.len = (uint16_t)len;
	if (bpf_ringbuf_output(&syns, &r, sizeof(r), 0))
		__sync_fetch_and_add(&t->lost_syns, 1);
	return true;
}

/* The result is the number of bytes that the socket gets. */
SEC("socket")
int
pollis_syns(struct __sk_buff *packet)
{
	struct xdp_table *t = bpf_map_lookup_elem(&table, &(uint32_t){0});
	return t != NULL && takes_syn(t, packet) ? 0 : INT32_MAX;
}
