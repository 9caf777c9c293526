/* app/data/repl/set/member.h - a node in a replica set, as its data lcores see it. set_gate.h
 * judges each command, and app/node/loop/set_join.h founds and joins the set.
 *
 * The gate does not reach clients that are idle, blocked or subscribed. They are dismissed: all
 * connections that exist at that moment are closed (app/node/requests/connections.c).
 *
 * - Rule "Catching up". Most clients of Sentinel never check the role of their server. So a node
 *   that has begun to follow serves no data for SET_CATCH_UP_US, and until its link is up. It
 *   dismisses its clients at the start and at the end of that time.
 * - Rule "Stranded primary". A primary that is still stopped at sync_wait_deadline() dismisses its
 *   clients, because it may be cut off from a successor. It does so once for its writes, and once
 *   for its reads, so that an operator can work with it.
 */
#pragma once
#include "app/data/repl/set/handover.h"
#include "app/data/repl/set/survey.h"

#define SET_CATCH_UP_US 3000000

struct repl;

struct set_member {
	uint16_t bus_port;
	_Atomic uint64_t dismissed_ms; /* clients that connected earlier are closed */
	_Atomic enum set_wait wait;    /* of a new node; the control lcore writes it */
	_Atomic bool is_founding;      /* likewise; see rule "One founder" */
	struct surveyor surveyor;
	struct set_handover handover;
	/* The rest is data lcore 1's. A time of 0 means that the state does not hold. */
	uint64_t follows_since_us, stopped_since_us;
	uint32_t dismissed_for; /* in this stop: 1 + its bits of STOP_NO_SYNC; 0: not yet */
	bool has_stopped;       /* the node is about to end */
};

/* Any data lcore may call these. They do nothing outside a set. */
bool set_member_turn(struct repl_lcore *l);
uint64_t set_member_next_at(const struct repl_lcore *l);
void set_member_stop(struct repl_lcore *l);
/* Appends the node's report to INFO replication. */
void set_member_info(const struct repl_lcore *l, struct text *out);

/* Describes this node, which must be in a set. */
void set_member_report(const struct repl_lcore *l, struct set_report *report);
