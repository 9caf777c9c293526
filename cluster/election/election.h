/* cluster/election/election.h - a replica's bid to replace its primary, whatever the cause.
 *
 *     IDLE --a cause--> WAITING --its turn--> ASKING --a quorum--> primary (claim.h), IDLE
 *       ^--------- timeout, epoch lost, cause gone, role changed -------'
 *
 * - Rule "Majority of one epoch". A replica wins epoch E only with grants for E from a majority of
 *   distinct voters: votes are a set bound to an epoch, not a counter, so that a late, repeated
 *   or older grant cannot add up (RULES.md "Counting votes" and "Distinct votes").
 * - Rule "Save before asking". The request for votes leaves when its epoch is on disk, and messages
 *   that reveal a win leave when the win is (persist.h).
 * - Rule "A candidate's own vote". A candidate has voted for itself in the epoch that it asks for,
 *   so the winner of E is never part of another majority for E.
 * - Rule "Reset of an attempt". A new primary, a new manual failover or a win resets the attempt
 *   (RULES.md "Election delay", Valkey 8.1).
 * - Rule "No delay for the best". The best replica does not wait: it has data, and every sibling
 *   has shown since the primary's end that it is not ahead. After a FAIL the others keep Redis's
 *   delays, or they would overtake a better stock sibling. So does one whose primary has sent it
 *   something since. That request is not forced, because the voters may have cleared the FAIL.
 * - Rule "Repeated requests". Voters that have not replied are asked again within the attempt, so
 *   that a temporary refusal or a lost frame does not cost a whole attempt.
 * - Rule "Backoff after a collision". Each shard asks in epochs of its own. When another node
 *   reaches our epoch, the attempt ends after a random time that doubles each time. That time is
 *   long if we can still win, or if a new request would disturb the other one. An attempt that
 *   lacks only consent ends if that node is a sibling, and has stopped asking.
 * - Rule "Shards take turns". If voters that lock are needed, shards go one at a time. They ask for
 *   the same epoch, and at first only one voter, whose refusal locks nothing. None asks while an
 *   election is open.
 * Without fast_election, the last four rules apply only to elections on evidence (quick.h).
 * See also RULES.md "Failover".
 */
#pragma once
#include <stdint.h>

#include "cluster/election/electorate.h"

struct cluster;
struct effects;
struct bus_head;
struct node;

#define ELECTION_TIMEOUT_MS      2000 /* RULES.md "Constants": max(2T, 2 s) */
#define ELECTION_FAST_TIMEOUT_MS 1000 /* fast_election: max(2T, 1 s), retry at once */
#define ELECTION_DELAY_MS        500  /* so that FAIL spreads first (RULES.md "Election delay") */
#define ELECTION_JITTER_MS       500
#define ELECTION_RANK_MS         1000
#define ELECTION_FAST_RANK_MS    20 /* per rank of the shard, without epochs of its own */
#define ELECTION_FAST_AGAIN_MS   50 /* before voters are asked again; it doubles */
#define ELECTION_AGAIN_MS_MAX    1000
#define ELECTION_YIELD_MS        1500 /* after each request of a sibling, if we stand early */
#define ELECTION_COLLISION_MS    100  /* the least short backoff after a collision */
#define ELECTION_PATIENCE_MS     1000 /* the least long one; the longest wait for our turn */

enum failover_cause {
	FAILOVER_NO_CAUSE,
	FAILOVER_CRASH_NOTICE,
	FAILOVER_CONFIRMED_SILENCE,
	FAILOVER_NODE_TIMEOUT,
	FAILOVER_RESTART_HANDOVER,
	FAILOVER_SHUTDOWN_HANDOVER,
	FAILOVER_MANUAL,
	FAILOVER_FORCED,
	FAILOVER_TAKEOVER,   /* this needs no election */
	FAILOVER_DISK_ERROR, /* the primary refuses writes because of its disk */
	FAILOVER_RECOVERY,   /* a synchronous shard has no primary that leads */
	FAILOVER_FAILBACK,
	FAILOVER_CAUSE_COUNT,
};

enum election_state { ELECTION_IDLE, ELECTION_WAITING, ELECTION_ASKING };

/* Why a replica does not start an election (RULES.md "Who may ask for votes" and
 * "Age of the data"). */
