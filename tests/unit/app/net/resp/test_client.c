/* tests/unit/app/net/resp/test_client.c - a client's buffers at their limits. The test plays its
 * connection, and says how much is queued there without having it. */
#include "app/net/resp/client.h"

#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

#define ROOM 100

static struct {
	struct conn_head head; /* must be first: conn_head() */
	uint32_t queued;
	struct span unread;
} conn;

static struct server_fixture *fixture;
static struct limited memory;
static struct client *client;

/* ---- the connection ---- */

uint32_t
conn_queued(const struct conn *c)
{
	(void)c;
	return conn.queued;
}

/* As with a peer that does not read: replies go to the client's memory. */
bool
conn_has_its_share(const struct conn *c)
{
	(void)c;
	return true;
}

struct span
conn_peek(struct conn *c)
{
	(void)c;
	return conn.unread;
}

void
conn_consume(struct conn *c, uint32_t count)
{
	(void)c;
	ck_assert_uint_le(count, conn.unread.len);
	conn.unread.at += count;
	conn.unread.len -= count;
}

bool
conn_is_at_service(const struct conn *)
{
	return false;
}

struct address
conn_local_address(const struct conn *c)
{
	(void)c;
	return ADDRESS_NONE;
}

uint32_t
conn_unread(const struct conn *c)
{
	(void)c;
	return (uint32_t)conn.unread.len;
}

void
conn_read_on(struct conn *c, bool reads_on)
{
	(void)c;
	(void)reads_on;
}

void /* NOLINTNEXTLINE(readability-non-const-parameter): as in stack.h */
conn_set_target(struct conn *c, uint8_t *bytes, size_t size, size_t *filled)
{
	(void)c, (void)bytes, (void)size, (void)filled;
}

uint32_t
conn_read(struct conn *c, uint8_t *to, size_t room, bool streaming)
{
	(void)streaming;
	uint32_t count = (uint32_t)(room < conn.unread.len ? room : conn.unread.len);
	memcpy(to, conn.unread.at, count);
	conn_consume(c, count);
	return count;
}

void
conn_reference_labelled(struct conn *c, struct conn_label *label, struct span bytes,
			void (*release)(void *owner, void *object), void *owner, void *object)
{
	(void)c;
	(void)label;
	conn.queued += (uint32_t)bytes.len;
	release(owner, object);
}

bool
conn_room(struct conn *c, uint32_t need, uint8_t **at, uint8_t **end)
{
	(void)c;
	(void)need;
	(void)at;
	(void)end;
	return false;
}

void /* NOLINTNEXTLINE(readability-non-const-parameter): as in app/net/tcp/stack.h */
conn_commit(struct conn *c, uint8_t *at)
{
	(void)c;
	(void)at;
	ck_abort_msg("conn_room() gave no window");
}

bool
conn_reference(struct conn *c, struct span bytes, void (*release)(void *owner, void *object),
	       void *owner, void *object)
{
	(void)c;
	(void)bytes;
	(void)release;
	(void)owner;
	(void)object;
	return false;
}

/* ---- cases ---- */

static void
open_client(void)
{
	fixture = server_fixture_open(1);
	limited_init(&memory);
	client = client_open(fixture->group.servers[0], &memory.table, (struct conn *)&conn, 0);
	ck_assert_ptr_nonnull(client);
}

static void
close_client(void)
{
	client_free(fixture->group.servers[0], client);
	ck_assert_uint_eq(memory.table.used, 0);
	server_fixture_close(fixture);
}

/* Is there a window for more replies when so many bytes wait for the peer? */
static bool
may_write(uint32_t queued)
{
	conn.queued = queued;
	return client->writer.sink->room(&client->writer, ROOM);
}

START_TEST(replies_that_wait_have_a_limit_of_1_gb)
{
	open_client();
	ck_assert(may_write(CLIENT_QUEUED_MAX - 1));
	ck_assert(!client->beyond_limit);
	ck_assert(!may_write(CLIENT_QUEUED_MAX));
	ck_assert(client->beyond_limit);
	close_client();
}
END_TEST

/* redis: checkClientOutputBufferLimits(), used_mem >= hard_limit_bytes */
START_TEST(client_output_buffer_limit_is_the_first_size_that_is_too_much)
{
	open_client();
	server_config(fixture->group.servers[0])->client_output_limit = 5000;
	ck_assert(may_write(4999));
	ck_assert(!client->beyond_limit);
	ck_assert(!may_write(5000));
	ck_assert(client->beyond_limit);
	close_client();
}
END_TEST

static bool
may_collect(size_t len, size_t limit)
{
	static const uint8_t bytes[8192];
	conn.unread = (struct span){bytes, len};
	return client_collect(client, 0, limit);
}

/* redis: readQueryFromClient(), sdslen(c->querybuf) > server.client_max_querybuf_len */
START_TEST(client_query_buffer_limit_is_the_last_size_that_is_taken)
{
	open_client();
	ck_assert(may_collect(5000, 8000));
	ck_assert(may_collect(3000, 8000));
	ck_assert(!client->beyond_limit);
	ck_assert(!may_collect(1, 8000));
	ck_assert(client->beyond_limit);
	close_client();
}
END_TEST

