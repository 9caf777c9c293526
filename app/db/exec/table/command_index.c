/* app/db/exec/table/command_index.c - finds a command by its name, in a hash table of the rows. */
#include <string.h>
#include <strings.h>

#include "app/db/acl/setup.h"
#include "app/db/exec/server_internal.h"
#include "proto/base/compiler.h"

#define INDEX_BITS 10 /* several times the number of commands */
#define INDEX_SIZE (1u << INDEX_BITS)

/* This is an entry of the hash table in which command_lookup() finds names. */
struct command_name {
	uint64_t head; /* the name's first eight bytes, as a number */
	uint32_t len;  /* 0: the entry is free */
	uint16_t row;
};

struct command_index {
	struct command_name entries[INDEX_SIZE];
	const char *names[ACL_ROWS_MAX]; /* by which clients call the commands: acl_setup_names() */
};

/* Converts A to Z to lower case in eight bytes at once. */
static inline uint64_t
lower_case(uint64_t bytes)
{
	const uint64_t each = UINT64_C(0x0101010101010101);
	uint64_t low = bytes & 0x7f * each;
	uint64_t from_a = low + (0x80 - 'A') * each, behind_z = low + (0x7f - 'Z') * each;
	return bytes | (((from_a ^ behind_z) & ~bytes & 0x80 * each) >> 2);
}

/* Returns a word's first eight bytes in lower case as a number, padded with zeros. */
static inline uint64_t
name_head(const uint8_t *at, size_t len)
{
	uint64_t head = 0;
	if (len >= 8) {
		memcpy(&head, at, 8);
	} else if (len >= 4) { /* two halves that overlap */
		uint32_t first, last;
		memcpy(&first, at, 4);
		memcpy(&last, at + len - 4, 4);
		head = first | (uint64_t)last << 8 * (len - 4);
	} else if (len > 0) {
		head = at[0] | (uint64_t)at[len / 2] << 8 * (len / 2) |
		       (uint64_t)at[len - 1] << 8 * (len - 1);
	}
	return lower_case(head);
}

static uint32_t
name_hash(uint64_t head, size_t len)
{
	return (uint32_t)((head + len) * UINT64_C(0x9e3779b97f4a7c15) >> (64 - INDEX_BITS));
}

/* Names that are longer than their heads. Out of line: the call in it would cost all look-ups. */
static NOINLINE const struct command *
lookup_long(const struct server *server, struct span name)
{
	uint64_t head = name_head(name.at, name.len);
	for (uint32_t i = name_hash(head, name.len); server->index->entries[i].len != 0;
	     i = (i + 1) % INDEX_SIZE) {
		const struct command_name *known = &server->index->entries[i];
		if (known->head == head && known->len == name.len &&
		    strncasecmp(server->index->names[known->row] + 8, (const char *)name.at + 8,
				name.len - 8) == 0)
			return &server->commands.rows[known->row];
	}
	return NULL;
}

ALWAYS_INLINE const struct command *
command_lookup(const struct server *server, struct span name)
{
	if (name.len > 8)
		return lookup_long(server, name);
	uint64_t head = name_head(name.at, name.len);
	const struct command_name *entries = server->index->entries;
	for (uint32_t i = name_hash(head, name.len); entries[i].len != 0; i = (i + 1) % INDEX_SIZE)
		if (entries[i].head == head && entries[i].len == name.len)
			return &server->commands.rows[entries[i].row];
	return NULL;
}

NOINLINE const struct command *
command_lookup_original(const struct server *server, struct span name)
{
	for (unsigned row = 0; row < server->commands.row_count; row++)
		if (span_is(name, server->commands.rows[row].name))
			return &server->commands.rows[row];
	return NULL;
}

struct span
command_offered_name(const struct server *server, const struct command *command)
{
	return span_of(server->index->names[command - server->commands.rows]);
}

bool
command_is_offered(const struct server *server, const struct command *command)
{
	return server->index->names[command - server->commands.rows][0] != '\0';
}

bool
call_is(const struct call *call, const char *name)
{
	return call->command != NULL ? strcmp(call->command->name, name) == 0
				     : span_is(call->argv[0], name);
}

bool
command_index_name(struct server *server)
{
	return acl_setup_names(server->index->names, &server->config, &server->commands.catalog,
			       (struct acl_reporter){0});
}

bool
command_index_create(struct server *server)
{
	struct allocator *a = server->allocator;
	server->index = a->alloc(a, sizeof(*server->index));
	if (server->index == NULL || !command_index_name(server))
		return false;
	memset(server->index->entries, 0, sizeof(server->index->entries));
	for (unsigned row = 0; row < server->commands.row_count; row++) {
		const uint8_t *name = (const uint8_t *)server->index->names[row];
		uint32_t len = (uint32_t)strlen(server->index->names[row]);
		if (len == 0)
			continue;
		uint64_t head = name_head(name, len);
		uint32_t i = name_hash(head, len);
		while (server->index->entries[i].len != 0)
			i = (i + 1) % INDEX_SIZE;
		server->index->entries[i] = (struct command_name){head, len, (uint16_t)row};
	}
	return true;
}

void
command_index_free(struct server *server)
{
	struct allocator *a = server->allocator;
	a->release(a, server->index, sizeof(*server->index));
}
