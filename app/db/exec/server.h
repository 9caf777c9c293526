/* app/db/exec/server.h - a single-threaded Redis without a network. Each data lcore has one.
 *
 *     argv --> call_identify() : finds the command, its key and its route; starts the prefetch
 *          --> call_prefetch() : prefetches the entries of up to CALL_GROUP_MAX calls
 *          --> call_lock()     : locks its slots, if there are several servers (locks.h)
 *          --> call_execute()  : checks arity, authentication and limits, runs, and replies
 *
 * - A server knows no socket, mbuf, clock or thread. Its owner calls server_set_time() once per
 *   turn, and collects its requests with server_take_wants().
 * - A prefetch is only a hint: call_execute() looks the key up again.
 * - Rule "Servers of a group". The servers of a node, one for each data lcore, share one
 *   keyspace. A call runs on the server that has its session. Between server_begin_barrier() and
 *   server_end_barrier() it may touch all servers and all keys, because the other lcores have
 *   stopped (app/sys/threads/ipc/barrier.h).
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/acl/check.h"
#include "app/db/acl/users.h"
#include "app/db/config/config.h"
#include "app/db/exec/clients/node_logins.h"
#include "app/db/exec/clients/session.h"
#include "app/db/exec/hooks.h"
#include "app/db/exec/newer_kind.h"
#include "app/db/exec/node_role.h"
#include "app/db/exec/parts.h"
#include "app/db/exec/pubsub/pubsub.h"
#include "app/db/exec/stats/log_kind.h"
#include "app/db/exec/stops.h"
#include "app/db/exec/table/command_set.h"
#include "app/db/exec/turn.h"
#include "app/db/store/budget.h"
#include "app/db/store/keyspace.h"
#include "proto/base/lcore_ports.h"
#include "proto/base/prng.h"
#include "proto/base/span.h"
#include "proto/resp/writer.h"

#define CALL_GROUP_MAX KEY_GROUP_MAX

struct call_keys;

/* These say where and when a call runs. */
enum call_route : uint8_t {
	ROUTE_HERE,     /* at once, under the locks of its slots */
	ROUTE_BLOCKING, /* BLPOP: answered now or when a key is ready */
	ROUTE_MIGRATE,  /* MIGRATE: answered when the target has answered */
	ROUTE_BARRIER,  /* while all servers stand still */
	ROUTE_GATHER,   /* on each server in turn: gather.h */
	ROUTE_WAIT,     /* when replicas have acknowledged enough */
	ROUTE_REWRITE,  /* CONFIG REWRITE, ACL SAVE: on the control lcore, which has a helper */
	ROUTE_CONTROL,  /* CLUSTER: on the control lcore, which has the view */
};

/* These flags say which locks a call needs (locks.h). They are set only with several servers. */
enum call_locks {
	LOCKS_SLOT = 1,        /* that of key.slot */
	LOCKS_MORE_KEYS = 2,   /* those of its other keys */
	LOCKS_TRANSACTION = 4, /* EXEC: those of its queue and its watches */
	LOCKS_ANY_KEY = 8,     /* LOCK_ANY_KEY */
	LOCKS_CHANNELS = 16,   /* pubsub_walk_slots() */
};

/*
 * What other lcores may change while a call runs. It is read once, when the call is checked. The
 * commands of a transaction or script see only this copy, so a change cannot stop them halfway.
 */
struct conditions {
	uint32_t mode;    /* enum slot_mode */
	uint32_t stops;   /* stops_written() */
	uint32_t word;    /* of slot, in the slot table */
	uint16_t slot;    /* in cluster mode: that of the first key, or SLOT_COUNT */
	uint16_t primary; /* on a replica in cluster mode: slot_table.primary */
	/* These two are read only for a write, a transaction or a script. */
	uint8_t good_replicas;
	bool save_failed;
};

