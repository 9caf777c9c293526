/* app/node/loop/node.c - putting a node together, and taking it apart in the reverse order. */
#include "app/node/loop/node.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <rte_cycles.h>
#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_launch.h>
#include <rte_lcore.h>
#include <rte_malloc.h>

#include "app/data/persist/aof/aof_load.h"
#include "app/data/repl/primary/send_file.h"
#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync.h"
#include "app/data/stream/stream_memory.h"
#include "app/db/cmd/commands.h"
#include "app/db/config/ports.h"
#include "app/db/config/set_settings.h"
#include "app/db/exec/handler.h"
#include "app/db/store/slot_table.h"
#include "app/node/loop/control.h"
#include "app/node/loop/data.h"
#include "app/node/requests/post.h"
#include "app/node/requests/receipts.h"
#include "app/node/sentinel/port.h"
#include "app/node/sentinel/view.h"
#include "app/node/service_address/service.h"
#include "app/sys/memory/arena.h"
#include "app/sys/memory/mapping.h"
#include "app/sys/memory/shared.h"
#include "app/sys/process/secret.h"
#include "app/sys/process/service.h"
#include "app/sys/start/config_load.h"
#include "app/sys/start/config_users.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/ipc/relax.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/tsan.h"
#include "cluster/core/view.h"
#include "proto/inet/neighbour_feed.h"

/* Memory of each data lcore that keys cannot take, so that there is always some for buffers. */
#define NODE_RESERVE (16u << 20)
/* Connections above maxclients: those that get an error reply, and those that are closing. */
#define NODE_CONN_SPARE    128
#define SLEEP_PIECE_US     1000000u
#define NODE_TIME_WAIT_MAX 65536
#define NODE_BUS_CONN_MIN  4096u

/* Empty turns before a sleep. They outlast a near client's time between a reply and its next
 * request, because waking the lcore would take as long again. */
#define XDP_IDLE_SPINS 256

static void
stack_settings(struct local_node *node, unsigned lcore, struct stack_config *out)
{
	const struct config *config = node->config;
	const struct port *port = node->port;
	bool impaired = config->net_impair[0] != '\0';
	/* The bus counts on getting its messages back with their ACK. */
	bool zero_copy = port->plan.tx_zero_copy && lcore > 0;
	/* As many as the bus has places for links (bus.h). */
	uint32_t bus_conns = RTE_MAX(NODE_BUS_CONN_MIN, 4 * config->cluster_nodes_max);
	/* Clients normally spread evenly, but one lcore must be able to take them all. */
	uint32_t share = (config->maxclients + node->data_count - 1) / node->data_count;
	*out = (struct stack_config){
		.mtu = port->plan.mtu,
		.pool = port->data_pool,
		.control = port->control_pool,
		.sent_mbufs_kept = port->plan.sent_mbufs_kept,
		/* The device would give a deliberately corrupted frame a correct checksum. */
		.tx_tcp_checksum = port->plan.tx_tcp_checksum && !impaired,
		.refused = port->plan.refused,
		.rx_checksums_ignored = port->plan.rx_checksums_ignored,
		.segmentation = {.mbufs_max = impaired ? 0 : port->plan.tx_mbufs_max,
				 .zero_copy = zero_copy,
				 .may_drop = port->vhost.is_driver,
				 .prepare = port_prepare_long,
				 .device = node->port,
				 .is_paused = &port->vhost.refuses_long},
		.allocator = lcore == 0 ? &node->listeners.bus_allocator
					: node->data[lcore - 1]->allocator,
		.sends_from_heap = lcore == 0,
		.conn_max = lcore == 0 ? bus_conns : config->maxclients + NODE_CONN_SPARE,
		.conn_share = lcore == 0 ? NODE_BUS_CONN_MIN : share,
		.map = shared_map,
		.unmap = shared_unmap,
		.time_wait_max = NODE_TIME_WAIT_MAX / (lcore == 0 ? 16 : node->data_count),
		.source_max = lcore == 0 ? 0 : config->net_source_max,
		.socket_id = port->socket_id,
		.owners = &node->wire.owners,
		.self = lcore,
		.hand_on = wire_hand_on,
		.wire = &node->wire,
		.quiet = lcore != node->wire.first,
		.feed = port->feeds != NULL ? &port->feeds[lcore] : NULL,
		.user_size = lcore == 0 ? 0 : CLIENT_HOT_SIZE,
	};
	if (node->address_service != NULL)
		out->service = address_service_shared(node->address_service);
	stack_config_addresses(out, port->mac, &config->networks);
	tcp_config_defaults(&out->tcp, out->mtu);
	out->tcp.wscale = 9; /* for windows of up to 32 MB, as in Linux */
	out->tcp.keepalive_us = (uint64_t)config->tcp_keepalive_s * 1000000;
	out->tcp.keepalive_interval_us = out->tcp.keepalive_us / 3;
	out->tcp.keepalive_probes = 3;
	if (lcore == 0) {
		/* Redis nodes wait for the ACK before they send more (RULES.md
		 * "Acknowledge at once"). */
		out->tcp.delayed_ack_us = 0;
	}
}

