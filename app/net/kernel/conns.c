/* app/net/kernel/conns.c - reads sockets into receive queues, and writes them from send queues.
 *
 * Events are edge-triggered. A transfer that the kernel cuts short is followed by a new event. A
 * connection that stops for the turn's budget waits in a list instead.
 */
#include "app/net/kernel/conns.h"

#include <errno.h>
#include <stdcountof.h>
#include <string.h>

#include <rte_malloc.h>

#include "app/db/store/allocator.h"
#include "app/net/kernel/tcp_socket.h"
#include "app/net/tcp/conn_layer.h"
#include "app/net/tcp/service.h"
#include "app/sys/threads/ipc/notes.h"
#include "app/sys/threads/log.h"
#include "proto/base/counter.h"

#define WRITE_MAX  (256u * 1024)
#define PIECES_MAX 128 /* of one write */
/* A turn's budgets are in bytes. Each system call counts as so many more. */
#define READ_BUDGET  (128 * 1024)
#define READ_COST    4096
#define WRITE_BUDGET (512 * 1024)
#define WRITE_COST   8192

/* Behind a long value, a read takes only enough for the parser to find the next one. */
#define READ_HEAD 2048

#define CHECKS_MAX 16 /* of backoffs, in a turn */

enum direction { READING, WRITING, DIRECTIONS };

struct kernel_conn {
	struct layer layer;         /* first: conn_of() */
	struct socket_place *place; /* until the layer ends */
	int error;      /* the errno that has ended a TCP connection; its input can still be read */
	bool is_open;   /* it is connected */
	bool has_input; /* the socket may have bytes, or their end */
	bool reads_to_the_end; /* a short read does not mean that the socket is empty */
	bool input_ended, has_sent_fin;
	bool may_write; /* its next write has been taken from the budget */
	bool waits[DIRECTIONS];
	TAILQ_ENTRY(kernel_conn) links[DIRECTIONS];
	uint64_t check_at_us; /* of its backoff; 0: it is not in kernel->watched */
	TAILQ_ENTRY(kernel_conn) watch_link;
};

struct kernel_conns {
	struct layer_provider provider; /* first: kernel_of() */
	TAILQ_HEAD(, kernel_conn) waiting[DIRECTIONS];
	TAILQ_HEAD(, kernel_conn) watched; /* in the order of check_at_us */
	int write_budget;                  /* what is left of it in this turn */
	_Atomic uint64_t opened, closed;   /* TCP connections */
	struct socket_table table;
	struct notes *notes;
	_Atomic bool *is_announced;
	alignas(RTE_CACHE_LINE_SIZE) uint8_t input[KERNEL_READ_MAX];
};

static struct kernel_conns *
kernel_of(struct layer_provider *provider)
{
	return (struct kernel_conns *)provider;
}

static struct kernel_conn *
conn_of(struct layer *layer)
{
	return (struct kernel_conn *)layer;
}

static void
enqueue(struct kernel_conns *kernel, struct kernel_conn *c, enum direction direction)
{
	if (!c->waits[direction])
		TAILQ_INSERT_TAIL(&kernel->waiting[direction], c, links[direction]);
	c->waits[direction] = true;
	kernel->provider.has_backlog = true;
}

static void
dequeue(struct kernel_conns *kernel, struct kernel_conn *c, enum direction direction)
{
	if (c->waits[direction])
		TAILQ_REMOVE(&kernel->waiting[direction], c, links[direction]);
	c->waits[direction] = false;
}

/* The first error counts. A Unix socket has none: its input just ends. */
static void
note_error(struct kernel_conn *c, int error)
{
	if (c->place->is_tcp && c->error == 0)
		c->error = error;
}

/* ---- links between nodes, while the peer owes them an answer ---- */

static void
unwatch(struct kernel_conns *kernel, struct kernel_conn *c)
{
	if (c->check_at_us != 0)
		TAILQ_REMOVE(&kernel->watched, c, watch_link);
	c->check_at_us = 0;
}

static void
check_later(struct kernel_conns *kernel, struct kernel_conn *c)
{
	c->check_at_us = layer_now(&c->layer) + BACKOFF_CHECK_US;
	TAILQ_INSERT_TAIL(&kernel->watched, c, watch_link);
	kernel->provider.turn_at_us = TAILQ_FIRST(&kernel->watched)->check_at_us;
}

