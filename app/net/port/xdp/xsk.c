/* app/net/port/xdp/xsk.c - libxdp has the socket and its rings, but loads no program. */
#include "app/net/port/xdp/xsk.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <rte_mbuf.h>

#include "app/sys/memory/shared.h"
#include "proto/base/counter.h"
#include "proto/inet/checksum.h"
#include "proto/inet/ipv6.h"
#include "proto/inet/packet.h"

#define SMALL_BUFFER    2048
#define LARGE_BUFFER    4096
#define SMALL_MTU_MAX   1500
#define TCP_CHECKSUM_AT 16
#define USE_SEGMENTS    (1u << 4) /* XDP_USE_SG of Linux 6.6 */
#define FRAME_GOES_ON   (1u << 0) /* XDP_PKT_CONTD */

/* ---- opening ---- */

static size_t
buffers_size(const struct xsk *xsk)
{
	return (size_t)xsk->options.rx_frames * xsk->buffer_size;
}

/* The kernel may show a frame before it shows that it has taken that frame's buffer. With twice as
 * many places as buffers, the fill ring has room for it nevertheless. */
static int
register_buffers(struct xsk *xsk)
{
	const uint32_t count = xsk->options.rx_frames;
	const struct xsk_umem_config config = {
		.fill_size = 2 * count, .comp_size = 1, .frame_size = xsk->buffer_size};
	uint32_t first = 0;
	xsk->buffers = shared_map(buffers_size(xsk));
	if (xsk->buffers == NULL)
		return -errno;
	int rc = xsk_umem__create(&xsk->memory, xsk->buffers, buffers_size(xsk), &xsk->fill,
				  &xsk->completed, &config);
	if (rc < 0)
		return rc;
	xsk->fd = xsk_umem__fd(xsk->memory);
	xsk_ring_prod__reserve(&xsk->fill, count, &first);
	for (uint32_t i = 0; i < count; i++)
		*xsk_ring_prod__fill_addr(&xsk->fill, first + i) = (uint64_t)i * xsk->buffer_size;
	xsk_ring_prod__submit(&xsk->fill, count);
	return fcntl(xsk->fd, F_SETFD, FD_CLOEXEC) < 0 ? -errno : 0;
}

