/* app/node/keeper/keeper_steps.c - the steps after a node's end, their timing, and the notice. */
#include "app/node/keeper/keeper_steps.h"

#include <stdio.h>
#include <sys/socket.h>

#include <rte_malloc.h>
#include <rte_mbuf.h>

#include "app/data/repl/repl.h"
#include "app/db/exec/feed.h"
#include "app/net/kernel/shared_address.h"
#include "app/net/port/inherit.h"
#include "app/net/tcp/final_resets.h"
#include "app/node/cluster/notice_calls.h"
#include "app/node/cluster/notice_socket.h"
#include "app/node/keeper/last_address.h"
#include "app/node/keeper/last_streams.h"
#include "app/node/loop/node.h"
#include "app/node/service_address/service.h"

#define BURST 32

/* Clients are reset after the election, so that their first question about slots finds its
 * winner. */
#define ELECTION_US 20000
/* Resets are repeated after intervals that double, as a kernel repeats its FIN. */
#define PEERS_AGAIN_US   5000
#define CLIENTS_AGAIN_US 200000
/* The default time of refusals after an orderly stop, and with inherit_is_brief(). */
#define BRIEF_US         2000000
#define STALL_US         10000000 /* a stream without progress is given up */
#define HURRIED_STALL_US 250000   /* the same while a new node waits, */
#define HURRIED_US       2000000  /* which it does for at most so long */
#define SENDING_REST_US  50
#define REST_US          500
#define IDLE_REST_US     5000
#define SENDING_US       5000 /* after a stream's last segment, rests are short for so long */

static_assert(NOTICE_LEN == STACK_NOTICE_LEN, "the stack carries the cluster's notice");

struct lcore_conns {
	struct final_resets_table table;
	struct socket_table *sockets; /* NULL unless the kernel carries TCP */
	const uint64_t *released;     /* these three are NULL for the control lcore */
	const struct feed *feed;
	const struct repl_lcore *repl;
};

struct keeper_steps {
	struct port *port;
	struct wire *wire;         /* NULL: the node is forgotten */
	const struct stack *stack; /* any one */
	const struct repl *repl;   /* NULL: there is no cluster, or the node is forgotten */
	struct notice_token token;
	struct notice_calls *calls; /* NULL unless the kernel carries a bus */
	uint16_t bus_port;
	unsigned lcore_count;
	struct lcore_conns lcores[MAIL_LCORES_MAX];
	struct rte_mempool *pool;
	struct inherited_port inherited;
	bool is_ready; /* as of the last flush() */
	uint16_t count;
	struct rte_mbuf *frames[BURST];
	struct final_resets final;
	const struct clock *clock;
	uint64_t begun_us, now_us; /* of the clock */
	/* These count from begun_us. Streams may outlast the refusals. */
	uint64_t refuse_us, brief_us, limit_us, peers_at_us, clients_at_us, sent_at_us;
	uint64_t stall_us;
	bool has_reset_clients;
	struct last_streams streams;
	const struct service_shared *service; /* NULL: there is none, or the node is forgotten */
	struct shared_address *shared;        /* likewise, and if the node has a DPDK port */
	struct last_address address;
};

static struct socket_table *
sockets_of(const struct local_node *node, unsigned lcore)
{
	struct kernel_conns *conns = node->listeners.kernel.conns[lcore];
	return node->port->uses_kernel && conns != NULL ? kernel_conns_table(conns) : NULL;
}

static void
note_node(struct keeper_steps *a, struct local_node *node)
{
	a->port = node->port;
	a->clock = &node->clock;
	a->wire = &node->wire;
	a->stack = node->data[0]->stack;
	final_resets_init(&a->final, a->stack);
	if (node->address_service != NULL) {
		a->service = address_service_shared(node->address_service);
		a->shared = address_service_kernel(node->address_service);
	}
	if (node->cluster != NULL) {
		a->repl = node->repl;
		a->token = node->token;
		a->calls = node->port->uses_kernel ? notice_calls_of(node->cluster) : NULL;
		a->bus_port = node->wire.owners.bus_port;
		a->lcores[a->lcore_count++] =
			(struct lcore_conns){.table = final_resets_table_of(node->control_stack),
					     .sockets = sockets_of(node, 0)};
	}
	for (unsigned i = 0; i < node->data_count; i++) {
		struct data_lcore *d = node->data[i];
		a->lcores[a->lcore_count++] = (struct lcore_conns){
			final_resets_table_of(d->stack), sockets_of(node, i + 1),
			&d->serve.cork.released, server_feed(d->server), &d->repl};
	}
}

