/* app/db/exec/admit/refuse.h - decides whether an identified call runs here and now. Errors are
 * static strings in the words of Redis, and are checked in its order. Call these on the lcore of
 * the server. */
#pragma once
#include "app/db/exec/admit/refusal.h"
#include "app/db/exec/server.h"

/*
 * Returns REFUSAL_NONE, and writes nothing, if the call may run. Otherwise the reason is counted
 * and w has the error or the redirection. It may evict keys to make room for the call. It sets
 * call->conditions.
 */
enum refusal call_refuse(struct server *server, struct call *call, struct resp_writer *w);
/* Counts a connection that gets -DENIED in place of a session. */
void refuse_connection(struct server *server);
/* Counts a handler's refusal, and returns w, to which the handler writes the error. */
struct resp_writer *refuse_in_handler(struct server *server, enum refusal refusal,
				      struct resp_writer *w);
/* Counts the refusal of a redis.call(), and returns error, which is its text for scripts. */
const char *refuse_in_script(struct server *server, enum refusal refusal, const char *error);
/* Both count and return the error for a command of a script, or NULL if it may run: on a replica
 * whose link to the primary is down; and for the script's first write. They decide by
 * call->conditions. */
const char *refusal_when_stale(struct server *server, const struct call *call);
const char *refusal_of_script_write(struct server *server, const struct call *call);
/* Returns whether a known command, or subcommand, has a number of arguments that it takes. */
bool call_arity_is_valid(const struct call *call);
/* Returns whether the session has authenticated, as far as this known command needs it. */
bool call_is_authenticated(const struct call *call);
/* These check a call again, when the key that it waits for is ready and when EXEC runs it. They
 * return true if its error has been written. */
bool refuse_after_waiting(struct server *server, const struct call *call, struct resp_writer *w);
bool refuse_in_transaction(struct server *server, const struct call *call, struct resp_writer *w);
