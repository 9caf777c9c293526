/* app/net/tcp/conn_layer.h - connections whose bytes pass through a layer: TLS, or a kernel socket.
 *
 *     user     conn_peek(), conn_consume()          conn_room(), conn_cork(), ...
 *     upper          receive queue                        send queue
 *     layer         layer_deliver()                      layer_take()
 *     lower    conn_peek(), conn_consume()               layer_write()
 *
 * The user has the upper connection. It is a struct conn with the usual queues and events, but
 * without TCP, so the user needs no code of its own for it. The lower connection carries the
 * layer's bytes. A layer for a kernel socket has none, and its upper connection can be the lower
 * one of TLS.
 *
 * - A layer takes bytes only inside stack_output(), and only those that TCP could send. Corks
 *   and the order of a turn therefore hold as they do for TCP.
 * - Bytes count in conn_queued() of the upper connection, and so for the output limits, until the
 *   peer has them. The chunk of a short reply is freed as soon as the layer has taken it.
 * - Unread bytes of the upper connection shrink the receive window of the lower one.
 * - After conn_close() or conn_release(), a layer ends when it has passed on what is queued, or
 *   after LAYER_LINGER_US without progress.
 * Only the lcore of the stack calls these functions, or the actor of a barrier.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/uio.h>

#include "app/net/tcp/stack.h"
#include "proto/base/span.h"

/* The peer can use bytes only in whole records, each of which holds at most so many of them. */
#define LAYER_RECORD_MAX 16384u
#define LAYER_LINGER_US  60000000

struct layer;

enum layer_kind { LAYER_KERNEL, LAYER_TLS, LAYER_KINDS }; /* from the bottom up */

/* These are the names that a peer's certificate can have. */
enum peer_name { PEER_COMMON_NAME, PEER_URI };

/* One kind of layer on one stack. Its owner embeds it, and sets the functions and allocator. */
struct layer_provider {
	/* Puts a layer on a TCP connection, and returns the layer; NULL without memory. host is the
	 * name that we connect to, and is NULL for an accepted connection. Only TLS has this. */
	struct layer *(*secure)(struct layer_provider *provider, struct conn *lower,
				const struct span *host);
	/* Opens a TCP connection through the kernel; NULL without memory or a place. Only the layer
	 * for kernel sockets has this, and only if the kernel carries TCP. */
	struct layer *(*connect)(struct layer_provider *provider, struct address peer,
				 uint16_t port);
	/* Prefetches what the next send(), or else receive(), needs. Only TLS has this. */
	void (*prefetch)(const struct layer *layer, bool sends);
	/* Handles events of the lower connection. It must consume what it has used. */
	void (*receive)(struct layer *layer, uint8_t events);
	/* The user has queued or consumed bytes or has closed, or the lower connection has room. */
	void (*send)(struct layer *layer);
	/* The layer has just ended; its user may still read. It may be NULL. */
	void (*end)(struct layer *layer);
	/* The layer has ended, and no user has its connection. The provider may now free it. */
	void (*finish)(struct layer *layer);
	/* Collects the work of a helper thread, in stack_tick() after layer_provider_ring().
	 * Only TLS has this. */
	void (*poll)(struct layer_provider *provider);
	/* Does the work of stack_poll_kernel(). */
	unsigned (*turn)(struct layer_provider *provider, uint64_t now_us);
	/* Returns how many bytes the kernel still holds. Only its sockets have this. */
	uint32_t (*unacknowledged)(const struct layer *layer);
	/* Does the work of conn_next_peer_name(). Only TLS has this. */
	bool (*peer_name)(struct layer *layer, enum peer_name kind, unsigned *cursor,
			  struct span *name);
	struct allocator *allocator;

	struct stack *stack;
	enum layer_kind kind;
	LIST_HEAD(, layer) layers;
	uint32_t open_count; /* layers that have not ended */
	bool has_backlog; /* the provider sets it while turn() has work that no event announces */
	uint64_t turn_at_us; /* and this to when turn() has work again; 0: never */
	_Atomic bool rung;
};

/* The provider embeds this in its state of a connection. It only reads the fields. */
struct layer {
	struct layer_provider *provider;
	struct conn *upper, *lower; /* lower is NULL once the layer has ended */
	uint32_t taken; /* bytes at the front of the send queue that the layer has had */
	uint32_t freed; /* the first of those, whose chunks are gone */
	bool has_user;  /* somebody has to call conn_release() for upper */
	bool closing;   /* the user queues nothing more */
	bool ended;     /* only finish() follows */
	bool aborted;   /* layer_abort() has ended it */
	bool timed_out; /* its deadline has ended it */
	bool is_full;   /* layer_set_full() */
	/* The provider may set this. Until a close, the deadline then applies only while more than
	 * 3/4 of the stack's conn_share are in use. */
	bool is_patient;
	bool had_target; /* conn_set_target() sets it, and the provider may clear it */
	uint64_t deadline_us;
	uint8_t *target; /* conn_set_target() */
	size_t target_size, *target_filled;
	LIST_ENTRY(layer) link;
};

