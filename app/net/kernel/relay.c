/* app/net/kernel/relay.c - sockets are edge-triggered, and get at most one read and one write for
 * each event or mark. No more is needed: a transfer that stops early is followed by a new edge, or
 * by a mark when the lcore has used the ring. */
#include "app/net/kernel/relay.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <rte_common.h>

#include "app/net/kernel/tcp_socket.h"
#include "app/sys/memory/shared.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/thread.h"
#include "proto/base/counter.h"

#define EVENTS_MAX  64
#define ACCEPTS_MAX 64 /* for one listener, before other sockets are served */
/* Events carry the index of a listener, or this plus the index of a place. */
#define FIRST_PLACE RELAY_LISTENERS_MAX
/* After these events a read can stop short of the socket's last byte, or of its end. */
#define INTERRUPTIONS (EPOLLRDHUP | EPOLLHUP | EPOLLERR | EPOLLPRI)

/* ---- marks ---- */

bool
relay_mark(struct relay *relay, enum relay_side side, struct relay_place *place)
{
	if (atomic_exchange(&place->marks[side].is_set, true))
		return false;
	struct relay_place *newest = atomic_load(&relay->marked[side]);
	do
		place->marks[side].next = newest;
	while (!atomic_compare_exchange_weak(&relay->marked[side], &newest, place));
	return newest == NULL;
}

void
relay_take_marks(struct relay *relay, enum relay_side side,
		 void (*visit)(void *owner, struct relay_place *place), void *owner)
{
	struct relay_place *oldest = NULL, *place, *next;
	for (place = atomic_exchange(&relay->marked[side], NULL); place != NULL; place = next) {
		next = place->marks[side].next;
		place->marks[side].next = oldest;
		oldest = place;
	}
	for (place = oldest; place != NULL; place = next) {
		next = place->marks[side].next;
		atomic_store(&place->marks[side].is_set, false);
		visit(owner, place);
	}
}

void
relay_tell_thread(struct relay *relay, struct relay_place *place)
{
	if (relay_mark(relay, RELAY_THREAD, place))
		idle_wake(&relay->idle);
}

/* ---- places ---- */

/* Returns NULL if all are in use. */
static struct relay_place *
take_place(struct relay *relay)
{
	uint32_t at = atomic_load(&relay->cursor);
	for (uint32_t i = 0; i < relay->place_count; i++) {
		struct relay_place *place = &relay->places[at];
		enum relay_state state = atomic_load(&place->state);
		at = at + 1 < relay->place_count ? at + 1 : 0;
		if (state != RELAY_FREE ||
		    !atomic_compare_exchange_strong(&place->state, &state, RELAY_TAKEN))
			continue;
		atomic_store(&relay->cursor, at);
		atomic_store(&place->fate, RELAY_KEEP);
		atomic_store(&place->error, 0);
		atomic_store(&place->replicates, false);
		return place;
	}
	return NULL;
}

static void
submit(struct relay *relay, struct relay_place *place)
{
	atomic_store(&place->state, RELAY_NEW);
	relay_tell_thread(relay, place);
}

struct relay_place *
relay_connect(struct relay *relay, struct address peer, uint16_t port)
{
	struct relay_place *place = take_place(relay);
	if (place == NULL)
		return NULL;
	place->is_tcp = place->is_outgoing = true;
	place->remote = peer;
	place->remote_port = port;
	submit(relay, place);
	return place;
}

void
relay_release(struct relay *relay, struct relay_place *place, enum relay_fate fate)
{
	atomic_store(&place->fate, fate);
	relay_tell_thread(relay, place);
}

static int
watch(struct relay *relay, int operation, int fd, uint32_t number)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | INTERRUPTIONS | EPOLLET,
				    .data.u32 = number};
	return epoll_ctl(relay->epoll_fd, operation, fd, &event) == 0 ? 0 : -errno;
}

/* The number is cleared first, so that the keeper never finds one that has been reused. */
static void
close_and_clear(int *fd)
{
	int open = *fd;
	*fd = 0;
	if (open > 0)
		close(open);
}

/* A child process may have a copy of the descriptor, so close() alone would not end its events. */
static void
forget_socket(struct relay *relay, int *fd)
{
	if (*fd > 0)
		epoll_ctl(relay->epoll_fd, EPOLL_CTL_DEL, *fd, NULL);
	close_and_clear(fd);
}

static void
free_place(struct relay *relay, struct relay_place *place)
{
	struct relay_channel *channel = place->channel;
	if (place->is_tcp && place->fd > 0)
		tcp_socket_prepare_close(place->fd, atomic_load(&place->fate) == RELAY_RESET);
	forget_socket(relay, &place->fd);
	place->channel = NULL;
	free(channel);
	atomic_store(&place->state, RELAY_FREE);
}

