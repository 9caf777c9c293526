/* app/net/port/xdp/program.h - two BPF programs that divide an interface's frames between the node
 * and the kernel: an XDP program, and a filter for the node's listening sockets.
 *
 *     SYN --XDP--> the kernel's NAT, routing and firewall --filter--> xdp_program_take_syn()
 *
 * So the kernel decides on each new connection. The filter takes a SYN only if XDP has seen it with
 * the same addresses and ports. XDP sorts the frames that are no SYN:
 *
 *     TCP of a connection that a stack has (flows.h)       the AF_XDP socket of the frame's queue
 *     TCP that follows a SYN which the node has got, so    the same
 *       that it may return a SYN cookie
 *     the other IPv4 fragments of such a segment           the same, if the first one came first
 *     an ICMP error that quotes such a connection          the same
 *     everything else                                      the kernel
 *
 * The first four need one of the node's addresses. "Everything else" includes ARP, neighbour
 * discovery, frames of a VLAN and IPv6 packets with extension headers. If the queue has no socket,
 * the node's frame is dropped: the kernel would answer it with a reset.
 *
 * Nothing is recorded about the kernel's connections, so a flood has nothing of theirs to push out.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "app/net/port/xdp/flows.h"

struct xdp_syn {
	alignas(uint64_t) struct address local;
	struct flow flow;
	uint32_t seq;
	uint16_t len;
	uint8_t frame[XDP_SYN_MAX];
};

struct bpf_object;
struct ring_buffer;

struct xdp_program {
	struct bpf_object *object; /* or NULL; it owns these three descriptors */
	int code;
	int filter; /* for SO_ATTACH_BPF */
	int syns;   /* a ring; readable while it has a SYN */
	int link;   /* the kernel detaches the program when this is closed, so also after SIGKILL */
	struct xdp_table *mapped; /* the table's memory, or NULL */
	struct ring_buffer *ring;
	struct xdp_syn taken; /* from the ring */
	struct flows flows;
};

/* sort.bpf.c as an object file. */
extern const unsigned char xdp_object[];
extern const size_t xdp_object_size;

/* These make no system call, and are for any thread. This one lets the segments that follow a SYN
 * reach the node, until another SYN takes its place in a table. */
void xdp_program_admit(const struct xdp_program *program, const struct flow *flow, uint32_t seq);
/* Undoes that for a connection of the kernel, which would be reset when it reaches that number. */
void xdp_program_revoke(const struct xdp_program *program, const struct flow *flow);
/* ADDRESS_NONE: all frames of that family go to the kernel. */
void xdp_program_set_address(const struct xdp_program *program, enum address_family family,
			     struct address own);
/* While leaves is set, the filter takes no SYN, so the kernel gets all new connections. */
void xdp_program_leave_syns(const struct xdp_program *program, bool leaves);
/* Returns how many SYNs have found the ring full. */
uint64_t xdp_program_lost_syns(const struct xdp_program *program);
/* For one thread. Returns false if the ring is empty. */
bool xdp_program_take_syn(const struct xdp_program *program, struct xdp_syn *syn);

/* These return 0 or negative errno. Call xdp_program_close() even if loading fails. */
int xdp_program_load(struct xdp_program *program, uint32_t flows_max);
int xdp_program_add_socket(const struct xdp_program *program, uint32_t queue, int fd);
/* native: in the driver; else in the kernel's generic receive path, which any interface has.
 * -EBUSY or -EEXIST: the interface has another program. */
int xdp_program_attach(struct xdp_program *program, unsigned interface, bool native);
void xdp_program_close(struct xdp_program *program);
