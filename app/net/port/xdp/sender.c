/* app/net/port/xdp/sender.c - packet sockets with a virtio header before each frame (packet(7)). */
#include "app/net/port/xdp/sender.h"

#include <errno.h>
#include <linux/if_packet.h>
#include <linux/virtio_net.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <rte_mbuf.h>
#include <rte_tcp.h>

#include "proto/base/assert.h"
#include "proto/base/counter.h"
#include "proto/inet/checksum.h"

/* The kernel's memory for a socket's frames in the qdisc and the driver. Its own packets may wait
 * behind them: for 2 ms at 1 Gbit/s. */
#define QUEUED_BYTES_MAX (192 * 1024)
#define BATCH_MAX        32  /* frames in a system call */
#define PIECES_MAX       128 /* their mbufs and virtio headers */
#define SHORT_FRAME_MAX  512
#define PORT_GROUPS      1024

static int
open_socket(unsigned interface)
{
	const int on = 1, half = QUEUED_BYTES_MAX / 2; /* the kernel doubles it */
	const struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_ifindex = (int)interface};
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0); /* it receives no protocol */
	if (fd < 0)
		return -errno;
	if (setsockopt(fd, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof(on)) == 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &half, sizeof(half)) == 0 &&
	    bind(fd, (const struct sockaddr *)&link, sizeof(link)) == 0)
		return fd;
	int rc = -errno;
	close(fd);
	return rc;
}

int
sender_open(struct sender *sender, unsigned interface, _Atomic uint64_t *lost)
{
	*sender = (struct sender){open_socket(interface), open_socket(interface), lost};
	int rc = RTE_MIN(sender->fd, sender->express_fd);
	return rc < 0 ? rc : 0;
}

void
sender_close(struct sender *sender)
{
	if (sender->fd >= 0)
		close(sender->fd);
	if (sender->express_fd >= 0)
		close(sender->express_fd);
}

static struct rte_tcp_hdr *
tcp_of(const struct rte_mbuf *m)
{
	return rte_pktmbuf_mtod_offset(m, struct rte_tcp_hdr *, m->l2_len + m->l3_len);
}

/* Unlike DPDK's drivers, Linux wants the length in the sum of the pseudo-header. */
void
sender_prepare_long(struct rte_mbuf *frame)
{
	uint16_t len = (uint16_t)(frame->pkt_len - frame->l2_len - frame->l3_len);
	tcp_of(frame)->cksum = checksum_fold((uint64_t)tcp_of(frame)->cksum + htobe16(len));
}

static struct virtio_net_hdr
offloads_of(const struct rte_mbuf *m)
{
	struct virtio_net_hdr header = {0};
	if ((m->ol_flags & RTE_MBUF_F_TX_TCP_CKSUM) == 0)
		return header;
	header.flags = VIRTIO_NET_HDR_F_NEEDS_CSUM;
	header.csum_start = (uint16_t)(m->l2_len + m->l3_len);
	header.csum_offset = offsetof(struct rte_tcp_hdr, cksum);
	header.hdr_len = (uint16_t)(header.csum_start + m->l4_len);
	if ((m->ol_flags & RTE_MBUF_F_TX_TCP_SEG) == 0)
		return header;
	header.gso_size = m->tso_segsz;
	header.gso_type = (m->ol_flags & RTE_MBUF_F_TX_IPV6) != 0 ? VIRTIO_NET_HDR_GSO_TCPV6
								  : VIRTIO_NET_HDR_GSO_TCPV4;
	if (tcp_of(m)->tcp_flags & RTE_TCP_CWR_FLAG)
		header.gso_type |= VIRTIO_NET_HDR_GSO_ECN;
	return header;
}

/* Makes one system call, and frees the frames that are sent or lost. Returns how many they are,
 * which is 0 if the socket is full. */
static uint16_t
send_batch(const struct sender *sender, int fd, struct rte_mbuf **frames, uint16_t count)
{
	struct mmsghdr messages[BATCH_MAX];
	struct virtio_net_hdr headers[BATCH_MAX];
	struct iovec pieces[PIECES_MAX];
	unsigned n = 0, used = 0;
	for (; n < count && n < BATCH_MAX && used + frames[n]->nb_segs < PIECES_MAX; n++) {
		headers[n] = offloads_of(frames[n]);
		messages[n].msg_hdr = (struct msghdr){.msg_iov = &pieces[used],
						      .msg_iovlen = frames[n]->nb_segs + 1u};
		pieces[used++] = (struct iovec){&headers[n], sizeof(headers[n])};
		for (const struct rte_mbuf *m = frames[n]; m != NULL; m = m->next)
			pieces[used++] = (struct iovec){rte_pktmbuf_mtod(m, void *), m->data_len};
	}
	ASSERT(n > 0);
	int sent = sendmmsg(fd, messages, n, MSG_DONTWAIT);
	if (sent < 0 && errno == EAGAIN)
		return 0;
	if (sent < 0) {
		counter_add(sender->lost, 1);
		sent = 1;
	}
	rte_pktmbuf_free_bulk(frames, (unsigned)sent);
	return (uint16_t)sent;
}

/* On a full link, short replies and ACKs must not wait for the large replies of other clients.
 * Connections are told apart by the peer's port; the keeper's frames, which have no header lengths,
 * by a part of its MAC address. Returns as sender_send(). */
static uint16_t
send_short_frames(const struct sender *sender, struct rte_mbuf **frames, uint16_t count)
{
	bool waits[PORT_GROUPS] = {false};
	uint16_t sent = 0;
	for (uint16_t i = 0; i < count && sent < BATCH_MAX; i++) {
		bool *group = &waits[be16toh(tcp_of(frames[i])->dst_port) % PORT_GROUPS];
		*group |= frames[i]->pkt_len > SHORT_FRAME_MAX;
		if (*group)
			continue;
		if (send_batch(sender, sender->express_fd, &frames[i], 1) == 0)
			break;
		memmove(frames + sent + 1, frames + sent, (size_t)(i - sent) * sizeof(frames[0]));
		sent++;
	}
	return sent;
}

uint16_t
sender_send(const struct sender *sender, struct rte_mbuf **frames, uint16_t count)
{
	for (uint16_t done = 0; done < count;) {
		uint16_t left = (uint16_t)(count - done);
		uint16_t sent = send_batch(sender, sender->fd, frames + done, left);
		if (sent == 0)
			return (uint16_t)(done + send_short_frames(sender, frames + done, left));
		done = (uint16_t)(done + sent);
	}
	return count;
}