/* The kernel checks the flags before it looks for the interface. */
bool
xsk_takes_long_frames(void)
{
	struct sockaddr_xdp nowhere = {.sxdp_family = AF_XDP, .sxdp_flags = USE_SEGMENTS};
	int fd = socket(AF_XDP, SOCK_RAW | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return false;
	bool takes = bind(fd, (struct sockaddr *)&nowhere, sizeof(nowhere)) < 0 && errno == ENODEV;
	close(fd);
	return takes;
}

static int
bind_queue(struct xsk *xsk)
{
	const struct xsk_socket_config config = {
		.rx_size = xsk->options.rx_frames,
		.libxdp_flags = XSK_LIBXDP_FLAGS__INHIBIT_PROG_LOAD,
		.bind_flags = XDP_COPY | (xsk_takes_long_frames() ? USE_SEGMENTS : 0)};
	char name[IF_NAMESIZE];
	if (if_indextoname(xsk->options.interface, name) == NULL)
		return -ENODEV;
	int rc = xsk_socket__create(&xsk->socket, name, xsk->options.queue, xsk->memory, &xsk->rx,
				    NULL, &config);
	return rc == -EINVAL ? -ENXIO : rc;
}

int
xsk_open(struct xsk *xsk, const struct xsk_options *options)
{
	*xsk = (struct xsk){.options = *options,
			    .buffer_size =
				    options->mtu <= SMALL_MTU_MAX ? SMALL_BUFFER : LARGE_BUFFER};
	int rc = register_buffers(xsk);
	if (rc == 0)
		rc = bind_queue(xsk);
	if (rc < 0)
		xsk_close(xsk);
	return rc;
}

void
xsk_close(struct xsk *xsk)
{
	xsk_socket__delete(xsk->socket);
	xsk_umem__delete(xsk->memory);
	if (xsk->buffers != NULL)
		munmap(xsk->buffers, buffers_size(xsk));
}

/* ---- receiving ---- */

/* AF_XDP does not tell that a checksum is unfinished, but the field then holds the sum of the
 * pseudo-header. The XDP program has seen the IP header of every frame. Returns the offset of the
 * segment that has such a checksum, or 0. */
static uint32_t
find_unfinished_checksum(const uint8_t *frame, uint16_t len)
{
	uint32_t link = ETHER_SIZE + packet_priority_tags(frame, len);
	const uint8_t *ip = frame + link;
	bool ipv4 = load_be16(ip - 2) == ETHERTYPE_IPV4;
	uint32_t header = ipv4 ? (ip[0] & 0x0fu) * 4 : IPV6_SIZE;
	uint8_t expected[2];
	if (len < link + header + TCP_CHECKSUM_AT + 2 ||
	    ip[ipv4 ? 9 : IPV6_NEXT_AT] != PROTOCOL_TCP)
		return 0;
	checksum_store_raw(
		expected,
		ipv4 ? checksum_pseudo(load_be32(ip + 12), load_be32(ip + 16), PROTOCOL_TCP,
				       (uint16_t)(load_be16(ip + 2) - header))
		     : ipv6_pseudo_sum(ip, PROTOCOL_TCP, load_be16(ip + IPV6_LENGTH_AT)));
	bool found = memcmp(expected, ip + header + TCP_CHECKSUM_AT, sizeof(expected)) == 0;
	return found ? link + header : 0;
}

void
xsk_finish_checksum(uint8_t *frame, uint16_t len)
{
	uint32_t at = find_unfinished_checksum(frame, len);
	if (at != 0)
		checksum_store(frame + at + TCP_CHECKSUM_AT, checksum_add(0, frame + at, len - at));
}

/* Appends bytes to a chain. Returns its last mbuf, or NULL if the pool is empty. */
static struct rte_mbuf *
append(struct rte_mbuf *first, struct rte_mbuf *last, const uint8_t *bytes, uint32_t len)
{
	for (;;) {
		uint16_t part = (uint16_t)RTE_MIN(len, (uint32_t)rte_pktmbuf_tailroom(last));
		memcpy(rte_pktmbuf_mtod_offset(last, void *, last->data_len), bytes, part);
		last->data_len = (uint16_t)(last->data_len + part);
		first->pkt_len += part;
		if (part == len)
			return last;
		bytes += part;
		len -= part;
		last = last->next = rte_pktmbuf_alloc(first->pool);
		if (last == NULL)
			return NULL;
		first->nb_segs++;
	}
}

/* Copies the frame at *at in the ring, and moves *at behind it. The kernel publishes whole frames
 * only. Returns NULL if there are no mbufs: a frame that stayed would keep the lcore awake. */
static struct rte_mbuf *
copy_in(struct xsk *xsk, uint32_t *at, uint32_t end)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(xsk->options.pool), *last = m;
	const struct xdp_desc *from;
	do {
		from = xsk_ring_cons__rx_desc(&xsk->rx, (*at)++);
		if (last != NULL)
			last = append(m, last, xsk->buffers + from->addr, from->len);
	} while ((from->options & FRAME_GOES_ON) != 0 && *at != end);
	if (last == NULL) {
		rte_pktmbuf_free(m);
		counter_add(&xsk->no_mbuf, 1);
		return NULL;
	}
	if (xsk->options.unfinished_checksums &&
	    find_unfinished_checksum(rte_pktmbuf_mtod(m, const uint8_t *), m->data_len) != 0)
		m->ol_flags |= RTE_MBUF_F_RX_L4_CKSUM_NONE;
	return m;
}

uint16_t
xsk_receive(struct xsk *xsk, struct rte_mbuf **frames, uint16_t max)
{
	uint32_t first = 0, refill = 0;
	uint32_t waiting = xsk_ring_cons__peek(&xsk->rx, xsk->options.rx_frames, &first);
	uint32_t at = first, end = first + waiting;
	uint16_t count = 0;
	if (waiting == 0)
		return 0;
	for (uint16_t i = 0; i < max && at != end; i++) {
		struct rte_mbuf *m = copy_in(xsk, &at, end);
		if (m != NULL)
			frames[count++] = m;
	}
	uint32_t used = xsk_ring_prod__reserve(&xsk->fill, at - first, &refill);
	for (uint32_t i = 0; i < used; i++)
		*xsk_ring_prod__fill_addr(&xsk->fill, refill + i) =
			xsk_ring_cons__rx_desc(&xsk->rx, first + i)->addr;
	xsk_ring_cons__cancel(&xsk->rx, end - at);
	xsk_ring_cons__release(&xsk->rx, at - first);
	xsk_ring_prod__submit(&xsk->fill, used);
	return count;
}

uint64_t
xsk_dropped(const struct xsk *xsk)
{
	struct xdp_statistics counts = {0};
	socklen_t len = sizeof(counts);
	getsockopt(xsk->fd, SOL_XDP, XDP_STATISTICS, &counts, &len);
	return counts.rx_dropped + counts.rx_ring_full;
}
