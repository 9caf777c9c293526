/* app/node/loop/node_info.c - the sections of INFO that the node adds to, first of all "# Dpdk",
 * for which Redis has no fields. */
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include <rte_mempool.h>

#include "app/data/persist/aof/aof.h"
#include "app/data/repl/replica/sync.h"
#include "app/db/exec/admit/refusal.h"
#include "app/db/exec/info_fields.h"
#include "app/node/loop/node.h"
#include "app/node/service_address/service.h"
#include "app/sys/memory/mapping.h"
#include "proto/inet/icmp.h"

/* What the lcores did, added up; the longest turn is the longest of any. */
struct lcore_sums {
	uint64_t turns, busy, idle, rx, tx, longest, calls, parked, batches;
	uint64_t standstill, longest_standstill;
	uint64_t snapshot_turns[DATA_STEPS];
	uint64_t long_turns[DATA_LONGS], interrupted, interrupted_cycles;
};

static double
share(uint64_t busy, uint64_t idle)
{
	return busy + idle > 0 ? (double)busy / (double)(busy + idle) : 0.0;
}

static void
add_lcore(struct lcore_sums *sum, const struct data_lcore *d)
{
	const struct data_counters *c = &d->counters;
	uint64_t longest = counter_read(&c->longest_turn_cycles);
	uint64_t longest_standstill = counter_read(&c->longest_standstill_cycles);
	sum->turns += counter_read(&c->turns);
	sum->busy += counter_read(&c->busy_cycles);
	sum->idle += counter_read(&c->idle_cycles);
	sum->rx += counter_read(&c->rx_cycles);
	sum->tx += counter_read(&c->tx_cycles);
	sum->longest = longest > sum->longest ? longest : sum->longest;
	sum->standstill += counter_read(&c->standstill_cycles);
	if (longest_standstill > sum->longest_standstill)
		sum->longest_standstill = longest_standstill;
	sum->calls += d->serve.counters.calls;
	sum->parked += d->serve.counters.calls_parked;
	sum->batches += d->serve.counters.batches;
	for (unsigned i = 0; i < DATA_STEPS; i++)
		sum->snapshot_turns[i] += counter_read(&c->snapshot_turns[i]);
	for (unsigned i = 0; i < DATA_LONGS; i++)
		sum->long_turns[i] += counter_read(&c->long_turns[i]);
	sum->interrupted += counter_read(&c->interrupted_turns);
	sum->interrupted_cycles += counter_read(&c->interrupted_cycles);
}

static void
lcore_lines(struct text *l, const struct data_lcore *asked, const struct node_figures *figures)
{
	struct lcore_sums s = {0};
	for (unsigned i = 0; i < asked->lcores; i++)
		add_lcore(&s, asked->node->data[i]);
	const struct info_field turns[] = {
		INFO_NUMBER("data_lcores", asked->lcores),
		INFO_NUMBER("tsc_hz", clock_ticks_per_us() * 1000000),
		INFO_NUMBER("lcore_turns", s.turns),
		INFO_NUMBER("busy_cycles", s.busy),
		INFO_NUMBER("idle_cycles", s.idle),
		INFO_REAL("busy_share", share(s.busy, s.idle), 4),
		INFO_NUMBER("rx_cycles", s.rx),
		INFO_NUMBER("tx_cycles", s.tx),
		INFO_NUMBER("longest_turn_cycles", s.longest),
		INFO_NUMBER("standstill_cycles", s.standstill),
		INFO_NUMBER("longest_standstill_cycles", s.longest_standstill),
	};
	INFO_ADD(l, turns);
	for (unsigned i = 0; i < DATA_LONGS; i++)
		text_add(l, "turns_from_%ums:%lu\r\n", 1u << i, s.long_turns[i]);
	const struct repl *repl = asked->repl.node;
	const struct info_field calls[] = {
		INFO_NUMBER("turns_interrupted", s.interrupted),
		INFO_NUMBER("interrupted_cycles", s.interrupted_cycles),
		INFO_NUMBER("replica_batched_commands", sync_batched_commands(repl->link)),
		INFO_NUMBER("calls", s.calls),
		INFO_NUMBER("calls_parked", s.parked),
		INFO_NUMBER("batches", s.batches),
	};
	INFO_ADD(l, calls);
	text_add(l, "snapshot_turns:");
	for (unsigned i = 0; i + 1 < DATA_STEPS; i++)
		text_add(l, "below_%uus=%lu,", 16u << i, s.snapshot_turns[i]);
	text_add(l, "longer=%lu\r\n", s.snapshot_turns[DATA_STEPS - 1]);
	for (unsigned i = 0; i < asked->lcores; i++) {
		const struct data_lcore *d = asked->node->data[i];
		text_add(l, "lcore%u:busy_share=%.4f,calls=%lu,connections=%u,clients=%lu\r\n", i,
			 share(counter_read(&d->counters.busy_cycles),
			       counter_read(&d->counters.idle_cycles)),
			 d->serve.counters.calls, stack_conn_count(d->stack), figures->clients[i]);
	}
}

