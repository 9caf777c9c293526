/* app/data/persist/rdb/rdb_file.h - saves the keys of a node to an RDB file, while it serves.
 * Reading the file at start: rdb_load.h.
 *
 *     BGSAVE --barrier--> cut (snapshot.h) --parts of all lcores--> data lcore 1 --jobs-->
 *         helper: write ... fsync, rename, fsync directory
 *
 * - The file at the path is the old one or the new one, whole, whenever the
 *   process or the machine stops.
 * - No lcore waits for the disk. The helper is not the one that writes votes: an election must
 *   not wait for a snapshot's fsync.
 * Data lcore 1 writes all this, or the actor of a barrier. Fields marked as the helper's belong to
 * it while jobs are under way.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "app/data/persist/snapshot_file.h"
#include "app/db/exec/server.h"
#include "app/sys/threads/disk.h"

#define RDB_FILE_WHY_MAX 64
/* A failed background save is repeated this long after its start. */
#define RDB_FILE_RETRY_US 5000000 /* Redis: CONFIG_BGSAVE_RETRY_DELAY */

struct persist;
struct persist_lcore;

/* Only the failure of a save without a waiter sets group->save_failed, which stops writes. A lack
 * of memory does not. */
enum rdb_save_kind {
	RDB_SAVE_BACKGROUND,
	RDB_SAVE_URGENT,  /* does not yield the disk to others */
	RDB_SAVE_AWAITED, /* urgent, and a client or a shutdown gets its result */
};

struct rdb_file {
	struct snapshot_file out;
	bool scheduled;                      /* a save begins as soon as no snapshot is under way */
	bool urgent;                         /* it does not yield the disk */
	bool unattended;                     /* it was asked for without a waiter */
	bool began_urgent, began_unattended; /* the same for the save that began last */
	bool lacked_memory;                  /* the last background save did, so it is repeated */
	uint64_t number;                     /* of the save that began last */
	_Atomic uint64_t ended;              /* number of the last that ended */
	_Atomic uint64_t settled;            /* number of the last that ended without an error */
	uint64_t changes_saved, changes_at_cut;
	_Atomic uint64_t position_at_cut; /* the end of the replication stream */
	uint64_t saved_at_s, cut_at_us, last_took_s, saves;
	char why[RDB_FILE_WHY_MAX]; /* why the next save begins, for the log */
	/* The helper thread owns these fields. */
	char path[DISK_PATH_MAX], began[RDB_FILE_WHY_MAX];
};

/* Starts the helper thread, which wakes data lcore 1. Returns false and sets errno on failure. */
bool rdb_file_open(struct persist *node);
/* Begins a save; call it inside a barrier. Returns the error for the client, or NULL. *later is set
 * if it begins only when another snapshot has ended. first is data lcore 1. */
const char *rdb_file_save(struct persist_lcore *first, enum save_how how, bool *later);
/* Schedules a save that begins as soon as it can; call it on data lcore 1, or inside a barrier. why
 * is for the log. Returns its number: it has ended when file->ended is no less, and has
 * failed if file->settled is less then. */
uint64_t rdb_file_schedule(struct rdb_file *file, const char *why, enum rdb_save_kind kind);
bool rdb_file_is_saving(const struct rdb_file *file);
/* Stops the save in progress, if there is one. Call it on data lcore 1, or inside a barrier. */
void rdb_file_give_up(struct persist *node, const char *why);
/* Makes the save in progress urgent and returns true, if a new one would write the same to the same
 * path. Call it on data lcore 1, while writes are paused. */
bool rdb_file_hurry_if_current(struct persist_lcore *first);
/* Returns the number of the save that has the keys as they are in this barrier, for SAVE. */
uint64_t rdb_file_awaited(const struct rdb_file *file);
/* The background job (background.h). Its watch schedules a save if a save point or a retry is due,
 * and its act begins that save. */
void rdb_file_watch(struct persist_lcore *first);
bool rdb_file_turn(struct persist_lcore *first);
uint64_t rdb_file_next_at(const struct persist_lcore *first);
bool rdb_file_has_work(const struct persist_lcore *first);
bool rdb_file_wants_barrier(const struct persist_lcore *l);
void rdb_file_begin(struct persist_lcore *first);
/* These give the Unix time for LASTSAVE, and the rdb_ fields of INFO. Call them inside a
 * barrier. */
uint64_t rdb_file_saved_at_s(const struct persist_lcore *l);
void rdb_file_info(const struct persist_lcore *l, struct text *out);

/* Waits for the helper, ends it, and removes a file that is half written. Call it when
 * the lcores have ended. */
void rdb_file_close(struct rdb_file *file);
/* Returns how many changes there were to all keys since the start; exact inside a barrier. */
uint64_t rdb_file_changes(const struct persist *node);
