/* app/db/exec/replay/plan.c - finds the size and the slots of each command. */
#include "app/db/exec/replay/plan.h"

#include <string.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/compiler.h"
#include "proto/base/crc16.h"
#include "proto/base/number.h"
#include "proto/base/prefetch.h"

#define BYTES_AHEAD  768u /* each header shows where the next is, so parsing waits for each line */
#define WEIGHT_BYTES 256u
#define WEIGHT_LONG  12u /* is added for a command that is not short, such as LTRIM */
#define ARGUMENT_MIN 8u  /* bytes of a short argument, with its header */

bool
plan_is_allowed(const struct server *server)
{
	return keyspace_needs_locks(server->keys) && !(server->observers & OBSERVER_MONITOR) &&
	       !tracking_is_on(server->group) &&
	       (server->notices.classes == 0 || !atomic_load(&server->group->pubsub.is_used)) &&
	       allocator_lack(server->data) == 0 && allocator_overdrawn(server->data) == 0;
}

bool
plan_is_due(const struct replay_plan *p, const struct reader *r)
{
	size_t left = r->in.len - r->from - r->parsed;
	return p->count > 0 || (left >= (size_t)PLAN_WEIGHT_MIN * ARGUMENT_MIN && r->whole == 0 &&
				plan_is_allowed(r->server));
}

static NOINLINE void
add_more_slots(struct replay_plan *p, struct server *server, const struct call_keys *k,
	       struct plan_step *step)
{
	for (uint32_t i = 1; i < call_keys_count(k); i++) {
		struct span name = p->args[call_keys_at(k, i)];
		uint16_t slot = key_slot(name.at, name.len);
		if (slot == step->slot)
			continue;
		keyspace_prefetch_table(server->keys, slot);
		p->more_slots[p->more_count + step->more_slots++] = slot;
	}
}

/* Returns whether the open transaction has a command that is not short. */
static NOINLINE bool
has_slow_part(const struct replay_plan *p, const struct server *server)
{
	for (uint32_t i = p->count; i > 0 && p->steps[i - 1].open; i--)
		if (!command_is_short(&server->commands.rows[p->steps[i - 1].row]))
			return true;
	return false;
}

static ALWAYS_INLINE bool
describe_write(struct replay_plan *p, struct server *server, const struct command *c, uint32_t argc,
	       struct plan_step *step)
{
	struct call_keys k;
	bool has_arity = c->arity >= 0 ? argc == (uint32_t)c->arity : argc >= (uint32_t)-c->arity;
	if (c->scope != SCOPE_SLOT || (c->flags & COMMAND_BLOCKING) || !has_arity ||
	    !command_keys(c, p->args, argc, &k))
		return false;
	step->kind = PLAN_WRITE;
	step->slot = key_slot(p->args[k.first].at, p->args[k.first].len);
	if (!command_is_short(c)) {
		/* Its payload may be unsupported, and the commands behind it must not run then. */
		if (strncmp(c->name, "restore", strlen("restore")) == 0)
			return false;
		if (server->group->is_synchronous && has_slow_part(p, server))
			return false;
		step->weight += WEIGHT_LONG;
	}
	if (k.next != 0)
		add_more_slots(p, server, &k, step);
	return true;
}

static NOINLINE bool
describe_other(const struct replay_plan *p, const struct server *server, const struct command *c,
	       uint32_t argc, struct plan_step *step)
{
	int64_t db;
	if (argc == 1) {
		bool begins = span_is(p->args[0], "multi"), was_open = step->open;
		step->kind = PLAN_MARKER;
		step->open = begins;
		return begins ? !was_open : was_open && (c->traits & TRAIT_RUNS_QUEUE);
	}
	if (argc == 3 && c->channels == CHANNELS_FIRST) {
		step->kind = PLAN_MESSAGE;
		step->slot = key_slot(p->args[1].at, p->args[1].len);
		return true;
	}
	if (argc != 2 || strcmp(c->name, "select") != 0 ||
	    !number_parse(p->args[1].at, p->args[1].len, &db) ||
	    (uint64_t)db >= keyspace_databases(server->keys))
		return false;
	step->kind = PLAN_SELECT;
	step->slot = (uint16_t)db;
	return true;
}

/* Adds the command in p->args. Returns false if it cannot join, or does not fit. */
static ALWAYS_INLINE bool
add(struct replay_plan *p, struct server *server, const struct reader_command *command, bool open)
{
	struct plan_step *step = &p->steps[p->count];
	size_t weight = command->argc + command->size / WEIGHT_BYTES;
	if (p->count == PLAN_STEPS_MAX || p->weight + weight + WEIGHT_LONG > PLAN_WEIGHT_MAX)
		return false;
	const struct command *c = command_lookup(server, p->args[0]);
	if (c == NULL && (c = command_lookup_original(server, p->args[0])) == NULL)
		return false;
	*step = (struct plan_step){.size = (uint32_t)command->size,
				   .weight = (uint16_t)weight,
				   .row = (uint16_t)(c - server->commands.rows),
				   .open = open};
	if (c->effect > EFFECT_INNER ? !describe_write(p, server, c, command->argc, step)
				     : !describe_other(p, server, c, command->argc, step))
		return false;
	p->count++;
	p->weight += step->weight;
	p->more_count += step->more_slots;
	p->size += step->size;
	return true;
}

static void
forget(struct replay_plan *p, const struct plan_step *step)
{
	p->count--;
	p->weight -= step->weight;
	p->more_count -= step->more_slots;
	p->size -= step->size;
}

/* A command whose end the reader is still searching is left to it, since only the reader can go on
 * where it has stopped. */
void
plan_extend(struct replay_plan *p, const struct reader *r)
{
	const uint8_t *begin = r->in.at + r->from + r->parsed;
	size_t len = r->in.len - r->from - r->parsed;
	struct reader_command command;
	bool open = false;
	if (r->scanned > 0)
		return;
	while (!p->is_closed && p->size < len) {
		struct span in = {begin + p->size, len - p->size};
		prefetch_line((const void *)((uintptr_t)in.at + BYTES_AHEAD));
		prefetch_line((const void *)((uintptr_t)in.at + BYTES_AHEAD + CACHE_LINE));
		bool is_whole =
			in.at[0] == '*' && reader_parse(in, p->args, PLAN_WEIGHT_MAX, &command);
		if (!is_whole && in.len < (size_t)PLAN_WEIGHT_MAX * WEIGHT_BYTES)
			break;
		p->is_closed = !is_whole || command.argc == 0 || !add(p, r->server, &command, open);
		open = p->count > 0 && p->steps[p->count - 1].open;
	}
	while (p->count > 0 && p->steps[p->count - 1].open)
		forget(p, &p->steps[p->count - 1]);
}

void
plan_drop(struct replay_plan *p, uint32_t count)
{
	uint32_t more_before = p->more_count;
	p->is_closed = false;
	if (count == p->count) {
		p->size = p->count = p->weight = p->more_count = 0;
		return;
	}
	for (uint32_t i = 0; i < count; i++)
		forget(p, &p->steps[i]);
	memmove(p->steps, p->steps + count, p->count * sizeof(p->steps[0]));
	memmove(p->more_slots, p->more_slots + (more_before - p->more_count),
		p->more_count * sizeof(p->more_slots[0]));
}
