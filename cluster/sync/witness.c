/* cluster/sync/witness.c - this node as a witness, and witnesses on the bus. */
#include "cluster/sync/witness.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "proto/base/bytes.h"

#define FIXED_LEN (3 * 8 + 1)

_Static_assert(FIXED_LEN + ROSTER_TEXT_MAX <= MODULE_PAYLOAD_MAX, "a witness fits into a message");

bool
witness_is_ready(const struct cluster *c)
{
	return c->facts->sync.is_current && persist_role_is_durable(c) && !c->facts->loading;
}

/* While our role changes, the report still describes the old one. */
bool
witness_is_whole(const struct cluster *c)
{
	return c->facts->sync.whole && persist_role_is_durable(c);
}

const struct roster *
witness_roster(const struct cluster *c)
{
	const struct roster *last = &c->facts->sync.roster;
	bool is_later =
		persist_role_is_durable(c) && roster_replaces(last, &c->live.saved_roster, false);
	return witness_is_whole(c) || is_later ? last : &c->live.saved_roster;
}

/* A node that has lost data counts only by its saved roster. */
bool
witness_counts(const struct cluster *c)
{
	return witness_roster(c)->exists;
}

/* We have followed no epoch above our promise, so a file of such an epoch is not of this shard. */
struct witness
witness_of_self(const struct cluster *c)
{
	struct witness self = {c->nodes[0].id, c->facts->sync.position, *witness_roster(c),
			       witness_is_whole(c), tiebreak_won(c)};
	if (!self.whole && self.position.epoch > c->live.promised_epoch)
		self.position = (struct sync_position){0};
	else if (self.position.offset != 0 && self.position.offset < c->facts->offset &&
		 node_is_replica(&c->nodes[0]))
		self.position.offset = c->facts->offset; /* it has grown since the report */
	return self;
}

bool
witness_tell(struct cluster *c, uint32_t node, enum module_type type, uint64_t number,
	     struct effects *out)
{
	struct witness self = witness_of_self(c);
	uint8_t payload[FIXED_LEN + ROSTER_TEXT_MAX];
	store_be64(payload, number);
	store_be64(payload + 8, self.position.epoch);
	store_be64(payload + 16, self.position.offset);
	payload[24] = self.whole;
	size_t len =
		FIXED_LEN +
		(self.saved_roster.exists ? roster_format(&self.saved_roster, payload + 25) : 0);
	return emit_module(c, out, node, type, (struct span){payload, len});
}

bool
witness_read(const struct cluster *c, uint32_t sender, struct span payload, uint64_t *number,
	     struct witness *witness)
{
	if (payload.len < FIXED_LEN)
		return false;
	*number = load_be64(payload.at);
	*witness = (struct witness){
		.id = c->nodes[sender].id,
		.position = {load_be64(payload.at + 8), load_be64(payload.at + 16)},
		.whole = payload.at[24] != 0,
	};
	struct span saved = {payload.at + FIXED_LEN, payload.len - FIXED_LEN};
	return saved.len == 0 || roster_parse(saved, &witness->saved_roster);
}
