/* app/net/resp/client.c - a client's input buffer and output window. */
#include "app/net/resp/client.h"

#include <stdcountof.h>
#include <string.h>
#include <strings.h>

#include "app/db/exec/admit/room.h"
#include "app/db/exec/clients/client_memory.h"
#include "app/db/exec/feed.h"
#include "app/db/store/blob.h"
#include "proto/base/address.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/copy.h"

static struct client *
client_of(struct resp_writer *w)
{
	return (struct client *)((char *)w - offsetof(struct client, writer));
}

/* ---- output ---- */

/* This header precedes a block's bytes. It has the label, so the connection needs no mbuf. */
struct block {
	struct conn_label label;
	size_t size; /* header included */
};

static void
block_release(void *owner, void *object)
{
	struct allocator *a = owner;
	struct block *block = object;
	a->release(a, block, block->size);
}

static NOINLINE bool
block_open(struct client *client)
{
	struct allocator *a = client->allocator;
	enum overdraw allowed =
		client_memory_allowance(client->server, &client->session, conn_queued(client->conn),
					CLIENT_BLOCK_SIZE, true);
	enum overdraw before = allocator_allow(a, allowed);
	struct block *block = a->alloc(a, CLIENT_BLOCK_SIZE);
	allocator_allow(a, before);
	if (block == NULL)
		return false;
	block->size = CLIENT_BLOCK_SIZE;
	client->block = (uint8_t *)block;
	client->writer.at = client->block + sizeof(*block);
	client->writer.end = client->block + CLIENT_BLOCK_SIZE;
	return true;
}

static NOINLINE void
block_close(struct client *client)
{
	struct allocator *a = client->allocator;
	struct block *block = (struct block *)client->block;
	size_t len = (size_t)(client->writer.at - client->block) - sizeof(*block);
	client->block = NULL;
	if (len == 0) {
		block_release(a, block);
		return;
	}
	if (len < CLIENT_BLOCK_SIZE / 2) {
		struct block *smaller =
			a->resize(a, block, CLIENT_BLOCK_SIZE, len + sizeof(*block));
		if (smaller != NULL) {
			block = smaller;
			block->size = len + sizeof(*block);
		}
	}
	struct span bytes = {(const uint8_t *)(block + 1), len};
	conn_reference_labelled(client->conn, &block->label, bytes, block_release, a, block);
}

/* buffered is the session's figure for its input or its output. */
static ALWAYS_INLINE void
set_buffered(struct client *client, uint64_t *buffered, uint64_t bytes)
{
	bool counts = (*buffered | bytes) >= CLIENT_COUNTED_MIN ||
		      (client->session.flags & SESSION_HOLDS_MUCH);
	*buffered = bytes;
	if (__builtin_expect(counts, false))
		client_memory_count(client->server, &client->session);
}

ALWAYS_INLINE bool
client_flush(struct client *client)
{
	struct resp_writer *w = &client->writer;
	if (client->block != NULL)
		block_close(client);
	else if (w->at != NULL)
		conn_commit(client->conn, w->at);
	w->at = w->end = NULL;
	set_buffered(client, &client->session.output_buffered, conn_queued(client->conn));
	return !w->failed;
}

struct resp_writer *
client_writer(struct session *session)
{
	return &client_of_session(session)->writer;
}

bool
client_moves(struct session *session)
{
	struct client *client = client_of_session(session);
	uint64_t before = client->moved;
	uint32_t backlog = client->has_backlog ? conn_unread(client->conn) : 0;
	bool waits = client->waiter != NULL || client->is_parked;
	bool has_stalled =
		session->wait >= WAIT_KEY &&
		(backlog >= CLIENT_COUNTED_MIN || conn_queued(client->conn) >= CLIENT_COUNTED_MIN);
	client->moved = (uint64_t)(client->input_len + client->blob_filled + backlog) << 32 |
			conn_queued(client->conn);
	return (waits && !has_stalled) || client->moved != before;
}

/* Records the longest output queue for INFO clients. Short ones are not looked at. */
static void
note_output(struct client *client)
{
	uint64_t queued = conn_queued(client->conn);
	if (queued > client->largest->output)
		client->largest->output = queued;
}

struct output_limits { /* of a class of client-output-buffer-limit */
	uint64_t hard, soft;
	uint32_t soft_s;
};

static struct output_limits
output_limits(const struct client *client)
{
	const struct config *config = client->config;
	uint32_t flags = client->session.flags;
	if (__builtin_expect(!(flags & SESSION_AUTHENTICATED), false) && (flags & SESSION_NO_LOGIN))
		return (struct output_limits){.hard = CLIENT_NO_LOGIN_MAX};
	if (flags & SESSION_SUBSCRIBED)
		return (struct output_limits){config->pubsub_output_limit,
					      config->pubsub_output_soft,
					      config->pubsub_output_soft_s};
	return (struct output_limits){config->client_output_limit, config->client_output_soft,
				      config->client_output_soft_s};
}

