/* cluster/core/announce.h - what each peer is still to be told about us (RULES.md "Announcements").
 *
 *     c->broadcast --its save ends--> due for each node --a link, and room--> PONG, then FAIL
 *
 * No frame is kept. It is made from the durable state when it can be sent.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;

/* After so many frames the rest waits for 1 ms, so that packet buffers can come back. */
#define ANNOUNCE_FRAMES_MAX 512

enum announce_due {                /* bits of node.due */
		    DUE_STATE = 1, /* our role and claim, on the outbound link */
		    DUE_ANSWER =
			    2, /* the same on the inbound link, where an older PONG may be unread */
		    DUE_FAIL = 4, /* the FAIL of the primary that we have replaced */
};

struct announce {
	bool awaits_save;
	uint64_t first_save, last_save; /* that hold changes which are not due yet */
	uint64_t at_ms;                 /* when to send what is due; 0: no link can take any */
	uint32_t replaced;              /* the node that DUE_FAIL is about */
};

/* Our promotion has become durable. */
void announce_promotion(struct cluster *c);
/* Makes the FAIL of a node due, whose slots we have taken by a claim that is durable. */
void announce_replaced(struct cluster *c, uint32_t node);
/* Has announce_run() send what is due for this node, if its outbound link is up. */
void announce_resume(struct cluster *c, uint32_t node);
/* Takes the step's c->broadcast, and sends what is due. */
void announce_run(struct cluster *c, struct effects *out);
/* Returns when announce_run() is due, or UINT64_MAX. */
uint64_t announce_next_at(const struct cluster *c);
