/* app/node/sentinel/port.c - a client is in the queue of those to serve, in the queue of those that
 * wait, or in neither. Replies are built in one buffer, and sent from the heap. */
#include "app/node/sentinel/port.h"

#include <stdlib.h>
#include <sys/queue.h>

#include <rte_common.h>

#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "app/db/exec/server.h"
#include "app/net/tcp/stack.h"
#include "app/node/cluster/outbox.h"
#include "app/node/sentinel/session.h"
#include "proto/base/elapsed.h"
#include "proto/resp/writer.h"

#define TURN_STEPS      128u /* a step runs a request, or reads */
#define CLIENT_STEPS    16u
#define LOGGED_USER_MAX ((size_t)256)
#define READ_MAX        4096u
#define OUTPUT_ENOUGH   (16u << 10)        /* a client with so many queued bytes runs no request */
#define MEMORY_MAX      ((size_t)16 << 20) /* for all clients; 2 KB each if the port is full */
#define HEAD_START_US   20000u             /* of the replicas; a few round trips between zones */

TAILQ_HEAD(client_queue, sentinel_client);

struct sentinel_client {
	struct sentinel_session session;
	struct conn *conn;
	bool is_peer_done;
	bool is_closing; /* it counts until it has taken its last reply */
	size_t memory;
	uint64_t held_until_us;     /* 0: it has not been held back */
	struct client_queue *queue; /* NULL: none */
	TAILQ_ENTRY(sentinel_client) in_queue;
	LIST_ENTRY(sentinel_client) in_all;
};

struct sentinel_port {
	struct sentinel_port_options of;
	int32_t port_offset;
	uint64_t now_us, last_id;
	size_t memory;       /* the sum of the clients' */
	uint64_t unnamed_us; /* since when the view has had no primary; 0: it has one */
	struct sentinel_view view, named; /* named: the last one with a primary */
	struct sentinel_context context;
	struct allocator allocator;
	struct outboxes outboxes;
	struct resp_writer writer;
	struct buffer output;
	struct client_queue ready, waiting;
	LIST_HEAD(, sentinel_client) all;
};

/* ---- clients ---- */

/* queue may be NULL. */
static void
move_client(struct sentinel_client *client, struct client_queue *queue)
{
	if (client->queue != NULL)
		TAILQ_REMOVE(client->queue, client, in_queue);
	client->queue = queue;
	if (queue != NULL)
		TAILQ_INSERT_TAIL(queue, client, in_queue);
}

static void
free_client(struct sentinel_port *port, struct sentinel_client *client)
{
	move_client(client, NULL);
	LIST_REMOVE(client, in_all);
	port->context.clients--;
	port->memory -= client->memory;
	sentinel_session_free(&client->session, &port->allocator);
	free(client);
}

/* Unread bytes would turn the close into a reset, which could overtake the last reply. */
static void
close_conn(const struct sentinel_port *port, struct conn *conn)
{
	conn_consume(conn, conn_unread(conn));
	conn_release(conn, port->now_us);
}

static void
count_memory(struct sentinel_port *port, struct sentinel_client *client)
{
	port->memory -= client->memory;
	client->memory = sentinel_session_memory(&client->session) + conn_unread(client->conn) +
			 conn_queue_memory(client->conn);
	port->memory += client->memory;
}

/* A client with output comes back with CONN_WRITABLE. */
static void
close_client(struct sentinel_port *port, struct sentinel_client *client)
{
	if (conn_queued(client->conn) == 0) {
		close_conn(port, client->conn);
		free_client(port, client);
		return;
	}
	client->is_closing = true;
	sentinel_session_free(&client->session, &port->allocator);
	count_memory(port, client);
}

static void
reset_client(struct sentinel_port *port, struct sentinel_client *client)
{
	conn_abort(client->conn);
	conn_release(client->conn, port->now_us);
	free_client(port, client);
}

/* Resets the largest clients, to within a factor of 2. It frees a quarter of the budget, so that
 * these passes are rare. */