struct call {
	struct session *session;
	const struct span *argv;
	uint32_t argc;
	enum call_route route;
	uint8_t locks; /* enum call_locks */
	bool admitted; /* its command is known, its arity right, and its session may use it */
	bool queues;   /* it is put into the session's transaction, not run */
	uint8_t script_flags; /* enum script_flag, if it runs a script */
	uint32_t passed;      /* the bits of STOP_NO_SYNC that call_awaits_sync() saw clear */
	bool refused_as_busy; /* set by server_reply_busy() */
	bool refused;         /* set by call_execute(): it has not run */
	bool grouped;         /* it runs in a group that call_end_group() ends */
	bool mid_transaction; /* more of its transaction follows: nobody is served yet */
	/* If not 0, argv lies in a plain RESP array of this size, which is fed as it is. */
	uint16_t plain_size;
	const struct command *command;         /* NULL: unknown */
	struct key key;                        /* the first key; at NULL: the command has none */
	struct blocked_client *blocked_client; /* NULL: it may not wait */
	/* With LOCKS_MORE_KEYS: the slots of the keys that follow the first one. */
	uint16_t more_slots[KEY_GROUP_MAX - 1];
	struct conditions conditions; /* set by call_execute() */
};

/* Returns whether a running call is part of a transaction or script, and so must reply at once. */
static inline bool
call_is_inside(const struct call *call)
{
	return (call->session->flags & (SESSION_MULTI | SESSION_SCRIPT)) != 0;
}

struct held_slots;
struct reply_cache;
struct registry;
struct script_cache;
struct slot_table;
struct tracking;

struct sync_waits {                                       /* sync_wait.h */
	_Atomic uint64_t writes_since_us, reads_since_us; /* 0: no call has waited */
	_Atomic uint64_t busy_us;                         /* rule "Busy shard" */
	_Atomic uint64_t heard_us;                        /* rule "Silence" */
};

struct server_group {
	unsigned count;
	bool sharded; /* clients see slots: false on a standalone node and in a replica set */
	/* With a table, the cluster protocol decides our role and who serves what. */
	const struct slot_table *slots;
	_Atomic uint32_t mode;                 /* enum slot_mode, outside cluster mode */
	const struct reply_cache *reply_cache; /* replies of CLUSTER; NULL: none */
	/* min-replicas-to-write: a bit for each, from app/data/repl */
	_Atomic uint64_t good_replicas;
	_Atomic uint64_t replicas_lacking[NEWER_KINDS]; /* likewise: feed.h "Atomic units" */
	bool is_synchronous; /* sync-replication is in force; it changes inside a barrier */
	struct pubsub pubsub;
	struct tracking *tracking; /* CLIENT TRACKING; NULL: not used so far */
	/* This is our primary's session while its stream arrives, else NULL. Data lcore 1 writes
	 * it, and others read it inside a barrier. */
	struct session *primary;
	struct server *actor;     /* inside a barrier: the server that acts; else NULL */
	_Atomic bool save_failed; /* the last save failed: stop-writes-on-bgsave-error */
	_Atomic uint64_t stops;   /* stops.h; the upper half counts the scripts of STOP_BUSY */
	/* STOP_FAILOVER ends then. The control lcore or FAILOVER sets it, and data lcore 1 clears
	 * it when the pause ends early. */
	_Atomic uint64_t failover_until_us;
	_Atomic int aof_errno;   /* with STOP_AOF_FAILED: why the file cannot be written */
	_Atomic bool from_redis; /* the keys came from Redis: rdb-field-ttl-format auto */
	/* As a replica, the node has changed keys itself since its last full sync. */
	_Atomic bool has_own_changes;
	struct server *servers[SERVER_GROUP_MAX];
	struct acl_users users;                  /* users.h */
	struct node_logins logins;               /* those users, for the control lcore */
	struct acl_user *importing_node;         /* who has given Redis 8's secret; not in users */
	struct acl_user *probe;                  /* who has given probe-password; nor is this */
	_Atomic uint64_t acl_entries;            /* the id of the next entry of ACL LOG */
	struct budget budget;                    /* the memory that the servers use */
	_Atomic uint64_t log_entries[LOG_KINDS]; /* the id of the next entry of COMMANDLOG */
	_Atomic(struct script_cache *) scripts;  /* NULL: there was none yet */
	struct registry *functions;              /* NULL: none yet; changed inside a barrier */
	/* DEBUG sets this, inside a barrier, to let scripts call every command. */
	bool scripts_may_all;
	_Atomic uint32_t transfers;       /* MIGRATE commands under way, and GROUP_HOLDS_SLOTS */
	_Atomic uint32_t transfers_ended; /* counts those that have ended, and wraps */
	_Atomic uint32_t paused_servers;  /* a bit for each that has calls which a pause stopped */
	struct held_slots *held_slots;    /* held_slots.h; NULL: none */
	struct sync_waits sync_waits;
	_Atomic bool lacks_only_sync_set; /* writes stop because no replica has joined it yet */
	/* The control lcore writes these two. */
	_Atomic uint64_t config_applied; /* the config.version that it has applied */
	_Atomic uint64_t capacity; /* for keys, with what the node can still get; 0: no limit */
};

