/* tests/model/election.pml - the election of a shard without sync-replication (RULES.md "Granting a vote" and "Quick election").
 *
 * The primary P has crashed. Its replicas are the candidates 0 and 1, and candidate 2 is of another
 * shard. Two of three voters are a quorum. A candidate may ask for any epoch above its last one, so
 * nothing depends on how epochs are shared out. A message can arrive at any time, or never.
 *
 * OFF names the rule to leave out. MOVE adds a slot that leaves the shard, RETURN a restart of P,
 * and STOCK is the number of voters that give no late vote and accept no claim. ASKERS is the set
 * of candidates that ask.
 */
#define ONE_VOTE      1  /* a voter votes once in an epoch, also in a late one */
#define FLOOR         2  /* after a restart, all epochs up to its last vote are spent */
#define RISING        3  /* its votes for one shard have rising epochs */
#define STALE_CLAIM   4  /* it refuses the siblings of a winner that it knows */
#define SECOND_PHASE  5  /* a winner serves only when its claim is accepted */
#define NO_LATER_VOTE 6  /* a voter accepts only if it has voted for no later sibling */
#define NO_MEMORY     7  /* after a restart, any later vote may have been such a one */
#define CLAIM_ON_DISK 8  /* it accepts only a claim that it has saved */
#define STALE_SLOT    9  /* a late vote too is refused for a slot that has moved */
#define HEARD         10 /* a replica that hears P drops its evidence */
#define LAPSE         11 /* evidence that is not renewed lapses before P can serve */
#define RENEW         12 /* only voters that have not heard P renew it */
#define STANDS        13 /* P does not serve while a replica says that it stands */
#define WIN_IS_HEARD  14 /* a winner serves only when P can find no quorum that is unaware of it */
#define SEE_LATE_WIN  101
#define SEE_FOLLOWED  102
#define SEE_RETURN    103
#define RULE(rule) (OFF != rule)
#define SEE(goal)  assert(OFF != goal)

#define EPOCHS     3
#define BIT(n)     (1 << (n))
#define QUORUM(s)  ((s) == 3 || (s) >= 5)
#define IS_OURS(c) ((c) < 2)

mtype = {idle, asking, won, claimed, serving, following};

mtype state[3] = idle;
byte epoch[3], votes[3], accepts[2];
byte last_vote[3], spent[3], shard_vote[3], claim[3], saved_claim[3]; /* of each voter */
byte won_epochs, served_epoch, restarts;
byte knows_move, asked_after_move;              /* sets */
byte evidence = 3, fresh = 3, heard_p, cleared = 2; /* sets too */
bool p_runs, p_waited, p_serves, p_outbids;

#define MAY_STAND(c) (!IS_OURS(c) || (evidence & fresh & BIT(c)))
#define STANDING(c)  (state[c] != following && (MAY_STAND(c) || state[c] != idle))

#define ASK(c, e)                                                                                  \
	:: d_step { (state[c] == idle || state[c] == asking) && epoch[c] < e && MAY_STAND(c) &&    \
		    (ASKERS & BIT(c)) ->                                                           \
		state[c] = asking; epoch[c] = e; votes[c] = 0;                                     \
		asked_after_move = asked_after_move | (QUORUM(knows_move) -> BIT(c) : 0) }

#define VOTE(v, c)                                                                                 \
	:: d_step { state[c] == asking && !(votes[c] & BIT(v)) &&                                  \
		    (epoch[c] > last_vote[v] ||                                                    \
		     (v >= STOCK && (!RULE(ONE_VOTE) || !(spent[v] & BIT(epoch[c]))))) &&          \
		    (!IS_OURS(c) ||                                                                \
		     ((!RULE(RISING) || epoch[c] > shard_vote[v]) &&                               \
		      (!RULE(STALE_CLAIM) || claim[v] == 0) &&                                     \
		      (!(knows_move & BIT(v)) || (!RULE(STALE_SLOT) && epoch[c] < last_vote[v])))) -> \
		votes[c] = votes[c] | BIT(v); spent[v] = spent[v] | BIT(epoch[c]);                 \
		last_vote[v] = (epoch[c] > last_vote[v] -> epoch[c] : last_vote[v]);               \
		shard_vote[v] = (IS_OURS(c) -> epoch[c] : shard_vote[v]);                          \
		saved_claim[v] = claim[v] }

#define WIN(c)                                                                                     \
	:: d_step { state[c] == asking && QUORUM(votes[c]) && MAY_STAND(c) ->                      \
		assert(!(won_epochs & BIT(epoch[c])));                                             \
		assert(!IS_OURS(c) || served_epoch == 0 || epoch[c] < served_epoch);               \
		assert(!IS_OURS(c) || !p_serves);                                                  \
		assert(!IS_OURS(c) || !(asked_after_move & BIT(c)));                               \
		if :: IS_OURS(c) && state[2] == won && epoch[c] < epoch[2] -> SEE(SEE_LATE_WIN)    \
		   :: else fi;                                                                     \
		won_epochs = won_epochs | BIT(epoch[c]); state[c] = won; votes[c] = 0 }

