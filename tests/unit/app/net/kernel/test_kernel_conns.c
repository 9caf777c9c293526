/* tests/unit/app/net/kernel/test_kernel_conns.c - a stack with real sockets.
 * The test is both the lcore and the peer. */
#include "app/net/kernel/conns.h"

#include <errno.h>
#include <limits.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/db/store/allocator.h"
#include "app/net/kernel/socket_file.h"
#include "app/net/kernel/tcp_socket.h"
#include "app/net/tcp/stack.h"
#include "app/sys/threads/idle.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define TURNS_MAX   100000 /* before a test gives up */
#define TURN_US     100
#define QUIET_TURNS 100 /* in which something must not happen */
#define PATIENCE_MS 10000
#define ERROR_SIZE  256
#define CONN_MAX    4
#define LOOPBACK    address_from_ipv4(INADDR_LOOPBACK)

/* Runs turns until the condition holds. */
#define AWAIT(bench, condition)                                                                    \
	for (unsigned turns = 0; !(condition); turn(bench))                                        \
		if (++turns == TURNS_MAX)                                                          \
	ck_abort_msg("never: %s", #condition)

struct bench {
	char dir[32], path[48];
	struct allocator allocator;
	struct idle idle;
	struct stack *stack;
	struct kernel_conns *kernel;
	struct socket_table *sockets;
	struct socket_file file;
	struct conn *conn;
	uint64_t now_us;
	uint8_t events;
	int fd;          /* the client's socket */
	size_t received; /* by the client */
	bool at_end;     /* the client has read the end of the stream */
};

static struct rte_mempool *pool;

static void
turn(struct bench *b)
{
	struct rte_mbuf *frame;
	struct conn *conn;
	b->now_us += TURN_US;
	stack_poll_kernel(b->stack, b->now_us);
	stack_tick(b->stack, b->now_us);
	while ((conn = stack_next_ready(b->stack)) != NULL) {
		b->events |= conn_head(conn)->events;
		conn_head(conn)->events = 0;
		b->conn = conn;
	}
	stack_output(b->stack, &frame, 1, b->now_us);
	usleep(TURN_US);
}

static bool
open_file(struct bench *b, const char *name, const char *group, char error[ERROR_SIZE])
{
	const struct socket_file_options options = {name, b->dir, group, 0640};
	if (!socket_file_open(&b->file, &options, error, ERROR_SIZE))
		return false;
	ck_assert_int_eq(
		socket_table_listen(b->sockets, &(struct socket_listener){.fd = b->file.fd}), 0);
	return true;
}

static void
bench_open(struct bench *b)
{
	struct networks networks = {0};
	struct stack_config config = {.mtu = 1500,
				      .pool = pool,
				      .control = pool,
				      .allocator = &b->allocator,
				      .conn_max = CONN_MAX,
				      .time_wait_max = 4,
				      .socket_id = SOCKET_ID_ANY};
	*b = (struct bench){.dir = "/tmp/pollis-unix-XXXXXX", .fd = -1};
	ck_assert_ptr_nonnull(mkdtemp(b->dir));
	snprintf(b->path, sizeof(b->path), "%s/socket", b->dir);
	stack_config_addresses(&config, (uint8_t[]){2, 0, 0, 0, 0, 1}, &networks);
	tcp_config_defaults(&config.tcp, config.mtu);
	ck_assert_int_eq(idle_init(&b->idle), 0);
	allocator_init_libc(&b->allocator);
	b->stack = stack_create("node", &config);
	ck_assert_ptr_nonnull(b->stack);
	b->kernel = kernel_conns_open(&(struct kernel_options){.stack = b->stack,
							       .connects = true,
							       .allocator = &b->allocator,
							       .idle = &b->idle,
							       .interface = if_nametoindex("lo"),
							       .fd_limit = INT_MAX,
							       .refusal = "full"});
	ck_assert_ptr_nonnull(b->kernel);
	b->sockets = kernel_conns_table(b->kernel);
}

static void
bench_connect(struct bench *b)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char error[ERROR_SIZE];
	bench_open(b);
	ck_assert_msg(open_file(b, "socket", "", error), "%s", error);
	memcpy(address.sun_path, b->path, sizeof(b->path));
	b->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	ck_assert_int_eq(connect(b->fd, (struct sockaddr *)&address, sizeof(address)), 0);
	AWAIT(b, b->events & CONN_ACCEPTED);
}