#define GROUP_HOLDS_SLOTS (UINT32_C(1) << 31) /* in transfers, while held_slots is not NULL */

static inline bool
group_is_replica_set(const struct server_group *group)
{
	return group->slots != NULL && !group->sharded;
}

/* Returns whether a MIGRATE command is under way on any server. */
static inline bool
group_runs_migrate(const struct server_group *group)
{
	return (atomic_load(&group->transfers) & ~GROUP_HOLDS_SLOTS) != 0;
}

/* Returns the server whose own port (lcore-ports) is announced for the slot. */
static inline unsigned
server_of_port(const struct server_group *group, unsigned slot)
{
	return (slot >> LCORE_STRIPE_BITS) % group->count;
}

enum server_want {
	SERVER_WANT_SHUTDOWN = 1,       /* SHUTDOWN: the node drains and exits */
	SERVER_WANT_CONFIG_CHANGED = 2, /* CONFIG SET: tell the other lcores */
	SERVER_WANT_SWEEP = 8,          /* some session has SESSION_CLOSE_NOW */
	SERVER_WANT_WAKE = 16,          /* other servers have keys that expire sooner: wake them */
};

struct traffic {                          /* bytes of clients and replication, without headers */
	uint64_t in, out;                 /* received; sent and acknowledged */
	uint64_t replica_in, replica_out; /* the part from our primary, and to our replicas */
	uint64_t reads, writes;           /* the segments that carried them */
};

struct loop_counts { /* of a data lcore's main loop */
	uint64_t turns, busy_ticks;
	uint64_t groups, grouped_calls; /* the calls that were prefetched together */
};

struct buffer_sizes { /* the bytes that one client has buffered */
	uint64_t input, output;
};

struct server_counters {
	uint64_t commands, connections, rejected_connections, keyspace_hits, keyspace_misses;
	uint64_t expired_keys, evicted_keys, evicted_scripts, evicted_clients, error_replies,
		stalls;
	uint64_t moved_keys, kept_keys;             /* visited by defrag_step() */
	uint64_t expired_fields, unexpected_errors; /* errors of commands that our primary sent */
	struct traffic traffic;
	struct loop_counts loop;
	uint64_t expire_ticks;          /* the time spent in active expiry */
	uint64_t expire_capped;         /* its rounds that ran out of time */
	uint64_t over_us;               /* the time spent above maxmemory */
	uint64_t cut_input, cut_output; /* clients closed for exceeding a buffer limit */
	uint64_t events_dropped, own_times_dropped; /* without memory: notify.h, own_times.h */
	uint64_t acl_denials[ACL_DENIAL_COUNT];
	uint64_t short_script_runs, short_script_fallbacks; /* enum script_engine */
};

