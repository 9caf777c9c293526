/* app/persist/aof_replay.h - runs the commands of append-only files.
 *
 *     bytes --aof_replay_add()--> buffer --aof_replay_run()--> aof_hooks.replay
 *
 * R1  A command runs only when all of it has been read, and one of a transaction only when the EXEC
 *     has been read. A torn tail therefore leaves no trace in the keys.
 * R2  No key expires meanwhile. A later command may depend on a key whose TTL has passed since.
 * Call the functions inside a barrier.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/server/session.h"
#include "proto/aof/checksum.h"
#include "proto/aof/encoder.h"

#define AOF_REPLAY_TEXT_MAX 128

struct persist_lcore;

enum aof_replay_status {
	AOF_REPLAY_OK,
	AOF_REPLAY_NO_MEMORY,
	AOF_REPLAY_UNKNOWN, /* replay.name is not a command */
	AOF_REPLAY_FAILED,  /* replay.name has failed with replay.error */
};

struct aof_replay { /* all zero at first */
	struct session session;
	struct aof_scanner scanner;
	struct aof_position position; /* in the replication stream, after the commands that ran */
	struct aof_checksum checksum; /* of their bytes, and of the annotations between them */
	int64_t db;                   /* that they have selected */
	bool is_malformed;            /* the scanner has stopped at bytes that are no command */
	/* The buffer's bytes up to ran are done, up to whole may run, and up to scanned have passed
	 * the scanner. */
	uint8_t *buffer;
	size_t ran, whole, scanned, len, size;
	uint64_t whole_in_file; /* the offset in the file that corresponds to whole */
	struct span *argv;
	uint32_t argv_max;
	char name[AOF_REPLAY_TEXT_MAX], error[AOF_REPLAY_TEXT_MAX];
};

/* Prepares for a file whose commands begin at this offset. The position is kept. */
void aof_replay_begin_file(struct aof_replay *r, uint64_t offset);
/* Copies the next bytes of the file. */
enum aof_replay_status aof_replay_add(struct persist_lcore *l, struct aof_replay *r,
				      struct span bytes);
/* Runs commands until none is left, one fails, or key-load-delay asks for a pause. */
enum aof_replay_status aof_replay_run(struct persist_lcore *l, struct aof_replay *r);
void aof_replay_free(struct persist_lcore *l, struct aof_replay *r);

static inline bool
aof_replay_has_commands(const struct aof_replay *r)
{
	return r->ran < r->whole;
}
