/* cluster/slots/internal.h - what the files that implement slots.h share. */
#pragma once
#include "cluster/core/view.h"

struct taking { /* what one claim took */
	uint32_t from_mine, claimed;
	struct slot_bitmap dirty, unmoved; /* we drop their keys; we keep them */
	bool has_keys;                     /* a bit of those two is set */
	bool is_failover; /* the marks of the claimant's predecessor now name the claimant */
	bool imports;     /* an import was open before the claim, or the claim has reopened one */
	bool guards;      /* our synchronous shard keeps keys that it was not giving away */
};

static inline bool
is_offered(const struct cluster *c, unsigned slot)
{
	const struct cluster_facts *facts = c->facts;
	return facts->is_given != NULL && facts->is_given(facts->given_owner, slot);
}

static inline bool
is_taken(const struct cluster *c, unsigned slot)
{
	const struct cluster_facts *facts = c->facts;
	return facts->is_taken != NULL && facts->is_taken(facts->given_owner, slot);
}

/* Returns whether an atomic migration is handing any slot over to our shard. */
bool slots_are_arriving(const struct cluster *c);
/* Gives a slot to the node whose claim has won. mine is our shard's primary. */
void ownership_take(struct cluster *c, uint16_t slot, uint32_t node, uint32_t mine,
		    struct taking *taking);
/* Ends a claim: follows another node if it has taken our last slot, or drops the lost keys. */
void last_slot_settle(struct cluster *c, uint32_t node, const struct taking *taking,
		      struct effects *out);
void last_slot_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head);
void update_send(struct cluster *c, uint32_t sender, const struct bus_head *head,
		 struct effects *out);
/* Takes the word of a primary itself on the slots that only a third node has said are its own. */
void update_check_hearsay(struct cluster *c, uint32_t owner, const struct slot_bitmap *claimed);
void update_ask_source(struct cluster *c, uint16_t slot, uint32_t source);
