/* shard.pml - one shard with sync-replication. README.md lists the rules.
 *
 * Network  What was sent stays available: bytes of a stream, an ASK, a CONSENT and a claim may take
 *          effect at any later time, or never. Bytes and a CONSENT outlive their sender. That covers
 *          delay, loss and every partition. A crash is a node that takes no more steps.
 *          Only an ACK arrives at once: `shown` never shrinks, so an early commit is the worst case.
 * Voters   Left out, which is the worst case too: any member may try any epoch at any time.
 * Streams  All histories form one tree of entries. An entry stands for a write, a heartbeat and a
 *          record at once. A node's data is the last entry that it has applied. A roster, and so a
 *          mark, is the first entry that names it.
 * Time     Entries are numbered in the order of their making. Those up to `aged` are older than
 *          the lease. Time passes only when a node has to wait.
 * Notices  The notice of a crash arrives at once. A replica whose notice is lost or late waits, which
 *          only ends more leases. A process that never restarts crashes in the step that uses its
 *          notice: it may have taken no steps for any time before.
 * Arbiters A tiebreak is the first entry that names it, and is claimed in the step that uses it. One
 *          that was claimed in vain, or whose arbiter has failed or forgotten it, only allows fewer steps.
 * Sets     A bit for each node or entry: 6 is nodes 1 and 2.
 *
 * The bounds, and the rule to leave out, come from the environment: see test_model.py.
 */
#define HOLD            1
#define MEMBERS_ACK     2
#define OLD_SET         3
#define NEW_SET         4
#define ROSTER_FIRST    5
#define ONE_CHANGE      6
#define BUMP            7
#define MARK_OF_PRIMARY 8
#define MARK_OF_REPLICA 9
#define MARK_RISES      10
#define NO_MARK         11
#define POSITION        12
#define EPOCH_FIRST     13
#define CUT_LINK        14
#define STOP_LEADING    15
#define GIVE_UP         16
#define ON_DISK         17
#define NO_OLDER        18
#define GREATEST_MARK   19
#define HAS_MARK        20
#define CONSENT         21
#define PIVOT           22
#define PROOF           23
#define CENSUS_OF_ALL   24
#define CENSUS_SWITCH   25
#define FIRST_SET       26
#define KEEP_PENDING    27
#define WHOLE_REPLICA   28
#define WHOLE_PRIMARY   29
#define WHOLE_FILE      30
#define ACK_SYNCED      31
#define REPLY_SYNCED    32
#define NEW_EPOCH       33
#define RESUME_LED      34
#define LEASE           35
#define LEASE_AT_START  36
#define STOP_READING    37
#define NOTICE          38
#define SAME_PROCESS    39
#define MARK_ALONE      43
#define LAST_RECORD     45
#define TIEBREAK        46
#define ONE_WINNER      47
#define SAME_TIEBREAK   48
#define TIEBREAK_KNOWN  49
/* These leave out nothing. They fail an assertion to show that the model gets that far. */
#define SEE_TWO_FAILOVERS 101
#define SEE_REPLACED      102
#define SEE_EXCHANGE      103
#define SEE_BUMP          104
#define SEE_CENSUS        105
#define SEE_TWO_ON_DISK   106
#define SEE_NOTICE        107
#define SEE_HANDOVER      108
#define SEE_NEW_ARBITER   110

#define RULE(r)     (off != r)
#define SEE(r, c)   assert(off != r || !(c))
#define BIT(i)      (1 << (i))
#define IN(i, s)    (((s) >> (i)) & 1)
#define SINGLE(s)   (((s) & ((s) - 1)) == 0)
#define ALL(s, of)  (((s) & ~(of)) == 0)
#define ADD(s, i)   s = s | BIT(i)
#define DEL(s, i)   s = s & ~BIT(i)
#define WHEN(c, a)  if :: c -> a :: else fi
#define UP(n)       IN(n, up)
#define ROOM        (entries < entries_max)
#define CRASHED     4 /* in source[] */

hidden byte off, entries_max, epoch_max, lags_max, census, notices;
hidden byte always;  /* nodes with appendfsync always */
hidden byte arbiters; /* min-sync-replicas 0 */
hidden byte i, k, g, s, y, z, tie;
byte restarts, shutdowns, changes, lags, resets; /* how many are left */
byte up;  /* nodes that exist, and have not crashed for good */

