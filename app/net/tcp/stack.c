/* app/net/tcp/stack.c - life of a stack and of its connections: tables, lists, timers, TIME-WAIT.
 *
 * A connection is in at most one list of each kind: ready (events for the user) and dirty
 * (tcp_output() is to be asked). Its timer node is moved lazily: an acknowledgement that moves a
 * deadline back leaves the node where it is, and the node moves when the old slot fires. So the
 * wheel costs nothing per segment.
 */
#include <rte_errno.h>
#include <rte_malloc.h>

#include "app/net/tcp/chunk.h"
#include "app/net/tcp/stack_internal.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/prefetch.h"
#include "proto/inet/isn.h"
#include "proto/inet/neighbour_feed.h"

#define PORT_FIRST 32768u /* RFC 6056 leaves the range to us; as Linux's ip_local_port_range */

/* Keyed by multiplication into 128 bits (folded): an outsider cannot choose colliding tuples, and
 * it takes a handful of instructions. Rejected: CRC32C, whose collisions do not depend on the key;
 * siphash, whose rounds would be the larger part of a lookup. */
uint32_t
flow_hash(const struct stack *stack, const struct flow *key)
{
	const uint64_t *secret = stack->config.secret;
	uint64_t network = load_le64(key->remote.bytes), host = load_le64(key->remote.bytes + 8);
	uint64_t ports = load_le64((const uint8_t *)key + offsetof(struct flow, remote_port));
	unsigned __int128 product =
		(unsigned __int128)(host ^ secret[0]) *
		(((ports * 0x9e3779b97f4a7c15ull) ^ secret[1]) + network * secret[0]);
	return (uint32_t)((uint64_t)product ^ (uint64_t)(product >> 64));
}

static uint32_t
flows_wanted(const struct stack_config *config)
{
	return config->conn_max + config->time_wait_max + 64;
}

static uint32_t
recoveries_wanted(const struct stack_config *config)
{
	return config->conn_share / STACK_RECOVERIES_SHARE + STACK_RECOVERIES_MIN;
}

static size_t
heap_used(int socket_id)
{
	struct rte_malloc_socket_stats stats;
	return rte_malloc_get_socket_stats(socket_id, &stats) == 0 ? stats.heap_allocsz_bytes : 0;
}

static struct rte_hash *
flows_create(const char *name, const struct stack_config *config)
{
	struct rte_hash_parameters parameters = {
		.name = name,
		.entries = flows_wanted(config),
		.key_len = sizeof(struct flow),
		.socket_id = config->socket_id,
		.extra_flag = RTE_HASH_EXTRA_FLAGS_EXT_TABLE,
	};
	return rte_hash_create(&parameters);
}

static size_t
more_conns_size(const struct stack_config *config)
{
	return sizeof(struct conn) * (config->conn_max - config->conn_share);
}

static bool
places_create(struct stack *stack)
{
	struct stack_config *config = &stack->config;
	ASSERT(config->conn_share <= config->conn_max);
	if (config->conn_share == 0)
		config->conn_share = config->conn_max;
	if (more_conns_size(config) > 0 &&
	    (stack->more_conns = config->map(more_conns_size(config))) == NULL)
		return false;
	stack->conns = rte_zmalloc_socket("conns", sizeof(struct conn) * config->conn_share,
					  RTE_CACHE_LINE_SIZE, config->socket_id);
	return stack->conns != NULL;
}

/* Each connection may have a neighbour of its own, unless the IPv4 subnet is too small for that. */
static uint32_t
neighbours_wanted(const struct stack_config *config)
{
	const struct packet_host *host = &config->host;
	uint32_t most = host->address != 0 ? ~host->netmask : 0;
	if (config->feed != NULL || !address_is_none(host->ipv6))
		most = UINT32_MAX;
	return RTE_MIN(config->conn_share, most) + STACK_NEIGHBOURS_SPARE;
}

