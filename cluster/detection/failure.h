/* cluster/detection/failure.h - failure detection: PFAIL, failure reports, FAIL, and how they are
 * cleared (RULES.md "Failure detection").
 *
 *     ok    --no answer for more than T----------> PFAIL
 *     PFAIL --reports from a quorum of voters----> FAIL, and a FAIL message to all nodes
 *     any   --FAIL message from a known node-----> FAIL
 *     PFAIL --PONG-------------------------------> ok
 *     FAIL  --PONG; for a voter only after 2T----> ok
 *
 * - Rule "PFAIL or FAIL". A node is never PFAIL and FAIL at once.
 * - Rule "Reports expire". A report older than 2T does not count.
 * - Rule "One report per reporter". There is at most one report per reporter and node.
 * - Rule "Own stalls do not count". Time in which we were stalled ourselves, up to T, does not
 *   count as a peer's silence: PFAIL comes that much later. The last FAILURE_STALLS_MAX stalls are
 *   remembered.
 * - Rule "Staggered FAIL messages". Many nodes count a quorum at the same moment. In a large
 *   cluster each of them waits a random time, up to 1 ms per voter, and sends no FAIL message that
 *   another has sent meanwhile.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"

struct cluster;
struct node;

#define FAILURE_REPORT_FACTOR 2 /* x T */
#define FAILURE_UNDO_FACTOR   2 /* x T */
/* Suspicions are collected for so long per voter, so that telling them takes at most 250 PINGs a
 * second, however many nodes fail. */
#define FAILURE_TELL_MS_PER_VOTER 4
/* With up to so many voters, FAIL messages are sent at once (rule "Staggered FAIL messages"). */
#define FAILURE_PROMPT_VOTERS_MAX 16
#define FAILURE_SWEEP_MS          (UINT64_C(24) * 3600 * 1000)

enum fail_refusal { FAIL_TAKEN, FAIL_UNKNOWN_NODE, FAIL_MYSELF, FAIL_ALREADY, FAIL_REFUSAL_COUNT };

/*
 * Marks the node PFAIL if it has been silent too long, and FAIL at once if we are the only voter
 * (RULES.md "Marking PFAIL").
 */
void failure_suspect(struct cluster *c, uint32_t node, struct effects *out);
/* Returns when the node becomes PFAIL if it stays silent; UINT64_MAX if no ping is outstanding. */
uint64_t failure_suspect_at(const struct cluster *c, uint32_t node);
/* Returns how long we were stalled since since_ms, at most the node timeout. */
uint64_t failure_stalled_ms(const struct cluster *c, uint64_t since_ms);
/* Adds or refreshes a failure report about another node, then runs failure_decide(). */
void failure_report(struct cluster *c, uint32_t node, uint32_t reporter, struct effects *out);
/* Withdraws a report, if there is one. */
void failure_unreport(struct cluster *c, uint32_t node, uint32_t reporter);
/* Drops the expired reports about the node, and counts the rest. */
uint32_t failure_report_count(struct cluster *c, uint32_t node);
/* Drops all expired reports once a day, so that none gets too old for its 32-bit time. */
void failure_sweep(struct cluster *c);
/* Marks the node FAIL if a quorum reports it. failure_broadcast() sends that later. */
void failure_decide(struct cluster *c, uint32_t node, struct effects *out);
/* Marks a node that we have replaced FAIL, without a quorum. Our claim must be durable. */
void failure_declare(struct cluster *c, uint32_t node, struct effects *out);
/* Handles a FAIL message: marks the node FAIL, or returns why not (RULES.md "FAIL message"). */
enum fail_refusal failure_on_message(struct cluster *c, const struct node_id *failed,
				     uint32_t sender, struct effects *out);
/* Handles a PONG on the outbound link: clears PFAIL, and FAIL where the rules allow it. */
void failure_on_pong(struct cluster *c, uint32_t node, struct effects *out);
/* Broadcasts the pending FAIL messages. It sets out->more if they do not all fit. */
void failure_broadcast(struct cluster *c, struct effects *out);
/* Pings the voters if there is a new suspicion to tell (fast_suspicion). */
void failure_tell_voters(struct cluster *c, struct effects *out);
/* Drops the reports by and about a node that leaves the view, and its PFAIL flag. */
void failure_forget(struct cluster *c, uint32_t node);
/* Sets FAIL or PFAIL as in flags, which come from nodes.conf or from gossip. */
void failure_set_flags(struct cluster *c, uint32_t node, uint16_t flags);
/* Returns whether the node is suspected, and has sent nothing for the node timeout. A primary that
 * yields has failed by its own word, but still runs. */
bool failure_is_silent(const struct cluster *c, const struct node *n);
