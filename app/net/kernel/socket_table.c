/* app/net/kernel/socket_table.c - accepts, connects and closes sockets, and collects events. */
#include "app/net/kernel/socket_table.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "app/net/kernel/tcp_socket.h"
#include "app/sys/memory/shared.h"
#include "proto/base/counter.h"

#define ACCEPTS_MAX 16 /* for one listener in a turn */
/* An event carries one of these, plus an index. */
#define FIRST_LISTENER IDLE_FIRST_TAG
#define FIRST_PLACE    (FIRST_LISTENER + SOCKET_LISTENERS_MAX)
/* An lcore that is awake asks for events in each turn for ACTIVE_US after a socket was used. After
 * that it asks at intervals, so that quiet sockets do not slow the clients of a port. */
#define ACTIVE_US     200
#define QUIET_POLL_US 100
/* It asks rarely if it has only listeners, or if its sockets have been unused for UNUSED_US and
 * other work has made its last turn as long as BUSY_TURN_US. */
#define RARE_POLL_US 1000
#define UNUSED_US    100000
#define BUSY_TURN_US 10

static_assert(SOCKET_LISTENERS_MAX < 64, "each has a bit");

/* ---- descriptors ---- */

static int
watch(const struct socket_table *table, int operation, int fd, uint64_t tag, uint32_t more)
{
	struct epoll_event event = {.events = EPOLLIN | SOCKET_INTERRUPTIONS | EPOLLET | more,
				    .data.u64 = tag};
	return epoll_ctl(table->idle->epoll_fd, operation, fd, &event) == 0 ? 0 : -errno;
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
forget_socket(const struct socket_table *table, int *fd)
{
	if (*fd > 0)
		epoll_ctl(table->idle->epoll_fd, EPOLL_CTL_DEL, *fd, NULL);
	close_and_clear(fd);
}

/* ---- places ---- */

/* Returns NULL if all are in use. */
static struct socket_place *
take_place(struct socket_table *table)
{
	uint32_t at = atomic_load(&table->cursor), count = table->place_count;
	for (uint32_t i = 0; i < count && atomic_load(&table->taken_count) < count; i++) {
		struct socket_place *place = &table->places[at];
		at = at + 1 < count ? at + 1 : 0;
		if (atomic_load(&place->is_taken) || atomic_exchange(&place->is_taken, true))
			continue;
		atomic_store(&table->cursor, at);
		atomic_fetch_add(&table->taken_count, 1);
		place->replicates = place->is_outgoing = place->reports_room = false;
		place->at_service = false;
		place->backoff = (struct backoff){0};
		return place;
	}
	return NULL;
}

static uint64_t
tag_of(const struct socket_table *table, const struct socket_place *place)
{
	return FIRST_PLACE + (uint64_t)(place - table->places);
}

static int
watch_place(const struct socket_table *table, int operation, const struct socket_place *place)
{
	return watch(table, operation, place->fd, tag_of(table, place),
		     place->reports_room ? EPOLLOUT : 0);
}

/* A Unix socket reports room whenever its peer reads, so none asks for that before it is full. */
void
socket_table_await_room(struct socket_table *table, struct socket_place *place)
{
	if (place->reports_room)
		return;
	place->reports_room = true;
	watch_place(table, EPOLL_CTL_MOD, place);
}

struct socket_place *
socket_table_connect(struct socket_table *table, struct address peer, uint16_t port, int *error)
{
	struct socket_place *place = take_place(table);
	if (place == NULL)
		return NULL;
	place->is_tcp = place->is_outgoing = place->reports_room = true;
	place->remote = peer;
	place->remote_port = port;
	pthread_mutex_lock(&table->lock);
	const struct socket_settings settings = table->settings;
	pthread_mutex_unlock(&table->lock);
	const union socket_address to = socket_address_of(peer, port, table->interface);
	const union socket_address from = socket_address_of(settings.source, 0, table->interface);
	int fd = address_is_none(settings.source) ? tcp_socket_connect(&to)
						  : tcp_socket_connect_from(&from, &to);
	if (fd < 0) {
		*error = -fd;
		return place;
	}
	place->fd = fd;
	tcp_socket_prepare(fd, settings.keepalive_s);
	*error = -watch_place(table, EPOLL_CTL_ADD, place);
	return place;
}

/* An event from the last sleep must not reach the next socket of this place. */
void
socket_table_release(struct socket_table *table, struct socket_place *place)
{
	struct idle *idle = table->idle;
	for (int i = 0; i < idle->event_count; i++)
		if (idle->events[i].data.u64 == tag_of(table, place))
			idle->events[i].data.u64 = 0;
	forget_socket(table, &place->fd);
	atomic_fetch_sub(&table->taken_count, 1);
	atomic_store(&place->is_taken, false);
}

/* ---- accepted sockets ---- */

static void
hand_over(struct socket_table *to, struct socket_place *place)
{
	struct socket_place *newest = atomic_load(&to->arrivals);
	do
		place->next = newest;
	while (!atomic_compare_exchange_weak(&to->arrivals, &newest, place));
	to->ring(to->owner);
	idle_wake(to->idle);
}

static unsigned
report_arrivals(struct socket_table *table)
{
	struct socket_place *oldest = NULL, *place, *next;
	unsigned count = 0;
	for (place = atomic_exchange(&table->arrivals, NULL); place != NULL; place = next) {
		next = place->next;
		place->next = oldest;
		oldest = place;
	}
	for (place = oldest; place != NULL; place = next, count++) {
		next = place->next;
		if (place->is_tcp && table->interface != 0)
			tcp_socket_unfilter(place->fd);
		if (watch_place(table, EPOLL_CTL_ADD, place) == 0) {
			table->on_accept(table->owner, place);
		} else {
			counter_add(&table->refused, 1);
			socket_table_release(table, place);
		}
	}
	return count;
}

static void
place_socket(struct socket_table *table, const struct socket_listener *listener, int fd,
	     const union socket_address *peer)
{
	if (listener->spreads)
		table->turn = table->turn->next;
	struct socket_table *to = listener->spreads ? table->turn : table;
	struct socket_place *place =
		fd < table->fd_limit - listener->fds_left ? take_place(to) : NULL;
	if (place == NULL) {
		counter_add(&table->refused, 1);
		if (table->refusal != NULL)
			send(fd, table->refusal, strlen(table->refusal), MSG_NOSIGNAL);
		close(fd);
		return;
	}
	place->fd = fd;
	place->is_tcp = listener->port != 0;
	place->local_port = listener->port;
	place->remote = place->is_tcp ? socket_address_ip(peer) : ADDRESS_NONE;
	place->remote_port = place->is_tcp ? socket_address_port(peer) : 0;
	hand_over(to, place);
}

/* ---- listeners ---- */

/* Returns 0 if more sockets may be waiting, or else errno. */
static int
accept_one(struct socket_table *table, const struct socket_listener *listener)
{
	union socket_address peer = {0};
	int fd = accept4(listener->fd, &peer.any, &(socklen_t){sizeof(peer)},
			 SOCK_NONBLOCK | SOCK_CLOEXEC);
	if (fd >= 0)
		place_socket(table, listener, fd, &peer);
	return fd >= 0 || errno == ECONNABORTED ? 0 : errno;
}

static void
accept_some(struct socket_table *table, unsigned index)
{
	const struct socket_listener *listener = &table->listeners[index];
	pthread_mutex_lock(&table->lock);
	int error = listener->fd > 0 ? 0 : EAGAIN;
	for (unsigned i = 0; i < ACCEPTS_MAX && error == 0; i++)
		error = accept_one(table, listener);
	pthread_mutex_unlock(&table->lock);
	uint64_t bit = UINT64_C(1) << index;
	bool fails = error != 0 && error != EAGAIN;
	if (fails && (table->failing & bit) == 0)
		table->on_accept_error(table->owner, error);
	table->failing = fails ? table->failing | bit : table->failing & ~bit;
	if (error == 0)
		table->ring(table->owner);
	else
		table->waiting &= ~bit;
}

int
socket_table_listen(struct socket_table *table, const struct socket_listener *listener)
{
	uint32_t index = 0;
	while (index < SOCKET_LISTENERS_MAX && table->listeners[index].fd > 0)
		index++;
	pthread_mutex_lock(&table->lock);
	int rc = index < SOCKET_LISTENERS_MAX
			 ? watch(table, EPOLL_CTL_ADD, listener->fd, FIRST_LISTENER + index, 0)
			 : -ENOSPC;
	if (rc == 0) {
		table->listeners[index] = *listener;
		atomic_fetch_add(&table->listener_count, 1);
	} else {
		close(listener->fd);
	}
	pthread_mutex_unlock(&table->lock);
	return rc;
}

void
socket_table_unlisten(struct socket_table *table, struct socket_listener *listener)
{
	pthread_mutex_lock(&table->lock);
	forget_socket(table, &listener->fd);
	atomic_fetch_sub(&table->listener_count, 1);
	pthread_mutex_unlock(&table->lock);
}

void
socket_table_configure(struct socket_table *table, const struct socket_settings *settings)
{
	bool changes_listeners = settings->keepalive_s != table->settings.keepalive_s;
	pthread_mutex_lock(&table->lock);
	table->settings = *settings;
	pthread_mutex_unlock(&table->lock);
	for (unsigned i = 0; i < SOCKET_LISTENERS_MAX && changes_listeners; i++)
		if (table->listeners[i].fd > 0 && table->listeners[i].port != 0)
			tcp_socket_prepare(table->listeners[i].fd, settings->keepalive_s);
}

/* ---- events ---- */

static bool
poll_is_due(const struct socket_table *table, uint64_t now_us)
{
	bool has_places = atomic_load_explicit(&table->taken_count, memory_order_relaxed) > 0;
	if (!has_places && atomic_load_explicit(&table->listener_count, memory_order_relaxed) == 0)
		return false;
	bool is_rare = !has_places || (now_us >= table->active_us + UNUSED_US &&
				       now_us >= table->turn_us + BUSY_TURN_US);
	bool sleeps_at_once = table->idle->skips > 0; /* the sleep then asks for events */
	return (now_us < table->active_us + ACTIVE_US && !sleeps_at_once) ||
	       now_us >= table->polled_us + (is_rare ? RARE_POLL_US : QUIET_POLL_US);
}

static unsigned
report_events(struct socket_table *table)
{
	struct idle *idle = table->idle;
	unsigned count = 0;
	if (idle->event_count <= 0)
		idle->event_count = epoll_wait(idle->epoll_fd, idle->events, IDLE_EVENTS_MAX, 0);
	for (int i = 0; i < idle->event_count; i++) {
		uint64_t tag = idle->events[i].data.u64;
		count += tag >= FIRST_LISTENER;
		if (tag >= FIRST_PLACE)
			table->on_events(table->owner, &table->places[tag - FIRST_PLACE],
					 idle->events[i].events);
		else if (tag >= FIRST_LISTENER)
			table->waiting |= UINT64_C(1) << (tag - FIRST_LISTENER);
	}
	idle->event_count = 0;
	return count;
}

unsigned
socket_table_poll(struct socket_table *table, uint64_t now_us)
{
	unsigned count = 0;
	if (table->idle->event_count > 0 || poll_is_due(table, now_us)) {
		table->polled_us = now_us;
		table->waiting |= table->failing; /* no new edge follows an error such as EMFILE */
		count = report_events(table);
	}
	table->turn_us = now_us;
	for (uint64_t left = table->waiting; left != 0; left &= left - 1)
		accept_some(table, (unsigned)__builtin_ctzll(left));
	if (atomic_load(&table->arrivals) != NULL)
		count += report_arrivals(table);
	if (count > 0)
		table->active_us = now_us;
	return count;
}

/* ---- life ---- */

int
socket_table_open(struct socket_table *table)
{
	table->next = table->turn = table;
	table->places = shared_map(table->place_count * sizeof(*table->places));
	return table->places != NULL ? -pthread_mutex_init(&table->lock, NULL) : -errno;
}

void
socket_table_close(struct socket_table *table)
{
	socket_table_close_listeners(table);
	if (atomic_load(&table->taken_count) > 0) {
		socket_table_close_sockets(table, false);
		socket_table_reset_at_service(table);
	}
	pthread_mutex_destroy(&table->lock);
	shared_unmap(table->places, table->place_count * sizeof(*table->places));
}

/* ---- after the lcore's end ---- */

void
socket_table_close_listeners(struct socket_table *table)
{
	for (unsigned i = 0; i < SOCKET_LISTENERS_MAX; i++)
		close_and_clear(&table->listeners[i].fd);
}

void
socket_table_close_sockets(struct socket_table *table, bool only_replication)
{
	for (struct socket_place *p = table->places; p < table->places + table->place_count; p++) {
		if (p->fd <= 0 || ((only_replication || p->at_service) && !p->replicates))
			continue;
		backoff_release(&p->backoff, p->fd);
		if (p->is_tcp)
			tcp_socket_prepare_close(p->fd, false);
		close_and_clear(&p->fd);
	}
}

void
socket_table_reset_at_service(struct socket_table *table)
{
	for (struct socket_place *p = table->places; p < table->places + table->place_count; p++) {
		if (p->fd <= 0 || !p->at_service)
			continue;
		tcp_socket_prepare_close(p->fd, true);
		close_and_clear(&p->fd);
	}
}

struct socket_place *
socket_table_find(struct socket_table *table, struct address remote, uint16_t remote_port,
		  uint16_t local_port)
{
	for (struct socket_place *p = table->places; p < table->places + table->place_count; p++)
		if (p->fd > 0 && p->is_tcp && !p->is_outgoing && p->remote_port == remote_port &&
		    p->local_port == local_port && address_equal(p->remote, remote))
			return p;
	return NULL;
}
