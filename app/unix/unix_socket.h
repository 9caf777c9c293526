/* app/unix/unix_socket.h - clients of a Unix socket, as connections of one stack.
 *
 * Each client is a layer without a lower connection (app/net/conn_layer.h). Its bytes come from and
 * go to a helper thread (relay.h), so that the stack's lcore does not touch the socket.
 */
#pragma once
#include <stddef.h>

#include "app/unix/socket_file.h"

struct allocator;
struct idle;
struct stack;
struct unix_socket;

struct unix_socket_options {
	struct socket_file_options file;
	/* These belong to the lcore that serves the clients. */
	struct stack *stack;
	struct allocator *allocator;
	struct idle *idle;
};

/* Starts to listen. Call it before the lcore runs. Returns NULL with one line in error. */
struct unix_socket *unix_socket_open(const struct unix_socket_options *options, char *error,
				     size_t size);
/* Returns the path to which it is bound, or "" for NULL. */
const char *unix_socket_path(const struct unix_socket *socket);
/* Closes all clients, and removes the socket. Call it when the lcore has ended, and before
 * stack_destroy(). It accepts NULL. */
void unix_socket_close(struct unix_socket *socket);
