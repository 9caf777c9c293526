/* cluster/membership/credential.c - a key is looked up by a walk over the view, because that
 * happens once for a link, and costs less than the check of its signature. */
#include "cluster/membership/credential.h"

#include "cluster/core/view.h"
#include "cluster/formats/text.h"
#include "proto/base/hex.h"

#define UNKNOWN_WORD "unknown"

static bool
has_key(const struct credential *credential, const struct bus_key *key)
{
	return key != NULL && credential->state == CREDENTIAL_KEYED &&
	       bus_key_equal(&credential->key, key);
}

uint32_t
credential_find_member(const struct cluster *c, const struct node_id *id)
{
	uint32_t node = view_find(c, id);
	return node == NODE_NONE || node_has(&c->nodes[node], NODE_MYSELF | NODE_HANDSHAKE)
		       ? NODE_NONE
		       : node;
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
	uint32_t sender = credential_find_member(c, &head->sender);
	if (sender != NODE_NONE && c->nodes[sender].credential.state == CREDENTIAL_PLAIN)
		return true;
	return is_forgotten(c, head, key);
}

bool
credential_is_current(const struct cluster *c, uint32_t node, const struct bus_key *key)
{
	const struct credential *credential = &c->nodes[node].credential;
	return key != NULL ? has_key(credential, key) : credential->state == CREDENTIAL_PLAIN;
}

void
credential_on_key(struct cluster *c, uint32_t node, const struct bus_key *key)
{
	struct node *n = &c->nodes[node];
	n->credential = key != NULL ? (struct credential){CREDENTIAL_KEYED, *key}
				    : (struct credential){.state = CREDENTIAL_PLAIN};
	if (!node_has(n, NODE_HANDSHAKE))
		persist_want(c);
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
	if (n->credential.state == CREDENTIAL_KEYED)
		put_key(t, &n->credential.key);
	else
		text_word(t, UNKNOWN_WORD);
	text_word(t, "\n");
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

bool
credential_read_secret(struct cluster *c, struct span value)
{
	c->own_key.exists = hex_decode(value, c->own_key.secret.bytes, BUS_KEY_SIZE);
	return c->own_key.exists;
}