static void
watch(struct kernel_conns *kernel, struct kernel_conn *c)
{
	if (c->check_at_us != 0 || !layer_is_prompt(&c->layer) || !c->place->is_tcp)
		return;
	c->place->backoff.calm_us = layer_now(&c->layer);
	check_later(kernel, c);
}

static void
check_backoffs(struct kernel_conns *kernel, uint64_t now_us)
{
	struct kernel_conn *c = TAILQ_FIRST(&kernel->watched);
	for (unsigned i = 0; i < CHECKS_MAX && c != NULL && c->check_at_us <= now_us; i++) {
		unwatch(kernel, c);
		enum backoff_verdict verdict =
			c->error == 0 ? backoff_check(&c->place->backoff, c->place->fd, now_us)
				      : BACKOFF_IDLE;
		if (verdict == BACKOFF_WAITING) {
			check_later(kernel, c);
		} else if (verdict == BACKOFF_ESCAPED) {
			tcp_socket_prepare_close(c->place->fd, true);
			note_error(c, ETIMEDOUT);
			enqueue(kernel, c, READING);
		}
		c = TAILQ_FIRST(&kernel->watched);
	}
	kernel->provider.turn_at_us = c != NULL ? c->check_at_us : 0;
}

static uint32_t
on_unacknowledged(const struct layer *layer)
{
	return tcp_socket_unacknowledged(((const struct kernel_conn *)layer)->place->fd);
}

/* ---- life of a connection ---- */

/* Returns NULL without memory. The place is then released. */
static struct kernel_conn *
conn_new(struct kernel_conns *kernel, struct socket_place *place)
{
	struct allocator *a = kernel->provider.allocator;
	struct kernel_conn *c = a->alloc(a, sizeof(*c));
	if (c != NULL)
		*c = (struct kernel_conn){.place = place};
	if (c == NULL || !layer_open(&c->layer, &kernel->provider, NULL)) {
		if (c != NULL)
			a->release(a, c, sizeof(*c));
		socket_table_release(&kernel->table, place);
		return NULL;
	}
	struct conn_head *head = conn_head(c->layer.upper);
	head->transport = place->is_tcp ? TRANSPORT_TCP : TRANSPORT_UNIX;
	head->remote_address = place->remote;
	head->remote_port = place->remote_port;
	place->user = c;
	return c;
}

static struct layer *
on_connect(struct layer_provider *provider, struct address peer, uint16_t port)
{
	struct kernel_conns *kernel = kernel_of(provider);
	int error = 0;
	struct socket_place *place = socket_table_connect(&kernel->table, peer, port, &error);
	struct kernel_conn *c = place != NULL ? conn_new(kernel, place) : NULL;
	if (c == NULL)
		return NULL;
	c->error = error;
	if (error != 0)
		enqueue(kernel, c, READING);
	return &c->layer;
}

static void
announce(const struct kernel_conns *kernel, const struct socket_place *place, struct address own)
{
	char remote[ADDRESS_ENDPOINT_MAX], local[ADDRESS_ENDPOINT_MAX];
	if (kernel->is_announced == NULL || atomic_exchange(kernel->is_announced, true))
		return;
	address_endpoint_text(place->remote, place->remote_port, remote);
	address_endpoint_text(own, place->local_port, local);
	notes_add(kernel->notes, NOTE_NOTICE,
		  "The connection from %s to %s passes through the kernel, which is slower than "
		  "XDP. INFO dpdk counts further ones in kernel_connections",
		  place->is_outgoing ? local : remote, place->is_outgoing ? remote : local);
}

static uint32_t
index_of(const struct kernel_conns *kernel, const struct socket_place *place)
{
	return (uint32_t)(place - kernel->table.places);
}

