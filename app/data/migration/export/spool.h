/* app/data/migration/export/spool.h - a queue of bytes that wait for a connection. Its memory
 * counts as that of a snapshot, so maxmemory evicts no keys for it. The code is pure. */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct spool_block;
struct server;

struct spool {                 /* to begin, zero it and set server */
	struct server *server; /* whose buffers it uses */
	struct spool_block *first, *last;
	uint64_t bytes;
	bool failed; /* memory ran out, and bytes are missing */
};

/* These append bytes, a line such as "*3\r\n", a bulk string, and a bulk string with a number. */
void spool_add(struct spool *o, struct span bytes);
void spool_add_header(struct spool *o, char mark, uint64_t number);
void spool_add_word(struct spool *o, struct span word);
void spool_add_number(struct spool *o, uint64_t number);
/* Appends the beginning of CLUSTER SYNCSLOTS. The caller adds so many more words. */
void spool_add_syncslots(struct spool *o, const char *subcommand, uint32_t more);

/* Returns the first contiguous bytes. The span is empty if there are none. */
struct span spool_peek(const struct spool *o);
/* Removes at most as many bytes as spool_peek() has returned. */
void spool_consume(struct spool *o, size_t count);
void spool_clear(struct spool *o);