/* lcore 0 is control, whose stack carries the cluster bus. */
static int
create_stack(struct local_node *node, unsigned lcore, struct stack **out,
	     char error[NODE_ERROR_MAX])
{
	struct stack_config config;
	char name[32];
	stack_settings(node, lcore, &config);
	if (secret_fill(config.secret, sizeof(config.secret)) < 0 ||
	    secret_fill(&config.seed, sizeof(config.seed)) < 0) {
		snprintf(error, NODE_ERROR_MAX, "cannot read random bytes: getrandom: %s",
			 rte_strerror(errno));
		return -errno;
	}
	snprintf(name, sizeof(name), "flows_%u_%u", node->port->id, lcore);
	*out = stack_create(name, &config);
	if (*out == NULL) {
		snprintf(error, NODE_ERROR_MAX,
			 "out of memory for %u connections: lower maxclients or increase EAL "
			 "memory (-m)",
			 config.conn_max);
		return -ENOMEM;
	}
	return 0;
}

static void
log_line_of_script(void *data_lcore, unsigned level, struct span text)
{
	struct data_lcore *d = data_lcore;
	notes_add_of_script(&d->notes, (enum note_level)level, text);
}

static void
call_replication(void *repl_lcore, struct call *call, struct resp_writer *w)
{
	repl_call(repl_lcore, call, w);
}

/* CONFIG SET dir opens the folder anew, because the same name may lead to another one by now. */
static const char *
reconfigure(void *data_lcore, const struct call *call, const struct config *changed, unsigned steps)
{
	const struct config *config = server_config(((struct data_lcore *)data_lcore)->server);
	char path[CONFIG_TEXT_MAX];
	uint32_t i = 2;
	while (i < call->argc && !span_is(call->argv[i], "dir"))
		i += 2;
	if (i >= call->argc)
		return listeners_reconfigure(data_lcore, call, changed, steps);
	snprintf(path, sizeof(path), "%.*s", (int)call->argv[i + 1].len,
		 (const char *)call->argv[i + 1].at);
	int fd = folder_find(path);
	if (fd < 0)
		return strerrordesc_np(-fd);
	/* The append-only file would end in the other folder, even if this command turns it off. */
	bool is_replaced = strcmp(changed->dir, config->dir) == 0 && !folder_is_current(fd);
	const char *why =
		is_replaced && config->appendonly
			? "another folder has the name of dir now: set appendonly no first"
			: listeners_reconfigure(data_lcore, call, changed, steps);
	if (why == NULL)
		folder_hold(fd, changed->dir);
	else
		close(fd);
	return why;
}

/* Called inside a barrier, so the state of data lcore 1 may be used. */
static const char *
save_file(void *persist_lcore, enum save_how how, bool *later)
{
	const struct persist_lcore *l = persist_lcore;
	return rdb_file_save(l->node->by_server[0], how, later);
}

static const char *
ask_shutdown(void *persist_lcore, unsigned words)
{
	const struct persist_lcore *l = persist_lcore;
	return shutdown_ask(l->node->by_server[0], words);
}

static uint64_t
saved_at_s(const void *persist_lcore)
{
	return rdb_file_saved_at_s(persist_lcore);
}

static void
forget_longest_times(const struct local_node *node, unsigned lcores)
{
	for (unsigned i = 0; i < lcores; i++) {
		atomic_store(&node->data[i]->counters.longest_turn_cycles, 0);
		atomic_store(&node->data[i]->counters.longest_standstill_cycles, 0);
	}
	if (node->cluster != NULL)
		cluster_node_forget_longest(node->cluster);
}

static void
reset_stats(void *repl_lcore)
{
	struct repl_lcore *l = repl_lcore;
	const struct data_lcore *d = container_of(l, struct data_lcore, repl);
	forget_longest_times(d->node, d->lcores);
	repl_forget_syncs(l->node);
	l->node->persist->file.saves = 0;
	aof_reset_stats(l->node->persist);
}

