/* app/data/persist/pile.c - each lcore judges for itself in each turn, from shared counters. */
#include "app/data/persist/pile.h"

#include "app/data/persist/persist.h"
#include "proto/base/elapsed.h"

#define STALL_US UINT64_C(1000000)

static struct memory_use
use_now(const struct persist_lcore *l)
{
	struct memory_use use = {.keys = keyspace_used(server_keys(l->server)),
				 .buffers = atomic_load(&l->node->group->budget.snapshots)};
	l->node->hooks->describe_room(l->replication, &use);
	return use;
}

static struct allowance_facts
facts_of(const struct persist_lcore *l, uint64_t pile)
{
	const struct allocator *data = server_data_allocator(l->server);
	const struct overdraft *o = data->overdraft;
	struct allowance_facts f = {.pile = pile,
				    .at_cut = l->node->pile.at_cut,
				    .now = use_now(l),
				    .node_grows = true};
	if (o == NULL)
		return f;
	f.node_grows = o->node_grows;
	f.capacity = atomic_load(&o->capacity);
	f.overdraft_size = o->size;
	f.overdraft_used = atomic_load(&o->used);
	f.lacks_pages = f.overdraft_used > 0 || allocator_lack(data) > 0;
	return f;
}

void
pile_begin(struct persist_lcore *l, bool delays_writes)
{
	struct pile *pile = &l->node->pile;
	pile->at_cut = use_now(l);
	pile->delays_writes = delays_writes;
	atomic_store(&pile->is_given_up, false);
	pile_note_progress(l);
}

void
pile_note_progress(struct persist_lcore *l)
{
	atomic_store_explicit(&l->node->pile.moved_us, server_now_us(l->server),
			      memory_order_relaxed);
}

/* A snapshot goes first, since it may be all that keeps an export's changes from leaving. */
static void
give_up(struct persist_lcore *l, bool has_snapshot, const struct allowance_facts *f)
{
	struct persist *node = l->node;
	if (has_snapshot ? atomic_exchange(&node->pile.is_given_up, true)
			 : !atomic_exchange(&node->pile.has_export, false))
		return; /* another lcore or an earlier turn has done so */
	if (has_snapshot)
		snapshot_cancel(&node->snapshot);
	node->pile.given_up++;
	notes_add(l->notes, NOTE_WARNING,
		  "%s is given up: it holds %lu MB, and only %lu MB are left. The limit is set by "
		  "the free memory of the node",
		  !has_snapshot              ? "A slot migration that makes no progress"
		  : node->pile.delays_writes ? "A snapshot that makes no progress"
					     : "The snapshot of a slow replica or backup client",
		  f->pile >> 20, allowance_free_bytes(f) >> 20);
	for (unsigned i = 0; i < node->lcores; i++)
		idle_wake(&node->idles[i]);
}

bool
pile_limit(struct persist_lcore *l)
{
	const struct pile *pile = &l->node->pile;
	uint64_t bytes = snapshot_piled_bytes(l);
	if (bytes <= ALLOWANCE_LEAST)
		return false;
	const struct allowance_facts facts = facts_of(l, bytes);
	if (!allowance_is_exceeded(&facts))
		return false;
	bool has_snapshot = snapshot_is_under_way(&l->node->snapshot);
	if ((has_snapshot && !pile->delays_writes) ||
	    elapsed(atomic_load(&pile->moved_us), server_now_us(l->server)) > STALL_US)
		give_up(l, has_snapshot, &facts);
	return true;
}
