/* app/db/cmd/scripts.h - the functions of app/db/cmd/scripts that command rows and struct
 * script_support name.
 */
#pragma once
#include "app/db/exec/table/command_row.h"

struct scripting;
struct server_group;

/* This is the find_script() of FCALL. It finds the function that argv[1] names, and returns false
 * if it is not known. What *out points to is valid until the next barrier. */
bool script_by_function(const struct server *server, const struct call *call,
			struct script_start *out);

/* The members of struct script_support. */
[[nodiscard]] struct scripting *scripting_create(struct server *server);
void scripting_free(struct server *server);
uint64_t scripting_memory(const struct server *server);
void script_identify(const struct server *server, struct call *call);
bool script_keys_are_declared(const struct server *server, const struct call *call);
const char *scripts_busy_error(const struct server_group *group);
bool scripting_collect(struct server *server);
void scripting_evict(struct server *server);
