/* app/db/cmd/admin/memory_report.c - adding up, and the lines of INFO memory in the order of Redis
 * 7.0. */
#include "app/db/cmd/admin/memory_report.h"

#include <stdio.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/scripts/scripting.h"
#include "app/db/exec/info_fields.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/text.h"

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
	if (m->data != m->allocator && m->member == 0) /* all members share it */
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
	r->not_evicted += memory_not_counted(m);
	r->startup += m->stats.startup_bytes;
	r->sessions += m->session_count;
	r->vm_eval += interpreter_bytes(m, SCRIPT_TEXT);
	r->vm_functions += interpreter_bytes(m, SCRIPT_FUNCTION);
}

void
memory_report_end(struct memory_report *r, struct server_group *group)
{
	const struct lcore_hooks *hooks = &group->members[0]->hooks.lcore;
	const struct keyspace *keys = group->members[0]->keys;
	r->keys = keyspace_count(keys);
	r->data = keyspace_used(keys);
	r->used += r->data;
	r->moving = defrag_is_running(keys);
	r->clients = above(r->used - r->data, r->startup);
	if (hooks->memory != NULL)
		hooks->memory(hooks->owner, &r->node);
	uint64_t stream = r->node.backlog + r->node.replicas;
	r->used += stream;
	r->active += stream;
	r->not_evicted += stream;
	/* As in Redis, the peak is never below a usage that was reported. */
	budget_raise_peak(&group->budget, r->used);
	r->peak = atomic_load_explicit(&group->budget.peak, memory_order_relaxed);
	r->active = r->active > r->used ? r->active : r->used;
}

