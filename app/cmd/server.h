/* app/cmd/server.h - a single-threaded Redis without a network: one per data lcore.
 *
 *     argv --> call_identify() : which command, which key, whose it is; prefetches the bucket
 *          --> call_prefetch() : entries, of up to CALL_BATCH_MAX calls at a time
 *          --> call_execute()  : check arity, auth, limits; run; reply (in order)
 *
 * S1  It knows no socket, no mbuf, no clock and no thread: time is struct server_time, set by the
 *     owner once per loop turn; what it wants from outside it leaves in server->wants.
 * S2  What was prefetched is a hint; call_execute() looks the key up again.
 * S3  Servers of one node form a group, and group_member_of() says whose a slot is. A call whose
 *     route is ROUTE_BARRIER may touch them all, because its caller holds their lcores still
 *     (app/ipc/barrier.h); any other touches its own only.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/cmd/hooks.h"
#include "app/cmd/session.h"
#include "app/config/config.h"
#include "app/store/budget.h"
#include "app/store/keyspace.h"
#include "proto/base/prng.h"
#include "proto/base/span.h"
#include "proto/resp/writer.h"

#define CALL_BATCH_MAX KEY_GROUP_MAX

struct call_keys;
struct command; /* one row of the command table: app/cmd/command.h */

enum call_route {
	ROUTE_HERE,     /* on any member */
	ROUTE_MEMBER,   /* on the member call->member alone */
	ROUTE_BARRIER,  /* while all members stand still */
	ROUTE_GATHER,   /* on each member in turn: gather.h */
	ROUTE_WAIT,     /* when replicas have acknowledged enough */
	ROUTE_PAUSED,   /* waits for the end of a pause: identified anew when that is over */
	ROUTE_REWRITE,  /* CONFIG REWRITE: on the control lcore, which has a helper for the disk */
	ROUTE_CONTROL,  /* CLUSTER: on the control lcore, which has the view */
	ROUTE_BLOCKING, /* BLPOP: on call->member, and answered now or when a key is ready */
	ROUTE_MIGRATE,  /* MIGRATE: on call->member, and answered when the target has answered */
	ROUTE_SCRIPT,   /* on call->member, after script_try_lock(): it may need other members */
};

struct call {
	struct session *session;
	const struct span *argv;
	uint32_t argc;
	uint8_t route;  /* enum call_route */
	uint8_t member; /* of the group */
	bool admitted;  /* its command is known, its arity right, and its session may use it */
	bool queues;    /* it is put into the session's transaction, not run */
	uint8_t script_flags; /* of EVAL and its kin: enum script_flag */
	bool refused_as_busy; /* server_reply_busy() */
	bool grouped;         /* one of several that run one after the other: call_end_group() */
	bool half;            /* its transaction goes on behind it: call_end_transaction() */
	const struct command *command;         /* NULL: unknown */
	struct key key;                        /* the first key; at NULL: the command has none */
	struct blocked_client *blocked_client; /* NULL: it may not wait */
};

/* What waits: for a manual failover to end (writes), for CLIENT PAUSE WRITE or ALL. */
enum pause_level { PAUSE_NONE, PAUSE_WRITES, PAUSE_ALL };

struct reply_cache;
struct pubsub;
struct registry;
struct script_cache;
struct slot_table;

struct server_group {
	unsigned count;
	uint8_t stripe_bits; /* so many slots, as a power of two, follow each other on one member */
	const struct slot_table *slots; /* cluster mode: who serves what; NULL: we serve all */
	_Atomic uint32_t mode;          /* without slots: enum slot_mode of a node alone */
	const struct reply_cache *reply_cache; /* replies of CLUSTER; NULL: none */
	_Atomic uint32_t good_replicas;        /* for min-replicas-to-write; written by app/repl */
	struct pubsub *pubsub;                 /* channels and subscribers; NULL: none so far */
	/* Our primary, as a client whose commands we obey: while its stream arrives; else NULL.
	 * Written by data lcore 1, read inside a barrier. */
	struct session *primary;
	struct server *actor; /* inside a barrier: the member that runs a call; NULL: none does */
	/* The last file could not be written: stop-writes-on-bgsave-error. */
	_Atomic bool save_failed;
	/* Why clients are refused: GROUP_LOADING while the file at start is read, and GROUP_BUSY
	 * for each script that runs for longer than busy-reply-threshold. 0: they are not. */
	_Atomic uint32_t closed;
	_Atomic bool leaving; /* the node saves its keys and ends: writes wait */
	struct server *members[SERVER_GROUP_MAX];
	struct budget budget;                   /* of their memory */
	_Atomic uint64_t slow_entries;          /* that SLOWLOG ever had */
	_Atomic(struct script_cache *) scripts; /* NULL: there was none yet */
	struct registry *functions;             /* NULL: none yet; changed inside a barrier */
	/* DEBUG: scripts may call every command. Changed inside a barrier. */
	bool scripts_may_all;
	uint64_t joint_writes;     /* to several members at one moment; counted inside a barrier */
	uint8_t padding[64];       /* keeps the lock off the cache lines that commands read */
	_Atomic bool upgrade_lock; /* scripts/scripting.h X4 */
};

enum { GROUP_LOADING = 1, GROUP_BUSY = 2 };

/* Returns the member that owns the slot (S3). */
static inline unsigned
group_member_of(const struct server_group *group, unsigned slot)
{
	return (slot >> group->stripe_bits) % group->count;
}

