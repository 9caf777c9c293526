/* app/data/repl/set/handover.h - SENTINEL FAILOVER at a primary. Data lcore 1 connects to the
 * successor's client port, as an operator would, and sends CLUSTER FAILOVER there.
 *
 * The command leaves only when the successor has just answered a PING. One that is frozen or cut
 * off would otherwise obey it much later.
 *
 * Rejected: the command in the replication stream. Stock followers log an error for it, and a
 * replica that catches up cannot tell its age.
 */
#pragma once
#include "app/net/resp/link.h"
#include "proto/bus/msg.h"

struct repl;
struct repl_lcore;

enum set_handover_stage {
	SET_HANDOVER_IDLE,
	SET_HANDOVER_RESOLVES,
	SET_HANDOVER_CONNECTS,
	SET_HANDOVER_PINGED,
	SET_HANDOVER_SENT,
};

struct set_handover { /* the control lcore owns it in SET_HANDOVER_IDLE, else data lcore 1 */
	_Atomic enum set_handover_stage stage;
	struct node_id successor;
	uint64_t until_us;
	struct link link;
};

/* For the control lcore. Returns false if a handover is under way. A failure is logged. */
bool set_handover_begin(struct repl *repl, const struct node_id *successor, uint64_t until_us);

/* These are for data lcore 1. */
void set_handover_turn(struct repl_lcore *l);
uint64_t set_handover_next_at(const struct repl_lcore *l);
void set_handover_stop(struct repl_lcore *l);