void
memory_report(struct server_group *group, struct memory_report *out)
{
	*out = (struct memory_report){0};
	for (unsigned i = 0; i < group->count; i++)
		memory_report_add(out, group->members[i]);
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

struct memory_values {
	struct memory_report r;
	uint64_t overhead, maxmemory, fragmentation, replication;
	uint64_t scripts, script_bytes, functions, libraries, library_bytes, code_bytes, vm_bytes;
	uint64_t capacity, overdraft_size, overdraft_used;
	double peak_percent, data_percent, fragmentation_ratio;
	enum evict_policy policy;
};

static void
write_bytes(struct text *t, const struct info_field *field, const void *value)
{
	const uint64_t *bytes = value;
	char human[MEMORY_HUMAN_MAX];
	text_add(t, "%s:%lu\r\n%s_human:%s\r\n", field->name, *bytes, field->name,
		 memory_human(*bytes, human));
}

static void
write_percent(struct text *t, const struct info_field *field, const void *value)
{
	text_add(t, "%s:%.2f%%\r\n", field->name, *(const double *)value);
}

static void
write_policy(struct text *t, const struct info_field *field, const void *value)
{
	text_add(t, "%s:%s\r\n", field->name, evict_policy_name(*(const enum evict_policy *)value));
}

#define INFO_VALUES              struct memory_values
#define BYTES(name, member)      INFO_ROW(name, write_bytes, member, 0) /* adds NAME_human */
#define PERCENTAGE(name, member) INFO_ROW(name, write_percent, member, 0)

static const struct info_field memory_fields[] = {
	BYTES("used_memory", r.used),
	BYTES("used_memory_rss", r.active),
	BYTES("used_memory_peak", r.peak),
	PERCENTAGE("used_memory_peak_perc", peak_percent),
	INFO_NUMBER("used_memory_overhead", overhead),
	INFO_NUMBER("used_memory_startup", r.startup),
	INFO_NUMBER("used_memory_dataset", r.data),
	PERCENTAGE("used_memory_dataset_perc", data_percent),
	INFO_NUMBER("allocator_allocated", r.used),
	INFO_NUMBER("allocator_active", r.active),
	INFO_NUMBER("allocator_resident", r.active),
	BYTES("total_system_memory", r.node.system),
	BYTES("used_memory_lua", r.vm_eval),
	INFO_NUMBER("used_memory_vm_eval", r.vm_eval),
	INFO_NUMBER("used_memory_scripts_eval", script_bytes),
	INFO_NUMBER("number_of_cached_scripts", scripts),
	INFO_NUMBER("number_of_functions", functions),
	INFO_NUMBER("number_of_libraries", libraries),
	INFO_NUMBER("used_memory_vm_functions", r.vm_functions),
	BYTES("used_memory_vm_total", vm_bytes),
	INFO_NUMBER("used_memory_functions", library_bytes),
	BYTES("used_memory_scripts", code_bytes),
	BYTES("maxmemory", maxmemory),
	INFO_ROW("maxmemory_policy", write_policy, policy, 0),
	INFO_NUMBER("mem_capacity", capacity),
	INFO_NUMBER("mem_overdraft_size", overdraft_size),
	INFO_NUMBER("mem_overdraft_used", overdraft_used),
	INFO_REAL("allocator_frag_ratio", fragmentation_ratio, 2),
	INFO_NUMBER("allocator_frag_bytes", fragmentation),
	INFO_CONSTANT("allocator_rss_ratio", "1.00"),
	INFO_CONSTANT("allocator_rss_bytes", "0"),
	INFO_CONSTANT("rss_overhead_ratio", "1.00"),
	INFO_CONSTANT("rss_overhead_bytes", "0"),
	INFO_REAL("mem_fragmentation_ratio", fragmentation_ratio, 2),
	INFO_NUMBER("mem_fragmentation_bytes", fragmentation),
	INFO_CONSTANT("allocator_muzzy", "0"),
	/* Tables grow by one bucket, and so never have a second array. */
	INFO_CONSTANT("mem_overhead_db_hashtable_rehashing", "0"),
	INFO_NUMBER("mem_not_counted_for_evict", r.not_evicted),
	INFO_NUMBER("mem_replication_backlog", r.node.backlog),
	INFO_NUMBER("mem_total_replication_buffers", replication),
	INFO_NUMBER("mem_clients_slaves", r.node.replicas),
	INFO_NUMBER("mem_clients_normal", r.clients),
	INFO_NUMBER("mem_cluster_links", r.node.links),
	INFO_NUMBER("mem_aof_buffer", r.node.aof),
	INFO_CONSTANT("mem_allocator", "jemalloc"),
	INFO_NUMBER("active_defrag_running", r.moving),
	INFO_CONSTANT("lazyfree_pending_objects", "0"),
	INFO_CONSTANT("lazyfreed_objects", "0"),
};

static void
add_scripts(struct memory_values *v, const struct server_group *group)
{
	const struct script_cache *cache = scripting_cache(group);
	const struct registry *functions = group->functions;
	if (cache != NULL) {
		v->scripts = atomic_load(&cache->count);
		v->script_bytes = atomic_load(&cache->bytes);
	}
	if (functions != NULL) {
		v->functions = functions->functions;
		v->libraries = functions->libraries;
		v->library_bytes = functions->bytes;
	}
	v->code_bytes = v->script_bytes + v->library_bytes;
}

void
memory_report_info(const struct server *server, const struct memory_report *r, struct text *t)
{
	const struct overdraft *o = server->data->overdraft;
	struct memory_values values = {
		.r = *r,
		.overhead = r->used - r->data,
		.maxmemory = server->config.maxmemory,
		.fragmentation = r->active - r->used,
		.replication = r->node.backlog + r->node.replicas,
		.vm_bytes = r->vm_eval + r->vm_functions,
		.capacity = o != NULL ? atomic_load(&o->capacity) : 0,
		.overdraft_size = o != NULL ? o->size : 0,
		.overdraft_used = o != NULL ? atomic_load(&o->used) : 0,
		.peak_percent = 100 * memory_ratio(r->used, r->peak),
		.data_percent = 100 * memory_ratio(r->data, r->used),
		.fragmentation_ratio = memory_ratio(r->active, r->used),
		.policy = server->config.maxmemory_policy,
	};
	add_scripts(&values, server->group);
	INFO_ADD(t, memory_fields, &values);
}