/* ---- an open socket ---- */

/* The first error counts. A Unix socket has none: its input just ends. */
static void
note_error(struct relay_place *place, int error)
{
	if (place->is_tcp && atomic_load(&place->error) == 0)
		atomic_store(&place->error, error);
}

/* Both transfers return whether the lcore has something to learn. */
static bool
read_socket(struct relay_place *place)
{
	struct relay_channel *channel = place->channel;
	if (!atomic_load(&channel->has_input) || atomic_load(&channel->input_ended))
		return false;
	struct byte_ring_part room = byte_ring_room(&channel->in);
	if (room.len == 0)
		return false;
	struct msghdr message = {.msg_iov = room.pieces, .msg_iovlen = RTE_DIM(room.pieces)};
	ssize_t n = recvmsg(place->fd, &message, 0);
	if (n < (ssize_t)room.len && (n <= 0 || !channel->reads_to_the_end))
		atomic_store(&channel->has_input, false);
	if (n < 0 && errno == EAGAIN)
		return false;
	if (n < 0)
		note_error(place, errno);
	if (n > 0)
		byte_ring_add(&channel->in, (uint32_t)n);
	else
		atomic_store(&channel->input_ended, true);
	return true;
}

/* If the peer is gone, what it has sent is still read. Replies to a Unix socket are then dropped.
 * Bytes for a TCP socket stay, because they must not count as sent. */
static bool
write_socket(struct relay_place *place)
{
	struct relay_channel *channel = place->channel;
	if (atomic_load(&place->error) != 0)
		return false;
	struct byte_ring_part rest = byte_ring_contents(&channel->out, 0);
	struct msghdr message = {.msg_iov = rest.pieces, .msg_iovlen = RTE_DIM(rest.pieces)};
	ssize_t n = rest.len > 0 ? sendmsg(place->fd, &message, MSG_NOSIGNAL) : 0;
	if (n < 0 && errno != EAGAIN) {
		note_error(place, errno);
		shutdown(place->fd, SHUT_RDWR);
		if (place->is_tcp)
			return true;
		n = rest.len;
	}
	bool is_full = n < (ssize_t)rest.len;
	bool has_changed = is_full != atomic_load(&channel->is_full);
	if (has_changed)
		atomic_store(&channel->is_full, is_full);
	if (n <= 0)
		return has_changed;
	byte_ring_remove(&channel->out, (uint32_t)n);
	return true;
}

/* ---- a new socket ---- */

static void
announce(const struct relay *relay, const struct relay_place *place)
{
	char remote[ADDRESS_ENDPOINT_MAX], local[ADDRESS_ENDPOINT_MAX];
	if (relay->is_announced == NULL || atomic_exchange(relay->is_announced, true))
		return;
	address_endpoint_text(place->remote, place->remote_port, remote);
	address_endpoint_text(place->local, place->local_port, local);
	log_notice("The connection from %s to %s passes through the kernel, which is slower than "
		   "XDP. INFO dpdk counts further ones in kernel_connections",
		   place->is_outgoing ? local : remote, place->is_outgoing ? remote : local);
}

/* The socket is connected. Returns 0 or negative errno. Most of the channel is never touched, so
 * it is not zeroed. */
static int
open_channel(struct relay *relay, struct relay_place *place)
{
	union socket_address local = {0};
	struct relay_channel *channel = malloc(sizeof(*channel));
	if (channel == NULL)
		return -ENOMEM;
	atomic_init(&channel->input_ended, false);
	atomic_init(&channel->has_input, false);
	channel->reads_to_the_end = false;
	atomic_init(&channel->is_full, false);
	byte_ring_init(&channel->in);
	byte_ring_init(&channel->out);
	place->channel = channel;
	if (place->is_tcp) {
		getsockname(place->fd, &local.any, &(socklen_t){sizeof(local)});
		place->local = socket_address_ip(&local);
		place->local_port = socket_address_port(&local);
		tcp_socket_prepare(place->fd, atomic_load(&relay->keepalive_s));
		announce(relay, place);
	}
	atomic_store(&place->state, RELAY_OPEN);
	relay_mark(relay, RELAY_LCORE, place);
	return 0;
}

static int
watch_place(struct relay *relay, struct relay_place *place)
{
	return watch(relay, EPOLL_CTL_ADD, place->fd,
		     FIRST_PLACE + (uint32_t)(place - relay->places));
}

static void
open_accepted(struct relay *relay, struct relay_place *place)
{
	if (watch_place(relay, place) == 0 && open_channel(relay, place) == 0)
		return;
	counter_add(&relay->refused, 1);
	free_place(relay, place);
}

