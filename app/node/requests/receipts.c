/* app/node/requests/receipts.c - the list has each client whose last write may be unanswered. */
#include "app/node/requests/receipts.h"

#include "app/db/exec/clients/blocked_client.h"
#include "app/net/tcp/service.h"
#include "app/node/requests/queues.h"

constexpr uint64_t POLL_US = 1000;

static void
publish(struct serve *serve, bool are_due)
{
	struct repl_facts *facts = serve->of.repl->node->facts;
	if (serve->receipts.are_due == are_due)
		return;
	serve->receipts.are_due = are_due;
	atomic_fetch_xor(&facts->unreceived, 1u << serve->of.self);
	if (are_due)
		return;
	serve->of.repl->wakes_control = true;
	idle_wake(facts->first_idle);
}

void
receipts_begin(struct serve *serve)
{
	serve->receipts.are_kept = true;
}

void
receipts_expect(struct serve *serve, struct client *client)
{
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

/* Outside a handover the bit stays set, because another lcore may answer a blocked client of ours
 * at any time. The search stops at the first client that lacks a reply. */
void
receipts_turn(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	if (!hands_over(serve)) {
		publish(serve, true);
		return;
	}
	if (!serve->receipts.are_due || now_us < serve->receipts.poll_at_us)
		return;
	while ((client = TAILQ_FIRST(&serve->receipts.clients)) != nullptr && has_received(client))
		receipts_forget(serve, client);
	serve->receipts.poll_at_us = now_us + POLL_US;
	publish(serve, client != nullptr || stack_has_service_orphans(serve->of.stack) ||
			       blocked_clients_have_answers(serve->of.server) ||
			       !queue_is_empty(serve, QUEUE_SLOT));
}

uint64_t
receipts_next_at(const struct serve *serve)
{
	return serve->receipts.are_due && hands_over(serve) ? serve->receipts.poll_at_us
							    : UINT64_MAX;
}
