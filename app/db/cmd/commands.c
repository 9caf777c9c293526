/* app/db/cmd/commands.c - joins the rows of all files of handlers into one table, in alphabetical
 * order, and adds the functions of scripts. */
#include "app/db/cmd/commands.h"

#include <pthread.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/scripts.h"
#include "app/db/cmd/session_text.h"
#include "proto/base/assert.h"

/* Each file of handlers defines NAME_commands. */
/* clang-format off */
#define EACH_LIST(X) \
	X(acl) X(bitmap) X(cluster) X(clusterscan) X(command) X(connection) X(database) X(debug) \
	X(eval) X(function) X(generic) X(geo) X(hash) X(hash_times) X(hll) X(hotkeys) X(increx) \
	X(info) X(key) X(latency) X(lcs) X(list) X(memory) X(migrate) X(monitor) X(pubsub) \
	X(replication) X(server) X(set) X(slowlog) X(sort) X(stream_claim) X(stream) \
	X(stream_delete) X(stream_group) X(stream_idmp) X(stream_info) X(stream_nack) \
	X(stream_read) X(string) X(transaction) X(walk) X(zset_combine) X(zset)
/* clang-format on */

#define DECLARE(name) extern const struct command_list name##_commands;
#define ADDRESS(name) &name##_commands,
EACH_LIST(DECLARE)

/* A row's index numbers it in ACL rules and statistics, so all servers share one table. */
struct table {
	struct command rows[ACL_ROWS_MAX];
	struct subcommand subcommands[ACL_ROWS_MAX];
	unsigned row_count, subcommand_count;
};

static struct table *
shared_table(void)
{
	static struct table table;
	return &table;
}

static int
compare_commands(const void *a, const void *b)
{
	const struct command *x = a, *y = b;
	return strcmp(x->name, y->name);
}

static int
compare_subcommands(const void *a, const void *b)
{
	const struct subcommand *x = a, *y = b;
	return strcmp(x->name, y->name);
}

static void
add_row(struct table *t, const struct command *c)
{
	ASSERT(t->row_count + t->subcommand_count + c->subcommand_count < ACL_ROWS_MAX);
	t->rows[t->row_count++] = *c;
	for (unsigned i = 0; i < c->subcommand_count; i++)
		t->subcommands[t->subcommand_count++] = c->subcommands[i];
}

/* A container's subcommands begin with its name, so they are neighbours after sorting. */
static const struct subcommand *
first_subcommand(const struct table *t, const struct command *container)
{
	size_t len = strlen(container->name);
	for (const struct subcommand *s = t->subcommands; s->name != NULL; s++)
		if (strncmp(s->name, container->name, len) == 0 && s->name[len] == '|')
			return s;
	return NULL;
}

static void
fill_table(void)
{
	static const struct command_list *const lists[] = {EACH_LIST(ADDRESS)};
	struct table *t = shared_table();
	for (size_t i = 0; i < countof(lists); i++)
		for (unsigned row = 0; row < lists[i]->count; row++)
			add_row(t, &lists[i]->rows[row]);
	qsort(t->rows, t->row_count, sizeof(t->rows[0]), compare_commands);
	qsort(t->subcommands, t->subcommand_count, sizeof(t->subcommands[0]), compare_subcommands);
	for (struct command *c = t->rows; c < t->rows + t->row_count; c++)
		if (c->subcommand_count > 0)
			c->subcommands = first_subcommand(t, c);
}

static struct acl_command
catalog_command(unsigned row)
{
	const struct table *t = shared_table();
	if (row >= t->row_count) {
		const struct subcommand *sub = &t->subcommands[row - t->row_count];
		return (struct acl_command){sub->name, sub->categories, false};
	}
	const struct command *c = &t->rows[row];
	return (struct acl_command){c->name, c->categories, (c->traits & TRAIT_CONTAINER) != 0};
}

struct command_set
redis_commands(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, fill_table);
	const struct table *t = shared_table();
	const struct script_support scripts = {
		.create = scripting_create,
		.destroy = scripting_free,
		.memory = scripting_memory,
		.identify = script_identify,
		.keys_are_declared = script_keys_are_declared,
		.busy_error = scripts_busy_error,
		.collect = scripting_collect,
		.evict = scripting_evict,
	};
	return (struct command_set){
		.rows = t->rows,
		.row_count = t->row_count,
		.subcommands = t->subcommands,
		.subcommand_count = t->subcommand_count,
		.catalog = {t->row_count + t->subcommand_count, catalog_command},
		.scripts = scripts,
		.describe_client = session_text,
		.route_cluster = cluster_choose_route,
		.cluster_need = cluster_need_of,
		.fields_due = hash_fields_due,
	};
}
