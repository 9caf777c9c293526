/* app/net/kernel/conns.h - sockets of the kernel, as connections of one stack.
 *
 * They are the clients of the Unix socket, and the TCP connections that no port carries. Each is a
 * layer without a lower connection (app/net/tcp/conn_layer.h). The stack's lcore reads them in
 * stack_poll_kernel(), and writes them in stack_output(). An idle one has no buffer.
 */
#pragma once
#include <stddef.h>

#include "app/net/kernel/socket_table.h"

/* One read takes at most so many bytes. A connection that has as many unread ones gets no more, and
 * the kernel holds its peer back. */
#define KERNEL_READ_MAX 131072

struct allocator;
struct kernel_conns;
struct notes;
struct stack;

struct kernel_options {
	/* These belong to the lcore that uses the connections. */
	struct stack *stack;
	struct allocator *allocator;
	struct idle *idle;
	struct notes *notes;        /* NULL: it is the control lcore, which writes to the log */
	bool connects;              /* stack_connect() uses the kernel */
	unsigned interface;         /* the index of the shared interface, or 0 */
	_Atomic bool *is_announced; /* a note has named a TCP connection; NULL: none shall */
	/* These are as in struct socket_table. */
	int fd_limit;
	const char *refusal;
};

struct kernel_figures {
	uint64_t connections, total; /* of TCP, accepted and outgoing: now, and ever */
	uint64_t refused;            /* sockets for which there was no place or no descriptor */
};

/* Call it before the lcore runs. Returns NULL and sets errno on failure. */
struct kernel_conns *kernel_conns_open(const struct kernel_options *options);
/* Resets the connections, and closes the listeners. Call it when the lcore has ended, after
 * tls_destroy() and before stack_destroy(). It accepts NULL. */
void kernel_conns_close(struct kernel_conns *kernel);
/* Listeners are added to the table. A TCP port also needs stack_listen(), which decides on TLS. */
struct socket_table *kernel_conns_table(struct kernel_conns *kernel);
/* Adds this lcore's figures to sum. Any thread may call it. */
void kernel_conns_add_figures(const struct kernel_conns *kernel, struct kernel_figures *sum);
