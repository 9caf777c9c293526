/* app/net/port/xdp/xsk.c - the rings of the kernel's Documentation/networking/af_xdp.rst. */
#include "app/net/port/xdp/xsk.h"

#include <errno.h>
#include <linux/if_xdp.h>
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

static uint32_t
position(const _Atomic uint32_t *word)
{
	return atomic_load_explicit(word, memory_order_acquire);
}

static void
advance(_Atomic uint32_t *own, uint32_t count)
{
	atomic_store_explicit(own, atomic_load_explicit(own, memory_order_relaxed) + count,
			      memory_order_release);
}

static uint64_t *
address_at(const struct xsk_ring *ring, uint32_t index)
{
	return (uint64_t *)ring->entries + (index & ring->mask);
}

static struct xdp_desc *
descriptor_at(const struct xsk_ring *ring, uint32_t index)
{
	return (struct xdp_desc *)ring->entries + (index & ring->mask);
}

/* ---- opening ---- */

static size_t
buffers_size(const struct xsk *xsk)
{
	return (size_t)xsk->options.rx_frames * xsk->buffer_size;
}

static int
register_buffers(struct xsk *xsk)
{
	struct xdp_umem_reg region;
	void *at = shared_map(buffers_size(xsk));
	if (at == NULL)
		return -errno;
	xsk->buffers = at;
	memset(&region, 0, sizeof(region)); /* newer kernels read its padding */
	region.addr = (uintptr_t)at;
	region.len = buffers_size(xsk);
	region.chunk_size = xsk->buffer_size;
	return setsockopt(xsk->fd, SOL_XDP, XDP_UMEM_REG, &region, sizeof(region)) < 0 ? -errno : 0;
}

struct ring_kind {
	int option;
	off_t map_offset;
	size_t entry_size;
	size_t layout; /* its place in struct xdp_mmap_offsets */
};

static int
map_ring(int fd, struct xsk_ring *ring, const struct ring_kind *kind, uint32_t size)
{
	struct xdp_mmap_offsets all;
	struct xdp_ring_offset layout;
	socklen_t len = sizeof(all);
	if (setsockopt(fd, SOL_XDP, kind->option, &size, sizeof(size)) < 0 ||
	    getsockopt(fd, SOL_XDP, XDP_MMAP_OFFSETS, &all, &len) < 0)
		return -errno;
	memcpy(&layout, (const char *)&all + kind->layout, sizeof(layout));
	size_t bytes = layout.desc + size * kind->entry_size;
	char *at = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, fd,
			kind->map_offset);
	if (at == MAP_FAILED)
		return -errno;
	*ring = (struct xsk_ring){.producer = (void *)(at + layout.producer),
				  .consumer = (void *)(at + layout.consumer),
				  .entries = at + layout.desc,
				  .mask = size - 1,
				  .map = at,
				  .map_size = bytes};
	return 0;
}

static int
map_rings(struct xsk *xsk)
{
#define KIND(option, offset, entry, field)                                                         \
	(&(struct ring_kind){option, offset, sizeof(entry),                                        \
			     offsetof(struct xdp_mmap_offsets, field)})
	uint32_t rx = xsk->options.rx_frames, one = 1;
	int rc = map_ring(xsk->fd, &xsk->rx,
			  KIND(XDP_RX_RING, XDP_PGOFF_RX_RING, struct xdp_desc, rx), rx);
	if (rc == 0)
		rc = map_ring(xsk->fd, &xsk->fill,
			      KIND(XDP_UMEM_FILL_RING, XDP_UMEM_PGOFF_FILL_RING, uint64_t, fr), rx);
	/* The kernel wants this ring although nothing is sent. */
	if (rc == 0 &&
	    setsockopt(xsk->fd, SOL_XDP, XDP_UMEM_COMPLETION_RING, &one, sizeof(one)) < 0)
		rc = -errno;
	return rc;
#undef KIND
}

static void
hand_out_buffers(struct xsk *xsk)
{
	const struct xsk_options *o = &xsk->options;
	for (uint32_t i = 0; i < o->rx_frames; i++)
		*address_at(&xsk->fill, i) = (uint64_t)i * xsk->buffer_size;
	advance(xsk->fill.producer, o->rx_frames);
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
	struct sockaddr_xdp address = {.sxdp_family = AF_XDP,
				       .sxdp_flags = XDP_COPY |
						     (xsk_takes_long_frames() ? USE_SEGMENTS : 0),
				       .sxdp_ifindex = xsk->options.interface,
				       .sxdp_queue_id = xsk->options.queue};
	if (bind(xsk->fd, (struct sockaddr *)&address, sizeof(address)) == 0)
		return 0;
	return errno == EINVAL ? -ENXIO : -errno;
}

int
xsk_open(struct xsk *xsk, const struct xsk_options *options)
{
	*xsk = (struct xsk){.options = *options,
			    .fd = socket(AF_XDP, SOCK_RAW | SOCK_CLOEXEC, 0),
			    .buffer_size =
				    options->mtu <= SMALL_MTU_MAX ? SMALL_BUFFER : LARGE_BUFFER};
	if (xsk->fd < 0)
		return -errno;
	int rc = register_buffers(xsk);
	if (rc == 0)
		rc = map_rings(xsk);
	if (rc == 0) {
		hand_out_buffers(xsk);
		rc = bind_queue(xsk);
	}
	if (rc < 0)
		xsk_close(xsk);
	return rc;
}

void
xsk_close(struct xsk *xsk)
{
	const struct xsk_ring *rings[] = {&xsk->rx, &xsk->fill};
	for (size_t i = 0; i < RTE_DIM(rings); i++)
		if (rings[i]->map != NULL)
			munmap(rings[i]->map, rings[i]->map_size);
	close(xsk->fd);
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
		from = descriptor_at(&xsk->rx, (*at)++);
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
	uint32_t first = position(xsk->rx.consumer), end = position(xsk->rx.producer), at = first;
	uint16_t count = 0;
	if (first == end)
		return 0;
	for (uint16_t i = 0; i < max && at != end; i++) {
		struct rte_mbuf *m = copy_in(xsk, &at, end);
		if (m != NULL)
			frames[count++] = m;
	}
	/* The fill ring has a place for every buffer, so it cannot be full. */
	uint32_t refill = position(xsk->fill.producer);
	for (uint32_t i = 0; i < at - first; i++)
		*address_at(&xsk->fill, refill + i) = descriptor_at(&xsk->rx, first + i)->addr;
	advance(xsk->rx.consumer, at - first);
	advance(xsk->fill.producer, at - first);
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