struct server_options {
	const struct config *config; /* copied */
	struct allocator *allocator; /* app/db/store/allocator.h */
	/* For keys and values; NULL: allocator is used. Those of a group share their memory. */
	struct allocator *data;
	/* For watch.h, which has to work when keys fill the memory. Those of a group share their
	 * memory too. NULL: data is used. */
	struct allocator *watches;
	bool shares_cores; /* the holder of a lock may need this core, so it is not spun on */
	struct command_set commands; /* redis_commands() */
	struct server_hooks hooks;
	uint64_t seed;
	uint8_t hash_secret[16];
	uint64_t unix_ms, now_us;
	const char *version;
	/* The server becomes group->servers[number]. The group must outlive it; NULL: no group.
	 * Servers are created and destroyed in the order of their numbers. */
	struct server_group *group;
	unsigned number;
};

/* Returns NULL without memory. */
[[nodiscard]] struct server *server_create(const struct server_options *options);
void server_destroy(struct server *server);

/* Sets the wall clock (for expiry) and the monotonic clock. Call it once per loop turn. */
void server_set_time(struct server *server, uint64_t unix_ms, uint64_t now_us);
/* Keys do not expire during a script. Call this before commands that may have come during one. */
void server_thaw_time(struct server *server);
uint32_t server_take_wants(struct server *server); /* enum server_want, cleared by the call */

/* Fills in a call whose session, argv and argc (> 0) are set, and starts its prefetch. */
void call_identify(struct server *server, struct call *call);
/* Identifies a call of a transaction or script as if no transaction were open. Such a call has to
 * run at once, so a gather or SCAN gets ROUTE_BARRIER. */
void call_identify_alone(struct server *server, struct call *call);
/* Returns whether an identified call must not share a batch: earlier calls of its session must have
 * run before it is identified, and it must run before the next one is identified. */
bool call_stands_alone(const struct call *call);
/* Returns whether an identified call may block, and so needs a blocked_client. */
bool call_may_wait(const struct call *call);
/* Returns whether an identified call has to wait during a pause. Calls that will be refused do
 * not wait, nor do those of replicas and of our primary. */
bool call_is_paused(const struct call *call, enum pause_level level);
/* Returns whether an identified call writes a key that MIGRATE is moving, and so has to wait. It
 * needs the call's locks. */
bool call_writes_moving_key(struct server *server, const struct call *call);
/* Prefetches the entries of up to CALL_GROUP_MAX identified calls. */
void call_prefetch(struct server *server, const struct call *calls, size_t count);
/* This sink discards replies, as for CLIENT REPLY OFF and for our primary. */
extern const struct resp_sink call_nowhere;
/* These return whether a script has exceeded busy-reply-threshold, and whether a call gets -BUSY
 * instead of waiting for it. */
bool server_is_busy(const struct server *server);
bool server_refuses_as_busy(const struct server *server, const struct call *call);
/* Refuses such a call, as call_execute() does. SHUTDOWN runs instead, without its barrier. */
void server_reply_busy(struct server *server, const struct call *call, struct resp_writer *w);
/* Checks and runs a call. Its whole reply goes to w, in the session's protocol. */
void call_execute(struct server *server, struct call *call, struct resp_writer *w);
/* Ends a group of calls. The last one's session, arguments and struct must still be valid. */
void call_end_group(struct server *server);
/* These enclose the time for which the other servers stand still for this one (rule
 * "Servers of a group"). */
void server_begin_barrier(struct server *server);
void server_end_barrier(struct server *server);
/* These say whether the server has housekeeping that needs a barrier, and do it inside one. */
bool server_wants_barrier(const struct server *server);
void server_act(struct server *server);
/* Runs a call without checking for refusals, counts it and feeds it to replicas. */
void call_run(struct server *server, struct call *call, struct resp_writer *w);

/* Does the housekeeping in a job's share (turn.h), or in budget_us if that is longer: eviction,
 * active expiry and timeouts. Idle sessions get SESSION_CLOSE_NOW. */
void server_tick(struct server *server, uint64_t budget_us);
uint64_t server_next_at(const struct server *server); /* us, when server_tick() next has work */
/* Returns whether housekeeping could go on at once, and so is owed time (turn.h
 * "Time owed to jobs"). */
bool server_is_behind(const struct server *server);
