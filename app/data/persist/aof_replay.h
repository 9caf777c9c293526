/* app/data/persist/aof_replay.h - runs the commands of append-only files.
 *
 *     bytes --aof_replay_add()--> reader --aof_replay_run()--> applier, with aof_hooks.replay
 *
 * Call the functions inside a barrier.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/db/exec/replay/applier.h"
#include "proto/aof/checksum.h"
#include "proto/aof/encoder.h"
#include "proto/aof/rebuild.h"

struct persist_lcore;

enum aof_replay_status {
	AOF_REPLAY_OK,
	AOF_REPLAY_NO_MEMORY,
	AOF_REPLAY_UNKNOWN,   /* applier.name is not a command */
	AOF_REPLAY_MISFRAMED, /* a command has run, although it lacks a line end */
	AOF_REPLAY_FAILED,    /* applier.name has failed with applier.error */
};

struct aof_replay {           /* all zero at first */
	struct reader reader; /* its offset is that in the file, after the commands that ran */
	struct applier applier;
	struct aof_position position; /* in the replication stream, after those commands */
	struct aof_checksum checksum; /* of their bytes, and of the annotations between them */
	struct aof_rebuild rebuild;   /* without emit(), no backlog is rebuilt */
	bool has_run;                 /* a command of this file has */
	int64_t db;                   /* that they have selected */
	bool has_commands;            /* aof_replay_run() has work */
	bool is_malformed;            /* the reader has stopped at bytes that are no command */
};

/* Prepares for a file whose commands begin at this offset. The position is kept. */
void aof_replay_begin_file(struct persist_lcore *l, struct aof_replay *r, uint64_t offset);
/* Copies the next bytes of the file. */
enum aof_replay_status aof_replay_add(struct aof_replay *r, struct span bytes);
/* Runs commands until none is left, one fails, or key-load-delay asks for a pause. */
enum aof_replay_status aof_replay_run(struct persist_lcore *l, struct aof_replay *r);
