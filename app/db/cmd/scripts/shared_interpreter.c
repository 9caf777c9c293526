/* app/db/cmd/scripts/shared_interpreter.c - hands the interpreter from server to server. Lua's
 * memory does not count towards maxmemory, so each server counts the part that is in its own
 * allocator's figure. */
#include "app/db/cmd/scripts/shared_interpreter.h"

#include "app/db/cmd/scripts/scripting.h"
#include "app/db/exec/locks.h"

static struct interpreter **
place_in(const struct server_group *group)
{
	return &group->servers[0]->scripting->shared.in;
}

static struct allocator *
allocator_of(const struct server *server)
{
	return server->group->count > 1 ? server->watch_allocator : server->allocator;
}

/* A script that writes may use the overdraft here too (memory.h "Refused whole"). */
static void
take(struct scripting *s, struct interpreter *in)
{
	struct allocator *a = allocator_of(s->server);
	interpreter_hand_over(in, a, s);
	s->shared.taken = in;
	s->shared.bytes -= interpreter_memory(in);
	s->shared.overdraws = allocator_allow(a, s->server->allocator->overdraws);
}

/* A call lacks the lock if it was routed as a proven function, which has been replaced since. */
struct interpreter *
shared_interpreter_take(struct scripting *s, struct resp_writer *w)
{
	if (!keyspace_holds(s->server->keys, LOCK_ANY_KEY) &&
	    !server_lock(s->server, LOCK_ANY_KEY)) {
		resp_error(w, "TRYAGAIN The function was replaced while this call waited");
		return NULL;
	}
	struct interpreter **in = place_in(s->server->group);
	if (*in == NULL) {
		*in = scripting_new_interpreter(s, SCRIPT_FUNCTION, allocator_of(s->server));
		if (*in == NULL) {
			reply_out_of_memory(w);
			return NULL;
		}
		s->shared.bytes += interpreter_memory(*in);
	}
	take(s, *in);
	return *in;
}

void
shared_interpreter_return(struct scripting *s)
{
	allocator_allow(allocator_of(s->server), s->shared.overdraws);
	s->shared.bytes += interpreter_memory(s->shared.taken);
	s->shared.has_garbage = interpreter_has_garbage(s->shared.taken);
	s->shared.taken = NULL;
}

uint64_t
shared_interpreter_memory(const struct scripting *s)
{
	const struct interpreter *in = s->shared.taken;
	return s->shared.bytes + (in != NULL ? interpreter_memory(in) : 0);
}

bool
shared_interpreter_collect(struct scripting *s)
{
	if (!s->shared.has_garbage || !server_lock(s->server, LOCK_ANY_KEY))
		return false;
	struct interpreter *in = *place_in(s->server->group);
	s->shared.has_garbage = false;
	if (in != NULL) {
		take(s, in);
		(void)interpreter_collect_some(in);
		shared_interpreter_return(s);
	}
	server_unlock(s->server);
	return in != NULL;
}

void
shared_interpreter_forget(struct server_group *group, uint32_t number)
{
	if (*place_in(group) != NULL) /* this allocates and frees nothing */
		interpreter_forget(*place_in(group), number);
}

void
shared_interpreter_end(struct server_group *group)
{
	struct scripting *s = group->servers[0]->scripting;
	struct interpreter *in = s->shared.in;
	if (in == NULL)
		return;
	s->shared.in = NULL;
	s->shared.bytes -= interpreter_memory(in);
	interpreter_hand_over(in, allocator_of(s->server), s);
	interpreter_destroy(in);
}