/* Entries. path: the entry and each one before it. since: the first entry of its roster.
 * nodes: the primary and the members. set: whose ACK commits; with pending, that is the pivot. */
byte entries, path[8], offset[8], epoch[8], since[8], nodes[8], set[8];
byte pending;
byte tiebreak[8];        /* of the roster, as a set with one entry; 0: none */
byte won[4];             /* by node: the tiebreaks that the arbiters have given to it */
byte leaseless;          /* entries with which a primary has given up its lease */
byte primary[6], tip[6]; /* by epoch: who has claimed it, and the end of its stream */
byte sent[6];            /* by epoch: how far replicas can get */
byte top = 1; /* the greatest epoch claimed: in the end every node follows it (term.pml) */
byte shown;   /* entries that a client was told of, by OK or by a read */
byte gone;    /* shown entries that at some moment no member had; only a census may lose them */
byte aged;

/* Nodes, in nodes.conf. */
byte promise[4], mark[4], unmarked;
/* In memory. leads: the epoch in which it serves. link: the epoch of the stream that it takes.
 * need: it is whole with this entry. done: its last commit. gave: the lease that it must wait for. */
byte whole, leads[4], last[4], link[4], need[4], done[4], gave[4];
byte loaded[4]; /* the data that came from its file */
byte known[4];  /* the roster of the last record that it has adopted; after a restart, its mark */
byte source[4]; /* the node whose process has sent it its data, plus CRASHED with the notice */
byte asks[4], consents[4], wholes[4], greatest[4];

#define AHEAD(a, b)  (RULE(EPOCH_FIRST) && epoch[a] != epoch[b] -> epoch[a] > epoch[b] : offset[a] > offset[b])
#define EPOCH_OF(n)  epoch[last[n]]
#define PRESENTED(n) (IN(n, whole) || AHEAD(known[n], mark[n]) && RULE(LAST_RECORD) -> known[n] : mark[n])
#define SETTLED(n)   (done[n] >= since[last[n]])
#define MEMBERS(n)   (nodes[last[n]] & ~BIT(n))
#define FROZEN(n)    (asks[n] && RULE(BUMP))

inline end_attempt(n) { asks[n] = 0; consents[n] = 0; wholes[n] = 0; greatest[n] = 0 }
inline stop_leading(n) { leads[n] = 0; done[n] = 0 }
inline cut_link(n) { link[n] = 0; need[n] = 0 }

inline forget() { /* After the last entry nobody can claim, so states that differ in these are one. */
	restarts = 0; shutdowns = 0; changes = 0; lags = 0; resets = 0; whole = 0; gone = 0;
	for (k : 0 .. 3) { end_attempt(k); won[k] = 0; source[k] = 0; mark[k] = 0; known[k] = 0; gave[k] = 0; need[k] = 0; loaded[k] = 0 }
}

/* ---- the properties ---- */

#define GAVE_UP(n)  (RULE(STOP_READING) && ((leaseless & path[last[n]]) >> done[n]) != 0)
#define MAY_READ(n) (leads[n] && (done[n] > aged && !GAVE_UP(n) || set[last[n]] == 0 && SETTLED(n)))
#define FRESH(n)    (!MAY_READ(n) || ALL(shown, path[last[n]]))
#define HOLDERS     (nodes[tip[top]] & (sent[top] || top == 1 -> nodes[sent[top]] : 15))
#define HELD(n)     (IN(n, HOLDERS) -> path[last[n]] : 0)
inline check() {
	gone = (census -> gone | (shown & ~(HELD(0) | HELD(1) | HELD(2) | HELD(3))) : 0);
	/* Nothing that a client was told is missing at the primary that prevails. */
	assert(ALL(shown, path[tip[top]]));
	/* No primary that may answer reads lacks anything that a client was told. */
	assert(FRESH(0) && FRESH(1) && FRESH(2) && FRESH(3));
	WHEN(!ROOM, forget())
}

/* ---- leases ---- */

inline send_notices(p) {
	for (k : 0 .. 3) { source[k] = (notices && source[k] == p && k != p && UP(k) -> p + CRASHED : source[k]) }
}

