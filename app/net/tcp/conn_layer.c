/* app/net/tcp/conn_layer.c - the two connections of a layer, and their events.
 *
 * An upper connection is not in the stack's array or flow table. It comes from the provider's
 * allocator, so a node without layers has no memory for them. The lower one has the layer as its
 * user. Rejected: encrypting within one connection's queues. Positions in them would then mean
 * different things to TCP and to the user, and every reader and writer would need a test for it.
 */
#include "app/net/tcp/conn_layer.h"

#include <string.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/stack_internal.h"
#include "proto/base/assert.h"
#include "proto/base/prefetch.h"

/* Bytes that a layer keeps ready for TCP. It limits the work for one connection in a turn. */
#define AHEAD_MAX        (64u * 1024)
#define STREAM_AHEAD_MAX (4u << 20) /* the largest send buffer of Linux, by default */
#define SCARCE_AHEAD_MAX 4096u /* while mbufs are scarce, so that slow readers hold one record */

#define OVERDUE_CHECK_US 1000000

struct upper {
	struct conn conn;     /* first, so that a pointer to it can be cast */
	struct address local; /* with CONN_KERNEL */
	void *memory;         /* the allocator does not align to cache lines */
};

/* A layer is prefetched while the cipher works for those before it. The processor would drop
 * many prefetches of a whole burst, and wait for the others. */
#define LAYERS_AHEAD 2u

#define UPPER_SIZE (sizeof(struct upper) + alignof(struct upper))

static struct layer *
layer_of(const struct conn *upper)
{
	DASSERT(upper->flags & CONN_UPPER);
	return upper->layer;
}

void
conn_hold_ack(struct conn *conn, uint64_t at_us)
{
	if (conn_is_kernel(conn) || conn_sendable(conn) == conn->tx_bytes)
		return;
	struct conn *lower = conn->flags & CONN_UPPER ? layer_of(conn)->lower : conn;
	if (lower != NULL && conn_sendable(lower) == 0 && lower->tcp.ack_at_us < at_us)
		lower->tcp.ack_at_us = at_us;
}

bool
conn_is_kernel(const struct conn *conn)
{
	return (conn->flags & CONN_KERNEL) != 0;
}

void
conn_set_prompt(struct conn *conn)
{
	while ((conn->flags & CONN_UPPER) && layer_of(conn)->lower != NULL)
		conn = layer_of(conn)->lower;
	tcp_set_prompt(&conn->tcp);
	if (conn->flags & CONN_UPPER)
		layer_remind(layer_of(conn));
}

bool
conn_is_at_service(const struct conn *conn)
{
	return (conn->flags & CONN_SERVICE) != 0;
}

uint32_t
conn_unacknowledged(const struct conn *conn)
{
	if ((conn->flags & CONN_UPPER) == 0 || layer_of(conn)->ended)
		return conn->tx_bytes;
	const struct layer *layer = layer_of(conn);
	return conn->tx_bytes - layer->taken +
	       (layer->lower != NULL ? conn_unacknowledged(layer->lower)
				     : layer->provider->unacknowledged(layer));
}

bool
conn_is_acknowledged(const struct conn *conn)
{
	if (conn->tx_bytes > 0 || (conn->flags & CONN_UPPER) == 0)
		return conn->tx_bytes == 0;
	const struct layer *layer = layer_of(conn);
	if (layer->ended)
		return false;
	return layer->lower != NULL ? conn_is_acknowledged(layer->lower)
				    : layer->provider->unacknowledged(layer) == 0;
}

struct address
conn_local_address(const struct conn *conn)
{
	if (conn_is_kernel(conn))
		return ((const struct upper *)conn)->local;
	const struct packet_host host =
		host_at(&conn->stack->config.host, conn_is_at_service(conn));
	return host_address_for(&host, conn->head.remote_address);
}

/* ---- life ---- */

