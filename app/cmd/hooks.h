/* app/cmd/hooks.h - what a server asks of the node around it: figures, files, replication, clocks.
 *
 * A server without a node, as in a test, leaves out what it does not need.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/config/config.h"
#include "proto/base/span.h"

struct call;
struct resp_writer;
struct session;
struct text;     /* app/cmd/text.h */
struct transfer; /* app/cmd/values/transfer.h */

enum save_how {
	SAVE_NOW,      /* BGSAVE */
	SAVE_SCHEDULE, /* BGSAVE SCHEDULE: or when whatever is under way has ended */
	SAVE_AWAIT,    /* SAVE: as SAVE_SCHEDULE, and the client waits (WAIT_SAVE) */
	/* FLUSHALL: what is being saved is given up; then as SAVE_AWAIT, if there are save
	 * points. */
	SAVE_FLUSHED,
	SAVE_ANEW, /* FLUSHDB: a file being saved is begun anew, as SAVE_AWAIT; syncs go on */
};

struct node_memory {                /* bytes */
	uint64_t system;            /* all that the node can use */
	uint64_t backlog, replicas; /* of the replication stream: what is kept in any case, and for
				     * replicas beyond that */
	uint64_t links;             /* of the cluster bus */
};

#define SERVER_GROUP_MAX 15 /* members of a group: data lcores */

/* Figures that only each data lcore itself may read. All but clients are sums. */
struct node_figures {
	uint64_t clients[SERVER_GROUP_MAX]; /* by member */
	uint64_t half_open, migrate_links;
	/* Frames that came and went under --impair: all, lost, duplicated, reordered, corrupted. */
	uint64_t impaired[2][5];
};

/* Every hook may be NULL. */
struct server_hooks {
	/* Adds the owner's figures to sum. It is called on that lcore or inside a barrier. */
	void (*figures)(void *owner, struct node_figures *sum);
	/* Adds "name:value\r\n" lines to section "dpdk", "server" ... Member 0's lcore, or inside
	 * a barrier. */
	void (*info)(void *owner, const char *section, const struct node_figures *figures,
		     struct text *text);
	void (*memory)(void *owner, struct node_memory *out);
	/*
	 * Adds the traffic since the last call to the server's counters. It is called on the
	 * owner's lcore or inside a barrier.
	 */
	void (*count_traffic)(void *owner);
	/* hold_others stops all other members in the middle of a command, and release_others
	 * resumes them. Only the member that has the group's upgrade lock may do so. */
	void (*hold_others)(void *owner);
	void (*release_others)(void *owner);
	/* Keeps connections going during a long script. With busy, clients get BUSY errors. */
	void (*breathe)(void *owner, bool busy);
	/* A line of a script for the log: enum script_log_level. */
	void (*log)(void *owner, unsigned level, struct span text);
	void *owner;
	/* Append " name=value" for each figure of a session's transport to its line of
	 * CLIENT LIST. NULL: there are none. */
	size_t (*transport)(const struct session *session, char *at, size_t size);
	/* PSYNC, REPLCONF, WAIT, ROLE. */
	void (*replicate)(void *replication, struct call *call, struct resp_writer *w);
	void *replication; /* struct repl_lcore */
	/* MIGRATE of ROUTE_MIGRATE: takes the transfer over and answers later. False: it
	 * cannot be done here; NULL: never. */
	bool (*migrate)(void *migration, const struct call *call, struct transfer *transfer);
	void *migration;
	/* Where a session's output is written; NULL: messages reach nobody. */
	struct resp_writer *(*writer)(struct session *session);
	/*
	 * Returns whether a session that looks idle has a command under way elsewhere, or has sent
	 * or received bytes since the last call. A NULL hook means no.
	 */
	bool (*moves)(struct session *session);
	/* A message for other members (a bit each) and nodes (PUBSUB_NODES); both texts are
	 * copied. */
	void (*publish)(void *publisher, uint32_t targets, unsigned kind, struct span channel,
			struct span text);
	void *publisher;
	/*
	 * Starts a save, inside a barrier, or schedules it and sets *later. Returns NULL or the
	 * error.
	 */
	const char *(*save)(void *replication, enum save_how how, bool *later);
	/* Inside a barrier: enum shutdown_word. NULL: the client waits for it (WAIT_SHUTDOWN), or
	 * ABORT has ended it; else the error. */
	const char *(*leave)(void *replication, unsigned words);
	/* CONFIG REWRITE inside EXEC, as Sentinel sends it. NULL: done; else why not. */
	const char *(*rewrite)(const struct config *config);
	uint64_t (*saved_at_s)(const void *replication); /* LASTSAVE */
	void (*forget_syncs)(void *replication);         /* CONFIG RESETSTAT, inside a barrier */
	const char *(*find_folder)(char path[CONFIG_TEXT_MAX]); /* absolute now; else why not */
	/* What durations are measured with; NULL: they are not (INFO commandstats, SLOWLOG). */
	uint64_t (*ticks)(void);
	uint64_t ticks_per_us;
	uint64_t (*wall_us)(void *owner); /* TIME; NULL: the time of the turn */
	void (*sleep_us)(uint64_t us);    /* DEBUG SLEEP: holds the calling lcore */
	uint32_t process_id;
	bool supervised; /* by systemd */
};