void
stack_counters_add(struct stack_counters *sum, const struct stack_counters *more)
{
	/* All fields are _Atomic uint64_t. */
	_Atomic uint64_t *to = (_Atomic uint64_t *)sum;
	const _Atomic uint64_t *from = (const _Atomic uint64_t *)more;
	for (size_t i = 0; i < sizeof(*sum) / sizeof(*to); i++)
		counter_add(&to[i], counter_read(&from[i]));
}

void
stack_drops_each(const struct stack_counters *s, stack_drop_visitor *visit, void *to)
{
	char name[64];
	for (unsigned k = PACKET_DROP_SHORT; k < PACKET_KIND_COUNT; k++)
		visit(to, packet_kind_name((enum packet_kind)k), s->packet[k]);
	for (unsigned k = TCP_KEPT + 1; k < TCP_DROP_COUNT; k++) {
		snprintf(name, sizeof(name), "tcp_%s", tcp_drop_name((enum tcp_drop)k));
		visit(to, name, s->tcp[k]);
	}
}

static void
drop_line(void *text, const char *name, uint64_t count)
{
	text_add(text, "drop_%s:%lu\r\n", name, count);
}

static void
bus_stack_lines(struct text *l, const struct stack_counters *c)
{
	const struct info_field fields[] = {
		INFO_NUMBER("bus_retransmits", counter_read(&c->retransmits)),
		INFO_NUMBER("bus_timeouts", counter_read(&c->timeouts)),
		INFO_NUMBER("bus_no_mbuf", counter_read(&c->no_mbuf)),
		INFO_NUMBER("bus_arp_failed", counter_read(&c->arp_failed)),
	};
	INFO_ADD(l, fields);
}

static void
stack_lines(struct text *l, const struct data_lcore *asked, const struct node_figures *figures)
{
	struct stack_counters sum = {0};
	uint64_t connections = 0, pinned = 0, offloads = asked->wire->port->plan.rx_offloads;
	for (unsigned i = 0; i < asked->lcores; i++) {
		stack_counters_add(&sum, stack_counters(asked->node->data[i]->stack));
		connections += stack_conn_count(asked->node->data[i]->stack);
		pinned += stack_pinned_bytes(asked->node->data[i]->stack);
	}
	const struct info_field fields[] = {
		INFO_NUMBER("rx_packets", sum.rx_packets),
		INFO_NUMBER("rx_bytes", sum.rx_bytes),
		INFO_NUMBER("tx_packets", sum.tx_packets),
		INFO_NUMBER("tx_bytes", sum.tx_bytes),
		INFO_NUMBER("tcp_segmentation", stack_segments(asked->stack)),
		INFO_NUMBER("tx_segmented", sum.tx_segmented),
		INFO_NUMBER("tx_zero_copy", sum.tx_zero_copy),
		INFO_NUMBER("pinned_bytes", pinned),
		INFO_NUMBER("tcp_coalescing", (offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO) != 0),
		INFO_NUMBER("rx_coalesced", sum.rx_coalesced),
		INFO_NUMBER("connections", connections),
		INFO_NUMBER("accepted", sum.accepted),
		INFO_NUMBER("connected", sum.connected),
		INFO_NUMBER("timeouts", sum.timeouts),
		INFO_NUMBER("half_open", figures->half_open),
		INFO_NUMBER("connection_bytes", stack_conn_bytes(asked->stack)),
		INFO_NUMBER("connection_trouble_bytes", stack_trouble_bytes(asked->stack)),
		INFO_NUMBER("retransmits", sum.retransmits),
		INFO_NUMBER("resets_sent", sum.resets_sent),
		INFO_NUMBER("no_listener", sum.no_listener),
		INFO_NUMBER("conn_full", sum.conn_full),
		INFO_NUMBER("no_mbuf", sum.no_mbuf),
		INFO_NUMBER("arp_failed", sum.arp_failed),
		INFO_NUMBER("arp_conflicts", sum.arp_conflicts),
		INFO_NUMBER("ipv6_assigned", stack_ipv6_state(asked->stack) == ND_ASSIGNED),
		INFO_NUMBER("ipv6_conflicts", sum.ipv6_conflicts),
		INFO_NUMBER("reassembled", sum.reassembled),
		INFO_NUMBER("path_mtu", sum.path_mtu),
		INFO_NUMBER("resets_limited", sum.resets_limited),
		INFO_NUMBER("cookies_sent", sum.cookies_sent),
		INFO_NUMBER("cookies_good", sum.cookies_good),
		INFO_NUMBER("cookies_bad", sum.cookies_bad),
		INFO_NUMBER("syns_shed", sum.syns_shed),
		INFO_NUMBER("evicted_half_open", sum.evicted_strangers),
		INFO_NUMBER("evicted_orphans", sum.evicted_orphans),
		INFO_NUMBER("evicted_stalled", sum.evicted_stalled),
		INFO_NUMBER("dropped_ahead", sum.dropped_ahead),
		INFO_NUMBER("source_full", sum.source_full),
	};
	INFO_ADD(l, fields);
	stack_drops_each(&sum, drop_line, l);
	for (unsigned k = 0; k < ICMP_KIND_COUNT; k++)
		text_add(l, "icmp_%s:%lu\r\n", icmp_kind_name((enum icmp_kind)k), sum.icmp[k]);
}

