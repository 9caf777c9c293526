/* cluster/slots/stale_marks.h - a replica closes the slots that its primary no longer has open
 * (RULES.md "Open slots and failovers").
 *
 * A primary records no SETSLOT while its replicas are offline, and a replica can crash before it
 * has saved one. So a replica can miss the end of a move, and would open the slot again when it
 * takes over. A primary without open slots says so when it answers a PING of its replica.
 */
#pragma once
#include <stdint.h>

struct bus_head;
struct cluster;

struct stale_marks {
	uint64_t setslot_ms;    /* when the last SETSLOT came */
	uint64_t setslot_bound; /* it ends at or before this offset of the stream */
};

void stale_marks_on_setslot(struct cluster *c);
/* Returns whether our answer to this node may say that no slot is open. */
bool stale_marks_may_close(const struct cluster *c, uint32_t node);
/* Takes the answer to our PING, after its claim. */
void stale_marks_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head);