START_TEST(lack_of_memory_is_no_limit)
{
	open_client();
	memory.refuse_all = true;
	ck_assert(!may_write(0));
	ck_assert(!may_collect(5000, 8000));
	ck_assert(!client->beyond_limit);
	close_client();
}
END_TEST

/* ---- the backlog of a blocked client ---- */

static uint8_t backlog[3 * CLIENT_COLLECT_MAX];

static void
receive_backlog(void)
{
	open_client();
	client_read_on(client, true);
	conn.unread = (struct span){backlog, sizeof(backlog)};
	ck_assert(client_check_unread(client));
}

static void
take_source(void)
{
	client->taken = client_source(client).len;
	client_take(client);
}

START_TEST(a_backlog_is_collected_in_steps_and_counts_until_it_has_run)
{
	receive_backlog();
	client_read_on(client, false);
	ck_assert_uint_eq(client->session.input_buffered, sizeof(backlog));
	ck_assert(client_collect(client, 0, sizeof(backlog)));
	ck_assert_uint_eq(client_source(client).len, CLIENT_COLLECT_MAX);
	take_source();
	ck_assert_uint_eq(client->session.input_buffered, sizeof(backlog) - CLIENT_COLLECT_MAX);
	take_source();
	ck_assert_uint_eq(client->session.input_buffered, 0);
	close_client();
}
END_TEST

START_TEST(a_blocked_client_stalls_only_with_a_large_backlog)
{
	receive_backlog();
	client->waiter = (struct waiter *)backlog; /* it is not looked at */
	client->session.wait = WAIT_KEY;
	ck_assert(client_moves(&client->session));
	ck_assert(!client_moves(&client->session));
	conn.unread.len = CLIENT_COUNTED_MIN - 1;
	ck_assert(client_moves(&client->session));
	ck_assert(client_moves(&client->session));
	client->session.wait = WAIT_NONE;
	close_client();
}
END_TEST

/* ---- long arguments ---- */

#define LONG 100000u

static uint8_t request[LONG + 100];
static struct span argv[8];

/* Writes head, a long argument and tail. Returns the length. */
static size_t
write_request(const char *head, const char *tail)
{
	size_t len = (size_t)sprintf((char *)request, "%s$%u\r\n", head, LONG);
	for (unsigned i = 0; i < LONG; i++)
		request[len++] = (uint8_t)(i % 251);
	return len + (size_t)sprintf((char *)request + len, "\r\n%s", tail);
}

static void
assert_is_long_value(struct span value)
{
	unsigned same = 0;
	ck_assert_uint_eq(value.len, LONG);
	while (same < LONG && value.at[same] == same % 251)
		same++;
	ck_assert_uint_eq(same, LONG);
}

/* Receives a request of len bytes: first of them, then piece at a time. */
static enum resp_status
receive(size_t len, size_t first, size_t piece, struct resp_command *command)
{
	const struct resp_limits limits = {.bulk_max = LONG};
	size_t arrived = first;
	conn.unread = (struct span){request, first};
	for (;;) {
		struct span source = client_source(client);
		enum resp_status status =
			resp_parse(&client->parser, &limits, (uint8_t *)(uintptr_t)source.at,
				   source.len, argv, 8, command);
		if (status == RESP_OK)
			client_place_argument(client, argv);
		if (status != RESP_MORE || (conn.unread.len == 0 && arrived == len))
			return status;
		if (conn.unread.len == 0) {
			conn.unread = (struct span){request + arrived,
						    len - arrived < piece ? len - arrived : piece};
			arrived += conn.unread.len;
		}
		if (!client_collect(client, command->want,
				    client->config->client_query_buffer_limit))
			return RESP_MORE;
	}
}

/* Runs the SET that has arrived, and returns the value of its key. */
static struct span
run_set(const struct resp_command *command)
{
	struct server *server = fixture->group.servers[0];
	struct resp_writer w = {.sink = &call_nowhere};
	struct call call = {.session = &client->session, .argv = argv, .argc = command->argc};
	call_identify(server, &call);
	call_execute(server, &call, &w);
	const struct entry *e = keyspace_find(server->keys, &call.key, 0);
	ck_assert_ptr_nonnull(e);
	client->taken = command->size;
	client_take(client);
	return entry_value(e);
}

START_TEST(set_stores_a_long_value_where_it_was_received)
{
	static const size_t pieces[] = {1, 1448, LONG - 1, LONG, LONG + 1, sizeof(request)};
	static const char tail[] = "$2\r\nEX\r\n$2\r\n10\r\n";
	size_t len = write_request("*5\r\n$3\r\nSET\r\n$1\r\nk\r\n", tail);
	const size_t value_at = len - strlen(tail) - 2 - LONG;
	struct resp_command command;
	open_client();
	for (size_t first = value_at; first < value_at + 3; first++)
		for (size_t i = 0; i < sizeof(pieces) / sizeof(pieces[0]); i++) {
			client->session.bytes_in = 0;
			ck_assert_int_eq(receive(len, first, pieces[i], &command), RESP_OK);
			ck_assert_uint_eq(client->session.bytes_in + command.size, len);
			ck_assert_uint_ge(client->session.input_buffered, LONG);
			ck_assert(command.argc == 5 && span_equal(argv[3], SPAN("EX")));
			struct span value = run_set(&command);
			ck_assert_ptr_eq(value.at, argv[2].at);
			assert_is_long_value(value);
			ck_assert_uint_eq(client->session.input_buffered, 0);
		}
	close_client();
}
END_TEST

