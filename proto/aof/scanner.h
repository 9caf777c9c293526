/* proto/aof/scanner.h - finds the items of an incr file or a replication stream: commands, which
 * are RESP arrays of bulk strings, and annotations, which are lines that begin with #.
 *
 *     bytes --> aof_scan() --> the kind of the item that the consumed bytes belong to
 *
 * - An item may be consumed in several pieces, so a command of any size needs no memory. Its kind
 *   is known from the first piece on.
 * - Rule "Scanning in pieces". The items do not depend on how the bytes are cut. Bytes that were
 *   not consumed must be offered again. AOF_SCAN_AHEAD bytes are always enough to make progress.
 * - resp_parse() accepts every command that the scanner accepts.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

#define AOF_SCAN_AHEAD 1024 /* the longest annotation, as in Redis */

enum aof_item {
	AOF_MORE, /* nothing was consumed */
	AOF_BAD,  /* the bytes are no item; the scanner must not be used any more */
	AOF_COMMAND,
	AOF_SELECT, /* scanner.db is its database */
	AOF_MULTI,
	AOF_EXEC,
	/* A command that replicas get and a file does not, because it changes no data: PING,
	 * REPLCONF, PUBLISH, SPUBLISH, and CLUSTER other than FLUSHSLOT and SYNCSLOTS. */
	AOF_TRANSIENT,
	AOF_ANNOTATION, /* always in one piece */
	AOF_BLANK,      /* an empty line, which a stream may have and a file may not */
};

struct aof_scanner {         /* all zero: before the first item, in database 0 */
	uint64_t bulk_left;  /* bytes of the current argument, with its line end */
	uint32_t args_left;  /* arguments whose header has not been consumed */
	enum aof_item item;  /* the current or last command */
	bool in_transaction; /* from the start of MULTI to the end of EXEC */
	int64_t db;
	/* Another name of EXEC, or empty. Redis up to 6.2 writes the name from rename-command. The
	 * caller must be able to offer a whole word of this length at once. */
	struct span exec_alias;
};

/* Consumes the next item, or as much of it as has arrived, from the front of *in. */
[[nodiscard]] enum aof_item aof_scan(struct aof_scanner *s, struct span *in);

/* Consumes whole items of the kind AOF_COMMAND, which change nothing in a scanner that is between
 * two commands. Returns their number. */
uint64_t aof_scan_commands(const struct aof_scanner *s, struct span *in);

/* Returns whether a command has been consumed in part. */
static inline bool
aof_scanner_in_command(const struct aof_scanner *s)
{
	return s->args_left > 0 || s->bulk_left > 0;
}

/* Returns whether a file may end here: outside any command and any transaction. */
static inline bool
aof_scanner_is_whole(const struct aof_scanner *s)
{
	return !aof_scanner_in_command(s) && !s->in_transaction;
}
