/* app/db/cmd/scripts/script_route.c - which locks a script needs if the node has several data
 * lcores (scripting.h "Locks of a script" and "Undeclared keys").
 *
 * Rejected: letting all scripts begin at once and undoing one of two that wait for each other. That
 * needs a copy of every key that a script writes, and cannot take back what it has published.
 */
#include "app/db/cmd/scripts/scripting.h"

/* ---- what the proof asks ---- */

/* Returns whether word i is an element of KEYS, or cannot be there. */
static bool
is_declared(const struct command_shape *shape, uint32_t i)
{
	if (i < shape->count)
		return (shape->keys >> i & 1) != 0;
	return !shape->more || shape->more_are_keys;
}

bool
script_uses_declared_keys(void *scripting, const struct command_shape *shape)
{
	const struct scripting *s = scripting;
	const struct command *c = command_lookup(s->server, shape->name);
	if (c != NULL && c->channels == CHANNELS_FIRST) /* PUBLISH locks the slot of its channel */
		return is_declared(shape, 1);
	if (c == NULL || c->find_keys != NULL || c->scope > SCOPE_SLOT)
		return false;
	if (c->first_key == 0)
		return true;
	int last = (int)c->last_key;
	if (last < 0) /* counted from the end; of further words, one stands for all */
		last = shape->more ? (int)shape->count + c->first_key + c->key_step
				   : (int)shape->count + last;
	for (int i = (int)c->first_key; i <= last; i += c->key_step)
		if (!is_declared(shape, (uint32_t)i))
			return false;
	return true;
}

/* ---- routing ---- */

static enum script_reach
find_reach(const struct server *server, const struct call *call, struct script_start *start)
{
	if (!call->command->find_script(server, call, start))
		return SCRIPT_REACH_UNKNOWN;
	return atomic_load_explicit(start->reach, memory_order_relaxed);
}

/* A function can be replaced by one that is not proven while its call is queued. */
static bool
may_be_replaced(const struct call *call)
{
	return call->command->find_script == script_by_function &&
	       (call->session->flags & SESSION_MULTI) != 0;
}

void
script_identify(const struct server *server, struct call *call)
{
	struct script_start start = {.flags = SCRIPT_UNFLAGGED};
	if ((call->session->flags & SESSION_DEBUGS) &&
	    call->command->find_script != script_by_function) { /* no node is to run it */
		call->key.at = NULL;
		call->locks = 0;
		call->script_flags = SCRIPT_UNFLAGGED;
		return;
	}
	enum script_reach reach = find_reach(server, call, &start);
	call->script_flags = (uint8_t)start.flags;
	if (server->group->count > 1 && (reach != SCRIPT_REACH_DECLARED || may_be_replaced(call)))
		call->locks |= LOCKS_ANY_KEY;
}

bool
script_keys_are_declared(const struct server *server, const struct call *call)
{
	struct script_start start;
	return !(call->locks & LOCKS_ANY_KEY) &&
	       find_reach(server, call, &start) == SCRIPT_REACH_DECLARED;
}
