/* tests/unit/app/bench/test_flood.c - the strangers of pollis-bench against a stack: what they are,
 * and that nothing of them stays. */
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#include <string.h>

#include "app/bench/flood.h"
#include "app/net/tcp/stack.h"

#define MBUFS       1023u
#define HOSTILE     200000u
#define SERVER      0x0a4d0002u
#define LOAD        0x0a4d0101u
#define GATEWAY     LOAD
#define SERVER_PORT 6379
#define CONNS       64u
#define HALF_OPEN   16u
#define STEP_US     100u
#define FORGOTTEN_S 400u /* so long after the last frame, the last half-open connection has gone */
#define REASONS_MIN 15u  /* of refusals and drops that hostile frames are to reach */

static struct rte_mempool *pool;

static struct stack *
stack_new(void)
{
	struct stack_config config = {
		.host = {.mac = {{2, 0, 0, 0, 0, 2}}, .address = SERVER, .netmask = 0xffff0000u},
		.gateway = GATEWAY,
		.mtu = 1500,
		.pool = pool,
		.control = pool,
		.conn_max = CONNS,
		.half_open_max = HALF_OPEN,
		.time_wait_max = 4,
		.secret = {1, 2},
		.socket_id = SOCKET_ID_ANY,
	};
	tcp_config_defaults(&config.tcp, config.mtu);
	struct stack *stack = stack_create("strangers", &config);
	ck_assert_ptr_nonnull(stack);
	ck_assert(stack_listen(stack, SERVER_PORT, NULL));
	return stack;
}

static void
flood_new(struct flood *flood, struct bench_options options)
{
	static struct port port;
	uint8_t frame[14] = {2, 0, 0, 0, 1, 1, 2, 0, 0, 0, 0, 2, 8, 0};
	struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
	port.control_pool = pool;
	options.ip = LOAD;
	options.server = SERVER;
	options.port = SERVER_PORT;
	options.seed = 1;
	flood_init(flood, &port, &options);
	memcpy(rte_pktmbuf_append(m, sizeof(frame)), frame, sizeof(frame));
	flood_learn(flood, m);
	rte_pktmbuf_free(m);
}

static unsigned
answers(struct stack *stack, uint64_t now_us)
{
	struct rte_mbuf *out[32];
	unsigned count = 0;
	uint16_t n;
	do {
		n = stack_output(stack, out, 32, now_us);
		rte_pktmbuf_free_bulk(out, n);
		count += n;
	} while (n == 32);
	return count;
}

static uint64_t
run(struct flood *flood, struct stack *stack, uint64_t frames, uint64_t now_us, uint64_t *answered)
{
	struct rte_mbuf *burst[32];
	struct conn *conn;
	while (flood->sent < frames) {
		now_us += STEP_US;
		uint16_t n = flood_output(flood, burst, 31,
					  now_us); /* 32: most SYNs are not looked at */
		stack_input(stack, burst, n, now_us);
		stack_tick(stack, now_us);
		while ((conn = stack_next_ready(stack)) != NULL)
			if (conn_head(conn)->events & CONN_END)
				conn_release(conn, now_us);
		*answered += answers(stack, now_us);
	}
	return now_us;
}

START_TEST(each_syn_is_answered_once_and_most_are_forgotten)
{
	struct flood flood;
	struct stack *stack = stack_new();
	uint64_t answered = 0;
	flood_new(&flood, (struct bench_options){.flood = 200000});
	run(&flood, stack, 1000, 1, &answered);
	ck_assert_uint_eq(stack_half_open(stack), HALF_OPEN);
	ck_assert_uint_eq(stack_conn_count(stack), HALF_OPEN);
	ck_assert_uint_eq(stack_counters(stack)->cookies_sent, flood.sent - HALF_OPEN);
	ck_assert_uint_ge(answered, flood.sent - HALF_OPEN);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
}
END_TEST

START_TEST(a_flood_of_so_many_ends_there)
{
	struct flood flood;
	struct rte_mbuf *burst[32];
	uint64_t now_us = 1, sent = 0;
	flood_new(&flood, (struct bench_options){.flood = 1e6, .flood_frames = 100});
	for (unsigned i = 0; i < 50; i++, now_us += STEP_US) {
		uint16_t n = flood_output(&flood, burst, 32, now_us);
		rte_pktmbuf_free_bulk(burst, n);
		sent += n;
	}
	ck_assert_uint_eq(sent, 100);
}
END_TEST

START_TEST(hostile_frames_are_refused_for_many_reasons_and_leave_nothing)
{
	struct flood flood;
	struct stack *stack = stack_new();
	const struct stack_counters *c = stack_counters(stack);
	uint64_t answered = 0;
	unsigned reasons = 0;
	flood_new(&flood, (struct bench_options){.flood = 400000, .hostile = true});
	uint64_t now_us = run(&flood, stack, HOSTILE, 1, &answered);
	stack_check(stack);
	ck_assert_uint_le(answered, 2 * (uint64_t)HOSTILE);
	for (unsigned k = PACKET_FRAGMENT; k < PACKET_KIND_COUNT; k++) /* fragments expire */
		reasons += c->packet[k] > 0;
	reasons += (c->no_listener > 0) + (c->resets_sent > 0) + (c->resets_limited > 0) +
		   (c->cookies_sent > 0) + (c->cookies_bad > 0) + (c->tcp[TCP_DROP_CLOSED] > 0);
	ck_assert_msg(reasons >= REASONS_MIN, "%u reasons", reasons);
	for (unsigned s = 0; s < FORGOTTEN_S; s++) {
		struct conn *conn;
		now_us += 1000000;
		stack_tick(stack, now_us);
		answers(stack, now_us);
		while ((conn = stack_next_ready(stack)) != NULL)
			conn_release(conn, now_us);
	}
	ck_assert_uint_eq(stack_half_open(stack), 0);
	ck_assert_uint_eq(stack_conn_count(stack), 0);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("flood", each_syn_is_answered_once_and_most_are_forgotten,
			 a_flood_of_so_many_ends_there,
			 hostile_frames_are_refused_for_many_reasons_and_leave_nothing);
}
