/* app/net/port/xdp/xsk.h - one AF_XDP socket, which receives from one queue of an interface. Frames
 * are copied from its buffers into mbufs. Only one thread at a time may use a socket.
 *
 * The socket is always in copy mode. In zero-copy mode the kernel's own frames would need the
 * node's buffers, so a node that is stopped or busy would cut off ssh.
 *
 * In generic XDP mode, the kernel or a hypervisor may have merged TCP segments into a frame of up
 * to 64 KB. Since Linux 6.6 such a frame arrives in several buffers, and becomes a chain of mbufs.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <xdp/xsk.h>

#define XSK_MTU_MAX 3498 /* a frame, and what the kernel keeps around it, must fit 4 KB */

struct rte_mbuf;
struct rte_mempool;

struct xsk_options {
	unsigned interface;
	uint32_t queue;
	uint32_t rx_frames; /* a power of two */
	uint16_t mtu;
	struct rte_mempool *pool;
	/* Accept TCP segments whose checksum the kernel or a hypervisor has left unfinished. */
	bool unfinished_checksums;
};

struct xsk {
	struct xsk_options options;
	struct xsk_umem *memory;
	struct xsk_socket *socket;
	int fd;
	uint8_t *buffers;
	uint32_t buffer_size;
	struct xsk_ring_cons rx;
	struct xsk_ring_prod fill;
	struct xsk_ring_cons completed; /* the kernel wants it although nothing is sent */
	_Atomic uint64_t no_mbuf;
};

/* Returns whether this kernel can deliver a frame in several buffers. */
bool xsk_takes_long_frames(void);
/* Returns 0, or negative errno after closing the socket. -ENXIO: there is no such queue; -EBUSY:
 * the queue has another socket. */
int xsk_open(struct xsk *xsk, const struct xsk_options *options);
void xsk_close(struct xsk *xsk);
/* Makes no system call. The caller owns the frames. */
uint16_t xsk_receive(struct xsk *xsk, struct rte_mbuf **frames, uint16_t max);
/* Returns how many frames the kernel could not deliver. For any thread; a system call. */
uint64_t xsk_dropped(const struct xsk *xsk);
/* Completes a TCP checksum that was left unfinished. The frame has no padding. */
void xsk_finish_checksum(uint8_t *frame, uint16_t len);
