/* app/data/migration/export/spool.c - a list of equal blocks, of which only the last has room. */
#include "app/data/migration/export/spool.h"

#include <string.h>

#include "app/db/exec/server.h"
#include "proto/base/number.h"

#define BLOCK_SIZE ((size_t)32 << 10)

struct spool_block {
	struct spool_block *next;
	size_t from, len; /* bytes[from, len) wait */
	uint8_t bytes[];
};

#define BLOCK_ROOM (BLOCK_SIZE - sizeof(struct spool_block))

static bool
add_block(struct spool *o)
{
	struct allocator *a = server_buffer_allocator(o->server);
	struct spool_block *block = a->alloc(a, BLOCK_SIZE);
	o->failed |= block == NULL;
	if (block == NULL)
		return false;
	server_add_snapshot_bytes(o->server, BLOCK_SIZE);
	*block = (struct spool_block){0};
	*(o->last != NULL ? &o->last->next : &o->first) = block;
	o->last = block;
	return true;
}

void
spool_add(struct spool *o, struct span bytes)
{
	while (bytes.len > 0 && !o->failed) {
		if ((o->last == NULL || o->last->len == BLOCK_ROOM) && !add_block(o))
			return;
		size_t room = BLOCK_ROOM - o->last->len, len = bytes.len < room ? bytes.len : room;
		memcpy(o->last->bytes + o->last->len, bytes.at, len);
		o->last->len += len;
		o->bytes += len;
		bytes = (struct span){bytes.at + len, bytes.len - len};
	}
}

void
spool_add_header(struct spool *o, char mark, uint64_t number)
{
	char line[1 + NUMBER_SIZE_MAX] = {mark};
	size_t len = 1 + number_format_unsigned(number, line + 1);
	spool_add(o, (struct span){(const uint8_t *)line, len});
	spool_add(o, SPAN("\r\n"));
}

void
spool_add_word(struct spool *o, struct span word)
{
	spool_add_header(o, '$', word.len);
	spool_add(o, word);
	spool_add(o, SPAN("\r\n"));
}

void
spool_add_number(struct spool *o, uint64_t number)
{
	char digits[NUMBER_SIZE_MAX];
	size_t len = number_format_unsigned(number, digits);
	spool_add_word(o, (struct span){(const uint8_t *)digits, len});
}

void
spool_add_syncslots(struct spool *o, const char *subcommand, uint32_t more)
{
	spool_add_header(o, '*', 3 + more);
	spool_add_word(o, SPAN("CLUSTER"));
	spool_add_word(o, SPAN("SYNCSLOTS"));
	spool_add_word(o, span_of(subcommand));
}

struct span
spool_peek(const struct spool *o)
{
	const struct spool_block *block = o->first;
	if (block == NULL)
		return (struct span){NULL, 0};
	return (struct span){block->bytes + block->from, block->len - block->from};
}

void
spool_consume(struct spool *o, size_t count)
{
	struct spool_block *block = o->first;
	struct allocator *a = server_buffer_allocator(o->server);
	block->from += count;
	o->bytes -= count;
	if (block->from < block->len)
		return;
	o->first = block->next;
	o->last = o->first != NULL ? o->last : NULL;
	server_drop_snapshot_bytes(o->server, BLOCK_SIZE);
	a->release(a, block, BLOCK_SIZE);
}

void
spool_clear(struct spool *o)
{
	while (o->first != NULL)
		spool_consume(o, spool_peek(o).len);
	o->failed = false;
}