static void
pool_lines(struct text *l, const struct port *port)
{
	const struct info_field fields[] = {
		INFO_NUMBER("data_mbufs", port->data_pool->size),
		INFO_NUMBER("data_mbufs_in_use", rte_mempool_in_use_count(port->data_pool)),
		INFO_NUMBER("control_mbufs", port->control_pool->size),
		INFO_NUMBER("control_mbufs_in_use", rte_mempool_in_use_count(port->control_pool)),
		INFO_NUMBER("link_up", port->watch.up),
		INFO_NUMBER("link_mbps", port->watch.mbps),
		INFO_NUMBER("port_restarts", port->restarts),
		INFO_NUMBER("drop_port_full", port->watch.ring_full),
		INFO_NUMBER("drop_port_no_mbuf", port->watch.no_mbuf),
		INFO_NUMBER("drop_port_damaged", port->watch.damaged),
	};
	INFO_ADD(l, fields);
}

static void
ring_lines(struct text *l, const struct data_lcore *asked)
{
	const struct port *port = asked->wire->port;
	struct {
		uint64_t received, handed_on, ring_full, outbox_full, congested_turns, tx_lost;
		uint64_t remote_calls, mail_full, barriers;
	} v = {0};
	for (unsigned i = 0; i < asked->lcores; i++) {
		const struct data_lcore *d = asked->node->data[i];
		const struct wire_counters *c = &d->wire->at[d->index].counters;
		v.received += c->received;
		v.handed_on += c->handed_on;
		v.ring_full += c->ring_full;
		v.outbox_full += c->outbox_full;
		v.congested_turns += c->congested_turns;
		v.remote_calls += d->serve.counters.remote_calls_sent;
		v.mail_full += d->serve.counters.mail_full;
		v.barriers += d->serve.counters.barriers;
	}
	for (unsigned q = 0; q < port->plan.queues; q++)
		v.tx_lost += port->queues[q].tx_lost;
	const struct info_field fields[] = {
		INFO_NUMBER("rss_programmed", port->rss.table != 0),
		INFO_NUMBER("handed_on", v.handed_on),
		INFO_REAL("handed_on_share", share(v.handed_on, v.received - v.handed_on), 4),
		INFO_NUMBER("drop_ring_full", v.ring_full),
		INFO_NUMBER("drop_outbox_full", v.outbox_full),
		INFO_NUMBER("drop_tx_full", v.tx_lost),
		INFO_NUMBER("tx_held_turns", v.congested_turns),
		INFO_NUMBER("drop_vlan", atomic_load_explicit(&port->alien, memory_order_relaxed)),
		INFO_NUMBER("remote_calls_sent", v.remote_calls),
		INFO_NUMBER("mail_full", v.mail_full),
		INFO_NUMBER("barriers", v.barriers),
		/* These are kept for programs that read them. */
	};
	INFO_ADD(l, fields);
}

