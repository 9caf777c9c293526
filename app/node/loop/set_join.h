/* app/node/loop/set_join.h - founds and joins a replica set, by the commands that an operator would
 * send: CLUSTER ADDSLOTSRANGE, MEET, REPLICATE and FORGET. app/data/repl/set/plan.h decides.
 *
 * - A new node surveys the listed addresses until it can join a primary.
 * - A primary with a lease forgets each node at whose address another one answers. That is a member
 *   which has lost its folder, and whose place in the roster the new node needs.
 * - A member that was forgotten, as while its volume was missing, meets the others again.
 * - If the list has host names, each member announces its own, and nodes.conf keeps them. A member
 *   that has no link to another one looks that name up, and dials a new address. The saved address
 *   stays until the name leads elsewhere, so a set does not need DNS to run or to restart.
 * Control lcore only.
 */
#pragma once
#include "app/data/repl/set/member.h"

struct cluster_node;
struct config;
struct resp_writer;

struct set_join {
	struct cluster_node *cluster;
	struct repl *repl; /* NULL: the node is in no set */
	const struct config *config;
	uint64_t look_at_us;
	uint64_t surveys_asked, surveys_taken;
	uint64_t init_survey; /* the one for which CLUSTER INIT waits; 0: none */
	struct set_plan plan; /* from the last survey */
	uint64_t forgetters;  /* at the last look, as surveyor.whom */
	/* For each listed name: where its member last had a link, or was last looked for. */
	struct address tried[SET_MEMBERS];
};

enum set_init {
	SET_INIT_WAITS,   /* call again in a later turn */
	SET_INIT_REFUSED, /* the error has been written */
	SET_INIT_DONE,    /* the node has all slots, but has not saved that yet */
};

/* Call this once a turn, before set_join_init(). */
void set_join_turn(struct set_join *join, uint64_t now_us);
/* Runs CLUSTER INIT. It decides by a survey that begins after the first call. */
enum set_init set_join_init(struct set_join *join, struct resp_writer *w);
