/* cluster/election/electorate.c - see electorate.h. */
#include "cluster/election/electorate.h"

#include "cluster/core/view.h"
#include "proto/base/assert.h"

bool
voter_set_has(const struct voter_set *votes, uint32_t voter)
{
	return (votes->bits[voter / 64] >> voter % 64 & 1) != 0;
}

void
voter_set_add(struct voter_set *votes, uint32_t voter)
{
	ASSERT(voter < CLUSTER_NODES_MAX && !voter_set_has(votes, voter));
	votes->bits[voter / 64] |= 1ull << voter % 64;
	votes->count++;
}

void
voter_set_drop(struct voter_set *votes, uint32_t voter)
{
	if (!voter_set_has(votes, voter))
		return;
	votes->bits[voter / 64] &= ~(1ull << voter % 64);
	votes->count--;
}

/* A stock voter without a link to us would lose its vote. Ours keep it, so they count even if they
 * have sent nothing on their link since we have known them. */
static bool
could_vote(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return n->in_use && node_votes(n) && n->out_up && (n->in != 0 || n->kind == PEER_QUICK) &&
	       (node != c->nodes[0].primary || c->manual.offset_known);
}

bool
electorate_is_reachable(const struct cluster *c)
{
	uint32_t voters = 0;
	for (uint32_t i = 1; i < c->high; i++)
		voters += could_vote(c, i);
	return voters >= election_votes_needed(c);
}

/* A voter that was elected in a later epoch has no vote in ours. */
bool
electorate_can_elect_late(const struct cluster *c)
{
	const struct election *e = &c->election;
	uint32_t votes = e->votes.count;
	for (uint32_t i = 1; i < c->high; i++)
		votes += could_vote(c, i) && !voter_set_has(&e->votes, i) &&
			 c->nodes[i].kind == PEER_QUICK && c->nodes[i].config_epoch < e->epoch;
	return votes >= election_votes_needed(c);
}

/* Valkey dropped the lock in 8.1, which also brought light MODULE messages. */
bool
electorate_locks(const struct cluster *c, uint32_t node)
{
	return c->nodes[node].kind != PEER_QUICK && !node_has(&c->nodes[node], NODE_LIGHT_MODULE);
}

uint32_t
electorate_first_voter(const struct cluster *c)
{
	uint32_t first = NODE_NONE, others = 0;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!could_vote(c, i) || node_has(n, NODE_PFAIL | NODE_FAIL))
			continue;
		if (!electorate_locks(c, i))
			others++;
		else if (first == NODE_NONE || node_id_compare(&n->id, &c->nodes[first].id) < 0)
			first = i;
	}
	return others < election_votes_needed(c) ? first : NODE_NONE;
}

bool
electorate_has_answered(const struct cluster *c, uint32_t except, uint64_t since_ms)
{
	for (uint32_t i = 1; i < c->high; i++)
		if (c->nodes[i].in_use && node_votes(&c->nodes[i]) && i != except &&
		    i != c->nodes[0].primary && c->nodes[i].acked_ms < since_ms)
			return false;
	return true;
}

/* Shards are numbered from 1 by their first slots, which a failover does not change. */
uint64_t
electorate_shard_epoch(const struct cluster *c)
{
	struct voter_set before = {0};
	for (unsigned slot = 0; slot < SLOT_COUNT && c->owner[slot] != c->nodes[0].primary; slot++)
		if (c->owner[slot] != NODE_NONE && !voter_set_has(&before, c->owner[slot]))
			voter_set_add(&before, c->owner[slot]);
	uint64_t next = c->live.current_epoch + 1, shards = c->voter_count;
	return shards == 0 ? next : next + (before.count + 1 + shards - next % shards) % shards;
}