/* Returns a socket that listens at a free port of 127.0.0.1. */
static int
listen_anywhere(uint16_t *port)
{
	union socket_address at = socket_address_of(LOOPBACK, 0, 0);
	int fd = tcp_socket_listen(&at, (struct tcp_listen_options){.backlog = 16});
	ck_assert_int_eq(getsockname(fd, &at.any, &(socklen_t){sizeof(at)}), 0);
	*port = socket_address_port(&at);
	return fd;
}

/* The stack connects, and the test accepts. Its small window soon holds the kernel back. */
static void
bench_connect_out(struct bench *b)
{
	uint16_t port;
	bench_open(b);
	int listener = listen_anywhere(&port);
	setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &(int){4096}, sizeof(int));
	ck_assert_ptr_nonnull(stack_connect(b->stack, LOOPBACK, port, NULL, 0));
	AWAIT(b, b->events & CONN_CONNECTED);
	AWAIT(b, (b->fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK)) >= 0);
	close(listener);
}

static void
bench_close(struct bench *b)
{
	kernel_conns_close(b->kernel);
	socket_file_remove(&b->file);
	stack_destroy(b->stack);
	idle_close(&b->idle);
	if (b->fd >= 0)
		close(b->fd);
	ck_assert_int_eq(rmdir(b->dir), 0); /* so the socket is gone */
	ck_assert_uint_eq(b->allocator.used, 0);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
}

static void
queue_bytes(struct conn *conn, size_t len)
{
	uint8_t *at, *end;
	while (len > 0) {
		ck_assert(conn_room(conn, 1, &at, &end));
		size_t n = RTE_MIN((size_t)(end - at), len);
		memset(at, 'r', n);
		conn_commit(conn, at + n);
		len -= n;
	}
}

/* Lets the client read, and returns how much it has in all. */
static size_t
client_read(struct bench *b)
{
	char bytes[4096];
	ssize_t n;
	while ((n = read(b->fd, bytes, sizeof(bytes))) > 0)
		b->received += (size_t)n;
	b->at_end = n == 0;
	return b->received;
}

static size_t
client_read_when_quiet(struct bench *b)
{
	for (unsigned i = 0; i < QUIET_TURNS; i++)
		turn(b);
	return client_read(b);
}

static void
client_write(const struct bench *b, const uint8_t *bytes, size_t len)
{
	ck_assert_int_eq(write(b->fd, bytes, len), (ssize_t)len);
}

START_TEST(a_socket_is_read_into_the_target_unless_older_bytes_are_unread)
{
	static uint8_t sent[30000], got[sizeof(sent)];
	size_t filled = 0;
	struct bench b;
	for (size_t i = 0; i < sizeof(sent); i++)
		sent[i] = (uint8_t)(i % 251);
	bench_connect(&b);
	client_write(&b, sent, 100);
	AWAIT(&b, conn_unread(b.conn) == 100);
	conn_set_target(b.conn, got, 20000, &filled);
	client_write(&b, sent + 100, 5000);
	AWAIT(&b, conn_unread(b.conn) == 5100);
	ck_assert_uint_eq(filled, 0);
	filled = conn_read(b.conn, got, 20000, false);
	b.events = 0;
	client_write(&b, sent + 5100, 900);
	AWAIT(&b, b.events & CONN_READABLE);
	ck_assert_uint_eq(filled, 6000);
	ck_assert_uint_eq(conn_unread(b.conn), 0);
	client_write(&b, sent + 6000, 24000);
	AWAIT(&b, conn_unread(b.conn) == 10000);
	ck_assert_uint_eq(filled, 20000);
	ck_assert_uint_eq(conn_read(b.conn, got + filled, 10000, false), 10000);
	ck_assert_mem_eq(got, sent, sizeof(sent));
	ck_assert_uint_eq(stack_payload(b.stack)->in, sizeof(sent));
	conn_set_target(b.conn, NULL, 0, NULL);
	filled = 0;
	client_write(&b, sent, 10);
	AWAIT(&b, conn_unread(b.conn) == 10);
	bench_close(&b);
}
END_TEST

