/* cluster/detection/quick.h - evidence that a primary has ended, on which its replica stands for
 * election without waiting for FAIL (RULES.md "Quick election").
 *
 * Evidence is a state. A notice or a confirmed silence begins it, and it ends when the primary is
 * heard, has failed, or is replaced. It can be used only while it is fresh, and the voters keep it
 * fresh for as long as they do not hear the primary either (detector.h).
 */
#pragma once
#include <stdint.h>

#include "cluster/detection/notice.h"
#include "cluster/election/election.h"

struct received;

/* Evidence is fresh for so long. A primary that has restarted serves no earlier (health.h
 * "Delay before serving"). */
#define QUICK_WINDOW_MS 2000
/* The wait for what is still on its way: the stream's end, old frames, the siblings' offsets. */
#define QUICK_SETTLE_MS 20
#define QUICK_RANK_MS   200   /* for each sibling that is ahead */
#define QUICK_TOKEN_MS  10000 /* the token is repeated, in case the peer did not know us yet */

/* Why evidence has not led to a win. */
enum quick_end {
	QUICK_NO_OBSTACLE,
	QUICK_SWITCHED_OFF,  /* cluster-quick-election, here or at the primary */
	QUICK_OTHER_HISTORY, /* our keys are not those of the process that has died */
	QUICK_BEHIND,        /* we lack acknowledged writes that a file or a sibling may have */
	QUICK_NO_QUORUM,     /* too few voters have links with us */
	QUICK_OUTRANKED,     /* a sibling is ahead, or has asked for votes first */
	QUICK_PRIMARY_HEARD,
	QUICK_NOT_ELECTED,
	QUICK_CANNOT_WRITE, /* we would answer MISCONF */
	QUICK_END_COUNT,
};

struct peer_crash {                 /* what we know of a peer's end; part of struct node */
	uint64_t at_ms, noticed_ms; /* at_ms 0: it runs, as far as we know */
	uint64_t history, offset;   /* from its notice */
	bool knows_files;           /* it has told us that its files end before files_offset */
	uint64_t files_offset;
	uint64_t replica_offset; /* the last that it has shown as a replica; 0: none */
};

struct quick {
	enum failover_cause cause;   /* FAILOVER_NO_CAUSE: there is no evidence */
	uint64_t since_ms, until_ms; /* when it came; until when it is fresh */
	uint64_t crashed_ms;         /* 0: it is not of a crash */
	uint64_t offset;             /* clients were told of writes up to here */
	/* The primary of this history has crashed, so its lease is over (RULES.md
	 * "A notice ends the lease"); 0: none has. */
	uint64_t ended_history;
	bool has_token;        /* of our primary, in the last step */
	bool is_final;         /* our offset grows no more; our frames say so */
	bool stands;           /* the evidence is a cause for an election now */
	enum quick_end traced; /* the obstacle that was reported last */
};

const char *quick_end_name(enum quick_end end);

/* Gives a node of our shard our token and the end of our files, if that is due. */
void quick_send_token(struct cluster *c, uint32_t node, struct effects *out);
/* These handle TOKEN and FILES. */
void quick_on_token(struct cluster *c, const struct received *m, struct effects *out);
void quick_on_files(struct cluster *c, const struct received *m, struct effects *out);
/* The node has connected anew, and may be another process. It repeats its token. */
void quick_on_new_link(struct cluster *c, uint32_t node);
/* A frame of the node has come. */
void quick_on_head(struct cluster *c, uint32_t node, const struct bus_head *head);
/* Handles CLUSTER_NOTICE. One that is not signed with a peer's token is ignored. */
void quick_on_notice(struct cluster *c, const struct notice *notice);
/* A quorum has not heard our primary, which cannot have served since from_ms. That begins evidence,
 * for which we must have reached offset, or renews it. */
void quick_on_silence(struct cluster *c, uint64_t from_ms, uint64_t offset, struct effects *out);
/* Our primary's detector has been heard. */
void quick_on_beat(struct cluster *c, struct effects *out);

/* Returns whether the process from which our keys come is known to have crashed (RULES.md
 * "A notice ends the lease"). */
bool quick_knows_crash(const struct cluster *c);

/* Judges the evidence, before the election of this step. */
void quick_run(struct cluster *c, struct effects *out);
/* Returns when quick_run() is due, or UINT64_MAX. */
uint64_t quick_next_at(const struct cluster *c);