bool
layer_open(struct layer *layer, struct layer_provider *provider, struct conn *lower)
{
	struct stack *stack = provider->stack;
	void *memory = provider->allocator->alloc(provider->allocator, UPPER_SIZE);
	if (memory == NULL)
		return false;
	struct upper *upper = RTE_PTR_ALIGN_CEIL(memory, alignof(struct upper));
	*upper = (struct upper){.conn.layer = layer, .memory = memory};
	*layer = (struct layer){.provider = provider,
				.upper = &upper->conn,
				.lower = lower,
				.deadline_us = UINT64_MAX};
	LIST_INSERT_HEAD(&provider->layers, layer, link);
	provider->open_count++;

	struct conn *conn = &upper->conn;
	conn->stack = stack;
	conn->flags = CONN_IN_USE | CONN_UPPER;
	conn->timer_at_us = TCP_NEVER;
	/* Its chunks are not segments, so they may fill their mbufs. */
	conn->tcp.snd_mss =
		(uint16_t)(rte_pktmbuf_data_room_size(stack->config.pool) - CHUNK_PAYLOAD_OFFSET);
	if (lower == NULL || conn_is_kernel(lower))
		conn->flags |= CONN_KERNEL;
	if (lower != NULL) {
		conn->flags |= lower->flags & CONN_SERVICE;
		conn->head = lower->head;
		conn->head.transport = TRANSPORT_TLS;
		upper->local = conn_local_address(lower);
		lower->head.user = layer;
		lower->flags |= CONN_LOWER;
	}
	return true;
}

/* An outgoing connection gets its address only after TLS has been put on it. */
void
layer_set_local(struct layer *layer, struct address address, uint16_t port)
{
	struct conn *conn = layer->upper;
	((struct upper *)conn)->local = address;
	conn->head.local_port = port;
	if (conn->flags & CONN_LOWER) {
		conn = ((struct layer *)conn->head.user)->upper;
		((struct upper *)conn)->local = address;
		conn->head.local_port = port;
	}
}

static void
set_timer(struct layer *layer, uint64_t in_us)
{
	struct conn *upper = layer->upper;
	struct stack *stack = upper->stack;
	if (upper->timer_at_us != TCP_NEVER)
		wheel_cancel(&stack->wheel, &upper->timer);
	layer->deadline_us = in_us == UINT64_MAX ? UINT64_MAX : stack->now_us + in_us;
	upper->timer_at_us = layer->deadline_us;
	if (upper->timer_at_us != TCP_NEVER)
		wheel_add(&stack->wheel, &upper->timer, upper->timer_at_us);
}

void
layer_set_deadline(struct layer *layer, uint64_t in_us)
{
	if (!layer->closing)
		set_timer(layer, in_us);
}

uint64_t
layer_now(const struct layer *layer)
{
	return layer->provider->stack->now_us;
}

uint64_t
layer_time_left(const struct layer *layer)
{
	uint64_t now_us = layer_now(layer);
	if (layer->deadline_us == UINT64_MAX)
		return UINT64_MAX;
	return layer->deadline_us > now_us ? layer->deadline_us - now_us : 0;
}

static void
leave_list(struct conn_ready_list *list, struct conn *conn)
{
	if (conn->flags & CONN_ON_READY)
		TAILQ_REMOVE(list, conn, ready_link);
	conn->flags &= (uint16_t)~CONN_ON_READY;
}

static void
release_lower(struct conn *lower)
{
	leave_list(&lower->stack->layers.ready, lower);
	lower->flags &= (uint16_t)~CONN_LOWER;
	conn_consume(lower, conn_unread(lower)); /* or a RST would overtake the last record */
	conn_release(lower, lower->stack->now_us);
}

void
layer_end(struct layer *layer, uint8_t reason)
{
	if (layer->ended)
		return;
	layer->ended = true;
	layer->provider->open_count--;
	set_timer(layer, UINT64_MAX);
	stack_source_gone(layer->upper);
	if (layer->provider->end != NULL)
		layer->provider->end(layer);
	if (layer->lower != NULL)
		release_lower(layer->lower);
	layer->lower = NULL;
	layer->upper->head.end = reason;
	if (layer->has_user)
		layer_raise(layer, CONN_END);
	layer_remind(layer);
}

void
layer_abort(struct layer *layer)
{
	layer->aborted |= !layer->ended;
	if (layer->lower != NULL)
		conn_abort(layer->lower);
	layer_end(layer, TCP_EVENT_CLOSED);
}