static int
create_persistence(struct local_node *node, char error[NODE_ERROR_MAX])
{
	node->persist = rte_zmalloc_socket("persist", sizeof(*node->persist), RTE_CACHE_LINE_SIZE,
					   node->port->socket_id);
	if (node->persist == NULL)
		return -ENOMEM;
	node->persist->hooks = &repl_persist_hooks;
	node->persist->group = &node->group;
	node->persist->fences = &node->repl->fences;
	node->persist->barrier = &node->barrier;
	node->persist->clock = &node->clock;
	node->repl->persist = node->persist;
	node->persist->idles = node->data_idles;
	node->persist->lcores = node->data_count;
	if (persist_open(node->persist))
		return 0;
	snprintf(error, NODE_ERROR_MAX, "cannot start the disk threads: %s", rte_strerror(errno));
	return -errno;
}

static int
create_replication(struct local_node *node, char error[NODE_ERROR_MAX])
{
	struct prng prng;
	uint64_t seed, backlog = repl_backlog(node->config);
	bool in_eal = node->config->cluster_enabled && !mapping_is_chosen();
	int socket = node->port->socket_id;
	struct stream_memory memory = {0};
	node->repl = rte_zmalloc_socket("repl", sizeof(*node->repl), RTE_CACHE_LINE_SIZE, socket);
	if (node->repl != NULL)
		node->repl->link = rte_zmalloc_socket("link to the primary", sync_size(),
						      RTE_CACHE_LINE_SIZE, socket);
	if (node->repl == NULL || node->repl->link == NULL ||
	    !stream_memory_create(&memory, backlog, mapping_allowance(), in_eal, socket) ||
	    secret_fill(&seed, sizeof(seed)) < 0) {
		snprintf(error, NODE_ERROR_MAX,
			 "out of memory for the replication stream (%lu MB): increase EAL memory "
			 "(-m), or lower repl-backlog-size",
			 backlog >> 20);
		stream_memory_free(&memory);
		return -ENOMEM;
	}
	prng_seed(&prng, seed);
	repl_init(node->repl, &memory, backlog, &prng);
	node->repl->group = &node->group;
	node->repl->barrier = &node->barrier;
	node->repl->facts = &node->repl_facts;
	node->repl->clients = &node->clients;
	node->repl->idles = node->data_idles;
	node->repl->fences.idles = node->data_idles;
	node->repl->control_idle = &node->control_idle;
	node->repl->lcores = node->data_count;
	return 0;
}

static uint64_t
wall_us(void *data_lcore)
{
	const struct data_lcore *d = data_lcore;
	return clock_unix_us(d->clock, clock_now_us(d->clock));
}

/* DEBUG SLEEP blocks this data lcore on purpose. Other processes can use the core meanwhile. */
static void
sleep_us(uint64_t us)
{
	for (; us > SLEEP_PIECE_US; us -= SLEEP_PIECE_US)
		rte_delay_us_sleep(SLEEP_PIECE_US);
	rte_delay_us_sleep((unsigned)us);
}

static uint64_t
let_time_pass(void *data_lcore)
{
	struct data_lcore *d = data_lcore;
	if (d->idle_mode == IDLE_ADAPTIVE)
		relax_sleep_briefly();
	else
		relax(0);
	data_process_events(d, false);
	return clock_now_us(d->clock);
}

/* The next two wait in the middle of a transaction or script. The data lcore keeps its locks and
 * serves no client meanwhile, but its connections go on. */
static unsigned
inner_migrate(void *data_lcore, struct transfer *transfer)
{
	struct data_lcore *d = data_lcore;
	return migrate_inside(&d->serve, transfer, let_time_pass, d);
}

static void
inner_ask_control(void *data_lcore, const struct call *call, struct resp_writer *w)
{
	struct data_lcore *d = data_lcore;
	struct waiter *waiter = waiter_create(d->allocator, call->argc);
	atomic_bool answered = false;
	if (waiter == NULL) {
		reply_out_of_memory(w);
		return;
	}
	session_stand_in(&waiter->session, session_origin(call->session));
	waiter->session.protocol = w->protocol;
	waiter_add(waiter, call);
	while (!mail_send(d->mailboxes, d->index, 0, MAIL_CALLS, (uintptr_t)waiter,
			  (uintptr_t)&answered))
		let_time_pass(d);
	while (!atomic_load_explicit(&answered, memory_order_acquire))
		let_time_pass(d);
	resp_raw(w, (struct span){waiter->bytes, waiter->inline_len});
	for (const struct remote_part *part = waiter->parts.first; part != NULL; part = part->next)
		resp_raw(w, part->bytes);
	w->failed |= waiter->writer.failed;
	w->errors += waiter->writer.errors;
	w->error = waiter->writer.errors > 0 ? waiter->writer.error : w->error;
	serve_drop_parts(&d->serve, &waiter->parts);
	waiter_free(d->allocator, waiter);
}