static bool
neighbours_create(struct stack *stack)
{
	const struct stack_config *config = &stack->config;
	uint32_t count = neighbours_wanted(config);
	stack->neighbours.entries = rte_malloc_socket(
		"neighbours", sizeof(struct neighbour) * count, 0, config->socket_id);
	stack->neighbour_queues = rte_zmalloc_socket(
		"neighbour_queues", sizeof(struct neighbour_queue) * count, 0, config->socket_id);
	if (stack->neighbours.entries == NULL || stack->neighbour_queues == NULL)
		return false;
	neighbour_cache_init(&stack->neighbours, stack->neighbours.entries, count,
			     config->secret[0]);
	return true;
}

void
stack_set_keepalive(struct stack *stack, uint32_t seconds)
{
	struct tcp_config *tcp = &stack->config.tcp;
	tcp->keepalive_us = (uint64_t)seconds * 1000000;
	tcp->keepalive_interval_us = tcp->keepalive_us / 3;
	tcp->keepalive_probes = 3;
	stack->ipv6_tcp = tcp_config_for_ipv6(tcp);
}

void
stack_config_addresses(struct stack_config *config, const uint8_t mac[6],
		       const struct networks *networks)
{
	const struct network *ipv4 = &networks->of[ADDRESS_IPV4];
	const struct network *ipv6 = &networks->of[ADDRESS_IPV6];
	memcpy(config->host.mac.bytes, mac, sizeof(config->host.mac.bytes));
	config->host.address = address_to_ipv4(ipv4->own);
	config->host.netmask = (uint32_t)(UINT64_MAX << (32 - ipv4->prefix));
	config->gateway = address_to_ipv4(ipv4->gateway);
	config->host.ipv6 = ipv6->own;
	config->host.ipv6_prefix = ipv6->prefix;
	config->ipv6_gateway = ipv6->gateway;
}

struct stack *
stack_create(const char *name, const struct stack_config *config)
{
	ASSERT(config->conn_max > 0);
	size_t recent = rte_align64pow2(
		RTE_MIN((uint64_t)config->conn_max * STACK_RECENT_PER_CONN, STACK_RECENT_MAX));
	struct stack *stack =
		rte_zmalloc_socket("stack", sizeof(*stack) + recent * sizeof(stack->recent[0]),
				   RTE_CACHE_LINE_SIZE, config->socket_id);
	if (stack == NULL)
		return NULL;
	stack->config = *config;
	stack->recent_mask = recent - 1;
	if (config->half_open_max == 0)
		stack->config.half_open_max = config->conn_max / 4;
	size_t before = heap_used(config->socket_id);
	stack->flows = flows_create(name, config);
	stack->flow_bytes =
		(uint32_t)((heap_used(config->socket_id) - before) / flows_wanted(config));
	bool has_places = places_create(stack);
	stack->time_waits =
		rte_zmalloc_socket("time_waits", sizeof(struct time_wait) * config->time_wait_max,
				   RTE_CACHE_LINE_SIZE, config->socket_id);
	uint32_t recoveries = recoveries_wanted(&stack->config);
	stack->recovery_memory =
		rte_malloc_socket("tcp_recoveries", sizeof(struct tcp_recovery) * recoveries,
				  RTE_CACHE_LINE_SIZE, config->socket_id);
	if (stack->flows == NULL || !has_places || stack->time_waits == NULL ||
	    stack->recovery_memory == NULL || !neighbours_create(stack) ||
	    !reassembly_init(&stack->reassembly, &stack->counters, config->socket_id)) {
		stack_destroy(stack);
		rte_errno = ENOMEM;
		return NULL;
	}
	tcp_recovery_pool_init(&stack->recovery_pool, stack->recovery_memory, recoveries);
	stack->config.tcp.recovery_pool = &stack->recovery_pool;
	stack->ipv6_tcp = tcp_config_for_ipv6(&stack->config.tcp);
	if (config->source_max > 0) {
		/* On a shared interface the kernel may bring as many connections again. */
		uint32_t most = config->conn_max * (config->feed != NULL ? 2 : 1);
		void *counts =
			rte_zmalloc_socket("sources", sources_size(most), 0, config->socket_id);
		if (counts == NULL) {
			stack_destroy(stack);
			rte_errno = ENOMEM;
			return NULL;
		}
		sources_init(&stack->sources, counts, most, config->source_max, config->secret[0]);
	}
	stack->share = CONN_DIRECT_MAX;
	TAILQ_INIT(&stack->ready);
	TAILQ_INIT(&stack->half_open_conns);
	TAILQ_INIT(&stack->orphans);
	STAILQ_INIT(&stack->dirty);
	layers_init(&stack->layers);
	pins_init(&stack->pins);
	STAILQ_INIT(&stack->free);
	wheel_init(&stack->wheel, 0);
	prng_seed(&stack->prng, config->seed);
	stack->long_mbufs_max = config->segmentation.mbufs_max;
	link_init(stack);
	return stack;
}