/* An accepted layer may end in here, if the stack refuses it. */
static void
establish(struct kernel_conns *kernel, struct kernel_conn *c)
{
	struct socket_place *place = c->place;
	c->is_open = true;
	if (place->is_tcp) {
		union socket_address local = {0};
		getsockname(place->fd, &local.any, &(socklen_t){sizeof(local)});
		place->local_port = socket_address_port(&local);
		layer_set_local(&c->layer, socket_address_ip(&local), place->local_port);
		counter_add(&kernel->opened, 1);
		announce(kernel, place, socket_address_ip(&local));
	}
	if (place->is_outgoing) {
		layer_connected(&c->layer);
	} else if (!place->is_tcp ||
		   service_socket_accepted(c->layer.upper, index_of(kernel, place))) {
		place->at_service = conn_is_at_service(c->layer.upper);
		layer_accept(&c->layer);
	} else {
		layer_abort(&c->layer);
	}
}

static void
on_accept(void *kernel, struct socket_place *place)
{
	struct kernel_conn *c = conn_new(kernel, place);
	if (c != NULL)
		establish(kernel, c);
}

static void
on_accept_error(void *kernel_conns, int error)
{
	const struct kernel_conns *kernel = kernel_conns;
	if (kernel->notes != NULL)
		notes_add(kernel->notes, NOTE_WARNING, "Accepting client connection: %s",
			  strerrordesc_np(error));
	else
		log_warning("Error accepting cluster node: %s", strerrordesc_np(error));
}

static void
on_end(struct layer *layer)
{
	struct kernel_conns *kernel = kernel_of(layer->provider);
	struct kernel_conn *c = conn_of(layer);
	counter_add(&kernel->closed, c->is_open && c->place->is_tcp);
	service_socket_ended(layer->upper, index_of(kernel, c->place));
	dequeue(kernel, c, READING);
	dequeue(kernel, c, WRITING);
	unwatch(kernel, c);
	backoff_release(&c->place->backoff, c->place->fd);
	if (c->place->is_tcp && c->place->fd > 0 && (layer->aborted || !c->input_ended))
		tcp_socket_prepare_close(c->place->fd, layer->aborted);
	socket_table_release(&kernel->table, c->place);
	c->place = NULL;
}

static void
on_finish(struct layer *layer)
{
	struct allocator *a = layer->provider->allocator;
	a->release(a, conn_of(layer), sizeof(struct kernel_conn));
}

static uint8_t /* enum tcp_event */
end_for(int error)
{
	if (error == ECONNREFUSED)
		return TCP_EVENT_REFUSED;
	return error == ECONNRESET || error == EPIPE ? TCP_EVENT_RESET : TCP_EVENT_TIMEOUT;
}

/* ---- from the peer ---- */

/* After an error, the user gets all that the kernel has received, and then the end. */
static void
consider_reading(struct kernel_conns *kernel, struct kernel_conn *c)
{
	if (c->error != 0 ||
	    (c->has_input && !c->input_ended && layer_unread(&c->layer) < KERNEL_READ_MAX))
		enqueue(kernel, c, READING);
}

static void
end_input(struct kernel_conn *c)
{
	c->input_ended = true;
	if (c->error != 0)
		layer_end(&c->layer, end_for(c->error));
	else
		layer_raise(&c->layer, CONN_PEER_DONE);
}

static ssize_t
receive(int fd, struct iovec target, uint8_t *input, size_t room)
{
	if (target.iov_len == 0)
		return recv(fd, input, room, 0);
	struct iovec pieces[] = {target, {input, room}};
	return recvmsg(fd, &(struct msghdr){.msg_iov = pieces, .msg_iovlen = countof(pieces)}, 0);
}

/* Returns the number of bytes. The layer may end in here. After a read of READ_HEAD, the next one
 * waits for on_send(), so that the user can name a target first. */
static int
read_socket(struct kernel_conns *kernel, struct kernel_conn *c)
{
	struct layer *layer = &c->layer;
	struct iovec target = layer_target(layer);
	size_t room = target.iov_len > 0 || layer->had_target ? READ_HEAD : KERNEL_READ_MAX;
	if (target.iov_len > KERNEL_READ_MAX) {
		target.iov_len = KERNEL_READ_MAX;
		room = 0;
	}
	ssize_t n = c->is_open ? receive(c->place->fd, target, kernel->input, room) : 0;
	c->has_input = n == (ssize_t)(target.iov_len + room) || (n > 0 && c->reads_to_the_end);
	if (n < 0 && errno == EAGAIN && c->error == 0)
		return 0;
	if (n <= 0) {
		note_error(c, n < 0 ? errno : 0);
		end_input(c);
		return 0;
	}
	size_t in_target = RTE_MIN((size_t)n, target.iov_len);
	layer->had_target = in_target > 0;
	if (!layer_deliver_behind(layer, in_target,
				  (struct span){kernel->input, (size_t)n - in_target}))
		layer_abort(layer);
	else if (room != READ_HEAD)
		consider_reading(kernel, c);
	return (int)n;
}