/* The upper connection must be in no list. */
static void
finish(struct layer *layer)
{
	struct allocator *a = layer->provider->allocator;
	conn_drop_queues(layer->upper);
	a->release(a, ((struct upper *)layer->upper)->memory, UPPER_SIZE);
	layer->upper = NULL;
	LIST_REMOVE(layer, link);
	layer->provider->finish(layer);
}

/* ---- towards the user ---- */

void
layer_raise(struct layer *layer, uint8_t events)
{
	layer->has_user |= (events & CONN_ACCEPTED) != 0;
	stack_conn_ready(layer->upper, events);
}

void
layer_remind(struct layer *layer)
{
	stack_conn_dirty(layer->upper);
}

uint32_t
layer_unread(const struct layer *layer)
{
	return conn_backlog(layer->upper);
}

bool
layer_replicates(const struct layer *layer)
{
	return (layer->upper->flags & CONN_REPLICATES) != 0;
}

bool
layer_is_prompt(const struct layer *layer)
{
	return layer->upper->tcp.is_prompt;
}

bool
layer_deliver(struct layer *layer, struct span bytes)
{
	if (!layer->has_user)
		return true;
	if (layer->lower == NULL) {
		struct stack_payload *payload = &layer->upper->stack->payload;
		payload->in += bytes.len;
		payload->replica_in += layer_replicates(layer) ? bytes.len : 0;
		payload->reads++;
	}
	layer_raise(layer, CONN_READABLE);
	layer_remind(layer); /* unread bytes shrink the lower receive window */
	return conn_receive(layer->upper, bytes);
}

void
conn_set_target(struct conn *conn, uint8_t *bytes, size_t size, size_t *filled)
{
	if ((conn->flags & CONN_UPPER) == 0)
		return;
	conn->layer->target = bytes;
	conn->layer->target_size = size;
	conn->layer->target_filled = filled;
	conn->layer->had_target |= size > 0;
}

struct iovec
layer_target(const struct layer *layer)
{
	if (layer->target_size == 0 || !layer->has_user || layer->upper->rx_bytes > 0)
		return (struct iovec){NULL, 0};
	size_t filled = *layer->target_filled;
	return (struct iovec){layer->target + filled, layer->target_size - filled};
}

bool
layer_deliver_behind(struct layer *layer, size_t in_target, struct span bytes)
{
	if (in_target > 0) {
		*layer->target_filled += in_target;
		layer->upper->stack->payload.in += in_target;
	}
	return layer_deliver(layer, bytes);
}

bool
layer_pass(struct layer *layer, struct span bytes)
{
	struct conn *lower = layer->lower;
	if (layer->has_user && conn_move_first(lower, layer->upper, bytes)) {
		layer_raise(layer, CONN_READABLE);
		layer_remind(layer); /* unread bytes shrink the lower receive window */
		return true;
	}
	bool delivered = layer_deliver(layer, bytes);
	conn_consume(lower, (uint32_t)conn_peek(lower).len);
	return delivered;
}

uint32_t
layer_sendable(const struct layer *layer)
{
	uint32_t sendable = conn_sendable(layer->upper);
	return sendable > layer->taken ? sendable - layer->taken : 0;
}

uint32_t
layer_take(struct layer *layer, uint8_t *to, uint32_t room)
{
	uint32_t len = RTE_MIN(room, layer_sendable(layer));
	if (len == 0)
		return 0;
	conn_copy_queued(layer->upper, layer->taken, len, to);
	layer->taken += len;
	const struct chunk *first = chunk_of(layer->upper->tx_first);
	if (layer->taken == conn_queued(layer->upper) && first->next == NULL &&
	    first->kind == CHUNK_BYTES && !first->open) {
		conn_drop_chunks(layer->upper); /* so that the mbuf is used again while cached */
		layer->freed = layer->taken;
	}
	return len;
}

bool
layer_is_drained(const struct layer *layer)
{
	return layer->closing && layer->taken == conn_queued(layer->upper);
}

static void
release_sent(struct layer *layer, uint32_t len)
{
	struct conn *upper = layer->upper;
	/* The bytes of freed chunks come first. */
	uint32_t freed = RTE_MIN(len, layer->freed);
	layer->freed -= freed;
	conn_advance_front(upper, freed);
	if (layer->freed == 0)
		conn_release_acked(upper, len - freed);
	layer_raise(layer, CONN_WRITABLE);
	if (layer->closing)
		set_timer(layer, LAYER_LINGER_US);
}