static ALWAYS_INLINE bool
output_allowed(struct client *client)
{
	uint32_t queued = conn_queued(client->conn);
	/* Most replies find the queue empty, and so need no limit. */
	uint64_t limit = queued == 0 ? 0 : output_limits(client).hard;
	client->beyond_limit = queued >= CLIENT_QUEUED_MAX || (limit != 0 && queued >= limit);
	return !client->beyond_limit;
}

ALWAYS_INLINE void
client_drained(struct client *client)
{
	uint32_t queued = conn_queued(client->conn);
	set_buffered(client, &client->session.output_buffered, queued);
	if (client->soft_at_s != 0 && queued < output_limits(client).soft)
		client->soft_at_s = 0;
}

bool
client_exceeds_limits(struct client *client, uint64_t now_us)
{
	struct output_limits limits = output_limits(client);
	uint64_t queued = conn_queued(client->conn);
	uint32_t now_s = (uint32_t)(now_us / 1000000) + 1;
	if (limits.soft == 0 || queued < limits.soft)
		client->soft_at_s = 0;
	else if (client->soft_at_s == 0)
		client->soft_at_s = now_s;
	client->beyond_limit =
		(limits.hard != 0 && queued >= limits.hard) ||
		(client->soft_at_s != 0 && now_s - client->soft_at_s > limits.soft_s);
	return client->beyond_limit;
}

static bool
sink_room(struct resp_writer *w, size_t need)
{
	struct client *client = client_of(w);
	if (!client_flush(client) || !output_allowed(client))
		return false;
	if (conn_has_its_share(client->conn)) {
		note_output(client);
		return block_open(client);
	}
	return conn_room(client->conn, (uint32_t)need, &w->at, &w->end) || block_open(client);
}

/* This labels a value that is sent by reference when the connection gets no mbuf for that. */
struct value {
	struct conn_label label;
	void (*release)(void *owner, void *object);
	void *owner, *object;
};

static void
value_release(void *owner, void *object)
{
	struct allocator *a = owner;
	struct value *value = object;
	value->release(value->owner, value->object);
	a->release(a, value, sizeof(*value));
}

static bool
refer_to_value(struct client *client, struct span bytes, void (*release)(void *owner, void *object),
	       void *owner, void *object)
{
	struct allocator *a = client->allocator;
	/* A TLS client needs its mbufs for the records. */
	if (client->session.transport != TRANSPORT_TLS && !conn_has_its_share(client->conn) &&
	    conn_reference(client->conn, bytes, release, owner, object))
		return true;
	struct value *value = a->alloc(a, sizeof(*value));
	if (value == NULL)
		return false;
	*value = (struct value){.release = release, .owner = owner, .object = object};
	conn_reference_labelled(client->conn, &value->label, bytes, value_release, a, value);
	return true;
}

static bool
sink_reference(struct resp_writer *w, struct span bytes, void (*release)(void *owner, void *object),
	       void *owner, void *object)
{
	struct client *client = client_of(w);
	if (!client_flush(client) || !output_allowed(client) ||
	    !refer_to_value(client, bytes, release, owner, object))
		return false;
	note_output(client);
	return true;
}

static const struct resp_sink client_sink = {sink_room, sink_reference};

/* ---- input ---- */

ALWAYS_INLINE struct span
client_source(struct client *client)
{
	if (client->input != NULL)
		return (struct span){client->input + client->input_from,
				     client->input_len - client->input_from};
	return conn_peek(client->conn);
}

static void
count_input(struct client *client)
{
	const struct blob *blob = client->session.long_argument;
	size_t size = client->input_size + (blob != NULL ? blob->len : 0);
	if (client->has_backlog && !client->reads_on)
		client->has_backlog = conn_unread(client->conn) >= CLIENT_COUNTED_MIN;
	if (client->has_backlog)
		size += conn_unread(client->conn);
	set_buffered(client, &client->session.input_buffered, size);
	if (size > client->largest->input)
		client->largest->input = size;
}

static void
long_argument_free(struct client *client)
{
	struct session *session = &client->session;
	if (session->long_argument == NULL)
		return;
	conn_set_target(client->conn, NULL, 0, NULL);
	blob_release(session->blob_allocator, session->long_argument);
	session->long_argument = NULL;
	client->blob_filled = 0;
	count_input(client);
}

static void
input_free(struct client *client)
{
	client->allocator->release(client->allocator, client->input, client->input_size);
	client->input = NULL;
	client->input_from = client->input_len = client->input_size = 0;
	count_input(client);
}

