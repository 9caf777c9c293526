/* cluster/election.h - a replica's bid to replace its failed primary.
 *
 *     IDLE --primary FAIL--> WAITING --start_at_ms--> ASKING --quorum--> won: primary, IDLE
 *       ^--------------- auth timeout, primary back, role changed -----------'
 *
 * L1  A replica wins epoch E only with grants for E from a majority of distinct voters: votes
 *     are a set bound to an epoch, not a counter, so that a late, repeated or older grant cannot
 *     add up (RULES.md A33, E2 13).
 * L2  The request for votes leaves when its epoch is on disk, and messages that reveal a win leave
 *     when the win is (persist.h).
 * L3  A candidate has voted for itself in the epoch that it asks for, so the winner of E is never
 *     part of another majority for E.
 * L4  A new primary, a new manual failover or a win resets the attempt (RULES.md A28, Valkey 8.1).
 * L5  With fast_election the best replica does not wait: it has data, and every sibling has shown
 *     since the FAIL that it is not ahead. Other replicas keep Redis's delays, or they would
 *     overtake a better stock sibling. Only a manual failover and a quick election (quick.h) carry
 *     FORCEACK: our FAIL may be one that the voters have cleared, because the primary is back. A
 *     replica whose primary has sent it something since the FAIL keeps the delay too.
 * L6  With fast_election, voters that have not replied are asked again within the attempt, so that
 *     a temporary refusal or a lost frame does not cost a whole attempt. A node that has voted
 *     refuses the repeated request, so L1 and L3 stand.
 * L7  Without a random delay, the best replicas of two shards may split the votes of one epoch. So
 *     they go by the rank of their shards, and one that hears a rival ends its attempt early, after
 *     a random time that doubles with each collision.
 * RULES.md A26 to A31, A33, A34.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "cluster/cluster.h"

struct cluster;
struct effects;
struct bus_head;
struct node;

#define ELECTION_TIMEOUT_MS      2000 /* RULES.md J: max(2T, 2 s) */
#define ELECTION_FAST_TIMEOUT_MS 1000 /* fast_election: max(2T, 1 s), retry at once */
#define ELECTION_DELAY_MS        500  /* so that FAIL spreads first (RULES.md A28) */
#define ELECTION_JITTER_MS       500
#define ELECTION_RANK_MS         1000
#define ELECTION_SHARD_RANK_MS   500 /* RULES.md A30 */
#define ELECTION_FAST_RANK_MS    20  /* L7: per rank of the shard */
#define ELECTION_FAST_AGAIN_MS   50  /* L6: the first pause; it doubles */
#define ELECTION_COLLISION_MS    100 /* L7: the least time left after the first collision */
#define ELECTION_COLLISIONS_MAX  8   /* L7: that time doubles at most so often */

/* This has a bit for each index in the view. The epoch of the votes is in struct election. */
struct voter_set {
	uint32_t count;
	uint64_t bits[CLUSTER_NODES_MAX / 64];
};

enum election_state { ELECTION_IDLE, ELECTION_WAITING, ELECTION_ASKING };

/* Why a replica does not start an election (RULES.md A26, A27). */
enum election_refusal {
	ELECTION_ALLOWED,
	ELECTION_NOT_A_REPLICA,
	ELECTION_PRIMARY_UNKNOWN,
	ELECTION_PRIMARY_ALIVE,
	ELECTION_PRIMARY_EMPTY, /* it serves no slot, and does not yield (restart.h Y8) */
	ELECTION_SWITCHED_OFF,  /* cluster-replica-no-failover */
	ELECTION_NEVER_SYNCED,  /* we hold no whole data set of its shard */
	ELECTION_DATA_TOO_OLD,
	ELECTION_DATA_STALLED, /* we cannot serve (facts.data_alive) */
	/*
			 * A full sync has replaced only part of the keys. This stops manual
			 * failovers too.
			 */
	ELECTION_LOADING,
	ELECTION_NOT_WHOLE,  /* sync-replication: RULES.md S8 */
	ELECTION_NOT_IN_SET, /* sync-replication: RULES.md S4 */
	ELECTION_REFUSAL_COUNT,
};

