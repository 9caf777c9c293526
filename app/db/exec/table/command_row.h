/* app/db/exec/table/command_row.h - all that is known of a command before it runs: its row.
 * command_list.h has the notation in which rows are written.
 *
 * The row says how many words it takes, where its keys are and what it does to them, which lcores
 * take part, what replicas get, which keyspace events it makes, and what COMMAND tells of it. Code
 * that dispatches commands asks the row and never compares handlers, so that a new command needs
 * no change there.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct call;
struct call_keys;
struct gather;
struct resp_writer;
struct script_start; /* app/db/cmd/scripts/scripting.h */
struct server;
struct subcommand;

/* These are Redis's command flags, which COMMAND shows. */
enum command_flag {
	COMMAND_WRITE = 1,
	COMMAND_READONLY = 2,
	COMMAND_DENYOOM = 4,
	COMMAND_ADMIN = 8,
	COMMAND_FAST = 16,
	COMMAND_LOADING = 32,
	COMMAND_STALE = 64,
	COMMAND_NOSCRIPT = 128,
	COMMAND_NO_AUTH = 256,
	COMMAND_NO_ASYNC_LOADING = 512,
	COMMAND_ALLOW_BUSY = 1024,
	COMMAND_NO_MULTI = 2048,
	COMMAND_ASKING = 4096,   /* as if ASKING had been sent before it */
	COMMAND_BLOCKING = 8192, /* it may wait: blocked_client.h */
	COMMAND_PUBSUB = 16384,  /* what it names are channels, not keys */
	COMMAND_SKIP_SLOWLOG = 32768,
	COMMAND_SKIP_MONITOR = 65536,
	COMMAND_NO_MANDATORY_KEYS = 131072,
	COMMAND_MAY_REPLICATE = 262144, /* no write, but it may be replicated; not shown */
	/* These tell the ACL rules for databases what the other flags do not; not shown. */
	COMMAND_ALL_DATABASES = 524288,
	COMMAND_READS_DATABASE = 1048576, /* the selected one */
};

/* These flags are our own. */
enum command_trait {
	/* It has subcommands, whose rows add flags to those here: subcommand.h. */
	TRAIT_CONTAINER = 1,
	TRAIT_STANDS_ALONE = 2, /* call_stands_alone() */
	/* Inside MULTI its handler checks the arguments as they are queued (call->queues). */
	TRAIT_CHECKS_WORDS = 4,
	TRAIT_RUNS_QUEUE = 8, /* EXEC */
	TRAIT_AT_ONCE = 16,   /* inside MULTI it runs instead of being queued */
	TRAIT_ALL_SLOTS = 32, /* it reads slots that it does not lock beforehand */
	TRAIT_RESETS = 64,    /* RESET: it ends the session's subscriptions */
	/* It replaces the value of its last key, which always gives the event "new". */
	TRAIT_REPLACES = 512,
	TRAIT_PROBES = 2048,           /* PING: it tells whether the node can be used */
	TRAIT_WHILE_SUBSCRIBED = 4096, /* allowed to a subscribed RESP2 client */
	TRAIT_KEEPS_ASKING = 8192,
	TRAIT_ENDS_SILENCE = 16384,   /* it is answered after CLIENT REPLY OFF */
	TRAIT_PICKS_DATABASE = 32768, /* SELECT and SWAPDB */
	TRAIT_HAS_LIBRARIES = 65536,  /* it changes data that is not under a key */
	TRAIT_ENDS_SCRIPTS = 262144,  /* SHUTDOWN: only NOSAVE ends a busy script */
	TRAIT_RUNS_SCRIPT = 131072,   /* its flags are also the script's: call->script_flags */
	TRAIT_BRIEF = 524288,         /* fast whatever its key holds: timing.h "Timed together" */
	/* Its arguments bound its work, though it is not fast or brief: command_is_short(). */
	TRAIT_SHORT = 1048576,
};

