/* cluster/slots/agreement.h - finds out whether another node has saved the same owners as we know,
 * for the slots that an atomic migration hands over (RULES.md "Atomic migration").
 *
 * A header shows the slots of its sender's shard as they are on its disk. A node that agrees will
 * therefore neither claim a slot that has left its shard, nor omit one that has come, whether it
 * restarts or is elected.
 */
#pragma once
#include <stdint.h>

struct bus_head;
struct cluster;
struct effects;
struct received;

/* Asks a node, which may be ourselves. If it agrees, its agreed_ms becomes the time of asking. */
void agreement_probe(struct cluster *c, uint32_t node, struct effects *out);
/* Takes the PONG on an outbound link, after its claims. A node that disagrees gets an UPDATE,
 * because it may be unable to hear the owner. */
void agreement_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head,
		       struct effects *out);
/* A member that asks for consent may have missed a whole migration, and needs no voter. So it is
 * told the owners that its header contradicts, ahead of our consent. */
void agreement_on_ask(struct cluster *c, const struct received *m, struct effects *out);