void
stack_destroy(struct stack *stack)
{
	for (uint32_t i = 0; i < stack->conns_touched; i++)
		if (stack_conn_at(stack, i)->flags & CONN_IN_USE)
			conn_drop_queues(stack_conn_at(stack, i));
	while (stack->control_count > 0) {
		rte_pktmbuf_free(stack->control[stack->control_first]);
		stack->control_first = (stack->control_first + 1) % STACK_CONTROL_MAX;
		stack->control_count--;
	}
	neighbour_drop_all(stack);
	rte_free(stack->neighbours.entries);
	rte_free(stack->neighbour_queues);
	reassembly_close(&stack->reassembly);
	pins_drop(&stack->pins);
	rte_hash_free(stack->flows);
	rte_free(stack->conns);
	if (stack->more_conns != NULL)
		stack->config.unmap(stack->more_conns, more_conns_size(&stack->config));
	rte_free(stack->time_waits);
	rte_free(stack->recovery_memory);
	rte_free(stack->sources.at);
	rte_free(stack);
}

/* ---- listeners ---- */

static struct listener *
listener_find(struct stack *stack, uint16_t port)
{
	for (unsigned i = 0; i < STACK_LISTENERS_MAX; i++)
		if (stack->listeners[i].port == port)
			return &stack->listeners[i];
	return NULL;
}

bool
stack_listen(struct stack *stack, uint16_t port, void *user)
{
	if (port == 0 || listener_find(stack, port) != NULL)
		return false;
	struct listener *l = listener_find(stack, 0);
	if (l == NULL)
		return false;
	*l = (struct listener){.port = port, .user = user};
	return true;
}

void
stack_unlisten(struct stack *stack, uint16_t port)
{
	struct listener *l = port != 0 ? listener_find(stack, port) : NULL;
	if (l != NULL)
		l->port = 0;
}

void
stack_bind(struct stack *stack, unsigned families)
{
	stack->unbound_families = (uint8_t)~families;
}

const struct listener *
stack_listener_at(const struct stack *stack, uint16_t port)
{
	for (unsigned i = 0; i < STACK_LISTENERS_MAX; i++)
		if (stack->listeners[i].port == port)
			return &stack->listeners[i];
	return NULL;
}

const struct listener *
stack_listener(const struct stack *stack, struct address remote, uint16_t port)
{
	if (port == 0 || (stack->unbound_families & 1u << address_family(remote)))
		return NULL;
	return stack_listener_at(stack, port);
}

/* ---- lists ---- */

static ALWAYS_INLINE void
add_events(struct conn_ready_list *list, struct conn *conn, uint8_t events)
{
	conn->head.events |= events;
	if (conn->flags & CONN_ON_READY)
		return;
	conn->flags |= CONN_ON_READY;
	TAILQ_INSERT_TAIL(list, conn, ready_link);
}

ALWAYS_INLINE void
stack_conn_ready(struct conn *conn, uint8_t events)
{
	if (likely((conn->flags & (CONN_RELEASED | CONN_LOWER)) == 0))
		add_events(&conn->stack->ready, conn, events);
	else if (conn->flags & CONN_LOWER)
		add_events(&conn->stack->layers.ready, conn, events);
}