#define MUST_WAIT(n) (RULE(LEASE) && gave[n] > aged && source[n] < CRASHED)
#define MAY_RESET(n) (notices && MUST_WAIT(n) && source[n] != n)
inline end_lease(n, reset) { /* reset: its source resets the links, instead of time passing */
	if
	:: reset && RULE(NOTICE) ->
		i = source[n];
		printf("node %d crashes\n", i);
		send_notices(i);
		DEL(up, i); DEL(whole, i);
		promise[i] = 0; mark[i] = 0; known[i] = 0; last[i] = 0; loaded[i] = 0; gave[i] = 0; source[i] = 0;
		cut_link(i); stop_leading(i); end_attempt(i)
	:: reset && !RULE(NOTICE) -> printf("node %d gets a reset from a firewall\n", n)
	:: else ->
		aged = (MUST_WAIT(n) -> gave[n] : aged);
		for (k : 0 .. 3) { gave[k] = (gave[k] > aged -> gave[k] : 0) }
	fi
}

/* ---- a primary ---- */

inline commit(p, e) {
	printf("node %d commits entry %d\n", p, e);
	done[p] = e;
	shown = shown | path[e]
}

/* A whole node has all that it has acknowledged, so its mark may go back within an epoch. */
#define REPLACES(n, e) (AHEAD(e, mark[n]) || IN(n, whole) && epoch[e] == epoch[mark[n]] && e == known[n] || !RULE(MARK_RISES))
inline save_mark(n, e) { WHEN(REPLACES(n, e), mark[n] = e) }

#define SAME_ROSTER(e) (epoch[e] == leads[n] && set[e] == s && nodes[e] == y && IN(e, pending) == z && tiebreak[e] == tie)
/* With the set s, the nodes y, pending z and the tiebreak tie. lag: the mark is not saved yet. */
inline append(n, lag) {
	entries++;
	path[entries] = path[last[n]] | BIT(entries);
	offset[entries] = offset[last[n]] + 1;
	since[entries] = (SAME_ROSTER(last[n]) -> since[last[n]] : entries);
	epoch[entries] = leads[n]; set[entries] = s; nodes[entries] = y; tiebreak[entries] = tie;
	pending = pending | z << entries;
	last[n] = entries; known[n] = since[entries];
	tip[leads[n]] = entries;
	printf("node %d appends entry %d: epoch %d, nodes %d, set %d, pending %d\n", n, entries, leads[n], y, s, z);
	if
	:: lag && since[entries] != mark[n] -> lags--; printf("node %d has not saved its mark\n", n)
	:: else -> WHEN(RULE(MARK_OF_PRIMARY), save_mark(n, since[entries])); sent[leads[n]] = entries
	fi;
	WHEN(s == 0 && (sent[leads[n]] == entries || !RULE(MARK_ALONE)) || !RULE(HOLD),
	     commit(n, entries));
	check()
}

/* Any set of members, at once. A pivot stays until it has committed the roster that adds a member. */
#define STAYS_PENDING(n) (IN(last[n], pending) && (FROZEN(n) || !SETTLED(n)))
#define MAY_NAME(n, x)   (FROZEN(n) || STAYS_PENDING(n) -> (x) == set[last[n]] : ALL(x, MEMBERS(n)))
inline write(n, x, lag) {
	d_step {
		leads[n] && ROOM && lags >= lag && (x -> MAY_NAME(n, x) : arbiters && !MEMBERS(n)) ->
		s = x; y = nodes[last[n]]; z = STAYS_PENDING(n); tie = tiebreak[last[n]];
		append(n, lag)
	}
}

inline hand_over(n) { /* if nobody takes over, its next entry asks for a lease again */
	d_step {
		leads[n] && ROOM && set[last[n]] != 0 && shutdowns > 0 ->
		shutdowns--;
		printf("node %d gives up its lease\n", n);
		ADD(leaseless, entries + 1);
		s = set[last[n]]; y = nodes[last[n]]; z = IN(last[n], pending); tie = tiebreak[last[n]];
		append(n, 0)
	}
}

