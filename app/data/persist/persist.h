/* app/data/persist/persist.h - persistence: the state of snapshots, files and the shutdown.
 *
 * All data lcores share struct persist. Its fields are atomic, or are written by data lcore 1 or
 * inside a barrier. Each data lcore also has its own struct persist_lcore. A parameter named first
 * is that of data lcore 1.
 *
 * Replication depends on this module. This module reaches replication only through struct
 * persist_hooks and struct snapshot_sink.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/persist/aof/aof.h"
#include "app/data/persist/aof/aof_steps.h"
#include "app/data/persist/aof/outdated_aof.h"
#include "app/data/persist/arrived_slots.h"
#include "app/data/persist/background.h"
#include "app/data/persist/departed_slots.h"
#include "app/data/persist/file_pieces.h"
#include "app/data/persist/kept_file.h"
#include "app/data/persist/key_delay.h"
#include "app/data/persist/pile.h"
#include "app/data/persist/rdb/rdb_file.h"
#include "app/data/persist/rdb/rdb_load.h"
#include "app/data/persist/recall_file.h"
#include "app/data/persist/replaced_files.h"
#include "app/data/persist/shutdown.h"
#include "app/data/persist/snapshot.h"
#include "app/data/stream/reply_fences.h"
#include "app/sys/threads/idle.h"
#include "app/sys/threads/ipc/mail.h"
#include "app/sys/threads/ipc/notes.h"
#include "app/sys/threads/ipc/part.h"

struct barrier;
struct clock;

/* Calls into replication. The first argument is persist_lcore.replication of the caller. */
struct persist_hooks {
	const struct aof_hooks *aof;
	/* Called inside the barrier in which a save begins. Appends all earlier writes to the
	 * stream and fills in the history. Returns false if the file must not name one. */
	bool (*save_begins)(void *replication, struct snapshot_history *history);
	/* Called inside a barrier when the file has been loaded, before clients are served. */
	void (*loaded)(void *replication, const struct rdb_keys *keys);
	/* Called before that if the file is damaged. Returns false if no other node can have the
	 * keys. Otherwise it deletes those that were loaded (rdb_load.h
	 * "Starting without keys"). */
	bool (*await_copy)(void *replication);
	/* Writes the records of slot migrations under way, and returns their size; with at NULL,
	 * an upper bound. Called inside the barrier in which a snapshot begins. */
	size_t (*write_migrations)(void *replication, bool for_valkey, uint8_t *at, size_t size);
	/* Fills in the slots of our shard, in that barrier. Returns false outside a cluster. */
	bool (*describe_shard)(const void *replication, struct shard_slots *out);
	/* Clears the slots of a file's list that have not departed (departed_slots.h). Returns
	 * false, and changes nothing, until the control lcore has published its view. */
	bool (*narrow_to_departed)(const void *replication, struct shard_slots *saved);
	/* Fills in the stream and the room. */
	void (*describe_room)(const void *replication, struct memory_use *use);
	/* Called inside a barrier when a shutdown begins, before writes are paused. */
	void (*shutdown_begins)(void *replication);
	/* Called each turn of a shutdown until it returns true: the replicas have caught up, or
	 * shutdown.until_us has passed. */
	bool (*replicas_are_done)(void *replication);
};

struct persist {
	struct snapshot snapshot;
	struct pile pile;
	struct aof *aof;
	struct rdb_file file;
	struct rdb_load load;
	struct file_pieces pieces; /* of the file that data lcore 1 reads, or writes for a sync */
	struct replaced_files replaced;
	struct kept_file kept;
	struct recall_file recall;
	struct arrived_slots arrived;
	struct departed_slots departed;
	struct outdated_aof outdated;
	struct shutdown shutdown;
	const struct persist_hooks *hooks;
	struct server_group *group;
	struct reply_fences *fences;
	struct barrier *barrier; /* of the data lcores */
	const struct clock *clock;
	struct idle *idles; /* of the data lcores */
	unsigned lcores;
	struct persist_lcore *by_server[MAIL_LCORES_MAX]; /* [0] is data lcore 1 */
};

struct persist_lcore {
	struct persist *node;
	unsigned self;
	struct server *server;
	struct allocator *allocator;
	struct mailboxes *mailboxes;
	struct notes *notes;
	void *replication;               /* argument of the hooks */
	struct snapshot_share *share;    /* its part of the snapshot under way; NULL: none */
	_Atomic uint64_t keys_taken;     /* for that snapshot */
	uint32_t snapshots;              /* snapshots that this lcore had a share in */
	struct remote_parts outgoing;    /* parts of its share, to be mailed to the sender */
	struct remote_part *used;        /* used parts of other lcores, to be mailed back */
	struct key_delay snapshot_delay; /* rdb-key-save-delay */
	uint64_t watch_at_us;            /* next check of the save points */
	struct aof_batch batch;          /* aof_defer() */
	bool wakes_control;              /* there is something for the control lcore to log */
	bool shutdown_asked;             /* SIGTERM or SIGINT has come */
	unsigned shutdown_words;         /* its flags, as for SHUTDOWN */
	_Atomic uint64_t changes;        /* as of the last persist_count_changes() */
	uint64_t now_us;                 /* of the last persist_turn() */
};

/* Starts the helper threads, which wake idles[0]. The caller has zeroed node and set hooks, group,
 * fences, barrier, clock, idles and lcores. Returns false and sets errno on failure. Call
 * persist_close() in both cases. */
bool persist_open(struct persist *node);
/* Stops the helper threads and removes temporary files. Call it when the lcores have ended. */
void persist_close(struct persist *node);

/* Does one turn's work on the snapshot, the files and a shutdown. Returns true if there was any. */
bool persist_turn(struct persist_lcore *l, uint64_t now_us);
/* Returns when persist_turn() is due at the latest, in monotonic microseconds. */
uint64_t persist_next_at(const struct persist_lcore *l);
/* Returns whether persist_turn() has work now. The lcore checks this before it sleeps. */
bool persist_has_work(const struct persist_lcore *l);
/* These say whether a job wants a barrier, and run one step of that barrier (background.h). */
bool persist_wants_barrier(const struct persist_lcore *l);
void persist_act(struct persist_lcore *l, enum barrier_step step);
/* Handles a part of a snapshot or a signal. Returns false for any other mail. */
bool persist_mail(struct persist_lcore *l, const struct mail *mail);

/* Call this each turn. Returns whether writes have to wait for a snapshot or an export (pile.h). */
static inline bool
persist_delays_writes(struct persist_lcore *l)
{
	return (snapshot_is_under_way(&l->node->snapshot) || l->node->pile.has_export) &&
	       pile_limit(l);
}

/* Publishes this lcore's number of changes for the save points. As in Redis, expired keys do not
 * count, because the file has their TTLs. */
static inline void
persist_count_changes(struct persist_lcore *l, const struct keyspace_counters *c)
{
	atomic_store_explicit(&l->changes, c->changes - c->expired, memory_order_relaxed);
}