/* The hooks of slot migration follow in cluster mode. */
static struct server_hooks
hooks_of(struct data_lcore *d)
{
	return (struct server_hooks){
		.lcore = {.owner = d,
			  .figures = node_figures,
			  .info = node_info,
			  .memory = node_memory,
			  .count_traffic = node_count_traffic,
			  .stop_others = data_stop_others,
			  .resume_others = data_resume_others,
			  .await_slot = data_await_slot,
			  .wake_others = data_wake_others,
			  .process_events = data_process_events,
			  .log = log_line_of_script,
			  .primary_killed = data_primary_killed,
			  .reconfigure = reconfigure,
			  .awaits_files = listeners_await_files,
			  .migrate_inside = inner_migrate,
			  .ask_control = inner_ask_control,
			  .wall_us = wall_us},
		.serve = {.owner = &d->serve,
			  .transport = node_transport,
			  .migrate = migrate_begin,
			  .writer = serve_push_writer,
			  .owes_reply = serve_owes_reply,
			  .moves = client_moves,
			  .handed_over = receipts_handed_over,
			  .publish = serve_publish,
			  .reveal = serve_reveal,
			  .receive = serve_catch_up,
			  .open_reply = serve_open_reply},
		.repl = {.owner = &d->repl,
			 .replicate = call_replication,
			 .reset_stats = reset_stats,
			 .replica_killed = replica_killed},
		.persist = {.owner = &d->persist,
			    .save = save_file,
			    .rewrite_aof = aof_rewrite,
			    .load_aof = aof_load_again,
			    .delay_aof = aof_delay,
			    .shutdown = ask_shutdown,
			    .shutdown_while_busy = shutdown_ask_while_busy,
			    .saved_at_s = saved_at_s},
		.process = {.rewrite = rewrite_now,
			    .read_aclfile = config_read_aclfile,
			    .write_aclfile = rewrite_aclfile_now,
			    .fill_secret = secret_fill,
			    .find_folder = config_find_folder,
			    .ticks = clock_ticks,
			    .ticks_per_us = clock_ticks_per_us(),
			    .sleep_us = sleep_us,
			    .id = (uint32_t)getpid()},
	};
}

static int
create_server(struct local_node *node, struct data_lcore *d, char error[NODE_ERROR_MAX])
{
	struct server_options options = {
		.commands = redis_commands(),
		.config = node->config,
		.allocator = d->allocator,
		.data = d->data_allocator,
		.watches = &node->allocators[d->index - 1].watches,
		.shares_cores = node->shares_cores,
		.hooks = hooks_of(d),
		.unix_ms = clock_unix_ms(&node->clock, clock_now_us(&node->clock)),
		.now_us = clock_now_us(&node->clock),
		.version = POLLIS_VERSION,
		.group = &node->group,
		.number = d->index - 1,
	};
	memcpy(options.hash_secret, node->hash_secret, sizeof(options.hash_secret));
	if (secret_fill(&options.seed, sizeof(options.seed)) < 0)
		return -errno;
	d->server = server_create(&options);
	if (d->server == NULL) {
		snprintf(error, NODE_ERROR_MAX, "out of memory for the keyspace");
		return -ENOMEM;
	}
	return 0;
}

static int
create_impair(struct local_node *node, struct data_lcore *d, char error[NODE_ERROR_MAX])
{
	struct impair_config config;
	if (node->config->net_impair[0] == '\0')
		return 0;
	if (!impair_parse(node->config->net_impair, &config, error))
		return -EINVAL;
	d->rx_impair = impair_create(&config, node->port->data_pool);
	config.seed++;
	d->tx_impair = impair_create(&config, node->port->data_pool);
	return d->rx_impair != NULL && d->tx_impair != NULL ? 0 : -ENOMEM;
}

static void
join_replication(struct local_node *node, struct data_lcore *d)
{
	d->persist = (struct persist_lcore){.node = node->persist,
					    .self = d->index,
					    .server = d->server,
					    .allocator = d->allocator,
					    .mailboxes = node->mailboxes,
					    .notes = &d->notes,
					    .replication = &d->repl,
					    .now_us = clock_now_us(&node->clock)};
	node->persist->by_server[d->index - 1] = &d->persist;
	d->repl = (struct repl_lcore){.node = node->repl,
				      .persist = &d->persist,
				      .self = d->index,
				      .server = d->server,
				      .allocator = d->allocator,
				      .stack = d->stack,
				      .mailboxes = node->mailboxes,
				      .notes = &d->notes,
				      .now_us = d->persist.now_us};
}