/* ---- to the peer ---- */

static void
grant_write(struct kernel_conns *kernel, struct kernel_conn *c)
{
	kernel->write_budget -= WRITE_COST + (int)RTE_MIN(layer_sendable(&c->layer), WRITE_MAX);
	c->may_write = true;
	dequeue(kernel, c, WRITING);
}

/* If the peer is gone, what it has sent is still read. Replies to a Unix socket are then dropped.
 * Bytes for a TCP socket stay, because they must not count as sent. */
static void
write_socket(struct kernel_conns *kernel, struct kernel_conn *c)
{
	struct iovec pieces[PIECES_MAX];
	struct msghdr message = {.msg_iov = pieces, .msg_iovlen = PIECES_MAX};
	int fd = c->place->fd;
	uint32_t len = layer_gather(&c->layer, WRITE_MAX, pieces, &message.msg_iovlen);
	ssize_t n = message.msg_iovlen == 1 ? send(fd, pieces[0].iov_base, len, MSG_NOSIGNAL)
					    : sendmsg(fd, &message, MSG_NOSIGNAL);
	kernel->table.active_us = layer_now(&c->layer);
	watch(kernel, c);
	if (n < 0 && errno != EAGAIN) {
		note_error(c, errno);
		shutdown(fd, SHUT_RDWR);
		if (c->place->is_tcp)
			return;
		n = len;
	}
	if (n > 0)
		layer_written(&c->layer, (uint32_t)n);
	layer_set_full(&c->layer, n < (ssize_t)len);
	if (c->layer.is_full)
		socket_table_await_room(&kernel->table, c->place);
}

/* Replies wait for the replication stream unless its socket is full. So the stream needs no budget,
 * and does not rely on an earlier refusal. */
static void
write_or_wait(struct kernel_conns *kernel, struct kernel_conn *c)
{
	const struct layer *layer = &c->layer;
	if (!c->may_write && !layer->is_full && kernel->write_budget > 0)
		grant_write(kernel, c);
	if (c->may_write || c->place->replicates)
		write_socket(kernel, c);
	c->may_write = false;
	if (!layer->is_full && layer_sendable(layer) > 0)
		enqueue(kernel, c, WRITING);
}

/* A handover waits for the replies at the service address, but cannot see those of a closed socket.
 * So it stays open until its FIN is acknowledged, which the kernel reports as room. */
static bool
awaits_last_ack(struct kernel_conns *kernel, struct kernel_conn *c)
{
	if (!c->place->at_service || c->error != 0 || tcp_socket_unacknowledged(c->place->fd) == 0)
		return false;
	if (!c->has_sent_fin)
		shutdown(c->place->fd, SHUT_WR);
	c->has_sent_fin = true;
	socket_table_await_room(&kernel->table, c->place);
	return true;
}

static void
on_send(struct layer *layer)
{
	struct kernel_conns *kernel = kernel_of(layer->provider);
	struct kernel_conn *c = conn_of(layer);
	c->place->replicates = layer_replicates(layer);
	if (!c->is_open) {
		if (layer->closing)
			layer_abort(layer);
		else
			watch(kernel, c);
		return;
	}
	if (c->error == 0 && layer_sendable(layer) > 0)
		write_or_wait(kernel, c);
	if (layer_is_drained(layer) && !awaits_last_ack(kernel, c))
		layer_end(layer, TCP_EVENT_CLOSED);
	else
		consider_reading(kernel, c); /* the user may have made room */
}

/* ---- a turn ---- */

