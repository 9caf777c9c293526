/* tests/sim/cluster/operator.h - commands that a person, a tool or a script gives to
 * running nodes, well or badly timed. */
#pragma once

struct world;

/* Each picks its nodes at random, from the seed. A node may refuse the command. */
void operator_failover(struct world *w);
void operator_force(struct world *w);
void operator_takeover(struct world *w);
void operator_replicate(struct world *w);
void operator_move_slot(struct world *w);
/* Gives all slots of one primary to another, which it then replicates and which may soon die. */
void operator_merge(struct world *w);
void operator_bump(struct world *w);
void operator_meet_self(struct world *w);
void operator_forget(struct world *w);
void operator_reset(struct world *w);
/* As redis-cli --cluster fix: assigns slots without an owner. A slot loses its owner if that is
 * itself replaced before other nodes learn of it. */
void operator_fix(struct world *w);
/* Makes all nodes forget ids that no host has and meet hosts that they do not know, and gives a
 * primary to replicas without one. Nodes also meet hosts whose address has changed. */
void operator_repair(struct world *w);