/* What a command needs in order to run (app/doc/develop/architecture.md). */
enum command_scope {
	SCOPE_CONN,     /* only its connection */
	SCOPE_SLOT,     /* the locks of its keys' slots */
	SCOPE_CHANNELS, /* the locks of its channels' slots: pubsub.h "Channels by slot" */
	SCOPE_GATHER,   /* every lcore is asked, one after another: gather.h */
	SCOPE_BARRIER,  /* a barrier, if there are several data lcores */
	SCOPE_STILL,    /* a barrier even with one, so that its client can be made to wait */
	SCOPE_REPLICAS, /* answered when replicas have acknowledged enough */
	SCOPE_MIGRATE,  /* answered when the target answers */
	SCOPE_SCAN,     /* SCAN: the slots that it can lock on its way */
	SCOPE_CLUSTER,  /* by subcommand: nothing, a slot's lock, or the control lcore */
	SCOPE_FILE,     /* control, which has a helper thread for the disk */
	SCOPE_SCRIPT,   /* its declared keys, and perhaps others: scripts/script_route.c */
	SCOPE_WORDS,    /* one of the above, chosen from the arguments by scope_of() */
};

/* This says what replicas get if the command has changed a key (feed.c). */
enum command_effect {
	EFFECT_NONE,  /* it writes nothing */
	EFFECT_INNER, /* the effects of the commands that it runs: EXEC, EVAL */
	EFFECT_SAME,  /* the command as it came */
	/* Replicas get PEXPIREAT, PERSIST or DEL, by what became of the first key. */
	EFFECT_TIME,
	/* Replicas get SET with the first key's value and expiry, or DEL if it is gone. */
	EFFECT_STRING,
	EFFECT_SET, /* EFFECT_STRING if it has options, else as it came */
	/* The handler may call feed_instead() and its like; otherwise as EFFECT_SAME. */
	EFFECT_HANDLER,
	EFFECT_LATER, /* fed when it happens: MIGRATE (transfer.h) */
};

/* This says which keyspace events a changed key gets (notify.c). */
enum event_form {
	EVENT_NONE,    /* it writes nothing */
	EVENT_SILENT,  /* it writes, but has no event that follows from its row */
	EVENT_HANDLER, /* those that its handler names by notify_done(), and "del" */
	EVENT_NAMED,   /* the row's event, and "del" if the key has gone */
	EVENT_STORED,  /* the same, but an empty result is "del" alone */
	EVENT_TIMED,   /* the row's event, then "expire" */
	EVENT_OPTIONS, /* the same, if an option gives a time */
	EVENT_SCORED,  /* ZADD: "zincr" with INCR */
	EVENT_POPPED,  /* LMPOP and its like: the event of the end that is named */
	EVENT_LEFT,    /* "del", "persist" or "expire", by what became of the key */
	EVENT_RENAMED,
	EVENT_MOVED,        /* from one list to another */
	EVENT_MOVED_MEMBER, /* from one set to another */
};

/* These are the flags of Redis's key specifications: what a command does to a key. */
enum key_flag {
	KEY_RO = 1,
	KEY_RW = 2,
	KEY_OW = 4,
	KEY_RM = 8,
	KEY_ACCESS = 16,
	KEY_UPDATE = 32,
	KEY_INSERT = 64,
	KEY_DELETE = 128,
	KEY_VARIABLE = 256,   /* it depends on the arguments: see key_flags() */
	KEY_INCOMPLETE = 512, /* the specification may miss some keys */
	KEY_NOT = 1024,       /* a shard channel or a cursor, which only selects the slot */
};

/* These say which arguments are channels that a user needs the right to (access.c). */
enum command_channels : uint8_t { CHANNELS_NONE, CHANNELS_FIRST, CHANNELS_ALL, CHANNELS_PATTERNS };

#define KEY_SPECS_MAX 3