START_TEST(a_long_argument_may_be_cut_anywhere)
{
	size_t len = write_request("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", "");
	struct resp_command command;
	open_client();
	for (size_t first = 1; first <= len; first = first == 40 ? len - 5 : first + 1) {
		ck_assert_int_eq(receive(len, first, 1448, &command), RESP_OK);
		assert_is_long_value(run_set(&command));
	}
	close_client();
}
END_TEST

START_TEST(a_long_argument_counts_for_the_limit_and_is_freed_with_its_client)
{
	size_t len = write_request("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", "");
	struct resp_command command;
	open_client();
	size_t used = fixture->allocator.used;
	server_config(fixture->group.servers[0])->client_query_buffer_limit = LONG / 2;
	ck_assert_int_eq(receive(len, 1448, 1448, &command), RESP_MORE);
	ck_assert(client->beyond_limit);
	ck_assert_uint_ge(fixture->allocator.used, used + LONG);
	client_free(fixture->group.servers[0], client);
	ck_assert_uint_eq(fixture->allocator.used, used);
	server_fixture_close(fixture);
}
END_TEST

START_TEST(a_long_argument_stays_in_the_buffer_if_keys_have_no_memory)
{
	size_t len = write_request("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", "");
	struct resp_command command;
	struct limited keys;
	open_client();
	limited_init(&keys);
	keys.refuse_all = true;
	client->session.blob_allocator = &keys.table;
	ck_assert_int_eq(receive(len, 1448, 1448, &command), RESP_OK);
	assert_is_long_value(argv[2]);
	close_client();
}
END_TEST

START_TEST(only_a_cache_receives_into_a_blob_while_memory_is_short)
{
	static const struct {
		enum evict_policy policy;
		size_t capacity, overdrawn;
		bool blob;
	} rows[] = {
		{EVICT_ALL_LRU, 100 * LONG, 0, true},
		{EVICT_NOTHING, 100 * LONG, 0, false},
		{EVICT_ALL_LRU, 10 * LONG, 0, false},
		{EVICT_ALL_LRU, 100 * LONG, 25 * LONG, false},
	};
	static const _Atomic size_t lack = 1;
	size_t len = write_request("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", "");
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct overdraft overdraft = {100 * LONG, rows[i].overdrawn, rows[i].capacity};
		struct resp_command command;
		struct allocator keys;
		open_client();
		allocator_init_libc(&keys);
		keys.lack = &lack;
		keys.overdraft = &overdraft;
		client->session.blob_allocator = &keys;
		server_config(fixture->group.servers[0])->maxmemory_policy = rows[i].policy;
		ck_assert_int_eq(receive(len, 1448, 1448, &command), RESP_OK);
		ck_assert((client->session.long_argument != NULL) == rows[i].blob);
		assert_is_long_value(argv[2]);
		close_client();
		ck_assert_uint_eq(keys.used, 0);
	}
}
END_TEST

START_TEST(only_a_value_that_will_not_be_read_goes_to_a_blob)
{
	static const struct {
		const char *head;
		bool feeds, blob;
	} rows[] = {
		{"*3\r\n$4\r\nmSeT\r\n$1\r\nk\r\n", false, true},
		{"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", true, false},
		{"*3\r\n$5\r\nLPUSH\r\n$3\r\nSET\r\n", false, false},
		{"*1\r\n", false, false},
	};
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct resp_command command;
		open_client();
		fixture->group.servers[0]->feed.on = rows[i].feeds;
		ck_assert_int_eq(receive(write_request(rows[i].head, ""), 1448, 1448, &command),
				 RESP_OK);
		ck_assert((client->session.long_argument != NULL) == rows[i].blob);
		assert_is_long_value(argv[command.argc - 1]);
		close_client();
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("client", replies_that_wait_have_a_limit_of_1_gb,
			 client_output_buffer_limit_is_the_first_size_that_is_too_much,
			 client_query_buffer_limit_is_the_last_size_that_is_taken,
			 a_backlog_is_collected_in_steps_and_counts_until_it_has_run,
			 a_blocked_client_stalls_only_with_a_large_backlog,
			 lack_of_memory_is_no_limit, set_stores_a_long_value_where_it_was_received,
			 a_long_argument_may_be_cut_anywhere,
			 only_a_value_that_will_not_be_read_goes_to_a_blob,
			 only_a_cache_receives_into_a_blob_while_memory_is_short,
			 a_long_argument_counts_for_the_limit_and_is_freed_with_its_client,
			 a_long_argument_stays_in_the_buffer_if_keys_have_no_memory);
}