ALWAYS_INLINE void
stack_conn_dirty(struct conn *conn)
{
	if (conn->flags & (CONN_ON_DIRTY | CONN_ENDED))
		return;
	conn->flags |= CONN_ON_DIRTY;
	struct conn_dirty_list *list = &conn->stack->dirty;
	if (likely((conn->flags & (CONN_URGENT | CONN_UPPER)) == 0)) {
		STAILQ_INSERT_TAIL(list, conn, dirty_link);
		return;
	}
	if (conn->flags & CONN_UPPER)
		list = &conn->stack->layers.dirty;
	if (conn->flags & CONN_URGENT)
		STAILQ_INSERT_HEAD(list, conn, dirty_link);
	else
		STAILQ_INSERT_TAIL(list, conn, dirty_link);
}

struct conn *
stack_next_ready(struct stack *stack)
{
	struct conn *conn = TAILQ_FIRST(&stack->ready);
	if (conn == NULL)
		return NULL;
	const struct conn *next = TAILQ_NEXT(conn, ready_link);
	if (next != NULL && unlikely(next->flags & CONN_UPPER))
		upper_prefetch_user(next);
	TAILQ_REMOVE(&stack->ready, conn, ready_link);
	conn->flags &= (uint16_t)~CONN_ON_READY;
	return conn;
}

void
conn_remind(struct conn *conn)
{
	stack_conn_ready(conn, 0);
}

void
stack_control_push(struct stack *stack, struct rte_mbuf *m)
{
	if (stack->control_count == STACK_CONTROL_MAX) {
		counter_add(&stack->counters.no_mbuf, 1);
		rte_pktmbuf_free(m);
		return;
	}
	uint32_t last = (stack->control_first + stack->control_count++) % STACK_CONTROL_MAX;
	stack->control[last] = m;
}

void
stack_control_send(struct stack *stack, const uint8_t *frame, uint16_t len)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(stack->config.control);
	if (m == NULL) {
		counter_add(&stack->counters.no_mbuf, 1);
		return;
	}
	memcpy(rte_pktmbuf_append(m, len), frame, len);
	stack_control_push(stack, m);
}

/* ---- connections ---- */

static void
count_conns(struct stack *stack, int change)
{
	atomic_store_explicit(&stack->conn_count, stack_conn_count(stack) + (uint32_t)change,
			      memory_order_relaxed);
}

void
stack_flow_key(const struct conn *conn, struct flow *key)
{
	*key = (struct flow){.remote = conn->head.remote_address,
			     .remote_port = conn->head.remote_port,
			     .local_port = conn->head.local_port,
			     .at_service = conn_is_at_service(conn)};
}

static void
remove_flow(struct stack *stack, const struct flow *key, uint32_t hash)
{
	const struct neighbour_feed *feed = stack->config.feed;
	rte_hash_del_key_with_hash(stack->flows, key, hash);
	if (feed != NULL)
		feed->remove_flow(feed->device, key);
}

static bool
add_flow(struct stack *stack, const struct flow *key, struct conn *conn)
{
	const struct neighbour_feed *feed = stack->config.feed;
	uint32_t hash = flow_hash(stack, key);
	if (rte_hash_add_key_with_hash_data(stack->flows, key, hash, conn) < 0)
		return false;
	if (feed == NULL || feed->add_flow(feed->device, key))
		return true;
	rte_hash_del_key_with_hash(stack->flows, key, hash);
	return false;
}

