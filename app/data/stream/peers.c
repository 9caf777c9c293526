/* app/data/stream/peers.c - copies the nodes of the view into words that other lcores may read. */
#include "app/data/stream/peers.h"

#include <stdio.h>
#include <string.h>

#include "cluster/formats/node_line.h"
#include "proto/base/shared_words.h"

#define SECRET_WORDS (PEER_SECRET_LEN / sizeof(uint64_t))
#define REFRESH_MS   100 /* for what changes without a new version of the view */

/* A node in a handshake has a temporary ID, so it is left out. */
static void
describe(const struct cluster *c, const struct node *n, bool other_port, struct peer *out)
{
	memset(out, 0, sizeof(*out));
	if (!n->in_use || (n->flags & NODE_HANDSHAKE))
		return;
	out->id = n->id;
	out->shard = n->shard_id;
	out->config_epoch = n->config_epoch;
	out->term = n->term;
	out->agreed_ms = n->agreed_ms;
	/* Another successor would compete with a failback that is under way. */
	out->rank = failback_is_announced_by(c, n)
			    ? 0
			    : (uint64_t)(n->priority + INT64_C(1) - INT32_MIN);
	out->sync_replication = n->sync_replication;
	out->acked_ms = n->acked_ms;
	out->was_heard = n->offset_ms != 0;
	memcpy(out->ip, n->ip, sizeof(out->ip));
	out->port = node_client_port(n, other_port);
	out->primary = n->primary;
	out->is_primary = node_is_primary(n);
	out->has_slots = n->slot_count > 0;
	out->has_failed = node_has(n, NODE_FAIL);
	out->no_failover = node_has(n, NODE_NOFAILOVER);
}

void
peers_follow(struct peers *peers, const struct cluster *c, bool other_port)
{
	static_assert(PEER_NONE == NODE_NONE, "node.primary is copied");
	uint32_t count = c->high < SLOT_TABLE_NODES ? c->high : SLOT_TABLE_NODES;
	uint64_t version = c->version + c->agreements;
	if (peers->view_version == version && peers->other_port == other_port &&
	    c->now_ms < peers->made_ms + REFRESH_MS &&
	    atomic_load_explicit(&peers->count, memory_order_relaxed) == count)
		return;
	peers->view_version = version;
	peers->made_ms = c->now_ms;
	peers->other_port = other_port;
	shared_words_write(&peers->secret_version, peers->secret, c->secret, SECRET_WORDS);
	for (uint32_t i = 0; i < count; i++) {
		uint64_t old[PEER_WORDS];
		uint32_t seen;
		struct peer peer;
		describe(c, &c->nodes[i], other_port, &peer);
		shared_words_read(&peers->nodes[i].version, peers->nodes[i].words, old, PEER_WORDS,
				  &seen);
		/* NOLINTNEXTLINE(bugprone-suspicious-memory-comparison): padding is zeroed */
		if (memcmp(old, &peer, sizeof(old)) != 0)
			shared_words_write(&peers->nodes[i].version, peers->nodes[i].words, &peer,
					   PEER_WORDS);
	}
	atomic_store(&peers->count, count);
}

bool
peers_get(const struct peers *peers, uint32_t index, struct peer *out)
{
	uint32_t seen;
	if (index >= atomic_load(&peers->count))
		return false;
	while (!shared_words_read(&peers->nodes[index].version, peers->nodes[index].words, out,
				  PEER_WORDS, &seen))
		;
	return !node_id_is_nobody(&out->id);
}

uint32_t
peers_find(const struct peers *peers, struct span id, struct peer *out)
{
	for (uint32_t i = 0; i < atomic_load(&peers->count); i++)
		if (peers_get(peers, i, out) &&
		    span_equal(id, (struct span){out->id.bytes, NODE_ID_LEN}))
			return i;
	return PEER_NONE;
}

uint32_t
peers_count_replicas(const struct peers *peers, uint32_t primary)
{
	struct peer peer;
	uint32_t count = 0;
	for (uint32_t i = 0; i < atomic_load(&peers->count); i++)
		count += peers_get(peers, i, &peer) && peer.primary == primary;
	return count;
}

bool
peers_secret(const struct peers *peers, uint8_t secret[PEER_SECRET_LEN])
{
	uint32_t seen;
	while (!shared_words_read(&peers->secret_version, peers->secret, secret, SECRET_WORDS,
				  &seen))
		;
	return memcmp(secret, (uint8_t[PEER_SECRET_LEN]){0}, PEER_SECRET_LEN) != 0;
}

const char *
peers_label(const struct peers *peers, const struct node_id *id, char text[PEER_LABEL_MAX])
{
	struct peer peer;
	memcpy(text, id->bytes, NODE_ID_LEN);
	text[NODE_ID_LEN] = '\0';
	if (peers_find(peers, (struct span){id->bytes, NODE_ID_LEN}, &peer) != PEER_NONE)
		snprintf(text + NODE_ID_LEN, PEER_LABEL_MAX - NODE_ID_LEN,
			 strchr(peer.ip, ':') != NULL ? " ([%s]:%u)" : " (%s:%u)", peer.ip,
			 peer.port);
	return text;
}