START_TEST(corked_bytes_leave_up_to_a_mark_and_never_after_an_abort)
{
	struct bench b;
	bench_connect(&b);
	queue_bytes(b.conn, 100);
	conn_cork(b.conn);
	queue_bytes(b.conn, 30);
	uint32_t mark = conn_position(b.conn);
	queue_bytes(b.conn, 20);
	AWAIT(&b, client_read(&b) >= 100);
	ck_assert_uint_eq(client_read_when_quiet(&b), 100);
	conn_uncork_to(b.conn, mark);
	AWAIT(&b, client_read(&b) >= 130);
	conn_abort(b.conn);
	conn_release(b.conn, 0);
	AWAIT(&b, client_read(&b) > 130 || b.at_end);
	ck_assert_uint_eq(b.received, 130);
	bench_close(&b);
}
END_TEST

START_TEST(what_is_queued_at_a_release_reaches_a_slow_client)
{
	const size_t len = 1000000;
	struct bench b;
	bench_connect(&b);
	queue_bytes(b.conn, len);
	AWAIT(&b, conn_queued(b.conn) < len);
	ck_assert_uint_gt(conn_queued(b.conn), 0); /* output limits see what the kernel refuses */
	conn_release(b.conn, 0);
	AWAIT(&b, client_read(&b) > len || b.at_end);
	ck_assert_uint_eq(b.received, len);
	bench_close(&b);
}
END_TEST

START_TEST(unread_input_is_bounded_and_outlives_its_client)
{
	static const char bytes[4096];
	struct bench b;
	size_t sent = 0, consumed = 0;
	bench_connect(&b);
	for (unsigned i = 0; i < QUIET_TURNS; i++, turn(&b))
		for (ssize_t n; (n = write(b.fd, bytes, sizeof(bytes))) > 0;)
			sent += (size_t)n;
	ck_assert_uint_le(conn_unread(b.conn), 2 * KERNEL_READ_MAX);
	close(b.fd);
	b.fd = -1;
	queue_bytes(b.conn, 100); /* nobody reads this */
	while (consumed < sent) {
		AWAIT(&b, conn_unread(b.conn) > 0);
		consumed += conn_unread(b.conn);
		conn_consume(b.conn, conn_unread(b.conn));
	}
	AWAIT(&b, b.events & CONN_PEER_DONE);
	ck_assert_uint_eq(consumed + conn_unread(b.conn), sent);
	bench_close(&b);
}
END_TEST

START_TEST(the_file_has_its_mode_and_replaces_only_a_socket)
{
	char error[ERROR_SIZE], long_name[120] = "";
	struct bench b;
	struct stat file;
	bench_open(&b);
	ck_assert(!open_file(&b, memset(long_name, 'x', 110), "", error));
	ck_assert_ptr_nonnull(strstr(error, "longer than 107 bytes"));
	ck_assert(!open_file(&b, "socket", "no such group", error));
	ck_assert_ptr_nonnull(strstr(error, "names no group"));

	ck_assert_int_eq(mknod(b.path, S_IFREG | 0600, 0), 0);
	ck_assert(!open_file(&b, b.path, "", error));
	ck_assert_ptr_nonnull(strstr(error, "not a socket"));
	ck_assert_int_eq(unlink(b.path), 0);

	ck_assert_int_eq(mknod(b.path, S_IFSOCK | 0600, 0), 0);
	ck_assert_msg(open_file(&b, b.path, "", error), "%s", error);
	ck_assert_int_eq(stat(b.path, &file), 0);
	ck_assert_uint_eq(file.st_mode, S_IFSOCK | 0640);
	bench_close(&b);
}
END_TEST

