/* app/node/loop/telemetry.c - /pollis/...: what dpdk-telemetry.py and exporters of DPDK read of a
 * node, without a connection to it.
 *
 *     telemetry thread --reads-->
 *         counters (one writer each, words), the slot table (made to be read by others)
 *
 * DPDK runs the thread. It never waits for an lcore, nor an lcore for it, so different counters may
 * be of different moments.
 */
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <rte_cycles.h>
#include <rte_mempool.h>
#include <rte_memzone.h>
#include <rte_telemetry.h>

#include "app/db/store/slot_table.h"
#include "app/node/cluster/cluster_node.h"
#include "app/node/loop/capture_request.h"
#include "app/node/loop/node.h"
#include "app/sys/process/dpdk_compat.h"

#define RANGES_MAX 128 /* ranges of slots in one answer, which DPDK cuts at 16 KB */

#define CLOSE_POLL_US 100

#define RANGE_TEXT 128 /* RTE_TEL_MAX_STRING_LEN */

/* The library passes no owner to what it calls, so the node is kept here: the one
 * exception to "a node is a struct". */
struct shared {
	_Atomic(struct local_node *) node; /* NULL: no node, or it is about to go */
	_Atomic unsigned readers;          /* callbacks that are using node */
};

static struct shared *
shared(void)
{
	static struct shared shared;
	return &shared;
}

/* The node stays until end_reading(). Both accesses are sequentially consistent, so either
 * telemetry_close() sees the reader, or the reader sees no node. */
static const struct local_node *
begin_reading(void)
{
	atomic_fetch_add(&shared()->readers, 1);
	return atomic_load(&shared()->node);
}

static int
end_reading(int rc)
{
	atomic_fetch_sub(&shared()->readers, 1);
	return rc;
}

static int
report_info(const char *, const char *, struct rte_tel_data *out)
{
	const struct local_node *node = begin_reading();
	rte_tel_data_start_dict(out);
	if (node == NULL)
		return end_reading(0);
	rte_tel_data_add_dict_string(out, "version", POLLIS_VERSION);
	rte_tel_data_add_dict_uint(out, "process_id", (uint64_t)getpid());
	rte_tel_data_add_dict_uint(out, "port", node->listeners.main_port);
	rte_tel_data_add_dict_string(out, "mode", node->cluster != NULL ? "cluster" : "standalone");
	rte_tel_data_add_dict_uint(out, "data_lcores", node->data_count);
	rte_tel_data_add_dict_uint(out, "clients",
				   atomic_load_explicit(&node->clients, memory_order_relaxed));
	rte_tel_data_add_dict_uint(out, "uptime_seconds",
				   (clock_now_us(&node->clock) - node->started_us) / 1000000);
	rte_tel_data_add_dict_uint(out, "data_mbufs", node->port->data_pool->size);
	rte_tel_data_add_dict_uint(out, "data_mbufs_in_use",
				   rte_mempool_in_use_count(node->port->data_pool));
	rte_tel_data_add_dict_uint(out, "control_mbufs", node->port->control_pool->size);
	rte_tel_data_add_dict_uint(out, "control_mbufs_in_use",
				   rte_mempool_in_use_count(node->port->control_pool));
	return end_reading(0);
}

/* Gives a dict with an entry for each data lcore, which tell() fills. */
static int
report_each(struct rte_tel_data *out,
	    void (*report)(const struct local_node *, unsigned, struct rte_tel_data *))
{
	const struct local_node *node = begin_reading();
	char name[16];
	rte_tel_data_start_dict(out);
	for (unsigned i = 0; node != NULL && i < node->data_count; i++) {
		struct rte_tel_data *one = rte_tel_data_alloc();
		if (one == NULL)
			return end_reading(-ENOMEM);
		rte_tel_data_start_dict(one);
		report(node, i, one);
		snprintf(name, sizeof(name), "lcore%u", i);
		rte_tel_data_add_dict_container(out, name, one, 0);
	}
	return end_reading(0);
}

