/* tests/sim/node/chaos/copies.h - follows which nodes have each write and each slot.
 *
 * It reads the nodes' memory after each turn, but only what GET, ROLE, CLUSTER NODES and the lists
 * of migrations would show. That serves to aim faults, and to check the conditions of an excuse,
 * such as "the replica had not received it". Whether a write is lost is decided by clients alone.
 */
#pragma once
#include "tests/sim/node/chaos/clients.h"

/* The copies of one write. */
struct copies {
	unsigned holders;   /* running nodes that have it */
	unsigned ended;     /* nodes that ended with it, and have not got it again */
	unsigned discarded; /* nodes that deleted it in this round, and have not got it again */
	unsigned passed_on; /* those of them that belonged to another shard than the owner then */
	unsigned outdated;  /* nodes that have it from a file of the time before the slot left */
	unsigned reloaded;  /* nodes that have served with it after a restart, and ended again */
	unsigned owner;     /* the last node that began to serve it */
	unsigned earlier_owner; /* the one before that in this round, or NOBODY */
	uint64_t owner_us;      /* when the owner followed that one */
	uint64_t got_us[WORLD_HOSTS_MAX];
	uint64_t ended_us[WORLD_HOSTS_MAX]; /* when a process last ended with it */
	uint64_t discarded_us[WORLD_HOSTS_MAX];
};

/* A replica's link, from the end of its sync. */
struct replica_link_facts {
	unsigned primary;
	uint64_t up_us, down_us; /* the latter is 0 while it is up */
	uint64_t booted_us;      /* the start of the primary's process */
};

struct node_facts {
	unsigned primary;     /* that it follows or last followed; itself, if it is one */
	unsigned replaced;    /* the primary that it has replaced in this round, or NOBODY */
	unsigned synced_with; /* the primary of its last link in this process, or NOBODY */
	unsigned siblings;    /* its shard when the round began */
	unsigned members;     /* the same without spares */
	uint64_t epoch;       /* its config epoch when it last gained a slot or answered a client */
	uint64_t loading_us;  /* when it was last seen loading its files */
	bool is_linked, has_slots;
	bool has_begun_as_primary; /* this round */
	bool has_led;              /* it has been a primary since that link */
	bool won_unlike_stock; /* it has replaced its primary for a cause that stock nodes lack */
	bool won_by_timeout;   /* it has done so after the node timeout */
	bool has_served;       /* this process has answered a client */
	struct replica_link_facts link, earlier_link; /* of this process */
	unsigned owned, open, moving; /* sets of slots. The first outlasts the process. */
	uint64_t served_us[SLOTS];    /* when it last answered a client */
	uint64_t owned_us[SLOTS];     /* since when */
};

extern struct node_facts facts[WORLD_HOSTS_MAX];

void copies_begin(void);
void copies_begin_round(void);
/* This is host.after_turn. */
void copies_follow(struct host *host);
void copies_note_epoch(unsigned node);
/* Call this when the node's process has ended. */
void copies_note_end(unsigned node);
/* Looks at the slot now. A write to a primary without a stream is not noticed otherwise. */
void copies_refresh(unsigned slot);
const struct copies *copies_of(unsigned slot, unsigned write);
/* Returns the node that has taken the slot last of those that claim it, or NOBODY. */
unsigned copies_owner(unsigned slot);
/* Returns the nodes whose primary is that of this node. */
unsigned copies_shard(unsigned node);
unsigned copies_primaries(void);
/* Returns the primaries that have slots. */
unsigned copies_voters(void);
/* Returns the nodes that had all data of their shard when the round began. */
unsigned copies_complete(void);
unsigned copies_running(void);
/* Returns the node's shard without its spares. */
unsigned copies_members(unsigned node);