START_TEST(a_connection_with_unsent_bytes_is_flushed_when_its_socket_is_full)
{
	const size_t piece = 50000;
	size_t len = 0;
	struct bench b;
	bench_connect_out(&b);
	conn_set_replicates(b.conn);
	for (; conn_unsent(b.conn) == 0; len += piece) {
		queue_bytes(b.conn, piece);
		ck_assert(!conn_is_flushed(b.conn));
		AWAIT(&b, conn_unsent(b.conn) == 0 || conn_is_flushed(b.conn));
	}
	AWAIT(&b, client_read(&b) == len);
	AWAIT(&b, conn_unsent(b.conn) == 0);
	bench_close(&b);
}
END_TEST

START_TEST(a_reset_follows_all_input_and_later_output_stays_unsent)
{
	static const char bytes[3 * KERNEL_READ_MAX];
	struct bench b;
	size_t sent = 0;
	bench_connect_out(&b);
	/* The kernel has to hold what the stack does not read, however it would tune its buffer. */
	setsockopt(b.sockets->places[0].fd, SOL_SOCKET, SO_RCVBUF, &(int){sizeof(bytes)},
		   sizeof(int));
	for (ssize_t n; sent < sizeof(bytes); turn(&b))
		if ((n = write(b.fd, bytes, sizeof(bytes) - sent)) > 0)
			sent += (size_t)n;
	int unsent;
	AWAIT(&b, ioctl(b.fd, SIOCOUTQNSD, &unsent) == 0 && unsent == 0);
	tcp_socket_prepare_close(b.fd, true);
	close(b.fd);
	b.fd = -1;
	ck_assert_int_eq(poll(&(struct pollfd){.fd = b.sockets->places[0].fd}, 1, PATIENCE_MS), 1);
	queue_bytes(b.conn, 100);
	AWAIT(&b, b.events & CONN_END);
	ck_assert_uint_eq(conn_head(b.conn)->end, TCP_EVENT_RESET);
	ck_assert_uint_eq(conn_unread(b.conn), sent);
	ck_assert_uint_eq(conn_unsent(b.conn), 100);
	bench_close(&b);
}
END_TEST

START_TEST(an_abort_resets_the_peer_before_the_release)
{
	struct bench b;
	char byte;
	bench_connect_out(&b);
	ck_assert(conn_is_kernel(b.conn) && address_equal(conn_local_address(b.conn), LOOPBACK));
	ck_assert_uint_eq(stack_kernel_count(b.stack), 1);
	stack_abort_all(b.stack);
	ck_assert_uint_eq(stack_kernel_count(b.stack), 0);
	AWAIT(&b, read(b.fd, &byte, 1) < 0 && errno == ECONNRESET);
	bench_close(&b);
}
END_TEST

START_TEST(refused_and_abandoned_attempts_give_their_places_back)
{
	const union socket_address any_port = socket_address_of(LOOPBACK, 0, 0);
	union socket_address closed = {0};
	struct bench b;
	struct conn *conn;
	bench_open(&b);
	b.fd = socket(AF_INET, SOCK_STREAM, 0); /* it keeps the port, and does not listen */
	ck_assert_int_eq(bind(b.fd, &any_port.any, sizeof(any_port)), 0);
	ck_assert_int_eq(getsockname(b.fd, &closed.any, &(socklen_t){sizeof(closed)}), 0);
	uint16_t port = socket_address_port(&closed);
	for (unsigned i = 0; i < 10 * CONN_MAX; i++) {
		b.events = 0;
		AWAIT(&b, (conn = stack_connect(b.stack, LOOPBACK, port, NULL, 0)) != NULL);
		if (i % 2 == 0) {
			AWAIT(&b, b.events != 0);
			ck_assert_uint_eq(b.events, CONN_END);
			ck_assert_uint_eq(conn_head(conn)->end, TCP_EVENT_REFUSED);
		}
		conn_release(conn, 0);
	}
	bench_close(&b);
}
END_TEST

