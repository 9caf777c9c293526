/* app/data/migration/migration.h - atomic slot migration, as the rest of the node sees it.
 * README.md explains the design.
 *
 * Functions that take a struct migration_lcore run on that data lcore, or inside a barrier.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/migration/job.h"
#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"

/* The words of CLUSTER SYNCSLOTS CAPA that a Pollis target answers. It answers the second only if
 * rename-command has left RESTORE its name. */
#define MIGRATION_CAPA         "pollis"
#define MIGRATION_CAPA_RESTORE "pollis-restore"

struct exports;
struct imports;

/* All data lcores share this. It exists only in cluster mode. */
struct slot_migration {
	struct jobs jobs;
	struct peers peers;
	const struct slot_table *slots;
	struct exports *exports; /* export/export.h */
	struct imports *imports; /* import/import.h */
	struct migration_lcore *by_server[SERVER_GROUP_MAX];
	_Atomic uint64_t waited_us; /* when a job last showed a wait (waits.h); 0: never */
	/* Room for the ranges of the command that runs inside a barrier. */
	struct slot_range parsed[SLOT_COUNT];
};

enum migration_side { SIDE_EXPORT = 1, SIDE_IMPORT = 2 };

struct migration_lcore {
	struct slot_migration *node; /* NULL: cluster mode is off */
	/* It has this lcore's server, stack, allocator, mailboxes, log and time. */
	struct repl_lcore *repl;
	/* A side sets its bit while it has work or connections on this lcore. Only then are its
	 * functions for turns, barriers and connections called. */
	unsigned sides;
};

/* Prepares a zeroed node, whose slots and by_server are set. Returns false without memory. Call
 * migration_close() in both cases, when the lcores have ended. */
bool migration_open(struct slot_migration *node);
void migration_close(struct slot_migration *node);

/* Runs CLUSTER MIGRATESLOTS, GETSLOTMIGRATIONS, CANCELSLOTMIGRATIONS, MIGRATION or SYNCSLOTS inside
 * a barrier, on the client's lcore. This is migration_hooks.migrate_slots. */
void migration_call(void *migration_lcore, struct call *call, struct resp_writer *w);
/* Fails all jobs, inside the barrier of a FLUSHALL or FLUSHDB. This is migration_hooks.flushed. */
void migration_flushed(void *migration_lcore);
/* Checks the password of the user "internal connection". This is migration_hooks.knows_secret. */
bool migration_knows_secret(void *migration_lcore, struct span password);
/* Writes the error for a CLUSTER SETSLOT that a running job forbids, and returns whether it has.
 * Any lcore may call this. */
bool migration_refuses(const struct slot_migration *node, const struct span *argv, uint32_t argc,
		       struct resp_writer *w);
/* Returns whether a migration, perhaps of an earlier process, has this slot. It then deletes the
 * keys itself if the slot is not ours. */
bool migration_has_slot(const struct migration_lcore *l, unsigned slot);

/* The following functions do nothing while l->sides is 0. The loop tests that first.
 *
 * The first does one turn's work, after repl_turn(), and returns true if there was any. */
bool migration_turn(struct migration_lcore *l, uint64_t now_us);
/* Returns when migration_turn() is due at the latest, in monotonic microseconds. */
uint64_t migration_next_at(const struct migration_lcore *l);
/* These say whether the lcore has work that needs a barrier, and do it there, after repl_act(). */
bool migration_wants_barrier(const struct migration_lcore *l);
void migration_act(struct migration_lcore *l);
/* Call this before a client with SESSION_MIGRATION is freed. */
void migration_client_gone(struct migration_lcore *l, struct client *client);
/* Closes the lcore's connections at shutdown. */
void migration_stop(struct migration_lcore *l);
