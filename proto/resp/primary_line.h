/* proto/resp/primary_line.h - the lines that a primary sends to a replica before its stream of
 * commands (cluster/RULES.md "A replica and its primary").
 *
 *     to PING, AUTH, REPLCONF    +PONG, +OK, -NOAUTH Authentication required.
 *     to PSYNC                   +FULLRESYNC <id> <offset>, +CONTINUE [<id>], -LOADING ...
 *     to PSYNC ... RECALL        also +RECALL <id> <offset> (app/data/repl/recall.h)
 *     before the snapshot        $<length>, $EOF:<mark>
 *     while it prepares one      empty lines, which show that it is alive
 *
 * reply.h cannot read them, since they are not valid RESP: "$EOF:" has no length, and no CR LF
 * follows a snapshot. As in Redis, a line may end with LF alone.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

#define PRIMARY_ID_LEN 40 /* of a replication id, and of the mark behind a snapshot */
/* This includes the line end. The longest known line is Redis 6's protected-mode error, with 1101
 * bytes. */
#define PRIMARY_LINE_MAX 2048

enum primary_line {
	PRIMARY_MORE,  /* the line's end has not arrived */
	PRIMARY_ALIVE, /* an empty line */
	PRIMARY_OK,    /* "+" and any other text */
	PRIMARY_ERROR,
	PRIMARY_FULLRESYNC, /* id, number: the offset of the snapshot */
	PRIMARY_CONTINUE,   /* id; empty: it has not changed */
	PRIMARY_RECALL,     /* id, number: as in a PSYNC of the primary */
	PRIMARY_LENGTH,     /* number: bytes of the snapshot */
	PRIMARY_MARK,       /* id: the mark that follows the snapshot */
	/* The rest are errors: the sender is not a primary, or a faulty one. */
	PRIMARY_BAD_LINE,    /* begins with another byte than + - $ */
	PRIMARY_BAD_HISTORY, /* FULLRESYNC or RECALL without an id and an offset */
	PRIMARY_BAD_LENGTH,  /* "$", and neither a length nor a mark */
	PRIMARY_BAD_SIZE,    /* no end within PRIMARY_LINE_MAX bytes */
};

struct primary_values {
	size_t size;      /* of the line with its end; 0: MORE, BAD_SIZE */
	struct span text; /* the line without its end */
	struct span id;   /* PRIMARY_ID_LEN bytes, or none */
	int64_t number;   /* never negative */
};

/* Parses the first line of in, and looks at nothing after it. The spans of out point into in. */
[[nodiscard]] enum primary_line primary_line_read(struct span in, struct primary_values *out);