static void
limit_memory(struct sentinel_port *port)
{
	const size_t enough = MEMORY_MAX / 4 * 3;
	struct sentinel_client *c, *next;
	if (port->memory <= MEMORY_MAX)
		return;
	for (size_t least = MEMORY_MAX; port->memory > enough; least /= 2) {
		for (c = LIST_FIRST(&port->all); c != NULL && port->memory > enough; c = next) {
			next = LIST_NEXT(c, in_all);
			if (c->memory >= least)
				reset_client(port, c);
		}
	}
}

static bool
has_given_up(const struct sentinel_port *port)
{
	uint64_t patience_us = config_shard_wait_ms(port->of.config) * UINT64_C(1000);
	return port->unnamed_us != 0 && elapsed(port->unnamed_us, port->now_us) >= patience_us;
}

/* Returns NULL if it has closed the connection. */
static struct sentinel_client *
accept_client(struct sentinel_port *port, struct conn *conn)
{
	bool is_full = port->context.clients >= port->context.clients_max;
	struct sentinel_client *client =
		is_full || has_given_up(port) ? NULL : calloc(1, sizeof(*client));
	if (client == NULL) {
		if (is_full)
			(void)outboxes_send(&port->outboxes, conn,
					    SPAN("-ERR max number of clients reached\r\n"));
		close_conn(port, conn);
		return NULL;
	}
	sentinel_session_init(&client->session, ++port->last_id);
	client->conn = conn;
	conn_head(conn)->user = client;
	LIST_INSERT_HEAD(&port->all, client, in_all);
	port->context.clients++;
	return client;
}

void
sentinel_port_notice(struct sentinel_port *port, struct conn *conn, uint64_t now_us)
{
	struct conn_head *head = conn_head(conn);
	struct sentinel_client *client = head->user;
	uint8_t events = head->events;
	head->events = 0;
	port->now_us = now_us;
	if (events & CONN_END) {
		if (client != NULL)
			free_client(port, client);
		conn_release(conn, now_us);
		return;
	}
	if (events & CONN_ACCEPTED)
		client = accept_client(port, conn);
	if (client == NULL)
		return;
	client->is_peer_done |= (events & CONN_PEER_DONE) != 0;
	count_memory(port, client);
	if (client->queue == NULL)
		move_client(client, &port->ready);
}

/* ---- output ---- */

static bool
extend_output(struct resp_writer *w, size_t need)
{
	struct sentinel_port *port = container_of(w, struct sentinel_port, writer);
	return buffer_extend_writer(&port->output, &port->allocator, w, need);
}

static struct resp_writer *
begin_output(struct sentinel_port *port, const struct sentinel_client *client)
{
	static const struct resp_sink sink = {.room = extend_output};
	port->writer = (struct resp_writer){.sink = &sink, .protocol = client->session.protocol};
	return &port->writer;
}

/* Returns false without memory. */
static bool
send_output(struct sentinel_port *port, const struct sentinel_client *client)
{
	const struct resp_writer *w = &port->writer;
	if (w->failed || w->at == NULL)
		return !w->failed;
	const struct span bytes = {port->output.at, (size_t)(w->at - port->output.at)};
	return outboxes_send(&port->outboxes, client->conn, bytes);
}

static void
publish(void *sentinel_port, const struct sentinel_event *event)
{
	struct sentinel_port *port = sentinel_port;
	struct sentinel_client *next;
	for (struct sentinel_client *c = LIST_FIRST(&port->all); c != NULL; c = next) {
		next = LIST_NEXT(c, in_all);
		sentinel_session_deliver(&c->session, &port->view, event, begin_output(port, c));
		if (send_output(port, c))
			count_memory(port, c);
		else
			reset_client(port, c);
	}
}

/* ---- SENTINEL FAILOVER ---- */

static bool
may_fail_over(void *sentinel_port, struct sentinel_session *session)
{
	const struct sentinel_port *port = sentinel_port;
	struct conn *conn = container_of(session, struct sentinel_client, session)->conn;
	const struct conn_head *head = conn_head(conn);
	const struct span user = {session->user.at, session->user.len};
	const struct span password = {session->password.at, session->password.len};
	bool is_protected =
		port->of.config->protected_mode && !address_is_loopback(head->remote_address);
	node_logins_lock(&port->of.group->logins);
	bool may = node_logins_may_fail_over(&port->of.group->logins, user, password, is_protected);
	node_logins_unlock(&port->of.group->logins);
	if (may || user.len == 0)
		return may;
	char peer[ADDRESS_ENDPOINT_MAX], own[ADDRESS_ENDPOINT_MAX];
	port->of.hooks.login_failed(
		port->of.hooks.owner, (struct span){user.at, RTE_MIN(user.len, LOGGED_USER_MAX)},
		address_endpoint_text(head->remote_address, head->remote_port, peer),
		address_endpoint_text(conn_local_address(conn), head->local_port, own));
	return false;
}

