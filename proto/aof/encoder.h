/* proto/aof/encoder.h - turns the replication stream into incr files, and tells from such files
 * where in the stream they end.
 *
 * A file has the stream's commands, except for AOF_TRANSIENT ones. It begins with SELECT, because
 * each file is loaded from database 0. Time stamps are "#TS:seconds" annotations, as in Redis.
 *
 * Position marks let a node continue replication after a restart. Other servers skip them, like
 * any annotation:
 *
 *     #REPL:<replication id>:<offset>[:<epoch>]
 *
 * The epoch is that of the stream's last record of sync-replication
 * (app/data/repl/synchronous/record.h).
 *
 * - A mark gives the stream's position at its place. Each command after it adds its length.
 * - A SELECT makes the position unknown until the next mark. Redis and Valkey write SELECT before
 *   they append anything to a file, so their commands are never counted as part of our stream.
 * - Rule "Where marks go". The encoder writes a mark before the first command for which counting
 *   would be wrong, and at the end of a batch that had a SELECT. So the position is right wherever
 *   a file is cut off, or it is unknown. It is known at the end of every batch that ends outside a
 *   transaction.
 * - No annotation stands between MULTI and EXEC, where redis-cli --pipe would make it abort the
 *   transaction. A SELECT takes the place of a mark there, and the mark follows the transaction.
 *
 * With an epoch, a mark that is due follows its SELECT or transaction at once, and only a command
 * between the two makes the position unknown.
 *
 * - Rule "Exact mode". In exact mode the file also has each record that differs from the one
 *   before. Outside transactions, marks stand on both sides of every other command that is left
 *   out, and of every SELECT of the stream. rebuild.h needs that.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/aof/scanner.h"
#include "proto/base/span.h"

#define AOF_MARK_PREFIX "#REPL:"
#define AOF_ID_LEN      40u
/* The most that the encoder adds in one place: a time stamp, a SELECT and a mark. */
#define AOF_ADDED_MAX 160u
/* aof_encode() needs this much room to make progress. */
#define AOF_ROOM_MIN (2 * AOF_ADDED_MAX + AOF_SCAN_AHEAD)
/* A record has at most so many bytes. */
#define AOF_RECORD_MAX 512u

struct aof_position {
	char id[AOF_ID_LEN]; /* id[0] is 0: the position is unknown, or is not to be marked */
	uint64_t offset;
	uint64_t epoch;   /* 0: the stream has had no record */
	bool awaits_mark; /* of a file that is read: it is unknown if a command comes first */
};

struct aof_output {
	uint8_t *at;
	size_t len, size;
};

struct aof_encoder { /* a copy can be restored to encode the same bytes again */
	struct aof_scanner scanner;
	struct aof_position position; /* of the next byte of the stream */
	uint64_t commands;            /* that have been written */
	uint64_t stamped_s;           /* the file's last time stamp */
	bool select_due;              /* the file has no SELECT yet */
	bool miscounts;               /* a mark must come before the next command */
	bool mark_due;                /* a mark must come at the end of the batch */
	bool is_exact;       /* the owner may change it between two batches, if there is an id */
	uint64_t record_sum; /* the CRC of the last record that was written in that mode */
	uint8_t head[AOF_RECORD_MAX]; /* of the last AOF_TRANSIENT command */
	uint16_t head_len;
};

/* Begins a file at this position of a stream that has selected database db. */
void aof_encoder_init(struct aof_encoder *e, const struct aof_position *position, int64_t db);
/* Begins the next file. This and the next function are called between two batches. */
void aof_encoder_next_file(struct aof_encoder *e);
/* Changes the replication id in the marks that follow. Once there is an id, it must not become
 * empty. */
void aof_encoder_set_id(struct aof_encoder *e, const char id[AOF_ID_LEN]);
/* Encodes bytes from the front of *in until they are used up, the rest is the start of a header
 * (scanner.h "Scanning in pieces"), or out has less than AOF_ROOM_MIN bytes left. now_s is the Unix
 * time for time stamps, or 0 for none. Returns false if the stream is malformed. */
[[nodiscard]] bool aof_encode(struct aof_encoder *e, struct span *in, struct aof_output *out,
			      uint64_t now_s);
/* Ends a batch, outside any command. It needs AOF_ADDED_MAX bytes, which aof_encode() leaves. */
void aof_encode_end(struct aof_encoder *e, struct aof_output *out);

/* Updates *position for the next whole item of a file. It is all zero at first. */
void aof_position_follow(struct aof_position *position, enum aof_item item, struct span bytes);
