/* app/net/port/xdp/code.c - both programs collect a packet's connection in a struct xdp_syn on
 * their stack, and keep its hash below that. */
#include "app/net/port/xdp/code.h"

#include <endian.h>
#include <linux/filter.h>

#include "proto/inet/headers.h"
#include "proto/inet/tcp.h"

#define IPV4_SIZE    4
#define PORTS_SIZE   4
#define FIRST_WINDOW 65536 /* a client sends no more before it is acknowledged */
#define LOOPBACK     1     /* the index of that interface */
#define IPV4_AT      (ADDRESS_MAPPED_BITS / 8)

/* Offsets in the headers, and ICMP types. */
enum { ETHER_TYPE = 12, TAG_SIZE = 4, TAG_TYPE = 2, TAG_VLAN = 0xfff, ETHERTYPE_8021Q = 0x8100 };
enum { V4_LENGTH = 2, V4_ID = 4, V4_FRAGMENT = 6, V4_PROTOCOL = 9 };
enum { V4_SOURCE = 12, V4_DESTINATION = 16 };
enum { TCP_SOURCE = 0, TCP_DESTINATION = 2, TCP_SEQ = 4, TCP_FLAGS = 13 };
enum { V4_UNREACHABLE = 3, V4_TIME_EXCEEDED = 11, V4_PARAMETER_PROBLEM = 12, V6_ERROR_MAX = 127 };

/* Offsets on the stack. */
enum {
	SYN = -(int)sizeof(struct xdp_syn),
	REMOTE = SYN + (int)offsetof(struct xdp_syn, flow.remote),
	LOCAL = SYN + (int)offsetof(struct xdp_syn, local),
	REMOTE_PORT = SYN + (int)offsetof(struct xdp_syn, flow.remote_port),
	LOCAL_PORT = SYN + (int)offsetof(struct xdp_syn, flow.local_port),
	SEQ = SYN + (int)offsetof(struct xdp_syn, seq),
	LENGTH = SYN + (int)offsetof(struct xdp_syn, len),
	BYTES = SYN + (int)offsetof(struct xdp_syn, frame),
	HASH = SYN - (int)sizeof(uint64_t),
	BUCKET = HASH - (int)sizeof(uint32_t),
};
_Static_assert(SYN % 8 == 0 && LOCAL % 8 == 0 && REMOTE % 8 == 0, "the verifier wants alignment");

/* Registers. AT points at the current header, END behind the frame, and ENTRY into a map. */
enum { VALUE = ARG4, PROTOCOL = ARG5, CONTEXT = FIRST_KEPT, AT, END, ENTRY };

/* Further labels come from new_label(). */
enum { TO_KERNEL, TO_NODE, OFFER, IPV6, BY_DESTINATION, BY_SOURCE, NAMED_LABELS };

/* ---- connections ---- */

/* Sets HASH as flows_hash() does. */
static void
hash_flow(struct code *c, const struct flows *flows)
{
	compute(c, BPF_MOV, RESULT, 0);
	for (size_t i = 0; i < FLOWS_KEY_WORDS; i++) {
		load(c, BPF_W, VALUE, FRAME, REMOTE + (int)(i * sizeof(uint32_t)));
		load_wide(c, ARG1, flows->secret[i]);
		combine(c, BPF_MUL, VALUE, ARG1);
		combine(c, BPF_ADD, RESULT, VALUE);
	}
	combine(c, BPF_MOV, VALUE, RESULT);
	compute(c, BPF_RSH, VALUE, 32);
	combine(c, BPF_XOR, RESULT, VALUE);
	load_wide(c, ARG1, FLOWS_MIXER);
	combine(c, BPF_MUL, RESULT, ARG1);
	compute(c, BPF_OR, RESULT, 1);
	store(c, BPF_DW, FRAME, HASH, RESULT);
}

