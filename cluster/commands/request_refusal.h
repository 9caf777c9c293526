/* cluster/commands/request_refusal.h - why a CLUSTER command was answered with an error.
 *
 * cluster_command() returns the reason. The control lcore counts it, and INFO cluster shows the
 * counts as cluster_command_refused_NAME (app/doc/reference/info.md).
 */
#pragma once

enum request_refusal {
	REQUEST_DONE,
	REQUEST_SYNTAX, /* an unknown subcommand, or arguments that fit no form of it */
	REQUEST_UNKNOWN_NODE,
	REQUEST_MYSELF,          /* FORGET or REPLICATE names this node */
	REQUEST_NOT_A_PRIMARY,   /* the node that is named is a replica, or in handshake */
	REQUEST_ON_A_REPLICA,    /* ADDSLOTS or SETSLOT was sent to a replica */
	REQUEST_ON_A_PRIMARY,    /* FAILOVER was sent to a primary */
	REQUEST_NOT_EMPTY,       /* this node has keys or slots that the command would abandon */
	REQUEST_BAD_ADDRESS,     /* MEET */
	REQUEST_NODES_FULL,      /* MEET */
	REQUEST_MY_PRIMARY,      /* FORGET */
	REQUEST_PRIMARY_UNKNOWN, /* FAILOVER */
	REQUEST_PRIMARY_DOWN,    /* FAILOVER */
	REQUEST_LOADING,         /* FAILOVER */
	REQUEST_BAD_SLOT,  /* not a slot, a range that runs backwards, or a slot named twice */
	REQUEST_SLOT_BUSY, /* ADDSLOTS */
	REQUEST_SLOT_UNASSIGNED,   /* DELSLOTS */
	REQUEST_NOT_THE_OWNER,     /* SETSLOT MIGRATING */
	REQUEST_ALREADY_THE_OWNER, /* SETSLOT IMPORTING */
	REQUEST_SAME_SHARD,        /* SETSLOT between primaries with one shard id */
	REQUEST_NO_REPLICAS,       /* SETSLOT was not acknowledged in time */
	REQUEST_BAD_EPOCH,         /* SET-CONFIG-EPOCH */
	REQUEST_KNOWS_NODES,       /* SET-CONFIG-EPOCH */
	REQUEST_HAS_EPOCH,         /* SET-CONFIG-EPOCH */
	REQUEST_NOT_IN_SET,        /* FAILOVER at a spare (RULES.md "Election by consent") */
	REQUEST_LAST_IN_SET,       /* REPLICATE or RESET at the last replica of a set */
	REQUEST_REFUSAL_COUNT,
};

/* Returns NAME: the enum value without its prefix, in lower case. */
const char *request_refusal_name(enum request_refusal refusal);
