/* tests/unit/app/node/requests/fake_conn.c - connections without TCP. */
#include "tests/unit/app/node/requests/fake_conn.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "app/net/tcp/conn_layer.h"
#include "app/net/tcp/service.h"

#define PEER_ADDRESS 0x0a000001u

struct segment {
	STAILQ_ENTRY(segment) link;
	size_t from, len;
	uint8_t bytes[];
};

struct reference {
	STAILQ_ENTRY(reference) link;
	void (*release)(void *owner, void *object);
	void *owner, *object;
};

static void *
must_have(void *memory)
{
	if (memory == NULL)
		abort();
	return memory;
}

static void
check_open(const struct conn *conn)
{
	if (conn->released)
		ck_abort_msg("a connection is used after conn_release()");
}

static void
raise_event(struct conn *conn, uint8_t events)
{
	if (conn->released)
		return;
	conn->head.events |= events;
	if (!conn->ready)
		TAILQ_INSERT_TAIL(&conn->stack->ready, conn, ready_link);
	conn->ready = true;
}

static void
queue_bytes(struct conn *conn, const uint8_t *bytes, size_t len)
{
	check_open(conn);
	conn->output = must_have(realloc(conn->output, conn->queued + len + 1));
	memcpy(conn->output + conn->queued, bytes, len);
	conn->queued += len;
}

static void
release_references(struct conn *conn)
{
	struct reference *reference;
	while ((reference = STAILQ_FIRST(&conn->references)) != NULL) {
		STAILQ_REMOVE_HEAD(&conn->references, link);
		reference->release(reference->owner, reference->object);
		free(reference);
	}
}

/* ---- the peer's side ---- */

void
fake_stack_init(struct stack *stack)
{
	TAILQ_INIT(&stack->ready);
	SLIST_INIT(&stack->all);
}

void
fake_stack_free(struct stack *stack)
{
	struct conn *conn;
	while ((conn = SLIST_FIRST(&stack->all)) != NULL) {
		SLIST_REMOVE_HEAD(&stack->all, all_link);
		ck_assert(conn->released);
		free(conn->output);
		free(conn->text);
		free(conn);
	}
}

void
fake_stack_transmit(struct stack *stack)
{
	for (struct conn *conn = SLIST_FIRST(&stack->all); conn != NULL;
	     conn = SLIST_NEXT(conn, all_link)) {
		size_t end = conn->corked && !conn->released ? conn->corked_at : conn->queued;
		if (!conn->peer_stalls && !conn->aborted && end > conn->sent) {
			conn->sent = end;
			raise_event(conn, CONN_WRITABLE);
		}
		if (conn->sent == conn->queued || conn->aborted)
			release_references(conn);
	}
}

struct conn *
peer_connect(struct stack *stack)
{
	const struct conn *last = SLIST_FIRST(&stack->all);
	struct conn *conn = must_have(calloc(1, sizeof(*conn)));
	conn->head.remote_address = address_from_ipv4(PEER_ADDRESS);
	conn->head.remote_port = (uint16_t)(last != NULL ? last->head.remote_port + 1 : 40000);
	conn->head.local_port = FAKE_PORT;
	conn->stack = stack;
	conn->output = must_have(malloc(1));
	STAILQ_INIT(&conn->segments);
	STAILQ_INIT(&conn->references);
	SLIST_INSERT_HEAD(&stack->all, conn, all_link);
	raise_event(conn, CONN_ACCEPTED);
	return conn;
}

void
peer_send_bytes(struct conn *conn, const char *bytes, size_t len)
{
	check_open(conn);
	struct segment *segment = must_have(malloc(sizeof(*segment) + len));
	segment->from = 0;
	segment->len = len;
	memcpy(segment->bytes, bytes, len);
	STAILQ_INSERT_TAIL(&conn->segments, segment, link);
	conn->unread += (uint32_t)len;
	raise_event(conn, CONN_READABLE);
}

void
peer_send_text(struct conn *conn, const char *text)
{
	peer_send_bytes(conn, text, strlen(text));
}

void
peer_fin(struct conn *conn)
{
	raise_event(conn, CONN_PEER_DONE);
}

void
peer_reset(struct conn *conn)
{
	conn->aborted = true;
	raise_event(conn, CONN_END);
}

const char *
peer_read(struct conn *conn)
{
	free(conn->text);
	conn->text = must_have(strndup(conn->output + conn->read, conn->sent - conn->read));
	conn->read = conn->sent;
	return conn->text;
}

/* ---- app/net/tcp/stack.h ---- */

struct conn *
stack_next_ready(struct stack *stack)
{
	struct conn *conn = TAILQ_FIRST(&stack->ready);
	if (conn == NULL)
		return NULL;
	TAILQ_REMOVE(&stack->ready, conn, ready_link);
	conn->ready = false;
	return conn;
}

/* No MIGRATE target can be reached. */
struct conn *
stack_connect(struct stack *stack, struct address address, uint16_t port, void *user,
	      uint64_t now_us)
{
	(void)stack, (void)address, (void)port, (void)user, (void)now_us;
	return NULL;
}

struct conn *
conn_secure(struct conn *conn, struct span host)
{
	(void)host;
	return conn;
}

struct address
conn_local_address(const struct conn *conn)
{
	(void)conn;
	return ADDRESS_NONE;
}

/* No connection has a certificate. */
bool /* NOLINTNEXTLINE(readability-non-const-parameter): as in app/net/tcp/conn_layer.h */
conn_next_peer_name(const struct conn *conn, enum peer_name kind, unsigned *cursor,
		    struct span *name)
{
	(void)conn, (void)kind, (void)cursor, (void)name;
	return false;
}