/* The peer has all taken bytes but the last ones. */
static void
set_in_flight(struct layer *layer, uint32_t bytes)
{
	if (bytes >= layer->taken)
		return;
	release_sent(layer, layer->taken - bytes);
	layer->taken = bytes;
}

uint32_t
layer_gather(struct layer *layer, uint32_t max, struct iovec *pieces, size_t *count)
{
	const struct conn *conn = layer->upper;
	uint32_t len = RTE_MIN(max, conn_sendable(conn)), done = 0;
	size_t used = 0;
	for (struct rte_mbuf *m = conn->tx_first; done < len && used < *count;
	     m = chunk_of(m)->next) {
		const struct chunk *c = chunk_of(m);
		uint32_t skip = conn->tx_front + done - c->position;
		uint32_t part = RTE_MIN(c->len - skip, len - done);
		if (part > 0)
			pieces[used++] = (struct iovec){(void *)(uintptr_t)(c->at + skip), part};
		done += part;
	}
	*count = used;
	return done;
}

void
layer_written(struct layer *layer, uint32_t len)
{
	struct stack_payload *payload = &layer->upper->stack->payload;
	payload->acked += len;
	payload->replica_acked += layer_replicates(layer) ? len : 0;
	payload->writes++;
	release_sent(layer, len);
}

void
layer_set_full(struct layer *layer, bool is_full)
{
	layer->is_full = is_full;
}

void
upper_close(struct conn *upper)
{
	struct layer *layer = layer_of(upper);
	if (!layer->ended)
		layer_set_deadline(layer, LAYER_LINGER_US);
	layer->closing = true;
	layer_remind(layer);
}

void
upper_abort(struct conn *upper)
{
	layer_abort(layer_of(upper));
}

void
upper_release(struct conn *upper)
{
	leave_list(&upper->stack->ready, upper);
	layer_of(upper)->has_user = false;
	if (conn_unread(upper) > 0) /* as for TCP: the peer must learn that bytes were lost */
		upper_abort(upper);
	upper_close(upper);
}

bool
conn_next_peer_name(const struct conn *conn, enum peer_name kind, unsigned *cursor,
		    struct span *name)
{
	struct layer *layer = conn->flags & CONN_UPPER ? layer_of(conn) : NULL;
	return layer != NULL && layer->provider->peer_name != NULL &&
	       layer->provider->peer_name(layer, kind, cursor, name);
}

/* ---- towards the peer ---- */

/* Returns at most how many taken bytes the peer cannot use without the last bytes of the lower send
 * queue. A record is longer than its contents, and the first one may have left in part. */
static uint32_t
taken_behind(const struct layer *layer, uint32_t lower_bytes)
{
	return lower_bytes == 0 ? 0 : RTE_MIN(layer->taken, lower_bytes + LAYER_RECORD_MAX);
}

/* The layer of a kernel socket keeps only unsent bytes. */
static uint32_t
lower_unsent(const struct layer *layer)
{
	return conn_is_kernel(layer->lower) ? layer->lower->tx_bytes
					    : conn_tcp_unsent(layer->lower);
}

uint32_t
upper_unsent(const struct conn *upper)
{
	const struct layer *layer = layer_of(upper);
	if (layer->lower == NULL)
		return upper->tx_bytes;
	return upper->tx_bytes - layer->taken + taken_behind(layer, lower_unsent(layer));
}

uint32_t
upper_taken(const struct conn *upper)
{
	return layer_of(upper)->taken;
}

bool
upper_is_flushed(const struct conn *upper)
{
	const struct layer *layer = layer_of(upper);
	if (layer->lower == NULL)
		return layer->is_full;
	if (conn_is_kernel(upper))
		return layer_of(layer->lower)->is_full;
	return ((upper->flags | layer->lower->flags) & CONN_ON_DIRTY) == 0;
}

const struct conn *
upper_lower(const struct conn *upper)
{
	return layer_of(upper)->lower;
}

/* The keeper cannot encrypt, so the replication stream waits for its window as records in mbufs. */
static bool
is_for_keeper(const struct conn *lower)
{
	return (lower->flags & (CONN_URGENT | CONN_KERNEL)) == CONN_URGENT;
}