struct conn *
stack_conn_new(struct stack *stack, const struct flow *key, void *user)
{
	if (STAILQ_EMPTY(&stack->free) && stack->conns_touched < stack->config.conn_max) {
		struct conn *fresh = stack_conn_at(stack, stack->conns_touched++);
		STAILQ_INSERT_HEAD(&stack->free, fresh, dirty_link);
	}
	struct conn *conn = STAILQ_FIRST(&stack->free);
	if (conn == NULL || !add_flow(stack, key, conn)) {
		counter_add(&stack->counters.conn_full, 1);
		return NULL;
	}
	STAILQ_REMOVE_HEAD(&stack->free, dirty_link);
	memset(conn, 0, sizeof(*conn));
	conn->stack = stack;
	conn->flags = CONN_IN_USE | (key->at_service ? CONN_SERVICE : 0);
	stack->service_conns += key->at_service;
	conn->timer_at_us = TCP_NEVER;
	conn->neighbour_generation = stack->neighbours.generation - 1;
	conn->head = (struct conn_head){.user = user,
					.remote_address = key->remote,
					.remote_port = key->remote_port,
					.local_port = key->local_port};
	count_conns(stack, 1);
	stack_keep_room(stack);
	return conn;
}

static void
conn_free(struct conn *conn)
{
	struct stack *stack = conn->stack;
	if (conn->flags & CONN_ON_READY)
		TAILQ_REMOVE(&stack->ready, conn, ready_link);
	ASSERT((conn->flags & CONN_ON_DIRTY) == 0 && conn->timer_at_us == TCP_NEVER);
	conn_drop_queues(conn);
	stack_source_gone(conn);
	conn->flags = 0;
	STAILQ_INSERT_HEAD(&stack->free, conn, dirty_link);
	count_conns(stack, -1);
}

/* Called by stack_output(), when the connection is off the dirty list. stack_input() never frees a
 * connection, so the lookups for a whole burst stay valid. */
void
stack_conn_end(struct conn *conn, uint8_t reason)
{
	struct stack *stack = conn->stack;
	struct flow key;
	if (conn->flags & CONN_ENDED)
		return;
	conn->flags |= CONN_ENDED;
	conn->head.end = reason;
	if (conn_is_at_service(conn))
		service_conn_ended(conn);
	stack_conn_not_half_open(conn);
	if (conn->timer_at_us != TCP_NEVER) {
		wheel_cancel(&stack->wheel, &conn->timer);
		conn->timer_at_us = TCP_NEVER;
	}
	stack_flow_key(conn, &key);
	uint32_t hash = flow_hash(stack, &key);
	stack->recent[hash & stack->recent_mask].conn = 0;
	if (conn->tcp.state == TCP_TIME_WAIT)
		stack_time_wait_add(stack, conn);
	else
		remove_flow(stack, &key, hash);
	if (conn->flags & CONN_RELEASED) {
		TAILQ_REMOVE(&stack->orphans, conn, ready_link);
		conn_free(conn);
	} else {
		stack_conn_ready(conn, CONN_END);
	}
}

void
stack_conn_rearm(struct conn *conn)
{
	uint64_t at = tcp_next_at(&conn->tcp);
	if (at >= conn->timer_at_us)
		return; /* the node fires first and is moved then; TCP_NEVER is the largest */
	struct wheel *wheel = &conn->stack->wheel;
	if (conn->timer_at_us != TCP_NEVER)
		wheel_cancel(wheel, &conn->timer);
	conn->timer_at_us = at;
	wheel_add(wheel, &conn->timer, at);
}

/* True: replies to this port reach this lcore. */
static bool
port_is_ours(const struct stack *stack, const struct flow *key)
{
	struct address local = host_address_for(&stack->config.host, key->remote);
	const struct owner_map *owners = stack->config.owners;
	return owners == NULL || owner_of_flow(owners, key, local) == stack->config.self;
}

static uint16_t
port_choose(struct stack *stack, struct flow *key)
{
	const struct owner_map *owners = stack->config.owners;
	bool control = owners != NULL && stack->config.self == 0;
	uint32_t first = control ? OWNER_CONTROL_PORT : PORT_FIRST;
	uint32_t count = control ? 65536 - OWNER_CONTROL_PORT : OWNER_CONTROL_PORT - PORT_FIRST;
	for (unsigned i = 0; i < STACK_PORT_TRIES_MAX; i++) {
		/* RFC 6056 3.3.2. */
		key->local_port = (uint16_t)(first + prng_below(&stack->prng, count));
		if (listener_find(stack, key->local_port) == NULL && port_is_ours(stack, key) &&
		    rte_hash_lookup_with_hash(stack->flows, key, flow_hash(stack, key)) < 0)
			return key->local_port;
	}
	return 0;
}

