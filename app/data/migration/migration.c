/* app/data/migration/migration.c - passes the events of a data lcore to the sides that work on
 * it. */
#include "app/data/migration/migration.h"

#include "app/data/migration/export/export.h"
#include "app/data/migration/import/import.h"

static bool
exports(const struct migration_lcore *l)
{
	return (l->sides & SIDE_EXPORT) != 0;
}

static bool
imports(const struct migration_lcore *l)
{
	return (l->sides & SIDE_IMPORT) != 0;
}

bool
migration_open(struct slot_migration *node)
{
	jobs_init(&node->jobs, node->by_server[0]->repl->allocator);
	return export_open(node) && import_open(node);
}

void
migration_close(struct slot_migration *node)
{
	import_close(node);
	export_close(node);
	jobs_free(&node->jobs);
}

void
migration_flushed(void *migration_lcore)
{
	struct migration_lcore *l = migration_lcore;
	if (l->node == NULL)
		return;
	export_flushed(l);
	import_flushed(l);
}

bool
migration_has_slot(const struct migration_lcore *l, unsigned slot)
{
	return l->node != NULL && moving_task_of(&l->repl->node->moving, slot) != NULL;
}

bool
migration_turn(struct migration_lcore *l, uint64_t now_us)
{
	bool busy = exports(l) && export_turn(l, now_us);
	return (imports(l) && import_turn(l, now_us)) || busy;
}

uint64_t
migration_next_at(const struct migration_lcore *l)
{
	uint64_t export_at = exports(l) ? export_next_at(l) : UINT64_MAX;
	uint64_t import_at = imports(l) ? import_next_at(l) : UINT64_MAX;
	return export_at < import_at ? export_at : import_at;
}

bool
migration_wants_barrier(const struct migration_lcore *l)
{
	return (exports(l) && export_wants_barrier(l)) || (imports(l) && import_wants_barrier(l));
}

void
migration_act(struct migration_lcore *l)
{
	if (exports(l))
		export_act(l);
	if (imports(l))
		import_act(l);
}

void
migration_client_gone(struct migration_lcore *l, struct client *client)
{
	if (exports(l))
		export_client_gone(l, client);
	if (imports(l))
		import_client_gone(l, client);
}

void
migration_stop(struct migration_lcore *l)
{
	if (exports(l))
		export_stop(l);
	if (imports(l))
		import_stop(l);
}
