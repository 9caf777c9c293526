/* tests/sim/cluster/check.h - what must hold in every run: one checker per promise, each in a file
 * of its own.
 *
 *     check_votes      K1   a voter votes at most once per epoch, also across restarts, and only if
 *                           all rules for a vote hold
 *     check_wins       K2   the winner of an epoch has votes of that epoch from a majority of
 *                           distinct voters; no other node wins it
 *     check_slots      K3   at most one node claims a slot with the same configuration epoch
 *     check_epochs     K4   epochs never decrease, also across restarts; in a collision only the
 *                           node with the smaller id, or the other's successor, takes a new one
 *     check_disk       K5   what a peer sees is already on disk
 *     check_failure    K6   FAIL by quorum needs reports of distinct voting primaries, none older
 *                           than two node timeouts
 *     check_bids       K7   a replica starts no election with old data, or for a primary that has
 *                           not failed
 *     check_links      K8   a node has at most one link in each direction with a peer, and keeps no
 *                           others open
 *     check_chains     K9   no node follows itself, and none follows a replica for long
 *     check_agreement  K10  some time after the last fault all nodes agree on slots, roles and
 *                           health (liveness)
 *     check_replies    K11  CLUSTER SLOTS changes only if the version of the view does
 *     check_restarts   K12  a node that cannot serve is silent
 *                      K13  a restarted primary does not wipe a replica that has more
 *     check_quick      K14  a quick election needs a notice of the primary's crash, or a quorum of
 *                           confirmations
 *                      K15  after a notice, only a replica that has its offset stands early
 *                      K16  a quick election sets FAIL only after it is won
 *                      K17  a primary answers no client once a replica has won by its silence
 *     trials           K18  one cut pair of nodes, resets and pauses below D/2 start no quick
 *                           election, and stop no primary for long
 *                      K19  with healthy peers, a win follows a crash within three round trips and
 *                           three saves, and the loss of a host D later; no node sees the
 *                           cluster down
 *
 * Checkers see only what W3 (world.h) allows. A violation ends the run, unless it has an
 * exemption (exemption.h).
 */
#pragma once
#include "tests/sim/cluster/world.h"

#define AGREEMENT_MS(timeout_ms)                                                                   \
	(20 * (timeout_ms) + 30000) /* K10; about 10 s was the longest in 10,000 seeds */

struct checker {
	const char *name;
	/* The state is a zeroed array with so many bytes for each host, or else what init()
	 * returns. */
	size_t host_size;
	void *(*init)(const struct world *w);
	void (*free)(void *state);
	void (*boot)(void *state, struct world *w, const struct host *h);
	/* Called when a frame is sent. after: the state number that it waited for; 0: none. to:
	 * HOST_NONE if the connection has ended. */
	void (*send)(void *state, struct world *w, const struct host *h,
		     const struct bus_head *head, uint64_t after, uint32_t to);
	/* Called before h receives a frame. */
	void (*receive)(void *state, struct world *w, const struct host *h, const struct host *from,
			const struct bus_msg *msg);
	/* Called before h receives a notice. from: HOST_NONE if no keeper has sent it. */
	void (*notice)(void *state, struct world *w, const struct host *h, uint32_t from,
		       const struct notice *notice);
	void (*trace)(void *state, struct world *w, const struct host *h,
		      const struct effect *effect);
	void (*persisted)(void *state, struct world *w, const struct host *h);
	/* Called before a full sync replaces the data of h. */
	void (*full_sync)(void *state, struct world *w, const struct host *h,
			  const struct host *primary);
	/* Called when all effects of a step have run. */
	void (*stepped)(void *state, struct world *w, const struct host *h);
};

extern const struct checker check_votes, check_wins, check_slots, check_epochs, check_disk,
	check_failure, check_bids, check_links, check_chains, check_replies, check_restarts,
	check_quick;

void check_init(struct world *w);
void check_free(struct world *w);
void check_boot(struct world *w, const struct host *h);
void check_send(struct world *w, const struct host *h, const struct bus_head *head, uint64_t after,
		uint32_t to);
void check_receive(struct world *w, const struct host *h, const struct host *from,
		   const struct bus_msg *msg);
void check_notice(struct world *w, const struct host *h, uint32_t from,
		  const struct notice *notice);
void check_trace(struct world *w, const struct host *h, const struct effect *effect);
void check_persisted(struct world *w, const struct host *h);
void check_full_sync(struct world *w, const struct host *h, const struct host *primary);
void check_stepped(struct world *w, const struct host *h);

/* check_agreement.c: returns NULL if all nodes agree, else what is wrong. text: memory for that,
 * WORLD_TEXT_MAX bytes. */
const char *check_disagreement(const struct world *w, char *text);
bool check_agreed(struct world *w); /* for world_run_until() */
