/* handover.pml - one slot moves between two shards (app/data/migration/README.md).
 *
 *     source                                     target
 *     pauses the slot, in memory only --KEYS-->  commits PREPARED
 *     commits GIVEN  <-----------------READY-----'   (it asks until it has an answer)
 *       '--GIVEN, or KEPT without such a job-->  claims, appends TAKEN and serves; or drops its copy
 *     Each side ends its task when the saved views of the members name the target.
 *
 * A shard is what shard.pml provides: a committed state, and a primary that may be ahead of it. A
 * failover keeps or loses what was not committed, loses all memory, and leaves a deposed primary
 * that still runs. The successor has a view of its own, and claims what that view gives to its
 * shard, with the greatest epoch. A message that was sent can arrive at any later time.
 *
 * With REVOCABLE the source may take the slot back until its view names the target, as it does
 * without sync-replication. That search has no failovers, which may lose writes in such shards.
 *
 * Asserted: whoever serves has every acknowledged write; two shards never serve; and when nothing
 * more can happen, one shard serves, and neither a task nor a second copy is left.
 * Not modelled: stock peers, a third shard, and members that have failed or are gone for good.
 */
#define READY_COMMITTED 1  /* READY leaves only when PREPARED is committed */
#define GIVEN_COMMITTED 2  /* likewise the grant */
#define LEASED_ANSWER   3  /* a deposed primary gives no answer */
#define TARGET_WAITS    4  /* a prepared target has no timeout */
#define SAME_PAUSE      5  /* only the process that has paused the slot appends GIVEN */
#define GIVEN_HOLDS     6  /* a successor does not serve what its stream has given away */
#define SOURCE_SETTLES  7  /* GIVEN and the keys stay while a view of the source has the slot */
#define TARGET_SETTLES  8  /* TAKEN stays until the views of both shards name the target */
#define TASK_KEEPS_KEYS 9  /* a claim on the bus deletes no keys of a task */
#define CLAIM_AGAIN     10 /* the taker outbids such a claim */
#define HEARD_FIRST     11 /* after a revocable grant, the target waits for the source's view */
#define BACK_OUTBIDS    12 /* a source that takes the slot back outbids the claim it has not heard */
#define RULE(name) (OFF != name)

#define JOBS   2
#define FAULTS (REVOCABLE -> 0 : 3)
#define WRITES 2

typedef Shard { byte keys, prepared, given; bit taken }
Shard live[2], safe[2];
byte paused[2], held[2], deposed_given[2];
bit has_deposed[2];
bit view[2], heir_view[2]; /* the owner, as the primary and its successor have saved it */
bit bus;                   /* the shard whose claim has the greatest epoch */
typedef Job { bit from, linked, ready, given, kept; byte keys }
Job job[JOBS + 1];
byte jobs, faults, writes, acked;

#define COMMITTED(s) (live[s].taken == safe[s].taken && live[s].keys == safe[s].keys && \
		      live[s].prepared == safe[s].prepared && live[s].given == safe[s].given)
#define NO_TASK(s)   (live[s].prepared == 0 && live[s].given == 0)
#define SERVES(s)    (view[s] == s && paused[s] == 0 && (live[s].prepared == 0 || live[s].taken) && \
		      (live[s].given == 0 || (!RULE(GIVEN_HOLDS) && has_deposed[s])))
#define SOUND(s)     (!SERVES(s) || (live[s].keys & acked) == acked)
#define AGREES(s, o) (view[s] == o && heir_view[s] == o)
#define COPY(a, b)   a.taken = b.taken; a.keys = b.keys; a.prepared = b.prepared; a.given = b.given

