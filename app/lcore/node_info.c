/* app/lcore/node_info.c - the sections of INFO that the node adds to, first of all "# Dpdk", for
 * which Redis has no fields. */
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include <rte_cycles.h>
#include <rte_mempool.h>

#include "app/lcore/node.h"
#include "app/persist/aof.h"
#include "app/repl/replica/sync.h"
#include "app/server/refusal.h"
#include "app/server/text.h"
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

static const struct data_lcore *
member_of(const struct data_lcore *d, unsigned i)
{
	return server_hooks(server_group(d->server)->members[i])->lcore.owner;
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
		add_lcore(&s, member_of(asked, i));
	text_add(l, "data_lcores:%u\r\ntsc_hz:%lu\r\nlcore_turns:%lu\r\n", asked->lcores,
		 rte_get_tsc_hz(), s.turns);
	text_add(l, "busy_cycles:%lu\r\nidle_cycles:%lu\r\nbusy_share:%.4f\r\n", s.busy, s.idle,
		 share(s.busy, s.idle));
	text_add(l, "rx_cycles:%lu\r\ntx_cycles:%lu\r\nlongest_turn_cycles:%lu\r\n", s.rx, s.tx,
		 s.longest);
	text_add(l, "standstill_cycles:%lu\r\nlongest_standstill_cycles:%lu\r\n", s.standstill,
		 s.longest_standstill);
	for (unsigned i = 0; i < DATA_LONGS; i++)
		text_add(l, "turns_from_%ums:%lu\r\n", 1u << i, s.long_turns[i]);
	text_add(l, "turns_interrupted:%lu\r\ninterrupted_cycles:%lu\r\n", s.interrupted,
		 s.interrupted_cycles);
	if (asked->repl.node != NULL)
		text_add(l, "replica_batched_commands:%lu\r\n",
			 sync_batched_commands(asked->repl.node->link));
	text_add(l,
		 "calls:%lu\r\ncalls_away:0\r\ncalls_parked:%lu\r\nbatches:%lu\r\nsnapshot_turns:",
		 s.calls, s.parked, s.batches);
	for (unsigned i = 0; i + 1 < DATA_STEPS; i++)
		text_add(l, "below_%uus=%lu,", 16u << i, s.snapshot_turns[i]);
	text_add(l, "longer=%lu\r\n", s.snapshot_turns[DATA_STEPS - 1]);
	for (unsigned i = 0; i < asked->lcores; i++) {
		const struct data_lcore *d = member_of(asked, i);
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
	visit(to, "tcp_no_timestamp", 0); /* an older release had this field */
}

static void
drop_line(void *text, const char *name, uint64_t count)
{
	text_add(text, "drop_%s:%lu\r\n", name, count);
}

static void
bus_stack_lines(struct text *l, const struct stack_counters *s)
{
	text_add(l, "bus_retransmits:%lu\r\nbus_timeouts:%lu\r\n", s->retransmits, s->timeouts);
	text_add(l, "bus_no_mbuf:%lu\r\nbus_arp_failed:%lu\r\n", s->no_mbuf, s->arp_failed);
}

static void
stack_lines(struct text *l, const struct data_lcore *asked, const struct node_figures *figures)
{
	struct stack_counters sum = {0}, *s = &sum;
	unsigned connections = 0;
	size_t pinned = 0;
	for (unsigned i = 0; i < asked->lcores; i++) {
		stack_counters_add(&sum, stack_counters(member_of(asked, i)->stack));
		connections += stack_conn_count(member_of(asked, i)->stack);
		pinned += stack_pinned_bytes(member_of(asked, i)->stack);
	}
	text_add(l, "rx_packets:%lu\r\nrx_bytes:%lu\r\ntx_packets:%lu\r\ntx_bytes:%lu\r\n",
		 s->rx_packets, s->rx_bytes, s->tx_packets, s->tx_bytes);
	text_add(l, "tcp_segmentation:%d\r\ntx_segmented:%lu\r\n", stack_segments(asked->stack),
		 s->tx_segmented);
	text_add(l, "tx_zero_copy:%lu\r\npinned_bytes:%zu\r\n", s->tx_zero_copy, pinned);
	text_add(l, "tcp_coalescing:%d\r\nrx_coalesced:%lu\r\n",
		 (asked->wire->port->plan.rx_offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO) != 0,
		 s->rx_coalesced);
	text_add(l, "connections:%u\r\naccepted:%lu\r\nconnected:%lu\r\ntimeouts:%lu\r\n",
		 connections, s->accepted, s->connected, s->timeouts);
	text_add(l, "half_open:%lu\r\nconnection_bytes:%u\r\nconnection_trouble_bytes:%u\r\n",
		 figures->half_open, stack_conn_bytes(asked->stack),
		 stack_trouble_bytes(asked->stack));
	text_add(l, "retransmits:%lu\r\nresets_sent:%lu\r\nno_listener:%lu\r\nconn_full:%lu\r\n",
		 s->retransmits, s->resets_sent, s->no_listener, s->conn_full);
	text_add(l, "no_mbuf:%lu\r\narp_failed:%lu\r\narp_conflicts:%lu\r\n", s->no_mbuf,
		 s->arp_failed, s->arp_conflicts);
	text_add(l, "ipv6_assigned:%d\r\nipv6_conflicts:%lu\r\nreassembled:%lu\r\n",
		 stack_ipv6_state(asked->stack) == ND_ASSIGNED, s->ipv6_conflicts, s->reassembled);
	text_add(l, "path_mtu:%lu\r\nresets_limited:%lu\r\n", s->path_mtu, s->resets_limited);
	text_add(l, "cookies_sent:%lu\r\ncookies_good:%lu\r\ncookies_bad:%lu\r\nsyns_shed:%lu\r\n",
		 s->cookies_sent, s->cookies_good, s->cookies_bad, s->syns_shed);
	text_add(l, "evicted_half_open:%lu\r\n", s->evicted_strangers);
	text_add(l,
		 "evicted_strangers:%lu\r\nevicted_orphans:%lu\r\nevicted_stalled:%lu\r\n"
		 "dropped_ahead:%lu\r\nsource_full:%lu\r\n",
		 s->evicted_strangers, s->evicted_orphans, s->evicted_stalled, s->dropped_ahead,
		 s->source_full);
	stack_drops_each(s, drop_line, l);
	for (unsigned k = 0; k < ICMP_KIND_COUNT; k++)
		text_add(l, "icmp_%s:%lu\r\n", icmp_kind_name((enum icmp_kind)k), s->icmp[k]);
}

static void
pool_lines(struct text *l, const struct port *port)
{
	text_add(l, "data_mbufs:%u\r\ndata_mbufs_in_use:%u\r\n", port->data_pool->size,
		 rte_mempool_in_use_count(port->data_pool));
	text_add(l, "control_mbufs:%u\r\ncontrol_mbufs_in_use:%u\r\n", port->control_pool->size,
		 rte_mempool_in_use_count(port->control_pool));
	text_add(l, "link_up:%d\r\nlink_mbps:%u\r\n", port->watch.up, port->watch.mbps);
	text_add(l, "port_restarts:%lu\r\n", port->restarts);
	text_add(l, "drop_port_full:%lu\r\ndrop_port_no_mbuf:%lu\r\ndrop_port_damaged:%lu\r\n",
		 port->watch.ring_full, port->watch.no_mbuf, port->watch.damaged);
}

static void
ring_lines(struct text *l, const struct data_lcore *asked)
{
	struct wire_counters sum = {0};
	uint64_t remote_calls = 0, mail_full = 0, barriers = 0;
	uint64_t tx_lost = 0;
	for (unsigned i = 0; i < asked->lcores; i++) {
		const struct data_lcore *d = member_of(asked, i);
		const struct wire_counters *c = &d->wire->at[d->index].counters;
		sum.received += c->received;
		sum.handed_on += c->handed_on;
		sum.ring_full += c->ring_full;
		sum.outbox_full += c->outbox_full;
		sum.congested_turns += c->congested_turns;
		remote_calls += d->serve.counters.remote_calls_sent;
		mail_full += d->serve.counters.mail_full;
		barriers += d->serve.counters.barriers;
	}
	text_add(l, "rss_programmed:%d\r\nhanded_on:%lu\r\nhanded_on_share:%.4f\r\n",
		 asked->wire->port->rss.table != 0, sum.handed_on,
		 share(sum.handed_on, sum.received - sum.handed_on));
	text_add(l, "drop_ring_full:%lu\r\ndrop_outbox_full:%lu\r\n", sum.ring_full,
		 sum.outbox_full);
	for (unsigned q = 0; q < asked->wire->port->plan.queues; q++)
		tx_lost += asked->wire->port->queues[q].tx_lost;
	text_add(l, "drop_tx_full:%lu\r\ntx_held_turns:%lu\r\ndrop_vlan:%lu\r\n", tx_lost,
		 sum.congested_turns,
		 atomic_load_explicit(&asked->wire->port->alien, memory_order_relaxed));
	text_add(l, "remote_calls_sent:%lu\r\n", remote_calls);
	text_add(l, "parcels_sent:%lu\r\nmail_full:%lu\r\nbarriers:%lu\r\n", remote_calls,
		 mail_full, barriers);
	text_add(l, "scatters:0\r\nremote_batches:0\r\n"); /* kept for programs that read them */
}

static void
client_lines(struct text *l, const struct data_lcore *asked)
{
	for (unsigned end = CLIENT_OPEN + 1; end < CLIENT_END_COUNT; end++) {
		uint64_t sum = 0;
		for (unsigned i = 0; i < asked->lcores; i++)
			sum += counter_read(&member_of(asked, i)->serve.counters.ended[end]);
		text_add(l, "client_end_%s:%lu\r\n", client_end_name((enum client_end)end), sum);
	}
}

static void
refusal_lines(struct text *l, const struct server_group *group)
{
	for (unsigned k = REFUSAL_NONE + 1; k < REFUSAL_COUNT; k++) {
		uint64_t sum = 0;
		for (unsigned i = 0; i < group->count; i++)
			sum += counter_read(&server_refusals(group->members[i])->refused[k]);
		text_add(l, "command_refused_%s:%lu\r\n", refusal_name((enum refusal)k), sum);
	}
	for (unsigned k = REDIRECT_NONE + 1; k < REDIRECT_COUNT; k++) {
		uint64_t sum = 0;
		for (unsigned i = 0; i < group->count; i++)
			sum += counter_read(&server_refusals(group->members[i])->redirected[k]);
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
	conn_figures(client->conn, &f);
	text_add(&l, " tcp=%s rtt=%u rttvar=%u rto=%u mss=%u retrans=%u", f.state, f.rtt,
		 f.rtt_deviation, f.rto, f.mss, f.retransmits);
	text_add(&l, " cwnd=%u snd-wnd=%u rcv-wnd=%u unacked=%u unsent=%u", f.congestion_window,
		 f.send_window, f.receive_window, f.unacknowledged, f.unsent);
	return l.len;
}

/* One system call, and only when INFO is asked. Data lcores poll, so their CPU time says nothing
 * about load; busy_share does. */
static void
cpu_lines(struct text *l)
{
	struct rusage self;
	if (getrusage(RUSAGE_SELF, &self) != 0)
		return;
	text_add(l, "used_cpu_sys:%ld.%06ld\r\nused_cpu_user:%ld.%06ld\r\n", self.ru_stime.tv_sec,
		 self.ru_stime.tv_usec, self.ru_utime.tv_sec, self.ru_utime.tv_usec);
	text_add(l, "used_cpu_sys_children:0.000000\r\nused_cpu_user_children:0.000000\r\n");
}

/* Data lcore 1 stands for the main thread. Inside another lcore's barrier its figures are older. */
static void
main_thread_lines(struct text *l, const struct data_lcore *asked)
{
	struct data_lcore *first =
		server_hooks(server_group(asked->server)->members[0])->lcore.owner;
	struct rusage own;
	if (asked == first && getrusage(RUSAGE_THREAD, &own) == 0) {
		first->sys_us = (uint64_t)(own.ru_stime.tv_sec * 1000000 + own.ru_stime.tv_usec);
		first->user_us = (uint64_t)(own.ru_utime.tv_sec * 1000000 + own.ru_utime.tv_usec);
	}
	text_add(l, "used_cpu_sys_main_thread:%.6f\r\nused_cpu_user_main_thread:%.6f\r\n",
		 (double)first->sys_us / 1e6, (double)first->user_us / 1e6);
}

static void
machine_lines(struct text *l, const struct data_lcore *d)
{
	text_add(l, "os:%s\r\nmonotonic_clock:TSC @ %lu ticks/us\r\nexecutable:%s\r\n",
		 d->machine->os, d->machine->ticks_per_us, d->machine->executable);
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
	out->system = machine_memory();
	out->links = d->cluster != NULL ? cluster_node_links_memory(d->cluster) : 0;
}

static void
certificate_lines(struct text *t, struct tls_context *context)
{
	static const char *const names[TLS_USE_COUNT] = {
		[TLS_USE_SERVER] = "server", [TLS_USE_CLIENT] = "client", [TLS_USE_CA] = "ca"};
	const int64_t now_s = time(NULL);
	for (unsigned use = 0; use < TLS_USE_COUNT; use++) {
		const struct tls_expiry e = tls_context_expiry(context, (enum tls_use)use);
		text_add(t, "tls_%s_cert_serial:%s\r\ntls_%s_cert_expires_in_seconds:%ld\r\n",
			 names[use], e.serial[0] != '\0' ? e.serial : "none", names[use],
			 e.unix_s > now_s ? e.unix_s - now_s : 0);
	}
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
	} else if (strcmp(section, "persistence") == 0) {
		rdb_file_info(&d->persist, t);
		aof_info(&d->persist, t);
	} else if (strcmp(section, "cpu") == 0) {
		cpu_lines(t);
		main_thread_lines(t, d);
	} else if (strcmp(section, "stats") == 0) {
		repl_syncs_info(d->repl.node, t);
		text_add(t, "migrate_cached_sockets:%lu\r\n", figures->migrate_links);
	} else if (strcmp(section, "tls") == 0) {
		certificate_lines(t, &d->node->listeners.tls_context);
	} else if (strcmp(section, "dpdk") == 0) {
		lcore_lines(t, d, figures);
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