/* To the kernel, 0.0.0.0 and :: mean this machine. */
static struct address
kernel_peer(struct address peer)
{
	if (address_equal(peer, address_from_ipv4(0)))
		return address_from_ipv4(0x7f000001);
	return address_is_none(peer) ? (struct address){.bytes[15] = 1} : peer;
}

struct conn *
stack_connect(struct stack *stack, struct address peer, uint16_t port, void *user, uint64_t now_us)
{
	struct flow key = {.remote = peer, .remote_port = port};
	if (stack_has_kernel(stack))
		return layers_connect(stack, kernel_peer(peer), port, user);
	if (!address_is_unicast(peer) ||
	    address_is_none(host_address_for(&stack->config.host, peer)) ||
	    port_choose(stack, &key) == 0)
		return NULL; /* MUST-46: no group or reserved address */
	struct conn *conn = stack_conn_new(stack, &key, user);
	if (conn == NULL)
		return NULL;
	tcp_seq iss = isn_generate(stack->config.secret, &key, now_us);
	tcp_open_active(&conn->tcp, stack_tcp_config(stack, &key), iss, now_us);
	tcp_set_ts_offset(&conn->tcp, isn_ts_offset(stack->config.secret, &key));
	stack_conn_dirty(conn);
	return conn;
}

void
conn_set_replicates(struct conn *conn)
{
	conn->flags |= CONN_REPLICATES;
}

void
conn_set_urgent(struct conn *conn)
{
	conn->flags |= CONN_URGENT;
}

void
conn_cork(struct conn *conn)
{
	conn->tx_cork = conn->tx_front + conn->tx_bytes;
	conn->flags |= CONN_CORKED;
}

void
conn_uncork(struct conn *conn)
{
	conn->flags &= (uint16_t)~CONN_CORKED;
	stack_conn_dirty(conn);
}

uint32_t
conn_position(const struct conn *conn)
{
	return conn->tx_front + conn->tx_bytes;
}

void
conn_uncork_to(struct conn *conn, uint32_t position)
{
	conn->tx_cork = position;
	stack_conn_dirty(conn);
}

void
conn_close(struct conn *conn, uint64_t now_us)
{
	conn->flags &= (uint16_t)~CONN_CORKED; /* the FIN follows the whole queue */
	if (conn->flags & CONN_UPPER) {
		upper_close(conn);
		return;
	}
	tcp_close(&conn->tcp, now_us);
	stack_conn_dirty(conn);
}

void
conn_abort(struct conn *conn)
{
	if (conn->flags & CONN_UPPER) {
		upper_abort(conn);
		return;
	}
	tcp_abort(&conn->tcp);
	stack_conn_dirty(conn);
}

void
conn_release(struct conn *conn, uint64_t now_us)
{
	conn->flags &= (uint16_t)~CONN_CORKED;
	conn->flags |= CONN_RELEASED;
	conn->head.user = NULL;
	if (conn->flags & CONN_UPPER) {
		upper_release(conn);
		return;
	}
	if (conn->flags & CONN_ENDED) {
		conn_free(conn);
		return;
	}
	if (conn->flags & CONN_ON_READY) {
		TAILQ_REMOVE(&conn->stack->ready, conn, ready_link);
		conn->flags &= (uint16_t)~CONN_ON_READY;
	}
	TAILQ_INSERT_TAIL(&conn->stack->orphans, conn, ready_link);
	/* RFC 9293 3.6.1, SHLD-3: the peer must learn that bytes nobody will read were lost. */
	if (conn->rx_bytes > 0)
		tcp_abort(&conn->tcp);
	tcp_close(&conn->tcp, now_us);
	tcp_orphan(&conn->tcp, now_us);
	stack_conn_dirty(conn);
}