static void
jump_if_node_has_flow(struct code *c, const struct xdp_program *program, int16_t label)
{
	int16_t next = new_label(c);
	load(c, BPF_DW, VALUE, FRAME, HASH);
	compute(c, BPF_RSH, VALUE, 32);
	compute(c, BPF_AND, VALUE, (int32_t)program->flows.bucket_count - 1);
	store(c, BPF_W, FRAME, BUCKET, VALUE);
	load_map(c, ARG1, program->buckets);
	point_into_stack(c, ARG2, BUCKET);
	call(c, BPF_FUNC_map_lookup_elem);
	jump_if_result(c, BPF_JEQ, TO_KERNEL); /* only the verifier expects that */
	load(c, BPF_DW, ARG1, FRAME, HASH);
	compute(c, BPF_MOV, ARG2, FLOWS_BUCKET_SIZE);
	place(c, next);
	load(c, BPF_DW, VALUE, RESULT, 0);
	jump(c, BPF_JMP | BPF_JEQ | BPF_X, VALUE, ARG1, 0, label);
	compute(c, BPF_ADD, RESULT, sizeof(uint64_t));
	compute(c, BPF_SUB, ARG2, 1);
	jump_if(c, ARG2, BPF_JNE, 0, next);
}

/* Points RESULT at the connection's place in the openings at that offset of the table. Loads HASH
 * into ARG1, and SEQ into ARG2. */
static void
find_opening(struct code *c, const struct xdp_program *program, size_t openings)
{
	load(c, BPF_DW, ARG1, FRAME, HASH);
	load(c, BPF_W, ARG2, FRAME, SEQ);
	combine(c, BPF_MOV, VALUE, ARG1);
	compute(c, BPF_RSH, VALUE, OPENING_SHIFT);
	compute(c, BPF_MUL, VALUE, sizeof(struct xdp_opening));
	point_into_map(c, RESULT, program->table, openings);
	combine(c, BPF_ADD, RESULT, VALUE);
}

/* ---- each "require" passes the packet to the kernel if it does not hold ---- */

/* Requires that the segment's number is at most distance behind that of a SYN in those openings. */
static void
require_opening(struct code *c, const struct xdp_program *program, size_t openings,
		uint32_t distance)
{
	find_opening(c, program, openings);
	load(c, BPF_W, VALUE, RESULT, offsetof(struct xdp_opening, hash));
	jump(c, BPF_JMP32 | BPF_JNE | BPF_X, VALUE, ARG1, 0, TO_KERNEL);
	load(c, BPF_W, VALUE, RESULT, offsetof(struct xdp_opening, seq));
	combine(c, BPF_SUB, ARG2, VALUE);
	jump_if(c, ARG2, BPF_JGT, distance, TO_KERNEL);
}

static void
map_ipv4(struct code *c, int address)
{
	store_number(c, BPF_DW, FRAME, address, 0);
	store_number(c, BPF_W, FRAME, address + 8, htobe32(UINT16_MAX));
}

/* Requires that LOCAL is the node's address. */
static void
require_own(struct code *c, const struct xdp_program *program, enum address_family family)
{
	point_into_map(c, RESULT, program->table,
		       offsetof(struct xdp_table, addresses) + family * sizeof(struct address));
	for (int i = 0; i < (int)sizeof(struct address); i += (int)sizeof(uint64_t)) {
		load(c, BPF_DW, ARG1, FRAME, LOCAL + i);
		load(c, BPF_DW, ARG2, RESULT, i);
		jump(c, BPF_JMP | BPF_JNE | BPF_X, ARG1, ARG2, 0, TO_KERNEL);
	}
}

static void
jump_if_syn(struct code *c, uint8_t flags, int16_t label)
{
	compute(c, BPF_AND, flags, TCP_SYN | TCP_ACK | TCP_RST);
	jump_if(c, flags, BPF_JEQ, TCP_SYN, label);
}

/* ---- the XDP program ---- */

static void
require_bytes(struct code *c, int32_t count)
{
	combine(c, BPF_MOV, VALUE, AT);
	compute(c, BPF_ADD, VALUE, count);
	jump(c, BPF_JMP | BPF_JGT | BPF_X, VALUE, END, 0, TO_KERNEL);
}

