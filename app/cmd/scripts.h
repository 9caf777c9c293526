/* app/cmd/scripts.h - what finding, refusing and running commands needs of those that run scripts
 * (app/cmd/scripts).
 */
#pragma once
#include "app/cmd/command_row.h"

struct scripting;
struct server_group;

/* These are called when the server is created and destroyed. NULL: no memory. */
struct scripting *scripting_create(struct server *server);
void scripting_free(struct server *server);

/* These are find_script() of command rows: they find the script that argv[1] names. */
bool script_by_text(const struct server *server, const struct call *call, struct script_start *out);
bool script_by_digest(const struct server *server, const struct call *call,
		      struct script_start *out);
bool script_by_function(const struct server *server, const struct call *call,
			struct script_start *out);
/* Sets call->script_flags of an admitted call that runs a script, and returns its scope.
 * SCOPE_SCRIPT: it may need other members in the middle of its run. */
enum command_scope script_choose_scope(const struct server *server, struct call *call);
/* These enclose call_execute() of ROUTE_SCRIPT, on the call's member. If script_try_lock() returns
 * false, the call has to run inside a barrier instead (scripts/scripting.h X4). */
bool script_try_lock(struct server *server, const struct call *call);
void script_unlock(struct server *server);

/* Returns the error for commands refused while a script exceeds busy-reply-threshold. */
const char *scripts_busy_error(const struct server_group *group);
/* Ends all such scripts, even those that have written, because the node shuts down. */
void scripts_end_all(const struct server_group *group);