inline change(n, m, lag) { /* it drops one of two members, or adds one */
	d_step {
		leads[n] && ROOM && changes > 0 && lags >= lag && !FROZEN(n) &&
		(SETTLED(n) && !IN(last[n], pending) || !RULE(ONE_CHANGE)) &&
		(IN(m, MEMBERS(n)) -> !SINGLE(MEMBERS(n)) : SINGLE(MEMBERS(n)) && UP(m)) ->
		changes--;
		y = nodes[last[n]] ^ BIT(m);
		s = (MEMBERS(n) == 0 -> BIT(m) : MEMBERS(n) & ~BIT(m));
		z = IN(m, y) && MEMBERS(n) != 0;
		tie = (arbiters && !MEMBERS(n) -> BIT(entries + 1) : 0);
		append(n, lag)
	}
}

/* ---- tiebreaks ---- */

/* Without ONE_WINNER, an arbiter restarts and finds the tiebreak open again. */
#define MAY_WIN(n, e) (!(tiebreak[e] & (won[0] | won[1] | won[2] | won[3]) & ~won[n]) || !RULE(ONE_WINNER))
inline set_arbiter(n, has_one, lag) { /* it adds, replaces or removes the arbiter of a pair */
	d_step {
		arbiters && leads[n] && ROOM && changes > 0 && lags >= lag && !FROZEN(n) && SETTLED(n) &&
		!IN(last[n], pending) && MEMBERS(n) && SINGLE(MEMBERS(n)) && (has_one || tiebreak[last[n]]) ->
		changes--;
		s = MEMBERS(n); y = nodes[last[n]]; z = has_one && RULE(TIEBREAK_KNOWN);
		tie = (has_one -> BIT(entries + 1) : 0);
		append(n, lag)
	}
}

inline go_alone(n, lag) {
	d_step {
		leads[n] && ROOM && lags >= lag && !FROZEN(n) && tiebreak[last[n]] && !IN(last[n], pending) &&
		(MAY_WIN(n, last[n]) || won[n] && !RULE(SAME_TIEBREAK)) ->
		printf("node %d wins the tiebreak, and drops its replica\n", n);
		SEE(SEE_NEW_ARBITER, pending & tiebreak[last[n]]);
		won[n] = won[n] | tiebreak[last[n]];
		s = 0; y = BIT(n); z = 0; tie = 0;
		append(n, lag)
	}
}

/* ---- a replica ---- */

#define ADOPTS(n, e) (epoch[e] == link[n] || !RULE(LAST_RECORD))
#define COUNTS(n, p, e) (epoch[e] == leads[p] && (IN(n, set[e]) || !RULE(MEMBERS_ACK) || \
	IN(n, nodes[e]) && (IN(e, pending) -> !RULE(OLD_SET) : !RULE(NEW_SET))) || \
	!RULE(ROSTER_FIRST) && IN(n, set[last[p]]))
inline apply(n, lag) { /* the next entry of its link; lag: its mark is not saved yet, so it sends no ACK */
	d_step {
		link[n] && last[n] < sent[link[n]] && lags >= lag ->
		i = last[n] + 1;
		do :: IN(i, path[sent[link[n]]]) -> break :: else -> i++ od;
		last[n] = i;
		printf("node %d applies entry %d\n", n, i);
		if
		:: ADOPTS(n, i) ->
			gave[n] = (IN(i, leaseless) -> 0 : (i > gave[n] && i > aged -> i : gave[n]));
			known[n] = since[i];
			WHEN(need[n] && need[n] <= i, ADD(whole, n); need[n] = 0)
		:: else
		fi;
		k = primary[link[n]];
		if
		:: lag && ADOPTS(n, i) && AHEAD(since[i], mark[n]) -> lags--; printf("node %d has not saved its mark\n", n)
		:: else ->
			WHEN(ADOPTS(n, i) && RULE(MARK_OF_REPLICA), save_mark(n, since[i]));
			WHEN(IN(n, whole), DEL(unmarked, n)); /* its first real record comes after a snapshot */
			if
			:: leads[k] == link[n] && i > done[k] && COUNTS(n, k, i) ->
				SEE(SEE_TWO_FAILOVERS, k == 2 && primary[2] == 1 && epoch[i] == 3);
				SEE(SEE_REPLACED, n == 3 && nodes[i] == 11);
				SEE(SEE_EXCHANGE, set[i] == 2 && set[done[k]] == 4);
				SEE(SEE_BUMP, k == 0 && epoch[i] == 2 && epoch[done[k]] == 1 && done[k]);
				SEE(SEE_NOTICE, k == 1 && aged == 0 && offset[i] == 2 && epoch[1] == 1 && !UP(0));
				SEE(SEE_HANDOVER, k == 1 && aged == 0 && offset[i] == 2 && leaseless == 2 && leads[0]);
				commit(k, i)
			:: else
			fi
		fi;
		check()
	}
}