static void
copy_address(struct code *c, enum address_family family, int to, int offset)
{
	int first = family == ADDRESS_IPV4 ? IPV4_AT : 0;
	if (family == ADDRESS_IPV4)
		map_ipv4(c, to);
	for (int i = first; i < (int)sizeof(struct address); i += (int)sizeof(uint32_t)) {
		load(c, BPF_W, VALUE, AT, offset + i - first);
		store(c, BPF_W, FRAME, to + i, VALUE);
	}
}

/* Requires the node's address at the offset local, and notes both addresses. */
static void
require_address(struct code *c, const struct xdp_program *program, enum address_family family,
		int local, int remote)
{
	copy_address(c, family, LOCAL, local);
	require_own(c, program, family);
	copy_address(c, family, REMOTE, remote);
}

/* Sets PROTOCOL, and loads the header's flags and fragment offset into VALUE. */
static void
require_ipv4(struct code *c, const struct xdp_program *program, int local, int remote)
{
	require_bytes(c, IP_SIZE);
	require_address(c, program, ADDRESS_IPV4, local, remote);
	load(c, BPF_B, PROTOCOL, AT, V4_PROTOCOL);
	load(c, BPF_H, VALUE, AT, V4_FRAGMENT);
}

static void
skip_ipv4(struct code *c)
{
	load(c, BPF_B, VALUE, AT, 0);
	compute(c, BPF_AND, VALUE, 0xf);
	compute(c, BPF_LSH, VALUE, 2);
	combine(c, BPF_ADD, AT, VALUE);
}

/* Also moves AT behind the header. */
static void
require_ipv6(struct code *c, const struct xdp_program *program, int local, int remote)
{
	require_bytes(c, IPV6_SIZE);
	require_address(c, program, ADDRESS_IPV6, local, remote);
	load(c, BPF_B, PROTOCOL, AT, IPV6_NEXT_AT);
	compute(c, BPF_ADD, AT, IPV6_SIZE);
}

/* Leaves TCP to BY_DESTINATION. For ICMP it goes on, with the type in VALUE and AT at the quote. */
static void
require_icmp(struct code *c, uint8_t protocol)
{
	jump_if(c, PROTOCOL, BPF_JEQ, PROTOCOL_TCP, BY_DESTINATION);
	jump_if(c, PROTOCOL, BPF_JNE, protocol, TO_KERNEL);
	require_bytes(c, ICMP_SIZE);
	load(c, BPF_B, VALUE, AT, 0);
	compute(c, BPF_ADD, AT, ICMP_SIZE);
}

/* Requires a TCP header of one of the node's connections, with its port at the offset local and the
 * peer's at remote. A SYN that arrives is left to OFFER. */
static void
require_connection(struct code *c, const struct xdp_program *program, int local, int remote)
{
	int16_t holds = new_label(c);
	bool is_quoted = local == TCP_SOURCE;
	jump_if(c, PROTOCOL, BPF_JNE, PROTOCOL_TCP, TO_KERNEL);
	require_bytes(c, is_quoted ? PORTS_SIZE : TCP_FLAGS + 1);
	load(c, BPF_H, VALUE, AT, local);
	store(c, BPF_H, FRAME, LOCAL_PORT, VALUE);
	load(c, BPF_H, VALUE, AT, remote);
	store(c, BPF_H, FRAME, REMOTE_PORT, VALUE);
	hash_flow(c, &program->flows);
	if (!is_quoted) {
		load(c, BPF_W, VALUE, AT, TCP_SEQ);
		swap_big_endian(c, VALUE, 32);
		store(c, BPF_W, FRAME, SEQ, VALUE);
		load(c, BPF_B, VALUE, AT, TCP_FLAGS);
		jump_if_syn(c, VALUE, OFFER);
	}
	jump_if_node_has_flow(c, program, holds);
	if (is_quoted)
		go_to(c, TO_KERNEL);
	else
		require_opening(c, program, offsetof(struct xdp_table, admitted), FIRST_WINDOW);
	place(c, holds);
}

/* Only the first fragment has ports, so the others follow it. If they overtake it, they are divided
 * between the kernel and the node, and TCP sends the segment again with another identification. */