static int
create_data_lcore(struct local_node *node, unsigned i, char error[NODE_ERROR_MAX])
{
	struct data_lcore *d = rte_zmalloc_socket("data lcore", sizeof(*d), RTE_CACHE_LINE_SIZE,
						  node->port->socket_id);
	if (d == NULL)
		return -ENOMEM;
	node->data[i] = d;
	d->index = i + 1;
	d->node = node;
	d->wire = &node->wire;
	d->clock = &node->clock;
	d->long_cycles = clock_ticks_per_us() * LONG_TURN_US;
	d->idle = &node->data_idles[i];
	d->idles = node->data_idles;
	d->lcores = node->data_count;
	d->undrained = &node->undrained;
	d->machine = &node->machine;
	/* An idle lcore that polls would take the core from one that has work. */
	d->idle_mode = node->shares_cores ? IDLE_ADAPTIVE : node->config->idle_mode;
	d->idle->never_sleeps = d->idle_mode != IDLE_ADAPTIVE;
	d->mailboxes = node->mailboxes;
	d->allocator = &node->allocators[i].buffers;
	d->data_allocator = &node->allocators[i].data;
	int socket_id = (int)rte_lcore_to_socket_id(node->data_lcore_ids[i]);
	int rc = arena_allocator_init(d->allocator, socket_id, NODE_RESERVE);
	if (rc == 0)
		rc = i == 0 ? arena_allocator_init(d->data_allocator, socket_id, 0)
			    : arena_allocator_share(d->data_allocator, &node->allocators[0].data);
	allocator_allow(d->data_allocator, OVERDRAW_ALL);
	if (rc == 0) /* watches can use a reserve this way */
		rc = arena_allocator_share(&node->allocators[i].watches,
					   &node->allocators[0].buffers);
	if (rc == 0)
		rc = create_stack(node, d->index, &d->stack, error);
	if (rc == 0)
		rc = create_server(node, d, error);
	if (rc == 0)
		rc = create_impair(node, d, error);
	if (rc < 0)
		return rc;
	struct serve_options serve = {
		.stack = d->stack,
		.server = d->server,
		.allocator = d->allocator,
		.mailboxes = node->mailboxes,
		.barrier = &node->barrier,
		.clients = &node->clients,
		.repl = &d->repl,
		.notes = &d->notes,
		.self = d->index,
		.shares_cores = node->shares_cores,
	};
	serve_init(&d->serve, &serve);
	join_replication(node, d);
	return 0;
}

static bool
open_migration(struct local_node *node)
{
	node->migration->slots = node->group.slots;
	node->control_calls.migration = node->migration;
	for (unsigned i = 0; i < node->data_count; i++) {
		struct data_lcore *d = node->data[i];
		d->migration = (struct migration_lcore){.node = node->migration, .repl = &d->repl};
		node->migration->by_server[i] = &d->migration;
		d->serve.of.slot_migration = &d->migration;
		server_hooks(d->server)->migration = (struct migration_hooks){
			.owner = &d->migration,
			.migrate_slots = migration_call,
			.flushed = migration_flushed,
			.knows_secret = migration_knows_secret,
		};
	}
	return migration_open(node->migration);
}

static void
pass_to_sentinel(void *local_node, struct conn *conn, uint64_t now_us)
{
	sentinel_port_notice(((struct local_node *)local_node)->sentinel, conn, now_us);
}

static bool
hand_over(void *repl, const struct node_id *successor, uint64_t until_us)
{
	return set_handover_begin(repl, successor, until_us);
}

static int
create_sentinel(struct local_node *node)
{
	node->sentinel = sentinel_port_create(&(struct sentinel_port_options){
		.config = node->config,
		.version = POLLIS_VERSION,
		.port = node->wire.owners.sentinel_port,
		.settle_ms = SET_CATCH_UP_US / 1000,
		.stack = node->control_stack,
		.cluster = node->cluster,
		.hooks = control_calls_hooks(&node->control_calls),
		.group = &node->group,
		.lease_until_us = &node->repl->fences.lease_until_us,
		.hand_over = hand_over,
		.repl = node->repl,
	});
	return node->sentinel != NULL ? 0 : -ENOMEM;
}

static int
create_address_service(struct local_node *node)
{
	node->address_service = address_service_create(&(struct address_service_options){
		.config = node->config,
		.clock = &node->clock,
		.wire = &node->wire,
		.facts = &node->repl_facts,
		.allocator = &node->listeners.bus_allocator,
		.control_idle = &node->control_idle,
		.data_idles = node->data_idles,
		.data_lcores = node->data_count,
		.places = node->config->maxclients + NODE_CONN_SPARE,
	});
	return node->address_service != NULL ? 0 : -ENOMEM;
}

