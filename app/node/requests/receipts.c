/* app/node/requests/receipts.c - the list has each client whose last write may be unanswered. */
#include "app/node/requests/receipts.h"

#include "app/net/tcp/service.h"

constexpr uint64_t POLL_US = 1000;

static _Atomic uint32_t *
unreceived(const struct serve *serve)
{
	return &serve->of.repl->node->facts->unreceived;
}

void
receipts_expect(struct serve *serve, struct client *client)
{
	if (client->receipt == RECEIPT_NONE)
		TAILQ_INSERT_TAIL(&serve->receipts.clients, client, receipt_link);
	client->receipt = RECEIPT_HELD;
	if (!serve->receipts.are_due)
		atomic_fetch_or(unreceived(serve), 1u << serve->of.self);
	serve->receipts.are_due = true;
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
	if (client->receipt != RECEIPT_NONE)
		TAILQ_REMOVE(&serve->receipts.clients, client, receipt_link);
	client->receipt = RECEIPT_NONE;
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

/* It stops at the first client that lacks a reply, so each client is asked about once. */
void
receipts_turn(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	if (!hands_over(serve) || now_us < serve->receipts.poll_at_us)
		return;
	while ((client = TAILQ_FIRST(&serve->receipts.clients)) != nullptr && has_received(client))
		receipts_forget(serve, client);
	if (client != nullptr || stack_has_service_orphans(serve->of.stack)) {
		serve->receipts.poll_at_us = now_us + POLL_US;
		return;
	}
	serve->receipts.are_due = false;
	atomic_fetch_and(unreceived(serve), ~(1u << serve->of.self));
	serve->of.repl->wakes_control = true;
	idle_wake(serve->of.repl->node->facts->first_idle);
}

uint64_t
receipts_next_at(const struct serve *serve)
{
	return hands_over(serve) ? serve->receipts.poll_at_us : UINT64_MAX;
}