#define IS_PUBLIC(c) (state[c] == claimed || state[c] == serving)
#define AWARE        ((claim[0] > 0) + 2 * (claim[1] > 0) + 4 * (claim[2] > 0))
#define HAS_WON(c)   (state[c] == won || IS_PUBLIC(c))

#define ACCEPT(v, c)                                                                               \
	:: d_step { IS_PUBLIC(c) && claim[v] < epoch[c] && !p_outbids -> claim[v] = epoch[c] }     \
	:: d_step { v >= STOCK && state[c] == claimed && claim[v] == epoch[c] &&                   \
		    (!RULE(NO_LATER_VOTE) || shard_vote[v] == epoch[c] ||                          \
		     last_vote[v] <= epoch[c] || (!RULE(NO_MEMORY) && shard_vote[v] == 0)) ->      \
		saved_claim[v] = (RULE(CLAIM_ON_DISK) -> claim[v] : saved_claim[v]);               \
		accepts[c] = accepts[c] | BIT(v) }

/* The save of a win is taken to end within P's wait for a silent replica. */
#define REPLICA(c)                                                                                 \
	:: d_step { state[c] == won -> state[c] = claimed }                                        \
	:: d_step { IS_PUBLIC(1 - c) && state[c] != following &&                                   \
		    (!HAS_WON(c) || epoch[c] < epoch[1 - c]) -> state[c] = following;              \
		epoch[c] = 0; votes[c] = 0; accepts[c] = 0 }                                       \
	:: d_step { state[c] == claimed && (!RULE(SECOND_PHASE) || QUORUM(accepts[c]) ||           \
					    state[1 - c] == following) &&                          \
		    (!RETURN || !RULE(WIN_IS_HEARD) || QUORUM(AWARE)) ->                           \
		assert(!p_outbids);                                                                \
		assert(served_epoch == 0 && (!HAS_WON(1 - c) || epoch[1 - c] < epoch[c]));         \
		if :: !QUORUM(accepts[c]) -> SEE(SEE_FOLLOWED) :: else fi;                         \
		state[c] = serving; served_epoch = epoch[c]; accepts[c] = 0 }                      \
	:: d_step { RETURN && c == 0 && (fresh & BIT(c)) -> fresh = fresh & ~BIT(c) }              \
	:: d_step { RETURN && (!RULE(RENEW) || QUORUM(7 & ~heard_p)) -> fresh = fresh | BIT(c) }   \
	:: d_step { p_runs && !HAS_WON(c) && state[c] != following -> /* it answers P */           \
		evidence = (RULE(HEARD) -> evidence & ~BIT(c) : evidence);                         \
		state[c] = idle; cleared = cleared | BIT(c) }                                      \
	:: d_step { p_runs && !IS_PUBLIC(c) && state[c] != following && QUORUM(heard_p) &&         \
		    (!RULE(STANDS) || !STANDING(c)) -> cleared = cleared | BIT(c) }                \
	:: d_step { p_waited && !HAS_WON(c) -> cleared = cleared | BIT(c) }                        \
	ACCEPT(0, c) ACCEPT(1, c) ACCEPT(2, c)

#define CANDIDATE(c) ASK(c, 1) ASK(c, 2) ASK(c, EPOCHS) VOTE(0, c) VOTE(1, c) VOTE(2, c) WIN(c)

#define VOTER(v)                                                                                   \
	:: d_step { !MOVE && !RETURN && restarts < 1 ->                                            \
		restarts++; shard_vote[v] = 0; claim[v] = saved_claim[v];                          \
		spent[v] = (RULE(FLOOR) -> BIT(last_vote[v] + 1) - 2 : 0) }                        \
	:: d_step { MOVE -> knows_move = knows_move | BIT(v) }                                     \
	:: d_step { p_runs -> heard_p = heard_p | BIT(v) }

active proctype world()
{
	do
	CANDIDATE(0) CANDIDATE(1) CANDIDATE(2)
	REPLICA(0) REPLICA(1)
	VOTER(0) VOTER(1) VOTER(2)
	:: d_step { RETURN -> p_runs = true }
	:: d_step { QUORUM(heard_p) -> p_waited = true; fresh = (RULE(LAPSE) -> 0 : fresh) }
	:: d_step { p_waited && QUORUM(heard_p & ~AWARE) -> /* P gives a silent winner up */
		assert(served_epoch == 0);
		p_outbids = true }
	:: d_step { cleared == 3 ->
		assert(!HAS_WON(0) && !HAS_WON(1));
		SEE(SEE_RETURN);
		p_serves = true }
	od
}
