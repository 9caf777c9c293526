/* tests/fuzz/fuzz_nodes_file.c - a nodes.conf is refused, or gives a view that keeps every
 * invariant. The file that the node then writes loads, with the same nodes, slots and epochs. */
#include <stdlib.h>
#include <string.h>

#include "cluster/formats/nodes_file.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"
#include "tests/unit/cluster/view_check.h"

#define NODES_MAX 8

/* Returns a view that the caller frees, or NULL if the text is refused. */
static struct cluster *
load(struct span text)
{
	static const struct cluster_config config = {.port = 7000, .cport = 17000};
	void *memory = malloc(cluster_size(NODES_MAX));
	ASSERT(memory != NULL);
	struct cluster *c = cluster_format(memory, NODES_MAX, &config, 1, 1000);
	uint32_t line;
	if (nodes_file_read(c, text, &line) != NODES_FILE_OK) {
		free(memory);
		return NULL;
	}
	cluster_check(c);
	return c;
}

static void
check_same(const struct cluster *a, const struct cluster *b)
{
	ASSERT(a->durable.current_epoch == b->durable.current_epoch);
	ASSERT(a->durable.last_vote_epoch == b->durable.last_vote_epoch);
	ASSERT(a->node_count == b->node_count);
	for (uint32_t i = 0; i < a->high; i++) {
		const struct node *m = &a->nodes[i];
		uint32_t found = view_find(b, &m->id);
		ASSERT(found != NODE_NONE);
		const struct node *n = &b->nodes[found];
		ASSERT(strcmp(m->ip, n->ip) == 0);
		ASSERT(strcmp(m->hostname, n->hostname) == 0);
		ASSERT(m->port == n->port && m->cport == n->cport);
		ASSERT(node_is_replica(m) == node_is_replica(n));
		ASSERT(memcmp(&m->slots, &n->slots, sizeof(m->slots)) == 0);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct cluster_facts facts = {.now_ms = 5000, .unix_ms = 1700000000000};
	struct cluster *c = load((struct span){data, size});
	if (c == NULL)
		return 0;
	size_t len = nodes_file_write(c, &facts, NULL, 0);
	uint8_t *text = malloc(len);
	ASSERT(text != NULL);
	size_t written = nodes_file_write(c, &facts, text, len);
	ASSERT(written == len);
	struct cluster *again = load((struct span){text, len});
	ASSERT(again != NULL);
	check_same(c, again);
	free(again);
	free(text);
	free(c);
	return 0;
}