/* The facts have the time of the turn's start, and the node may have been frozen since. */
static enum standing
standing_in_shard(void *local_node, const struct cluster *c, uint64_t now_us)
{
	const struct local_node *node = local_node;
	if (!repl_facts_role_is_settled(&node->repl_facts))
		return STANDING_NONE;
	if (!c->consent.on) {
		enum standing standing = standing_without_consent(c, now_us);
		bool is_offered = group_has(&node->group, STOP_HANDOVER);
		return standing == STANDING_LEASED && is_offered ? STANDING_ECHOED : standing;
	}
	bool has_lease = now_us < atomic_load(&node->repl->fences.lease_until_us);
	bool is_fresh = now_us / 1000 <= c->facts->now_ms + CLUSTER_NODE_REST_US / 1000;
	if (!sentinel_view_names_itself(c, has_lease))
		return STANDING_NONE;
	return has_lease ? STANDING_LEASED : is_fresh ? STANDING_ECHOED : STANDING_NONE;
}

static int
create_cluster(struct local_node *node, char error[NODE_ERROR_MAX])
{
	node->migration = rte_zmalloc_socket("slot migration", sizeof(*node->migration),
					     RTE_CACHE_LINE_SIZE, node->port->socket_id);
	if (node->migration == NULL)
		return -ENOMEM;
	struct cluster_node_options options = {
		.number = node->port->id,
		.data_lcores = (uint8_t)node->data_count,
		.bus_port = node->wire.owners.bus_port,
		.learns_address = node->port->uses_kernel && !config_is_given(node->config, "ip"),
		.has_device = port_has_device(node->port),
		.config = node->config,
		.clock = &node->clock,
		.stack = node->control_stack,
		.idle = &node->control_idle,
		.guest = {node->wire.owners.sentinel_port, pass_to_sentinel, node},
		.facts = &node->repl_facts,
		.peers = &node->migration->peers,
		.group = &node->group,
		.hooks = control_calls_hooks(&node->control_calls),
		.machine = machine_boot_digest(),
		.now_us = clock_now_us(&node->clock),
	};
	control_calls_init(&node->control_calls, node->mailboxes, node->data, node->data_count);
	node->control_calls.facts = &node->repl_facts;
	if (secret_fill(&options.seed, sizeof(options.seed)) < 0 ||
	    secret_fill(&options.token, sizeof(options.token)) < 0)
		return -errno;
	node->token = options.token;
	if (node->address_service != NULL)
		options.service =
			(struct cluster_service){address_service_on_message, node->address_service};
	node->cluster = cluster_node_create(&options, error);
	if (node->cluster == NULL)
		return -EINVAL;
	node->control_calls.cluster = node->cluster;
	if (node->address_service != NULL)
		address_service_attach(node->address_service, node->control_stack, node->cluster,
				       standing_in_shard, node);
	node->group.slots = cluster_node_slots(node->cluster);
	node->group.sharded = config_is_sharded(node->config);
	node->group.reply_cache = cluster_node_reply_cache(node->cluster);
	node->repl->slots = cluster_node_slots(node->cluster);
	node->control_calls.repl = node->repl;
	node->repl->clock = &node->clock;
	node->repl->peers = options.peers;
	node->repl->set.bus_port = options.bus_port;
	if (group_is_replica_set(&node->group))
		node->control_calls.join = (struct set_join){
			.cluster = node->cluster, .repl = node->repl, .config = node->config};
	sync_repl_init(&node->data[0]->repl);
	for (unsigned i = 0; i < node->data_count; i++) {
		node->data[i]->cluster = node->cluster;
		node->data[i]->bus_counters = stack_counters(node->control_stack);
	}
	return open_migration(node) ? 0 : -ENOMEM;
}

static int
create_idles(struct local_node *node, char error[NODE_ERROR_MAX])
{
	int rc = idle_init(&node->control_idle);
	idle_sleep_at_once(&node->control_idle);
	for (unsigned i = 0; i < node->data_count && rc == 0; i++) {
		rc = idle_init(&node->data_idles[i]);
		int fd = node->port->rx_fds[i];
		if (i >= node->port->plan.queues || !port_has_device(node->port))
			continue; /* whoever has work for it wakes it */
		if (node->port->xdp != NULL)
			node->data_idles[i].spins_max = XDP_IDLE_SPINS;
		if (fd < 0)
			idle_limit_sleep(&node->data_idles[i]);
		else if (rc == 0)
			rc = idle_add_fd(&node->data_idles[i], fd);
	}
	if (rc < 0)
		snprintf(error, NODE_ERROR_MAX, "epoll or eventfd: %s: raise the open file limit",
			 rte_strerror(-rc));
	return rc;
}