static void
lcore_dict(const struct local_node *node, unsigned i, struct rte_tel_data *out)
{
	const struct data_lcore *d = node->data[i];
	const struct data_counters *c = &d->counters;
	uint64_t busy = counter_read(&c->busy_cycles), idle = counter_read(&c->idle_cycles);
	uint64_t per_mille =
		busy + idle > 0 ? (uint64_t)((double)busy * 1000 / (double)(busy + idle)) : 0;
	rte_tel_data_add_dict_uint(out, "eal_lcore", node->data_lcore_ids[i]);
	rte_tel_data_add_dict_uint(out, "turns", counter_read(&c->turns));
	rte_tel_data_add_dict_uint(out, "busy_cycles", busy);
	rte_tel_data_add_dict_uint(out, "idle_cycles", idle);
	rte_tel_data_add_dict_uint(out, "busy_per_mille", per_mille);
	rte_tel_data_add_dict_uint(out, "longest_turn_us",
				   counter_read(&c->longest_turn_cycles) / clock_ticks_per_us());
	rte_tel_data_add_dict_uint(out, "calls", d->serve.counters.calls);
	rte_tel_data_add_dict_uint(out, "batches", d->serve.counters.batches);
	rte_tel_data_add_dict_uint(out, "remote_calls_sent", d->serve.counters.remote_calls_sent);
	rte_tel_data_add_dict_uint(out, "barriers", d->serve.counters.barriers);
	rte_tel_data_add_dict_uint(out, "mail_full", d->serve.counters.mail_full);
}

static int
report_lcores(const char *, const char *, struct rte_tel_data *out)
{
	return report_each(out, lcore_dict);
}

static void
connections_dict(const struct local_node *node, unsigned i, struct rte_tel_data *out)
{
	const struct stack *stack = node->data[i]->stack;
	const struct stack_counters *s = stack_counters(stack);
	rte_tel_data_add_dict_uint(out, "connections", stack_conn_count(stack));
	rte_tel_data_add_dict_uint(out, "accepted", s->accepted);
	rte_tel_data_add_dict_uint(out, "connected", s->connected);
	rte_tel_data_add_dict_uint(out, "timeouts", s->timeouts);
	rte_tel_data_add_dict_uint(out, "retransmits", s->retransmits);
	rte_tel_data_add_dict_uint(out, "resets_sent", s->resets_sent);
	rte_tel_data_add_dict_uint(out, "rx_packets", s->rx_packets);
	rte_tel_data_add_dict_uint(out, "rx_bytes", s->rx_bytes);
	rte_tel_data_add_dict_uint(out, "tx_packets", s->tx_packets);
	rte_tel_data_add_dict_uint(out, "tx_bytes", s->tx_bytes);
}

static int
report_connections(const char *, const char *, struct rte_tel_data *out)
{
	return report_each(out, connections_dict);
}

static void
drop_entry(void *out, const char *name, uint64_t count)
{
	rte_tel_data_add_dict_uint(out, name, count);
}

/* Drops of all stacks, that of the bus too, by the names that INFO dpdk has for them. */
static int
report_drops(const char *, const char *, struct rte_tel_data *out)
{
	const struct local_node *node = begin_reading();
	struct stack_counters s = {0};
	struct wire_counters wire = {0};
	uint64_t tx_lost = 0;
	rte_tel_data_start_dict(out);
	if (node == NULL)
		return end_reading(0);
	for (unsigned i = 0; i < node->data_count; i++)
		stack_counters_add(&s, stack_counters(node->data[i]->stack));
	if (node->control_stack != NULL)
		stack_counters_add(&s, stack_counters(node->control_stack));
	for (unsigned i = 0; i <= node->data_count; i++) {
		wire.ring_full += node->wire.at[i].counters.ring_full;
		wire.outbox_full += node->wire.at[i].counters.outbox_full;
	}
	for (unsigned q = 0; q < node->wire.port->plan.queues; q++)
		tx_lost += node->wire.port->queues[q].tx_lost;
	stack_drops_each(&s, drop_entry, out);
	rte_tel_data_add_dict_uint(out, "no_listener", s.no_listener);
	rte_tel_data_add_dict_uint(out, "conn_full", s.conn_full);
	rte_tel_data_add_dict_uint(out, "no_mbuf", s.no_mbuf);
	rte_tel_data_add_dict_uint(out, "arp_failed", s.arp_failed);
	rte_tel_data_add_dict_uint(out, "ring_full", wire.ring_full);
	rte_tel_data_add_dict_uint(out, "outbox_full", wire.outbox_full);
	rte_tel_data_add_dict_uint(out, "tx_full", tx_lost);
	rte_tel_data_add_dict_uint(out, "port_full", node->wire.port->watch.ring_full);
	rte_tel_data_add_dict_uint(out, "port_no_mbuf", node->wire.port->watch.no_mbuf);
	rte_tel_data_add_dict_uint(out, "port_damaged", node->wire.port->watch.damaged);
	rte_tel_data_add_dict_uint(
		out, "vlan", atomic_load_explicit(&node->wire.port->alien, memory_order_relaxed));
	return end_reading(0);
}