ALWAYS_INLINE void
client_take(struct client *client)
{
	size_t taken = client->taken;
	client->taken = 0;
	if (taken == 0)
		return;
	if (client->input == NULL) {
		conn_consume(client->conn, (uint32_t)taken);
		if (__builtin_expect(client->has_backlog, false))
			count_input(client);
		return;
	}
	long_argument_free(client); /* it was of the first command */
	client->input_from += taken;
	if (client->input_from == client->input_len)
		input_free(client);
}

static void
input_compact(struct client *client)
{
	if (client->input_from == 0)
		return;
	client->input_len -= client->input_from;
	memmove(client->input, client->input + client->input_from, client->input_len);
	client->input_from = 0;
}

static bool
input_resize(struct client *client, size_t size)
{
	struct allocator *a = client->allocator;
	enum overdraw allowed =
		client_memory_allowance(client->server, &client->session, size, size, false);
	enum overdraw before = allocator_allow(a, allowed);
	uint8_t *resized = a->resize(a, client->input, client->input_size, size);
	allocator_allow(a, before);
	if (resized == NULL)
		return false;
	client->input = resized;
	client->input_size = size;
	count_input(client);
	return true;
}

/* A command that announces more than INPUT_TRUSTED bytes gets room for INPUT_GROWTH times what has
 * arrived, each time the buffer is full. */
#define INPUT_TRUSTED ((size_t)1 << 20)
#define INPUT_GROWTH  8u

static size_t
trusted_size(size_t arrived)
{
	return arrived < INPUT_TRUSTED / INPUT_GROWTH ? INPUT_TRUSTED : arrived * INPUT_GROWTH;
}

static bool
input_append(struct client *client, size_t want, uint32_t max)
{
	uint32_t unread = conn_unread(client->conn);
	if (unread == 0)
		return true;
	if (unread > max)
		unread = max;
	size_t len = client->input_len + unread, trusted = trusted_size(len);
	size_t size = want > len ? want : len;
	if (size > trusted)
		size = len <= client->input_size ? len : trusted;
	if (size > client->input_size && want < len)
		size = len < CLIENT_INPUT_MIN ? CLIENT_INPUT_MIN : len + len / 2;
	if (size > client->input_size && !input_resize(client, size))
		return false;
	conn_read(client->conn, client->input + client->input_len, unread, false);
	client->input_len = len;
	if (client->has_backlog)
		count_input(client);
	return true;
}

/* Returns whether the command at the start of source will store its long argument without reading
 * it. A blob is written past the caches, so any other command is faster with the buffer. */
static bool
only_stores(const struct client *client, struct span source)
{
	static const char *const names[] = {"$3\r\nset\r",   "$5\r\nsetex\r",  "$6\r\npsetex\r",
					    "$5\r\nsetnx\r", "$6\r\ngetset\r", "$4\r\nmset\r"};
	if (server_feed(client->server)->on || (client->session.flags & SESSION_MULTI))
		return false;
	const char *name = memchr(source.at, '$', source.len);
	size_t left = source.len - (size_t)(name - (const char *)source.at);
	for (size_t i = 0; i < countof(names); i++)
		if (left >= strlen(names[i]) && strncasecmp(name, names[i], strlen(names[i])) == 0)
			return true;
	return false;
}

/*
 * Moves the argument that the parser waits for into a blob, if it is long. The source then ends
 * with the header of an empty argument, which the real one's line end completes.
 *
 * Keys have no reserve of memory, as buffers do. So while memory is short the argument stays in the
 * buffer, and its command can still be answered with -OOM. But a full cache would accept it, and
 * then copy it in one turn.
 */
static bool
long_argument_begin(struct client *client, size_t want)
{
	const struct span empty = SPAN("$0\r\n"), source = client_source(client);
	struct allocator *a = client->session.blob_allocator;
	size_t header_at = client->parser.position;
	const uint8_t *cr = memchr(source.at + header_at, '\r', source.len - header_at);
	size_t value_at = (size_t)(cr - source.at) + 2, len = want - 2 - value_at;
	size_t arrived = source.len - value_at, size = header_at + CLIENT_INPUT_MIN;
	if (len < COPY_STREAMING_MIN || arrived >= len || !only_stores(client, source))
		return false;
	bool overdraws = room_is_lent(client->server, a, len);
	if (allocator_lack(a) > 0 && !overdraws)
		return false;
	enum overdraw before = allocator_allow(a, overdraws ? OVERDRAW_ALL : OVERDRAW_NONE);
	struct blob *blob = blob_create(a, len);
	allocator_allow(a, before);
	if (blob == NULL)
		return false;
	memcpy(blob->bytes, source.at + value_at, arrived);
	bool in_place = client->input == NULL;
	if (!input_resize(client, size)) {
		blob_release(a, blob);
		return false;
	}
	if (in_place) {
		memcpy(client->input, source.at, header_at);
		conn_consume(client->conn, (uint32_t)source.len);
	}
	memcpy(client->input + header_at, empty.at, empty.len);
	client->input_len = header_at + empty.len;
	client->session.long_argument = blob;
	client->session.bytes_in += value_at + len - client->input_len;
	client->blob_index = client->parser.walked;
	client->blob_filled = arrived;
	client->parser = (struct resp_parser){0};
	count_input(client);
	return true;
}

