/* app/data/migration/commands.c - the subcommands of CLUSTER that concern atomic slot migration. */
#include "app/data/migration/export/export.h"
#include "app/data/migration/import/import.h"
#include "app/data/migration/migration.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/handler.h"
#include "proto/base/number.h"

static void
limit_history(struct migration_lcore *l)
{
	const struct config *config = server_config(l->repl->server);
	struct jobs *jobs = &l->node->jobs;
	const struct job *job;
	uint64_t tasks = config->slot_migration_archived_max;
	TAILQ_FOREACH (job, &jobs->list, link) /* Redis's limit leaves out the running ones */
		tasks += job->protocol == JOB_REDIS && job->outcome == JOB_RUNNING;
	jobs_limit(jobs, JOB_VALKEY, config->slot_migration_log_max);
	jobs_limit(jobs, JOB_REDIS, tasks);
}

static bool
cancel(struct migration_lcore *l, struct job *job)
{
	if (job->outcome != JOB_RUNNING || job->on_primary)
		return false;
	return job->direction == JOB_EXPORT ? export_cancel(l, job) : import_cancel(l, job);
}

/* CLUSTER CANCELSLOTMIGRATIONS */
static void
cancel_exports(struct migration_lcore *l, struct resp_writer *w)
{
	const struct jobs *jobs = &l->node->jobs;
	struct job *job;
	if (jobs->running[JOB_VALKEY][JOB_EXPORT] + jobs->running[JOB_REDIS][JOB_EXPORT] == 0) {
		resp_error(w, "ERR No migrations ongoing");
		return;
	}
	TAILQ_FOREACH (job, &jobs->list, link)
		if (job->direction == JOB_EXPORT)
			cancel(l, job);
	resp_ok(w);
}

/* Cancels the task with this name, or all if it is NULL. Returns how many it has cancelled. */
static int64_t
cancel_tasks(struct migration_lcore *l, const struct span *name)
{
	struct job *job, *named = name != NULL ? jobs_find(&l->node->jobs, *name) : NULL;
	int64_t count = 0;
	TAILQ_FOREACH (job, &l->node->jobs.list, link)
		if (job->protocol == JOB_REDIS && (name == NULL || job == named))
			count += cancel(l, job);
	return count;
}

/* CLUSTER MIGRATION STATUS | CANCEL, followed by ID name | ALL */
static void
about_tasks(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	bool named = span_is(call->argv[3], "id");
	const struct span *name = named && call->argc == 5 ? &call->argv[4] : NULL;
	if (call->argc <= 5 && !named && !span_is(call->argv[3], "all"))
		resp_error(w, "ERR unknown argument");
	else if (call->argc != (named ? 5 : 4))
		reply_wrong_arity(w, "cluster|migration");
	else if (span_is(call->argv[2], "status"))
		jobs_reply_redis(&l->node->jobs, name, w);
	else
		resp_integer(w, cancel_tasks(l, name));
}

/* CLUSTER MIGRATION */
static void
run_migration(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct slot_ranges ranges = {.at = l->node->parsed};
	if (span_is(call->argv[2], "status") || span_is(call->argv[2], "cancel"))
		about_tasks(l, call, w);
	else if (!span_is(call->argv[2], "import"))
		resp_error(w, "ERR unknown argument");
	else if (call->argc % 2 == 0)
		reply_wrong_arity(w, "cluster|migration");
	else if (ranges_parse_redis(call->argv + 3, call->argc - 3, &ranges, w))
		import_begin(l, ranges, w);
}

/* CLUSTER SYNCSLOTS. Valkey does not reply to CAPA. Pollis replies to "CAPA pollis", by which a
 * source learns that it may use all RDB types. */
static void
answer_capability(const struct server *server, struct span word, struct resp_writer *w)
{
	struct span restore = SPAN("restore");
	if (span_is(word, MIGRATION_CAPA))
		resp_simple(w, MIGRATION_CAPA);
	else if (span_is(word, MIGRATION_CAPA_RESTORE) &&
		 command_lookup(server, restore) == command_lookup_original(server, restore))
		resp_simple(w, MIGRATION_CAPA_RESTORE);
}

static void
run_syncslots(struct migration_lcore *l, struct call *call, struct resp_writer *w)
{
	uint32_t flags = call->session->flags;
	bool from_peer = (flags & SESSION_PRIMARY) == 0;
	if (from_peer && (flags & (SESSION_MULTI | SESSION_SCRIPT))) {
		resp_error(w, "ERR CLUSTER SYNCSLOTS is not allowed in a transaction or script");
	} else if (span_is(call->argv[2], "establish") &&
		   users_is_importing_node(l->repl->server, call->session)) {
		resp_error(refuse_in_handler(l->repl->server, REFUSAL_NO_PERMISSION, w),
			   "NOPERM The cluster's secret gives no right to send keys to this node");
	} else if (from_peer && span_is(call->argv[2], "capa")) {
		if (call->argc == 4)
			answer_capability(l->repl->server, call->argv[3], w);
	} else if (!from_peer || !export_syncslots(l, call, w)) {
		import_syncslots(l, call, w);
	}
}

void
migration_call(void *migration_lcore, struct call *call, struct resp_writer *w)
{
	struct migration_lcore *l = migration_lcore;
	limit_history(l);
	if (call_is(call, "trimslots"))
		import_trim_slots(l, call, w);
	else if (span_is(call->argv[1], "syncslots"))
		run_syncslots(l, call, w);
	else if (span_is(call->argv[1], "migrateslots"))
		export_migrate_slots(l, call, w);
	else if (span_is(call->argv[1], "getslotmigrations"))
		jobs_reply_valkey(&l->node->jobs, w);
	else if (span_is(call->argv[1], "cancelslotmigrations"))
		cancel_exports(l, w);
	else
		run_migration(l, call, w);
}

bool
migration_refuses(const struct slot_migration *node, const struct span *argv, uint32_t argc,
		  struct resp_writer *w)
{
	int64_t slot;
	if (argc < 4 || !span_is(argv[1], "setslot"))
		return false;
	if (atomic_load(&node->jobs.running[JOB_VALKEY][JOB_IMPORT]) > 0)
		resp_error(w, "ERR Slot import in progress.");
	else if (atomic_load(&node->jobs.running[JOB_VALKEY][JOB_EXPORT]) > 0)
		resp_error(w, "ERR Slot export in progress.");
	else if (number_parse(argv[2].at, argv[2].len, &slot) && slot >= 0 && slot < SLOT_COUNT &&
		 atomic_load(&node->jobs.tasks_of[slot]) > 0)
		resp_errorf(
			w,
			"ERR Slot %ld is currently in an active atomic slot migration. CLUSTER "
			"SETSLOT cannot be used at this time. To perform a legacy slot migration "
			"instead, first cancel the ongoing task with CLUSTER MIGRATION CANCEL",
			slot);
	else
		return false;
	return true;
}

/* The time of the comparison does not depend on where the password differs. */
bool
migration_knows_secret(void *migration_lcore, struct span password)
{
	const struct migration_lcore *l = migration_lcore;
	uint8_t secret[PEER_SECRET_LEN], difference = 0;
	if (l->node == NULL || password.len != sizeof(secret) ||
	    !peers_secret(&l->node->peers, secret))
		return false;
	for (size_t i = 0; i < sizeof(secret); i++)
		difference |= secret[i] ^ password.at[i];
	return difference == 0;
}