static const char *
state_word(enum slot_state state)
{
	static const char *const words[] = {"unowned", "local", "remote", "migrating", "importing"};
	return (size_t)state < countof(words) ? words[state] : "?";
}

static void
add_range(const struct slot_table *table, unsigned first, unsigned last, uint32_t word,
	  struct rte_tel_data *out)
{
	char text[RANGE_TEXT], endpoint[SLOT_ENDPOINT_MAX] = "-";
	enum slot_state state = slot_word_state(word);
	if (state != SLOT_UNOWNED && state != SLOT_LOCAL)
		slot_table_endpoint(table, slot_word_node(word), endpoint);
	snprintf(text, sizeof(text), "%u %u %s %.80s", first, last, state_word(state), endpoint);
	rte_tel_data_add_array_string(out, text);
}

/* "/pollis/slots,FIRST": ranges of equal words from FIRST on, RANGES_MAX at most; the caller asks
 * again behind the last. The table is looked up by its memzone's name, as other processes do. */
static int
report_slots(const char *, const char *params, struct rte_tel_data *out)
{
	const struct local_node *node = begin_reading();
	char name[RTE_MEMZONE_NAMESIZE];
	snprintf(name, sizeof(name), SLOT_TABLE_ZONE, node != NULL ? node->port->id : 0u);
	const struct rte_memzone *zone = rte_memzone_lookup(name);
	const struct slot_table *table =
		zone != NULL ? slot_table_attach(zone->addr, slot_table_size()) : NULL;
	unsigned long first = params != NULL ? strtoul(params, NULL, 10) : 0;
	unsigned count = 0;
	rte_tel_data_start_array(out, RTE_TEL_STRING_VAL);
	while (table != NULL && first < SLOT_COUNT && count++ < RANGES_MAX) {
		uint32_t word = slot_table_get(table, (uint16_t)first);
		unsigned long end = first + 1;
		while (end < SLOT_COUNT && slot_table_get(table, (uint16_t)end) == word)
			end++;
		add_range(table, (unsigned)first, (unsigned)end - 1, word, out);
		first = end;
	}
	return end_reading(0);
}

static int
report_capture(const char *, const char *params, struct rte_tel_data *out)
{
	const struct local_node *node = begin_reading();
	rte_tel_data_start_dict(out);
	if (node != NULL)
		capture_request_run(node->wire.port, params, out);
	else
		rte_tel_data_add_dict_string(out, "error", "the node is shutting down");
	return end_reading(0);
}

static const struct {
	const char *command;
	telemetry_cb report;
	const char *help;
} commands[] = {
	{"/pollis/info", report_info,
	 "Returns the node's version, mode, clients and pools. No parameters"},
	{"/pollis/lcores", report_lcores,
	 "Returns load and call counters for each data lcore. No parameters"},
	{"/pollis/connections", report_connections,
	 "Returns connection and packet counters for each data lcore. No parameters"},
	{"/pollis/drops", report_drops,
	 "Returns dropped packets by reason, summed over all lcores. No parameters"},
	{"/pollis/slots", report_slots,
	 "Slot ownership: first last state endpoint. Parameters: int first"},
	{"/pollis/capture", report_capture, "Streams packets to pollis-capture. Use that tool"},
};

int
telemetry_open(struct local_node *node)
{
	int rc = 0;
	atomic_store(&shared()->node, node);
	for (unsigned i = 0; i < countof(commands) && rc == 0; i++)
		rc = rte_telemetry_register_cmd(commands[i].command, commands[i].report,
						commands[i].help);
	return rc;
}

void
telemetry_close(void)
{
	/* EAL ends the telemetry thread in rte_eal_cleanup(), after the node is gone. Only a
	 * capture blocks, and that is cancelled, so this wait is short. */
	struct local_node *node = atomic_exchange(&shared()->node, NULL);
	capture_cancel(node->wire.port);
	while (atomic_load(&shared()->readers) > 0)
		rte_delay_us_sleep(CLOSE_POLL_US);
}
