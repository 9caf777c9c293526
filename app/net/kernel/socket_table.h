/* app/net/kernel/socket_table.h - the descriptors of one lcore: its listeners, and a place for each
 * of its other sockets.
 *
 * They are in the epoll set in which the lcore sleeps. The places lie in shared memory, where the
 * keeper finds them after a crash. Only the lcore uses its table, or the actor of a barrier, except
 * where noted. Another lcore may also put a socket that it has accepted into a free place.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "app/net/kernel/backoff.h"
#include "app/sys/threads/idle.h"
#include "proto/base/address.h"

#define SOCKET_LISTENERS_MAX 55u /* 3 ports at 18 addresses, and the Unix socket */
/* After these events a read can stop short of the socket's last byte, or of its end. */
#define SOCKET_INTERRUPTIONS (EPOLLRDHUP | EPOLLHUP | EPOLLERR | EPOLLPRI)

struct socket_place {
	_Atomic bool is_taken;
	bool replicates; /* it is a link between a primary and its replica */
	bool is_tcp, is_outgoing;
	bool at_service;   /* its local address is the service address */
	bool reports_room; /* its events include EPOLLOUT */
	int fd;            /* 0: none */
	struct address remote;
	uint16_t remote_port, local_port;
	struct backoff backoff;
	void *user;
	struct socket_place *next; /* among the arrivals */
};

struct socket_listener {
	int fd; /* 0: none */
	struct address address;
	uint16_t port; /* 0: it is the Unix socket */
	bool spreads;  /* its sockets go to all tables of the ring in turn */
	int fds_left;  /* its sockets leave so many descriptors below the table's fd_limit */
};

/* These apply to new TCP connections. */
struct socket_settings {
	uint32_t keepalive_s;
	struct address source; /* of outgoing ones; ADDRESS_NONE: the kernel chooses */
};

struct socket_table {
	/* The owner zeroes the struct, and sets these. socket_table_poll() calls the functions. */
	void (*on_accept)(void *owner, struct socket_place *place);
	void (*on_events)(void *owner, struct socket_place *place, uint32_t events);
	void (*on_accept_error)(void *owner, int error); /* once, until accept() works again */
	/* Asks for another socket_table_poll() before the lcore sleeps. Any lcore may call it. */
	void (*ring)(void *owner);
	void *owner;
	struct idle *idle;
	uint32_t place_count;
	int fd_limit;        /* an accepted socket with such a number is refused */
	const char *refusal; /* the text that it gets, as does one without a place; NULL: none */
	unsigned interface;  /* the shared one, which link-local peers are on; 0: none */
	struct socket_table *next; /* in a ring of tables; set it before a listener spreads */

	struct socket_place *places;
	_Atomic uint32_t taken_count, listener_count;
	_Atomic uint32_t cursor;               /* where the search for a free place goes on */
	struct socket_place *_Atomic arrivals; /* accepted and not yet reported, the newest first */
	uint64_t polled_us, active_us; /* when epoll was last asked, and a socket was last used */
	uint64_t turn_us;              /* of the last socket_table_poll() */
	/* These have a bit for each listener: sockets may wait there; accept() has failed. */
	uint64_t waiting, failing;
	_Atomic uint64_t refused;
	struct socket_table *turn; /* it got the last socket that was spread */
	pthread_mutex_t lock;      /* for the rest: a barrier does not stop the control lcore */
	struct socket_settings settings;
	struct socket_listener listeners[SOCKET_LISTENERS_MAX];
};

/* Returns 0 or negative errno. */
int socket_table_open(struct socket_table *table);
/* Closes all sockets. No lcore may run any more. */
void socket_table_close(struct socket_table *table);

/* Any one thread at a time may call these three, and read the listeners and settings. The table
 * takes the descriptor in any case. Returns 0 or negative errno. */
int socket_table_listen(struct socket_table *table, const struct socket_listener *listener);
void socket_table_unlisten(struct socket_table *table, struct socket_listener *listener);
void socket_table_configure(struct socket_table *table, const struct socket_settings *settings);

/* Reports new sockets and edge-triggered events, and returns their number. Call it after each sleep
 * and in each turn. It rarely asks the kernel about quiet sockets, and never if there are none. */
unsigned socket_table_poll(struct socket_table *table, uint64_t now_us);
/* Returns NULL if no place is free. *error is the errno of an attempt that has failed at once. If
 * it is 0, the first event ends the attempt. */
struct socket_place *socket_table_connect(struct socket_table *table, struct address peer,
					  uint16_t port, int *error);
/* Asks for EPOLLOUT from now on. */
void socket_table_await_room(struct socket_table *table, struct socket_place *place);
/* Closes the socket, and frees its place. */
void socket_table_release(struct socket_table *table, struct socket_place *place);

/* These are for the keeper, when the lcore has ended. They take no lock and allocate nothing. */
void socket_table_close_listeners(struct socket_table *table);
/* This leaves the clients at the service address to the next function. */
void socket_table_close_sockets(struct socket_table *table, bool only_replication);
void socket_table_reset_at_service(struct socket_table *table);
/* Returns the place of an accepted TCP socket, or NULL. */
struct socket_place *socket_table_find(struct socket_table *table, struct address remote,
				       uint16_t remote_port, uint16_t local_port);
