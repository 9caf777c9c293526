/* tests/model/silence.pml - when a shard with sync-replication replaces a silent primary (RULES.md
 * "Silence in a synchronous shard" and "Wait for a syncing replica").
 *
 * shard.pml lets any member ask at any time, so no write depends on these rules. This model checks
 * what an election costs, and that one takes place.
 *
 * The primary P has the replicas 0 and 1. With PAIR, node 1 is the arbiter instead. With VOTERS,
 * node 2 stands for a quorum of other primaries. A question, a probe and a confirmation can take
 * any time. OFF names the rule to leave out.
 */
#define CONFIRMED   1 /* missed beats alone are no evidence */
#define PROBE       2 /* the other node probes P, which may only have stopped its beats */
#define OPEN        3 /* a beat ends the question, and the evidence */
#define WAIT        4 /* a sibling's confirmation counts late while that sibling is syncing */
#define VOTERS_WAIT 5 /* so does that of the voters */
#define WAIT_ENDS   6 /* after 2 s it counts */
#define NO_DISARM   7 /* a reset link does not end the suspicion */
#define COMMITTED   8 /* a replica that has raised its promise does not give up */
#define SPLIT       9 /* if both have raised it to one epoch, the first asks for the next */
#define SEE_SIBLING 101
#define SEE_ARBITER 102
#define SEE_LATE    103
#define RULE(rule) (OFF != rule)
#define SEE(goal)  assert(OFF != goal)

#define BIT(n) (1 << (n))
#define NOBODY 9

mtype = {runs, paused, lost, idle, asked, probed, confirmed};

mtype p = runs;
mtype question[4] = idle; /* of replica r: 2r to the other node, 2r + 1 to the voters */
byte faults = 4, winner = NOBODY;
byte cut, whole = 3, armed = 3, evidence, promised; /* sets; cut: they do not reach P */
bool beats = true, is_long;
byte missed;   /* for the assertions: the nodes that could not reach P at some time */
byte unbroken; /* the same: the replicas that have had no beat since they asked */

#define REACHES(n)   (p == runs && !(cut & BIT(n)))
#define GETS_BEAT(r) (REACHES(r) && beats)
#define IS_MEMBER(r) ((whole & BIT(r)) && (!PAIR || r == 0))
#define CAN_WRITE(r) (PAIR || (whole & BIT(1 - r)))
#define ASKED(r, v)  (v -> 2 : 1 - r)
#define Q(r, v)      question[2 * r + v]
#define WAITS(r, v)  (!CAN_WRITE(r) && (v -> RULE(VOTERS_WAIT) : RULE(WAIT)) &&                    \
		      (!is_long || !RULE(WAIT_ENDS)))
#define IS_OPEN      (winner == NOBODY)

#define QUESTION(r, v)                                                                             \
	:: d_step { IS_OPEN && (!v || VOTERS) && IS_MEMBER(r) && (armed & BIT(r)) &&               \
		    !GETS_BEAT(r) && Q(r, v) == idle && !(evidence & BIT(r)) ->                    \
		Q(r, v) = (RULE(CONFIRMED) -> asked : confirmed);                                  \
		unbroken = unbroken | BIT(r) }                                                     \
	:: d_step { Q(r, v) == asked ->                                                            \
		Q(r, v) = (REACHES(ASKED(r, v)) && (beats || RULE(PROBE)) -> idle : probed) }      \
	:: d_step { Q(r, v) == probed -> Q(r, v) = confirmed }                                     \
	:: d_step { Q(r, v) == probed && REACHES(ASKED(r, v)) -> Q(r, v) = idle }                  \
	:: d_step { Q(r, v) == confirmed && !WAITS(r, v) ->                                        \
		assert(CAN_WRITE(r) || is_long);                                                   \
		if :: !v && !PAIR && !is_long -> SEE(SEE_SIBLING)                                  \
		   :: !v && PAIR && !is_long -> SEE(SEE_ARBITER)                                   \
		   :: !CAN_WRITE(r) -> SEE(SEE_LATE)                                               \
		   :: else fi;                                                                     \
		Q(r, v) = idle; evidence = evidence | BIT(r) }

#define REPLICA(r)                                                                                 \
	QUESTION(r, 0) QUESTION(r, 1)                                                              \
	:: d_step { IS_OPEN && GETS_BEAT(r) && ((unbroken | ~armed) & BIT(r)) ->                   \
		armed = armed | BIT(r); unbroken = unbroken & ~BIT(r);                             \
		if :: RULE(OPEN) -> Q(r, 0) = idle; Q(r, 1) = idle :: else fi;                     \
		if :: RULE(OPEN) && (!(promised & BIT(r)) || !RULE(COMMITTED)) ->                  \
			evidence = evidence & ~BIT(r)                                              \
		   :: else fi }                                                                    \
	:: d_step { IS_OPEN && (evidence & ~promised & BIT(r)) -> /* it cuts its link */           \
		assert(missed & ~BIT(r));                                                          \
		assert(unbroken & BIT(r));                                                         \
		promised = promised | BIT(r) }                                                     \
	:: d_step { IS_OPEN && (evidence & promised & BIT(r)) &&                                   \
		    (promised != 3 || (r == 0 && RULE(SPLIT))) -> winner = r }                     \
	:: d_step { faults && !PAIR && whole == 3 && !evidence && !unbroken ->                     \
		faults--; whole = whole & ~BIT(r) }                                                \
	:: d_step { !(whole & BIT(r)) && REACHES(r) -> whole = whole | BIT(r) }

#define CUT(n)                                                                                     \
	:: d_step { faults && !(cut & BIT(n)) ->                                                   \
		faults--; cut = cut | BIT(n); missed = missed | BIT(n) }                           \
	:: d_step { (cut & BIT(n)) -> cut = cut & ~BIT(n) }

active proctype world()
{
	do
	REPLICA(0) REPLICA(1) CUT(0) CUT(1) CUT(2)
	:: d_step { faults && p == runs -> faults--; p = paused; missed = 7 }
	:: d_step { p == paused -> p = runs }
	:: d_step { faults && p == runs -> faults--; p = lost; missed = 7 }
	:: d_step { faults && p == runs -> /* its kernel resets the links */
		faults--; p = lost; missed = 7; armed = (RULE(NO_DISARM) -> armed : 0) }
	:: d_step { faults && beats -> faults--; beats = false } /* CONFIG SET */
	:: d_step { !is_long && unbroken -> is_long = true }
	:: d_step { faults -> faults = 0 }
	:: timeout -> /* A lost primary is replaced, and no promise has risen in vain. */
		assert(!IS_OPEN || (p != lost && !promised));
		break
	od
}