static bool
takes_mbufs(const struct conn *lower)
{
	if (lower->stack->config.sends_from_heap)
		return false;
	return !conn_has_its_share(lower) || (is_for_keeper(lower) && !lower->stack->scarce_mbufs);
}

bool
layer_wants_bytes(const struct layer *layer)
{
	if (layer->lower->stack->scarce_mbufs && (layer->lower->flags & CONN_URGENT) == 0)
		return lower_unsent(layer) < SCARCE_AHEAD_MAX;
	return lower_unsent(layer) < (is_for_keeper(layer->lower) ? STREAM_AHEAD_MAX : AHEAD_MAX);
}

uint8_t *
layer_room(struct layer *layer, uint32_t size)
{
	struct conn *lower = layer->lower;
	uint8_t *at, *end;
	if (!takes_mbufs(lower) || !conn_room(lower, 1, &at, &end))
		return NULL;
	if ((size_t)(end - at) >= size)
		return at;
	conn_commit(lower, at);
	return NULL;
}

/* Bytes of the lower send queue that have no place in mbufs. */
struct block {
	struct conn_label label;
	size_t len;
	uint8_t bytes[];
};

static void
block_release(void *owner, void *object)
{
	struct allocator *a = owner;
	struct block *block = object;
	a->release(a, block, sizeof(*block) + block->len);
}

bool
layer_write(struct layer *layer, struct span bytes)
{
	struct conn *lower = layer->lower;
	struct allocator *a = layer->provider->allocator;
	uint8_t *at, *end;
	while (bytes.len > 0 && !lower->stack->scarce_mbufs && takes_mbufs(lower) &&
	       conn_room(lower, 1, &at, &end)) {
		size_t len = RTE_MIN((size_t)(end - at), bytes.len);
		memcpy(at, bytes.at, len);
		conn_commit(lower, at + len);
		bytes = (struct span){bytes.at + len, bytes.len - len};
	}
	if (bytes.len == 0)
		return true;
	struct block *block = a->alloc(a, sizeof(*block) + bytes.len);
	if (block == NULL)
		return false;
	block->len = bytes.len;
	memcpy(block->bytes, bytes.at, bytes.len);
	conn_reference_labelled(lower, &block->label, (struct span){block->bytes, block->len},
				block_release, a, block);
	return true;
}

/* ---- TLS on a TCP connection ---- */

/* Returns NULL after it has reset and released the connection. */
static struct layer *
secure(struct conn *conn, const struct span *host)
{
	struct layer_provider *tls = conn->stack->layers.providers[LAYER_TLS];
	struct layer *layer = tls != NULL ? tls->secure(tls, conn, host) : NULL;
	if (layer == NULL) {
		conn_abort(conn);
		conn_release(conn, conn->stack->now_us);
	}
	return layer;
}

struct conn *
conn_secure(struct conn *conn, struct span host)
{
	struct layer *layer = conn != NULL ? secure(conn, &host) : NULL;
	if (layer == NULL)
		return NULL;
	layer->has_user = true;
	return layer->upper;
}

void
stack_secure(struct stack *stack, uint16_t port, bool secure_port)
{
	for (unsigned i = 0; i < STACK_LISTENERS_MAX; i++)
		if (stack->listeners[i].port == port)
			stack->listeners[i].secure = secure_port;
}

bool
layers_accept(struct conn *conn)
{
	struct stack *stack = conn->stack;
	uint16_t port = conn->head.local_port;
	const struct listener *l = conn_is_kernel(conn)
					   ? stack_listener_at(stack, port)
					   : stack_listener(stack, conn->head.remote_address, port);
	if (l != NULL && conn_is_kernel(conn))
		conn->head.user = l->user;
	if (l != NULL)
		return !l->secure || secure(conn, NULL) != NULL;
	/* The port was closed after the SYN. It may have been one that demanded a certificate. */
	conn_abort(conn);
	conn_release(conn, stack->now_us);
	return false;
}

/* ---- kernel sockets ---- */

void
layer_accept(struct layer *layer)
{
	struct conn *conn = layer->upper;
	layer->has_user = true;
	if (conn->head.transport == TRANSPORT_UNIX ||
	    (stack_source_allows(conn) && layers_accept(conn)))
		layer_raise(layer, CONN_ACCEPTED);
}

