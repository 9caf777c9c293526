/* app/db/exec/feed.h - collects the commands that replicas must apply for one lcore's writes. They
 * go into the replication stream before their slots are unlocked, at the latest when the turn ends.
 *
 *     a call changed a key --> feed_call()    the command, or its outcome if that depends on
 *                                             time or chance
 *     a key expired        --> feed_unlink()  DEL, before the command that found it expired
 *     the group ends       --> feed_take()    all of it, in order
 *
 * - Rule "Replay gives the same data". Applying the feed in order to the previous data gives the
 *   present data, at any later time and on any node.
 * - Rule "Database of the feed". A command is fed for the selected database, after a SELECT if that
 *   is not the feed's. With several servers, whose bytes alternate in the stream, all that
 *   feed_take() returns begins and ends in database 0. A node that uses only database 0 feeds no
 *   SELECT.
 * - Rule "Atomic units". What one command, transaction or script feeds is one command or one MULTI
 *   ... EXEC. But a replica discards a transaction with a command that it does not know. While such
 *   a replica is attached, those commands are wrapped in a script (wrapper.h).
 *
 * The feed is off on a primary that has never had a replica, and on any replica, which passes on
 * its primary's stream byte for byte.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/exec/newer_kind.h"
#include "app/db/store/allocator.h"
#include "proto/base/span.h"

struct server;
struct call;

#define FED_SELECT "*2\r\n$6\r\nSELECT\r\n" /* the number follows */

struct feed {
	bool on;
	bool failed;      /* memory ran out and a write was lost or torn: a full sync follows */
	bool by_handler;  /* the running command's handler has fed its own effect */
	uint8_t wrapped;  /* the kinds that the transaction under way has to wrap */
	uint8_t enclosed; /* the kinds that it has without a wrapper */
	uint8_t unmarked; /* those inside ended ones; whoever takes the feed clears it */
	uint32_t db;      /* the database that the bytes so far leave selected */
	uint8_t *at;      /* buffer, or the memory of feed_borrow() */
	size_t len, size;
	uint64_t commands; /* ever fed */
	uint64_t appended; /* bytes that feed_take() has ever given out */
	unsigned nested;   /* feed_begin() without its feed_end() */
	size_t begun;      /* where the transaction under way begins */
	size_t taken;      /* bytes that feed_take() has given out in the middle of one */
	uint8_t *buffer;
	size_t buffer_size; /* at least size */
};

/* This records where a transaction began in the feed. */
struct feed_mark {
	size_t len;    /* before the transaction, and before the SELECT that may precede it */
	uint32_t db;   /* feed.db at len */
	size_t inside; /* after its MULTI */
	uint32_t db_inside;
	uint64_t commands;
	bool unused;
};
#define FEED_NO_MARK ((struct feed_mark){.unused = true}) /* feed_end() ignores it */

/* Feeds the effect of a call that has run and changed a key. */
void feed_call(struct server *server, const struct call *call);
/* Feeds the deletion of a key that expired or was evicted, before the effect of the running
 * call: as UNLINK if is_lazy, else as DEL. */
void feed_unlink(struct server *server, struct span key, bool is_lazy);
/* Feeds any other deletion of a key. */
void feed_delete(struct server *server, struct span key);
/*
 * Appends a copy of a command to the feed, unless the feed is off. If there is no memory,
 * feed.failed is set.
 */
void feed_command(struct server *server, const struct span *argv, uint32_t argc);
/*
 * Feeds argv in place of the running command, for example the outcome of a random choice. Each
 * further call adds a command.
 */
void feed_instead(struct server *server, const struct span *argv, uint32_t argc);
/* As feed_instead(), for a command made of the words of head followed by those of tail. */
void feed_joined(struct server *server, const struct span *head, uint32_t head_count,
		 const struct span *tail, uint32_t tail_count);
/* As feed_instead(), for a command built word by word. Nothing is fed if no word is added. */
struct feed_words {
	size_t before;  /* the feed's length, without the SELECT that may precede the command */
	uint32_t db;    /* feed.db at that length */
	size_t at;      /* where the command begins; its header is inserted at the end */
	uint32_t count; /* words so far */
	uint32_t first; /* how many of them feed_words_begin() was given */
};
struct feed_words feed_words_begin(struct server *server, const struct span *argv, uint32_t argc);
void feed_words_add(struct server *server, struct feed_words *words, struct span word);
void feed_words_end(struct server *server, const struct feed_words *words);
/* Ends a command of that kind instead (rule "Atomic units"). It has one key, and may have as many
 * words as the second function returns. */
void feed_words_end_newer(struct server *server, const struct feed_words *words,
			  enum newer_kind kind, struct span key);
uint32_t feed_words_max(const struct server *server, enum newer_kind kind);
/* Frees the memory that a large write left in the feed. It is called periodically. */
void feed_shrink(struct server *server);
/* Several commands fed between these two are wrapped in MULTI and EXEC. The pairs may nest; only
 * the outermost counts. */
struct feed_mark feed_begin(struct server *server);
void feed_end(struct server *server, struct feed_mark mark);
/* Discards what was fed since mark. Call it between feed_begin() and feed_end(). */
void feed_drop(struct server *server, struct feed_mark mark);
/*
 * Empties the feed and returns its bytes, valid until the next command runs. During a transaction
 * it returns only what came before the transaction.
 */
struct span feed_take(struct server *server);
/* Lets an empty feed collect its next bytes in this memory, for as long as they fit. */
void feed_borrow(struct feed *feed, uint8_t *at, size_t size);
/* Moves the bytes from borrowed memory to the feed's own buffer, which cannot fail. This has the
 * form of a callback of stream_lend(). */
void feed_give_back(void *feed);
void feed_free(struct server *server);
