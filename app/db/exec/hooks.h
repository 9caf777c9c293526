/* app/db/exec/hooks.h - what a server asks of the node around it: figures, files, replication,
 * clocks.
 *
 * There is one table for each part of the node that answers. The hooks of a table get its owner.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/config/config.h"
#include "proto/base/span.h"

struct blocked_client;
struct call;
struct resp_writer;
struct session;
struct text;     /* app/db/exec/text.h */
struct transfer; /* app/db/cmd/values/transfer.h */

enum save_how {
	SAVE_NOW,      /* BGSAVE */
	SAVE_SCHEDULE, /* BGSAVE SCHEDULE: now, or after the snapshot in progress */
	SAVE_AWAIT,    /* SAVE: as SAVE_SCHEDULE, and the client waits (WAIT_SAVE) */
	/* FLUSHALL: a save in progress is aborted; then as SAVE_AWAIT, if there are save points. */
	SAVE_FLUSHED,
	SAVE_ANEW,   /* FLUSHDB: a save in progress restarts, as SAVE_AWAIT; full syncs go on */
	SAVE_CANCEL, /* BGSAVE CANCEL; *later is set if the save had not begun */
};

struct node_memory {       /* bytes */
	uint64_t system;   /* all that the node can use */
	uint64_t resident; /* what the kernel counts, with hugepages; 0: unknown */
	uint64_t backlog;  /* the part of the replication stream that is always kept */
	uint64_t replicas; /* the part that is kept for replicas beyond that */
	uint64_t aof;      /* the end of the stream that the append-only file still lacks */
	uint64_t links;    /* the buffers of the cluster bus */
};

#define SERVER_GROUP_MAX 15 /* servers of a group: data lcores */

/* Each data lcore adds its own figures here, because no other lcore may read them. */
struct node_figures {
	uint64_t clients[SERVER_GROUP_MAX]; /* by server */
	uint64_t half_open, migrate_links;
	/* These count frames in and out under --impair: all, lost, duplicated, reordered and
	 * corrupted. */
	uint64_t impaired[2][5];
};

/* The data lcore that runs the server (app/node/loop). */
struct lcore_hooks {
	void *owner; /* struct data_lcore */
	/* Adds the owner's figures to sum. It is called on that lcore or inside a barrier. */
	void (*figures)(void *owner, struct node_figures *sum);
	/* Adds "name:value\r\n" lines to a section of INFO, such as "dpdk". It is called on server
	 * 0's lcore or inside a barrier. */
	void (*info)(void *owner, const char *section, const struct node_figures *figures,
		     struct text *text);
	/* Reports the node's memory outside its servers. */
	void (*memory)(void *owner, struct node_memory *out);
	/* Adds the traffic and the turns since the last call to the server's counters. It is called
	 * on the owner's lcore or inside a barrier. */
	void (*count_traffic)(void *owner);
	/* stop_others stops all other servers in the middle of a command, and resume_others
	 * resumes them. Only the holder of LOCK_ANY_KEY may do so. */
	void (*stop_others)(void *owner);
	void (*resume_others)(void *owner);
	/* Lets time pass while a script waits for a slot, and keeps connections going. polls counts
	 * the calls for this slot. */
	void (*await_slot)(void *owner, unsigned polls);
	void (*wake_others)(void *owner); /* the other servers, if they sleep */
	/* Keeps connections going during a long script. With busy, clients get BUSY errors. */
	void (*process_events)(void *owner, bool busy);
	/* Logs a line for redis.log(). level is an enum script_log_level. */
	void (*log)(void *owner, unsigned level, struct span text);
	/* The next two wait in the middle of a transaction or script, while packets flow. The first
	 * moves the keys of a transfer, and returns an enum transfer_end. The second has the
	 * control lcore answer a CLUSTER command that changes nothing. */
	unsigned (*migrate_inside)(void *owner, struct transfer *transfer);
	void (*ask_control)(void *owner, const struct call *call, struct resp_writer *w);
	/* CLIENT KILL of another client has hit the link to our primary. Inside a barrier. */
	void (*primary_killed)(void *owner);
	/* Applies the ports and TLS settings of a CONFIG SET, inside a barrier and before the
	 * servers get the configuration. Returns NULL, or the error after changing nothing. */
	const char *(*reconfigure)(void *owner, const struct call *call,
				   const struct config *changed, unsigned steps);
	/* Returns whether a call that is bound for the barrier has to wait, because a helper thread
	 * reads the files that it needs. Nobody announces the end, so the caller asks again. */
	bool (*awaits_files)(void *owner, const struct call *call);
	uint64_t (*wall_us)(void *owner); /* TIME: Unix time; NULL: that of the turn */
};