/* Opens the file with the saved keys. Data lcore 1 reads it, once it runs. */
static int
open_file(struct local_node *node, char error[NODE_ERROR_MAX])
{
	struct persist *persist = node->persist;
	struct persist_lcore *first = persist->by_server[0];
	persist->file.saved_at_s = server_unix_ms(first->server) / 1000;
	sync_remove_stale_files(node->config->dir);
	if (!rdb_load_open(first)) {
		snprintf(error, NODE_ERROR_MAX, "%.*s", NODE_ERROR_MAX - 1, persist->load.error);
		return -EINVAL;
	}
	if (persist->load.under_way)
		repl_prepare_load(&node->data[0]->repl);
	else
		repl_show_dataset(node->repl);
	return 0;
}

int
node_create(struct local_node *node, struct config *config, struct port *port,
	    const struct eal_lcores *lcores, char error[NODE_ERROR_MAX])
{
	memset(node, 0, sizeof(*node));
	snprintf(error, NODE_ERROR_MAX, "out of memory: increase EAL memory (-m)");
	node->config = config;
	node->port = port;
	node->data_count = lcores->data_count;
	node->shares_cores = eal_data_cores(lcores) < lcores->data_count;
	atomic_init(&node->undrained, lcores->data_count);
	clock_init(&node->clock);
	machine_probe(&node->machine);
	node->started_us = clock_now_us(&node->clock);
	int rc = create_idles(node, error);
	if (rc < 0)
		return rc;
	struct idle *idles[MAIL_LCORES_MAX] = {&node->control_idle};
	for (unsigned i = 0; i < node->data_count; i++) {
		node->data_lcore_ids[i] = lcores->data[i];
		idles[i + 1] = &node->data_idles[i];
	}
	node->mailboxes = mailboxes_create(port->id, node->data_count + 1, idles);
	if (node->mailboxes == NULL)
		return -rte_errno;
	struct owner_map owners = {.data_count = node->data_count,
				   .rss_table = port->rss.table,
				   .client_port = config->port,
				   .tls_port = config->tls_port,
				   .lcore_port = config->lcore_port,
				   .bus_port = config_bus_port(config),
				   .sentinel_port = config_sentinel_port(config),
				   .kernel_connects = port->uses_kernel};
	if (!rewrite_open(&node->rewrite, config, node->mailboxes, &node->control_idle))
		return -errno;
	rc = wire_init(&node->wire, port, &owners, node->data_count + 1, idles);
	if (rc == 0 && config->cluster_enabled)
		rc = create_address_service(node);
	if (rc == 0 && owners.bus_port != 0)
		rc = create_stack(node, 0, &node->control_stack, error);
	barrier_init(&node->barrier, node->data_count, node->shares_cores);
	node->group.count = node->data_count;
	if (rc == 0)
		rc = create_replication(node, error);
	if (rc == 0)
		rc = create_persistence(node, error);
	if (rc == 0)
		rc = secret_fill(node->hash_secret, sizeof(node->hash_secret));
	for (unsigned i = 0; i < node->data_count && rc == 0; i++)
		rc = create_data_lcore(node, i, error);
	if (rc == 0)
		rc = listeners_open(node, error, NODE_ERROR_MAX);
	if (rc == 0 && node->control_stack != NULL)
		rc = create_cluster(node, error);
	else if (rc == 0)
		recall_begin(&node->data[0]->repl);
	if (rc == 0 && owners.sentinel_port != 0)
		rc = create_sentinel(node);
	if (rc == 0)
		rc = open_file(node, error);
	return rc;
}

#define OVERDRAFT_MIN ((size_t)16 << 20) /* by default, however little memory is available */

/* The kernel pins all of EAL's memory for a card, which a bond may have too. */
static bool
may_pin_keys(const struct port *port)
{
	return !port->uses_kernel && !port->vhost.is_driver &&
	       (port->plan.pci || port->bond.count > 0 || port->plan.tx_zero_copy);
}

/* Gives the rest of the memory to the keys, and tells the operator how much that is. */
static void
share_out_memory(struct local_node *node)
{
	const struct config *config = node->config;
	size_t capacity = arena_take_rest(), overdraft = config->memory_overdraft;
	if (capacity == SIZE_MAX) {
		log_notice("memory: this build uses malloc(), and has no limit of its own");
		return;
	}
	node->group.capacity = capacity;
	if (overdraft == 0) {
		size_t affordable = RTE_MIN(machine_ordinary_memory(), mapping_allowance()) / 2;
		affordable = RTE_MAX(OVERDRAFT_MIN, affordable);
		overdraft = RTE_MIN(capacity, affordable);
	}
	/* The kernel may refuse it with vm.overcommit_memory 2, or a limit on addresses. */
	while (overdraft > 0 && arena_open_overdraft(overdraft) < 0)
		overdraft /= 2;
	if (mapping_is_chosen()) {
		/* Under ulimit -v, the overdraft has just taken a part of the addresses. */
		node->group.capacity = capacity = arena_take_rest();
		log_notice(
			"memory: the node grows as needed, and has room for %zu MB: maxmemory %lu",
			capacity >> 20, config->maxmemory);
		return;
	}
	if (!rte_eal_has_hugepages() && !may_pin_keys(node->port))
		arena_purge_eal();
	log_notice("memory: %zu MB for keys, with an overdraft of %zu MB; %u MB per data lcore are "
		   "reserved for replies and replication: maxmemory %lu",
		   capacity >> 20, overdraft >> 20, NODE_RESERVE >> 20, config->maxmemory);
}