/* A reset means that the attempt had succeeded, and the peer may have sent its reason. */
static void
on_events(void *kernel, struct socket_place *place, uint32_t events)
{
	struct kernel_conn *c = place->user;
	if (place->is_tcp && (events & EPOLLERR))
		note_error(c, tcp_socket_error(place->fd));
	if (!c->is_open && (c->error == 0 || end_for(c->error) == TCP_EVENT_RESET))
		establish(kernel, c);
	c->reads_to_the_end |= (events & SOCKET_INTERRUPTIONS) != 0;
	c->has_input |= (events & (EPOLLIN | SOCKET_INTERRUPTIONS)) != 0;
	consider_reading(kernel, c);
	if (events & (EPOLLOUT | SOCKET_INTERRUPTIONS)) {
		layer_set_full(&c->layer, false);
		layer_remind(&c->layer);
	}
}

static unsigned
on_turn(struct layer_provider *provider, uint64_t now_us)
{
	struct kernel_conns *kernel = kernel_of(provider);
	struct kernel_conn *c;
	unsigned work = socket_table_poll(&kernel->table, now_us);
	check_backoffs(kernel, now_us);
	kernel->write_budget = WRITE_BUDGET;
	for (; kernel->write_budget > 0 && (c = TAILQ_FIRST(&kernel->waiting[WRITING])) != NULL;
	     work++) {
		grant_write(kernel, c);
		layer_remind(&c->layer);
	}
	for (int budget = READ_BUDGET;
	     budget > 0 && (c = TAILQ_FIRST(&kernel->waiting[READING])) != NULL; work++) {
		dequeue(kernel, c, READING);
		budget -= READ_COST + read_socket(kernel, c);
	}
	provider->has_backlog =
		!TAILQ_EMPTY(&kernel->waiting[READING]) || !TAILQ_EMPTY(&kernel->waiting[WRITING]);
	return work;
}

static void
ring(void *kernel_conns)
{
	struct kernel_conns *kernel = kernel_conns;
	layer_provider_ring(&kernel->provider);
}

/* ---- the interface ---- */

struct kernel_conns *
kernel_conns_open(const struct kernel_options *options)
{
	struct kernel_conns *kernel = rte_zmalloc("kernel", sizeof(*kernel), RTE_CACHE_LINE_SIZE);
	if (kernel == NULL) {
		errno = ENOMEM;
		return NULL;
	}
	kernel->notes = options->notes;
	kernel->is_announced = options->is_announced;
	kernel->provider = (struct layer_provider){.connect = options->connects ? on_connect : NULL,
						   .send = on_send,
						   .end = on_end,
						   .finish = on_finish,
						   .turn = on_turn,
						   .unacknowledged = on_unacknowledged,
						   .allocator = options->allocator};
	TAILQ_INIT(&kernel->waiting[READING]);
	TAILQ_INIT(&kernel->waiting[WRITING]);
	TAILQ_INIT(&kernel->watched);
	kernel->table = (struct socket_table){.on_accept = on_accept,
					      .on_events = on_events,
					      .on_accept_error = on_accept_error,
					      .ring = ring,
					      .owner = kernel,
					      .idle = options->idle,
					      .place_count = stack_conn_max(options->stack),
					      .fd_limit = options->fd_limit,
					      .refusal = options->refusal,
					      .interface = options->interface};
	int rc = socket_table_open(&kernel->table);
	if (rc < 0) {
		rte_free(kernel);
		errno = -rc;
		return NULL;
	}
	layer_provider_add(&kernel->provider, options->stack, LAYER_KERNEL);
	return kernel;
}

void
kernel_conns_close(struct kernel_conns *kernel)
{
	if (kernel == NULL)
		return;
	layer_provider_remove(&kernel->provider);
	socket_table_close(&kernel->table);
	rte_free(kernel);
}

struct socket_table *
kernel_conns_table(struct kernel_conns *kernel)
{
	return &kernel->table;
}

void
kernel_conns_add_figures(const struct kernel_conns *kernel, struct kernel_figures *sum)
{
	uint64_t closed = counter_read(&kernel->closed), opened = counter_read(&kernel->opened);
	sum->connections += opened > closed ? opened - closed : 0;
	sum->total += opened;
	sum->refused += counter_read(&kernel->table.refused);
}
