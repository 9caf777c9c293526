/* app/net/port/xdp/syns.c - a pipe wakes a sleeping lcore, and never divides a record. */
#include "app/net/port/xdp/syns.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <unistd.h>

#include <rte_mbuf.h>

#include "app/net/port/xdp/xsk.h"
#include "app/sys/threads/socket_address.h"
#include "proto/inet/headers.h"

#define PIPE_SIZE (256 * 1024) /* about 1,450 SYNs, whose routes stay in the cache meanwhile */
#define BURST_MAX 16           /* the rest of a burst is for connections that exist */

int
syns_open(struct syns *syns, bool unfinished_checksums)
{
	const int type = SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC;
	*syns = (struct syns){
		.pipe = {-1, -1}, .raw = {-1, -1}, .unfinished_checksums = unfinished_checksums};
	syns->raw[ADDRESS_IPV6] = socket(AF_INET6, type, IPPROTO_RAW);
	syns->raw[ADDRESS_IPV4] = socket(AF_INET, type, IPPROTO_RAW);
	if (syns->raw[ADDRESS_IPV4] < 0 || pipe2(syns->pipe, O_NONBLOCK | O_CLOEXEC) < 0)
		return -errno;
	fcntl(syns->pipe[1], F_SETPIPE_SZ, PIPE_SIZE);
	return 0;
}

void
syns_close(struct syns *syns)
{
	const int fds[] = {syns->pipe[0], syns->pipe[1], syns->raw[0], syns->raw[1]};
	for (size_t i = 0; i < countof(fds); i++)
		if (fds[i] >= 0)
			close(fds[i]);
}

static void
finish_checksum(const struct syns *syns, struct xdp_syn *syn)
{
	if (syns->unfinished_checksums)
		xsk_finish_checksum(syn->frame, syn->len);
}

/* It counts first, because an lcore that the pipe has woken must find a reason to read it. */
void
syns_give_to_node(struct syns *syns, struct xdp_syn *syn)
{
	finish_checksum(syns, syn);
	atomic_fetch_add(&syns->waiting, 1);
	if (write(syns->pipe[1], syn, sizeof(*syn)) > 0)
		return;
	atomic_fetch_sub(&syns->waiting, 1);
	atomic_fetch_add(&syns->lost, 1);
}

void
syns_give_to_kernel(const struct syns *syns, struct xdp_syn *syn)
{
	const union socket_address own = socket_address_of(syn->local, 0, 0);
	finish_checksum(syns, syn);
	sendto(syns->raw[address_family(syn->local)], syn->frame + ETHER_SIZE,
	       (size_t)syn->len - ETHER_SIZE, 0, &own.any, sizeof(own));
}

uint16_t
syns_receive(struct syns *syns, struct rte_mempool *pool, struct rte_mbuf **frames, uint16_t max)
{
	struct xdp_syn burst[BURST_MAX];
	ssize_t len =
		read(syns->pipe[0], burst, RTE_MIN(max, (size_t)BURST_MAX) * sizeof(burst[0]));
	uint16_t count = len > 0 ? (uint16_t)((size_t)len / sizeof(burst[0])) : 0;
	atomic_fetch_sub(&syns->waiting, count);
	if (count == 0 || rte_pktmbuf_alloc_bulk(pool, frames, count) != 0) {
		atomic_fetch_add(&syns->lost, count);
		return 0;
	}
	for (uint16_t i = 0; i < count; i++)
		memcpy(rte_pktmbuf_append(frames[i], burst[i].len), burst[i].frame, burst[i].len);
	return count;
}