/* A driver may free a sent mbuf only when its ring is full, and each member of a bond has one. */
struct keeper_steps *
keeper_steps_prepare(struct local_node *node)
{
	const struct port *port = node->port;
	unsigned rings = RTE_MAX(port->bond.count, 1u);
	char name[RTE_MEMPOOL_NAMESIZE];
	struct keeper_steps *a = rte_zmalloc("keeper", sizeof(*a), RTE_CACHE_LINE_SIZE);
	if (a == NULL)
		return NULL;
	snprintf(name, sizeof(name), "keeper_%u", port->id);
	a->pool =
		rte_pktmbuf_pool_create(name, rings * port->plan.tx_descriptors + 2u * BURST, 0, 0,
					RTE_PKTMBUF_HEADROOM + FINAL_FRAME_MAX, port->socket_id);
	if (a->pool == NULL) {
		rte_free(a);
		return NULL;
	}
	note_node(a, node);
	a->limit_us = node->config->keeper_timeout_ms * UINT64_C(1000);
	a->brief_us = config_is_given(node->config, "keeper-timeout") ? a->limit_us : BRIEF_US;
	a->refuse_us = inherit_is_brief(port) ? a->brief_us : a->limit_us;
	a->stall_us = STALL_US;
	return a;
}

/* Takes over what the node has changed since its start. */
static void
follow_node(struct keeper_steps *a)
{
	final_resets_follow(&a->final, a->stack);
	if (a->service != NULL)
		a->address.mode = atomic_load(&a->service->mode);
}

void
keeper_steps_forget_node(struct keeper_steps *a)
{
	follow_node(a);
	a->service = NULL;
	a->shared = NULL;
	if (a->begun_us == 0)
		a->refuse_us = a->brief_us;
	a->lcore_count = 0;
	a->repl = NULL;
	a->calls = NULL;
	a->stack = NULL;
	a->wire = NULL;
}

void
keeper_steps_free(struct keeper_steps *a)
{
	if (a != NULL)
		rte_mempool_free(a->pool);
	rte_free(a);
}

/* ---- sending ---- */

/* Prefers a queue that no lcore was using. */
static void
take_port(struct keeper_steps *a)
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
flush(struct keeper_steps *a)
{
	if (a->count > 0)
		inherit_send(&a->inherited, a->frames, a->count);
	a->count = 0;
	a->is_ready = inherit_is_ready(&a->inherited);
}

static void
send_frame(void *steps, const struct final_frame *frame)
{
	struct keeper_steps *a = steps;
	struct rte_mbuf *m = a->is_ready ? rte_pktmbuf_alloc(a->pool) : NULL;
	if (m == NULL)
		return;
	memcpy(rte_pktmbuf_append(m, frame->len), frame->bytes, frame->len);
	a->frames[a->count++] = m;
	if (a->count == BURST)
		flush(a);
}

/* ---- resets ---- */

static void
reset_table(struct keeper_steps *a, const struct final_resets_table *table, bool peers)
{
	struct final_frame resets[FINAL_RESETS_MAX];
	flush(a);
	uint32_t used = RTE_MIN(table->count + table->more_count, *table->touched);
	for (uint32_t i = 0; i < used && a->is_ready; i++) {
		if (final_resets_is_peer(table, i) != peers ||
		    (!peers && last_address_yields(&a->address) &&
		     conn_is_at_service(final_resets_conn(table, i))))
			continue;
		const struct final_resets_table one = {
			.conns = last_streams_current(&a->streams, final_resets_conn(table, i)),
			.count = 1,
			.is_bus = table->is_bus};
		unsigned count =
			one.conns != NULL ? final_resets_of(&a->final, &one, 0, resets) : 0;
		for (unsigned r = 0; r < count; r++)
			send_frame(a, &resets[r]);
	}
	flush(a);
}