inline follow(n, m) { /* PSYNC; a primary first steps down */
	d_step {
		leads[m] > leads[n] && UP(n) && link[n] != leads[m] && (leads[m] >= promise[n] || !RULE(NO_OLDER)) ->
		printf("node %d follows node %d in epoch %d\n", n, m, leads[m]);
		stop_leading(n); end_attempt(n);
		link[n] = leads[m];
		source[n] = (!notices || !RULE(SAME_PROCESS) && source[n] == m + CRASHED -> source[n] : m);
		i = 0;
		do :: epoch[i] == leads[m] -> break :: else -> i++ od;
		WHEN(leads[m] > promise[n] && !IN(n, always) && i <= sent[leads[m]],
		     mark[n] = i; DEL(unmarked, n)); /* the early mark */
		promise[n] = (leads[m] > promise[n] -> leads[m] : promise[n]);
		WHEN(!IN(last[n], path[last[m]]), /* full sync */
		     last[n] = 0; loaded[n] = 0; known[n] = 0; DEL(whole, n));
		if
		:: last[n] == last[m] && ADOPTS(n, last[n]) && !IN(n, unmarked) -> /* a heartbeat follows */
			ADD(whole, n); known[n] = since[last[n]]
		:: else
		fi;
		need[n] = (IN(n, whole) -> 0 : (last[m] -> last[m] : 1));
		check()
	}
}

/* ---- elections ---- */

inline ask(n, step) { /* a primary goes on leading */
	d_step {
		IN(n, up & ~unmarked & nodes[PRESENTED(n)]) && ROOM && promise[n] + step <= epoch_max ->
		promise[n] = promise[n] + step;
		cut_link(n);
		asks[n] = promise[n]; consents[n] = BIT(n); wholes[n] = whole & BIT(n); greatest[n] = PRESENTED(n);
		printf("node %d asks for epoch %d\n", n, asks[n])
	}
}

/* A primary that asks has all of its own epoch, including what it appends later. */
#define OUTRUNS(n, m) (RULE(EPOCH_FIRST) && (leads[m] || EPOCH_OF(n) != EPOCH_OF(m)) -> \
	EPOCH_OF(n) > EPOCH_OF(m) : offset[last[n]] > offset[last[m]])
#define OWN_PRIMARY(n, m) (leads[m] && EPOCH_OF(n) == leads[m])
inline consent(n, m, reset) {
	d_step {
		asks[m] > promise[n] && IN(n, up & ~unmarked) &&
		(!OUTRUNS(n, m) || !RULE(POSITION)) &&
		(!reset || MAY_RESET(n) && source[n] != m && !OWN_PRIMARY(n, m)) ->
		printf("node %d consents to node %d for epoch %d\n", n, m, asks[m]);
		WHEN(!OWN_PRIMARY(n, m), end_lease(n, reset));
		promise[n] = asks[m];
		WHEN(RULE(CUT_LINK), cut_link(n));
		WHEN(RULE(STOP_LEADING), stop_leading(n));
		WHEN(RULE(GIVE_UP), end_attempt(n));
		ADD(consents[m], n);
		WHEN(IN(n, whole), ADD(wholes[m], n));
		g = PRESENTED(n);
		WHEN(AHEAD(g, greatest[m]) && RULE(GREATEST_MARK), greatest[m] = g);
		check()
	}
}

