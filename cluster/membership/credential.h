/* cluster/membership/credential.h - what each peer must show on a link of the bus (RULES.md
 * "Keys of peers" and "Admission"). proto/bus/key.h has the states.
 *
 *     gossip --> UNKNOWN --> PLAIN --> KEYED --> SIGNS --> DIRECT
 *
 * An answer at the peer's address moves it only to the right, and never changes its key. All else
 * needs its key, a login, our operator's CLUSTER MEET, or the word of another peer.
 *
 * Keys are only stored and compared here. The caller makes them, and checks their signatures.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"
#include "proto/bus/admission.h"

struct cluster;
struct text_writer;

#define CREDENTIAL_VAR        "key:"
#define CREDENTIAL_SIGNS_VAR  "signs:"
#define CREDENTIAL_SECRET_VAR "secretKey"

struct own_key {
	bool exists; /* false after a change of our id, until the caller has made one */
	struct bus_key secret;
};

/* Returns whether a frame may pass on a link that belongs to no node yet. key is the one that the
 * link has proved, or NULL. */
bool credential_admits(const struct cluster *c, const struct bus_head *head,
		       const struct bus_key *key);
/* Returns the node of this id, or NODE_NONE if that is unknown, ours, or that of a handshake. */
uint32_t credential_find_peer(const struct cluster *c, const struct node_id *id);
/* Returns the peer that has this key, or NODE_NONE. */
uint32_t credential_find_key(const struct cluster *c, const struct bus_key *key);
/* Returns whether an answer that shows this can only be from the peer that we know. */
bool credential_is_met(const struct credential *known, const struct credential *shown);

static inline bool
credential_equal(const struct credential *a, const struct credential *b)
{
	return a->state == b->state && bus_key_equal(&a->key, &b->key);
}

static inline bool
credential_signs(const struct credential *credential)
{
	return credential->state >= CREDENTIAL_SIGNS;
}

/* Returns what holds at any address of the peer. */
static inline struct credential
credential_anywhere(struct credential credential)
{
	if (credential.state == CREDENTIAL_DIRECT)
		credential.state = CREDENTIAL_SIGNS;
	return credential;
}

/* Handles CLUSTER_KEY. */
void credential_set(struct cluster *c, uint32_t node, const struct credential *credential);
/* Takes what a peer's gossip tells of a node. is_reached: its own link to that node is up. */
void credential_on_gossip(struct cluster *c, uint32_t node, struct credential told,
			  bool is_reached);

/* These write the lines of nodes.conf for a node, if it needs any, and the one for our secret. */
void credential_write(const struct cluster *c, uint32_t node, struct text_writer *t);
void credential_write_secret(const struct cluster *c, struct text_writer *t);
/* These read the values of those lines, or return false. */
bool credential_read(struct cluster *c, uint32_t node, struct span value);
bool credential_read_signs(struct cluster *c, uint32_t node, struct span value);
bool credential_read_secret(struct cluster *c, struct span value);
