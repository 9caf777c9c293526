/* app/db/cmd/commands.h - the commands of Pollis, as a server's owner passes them to it. */
#pragma once
#include "app/db/exec/table/command_set.h"

/* Returns the value for server_options.commands. */
struct command_set redis_commands(void);
