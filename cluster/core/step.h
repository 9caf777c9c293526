/* cluster/core/step.h - what happens at the beginning and the end of every step, and why frames are
 * refused.
 *
 *     step_begin() | one event or command
 *         | step_end(): elections, health, FAIL and PONG broadcasts, SLOTS, PERSIST
 */
#pragma once
#include <stdint.h>

struct cluster;
struct cluster_facts;
struct effects;

/* Why a frame, or a part of it, changed nothing; TRACE_MESSAGE_REFUSED carries it. */
enum message_refusal {
	MESSAGE_TAKEN,
	MESSAGE_LINK_FORGOTTEN, /* came on a link that we have closed */
	MESSAGE_UNKNOWN_SENDER,
	MESSAGE_BAD_ID, /* the id of the sender or its primary is malformed */
	MESSAGE_FROM_MYSELF,
	MESSAGE_OWN_REPLICA, /* claims to replicate itself */
	MESSAGE_EPOCH_TOO_GREAT,
	MESSAGE_WRONG_ID,      /* another node answers on the link to this one */
	MESSAGE_LIGHT_UNBOUND, /* a light header on a link of no known node, which is closed */
	MESSAGE_BAD_GOSSIP,    /* the gossip has an invalid id; the header is still used */
	MESSAGE_UNKNOWN_TYPE,  /* the header is still used */
	MESSAGE_NODES_FULL,    /* no place for one more node */
	/* The next are the values of enum fail_refusal, update_refusal and mfstart_refusal. */
	MESSAGE_FAIL_UNKNOWN_NODE,
	MESSAGE_FAIL_MYSELF,
	MESSAGE_FAIL_ALREADY,
	MESSAGE_UPDATE_UNKNOWN_NODE,
	MESSAGE_UPDATE_MYSELF,
	MESSAGE_UPDATE_NOTHING_NEW,
	MESSAGE_UPDATE_SHARD_UNKNOWN,
	MESSAGE_FAILBACK_BUSY,
	MESSAGE_MFSTART_NOT_A_PRIMARY,
	MESSAGE_MFSTART_NOT_OUR_REPLICA,
	MESSAGE_BAD_PAYLOAD, /* one of our own messages has a wrong length */
	MESSAGE_REFUSAL_COUNT,
};

const char *message_refusal_name(enum message_refusal refusal);

/*
 * These enclose at most one decision of cluster_step() or cluster_command(). step_begin() clears
 * out and sets the time and the facts.
 */
void step_begin(struct cluster *c, const struct cluster_facts *facts, struct effects *out);
void step_end(struct cluster *c, struct effects *out);
/* Ends a step in place of step_end(), and leaves that function's work to the next step. */
void step_put_off(struct cluster *c);
