/* app/node/cluster/notice_socket.c - raw(7) sockets, and TCP_REPAIR for the sequence numbers.
 *
 * Rejected: the notice as the last bytes of the link. The stream may end inside a frame or a TLS
 * record.
 */
#include "app/node/cluster/notice_socket.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "app/net/kernel/tcp_socket.h"
#include "app/sys/threads/socket_address.h"
#include "proto/inet/packet.h"

/* Offsets in the TCP header. */
enum { AT_SEQ = 4, AT_ACK = 8, AT_HEADER_LEN = 12, AT_FLAGS = 13, AT_CHECKSUM = 16 };

#define SEGMENT_LEN (TCP_SIZE + NOTICE_LEN)
#define IP_SIZE_MAX 60

/* ---- receiving ---- */

/* Passes only resets of a notice's length. Packets of IPv4 begin with their IP header. */
static bool
attach_filter(int fd, bool ipv4)
{
	struct sock_filter code[] = {
		BPF_STMT(ipv4 ? BPF_LDX | BPF_B | BPF_MSH : BPF_LDX | BPF_IMM, 0),
		BPF_STMT(BPF_LD | BPF_B | BPF_IND, AT_FLAGS),
		BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, TCP_RST, 0, 4),
		BPF_STMT(BPF_LD | BPF_LEN, 0),
		BPF_STMT(BPF_ALU | BPF_SUB | BPF_X, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SEGMENT_LEN, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	const struct sock_fprog program = {countof(code), code};
	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof(program)) == 0;
}

/* Without connect(), the kernel would clone each TCP packet of the machine for the filter. */
int
notice_socket_open(struct address primary)
{
	union socket_address from = socket_address_of(primary, 0, 0);
	int fd = socket(from.any.sa_family, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_TCP);
	if (fd < 0)
		return -errno;
	if (attach_filter(fd, address_is_ipv4(primary)) &&
	    connect(fd, &from.any, sizeof(from)) == 0)
		return fd;
	int rc = -errno;
	close(fd);
	return rc;
}

bool
notice_socket_take(int fd, uint8_t notice[NOTICE_LEN])
{
	uint8_t packet[IP_SIZE_MAX + SEGMENT_LEN];
	ssize_t len = recv(fd, packet, sizeof(packet), 0);
	if (len < SEGMENT_LEN)
		return false;
	memcpy(notice, packet + len - NOTICE_LEN, NOTICE_LEN);
	return true;
}

/* ---- sending ---- */

static bool
read_queue_end(int fd, int queue, uint32_t *seq)
{
	socklen_t len = sizeof(*seq);
	return tcp_socket_set(fd, IPPROTO_TCP, TCP_REPAIR_QUEUE, queue) &&
	       getsockopt(fd, IPPROTO_TCP, TCP_QUEUE_SEQ, seq, &len) == 0;
}

/* Leaving repair mode clears SO_REUSEADDR, without which a closing socket would keep the next node
 * from listening. */
static bool
read_numbers(int fd, uint32_t *snd_nxt, uint32_t *rcv_nxt)
{
	const int on = 1;
	int unsent = 0;
	if (ioctl(fd, SIOCOUTQNSD, &unsent) < 0 ||
	    !tcp_socket_set(fd, IPPROTO_TCP, TCP_REPAIR, TCP_REPAIR_ON))
		return false;
	bool known = read_queue_end(fd, TCP_SEND_QUEUE, snd_nxt) &&
		     read_queue_end(fd, TCP_RECV_QUEUE, rcv_nxt);
	tcp_socket_set(fd, IPPROTO_TCP, TCP_REPAIR, TCP_REPAIR_OFF_NO_WP);
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	*snd_nxt -= (uint32_t)unsent;
	return known;
}

/* A raw socket would take a port for a protocol number. */
static bool
send_raw(union socket_address from, union socket_address to, uint8_t segment[SEGMENT_LEN])
{
	const int checksum_at = AT_CHECKSUM;
	int fd = socket(to.any.sa_family, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_TCP);
	if (fd < 0)
		return false;
	if (to.any.sa_family == AF_INET) {
		packet_tcp_checksum(segment, SEGMENT_LEN, ntohl(from.ipv4.sin_addr.s_addr),
				    ntohl(to.ipv4.sin_addr.s_addr));
	} else {
		setsockopt(fd, IPPROTO_IPV6, IPV6_CHECKSUM, &checksum_at, sizeof(checksum_at));
		to.ipv6.sin6_port = 0;
	}
	bool sent = bind(fd, &from.any, sizeof(from)) == 0 &&
		    sendto(fd, segment, SEGMENT_LEN, 0, &to.any, sizeof(to)) == SEGMENT_LEN;
	close(fd);
	return sent;
}

bool
notice_socket_send(int tcp_fd, const uint8_t notice[NOTICE_LEN])
{
	union socket_address own = {0}, peer = {0};
	socklen_t own_len = sizeof(own), peer_len = sizeof(peer);
	uint32_t snd_nxt = 0, rcv_nxt = 0;
	if (getpeername(tcp_fd, &peer.any, &peer_len) < 0 ||
	    getsockname(tcp_fd, &own.any, &own_len) < 0 ||
	    !read_numbers(tcp_fd, &snd_nxt, &rcv_nxt))
		return false;
	uint8_t segment[SEGMENT_LEN] = {
		[AT_HEADER_LEN] = TCP_SIZE / 4 << 4, [AT_FLAGS] = TCP_RST | TCP_ACK};
	store_be16(segment, socket_address_port(&own));
	store_be16(segment + 2, socket_address_port(&peer));
	store_be32(segment + AT_SEQ, snd_nxt);
	store_be32(segment + AT_ACK, rcv_nxt);
	memcpy(segment + TCP_SIZE, notice, NOTICE_LEN);
	return send_raw(own, peer, segment);
}
