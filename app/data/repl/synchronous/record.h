/* app/data/repl/synchronous/record.h - the records that a primary with sync-replication writes into
 * its stream.
 *
 *     PING "shard <lease in ms> <roster>"
 *
 * A record repeats the roster (cluster/sync/roster.h), and is a heartbeat. Any other reader of the
 * stream runs it as an ordinary PING.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "cluster/sync/sync_facts.h"
#include "proto/base/span.h"

#define RECORD_SIZE_MAX 320 /* of the whole command */

struct record {
	uint64_t epoch;
	uint64_t lease_ms; /* 0: the primary has given up its lease */
	struct roster roster;
};

/* Writes the command in RESP, and returns its size. */
size_t record_format(const struct record *record, char command[RECORD_SIZE_MAX]);
/* Returns the size of the command that has this argument. */
size_t record_size(struct span text);
/* Parses the argument of a PING. Returns false, and leaves *record alone, if it is no record. */
bool record_parse(struct span text, struct record *record);
