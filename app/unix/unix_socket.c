/* app/unix/unix_socket.c - the lcore's side: it copies between the rings and the queues. */
#include "app/unix/unix_socket.h"

#include <stdio.h>

#include <rte_errno.h>
#include <rte_malloc.h>

#include "app/net/conn_layer.h"
#include "app/store/allocator.h"
#include "app/unix/relay.h"

/* With so many unread bytes a client gets no more, and the kernel holds its peer back. */
#define UNREAD_MAX BYTE_RING_SIZE

struct unix_client {
	struct layer layer; /* first: client_of() */
	struct relay_channel *channel;
	unsigned number; /* of its place */
	bool peer_done;  /* the user has been told */
};

struct unix_socket {
	struct layer_provider provider; /* first: socket_of() */
	struct idle *idle;
	struct socket_file file;
	struct relay relay;
	struct unix_client *clients[RELAY_PLACES]; /* of the places that are open */
};

static struct unix_socket *
socket_of(struct layer_provider *provider)
{
	return (struct unix_socket *)provider;
}

static struct unix_client *
client_of(struct layer *layer)
{
	return (struct unix_client *)layer;
}

/* ---- places ---- */

static void
release_place(struct unix_socket *socket, unsigned number)
{
	atomic_store(&socket->relay.places[number].state, RELAY_RELEASED);
	relay_tell_thread(&socket->relay, number);
}

static void
accept_client(struct unix_socket *socket, unsigned number)
{
	struct allocator *a = socket->provider.allocator;
	struct relay_place *place = &socket->relay.places[number];
	struct unix_client *client = a->alloc(a, sizeof(*client));
	if (client != NULL)
		*client = (struct unix_client){.channel = place->channel, .number = number};
	if (client == NULL || !layer_open(&client->layer, &socket->provider, NULL)) {
		if (client != NULL)
			a->release(a, client, sizeof(*client));
		release_place(socket, number);
		return;
	}
	socket->clients[number] = client;
	atomic_store(&place->state, RELAY_OPEN);
	layer_raise(&client->layer, CONN_ACCEPTED);
}

static void
finish(struct layer *layer)
{
	struct unix_socket *socket = socket_of(layer->provider);
	struct unix_client *client = client_of(layer);
	struct allocator *a = socket->provider.allocator;
	release_place(socket, client->number);
	a->release(a, client, sizeof(*client));
}

/* ---- from the peer ---- */

static bool
can_deliver(const struct unix_client *client)
{
	return byte_ring_count(&client->channel->in) > 0 &&
	       conn_unread(client->layer.upper) < UNREAD_MAX;
}

/* Returns false without memory. */
static bool
deliver(struct unix_socket *socket, struct unix_client *client)
{
	struct byte_ring_part contents = byte_ring_contents(&client->channel->in);
	for (unsigned i = 0; i < RTE_DIM(contents.pieces); i++) {
		struct span piece = {contents.pieces[i].iov_base, contents.pieces[i].iov_len};
		if (piece.len > 0 && !layer_deliver(&client->layer, piece))
			return false;
	}
	byte_ring_remove(&client->channel->in, contents.len);
	relay_tell_thread(&socket->relay, client->number);
	return true;
}

static void
update(struct unix_socket *socket, struct unix_client *client)
{
	struct layer *layer = &client->layer;
	struct relay_channel *channel = client->channel;
	if (can_deliver(client) && !deliver(socket, client)) {
		layer_abort(layer);
		return;
	}
	if (!client->peer_done && atomic_load(&channel->input_ended) &&
	    byte_ring_count(&channel->in) == 0) {
		client->peer_done = true;
		layer_raise(layer, CONN_PEER_DONE);
	}
	layer_set_in_flight(layer, byte_ring_count(&channel->out));
	layer_remind(layer);
}

static void
visit(void *unix_socket, unsigned number)
{
	struct unix_socket *socket = unix_socket;
	const struct relay_place *place = &socket->relay.places[number];
	if (atomic_load(&place->state) == RELAY_NEW)
		accept_client(socket, number);
	if (atomic_load(&place->state) == RELAY_OPEN && !socket->clients[number]->layer.ended)
		update(socket, socket->clients[number]);
}

static void
poll_relay(struct layer_provider *provider)
{
	struct unix_socket *socket = socket_of(provider);
	relay_take_marks(&socket->relay.for_lcore, visit, socket);
}

/* Runs on the relay's thread. */
static void
wake_lcore(void *unix_socket)
{
	struct unix_socket *socket = unix_socket;
	layer_provider_ring(&socket->provider);
	idle_wake(socket->idle);
}

/* ---- to the peer ---- */

static void
send_queued(struct layer *layer)
{
	struct unix_socket *socket = socket_of(layer->provider);
	struct unix_client *client = client_of(layer);
	struct byte_ring *out = &client->channel->out;
	struct byte_ring_part room = byte_ring_room(out);
	uint32_t taken = 0;
	for (unsigned i = 0; i < RTE_DIM(room.pieces); i++)
		taken += layer_take(layer, room.pieces[i].iov_base,
				    (uint32_t)room.pieces[i].iov_len);
	if (taken > 0) {
		byte_ring_add(out, taken);
		relay_tell_thread(&socket->relay, client->number);
	}
	if (layer_is_drained(layer) && byte_ring_count(out) == 0) {
		layer_end(layer, TCP_EVENT_CLOSED);
	} else if (can_deliver(client)) { /* the user has made room */
		relay_mark(&socket->relay.for_lcore, client->number);
		layer_provider_ring(&socket->provider);
	}
}

/* ---- the interface ---- */

struct unix_socket *
unix_socket_open(const struct unix_socket_options *options, char *error, size_t size)
{
	struct unix_socket *socket = rte_zmalloc("unix socket", sizeof(*socket), 0);
	if (socket == NULL) {
		snprintf(error, size, "Failed opening Unix socket: out of memory");
		return NULL;
	}
	if (!socket_file_open(&socket->file, &options->file, error, size)) {
		rte_free(socket);
		return NULL;
	}
	socket->provider = (struct layer_provider){.send = send_queued,
						   .finish = finish,
						   .poll = poll_relay,
						   .allocator = options->allocator};
	socket->idle = options->idle;
	socket->relay.listener = socket->file.fd;
	socket->relay.notify = wake_lcore;
	socket->relay.owner = socket;
	int rc = relay_start(&socket->relay);
	if (rc < 0) {
		snprintf(error, size, "Failed opening Unix socket: %s", rte_strerror(-rc));
		socket_file_close(&socket->file);
		rte_free(socket);
		return NULL;
	}
	layer_provider_add(&socket->provider, options->stack, TRANSPORT_UNIX);
	return socket;
}

const char *
unix_socket_path(const struct unix_socket *socket)
{
	return socket != NULL ? socket->file.address.sun_path : "";
}

void
unix_socket_close(struct unix_socket *socket)
{
	if (socket == NULL)
		return;
	layer_provider_remove(&socket->provider);
	relay_stop(&socket->relay);
	socket_file_close(&socket->file);
	rte_free(socket);
}
