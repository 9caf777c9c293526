/* app/unix/relay.c - sockets are edge-triggered, and get one read and one write for each event or
 * mark. No more is needed: a transfer that stops early is followed by a new edge, or by a mark when
 * the lcore has used the ring. */
#include "app/unix/relay.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <rte_common.h>

#include "app/env/log.h"
#include "app/env/thread.h"

#define EVENTS_MAX 64
#define LISTENER   RELAY_PLACES /* its number in events */

/* ---- marks ---- */

void
relay_mark(struct relay_marks *marks, unsigned number)
{
	atomic_fetch_or(&marks->words[number / 64], 1ull << number % 64);
}

void
relay_take_marks(struct relay_marks *marks, void (*visit)(void *owner, unsigned number),
		 void *owner)
{
	for (unsigned i = 0; i < RTE_DIM(marks->words); i++) {
		if (atomic_load(&marks->words[i]) == 0)
			continue;
		for (uint64_t w = atomic_exchange(&marks->words[i], 0); w != 0; w &= w - 1)
			visit(owner, i * 64 + (unsigned)__builtin_ctzll(w));
	}
}

static bool
has_marks(const struct relay_marks *marks)
{
	for (unsigned i = 0; i < RTE_DIM(marks->words); i++)
		if (atomic_load(&marks->words[i]) != 0)
			return true;
	return false;
}

void
relay_tell_thread(struct relay *relay, unsigned number)
{
	relay_mark(&relay->for_thread, number);
	idle_wake(&relay->idle);
}

/* ---- one socket ---- */

/* Both transfers return whether the lcore has something to learn. */
static bool
read_socket(struct relay_channel *channel)
{
	struct byte_ring_part room = byte_ring_room(&channel->in);
	if (room.len == 0 || atomic_load(&channel->input_ended))
		return false;
	ssize_t n = readv(channel->fd, room.pieces, RTE_DIM(room.pieces));
	if (n < 0 && errno == EAGAIN)
		return false;
	if (n > 0)
		byte_ring_add(&channel->in, (uint32_t)n);
	else
		atomic_store(&channel->input_ended, true);
	return true;
}

/* If the peer is gone, replies are dropped. The commands that it has sent are still read. */
static bool
write_socket(struct relay_channel *channel)
{
	struct byte_ring_part contents = byte_ring_contents(&channel->out);
	if (contents.len == 0)
		return false;
	struct msghdr message = {.msg_iov = contents.pieces,
				 .msg_iovlen = RTE_DIM(contents.pieces)};
	ssize_t n = sendmsg(channel->fd, &message, MSG_NOSIGNAL);
	if (n < 0 && errno == EAGAIN)
		return false;
	if (n < 0)
		shutdown(channel->fd, SHUT_RDWR);
	byte_ring_remove(&channel->out, n < 0 ? contents.len : (uint32_t)n);
	return true;
}

/* A child process may have a copy of the descriptor, so close() alone would not end its events. */
static void
free_place(struct relay *relay, struct relay_place *place)
{
	epoll_ctl(relay->epoll_fd, EPOLL_CTL_DEL, place->channel->fd, NULL);
	close(place->channel->fd);
	free(place->channel);
	atomic_store(&place->state, RELAY_FREE);
}

static void
serve(void *owner, unsigned number)
{
	struct relay *relay = owner;
	struct relay_place *place = &relay->places[number];
	enum relay_state state = atomic_load(&place->state);
	if (state == RELAY_FREE)
		return;
	bool has_written = write_socket(place->channel);
	if (state == RELAY_RELEASED)
		free_place(relay, place);
	else if (read_socket(place->channel) || has_written)
		relay_mark(&relay->for_lcore, number);
}

/* ---- new sockets ---- */

static bool
watch(struct relay *relay, int fd, unsigned number)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.u32 = number};
	return epoll_ctl(relay->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

static bool
give_place(struct relay *relay, int fd)
{
	unsigned number = 0;
	while (number < relay->places_usable &&
	       atomic_load(&relay->places[number].state) != RELAY_FREE)
		number++;
	if (number == relay->places_usable)
		return false;
	struct relay_channel *channel = calloc(1, sizeof(*channel));
	if (channel == NULL || !watch(relay, fd, number)) {
		free(channel);
		return false;
	}
	channel->fd = fd;
	relay->places[number].channel = channel;
	atomic_store(&relay->places[number].state, RELAY_NEW);
	relay_mark(&relay->for_lcore, number);
	return true;
}

static void
accept_all(struct relay *relay)
{
	static const char too_many[] = "-ERR max number of clients reached\r\n";
	int fd;
	while ((fd = accept4(relay->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0) {
		if (give_place(relay, fd))
			continue;
		send(fd, too_many, sizeof(too_many) - 1, MSG_NOSIGNAL);
		close(fd);
	}
	if (errno != EAGAIN)
		log_warning("Accepting client connection on the Unix socket: %s",
			    strerrordesc_np(errno));
}

/* ---- the thread ---- */

static bool
has_work(void *owner)
{
	const struct relay *relay = owner;
	return has_marks(&relay->for_thread) || atomic_load(&relay->stopping);
}

static void *
work(void *owner)
{
	struct relay *relay = owner;
	struct epoll_event events[EVENTS_MAX];
	while (!atomic_load(&relay->stopping)) {
		idle_wait(&relay->idle, IDLE_SLEEP_MAX_US, has_work, relay);
		int count = epoll_wait(relay->epoll_fd, events, EVENTS_MAX, 0);
		for (int i = 0; i < count; i++) {
			if (events[i].data.u32 == LISTENER)
				accept_all(relay);
			else
				relay_mark(&relay->for_thread, events[i].data.u32);
		}
		relay_take_marks(&relay->for_thread, serve, relay);
		if (has_marks(&relay->for_lcore))
			relay->notify(relay->owner);
	}
	return NULL;
}

/* Clients get at most half of the open files, so that the node can still save its data. */
static unsigned
usable_places(void)
{
	struct rlimit files;
	if (getrlimit(RLIMIT_NOFILE, &files) != 0)
		return RELAY_PLACES;
	return (unsigned)RTE_MIN(files.rlim_cur / 2, (rlim_t)RELAY_PLACES);
}

int
relay_start(struct relay *relay)
{
	relay->places_usable = usable_places();
	relay->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (relay->epoll_fd < 0)
		return -errno;
	int rc = idle_init(&relay->idle);
	idle_sleep_at_once(&relay->idle);
	if (rc == 0)
		rc = idle_add_fd(&relay->idle, relay->epoll_fd);
	if (rc == 0 && !watch(relay, relay->listener, LISTENER))
		rc = -errno;
	if (rc == 0)
		rc = thread_start(&relay->thread, "pollis-unix", work, relay);
	if (rc < 0) {
		idle_close(&relay->idle);
		close(relay->epoll_fd);
	}
	return rc;
}

void
relay_stop(struct relay *relay)
{
	atomic_store(&relay->stopping, true);
	idle_wake(&relay->idle);
	pthread_join(relay->thread, NULL);
	for (unsigned i = 0; i < RELAY_PLACES; i++) {
		struct relay_place *place = &relay->places[i];
		if (atomic_load(&place->state) == RELAY_FREE)
			continue;
		write_socket(place->channel);
		free_place(relay, place);
	}
	idle_close(&relay->idle);
	close(relay->epoll_fd);
}
