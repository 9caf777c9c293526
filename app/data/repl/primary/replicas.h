/* app/data/repl/primary/replicas.h - a replica of ours: what all lcores may know of it, and what
 * the lcore does that sends to it.
 *
 *     ASKED --barrier--> ONLINE                         it can go on where it was
 *                    --> SNAPSHOT --> LOADING --ACK--> ONLINE
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/base/shared_words.h"
#include "proto/base/span.h"
#include "proto/bus/msg.h"

#define REPLICA_HOST_MAX 256                    /* bytes of an announced host name, with its zero */
#define REPLICA_NAME_MAX (REPLICA_HOST_MAX + 6) /* "10.0.0.2:6379" */

struct client;
struct repl;
struct repl_lcore;
struct session;

enum replica_state : uint8_t {
	REPLICA_FREE,
	/* PSYNC came; waits for a barrier, for others that want a snapshot, or for its turn. */
	REPLICA_ASKED,
	REPLICA_SNAPSHOT, /* is being sent a snapshot */
	REPLICA_LOADING,  /* has been sent all of it; the stream follows its first ACK */
	REPLICA_ONLINE,
};

/* Why we disconnected a replica; it comes back with PSYNC. INFO counts each reason. */
enum replica_cut {
	CUT_NO_ROOM,        /* no memory to send from */
	CUT_BACKLOG,        /* it needs more memory than the budget allows */
	CUT_OUTPUT_LIMIT,   /* client-output-buffer-limit replica */
	CUT_SILENT,         /* repl-timeout without an ACK, or without taking a byte */
	CUT_SNAPSHOT,       /* its snapshot could not be made */
	CUT_HISTORY,        /* our replication id has changed */
	CUT_REPLACED,       /* sync-replication: the same node has another link */
	CUT_NEWER_COMMANDS, /* it would discard the next transactions (feed.h "Atomic units") */
	CUT_COUNT
};

/* What all lcores may know of a replica. Written by the lcore that sends to
 * it: number first, state last. */
struct replica_entry {
	alignas(64) _Atomic enum replica_state state;
	_Atomic bool taken; /* some lcore has this place, though the state may be free already */
	/* If it is free: enum replica_cut; CUT_COUNT: the replica has disconnected. */
	_Atomic uint8_t why;
	_Atomic uint8_t version;         /* REPLCONF version: its major number; 0: not sent */
	_Atomic bool in_mode;            /* its ACKs may commit (commit.h) */
	_Atomic bool offers;             /* replica_terms.offers */
	_Atomic bool lacks_stream_state; /* snapshot_omits_stream_state() when its sync began */
	_Atomic uint16_t port;           /* REPLCONF listening-port */
	_Atomic uint32_t number;         /* how many replicas have had this entry */
	_Atomic uint32_t peer;           /* its index in peers.h; PEER_NONE: not known */
	_Atomic uint64_t acked, acked_at_us;
	_Atomic uint64_t synced; /* FACK of its last ACK: what its append-only file has; or 0 */
	/* REPLCONF ip-address, or else the address of its connection. See shared_words.h. */
	_Atomic uint32_t host_version;
	_Atomic uint64_t host[REPLICA_HOST_MAX / sizeof(uint64_t)];
};

/* Returns the host that the replica has announced, or else its address. Any lcore may call this. */
static inline const char *
replica_entry_host(const struct replica_entry *e, char text[REPLICA_HOST_MAX])
{
	uint32_t version;
	if (!shared_words_read(&e->host_version, e->host, text, REPLICA_HOST_MAX / sizeof(uint64_t),
			       &version))
		memcpy(text, "?", 2); /* another replica is just taking the entry */
	return text;
}

/* Returns the replica's state in INFO's words. */
static inline const char *
replica_state_name(enum replica_state state)
{
	if (state == REPLICA_ONLINE)
		return "online";
	return state == REPLICA_LOADING ? "send_bulk" : "wait_bgsave";
}

struct replica_terms {   /* what follows the offset in PSYNC */
	bool takes_over; /* this node becomes a primary first (failover.h) */
	/* It would give its data back after our crash; it is taking its own back (recall.h). */
	bool offers, is_our_primary;
	/* With in_mode, the replica uses sync-replication, and has promised this epoch. */
	bool in_mode, eligible;
	uint64_t epoch;
	struct node_id id;
};

/* Handles PSYNC, or SYNC if id.at is NULL. Returns the error for the client, or NULL: then the next
 * barrier decides between a partial and a full sync. id is copied. client is used until
 * repl_client_gone().
 * All functions here run on the lcore that has the replica's connection. */
const char *replica_ask(struct repl_lcore *l, struct client *client, struct span id, int64_t offset,
			const struct replica_terms *terms);
/* Notes an option of REPLCONF in the session. Returns false for an unknown rdb-filter-only. */
bool replica_option(struct repl_lcore *l, struct client *client, struct span name,
		    struct span value);
/* Handles REPLCONF ACK; synced is its FACK, or 0. A client that is no replica is ignored. */
void replica_ack(struct repl_lcore *l, struct client *client, uint64_t offset, uint64_t synced);
/* Takes the LACKS of an ACK, or 0: the kinds of commands that the replica's own replicas lack. */
void replica_set_lacks(struct repl_lcore *l, const struct client *client, unsigned kinds);
/* Stops sending to a replica that CLIENT KILL has hit. This is replication_hooks.replica_killed. */
void replica_killed(void *repl_lcore, struct session *session);
/* Returns the cluster's id of a replica that has acknowledged offset and may take over. Returns
 * NULL if there is none, or if any replica would not understand CLUSTER FAILOVER in the stream.
 * It sets *better_lags if a preferred replica has not acknowledged offset. Call it in a barrier. */
const char *replica_successor(const struct repl *repl, uint64_t offset, bool *better_lags);
/* Updates this lcore's bits of server_group.good_replicas. */
void replica_count_good(struct repl_lcore *l);
/* Returns whether a replica waits for replica_act(), which begins its sync inside a barrier. */
bool replica_waits(const struct repl_lcore *l);
void replica_act(struct repl_lcore *l);
/* Call this once a turn: it sends what is due. Returns true if there was work. */
bool replica_turn(struct repl_lcore *l);
/* Updates repl_lcore.sent, and returns whether it has changed. */
bool replica_update_sent(struct repl_lcore *l);
/* Returns whether more of the stream can be sent. The lcore asks before it sleeps. */
bool replica_can_send(const struct repl_lcore *l);
/* Call this ten times a second, for timeouts and keepalives. */
void replica_watch(struct repl_lcore *l);
/* Returns NAME of the INFO field replica_cut_NAME. */
const char *replica_cut_name(enum replica_cut why);
