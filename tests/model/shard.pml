/* shard.pml - one shard with sync-replication. README.md lists the rules S1 to S9 and Q5.
 *
 * Network  What was sent stays available: bytes of a stream, an ASK, a CONSENT and a claim may take
 *          effect at any later time, or never. Bytes and a CONSENT outlive their sender. That covers
 *          delay, loss and every partition. A crash is a node that takes no more steps.
 *          Only an ACK arrives at once: `shown` never shrinks, so an early commit is the worst case.
 * Voters   Left out, which is the worst case too: a node may try any epoch at any time.
 * Streams  All histories form one tree of entries. An entry stands for a write, a heartbeat and a
 *          record at once. A node's data is the last entry that it has applied.
 * Time     Entries are numbered in the order of their making. Those up to `aged` are older than
 *          the lease. Time passes only when a node has to wait.
 * Notices  The notice of a crash arrives at once. A replica whose notice is lost or late waits, which
 *          only ends more leases. A process that never restarts crashes in the step that uses its
 *          notice: it may have taken no steps for any time before.
 * Sets     A bit for each node: 6 is nodes 1 and 2.
 *
 * The bounds, and the rule to leave out, come from the environment: see test_model.py.
 */
#define HOLD          1
#define MEMBERS_ACK   2
#define OLD_SET       3
#define NEW_SET       4
#define ONE_CHANGE    5
#define MEMBERS_STAND 6
#define CONSENT       7
#define BUMP          8
#define POSITION      9
#define EPOCH_FIRST   10
#define CUT_LINK      11
#define GIVE_UP       12
#define NO_OLDER      13
#define ON_DISK       14
#define FIRST_SET     15
#define WHOLE_REPLICA 16
#define WHOLE_PRIMARY 17
#define LEASE         18
#define NOTICE        19
#define SAME_PROCESS  20
#define STOP_READING  21
/* These leave out nothing. They fail an assertion to show that the model gets that far. */
#define SEE_TWO_FAILOVERS 31
#define SEE_REPLACED      32
#define SEE_RESTARTED     33
#define SEE_THAWED        34
#define SEE_NOTICE        35
#define SEE_HANDOVER      36

#define RULE(r)     (off != r)
#define BIT(i)      (1 << (i))
#define IN(i, s)    (((s) >> (i)) & 1)
#define SINGLE(s)   (((s) & ((s) - 1)) == 0)
#define SET(n)      set[last[n]]
#define OTHERS(n)   (SET(n) & ~BIT(n))
#define SERVES(n)   (leads[n] && IN(n, whole))
#define UP(n)       IN(n, up)
#define CRASHED     4 /* in source[] */
#define ROOM        (entries < entries_max)
#define ONE_OF(who, s) ((s) == 0 || ((who) & (s)) != 0)
#define AHEAD(a, b) (RULE(EPOCH_FIRST) && epoch[a] != epoch[b] -> epoch[a] > epoch[b] : offset[a] > offset[b])
/* A primary that asks has all of its own epoch, including what it appends later. */
#define OUTRUNS(n, m) (RULE(EPOCH_FIRST) && leads[m] -> epoch[last[n]] > leads[m] : AHEAD(last[n], asked_at[m]))

hidden byte off, nodes, entries_max, epoch_max, start_set;
hidden byte i, k, x;
byte restarts, shutdowns;
byte up; /* nodes that exist, and have not crashed for good */

/* Entries. path: a bit for the entry and each one before it. by: whose ACK commits it. */
byte entries, path[8], offset[8], epoch[8], set[8], by[8];
byte tip[6];  /* by epoch: the end of that primary's stream */
byte top = 1; /* the greatest epoch claimed: in the end every node follows it (cluster/RULES.md A20, A23) */
byte shown;   /* entries that a client was told of, by OK or by a read */
byte aged;
byte leaseless; /* entries with which a primary has given up its lease */

/* Nodes, on disk. leads: its configEpoch as a primary; 0: it is a replica. */
byte leads[4], promise[4];
/* In memory. link: the epoch of the stream that it takes. need: it is whole with this entry. */
byte whole, last[4], link[4], need[4];
byte source[4]; /* the node whose process has sent it its data, plus CRASHED with the notice */
byte counts[4], change[4], done[4]; /* primary: S3's replicas; uncommitted change; last commit */
byte asks[4], asked_at[4], consents[4];

