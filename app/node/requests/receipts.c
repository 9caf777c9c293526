/* app/node/requests/receipts.c - the list has each client whose last write may be unanswered. */
#include "app/node/requests/receipts.h"

#include "app/db/exec/clients/blocked_client.h"
#include "app/net/tcp/service.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/queues.h"
#include "proto/base/elapsed.h"

constexpr uint64_t POLL_US = 1000;

static void
flip(struct serve *serve, _Atomic uint32_t *lcores, bool *is_set)
{
	*is_set = !*is_set;
	atomic_fetch_xor(lcores, 1u << serve->of.self);
	if (*is_set)
		return;
	serve->of.repl->wakes_control = true;
	idle_wake(serve->of.repl->node->facts->first_idle);
}

static void
publish(struct serve *serve, bool are_due)
{
	if (serve->receipts.are_due != are_due)
		flip(serve, &serve->of.repl->node->facts->unreceived, &serve->receipts.are_due);
}

static void
publish_redirects(struct serve *serve, bool redirects)
{
	if (serve->receipts.redirects != redirects)
		flip(serve, &serve->of.repl->node->facts->unredirected, &serve->receipts.redirects);
}

void
receipts_begin(struct serve *serve)
{
	serve->receipts.are_kept = true;
}

void
receipts_expect(struct serve *serve, struct client *client)
{
	if (client->receipt == RECEIPT_MOVED)
		return;
	if (client->receipt == RECEIPT_NONE)
		TAILQ_INSERT_TAIL(&serve->receipts.clients, client, receipt_link);
	client->receipt = RECEIPT_HELD;
	publish(serve, true);
}

void
receipts_mark(struct client *client)
{
	if (client->receipt != RECEIPT_HELD)
		return;
	client->receipt = RECEIPT_QUEUED;
	client->receipt_position = conn_position(client->conn);
}

void
receipts_forget(struct serve *serve, struct client *client)
{
	struct receipts *r = &serve->receipts;
	if (client->receipt != RECEIPT_NONE)
		TAILQ_REMOVE(client->receipt == RECEIPT_MOVED ? &r->moved : &r->clients, client,
			     receipt_link);
	client->receipt = RECEIPT_NONE;
}

void
receipts_handed_over(void *owner, struct session *session)
{
	struct serve *serve = owner;
	struct client *client = client_of_session(session);
	receipts_forget(serve, client);
	TAILQ_INSERT_TAIL(&serve->receipts.moved, client, receipt_link);
	client->receipt = RECEIPT_MOVED;
}

static bool
has_requests(const struct client *client)
{
	return client->input != nullptr || conn_unread(client->conn) > 0 || client->is_parked ||
	       client->waiter != nullptr || client->in_group;
}

/* Returns whether one still lacks a reply. Each lingers after its FIN, because a late request at a
 * released connection would cause a reset, and that would discard the replies before it. */
static bool
close_moved(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	bool lacks_reply = false;
	TAILQ_FOREACH (client, &serve->receipts.moved, receipt_link) {
		if (client->end == CLIENT_OPEN && client->cork == CORK_NONE &&
		    !has_requests(client)) {
			client->session.flags |= SESSION_CLOSE_AFTER_REPLY;
			client_flush(client);
			conn_close(client->conn, now_us);
			serve_mark_end(serve, client, CLIENT_END_KILLED);
		}
		lacks_reply |= client->end == CLIENT_OPEN ||
			       (!client->is_reset && conn_unacknowledged(client->conn) > 0);
	}
	serve_end_marked(serve, now_us);
	return lacks_reply;
}

static bool
owes_replies(const struct serve *serve)
{
	return stack_has_service_orphans(serve->of.stack) ||
	       blocked_clients_have_answers(serve->of.server) || !queue_is_empty(serve, QUEUE_SLOT);
}

static bool
has_successor(const struct serve *serve)
{
	const struct server_group *group = server_group(serve->of.server);
	return group->sharded && node_role(group) == ROLE_REPLICA;
}

/* The bit stays set while we lead, so the control lcore cannot see it clear too early. */
static void
turn_redirects(struct serve *serve, uint64_t now_us)
{
	bool has_moved = !TAILQ_EMPTY(&serve->receipts.moved) && close_moved(serve, now_us);
	if (!has_successor(serve)) {
		publish_redirects(serve, true);
		return;
	}
	if (serve->receipts.redirects && serve->pause.count > 0) /* no pause delays a redirection */
		serve->pause.retry_at_us = sooner(serve->pause.retry_at_us, now_us + POLL_US);
	if (has_moved || serve->receipts.redirects)
		publish_redirects(serve, has_moved || serve->pause.count > 0 ||
						 serve->park.count > 0 || owes_replies(serve));
}

static bool
has_received(const struct client *client)
{
	if (client->is_reset)
		return true;
	if (client->receipt == RECEIPT_HELD)
		return client->cork == CORK_NONE && conn_unacknowledged(client->conn) == 0;
	return conn_unacknowledged(client->conn) <=
	       conn_position(client->conn) - client->receipt_position;
}

static bool
hands_over(const struct serve *serve)
{
	return stops_delay(server_stops(serve->of.server), ACTION_LEASED_READ);
}

/* Outside a handover the bit stays set, because another lcore may answer a blocked client of ours
 * at any time. The search stops at the first client that lacks a reply. */
void
receipts_turn(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	turn_redirects(serve, now_us);
	if (!hands_over(serve)) {
		publish(serve, true);
		return;
	}
	if (!serve->receipts.are_due || now_us < serve->receipts.poll_at_us)
		return;
	while ((client = TAILQ_FIRST(&serve->receipts.clients)) != nullptr && has_received(client))
		receipts_forget(serve, client);
	serve->receipts.poll_at_us = now_us + POLL_US;
	publish(serve, client != nullptr || owes_replies(serve));
}

uint64_t
receipts_next_at(const struct serve *serve)
{
	if (serve->receipts.redirects && has_successor(serve))
		return server_now_us(serve->of.server) + POLL_US;
	return serve->receipts.are_due && hands_over(serve) ? serve->receipts.poll_at_us
							    : UINT64_MAX;
}
