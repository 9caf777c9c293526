/* app/db/cmd/scripts/shared_interpreter.h - the interpreter in which all servers run the functions
 * that are not proven (scripting.h "One state of a library").
 *
 * A server uses it while it holds LOCK_ANY_KEY, or inside a barrier. Its memory then comes from
 * that server's allocator for watches, which may release what another server has allocated.
 */
#pragma once
#include <stdint.h>

#include "app/db/store/allocator.h"

struct interpreter;
struct resp_writer;
struct scripting;
struct server_group;

struct shared_interpreter {        /* of one server */
	struct interpreter *in;    /* only server 0 has it; NULL: it has not been needed yet */
	struct interpreter *taken; /* by this server */
	uint64_t bytes;            /* what this server has allocated less released; it may wrap */
	enum overdraw overdraws;   /* the allocator's, before it was taken */
	bool has_garbage;          /* when this server last returned it */
};

/* Returns the interpreter, for use until shared_interpreter_return(). NULL: the error has been
 * written. */
struct interpreter *shared_interpreter_take(struct scripting *s, struct resp_writer *w);
void shared_interpreter_return(struct scripting *s);
/* Returns this server's part of its memory. Only the sum of all servers has a meaning. */
uint64_t shared_interpreter_memory(const struct scripting *s);
/* Does a step of collection if this server has left much garbage, and no script has the lock.
 * Otherwise it returns false. */
bool shared_interpreter_collect(struct scripting *s);
/* These drop one library, and destroy the interpreter. Call them inside a barrier. */
void shared_interpreter_forget(struct server_group *group, uint32_t number);
void shared_interpreter_end(struct server_group *group);
