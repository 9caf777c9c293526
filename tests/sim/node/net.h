/* tests/sim/node/net.h - a switch between hosts, which loses, delays and reorders frames.
 *
 *     tx_burst --> copied --(lost? cut?)-->
 *         the queue of its flow at the receiver, due in some microseconds --> rx_burst
 *
 * For a node it is a DPDK port whose burst functions replace a driver's (struct rte_eth_fp_ops).
 * Hosts share no memory: a frame is copied from the sender's pool to the receiver's. Frames from
 * one host to another keep their order unless a fault reorders them.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

#define NET_HOSTS_MAX  13
#define NET_QUEUES_MAX 4
#define NET_DATA_PORT  6379

struct idle;
struct port;

struct net_faults { /* chances per frame, in 10 000 */
	uint32_t loss, duplicate, reorder;
	uint32_t delay_us, jitter_us;
};

enum net_traffic {
	NET_NOTHING,
	NET_DATA, /* TCP to or from the client port, which includes replication */
	NET_BUS,  /* all other TCP */
	NET_BOTH,
};

typedef void net_watcher(void *owner, unsigned from, struct span payload);
typedef void net_tapper(void *owner, unsigned from, unsigned to, struct span frame, bool is_lost);

void net_begin(const struct net_faults *faults);
/* Connects a port whose id is the host's number. plan.queues and the pools must be set. */
void net_plug(struct port *port);
/* Disconnects a host and drops the frames on their way to it. */
void net_unplug(unsigned host);
/* Cuts or restores one direction. */
void net_cut(unsigned from, unsigned to, bool cut);
bool net_is_cut(unsigned from, unsigned to);
/* Drops these kinds of traffic in one direction. */
void net_drop(unsigned from, unsigned to, enum net_traffic traffic);
/* Limits one direction to so many bytes per second; 0: no limit. */
void net_slow(unsigned from, unsigned to, uint64_t bytes_per_s);
/* Keeps back these kinds of traffic in one direction, and delivers the frames of the other kinds
 * that were kept back. Unlike after a cut, the peers need not wait for a retransmission. Pure
 * ACKs pass, so that data can still flow in the other direction. */
void net_hold(unsigned from, unsigned to, enum net_traffic traffic);
/* Puts a firewall into one direction. It drops the segments of these kinds of traffic, and sends
 * bare resets to both ends. */
void net_reject(unsigned from, unsigned to, enum net_traffic traffic);
/* Delays the notices of a crash (cluster/detection/notice.h) in one direction; NEVER: they are
 * lost. */
void net_delay_notices(unsigned from, unsigned to, uint64_t us);
/* Chooses for each receiver whether this host's notices pass, are late by up to us, or are lost. */
void net_disturb_notices(unsigned from, uint64_t us);
/* Delivers a copy of the last notice that was sent in one direction, if there was one. */
void net_repeat_notice(unsigned from, unsigned to);
/* Changes net_faults.loss, and returns its old value. */
uint32_t net_lose(uint32_t loss);
/* Removes all cuts, holds, limits, firewalls and delays of notices. */
void net_heal(void);
/* Calls watch with the payload of each TCP segment that is sent to this host. */
void net_watch(unsigned to, net_watcher *watch, void *owner);
/* Calls tap with each frame that has passed the cuts, holds and firewalls, also if it is then lost
 * by chance. */
void net_tap(net_tapper *tap, void *owner);

/* Ethernet address of a host, whose last byte is its number. */
void net_mac(unsigned host, uint8_t mac[6]);
/* Returns the descriptor that struct port has for a queue. net_set_waker(): wakes idle when a frame
 * arrives at that queue. */
int net_fd(unsigned host, unsigned queue);
void net_set_waker(int fd, struct idle *idle);
/* Returns when the next frame arrives at a queue that wakes idle, whose epoll_fd is the descriptor
 * of one such queue. */
uint64_t net_next_at(const struct idle *idle);
/* Frames sent since net_begin(), and those of them that were lost by chance. */
uint64_t net_sent(void);
uint64_t net_lost(void);