enum key_find : uint8_t {
	KEY_FIND_RANGE,
	KEY_FIND_COUNTED, /* argv[first] is their number, and they follow; step 0 means 1 */
	KEY_FIND_UNKNOWN, /* anywhere */
};

struct key_spec {
	uint16_t flags;           /* enum key_flag; 0 ends the list */
	int8_t first, last, step; /* last counts from first, or from the end if negative */
	enum key_find find;
	/* The keys follow this word, whose search begins at first. If NULL, they begin at first. */
	const char *keyword;
	/* Only the first 1/limit of the range holds keys; with 0, all of it does. */
	uint8_t limit;
};

struct command {
	alignas(64) const char *name; /* lower case */
	void (*run)(struct server *server, struct call *call, struct resp_writer *w);
	int16_t arity; /* counts the name; -n means at least n */
	uint32_t flags;
	uint8_t scope, effect, event_form;
	/* These locate the keys if their places are fixed. first_key 0 means that they are not, or
	 * that there are none. */
	int8_t first_key, last_key, key_step;
	uint8_t member_at; /* the argument that names its first member, for prefetching; or 0 */
	uint32_t traits;
	uint32_t event_class; /* enum notify_class */
	const char *event;
	/* Locates the keys by the arguments. If it is NULL, first_key applies. */
	bool (*find_keys)(const struct span *argv, uint32_t argc, struct call_keys *out);
	/* Finds the script, for TRAIT_RUNS_SCRIPT. Returns false for an unknown one, but may set
	 * its flags even then. */
	bool (*find_script)(const struct server *server, const struct call *call,
			    struct script_start *out);
	/* Chooses the scope of a SCOPE_WORDS command from its arguments. */
	enum command_scope (*scope_of)(const struct server *server, const struct call *call);
	const struct gather *gather;          /* of SCOPE_GATHER */
	const struct subcommand *subcommands; /* of TRAIT_CONTAINER */
	unsigned subcommand_count;
	/* Returns the index of the argument that names a database, or 0 if there is none. */
	uint32_t (*database_at)(const struct span *argv, uint32_t argc);
	/* Returns the end of the bytes that it writes into a string of len bytes (room.h). */
	uint64_t (*string_end)(const struct call *call, size_t len);

	/* The remaining fields are read only by ACL, COMMAND, MONITOR and SLOWLOG. */
	enum command_channels channels;
	bool (*is_private)(const struct call *call, uint32_t i);       /* NULL: nothing is secret */
	unsigned (*key_flags)(const struct span *argv, uint32_t argc); /* of KEY_VARIABLE */
	/* Returns whether the reply can hold stored values, although the key specification, which
	 * is that of stock servers, lacks KEY_ACCESS. It may be NULL. */
	bool (*shows_values)(const struct span *argv, uint32_t argc);
	struct key_spec specs[KEY_SPECS_MAX];
	const char *since, *group;
	const char *categories; /* "@write @string @fast" */
	const char *tips;       /* "request_policy:all_shards ..."; NULL: none */
	const char *summary;
	const char *syntax; /* command_list.h; NULL: it has no arguments of its own */
	bool of_valkey;     /* Redis lacks it, and since is a version of Valkey */
};

struct command_list { /* the rows of one file */
	const struct command *rows;
	unsigned count;
};

/* Returns whether it takes only microseconds for any value, so that others can wait for it. */
static inline bool
command_is_short(const struct command *c)
{
	return (c->flags & COMMAND_FAST) != 0 || (c->traits & (TRAIT_SHORT | TRAIT_BRIEF)) != 0;
}

/* Returns whether its "keys" only select the slot: shard channels, and CLUSTERSCAN's cursor. */
static inline bool
command_only_names_slot(const struct command *c)
{
	return (c->specs[0].flags & KEY_NOT) != 0;
}

static inline bool
command_has_keys(const struct command *c)
{
	return c->first_key != 0 || c->find_keys != NULL;
}
