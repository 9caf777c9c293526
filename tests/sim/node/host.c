/* tests/sim/node/host.c - does what main.c does for a node, without a NIC, and runs its lcores as
 * tasks. */
#include "tests/sim/node/host.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <rte_errno.h>
#include <rte_mbuf.h>

#include "app/data/repl/replica/sync.h"
#include "app/db/cmd/command.h"
#include "app/db/store/slot_table.h"
#include "app/net/tcp/chunk.h"
#include "app/node/keeper/keeper_steps.h"
#include "app/node/keeper/last_streams.h"
#include "app/node/loop/control.h"
#include "cluster/address/holder.h"
#include "proto/base/assert.h"
#include "proto/base/crc16.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/scheduler.h"

#define DATA_MBUFS    4095
#define CONTROL_MBUFS 1023
#define CONTROL_SIZE  (RTE_PKTMBUF_HEADROOM + 256)
#define TURN_US       8    /* a turn with work takes at most so long, */
#define SLOW_TURN_US  3000 /* but one in SLOW_ONE this: another process had the core */
#define SLOW_ONE      3000
#define MTU           1500
#define HOST_LOSS_ONE 3
#define LATE_TIMEOUTS 6 /* a late notice may outlast a failover and a restart */

static uint8_t address_offsets[NET_HOSTS_MAX]; /* from HOST_ADDRESS() */

/* ---- lcores ---- */

uint64_t *
host_turn_us_min(void)
{
	static uint64_t us = 1;
	return &us;
}

static void
end_turn(struct local_node *node)
{
	struct host *host = (struct host *)(void *)((char *)node - offsetof(struct host, node));
	if (host->after_turn != NULL)
		host->after_turn(host);
	bool slow = scheduler_random(SLOW_ONE) == 0;
	scheduler_sleep(*host_turn_us_min() + scheduler_random(slow ? SLOW_TURN_US : TURN_US));
}

static void
run_control(void *of)
{
	struct local_node *node = of;
	control_begin(node);
	while (node->stopped_count < node->data_count) {
		control_turn(node);
		end_turn(node);
	}
	control_end(node);
}

/* Checks that only the owner uses an lcore's memory, as data_main() does with threads. */
struct tenant {
	const struct data_lcore *lcore;
	int task;
};

static bool
may_use(const struct allocator *a)
{
	const struct tenant *t = a->lcore;
	return scheduler_self() == t->task ||
	       barrier_has_stopped(t->lcore->serve.of.barrier, t->lcore->index);
}

static void
claim_memory(struct data_lcore *d, const struct tenant *tenant)
{
	d->allocator->lcore = d->data_allocator->lcore = tenant;
	d->allocator->may_use = d->data_allocator->may_use = tenant != NULL ? may_use : NULL;
}

static void
run_data(void *of)
{
	struct data_lcore *d = of;
	const struct tenant tenant = {d, scheduler_self()};
	claim_memory(d, &tenant);
	stack_announce(d->stack);
	while (d->phase != DATA_STOPPED) {
		data_turn(d);
		end_turn(d->node);
	}
	claim_memory(d, NULL);
}

/* ---- life ---- */