void
stack_abort_all(struct stack *stack)
{
	for (uint32_t i = 0; i < stack->conns_touched; i++)
		if ((stack_conn_at(stack, i)->flags & (CONN_IN_USE | CONN_ENDED)) == CONN_IN_USE)
			conn_abort(stack_conn_at(stack, i));
	layers_abort_kernel(stack);
}

/* ---- TIME-WAIT ---- */

void
stack_time_wait_remove(struct stack *stack, struct time_wait *w)
{
	remove_flow(stack, &w->key, flow_hash(stack, &w->key));
	w->used = false;
	stack->time_wait_count--;
}

/* The entries are a ring in order of entering: the oldest makes room (ATTACKS.md 24). The entry
 * takes the connection's place in the flow table, whose data is overwritten. */
void
stack_time_wait_add(struct stack *stack, const struct conn *conn)
{
	uint32_t index = stack->time_wait_next;
	struct time_wait *w = &stack->time_waits[index];
	stack->time_wait_next = (index + 1) % stack->config.time_wait_max;
	if (w->used) {
		stack_time_wait_remove(stack, w);
		stack->time_wait_oldest = stack->time_wait_next;
	}
	if (stack->time_wait_count == 0)
		stack->time_wait_oldest = index;
	stack_flow_key(conn, &w->key);
	w->used = true;
	tcp_time_wait_from(&conn->tcp, stack->now_us, &w->tcp);
	stack->time_wait_count++;
	void *data = (void *)((uintptr_t)w | 1);
	int rc = rte_hash_add_key_with_hash_data(stack->flows, &w->key, flow_hash(stack, &w->key),
						 data);
	ASSERT(rc >= 0);
}

static void
time_wait_tick(struct stack *stack)
{
	for (unsigned i = 0; i < STACK_BURST_MAX && stack->time_wait_count > 0; i++) {
		struct time_wait *w = &stack->time_waits[stack->time_wait_oldest];
		if (w->used && w->tcp.until_us > stack->now_us)
			return; /* a repeated FIN may have extended it: those behind it wait, too */
		if (w->used)
			stack_time_wait_remove(stack, w);
		stack->time_wait_oldest =
			(stack->time_wait_oldest + 1) % stack->config.time_wait_max;
	}
}

static uint64_t
time_wait_next_at(const struct stack *stack)
{
	const struct time_wait *w = &stack->time_waits[stack->time_wait_oldest];
	if (stack->time_wait_count == 0)
		return UINT64_MAX;
	return w->used ? w->tcp.until_us : stack->now_us;
}

/* ---- time ---- */

static NOINLINE void
upkeep(struct stack *stack)
{
	link_tick(stack);
	neighbour_tick(stack);
	reassembly_expire(&stack->reassembly, stack->now_us);
	link_rearm(stack);
}

void
stack_tick(struct stack *stack, uint64_t now_us)
{
	struct wheel_node *node;
	stack->now_us = now_us;
	while ((node = wheel_advance(&stack->wheel, now_us)) != NULL) {
		struct conn *conn = (struct conn *)((char *)node - offsetof(struct conn, timer));
		prefetch_to_read(conn, conn + 1); /* for stack_output() */
		conn->timer_at_us = TCP_NEVER;
		stack_conn_dirty(conn);
	}
	layers_tick(stack);
	if (unlikely(service_is_due(stack)))
		stack_follow_service(stack);
	time_wait_tick(stack);
	if (unlikely(stack->upkeep_at_us <= now_us))
		upkeep(stack);
	pins_tick(&stack->pins);
	stack_relieve(stack);
}

