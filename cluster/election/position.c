/* cluster/election/position.c - makes generations, and compares the data of a shard's nodes. */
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
	c->position.count += counts;
	c->position.generation_started = position_stamp(c).generation;
	return counts;
}

struct history_stamp
position_stamp(const struct cluster *c)
{
	uint64_t epoch = c->nodes[0].config_epoch;
	if (c->consent.on || epoch >= POSITION_NO_GENERATION >> POSITION_RESTART_BITS ||
	    c->position.count > POSITION_RESTARTS_MAX)
		return (struct history_stamp){0};
	return (struct history_stamp){(epoch << POSITION_RESTART_BITS) + c->position.count + 1,
				      shard_digest(c)};
}

/* A file that ends at our early win has no write of the new generation. Perhaps nobody has heard of
 * that win, and the shard has gone on without us. */
static uint64_t
generation_of_data(const struct cluster *c)
{
	const struct position_state *r = &c->position;
	bool is_unused = c->restart.state != RESTART_DECIDED &&
			 c->facts->stamp.generation == r->generation_after &&
			 c->facts->offset == r->won_offset;
	return is_unused && r->generation_before != 0 ? r->generation_before
						      : c->facts->stamp.generation;
}

struct position
position_own(const struct cluster *c)
{
	struct history_stamp stamp = c->facts->stamp;
	if (stamp.shard == shard_digest(c))
		return (struct position){generation_of_data(c), c->facts->offset};
	/* A file from before we joined this shard has none of its data. One of any other shard is
	 * a backup that an operator has put here. */
	bool is_left_over = stamp.shard != 0 && stamp.shard == c->position.former_shard &&
			    c->facts->data_fresh_ms == 0;
	return (struct position){POSITION_NO_GENERATION |
					 (stamp.generation ^ (uint64_t)stamp.shard << 31),
				 is_left_over ? 0 : c->facts->offset};
}

struct position
position_of(const struct node *n)
{
	return (struct position){n->generation, n->offset};
}

bool
position_has_generation(struct position p)
{
	return p.offset != 0 && p.generation != 0 && p.generation < POSITION_NO_GENERATION;
}

bool
position_is_of_our_epoch(const struct cluster *c, struct position p)
{
	return position_has_generation(p) &&
	       p.generation >> POSITION_RESTART_BITS == c->nodes[0].config_epoch;
}

bool
position_is_comparable(struct position a, struct position b)
{
	return (position_has_generation(a) && position_has_generation(b)) ||
	       (a.generation != 0 && a.generation == b.generation);
}

int
position_order(struct position a, struct position b)
{
	if (position_is_comparable(a, b) && a.generation != b.generation)
		return a.generation > b.generation ? 1 : -1;
	return (a.offset > b.offset) - (a.offset < b.offset);
}

int
position_compare(const struct cluster *c, const struct node *n)
{
	return position_order(position_of(n), position_own(c));
}

/* A sibling that was elected just before us had followed the same primary. */
static bool
is_earlier_winner(const struct position_state *r, struct position p)
{
	return r->generation_before != 0 && r->loaded.generation <= r->generation_before &&
	       p.generation >> POSITION_RESTART_BITS > r->generation_before >>
		       POSITION_RESTART_BITS &&
	       p.offset > r->loaded.offset;
}

/* Any other generation that our promotion has skipped does not continue our file. But if we
 * crashed after an early win, the shard may have gone on in it without hearing of us. Of the
 * generations before it we know less, but one that continues our file has a greater offset. */
static struct position
credited(const struct cluster *c, const struct node *n)
{
	const struct position_state *r = &c->position;
	struct position p = position_of(n);
	bool is_skipped = p.generation > r->generation_before &&
			  p.generation < r->generation_after && !r->won_early;
	bool is_short = p.generation < r->generation_before && p.offset <= r->loaded.offset;
	if (((is_skipped && !is_earlier_winner(r, p)) || is_short) && p.generation != 0 &&
	    p.generation != r->loaded.generation)
		p.generation |= POSITION_NO_GENERATION;
	return p;
}

bool
position_is_ahead(const struct cluster *c, const struct node *n)
{
	struct position its = credited(c, n), ours = c->position.loaded;
	if (position_order(its, ours) <= 0)
		return false;
	if (ours.offset == 0 && (n->data_too_old || n->kind != PEER_STOCK))
		return !n->data_too_old || !c->facts->lacks_offset;
	if (n->data_too_old && n->generation < c->position.generation_resumed)
		return false;
	return position_is_comparable(its, ours) || position_is_of_our_epoch(c, its) ||
	       (!n->data_too_old && n->offset != n->foreign_offset);
}

/* Old data without a generation may be that of another shard. */
bool
position_is_better(const struct cluster *c, const struct node *a, const struct node *b)
{
	bool a_is_known = !a->data_too_old || position_has_generation(credited(c, a));
	bool b_is_known = !b->data_too_old || position_has_generation(credited(c, b));
	if (a_is_known != b_is_known && !position_is_comparable(credited(c, a), credited(c, b)))
		return a_is_known;
	return position_order(credited(c, a), credited(c, b)) > 0;
}

/* The new epoch is known only at the end of the step. The save of the role includes this. */
static void
note_promotion(struct cluster *c)
{
	struct position_state *r = &c->position;
	if (!r->is_promoted)
		return;
	struct position own = position_own(c);
	r->is_promoted = false;
	r->generation_before = position_has_generation(own) ? own.generation : 0;
	r->generation_after = position_stamp(c).generation;
	r->won_early = c->claim.owes_fail && !c->claim.was_failed && !c->consent.on;
	r->won_offset = r->won_early ? own.offset : 0;
	r->generation_resumed = 0;
	r->early_until_ms = c->now_ms + c->config.node_timeout_ms;
}

void
position_run(struct cluster *c)
{
	struct position_state *r = &c->position;
	note_promotion(c);
	if (!r->won_early || c->restart.state != RESTART_DECIDED || c->now_ms < r->early_until_ms)
		return;
	r->won_early = false;
	r->won_offset = 0;
	persist_want(c);
}