inline end_attempt(n) { asks[n] = 0; asked_at[n] = 0; consents[n] = 0 }
inline stop_leading(n) { counts[n] = 0; change[n] = 0; done[n] = 0; end_attempt(n) }

inline send_notices(p) { /* Q5 */
	for (k : 0 .. 3) { source[k] = (source[k] == p && k != p && UP(k) -> p + CRASHED : source[k]) }
}

#define MUST_WAIT(n) (RULE(LEASE) && last[n] > aged && !IN(last[n], leaseless) && source[n] < CRASHED)
#define MAY_RESET(n) (MUST_WAIT(n) && source[n] != n)
inline end_lease(n, reset) { /* S9, Q5; reset: its source resets the links, instead of time passing */
	if
	:: reset && RULE(NOTICE) ->
		x = source[n];
		printf("node %d crashes\n", x);
		send_notices(x);
		up = up & ~BIT(x); whole = whole & ~BIT(x);
		leads[x] = 0; promise[x] = 0; last[x] = 0; link[x] = 0; need[x] = 0; source[x] = 0;
		stop_leading(x)
	:: reset && !RULE(NOTICE) -> printf("node %d gets a reset from a firewall\n", n)
	:: else -> aged = (MUST_WAIT(n) -> last[n] : aged)
	fi
}

inline commit(p, e) {
	printf("node %d commits entry %d\n", p, e);
	done[p] = e;
	shown = shown | path[e];
	by[e] = 0;
	if
	:: change[p] && e >= change[p] -> change[p] = 0; counts[p] = SET(p)
	:: else
	fi
}

inline append(n) { /* with the set x */
	entries++;
	path[entries] = path[last[n]] | BIT(entries);
	offset[entries] = offset[last[n]] + 1;
	epoch[entries] = leads[n];
	set[entries] = x;
	by[entries] = (RULE(MEMBERS_ACK) -> counts[n] : 15);
	last[n] = entries;
	tip[leads[n]] = entries;
	printf("node %d appends entry %d: epoch %d, set %d\n", n, entries, leads[n], x);
	if
	:: x == 0 || !RULE(HOLD) -> commit(n, entries)
	:: else
	fi;
	if
	:: !ROOM -> for (k : 0 .. 3) { end_attempt(k); source[k] = k } /* nobody can claim any more */
	:: else
	fi
}

#define GAVE_UP(n)  (RULE(STOP_READING) && ((leaseless & path[last[n]]) >> done[n]) != 0)
#define MAY_READ(n) (SERVES(n) && (done[n] > aged && !GAVE_UP(n) || SET(n) == 0))
#define FRESH(n)    (!MAY_READ(n) || (shown & ~path[last[n]]) == 0)
inline check() {
	/* Nothing that a client was told is missing at the primary that prevails. */
	assert((shown & ~path[tip[top]]) == 0);
	/* No primary that may answer reads lacks anything that a client was told. */
	assert(FRESH(0) && FRESH(1) && FRESH(2) && FRESH(3))
}

inline write(n) { d_step { SERVES(n) && ROOM && SET(n) != 0 -> x = SET(n); append(n); check() } }

inline hand_over(n) { /* S9; if nobody takes over, its next entry asks for a lease again */
	d_step {
		SERVES(n) && ROOM && SET(n) != 0 && shutdowns > 0 ->
		shutdowns--;
		printf("node %d gives up its lease\n", n);
		leaseless = leaseless | BIT(entries + 1);
		x = SET(n);
		append(n);
		check()
	}
}

inline change_set(n, m) { /* S3: m joins or leaves */
	d_step {
		SERVES(n) && ROOM && m < nodes && !asks[n] && (!change[n] || !RULE(ONE_CHANGE)) &&
		(IN(m, SET(n)) -> !SINGLE(SET(n)) : SINGLE(SET(n))) ->
		x = SET(n) ^ BIT(m);
		counts[n] = (SET(n) == 0 || !RULE(OLD_SET) -> x : (RULE(NEW_SET) -> x & SET(n) : SET(n)));
		change[n] = entries + 1;
		append(n);
		check()
	}
}