static void
sort_fragment(struct code *c, const struct xdp_program *program)
{
	int16_t later = new_label(c);
	jump_if(c, PROTOCOL, BPF_JNE, PROTOCOL_TCP, TO_KERNEL);
	load(c, BPF_H, VALUE, AT, V4_ID);
	compute(c, BPF_MUL, VALUE, sizeof(uint32_t));
	point_into_map(c, ENTRY, program->table, offsetof(struct xdp_table, senders));
	combine(c, BPF_ADD, ENTRY, VALUE);
	load(c, BPF_H, VALUE, AT, V4_FRAGMENT);
	jump_if(c, VALUE, BPF_JSET, htobe16(IP_OFFSET), later);
	store_number(c, BPF_W, ENTRY, 0, 0);
	skip_ipv4(c);
	require_connection(c, program, TCP_DESTINATION, TCP_SOURCE);
	load(c, BPF_W, VALUE, FRAME, REMOTE + IPV4_AT);
	store(c, BPF_W, ENTRY, 0, VALUE);
	go_to(c, TO_NODE);

	place(c, later);
	load(c, BPF_W, VALUE, ENTRY, 0);
	load(c, BPF_W, RESULT, AT, V4_SOURCE);
	jump(c, BPF_JMP32 | BPF_JEQ | BPF_X, VALUE, RESULT, 0, TO_NODE);
	go_to(c, TO_KERNEL);
}

static void
sort_ipv4(struct code *c, const struct xdp_program *program)
{
	int16_t fragment = new_label(c), quote = new_label(c);
	require_ipv4(c, program, V4_DESTINATION, V4_SOURCE);
	jump_if(c, VALUE, BPF_JSET, htobe16(IP_MORE_FRAGMENTS | IP_OFFSET), fragment);
	skip_ipv4(c);
	require_icmp(c, PROTOCOL_ICMP);
	jump_if(c, VALUE, BPF_JEQ, V4_UNREACHABLE, quote);
	jump_if(c, VALUE, BPF_JEQ, V4_TIME_EXCEEDED, quote);
	jump_if(c, VALUE, BPF_JNE, V4_PARAMETER_PROBLEM, TO_KERNEL);
	place(c, quote);
	require_ipv4(c, program, V4_SOURCE, V4_DESTINATION);
	jump_if(c, VALUE, BPF_JSET, htobe16(IP_OFFSET), TO_KERNEL);
	skip_ipv4(c);
	go_to(c, BY_SOURCE);

	place(c, fragment);
	sort_fragment(c, program);
}

static void
sort_ipv6(struct code *c, const struct xdp_program *program)
{
	require_ipv6(c, program, IPV6_DESTINATION_AT, IPV6_SOURCE_AT);
	require_icmp(c, PROTOCOL_ICMPV6);
	jump_if(c, VALUE, BPF_JGT, V6_ERROR_MAX, TO_KERNEL);
	require_ipv6(c, program, IPV6_SOURCE_AT, IPV6_DESTINATION_AT);
	go_to(c, BY_SOURCE);
}

