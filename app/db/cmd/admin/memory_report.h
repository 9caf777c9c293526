/* app/db/cmd/admin/memory_report.h - what the node's memory holds, for INFO memory and MEMORY
 * STATS.
 *
 *     system            all of EAL's memory, or the machine's if the node grows
 *       active          pages of the allocator that hold something
 *         used          what is allocated in them
 *           data        keys and values; the rest is buffers of clients and of the server
 *       the rest        free pages, packets, connections, the replication stream
 *
 * A node of a fixed size may have all its pages from the start, so its resident size says nothing
 * about fragmentation.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/exec/hooks.h"

struct server;
struct server_group;
struct text;

struct memory_report { /* bytes of all lcores, and counts */
	uint64_t used, peak, startup, data, active, resident;
	uint64_t fragmented;  /* what mem_fragmentation_ratio compares with used */
	uint64_t not_evicted; /* of used: snapshots, Lua and the replication stream */
	uint64_t clients;     /* buffers of what serves clients */
	uint64_t keys, sessions;
	uint64_t moving;                /* lcores that move values: defrag.h */
	uint64_t vm_eval, vm_functions; /* interpreters of scripts, and of functions */
	struct node_memory node;
};

/* Adds a server's figures to r, which starts zeroed. Call on its lcore or inside a barrier. */
void memory_report_add(struct memory_report *r, const struct server *server);
/* Computes the fields that follow from the sums. Call it when all servers have been added. */
void memory_report_end(struct memory_report *r, struct server_group *group);
/* Makes the complete report of all servers. Call it inside a barrier. */
void memory_report(struct server_group *group, struct memory_report *out);
static inline double
memory_ratio(uint64_t a, uint64_t b)
{
	return b > 0 ? (double)a / (double)b : 0;
}
/* memory_human() formats a size as Redis does: "1.05M". */
#define MEMORY_HUMAN_MAX 32
const char *memory_human(uint64_t bytes, char text[MEMORY_HUMAN_MAX]);
/* Appends the lines of INFO memory. */
void memory_report_info(const struct server *server, const struct memory_report *r, struct text *t);