/* The verdict of node n, on the greatest mark G. */
#define G         greatest[n]
#define G_PRIMARY BIT(primary[epoch[G]])
#define AMONG     (consents[n] & nodes[G])
#define HAS_G     (!AHEAD(G, last[n]) || !RULE(HAS_MARK))
#define ALONE     (tiebreak[G] && RULE(TIEBREAK) -> MAY_WIN(n, G) : nodes[G] == (BIT(n) | G_PRIMARY))
#define QUORUM    (!SINGLE(AMONG) || ALONE || !RULE(CONSENT))
#define HAS_PIVOT (!IN(G, pending) || ALL(set[G], AMONG) || !RULE(PIVOT))
#define PROVEN    ((wholes[n] & G_PRIMARY) || set[G] && ALL(set[G], wholes[n]) || !RULE(PROOF))
#define BY_PROOF  (HAS_G && QUORUM && HAS_PIVOT && PROVEN)
#define BY_CENSUS ((census || !RULE(CENSUS_SWITCH)) && (HAS_G || !SINGLE(nodes[G])) && \
		   (AMONG == nodes[G] || !SINGLE(AMONG) && !RULE(CENSUS_OF_ALL)))
inline claim(n, reset, lag) { /* the first mark is saved early, unless the node has `always` or leads */
	d_step {
		asks[n] && IN(n, nodes[G]) && (BY_PROOF || BY_CENSUS) && (!reset || MAY_RESET(n)) &&
		(!lag || lags > 0 && (IN(n, always) || leads[n])) ->
		printf("node %d claims epoch %d with consents %d, by proof %d\n", n, asks[n], consents[n], BY_PROOF);
		/* No epoch has two primaries. */
		assert(tip[asks[n]] == 0);
		SEE(SEE_CENSUS, whole == 0 && shown > 1 && !gone);
		SEE(SEE_TWO_ON_DISK, loaded[0] && loaded[1] && wholes[n] == 3 && shown > 1);
		y = (AMONG == BIT(n) && RULE(CONSENT) -> BIT(n) : nodes[G]);
		z = IN(G, pending) && !IN(n, set[G]) && RULE(KEEP_PENDING);
		s = (z -> set[G] : (set[G] | AMONG) & ~BIT(n));
		tie = tiebreak[G];
		WHEN(tie && SINGLE(y), won[n] = won[n] | tie; s = 0; tie = 0);
		WHEN(leads[n] && RULE(BUMP), s = set[last[n]]; y = nodes[last[n]]; z = IN(last[n], pending);
		     tie = tiebreak[last[n]]);
		WHEN(!RULE(FIRST_SET) && n != 3, y = BIT(n) | BIT(3); s = BIT(3));
		WHEN(!BY_PROOF, shown = shown & ~(gone & ~path[last[n]]));
		WHEN(!leads[n], end_lease(n, reset));
		leads[n] = asks[n];
		primary[leads[n]] = n;
		top = (leads[n] > top -> leads[n] : top);
		source[n] = (notices -> n : source[n]);
		gave[n] = 0;
		ADD(whole, n);
		end_attempt(n);
		append(n, lag)
	}
}

/* ---- restarts ---- */

#define EMPTY  0
#define OLDER  1 /* its file lacks the last entry */
#define UNSURE 2 /* its file has all, but does not vouch for that */
#define SYNCED 3 /* with `always`, it loses only what it has neither acknowledged nor shown */
#define RESET  4 /* it has left the shard and come back, without data and without its mark */
#define UNSYNCED(n) (leads[n] -> !IN(last[n], shown) && last[n] != mark[n] || !RULE(REPLY_SYNCED) : !RULE(ACK_SYNCED))
inline restart(n, how, loses) {
	d_step {
		(how == RESET -> resets > 0 && !leads[n] : restarts > 0) && UP(n) &&
		(how != OLDER || offset[last[n]] > 1) && (how != UNSURE || last[n]) &&
		(how != SYNCED || IN(n, always) && (!loses || last[n] && UNSYNCED(n))) ->
		if
		:: how == RESET -> resets--; mark[n] = 0; WHEN(RULE(NO_MARK), ADD(unmarked, n))
		:: else -> restarts--
		fi;
		g = 0;
		for (i : 1 .. last[n] - 1) { g = (IN(i, path[last[n]]) -> i : g) }
		last[n] = (how == EMPTY || how == RESET -> 0 : (loses -> g : last[n]));
		loaded[n] = (lags_max && off == SEE_TWO_ON_DISK -> last[n] : 0); /* else it does not matter */
		printf("node %d restarts in way %d with entry %d\n", n, how, last[n]);
		send_notices(n);
		source[n] = (notices -> n : source[n]);
		WHEN(how != SYNCED && (leads[n] -> RULE(WHOLE_PRIMARY) : RULE(WHOLE_REPLICA)), DEL(whole, n));
		WHEN(how == SYNCED && !RULE(WHOLE_FILE), ADD(whole, n));
		known[n] = (IN(n, whole) -> mark[n] : 0);
		WHEN(!RULE(LEASE_AT_START), gave[n] = 0);
		WHEN(!RULE(ON_DISK) && !leads[n], promise[n] = 1);
		if
		:: how == SYNCED && leads[n] && !RULE(NEW_EPOCH) ->
			tip[leads[n]] = last[n]; sent[leads[n]] = last[n];
			for (k : 0 .. 3) { WHEN(link[k] == leads[n], cut_link(k)) }
		:: else -> stop_leading(n)
		fi;
		cut_link(n); end_attempt(n);
		check()
	}
}