static void
client_lines(struct text *l, const struct data_lcore *asked)
{
	for (unsigned end = CLIENT_OPEN + 1; end < CLIENT_END_COUNT; end++) {
		uint64_t sum = 0;
		for (unsigned i = 0; i < asked->lcores; i++)
			sum += counter_read(&asked->node->data[i]->serve.counters.ended[end]);
		text_add(l, "client_end_%s:%lu\r\n", client_end_name((enum client_end)end), sum);
	}
}

static void
refusal_lines(struct text *l, const struct server_group *group)
{
	for (unsigned k = REFUSAL_NONE + 1; k < REFUSAL_COUNT; k++) {
		uint64_t sum = 0;
		for (unsigned i = 0; i < group->count; i++)
			sum += counter_read(&server_refusals(group->servers[i])->refused[k]);
		text_add(l, "command_refused_%s:%lu\r\n", refusal_name((enum refusal)k), sum);
	}
	for (unsigned k = REDIRECT_NONE + 1; k < REDIRECT_COUNT; k++) {
		uint64_t sum = 0;
		for (unsigned i = 0; i < group->count; i++)
			sum += counter_read(&server_refusals(group->servers[i])->redirected[k]);
		text_add(l, "command_redirected_%s:%lu\r\n", redirect_name((enum redirect)k), sum);
	}
}

static void
impair_lines(struct text *l, const char *direction, const uint64_t counts[5])
{
	static const char *const names[] = {"frames", "lost", "duplicated", "reordered",
					    "corrupted"};
	for (unsigned i = 0; i < 5; i++)
		text_add(l, "impair_%s_%s:%lu\r\n", direction, names[i], counts[i]);
}

static void
add_impaired(const struct impair *impair, uint64_t sum[5])
{
	const struct impair_counters *c = impair_counters(impair);
	const uint64_t counts[] = {c->frames, c->lost, c->duplicated, c->reordered, c->corrupted};
	for (unsigned i = 0; i < 5; i++)
		sum[i] += counts[i];
}

void
node_figures(void *data_lcore, struct node_figures *sum)
{
	const struct data_lcore *d = data_lcore;
	sum->half_open += stack_half_open(d->stack);
	sum->migrate_links += d->serve.migration.link_count;
	if (d->rx_impair == NULL)
		return;
	add_impaired(d->rx_impair, sum->impaired[0]);
	add_impaired(d->tx_impair, sum->impaired[1]);
}

size_t /* NOLINTNEXTLINE(readability-non-const-parameter): written to through a struct */
node_transport(const struct session *session, char *at, size_t size)
{
	const struct client *client = client_of_session(session);
	struct text l = {.at = at, .size = size};
	struct conn_figures f;
	char figures[CONN_FIGURES_TEXT_MAX];
	text_add(&l, " tot-net-out=%lu", conn_payload_sent(client->conn));
	if (session_is_local(session))
		return l.len;
	conn_figures(client->conn, &f);
	text_add(&l, " %s", conn_figures_text(&f, ' ', figures));
	return l.len;
}

static uint64_t
in_us(struct timeval time)
{
	return (uint64_t)(time.tv_sec * 1000000 + time.tv_usec);
}

/* These system calls are made only when INFO is asked. Data lcores poll, so their CPU time says
 * nothing about load; busy_share does. Data lcore 1 stands for the main thread. Inside another
 * lcore's barrier its figures are older. */
static void
cpu_lines(struct text *l, const struct data_lcore *asked)
{
	struct data_lcore *first = asked->node->data[0];
	struct rusage all = {0}, own;
	getrusage(RUSAGE_SELF, &all);
	if (asked == first && getrusage(RUSAGE_THREAD, &own) == 0) {
		first->sys_us = in_us(own.ru_stime);
		first->user_us = in_us(own.ru_utime);
	}
	const struct info_field fields[] = {
		INFO_REAL("used_cpu_sys", (double)in_us(all.ru_stime) / 1e6, 6),
		INFO_REAL("used_cpu_user", (double)in_us(all.ru_utime) / 1e6, 6),
		INFO_REAL("used_cpu_sys_children", 0, 6),
		INFO_REAL("used_cpu_user_children", 0, 6),
		INFO_REAL("used_cpu_sys_main_thread", (double)first->sys_us / 1e6, 6),
		INFO_REAL("used_cpu_user_main_thread", (double)first->user_us / 1e6, 6),
	};
	INFO_ADD(l, fields);
}