/* A socket that has sent the notice stays open, so that it can repeat it. */
static void
reset_kernel_bus(const struct keeper_steps *a, const struct socket_table *bus)
{
	for (uint32_t i = 0; i < bus->place_count; i++) {
		int fd = bus->places[i].fd;
		if (fd > 0 && !notice_socket_send(fd, a->final.notice))
			shutdown(fd, SHUT_RDWR);
	}
}

static void
reset_lcore(struct keeper_steps *a, const struct lcore_conns *l, bool peers)
{
	reset_table(a, &l->table, peers);
	if (l->sockets == NULL)
		return;
	if (a->shared != NULL && !l->table.is_bus)
		shared_address_withdraw(a->shared);
	socket_table_close_listeners(l->sockets);
	if (!peers && !last_address_yields(&a->address))
		socket_table_reset_at_service(l->sockets);
	if (!l->table.is_bus)
		socket_table_close_sockets(l->sockets, peers);
	else if (peers)
		reset_kernel_bus(a, l->sockets);
}

static void
reset(struct keeper_steps *a, bool peers)
{
	for (unsigned i = 0; i < a->lcore_count; i++)
		reset_lcore(a, &a->lcores[i], peers);
}

/* ---- the notice ---- */

/* Returns the offset that a replica needs to have every write that a client was told of. Those of
 * earlier primaries lie before the start of our history. */
static uint64_t
acknowledged_offset(const struct keeper_steps *a)
{
	uint64_t end = stream_end(&a->repl->stream);
	if (group_has(a->repl->group, STOP_OWES_HISTORY))
		return end;
	uint64_t offset = a->repl->second_offset > 0 ? a->repl->second_offset - 1 : 0;
	for (const struct lcore_conns *l = a->lcores; l < a->lcores + a->lcore_count; l++) {
		if (l->released == NULL)
			continue;
		bool has_more = l->feed->len > 0 || l->feed->failed;
		offset = RTE_MAX(offset, RTE_MIN(*l->released, end + has_more));
	}
	return offset;
}

/* A replica has a notice too, because others may know of its election before its data lcores do.
 * It has acknowledged no write. */
static void
write_notice(struct keeper_steps *a)
{
	bool is_primary = !node_follows(a->repl->group);
	struct notice notice = notice_sign(&a->token, repl_id_digest(a->repl),
					   is_primary ? acknowledged_offset(a) : 0);
	notice_encode(&notice, a->final.notice);
	a->final.notice_port = a->bus_port;
	a->clients_at_us = is_primary ? ELECTION_US : 0;
}

/* ---- turns ---- */

/* Until the clients are reset, a refusal would reset those that send. */
static bool
takes_segment(void *steps, const struct packet *packet)
{
	struct keeper_steps *a = steps;
	return last_streams_input(&a->streams, packet, a->now_us) ||
	       last_address_takes(&a->address, packet) ||
	       (!a->has_reset_clients && packet->destination_port != a->bus_port &&
		(packet->segment.flags & TCP_SYN) == 0);
}

static void
hears_of_address(void *steps, const struct service_heard *heard)
{
	struct keeper_steps *a = steps;
	last_address_hear(&a->address, heard, a->now_us);
}

/* The clients at the service address are reset with all others, but not before their time. */
static void
follow_address(struct keeper_steps *a, uint64_t us)
{
	struct final_frame tickle;
	if (last_address_ends_clients(&a->address, a->now_us, us >= a->refuse_us))
		a->clients_at_us = us;
	while (last_address_tickle(&a->address, &a->final.host, &tickle)) {
		if (a->shared != NULL)
			shared_address_send(a->shared, (struct span){tickle.bytes, tickle.len});
		else
			send_frame(a, &tickle);
	}
}