START_TEST(a_socket_without_a_place_is_refused_and_counted)
{
	struct kernel_figures figures = {0};
	struct socket_listener listener = {0};
	struct bench b;
	int fds[CONN_MAX];
	bench_open(&b);
	listener.fd = listen_anywhere(&listener.port);
	ck_assert(stack_listen(b.stack, listener.port, NULL));
	ck_assert_int_eq(socket_table_listen(b.sockets, &listener), 0);
	const union socket_address to = socket_address_of(LOOPBACK, listener.port, 0);
	for (unsigned i = 0; i < CONN_MAX; i++)
		fds[i] = tcp_socket_connect(&to);
	AWAIT(&b, stack_kernel_count(b.stack) == CONN_MAX);
	b.fd = tcp_socket_connect(&to);
	AWAIT(&b, client_read(&b) == strlen("full") && b.at_end);
	kernel_conns_add_figures(b.kernel, &figures);
	ck_assert(figures.connections == CONN_MAX && figures.refused == 1);
	ck_assert_ptr_null(stack_connect(b.stack, LOOPBACK, listener.port, NULL, 0));
	for (unsigned i = 0; i < CONN_MAX; i++)
		close(fds[i]);
	bench_close(&b);
}
END_TEST

START_TEST(writes_beyond_the_budget_wait_for_a_turn_but_replication_does_not)
{
	const size_t len = 300000;
	struct conn *conns[CONN_MAX];
	struct bench b;
	uint16_t port;
	bench_open(&b);
	b.fd = listen_anywhere(&port);
	for (unsigned i = 0; i < CONN_MAX; i++) {
		b.events = 0;
		conns[i] = stack_connect(b.stack, LOOPBACK, port, NULL, 0);
		AWAIT(&b, b.events & CONN_CONNECTED);
	}
	conn_set_replicates(conns[3]);
	for (unsigned i = 0; i < CONN_MAX; i++)
		queue_bytes(conns[i], len);
	turn(&b);
	ck_assert_uint_eq(conn_unsent(conns[2]), len);
	ck_assert(!conn_is_flushed(conns[2]) && stack_is_rung(b.stack));
	ck_assert_uint_lt(conn_unsent(conns[3]), len);
	AWAIT(&b, conn_unsent(conns[2]) < len);
	bench_close(&b);
}
END_TEST

START_TEST(an_attempt_without_a_descriptor_ends_by_an_event)
{
	struct rlimit limit;
	struct bench b;
	uint16_t port;
	bench_open(&b);
	b.fd = listen_anywhere(&port);
	getrlimit(RLIMIT_NOFILE, &limit);
	setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max});
	const struct conn *conn = stack_connect(b.stack, LOOPBACK, port, NULL, 0);
	setrlimit(RLIMIT_NOFILE, &limit);
	ck_assert(conn != NULL && stack_is_rung(b.stack));
	turn(&b);
	ck_assert_uint_eq(b.events, CONN_END);
	bench_close(&b);
}
END_TEST

static bool
is_rung(void *stack)
{
	return stack_is_rung(stack);
}

static void
sleep_until_input(struct bench *b)
{
	ck_assert_int_eq(write(b->fd, "x", 1), 1);
	idle_busy(&b->idle);
	for (unsigned i = 0; i <= IDLE_SPINS * IDLE_SOCKET_FACTOR && b->idle.event_count == 0; i++)
		idle_wait(&b->idle, IDLE_SLEEP_MAX_US, is_rung, b->stack);
	ck_assert_int_eq(b->idle.event_count, 1);
}

