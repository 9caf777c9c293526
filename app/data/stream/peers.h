/* app/data/stream/peers.h - the nodes of the cluster, as data lcores need them for slot migration
 * and for a handover. The control lcore writes the table, and any lcore may read it.
 *
 * A node's index is the one that the slot table uses. Index 0 is this node.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/db/store/slot_table.h"
#include "proto/bus/msg.h"

#define PEER_NONE       UINT32_MAX
#define PEER_SECRET_LEN 40u

struct cluster;

struct peer {
	alignas(uint64_t) struct node_id id;
	struct node_id shard; /* all zero: not known */
	uint64_t config_epoch;
	uint64_t term;       /* with sync-replication it orders the primaries of a shard */
	uint64_t agreed_ms;  /* see cluster/slots/agreement.h */
	uint64_t acked_ms;   /* when the last PING left that it has answered */
	uint64_t rank;       /* as the successor at a planned stop; the lowest is preferred */
	char ip[BUS_IP_LEN]; /* an address or a name; empty: not known */
	uint16_t port;       /* for clients; the one for TLS if tls-replication is set */
	uint32_t primary;    /* the index of its primary; PEER_NONE: none, or not known */
	bool is_primary, has_slots, has_failed, no_failover, sync_replication;
	bool was_heard; /* since our start; until then sync_replication is not known */
};

#define PEER_WORDS (sizeof(struct peer) / sizeof(uint64_t))

struct peers { /* a zeroed struct is an empty table */
	_Atomic uint32_t count;
	struct {
		_Atomic uint32_t version;
		_Atomic uint64_t words[PEER_WORDS];
	} nodes[SLOT_TABLE_NODES];
	/* This is the password of the user "internal connection", which Redis 8 gossips. All
	 * zero: there is none. */
	_Atomic uint32_t secret_version;
	_Atomic uint64_t secret[PEER_SECRET_LEN / sizeof(uint64_t)];
	/* These say what the table was made from. Only the control lcore uses them. */
	uint64_t view_version, made_ms;
	bool other_port;
};

/* Brings the table up to date if the view has changed. other_port is as for node_client_port(). */
void peers_follow(struct peers *peers, const struct cluster *c, bool other_port);

/* Copies the node with this index. Returns false if there is none. */
bool peers_get(const struct peers *peers, uint32_t index, struct peer *out);
/* Copies the node with this ID and returns its index, or returns PEER_NONE. */
uint32_t peers_find(const struct peers *peers, struct span id, struct peer *out);
/* Writes "ID (address)" for the log, or only the ID of an unknown node. Returns text. */
#define PEER_LABEL_MAX (NODE_ID_LEN + BUS_IP_LEN + sizeof(" ([]:65535)"))
const char *peers_label(const struct peers *peers, const struct node_id *id,
			char text[PEER_LABEL_MAX]);
/* Returns how many nodes follow the one with this index, including those that have failed. */
uint32_t peers_count_replicas(const struct peers *peers, uint32_t primary);
/* Copies the secret. Returns false if there is none. */
bool peers_secret(const struct peers *peers, uint8_t secret[PEER_SECRET_LEN]);