/* The bus comes first, so that a fault in a stream cannot keep the notice back. */
static void
begin(struct keeper_steps *a)
{
	a->begun_us = a->now_us;
	a->peers_at_us = PEERS_AGAIN_US;
	a->final.takes = takes_segment;
	a->final.hears = hears_of_address;
	a->final.owner = a->streams.owner = a;
	a->streams.final = &a->final;
	a->streams.send = send_frame;
	if (a->stack != NULL)
		follow_node(a);
	last_address_begin(&a->address, a->now_us);
	if (a->repl != NULL)
		write_notice(a);
	if (a->calls != NULL) {
		notice_calls_connect(a->calls);
		notice_calls_send(a->calls, a->final.notice);
	}
	take_port(a);
	flush(a);
	for (const struct lcore_conns *l = a->lcores; l < a->lcores + a->lcore_count; l++) {
		if (l->repl != NULL)
			last_streams_add(&a->streams, l->repl, l->sockets, a->now_us);
		last_streams_turn(&a->streams, a->now_us, a->stall_us);
		reset_lcore(a, l, true);
	}
}

static bool
receive_for_address(struct keeper_steps *a)
{
	struct service_heard heard;
	struct packet syn;
	for (unsigned i = 0; i < BURST; i++) {
		enum shared_input input = shared_address_receive(a->shared, &heard, &syn);
		if (input == SHARED_NOTHING)
			return i > 0;
		if (input == SHARED_HEARD)
			hears_of_address(a, &heard);
		else if (input == SHARED_SYN && !last_address_takes(&a->address, &syn))
			shared_address_refuse(a->shared, &syn);
	}
	return true;
}

/* Polls each queue once, and returns whether anything had arrived. */
static bool
receive(struct keeper_steps *a)
{
	struct rte_mbuf *received[BURST];
	struct final_frame answer;
	bool any = a->shared != NULL && receive_for_address(a);
	for (uint16_t q = 0; q < a->port->plan.queues && a->is_ready; q++) {
		uint16_t count = port_rx(a->port, q, received, BURST);
		for (uint16_t i = 0; i < count; i++)
			if (final_resets_answer(&a->final, received[i], &answer))
				send_frame(a, &answer);
		flush(a);
		rte_pktmbuf_free_bulk(received, count);
		any |= count > 0;
	}
	return any;
}

static void
reset_if_due(struct keeper_steps *a, uint64_t us)
{
	if (us >= a->peers_at_us) {
		a->peers_at_us = 2 * us + PEERS_AGAIN_US;
		reset(a, true);
	}
	if (us >= a->clients_at_us) {
		a->clients_at_us = 2 * us + CLIENTS_AGAIN_US;
		a->has_reset_clients = true;
		reset(a, false);
	}
}

uint32_t
keeper_steps_turn(struct keeper_steps *a)
{
	a->now_us = clock_now_us(a->clock);
	if (a->begun_us == 0)
		begin(a);
	uint64_t us = a->now_us - a->begun_us;
	if (a->calls != NULL)
		notice_calls_send(a->calls, a->final.notice);
	bool has_received = receive(a);
	if (a->final.is_replaced)
		keeper_steps_hurry(a);
	follow_address(a, us);
	reset_if_due(a, us);
	bool has_sent =
		last_streams_turn(&a->streams, a->now_us, us < a->limit_us ? a->stall_us : 0);
	flush(a);
	if (us >= a->refuse_us && a->has_reset_clients && a->streams.open_count == 0)
		return KEEPER_STEPS_OVER;
	if (has_sent)
		a->sent_at_us = us;
	if (has_received || has_sent)
		return 0;
	if (a->streams.open_count > 0)
		return us < a->sent_at_us + SENDING_US ? SENDING_REST_US : REST_US;
	return us < BRIEF_US ? REST_US : IDLE_REST_US;
}

void
keeper_steps_hurry(struct keeper_steps *a)
{
	if (a->stall_us == HURRIED_STALL_US)
		return;
	last_streams_hurry(&a->streams, a->now_us);
	a->refuse_us = 0;
	a->stall_us = HURRIED_STALL_US;
	a->limit_us = RTE_MIN(a->limit_us, a->now_us - a->begun_us + HURRIED_US);
}

struct last_streams *
keeper_steps_streams(struct keeper_steps *a)
{
	return &a->streams;
}

bool
keeper_steps_has_reset_clients(const struct keeper_steps *a)
{
	return a->has_reset_clients;
}