/* What became of a FAILOVER_AUTH_ACK. */
enum vote_ignored {
	VOTE_COUNTED,
	VOTE_NOT_ASKING,
	VOTE_NOT_A_VOTER,
	VOTE_OTHER_EPOCH,
	VOTE_REPEATED,
	VOTE_IGNORED_COUNT,
};

struct election {
	enum election_state state;
	uint64_t epoch; /* asked for; 0 unless ASKING */
	struct voter_set votes;
	uint64_t start_at_ms; /* of the last attempt, the base of timeout and retry; 0: none yet */
	uint64_t again_at_ms; /* fast_election, ASKING: when to repeat the request */
	uint64_t end_at_ms;   /* L7, ASKING: when to give up after a collision; 0: none */
	uint32_t collisions;
	bool best;           /* L5 */
	uint64_t lost_epoch; /* another node has won it; 0 once that is traced */
	uint32_t rank, shard_rank;
	uint8_t refused; /* the enum election_refusal that was traced last */
};

const char *election_refusal_name(enum election_refusal refusal);
const char *vote_ignored_name(enum vote_ignored ignored);

bool voter_set_has(const struct voter_set *votes, uint32_t voter);
/* The voter must not be in the set yet. */
void voter_set_add(struct voter_set *votes, uint32_t voter);
/* Removes the vote of a node that leaves the view. */
void voter_set_drop(struct voter_set *votes, uint32_t voter);
/*
 * Decides whether we may start an election, and changes nothing. manual overrides the age of our
 * data and cluster-replica-no-failover (RULES.md A26).
 */
enum election_refusal election_decide(const struct cluster *c, bool manual);
/* Returns whether we are a replica whose data is complete, but too old for an election. */
bool election_data_is_too_old(const struct cluster *c);
/* Returns whether the node is a sibling that may stand. */
bool election_is_rival(const struct cluster *c, const struct node *n);
/* Pings those siblings. They need our offset for their ranks, and their PONGs bring us theirs. */
void election_ping_rivals(struct cluster *c, struct effects *out);
/* Returns how many siblings have a greater offset, or ours and a smaller id (RULES.md A29). Without
 * data we rank behind all of them. */
uint32_t election_rank(const struct cluster *c);
/* Returns how many failed shards hold their elections before ours (RULES.md A30). */
uint32_t election_shard_rank(const struct cluster *c);
/* These return how long an attempt lasts, and how long after its start the next may begin. */
uint64_t election_timeout_ms(const struct cluster *c);
uint64_t election_retry_ms(const struct cluster *c);
/* Repeats our vote request to a node whose link came up during the election. */
void election_ask_again(struct cluster *c, uint32_t node, struct effects *out);
/* Does what is due: schedules an election, updates our rank, asks for votes, expires or wins. */
void election_run(struct cluster *c, struct effects *out);
/* Abandons the attempt, so that the next one need not wait (L4). */
void election_reset(struct cluster *c);
/* Abandons the attempt in favour of another node. The next one waits as after a defeat. */
void election_give_up(struct cluster *c);
/* Counts a FAILOVER_AUTH_ACK, or returns why it is ignored. */
enum vote_ignored election_on_vote(struct cluster *c, uint32_t voter, const struct bus_head *head,
				   struct effects *out);
/*
 * Restarts our election at once if a peer's config epoch has reached the one that we ask for,
 * because that peer has won it (Valkey 8.1, RULES.md A34).
 */
void election_on_epoch(struct cluster *c, uint64_t config_epoch);
/* Notes another replica's request for votes in this epoch (L7). */
void election_on_rival(struct cluster *c, uint64_t epoch);
/* Makes us primary with our primary's slots, after a win or a TAKEOVER (RULES.md A34). We must be a
 * replica whose primary is known. */
void election_take_over(struct cluster *c, uint64_t epoch, struct effects *out);
/* Takes over in the epoch of our election. The gate calls this (consent.h). */
void election_win(struct cluster *c, struct effects *out);
uint32_t election_votes_needed(const struct cluster *c);
