/* app/node/loop/aftermath.c - connects app/net/tcp/remains.h to the port, and writes the notice. */
#include "app/node/loop/aftermath.h"

#include <stdio.h>

#include <rte_malloc.h>
#include <rte_mbuf.h>

#include "app/data/repl/repl.h"
#include "app/db/exec/feed.h"
#include "app/net/port/inherit.h"
#include "app/net/tcp/remains.h"
#include "app/node/loop/node.h"

#define BURST 32

_Static_assert(NOTICE_LEN == STACK_NOTICE_LEN, "the stack carries the cluster's notice");

struct lcore_remains {
	struct remains_table table;
	const uint64_t *released; /* these two are NULL for the control lcore */
	const struct feed *feed;
};

struct aftermath {
	struct port *port;
	struct wire *wire;         /* NULL: the node is forgotten */
	const struct stack *stack; /* any one */
	const struct repl *repl;   /* NULL: there is no cluster, or the node is forgotten */
	struct notice_token token;
	uint16_t bus_port;
	unsigned lcore_count;
	struct lcore_remains lcores[MAIL_LCORES_MAX];
	struct rte_mempool *pool;
	struct inherited_port inherited;
	bool is_ready; /* as of the last flush() */
	uint16_t count;
	struct rte_mbuf *frames[BURST];
	struct remains remains;
};

struct aftermath *
aftermath_prepare(struct local_node *node)
{
	struct port *port = node->port;
	char name[RTE_MEMPOOL_NAMESIZE];
	struct aftermath *a = rte_zmalloc("aftermath", sizeof(*a), RTE_CACHE_LINE_SIZE);
	if (a == NULL)
		return NULL;
	snprintf(name, sizeof(name), "aftermath_%u", port->id);
	a->pool =
		rte_pktmbuf_pool_create(name, port->plan.tx_descriptors + 2u * BURST, 0, 0,
					RTE_PKTMBUF_HEADROOM + REMAINS_FRAME_MAX, port->socket_id);
	if (a->pool == NULL) {
		rte_free(a);
		return NULL;
	}
	a->port = port;
	a->wire = &node->wire;
	a->stack = node->data[0]->stack;
	remains_init(&a->remains, a->stack);
	if (node->cluster != NULL) {
		a->repl = node->repl;
		a->token = node->token;
		a->bus_port = node->wire.owners.bus_port;
		a->lcores[a->lcore_count++].table = remains_table_of(node->control_stack);
	}
	for (unsigned i = 0; i < node->data_count; i++) {
		struct data_lcore *d = node->data[i];
		a->lcores[a->lcore_count++] = (struct lcore_remains){
			remains_table_of(d->stack), &d->serve.released, server_feed(d->server)};
	}
	return a;
}

void
aftermath_forget_node(struct aftermath *a)
{
	remains_follow(&a->remains, a->stack);
	a->lcore_count = 0;
	a->repl = NULL;
	a->stack = NULL;
	a->wire = NULL;
}

void
aftermath_free(struct aftermath *a)
{
	if (a != NULL)
		rte_mempool_free(a->pool);
	rte_free(a);
}

/* ---- sending ---- */

/* Prefers a queue that no lcore was using. */
static void
take_port(struct aftermath *a)
{
	bool was_in_use = a->wire != NULL;
	uint16_t queue = 0;
	for (uint16_t q = 0; q < a->port->plan.queues && was_in_use; q++) {
		was_in_use = atomic_flag_test_and_set(&a->wire->queues[q].locked);
		queue = q;
	}
	a->inherited = inherit_port(a->port, queue, was_in_use);
}

static void
flush(struct aftermath *a)
{
	if (a->count > 0)
		inherit_send(&a->inherited, a->frames, a->count);
	a->count = 0;
	a->is_ready = inherit_is_ready(&a->inherited);
}

static void
send_frame(struct aftermath *a, const struct remains_frame *frame)
{
	struct rte_mbuf *m = a->is_ready ? rte_pktmbuf_alloc(a->pool) : NULL;
	if (m == NULL)
		return;
	memcpy(rte_pktmbuf_append(m, frame->len), frame->bytes, frame->len);
	a->frames[a->count++] = m;
	if (a->count == BURST)
		flush(a);
}

static void
reset(struct aftermath *a, bool peers)
{
	struct remains_frame resets[REMAINS_RESETS_MAX];
	flush(a);
	for (unsigned lcore = 0; lcore < a->lcore_count && a->is_ready; lcore++) {
		const struct remains_table *table = &a->lcores[lcore].table;
		for (uint32_t i = 0; i < table->count; i++) {
			unsigned count = remains_is_peer(table, i) == peers
						 ? remains_reset(&a->remains, table, i, resets)
						 : 0;
			for (unsigned r = 0; r < count; r++)
				send_frame(a, &resets[r]);
		}
		flush(a);
	}
}

/* ---- the notice ---- */

/* Returns the offset that a replica needs to have every write that a client was told of. Those of
 * earlier primaries lie before the start of our history. */
static uint64_t
acknowledged_offset(const struct aftermath *a)
{
	uint64_t end = stream_end(&a->repl->stream);
	uint64_t offset = a->repl->second_offset > 0 ? a->repl->second_offset - 1 : 0;
	for (const struct lcore_remains *l = a->lcores; l < a->lcores + a->lcore_count; l++) {
		if (l->released == NULL)
			continue;
		bool has_more = l->feed->len > 0 || l->feed->failed;
		offset = RTE_MAX(offset, RTE_MIN(*l->released, end + has_more));
	}
	return offset;
}

bool
aftermath_reset_peers(struct aftermath *a)
{
	if (a->stack != NULL)
		remains_follow(&a->remains, a->stack);
	if (a->repl != NULL && a->repl->role == REPL_PRIMARY) {
		struct notice notice =
			notice_sign(&a->token, repl_id_digest(a->repl), acknowledged_offset(a));
		notice_encode(&notice, a->remains.notice);
		a->remains.notice_port = a->bus_port;
	}
	take_port(a);
	reset(a, true);
	return a->remains.notice_port != 0;
}

const uint8_t *
aftermath_notice(const struct aftermath *a)
{
	return a->remains.notice_port != 0 ? a->remains.notice : NULL;
}

void
aftermath_reset_clients(struct aftermath *a)
{
	reset(a, false);
}

void
aftermath_reset_again(struct aftermath *a)
{
	reset(a, true);
	reset(a, false);
}

bool
aftermath_refuse(struct aftermath *a)
{
	struct rte_mbuf *received[BURST];
	struct remains_frame answer;
	bool any = false;
	flush(a);
	for (uint16_t q = 0; q < a->port->plan.queues && a->is_ready; q++) {
		uint16_t count = port_rx(a->port, q, received, BURST);
		for (uint16_t i = 0; i < count; i++)
			if (remains_answer(&a->remains, received[i], &answer))
				send_frame(a, &answer);
		flush(a);
		rte_pktmbuf_free_bulk(received, count);
		any |= count > 0;
	}
	return any;
}