void
layer_connected(struct layer *layer)
{
	counter_add(&layer->upper->stack->counters.connected, 1);
	layer_raise(layer, CONN_CONNECTED);
}

bool
stack_has_kernel(const struct stack *stack)
{
	const struct layer_provider *kernel = stack->layers.providers[LAYER_KERNEL];
	return kernel != NULL && kernel->connect != NULL;
}

struct conn *
layers_connect(struct stack *stack, struct address peer, uint16_t port, void *user)
{
	struct layer_provider *kernel = stack->layers.providers[LAYER_KERNEL];
	struct layer *layer = kernel->connect(kernel, peer, port);
	if (layer == NULL) {
		counter_add(&stack->counters.conn_full, 1);
		return NULL;
	}
	layer->has_user = true;
	layer->upper->head.user = user;
	return layer->upper;
}

uint32_t
stack_kernel_count(const struct stack *stack)
{
	const struct layer_provider *kernel = stack->layers.providers[LAYER_KERNEL];
	return kernel != NULL ? kernel->open_count : 0;
}

void
layers_abort_kernel(struct stack *stack)
{
	struct layer *layer;
	if (stack_kernel_count(stack) == 0)
		return;
	LIST_FOREACH (layer, &stack->layers.providers[LAYER_KERNEL]->layers, link)
		layer_abort(layer);
}

/* ---- the stack's turn ---- */

void
layers_init(struct layers *layers)
{
	TAILQ_INIT(&layers->ready);
	STAILQ_INIT(&layers->dirty);
}

/* With many connections, nothing that a layer points at is in the cache when its segment arrives.
 * stack_input() has fetched the layer itself. */
static void
prefetch_receiver(const struct stack *stack, unsigned place)
{
	const struct conn *lower = TAILQ_FIRST(&stack->layers.ready);
	for (; lower != NULL && place > 0; place--)
		lower = TAILQ_NEXT(lower, ready_link);
	if (lower == NULL)
		return;
	const struct layer *layer = lower->head.user;
	prefetch_to_read(layer->upper, RTE_PTR_ADD(layer->upper, UPPER_HOT_SIZE));
	layer->provider->prefetch(layer, false);
}

void
upper_prefetch_user(const struct conn *upper)
{
	const void *user = upper->head.user;
	if (user != NULL)
		prefetch_to_read(user, RTE_PTR_ADD(user, upper->stack->config.user_size));
}

void
layers_receive(struct stack *stack)
{
	struct conn *lower;
	for (unsigned place = 0; place < LAYERS_AHEAD; place++)
		prefetch_receiver(stack, place);
	while ((lower = TAILQ_FIRST(&stack->layers.ready)) != NULL) {
		struct layer *layer = lower->head.user;
		prefetch_receiver(stack, LAYERS_AHEAD);
		if (TAILQ_EMPTY(&stack->ready)) /* stack_next_ready() fetches the later ones */
			upper_prefetch_user(layer->upper);
		uint8_t events = lower->head.events;
		lower->head.events = 0;
		leave_list(&stack->layers.ready, lower);
		if (events & CONN_WRITABLE) {
			set_in_flight(layer, taken_behind(layer, conn_queued(lower)));
			layer_remind(layer);
		}
		layer->provider->receive(layer, events);
	}
}

static bool
places_are_short(const struct stack *stack)
{
	const struct layer_provider *kernel = stack->layers.providers[LAYER_KERNEL];
	uint32_t used = stack_conn_count(stack) + (kernel != NULL ? kernel->open_count : 0);
	return used > stack->config.conn_share / 4 * 3;
}

static void
send_or_finish(struct layer *layer)
{
	const struct conn *upper = layer->upper;
	if (layer->ended) {
		if (!layer->has_user)
			finish(layer);
		return;
	}
	if (upper->stack->now_us >= layer->deadline_us) {
		if (!layer->is_patient || layer->closing || places_are_short(upper->stack)) {
			layer->timed_out = true;
			layer_abort(layer);
			return;
		}
		set_timer(layer, OVERDUE_CHECK_US);
	}
	if (layer->lower != NULL) {
		layer->lower->flags |= upper->flags & (CONN_URGENT | CONN_REPLICATES);
		conn_set_buffered(layer->lower, layer_unread(layer));
	}
	layer->provider->send(layer);
}