bool
client_collect(struct client *client, size_t want, size_t limit)
{
	input_compact(client);
	if (conn_unread(client->conn) == 0)
		return true;
	size_t arrived = client->input_len + client->blob_filled + conn_unread(client->conn);
	client->beyond_limit = arrived > limit;
	if (client->beyond_limit)
		return false;
	if (client->session.long_argument == NULL && want >= COPY_STREAMING_MIN &&
	    want <= trusted_size(arrived) && long_argument_begin(client, want)) {
		struct blob *begun = client->session.long_argument;
		if (want <= limit) /* else each arrival has to be compared with the limit */
			conn_set_target(client->conn, begun->bytes, begun->len,
					&client->blob_filled);
		want = 0;
	}
	struct blob *blob = client->session.long_argument;
	if (blob == NULL || client->blob_filled == blob->len)
		return input_append(client, want, CLIENT_COLLECT_MAX);
	client->blob_filled += conn_read(client->conn, blob->bytes + client->blob_filled,
					 blob->len - client->blob_filled, true);
	/* The long value of a next command should not pass through the buffer. */
	return input_append(client, want, CLIENT_INPUT_MIN / 2);
}

bool
client_awaits_argument(const struct client *client)
{
	const struct blob *blob = client->session.long_argument;
	return blob != NULL && client->blob_filled < blob->len;
}

void
client_read_on(struct client *client, bool reads_on)
{
	if (client->reads_on == reads_on)
		return;
	client->reads_on = reads_on;
	client->has_backlog = true;
	conn_read_on(client->conn, reads_on);
	count_input(client);
}

bool
client_check_unread(struct client *client)
{
	uint32_t unread = conn_unread(client->conn);
	count_input(client);
	client->beyond_limit |=
		unread > client->config->client_query_buffer_limit || unread > CONN_READ_ON_MAX;
	return !client->beyond_limit;
}

/* ---- opening and closing ---- */

const char *
client_end_name(enum client_end end)
{
	static const char *const names[CLIENT_END_COUNT] = {
		[CLIENT_OPEN] = "open",
		[CLIENT_END_PEER] = "peer",
		[CLIENT_END_QUIT] = "quit",
		[CLIENT_END_PROTOCOL] = "protocol",
		[CLIENT_END_KILLED] = "killed",
		[CLIENT_END_OUTPUT] = "output",
		[CLIENT_END_INPUT] = "input",
		[CLIENT_END_NO_MEMORY] = "no_memory",
		[CLIENT_END_UNCONFIRMED] = "unconfirmed",
		[CLIENT_END_EVICTED] = "evicted",
	};
	ASSERT(end < CLIENT_END_COUNT);
	return names[end];
}

static void
open_session(struct client *client, uint64_t now_ms)
{
	const struct conn_head *head = conn_head(client->conn);
	char remote[SESSION_ADDRESS_MAX], local[SESSION_ADDRESS_MAX];
	if (head->transport == TRANSPORT_UNIX) {
		session_open_local(client->server, &client->session, now_ms);
		return;
	}
	address_endpoint_text(head->remote_address, head->remote_port, remote);
	address_endpoint_text(conn_local_address(client->conn), head->local_port, local);
	session_open(client->server, &client->session, remote, local, now_ms);
	client->session.transport = head->transport;
	client->session.is_at_service = conn_is_at_service(client->conn);
	client->session.is_loopback = address_is_loopback(head->remote_address);
}

struct client *
client_open(struct server *server, struct allocator *allocator, struct conn *conn, uint64_t now_ms)
{
	struct client *client = allocator->alloc(allocator, sizeof(*client));
	if (client == NULL)
		return NULL;
	memset(client, 0, sizeof(*client));
	client->conn = conn;
	client->allocator = allocator;
	client->writer.sink = &client_sink;
	client->config = server_config(server);
	client->server = server;
	client->largest = server_largest(server);
	open_session(client, now_ms);
	client->session.blob_allocator = server_data_allocator(server);
	return client;
}

void
client_free(struct server *server, struct client *client)
{
	struct allocator *a = client->allocator;
	if (client->block != NULL)
		block_release(a, client->block);
	long_argument_free(client);
	if (client->input != NULL)
		input_free(client);
	session_close(server, &client->session);
	a->release(a, client, sizeof(*client));
}