inline apply(n) { /* S1, S2: the next entry of its link, and the ACK */
	d_step {
		link[n] && last[n] < tip[link[n]] ->
		i = last[n] + 1;
		do :: IN(i, path[tip[link[n]]]) -> break :: else -> i++ od;
		last[n] = i;
		printf("node %d applies entry %d\n", n, i);
		if
		:: need[n] == i -> whole = whole | BIT(n); need[n] = 0 /* S8 */
		:: else
		fi;
		for (k : 0 .. 3) {
			if
			:: SERVES(k) && leads[k] == link[n] && epoch[i] == link[n] && IN(n, by[i]) &&
			   i > done[k] ->
				commit(k, i);
				assert(off != SEE_TWO_FAILOVERS || !(k == 2 && leads[1] == 2));
				assert(off != SEE_REPLACED || !(set[i] == 12 && n == 3));
				assert(off != SEE_RESTARTED || !(k != 0 && leads[0] && !IN(0, whole)));
				assert(off != SEE_THAWED || !(k == 0 && leads[0] == 3 && leads[1] == 2));
				x = (k == 1 && aged == 0 && offset[i] == 2 && epoch[1] == 1);
				assert(off != SEE_NOTICE || !(x && !UP(0)));
				assert(off != SEE_HANDOVER || !(x && SERVES(0)))
			:: else
			fi
		}
		check()
	}
}

inline step_down(n) { /* A23: it hears of a greater claim */
	d_step {
		leads[n] && top > leads[n] ->
		printf("node %d steps down\n", n);
		leads[n] = 0;
		stop_leading(n)
	}
}

inline follow(n, m) { /* S6: PSYNC */
	d_step {
		SERVES(m) && !leads[n] && UP(n) && link[n] != leads[m] &&
		(leads[m] >= promise[n] || !RULE(NO_OLDER)) ->
		printf("node %d follows node %d in epoch %d\n", n, m, leads[m]);
		link[n] = leads[m];
		source[n] = (!ROOM || !RULE(SAME_PROCESS) && source[n] == m + CRASHED -> source[n] : m);
		promise[n] = (leads[m] > promise[n] -> leads[m] : promise[n]);
		end_attempt(n);
		if
		:: !IN(last[n], path[last[m]]) -> last[n] = 0; whole = whole & ~BIT(n) /* full sync */
		:: else
		fi;
		whole = whole | (last[n] == last[m] -> BIT(n) : 0);
		need[n] = (IN(n, whole) -> 0 : last[m])
	}
}

inline ask(n, step) { /* S4: it has the votes for an epoch, or wants one by A24 or A25 */
	d_step {
		IN(n, whole) && ROOM && promise[n] + step <= epoch_max &&
		(leads[n] || IN(n, SET(n)) || !RULE(MEMBERS_STAND)) ->
		promise[n] = promise[n] + step;
		link[n] = 0;
		asks[n] = promise[n]; asked_at[n] = last[n]; consents[n] = 0;
		printf("node %d asks for epoch %d\n", n, asks[n])
	}
}

#define OWN_PRIMARY(n, m) (leads[m] && epoch[last[n]] == leads[m])
inline consent(n, m, reset) { /* S5; an ASK goes to the asker's set only */
	d_step {
		asks[m] > promise[n] && !leads[n] && IN(n, whole) && IN(n, set[asked_at[m]]) &&
		(!OUTRUNS(n, m) || !RULE(POSITION)) &&
		(!reset || MAY_RESET(n) && source[n] != m && !OWN_PRIMARY(n, m)) ->
		printf("node %d consents to node %d for epoch %d\n", n, m, asks[m]);
		if
		:: !OWN_PRIMARY(n, m) -> end_lease(n, reset)
		:: else
		fi;
		promise[n] = asks[m];
		link[n] = (RULE(CUT_LINK) -> 0 : link[n]);
		if
		:: RULE(GIVE_UP) -> end_attempt(n)
		:: else
		fi;
		consents[m] = consents[m] | BIT(n)
	}
}

