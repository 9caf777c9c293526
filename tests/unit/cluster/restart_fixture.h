/* tests/unit/cluster/restart_fixture.h - a primary that has just restarted, among three shards. */
#pragma once
#include "cluster/election/ballot.h"
#include "tests/unit/cluster/node_fixture_command.h"

struct shard { /* we have restarted with offset 100; r is our replica, b and c are voters */
	struct node_fixture *h;
	uint32_t r, b, c;
};

static inline struct shard
restarted(void)
{
	struct shard s = {.h = node_fixture_new()};
	node_fixture_primary(s.h, 'm', 0, 99);
	s.b = node_fixture_primary(s.h, 'b', 100, 199);
	s.c = node_fixture_primary(s.h, 'c', 200, SLOT_COUNT - 1);
	s.r = node_fixture_replica(s.h, 'r', 0);
	s.h->c->config.restart_handover = true;
	s.h->c->config.node_timeout_ms = 15000;
	s.h->c->health = (struct health){.started_ms = s.h->facts.now_ms};
	restart_begin(s.h->c);
	node_fixture_settle(s.h);
	return s;
}

static inline void
hear(struct shard *s, uint32_t node, uint64_t offset, uint16_t message_flags)
{
	struct bus_head *head = node_fixture_frame(s->h, BUS_PING, node);
	head->generation = s->h->c->nodes[node].generation;
	head->offset = offset;
	head->message_flags = message_flags;
	node_fixture_deliver(s->h, node);
}

static inline void
pong(struct shard *s, uint32_t node, uint64_t offset)
{
	struct bus_head *head = node_fixture_frame(s->h, BUS_PONG, node);
	head->generation = s->h->c->nodes[node].generation;
	head->offset = offset;
	node_fixture_deliver(s->h, node);
}

/* Lets time pass, in which the other voters answer. Returns the state afterwards. */
static inline enum restart_state
after(struct shard *s, uint64_t ms)
{
	s->h->facts.now_ms += ms;
	for (uint32_t node = s->b; node <= s->c; node++) {
		node_fixture_frame(s->h, BUS_PONG, node);
		node_fixture_deliver(s->h, node);
	}
	node_fixture_tick(s->h, 0);
	return s->h->c->restart.state;
}

static inline uint64_t
rounds(const struct shard *s)
{
	return s->h->c->counters.traced[TRACE_HANDOVER_STARTED];
}

/* The replica has no generation, so it counts as a stock node. */
static inline struct shard
yielding(void)
{
	struct shard s = restarted();
	hear(&s, s.b, 0, 0);
	hear(&s, s.r, 101, 0);
	ck_assert_uint_eq(s.h->c->counters.sent[BUS_FAIL], 0);
	node_fixture_tick(s.h, BALLOT_RESTART_MS);
	ck_assert_uint_eq(node_fixture_sent_count(s.h, BUS_FAIL), 3);
	ck_assert(node_id_equal(&node_fixture_sent(s.h, BUS_FAIL)->msg->failed,
				&s.h->c->nodes[0].id));
	return s;
}
