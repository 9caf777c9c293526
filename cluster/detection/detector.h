/* cluster/detection/detector.h - the shard's detector: it finds a lost host within
 * cluster-shard-timeout, D, and keeps a primary that may have been replaced from answering clients
 * (RULES.md "Beats" to "Short lease").
 *
 *     primary --BEAT, every D/6--> replica --SUSPECT, after 2D/3--> voter --BEAT--> primary
 *             <-------ECHO--------         <--CONFIRM, after D/3---       (no ECHO)
 *
 *     replica --RENEW, every 500 ms of a silence or after a crash--> voter, which acts likewise
 *
 *     primary --BEAT, after D/2 without an ECHO--> voter, and then --DISREGARD--> voter
 *             <---------------ECHO----------------                 <---AGREE-----
 *
 * With sync-replication the other member or the arbiter is asked too, and acts as a voter does. Its
 * CONFIRM alone is enough (sync_silence.h).
 *
 * A replica may suspect only in a *series*, which the beats name. A voter that has agreed to
 * disregard a series confirms no suspicion of it or of an earlier one. The control lcore sends and
 * answers all of this, even while the node cannot serve, so these frames are no sign of life.
 */
#pragma once
#include <stdint.h>

#include "cluster/detection/quick.h"
#include "cluster/election/election.h"
#include "proto/base/shard_timeout.h"
#include "proto/bus/module.h"

struct cluster;
struct effects;
struct received;

#define DETECTOR_BEATS        6  /* in one timeout */
#define DETECTOR_REPLICAS_MAX 16 /* further replicas get no beats, and so never suspect */
/* After so many beats without an echo, at most one is sent in DETECTOR_RETRY_MS, so that a dead
 * link does not fill up. The intervals between requests to disregard grow to the same time. */
#define DETECTOR_UNANSWERED_MAX 4
#define DETECTOR_RETRY_MS       250
/* A voter stands by a confirmation for so long. After its start it has forgotten its answers, so it
 * gives none for as long. One that has replaced another voter agrees to nothing for as long. */
#define DETECTOR_MEMORY_MS (UINT64_C(2) * QUICK_WINDOW_MS)
/* A replica repeats its question at this interval, and takes no answer that needs longer. */
#define DETECTOR_RENEW_MS         500
#define DETECTOR_OLD_FRAMES_MS    200 /* a primary's last frames may arrive so long after its end */
#define DETECTOR_CRASH_TIMEOUT_MS 300 /* this stands for D in a question about a crash */

/* Why a message of the detector gets no answer, or does not count. */
enum detector_refusal {
	DETECTOR_TAKEN,
	DETECTOR_MALFORMED,
	DETECTOR_NOT_A_VOTER, /* or cluster-quick-election is off */
	DETECTOR_RESTARTING,  /* or we have only just become a voter */
	DETECTOR_OTHER_SHARD, /* the two nodes are no primary and its replica */
	DETECTOR_DISREGARDED, /* we have agreed to disregard this replica */
	DETECTOR_CONFIRMED,   /* we have confirmed its suspicion */
	DETECTOR_PRIMARY_ALIVE,
	DETECTOR_STALE,             /* it answers a question that is no longer open */
	DETECTOR_SIBLING_NOT_READY, /* RULES.md "Wait for a syncing replica" */
	DETECTOR_REFUSAL_COUNT,
};

struct replica_watch {       /* a primary's, of one replica */
	uint32_t replica;    /* 0: the place is free */
	uint32_t unanswered; /* beats since the last echo */
	uint64_t beat_ms;    /* when we sent the last one */
	uint64_t offsets[3]; /* ours, at the last beats that have followed an echo; latest first */
	/* The series, or 0 while the replica is disregarded; the beat that was echoed last. */
	struct beat echoed;
	uint64_t asked_ms; /* when we last asked to disregard this series; 0: never */
	struct voter_set agreed;
};

struct question {          /* a replica's, to the voters */
	uint64_t asked_ms; /* 0: it has not been asked */
	struct voter_set confirmed;
};

struct suspicion {       /* a replica's, of its primary */
	uint64_t series; /* 0: it is disarmed */
	uint64_t timeout_ms, heard_ms;
	uint64_t offsets[2];            /* the primary's, at the last beat and the one before */
	struct question first, renewal; /* SUSPECT, and the last RENEW */
};

struct testimony {            /* a voter's, about one replica; part of struct node */
	struct beat question; /* for which a probe is under way */
	uint64_t probed_ms;   /* 0: none is */
	uint64_t since_ms; /* when the silence began, by our clock; 0: the question is a SUSPECT */
	uint64_t confirmed_ms;
	uint64_t disregarded_series;
};

struct detector {
	struct replica_watch watches[DETECTOR_REPLICAS_MAX];
	struct suspicion suspicion;
	uint64_t last_series, beat_at_ms;
	uint64_t probe_at_ms; /* when the first probe ends; 0: none is under way */
	uint64_t next_at_ms;
	uint64_t no_voter_ms; /* when we last had no vote */
	/* A primary may answer clients only before this time (RULES.md "Hold and disregard");
	 * UINT64_MAX: there is no limit. It stays as it is when the node becomes a replica. */
	uint64_t acknowledges_until_ms;
	uint64_t longest_gap_ms; /* between two beats of our primary */
};

const char *detector_refusal_name(enum detector_refusal refusal);

/* Handles all messages of this file. A RENEW has series 0 after a crash. */
void detector_on_message(struct cluster *c, const struct received *m, struct effects *out);
/* This replica suspects nothing until the next beat. */
void detector_disarm(struct cluster *c);
/* A link with the node has been established, in either direction. */
void detector_on_new_link(struct cluster *c, uint32_t node);
/* Handles CLUSTER_STOP: a primary sends its last beats (RULES.md "Last beats"). */
void detector_on_stop(struct cluster *c, struct effects *out);
/* Returns when this primary last heard as many replicas of its synchronous set as a commit needs.
 * Returns 0 if it does not lead, or has too few. */
uint64_t detector_set_heard_ms(const struct cluster *c);
/* Drops what is known of a node that leaves the view. */
void detector_forget(struct cluster *c, uint32_t node);
/* Does what is due, and sets next_at_ms and acknowledges_until_ms. */
void detector_run(struct cluster *c, struct effects *out);