inline promise_in_vain(n) { /* S5, S6: it cuts its link, and then neither consents nor follows */
	d_step {
		!leads[n] && UP(n) && ROOM && promise[n] < epoch_max ->
		promise[n]++;
		link[n] = 0;
		end_attempt(n);
		printf("node %d promises epoch %d in vain\n", n, promise[n])
	}
}

inline claim(n, any_set, reset) { /* S4, S7 */
	d_step {
		asks[n] && (!any_set || !RULE(FIRST_SET) && n != 3) && (!reset || MAY_RESET(n)) &&
		(leads[n] -> (ONE_OF(consents[n], counts[n]) || !RULE(BUMP))
			  : (ONE_OF(consents[n], OTHERS(n)) || !RULE(CONSENT))) ->
		printf("node %d claims epoch %d\n", n, asks[n]);
		if
		:: leads[n] -> x = SET(n)
		:: else -> end_lease(n, reset); x = (any_set -> BIT(3) : OTHERS(n)); counts[n] = x
		fi;
		source[n] = n;
		leads[n] = asks[n];
		top = (leads[n] > top -> leads[n] : top);
		end_attempt(n);
		append(n);
		check()
	}
}

inline restart(n, file) { /* S8: empty, or from a file that lacks its last entry */
	d_step {
		restarts > 0 && UP(n) && (!file || offset[last[n]] > 1) ->
		restarts--;
		x = 0;
		for (i : 1 .. last[n] - 1) { x = (file && IN(i, path[last[n]]) -> i : x) }
		last[n] = x;
		printf("node %d restarts with entry %d\n", n, x);
		send_notices(n);
		link[n] = 0; need[n] = 0; source[n] = n;
		stop_leading(n);
		promise[n] = (RULE(ON_DISK) || leads[n] -> promise[n] : 1);
		if
		:: leads[n] && !RULE(WHOLE_PRIMARY) -> tip[leads[n]] = x; counts[n] = SET(n)
		:: !leads[n] && !RULE(WHOLE_REPLICA)
		:: else -> whole = whole & ~BIT(n)
		fi;
		check()
	}
}

inline resume(n) { /* S8: a primary crashes after it has saved all, and its next process is whole */
	d_step {
		shutdowns > 0 && SERVES(n) && ROOM && !change[n] ->
		shutdowns--;
		printf("node %d restarts with all entries\n", n);
		send_notices(n);
		for (k : 0 .. 3) { link[k] = (link[k] == leads[n] -> 0 : link[k]) }
		for (i : 1 .. entries) { by[i] = (epoch[i] == leads[n] -> 0 : by[i]) } /* it commits only its own */
		done[n] = 0;
		end_attempt(n)
	}
}

#define PAIR(n, m) :: change_set(n, m) :: follow(n, m) :: consent(n, m, 0) :: consent(n, m, 1)
#define NODE(n, a, b, c) :: write(n) :: apply(n) :: step_down(n) :: ask(n, 1) :: ask(n, 2) \
	:: promise_in_vain(n) :: claim(n, 0, 0) :: claim(n, 0, 1) :: claim(n, 1, 0) :: hand_over(n) \
	:: restart(n, 0) :: restart(n, 1) :: resume(n) PAIR(n, a) PAIR(n, b) PAIR(n, c)

active proctype shard()
{
	c_code {
		off = atoi(getenv("OFF"));
		nodes = atoi(getenv("NODES"));
		start_set = atoi(getenv("SET"));
		entries_max = atoi(getenv("ENTRIES"));
		epoch_max = atoi(getenv("EPOCHS"));
		now.restarts = atoi(getenv("RESTARTS"));
		now.shutdowns = atoi(getenv("SHUTDOWNS"));
	};
	d_step { /* node 0 leads in epoch 1, and all are in step */
		path[0] = 1; epoch[0] = 1; set[0] = start_set;
		for (i : 0 .. nodes - 1) { promise[i] = 1; link[i] = (i != 0); whole = whole | BIT(i) }
		up = whole; leads[0] = 1; counts[0] = start_set
	}
end:	do
	NODE(0, 1, 2, 3)
	NODE(1, 0, 2, 3)
	NODE(2, 0, 1, 3)
	NODE(3, 0, 1, 2)
	od
}
