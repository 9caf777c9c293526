/* tests/unit/cluster/consent_fixture.h - a node with sync-replication, in a cluster of three
 * shards. The test plays the node's replication: it writes the report and reads the orders. */
#pragma once
#include "cluster/sync/consent.h"
#include "proto/base/bytes.h"
#include "proto/bus/module.h"
#include "tests/unit/cluster/node_fixture_command.h"
#include "tests/unit/cluster/node_fixture_quick.h"

#define EPOCH  'b' /* of our shard, if we are a replica */
#define NEXT   200 /* an epoch above all that are known */
#define OFFSET 100

static struct node_fixture *h;
static struct sync_report *report;
static const struct sync_orders *orders;
static uint32_t primary, sibling, voters[2];

static inline void
begin(char owner)
{
	if (h != NULL)
		node_fixture_free(h);
	h = node_fixture_new();
	h->c->config.sync_replication = h->c->consent.on = true;
	report = &h->facts.sync;
	orders = &h->c->consent.orders;
	primary = node_fixture_primary(h, owner, 0, 99);
	h->c->nodes[primary].term = (uint64_t)owner;
	voters[0] = node_fixture_primary(h, 'c', 100, 199);
	voters[1] = node_fixture_primary(h, 'd', 200, SLOT_COUNT - 1);
	sibling = node_fixture_replica(h, 'r', primary);
	h->c->nodes[sibling].sync_replication = true;
	*report = (struct sync_report){.is_current = true, .whole = true};
}

/* Makes this the roster of our last record, and our mark. */
static inline void
have_roster(uint64_t epoch, char leader, const char *members)
{
	struct roster roster = {
		.exists = true, .since = {epoch, 0}, .primary = node_fixture_id(leader)};
	for (; *members != '\0'; members++)
		roster.members.ids[roster.members.count++] = node_fixture_id(*members);
	roster.set = roster.members;
	report->roster = h->c->live.saved_roster = h->c->durable.saved_roster = roster;
}

/* We and r are the set of b. */
static inline void
be_replica(void)
{
	begin('b');
	node_fixture_replica(h, 'm', primary);
	report->position = (struct sync_position){EPOCH, OFFSET};
	report->offered_epoch = EPOCH;
	have_roster(EPOCH, 'b', "mr");
	consent_on_role(h->c);
	node_fixture_settle(h);
}

/* r is our set. */
static inline void
be_primary(void)
{
	begin('m');
	report->position = (struct sync_position){'m', SYNC_OFFSET_ALL};
	report->leads = true;
	have_roster('m', 'm', "r");
	h->c->live.current_epoch = NEXT - 1;
	node_fixture_settle(h);
}

static inline void
obey(void)
{
	report->obeyed = orders->number;
	node_fixture_tick(h, 1);
}

static inline void
deliver(uint32_t from, enum module_type type, const uint8_t *payload, size_t len)
{
	node_fixture_frame(h, BUS_MODULE, from);
	h->msg.module = (struct bus_module){module_id(), (uint8_t)type, {payload, len}};
	node_fixture_deliver(h, from);
}

static inline enum consent_refusal
refusal(void)
{
	const struct effect *refused = node_fixture_traced(h, TRACE_CONSENT_REFUSED);
	return refused != NULL ? (enum consent_refusal)refused->number : CONSENT_GIVEN;
}

static inline enum consent_refusal
asks(uint32_t from, uint64_t epoch, uint64_t position_epoch, uint64_t offset)
{
	uint8_t payload[CONSENT_ASK_LEN];
	store_be64(payload, epoch);
	store_be64(payload + 8, position_epoch);
	store_be64(payload + 16, offset);
	memcpy(payload + 24, h->c->nodes[from].shard_id.bytes, NODE_ID_LEN);
	deliver(from, MODULE_ASK, payload, sizeof(payload));
	return refusal();
}

/* The sender is whole, and has our position and our saved roster. */
static inline void
consents(uint32_t from, uint64_t epoch)
{
	uint8_t payload[MODULE_PAYLOAD_MAX] = {[24] = true};
	store_be64(payload, epoch);
	store_be64(payload + 8, report->position.epoch);
	store_be64(payload + 16, report->position.offset);
	deliver(from, MODULE_CONSENT, payload,
		25 + roster_format(&h->c->live.saved_roster, payload + 25));
}

/* Returns the epoch of the message of this type that the last step sent, or 0. */
static inline uint64_t
sent(enum module_type type)
{
	const struct effect *e;
	for (unsigned i = 0; (e = node_fixture_find(h, EFFECT_SEND, i)) != NULL; i++)
		if (e->msg->head.type == BUS_MODULE && e->msg->module.type == type)
			return load_be64(e->msg->module.payload.at);
	return 0;
}

/* Returns the epoch of an election in which all voters have voted for us. */
static inline uint64_t
win_votes(void)
{
	ck_assert_str_eq(node_fixture_command(h, "CLUSTER FAILOVER FORCE"), "+OK\r\n");
	node_fixture_settle(h);
	uint64_t epoch = h->c->election.epoch;
	for (unsigned i = 0; i < 2; i++) {
		node_fixture_frame(h, BUS_AUTH_ACK, voters[i])->current_epoch = epoch;
		node_fixture_deliver(h, voters[i]);
	}
	return epoch;
}

static inline enum request_refusal
refusal_of(const char *subcommand)
{
	static struct reply reply;
	struct span argv[] = {SPAN("CLUSTER"), span_of(subcommand)};
	reply_begin(&reply, 2);
	return cluster_command(h->c, argv, 2, &h->facts, &reply.w, h->out);
}

static inline bool
is_primary(void)
{
	return node_is_primary(&h->c->nodes[0]);
}