proctype shard(bit s)
{
end:	do
	:: d_step { SERVES(s) && writes < WRITES ->
		live[s].keys = live[s].keys | 1 << writes; held[s] = held[s] | 1 << writes; writes++ }
	:: d_step { !COMMITTED(s) -> COPY(safe[s], live[s]); acked = acked | held[s]; held[s] = 0 }
	:: d_step { SERVES(s) && NO_TASK(s) && COMMITTED(s) && jobs < JOBS ->
		jobs++; paused[s] = jobs; job[jobs].from = s; job[jobs].keys = live[s].keys;
		job[jobs].linked = 1 }
	:: d_step { paused[s] != 0 -> paused[s] = 0 } /* a timeout or a cancel */
	:: d_step { view[s] == s && bus != s -> view[s] = bus;
		if :: NO_TASK(s) || !RULE(TASK_KEEPS_KEYS) -> live[s].keys = 0 :: else fi }
	:: d_step { heir_view[s] != bus && (bus != s || view[s] == s) -> heir_view[s] = bus }
	:: atomic { faults < FAULTS ->
		faults++; has_deposed[s] = 1; deposed_given[s] = live[s].given; paused[s] = 0; held[s] = 0;
		if :: COPY(live[s], safe[s]) :: skip fi;
		if :: view[s] != heir_view[s] -> heir_view[s] = view[s]; view[s] = 1 - view[s] :: skip fi;
		if :: view[s] == s -> bus = s :: skip fi }
	od
}

#define S job[j].from
#define T (1 - job[j].from)
#define IS_PREPARED (live[T].prepared == j)

proctype migration(byte j)
{
end:	do
	:: d_step { job[j].linked && view[T] == S && NO_TASK(T) ->
		job[j].linked = 0; live[T].prepared = j; live[T].keys = job[j].keys; job[j].keys = 0 }
	:: d_step { job[j].linked -> job[j].linked = 0; job[j].keys = 0 }
	:: d_step { !job[j].ready && IS_PREPARED && (COMMITTED(T) || !RULE(READY_COMMITTED)) ->
		job[j].ready = 1 }
	:: d_step { job[j].ready && (paused[S] == j || (!RULE(SAME_PAUSE) && SERVES(S) && IS_PREPARED)) ->
		paused[S] = 0; live[S].given = j } /* the commit point, once it is committed */
	:: d_step { !job[j].given && live[S].given == j && (COMMITTED(S) || !RULE(GIVEN_COMMITTED)) ->
		job[j].given = 1 }
	:: d_step { IS_PREPARED && !job[j].kept && view[S] == S && live[S].given != j && paused[S] != j ->
		job[j].kept = 1 }
	:: d_step { !RULE(LEASED_ANSWER) && IS_PREPARED && !job[j].kept && has_deposed[S] &&
		    deposed_given[S] != j -> job[j].kept = 1 }
	:: d_step { job[j].given && IS_PREPARED && view[T] != T && (RULE(CLAIM_AGAIN) || !live[T].taken) ->
		view[T] = T; bus = T }
	:: d_step { IS_PREPARED && !live[T].taken && view[T] == T &&
		    (view[S] == T || (job[j].given && (!REVOCABLE || !RULE(HEARD_FIRST)))) ->
		live[T].taken = 1 }
	:: d_step { REVOCABLE && live[S].given == j && view[S] == S -> /* the grant has expired */
		live[S].given = 0; job[j].given = 0; bus = (RULE(BACK_OUTBIDS) -> S : bus) }
	:: d_step { IS_PREPARED && view[T] != T && (job[j].kept || !RULE(TARGET_WAITS)) ->
		live[T].prepared = 0; live[T].taken = 0; live[T].keys = 0 }
	:: d_step { IS_PREPARED && live[T].taken && view[T] == T &&
		    ((AGREES(S, T) && AGREES(T, T) && bus == T) || !RULE(TARGET_SETTLES)) ->
		live[T].prepared = 0; live[T].taken = 0 }
	:: d_step { live[S].given == j && view[S] == T && (AGREES(S, T) || !RULE(SOURCE_SETTLES)) ->
		live[S].given = 0; live[S].keys = 0 }
	od
}

init {
	byte j;
	atomic {
		live[0].keys = 128; safe[0].keys = 128; acked = 128;
		run shard(0); run shard(1);
		for (j : 1 .. JOBS) { run migration(j) }
	}
	if
	:: atomic { !SOUND(0) || !SOUND(1) || (SERVES(0) && SERVES(1)) -> assert(false) }
	:: atomic { timeout ->
		assert(SERVES(bus) && NO_TASK(0) && NO_TASK(1) && live[1 - bus].keys == 0) }
	fi
}
