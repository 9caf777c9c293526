/* app/cmd/scripts/script_route.c - where a script runs if the node has several data lcores
 * (scripting.h X3, X4).
 *
 *     proven to use declared keys only    like any command about these keys
 *     has used other lcores' keys         inside a barrier
 *     neither                             ROUTE_SCRIPT: on the lcore of its keys, with the upgrade
 *                                         lock; inside a barrier if another lcore has that
 *
 * Rejected: letting all scripts begin at once and undoing one of two that wait for each other. That
 * needs a copy of every key that a script writes, and cannot take back what it has published.
 */
#include "app/cmd/scripts/scripting.h"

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

/* A function can be replaced by one that is not proven while its call is queued in a transaction,
 * or is on its way to another lcore. */
static bool
may_be_replaced(const struct server *server, const struct call *call)
{
	if (call->command->find_script != script_by_function)
		return false;
	return (call->session->flags & SESSION_MULTI) != 0 ||
	       (call->key.at != NULL &&
		group_member_of(server->group, call->key.slot) != server->member);
}

enum command_scope
script_choose_scope(const struct server *server, struct call *call)
{
	struct script_start start = {.flags = SCRIPT_UNFLAGGED};
	if ((call->session->flags & SESSION_DEBUGS) &&
	    call->command->find_script != script_by_function) { /* no node is to run it */
		call->key.at = NULL;
		call->script_flags = SCRIPT_UNFLAGGED;
		return SCOPE_CONN;
	}
	enum script_reach reach = find_reach(server, call, &start);
	call->script_flags = (uint8_t)start.flags;
	if (server->group->count == 1)
		return SCOPE_SLOT;
	if (reach == SCRIPT_REACH_DECLARED && !may_be_replaced(server, call))
		return SCOPE_SLOT;
	return reach == SCRIPT_REACH_ALL ? SCOPE_BARRIER : SCOPE_SCRIPT;
}

bool
script_keys_are_declared(const struct server *server, const struct call *call)
{
	struct script_start start;
	return find_reach(server, call, &start) == SCRIPT_REACH_DECLARED;
}

/* ---- the upgrade lock ---- */

bool
script_try_lock(struct server *server, const struct call *call)
{
	struct script_start start;
	enum script_reach reach = find_reach(server, call, &start);
	if (reach != SCRIPT_REACH_UNKNOWN)
		return reach == SCRIPT_REACH_DECLARED;
	server->scripting->has_upgrade_lock = !atomic_exchange(&server->group->upgrade_lock, true);
	if (atomic_load(&server->group->migrations) > 0) /* only a barrier can see all key locks */
		script_unlock(server);
	return server->scripting->has_upgrade_lock;
}

void
script_unlock(struct server *server)
{
	if (server->scripting->has_upgrade_lock)
		atomic_store_explicit(&server->group->upgrade_lock, false, memory_order_release);
	server->scripting->has_upgrade_lock = false;
}
