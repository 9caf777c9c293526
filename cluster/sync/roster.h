/* cluster/sync/roster.h - who belongs to a shard with sync-replication, who may lead it next, and
 * how its members change (RULES.md "Roster change" and "Election by consent"). tests/model has the
 * model of these rules.
 *
 * A shard has up to three members: the primary and two replicas. A commit needs two of them, and so
 * does an election, so each election meets a node that knows of each commit.
 *
 * In a shard of two, the replica may go on alone, unless a tiebreak decides who may (RULES.md
 * "Tiebreak").
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"
#include "proto/bus/msg.h"

#define SYNC_SET_MAX    2
#define ROSTER_TEXT_MAX 200

struct sync_set {
	uint32_t count;
	struct node_id ids[SYNC_SET_MAX];
};

/* How much of its shard's history a node has: first by the epoch of its last record, then by its
 * offset. A primary that leads has all of its own epoch, whatever it appends later. */
#define SYNC_OFFSET_ALL UINT64_MAX
struct sync_position {
	uint64_t epoch, offset;
};

struct tiebreak { /* arbiter.h */
	struct node_id arbiter;
	uint64_t number; /* 0: there is none */
};

struct roster {
	/* A node has the roster's first record if its position is at least this. The first roster
	 * of an epoch has offset 0. */
	struct sync_position since;
	struct node_id primary;
	struct sync_set members;  /* the replicas among them */
	struct sync_set set;      /* the members whose ACK commits */
	struct tiebreak tiebreak; /* only with one replica */
	bool exists;
	bool pending; /* a member or a tiebreak is being added; the set is the one that stays */
};

/* What a node says of itself when it consents. */
struct witness {
	struct node_id id;
	struct sync_position position;
	struct roster saved_roster;
	bool whole;
	uint64_t tiebreak_won; /* its number; only the asker knows this, of itself */
};

enum roster_verdict {
	ROSTER_DENIED,
	ROSTER_CENSUS, /* no member has more than the asker, but all may have lost writes */
	ROSTER_PROOF,  /* the asker has every acknowledged write */
};

/* What a primary knows of arbiters (tiebreak.h). */
struct tiebreak_orders {
	struct tiebreak wanted; /* for a roster with one replica */
	uint64_t won;           /* the number of one that we have won, for lack of that replica */
	bool is_coming;         /* none is wanted yet, but one is being created */
	bool is_apart;          /* the wanted one is on the machine of neither member */
};

/* What a primary knows of its replicas. */
struct roster_links {
	struct sync_set keep_up, lag; /* members; those that lag have done so for T */
	struct sync_set leave;        /* members that were forgotten, or are not eligible */
	const struct node_id *spare;  /* one that could join, or NULL */
	bool committed;               /* the roster's first record is */
	struct tiebreak_orders tiebreaks;
};

bool sync_set_has(const struct sync_set *set, const struct node_id *id);
void sync_set_add(struct sync_set *set, const struct node_id *id);
struct sync_set sync_set_without(const struct sync_set *set, const struct node_id *id);
bool sync_set_equal(const struct sync_set *a, const struct sync_set *b);
bool sync_is_ahead(struct sync_position a, struct sync_position b);

bool roster_equal(const struct roster *a, const struct roster *b);
bool roster_names(const struct roster *roster, const struct node_id *id);
/* Returns whether a replica with this saved roster must save the roster of its last record
 * (RULES.md "Saved roster"). */
bool roster_replaces(const struct roster *roster, const struct roster *saved, bool whole);

/* Returns whether group[0] may lead with the consent of the others. If so, *first is its first
 * roster, without the epoch. */
enum roster_verdict roster_judge(const struct witness *const *group, uint32_t count,
				 struct roster *first);
/* Changes a primary's roster by one step, except for since. Returns false if none is due. */
bool roster_change(struct roster *roster, const struct roster_links *links);

/* The text is one word, for records, nodes.conf and the bus:
 *
 *     2,<epoch>,<offset>,<primary>[,<sign><member>]...[,<tiebreak>]
 *
 * The sign is + in the set, - outside it, and ? for the member that is being added. A tiebreak
 * is @<arbiter>:<number>, with ! for @ while it is being added. */
size_t roster_format(const struct roster *roster, uint8_t text[ROSTER_TEXT_MAX]);
/* Returns false, and leaves *roster alone, if the text is no roster. */
bool roster_parse(struct span text, struct roster *roster);
/* Likewise for nodes.conf, where an earlier release may have written 1 for 2. Such a text may have
 * an asterisk for the primary, which is then nobody. */
bool roster_parse_stored(struct span text, struct roster *roster);
