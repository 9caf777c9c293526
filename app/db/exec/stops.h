/* app/db/exec/stops.h - the reasons why a node holds back. The table in stops.c says which actions
 * each of them delays, which it refuses, and with which error.
 *
 *     its writer:   stops_set(group, STOP_AOF_FAILED, true);
 *     a reader:     if (server_allows(server, ACTION_APPEND))
 *
 * - Rule "Ask for the action". Other code may test one reason, but never combines two. If no action
 *   fits a question, add one here, and name it in the rows that concern it.
 * - Rule "Settled stops". Keys must not begin to expire in the middle of a command. So commands
 *   decide by server->delayed, which changes only in stops_settle().
 * - Slots (admit/redirect.h) and held replies (app/data/stream/reply_fences.h) are not reasons.
 */
#pragma once
#include <stdint.h>

#include "app/db/exec/admit/refusal.h"

struct config;
struct server;
struct server_group;
struct text;

/* A set of reasons is a uint32_t of these bits. If two refuse an action, the first gives the error.
 * Each comment begins with the writer. */
enum stop : uint32_t {
	STOP_LOADING_FILE = 1u << 0, /* rdb_load.c */
	STOP_LOADING_SYNC = 1u << 1, /* SLOT_MODE_LOADING */
	STOP_RECALL = 1u << 2,       /* SLOT_MODE_RECALLS */
	STOP_SWAP = 1u << 3,         /* repl/replica: a full sync arrives beside the old keys */
	STOP_SAVE_FAILED = 1u << 4,  /* stops_of_directives() */
	/* repl_role.c: a restarted primary still has the replication ID of its files. */
	STOP_OWES_HISTORY = 1u << 5,
	STOP_AOF_FAILED = 1u << 6,        /* aof.c */
	STOP_NO_SYNC_WRITES = 1u << 7,    /* repl/synchronous: the shard cannot commit */
	STOP_NO_SYNC_READS = 1u << 8,     /* likewise, and it has no lease either */
	STOP_BUSY = 1u << 9,              /* stops_count_script() */
	STOP_FEW_REPLICAS = 1u << 10,     /* stops_of_directives() */
	STOP_CLIENT_PAUSE = 1u << 11,     /* CLIENT PAUSE */
	STOP_CLIENT_PAUSE_ALL = 1u << 12, /* likewise, and it holds reads too */
	STOP_SHUTDOWN = 1u << 13,         /* shutdown.c */
	/* shutdown.c: SHUTDOWN NOSAVE was accepted during a long script. The keys may hold half of
	 * its writes, so they must reach no client, replica or file any more. */
	STOP_MUST_EXIT = 1u << 14,
	STOP_FAILOVER = 1u << 15,    /* server_group.failover_until_us */
	STOP_HANDOVER = 1u << 16,    /* shutdown.c: a replica is to take over our slots */
	STOP_HANDED_OVER = 1u << 17, /* the role: it has done so */
	/* cluster_node.c: a restarted primary does not know yet whether it keeps its slots. */
	STOP_UNDECIDED = 1u << 18,
	/* repl.c: for a moment after its start, it expects news of a successor. */
	STOP_AWAITS_SUCCESSOR = 1u << 19,
	STOP_RESTORED = 1u << 20, /* repl_role.c: the history is the file's; no role is known yet */
	/* repl_role.c: the node has started without its files (rdb_load.h "Starting without keys"),
	 * and no full sync has ended since. */
	STOP_DAMAGED = 1u << 21,
	STOP_PARTIAL = 1u << 22,     /* repl_role.c: DATASET_PARTIAL */
	STOP_NOT_LEADING = 1u << 23, /* commit.c: a synchronous primary has not begun its epoch */
	STOP_DISK_BEHIND = 1u << 24, /* repl.c: the append-only file or a snapshot lags too far */
	STOP_DEMOTING = 1u << 25,    /* the role (node_role.h), as the next two */
	STOP_REPLICA = 1u << 26,
	STOP_PROMOTING = 1u << 27,
	STOP_LAST = STOP_PROMOTING,
};
/* These are the two degrees of one reason. Their bits are adjacent. */
constexpr uint32_t STOP_NO_SYNC = STOP_NO_SYNC_WRITES | STOP_NO_SYNC_READS;