/* Our own users stand in for the successor's. */
static bool
may_hand_over(const struct sentinel_port *port)
{
	struct span password = config_primary_password(port->of.config);
	struct span user = span_of(port->of.config->masteruser);
	node_logins_lock(&port->of.group->logins);
	bool may = node_logins_may_fail_over(
		&port->of.group->logins, user.len > 0 && password.len > 0 ? user : SPAN("default"),
		password, false);
	node_logins_unlock(&port->of.group->logins);
	return may;
}

static void
hand_over(const struct sentinel_port *port, struct resp_writer *w)
{
	const struct sentinel_view *view = &port->view;
	uint64_t until_us = port->now_us + view->failover_timeout_ms * 1000;
	struct node_id successor;
	memcpy(successor.bytes, view->members[view->successor].id, NODE_ID_LEN);
	if (!may_hand_over(port))
		resp_error(w, "ERR masteruser may not run CLUSTER FAILOVER. Allow that, or send "
			      "SENTINEL FAILOVER to the best replica");
	else if (!port->of.hand_over(port->of.repl, &successor, until_us))
		resp_error(w, SENTINEL_ERROR_IN_PROGRESS);
	else
		resp_ok(w);
}

/* A replica takes over itself if no other one has a better priority. Otherwise we ask the best. */
static void
fail_over(void *sentinel_port, struct resp_writer *w)
{
	struct sentinel_port *port = sentinel_port;
	const struct span argv[] = {SPAN("CLUSTER"), SPAN("FAILOVER")};
	uint32_t errors = w->errors;
	const struct sentinel_member *members = port->view.members;
	if (port->view.primary == 0 || members[0].priority > members[port->view.successor].priority)
		hand_over(port, w);
	else
		cluster_node_command(port->of.cluster,
				     &(struct cluster_call){.argv = argv, .argc = 2}, w);
	port->view.fails_over = w->errors == errors;
}

/* ---- turns ---- */

/* Returns SENTINEL_RAN if it has read something. */
static enum sentinel_step
read_input(struct sentinel_port *port, struct sentinel_client *client)
{
	struct span bytes = conn_peek(client->conn);
	if (bytes.len == 0)
		return client->is_peer_done ? SENTINEL_CLOSES : SENTINEL_NEEDS_INPUT;
	bytes.len = RTE_MIN(bytes.len, READ_MAX);
	if (!sentinel_session_feed(&client->session, &port->allocator, bytes))
		return SENTINEL_CLOSES;
	conn_consume(client->conn, (uint32_t)bytes.len);
	return SENTINEL_RAN;
}

/* go-redis retries its sentinel for 4 s before it asks another. So a primary lets the replicas
 * answer first, whose ports survive its crash. */
static bool
holds_back(const struct sentinel_port *port, struct sentinel_client *client)
{
	if (!client->session.keeps_fastest)
		return false;
	if (client->held_until_us == 0)
		client->held_until_us = port->now_us + HEAD_START_US;
	return port->view.primary == 0 && port->view.successor != SENTINEL_NO_MEMBER &&
	       port->now_us < client->held_until_us;
}