START_TEST(the_event_of_a_sleep_is_served_unless_its_socket_has_been_closed)
{
	struct bench b;
	bench_connect(&b);
	turn(&b);
	sleep_until_input(&b);
	turn(&b);
	ck_assert_uint_eq(conn_unread(b.conn), 1);
	sleep_until_input(&b);
	conn_abort(b.conn);
	ck_assert_uint_eq(stack_poll_kernel(b.stack, b.now_us), 0);
	bench_close(&b);
}
END_TEST

START_TEST(an_lcore_stops_polling_for_input_that_comes_only_in_its_sleep)
{
	struct bench b;
	bench_connect(&b);
	turn(&b);
	AWAIT(&b, (sleep_until_input(&b), b.idle.skips > 0));
	turn(&b);
	sleep_until_input(&b);
	ck_assert_uint_eq(b.idle.spins, 0);
	bench_close(&b);
}
END_TEST

START_TEST(an_lcore_without_sockets_does_not_ask_for_events)
{
	struct bench b;
	bench_connect_out(&b);
	conn_abort(b.conn);
	uint64_t polled_us = b.sockets->polled_us;
	for (unsigned i = 0; i < QUIET_TURNS; i++)
		turn(&b);
	ck_assert_uint_eq(b.sockets->polled_us, polled_us);
	bench_close(&b);
}
END_TEST

/* Returns how long a byte waits that arrives just after the lcore has asked for events. */
static uint64_t
input_delay_us(struct bench *b, uint64_t unused_us, uint64_t turn_us)
{
	uint64_t sent_us = b->now_us += unused_us;
	stack_poll_kernel(b->stack, sent_us);
	ck_assert_int_eq(write(b->fd, "x", 1), 1);
	for (unsigned i = 0; i < TURNS_MAX && conn_unread(b->conn) == 0; i++) {
		b->now_us += turn_us;
		stack_poll_kernel(b->stack, b->now_us);
	}
	conn_consume(b->conn, 1);
	return b->now_us - sent_us;
}

START_TEST(input_waits_1_ms_only_at_unused_sockets_of_a_busy_lcore)
{
	struct bench b;
	bench_connect(&b);
	ck_assert_uint_eq(input_delay_us(&b, 100000, 20), 1000);
	ck_assert_uint_eq(input_delay_us(&b, 0, 20), 20);
	ck_assert_uint_eq(input_delay_us(&b, 90000, 20), 100);
	ck_assert_uint_eq(input_delay_us(&b, 100000, 2), 100);
	bench_close(&b);
}
END_TEST

int
main(void)
{
	pool = eal_pool(2047);
	if (pool == NULL)
		return 1;
	return RUN_CASES("kernel_conns", corked_bytes_leave_up_to_a_mark_and_never_after_an_abort,
			 a_socket_is_read_into_the_target_unless_older_bytes_are_unread,
			 what_is_queued_at_a_release_reaches_a_slow_client,
			 unread_input_is_bounded_and_outlives_its_client,
			 the_file_has_its_mode_and_replaces_only_a_socket,
			 a_connection_with_unsent_bytes_is_flushed_when_its_socket_is_full,
			 a_reset_follows_all_input_and_later_output_stays_unsent,
			 an_abort_resets_the_peer_before_the_release,
			 refused_and_abandoned_attempts_give_their_places_back,
			 a_socket_without_a_place_is_refused_and_counted,
			 writes_beyond_the_budget_wait_for_a_turn_but_replication_does_not,
			 an_attempt_without_a_descriptor_ends_by_an_event,
			 the_event_of_a_sleep_is_served_unless_its_socket_has_been_closed,
			 an_lcore_stops_polling_for_input_that_comes_only_in_its_sleep,
			 an_lcore_without_sockets_does_not_ask_for_events,
			 input_waits_1_ms_only_at_unused_sockets_of_a_busy_lcore);
}
