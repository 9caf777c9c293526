/* tests/unit/app/client/test_client.c - a client's buffers at their limits. The test plays its
 * connection, and says how much is queued there without having it. */
#include "app/client/client.h"

#include "tests/unit/app/cmd/server_fixture.h"
#include "tests/unit/app/store/limited.h"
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
	ck_assert_uint_eq(count, conn.unread.len);
	conn.unread.len = 0;
}

uint32_t
conn_unread(const struct conn *c)
{
	(void)c;
	return (uint32_t)conn.unread.len;
}

void
conn_read_all(struct conn *c, uint8_t *to)
{
	memcpy(to, conn.unread.at, conn.unread.len);
	conn_consume(c, conn_unread(c));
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

void /* NOLINTNEXTLINE(readability-non-const-parameter): as in app/net/stack.h */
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
	client = client_open(fixture->group.members[0], &memory.table, (struct conn *)&conn, 0, 0);
	ck_assert_ptr_nonnull(client);
}

static void
close_client(void)
{
	client_free(fixture->group.members[0], client);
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
	server_config(fixture->group.members[0])->client_output_limit = 5000;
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

int
main(void)
{
	return RUN_CASES("client", replies_that_wait_have_a_limit_of_1_gb,
			 client_output_buffer_limit_is_the_first_size_that_is_too_much,
			 client_query_buffer_limit_is_the_last_size_that_is_taken,
			 lack_of_memory_is_no_limit);
}
