/* app/db/exec/admit/refusal.h - why a command did not run.
 *
 * Each reason has a counter on every data lcore. INFO dpdk shows their sums as
 * command_refused_NAME and command_redirected_NAME (app/doc/reference/info.md).
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

enum refusal {
	REFUSAL_NONE,
	REFUSAL_HTTP, /* "POST" or "Host:": no reply, and the connection is closed */
	REFUSAL_UNKNOWN_COMMAND,
	REFUSAL_ARITY,
	REFUSAL_DENIED, /* protected-mode keeps this connection out */
	REFUSAL_NO_AUTH,
	REFUSAL_NO_PERMISSION,  /* the user lacks the right to the command, a key or a channel */
	REFUSAL_IN_TRANSACTION, /* the command is not allowed after MULTI */
	REFUSAL_REDIRECTED,     /* enum redirect has the reason, and counts it */
	REFUSAL_SENT_AWAY,      /* a member of a replica set does not serve (set_gate.h) */
	REFUSAL_READ_ONLY,      /* a write on a replica */
	REFUSAL_STALE,          /* replica-serve-stale-data no, and the link is down */
	REFUSAL_LOADING,
	REFUSAL_UNDECIDED, /* a write on a restarted primary that may have been replaced */
	REFUSAL_BUSY,      /* a script has run for longer than busy-reply-threshold */
	REFUSAL_NO_MEMORY,
	REFUSAL_SAVE_FAILED,      /* stop-writes-on-bgsave-error */
	REFUSAL_AOF_FAILED,       /* the append-only file cannot be written */
	REFUSAL_NO_REPLICAS,      /* min-replicas-to-write */
	REFUSAL_NO_SYNC_REPLICAS, /* sync-replication */
	REFUSAL_MONITOR,          /* a MONITOR client used the keyspace */
	REFUSAL_SUBSCRIBED,       /* a RESP2 subscriber sent a command that it may not run */
	REFUSAL_REPLICA_LINK,     /* a replica sent a command whose reply would enter its stream */
	REFUSAL_NO_DATABASE,      /* a command named a database that does not exist */
	/* Handlers of operators' commands refuse for these reasons. */
	REFUSAL_CLUSTER_MODE,    /* such as REPLICAOF or SWAPDB on a cluster node */
	REFUSAL_NO_CLUSTER_MODE, /* CLUSTER, ASKING, READONLY or READWRITE on any other node */
	REFUSAL_NO_FEATURE,      /* MODULE LOAD */
	REFUSAL_DEBUG_DISABLED,  /* enable-debug-command */
	REFUSAL_SAVING,          /* SAVE, BGSAVE or BGREWRITEAOF while a snapshot is being made */
	REFUSAL_CONFIG_UNKNOWN,
	REFUSAL_CONFIG_IMMUTABLE,
	REFUSAL_CONFIG_PROTECTED, /* enable-protected-configs */
	REFUSAL_CONFIG_DUPLICATE,
	REFUSAL_CONFIG_BAD_VALUE,
	REFUSAL_CONFIG_UNSUPPORTED, /* the value would promise something that does not happen */
	REFUSAL_CONFIG_NO_FILE,     /* CONFIG REWRITE, ACL LOAD, ACL SAVE */
	/* The rest are reasons to refuse redis.call() only. */
	REFUSAL_SCRIPT_NOT_ALLOWED, /* the command has the flag noscript */
	REFUSAL_SCRIPT_UNSUPPORTED, /* it would change the cluster's view */
	REFUSAL_SCRIPT_READ_ONLY,   /* the script has the flag no-writes */
	REFUSAL_SCRIPT_KILLED,      /* SCRIPT KILL came before its first write */
	REFUSAL_SCRIPT_NO_LOCK,     /* it was proven to use only its declared keys, and does not */
	REFUSAL_SCRIPT_CROSS_SLOT,  /* its keys are of several slots */
	REFUSAL_SCRIPT_KEY_MOVING,  /* a MIGRATE is moving the key */
	REFUSAL_COUNT,
};

/* Why a cluster node does not serve a command's keys (redirect.h). */
enum redirect {
	REDIRECT_NONE,
	REDIRECT_UNOWNED,         /* -CLUSTERDOWN: no node serves the slot */
	REDIRECT_CROSS_SLOT,      /* -CROSSSLOT */
	REDIRECT_DOWN,            /* -CLUSTERDOWN: the state of the cluster is fail */
	REDIRECT_DOWN_READS_ONLY, /* the same, for a write under cluster-allow-reads-when-down */
	REDIRECT_ASK,             /* -ASK: the keys have moved on to the importing node */
	REDIRECT_TRY_AGAIN,       /* -TRYAGAIN: only some of the keys have moved */
	REDIRECT_MOVED,           /* -MOVED: another node owns the slot */
	REDIRECT_COUNT,
};

/* The server's own lcore writes these, and any lcore may read them (proto/base/counter.h). */
struct refusal_counters {
	_Atomic uint64_t refused[REFUSAL_COUNT], redirected[REDIRECT_COUNT];
	_Atomic uint64_t moved_at_us; /* the time of the last MOVED */
};

/* These return NAME: the enum value without its prefix, in lower case. */
const char *refusal_name(enum refusal refusal);
const char *redirect_name(enum redirect redirect);
