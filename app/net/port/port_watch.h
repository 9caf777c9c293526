/* app/net/port/port_watch.h - what happens to a started port: its link goes and comes, the device
 * drops frames, or is taken away.
 *
 * Drivers report a removal or a reset from EAL's interrupt thread. A helper thread polls link and
 * counters once a second, because some drivers wait for their device there, for up to 3 s.
 * app/node/wire/port_recovery.h says what the node does about a loss.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "app/net/port/bond.h"
#include "app/sys/process/card.h"

struct rte_eth_dev_info;
struct rte_eth_link;
struct rte_eth_stats;

enum port_loss {
	PORT_HERE,
	PORT_REMOVED, /* the device is gone */
	PORT_RESET,   /* the host has reset it, and it receives nothing any more */
	PORT_HUNG,    /* a transmit queue takes no frames, although the link is up */
};

#define PORT_HUNG_CHECKS 5 /* one a second, like the transmit watchdog of Linux */

/* The progress of one transmit queue, as last checked. Zeroed at first. */
struct queue_progress {
	uint64_t offers, taken;
	unsigned checks; /* in a row, in which the driver was offered frames and took none */
};

/* What is worth a line in the log. */
enum port_news {
	PORT_LINK_DOWN = 1,
	PORT_LINK_UP = 2,
	PORT_DROPS = 4,
};

/* Reads link and counters of a device that is no port of DPDK. */
typedef void port_probe(void *device, struct rte_eth_link *link, struct rte_eth_stats *stats);

/* Does other work with the driver, whose control functions only one thread at a time may call.
 * was_reset: the device's counters have begun anew since the last poll. */
typedef void port_tend(void *device, bool was_reset);

struct watched_port {
	uint16_t id;
	char card[CARD_ADDRESS_MAX]; /* "": it is no PCI card */
	bool is_down, announces;     /* for a member: its link; port_watch_add_member() */
};

struct port_watch {
	uint16_t id;
	bool started;                                    /* simulated ports are not */
	struct watched_port ports[1 + BOND_MEMBERS_MAX]; /* the port, and a bond's members */
	unsigned port_count;
	port_probe *probe; /* NULL for a port of DPDK */
	port_tend *tend;   /* may be NULL */
	void *device;
	uint64_t received;           /* frames, at the last poll */
	_Atomic bool is_hurried;     /* port_watch_hurry() */
	bool drops_by_queue;         /* port_drops_by_queue() */
	_Atomic enum port_loss loss; /* set by any thread, cleared by control */
	_Atomic bool recovering;     /* the driver is busy with an error of its device */
	pthread_t thread;
	pthread_mutex_t driver; /* held during a poll, and during a restart of the port */
	pthread_cond_t wake;
	bool stopping;              /* under that mutex */
	uint64_t log_at_us;         /* when to log drops at the earliest */
	uint64_t logged;            /* dropped frames that the log knows of */
	bool polled;                /* the fields below have values */
	_Atomic bool up;            /* written by the helper thread, read by all */
	_Atomic uint32_t mbps;      /* 0: the driver does not say */
	_Atomic uint32_t came_up;   /* how often the link came back, or the port restarted */
	_Atomic uint64_t ring_full; /* frames that found the receive ring full */
	_Atomic uint64_t no_mbuf;   /* frames for which there was no buffer */
	_Atomic uint64_t damaged;   /* frames with an error */
};

/* True: the port is a PCI card. */
bool port_is_card(const struct rte_eth_dev_info *info);
/* True: with rx_drop_en, the driver counts a full ring in q_errors, not in imissed. */
bool port_drops_by_queue(const struct rte_eth_dev_info *info);
/* True: the port, or a member of its bond, is a PCI card or a device of Hyper-V's VMBus. */
bool port_has_nic(uint16_t id, const struct bond *bond);
/* Main lcore, after the port has started. The driver's callbacks keep the pointer to watch until
 * port_watch_stop(). Returns 0 or negative errno. */
int port_watch_start(struct port_watch *watch, uint16_t id, const struct rte_eth_dev_info *info);
/* What happens to a member of a bond counts as happening to the bond. announces: a change of
 * its link raises came_up, because switches must learn which link now leads to the node. */
int port_watch_add_member(struct port_watch *watch, uint16_t id, bool announces);
/* As port_watch_start(), for a device that is no port of DPDK. */
int port_watch_start_probing(struct port_watch *watch, port_probe *probe, void *device);
/* From now on the thread calls tend after each poll of a port that works. */
void port_watch_tend(struct port_watch *watch, port_tend *tend, void *device);
/* Asks for the next poll now, and waits for nothing. In rare cases it comes at its usual time. */
void port_watch_hurry(struct port_watch *watch);
void port_watch_stop(struct port_watch *watch);
/* Records a loss. A removal overrides any other one, and is final. For any thread. */
void port_watch_lose(struct port_watch *watch, enum port_loss loss);
/* A pure function, for once a second. offers and taken count the attempts to send frames that
 * waited, and the frames that the driver took in them. Returns whether the queue hangs. */
bool port_watch_queue_hangs(struct queue_progress *progress, uint64_t offers, uint64_t taken);
/* A pure function: takes in what a driver says, and returns a set of enum port_news. stats is
 * NULL if it has no counters. */
unsigned port_watch_take(struct port_watch *watch, const struct rte_eth_link *link,
			 const struct rte_eth_stats *stats, uint64_t now_us);
/* Counts how often the link came back, after which we announce our address. For any lcore. */
static inline uint32_t
port_watch_came_up(const struct port_watch *watch)
{
	return atomic_load_explicit(&watch->came_up, memory_order_acquire);
}
