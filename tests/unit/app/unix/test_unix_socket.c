/* tests/unit/app/unix/test_unix_socket.c - a stack with a real socket and its relay thread. The
 * test is both the lcore and the client. */
#include "app/unix/unix_socket.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/env/idle.h"
#include "app/net/stack.h"
#include "app/store/allocator.h"
#include "app/unix/byte_ring.h"
#include "tests/unit/app/net/eal.h"
#include "tests/unit/runner.h"

#define TURNS_MAX   100000 /* before a test gives up on the thread */
#define QUIET_TURNS 100    /* in which something must not happen */
#define ERROR_SIZE  256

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
	struct unix_socket *socket;
	struct conn *conn;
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
	stack_tick(b->stack, 0);
	while ((conn = stack_next_ready(b->stack)) != NULL) {
		b->events |= conn_head(conn)->events;
		conn_head(conn)->events = 0;
		b->conn = conn;
	}
	stack_output(b->stack, &frame, 1, 0);
	usleep(100);
}

static struct unix_socket *
open_socket(struct bench *b, const char *name, const char *group, char error[ERROR_SIZE])
{
	const struct unix_socket_options options = {
		.file = {name, b->dir, group, 0640},
		.stack = b->stack,
		.allocator = &b->allocator,
		.idle = &b->idle,
	};
	return unix_socket_open(&options, error, ERROR_SIZE);
}

static void
bench_open(struct bench *b)
{
	struct networks networks = {0};
	struct stack_config config = {.mtu = 1500,
				      .pool = pool,
				      .control = pool,
				      .allocator = &b->allocator,
				      .conn_max = 4,
				      .time_wait_max = 4,
				      .socket_id = SOCKET_ID_ANY};
	*b = (struct bench){.dir = "/tmp/pollis-unix-XXXXXX", .idle.never_sleeps = true, .fd = -1};
	ck_assert_ptr_nonnull(mkdtemp(b->dir));
	snprintf(b->path, sizeof(b->path), "%s/socket", b->dir);
	stack_config_addresses(&config, (uint8_t[]){2, 0, 0, 0, 0, 1}, &networks);
	tcp_config_defaults(&config.tcp, config.mtu);
	allocator_init_libc(&b->allocator);
	b->stack = stack_create("node", &config);
	ck_assert_ptr_nonnull(b->stack);
}

static void
bench_connect(struct bench *b)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char error[ERROR_SIZE];
	bench_open(b);
	b->socket = open_socket(b, "socket", "", error);
	ck_assert_msg(b->socket != NULL, "%s", error);
	memcpy(address.sun_path, b->path, sizeof(b->path));
	b->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	ck_assert_int_eq(connect(b->fd, (struct sockaddr *)&address, sizeof(address)), 0);
	AWAIT(b, b->events & CONN_ACCEPTED);
}

static void
bench_close(struct bench *b)
{
	unix_socket_close(b->socket);
	stack_destroy(b->stack);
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
	ck_assert_uint_le(conn_unread(b.conn), 2 * BYTE_RING_SIZE);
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
	ck_assert_ptr_null(open_socket(&b, memset(long_name, 'x', 110), "", error));
	ck_assert_ptr_nonnull(strstr(error, "longer than 107 bytes"));
	ck_assert_ptr_null(open_socket(&b, "socket", "no such group", error));
	ck_assert_ptr_nonnull(strstr(error, "names no group"));

	ck_assert_int_eq(mknod(b.path, S_IFREG | 0600, 0), 0);
	ck_assert_ptr_null(open_socket(&b, b.path, "", error));
	ck_assert_ptr_nonnull(strstr(error, "not a socket"));
	ck_assert_int_eq(unlink(b.path), 0);

	ck_assert_int_eq(mknod(b.path, S_IFSOCK | 0600, 0), 0);
	b.socket = open_socket(&b, b.path, "", error);
	ck_assert_msg(b.socket != NULL, "%s", error);
	ck_assert_int_eq(stat(b.path, &file), 0);
	ck_assert_uint_eq(file.st_mode, S_IFSOCK | 0640);
	bench_close(&b);
}
END_TEST

int
main(void)
{
	pool = eal_pool(2047);
	if (pool == NULL)
		return 1;
	return RUN_CASES("unix_socket", corked_bytes_leave_up_to_a_mark_and_never_after_an_abort,
			 what_is_queued_at_a_release_reaches_a_slow_client,
			 unread_input_is_bounded_and_outlives_its_client,
			 the_file_has_its_mode_and_replaces_only_a_socket);
}