void
conn_remind(struct conn *conn)
{
	check_open(conn);
	raise_event(conn, 0);
}

struct span
conn_peek(struct conn *conn)
{
	const struct segment *first = STAILQ_FIRST(&conn->segments);
	check_open(conn);
	if (first == NULL)
		return (struct span){NULL, 0};
	return (struct span){first->bytes + first->from, first->len - first->from};
}

uint32_t
conn_unread(const struct conn *conn)
{
	check_open(conn);
	return conn->unread;
}

/* These connections have no window. */
void
conn_read_on(struct conn *conn, bool reads_on)
{
	(void)reads_on;
	check_open(conn);
}

/* Consumes count bytes, and copies them unless to is NULL. */
static void
take_bytes(struct conn *conn, uint8_t *to, size_t count)
{
	if (count > conn_unread(conn))
		ck_abort_msg("%zu bytes are consumed, but only %u have arrived", count,
			     conn->unread);
	conn->unread -= (uint32_t)count;
	for (size_t done = 0; done < count;) {
		struct segment *first = STAILQ_FIRST(&conn->segments);
		size_t left = first->len - first->from;
		size_t n = count - done < left ? count - done : left;
		if (to != NULL)
			memcpy(to + done, first->bytes + first->from, n);
		memset(first->bytes + first->from, '#', n);
		first->from += n;
		done += n;
		if (n == left) {
			STAILQ_REMOVE_HEAD(&conn->segments, link);
			free(first);
		}
	}
}

void
conn_consume(struct conn *conn, uint32_t count)
{
	take_bytes(conn, NULL, count);
}

void /* NOLINTNEXTLINE(readability-non-const-parameter): as in stack.h */
conn_set_target(struct conn *conn, uint8_t *bytes, size_t size, size_t *filled)
{
	(void)conn, (void)bytes, (void)size, (void)filled;
}

uint32_t
conn_read(struct conn *conn, uint8_t *to, size_t room, bool streaming)
{
	uint32_t count = room < conn->unread ? (uint32_t)room : conn->unread;
	(void)streaming;
	take_bytes(conn, to, count);
	return count;
}

bool
conn_room(struct conn *conn, uint32_t need, uint8_t **at, uint8_t **end)
{
	check_open(conn);
	*at = conn->window;
	*end = conn->window + sizeof(conn->window);
	return need <= sizeof(conn->window);
}

void /* NOLINTNEXTLINE(readability-non-const-parameter): as in app/net/tcp/stack.h */
conn_commit(struct conn *conn, uint8_t *at)
{
	queue_bytes(conn, conn->window, (size_t)(at - conn->window));
}

bool
conn_reference(struct conn *conn, struct span bytes, void (*release)(void *owner, void *object),
	       void *owner, void *object)
{
	struct reference *reference = must_have(malloc(sizeof(*reference)));
	*reference = (struct reference){.release = release, .owner = owner, .object = object};
	STAILQ_INSERT_TAIL(&conn->references, reference, link);
	queue_bytes(conn, bytes.at, bytes.len);
	return true;
}

void
conn_reference_labelled(struct conn *conn, struct conn_label *label, struct span bytes,
			void (*release)(void *owner, void *object), void *owner, void *object)
{
	(void)label;
	conn_reference(conn, bytes, release, owner, object);
}

uint32_t
conn_queued(const struct conn *conn)
{
	check_open(conn);
	return (uint32_t)(conn->queued - conn->sent);
}

uint32_t
conn_unacknowledged(const struct conn *conn)
{
	return conn_queued(conn);
}

void
conn_close(struct conn *, uint64_t)
{
	ck_abort_msg("only a client at a service address is closed in this way");
}

/* The fake node has no service address. */
bool
conn_is_at_service(const struct conn *)
{
	return false;
}

bool
stack_has_service_orphans(const struct stack *)
{
	return false;
}

uint32_t
conn_waiting(const struct conn *conn)
{
	return conn_queued(conn);
}

uint32_t
conn_unsent(const struct conn *conn)
{
	return conn_queued(conn);
}

bool
conn_is_flushed(const struct conn *conn)
{
	return conn->peer_stalls || conn_queued(conn) == 0;
}

bool
conn_has_its_share(const struct conn *conn)
{
	return conn_queued(conn) >= CONN_DIRECT_MAX;
}

void
conn_cork(struct conn *conn)
{
	check_open(conn);
	conn->corked = true;
	conn->corked_at = conn->queued;
}

void
conn_uncork(struct conn *conn)
{
	check_open(conn);
	conn->corked = false;
}

uint32_t
conn_position(const struct conn *conn)
{
	check_open(conn);
	return (uint32_t)conn->queued;
}

void
conn_hold_ack(struct conn *conn, uint64_t at_us)
{
	(void)at_us;
	check_open(conn);
}

void
conn_uncork_to(struct conn *conn, uint32_t position)
{
	check_open(conn);
	conn->corked_at = position;
}

void
conn_set_prompt(struct conn *conn)
{
	(void)conn;
}

void
conn_abort(struct conn *conn)
{
	check_open(conn);
	conn->aborted = true;
}

/* As in TCP, closing with unread bytes resets the connection. */
void
conn_release(struct conn *conn, uint64_t now_us)
{
	(void)now_us;
	conn->aborted |= conn_unread(conn) > 0;
	take_bytes(conn, NULL, conn->unread);
	if (conn->ready)
		TAILQ_REMOVE(&conn->stack->ready, conn, ready_link);
	conn->ready = false;
	conn->released = true;
}
