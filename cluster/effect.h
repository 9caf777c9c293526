/* cluster/effect.h - what a step asks its caller to do: an ordered list of values (cluster.h
 * "Order of effects").
 *
 *     PERSIST 7 | SEND pong | SEND vote, after 7 | SLOTS | TRACE ...
 *
 * Messages and gossip are stored in the struct effects, and the next step overwrites them. Encode
 * them before that, even those that have to wait for a save.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/module.h"
#include "proto/bus/msg.h"

/* No step reaches EFFECTS_MAX, so emit_add() asserts it. The work on links, FAILs and traces stop
 * when a quarter of the list is used. A step may also close two links of each node (a quarter) and
 * send three broadcasts (an eighth each). A frame that takes a primary's slots drops them first (a
 * half); at most one closed link of each node and two broadcasts follow. */
#define EFFECTS_MAX         32768
#define EFFECT_TRACES_MAX   8192 /* once the list is this long, traces are only counted */
#define EFFECT_MESSAGES_MAX 64
#define EFFECT_GOSSIP_MAX   8192
#define ROLE_OTHER_SHARD    1 /* a value of effect.number for EFFECT_ROLE */
#define SLOTS_ONLY          1 /* likewise, for EFFECT_SLOTS */
#define EFFECT_ROOM         8 /* messages that one event other than a tick may need */

/* This identifies a TCP connection of the bus, and is never reused; 0 means none. Outbound links
 * have even ids, given by EFFECT_CONNECT. The caller gives accepted links odd ids. */
typedef uint64_t bus_link;

enum effect_kind {
	EFFECT_PERSIST, /* number, save: write nodes.conf, then report CLUSTER_PERSISTED */
	/*
	 * node, link: connect to the node's ip and cport. number: 0, or an attempt that this step
	 * has closed, whose published messages now wait for link.
	 */
	EFFECT_CONNECT,
	EFFECT_CLOSE, /* link */
	EFFECT_SEND,  /* link, msg */
	/*
	 * Slot owners or the cluster state have changed, and must be published
	 * (slots_served_here()). number is SLOTS_ONLY if no node has changed but for its slots.
	 */
	EFFECT_SLOTS,
	/* We are now a primary (node is NODE_NONE) or a replica of node, or that primary's address
	 * has changed. number is ROLE_OTHER_SHARD if our keys are from another shard. A new
	 * primary begins a new replication history (RULES.md "A primary and its replicas"). */
	EFFECT_ROLE,
	EFFECT_PAUSE_WRITES, /* number: until (monotonic ms); 0: end the pause */
	EFFECT_DROP_SLOT,    /* slot: lost while it held keys: delete them */
	EFFECT_SHARE_MARK,   /* slot: we opened or closed its import unasked: tell the replicas */
	EFFECT_DROP_ALL,     /* RESET of a replica: the next EFFECT_ROLE empties the keyspace */
	EFFECT_PUBLISHED,    /* msg: a received message for our subscribers */
	/* trace, node, number: a decision, for the log, the counters and the simulator's checks. */
	EFFECT_TRACE,
};