enum election_refusal : uint8_t {
	ELECTION_ALLOWED,
	ELECTION_NOT_A_REPLICA,
	ELECTION_PRIMARY_UNKNOWN,
	ELECTION_PRIMARY_ALIVE,
	/* It serves no slot, and does not yield (restart.h "Primary without slots"). */
	ELECTION_PRIMARY_EMPTY,
	ELECTION_SWITCHED_OFF, /* cluster-replica-no-failover */
	ELECTION_NEVER_SYNCED, /* we hold no whole data set of its shard */
	ELECTION_DATA_TOO_OLD,
	ELECTION_DATA_STALLED, /* we cannot serve (facts.data_alive) */
	/*
			 * A full sync has replaced only part of the keys. This stops manual
			 * failovers too.
			 */
	ELECTION_LOADING,
	ELECTION_NOT_WHOLE,  /* sync-replication: we may have lost acknowledged writes */
	ELECTION_NOT_IN_SET, /* sync-replication: our ACKs do not commit */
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
	enum failover_cause cause;   /* of the latest attempt */
	uint64_t began_ms, delay_ms; /* WAITING: since when, and how long without the rank */
	uint64_t epoch;              /* asked for; 0 unless ASKING */
	struct voter_set votes;
	uint64_t start_at_ms;  /* of the last attempt, the base of timeout and retry; 0: none yet */
	uint64_t again_at_ms;  /* ASKING: when to repeat the request */
	uint64_t overtaken_ms; /* when another node reached our epoch; 0: none has */
	bool is_split, is_outbid; /* a rival asks for our epoch; a sibling asks for a later one */
	uint32_t collisions, chance; /* attempts that ended so; percent added to this one's time */
	uint64_t opened_ms;  /* when another node began the current epoch; 0: it has been won */
	bool waives_votes;   /* ASKING: consent alone will do (term.h) */
	bool best;           /* no sibling is ahead, so we ask without delay */
	uint64_t lost_epoch; /* another node has won it; 0 once that is traced */
	uint32_t rank;
	enum election_refusal refused; /* what was traced last */
};

const char *election_refusal_name(enum election_refusal refusal);
const char *vote_ignored_name(enum vote_ignored ignored);

/*
 * Decides whether we may start an election, and changes nothing. manual overrides the age of our
 * data and cluster-replica-no-failover (RULES.md "Who may ask for votes").
 */
enum election_refusal election_decide(const struct cluster *c, bool manual);
/* Returns whether we are a replica whose data is complete, but too old for an election. */
bool election_data_is_too_old(const struct cluster *c);
/* Returns whether we may yet replace the primary that our frames name. */
bool election_is_pending(const struct cluster *c);
/* Returns until when we leave the election to a sibling, beyond our rank; 0: we do not. */
uint64_t election_yields_until(const struct cluster *c);
/* Returns how many siblings are ahead, or level and have a smaller id (RULES.md "Replica rank").
 * Without data we rank behind all of them. */
uint32_t election_rank(const struct cluster *c);
/* Returns how many failed shards hold their elections before ours (RULES.md
 * "Rank of the shard"). */
uint32_t election_shard_rank(const struct cluster *c);
/* These return how long an attempt lasts, and how long after its start the next may begin. */
uint64_t election_timeout_ms(const struct cluster *c);
uint64_t election_retry_ms(const struct cluster *c);
/* Repeats our vote request to a node whose link came up during the election. */
void election_ask_again(struct cluster *c, uint32_t node, struct effects *out);
/* Does what is due: schedules an election, updates our rank, asks for votes, expires or wins. */
void election_run(struct cluster *c, struct effects *out);
uint64_t election_next_at(const struct cluster *c);
/* Abandons the attempt, so that the next one need not wait (rule "Reset of an attempt"). */
void election_reset(struct cluster *c);
/* Abandons the attempt in favour of another node. The next one waits as after a defeat. */
void election_give_up(struct cluster *c);
/* Counts a FAILOVER_AUTH_ACK, or returns why it is ignored. */
enum vote_ignored election_on_vote(struct cluster *c, uint32_t voter, const struct bus_head *head,
				   struct effects *out);
/*
 * Restarts our election at once if a peer's config epoch has reached the one that we ask for,
 * unless we can still win (Valkey 8.1, RULES.md "Winning").
 */
void election_on_epoch(struct cluster *c, uint64_t config_epoch);
/* Notes another replica's request for votes in this epoch (rule "Backoff after a collision"). */
void election_on_rival(struct cluster *c, uint32_t rival, uint64_t epoch);
/* Makes us primary with our primary's slots, after a win or a TAKEOVER (RULES.md "Winning"). We
 * must be a replica whose primary is known. */
void election_take_over(struct cluster *c, uint64_t epoch, struct effects *out);
/* Takes over in the epoch of our election. The gate calls this (consent.h). */
void election_win(struct cluster *c, struct effects *out);
uint32_t election_votes_needed(const struct cluster *c);