static void
machine_lines(struct text *l, const struct data_lcore *d)
{
	const struct info_field fields[] = {
		INFO_TEXT("os", d->machine->os),
		INFO_TEXT("monotonic_clock", "POSIX clock_gettime"),
		INFO_TEXT("executable", d->machine->executable),
		INFO_TEXT("machine_id", d->machine->id),
	};
	INFO_ADD(l, fields);
}

static void
count_turns(struct data_lcore *d)
{
	const struct loop_counts now = {d->counters.turns, d->counters.busy_cycles,
					d->serve.counters.batches, d->serve.counters.calls};
	struct loop_counts *sum = &server_counters(d->server)->loop;
	sum->turns += now.turns - d->loop.turns;
	sum->busy_ticks += now.busy_ticks - d->loop.busy_ticks;
	sum->groups += now.groups - d->loop.groups;
	sum->grouped_calls += now.grouped_calls - d->loop.grouped_calls;
	d->loop = now;
}

void
node_count_traffic(void *data_lcore)
{
	struct data_lcore *d = data_lcore;
	const struct stack_payload *now = stack_payload(d->stack), *last = &d->payload;
	struct traffic *t = &server_counters(d->server)->traffic;
	t->in += now->in - last->in;
	t->out += now->acked - last->acked;
	t->replica_in += now->replica_in - last->replica_in;
	t->replica_out += now->replica_acked - last->replica_acked;
	t->reads += now->reads - last->reads;
	t->writes += now->writes - last->writes;
	d->payload = *now;
	count_turns(d);
}

void
node_memory(void *data_lcore, struct node_memory *out)
{
	const struct data_lcore *d = data_lcore;
	repl_memory(d->repl.node, out);
	out->aof = aof_unwritten(&d->persist);
	out->system = mapping_is_chosen() ? d->machine->physical_memory : machine_memory();
	out->resident = atomic_load(&d->node->memory_watch.resident);
	out->links = d->cluster != NULL ? cluster_node_links_memory(d->cluster) : 0;
}

static uint64_t
seconds_left(const struct tls_expiry *e)
{
	const int64_t now_s = time(NULL);
	return e->unix_s > now_s ? (uint64_t)(e->unix_s - now_s) : 0;
}

static void
certificate_lines(struct text *t, struct tls_context *context)
{
	const struct tls_expiry server = tls_context_expiry(context, TLS_USE_SERVER);
	const struct tls_expiry client = tls_context_expiry(context, TLS_USE_CLIENT);
	const struct tls_expiry ca = tls_context_expiry(context, TLS_USE_CA);
	const struct info_field fields[] = {
		INFO_TEXT("tls_server_cert_serial",
			  server.serial[0] != '\0' ? server.serial : "none"),
		INFO_NUMBER("tls_server_cert_expires_in_seconds", seconds_left(&server)),
		INFO_TEXT("tls_client_cert_serial",
			  client.serial[0] != '\0' ? client.serial : "none"),
		INFO_NUMBER("tls_client_cert_expires_in_seconds", seconds_left(&client)),
		INFO_TEXT("tls_ca_cert_serial", ca.serial[0] != '\0' ? ca.serial : "none"),
		INFO_NUMBER("tls_ca_cert_expires_in_seconds", seconds_left(&ca)),
	};
	INFO_ADD(t, fields);
}

static void
keeper_lines(struct text *t, const struct data_lcore *d)
{
	const struct repl *repl = d->repl.node;
	unsigned wanted = server_config(d->server)->keeper_timeout_ms != 0 ? 2 : 0;
	unsigned missing = repl->lacks_keeper + repl->lacks_spare;
	const struct info_field fields[] = {
		INFO_NUMBER("keepers", wanted - missing),
		INFO_NUMBER("keepers_missing", missing),
	};
	INFO_ADD(t, fields);
}

