/* app/node/cluster/notice_socket.h - the notice of a crash (cluster/detection/notice.h) on a bus
 * that the kernel carries. The kernel neither sends nor shows the payload of a reset, so raw
 * sockets do that.
 *
 * The segment is the one that a node with its own NIC sends: a reset of a bus link, with the right
 * sequence number. So both kinds of nodes mix, TLS makes no difference, and firewalls and NAT see
 * the end of a connection that they have allowed. A raw socket receives only what has passed the
 * machine's firewall.
 *
 * It needs CAP_NET_RAW, and to send also CAP_NET_ADMIN. notice_calls.h needs neither, but the
 * keeper of a node with its own NIC cannot open a connection.
 */
#pragma once
#include <stdint.h>

#include "cluster/detection/notice.h"
#include "proto/base/address.h"

/* Returns a socket that receives the resets from that address, or negative errno. */
int notice_socket_open(struct address primary);
/* Returns false if no notice waits. Anybody may have sent it. */
bool notice_socket_take(int fd, uint8_t notice[NOTICE_LEN]);

/* Sends the peer of a kernel's TCP socket a reset with the notice, or returns false. The socket
 * stays as it is, so this can be repeated. It takes no lock and allocates nothing. */
[[nodiscard]] bool notice_socket_send(int tcp_fd, const uint8_t notice[NOTICE_LEN]);
