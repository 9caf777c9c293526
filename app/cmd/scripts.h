/* app/cmd/scripts.h - the functions of app/cmd/scripts that command dispatch calls, to route, run
 * and refuse commands while scripts are involved.
 */
#pragma once
#include "app/cmd/command_row.h"

struct scripting;
struct server_group;

/* These create and free a server's scripting state. The first returns NULL without memory. */
struct scripting *scripting_create(struct server *server);
void scripting_free(struct server *server);
/* Returns the bytes of the server's Lua heaps. */
uint64_t scripting_memory(const struct server *server);

/* These are the find_script() of command rows. They find the script that argv[1] names, and return
 * false if it is not known. What *out points to is valid until the next barrier. */
bool script_by_text(const struct server *server, const struct call *call, struct script_start *out);
bool script_by_digest(const struct server *server, const struct call *call,
		      struct script_start *out);
bool script_by_function(const struct server *server, const struct call *call,
			struct script_start *out);
/* Sets call->script_flags and call->locks of an admitted call that runs a script. */
void script_identify(const struct server *server, struct call *call);
/* Returns whether the script of a call is proven to use only the keys that the call declares. */
bool script_keys_are_declared(const struct server *server, const struct call *call);

/* Returns the error for commands refused while a script exceeds busy-reply-threshold. */
const char *scripts_busy_error(const struct server_group *group);
/* Ends all such scripts, even those that have written, because the node shuts down. */
void scripts_end_all(const struct server_group *group);
