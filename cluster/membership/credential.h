/* cluster/membership/credential.h - what each member must show to be admitted to our bus (RULES.md
 * "Keys of members" and "Admission").
 *
 *     gossip --> UNKNOWN --it answers at its address--> PLAIN or KEYED, and again at each new link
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
#define CREDENTIAL_SECRET_VAR "secretKey"

enum credential_state {
	CREDENTIAL_PLAIN,   /* it has no key, so its id admits it */
	CREDENTIAL_UNKNOWN, /* it has not answered yet, so nothing admits it */
	CREDENTIAL_KEYED,
};

struct credential {
	enum credential_state state;
	struct bus_key key; /* with CREDENTIAL_KEYED: the public one */
};

struct own_key {
	bool exists; /* false after a change of our id, until the caller has made one */
	struct bus_key secret;
};

/* Returns whether a frame may pass on a link that belongs to no node yet. key is the one that the
 * link has proved, or NULL. */
bool credential_admits(const struct cluster *c, const struct bus_head *head,
		       const struct bus_key *key);
/* Returns the node of this id, or NODE_NONE if that is unknown, ours, or that of a handshake. */
uint32_t credential_find_member(const struct cluster *c, const struct node_id *id);
/* Returns whether the node is known by this key, or as plain if key is NULL. */
bool credential_is_current(const struct cluster *c, uint32_t node, const struct bus_key *key);
/* Handles CLUSTER_KEY. */
void credential_on_key(struct cluster *c, uint32_t node, const struct bus_key *key);

/* These write the line of nodes.conf for a node, if it needs one, and the one for our secret. */
void credential_write(const struct cluster *c, uint32_t node, struct text_writer *t);
void credential_write_secret(const struct cluster *c, struct text_writer *t);
/* These read the values of those lines, or return false. */
bool credential_read(struct cluster *c, uint32_t node, struct span value);
bool credential_read_secret(struct cluster *c, struct span value);