enum node_action : uint32_t {
	/* What clients ask for. */
	ACTION_COMMAND = 1u << 0,
	ACTION_USE_KEYS = 1u << 1, /* a command without the flag "loading" */
	ACTION_READ = 1u << 2,
	ACTION_WRITE = 1u << 3,
	ACTION_PROBE = 1u << 4,       /* PING, by which monitoring notices a failed disk */
	ACTION_RECONFIGURE = 1u << 5, /* a change of replication or persistence */
	ACTION_LEASED_READ = 1u << 6, /* a read under sync-replication */
	ACTION_REDIRECT = 1u << 7,    /* telling a client that another node is the primary */
	ACTION_LEAD_SET = 1u << 8,    /* keeping the writers of a replica set (admit/set_gate.h) */
	ACTION_FIRST_WRITE = 1u << 9, /* a write after a restart */
	ACTION_SAY_DOWN = 1u << 10,   /* the error CLUSTERDOWN */
	/* What the node does. */
	ACTION_LEAD = 1u << 11,   /* acting for the shard, such as deleting its lost slots */
	ACTION_APPEND = 1u << 12, /* adding to the replication stream, so that the offset moves */
	ACTION_CHANGE = 1u << 13, /* changing keys unasked: expiry, eviction, blocked clients */
	ACTION_APPLY = 1u << 14,  /* writing in bulk, for our primary or a slot migration */
	ACTION_COMMIT = 1u << 15, /* making a write durable */
	ACTION_SAVE = 1u << 16,
	ACTION_REWRITE = 1u << 17, /* of the append-only file */
	ACTION_SYNC = 1u << 18,    /* accepting a replica */
	ACTION_NEW_HISTORY = 1u << 19,
	ACTION_NEW_EPOCH = 1u << 20, /* of sync-replication */
	ACTION_STAY = 1u << 21,      /* running on, instead of ending */
	ACTION_MOVE_KEYS = ACTION_APPEND | ACTION_CHANGE | ACTION_APPLY,
};

/* These say which commands wait. */
enum pause_level { PAUSE_NONE, PAUSE_WRITES, PAUSE_ALL };

/* ---- writers ---- */

/* Sets or clears reasons for the whole node, atomically. Any thread may call it. */
void stops_set(struct server_group *group, uint32_t stops, bool on);
/* Does the same for one server, on its lcore. */
void stops_set_own(struct server *server, uint32_t stops, bool on);
/* Counts a script that has exceeded busy-reply-threshold, or with -1 its end. */
void stops_count_script(struct server_group *group, int change);
/* These apply the stops to expiry and eviction (rule "Settled stops"), on this server or on all.
 * Call one after a change and before the next command; the second inside a barrier, or before the
 * lcores run. */
void stops_settle(struct server *server);
void stops_settle_all(struct server *server);

/* ---- which reasons hold ---- */

/* Returns those that stops_set() has written. Any thread may call this and the next two. */
uint32_t stops_written(const struct server_group *group);
/* Adds those of the role and the mode. */
uint32_t group_stops(const struct server_group *group);
/* Returns those of stop-writes-on-bgsave-error and min-replicas-to-write, which no other function
 * here includes. */
uint32_t stops_of_directives(const struct config *config, bool save_failed, unsigned good_replicas);
/* Returns those of group_stops(), the server's own, and those that end at a time. */
uint32_t server_stops(const struct server *server);
/* Returns stops with the reasons of enum slot_mode. */
uint32_t stops_in_mode(uint32_t stops, uint32_t mode);

/* ---- what follows from them ---- */

/* Returns whether none of the actions waits or is refused. */
bool stops_allow(uint32_t stops, uint32_t actions);
/* Returns whether one of them waits. */
bool stops_delay(uint32_t stops, uint32_t actions);
/* Returns the error for a command with these actions, or REFUSAL_NONE. */
enum refusal stops_refusal(uint32_t stops, uint32_t actions);
enum pause_level stops_pause_level(uint32_t stops);
/* Returns the name of a pause that stock servers have too, or NULL if there is none. */
const char *stops_pause_name(uint32_t stops);
/* Appends the names of the reasons, with commas between them, or "none". */
void stops_describe(uint32_t stops, struct text *out);

static inline bool
server_allows(const struct server *server, uint32_t actions)
{
	return stops_allow(server_stops(server), actions);
}

static inline bool
group_has(const struct server_group *group, enum stop stop)
{
	return (group_stops(group) & stop) != 0;
}
