/* app/cmd/commands.c - puts the tables and the functions of scripts together. */
#include "app/cmd/commands.h"

#include "app/cmd/command.h"
#include "app/cmd/scripts.h"
#include "app/cmd/session_text.h"

static struct acl_command
catalog_command(unsigned row)
{
	if (row >= command_count) {
		const struct subcommand_facts *sub = &subcommand_table[row - command_count];
		return (struct acl_command){sub->name, sub->categories, false};
	}
	const struct command *c = &command_table[row];
	return (struct acl_command){c->name, c->categories, (c->traits & TRAIT_CONTAINER) != 0};
}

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
		.collect = scripting_collect,
		.evict = scripting_evict,
		.end_all = scripts_end_all,
	};
	return (struct command_set){
		.rows = command_table,
		.row_count = command_count,
		.subcommands = subcommand_table,
		.subcommand_count = subcommand_count,
		.catalog = {command_count + subcommand_count, catalog_command},
		.scripts = scripts,
		.describe_client = session_text,
		.route_cluster = cluster_choose_route,
		.cluster_need = cluster_need_of,
		.fields_due = hash_fields_due,
	};
}