void
host_pools(struct port *port, unsigned id, unsigned queues)
{
	char name[32];
	memset(port, 0, sizeof(*port));
	port->id = (uint16_t)id;
	port->socket_id = SOCKET_ID_ANY;
	port->plan = (struct port_plan){.queues = (uint16_t)queues, .mtu = MTU};
	for (unsigned i = 0; i < PORT_QUEUES_MAX; i++)
		port->rx_fds[i] = net_fd(id, i);
	net_mac(id, port->mac);
	snprintf(name, sizeof(name), "data_%u", id);
	port->data_pool = rte_mempool_lookup(name);
	if (port->data_pool == NULL)
		port->data_pool = rte_pktmbuf_pool_create(name, DATA_MBUFS, 0, CHUNK_PRIVATE_SIZE,
							  RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
	snprintf(name, sizeof(name), "control_%u", id);
	port->control_pool = rte_mempool_lookup(name);
	if (port->control_pool == NULL)
		port->control_pool = rte_pktmbuf_pool_create(name, CONTROL_MBUFS, 0, 0,
							     CONTROL_SIZE, SOCKET_ID_ANY);
	ASSERT(port->data_pool != NULL && port->control_pool != NULL);
}

void
host_create(struct host *host, unsigned id, const struct host_shape *shape, const char *root)
{
	memset(host, 0, sizeof(*host));
	host->id = id;
	address_offsets[id] = 0;
	host->shape = *shape;
	snprintf(host->name, sizeof(host->name), "n%u", id);
	snprintf(host->dir, sizeof(host->dir), "%s/%s", root, host->name);
	ASSERT(mkdir(host->dir, 0700) == 0);
}

void
host_renumber(const struct host *host)
{
	address_offsets[host->id] += HOST_ADDRESS_STEP;
}

unsigned
host_last_byte(unsigned id)
{
	return (HOST_ADDRESS(id) & 255) + address_offsets[id];
}

static void
cannot(const struct host *host, const char *error)
{
	fprintf(stderr, "%s does not start: %s\n", host->name, error);
	exit(EXIT_FAILURE);
}

static void
configure(struct host *host)
{
	char error[160], ip[32], timeout[16], shard_timeout[16], nodes[16];
	snprintf(ip, sizeof(ip), "10.0.0.%u/24", host_last_byte(host->id));
	snprintf(timeout, sizeof(timeout), "%u", host->shape.node_timeout_ms);
	snprintf(shard_timeout, sizeof(shard_timeout), "%u", host->shape.shard_timeout_ms);
	snprintf(nodes, sizeof(nodes), "%u",
		 host->shape.nodes_max != 0 ? host->shape.nodes_max : 16);
	const char *const options[][2] = {
		{"ip", ip},
		{"dir", host->dir},
		{"save", ""},
		{"maxclients", "100"},
		{"repl-ping-replica-period", "1"},
		{"idle-mode", "adaptive"},
		{"enable-debug-command", "yes"},
		{"cluster-enabled", host->shape.cluster ? "yes" : "no"},
		{"cluster-nodes-max", nodes},
		{"cluster-node-timeout", timeout},
		{"cluster-shard-timeout", shard_timeout},
	};
	ASSERT(config_init(&host->config));
	for (unsigned i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		if (config_set(&host->config, options[i][0], options[i][1], true, error) !=
		    CONFIG_OK)
			cannot(host, error);
	for (const char *const *at = host->shape.directives; at != NULL && *at != NULL; at += 2)
		if (config_set(&host->config, at[0], at[1], true, error) != CONFIG_OK)
			cannot(host, error);
	struct config_problem problem = {0};
	if (config_next_problem(&host->config, &problem))
		cannot(host, problem.reason);
}

bool
host_hurry_keeper(struct host *host)
{
	if (host->steps == NULL || keeper_steps_streams(host->steps)->open_count == 0)
		return false;
	keeper_steps_hurry(host->steps);
	return true;
}

void
host_boot(struct host *host)
{
	struct eal_lcores lcores = {.data_count = host->shape.data_lcores};
	char error[NODE_ERROR_MAX];
	ASSERT(!host->alive);
	while (host_hurry_keeper(host))
		scheduler_sleep(HOST_KEEPER_POLL_US);
	host_switch_off(host);
	host_pools(&host->port, host->id, host->shape.queues);
	net_plug(&host->port);
	configure(host);
	if (node_create(&host->node, &host->config, &host->port, &lcores, error) < 0)
		cannot(host, error);
	env_set_clock_error(&host->node.clock, host->shape.clock_error);
	interleave_begin(host);
	host->alive = true;
	host->boots++;
	host->booted_us = scheduler_now_us();
	host->tasks[0] = scheduler_start(run_control, &host->node);
	for (unsigned i = 0; i < lcores.data_count; i++)
		host->tasks[i + 1] = scheduler_start(run_data, host->node.data[i]);
}

void
host_halt(struct host *host)
{
	interleave_end(host);
	for (unsigned i = 0; i <= host->shape.data_lcores; i++)
		scheduler_stop(host->tasks[i]);
}

static void
destroy_node(struct host *host)
{
	host->calls_parked = host_calls_parked(host);
	for (unsigned i = 0; i < host->shape.data_lcores; i++)
		claim_memory(host->node.data[i], NULL);
	node_destroy(&host->node);
	config_free(&host->config);
	for (unsigned i = 0; i < NET_QUEUES_MAX; i++)
		net_set_waker(net_fd(host->id, i), NULL);
	host->alive = host->frozen = false;
	ASSERT(rte_mempool_full(host->port.data_pool));
	ASSERT(rte_mempool_full(host->port.control_pool));
}

void
host_kill(struct host *host)
{
	host_halt(host);
	destroy_node(host);
	net_unplug(host->id);
}

static bool
read_copy(void *copy, uint64_t offset, uint8_t *to, size_t len)
{
	memcpy(to, (const uint8_t *)copy + offset, len);
	return true;
}

/* A real keeper has the node's memory to the end. Here that goes when the node's files are closed,
 * so unfinished streams get a copy of their bytes. */
static void
copy_streams(struct last_streams *all)
{
	for (struct last_stream *s = all->of; s < all->of + all->count; s++) {
		uint32_t from = s->acknowledged, len = s->is_open ? s->bytes.end - from : 0;
		uint8_t *copy = malloc(len + 1);
		ASSERT(copy != NULL && (len == 0 || tail_bytes_read(&s->bytes, from, copy, len)));
		s->bytes = (struct tail_bytes){.queue_end = from,
					       .end = from + len,
					       .read_more = read_copy,
					       .owner = copy};
	}
}

static void
free_keeper(struct host *host)
{
	const struct last_streams *all = keeper_steps_streams(host->steps);
	for (unsigned i = 0; i < all->count; i++)
		free(all->of[i].bytes.owner);
	keeper_steps_free(host->steps);
	host->steps = NULL;
	net_unplug(host->id);
}

static void
run_keeper(void *of)
{
	struct host *host = of;
	for (uint32_t us; (us = keeper_steps_turn(host->steps)) != KEEPER_STEPS_OVER;)
		scheduler_sleep(us + 1);
	free_keeper(host);
}

/* The keeper resets the clients of a service address only when it hears the successor, and needs
 * the node's memory for that. Half of the crashes go without, so that the next fault can follow at
 * once. The successor's tickles must then suffice. Only replica sets have an address here. */
static uint64_t
memory_lasts_us(const struct host *host)
{
	if (!replica_set_exists(&host->node.config->replica_set) || scheduler_random(2) == 0)
		return 0;
	return scheduler_random(2 * HOLDER_YIELD_US);
}

/* The steps are prepared only now, because their pool takes time and memory. That makes no
 * difference here: lcores stop where all tables are whole. */
void
host_kill_process(struct host *host)
{
	bool has_ended = host_has_ended(host);
	host_halt(host);
	struct keeper_steps *steps = keeper_steps_prepare(&host->node);
	ASSERT(steps != NULL);
	if (has_ended)
		keeper_steps_forget_node(steps);
	uint64_t until_us = has_ended ? 0 : scheduler_now_us() + memory_lasts_us(host);
	for (uint32_t us = keeper_steps_turn(steps);
	     !keeper_steps_has_reset_clients(steps) ||
	     (scheduler_now_us() < until_us && us != KEEPER_STEPS_OVER);
	     us = keeper_steps_turn(steps))
		scheduler_sleep(us + 1);
	copy_streams(keeper_steps_streams(steps));
	if (!has_ended)
		keeper_steps_forget_node(steps);
	destroy_node(host);
	host->steps = steps;
	host->keeper = scheduler_start(run_keeper, host);
}

void
host_kill_somehow(struct host *host)
{
	bool is_lost = scheduler_random(HOST_LOSS_ONE) == 0;
	env_say("---- %s %s", host->name, is_lost ? "is lost" : "ends, and leaves its keeper");
	net_disturb_notices(host->id, LATE_TIMEOUTS * 1000ull * host->shape.node_timeout_ms);
	if (is_lost)
		host_kill(host);
	else
		host_kill_process(host);
}

void
host_switch_off(struct host *host)
{
	if (host->alive) {
		host_kill(host);
	} else if (host->steps != NULL) {
		scheduler_stop(host->keeper);
		free_keeper(host);
	}
}

bool
host_has_ended(const struct host *host)
{
	for (unsigned i = 0; i <= host->shape.data_lcores; i++)
		if (!scheduler_ended(host->tasks[i]))
			return false;
	return true;
}

void
host_freeze(struct host *host, bool frozen)
{
	host->frozen = frozen;
	for (unsigned i = 0; i <= host->shape.data_lcores; i++)
		scheduler_freeze(host->tasks[i], frozen);
}

/* ---- what checkers know ---- */

bool
host_is_replica(const struct host *host)
{
	return host->alive && node_follows(host->node.repl->group);
}

uint64_t
host_reign(const struct host *host)
{
	uint64_t number = host->boots;
	if (!host->alive || host_is_replica(host))
		return 0;
	for (unsigned i = 0; i < REPL_ID_LEN; i++)
		number = number * 31 + (uint8_t)host->node.repl->id[i];
	return number;
}

bool
host_in_sync(const struct host *host)
{
	return host_is_replica(host) && repl_facts_link_up(&host->node.repl_facts);
}

uint64_t
host_offset(const struct host *host)
{
	return stream_end(&host->node.repl->stream);
}

bool
host_is_loading(const struct host *host)
{
	return host_is_replica(host) && sync_receives_all(host->node.data[0]->repl.primary_link);
}

uint32_t
host_full_syncs(const struct host *host)
{
	return atomic_load(&host->node.repl->full_syncs);
}

bool
host_serves(const struct host *host, const char *key)
{
	uint16_t slot = key_slot((const uint8_t *)key, strlen(key));
	return host->alive && !host_is_replica(host) &&
	       slot_word_state(slot_table_get(host->node.group.slots, slot)) == SLOT_LOCAL;
}

unsigned
host_primary(const struct host *host)
{
	unsigned offset = address_to_ipv4(host->node.repl->primary_address) - HOST_ADDRESS(0);
	return offset < 256 ? offset % HOST_ADDRESS_STEP : offset;
}

unsigned
host_replicas_online(const struct host *host)
{
	unsigned count = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		count += atomic_load(&host->node.repl->replicas[i].state) == REPLICA_ONLINE;
	return count;
}

/* One of the lcores can always take the lock: the one that holds it. */
struct span
host_string(struct host *host, const char *name)
{
	const struct entry *entry = NULL;
	unsigned switch_one = host->switch_one;
	host->switch_one = 0;
	for (unsigned i = 0; i < host->shape.data_lcores; i++) {
		struct keyspace *keys = host->node.data[i]->server->keys;
		uint32_t locks = keyspace_locks_held(keys);
		struct key key;
		keyspace_key(keys, (struct span){(const uint8_t *)name, strlen(name)}, &key);
		if (!keyspace_lock(keys, key.slot, 0))
			continue;
		entry = keyspace_find_hash(keys, key.slot, key.hash);
		keyspace_unlock(keys, locks);
		break;
	}
	host->switch_one = switch_one;
	return entry != NULL ? entry_value(entry) : (struct span){NULL, 0};
}

uint64_t
host_memory(const struct host *host)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < host->shape.data_lcores; i++)
		sum += host->node.allocators[i].buffers.used + host->node.allocators[i].data.used;
	return sum;
}

uint64_t
host_calls_parked(const struct host *host)
{
	uint64_t sum = host->calls_parked;
	for (unsigned i = 0; host->alive && i < host->shape.data_lcores; i++)
		sum += host->node.data[i]->serve.counters.calls_parked;
	return sum;
}
