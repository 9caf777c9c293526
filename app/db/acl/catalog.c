/* app/db/acl/catalog.c - names are searched linearly, which only rules and ACL CAT have to do. */
#include "app/db/acl/catalog.h"

#include "app/db/acl/list.h"

const char *const acl_categories[ACL_CATEGORY_COUNT] = {
	"keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
	"string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
	"fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting"};

/* Redis 8.10 or Valkey 9.1 has these. The last line has the categories of Redis's modules. */
static const char foreign[] =
	"@array arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen "
	"armget armset arnext arop arring arscan arseek arset client|capa client|import-source "
	"cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations "
	"cluster|migrateslots cluster|migration cluster|slot-stats cluster|syncslots clusterscan "
	"commandlog commandlog|get commandlog|help commandlog|len commandlog|reset hotkeys "
	"hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop increx script|show "
	"trimslots vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem "
	"vsetattr vsim waitaof backup blmovem himport himport|discard himport|discardall "
	"himport|prepare himport|set sdiffcard sunioncard "
	"@bloom @cms @cuckoo @json @search @tdigest @timeseries @topk";

unsigned
acl_find_command(const struct acl_catalog *catalog, struct span name)
{
	for (unsigned row = 0; row < catalog->count; row++)
		if (acl_equal_nocase(span_of(catalog->command(row).name), name))
			return row;
	return ACL_NO_ROW;
}

bool
acl_is_category(struct span name)
{
	for (unsigned i = 0; i < ACL_CATEGORY_COUNT; i++)
		if (acl_equal_nocase(span_of(acl_categories[i]), name))
			return true;
	return false;
}

bool
acl_is_in_category(struct acl_command command, struct span category)
{
	struct span rest = span_of(command.categories), word;
	while (rest.len > 0 && (word = acl_next_word(&rest)).len > 0)
		if (acl_equal_nocase((struct span){word.at + 1, word.len - 1}, category))
			return true;
	return false;
}

bool
acl_is_part_of(struct span name, struct span command)
{
	if (name.len > command.len && name.at[command.len] == '|')
		name.len = command.len;
	return acl_equal_nocase(name, command);
}

bool
acl_is_foreign(struct span name)
{
	struct span rest = SPAN(foreign);
	while (rest.len > 0)
		if (acl_equal_nocase(acl_next_word(&rest), name))
			return true;
	return false;
}