static void
sort_by_ports(struct code *c, const struct xdp_program *program)
{
	place(c, BY_SOURCE);
	require_connection(c, program, TCP_SOURCE, TCP_DESTINATION);
	go_to(c, TO_NODE);

	place(c, BY_DESTINATION);
	require_connection(c, program, TCP_DESTINATION, TCP_SOURCE);

	place(c, TO_NODE);
	load_map(c, ARG1, program->sockets);
	load(c, BPF_W, ARG2, CONTEXT, offsetof(struct xdp_md, rx_queue_index));
	compute(c, BPF_MOV, ARG3, XDP_DROP);
	call(c, BPF_FUNC_redirect_map);
	emit(c, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
}

/* Loads the frame's type into VALUE. A tag with VLAN 0 has only a priority, and is skipped. */
static void
require_ethernet(struct code *c)
{
	int16_t untagged = new_label(c);
	require_bytes(c, ETHER_SIZE);
	load(c, BPF_H, VALUE, AT, ETHER_TYPE);
	compute(c, BPF_ADD, AT, ETHER_SIZE);
	jump_if(c, VALUE, BPF_JNE, htobe16(ETHERTYPE_8021Q), untagged);
	require_bytes(c, TAG_SIZE);
	load(c, BPF_H, VALUE, AT, 0);
	jump_if(c, VALUE, BPF_JSET, htobe16(TAG_VLAN), TO_KERNEL);
	load(c, BPF_H, VALUE, AT, TAG_TYPE);
	compute(c, BPF_ADD, AT, TAG_SIZE);
	place(c, untagged);
}

static void
offer_syn(struct code *c, const struct xdp_program *program)
{
	find_opening(c, program, offsetof(struct xdp_table, offered));
	store(c, BPF_W, RESULT, offsetof(struct xdp_opening, hash), ARG1);
	store(c, BPF_W, RESULT, offsetof(struct xdp_opening, seq), ARG2);
}

void
code_of_xdp(struct code *c, const struct xdp_program *program)
{
	*c = (struct code){.label_count = NAMED_LABELS};
	combine(c, BPF_MOV, CONTEXT, ARG1);
	load(c, BPF_W, AT, CONTEXT, offsetof(struct xdp_md, data));
	load(c, BPF_W, END, CONTEXT, offsetof(struct xdp_md, data_end));
	require_ethernet(c);
	jump_if(c, VALUE, BPF_JNE, htobe16(ETHERTYPE_IPV4), IPV6);
	sort_ipv4(c, program);
	place(c, IPV6);
	jump_if(c, VALUE, BPF_JNE, htobe16(ETHERTYPE_IPV6), TO_KERNEL);
	sort_ipv6(c, program);
	sort_by_ports(c, program);
	place(c, OFFER);
	offer_syn(c, program);
	place(c, TO_KERNEL);
	end_with(c, XDP_PASS);
	resolve_labels(c);
}

/* ---- the socket filter, whose packets begin with the TCP header ---- */

/* Loads a field into RESULT, in host byte order. */
static void
load_field(struct code *c, uint8_t size, int32_t offset)
{
	emit(c, BPF_LD | BPF_ABS | size, 0, 0, 0, (uint32_t)offset);
}

/* Copies ARG4 bytes to the stack. */
static void
copy_bytes(struct code *c, int to, enum bpf_hdr_start_off header, int32_t offset)
{
	combine(c, BPF_MOV, ARG1, CONTEXT);
	compute(c, BPF_MOV, ARG2, offset);
	point_into_stack(c, ARG3, to);
	compute(c, BPF_MOV, ARG5, header);
	call(c, BPF_FUNC_skb_load_bytes_relative);
}

static void
note_ipv4(struct code *c, int to, int32_t offset)
{
	map_ipv4(c, to);
	compute(c, BPF_MOV, ARG4, IPV4_SIZE);
	copy_bytes(c, to + IPV4_AT, BPF_HDR_START_NET, offset);
}

static void
note_ipv6(struct code *c, int to, int32_t offset)
{
	compute(c, BPF_MOV, ARG4, sizeof(struct address));
	copy_bytes(c, to, BPF_HDR_START_NET, offset);
}

static void
note_port(struct code *c, int to, int32_t offset)
{
	load_field(c, BPF_H, offset);
	swap_big_endian(c, RESULT, 16);
	store(c, BPF_H, FRAME, to, RESULT);
}

/* Requires the node's address. Also sets END to the length of the frame. */
static void
note_connection(struct code *c, const struct xdp_program *program)
{
	int16_t ports = new_label(c);
	for (int at = SYN; at < 0; at += (int)sizeof(uint64_t))
		store_number(c, BPF_DW, FRAME, at, 0);
	load(c, BPF_W, VALUE, CONTEXT, offsetof(struct __sk_buff, protocol));
	jump_if(c, VALUE, BPF_JEQ, htobe16(ETHERTYPE_IPV6), IPV6);
	note_ipv4(c, REMOTE, V4_SOURCE);
	note_ipv4(c, LOCAL, V4_DESTINATION);
	require_own(c, program, ADDRESS_IPV4);
	load_field(c, BPF_H, SKF_NET_OFF + V4_LENGTH);
	go_to(c, ports);

	place(c, IPV6);
	note_ipv6(c, REMOTE, IPV6_SOURCE_AT);
	note_ipv6(c, LOCAL, IPV6_DESTINATION_AT);
	require_own(c, program, ADDRESS_IPV6);
	load_field(c, BPF_H, SKF_NET_OFF + IPV6_LENGTH_AT);
	compute(c, BPF_ADD, RESULT, IPV6_SIZE);

	place(c, ports);
	compute(c, BPF_AND, RESULT, UINT16_MAX); /* the verifier does not know the range */
	compute(c, BPF_ADD, RESULT, ETHER_SIZE);
	combine(c, BPF_MOV, END, RESULT);
	note_port(c, REMOTE_PORT, TCP_SOURCE);
	note_port(c, LOCAL_PORT, TCP_DESTINATION);
	load_field(c, BPF_W, TCP_SEQ);
	store(c, BPF_W, FRAME, SEQ, RESULT);
	hash_flow(c, &program->flows);
}

/* A socket that waits for accept() has the filter too, and keeps its connection. A SYN on the
 * loopback interface may be one that the node has given back. */
static void
require_new_connection(struct code *c)
{
	int16_t syn = new_label(c);
	load_field(c, BPF_B, TCP_FLAGS);
	jump_if_syn(c, RESULT, syn);
	go_to(c, TO_KERNEL);
	place(c, syn);
	load(c, BPF_DW, RESULT, CONTEXT, offsetof(struct __sk_buff, sk));
	jump_if_result(c, BPF_JEQ, TO_KERNEL);
	load(c, BPF_W, VALUE, RESULT, offsetof(struct bpf_sock, state));
	jump_if(c, VALUE, BPF_JNE, BPF_TCP_LISTEN, TO_KERNEL);
	load(c, BPF_W, VALUE, CONTEXT, offsetof(struct __sk_buff, ingress_ifindex));
	jump_if(c, VALUE, BPF_JEQ, LOOPBACK, TO_KERNEL);
}

static void
take_syn(struct code *c, const struct xdp_program *program)
{
	point_into_map(c, RESULT, program->table, offsetof(struct xdp_table, leaves_syns));
	load(c, BPF_W, VALUE, RESULT, 0);
	jump_if(c, VALUE, BPF_JNE, 0, TO_KERNEL);
	jump(c, BPF_JMP | BPF_JGT | BPF_K, END, 0, XDP_SYN_MAX, TO_KERNEL);
	store(c, BPF_H, FRAME, LENGTH, END);
	combine(c, BPF_MOV, ARG4, END);
	copy_bytes(c, BYTES, BPF_HDR_START_MAC, 0);
	jump_if_result(c, BPF_JNE, TO_KERNEL);
	load_map(c, ARG1, program->syns);
	point_into_stack(c, ARG2, SYN);
	compute(c, BPF_MOV, ARG3, sizeof(struct xdp_syn));
	compute(c, BPF_MOV, ARG4, 0);
	call(c, BPF_FUNC_ringbuf_output);
	jump_if_result(c, BPF_JEQ, TO_NODE);
	point_into_map(c, RESULT, program->table, offsetof(struct xdp_table, lost_syns));
	compute(c, BPF_MOV, VALUE, 1);
	emit(c, BPF_STX | BPF_XADD | BPF_DW, RESULT, VALUE, 0, 0);
	place(c, TO_NODE);
	end_with(c, 0);
}

/* The result is the number of bytes that the socket gets. */
void
code_of_filter(struct code *c, const struct xdp_program *program)
{
	*c = (struct code){.label_count = NAMED_LABELS};
	combine(c, BPF_MOV, CONTEXT, ARG1);
	require_new_connection(c);
	note_connection(c, program);
	require_opening(c, program, offsetof(struct xdp_table, offered), 0);
	take_syn(c, program);
	place(c, TO_KERNEL);
	end_with(c, INT32_MAX);
	resolve_labels(c);
}