/* The lcore's connections, and the messages and replies that go to them (app/node/requests). */
struct serve_hooks {
	void *owner; /* struct serve */
	/* Writes " name=value" for each figure of a session's connection, for CLIENT LIST. Returns
	 * the length. */
	size_t (*transport)(const struct session *session, char *at, size_t size);
	/* Returns the writer of a session's output. */
	struct resp_writer *(*writer)(struct session *session);
	/* Returns whether a session's command may have run, while its reply is not yet in the
	 * session's output. */
	bool (*owes_reply)(struct session *session);
	/*
	 * Returns whether a session that looks idle has a command under way elsewhere, or has sent
	 * or received bytes since the last call.
	 */
	bool (*moves)(struct session *session);
	/* A session of this server has got the MOVED of a handover at the service address. */
	void (*handed_over)(void *owner, struct session *session);
	/* Sends a copy of a published message. targets has a bit for each server that gets it, and
	 * PUBSUB_NODES for the other nodes. */
	void (*publish)(void *owner, uint32_t targets, unsigned kind, struct span channel,
			struct span text);
	/* Appends the feed to the replication stream, and mails the published messages. */
	void (*reveal)(void *owner);
	/* Delivers the messages that other servers have sent. */
	void (*receive)(void *owner);
	/* Prepares the writer of a blocked client for a reply that this server writes. */
	void (*open_reply)(void *owner, struct blocked_client *blocked_client);
	/* Takes over the transfer of a MIGRATE, and replies later. Returns false if it cannot do so
	 * here; then the caller keeps the transfer. */
	bool (*migrate)(void *owner, const struct call *call, struct transfer *transfer);
};

/* Replication (app/data/repl). */
struct replication_hooks {
	void *owner; /* struct repl_lcore */
	/* Runs a command of replication, such as PSYNC, REPLCONF, WAIT or ROLE. */
	void (*replicate)(void *owner, struct call *call, struct resp_writer *w);
	void (*reset_stats)(void *owner); /* CONFIG RESETSTAT, inside a barrier */
	/* CLIENT KILL has hit a replica of this server. It no longer counts from here on. */
	void (*replica_killed)(void *owner, struct session *session);
};

/* Atomic slot migration (app/data/migration). */
struct migration_hooks {
	void *owner; /* struct migration_lcore */
	/* The first runs a CLUSTER subcommand of atomic slot migration, and the second follows a
	 * FLUSHALL or FLUSHDB. Both run inside a barrier. */
	void (*migrate_slots)(void *owner, struct call *call, struct resp_writer *w);
	void (*flushed)(void *owner);
	/* Returns whether this is the password of the user "internal connection". */
	bool (*knows_secret)(void *owner, struct span password);
};

/* RDB and append-only files, and shutdown (app/data/persist). */
struct persistence_hooks {
	void *owner; /* struct persist_lcore */
	/* Starts a save, inside a barrier, or schedules it and sets *later. Returns NULL or the
	 * error. */
	const char *(*save)(void *owner, enum save_how how, bool *later);
	/* Starts or aborts a shutdown, inside a barrier; words has bits of enum shutdown_word.
	 * Returns NULL or the error. If it has started, the client waits (WAIT_SHUTDOWN). */
	const char *(*shutdown)(void *owner, unsigned words);
	/* Starts one with NOSAVE while a long script runs, and so without a barrier. */
	const char *(*shutdown_while_busy)(void *owner, unsigned words);
	/* These are BGREWRITEAOF, DEBUG LOADAOF and DEBUG AOF-FLUSH-SLEEP, inside a barrier. They
	 * return NULL or the error. *later is set if the rewrite has to wait for a snapshot. */
	const char *(*rewrite_aof)(void *owner, bool *later);
	const char *(*load_aof)(void *owner);
	void (*delay_aof)(void *owner, uint64_t us);
	uint64_t (*saved_at_s)(const void *owner); /* LASTSAVE: Unix time */
};

/* The process (app/sys): its configuration files, its clock and its random source. */
struct process_hooks {
	/* Runs a CONFIG REWRITE inside EXEC, as Sentinel sends it. Returns NULL or the error. */
	const char *(*rewrite)(const struct config *config);
	/* These read config->users_text from the aclfile, and write it there inside EXEC. They
	 * return NULL or the error. */
	const char *(*read_aclfile)(struct config *config);
	const char *(*write_aclfile)(const struct config *config);
	/* Makes the path of a directory absolute, in place. Returns NULL or the error. */
	const char *(*find_folder)(char path[CONFIG_TEXT_MAX]);
	/* Writes random bytes, for ACL GENPASS. Returns 0 if it has done so. */
	int (*fill_secret)(void *at, size_t size);
	/* Reads the clock for INFO commandstats and SLOWLOG. Without it no call is timed. */
	uint64_t (*ticks)(void);
	uint64_t ticks_per_us;
	void (*sleep_us)(uint64_t us); /* DEBUG SLEEP: blocks the calling lcore */
	uint32_t id;
	bool supervised; /* by systemd */
};

/* All hooks must be set, with two exceptions: those of migration are NULL outside cluster mode, and
 * a test may leave out the clocks, ticks and wall_us. The server's lcore calls the hooks, or the
 * actor inside a barrier. A span that a hook gets is valid only during the call. */
struct server_hooks {
	struct lcore_hooks lcore;
	struct serve_hooks serve;
	struct replication_hooks repl;
	struct migration_hooks migration;
	struct persistence_hooks persist;
	struct process_hooks process;
};