void layer_provider_add(struct layer_provider *provider, struct stack *stack, enum layer_kind kind);
/* Resets and finishes all layers of the provider, whether or not they have users. Call it before
 * stack_destroy(), when no user is left to touch a connection. */
void layer_provider_remove(struct layer_provider *provider);

/* Any thread may call this after it has left work for poll() or turn(). It then wakes the lcore. */
static inline void
layer_provider_ring(struct layer_provider *provider)
{
	atomic_store(&provider->rung, true);
}

/* Creates the upper connection, with the addresses of lower. If that is NULL, the provider sets the
 * transport and the peer in conn_head(). Returns false without memory. */
bool layer_open(struct layer *layer, struct layer_provider *provider, struct conn *lower);
/* These two are for a layer without a lower connection. layer_accept() hands it to the user, or to
 * TLS if its port demands that. It resets a TCP connection that the stack would have refused. */
void layer_set_local(struct layer *layer, struct address address, uint16_t port);
void layer_accept(struct layer *layer);
/* Counts and reports the success of a provider's connect(). */
void layer_connected(struct layer *layer);
/* Reports events to the user. The user of an accepted layer first hears of it by CONN_ACCEPTED. */
void layer_raise(struct layer *layer, uint8_t events);
/* Resets the layer after that time; UINT64_MAX: never. It has no effect after a close. */
void layer_set_deadline(struct layer *layer, uint64_t in_us);
/* Returns the time of the stack, in microseconds. */
uint64_t layer_now(const struct layer *layer);
/* Returns the time until the deadline, or UINT64_MAX if there is none. */
uint64_t layer_time_left(const struct layer *layer);
/* Asks for a call of send(). */
void layer_remind(struct layer *layer);

/* Returns how many delivered bytes the user has not consumed, or keeps in buffers of its own. */
uint32_t layer_unread(const struct layer *layer);
/* Returns whether the user has called conn_set_replicates(). */
bool layer_replicates(const struct layer *layer);
/* Returns whether the user has called conn_set_prompt(). */
bool layer_is_prompt(const struct layer *layer);
/* Copies bytes to the user. Returns false without memory; some of them may have been delivered. */
bool layer_deliver(struct layer *layer, struct span bytes);
/* Returns the room at conn_set_target() that the next bytes may be written to; it may be empty. */
struct iovec layer_target(const struct layer *layer);
/* As layer_deliver(), after the first in_target bytes were written there. */
bool layer_deliver_behind(struct layer *layer, size_t in_target, struct span bytes);
/* Delivers bytes that lie inside conn_peek() of the lower connection, and consumes all of that. The
 * mbuf moves to the user if it can. Returns false without memory. */
bool layer_pass(struct layer *layer, struct span bytes);
/* Returns how many bytes layer_take() has to give. */
uint32_t layer_sendable(const struct layer *layer);
/* Copies the next bytes that may leave, and returns their number. Only send() may call it. */
uint32_t layer_take(struct layer *layer, uint8_t *to, uint32_t room);
/* Returns whether the user has closed, and everything has been taken. */
bool layer_is_drained(const struct layer *layer);
/* A layer without a lower connection uses these two in place of layer_take(). The first points up
 * to *count pieces at the next bytes that may leave, sets *count, and returns the number of bytes,
 * which is at most max. The second frees those that the kernel has taken. */
uint32_t layer_gather(struct layer *layer, uint32_t max, struct iovec *pieces, size_t *count);
void layer_written(struct layer *layer, uint32_t len);
/* Reports whether the kernel's socket refuses more bytes. */
void layer_set_full(struct layer *layer, bool is_full);

/* Returns whether the lower connection needs more bytes to keep sending. */
bool layer_wants_bytes(const struct layer *layer);
/* Returns room for size bytes in an mbuf of the lower connection; conn_commit() must follow. NULL:
 * they do not fit one, and need layer_write(). */
uint8_t *layer_room(struct layer *layer, uint32_t size);
/* Copies bytes to the lower connection. Returns false without memory; the layer must then end. */
bool layer_write(struct layer *layer, struct span bytes);

/* These end the layer, and the user gets CONN_END. With layer_end() the lower connection sends its
 * queue and a FIN; reason is an enum tcp_event. With layer_abort() it sends a RST. */
void layer_end(struct layer *layer, uint8_t reason);
void layer_abort(struct layer *layer);

/* Finds the next name in the verified certificate of any connection's peer. Begin with *cursor 0.
 * The name may contain any bytes, and is valid until conn_release(). Returns false at the end. */
bool conn_next_peer_name(const struct conn *conn, enum peer_name kind, unsigned *cursor,
			 struct span *name);
