/* app/db/exec/admit/room.c - adds up the arguments, and the growth of strings. */
#include "app/db/exec/admit/room.h"

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "proto/base/number.h"

#define STRINGS_MAX 64u /* of one transaction; those whose hashes collide count as one */
/* Values that are still arriving must leave the overdraft to writes that have begun. */
#define LENT_SHARE       4u  /* of the overdraft */
#define LENT_VALUE_SHARE 16u /* of the capacity, for one value */

/* Returns 0 for a number that the command will refuse. */
static uint64_t
number_of(struct span word, size_t skip)
{
	int64_t n;
	return word.len > skip && number_parse(word.at + skip, word.len - skip, &n) && n > 0
		       ? (uint64_t)n
		       : 0;
}

uint64_t
room_end_of_bitfield(const struct call *call, size_t)
{
	uint64_t end = 0;
	for (uint32_t i = 2; i + 3 < call->argc; i++) {
		if (!span_is(call->argv[i], "set") && !span_is(call->argv[i], "incrby"))
			continue;
		struct span offset = call->argv[i + 2];
		uint64_t width = number_of(call->argv[i + 1], 1);
		uint64_t bit = offset.len > 0 && offset.at[0] == '#' ? number_of(offset, 1) * width
								     : number_of(offset, 0);
		uint64_t bytes = (bit + width + 7) / 8;
		end = bytes > end ? bytes : end;
	}
	return end;
}

uint64_t
room_end_of_append(const struct call *call, size_t len)
{
	return len + call->argv[2].len;
}

uint64_t
room_end_of_setrange(const struct call *call, size_t)
{
	return call->argv[3].len > 0 ? number_of(call->argv[2], 0) + call->argv[3].len : 0;
}

uint64_t
room_end_of_setbit(const struct call *call, size_t)
{
	return number_of(call->argv[2], 0) / 8 + 1;
}

/* lengths has what earlier commands of the transaction make of the strings, by their hashes. */
static uint64_t
growth_of_string(struct server *server, const struct call *call, uint64_t lengths[STRINGS_MAX])
{
	keyspace_select(server->keys, call->session->db);
	const struct entry *e = find_key_as_left(server, call->argv[1]);
	if (e != NULL && e->type != VALUE_STRING)
		return 0;
	uint64_t *grown = &lengths[call->key.hash % STRINGS_MAX];
	uint64_t len = e != NULL && entry_value(e).len > *grown ? entry_value(e).len : *grown;
	uint64_t end = call->command->string_end(call, len);
	if (end <= len || end > string_limit(server, call->session))
		return 0;
	*grown = end;
	return end - len;
}

/* SET and its relatives keep the blob into which a long argument was received. */
static bool
is_stored_as_it_is(const struct call *call, struct span word)
{
	const struct blob *blob = call->session->long_argument;
	return blob != NULL && word.at == blob->bytes && !call->queues &&
	       call->command->event_class == NOTIFY_STRING;
}

static uint64_t
size_of_call(struct server *server, const struct call *call, uint64_t lengths[STRINGS_MAX])
{
	uint64_t bytes = 0;
	if (!call->queues && call->command->string_end != NULL)
		return growth_of_string(server, call, lengths);
	for (uint32_t i = 1; i < call->argc; i++)
		bytes += is_stored_as_it_is(call, call->argv[i]) ? 0 : call->argv[i].len;
	return bytes;
}

static bool
may_store(const struct call *call)
{
	return (call_flags(call) & COMMAND_DENYOOM) || (call->command->traits & TRAIT_RUNS_SCRIPT);
}

uint64_t
room_needed(struct server *server, const struct call *call)
{
	uint64_t lengths[STRINGS_MAX] = {0}, bytes = 0;
	const struct transaction *t = call_transaction(call);
	if (t == NULL)
		return size_of_call(server, call, lengths);
	for (const struct queued_call *q = t->first; q != NULL; q = q->next)
		bytes += may_store(&q->call) ? size_of_call(server, &q->call, lengths) : 0;
	return bytes;
}

bool
room_is_lent(const struct server *server, const struct allocator *data, size_t len)
{
	const struct overdraft *o = data->overdraft;
	return o != NULL && server->config.maxmemory_policy != EVICT_NOTHING &&
	       len <= atomic_load(&o->capacity) / LENT_VALUE_SHARE &&
	       atomic_load(&o->used) + len <= o->size / LENT_SHARE;
}
