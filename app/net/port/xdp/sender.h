/* app/net/port/xdp/sender.h - sends the frames of one queue of the port through the interface's
 * qdisc, with checksum and segmentation offload. Only one thread at a time may use a sender.
 *
 * AF_XDP cannot do this job. It has no segmentation offload, and it fills the driver's ring beyond
 * the byte queue limit, so that the qdisc sends none of the kernel's own packets.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

struct rte_mbuf;

struct sender {
	int fd;
	int express_fd;         /* for short frames, while the first socket is full */
	_Atomic uint64_t *lost; /* counts the frames that the kernel refuses or its qdisc drops */
};

/* Returns 0 or negative errno. Call sender_close() in either case. */
int sender_open(struct sender *sender, unsigned interface, _Atomic uint64_t *lost);
void sender_close(struct sender *sender);
/* Gives a frame that is to be cut into segments the checksum field that Linux expects. */
void sender_prepare_long(struct rte_mbuf *frame);
/* Returns how many frames it has sent and freed, and never blocks. The others are then the last
 * ones of the array, in their order. No frame overtakes one of its own connection. */
[[nodiscard]] uint16_t sender_send(const struct sender *sender, struct rte_mbuf **frames,
				   uint16_t count);
