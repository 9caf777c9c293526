/* app/data/persist/rdb/rdb_keys.h - loads an RDB file into the keyspace: for a full sync, and for
 * the file at start.
 *
 *     bytes, in any pieces --> rdb_keys_read() --> keyspace
 *
 * - What this node does not support is never skipped: it is refused, and the caller reports it.
 *   The exception is a module's aux data with rdb-skip-module-aux.
 * Called where all keyspaces may be touched: inside a barrier, or before the lcores run.
 */
#pragma once
#include <stdint.h>

#include "app/data/persist/rdb/rdb_estimate.h"
#include "app/db/cmd/values/rdb_value.h"
#include "app/db/store/allocator.h"
#include "proto/rdb/reader.h"

struct server;

#define RDB_KEYS_SCRATCH     4096u
#define RDB_KEYS_ID_LEN      40u
#define RDB_KEYS_VERSION_MAX 24u
#define RDB_KEYS_DETAIL_SIZE 208u
#define RDB_KEYS_SHOWN_SIZE  112u /* of a key in a message */
/* Our files have this aux field, with the value "redis", while the node uses that format. */
#define RDB_KEYS_FORMAT_AUX "field-ttl-format"
/* A replica's snapshots have this one while server_group.has_own_changes is set. */
#define RDB_KEYS_CHANGED_AUX "repl-own-changes"

enum rdb_keys_refusal {
	RDB_KEYS_TAKEN,      /* nothing was refused */
	RDB_KEYS_NO_ROOM,    /* for a string while it is read */
	RDB_KEYS_NO_MEMORY,  /* for a key or its value */
	RDB_KEYS_OTHER_TYPE, /* an array, a path hash, or data of a module */
	/* A malformed collection: an item twice, a packed blob that is broken. */
	RDB_KEYS_BAD_VALUE,
	RDB_KEYS_OTHER_DATABASE, /* a database that the configuration does not have */
	RDB_KEYS_FUNCTIONS,
	RDB_KEYS_BAD, /* keys.bad says how */
};

struct rdb_keys {
	struct rdb_reader reader;
	struct server *server; /* any server of the group */
	struct allocator *allocator;
	uint32_t db;             /* that the file has selected */
	uint16_t slot;           /* of the last key that was stored */
	uint64_t dead_ms;        /* keys and fields that expired until then are left out; 0: none */
	uint64_t count, expired; /* keys that were loaded, and left out as expired */
	uint64_t empty;          /* collections without items, which are left out too */
	/* Only checks whether the file would be refused. Touches no keyspace, so it needs no
	 * barrier. */
	bool only_reads;
	/* rdb_keys_read() returns after a step of less than a millisecond. That does not pay where
	 * lcores share cores: they take as long to meet in the next barrier. */
	bool in_steps;
	/* For a primary: expired keys are left out of a file with a history, too, and their names
	 * are kept, so that the caller can tell the replicas. It may take the list over. */
	bool feeds_expired;
	struct collection *expired_names; /* a list: database, key, and so on; NULL: none */
	struct blob *room;                /* a string that the reader fills */
	struct blob *key_room;            /* an earlier one that has the current key */
	struct rdb_value value;           /* a collection that is being read */
	bool building;                    /* value is in use */
	bool is_string;                   /* the next string is the value of a key */
	struct rdb_templates own_templates;
	const struct rdb_templates *templates; /* these, or for a share those of its file */
	char refused_key[RDB_KEYS_SHOWN_SIZE]; /* quoted; its type is not supported */
	/* repl-id, repl-offset, repl-stream-db, sync-epoch. */
	struct {
		char id[RDB_KEYS_ID_LEN];
		int64_t offset, db; /* -1: not told */
		int64_t sync_epoch; /* 0: not told */
	} history;
	struct span open_slots;  /* a copy of the aux field in which Valkey lists them */
	struct span shard_slots; /* a copy of the aux field of shard_slots.h */
	/* Called for each slot range of an atomic slot import that Valkey had under way. job is
	 * valid during the call, and cut to RDB_KEYS_ID_LEN bytes. The callback may be NULL. */
	void (*slot_import)(void *owner, struct span job, uint16_t first, uint16_t last);
	void (*slot_task)(void *owner, struct span text); /* the same, as Redis and we list it */
	void *owner;
	struct {
		uint8_t job[RDB_KEYS_ID_LEN];
		size_t job_len;
		uint64_t first;
		bool has_first;
	} import;
	char maker[RDB_KEYS_VERSION_MAX]; /* redis-ver; empty: not told */
	int64_t made_s;                   /* ctime; 0: not told */
	bool by_valkey, from_redis;       /* see note_origin() */
	bool done;                        /* the file's end was read */
	/* Modules whose aux data was skipped, each after a blank. The caller may clear it. */
	char skipped_aux[RDB_KEYS_DETAIL_SIZE];
	enum rdb_event bad;
	struct rdb_estimate estimate; /* with only_reads */
	uint8_t scratch[RDB_KEYS_SCRATCH];
};

/* Prepares to read a file of size bytes; UINT64_MAX if that is not known. allocator is for long
 * strings while they are read. The caller then sets dead_ms, only_reads and in_steps as it needs.
 * keys must not move, and ends with rdb_keys_free(). */
void rdb_keys_init(struct rdb_keys *keys, struct server *server, struct allocator *allocator,
		   uint64_t size);
/* Reads until in is used up, the file has ended (done), something is refused, or a step is over.
 * What is left of in after a step must stay in its place until the next call. After a refusal it
 * must not be called again; the keys that were loaded stay. */
enum rdb_keys_refusal rdb_keys_read(struct rdb_keys *keys, struct span *in);
/* After a refusal, writes what was not supported, such as the version, or a key with its type and
 * database. Returns false and writes an empty text if the refusal has no such detail. */
bool rdb_keys_refusal_detail(const struct rdb_keys *keys, char text[RDB_KEYS_DETAIL_SIZE]);
/* Returns about how many keys one rdb_keys_read() of len bytes adds at most. */
unsigned rdb_keys_expected(const struct rdb_keys *keys, size_t len);
/* True: the file names the replication id and offset of its keys. */
bool rdb_keys_have_history(const struct rdb_keys *keys);
/* Frees what the reading holds. It may be called at any time, also twice. */
void rdb_keys_free(struct rdb_keys *keys);
