/* app/cmd/commands.c - puts the tables and the functions of scripts together. */
#include "app/cmd/commands.h"

#include "app/cmd/command.h"
#include "app/cmd/scripts.h"

struct command_set
redis_commands(void)
{
	const struct script_support scripts = {
		.create = scripting_create,
		.destroy = scripting_free,
		.memory = scripting_memory,
		.identify = script_identify,
		.keys_are_declared = script_keys_are_declared,
		.busy_error = scripts_busy_error,
		.end_all = scripts_end_all,
	};
	return (struct command_set){
		.rows = command_table,
		.row_count = command_count,
		.subcommands = subcommand_table,
		.subcommand_count = subcommand_count,
		.scripts = scripts,
		.route_cluster = cluster_choose_route,
		.cluster_is_about_keys = cluster_is_about_keys,
		.fields_due = hash_fields_due,
	};
}