/* Returns the number of steps. A client with enough output comes back with CONN_WRITABLE. */
static unsigned
serve_client(struct sentinel_port *port, struct sentinel_client *client)
{
	struct resp_writer *w = begin_output(port, client);
	enum sentinel_step step = client->is_closing ? SENTINEL_CLOSES : SENTINEL_RAN;
	unsigned steps = 0;
	move_client(client, NULL);
	if (conn_queued(client->conn) > OUTPUT_ENOUGH)
		return 1;
	for (; step == SENTINEL_RAN && steps < CLIENT_STEPS; steps++) {
		step = holds_back(port, client)
			       ? SENTINEL_WAITS
			       : sentinel_session_step(&client->session, &port->context, w);
		if (step == SENTINEL_NEEDS_INPUT)
			step = read_input(port, client);
	}
	if (!send_output(port, client) || step == SENTINEL_CLOSES ||
	    (step == SENTINEL_WAITS && has_given_up(port))) {
		close_client(port, client);
		return steps + 1;
	}
	count_memory(port, client);
	if (step != SENTINEL_NEEDS_INPUT)
		move_client(client, step == SENTINEL_WAITS ? &port->waiting : &port->ready);
	return steps;
}

static void
make_view(void *sentinel_port, const struct cluster *c, uint64_t)
{
	struct sentinel_port *port = sentinel_port;
	const struct config *config = port->of.config;
	const struct sentinel_facts facts = {
		.name = config->replica_set.name,
		.port_offset = port->port_offset,
		.prefers_hostnames = config->cluster_preferred_endpoint_type == PREFER_HOSTNAME,
		.has_lease = atomic_load(port->of.lease_until_us) > port->now_us,
		.is_leaving = group_has(port->of.group, STOP_SHUTDOWN),
		.down_after_ms = config->cluster_shard_timeout_ms,
		.settle_ms = port->of.settle_ms,
	};
	sentinel_view_make(&port->view, &port->named, c, &facts);
}

static void
follow_set(struct sentinel_port *port)
{
	cluster_node_inspect(port->of.cluster, make_view, port);
	if (!sentinel_view_has_primary(&port->view)) {
		port->unnamed_us = port->unnamed_us != 0 ? port->unnamed_us : port->now_us;
		return;
	}
	if (sentinel_view_has_primary(&port->named))
		sentinel_events_each(&port->named, &port->view, publish, port);
	if (port->unnamed_us != 0) /* session.h "Catching up" */
		sentinel_event_role(&port->view, publish, port);
	port->named = port->view;
	port->unnamed_us = 0;
}

static void
limit_clients(struct sentinel_port *port)
{
	uint32_t places = stack_conn_max(port->of.stack) / 2;
	port->context.clients_max = RTE_MIN(port->of.config->maxclients, places);
}

void
sentinel_port_turn(struct sentinel_port *port, uint64_t now_us)
{
	port->now_us = now_us;
	limit_clients(port);
	follow_set(port);
	while ((port->unnamed_us == 0 || has_given_up(port)) && !TAILQ_EMPTY(&port->waiting))
		move_client(TAILQ_FIRST(&port->waiting), &port->ready);
	for (unsigned steps = 0; steps < TURN_STEPS && !TAILQ_EMPTY(&port->ready);)
		steps += serve_client(port, TAILQ_FIRST(&port->ready));
	limit_memory(port);
}

bool
sentinel_port_has_work(const struct sentinel_port *port)
{
	return !TAILQ_EMPTY(&port->ready);
}

/* ---- life ---- */

struct sentinel_port *
sentinel_port_create(const struct sentinel_port_options *options)
{
	struct sentinel_port *port = calloc(1, sizeof(*port));
	if (port == NULL)
		return NULL;
	port->of = *options;
	port->port_offset = options->port - config_cluster_client_port(options->config);
	port->view.primary = port->named.primary = SENTINEL_NO_MEMBER;
	port->context = (struct sentinel_context){.allocator = &port->allocator,
						  .view = &port->view,
						  .version = options->version,
						  .port = options->port,
						  .may_fail_over = may_fail_over,
						  .fail_over = fail_over,
						  .owner = port};
	limit_clients(port);
	allocator_init_libc(&port->allocator);
	outboxes_init(&port->outboxes, &port->allocator);
	TAILQ_INIT(&port->ready);
	TAILQ_INIT(&port->waiting);
	return port;
}

void
sentinel_port_destroy(struct sentinel_port *port)
{
	if (port == NULL)
		return;
	while (!LIST_EMPTY(&port->all))
		free_client(port, LIST_FIRST(&port->all));
	buffer_free(&port->output, &port->allocator);
	free(port);
}
