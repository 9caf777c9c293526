/* tests/unit/cluster/test_debug.c - the DEBUG subcommands about the bus, and
 * cluster-link-sendbuf-limit. Both close links or hold frames back on request. */
#include "tests/unit/runner.h"

#include "tests/unit/cluster/node_fixture_command.h"

#define OK "+OK\r\n"

/* Returns whether a frame of this type from node b is processed. */
static bool
is_heard(struct node_fixture *h, uint32_t b, enum bus_type type)
{
	uint64_t offset = ++node_fixture_frame(h, type, b)->offset;
	node_fixture_deliver(h, b);
	return h->c->nodes[b].offset == offset;
}

START_TEST(the_filter_drops_one_type_or_all)
{
	struct node_fixture *h = node_fixture_new();
	uint32_t b = node_fixture_add(h, 'b', NODE_PRIMARY);
	ck_assert_str_eq(node_fixture_command(h, "DEBUG DROP-CLUSTER-PACKET-FILTER 0"), OK);
	ck_assert(!is_heard(h, b, BUS_PING) && is_heard(h, b, BUS_PONG));
	ck_assert_uint_eq(h->c->counters.received[BUS_PING], 1);
	node_fixture_command(h, "debug drop-cluster-packet-filter -2");
	ck_assert(!is_heard(h, b, BUS_PING) && !is_heard(h, b, BUS_PONG));
	ck_assert_uint_ne(h->c->nodes[b].in, 0);
	node_fixture_command(h, "DEBUG DROP-CLUSTER-PACKET-FILTER -1");
	ck_assert(is_heard(h, b, BUS_PING) && is_heard(h, b, BUS_PONG));
	node_fixture_command(h, "DEBUG DROP-CLUSTER-PACKET-FILTER 0");
	node_fixture_command(h, "DEBUG CLOSE-CLUSTER-LINK-ON-PACKET-DROP 1");
	ck_assert(!is_heard(h, b, BUS_PING));
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_CLOSE), 1);
	ck_assert_uint_eq(h->c->nodes[b].in, 0);
	ck_assert_str_eq(node_fixture_command(h, "DEBUG DROP-CLUSTER-PACKET-FILTER x"),
			 "-ERR value is not an integer or out of range\r\n");
	ck_assert_ptr_nonnull(strstr(node_fixture_command(h, "DEBUG CLUSTERLINK"), "DEBUG HELP"));
	node_fixture_free(h);
}
END_TEST

START_TEST(a_killed_link_stays_closed_while_reconnection_is_off)
{
	struct node_fixture *h = node_fixture_new();
	const struct node *b = &h->c->nodes[node_fixture_add(h, 'b', NODE_PRIMARY)];
	node_fixture_command(h, "DEBUG DISABLE-CLUSTER-RECONNECTION 1");
	ck_assert_str_eq(node_fixture_command(h, "DEBUG CLUSTERLINK KILL TO $b"), OK);
	ck_assert(b->out == 0 && b->in != 0);
	node_fixture_command(h, "DEBUG CLUSTERLINK KILL FROM $b");
	node_fixture_tick(h, 200);
	ck_assert(b->out == 0 && b->in == 0);
	node_fixture_command(h, "DEBUG DISABLE-CLUSTER-RECONNECTION 0");
	node_fixture_tick(h, 100);
	ck_assert_uint_eq(node_fixture_count(h, EFFECT_CONNECT), 1);
	ck_assert_str_eq(node_fixture_command(h, "DEBUG CLUSTERLINK KILL UP $b"),
			 "-ERR Unknown direction UP\r\n");
	ck_assert_str_eq(node_fixture_command(h, "DEBUG CLUSTERLINK KILL ALL $m"),
			 "-ERR Cannot free cluster link(s) to myself\r\n");
	ck_assert_str_eq(node_fixture_command(h, "DEBUG CLUSTERLINK KILL ALL x"),
			 "-ERR Unknown node x\r\n");
	node_fixture_free(h);
}
END_TEST

START_TEST(the_random_ping_can_be_turned_off)
{
	struct node_fixture *h = node_fixture_new();
	h->c->config.node_timeout_ms = 60000;
	node_fixture_add(h, 'b', NODE_PRIMARY);
	node_fixture_command(h, "DEBUG DISABLE-CLUSTER-RANDOM-PING 1");
	for (unsigned i = 0; i < 10; i++)
		node_fixture_tick(h, 1000);
	ck_assert_uint_eq(h->c->counters.sent[BUS_PING], 0);
	node_fixture_command(h, "DEBUG DISABLE-CLUSTER-RANDOM-PING 0");
	for (unsigned i = 0; i < 10; i++)
		node_fixture_tick(h, 1000);
	ck_assert_uint_eq(h->c->counters.sent[BUS_PING], 1);
	node_fixture_free(h);
}
END_TEST

/* 1000 bytes wait on each outbound link, and none on inbound ones. */
static bool
queue_of(void *owner, bus_link link, struct link_facts *out)
{
	(void)owner;
	*out = (struct link_facts){.buffer_used = (link & 1) == 0 ? 1000 : 0};
	return true;
}

START_TEST(a_link_beyond_the_send_buffer_limit_is_replaced)
{
	struct node_fixture *h = node_fixture_new();
	const struct node *b = &h->c->nodes[node_fixture_add(h, 'b', NODE_PRIMARY)];
	bus_link out = b->out, in = b->in;
	h->facts.link = queue_of;
	node_fixture_tick(h, 100);
	h->c->config.link_sendbuf_limit = 1000;
	node_fixture_tick(h, 100);
	ck_assert_uint_eq(b->out, out);
	h->c->config.link_sendbuf_limit = 999;
	node_fixture_tick(h, 100);
	ck_assert(b->out != out && b->out != 0 && b->in == in);
	ck_assert_ptr_nonnull(strstr(node_fixture_command(h, "CLUSTER INFO"),
				     "total_cluster_links_buffer_limit_exceeded:1\r\n"));
	node_fixture_free(h);
}
END_TEST

START_TEST(a_burst_is_followed_by_one_ping)
{
	struct node_fixture *h = node_fixture_new();
	const struct node *b = &h->c->nodes[node_fixture_add(h, 'b', NODE_PRIMARY)];
	uint64_t before = h->c->counters.sent[BUS_PING];
	for (unsigned i = 0; i < 2; i++) {
		node_fixture_step(h,
				  &(struct cluster_event){.kind = CLUSTER_BURST, .link = b->out});
		ck_assert_uint_eq(h->c->counters.sent[BUS_PING], before + 1);
	}
	node_fixture_free(h);
}
END_TEST

int
main(void)
{
	return RUN_CASES("debug", the_filter_drops_one_type_or_all,
			 a_killed_link_stays_closed_while_reconnection_is_off,
			 the_random_ping_can_be_turned_off,
			 a_link_beyond_the_send_buffer_limit_is_replaced,
			 a_burst_is_followed_by_one_ping);
}