uint64_t
stack_next_at(const struct stack *stack)
{
	if (!TAILQ_EMPTY(&stack->ready) || !STAILQ_EMPTY(&stack->dirty) || stack->control_count > 0)
		return stack->now_us;
	if (!TAILQ_EMPTY(&stack->layers.ready) || !STAILQ_EMPTY(&stack->layers.dirty))
		return stack->now_us;
	uint64_t at = wheel_next_at(&stack->wheel);
	uint64_t others[] = {time_wait_next_at(stack), stack->upkeep_at_us};
	for (unsigned i = 0; i < 2; i++)
		if (others[i] < at)
			at = others[i];
	const struct layer_provider *kernel = stack->layers.providers[LAYER_KERNEL];
	return kernel != NULL && kernel->turn_at_us != 0 ? RTE_MIN(at, kernel->turn_at_us) : at;
}

const struct stack_payload *
stack_payload(const struct stack *stack)
{
	return &stack->payload;
}

const struct stack_counters *
stack_counters(const struct stack *stack)
{
	return &stack->counters;
}

uint32_t
stack_conn_count(const struct stack *stack)
{
	return atomic_load_explicit(&stack->conn_count, memory_order_relaxed);
}

uint32_t
stack_conn_max(const struct stack *stack)
{
	return stack->config.conn_max;
}

bool
stack_segments(const struct stack *stack)
{
	const struct stack_segmentation *device = &stack->config.segmentation;
	return device->mbufs_max > 1 && (device->is_paused == NULL || !*device->is_paused);
}

uint32_t
stack_half_open(const struct stack *stack)
{
	return stack->half_open;
}

uint32_t
stack_conn_bytes(const struct stack *stack)
{
	return (uint32_t)sizeof(struct conn) + stack->flow_bytes;
}

uint32_t
stack_trouble_bytes(const struct stack *stack)
{
	return (uint32_t)(sizeof(struct tcp_recovery) * recoveries_wanted(&stack->config) /
			  stack->config.conn_share);
}

static uint32_t
list_bytes(struct rte_mbuf *m, bool send)
{
	uint32_t bytes = 0;
	for (; m != NULL; m = chunk_of(m)->next)
		bytes += send ? chunk_of(m)->len : m->data_len;
	return bytes;
}

static uint32_t
recent_count(const struct stack *stack)
{
	uint32_t count = 0;
#pragma GCC unroll 8 /* the simulators ask after every step */
	for (unsigned i = 0; i <= stack->recent_mask; i++)
		count += stack->recent[i].conn != 0;
	return count;
}

/* True: conn has the place of its flow in stack->recent. */
static bool
is_recent(const struct stack *stack, const struct conn *conn)
{
	struct flow key;
	stack_flow_key(conn, &key);
	const struct recent_flow *r = &stack->recent[flow_hash(stack, &key) & stack->recent_mask];
	return r->conn != 0 && r->conn == stack_conn_number(stack, conn) &&
	       memcmp(&key, &r->key, sizeof(key)) == 0;
}

void
stack_check(const struct stack *stack)
{
	uint32_t used = 0, half_open = 0, recent = 0;
	for (uint32_t i = 0; i < stack->conns_touched; i++) {
		const struct conn *conn = stack_conn_at(stack, i);
		if ((conn->flags & CONN_IN_USE) == 0)
			continue;
		used++;
		half_open += (conn->flags & CONN_HALF_OPEN) != 0;
		recent += (conn->flags & CONN_ENDED) == 0 && is_recent(stack, conn);
		tcp_check(&conn->tcp);
		ASSERT(list_bytes(conn->rx_first, false) == conn->rx_bytes);
		uint32_t queued = list_bytes(conn->tx_first, true);
		uint32_t front = conn->tx_first != NULL
					 ? conn->tx_front - chunk_of(conn->tx_first)->position
					 : 0;
		ASSERT(queued == conn->tx_bytes + front);
		/* What is outstanding has a timer, unless it is about to be looked at (tcp.h
		 * "No silent stall"). */
		if ((conn->flags & (CONN_ENDED | CONN_ON_DIRTY)) == 0)
			ASSERT(conn->timer_at_us <= tcp_next_at(&conn->tcp));
	}
	ASSERT(used == stack->conn_count);
	ASSERT(half_open == stack->half_open);
	ASSERT(recent == recent_count(stack)); /* there are no other entries */
}
