/* app/net/kernel/tcp_socket.h - the system calls for the kernel's TCP sockets. No socket blocks. */
#pragma once
#include <stdint.h>

#include "app/sys/threads/socket_address.h"

struct tcp_listen_options {
	int backlog;
	bool may_be_missing; /* the machine need not have the address yet */
	/* Accepted sockets inherit these. A mark needs CAP_NET_ADMIN, and is otherwise left out. */
	uint32_t keepalive_s, mark;
	int send_buffer; /* for SO_SNDBUF; 0: the kernel lets it grow */
};

/* Returns false if the machine does not have this address. Its port must be 0. */
bool tcp_socket_can_bind(const union socket_address *at);
/* These two return a descriptor, or negative errno. As in Redis, an IPv6 socket does not listen for
 * IPv4. */
int tcp_socket_listen(const union socket_address *at, struct tcp_listen_options options);
/* Attaches a BPF program to a listener. Returns fd, or closes it and returns negative errno. */
int tcp_socket_filter(int fd, int program);
/* Removes the program that an accepted socket has inherited. */
void tcp_socket_unfilter(int fd);
/* The socket becomes writable when the attempt has ended. tcp_socket_error() has its result. */
int tcp_socket_connect(const union socket_address *to);
/* As in Redis, the kernel chooses the source after all if this one fails at once. */
int tcp_socket_connect_from(const union socket_address *from, const union socket_address *to);

/* Sets an option that is an int. Returns false if the kernel refuses it. */
bool tcp_socket_set(int fd, int level, int name, int value);
/* Turns off Nagle's algorithm, and sets the keepalive as stack_set_keepalive() does. */
void tcp_socket_prepare(int fd, uint32_t keepalive_s);
/* Returns and clears the errno that has ended the connection, or 0. */
int tcp_socket_error(int fd);
/* Chooses what close() sends: a RST, or the written bytes and a FIN. */
void tcp_socket_prepare_close(int fd, bool resets);

uint32_t tcp_socket_unacknowledged(int fd);
/* Finds how many bytes were ever written to an accepted socket, modulo 2^32. */
bool tcp_socket_written(int fd, uint32_t *written);