/* These are the decisions that EFFECT_TRACE reports. */
enum cluster_trace {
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
	TRACE_ELECTION_EXPIRED, /* NODE_NONE: ended early after a collision */
	TRACE_ELECTION_REFUSED, /* cannot start; number: enum election_refusal */
	TRACE_VOTE_RECEIVED,    /* node voted for us; number: epoch */
	TRACE_VOTE_IGNORED,     /* number: enum vote_ignored */
	TRACE_VOTE,             /* we vote for node; number: epoch */
	TRACE_BALLOT_REFUSED,   /* number: enum ballot; epoch; slot if BALLOT_STALE_SLOTS */
	TRACE_WON,              /* number: epoch */
	TRACE_TAKEOVER,
	TRACE_EPOCH_COLLISION, /* number: our new config epoch */
	TRACE_EPOCH_BUMP,
	TRACE_ROLE_CHANGED, /* node has a new role */
	TRACE_DEMOTED,      /* we now follow node */
	TRACE_UPDATE_SENT,
	TRACE_UPDATE_TAKEN,
	TRACE_MANUAL_STARTED,
	TRACE_MANUAL_ENDED, /* number: enum manual_end */
	TRACE_MIGRATED,     /* replica migration: we now follow node */
	TRACE_STATE_OK,
	TRACE_STATE_FAIL, /* number: enum health_reason */
	TRACE_ADDRESS_CHANGED,
	/* number: how many slots had keys in the RDB file, but were not ours. */
	TRACE_SLOTS_LOADED,
	TRACE_MESSAGE_REFUSED, /* number: enum message_refusal */
	TRACE_LINK_OVERFLOW,   /* a link with node was closed; number: bytes that waited on it */
	TRACE_EMPTIED,         /* node has taken our last slot, and we stay a primary */
	TRACE_SUB_REPLICA, /* our primary, whose index is number, has become a replica of node */
	/* Another node has won the epoch number, for which we asked. If node is 0, a manual
	 * failover has replaced our attempt. */
	TRACE_ELECTION_RESET,
	TRACE_HANDOVER_STARTED,    /* restart.h; number: by how many bytes node is ahead of us */
	TRACE_HANDOVER_EXPIRED,    /* node did not answer; NODE_NONE: no replica took over */
	TRACE_HANDOVER_OVERDUE,    /* we still wait for node; number: enum restart_wait */
	TRACE_FILES_DIFFER,        /* last_run.h; number: the offset of our orderly stop */
	TRACE_CONSENT_ASKED,       /* consent.h; number: the epoch */
	TRACE_CONSENT_OVERDUE,     /* a primary has asked in vain; number: the epoch */
	TRACE_CONSENT_RECEIVED,    /* from node; number: the epoch */
	TRACE_CONSENT_GIVEN,       /* to node; number: the epoch */
	TRACE_CONSENT_REFUSED,     /* to node; number: enum consent_refusal */
	TRACE_CENSUS,              /* we lead by a census; number: the epoch */
	TRACE_SHARD_WAITS,         /* recovery.h; number: enum sync_wait */
	TRACE_BAD_DISK,            /* we take over from node, which has a disk error */
	TRACE_SYNC_SWITCHED,       /* sync_switch.h; number: 1 if it is on */
	TRACE_OUTSIDER,            /* node is one (outsider.h); number: it may have our data */
	TRACE_CRASH_NOTICED,       /* quick.h; number: the offset that node had acknowledged */
	TRACE_SILENCE_CONFIRMED,   /* number: ms since node was heard */
	TRACE_QUICK_ENDED,         /* number: enum quick_end */
	TRACE_FAIL_DECLARED,       /* we have replaced node in a quick election */
	TRACE_TOKEN_RECEIVED,      /* we can now verify a notice of node */
	TRACE_SUSPECTED,           /* detector.h; number: ms since node was heard */
	TRACE_SUSPICION_CONFIRMED, /* by us, to the replica node */
	TRACE_DISREGARDED,         /* our replica node; number: ms since its last echo */
	TRACE_DETECTOR_REFUSED,    /* number: enum detector_refusal */
	TRACE_VOTES_WAIVED,        /* term.h; number: the term for which consent is enough */
	TRACE_DEPOSED_CLAIM,       /* node still claims to lead; number: its term */
	TRACE_SHARD_RENAMED,       /* node leads another shard that had the same id as ours */
	TRACE_TERM_RECALLED,       /* node follows us in the term number, unknown to nodes.conf */
	TRACE_TIEBREAK_GIVEN,      /* arbiter.h; to node; number: the tiebreak's */
	TRACE_ARBITER_REFUSED,     /* number: enum arbiter_refusal */
	TRACE_TIEBREAK_WON,        /* tiebreak.h; node is the arbiter */
	TRACE_ZONE_RISK,           /* number: 1 if the loss of a zone would now stop a shard */
	TRACE_FAILBACK,            /* from node; number: the next delay in seconds */
	TRACE_COUNT,
};

const char *cluster_trace_name(enum cluster_trace trace);

/* This says how to save nodes.conf, and when to report CLUSTER_PERSISTED (persist.h
 * "What is synced").
 *
 * SAVE_SYNCED  Write nodes_file_write() to a new file. Report when that is on disk.
 * SAVE_SLOTS   Append nodes_file_write_slots() to the file, and report without an fsync. If
 *              appending is not possible, do as for SAVE_SYNCED.
 * SAVE_LATER   Report at once, and write as for SAVE_SYNCED soon.
 */
enum save_kind { SAVE_SYNCED, SAVE_SLOTS, SAVE_LATER };

struct effect {
	enum effect_kind kind;
	uint64_t after; /* the save to wait for (cluster.h "Order of effects"); 0: none */
	bus_link link;
	uint64_t number;
	/* The epoch of a refused vote request: its config epoch for BALLOT_STALE_SLOTS, otherwise
	 * its current epoch. */
	uint64_t epoch;
	/* This is in effects->messages, where several effects may share one. For EFFECT_PUBLISHED
	 * it is the event's own message. */
	const struct bus_msg *msg;
	uint32_t node; /* index in the view, or NODE_NONE */
	uint16_t slot;
	uint16_t trace; /* enum cluster_trace */
	enum save_kind save;
};

struct effects { /* the caller's memory, about 3 MB; valid until the next step with it */
	unsigned count, message_count, gossip_count;
	bool more; /* ran out of room: carry these out, then step with CLUSTER_TICK */
	struct effect list[EFFECTS_MAX];
	struct bus_msg messages[EFFECT_MESSAGES_MAX];
	uint8_t payloads[EFFECT_MESSAGES_MAX][MODULE_PAYLOAD_MAX]; /* of MODULE messages */
	struct bus_gossip gossip[EFFECT_GOSSIP_MAX];
};
