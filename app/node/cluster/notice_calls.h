/* app/node/cluster/notice_calls.h - the keeper connects to the bus port of each node of the
 * shard, and sends the notice of the crash (app/net/tcp/notice_conn.h). That needs the kernel's
 * sockets, but unlike a reset (notice_socket.h) no capability at either end.
 */
#pragma once
#include <stdint.h>

#include "cluster/detection/notice.h"
#include "proto/base/address.h"

#define NOTICE_CALLS_MAX 64u /* further peers get only the reset */

struct cluster_node;

struct notice_call {
	struct address own, peer; /* as on our link to that peer */
	uint16_t port;
	int fd; /* the keeper's; negative if nothing is left to send */
};

struct notice_calls {
	unsigned count;
	struct notice_call at[NOTICE_CALLS_MAX];
};

/* Returns the list, which lasts as long as the node. */
struct notice_calls *notice_calls_of(struct cluster_node *node);
/* Lists the peers that run Pollis. The control lcore calls it whenever it sends a token. */
void notice_calls_update(struct cluster_node *node);

/* The keeper calls these two, which take no lock and allocate nothing. */
void notice_calls_connect(struct notice_calls *calls);
/* Sends the notice on the connections that have been established since the last call. */
void notice_calls_send(struct notice_calls *calls, const uint8_t notice[NOTICE_LEN]);
