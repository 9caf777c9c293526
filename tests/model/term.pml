/* term.pml - how the cluster learns who leads a shard with sync-replication (cluster/RULES.md "Terms and config epochs").
 *
 * shard.pml shows that the primary of the greatest term has every write, so an election is one step
 * here. The shard has a slot that stays, and one that may move to another shard without the
 * knowledge of any member. One node of another shard knows terms, and one is a stock node.
 *
 * Each new epoch is the greatest, which is the worst case for a stale claim. Voters know of the
 * move. A header may be heard at any time, and a deposed primary may stay down.
 */
#define INHERIT       1 /* a winner without votes keeps its predecessor's config epoch */
#define CHECK_VIEW    2 /* it takes a new one only after the voters have answered */
#define OWE           3 /* but then it does */
#define COLLIDE_LATER 4 /* until then it leaves a collision alone */
#define TERM_DECIDES  5 /* a member follows the greater term, whatever the epochs */
#define PEER_BY_TERM  6 /* so does the view of another shard's node */
#define DOUBT_UPDATE  7 /* an UPDATE about a deposed primary deposes nobody */
#define OUTBID        8 /* the leader outbids that node instead */
#define SEE_NO_VOTERS 101
#define SEE_OUTBID    102

#define RULE(r)    (OFF != r)
#define SEE(r, c)  assert(OFF != r || !(c))
#define WHEN(c, a) if :: c -> a :: else fi
#define LEADS(n)   (term[n] == term[leader])

byte current = 1, wins = 2, bumps = 1, leader;
byte moved; /* the epoch of the slot's new owner */
bool voters_run = true;
/* A replica has the term and the epoch of its primary. */
byte term[3] = 1, epoch[3] = 1;
bool primary[3], down[3], owes[3], claims[3] = true;
byte peer, peer_term = 1, peer_epoch = 1, stock, stock_epoch = 1; /* whom they take for the owner */

inline hear_voters() { claims[n] = claims[n] && !moved }
inline take_epoch() {
	current++; epoch[n] = current; owes[n] = false;
	/* Nobody outbids the slot's new owner. */
	assert(!moved || !claims[n])
}
inline step_down() {
	/* The leader follows nobody. */
	assert(n != leader);
	primary[n] = false; owes[n] = false
}
inline win() { wins--; leader = n; primary[n] = true; current++; term[n] = current }

inline hear(m) {
	d_step {
		!down[n] && !down[m] && primary[m] &&
		(RULE(TERM_DECIDES) -> term[m] > term[n] : epoch[m] > epoch[n]) ->
		step_down(); term[n] = term[m]; epoch[n] = epoch[m]; claims[n] = claims[m]
	}
}

proctype member(byte n)
{
end:	do
	:: d_step { wins && !down[n] && !primary[n] && voters_run -> win(); hear_voters(); take_epoch() }
	:: d_step { /* a replica without votes, or a primary that has restarted */
		wins && !down[n] ->
		owes[n] = RULE(OWE) && (owes[n] || !primary[n] || n != leader);
		win();
		WHEN(!RULE(INHERIT), take_epoch())
	   }
	:: d_step {
		n == leader && owes[n] && (voters_run || !RULE(CHECK_VIEW)) ->
		SEE(SEE_OUTBID, stock_epoch > term[n] && down[stock]);
		WHEN(voters_run, hear_voters());
		take_epoch()
	   }
	:: d_step { bumps && n == leader && owes[n] && !RULE(COLLIDE_LATER) -> bumps--; take_epoch() }
	/* BUMPEPOCH with a stale view takes slots back in Redis too, so that case is left out. */
	:: d_step { bumps && primary[n] && !down[n] && !(moved && claims[n]) -> bumps--; take_epoch() }
	:: d_step { n != leader && !down[0] && !down[1] && !down[2] && wins -> down[n] = true }
	:: hear((n + 1) % 3)
	:: hear((n + 2) % 3)
	:: d_step {
		primary[n] && !down[n] && (RULE(PEER_BY_TERM) -> term[n] > peer_term : epoch[n] > peer_epoch) ->
		SEE(SEE_NO_VOTERS, !voters_run && epoch[n] == 1 && peer != 0 && peer != n);
		peer = n; peer_term = term[n]; peer_epoch = epoch[n]
	   }
	:: d_step { primary[n] && !down[n] && epoch[n] > stock_epoch -> stock = n; stock_epoch = epoch[n] }
	:: d_step { /* the stock node answers a header with UPDATE */
		primary[n] && !down[n] && stock != n && stock_epoch > epoch[n] && !owes[n] && RULE(OUTBID) ->
		if :: RULE(DOUBT_UPDATE) -> owes[n] = true :: else -> step_down() fi
	   }
	od
}

#define FOLLOWS(n) (down[n] || LEADS(n) && primary[n] == (n == leader))
init
{
	atomic { primary[0] = true; run member(0); run member(1); run member(2) };
	do
	:: d_step { !moved -> current++; moved = current }
	:: d_step { wins -> voters_run = !voters_run }
	:: d_step { wins || bumps -> wins = 0; bumps = 0 }
	:: timeout -> break
	od;
	/* In the end all agree on the leader. Only a stock node needs the voters for that. */
	assert(FOLLOWS(0) && FOLLOWS(1) && FOLLOWS(2) && peer == leader);
	assert(stock == leader || !voters_run)
}
