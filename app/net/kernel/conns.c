/* app/net/kernel/conns.c - the lcore's side: it copies between the rings and the queues. */
#include "app/net/kernel/conns.h"

#include <errno.h>

#include <rte_malloc.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/conn_layer.h"
#include "proto/base/counter.h"

/* With so many unread bytes a connection gets no more, and the kernel holds its peer back. */
#define UNREAD_MAX BYTE_RING_SIZE

struct kernel_conn {
	struct layer layer;        /* first: conn_of() */
	struct relay_place *place; /* until the layer ends */
	bool is_open;              /* it has a channel */
	bool peer_done;            /* the user has been told */
};

struct kernel_conns {
	struct layer_provider provider; /* first: kernel_of() */
	struct idle *idle;
	_Atomic uint64_t opened, closed; /* TCP connections */
	struct relay relay;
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

/* ---- life of a connection ---- */

/* Returns NULL without memory. The place is then released. */
static struct kernel_conn *
conn_new(struct kernel_conns *kernel, struct relay_place *place)
{
	struct allocator *a = kernel->provider.allocator;
	struct kernel_conn *c = a->alloc(a, sizeof(*c));
	if (c != NULL)
		*c = (struct kernel_conn){.place = place};
	if (c == NULL || !layer_open(&c->layer, &kernel->provider, NULL)) {
		if (c != NULL)
			a->release(a, c, sizeof(*c));
		relay_release(&kernel->relay, place, RELAY_RESET);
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
	struct relay_place *place = relay_connect(&kernel->relay, peer, port);
	struct kernel_conn *c = place != NULL ? conn_new(kernel, place) : NULL;
	return c != NULL ? &c->layer : NULL;
}

/* The layer may end in here, if the stack refuses it. */
static void
establish(struct kernel_conns *kernel, struct kernel_conn *c)
{
	const struct relay_place *place = c->place;
	c->is_open = true;
	if (place->is_tcp) {
		counter_add(&kernel->opened, 1);
		layer_set_local(&c->layer, place->local, place->local_port);
	}
	if (place->is_outgoing)
		layer_connected(&c->layer);
	else
		layer_accept(&c->layer);
}

static void
on_end(struct layer *layer)
{
	struct kernel_conns *kernel = kernel_of(layer->provider);
	struct kernel_conn *c = conn_of(layer);
	counter_add(&kernel->closed, c->is_open && c->place->is_tcp);
	c->place->user = NULL;
	relay_release(&kernel->relay, c->place, layer->aborted ? RELAY_RESET : RELAY_CLOSE);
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
static bool
can_deliver(const struct kernel_conn *c)
{
	return byte_ring_count(&c->place->channel->in) > 0 &&
	       (layer_unread(&c->layer) < UNREAD_MAX || atomic_load(&c->place->error) != 0);
}

/* Returns false without memory. */
static bool
deliver(struct kernel_conns *kernel, struct kernel_conn *c)
{
	struct relay_channel *channel = c->place->channel;
	struct byte_ring_part contents = byte_ring_contents(&channel->in, 0);
	for (unsigned i = 0; i < RTE_DIM(contents.pieces); i++) {
		struct span piece = {contents.pieces[i].iov_base, contents.pieces[i].iov_len};
		if (piece.len > 0 && !layer_deliver(&c->layer, piece))
			return false;
	}
	byte_ring_remove(&channel->in, contents.len);
	if (atomic_load(&channel->has_input))
		relay_tell_thread(&kernel->relay, c->place);
	return true;
}

static void
update(struct kernel_conns *kernel, struct kernel_conn *c)
{
	struct layer *layer = &c->layer;
	struct relay_channel *channel = c->place->channel;
	if (can_deliver(c) && !deliver(kernel, c)) {
		layer_abort(layer);
		return;
	}
	layer_set_in_flight(layer, byte_ring_count(&channel->out));
	layer_set_full(layer, atomic_load(&channel->is_full));
	layer_remind(layer);
	if (!atomic_load(&channel->input_ended) || byte_ring_count(&channel->in) > 0)
		return;
	int error = atomic_load(&c->place->error);
	if (error != 0) {
		layer_end(layer, end_for(error));
	} else if (!c->peer_done) {
		c->peer_done = true;
		layer_raise(layer, CONN_PEER_DONE);
	}
}

/* The fate is read first: the thread may be freeing a released place, and reusing it. The error is
 * read before the state, so that one of an open socket is not taken for a failed attempt. */
static void
visit(void *kernel_conns, struct relay_place *place)
{
	struct kernel_conns *kernel = kernel_conns;
	if (atomic_load(&place->fate) != RELAY_KEEP)
		return;
	int error = atomic_load(&place->error);
	struct kernel_conn *c = place->user;
	if (atomic_load(&place->state) != RELAY_OPEN) {
		if (c != NULL && error != 0)
			layer_end(&c->layer, end_for(error));
		return;
	}
	if (c == NULL && (c = conn_new(kernel, place)) == NULL)
		return;
	if (!c->is_open)
		establish(kernel, c);
	if (!c->layer.ended)
		update(kernel, c);
}

static void
on_poll(struct layer_provider *provider)
{
	struct kernel_conns *kernel = kernel_of(provider);
	relay_take_marks(&kernel->relay, RELAY_LCORE, visit, kernel);
}

/* Runs on the relay's thread. */
static void
wake_lcore(void *kernel_conns)
{
	struct kernel_conns *kernel = kernel_conns;
	layer_provider_ring(&kernel->provider);
	idle_wake(kernel->idle);
}

/* ---- to the peer ---- */

static void
on_send(struct layer *layer)
{
	struct kernel_conns *kernel = kernel_of(layer->provider);
	struct kernel_conn *c = conn_of(layer);
	if (layer_replicates(layer) && !atomic_load(&c->place->replicates))
		atomic_store(&c->place->replicates, true);
	if (!c->is_open) {
		if (layer->closing)
			layer_abort(layer);
		return;
	}
	struct byte_ring *out = &c->place->channel->out;
	struct byte_ring_part room = byte_ring_room(out);
	uint32_t taken = 0;
	for (unsigned i = 0; i < RTE_DIM(room.pieces); i++)
		taken += layer_take(layer, room.pieces[i].iov_base,
				    (uint32_t)room.pieces[i].iov_len);
	if (taken > 0) {
		byte_ring_add(out, taken);
		relay_tell_thread(&kernel->relay, c->place);
	}
	if (layer_is_drained(layer) && byte_ring_count(out) == 0) {
		layer_end(layer, TCP_EVENT_CLOSED);
	} else if (can_deliver(c)) { /* the user has made room */
		relay_mark(&kernel->relay, RELAY_LCORE, c->place);
		layer_provider_ring(&kernel->provider);
	}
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
	kernel->provider = (struct layer_provider){.connect = options->connects ? on_connect : NULL,
						   .send = on_send,
						   .end = on_end,
						   .finish = on_finish,
						   .poll = on_poll,
						   .allocator = options->allocator};
	kernel->idle = options->idle;
	kernel->relay = (struct relay){.notify = wake_lcore,
				       .owner = kernel,
				       .place_count = stack_conn_max(options->stack),
				       .fd_limit = options->fd_limit,
				       .refusal = options->refusal,
				       .interface = options->interface,
				       .is_announced = options->is_announced};
	int rc = relay_start(&kernel->relay);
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
	relay_stop(&kernel->relay);
	rte_free(kernel);
}

struct relay *
kernel_conns_relay(struct kernel_conns *kernel)
{
	return &kernel->relay;
}

void
kernel_conns_add_figures(const struct kernel_conns *kernel, struct kernel_figures *sum)
{
	uint64_t closed = counter_read(&kernel->closed), opened = counter_read(&kernel->opened);
	sum->connections += opened > closed ? opened - closed : 0;
	sum->total += opened;
	sum->refused += counter_read(&kernel->relay.refused);
}
