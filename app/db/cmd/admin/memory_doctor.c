/* app/db/cmd/admin/memory_doctor.c - every part besides the keys is judged by the same rule, and
 * what belongs to no named part is a part too. So no large part can go unreported. */
#include "app/db/cmd/admin/memory_doctor.h"

#include <stdcountof.h>

#include "app/db/cmd/admin/memory_report.h"
#include "app/db/cmd/command.h"
#include "app/db/cmd/scripts/scripting.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/text.h"

#define SMALL_INSTANCE     ((uint64_t)5 << 20) /* below it, ratios say nothing */
#define HIGH_FRAGMENTATION 1.4
#define PEAK_FACTOR        1.5
/* A part is large from this size and share of used_memory on, and in any case from PART_HUGE on. */
#define PART_MIN       ((uint64_t)4 << 20)
#define PART_SHARE_MIN 0.1
#define PART_HUGE      ((uint64_t)1 << 30)

enum holding { HOLDS_OUTPUT, HOLDS_INPUT, HOLDS_WATCHES, HOLDING_COUNT };

struct part {
	const char *name;
	uint64_t bytes;
	const char *remedy;
	uint64_t client_id, client_bytes; /* of the client that holds most of it; 0: none */
};

static uint64_t
above(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

/* The output of replicas is a part of the replication stream. */
static void
add_client(struct part parts[HOLDING_COUNT], const struct session *s)
{
	const uint64_t bytes[HOLDING_COUNT] = {
		[HOLDS_OUTPUT] = s->flags & SESSION_REPLICA ? 0 : s->output_buffered,
		[HOLDS_INPUT] =
			s->input_buffered + (s->flags & SESSION_MULTI ? s->transaction->bytes : 0),
		[HOLDS_WATCHES] = s->watched_bytes + s->subscribed_bytes,
	};
	for (unsigned i = 0; i < HOLDING_COUNT; i++) {
		parts[i].bytes += bytes[i];
		if (bytes[i] > parts[i].client_bytes) {
			parts[i].client_bytes = bytes[i];
			parts[i].client_id = s->id;
		}
	}
}

static void
judge_part(const struct part *part, uint64_t used, struct text *t)
{
	char size[MEMORY_HUMAN_MAX];
	bool is_large =
		part->bytes >= PART_MIN && memory_ratio(part->bytes, used) >= PART_SHARE_MIN;
	if (!is_large && part->bytes < PART_HUGE)
		return;
	text_add(t, "%s: %s", part->name, memory_human(part->bytes, size));
	if (part->client_id != 0)
		text_add(t, ", of which the client id=%lu has %s", part->client_id,
			 memory_human(part->client_bytes, size));
	text_add(t, ". %s.\n", part->remedy);
}

/* Returns the bytes that the clients hold. */
static uint64_t
judge_clients(const struct server_group *group, uint64_t used, struct text *t)
{
	struct part parts[HOLDING_COUNT] = {
		[HOLDS_OUTPUT] = {"Big client buffers for replies", 0,
				  "Look for slow readers by omem in CLIENT LIST, and set "
				  "client-output-buffer-limit or maxmemory-clients"},
		[HOLDS_INPUT] = {"Big client buffers for requests and transactions", 0,
				 "Look at qbuf and multi-mem in CLIENT LIST, and set "
				 "client-query-buffer-limit or maxmemory-clients"},
		[HOLDS_WATCHES] = {"Watched keys and subscriptions", 0,
				   "Look at watch, sub, psub and ssub in CLIENT LIST"},
	};
	const struct session *s;
	uint64_t sum = 0;
	for (unsigned i = 0; i < group->count; i++)
		TAILQ_FOREACH (s, &group->servers[i]->sessions.list, link)
			add_client(parts, s);
	for (unsigned i = 0; i < HOLDING_COUNT; i++) {
		judge_part(&parts[i], used, t);
		sum += parts[i].bytes;
	}
	return sum;
}

static void
judge_parts(const struct server *server, const struct memory_report *r, struct text *t)
{
	const struct script_cache *cache = scripting_cache(server->group);
	const struct registry *functions = server->group->functions;
	uint64_t clients = judge_clients(server->group, r->used, t);
	uint64_t lua = r->vm_eval + r->vm_functions, snapshots = memory_of_snapshots(server);
	uint64_t scripts = (cache != nullptr ? atomic_load(&cache->bytes) : 0) +
			   (functions != nullptr ? functions->bytes : 0);
	const struct part parts[] = {
		{"The replication stream beyond the backlog", r->node.replicas,
		 "A replica is slow or absent, or a full sync is under way: read INFO replication"},
		{"Writes that the append-only file still lacks", r->node.aof,
		 "The disk is slow, or fails: read INFO persistence"},
		{"Buffers of the cluster bus", r->node.links,
		 "Look for a slow node in CLUSTER LINKS, and prefer SPUBLISH to PUBLISH"},
		{"Old values and buffers of a snapshot", snapshots,
		 "They are freed when the save or the full sync ends"},
		{"The code of scripts and functions", scripts,
		 "Pass values as arguments instead of generating scripts, and run SCRIPT FLUSH"},
		{"The heaps of Lua", lua,
		 "Look for scripts that build large tables, and for libraries that keep them"},
		{"Other buffers", above(r->clients, clients + lua + snapshots + scripts),
		 "Check connected_clients, slowlog-max-len, and HOTKEYS RESET after a measurement"},
	};
	for (size_t i = 0; i < countof(parts); i++)
		judge_part(&parts[i], r->used, t);
}

/* The table of CLIENT TRACKING lies among the keys, so only its entries are known. */
static void
judge_tracking(const struct server *server, const struct memory_report *r, struct text *t)
{
	uint64_t tracked = tracking_totals(server->group).keys;
	if (r->data >= SMALL_INSTANCE && tracked > r->keys)
		text_add(t,
			 "CLIENT TRACKING remembers %lu keys, although only %lu exist. Lower "
			 "tracking-table-max-keys.\n",
			 tracked, r->keys);
}

static void
judge_whole(const struct server *server, const struct memory_report *r, struct text *t)
{
	const struct overdraft *overdraft = server->data->overdraft;
	uint64_t max = server->config.maxmemory;
	char size[MEMORY_HUMAN_MAX];
	if (r->used >= SMALL_INSTANCE && memory_ratio(r->peak, r->used) > PEAK_FACTOR)
		text_add(t,
			 "Peak memory was %.2f times the current usage. The node returns free "
			 "pages, but keeps hugepages.\n",
			 memory_ratio(r->peak, r->used));
	if (r->used >= SMALL_INSTANCE && memory_ratio(r->active, r->used) > HIGH_FRAGMENTATION)
		text_add(t,
			 "Fragmentation: %.2f bytes are allocated for each byte in use. The node "
			 "moves values by itself when it needs the pages.\n",
			 memory_ratio(r->active, r->used));
	if (max > 0 && above(r->used, r->not_evicted) > max)
		text_add(t, "Memory usage exceeds maxmemory. Raise it, delete keys, or choose a "
			    "maxmemory-policy that finds keys to evict.\n");
	if (overdraft != nullptr && atomic_load(&overdraft->used) > 0)
		text_add(t,
			 "The node's memory has run out, and %s of the overdraft are in use. Give "
			 "it more memory, or lower maxmemory.\n",
			 memory_human(atomic_load(&overdraft->used), size));
}

void
memory_doctor_write(struct server *server, struct text *t)
{
	struct memory_report r;
	memory_report(server->group, &r);
	judge_parts(server, &r, t);
	judge_tracking(server, &r, t);
	judge_whole(server, &r, t);
	if (t->len == 0 && r.used < SMALL_INSTANCE)
		text_add(t, "The dataset is too small for a memory analysis.\n");
	else if (t->len == 0)
		text_add(t, "No memory problems were found.\n");
}