enum server_want {
	SERVER_WANT_SHUTDOWN = 1,       /* SHUTDOWN: the node drains and exits */
	SERVER_WANT_CONFIG_CHANGED = 2, /* CONFIG SET: tell the other lcores */
	SERVER_WANT_CONFIG_REWRITE = 4,
	SERVER_WANT_SWEEP = 8,     /* some session has SESSION_CLOSE_NOW */
	SERVER_WANT_EVICTION = 16, /* by the other members: wake them */
};

struct traffic {                          /* bytes of clients and replication, without headers */
	uint64_t in, out;                 /* that came, and that peers have acknowledged */
	uint64_t replica_in, replica_out; /* of those: our primary's, our replicas' */
	uint64_t reads, writes;           /* segments with such bytes */
};

struct buffer_sizes { /* of single clients */
	uint64_t input, output;
};

struct server_counters {
	uint64_t commands, connections, rejected_connections, keyspace_hits, keyspace_misses;
	uint64_t expired_keys, evicted_keys, error_replies;
	uint64_t expired_fields, unexpected_errors; /* errors of commands that our primary sent */
	struct traffic traffic;
	uint64_t expire_ticks,
		expire_capped;          /* time for expiry, and rounds that it was too short for */
	uint64_t over_us;               /* more than maxmemory was used */
	uint64_t cut_input, cut_output; /* clients beyond the limits of their buffers */
};

struct server_options {
	const struct config *config; /* copied */
	struct allocator *allocator; /* app/store/allocator.h */
	struct allocator *data;      /* of keys and values; NULL: the same */
	struct server_hooks hooks;
	uint64_t seed;
	uint8_t hash_secret[16];
	uint64_t unix_ms, now_us;
	const char *version;
	/* server_create() puts the server at members[member]; shared, outlives them; NULL:
	 * alone. */
	struct server_group *group;
	unsigned member;
};

struct server *server_create(const struct server_options *options);
void server_destroy(struct server *server);

/* Sets the wall clock (for expiry) and the monotonic clock. Call it once per loop turn. */
void server_set_time(struct server *server, uint64_t unix_ms, uint64_t now_us);
struct config *server_config(struct server *server);
struct server_counters *server_counters(struct server *server);
/* Returns the peak sizes of clients' buffers, which the connection layer keeps up to date. */
struct buffer_sizes *server_largest(struct server *server);
uint32_t server_slot_count(const struct server *server, uint16_t slot); /* keys */
struct session_list *server_sessions(struct server *server);
uint32_t server_take_wants(struct server *server); /* enum server_want, cleared by the call */

/* Fills in a call whose session, argv and argc (> 0) are set, and starts its prefetch. */
void call_identify(struct server *server, struct call *call);
/* The same for a call of a transaction or a script: where it would run if it had come alone, and
 * everything that it needs had to be there at once. */
void call_identify_alone(struct server *server, struct call *call);
/* Whether an identified call changes how its session's next commands are identified, or asks
 * what those before it did: all before it must have run when it is identified, and it must
 * have run before the next one is. */
bool call_stands_alone(const struct call *call);
/* Returns whether an identified call may block, and so needs a blocked_client. */
bool call_may_wait(const struct call *call);
/* Returns the level of the CLIENT PAUSE that is in force. */
enum pause_level server_pause_level(const struct server *server);
/* Whether an identified call waits for the end of such a pause. What is refused anyway does not,
 * nor do replicas and our primary. */
bool call_is_paused(const struct call *call, enum pause_level level);
/* Whether an identified call writes a key that a MIGRATE is moving: it waits, and is identified
 * anew when a key lock is released. To be asked on the call's member, or inside a barrier. */
bool call_is_held(struct server *server, const struct call *call);
/* Returns whether others can wait for the call. Ask on its member, or inside a barrier. */
bool call_is_short(struct server *server, const struct call *call);
/* True: the call's member has all of its keys, not only the first. */
bool call_keys_are_together(const struct server_group *group, const struct call *call,
			    const struct call_keys *k);
/* Prefetches the entries of up to CALL_BATCH_MAX identified calls that will run here. */
void call_prefetch(struct server *server, const struct call *calls, size_t count);
/* A sink for replies that are not sent: with CLIENT REPLY OFF, and to our primary. */
extern const struct resp_sink call_nowhere;
/*
 * These tell whether a script has run too long, and whether a call that would wait for it elsewhere
 * is refused. SHUTDOWN NOSAVE ends such scripts.
 */
bool server_is_busy(const struct server *server);
bool server_refuses_as_busy(const struct server *server, const struct call *call);
/* Refuses such a call, as call_execute() does. */
void server_reply_busy(struct server *server, const struct call *call, struct resp_writer *w);
/* Checks and runs a call. Its whole reply goes to w, in the session's protocol. */
void call_execute(struct server *server, struct call *call, struct resp_writer *w);
/* Ends a group of calls. The last one's session, arguments and struct must still be valid. */
void call_end_group(struct server *server);
/* Publishes our key count for DBSIZE. Call it before a reply leaves and when a turn ends. */
void server_show_key_count(struct server *server);
/* Runs a call without checking for refusals, counts it and feeds it to replicas. */
void call_run(struct server *server, struct call *call, struct resp_writer *w);

/*
 * Does the periodic work: eviction, active expiry (for about budget_us at most) and timeouts. Idle
 * sessions get SESSION_CLOSE_NOW.
 */
void server_tick(struct server *server, uint64_t budget_us);
uint64_t server_next_at(const struct server *server); /* us, when server_tick() next has work */
