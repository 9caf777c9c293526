/* cluster/membership/credential.c - a key is looked up by a walk over the view, because that
 * happens once for a link, and costs less than the check of its signature. */
#include "cluster/membership/credential.h"

#include "cluster/core/view.h"
#include "cluster/formats/text.h"
#include "proto/base/hex.h"

#define UNKNOWN_WORD "unknown"
#define SIGNS_WORD   "yes"
#define DIRECT_WORD  "direct"

static bool
has_key(const struct credential *credential, const struct bus_key *key)
{
	return key != NULL && credential->state >= CREDENTIAL_KEYED &&
	       bus_key_equal(&credential->key, key);
}

uint32_t
credential_find_peer(const struct cluster *c, const struct node_id *id)
{
	uint32_t node = view_find(c, id);
	return node == NODE_NONE || node_has(&c->nodes[node], NODE_MYSELF | NODE_HANDSHAKE)
		       ? NODE_NONE
		       : node;
}

uint32_t
credential_find_key(const struct cluster *c, const struct bus_key *key)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && !node_has(n, NODE_HANDSHAKE) && has_key(&n->credential, key))
			return i;
	}
	return NODE_NONE;
}

/* A node that is added again during its ban knows us before we know it, and learns our slots only
 * from our PONG. As an unknown sender, it can change nothing except by MEET. */
static bool
is_forgotten(const struct cluster *c, const struct bus_head *head, const struct bus_key *key)
{
	if (head->type == BUS_MEET || view_find(c, &head->sender) != NODE_NONE)
		return false;
	for (const struct banned *b = c->blacklist; b < c->blacklist + VIEW_BLACKLIST_MAX; b++)
		if (b->until_ms > c->now_ms && node_id_equal(&b->id, &head->sender) &&
		    (b->credential.state == CREDENTIAL_PLAIN || has_key(&b->credential, key)))
			return true;
	return false;
}

bool
credential_admits(const struct cluster *c, const struct bus_head *head, const struct bus_key *key)
{
	for (uint32_t i = 1; i < c->high && key != NULL; i++)
		if (c->nodes[i].in_use && has_key(&c->nodes[i].credential, key))
			return true;
	if (head->light)
		return false;
	uint32_t sender = credential_find_peer(c, &head->sender);
	if (sender != NODE_NONE && c->nodes[sender].credential.state == CREDENTIAL_PLAIN)
		return true;
	return is_forgotten(c, head, key);
}

bool
credential_is_met(const struct credential *known, const struct credential *shown)
{
	return known->state < CREDENTIAL_KEYED ||
	       (shown->state >= known->state && bus_key_equal(&shown->key, &known->key));
}

void
credential_set(struct cluster *c, uint32_t node, const struct credential *credential)
{
	struct node *n = &c->nodes[node];
	n->credential = *credential;
	if (!node_has(n, NODE_HANDSHAKE))
		persist_want(c);
}

/* The sender may be out of date, unless it reaches the node now. But a stranger may have the
 * address of a node that is down, so a first key counts without that, and so does a higher state of
 * the same key. A node that has gone back to 0.5.0 corrects the latter on its next link to us. */
void
credential_on_gossip(struct cluster *c, uint32_t node, struct credential told, bool is_reached)
{
	const struct node *n = &c->nodes[node];
	bool counts = is_reached;
	if (n->credential.state == CREDENTIAL_UNKNOWN)
		counts |= told.state >= CREDENTIAL_KEYED;
	else if (bus_key_equal(&told.key, &n->credential.key))
		counts = told.state > n->credential.state && n->in == 0;
	if (counts && !n->out_up && told.state != CREDENTIAL_UNKNOWN)
		credential_set(c, node, &told);
}

/* ---- nodes.conf ---- */

static void
put_key(struct text_writer *t, const struct bus_key *key)
{
	uint8_t digits[2 * BUS_KEY_SIZE];
	hex_encode((struct span){key->bytes, BUS_KEY_SIZE}, digits);
	text_put(t, digits, sizeof(digits));
}

void
credential_write(const struct cluster *c, uint32_t node, struct text_writer *t)
{
	const struct node *n = &c->nodes[node];
	if (n->credential.state == CREDENTIAL_PLAIN)
		return;
	text_word(t, "vars " CREDENTIAL_VAR);
	text_id(t, &n->id);
	text_word(t, " ");
	if (n->credential.state == CREDENTIAL_UNKNOWN)
		text_word(t, UNKNOWN_WORD);
	else
		put_key(t, &n->credential.key);
	text_word(t, "\n");
	if (!credential_signs(&n->credential))
		return;
	text_word(t, "vars " CREDENTIAL_SIGNS_VAR);
	text_id(t, &n->id);
	text_word(t, n->credential.state == CREDENTIAL_DIRECT ? " " DIRECT_WORD "\n"
							      : " " SIGNS_WORD "\n");
}

void
credential_write_secret(const struct cluster *c, struct text_writer *t)
{
	if (!c->own_key.exists)
		return;
	text_word(t, "vars " CREDENTIAL_SECRET_VAR " ");
	put_key(t, &c->own_key.secret);
	text_word(t, "\n");
}

bool
credential_read(struct cluster *c, uint32_t node, struct span value)
{
	if (node == NODE_NONE)
		return false;
	struct credential *credential = &c->nodes[node].credential;
	credential->state =
		span_equal(value, SPAN(UNKNOWN_WORD)) ? CREDENTIAL_UNKNOWN : CREDENTIAL_KEYED;
	return credential->state == CREDENTIAL_UNKNOWN ||
	       hex_decode(value, credential->key.bytes, BUS_KEY_SIZE);
}

/* The line follows that of the key, and means nothing without it. */
bool
credential_read_signs(struct cluster *c, uint32_t node, struct span value)
{
	bool is_direct = span_equal(value, SPAN(DIRECT_WORD));
	if (node == NODE_NONE || (!is_direct && !span_equal(value, SPAN(SIGNS_WORD))))
		return false;
	struct credential *credential = &c->nodes[node].credential;
	if (credential->state >= CREDENTIAL_KEYED)
		credential->state = is_direct ? CREDENTIAL_DIRECT : CREDENTIAL_SIGNS;
	return true;
}

bool
credential_read_secret(struct cluster *c, struct span value)
{
	c->own_key.exists = hex_decode(value, c->own_key.secret.bytes, BUS_KEY_SIZE);
	return c->own_key.exists;
}
