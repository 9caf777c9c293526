/* app/node/keeper/keeper_duty.h - what the keeper (app/sys/process/keeper.h) does when the node has
 * ended: it runs keeper_steps.h, and gives up the node's files and keys. After an orderly stop it
 * closes a virtual port and ends EAL in the node's place. The main lcore calls these functions.
 */
#pragma once
#include "app/sys/process/keeper.h"

struct local_node;

struct keeper_duty { /* all zero at first; it must not move */
	struct keeper keeper;
	struct keeper_steps *steps; /* NULL: there is no keeper */
	struct port *port;
	struct repl *repl;
	const struct stream_memory *backlog; /* NULL: neither it nor the keys are to be freed */
	const _Atomic bool *has_successor;   /* NULL: the port is no card, or the node is gone */
	bool closes_port;
};

/* Starts the keeper, unless keeper-timeout is 0. If that fails, the node runs without one. */
void keeper_duty_begin(struct keeper_duty *duty, struct local_node *node);
/* Call it before node_destroy(). exits: the node has stopped as asked, and the process is about to
 * exit. Returns true if the port, EAL and this struct now belong to the keeper. */
bool keeper_duty_hand_over(struct keeper_duty *duty, bool exits);
