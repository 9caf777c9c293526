/* app/cmd/admin/memory_report.c - adding up, and the lines of INFO memory in the order of Redis
 * 7.0. */
#include "app/cmd/admin/memory_report.h"

#include <stdio.h>

#include "app/cmd/command.h"
#include "app/cmd/scripts/scripting.h"
#include "app/server/memory.h"
#include "app/server/text.h"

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

static void
add_both(struct text *t, const char *name, uint64_t bytes)
{
	char human[MEMORY_HUMAN_MAX];
	text_add(t, "%s:%lu\r\n%s_human:%s\r\n", name, bytes, name, memory_human(bytes, human));
}

static void
add_scripts(struct text *t, const struct memory_report *r, const struct server_group *group)
{
	const struct script_cache *cache = scripting_cache(group);
	const struct registry *functions = group->functions;
	uint64_t scripts = cache != NULL ? atomic_load(&cache->bytes) : 0;
	uint64_t libraries = functions != NULL ? functions->bytes : 0;
	add_both(t, "used_memory_lua", r->vm_eval);
	text_add(t,
		 "used_memory_vm_eval:%lu\r\nused_memory_scripts_eval:%lu\r\n"
		 "number_of_cached_scripts:%lu\r\nnumber_of_functions:%u\r\n"
		 "number_of_libraries:%u\r\nused_memory_vm_functions:%lu\r\n",
		 r->vm_eval, scripts, cache != NULL ? atomic_load(&cache->count) : 0,
		 functions != NULL ? functions->functions : 0,
		 functions != NULL ? functions->libraries : 0, r->vm_functions);
	add_both(t, "used_memory_vm_total", r->vm_eval + r->vm_functions);
	text_add(t, "used_memory_functions:%lu\r\n", libraries);
	add_both(t, "used_memory_scripts", scripts + libraries);
}

static void
add_overdraft(struct text *t, const struct overdraft *o)
{
	static const struct overdraft none;
	o = o != NULL ? o : &none;
	text_add(t, "mem_capacity:%zu\r\nmem_overdraft_size:%zu\r\nmem_overdraft_used:%zu\r\n",
		 atomic_load(&o->capacity), o->size, atomic_load(&o->used));
}

static void
add_fragmentation(struct text *t, const struct memory_report *r)
{
	double ratio = memory_ratio(r->active, r->used);
	uint64_t bytes = r->active - r->used;
	text_add(t, "allocator_frag_ratio:%.2f\r\nallocator_frag_bytes:%lu\r\n", ratio, bytes);
	text_add(t, "allocator_rss_ratio:1.00\r\nallocator_rss_bytes:0\r\n"
		    "rss_overhead_ratio:1.00\r\nrss_overhead_bytes:0\r\n");
	text_add(t, "mem_fragmentation_ratio:%.2f\r\nmem_fragmentation_bytes:%lu\r\n", ratio,
		 bytes);
}

void
memory_report_info(const struct server *server, const struct memory_report *r, struct text *t)
{
	add_both(t, "used_memory", r->used);
	add_both(t, "used_memory_rss", r->active);
	add_both(t, "used_memory_peak", r->peak);
	text_add(t, "used_memory_peak_perc:%.2f%%\r\nused_memory_overhead:%lu\r\n",
		 100 * memory_ratio(r->used, r->peak), r->used - r->data);
	text_add(t, "used_memory_startup:%lu\r\nused_memory_dataset:%lu\r\n", r->startup, r->data);
	text_add(t, "used_memory_dataset_perc:%.2f%%\r\n", 100 * memory_ratio(r->data, r->used));
	text_add(t, "allocator_allocated:%lu\r\nallocator_active:%lu\r\nallocator_resident:%lu\r\n",
		 r->used, r->active, r->active);
	add_both(t, "total_system_memory", r->node.system);
	add_scripts(t, r, server->group);
	add_both(t, "maxmemory", server->config.maxmemory);
	text_add(t, "maxmemory_policy:%s\r\n", evict_policy_name(server->config.maxmemory_policy));
	add_overdraft(t, server->data->overdraft);
	add_fragmentation(t, r);
	/* Tables grow by one bucket, and so never have a second array. */
	text_add(t, "allocator_muzzy:0\r\nmem_overhead_db_hashtable_rehashing:0\r\n");
	text_add(t, "mem_not_counted_for_evict:%lu\r\nmem_replication_backlog:%lu\r\n",
		 r->not_evicted, r->node.backlog);
	text_add(t, "mem_total_replication_buffers:%lu\r\nmem_clients_slaves:%lu\r\n",
		 r->node.backlog + r->node.replicas, r->node.replicas);
	text_add(t, "mem_clients_normal:%lu\r\nmem_cluster_links:%lu\r\nmem_aof_buffer:%lu\r\n",
		 r->clients, r->node.links, r->node.aof);
	text_add(t,
		 "mem_allocator:jemalloc\r\nactive_defrag_running:%lu\r\n"
		 "lazyfree_pending_objects:0\r\nlazyfreed_objects:0\r\n",
		 r->moving);
}
