/* cluster/election/position.c - makes terms, and compares the data of the members of a shard. */
#include "cluster/election/position.h"

#include "cluster/core/view.h"

static uint32_t
shard_digest(const struct cluster *c)
{
	uint32_t digest = 0;
	for (unsigned i = 0; i < NODE_ID_LEN; i++)
		digest = digest * 31 + c->nodes[0].shard_id.bytes[i];
	return digest;
}

bool
position_note_restart(struct cluster *c)
{
	bool counts = node_is_primary(&c->nodes[0]) && !c->consent.on;
	c->restart.count += counts;
	c->restart.term_started = position_stamp(c).term;
	return counts;
}

struct history_stamp
position_stamp(const struct cluster *c)
{
	uint64_t epoch = c->nodes[0].config_epoch;
	if (c->consent.on || epoch >= POSITION_NO_TERM >> POSITION_RESTART_BITS ||
	    c->restart.count > POSITION_RESTARTS_MAX)
		return (struct history_stamp){0};
	return (struct history_stamp){(epoch << POSITION_RESTART_BITS) + c->restart.count + 1,
				      shard_digest(c)};
}

/* A file that ends at our early win has no write of the new term. Perhaps nobody has heard of that
 * win, and the shard has gone on without us. */
static uint64_t
term_of_data(const struct cluster *c)
{
	const struct restart *r = &c->restart;
	bool is_unused = r->state != RESTART_DECIDED && c->facts->stamp.term == r->term_after &&
			 c->facts->offset == r->won_offset;
	return is_unused && r->term_before != 0 ? r->term_before : c->facts->stamp.term;
}

struct position
position_own(const struct cluster *c)
{
	struct history_stamp stamp = c->facts->stamp;
	if (stamp.shard == shard_digest(c))
		return (struct position){term_of_data(c), c->facts->offset};
	/* A file from before we joined this shard has none of its data. One of any other shard is
	 * a backup that an operator has put here. */
	bool is_left_over = stamp.shard != 0 && stamp.shard == c->restart.former_shard &&
			    c->facts->data_fresh_ms == 0;
	return (struct position){POSITION_NO_TERM | (stamp.term ^ (uint64_t)stamp.shard << 31),
				 is_left_over ? 0 : c->facts->offset};
}

struct position
position_of(const struct node *n)
{
	return (struct position){n->history, n->offset};
}

bool
position_has_term(struct position p)
{
	return p.offset != 0 && p.history != 0 && p.history < POSITION_NO_TERM;
}

bool
position_is_of_our_epoch(const struct cluster *c, struct position p)
{
	return position_has_term(p) &&
	       p.history >> POSITION_RESTART_BITS == c->nodes[0].config_epoch;
}

bool
position_is_comparable(struct position a, struct position b)
{
	return (position_has_term(a) && position_has_term(b)) ||
	       (a.history != 0 && a.history == b.history);
}

int
position_order(struct position a, struct position b)
{
	if (position_is_comparable(a, b) && a.history != b.history)
		return a.history > b.history ? 1 : -1;
	return (a.offset > b.offset) - (a.offset < b.offset);
}

int
position_compare(const struct cluster *c, const struct node *n)
{
	return position_order(position_of(n), position_own(c));
}
