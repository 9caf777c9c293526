/* app/net/tcp/conn_layer_internal.h - where a stack calls its layers (conn_layer.h). The stack
 * reaches all of this through flags that it tests anyway, so plain TCP does no more work. */
#pragma once
#include "app/net/tcp/conn.h"
#include "app/net/tcp/conn_layer.h"

#define LAYER_HOT_SIZE 192u /* a layer, and the state of its provider behind it */

struct layers {
	struct conn_ready_list ready; /* lower connections with events */
	struct conn_dirty_list dirty; /* upper connections for send(); urgent ones first */
	struct layer_provider *providers[LAYER_KINDS];
};

void layers_init(struct layers *layers);
/* A passive connection is established. Returns false if it was refused, and has been released. */
bool layers_accept(struct conn *conn);
/* Does the work of stack_connect() through the kernel. */
struct conn *layers_connect(struct stack *stack, struct address peer, uint16_t port, void *user);
/* Resets the connections of kernel sockets. */
void layers_abort_kernel(struct stack *stack);
/* Passes the events of lower connections to their layers. */
void layers_receive(struct stack *stack);
/* Lets layers send, from the first on, as long as their upper connections have all these flags. */
void layers_send(struct stack *stack, uint16_t flags);
/* Polls the providers that a helper thread has rung, and handles pending events. */
void layers_tick(struct stack *stack);

/* conn.c: moves the first received mbuf to another connection, trimmed to a part of its bytes.
 * Returns false, and changes nothing, if that mbuf is of no pool. */
bool conn_move_first(struct conn *from, struct conn *to, struct span part);

/* These do the work of the conn_ functions of the same names for an upper connection. */
void upper_close(struct conn *upper);
void upper_abort(struct conn *upper);
void upper_release(struct conn *upper);
uint32_t upper_unsent(const struct conn *upper);
bool upper_is_flushed(const struct conn *upper);
/* Returns how many of the queued bytes the layer has passed on. */
uint32_t upper_taken(const struct conn *upper);
/* Prefetches the user's record. During decryption that would wait behind the keys' prefetches. */
void upper_prefetch_user(const struct conn *upper);
/* Returns the connection below; NULL if there is none. */
const struct conn *upper_lower(const struct conn *upper);
