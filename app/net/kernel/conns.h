/* app/net/kernel/conns.h - sockets of the kernel, as connections of one stack.
 *
 * They are the clients of the Unix socket, and on a shared interface the TCP connections that XDP
 * does not carry. Each is a layer without a lower connection (app/net/tcp/conn_layer.h). Its bytes
 * come from and go to a helper thread (relay.h), so that the stack's lcore does not touch the
 * socket.
 */
#pragma once
#include <stddef.h>

#include "app/net/kernel/relay.h"

struct allocator;
struct kernel_conns;
struct stack;

struct kernel_options {
	/* These belong to the lcore that uses the connections. */
	struct stack *stack;
	struct allocator *allocator;
	struct idle *idle;
	bool connects;      /* stack_connect() uses the kernel */
	unsigned interface; /* the index of the shared interface, or 0 */
	/* These are as in struct relay. */
	int fd_limit;
	const char *refusal;
	_Atomic bool *is_announced;
};

struct kernel_figures {
	uint64_t connections, total; /* of TCP, accepted and outgoing: now, and ever */
	uint64_t refused;            /* sockets for which there was no place or no descriptor */
};

/* Starts the thread. Call it before the lcore runs. Returns NULL and sets errno on failure. */
struct kernel_conns *kernel_conns_open(const struct kernel_options *options);
/* Resets the connections, and closes the listeners. Call it when the lcore has ended, after
 * tls_destroy() and before stack_destroy(). It accepts NULL. */
void kernel_conns_close(struct kernel_conns *kernel);
/* Listeners are added to the relay. A TCP port also needs stack_listen(), which decides on TLS. */
struct relay *kernel_conns_relay(struct kernel_conns *kernel);
/* Adds this lcore's figures to sum. Any thread may call it. */
void kernel_conns_add_figures(const struct kernel_conns *kernel, struct kernel_figures *sum);
