/* tests/sim/node/caller.c - one task runs the stack and wakes the callers whose connections have
 * events. */
#include "tests/sim/node/caller.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_mbuf.h>

#include "app/net/port/port.h"
#include "app/net/tcp/stack.h"
#include "app/sys/threads/idle.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/inet/arp.h"
#include "proto/inet/tcp.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/scheduler.h"

#define BURST       32
#define COMMAND_MAX 1024
#define CONN_MAX    256
#define VALUE_SHIFT 4096u

constexpr size_t TCP_PORT_AT = ETHER_SIZE + IP_SIZE + 2;
constexpr size_t TCP_ACK_AT = ETHER_SIZE + IP_SIZE + 8;
constexpr size_t TCP_FLAGS_AT = ETHER_SIZE + IP_SIZE + 13;

static struct {
	struct port port;
	struct stack *stack;
	struct idle idle;
	int task;
	struct caller *waiting; /* for a connection to this machine */
	bool obeys_announcements;
	uint8_t acceptors[UINT16_MAX + 1]; /* by our port: the host of its last SYN-ACK */
} machine;

/* ---- the machine ---- */

static bool
take_in(struct conn *conn)
{
	struct caller *c = machine.waiting;
	if (c == NULL) {
		conn_abort(conn);
		conn_release(conn, scheduler_now_us());
		return false;
	}
	machine.waiting = NULL;
	conn_head(conn)->user = c;
	c->conn = conn;
	c->connected = true;
	return true;
}

static void
tell_callers(void)
{
	struct conn *conn;
	while ((conn = stack_next_ready(machine.stack)) != NULL) {
		struct conn_head *head = conn_head(conn);
		if ((head->events & CONN_ACCEPTED) != 0 && !take_in(conn))
			continue;
		struct caller *c = head->user;
		if (c == NULL) { /* it has ended before its handshake was complete */
			conn_release(conn, scheduler_now_us());
			continue;
		}
		c->connected |= (head->events & CONN_CONNECTED) != 0;
		c->closing |= (head->events & CONN_PEER_DONE) != 0;
		c->ended |= (head->events & CONN_END) != 0;
		head->events = 0;
		scheduler_wake(c->task, scheduler_now_us());
	}
}

/* An announcement that is to be obeyed becomes a reply to us. A tickle acknowledges 0. */
static void
look_at(uint8_t *frame)
{
	struct arp_packet arp;
	if (load_be16(frame + 2 * MAC_SIZE) != ETHERTYPE_ARP) {
		if ((frame[TCP_FLAGS_AT] & TCP_SYN) != 0 && load_be32(frame + TCP_ACK_AT) != 0)
			machine.acceptors[load_be16(frame + TCP_PORT_AT)] = frame[2 * MAC_SIZE - 1];
	} else if (machine.obeys_announcements &&
		   arp_decode(frame + ETHER_SIZE, ARP_FRAME_SIZE - ETHER_SIZE, &arp) &&
		   arp.sender == arp.target) {
		arp.operation = ARP_REPLY;
		arp.target = HOST_ADDRESS(machine.port.id);
		arp_encode_frame(frame, machine.port.mac, &arp);
	}
}

static bool
nothing_waits(void *owner)
{
	(void)owner;
	return false;
}

static void
run_machine(void *owner)
{
	struct rte_mbuf *frames[BURST];
	uint16_t n;
	(void)owner;
	for (;;) {
		uint64_t now_us = scheduler_now_us();
		while ((n = port_rx(&machine.port, 0, frames, BURST)) > 0) {
			for (uint16_t i = 0; i < n; i++)
				look_at(rte_pktmbuf_mtod(frames[i], uint8_t *));
			stack_input(machine.stack, frames, n, now_us);
		}
		stack_tick(machine.stack, now_us);
		tell_callers();
		do {
			n = stack_output(machine.stack, frames, BURST, now_us);
			port_tx(&machine.port, 0, frames, n);
		} while (n == BURST);
		scheduler_sleep(1);
		now_us = scheduler_now_us();
		uint64_t at_us =
			stack_next_at(machine.stack); /* a caller may have written meanwhile */
		idle_wait(&machine.idle, at_us > now_us ? at_us - now_us : 0, nothing_waits, NULL);
	}
}

void
callers_begin(unsigned id)
{
	struct stack_config config = {
		.host = {.address = HOST_ADDRESS(id), .netmask = 0xffffff00u},
		.conn_max = CONN_MAX,
		.time_wait_max = 4096,
		.secret = {scheduler_random(UINT64_MAX), scheduler_random(UINT64_MAX)},
		.seed = scheduler_random(UINT64_MAX),
		.socket_id = SOCKET_ID_ANY,
	};
	host_pools(&machine.port, id, 1);
	net_plug(&machine.port);
	config.mtu = machine.port.plan.mtu;
	config.pool = machine.port.data_pool;
	config.control = machine.port.control_pool;
	memcpy(config.host.mac.bytes, machine.port.mac, sizeof(config.host.mac.bytes));
	tcp_config_defaults(&config.tcp, config.mtu);
	machine.stack = stack_create("callers", &config);
	ASSERT(machine.stack != NULL && stack_listen(machine.stack, HOST_PORT, NULL));
	idle_init(&machine.idle);
	idle_add_fd(&machine.idle, machine.port.rx_fds[0]);
	machine.task = scheduler_start(run_machine, NULL);
	machine.obeys_announcements = false;
}

