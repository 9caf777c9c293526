/* app/repl/snapshot.h - all keys at one point in time, for a replica or a file. snapshot.c explains
 * how it is made. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SNAPSHOT_HEADER_MAX 512
#define SNAPSHOT_AHEAD      64u /* parts under way, for a sender that sends them one by one */

struct remote_part;
struct repl_lcore;

/* Who reads the snapshot. It is written in RDB version 10, unless the data needs a later version
 * that the reader supports. Data that the reader cannot load is left out, with a warning. */
enum snapshot_reader {
	/* A file, a backup or a Pollis replica: nothing is left out. */
	SNAPSHOT_FOR_POLLIS,
	SNAPSHOT_FOR_VALKEY_9,
	SNAPSHOT_FOR_REDIS_8,
	/* A replica that does not tell its version. It gets version 10, and a primary feeds the
	 * field TTLs after it. With "rdb-field-ttl-format redis" it counts as Redis 7.4 or
	 * later. */
	SNAPSHOT_FOR_UNKNOWN,
};

/* Writes the magic and the aux fields, and returns their length. offset is that of the cut, or
 * UINT64_MAX to leave the replication id and offset out. */
size_t snapshot_header(const struct repl_lcore *l, uint64_t offset, enum snapshot_reader reader,
		       uint8_t at[SNAPSHOT_HEADER_MAX]);
/* Begins a share on every lcore, and returns how many there was memory for. Each may have ahead
 * parts under way. Call it inside a barrier, while no other snapshot is under way. l is the lcore
 * that gets the parts. With fewer shares than lcores the snapshot is incomplete, and the caller
 * must not use it. */
unsigned snapshot_begin(struct repl_lcore *l, uint32_t ahead, enum snapshot_reader reader);
/* Writes about one part of this lcore's share. Returns true if there was work. */
bool snapshot_turn(struct repl_lcore *l);
/* Returns true if the lcore has no share, or must wait for parts to come back. */
bool snapshot_waits(const struct repl_lcore *l);
/* Frees a part of this lcore that has been sent or written, so that the next can be made. */
void snapshot_part_done(struct repl_lcore *l, struct remote_part *part);
/* The lcore that sends or saves the snapshot calls these for each part, which they take over, and
 * for the end of each share. failed: that lcore had no memory. */
void snapshot_part(struct repl_lcore *l, struct remote_part *part);
void snapshot_share_end(struct repl_lcore *l, bool failed);
