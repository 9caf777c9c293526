/* app/net/kernel/relay.h - a helper thread that copies bytes between sockets and rings, for one
 * lcore.
 *
 *     socket --read--> channel.in  --> lcore
 *     socket <-write-- channel.out <-- lcore
 *
 * Each socket has a place. Whoever changes a place or its rings marks it for the other side, and
 * then wakes that side. A mark may be stale; the state of the place counts:
 *
 *     FREE --> TAKEN --> NEW --------------------> OPEN --> FREE     an accepted socket
 *                            '--> CONNECTING --'                     an outgoing one
 *
 * The lcore, or the thread of any relay, takes a place and makes it NEW. The relay's own thread
 * does the other steps, and the last one only after relay_release(). The lcore may use the channel
 * of an OPEN place. It never waits, and its only system call is the wake-up of a sleeping thread.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/net/kernel/byte_ring.h"
#include "app/sys/threads/activity.h"
#include "app/sys/threads/idle.h"
#include "proto/base/address.h"

#define RELAY_LISTENERS_MAX 49u /* 3 ports at 16 addresses, and the Unix socket */

enum relay_state { RELAY_FREE, RELAY_TAKEN, RELAY_NEW, RELAY_CONNECTING, RELAY_OPEN };
enum relay_fate { RELAY_KEEP, RELAY_CLOSE, RELAY_RESET };
enum relay_side { RELAY_LCORE, RELAY_THREAD, RELAY_SIDES };

struct relay_channel {
	_Atomic bool input_ended; /* nothing more is added to in */
	_Atomic bool has_input;   /* the socket may have more: tell the thread of new room in in */
	_Atomic bool is_full;     /* the socket has not taken all of the last write */
	/* Only the thread uses this. */
	bool reads_to_the_end; /* a short read does not mean that the socket is empty */
	struct byte_ring in, out;
};

struct relay_place {
	_Atomic enum relay_state state;
	_Atomic enum relay_fate fate;
	_Atomic int
		error; /* the errno that has ended a TCP connection; its input can still be read */
	_Atomic bool replicates; /* it is a link between a primary and its replica */
	bool is_tcp, is_outgoing;
	int fd; /* 0: none */
	struct address remote, local;
	uint16_t remote_port, local_port;
	struct relay_channel *channel;
	void *user; /* only the lcore uses it */
	struct {
		_Atomic bool is_set;
		struct relay_place *next;
	} marks[RELAY_SIDES];
};

struct relay_listener {
	int fd; /* 0: none */
	struct address address;
	uint16_t port; /* 0: it is the Unix socket */
	bool spreads;  /* its sockets go to all relays of the ring in turn */
};

struct relay {
	/* The owner zeroes the struct, and sets these. */
	void (*notify)(void *owner); /* runs on the thread, after it has marked places */
	void *owner;
	uint32_t place_count;
	int fd_limit;        /* an accepted socket with such a number is refused */
	const char *refusal; /* the text that it gets, as does one without a place; NULL: none */
	unsigned interface;  /* of link-local peers */
	_Atomic bool *is_announced; /* the log has named a TCP connection; NULL: it shall not */
	_Atomic uint32_t keepalive_s;
	struct relay *next; /* in a ring of relays; set it before a listener spreads */

	struct relay_place *places;
	_Atomic uint32_t cursor; /* where the search for a free place goes on */
	struct relay_place *_Atomic marked[RELAY_SIDES];
	_Atomic uint64_t refused;
	pthread_mutex_t listeners_lock;
	struct relay_listener listeners[RELAY_LISTENERS_MAX];
	struct relay *turn; /* it got the last socket that was spread */
	uint64_t failing;   /* a bit for each listener whose last accept() has failed */
	int epoll_fd;
	_Atomic bool stopping;
	struct activity activity;
	pthread_t thread;
	struct idle idle;
};

/* Returns 0 or negative errno. */
int relay_start(struct relay *relay);
/* Ends the thread, and closes all sockets. The lcore must have released its places, and no other
 * relay may still spread to this one. */
void relay_stop(struct relay *relay);

/* One thread at a time may call these two, and read relay->listeners. They may wait for the relay's
 * thread. The relay takes the descriptor in any case. Returns 0 or negative errno. */
int relay_listen(struct relay *relay, const struct relay_listener *listener);
void relay_unlisten(struct relay *relay, struct relay_listener *listener);

/* The following are for the lcore. This one returns NULL if no place is free. The place is marked
 * when it is OPEN or has an error. */
struct relay_place *relay_connect(struct relay *relay, struct address peer, uint16_t port);
/* Call it after a change of the place's rings. */
void relay_tell_thread(struct relay *relay, struct relay_place *place);
/* Gives the place up. Bytes that are left in out get one attempt to leave. */
void relay_release(struct relay *relay, struct relay_place *place, enum relay_fate fate);

/* Any thread may call it. Returns whether this is the first mark, so that the side needs waking. */
bool relay_mark(struct relay *relay, enum relay_side side, struct relay_place *place);
/* Removes the marks of the caller's side, and calls visit for each of them, the oldest first. */
void relay_take_marks(struct relay *relay, enum relay_side side,
		      void (*visit)(void *owner, struct relay_place *place), void *owner);

/* These are for the keeper, when the thread has ended. They take no lock and allocate nothing. */
void relay_close_listeners(struct relay *relay);
void relay_close_sockets(struct relay *relay, bool only_replication);
/* Returns the place of an accepted TCP socket, or NULL. */
struct relay_place *relay_find(struct relay *relay, struct address remote, uint16_t remote_port,
			       uint16_t local_port);
