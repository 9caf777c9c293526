/* app/node/wire/wire.h - the port as all lcores of a node share it: the lcore that polls a queue
 * hands each frame to its owner.
 *
 *     queue 0..Q-1 --try-lock--> rx_burst --owner_of_frame()--> its own: to the caller
 *                                                               another's: to that lcore's ring
 *                                                               for this queue
 *                                                               ARP, ND: a copy to each lcore
 *
 * - Rule "Stale queues". An lcore polls the queue it is assigned; it also polls any queue that has
 *   not been polled for WIRE_STALE_US while its lcore is awake, or for WIRE_ASLEEP_US: an lcore
 *   that is busy elsewhere, or gets no core when its device wakes it, delays its own frames, not
 *   its neighbours'.
 * - Rule "One path for a flow". A flow arrives on one queue, and its owner gets its frames in that
 *   order, whoever polls. The holder of a queue's lock is the only producer of that queue's rings,
 *   and an lcore polls a queue only when its own ring for it is empty. A producer that is preempted
 *   holds up no other queue.
 * - No lcore waits for a queue: if its lock is taken, the next turn tries again. Frames to
 *   send wait in the lcore's outbox.
 * - A frame that finds a ring or outbox full is dropped and counted.
 * - Rule "No frames while congested". While the driver is congested (congestion.h) an lcore builds
 *   no more frames for it.
 * - Rule "Locked out". An lcore that may sleep treats its own queue as congested, too, while
 *   another one has it. The frames that it cannot take would end each sleep at once: on a core that
 *   both share it would poll for a whole time slice, while the other one cannot run and give the
 *   queue back.
 *
 * With as many queues as lcores and hardware that spreads flows as owner.h does, only frames of
 * the cluster bus and ARP are handed on.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/net/port/port.h"
#include "app/net/tcp/owner.h"
#include "app/node/wire/congestion.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/ipc/mail.h"
#include "proto/base/counter.h"

#define WIRE_RING_SIZE 1024 /* one frame fewer may wait in a ring to a data lcore */
/* Coalesced frames that wait for a busy lcore must not take the whole pool. */
#define WIRE_LONG_MBUFS_MAX 1024
#define WIRE_OUTBOX_MAX     512
#define WIRE_STALE_US       100
#define WIRE_ASLEEP_US      5000
#define WIRE_FULL_FRAME     1400 /* bytes */
#define WIRE_BULK_FRAMES    8

struct wire_counters { /* written by its lcore */
	/* received: from the port, for any lcore; ARP is not handed on, but copied. */
	_Atomic uint64_t received, handed_on, ring_full, outbox_full;
	_Atomic uint64_t stale_polls;     /* of others' queues, whose lcores are busy */
	_Atomic uint64_t locked;          /* another lcore had the queue */
	_Atomic uint64_t congested_turns; /* turns that sent nothing new: congestion.h */
};

struct wire_lcore {
	alignas(64) uint16_t queue;
	bool has_queue; /* it is this queue's regular poller */
	/* And another lcore had the queue when it polled last (rule "Locked out"). */
	bool locked_out;
	/* The ring to read first, one further each time, so that busy queues do not starve
	 * others. */
	uint8_t next_ring;
	uint32_t outbox_count;
	struct congestion congestion;
	struct wire_counters counters;
	uint64_t seen_polled_us[PORT_QUEUES_MAX]; /* polled_us of each queue, as last read */
	struct rte_mbuf *outbox[WIRE_OUTBOX_MAX];
	/* Of coalesced frames in the rings to this lcore. Senders add them, and it subtracts. */
	alignas(64) _Atomic uint32_t long_mbufs;
};

struct wire_queue {
	alignas(64) atomic_flag locked;
	_Atomic uint64_t polled_us;
	unsigned poller; /* the lcore that polls it regularly */
};

struct wire {
	struct port *port;
	struct owner_map owners;
	unsigned lcores; /* control (0) and data */
	uint32_t seized; /* a bit for each queue whose lock control holds for a restart */
	unsigned first;  /* lowest lcore that takes part: 0, or 1 where control has no stack */
	/* [lcore][queue]; behind an lcore's rings for the queues is that for wire_hand_on(). */
	struct rte_ring *rings[MAIL_LCORES_MAX][PORT_QUEUES_MAX + 1];
	struct idle *idles[MAIL_LCORES_MAX];
	struct wire_queue queues[PORT_QUEUES_MAX];
	struct wire_lcore at[MAIL_LCORES_MAX];
};

/* idles as in mail.h. 0 or negative errno. Main lcore. */
int wire_init(struct wire *wire, struct port *port, const struct owner_map *owners, unsigned lcores,
	      struct idle *const *idles);
/* Frees the rings and the frames in them. The main lcore calls it when the others have stopped. */
void wire_close(struct wire *wire);
/* Returns whether the last WIRE_BULK_FRAMES of count frames are full. Then they carry long values,
 * or a very long pipeline, and a turn takes more of them at once. Its budget still bounds the
 * commands that it runs. */
static inline bool
wire_ends_in_bulk(struct rte_mbuf *const *frames, unsigned count)
{
	for (unsigned i = 1; i <= WIRE_BULK_FRAMES; i++)
		if (frames[count - i]->pkt_len < WIRE_FULL_FRAME || frames[count - i]->nb_segs > 1)
			return false;
	return true;
}

/* Returns the frames for lcore self, at most max, which is at least twice the port's burst. The
 * caller owns them. Only lcore self, or an actor while it stands still, calls this and the rest. */
uint16_t wire_receive(struct wire *wire, unsigned self, struct rte_mbuf **frames, uint16_t max,
		      uint64_t now_us);
/* Gives a reassembled frame to another lcore, for stack_config.hand_on. wire: struct wire *. */
void wire_hand_on(void *wire, unsigned self, unsigned to, struct rte_mbuf *frame);
/* Takes ownership of all frames. count 0: only tries to empty the outbox. */
void wire_send(struct wire *wire, unsigned self, struct rte_mbuf **frames, uint16_t count);
/* Offers the waiting frames to the driver again, and returns whether fewer wait now. */
bool wire_retry(struct wire *wire, unsigned self);
/* Asked before each round of output; if true, the caller skips the round, and does not
 * sleep on its descriptors: where cores are shared it sleeps briefly. See rules
 * "No frames while congested" and "Locked out". */
bool wire_congested(struct wire *wire, unsigned self, uint64_t now_us);
/* The control lcore asks this instead, with the time since its last full burst. It waits only
 * briefly for the driver, because data lcores can keep that congested for ever. */
bool wire_delays_control(const struct wire *wire, uint64_t since_burst_us);
/* Returns whether an extra round may come before that one. It changes nothing. */
bool wire_is_clear(const struct wire *wire, unsigned self);
/* True: frames wait for the driver, so the caller ends its round of output. */
bool wire_has_pending(const struct wire *wire, unsigned self);
/* Asked before self sleeps: is a frame waiting in its rings or in its outbox? */
bool wire_waiting(const struct wire *wire, unsigned self);
/* Control lcore: takes the locks of all queues, and keeps them. Returns false while some are still
 * held by other lcores: call it again. Lcores go on without the queues until wire_release(). */
bool wire_seize(struct wire *wire);
void wire_release(struct wire *wire);
/* At shutdown: tries to send what is still queued. */
void wire_flush(struct wire *wire, unsigned self);
