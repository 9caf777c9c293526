/* app/unix/relay.h - a helper thread that copies bytes between sockets and rings.
 *
 *     socket --read--> channel.in  --> lcore
 *     socket <-write-- channel.out <-- lcore
 *
 * Each accepted socket has a numbered place. Whoever changes a place or its rings marks its number
 * for the other side, and then wakes that side. A mark may be stale; the state of the place counts:
 *
 *     FREE --thread--> NEW --lcore--> OPEN --lcore--> RELEASED --thread--> FREE
 *
 * The lcore may use a channel in the states NEW and OPEN. It never waits, and its only system call
 * is the wake-up of a sleeping thread.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/env/idle.h"
#include "app/unix/byte_ring.h"

#define RELAY_PLACES 4096u

enum relay_state { RELAY_FREE, RELAY_NEW, RELAY_OPEN, RELAY_RELEASED };

struct relay_channel {
	struct byte_ring in, out;
	_Atomic bool input_ended; /* nothing more is added to in */
	int fd;                   /* only the thread uses it */
};

struct relay_place {
	_Atomic enum relay_state state;
	struct relay_channel *channel;
};

/* A set of places that one thread adds to and another one empties. */
struct relay_marks {
	_Atomic uint64_t words[RELAY_PLACES / 64];
};

struct relay {
	/* The owner zeroes the struct, and sets these three. */
	int listener;
	void (*notify)(void *owner); /* runs on the thread, after it has marked places */
	void *owner;

	struct relay_place places[RELAY_PLACES];
	struct relay_marks for_lcore, for_thread;
	unsigned places_usable; /* fewer if the process may have few open files */
	int epoll_fd;
	_Atomic bool stopping;
	pthread_t thread;
	struct idle idle;
};

/* Returns 0 or negative errno. */
int relay_start(struct relay *relay);
/* Ends the thread, and closes all accepted sockets. The lcore must have released its places. */
void relay_stop(struct relay *relay);

void relay_mark(struct relay_marks *marks, unsigned number);
/* Removes the marks, and calls visit for each of them. */
void relay_take_marks(struct relay_marks *marks, void (*visit)(void *owner, unsigned number),
		      void *owner);
/* The lcore calls this after it has changed a place or its rings. */
void relay_tell_thread(struct relay *relay, unsigned number);
