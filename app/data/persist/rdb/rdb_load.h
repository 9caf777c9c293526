/* app/data/persist/rdb/rdb_load.h - loads the RDB file at start: a helper reads it, data lcore 1
 * puts its keys into the keyspaces. Meanwhile clients get -LOADING, and the cluster bus is served.
 *
 *     helper: pieces of the file, some ahead --> data lcore 1: a piece in each barrier
 *     the end: history and keys, or a reason --MAIL_LOADED--> control: log, serve or exit
 *
 * - If the file is damaged, or holds something that this node does not support, the node ends:
 *   nothing is skipped, and no client is served from a part of the keys.
 * - Rule "No role while loading". Until the node knows of which history its keys are, it takes no
 *   role: it asks no primary, and no key expires.
 * - Rule "Starting without keys". If another node may have the keys, the node does not end for a
 *   file's content, but starts without keys. Until a full sync has ended, it saves nothing and must
 *   not act as a primary. Unsupported content counts as damage too, because a flipped bit can look
 *   like it.
 * With appendonly yes the steps are those of aof_load.h.
 * Written by data lcore 1; after MAIL_LOADED control may read it.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "app/data/persist/key_delay.h"
#include "app/data/persist/rdb/rdb_keys.h"
#include "app/sys/threads/disk.h"

#define RDB_LOAD_ERROR_MAX  700
#define RDB_LOAD_REASON_MAX 272

struct aof_load;
struct text;
struct persist_lcore;

struct rdb_load {
	bool found, under_way, mailed, maker_logged;
	bool from_aof;   /* appendonly is on, so its files are loaded instead */
	bool again;      /* DEBUG LOADAOF, which leaves the replication history as it is */
	bool is_damaged; /* the content of the files was refused, and no copy has arrived yet */
	struct aof_load *aof; /* while such files are loaded; else NULL */
	struct rdb_keys *keys;
	uint64_t size, started_us, started_s, took_us;
	uint64_t written_ms;       /* the Unix time of the last write to the RDB file */
	_Atomic uint64_t taken_in; /* bytes that were read, of size */
	uint64_t loaded, expired;  /* keys */
	/* Keys without items, which were skipped: in this file and in full syncs. */
	uint64_t empty;
	struct collection *expired_names; /* until rdb_load_feed_expired(); NULL: none */
	struct key_delay delay;
	char path[DISK_PATH_MAX];
	char error[RDB_LOAD_ERROR_MAX]; /* empty: none */
	/* The error that the node has outlived (rule "Starting without keys"). */
	char damage[RDB_LOAD_ERROR_MAX];
};

/* Opens the file, if there is one, before the lcores run. Returns false if it cannot be opened;
 * load.error says why. If load.under_way is set, the caller may then set the options of load.keys.
 * first is data lcore 1. */
bool rdb_load_open(struct persist_lcore *first);
/* The background job (background.h). Its act loads the piece that has been read. */
bool rdb_load_turn(struct persist_lcore *first);
uint64_t rdb_load_next_at(const struct persist_lcore *first);
bool rdb_load_wants_barrier(const struct persist_lcore *l);
void rdb_load_act(struct persist_lcore *first);
/* Feeds a DEL for each key that was left out as expired. Call it inside a barrier, after the new
 * history has begun. Returns whether there was such a key. */
bool rdb_load_feed_expired(struct persist_lcore *l);
/* These apply key-load-delay to any load, also to that of a full sync. The first works as
 * rdb_keys_read(), but returns early once the second says that the load has to pause. */
enum rdb_keys_refusal rdb_load_read(struct persist_lcore *first, struct rdb_keys *keys,
				    struct span *in);
bool rdb_load_pauses(const struct persist_lcore *first);
/* Adds the delay for so many keys or commands. */
void rdb_load_delay(struct persist_lcore *first, uint64_t keys);
/* These are for aof_load.c. The first sets up load.keys for a file of that size, and makes the node
 * refuse clients; it returns false without memory. The second loads RDB bytes of the current piece,
 * and returns NULL or why they are refused, possibly in text. The third ends the load. */
bool rdb_load_begin(struct persist_lcore *l, uint64_t size);
const char *rdb_load_take(struct persist_lcore *l, struct span *in, char text[RDB_LOAD_REASON_MAX]);
void rdb_load_end(struct persist_lcore *l);
/* Logs a load that has succeeded. The control lcore calls it. */
void rdb_load_log(const struct rdb_load *load);
/* Appends the fields of INFO persistence that are about loading. */
void rdb_load_info(const struct rdb_load *load, uint64_t now_us, struct text *out);