/* rc is 0 or negative errno. */
static void
follow_attempt(struct relay *relay, struct relay_place *place, int rc)
{
	if (rc == 0)
		return;
	note_error(place, -rc);
	relay_mark(relay, RELAY_LCORE, place);
}

static int
begin_connecting(struct relay *relay, struct relay_place *place)
{
	union socket_address to =
		socket_address_of(place->remote, place->remote_port, relay->interface);
	int fd = tcp_socket_connect(&to);
	atomic_store(&place->state, RELAY_CONNECTING);
	if (fd < 0)
		return fd;
	place->fd = fd;
	return watch_place(relay, place);
}

/* ---- events and marks ---- */

static void
note_events(struct relay *relay, struct relay_place *place, uint32_t events)
{
	if (place->is_tcp && (events & EPOLLERR)) {
		note_error(place, tcp_socket_error(place->fd));
		relay_mark(relay, RELAY_LCORE, place);
	}
	if (place->channel == NULL && atomic_load(&place->error) == 0)
		follow_attempt(relay, place, open_channel(relay, place));
	if (place->channel == NULL)
		return;
	place->channel->reads_to_the_end |= (events & INTERRUPTIONS) != 0;
	if (events & (EPOLLIN | INTERRUPTIONS))
		atomic_store(&place->channel->has_input, true);
	relay_mark(relay, RELAY_THREAD, place);
}

static void
serve(void *owner, struct relay_place *place)
{
	struct relay *relay = owner;
	enum relay_state state = atomic_load(&place->state);
	if (state < RELAY_NEW)
		return;
	bool is_released = atomic_load(&place->fate) != RELAY_KEEP;
	bool has_written = state == RELAY_OPEN && write_socket(place);
	if (is_released)
		free_place(relay, place);
	else if (state == RELAY_NEW && place->is_outgoing)
		follow_attempt(relay, place, begin_connecting(relay, place));
	else if (state == RELAY_NEW)
		open_accepted(relay, place);
	else if (state == RELAY_OPEN && (read_socket(place) || has_written))
		relay_mark(relay, RELAY_LCORE, place);
}

/* ---- listeners ---- */

static void
place_socket(struct relay *relay, const struct relay_listener *listener, int fd,
	     const union socket_address *peer)
{
	if (listener->spreads)
		relay->turn = relay->turn->next;
	struct relay *to = listener->spreads ? relay->turn : relay;
	struct relay_place *place = fd < relay->fd_limit ? take_place(to) : NULL;
	if (place == NULL) {
		counter_add(&relay->refused, 1);
		if (relay->refusal != NULL)
			send(fd, relay->refusal, strlen(relay->refusal), MSG_NOSIGNAL);
		close(fd);
		return;
	}
	place->fd = fd;
	place->is_outgoing = false;
	place->is_tcp = listener->port != 0;
	place->remote = place->is_tcp ? socket_address_ip(peer) : ADDRESS_NONE;
	place->remote_port = place->is_tcp ? socket_address_port(peer) : 0;
	submit(to, place);
}

/* Returns 0 if more sockets may be waiting, or else errno. */
static int
accept_one(struct relay *relay, const struct relay_listener *listener)
{
	union socket_address peer = {0};
	int fd = accept4(listener->fd, &peer.any, &(socklen_t){sizeof(peer)},
			 SOCK_NONBLOCK | SOCK_CLOEXEC);
	if (fd >= 0)
		place_socket(relay, listener, fd, &peer);
	return fd >= 0 || errno == ECONNABORTED ? 0 : errno;
}

static void
accept_some(struct relay *relay, uint32_t index)
{
	const struct relay_listener *listener = &relay->listeners[index];
	pthread_mutex_lock(&relay->listeners_lock);
	int error = listener->fd > 0 ? 0 : EAGAIN;
	for (unsigned i = 0; i < ACCEPTS_MAX && error == 0; i++)
		error = accept_one(relay, listener);
	if (error == 0) /* this causes a new edge */
		watch(relay, EPOLL_CTL_MOD, listener->fd, index);
	pthread_mutex_unlock(&relay->listeners_lock);
	uint64_t bit = UINT64_C(1) << index;
	bool fails = error != 0 && error != EAGAIN;
	if (fails && (relay->failing & bit) == 0)
		log_warning("Accepting client connection: %s", strerrordesc_np(error));
	relay->failing = fails ? relay->failing | bit : relay->failing & ~bit;
}

/* No new edge reports the sockets that wait after an error such as EMFILE. */
static void
retry_listeners(struct relay *relay)
{
	_Static_assert(RELAY_LISTENERS_MAX < 64, "each has a bit");
	for (uint32_t index = 0; relay->failing >> index != 0; index++)
		if (relay->failing >> index & 1)
			accept_some(relay, index);
}

