/* cluster/effect.h - what a step asks its caller to do: an ordered list of values (cluster.h C2).
 *
 *     PERSIST 7 | SEND pong | SEND vote, after 7 | SLOTS | TRACE ...
 *
 * Messages and gossip live in the same memory as the list and end with the next step that uses it:
 * encode before that, even what has to wait.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/bus/msg.h"

/* No step reaches EFFECTS_MAX, so emit_add() asserts it. The work on links, FAILs and traces stop
 * when a quarter of the list is used. A step may also close two links of each node (a quarter) and
 * send three broadcasts (an eighth each). A frame that takes a primary's slots drops them first (a
 * half); at most one closed link of each node and two broadcasts follow. */
#define EFFECTS_MAX         32768
#define EFFECT_TRACES_MAX   8192 /* beyond so many effects a TRACE is only counted */
#define EFFECT_MESSAGES_MAX 64
#define EFFECT_GOSSIP_MAX   8192
#define ROLE_OTHER_SHARD    1 /* number of EFFECT_ROLE */
#define EFFECT_ROOM         8 /* messages that one event other than a tick may need */

/* A TCP connection of the bus. Even: we opened it, named by EFFECT_CONNECT. Odd: accepted, named by
 * the caller. Never used twice. 0: none. */
typedef uint64_t bus_link;

enum effect_kind {
	EFFECT_PERSIST, /* number, save: nodes.conf */
	EFFECT_CONNECT, /* node: open link to its ip and cport */
	EFFECT_CLOSE,   /* link */
	EFFECT_SEND,    /* link, msg */
	/*
	 * Slot owners or the cluster state have changed, and must be published
	 * (slots_served_here()).
	 */
	EFFECT_SLOTS,
	/* We are now a primary (node NONE) or replicate node: address or identity changed. number:
	 * ROLE_OTHER_SHARD, if it has not the history of the keys that we hold. */
	EFFECT_ROLE,
	EFFECT_NEW_HISTORY,  /* promoted: replid shifts, PSYNC2 (RULES.md C2) */
	EFFECT_PAUSE_WRITES, /* number: until (monotonic ms); 0: end the pause */
	EFFECT_DROP_SLOT,    /* slot: lost while it held keys: delete them */
	EFFECT_DROP_ALL,     /* RESET of a replica: empty the keyspace */
	EFFECT_PUBLISHED,    /* msg: a received message for our subscribers */
	/* Trace, node, number: something worth a log line, a counter, or a checker's look. */
	EFFECT_TRACE,
};

enum cluster_trace {                   /* words of log, counters, scenario texts and simulator */
		     TRACE_NODE_ADDED, /* handshake done, or learned by gossip */
		     TRACE_NODE_REMOVED,
		     TRACE_PFAIL,
		     TRACE_PFAIL_CLEARED,
		     TRACE_REPORT,    /* node is reported failing; number: index of the reporter */
		     TRACE_FAIL,      /* by quorum here; number: reports counted */
		     TRACE_FAIL_TOLD, /* by a FAIL message */
		     TRACE_FAIL_CLEARED,
		     TRACE_ELECTION_WAITING, /* number: delay ms */
		     TRACE_ELECTION_ASKING,  /* number: epoch */
		     TRACE_ELECTION_EXPIRED,
		     TRACE_ELECTION_REFUSED, /* cannot start; number: enum election_refusal */
		     TRACE_VOTE_RECEIVED,    /* node voted for us; number: epoch */
		     TRACE_VOTE_IGNORED,     /* number: enum vote_ignored */
		     TRACE_VOTE,             /* we vote for node; number: epoch */
		     TRACE_BALLOT_REFUSED,   /* number: enum ballot */
		     TRACE_WON,              /* number: epoch */
		     TRACE_TAKEOVER,
		     TRACE_EPOCH_COLLISION, /* number: our new config epoch */
		     TRACE_EPOCH_BUMP,
		     TRACE_ROLE_CHANGED, /* of node */
		     TRACE_DEMOTED,      /* we now follow node */
		     TRACE_UPDATE_SENT,
		     TRACE_UPDATE_TAKEN,
		     TRACE_MANUAL_STARTED,
		     TRACE_MANUAL_ENDED, /* number: enum manual_end */
		     TRACE_MIGRATED,     /* replica migration: we now follow node */
		     TRACE_STATE_OK,
		     TRACE_STATE_FAIL, /* number: enum health_reason */
		     TRACE_ADDRESS_CHANGED,
		     /* number: of slots whose keys we found, but were not ours. */
		     TRACE_SLOTS_LOADED,
		     TRACE_MESSAGE_REFUSED, /* number: enum message_refusal */
		     TRACE_COUNT,
};

const char *cluster_trace_name(enum cluster_trace trace);

/* persist.h P3. SYNCED: nodes_file_write() into a new file; counts when that is on disk. SLOTS:
 * nodes_file_write_slots() behind the text that is there, if that can be, else as SYNCED; counts as
 * soon as it is in the file. LATER: as SYNCED, but counts at once and is written soon. */
enum save_kind { SAVE_SYNCED, SAVE_SLOTS, SAVE_LATER };

struct effect {
	enum effect_kind kind;
	uint64_t after; /* C2; 0: at once */
	bus_link link;
	uint64_t number;
	const struct bus_msg *msg; /* in effects->messages; several effects may share one */
	uint32_t node;             /* index in the view; NODE_NONE */
	uint16_t slot;
	uint16_t trace; /* enum cluster_trace */
	enum save_kind save;
};

struct effects { /* the caller's memory, about 3 MB; valid until the next step with it */
	unsigned count, message_count, gossip_count;
	bool more; /* ran out of room: carry these out, then step with CLUSTER_TICK */
	struct effect list[EFFECTS_MAX];
	struct bus_msg messages[EFFECT_MESSAGES_MAX];
	struct bus_gossip gossip[EFFECT_GOSSIP_MAX];
};
