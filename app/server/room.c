/* app/server/room.c - gives long arguments and strings a range each, and adds up the short ones. */
#include "app/server/room.h"

#include "app/server/server_internal.h"
#include "app/server/transaction.h"
#include "app/store/references.h"
#include "proto/base/number.h"

#define SHARED_PIECE   40960u /* for short values: more than the allocator's cache would keep */
#define VALUE_OVERHEAD 32u
#define FED_OVERHEAD   16u /* of an argument in RESP */
#define STRINGS_MAX    64u /* of one transaction; those whose hashes collide count as one */

struct need {
	bool (*visit)(void *owner, size_t size);
	void *owner;
	size_t short_bytes;
	size_t strings[STRINGS_MAX]; /* the lengths to which they grow, by the hash of the key */
};

static bool
add_value(struct need *need, size_t len)
{
	if (len >= ROOM_PIECE_MIN)
		return need->visit(need->owner, sizeof(struct blob) + len);
	need->short_bytes += VALUE_OVERHEAD + len + len / 4; /* size classes are 1/4 apart */
	return true;
}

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
room_end_of_bitfield(const struct call *call, size_t len)
{
	uint64_t end = 0;
	(void)len;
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
room_end_of_setrange(const struct call *call, size_t len)
{
	(void)len;
	return call->argv[3].len > 0 ? number_of(call->argv[2], 0) + call->argv[3].len : 0;
}

uint64_t
room_end_of_setbit(const struct call *call, size_t len)
{
	(void)len;
	return number_of(call->argv[2], 0) / 8 + 1;
}

bool
room_may_grow_in_place(const struct call *call)
{
	return !call->queues && call->command->string_end != NULL;
}

static void
add_string(struct need *need, struct server *server, const struct call *call)
{
	keyspace_select(server->keys, call->session->db);
	const struct entry *e = find_key_as_left(server, call->argv[1]);
	if (e != NULL && e->type != VALUE_STRING)
		return;
	const struct blob *blob = e != NULL ? entry_blob(e) : NULL;
	size_t len = e != NULL ? entry_value(e).len : 0;
	size_t *grown = &need->strings[call->key.hash % STRINGS_MAX];
	uint64_t end = call->command->string_end(call, len > *grown ? len : *grown);
	bool fits = blob != NULL && !references_are_shared(&blob->references) &&
		    end <= len + blob->room;
	if (fits || end == 0 || end > string_limit(server, call->session))
		return;
	end = end > len ? end : len;
	*grown = end > *grown ? end : *grown;
}

/* SET and its relatives keep the blob into which a long argument was received. */
static bool
is_stored_as_it_is(const struct call *call, struct span word)
{
	const struct blob *blob = call->session->long_argument;
	return blob != NULL && word.at == blob->bytes && !call->queues &&
	       call->command->event_class == NOTIFY_STRING;
}

static bool
add_call(struct need *need, struct server *server, const struct call *call)
{
	if (room_may_grow_in_place(call)) {
		add_string(need, server, call);
		return true;
	}
	for (uint32_t i = 1; i < call->argc; i++)
		if (!is_stored_as_it_is(call, call->argv[i]) && !add_value(need, call->argv[i].len))
			return false;
	return true;
}

static bool
may_store(const struct call *call)
{
	return (call_flags(call) & COMMAND_DENYOOM) || (call->command->traits & TRAIT_RUNS_SCRIPT);
}

bool
room_visit(struct server *server, const struct call *call, bool (*visit)(void *owner, size_t size),
	   void *owner)
{
	struct need need = {.visit = visit, .owner = owner};
	const struct transaction *t = call_transaction(call);
	if (t == NULL && !add_call(&need, server, call))
		return false;
	for (const struct queued_call *q = t != NULL ? t->first : NULL; q != NULL; q = q->next)
		if (may_store(&q->call) && !add_call(&need, server, &q->call))
			return false;
	for (unsigned i = 0; i < STRINGS_MAX; i++)
		if (need.strings[i] > 0 && !add_value(&need, need.strings[i]))
			return false;
	for (size_t at = ROOM_PIECE_MIN; at <= need.short_bytes; at += SHARED_PIECE)
		if (!visit(owner, SHARED_PIECE))
			return false;
	return true;
}

static size_t
bytes_fed(const struct call *call)
{
	size_t bytes = 0;
	for (uint32_t i = 0; i < call->argc; i++)
		bytes += FED_OVERHEAD + call->argv[i].len;
	return bytes;
}

size_t
room_in_feed(const struct call *call)
{
	const struct transaction *t = call_transaction(call);
	size_t bytes = call->queues ? 0 : bytes_fed(call);
	for (const struct queued_call *q = t != NULL ? t->first : NULL; q != NULL; q = q->next)
		bytes += may_store(&q->call) ? bytes_fed(&q->call) : 0;
	return bytes;
}