int
relay_listen(struct relay *relay, const struct relay_listener *listener)
{
	uint32_t index = 0;
	while (index < RELAY_LISTENERS_MAX && relay->listeners[index].fd > 0)
		index++;
	pthread_mutex_lock(&relay->listeners_lock);
	int rc = index < RELAY_LISTENERS_MAX ? watch(relay, EPOLL_CTL_ADD, listener->fd, index)
					     : -ENOSPC;
	if (rc == 0)
		relay->listeners[index] = *listener;
	else
		close(listener->fd);
	pthread_mutex_unlock(&relay->listeners_lock);
	return rc;
}

void
relay_unlisten(struct relay *relay, struct relay_listener *listener)
{
	pthread_mutex_lock(&relay->listeners_lock);
	forget_socket(relay, &listener->fd);
	pthread_mutex_unlock(&relay->listeners_lock);
}

/* ---- the thread ---- */

static bool
has_work(void *owner)
{
	const struct relay *relay = owner;
	return atomic_load(&relay->marked[RELAY_THREAD]) != NULL || atomic_load(&relay->stopping);
}

static void *
work(void *owner)
{
	struct relay *relay = owner;
	struct epoll_event events[EVENTS_MAX];
	while (!atomic_load(&relay->stopping)) {
		activity_rest(&relay->activity);
		idle_wait(&relay->idle, IDLE_SLEEP_MAX_US, has_work, relay);
		activity_step(&relay->activity);
		retry_listeners(relay);
		int count = epoll_wait(relay->epoll_fd, events, EVENTS_MAX, 0);
		for (int i = 0; i < count; i++) {
			uint32_t number = events[i].data.u32;
			if (number < FIRST_PLACE)
				accept_some(relay, number);
			else
				note_events(relay, &relay->places[number - FIRST_PLACE],
					    events[i].events);
		}
		relay_take_marks(relay, RELAY_THREAD, serve, relay);
		if (atomic_load(&relay->marked[RELAY_LCORE]) != NULL)
			relay->notify(relay->owner);
	}
	return NULL;
}

static void
free_resources(struct relay *relay)
{
	idle_close(&relay->idle);
	close_and_clear(&relay->epoll_fd);
	pthread_mutex_destroy(&relay->listeners_lock);
	shared_unmap(relay->places, relay->place_count * sizeof(*relay->places));
}

int
relay_start(struct relay *relay)
{
	pthread_mutex_init(&relay->listeners_lock, NULL);
	relay->next = relay->turn = relay;
	relay->places = shared_map(relay->place_count * sizeof(*relay->places));
	relay->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	int rc = relay->places == NULL || relay->epoll_fd < 0 ? -errno : idle_init(&relay->idle);
	idle_sleep_at_once(&relay->idle);
	if (rc == 0)
		rc = idle_add_fd(&relay->idle, relay->epoll_fd);
	if (rc == 0)
		rc = thread_start(&relay->thread, "pollis-relay", work, relay);
	if (rc < 0)
		free_resources(relay);
	return rc;
}

void
relay_stop(struct relay *relay)
{
	atomic_store(&relay->stopping, true);
	idle_wake(&relay->idle);
	pthread_join(relay->thread, NULL);
	relay_close_listeners(relay);
	for (struct relay_place *p = relay->places; p < relay->places + relay->place_count; p++) {
		enum relay_state state = atomic_load(&p->state);
		if (state == RELAY_OPEN)
			write_socket(p);
		if (state != RELAY_FREE)
			free_place(relay, p);
	}
	free_resources(relay);
}

/* ---- after the thread's end ---- */

void
relay_close_listeners(struct relay *relay)
{
	for (unsigned i = 0; i < RELAY_LISTENERS_MAX; i++)
		close_and_clear(&relay->listeners[i].fd);
}

void
relay_close_sockets(struct relay *relay, bool only_replication)
{
	for (struct relay_place *p = relay->places; p < relay->places + relay->place_count; p++) {
		if (p->fd <= 0 || (only_replication && !atomic_load(&p->replicates)))
			continue;
		if (p->is_tcp)
			tcp_socket_prepare_close(p->fd, false);
		close_and_clear(&p->fd);
	}
}

struct relay_place *
relay_find(struct relay *relay, struct address remote, uint16_t remote_port, uint16_t local_port)
{
	for (struct relay_place *p = relay->places; p < relay->places + relay->place_count; p++)
		if (p->fd > 0 && p->is_tcp && !p->is_outgoing && p->remote_port == remote_port &&
		    p->local_port == local_port && address_equal(p->remote, remote))
			return p;
	return NULL;
}