/* Returns the dirty connection so many places behind upper, or NULL. */
static const struct conn *
dirty_after(const struct conn *upper, unsigned places)
{
	for (; upper != NULL && places > 0; places--)
		upper = STAILQ_NEXT(upper, dirty_link);
	return upper;
}

static bool
will_encrypt(const struct conn *upper)
{
	return upper != NULL && upper->tx_last != NULL && !conn_is_kernel(upper) &&
	       conn_sendable(upper) > 0;
}

/* Replies that have waited for a disk or a replica find nothing of their connections in the cache.
 * This prefetches what one layer points at, and a later layer itself. upper may be NULL. */
static void
prefetch_sender(const struct conn *upper)
{
	if (will_encrypt(upper) && upper->layer->lower != NULL) {
		const struct layer *layer = upper->layer;
		layer->provider->prefetch(layer, true);
		prefetch_to_read(layer->lower, layer->lower + 1);
		prefetch_to_read(chunk_of(upper->tx_last) + 1,
				 RTE_PTR_ADD(upper->tx_last, CHUNK_HOT_SIZE));
	}
	upper = dirty_after(upper, LAYERS_AHEAD);
	if (will_encrypt(upper)) {
		prefetch_to_read(upper->layer, RTE_PTR_ADD(upper->layer, LAYER_HOT_SIZE));
		prefetch_to_read(upper->tx_last, chunk_of(upper->tx_last) + 1);
	}
}

void
layers_send(struct stack *stack, uint16_t flags)
{
	struct conn *upper;
	for (unsigned place = 0; place < LAYERS_AHEAD; place++)
		prefetch_sender(dirty_after(STAILQ_FIRST(&stack->layers.dirty), place));
	while ((upper = STAILQ_FIRST(&stack->layers.dirty)) != NULL &&
	       (upper->flags & flags) == flags) {
		prefetch_sender(dirty_after(upper, LAYERS_AHEAD));
		STAILQ_REMOVE_HEAD(&stack->layers.dirty, dirty_link);
		upper->flags &= (uint16_t)~CONN_ON_DIRTY;
		send_or_finish(layer_of(upper));
	}
}

static bool
take_ring(struct layer_provider *provider)
{
	return atomic_load_explicit(&provider->rung, memory_order_relaxed) &&
	       atomic_exchange(&provider->rung, false);
}

unsigned
stack_poll_kernel(struct stack *stack, uint64_t now_us)
{
	struct layer_provider *kernel = stack->layers.providers[LAYER_KERNEL];
	if (likely(kernel == NULL))
		return 0;
	stack->now_us = now_us;
	take_ring(kernel);
	return kernel->turn(kernel, now_us);
}

void
layers_tick(struct stack *stack)
{
	struct layer_provider *tls = stack->layers.providers[LAYER_TLS];
	if (tls != NULL && take_ring(tls))
		tls->poll(tls);
	if (!TAILQ_EMPTY(&stack->layers.ready))
		layers_receive(stack);
}

bool
stack_is_rung(const struct stack *stack)
{
	for (unsigned i = 0; i < LAYER_KINDS; i++) {
		const struct layer_provider *provider = stack->layers.providers[i];
		if (provider != NULL && (provider->has_backlog || atomic_load(&provider->rung)))
			return true;
	}
	return service_is_due(stack);
}

/* ---- providers ---- */

void
layer_provider_add(struct layer_provider *provider, struct stack *stack, enum layer_kind kind)
{
	ASSERT(stack->layers.providers[kind] == NULL);
	provider->stack = stack;
	provider->kind = kind;
	LIST_INIT(&provider->layers);
	stack->layers.providers[kind] = provider;
}

void
layer_provider_remove(struct layer_provider *provider)
{
	struct stack *stack = provider->stack;
	struct layer *layer;
	LIST_FOREACH (layer, &provider->layers, link) {
		layer_abort(layer);
		conn_release(layer->upper, stack->now_us);
	}
	layers_send(stack, 0);
	ASSERT(LIST_EMPTY(&provider->layers));
	stack->layers.providers[provider->kind] = NULL;
}
