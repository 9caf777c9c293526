/* app/bench/lcore.h - the load generator's lcore: one queue, one load, and a stack for each
 * address.
 *
 *     rx_burst -> stack_input -> load_take -> timers -> load_next, load_render -> stack_output ->
 *         tx_burst -> again
 *
 * It polls all the time. While the load runs it makes no system call and allocates nothing.
 */
#pragma once
#include "app/bench/flood.h"
#include "app/bench/load.h"
#include "app/db/store/allocator.h"
#include "app/net/port/port.h"
#include "app/net/tcp/stack.h"
#include "app/net/tls/tls.h"
#include "app/sys/threads/clock.h"

struct bench_lcore {
	struct load *load;
	struct port *port;
	struct stack *stacks[BENCH_ADDRESSES_MAX]; /* one for each of our addresses */
	struct tls *tls[BENCH_ADDRESSES_MAX];      /* of each stack; NULL without --tls */
	struct tls_context tls_context;
	struct allocator tls_allocator;
	struct clock clock;
	struct conn **conns;
	uint32_t opened;  /* connections opened so far */
	uint8_t *scratch; /* one request */
	uint8_t *pattern; /* that of the workload, where a device can read it */
	struct flood flood;
	/* This runs one turn of a server that shares this thread. It is NULL if there is none. */
	void (*run_server)(void *server);
	void *server;
};

/* Creates the stacks for b->load on b->port. The caller has zeroed b and set these two. On failure
 * it returns false, with one line in error. Call bench_lcore_close() in either case. */
bool bench_lcore_open(struct bench_lcore *b, char error[BENCH_ERROR_MAX]);
void bench_lcore_close(struct bench_lcore *b);
/* Runs the load, for rte_eal_remote_launch(). It returns when the connections are closed. */
int bench_lcore_main(void *bench_lcore);
