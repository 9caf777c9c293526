/* app/db/exec/replay/reader.h - splits the bytes of a replication stream, an append-only file or a
 * slot migration into commands.
 *
 *     in:   | used | parsed | whole, or scanned | not looked at | room |
 *                  ^ from                                       ^ len
 *
 * - A command is handed out only when all of it is there. A primary's or a file's transaction is
 *   handed out only when its EXEC is there, so a torn tail leaves no trace in the keys.
 * - Bytes do not move while commands are parsed and not yet used: arguments point into them.
 * - A command is handed out without its wrapper (app/db/exec/wrapper.h). The bytes of a migration
 *   lose it too, since they are passed on to a target, which runs no scripts.
 * - No limit for clients applies. There are only STRING_LEN_MAX and the node's memory.
 * - The time is linear in the number of bytes, however they are cut.
 */
#pragma once
#include <stdint.h>

#include "app/db/store/buffer.h"
#include "app/db/store/entry.h"
#include "proto/aof/scanner.h"
#include "proto/resp/parser.h"

#define READER_SIZE_MIN ((size_t)256 << 10) /* of the buffer; it stays in the cache */

struct command;
struct server;

enum replay_source {
	REPLAY_PRIMARY,
	REPLAY_FILE,      /* it may have annotations, but no empty lines */
	REPLAY_MIGRATION, /* no client sees its keys, so transactions need not be whole */
};

enum replay_status {
	REPLAY_STARVED, /* the next command or transaction is not complete */
	REPLAY_MORE,    /* more commands may be there */
	REPLAY_FULL,    /* the next command has to wait until the parsed ones are used */
	REPLAY_BUSY,    /* its slot is locked: try again later */
	REPLAY_BARRIER, /* it has to run inside a barrier */
	REPLAY_STOPPED, /* applier.h, VERDICT_STOP */
	/* Nothing may be read after the others. */
	REPLAY_FAILED, /* a command has failed, or was refused */
	REPLAY_MALFORMED,
	REPLAY_TOO_LONG,
	REPLAY_NO_MEMORY,
};

struct reader { /* to begin, zero it and set server and source */
	struct server *server;
	enum replay_source source;
	struct buffer in;
	size_t from;     /* the bytes before it are used */
	size_t parsed;   /* bytes of the commands that are handed out, and not used */
	size_t whole;    /* bytes behind those that are known to be complete commands */
	size_t scanned;  /* bytes behind those in which no end has been found */
	uint64_t offset; /* reader_use() adds to it; the owner may set it */
	struct aof_scanner scanner;
	const struct command *exec;
	struct buffer wide; /* the arguments of a command that has very many */
};

struct reader_command {
	const struct span *argv; /* valid until the next reader_next() after the command's use */
	uint32_t argc;           /* 0: an empty line or an annotation */
	bool was_wrapped;
	size_t size;
};

/* Makes room for at least so many bytes at in.at + in.len. The caller writes them, and adds to
 * in.len. Returns false without memory, or while parsed arguments point into the bytes. */
bool reader_reserve(struct reader *r, size_t more);
/* Gives up the memory that a long command or transaction has needed. */
void reader_shrink(struct reader *r);
/* Parses the next command, into room if that has enough spans, and returns REPLAY_MORE. Afterwards
 * whole is not 0 if the command belongs to a transaction that goes on. */
enum replay_status reader_next(struct reader *r, struct span *room, uint32_t room_count,
			       struct reader_command *out);
/* Parses the command that begins at an offset below whole, without handing it out. Its arguments go
 * to args, which is of the server's buffer allocator. Returns false if it cannot. */
bool reader_peek(const struct reader *r, size_t at, struct buffer *args,
		 struct reader_command *out);
/* Drops all bytes. The reader may be used again. */
void reader_free(struct reader *r);

/* Parses the command at the front of in. Returns false if it is not complete, or has more arguments
 * than room has spans. */
static inline bool
reader_parse(struct span in, struct span *room, uint32_t room_count, struct reader_command *out)
{
	static const struct resp_limits limits = {.bulk_max = STRING_LEN_MAX};
	struct resp_parser parser = {0};
	struct resp_command command = {0};
	enum resp_status status = resp_parse(&parser, &limits, (uint8_t *)(uintptr_t)in.at, in.len,
					     room, room_count, &command);
	*out = (struct reader_command){.argv = room, .argc = command.argc, .size = command.size};
	return status == RESP_OK;
}

/* Marks the first parsed command, which has this size, as used. */
static inline void
reader_use(struct reader *r, size_t size)
{
	r->from += size;
	r->parsed -= size;
	r->offset += size;
}

/* Returns the bytes that are not used yet. */
static inline struct span
reader_bytes(const struct reader *r)
{
	if (r->in.len == 0)
		return (struct span){0};
	return (struct span){r->in.at + r->from, r->in.len - r->from};
}