void
callers_obey_announcements(void)
{
	machine.obeys_announcements = true;
}

void
callers_end(void)
{
	scheduler_stop(machine.task);
	stack_destroy(machine.stack);
	net_unplug(machine.port.id);
	ASSERT(rte_mempool_full(machine.port.data_pool));
}

/* ---- a caller ---- */

void
caller_hang_up(struct caller *c)
{
	if (c->conn == NULL)
		return;
	if (!c->ended)
		conn_abort(c->conn);
	conn_release(c->conn, scheduler_now_us());
	c->conn = NULL;
	idle_wake(&machine.idle);
}

bool
caller_call(struct caller *c, unsigned host)
{
	return caller_call_within(c, host, CALLER_PATIENCE_US);
}

static bool
call(struct caller *c, unsigned host, uint32_t address, uint64_t patience_us)
{
	uint64_t until_us = scheduler_now_us() + patience_us;
	caller_hang_up(c);
	*c = (struct caller){.task = scheduler_self(), .host = host};
	c->conn = stack_connect(machine.stack, address_from_ipv4(address), HOST_PORT, c,
				scheduler_now_us());
	ASSERT(c->conn != NULL);
	c->port = conn_head(c->conn)->local_port;
	idle_wake(&machine.idle);
	while (!c->connected && !c->ended && scheduler_now_us() < until_us)
		scheduler_wait(until_us);
	if (c->connected && !c->ended)
		return true;
	caller_hang_up(c);
	return false;
}

bool
caller_call_within(struct caller *c, unsigned host, uint64_t patience_us)
{
	return call(c, host, (HOST_ADDRESS(0) & ~255u) | host_last_byte(host), patience_us);
}

bool
caller_call_address(struct caller *c, uint32_t address, uint64_t patience_us)
{
	if (!call(c, 0, address, patience_us))
		return false;
	c->host = machine.acceptors[c->port];
	return true;
}

/* Encodes "SET a 1" as an array of bulk strings. */
static size_t
encode(char *words, char *at, size_t size)
{
	unsigned count = 1;
	char *next;
	for (const char *w = words; *w != '\0'; w++)
		count += *w == ' ';
	size_t len = (size_t)snprintf(at, size, "*%u\r\n", count);
	while ((next = strsep(&words, " ")) != NULL)
		len += (size_t)snprintf(at + len, size - len, "$%zu\r\n%s\r\n", strlen(next), next);
	ASSERT(len < size);
	return len;
}

static void
add_value(struct answer *out, int64_t value)
{
	if (out->count < ANSWER_VALUES_MAX)
		out->values[out->count] = value;
	out->count++;
	out->scalar_at = strlen(out->text);
}

static void
note(struct answer *out, const struct reply_token *token)
{
	static const enum answer_kind kinds[REPLY_KIND_COUNT] = {
		[REPLY_SIMPLE] = ANSWER_TEXT, [REPLY_ERROR] = ANSWER_ERROR,
		[REPLY_BULK] = ANSWER_TEXT,   [REPLY_INTEGER] = ANSWER_NUMBER,
		[REPLY_NULL] = ANSWER_NULL,
	};
	if (kinds[token->kind] == ANSWER_NONE)
		return;
	if (out->kind == ANSWER_NONE) {
		out->kind = kinds[token->kind];
		out->number = token->value;
	}
	size_t len = strlen(out->text), more = sizeof(out->text) - 1 - len;
	more = token->text.len < more ? token->text.len : more;
	if (more > 0)
		memcpy(out->text + len, token->text.at, more);
	out->text[len + more] = '\0';
	if (kinds[token->kind] == ANSWER_TEXT || token->kind == REPLY_ERROR) {
		if (token->last)
			add_value(out, strtoll(out->text + out->scalar_at, NULL, 10));
	} else {
		add_value(out, token->kind == REPLY_INTEGER ? token->value : 0);
	}
}

/* True: a whole reply was read. */
static bool
read_reply(struct caller *c, struct answer *out)
{
	static const struct reply_limits limits = {1u << 30, 65536, 1u << 20};
	struct reply_token token = {.done = false};
	struct span in;
	while (!token.done && (in = conn_peek(c->conn)).len > 0) {
		size_t before = in.len;
		enum reply_status status;
		while ((status = reply_next(&c->reader, &limits, &in, &token)) == REPLY_TOKEN) {
			note(out, &token);
			if (token.done)
				break;
		}
		ASSERT(status == REPLY_TOKEN || status == REPLY_MORE);
		conn_consume(c->conn, (uint32_t)(before - in.len));
	}
	return token.done;
}

