/* app/net/port/xdp/syns.h - where the helper thread puts a SYN that the filter has taken
 * (program.h): into a pipe that the first queue of the port reads, or back into the kernel. */
#pragma once
#include "app/net/port/xdp/program.h"

struct rte_mbuf;
struct rte_mempool;

struct syns {
	int pipe[2];
	int raw[ADDRESS_FAMILIES]; /* -1: the kernel lacks that IP version */
	_Atomic uint32_t waiting;  /* SYNs in the pipe */
	_Atomic uint64_t lost;     /* it was full, or there was no mbuf */
	bool unfinished_checksums; /* as in struct xsk_options */
};

/* Returns 0 or negative errno. Call syns_close() in either case. */
int syns_open(struct syns *syns, bool unfinished_checksums);
void syns_close(struct syns *syns);

void syns_give_to_node(struct syns *syns, struct xdp_syn *syn);
/* The SYN arrives once more, on the loopback interface, where the filter lets it pass. */
void syns_give_to_kernel(const struct syns *syns, struct xdp_syn *syn);

/* Returns the frames of up to max SYNs, which the caller owns. It makes one system call, which does
 * not block, so call it only while waiting is not 0. */
uint16_t syns_receive(struct syns *syns, struct rte_mempool *pool, struct rte_mbuf **frames,
		      uint16_t max);