/* The alert rules watch the rates of these counters. See risks_info() for the prefix. */
static void
trend_lines(struct text *t, const struct data_lcore *asked)
{
	const struct port *port = asked->wire->port;
	const _Atomic uint32_t *cuts = asked->repl.node->cuts;
	struct lcore_sums lcores = {0};
	struct stack_counters stacks = {0};
	uint64_t drops = port->watch.ring_full;
	for (unsigned i = 0; i < asked->lcores; i++) {
		const struct data_lcore *d = asked->node->data[i];
		add_lcore(&lcores, d);
		stack_counters_add(&stacks, stack_counters(d->stack));
		drops += d->wire->at[d->index].counters.ring_full;
	}
	for (unsigned q = 0; q < port->plan.queues; q++)
		drops += port->queues[q].tx_lost;
	const struct info_field fields[] = {
		INFO_NUMBER("cluster_trend_busy_cycles", lcores.busy),
		INFO_NUMBER("cluster_trend_idle_cycles", lcores.idle),
		INFO_NUMBER("cluster_trend_turns_interrupted", lcores.interrupted),
		INFO_NUMBER("cluster_trend_tx_packets", stacks.tx_packets),
		INFO_NUMBER("cluster_trend_retransmits", stacks.retransmits),
		INFO_NUMBER("cluster_trend_arp_conflicts", stacks.arp_conflicts),
		INFO_NUMBER("cluster_trend_drops", drops + stacks.no_mbuf),
		INFO_NUMBER("cluster_trend_slow_replicas",
			    (uint64_t)cuts[CUT_BACKLOG] + cuts[CUT_OUTPUT_LIMIT]),
	};
	INFO_ADD(t, fields);
}

static void
service_lines(struct text *t, const struct data_lcore *d)
{
	char text[SERVICE_ADDRESS_TEXT_MAX];
	if (d->node->address_service == NULL)
		return;
	struct address_service_figures f = address_service_figures(d->node->address_service);
	bool is_used = service_address_exists(&f.address);
	if (!is_used && !service_address_exists(&server_config(d->server)->service_address))
		return;
	text_add(t,
		 "service_address:%s\r\nservice_address_state:%s\r\n"
		 "service_address_connections:%lu\r\nservice_address_takeovers:%lu\r\n"
		 "service_address_tickles:%lu\r\n",
		 service_address_text(&f.address, ',', text),
		 is_used ? holder_state_name((enum holder_state)f.state) : "unused", f.connections,
		 f.takeovers, f.tickles);
	if (d->node->group.sharded)
		text_add(t, "service_address_in_map:%lu\r\n", f.is_named);
}

void
node_info(void *data_lcore, const char *section, const struct node_figures *figures, struct text *t)
{
	const struct data_lcore *d = data_lcore;
	if (strcmp(section, "server") == 0) {
		machine_lines(t, d);
		shutdown_info(&d->persist, t);
	} else if (strcmp(section, "clients") == 0) {
		text_add(t, "cluster_connections:%lu\r\n",
			 d->cluster != NULL ? cluster_node_links(d->cluster) : 0);
	} else if (strcmp(section, "cluster") == 0 && d->cluster != NULL) {
		cluster_node_info(d->cluster, t);
	} else if (strcmp(section, "replication") == 0) {
		repl_info(&d->repl, t);
		service_lines(t, d);
	} else if (strcmp(section, "persistence") == 0) {
		rdb_file_info(&d->persist, t);
		aof_info(&d->persist, t);
	} else if (strcmp(section, "cpu") == 0) {
		cpu_lines(t, d);
	} else if (strcmp(section, "stats") == 0) {
		repl_syncs_info(d->repl.node, t);
		text_add(t, "migrate_cached_sockets:%lu\r\n", figures->migrate_links);
	} else if (strcmp(section, "tls") == 0) {
		certificate_lines(t, &d->node->listeners.tls_context);
	} else if (strcmp(section, "risks") == 0) {
		trend_lines(t, d);
		risks_info(&d->node->risks, t);
	} else if (strcmp(section, "dpdk") == 0) {
		lcore_lines(t, d, figures);
		keeper_lines(t, d);
		stack_lines(t, d, figures);
		if (d->bus_counters != NULL)
			bus_stack_lines(t, d->bus_counters);
		listeners_info(&d->node->listeners, t);
		client_lines(t, d);
		refusal_lines(t, server_group(d->server));
		ring_lines(t, d);
		pool_lines(t, d->wire->port);
		if (d->rx_impair != NULL) {
			impair_lines(t, "rx", figures->impaired[0]);
			impair_lines(t, "tx", figures->impaired[1]);
		}
	}
}
