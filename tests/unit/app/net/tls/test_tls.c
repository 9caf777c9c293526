/* tests/unit/app/net/tls/test_tls.c - TLS as a layer: what its user sees of queues, corks and ends.
 * tests/interop/transports has the tests against other implementations. */
#include "app/net/tcp/conn_layer.h"
#include "app/net/tls/memory.h"
#include "app/net/tls/tls_internal.h"
#include "tests/unit/app/net/tls/pair.h"

#define LONG_STREAM (700u * 1000)
#define LONG_NAME   150 /* parts: the certificate needs several steps of the worker */

static const char *const protocols[] = {"TLSv1.3", "TLSv1.2"};

static uint8_t
byte_at(uint32_t position)
{
	return (uint8_t)(position % 251);
}

/* Queues the bytes [from, to) of the stream. */
static void
write_stream(struct conn *conn, uint32_t from, uint32_t to)
{
	uint8_t *at, *end;
	while (from < to) {
		ck_assert(conn_room(conn, 1, &at, &end));
		while (from < to && at < end)
			*at++ = byte_at(from++);
		conn_commit(conn, at);
	}
}

/* Reads and checks what has arrived. Returns the new position. */
static uint32_t
read_stream(struct conn *conn, uint32_t position)
{
	struct span bytes;
	while ((bytes = conn_peek(conn)).len > 0) {
		for (size_t i = 0; i < bytes.len; i++)
			if (bytes.at[i] != byte_at(position++))
				ck_abort_msg("byte %u is wrong", position - 1);
		conn_consume(conn, (uint32_t)bytes.len);
	}
	return position;
}

/* Returns the position at which the stream ends, or pauses. */
static uint32_t
read_all(struct pair *p, struct conn *conn, uint32_t position)
{
	for (unsigned i = 0; i < 200; i++) {
		pair_run(p, 10000, 1);
		position = read_stream(conn, position);
	}
	return position;
}

START_TEST(streams_arrive_whole_and_records_use_no_heap)
{
	for (size_t i = 0; i < RTE_DIM(protocols); i++) {
		struct pair p;
		pair_connect(&p, protocols[i], LONG_NAME);
		struct conn *client = p.client.last, *server = p.server.last;
		ck_assert_uint_eq(conn_head(server)->transport, TRANSPORT_TLS);
		ck_assert_uint_eq(conn_head(server)->remote_port, conn_head(client)->local_port);
		uint64_t before = figures_of(&p.client).heap_allocations;
		write_stream(client, 0, LONG_STREAM);
		ck_assert_uint_eq(read_all(&p, server, 0), LONG_STREAM);
		for (uint32_t at = 0, len = 1; len < 40000; at += len, len = len * 3 / 2 + 1) {
			write_stream(server, at, at + len);
			ck_assert_uint_eq(read_all(&p, client, at), at + len);
		}
		ck_assert_uint_eq(conn_queued(client) + conn_queued(server), 0);
		ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
		ck_assert_uint_eq(figures_of(&p.client).heap_allocations, before);
		ck_assert_uint_le(figures_of(&p.server).heap_allocations, 2); /* the error queue */
		pair_close(&p);
	}
}
END_TEST

START_TEST(corked_bytes_leave_up_to_a_mark_and_never_after_an_abort)
{
	struct pair p;
	pair_connect(&p, "", 1);
	struct conn *client = p.client.last, *server = p.server.last;
	write_stream(server, 0, 100);
	conn_cork(server);
	write_stream(server, 100, 130);
	uint32_t mark = conn_position(server);
	write_stream(server, 130, 150);
	ck_assert_uint_eq(read_all(&p, client, 0), 100);
	ck_assert_uint_eq(conn_unsent(server), 50);
	conn_uncork_to(server, mark);
	ck_assert_uint_eq(read_all(&p, client, 100), 130);
	conn_abort(server);
	conn_release(server, p.now_us);
	ck_assert_uint_eq(read_all(&p, client, 130), 130);
	ck_assert(p.client.events & CONN_END);
	ck_assert(conn_head(client)->end & TCP_EVENT_RESET);
	pair_close(&p);
}
END_TEST

START_TEST(short_replies_keep_no_chunk_but_count_until_their_ack)
{
	struct pair p;
	pair_connect(&p, "", 1);
	struct conn *client = p.client.last, *server = p.server.last;
	struct rte_mbuf *none[1];
	for (uint32_t end = 100; end <= 300; end += 100) {
		write_stream(server, end - 100, end);
		stack_output(p.server.stack, none, 0, p.now_us);
		ck_assert_uint_eq(conn_queued(server), end);
		ck_assert_uint_eq(conn_queue_memory(server), end);
	}
	write_stream(server, 300, LONG_STREAM);
	ck_assert_uint_eq(read_all(&p, client, 0), LONG_STREAM);
	PAIR_AWAIT(&p, conn_queued(server) == 0);
	ck_assert_uint_eq(conn_queue_memory(server), 0);
	pair_close(&p);
}
END_TEST