void
caller_send(struct caller *c, const void *of, size_t len)
{
	const uint8_t *bytes = of;
	uint8_t *at, *end;
	for (size_t from = 0; from < len; from += (size_t)(end - at)) {
		ASSERT(conn_room(c->conn, 1, &at, &end));
		if ((size_t)(end - at) > len - from)
			end = at + (len - from);
		memcpy(at, bytes + from, (size_t)(end - at));
		conn_commit(c->conn, end);
	}
	idle_wake(&machine.idle);
}

static void
send_command(struct caller *c, const char *format, va_list arguments)
{
	char words[COMMAND_MAX], bytes[2 * COMMAND_MAX];
	ASSERT(vsnprintf(words, sizeof(words), format, arguments) < COMMAND_MAX);
	caller_send(c, bytes, encode(words, bytes, sizeof(bytes)));
}

void
caller_say(struct caller *c, const char *format, ...)
{
	va_list arguments;
	if (c->conn == NULL)
		return;
	va_start(arguments, format);
	send_command(c, format, arguments);
	va_end(arguments);
}

void
caller_close(struct caller *c)
{
	if (c->conn == NULL)
		return;
	conn_close(c->conn, scheduler_now_us());
	idle_wake(&machine.idle);
}

void
caller_hear_within(struct caller *c, struct answer *out, uint64_t patience_us)
{
	uint64_t until_us = scheduler_now_us() + patience_us;
	*out = (struct answer){.kind = ANSWER_NONE};
	if (c->conn == NULL)
		return;
	while (!read_reply(c, out)) {
		if (c->ended || c->gives_up || scheduler_now_us() >= until_us) {
			caller_hang_up(c);
			out->kind = ANSWER_NONE;
			return;
		}
		scheduler_wait(until_us);
	}
}

void
caller_hear(struct caller *c, struct answer *out)
{
	caller_hear_within(c, out, CALLER_PATIENCE_US);
}

void
caller_ask(struct caller *c, struct answer *out, const char *format, ...)
{
	va_list arguments;
	*out = (struct answer){.kind = ANSWER_NONE};
	if (c->conn == NULL)
		return;
	va_start(arguments, format);
	send_command(c, format, arguments);
	va_end(arguments);
	caller_hear(c, out);
}

/* ---- large values ---- */

/* Every value is a part of the same bytes, which are never freed. */
static const uint8_t *
value_bytes(void)
{
	static uint8_t *bytes;
	if (bytes != NULL)
		return bytes + scheduler_random(VALUE_SHIFT);
	bytes = malloc(VALUE_MAX + VALUE_SHIFT);
	ASSERT(bytes != NULL);
	uint64_t x = 1;
	for (size_t i = 0; i < VALUE_MAX + VALUE_SHIFT; i++)
		bytes[i] = (uint8_t)((x = x * 6364136223846793005ull + 1) >> 56);
	return bytes + scheduler_random(VALUE_SHIFT);
}

static void
keep(void *owner, void *object)
{
	(void)owner, (void)object;
}

void
caller_lend(struct caller *c, const void *bytes, size_t len)
{
	struct span span = {bytes, len};
	if (len > 0)
		ASSERT(conn_reference(c->conn, span, keep, NULL, NULL));
	idle_wake(&machine.idle);
}

void
caller_put(struct caller *c, struct answer *out, const char *key, uint32_t size)
{
	char head[COMMAND_MAX];
	*out = (struct answer){.kind = ANSWER_NONE};
	if (c->conn == NULL)
		return;
	int len = snprintf(head, sizeof(head), "*3\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$%u\r\n",
			   strlen(key), key, size);
	ASSERT(size > 0 && size <= VALUE_MAX && (size_t)len < sizeof(head));
	caller_send(c, head, (size_t)len);
	caller_lend(c, value_bytes(), size);
	caller_send(c, "\r\n", 2);
	caller_hear_within(c, out, CALLER_VALUE_US);
}

/* ---- as a server ---- */

bool
caller_accept(struct caller *c, uint64_t patience_us)
{
	uint64_t until_us = scheduler_now_us() + patience_us;
	*c = (struct caller){.task = scheduler_self()};
	machine.waiting = c;
	while (!c->connected && scheduler_now_us() < until_us)
		scheduler_wait(until_us);
	machine.waiting = NULL;
	return c->connected;
}

size_t
caller_read(struct caller *c, void *at, size_t size, uint64_t patience_us)
{
	uint64_t until_us = scheduler_now_us() + patience_us;
	struct span in = {0};
	while (c->conn != NULL && (in = conn_peek(c->conn)).len == 0) {
		if (c->ended || scheduler_now_us() >= until_us)
			return 0;
		scheduler_wait(until_us);
	}
	if (c->conn == NULL)
		return 0;
	size = in.len < size ? in.len : size;
	memcpy(at, in.at, size);
	conn_consume(c->conn, (uint32_t)size);
	return size;
}

bool
caller_sent_all(struct caller *c, uint64_t patience_us)
{
	uint64_t until_us = scheduler_now_us() + patience_us;
	while (!c->ended && conn_queued(c->conn) > 0 && scheduler_now_us() < until_us)
		scheduler_wait(until_us);
	return !c->ended && conn_queued(c->conn) == 0;
}