int
node_run(struct local_node *node)
{
	/* read before data lcore 1 runs, which changes it */
	bool loads = node->persist->load.under_way;
	if (!control_open(node))
		return 1;
	share_out_memory(node);
	memory_watch_open(&node->memory_watch);
	for (unsigned i = 0; i < node->data_count; i++) {
		server_hooks(node->data[i]->server)->process.supervised =
			node->service != NULL && node->service->is_supervised;
		rte_eal_remote_launch(data_main, node->data[i], node->data_lcore_ids[i]);
	}
	if (!loads)
		control_ready(node);
	int status = control_run(node);
	memory_watch_close(&node->memory_watch);
	for (unsigned i = 0; i < node->data_count; i++) {
		rte_eal_wait_lcore(node->data_lcore_ids[i]);
		tsan_lcore_ended(node->data[i]);
	}
	/* The error of a load is the last line, as in Redis. */
	if (node->persist->load.error[0] == '\0' &&
	    !(node->failed && node->persist->load.is_damaged))
		log_warning("Pollis is now ready to exit, bye bye...");
	return status;
}

/* The lcores stop without waiting for the parts that are under way between them. */
static void
free_mailed_parts(struct mailboxes *mailboxes, unsigned to)
{
	struct mail mail;
	while (mail_receive(mailboxes, to, &mail, 1) == 1)
		if ((mail.kind == MAIL_PART_DONE || mail.kind == MAIL_SNAPSHOT) && mail.a != 0)
			remote_part_free((struct remote_part *)(uintptr_t)mail.a);
}

void
node_destroy(struct local_node *node)
{
	if (node->persist != NULL)
		persist_close(node->persist);
	if (node->data_count > 0 && node->data[0] != NULL && node->data[0]->phase == DATA_STOPPED)
		sync_destroy(&node->data[0]->repl);
	if (node->migration != NULL && node->migration->slots != NULL)
		migration_close(node->migration);
	for (unsigned i = 0; i < node->data_count; i++)
		if (node->data[i] != NULL)
			send_file_close(&node->data[i]->repl);
	listeners_close(node);
	for (unsigned i = 0; node->mailboxes != NULL && i <= node->data_count; i++)
		free_mailed_parts(node->mailboxes, i);
	for (unsigned i = 0; i < node->data_count; i++)
		if (node->data[i] != NULL && node->data[i]->persist.node != NULL)
			snapshot_close(&node->data[i]->persist);
	for (unsigned i = 0; i < node->data_count; i++) {
		struct data_lcore *d = node->data[i];
		if (d == NULL)
			continue;
		messages_free(&d->serve.messages);
		impair_destroy(d->rx_impair);
		impair_destroy(d->tx_impair);
		if (d->stack != NULL)
			stack_destroy(d->stack);
		if (d->server != NULL)
			server_destroy(d->server);
	}
	/* Memory goes last, and that of data lcore 1 after the others', which share it. */
	for (unsigned i = node->data_count; i-- > 0;) {
		struct data_lcore *d = node->data[i];
		if (d == NULL)
			continue;
		arena_allocator_close(&node->allocators[i].watches);
		arena_allocator_close(d->allocator);
		arena_allocator_close(d->data_allocator);
		rte_free(d);
		idle_close(&node->data_idles[i]);
	}
	rewrite_close(&node->rewrite);
	if (node->control_stack != NULL) /* it gives the bus back the frames that wait in it */
		stack_destroy(node->control_stack);
	sentinel_port_destroy(node->sentinel);
	address_service_destroy(node->address_service);
	cluster_node_destroy(node->cluster);
	control_calls_close(&node->control_calls);
	wire_close(&node->wire);
	mailboxes_destroy(node->mailboxes);
	idle_close(&node->control_idle);
	if (node->repl != NULL) {
		stream_memory_free(&node->repl->stream.memory);
		rte_free(node->repl->link);
	}
	rte_free(node->migration);
	rte_free(node->repl);
	rte_free(node->persist);
}