/* A primary crashes after it has saved all and its note. In release 0.2.0 its next process goes on in
 * its epoch. A later release asks, as after a restart with `always`. */
#define HAS_LED(n) (IN(n, whole) && primary[epoch[last[n]]] == n && last[n] == tip[epoch[last[n]]])
inline resume(n) {
	d_step {
		shutdowns > 0 && ROOM && (leads[n] || !RULE(RESUME_LED) && HAS_LED(n) && !link[n]) ->
		shutdowns--;
		printf("node %d restarts with all entries\n", n);
		send_notices(n);
		leads[n] = epoch[last[n]];
		for (k : 0 .. 3) { WHEN(link[k] == leads[n], cut_link(k)) }
		done[n] = 0;
		end_attempt(n)
	}
}

#define BOTH(step, n, x) :: step(n, x, 0) :: step(n, x, 1)
#define PAIR(n, m, a, b) :: follow(n, m) BOTH(consent, n, m) BOTH(change, n, m) \
	BOTH(write, n, BIT(m)) BOTH(write, n, (BIT(a) | BIT(b)))
#define NEXT(d) ((n + d) % 4)

proctype node(byte n)
{
end:	do
	:: apply(n, 0) :: apply(n, 1) :: ask(n, 1) :: ask(n, 2) BOTH(claim, n, 0) :: claim(n, 1, 0)
	:: restart(n, EMPTY, 0) :: restart(n, OLDER, 1) :: restart(n, UNSURE, 0) BOTH(restart, n, SYNCED)
	:: restart(n, RESET, 0) :: hand_over(n) :: resume(n)
	BOTH(set_arbiter, n, 0) BOTH(set_arbiter, n, 1) :: go_alone(n, 0) :: go_alone(n, 1) :: write(n, 0, 0)
	PAIR(n, NEXT(1), NEXT(2), NEXT(3))
	PAIR(n, NEXT(2), NEXT(1), NEXT(3))
	PAIR(n, NEXT(3), NEXT(1), NEXT(2))
	od
}

init
{
	atomic {
		c_code {
			off = atoi(getenv("OFF"));
			now.up = atoi(getenv("UP"));
			now.nodes[0] = atoi(getenv("NODES"));
			now.set[0] = atoi(getenv("SET"));
			now.whole = atoi(getenv("WHOLE"));
			entries_max = atoi(getenv("ENTRIES"));
			epoch_max = atoi(getenv("EPOCHS"));
			now.restarts = atoi(getenv("RESTARTS"));
			now.shutdowns = atoi(getenv("SHUTDOWNS"));
			now.changes = atoi(getenv("CHANGES"));
			now.lags = lags_max = atoi(getenv("LAGS"));
			now.resets = atoi(getenv("RESETS"));
			always = atoi(getenv("ALWAYS"));
			arbiters = atoi(getenv("ARBITERS"));
			census = atoi(getenv("CENSUS"));
			notices = atoi(getenv("NOTICES"));
		};
		d_step { /* node 0 leads in epoch 1, and all have its data */
			path[0] = 1; epoch[0] = 1;
			for (i : 0 .. 3) { promise[i] = UP(i); link[i] = UP(i) && i != 0 }
			whole = whole & up; tiebreak[0] = arbiters && nodes[0] == 3; leads[0] = 1
		};
		run node(0); run node(1); run node(2); run node(3)
	}
}
