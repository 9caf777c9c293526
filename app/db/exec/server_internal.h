/* app/db/exec/server_internal.h - struct server, for this folder and for the command handlers.
 * Other folders use the functions of server.h. Unless a comment says otherwise, only a server's own
 * lcore uses it, or the actor of a barrier. */
#pragma once
#include <stdint.h>

#include "app/db/exec/admit/refusal.h"
#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/clients/client_memory.h"
#include "app/db/exec/clients/watch.h"
#include "app/db/exec/databases.h"
#include "app/db/exec/feed.h"
#include "app/db/exec/gather.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/locks.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/pubsub/notify.h"
#include "app/db/exec/pubsub/pubsub.h"
#include "app/db/exec/server.h"
#include "app/db/exec/stats/server_stats.h"
#include "app/db/exec/stats/timing.h"
#include "app/db/exec/table/command_keys.h"
#include "app/db/exec/table/command_row.h"
#include "app/db/exec/table/command_set.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/db/store/defrag.h"
#include "app/db/store/evict.h"
#include "app/db/store/keyspace.h"

/* These want to see each call. */
enum observer { OBSERVER_MONITOR = 1, OBSERVER_SLOTS = 2, OBSERVER_HOT_KEYS = 4 };

struct server_identity {
	const char *version;
	char run_id[41];
	uint64_t started_us;
};

struct client_pause { /* CLIENT PAUSE */
	uint64_t until_us;
	uint32_t stops;
};

/* This is the state of one server (server.h). */
/* What the round of active expiry that is under way has done. It may take several turns. */
struct expiry_round {
	uint64_t ticks, work, changes, expired, not_yet; /* as in struct keyspace_counters */
};

struct server {
	/* What every part and handler uses. */
	struct config config;
	struct allocator *allocator, *data; /* for buffers; for keys and values */
	struct allocator *watch_allocator;  /* server_options.watches */
	struct keyspace *keys;              /* our view of the node's keys */
	struct server_group *group;
	unsigned number; /* our index in group->servers */
	uint64_t unix_ms, now_us;
	/* This equals unix_ms, but stays valid while our primary's commands run. For those unix_ms
	 * is 0, so that no key expires. */
	uint64_t wall_ms;
	struct access access;
	struct collection_rules rules; /* when collections change their encoding */
	struct prng prng;
	struct server_counters counters;
	struct server_hooks hooks;
	uint32_t wants;     /* enum server_want */
	uint32_t own_stops; /* stops_set_own() */
	uint32_t delayed;   /* enum node_action, as of the last stops_settle() */
	struct client_pause pause;

	/* The call that runs (execute.c). */
	uint8_t observers;         /* enum observer */
	bool acting;               /* the other servers stand still for this one */
	bool stopped_others;       /* the running call has used server_stop_others() */
	bool in_script;            /* a script runs, and its changes must not be seen yet */
	bool scripts_overfull;     /* we have filled the script cache beyond its limit */
	uint64_t ended_hashes;     /* hashes deleted because their last field expired */
	struct gathered *gathered; /* the shares for the running handler (gather.h), or NULL */

	/* Housekeeping (tick.c). */
	uint64_t active_expire_at_us;
	struct expiry_round expiry_round;
	uint64_t retry_at_us; /* server_retry_soon(); UINT64_MAX: nothing is left over */
	bool active_expire, rounds_paused; /* DEBUG SET-ACTIVE-EXPIRE and PAUSE-CRON */
	bool expiring;                     /* active expiry is running */
	bool expiry_is_behind;             /* it goes on in each turn */
	bool has_garbage;                  /* Lua's collector has work */

	/* The state of each part, as its own header or source file defines it. */
	struct command_set commands;
	struct command_index *index;
	struct locks locks;
	struct server_memory memory;
	struct feed feed;
	struct notices notices;
	struct timing timing;
	struct turn turn;
	struct keyspace_watch watch;
	struct watches watches;
	struct sessions sessions;
	struct blocked_clients blocked_clients;
	struct server_tracking tracking;
	struct collection *own_times; /* own_times.h; NULL: none */
	struct slot_copy *slot_copy;  /* redirect_copy_slots(); NULL: none yet */
	struct scripting *scripting;  /* app/db/cmd/scripts */
	struct server_stats stats;
	struct client_memory client_memory;
	struct evict_pool victims;
	struct refusal_counters refusals;
	char aof_error[128];             /* the text of REFUSAL_AOF_FAILED */
	uint16_t rdb_versions_logged[2]; /* rdb_version.h, by enum rdb_dialect */
	struct server_identity identity;
	struct server_group alone; /* the group of a server that was given none */
	struct server_pubsub pubsub;
	struct collection_view view; /* for the key that the running command reads */
};

/* Builds the hash table for command_lookup(). Returns false without memory. */
bool command_index_create(struct server *server);
/* Sets the commands' names, which point into server->config. Returns false if that is invalid. */
bool command_index_name(struct server *server);
void command_index_free(struct server *server);

/* Works as call_identify_alone(), for a command of a running script. If its key is the script's
 * first key, the slot and hash are not computed again. */
void call_identify_inside(struct server *server, struct call *call, const struct call *script);

/* Prefetches up to KEY_GROUP_MAX keys that a command is about to read. */
void server_prefetch_keys(struct server *server, const struct key *const *keys, size_t count);

/*
 * Returns whether the command confirms subscriptions by pushes. Those are not replies, so CLIENT
 * REPLY does not silence them.
 */
static inline bool
command_replies_by_push(const struct command *c)
{
	const unsigned both = COMMAND_PUBSUB | COMMAND_NOSCRIPT;
	return (c->flags & both) == both;
}

/*
 * Stops the other servers in the middle of a command that turns out to need a barrier. The rest of
 * the call runs as if inside a barrier.
 */
void server_stop_others(struct server *server);
/* Makes server_tick() due shortly, because a slot that it needs was busy. */
void server_retry_soon(struct server *server);
/* Follows a new configuration. steps has bits of enum config_step. */
void server_config_changed(struct server *server, unsigned steps);
/* Brings counters.traffic up to date. Call it on the server's lcore or inside a barrier. */
void server_count_traffic(struct server *server);
/* Returns the current time, not that of the turn's start, because a script may poll it. */
uint64_t server_wall_us(const struct server *server);
/* Counts an error reply under its code, the first word of text. */
void server_count_error(struct server *server, const char *text);
/* Counts the failure of a command that ran earlier, as if it had failed at once. text begins with
 * the error's code. */
void server_note_failure(struct server *server, const char *command, const char *text);
