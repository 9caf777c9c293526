/* app/data/migration/import/apply.c - decides which commands of a source run. */
#include "app/data/migration/import/apply.h"

#include <string.h>

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/table/command_keys.h"
#include "proto/base/crc16.h"
#include "proto/rdb/dump.h"

static bool
is_imported_write(const struct import_scope *scope, const struct call *call)
{
	const struct command *c = call->command;
	struct call_keys k;
	if (!(call_flags(call) & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) ||
	    c->scope == SCOPE_MIGRATE || (c->traits & TRAIT_RUNS_SCRIPT) ||
	    !slot_bitmap_has(&scope->slots, call->key.slot) ||
	    !command_keys(c, call->argv, call->argc, &k))
		return false;
	for (uint32_t i = 1; i < call_keys_count(&k); i++) {
		struct span name = call->argv[call_keys_at(&k, i)];
		if (!slot_bitmap_has(&scope->slots, key_slot(name.at, name.len)))
			return false;
	}
	return true;
}

static enum verdict
judge(void *import_scope, const struct call *call)
{
	const struct import_scope *scope = import_scope;
	if (!call->admitted)
		return VERDICT_REFUSE;
	if (call->command->flags & COMMAND_PUBSUB)
		return VERDICT_SKIP;
	if (call->key.at != NULL)
		return is_imported_write(scope, call) ? VERDICT_RUN : VERDICT_REFUSE;
	if (call_is(call, "cluster") && call->argc > 2 && span_is(call->argv[1], "syncslots"))
		return VERDICT_STOP;
	if (call_is(call, "ping") || call_is(call, "multi") || call_is(call, "exec"))
		return VERDICT_SKIP;
	if (!scope->takes_functions || !call_is(call, "function") || call->argc < 3 ||
	    !span_is(call->argv[1], "restore"))
		return VERDICT_REFUSE;
	bool has_library = call->argv[2].len != RDB_DUMP_FOOTER_SIZE;
	return has_library ? VERDICT_RUN : VERDICT_SKIP;
}

void
import_apply_begin(struct applier *a, struct import_scope *scope)
{
	static const struct applier_rules rules = {.judge = judge};
	scope->db = 0;
	applier_begin(a, &rules, scope, &scope->db);
	memcpy(a->session.address, "import", sizeof("import"));
}