/* Replication relies on this: a write counts as sent only if the replica can decrypt it. */
START_TEST(bytes_count_as_unsent_until_their_whole_record_has_left)
{
	struct pair p;
	pair_connect(&p, "", 1);
	struct conn *client = p.client.last, *server = p.server.last;
	uint32_t arrived = 0;
	write_stream(server, 0, LONG_STREAM);
	for (unsigned turn = 0; turn < 1000 && arrived < LONG_STREAM; turn++) {
		pair_run(&p, 100, 1);
		arrived = read_stream(client, arrived);
		ck_assert_uint_ge(conn_unsent(server), LONG_STREAM - arrived);
		ck_assert_uint_ge(conn_queued(server), LONG_STREAM - arrived);
	}
	ck_assert_uint_eq(arrived, LONG_STREAM);
	ck_assert_uint_eq(conn_unsent(server), 0);
	pair_close(&p);
}
END_TEST

static void
keep(void *owner, void *object)
{
	(void)owner, (void)object;
}

/* Queues more than the peer's window takes, without mbufs. Returns the number of bytes. */
static uint32_t
flood(struct conn *conn)
{
	static uint8_t bytes[251 * 4096];
	static struct conn_label labels[16];
	for (uint32_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = byte_at(i);
	for (size_t i = 0; i < RTE_DIM(labels); i++)
		conn_reference_labelled(conn, &labels[i], (struct span){bytes, sizeof(bytes)}, keep,
					NULL, NULL);
	return sizeof(bytes) * RTE_DIM(labels);
}

START_TEST(a_user_that_does_not_read_closes_the_window)
{
	struct pair p;
	pair_connect(&p, "", 1);
	uint32_t all = flood(p.client.last);
	pair_run(&p, 2000000, 200);
	ck_assert_uint_gt(conn_unread(p.server.last), 0);
	ck_assert_uint_lt(conn_unread(p.server.last), all / 2);
	uint32_t arrived = 0;
	for (unsigned i = 0; i < 20 && arrived < all; i++)
		arrived = read_all(&p, p.server.last, arrived);
	ck_assert_uint_eq(arrived, all);
	pair_close(&p);
}
END_TEST

START_TEST(a_released_connection_sends_its_queue_before_it_closes)
{
	struct pair p;
	pair_connect(&p, "", 1);
	write_stream(p.server.last, 0, LONG_STREAM);
	conn_release(p.server.last, p.now_us);
	ck_assert_uint_eq(read_all(&p, p.client.last, 0), LONG_STREAM);
	ck_assert_uint_eq(p.client.events & (CONN_PEER_DONE | CONN_END), CONN_PEER_DONE);
	conn_release(p.client.last, p.now_us);
	PAIR_AWAIT(&p, p.client.allocator.used + p.server.allocator.used == 0);
	ck_assert_uint_eq(figures_of(&p.server).connections, 0);
	ck_assert_uint_eq(figures_of(&p.server).failed[TLS_NO_FAILURE], 1);
	pair_close(&p);
}
END_TEST

START_TEST(a_released_connection_gives_up_on_a_peer_that_does_not_read)
{
	struct pair p;
	pair_connect(&p, "", 1);
	flood(p.server.last);
	pair_run(&p, 2000000, 200);
	conn_release(p.server.last, p.now_us);
	pair_run(&p, LAYER_LINGER_US - 1000000, 100);
	ck_assert_uint_eq(figures_of(&p.server).connections, 1);
	pair_run(&p, 2000000, 10);
	ck_assert_uint_eq(figures_of(&p.server).connections, 0);
	ck_assert_uint_eq(stack_conn_count(p.server.stack), 0);
	pair_close(&p);
}
END_TEST

/* Takes 3/4 of the server's places with connections to a port without TLS. */
static void
crowd(struct pair *p)
{
	ck_assert(stack_listen(p->server.stack, PORT + 1, NULL));
	for (unsigned i = 0; i < CONNS_MAX / 4 * 3; i++) {
		ck_assert(stack_connect(p->client.stack, p->server.address, PORT + 1, NULL,
					p->now_us));
		pair_run(p, 10, 3);
	}
	p->server.events = 0;
}

START_TEST(a_slow_handshake_is_reset_only_when_places_are_short)
{
	struct pair p;
	pair_open(&p, "", 1);
	struct conn *silent = connect_plain(&p);
	pair_run(&p, 6 * TLS_HANDSHAKE_US, 1000);
	ck_assert_uint_eq(p.client.events, CONN_CONNECTED);
	crowd(&p);
	pair_run(&p, 2000000, 20);
	ck_assert(conn_head(silent)->end & TCP_EVENT_RESET);
	ck_assert_uint_eq(figures_of(&p.server).failed[TLS_FAILED_TIMEOUT], 1);
	pair_close(&p);
}
END_TEST

START_TEST(a_silent_peer_is_reset_after_the_handshake_timeout)
{
	struct pair p;
	pair_open(&p, "", 1);
	crowd(&p);
	struct conn *silent = connect_plain(&p);
	pair_run(&p, TLS_HANDSHAKE_US - 100000, 1000);
	ck_assert_uint_eq(p.client.events, CONN_CONNECTED);
	pair_run(&p, 1000000, 10);
	ck_assert(conn_head(silent)->end & TCP_EVENT_RESET);
	ck_assert_uint_eq(figures_of(&p.server).failed[TLS_FAILED_TIMEOUT], 1);
	ck_assert_uint_eq(p.server.events, 0);
	pair_close(&p);
}
END_TEST

START_TEST(more_handshakes_than_the_worker_takes_all_finish)
{
	const unsigned count = 3 * TLS_JOBS_MAX;
	struct pair p;
	pair_connect(&p, "", 1);
	for (unsigned i = 0; i < count; i++) {
		struct conn *conn = conn_secure(connect_plain(&p), SPAN(""));
		if (i % 2 == 1) /* these end at every stage */
			continue;
		pair_run(&p, 10, i % 5);
		conn_abort(conn);
		conn_release(conn, p.now_us);
	}
	PAIR_AWAIT(&p, figures_of(&p.client).connections == 1 + count / 2);
	PAIR_AWAIT(&p, p.server.opened >= 1 + count / 2 && figures_of(&p.server).waiting == 0);
	ck_assert_uint_gt(figures_of(&p.server).failed[TLS_FAILED_CLOSED], 0);
	for (unsigned i = 0; i < count; i++) /* and these are under way when the node ends */
		conn_secure(connect_plain(&p), SPAN(""));
	pair_run(&p, 10, 4);
	pair_close(&p);
}
END_TEST

static void
send_text(struct conn *conn, struct span text)
{
	uint8_t *at, *end;
	ck_assert(conn_room(conn, (uint32_t)text.len, &at, &end));
	memcpy(at, text.at, text.len);
	conn_commit(conn, at + text.len);
}

static bool
worker_is_idle(const struct host *host)
{
	const struct tls *tls = host->tls;
	return TAILQ_EMPTY(&tls->queue) && tls->worker.collected == tls->worker.submitted;
}

/* Connects, and sends the start of a ClientHello. */
static struct conn *
begin_hello(struct pair *p)
{
	struct conn *conn = connect_plain(p);
	pair_run(p, 10, 3);
	send_text(conn, SPAN("\x16\x03\x01\x02\x00"));
	pair_run(p, 10, 3);
	return conn;
}

/* The worker needs the context's lock for the first step of a handshake. */
START_TEST(the_handshake_timeout_counts_only_the_time_of_the_peer)
{
	struct pair p;
	pair_open(&p, "", 1);
	crowd(&p);
	pthread_mutex_lock(&p.context.lock);
	struct conn *slow = begin_hello(&p);
	for (unsigned i = 0; i < TLS_JOBS_MAX + 1; i++)
		begin_hello(&p);
	struct conn *gives_up = begin_hello(&p);
	pair_run(&p, 3 * TLS_HANDSHAKE_US, 100);
	ck_assert_uint_eq(figures_of(&p.server).waiting, 3);
	conn_close(gives_up, p.now_us);
	pair_run(&p, 1000, 10);
	ck_assert_uint_eq(figures_of(&p.server).waiting, 2);
	ck_assert_uint_eq(figures_of(&p.server).failed[TLS_FAILED_CLOSED], 1);
	pthread_mutex_unlock(&p.context.lock);
	PAIR_AWAIT(&p, worker_is_idle(&p.server));

	pair_run(&p, TLS_HANDSHAKE_US - 1000000, 100);
	ck_assert_uint_eq(figures_of(&p.server).failed[TLS_FAILED_TIMEOUT], 0);
	send_text(slow, SPAN("\x01")); /* another byte gains no time */
	pair_run(&p, 10, 3);
	PAIR_AWAIT(&p, worker_is_idle(&p.server));
	pair_run(&p, 2000000, 20);
	ck_assert(conn_head(slow)->end & TCP_EVENT_RESET);
	ck_assert_uint_eq(figures_of(&p.server).failed[TLS_FAILED_TIMEOUT], TLS_JOBS_MAX + 2);
	pair_close(&p);
}
END_TEST

static void
replace_identity(const char *path)
{
	FILE *file = fopen(path, "w");
	ck_assert_ptr_nonnull(file);
	write_identity(file, 1);
	fclose(file);
}

START_TEST(files_are_reloaded_when_they_have_changed_and_settled)
{
	const uint64_t interval_us = 60000000;
	struct tls_values tls = {.server.cert_file = "/tmp/pollis-tls-XXXXXX",
				 .auth_clients = TLS_AUTH_NO,
				 .auto_reload_interval_s = 60};
	const char *path = tls.server.cert_file;
	struct tls_context c;
	char error[TLS_ERROR_MAX];
	uint64_t now_us = 1;
	close(mkstemp(tls.server.cert_file));
	memcpy(tls.server.key_file, path, TLS_TEXT_MAX);
	replace_identity(path);
	tls_context_init(&c);
	ck_assert(tls_context_load(&c, &(struct tls_source){&tls, ".", false}, error));
	const void *first = c.server;
#define AFTER(us, result) ck_assert_int_eq(tls_context_reload(&c, now_us += (us), error), result)
	AFTER(0, TLS_RELOAD_UNCHANGED);
	ck_assert_int_eq(truncate(path, 300), 0);
	AFTER(interval_us - 1, TLS_RELOAD_NOT_DUE);
	AFTER(1, TLS_RELOAD_POSTPONED);
	AFTER(TLS_SETTLE_US, TLS_RELOAD_FAILED);
	replace_identity(path);
	AFTER(interval_us, TLS_RELOAD_POSTPONED);
	replace_identity(path);
	AFTER(TLS_SETTLE_US, TLS_RELOAD_POSTPONED);
	ck_assert_ptr_eq(c.server, first);
	AFTER(TLS_SETTLE_US, TLS_RELOAD_DONE);
	ck_assert_ptr_ne(c.server, first);
	AFTER(interval_us, TLS_RELOAD_UNCHANGED);
	tls_context_retire(&c);
	AFTER(interval_us, TLS_RELOAD_NOT_DUE);
#undef AFTER
	unlink(path);
	tls_context_free(&c);
}
END_TEST

static void *
no_memory(struct allocator *a, size_t size)
{
	(void)a, (void)size;
	return NULL;
}

START_TEST(without_memory_a_connection_is_reset_and_counted)
{
	struct pair p;
	pair_connect(&p, "", 1);
	p.server.allocator.alloc = no_memory;
	struct conn *refused = conn_secure(connect_plain(&p), SPAN(""));
	PAIR_AWAIT(&p, conn_head(refused)->end != 0);
	ck_assert_uint_eq(figures_of(&p.server).failed[TLS_FAILED_NO_MEMORY], 1);
	write_stream(p.client.last, 0, 100); /* a record in one segment needs none */
	ck_assert_uint_eq(read_all(&p, p.server.last, 0), 100);
	write_stream(p.client.last, 100, 10000);
	ck_assert_uint_eq(read_all(&p, p.server.last, 100), 100);
	ck_assert(p.server.events & CONN_END);
	pair_close(&p);
}
END_TEST

START_TEST(a_syn_to_a_tls_port_that_closes_gives_no_plain_connection)
{
	struct pair p;
	pair_connect(&p, "", 1);
	struct conn *late = connect_plain(&p);
	host_turn(&p.client, &p.server, p.now_us);
	stack_unlisten(p.server.stack, PORT);
	pair_run(&p, 1000, 5);
	ck_assert_uint_eq(p.server.opened, 1);
	ck_assert(conn_head(late)->end & TCP_EVENT_RESET);
	pair_close(&p);
}
END_TEST

int
main(void)
{
	tls_memory_install();
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("tls", streams_arrive_whole_and_records_use_no_heap,
			 corked_bytes_leave_up_to_a_mark_and_never_after_an_abort,
			 short_replies_keep_no_chunk_but_count_until_their_ack,
			 bytes_count_as_unsent_until_their_whole_record_has_left,
			 a_user_that_does_not_read_closes_the_window,
			 a_released_connection_sends_its_queue_before_it_closes,
			 a_released_connection_gives_up_on_a_peer_that_does_not_read,
			 a_slow_handshake_is_reset_only_when_places_are_short,
			 a_silent_peer_is_reset_after_the_handshake_timeout,
			 more_handshakes_than_the_worker_takes_all_finish,
			 the_handshake_timeout_counts_only_the_time_of_the_peer,
			 files_are_reloaded_when_they_have_changed_and_settled,
			 without_memory_a_connection_is_reset_and_counted,
			 a_syn_to_a_tls_port_that_closes_gives_no_plain_connection);
}
