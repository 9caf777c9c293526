/* app/db/cmd/admin/memory_report.c - adding up, and the lines of INFO memory in the order of Redis
 * 7.0. */
#include "app/db/cmd/admin/memory_report.h"

#include <stdio.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/scripts/scripting.h"
#include "app/db/exec/info_fields.h"
#include "app/db/exec/memory.h"

static uint64_t
above(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

/* Figures of the allocator are brought up to date once, then read arena by arena. */
static uint64_t
active_of(const struct server *m, bool refresh)
{
	uint64_t active = m->allocator->active(m->allocator, refresh);
	if (m->data != m->allocator && m->number == 0) /* all servers share it */
		active += m->data->active(m->data, false);
	return active;
}

/* redis-server has one interpreter of each kind, this node one for each lcore that has used it. */
static uint64_t
interpreter_bytes(const struct server *m, enum script_kind kind)
{
	const struct interpreter *in = m->scripting->interpreters[kind];
	return in != NULL ? interpreter_memory(in) : 0;
}

void
memory_report_add(struct memory_report *r, const struct server *m)
{
	r->active += active_of(m, r->active == 0);
	r->used += memory_used(m) - m->data->used;
	keyspace_publish(m->keys);
	r->not_evicted += memory_buffers_not_counted(m);
	r->startup += m->stats.startup_bytes;
	r->sessions += m->sessions.count;
	r->vm_eval += interpreter_bytes(m, SCRIPT_TEXT);
	r->vm_functions +=
		interpreter_bytes(m, SCRIPT_FUNCTION) + shared_interpreter_memory(m->scripting);
}

void
memory_report_end(struct memory_report *r, struct server_group *group)
{
	const struct lcore_hooks *hooks = &group->servers[0]->hooks.lcore;
	const struct keyspace *keys = group->servers[0]->keys;
	r->keys = keyspace_count(keys);
	r->data = keyspace_used(keys);
	r->used += r->data;
	r->moving = defrag_is_running(keys);
	r->clients = above(r->used - r->data, r->startup);
	hooks->memory(hooks->owner, &r->node);
	uint64_t stream = r->node.backlog + r->node.replicas;
	r->used += stream;
	r->active += stream;
	r->not_evicted += stream + keyspace_kept(keys);
	/* As in Redis, the peak is never below a usage that was reported. */
	budget_raise_peak(&group->budget, r->used);
	r->peak = atomic_load_explicit(&group->budget.peak, memory_order_relaxed);
	r->active = r->active > r->used ? r->active : r->used;
	r->resident = r->node.resident > 0 ? r->node.resident : r->active;
	const struct overdraft *o = group->servers[0]->data->overdraft;
	r->fragmented = o != NULL && o->node_grows ? r->resident : r->active;
}

void
memory_report(struct server_group *group, struct memory_report *out)
{
	*out = (struct memory_report){0};
	for (unsigned i = 0; i < group->count; i++)
		memory_report_add(out, group->servers[i]);
	memory_report_end(out, group);
}

const char *
memory_human(uint64_t bytes, char text[MEMORY_HUMAN_MAX])
{
	static const char units[] = "BKMGTP";
	double value = (double)bytes;
	unsigned unit = 0;
	for (; value >= 1024 && units[unit + 1] != '\0'; unit++)
		value /= 1024;
	snprintf(text, MEMORY_HUMAN_MAX, unit == 0 ? "%.0f%c" : "%.2f%c", value, units[unit]);
	return text;
}

/* ---- INFO memory ---- */

static void
write_bytes(struct text *t, const struct info_field *field)
{
	char human[MEMORY_HUMAN_MAX];
	info_write_number(t, field);
	text_add(t, "%s_human:%s\r\n", field->name, memory_human(field->number, human));
}

static void
write_percent(struct text *t, const struct info_field *field)
{
	text_add(t, "%s:%.2f%%\r\n", field->name, 100 * field->real);
}

/* clang-format off */
#define BYTES(name, bytes)      {name, write_bytes, .number = (bytes)} /* adds NAME_human */
#define PERCENTAGE(name, ratio) {name, write_percent, .real = (ratio)}
/* clang-format on */

void
memory_report_info(const struct server *server, const struct memory_report *r, struct text *t)
{
	const struct overdraft *o = server->data->overdraft;
	const struct script_cache *cache = scripting_cache(server->group);
	const struct registry *functions = server->group->functions;
	uint64_t script_bytes = cache != NULL ? atomic_load(&cache->bytes) : 0;
	uint64_t library_bytes = functions != NULL ? functions->bytes : 0;
	const struct info_field fields[] = {
		BYTES("used_memory", r->used),
		BYTES("used_memory_rss", r->resident),
		BYTES("used_memory_peak", r->peak),
		PERCENTAGE("used_memory_peak_perc", memory_ratio(r->used, r->peak)),
		INFO_NUMBER("used_memory_overhead", r->used - r->data),
		INFO_NUMBER("used_memory_startup", r->startup),
		INFO_NUMBER("used_memory_dataset", r->data),
		PERCENTAGE("used_memory_dataset_perc", memory_ratio(r->data, r->used)),
		INFO_NUMBER("allocator_allocated", r->used),
		INFO_NUMBER("allocator_active", r->active),
		INFO_NUMBER("allocator_resident", r->active),
		BYTES("total_system_memory", r->node.system),
		BYTES("used_memory_lua", r->vm_eval),
		INFO_NUMBER("used_memory_vm_eval", r->vm_eval),
		INFO_NUMBER("used_memory_scripts_eval", script_bytes),
		INFO_NUMBER("number_of_cached_scripts",
			    cache != NULL ? atomic_load(&cache->count) : 0),
		INFO_NUMBER("number_of_functions", functions != NULL ? functions->functions : 0),
		INFO_NUMBER("number_of_libraries", functions != NULL ? functions->libraries : 0),
		INFO_NUMBER("used_memory_vm_functions", r->vm_functions),
		BYTES("used_memory_vm_total", r->vm_eval + r->vm_functions),
		INFO_NUMBER("used_memory_functions", library_bytes),
		BYTES("used_memory_scripts", script_bytes + library_bytes),
		BYTES("maxmemory", server->config.maxmemory),
		INFO_TEXT("maxmemory_policy", evict_policy_name(server->config.maxmemory_policy)),
		INFO_NUMBER("mem_capacity", o != NULL ? atomic_load(&o->capacity) : 0),
		INFO_NUMBER("mem_overdraft_size", o != NULL ? o->size : 0),
		INFO_NUMBER("mem_overdraft_used", o != NULL ? atomic_load(&o->used) : 0),
		INFO_REAL("allocator_frag_ratio", memory_ratio(r->active, r->used), 2),
		INFO_NUMBER("allocator_frag_bytes", r->active - r->used),
		INFO_TEXT("allocator_rss_ratio", "1.00"),
		INFO_NUMBER("allocator_rss_bytes", 0),
		INFO_REAL("rss_overhead_ratio", memory_ratio(r->resident, r->active), 2),
		INFO_NUMBER("rss_overhead_bytes", above(r->resident, r->active)),
		INFO_REAL("mem_fragmentation_ratio", memory_ratio(r->fragmented, r->used), 2),
		INFO_NUMBER("mem_fragmentation_bytes", above(r->fragmented, r->used)),
		INFO_NUMBER("allocator_muzzy", 0),
		/* Tables grow by one bucket, and so never have a second array. */
		INFO_NUMBER("mem_overhead_db_hashtable_rehashing", 0),
		INFO_NUMBER("mem_not_counted_for_evict", r->not_evicted),
		INFO_NUMBER("mem_replication_backlog", r->node.backlog),
		INFO_NUMBER("mem_total_replication_buffers", r->node.backlog + r->node.replicas),
		INFO_NUMBER("mem_clients_slaves", r->node.replicas),
		INFO_NUMBER("mem_clients_normal", r->clients),
		INFO_NUMBER("mem_cluster_links", r->node.links),
		INFO_NUMBER("mem_aof_buffer", r->node.aof),
		INFO_TEXT("mem_allocator", "jemalloc"),
		INFO_NUMBER("active_defrag_running", r->moving),
		INFO_NUMBER("lazyfree_pending_objects", 0),
		INFO_NUMBER("lazyfreed_objects", 0),
	};
	INFO_ADD(t, fields);
}
