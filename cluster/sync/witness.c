/* cluster/sync/witness.c - this node as a witness, and witnesses on the bus. */
#include "cluster/sync/witness.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"

static_assert(offsetof(struct module_witness, roster) + ROSTER_TEXT_MAX <= MODULE_PAYLOAD_MAX,
	      "a witness fits into a message");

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
	uint8_t roster[ROSTER_TEXT_MAX];
	size_t len = self.saved_roster.exists ? roster_format(&self.saved_roster, roster) : 0;
	struct module_witness said = {
		number, self.position.epoch, self.position.offset, self.whole, {roster, len}};
	return emit_module(c, out, node, &(struct module_msg){type, .witness = said});
}

bool
witness_read(struct cluster *c, const struct received *m, struct witness *witness,
	     struct effects *out)
{
	const struct module_witness *said = &m->body.witness;
	*witness = (struct witness){
		.id = c->nodes[m->sender].id,
		.position = {said->position_epoch, said->position_offset},
		.whole = said->whole != 0,
	};
	if (said->roster.len == 0 || roster_parse(said->roster, &witness->saved_roster))
		return true;
	emit_trace(c, out, TRACE_CONSENT_REFUSED, m->sender, CONSENT_MALFORMED);
	return false;
}
