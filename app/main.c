/* app/main.c - reads the configuration file and the command line, starts EAL and the port, and runs
 * the node.
 *
 * Every failure before the node serves is one line that names the cause and what to do, both in
 * the log and on standard error, and exit status 1.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_ethdev.h>
#include <rte_malloc.h>

#include "app/data/persist/start_files.h"
#include "app/db/cmd/admin/debug_restart.h"
#include "app/db/cmd/commands.h"
#include "app/db/cmd/version.h"
#include "app/db/config/config.h"
#include "app/db/config/ports.h"
#include "app/db/config/proc_title.h"
#include "app/db/config/set_settings.h"
#include "app/net/port/device.h"
#include "app/net/port/port.h"
#include "app/net/port/profile.h"
#include "app/net/port/xdp/xdp.h"
#include "app/net/tcp/chunk.h"
#include "app/net/tls/memory.h"
#include "app/node/keeper/keeper_duty.h"
#include "app/node/loop/control.h"
#include "app/node/loop/node.h"
#include "app/sys/memory/eal_heap.h"
#include "app/sys/memory/mapping.h"
#include "app/sys/process/crash_report.h"
#include "app/sys/process/libraries.h"
#include "app/sys/process/open_files.h"
#include "app/sys/process/relaunch.h"
#include "app/sys/process/service.h"
#include "app/sys/process/stopping.h"
#include "app/sys/start/config_load.h"
#include "app/sys/start/eal.h"
#include "app/sys/start/eal_defaults.h"
#include "app/sys/start/launch.h"
#include "app/sys/start/ulimits.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "app/sys/threads/resolver.h"
#include "proto/base/address.h"

#define ERROR_MAX 256
#define PID_FILE  "/var/run/pollis.pid" /* if daemonize is on and no pidfile is named */

#define STOPPING_WAIT_MS  60000u /* for another node to end */
#define STOPPING_QUIET_MS 1000u

static const char help[] =
	"usage: pollis [FILE] [OPTIONS]                         through the kernel's sockets\n"
	"       pollis [EAL-ARGS --] --interface NAME [OPTIONS] on an interface, with XDP\n"
	"       pollis EAL-ARGS -- --ip ADDRESS/BITS [OPTIONS]  on a DPDK port\n"
	"\n"
	"A Redis Cluster node that runs on DPDK. For a DPDK port, EAL-ARGS must provide:\n"
	"  two lcores (control and data)   -l 0,1, or --lcores 0@0,1@0 to share one core\n"
	"  a port                          a bound NIC, or --vdev net_tap0,iface=dtap0\n"
	"  memory                          hugepages (see pollis-hugepages), or --no-huge -m 512\n"
	"A node on a DPDK port also needs --requirepass, or --protected-mode no.\n"
	"FILE is a redis.conf. It can set the EAL arguments with a directive: eal-args -l 0,1 ...\n"
	"\n"
	"OPTIONS are redis.conf directives, such as --port 6379 or --maxmemory 1gb. Pollis adds:\n"
	"  --ip 10.77.0.2/24        the IPv4 or IPv6 address on a DPDK port, or both\n"
	"  --interface eth0         or share this interface and its address with the kernel;\n"
	"                           EAL-ARGS are then optional\n"
	"  --gateway 10.77.0.1      router for peers in other subnets\n"
	"  --device 0000:18:00.0    port to use if EAL has several\n"
	"  --vlan N                 802.1Q VLAN ID; default: none\n"
	"  --mtu 1500               maximum IP packet size in bytes; default: the port's MTU\n"
	"  --queues N               number of NIC queues; default: one per data lcore\n"
	"  --idle-mode adaptive     adaptive sleeps when idle, busy always polls; default: from "
	"the profile\n"
	"  --profile NAME           use drivers-config/NAME.conf; default: the driver's profile\n"
	"  --profile-dir DIR        profile directory; default: the installed profiles\n"
	"  --rx-mbufs N             number of data mbufs; default: based on maxclients and ring "
	"sizes\n"
	"  --net-source-max N       connection limit per source address and data lcore; default: "
	"none\n"
	"  --net-impair loss=5,...  for tests: loss, duplicate, reorder, corrupt (percent), delay "
	"(us)\n"
	"  --config FILE            configuration file; later options override it\n"
	"\n"
	"pollis --check FILE [OPTIONS] validates the configuration without starting the node.\n"
	"\n"
	"Example: pollis --no-huge -m 512 --no-pci -l 0,1 --vdev net_tap0,iface=dtap0 -- \\\n"
	"                --ip 10.77.0.2/24 --requirepass SECRET\n";

static int
fail(const char *error)
{
	log_fatal(error);
	fprintf(stderr, "pollis: %s\n", error);
	return EXIT_FAILURE;
}

/* Launchers look for this heading of redis-server. */
static int
fail_in_config(const char *error)
{
	log_fatal(error);
	fprintf(stderr, "pollis: *** FATAL CONFIG FILE ERROR *** %s\n", error);
	return EXIT_FAILURE;
}

/* Chooses the driver's profile. A driver without one gets defaults, unless the configuration names
 * a profile or its folder. */
static bool
choose_profile(struct config *config, const char *driver, bool card, struct profile *profile,
	       char error[ERROR_MAX])
{
	enum profile_result result =
		profile_find(profile, config->profile_dir, config->profile, driver, error);
	bool asked = config->profile[0] != '\0' || config->profile_dir[0] != '\0';
	if (result != PROFILE_OK && (result != PROFILE_ABSENT || asked))
		return false;
	if (result == PROFILE_ABSENT)
		log_warning("%s: defaults", error);
	if (result == PROFILE_ABSENT && card)
		profile_default_for_card(profile, driver);
	if (!config->idle_mode_set)
		config->idle_mode = profile->adaptive ? IDLE_ADAPTIVE : IDLE_BUSY;
	if (result == PROFILE_OK)
		log_notice("profile of %s, tested on: %s; idle-mode %s%s", profile->driver,
			   profile->tested_on,
			   config->idle_mode == IDLE_ADAPTIVE ? "adaptive" : "busy",
			   profile->built_in ? "; built in" : "");
	return true;
}

/* Data lcores that share a core sleep when they are idle, whatever idle-mode says. */
static bool
share_cores(const struct eal_lcores *lcores)
{
	return eal_data_cores(lcores) < lcores->data_count;
}

static int
start_device(const struct config *config, const struct port_device *device,
	     const struct port_plan *plan, struct port *port, char error[ERROR_MAX])
{
	uint16_t ports[CONFIG_PORTS_MAX];
	struct xdp_settings shared = {
		.interface = device->interface,
		.addresses.interface = device->interface.index,
		.addresses.networks = config->networks,
		.addresses.takes_late_addresses = !config_is_given(config, "ip"),
		.mode = config->xdp_mode,
		.ports = ports,
		.clients_max = config->maxclients,
	};
	if (config->interface[0] == '\0')
		return port_start(port, device->id, plan, CHUNK_PRIVATE_SIZE, error);
	if (!bind_resolve(config->bind, &shared.addresses.bind, error, ERROR_MAX))
		return -EINVAL;
	config_listening_ports(config, config_bus_port(config), config_sentinel_port(config),
			       plan->data_lcores, ports);
	return port_start_shared(port, &shared, plan, CHUNK_PRIVATE_SIZE, error);
}

static bool
start_kernel_port(struct config *config, const struct eal_lcores *lcores, struct port *port,
		  char error[ERROR_MAX])
{
	struct port_plan plan;
	kernel_ports_fit_clients(config);
	const struct port_options options = {.data_lcores = (uint16_t)lcores->data_count,
					     .conn_max = config->maxclients,
					     .mbufs = config->rx_mbufs};
	if (!config->idle_mode_set)
		config->idle_mode = IDLE_ADAPTIVE;
	enum port_refusal refusal = port_plan_kernel(&options, &plan);
	if (refusal == PORT_PLANNED)
		return port_start_kernel(port, &plan, CHUNK_PRIVATE_SIZE, error) == 0;
	snprintf(error, ERROR_MAX, "%s", port_refusal_text(refusal));
	return false;
}

static bool
start_port(struct config *config, const struct eal_lcores *lcores, struct port *port,
	   char error[ERROR_MAX])
{
	struct port_device device;
	struct profile profile;
	struct port_plan plan;
	struct port_options options = {
		.ipv6 = config->networks.of[ADDRESS_IPV6].own,
		.data_lcores = (uint16_t)lcores->data_count,
		.queues = config->queues,
		.mtu = (uint16_t)config->mtu,
		.conn_max = config->maxclients,
		.mbufs = config->rx_mbufs,
		/* Packets that are corrupted on purpose must be detected, so the device must not
		 * check them. A shared interface only tells of checksums that were left out. */
		.rx_offload_mask = config->net_impair[0] != '\0' && config->interface[0] == '\0'
					   ? 0
					   : UINT64_MAX,
		.tx_offload_mask = UINT64_MAX,
		.rss_allowed = true,
	};
	if (device_find(config->device, config->interface, &device, &options, error) < 0)
		return false;
	const struct rte_eth_dev_info info = device.info;
	const uint16_t id = device.id;
	if (!choose_profile(config, info.driver_name, options.pci, &profile, error))
		return false;
	options.interrupts = config->idle_mode == IDLE_ADAPTIVE || share_cores(lcores);
	enum port_refusal refusal = port_plan(&info, &profile, &options, &plan);
	if (refusal != PORT_PLANNED) {
		snprintf(error, ERROR_MAX, "port %u (%s): %s", id, info.driver_name,
			 port_refusal_text(refusal));
		return false;
	}
	if (start_device(config, &device, &plan, port, error) < 0)
		return false;
	if (!port_has_device(port))
		return true;
	port->vlan = config->vlan;
	log_notice(
		"port %u: %s, %u queue%s, rings %u/%u, mtu %u, %u data and %u control mbufs of %u "
		"bytes",
		id, info.driver_name, port->plan.queues, port->plan.queues > 1 ? "s" : "",
		plan.rx_descriptors, plan.tx_descriptors, plan.mtu, plan.data_mbufs,
		plan.control_mbufs, plan.mbuf_data_size);
	device_log_offloads(&device, &port->plan);
	if (port->plan.rss_hf != 0)
		log_notice("port %u: RSS is %s", id, rss_result_text(port->rss.result));
	return true;
}

/* Launchers that call the program by a stock name read the version of Redis from this line. */
static void
print_version(void)
{
	const char *name = program_invocation_short_name;
	if (strcmp(name, "redis-server") == 0 || strcmp(name, "valkey-server") == 0)
		puts("Redis server v=" REPORTED_VERSION " sha=00000000:0 malloc=jemalloc bits=64 "
		     "build=0 pollis=" POLLIS_VERSION);
	else
		puts("Pollis server v=" POLLIS_VERSION " bits=64");
}

static void
open_to_inspection(struct local_node *node, struct port *port)
{
	if (port_has_device(port) && !capture_open(port))
		log_warning("packets cannot be captured for lack of memory: raise EAL's -m");
	int rc = telemetry_open(node);
	if (rc < 0)
		log_warning("cannot register the /pollis telemetry commands: %s",
			    rte_strerror(-rc));
}

/* Each frame of such an lcore has to cross from one processor to the other. */
static void
log_far_lcores(const struct eal_lcores *lcores, const struct port *port)
{
	int socket_id = port->uses_kernel ? -1 : rte_eth_dev_socket_id(port->id);
	unsigned far = socket_id < 0 ? 0 : eal_far_lcores(lcores, socket_id);
	if (far > 0)
		log_warning("%u of %u data lcores are on another NUMA node than the port: use "
			    "cores of NUMA node %d in -l (see lscpu)",
			    far, lcores->data_count, socket_id);
}

/* Without hugepages, EAL calls all memory that of node 0, and Linux places it near its user. */
static void
log_far_memory(const struct eal_lcores *lcores)
{
	size_t total, far = eal_far_memory(lcores, &total);
	if (far > 0 && rte_eal_has_hugepages())
		log_warning(
			"%zu of %zu MB of hugepages are on a NUMA node without a data lcore, which "
			"is slower: reserve them with 'pollis-hugepages reserve MB %u', and use "
			"--socket-mem in place of -m",
			far >> 20, total >> 20, rte_lcore_to_socket_id(lcores->data[0]));
}

/* Call it only when the node has its ports: until then, the file may be a running node's. */
static void
write_pid(const struct config *config, struct service *service)
{
	char path[DISK_PATH_MAX];
	const char *name = config->pidfile;
	if (name[0] == '\0' && !service->background)
		return;
	folder_path(path, config->dir, name[0] != '\0' ? name : PID_FILE);
	int rc = service_write_pid(service, path);
	if (rc < 0)
		log_warning("Failed to write the pid file %s: %s", path, rte_strerror(-rc));
}

struct process { /* too large for the stack */
	struct port port;
	struct local_node node;
	struct keeper_duty duty;
};

struct ending {
	unsigned words;      /* of the shutdown that ended the node */
	bool keeper_has_eal; /* with the port and struct process: the keeper frees them */
};

static int
run_node(struct process *process, struct config *config, struct service *service,
	 const struct eal_lcores *lcores, struct ending *ending)
{
	struct local_node *node = &process->node;
	char error[ERROR_MAX];
	int status = EXIT_FAILURE;
	if (resolver_start(config_uses_kernel(config) ? NULL : &config->networks) < 0)
		return fail("cannot start the host name resolver thread: raise the process limit");
	if (!(config_is_portless(config) ? start_kernel_port : start_port)(config, lcores,
									   &process->port, error))
		return fail(error);
	log_far_lcores(lcores, &process->port);
	if (node_create(node, config, &process->port, lcores, error) < 0 ||
	    !ulimits_leave_room(error, sizeof(error))) {
		fail(error);
	} else {
		log_far_memory(lcores);
		write_pid(config, service);
		open_to_inspection(node, &process->port);
		keeper_duty_begin(&process->duty, node);
		if (mapping_is_chosen())
			libraries_release_pages();
		/* Test harnesses and start scripts wait for these two lines of redis-server. */
		log_notice("Port: %u, PID: %d", config_main_port(config), (int)getpid());
		log_notice("Server initialized");
		node->service = service;
		service_started(service);
		status = node_run(node);
		ending->words = node->persist->shutdown.words;
		telemetry_close();
		capture_close(&process->port);
	}
	/* As in Redis, the log of a bad append-only file ends with the reason itself. */
	if (status != EXIT_SUCCESS && node->persist != NULL &&
	    node->persist->load.error[0] != '\0' && !node->persist->load.from_aof)
		log_fatal("Fatal error loading the DB, check server logs. Exiting.");
	bool is_orderly = status == EXIT_SUCCESS || (node->shutdown_abandoned && !node->failed);
	bool exits = is_orderly && (ending->words & SHUTDOWN_RESTART) == 0;
	ending->keeper_has_eal = keeper_duty_hand_over(&process->duty, exits);
	node_destroy(node);
	if (!ending->keeper_has_eal)
		port_stop(&process->port);
	return status;
}

/* Runs the node. EAL is started, and the configuration is read. */
static int
serve(struct config *config, struct service *service, const struct eal_lcores *lcores,
      struct ending *ending)
{
	char error[CONFIG_LOAD_ERROR_MAX];
	if (!start_files_check(config, error, sizeof(error)))
		return fail(error);
	struct process *process = rte_zmalloc("process", sizeof(*process), RTE_CACHE_LINE_SIZE);
	if (process == NULL)
		return fail("out of memory for the node");
	int status = run_node(process, config, service, lcores, ending);
	if (!ending->keeper_has_eal)
		rte_free(process);
	return status;
}

static void
report_crash(const struct crash *crash)
{
	crash_report(crash, POLLIS_VERSION);
}

static bool
open_log(const struct config *config, char error[ERROR_MAX])
{
	char path[DISK_PATH_MAX];
	log_configure(config->loglevel, config->log_format, config->log_timestamp_format);
	if (config->syslog_enabled)
		log_to_syslog(config->syslog_ident, config->syslog_facility);
	if (config->logfile[0] == '\0')
		return true;
	folder_path(path, config->dir, config->logfile);
	int rc = log_to_file(path);
	if (rc < 0)
		snprintf(error, ERROR_MAX, "Can't open the log file %.150s: %s", path,
			 rte_strerror(-rc));
	return rc == 0;
}

/* Lets early failures reach the log. EAL takes over rte_log and syslog, so the log is opened again
 * after its start. That also reports a file that cannot be opened. */
static void
open_early_log(const struct config *config)
{
	char ignored[ERROR_MAX];
	(void)open_log(config, ignored);
}

/* Uses redis-server's words where it has such lines, as tools look for them. */
static void
log_start(const struct config *config, enum supervision supervision)
{
	char address[ADDRESS_TEXT_MAX];
	log_warning("Pollis version=%s, bits=64, pid=%d, just started", POLLIS_VERSION,
		    (int)getpid());
	log_warning("Configuration loaded%s%s", config->file[0] != '\0' ? ": " : "", config->file);
	const char *mode = config_is_sharded(config) ? "cluster" : "standalone";
	if (config_is_portless(config)) {
		log_notice("Running mode=%s, port=%u.", mode, config_main_port(config));
		log_notice(
			"Serving through the kernel's sockets. For the fast path, give the node a "
			"DPDK port with eal-args and ip, or share a NIC with --interface NAME");
	} else {
		log_notice("Running mode=%s, port=%u, address=%s.", mode, config_main_port(config),
			   address_text(networks_main(&config->networks), address));
	}
	if (supervision == SUPERVISION_SYSTEMD)
		log_notice("Supervised by systemd. Please make sure you set appropriate values for "
			   "TimeoutStartSec and TimeoutStopSec in your service unit.");
	if (supervision == SUPERVISION_NO_SOCKET)
		log_warning("systemd supervision error: NOTIFY_SOCKET not found!");
	if (supervision == SUPERVISION_NO_ANSWER)
		log_warning("systemd supervision error: no process listens on NOTIFY_SOCKET");
}

static void
log_shared_cores(const struct eal_lcores *lcores)
{
	unsigned cores = eal_data_cores(lcores);
	if (share_cores(lcores))
		log_warning("%u data lcores share %u core%s: an lcore that is preempted while it "
			    "holds a lock stalls the others. Give each lcore its own core",
			    lcores->data_count, cores, cores == 1 ? "" : "s");
}

static void
fix_size(void)
{
	uint64_t taken = eal_heap_fix_size();
	if (taken > 0)
		log_notice("memory: EAL was given no size, so the node has taken all %lu MB of "
			   "hugepages that it could get. Set -m to leave some for other programs",
			   taken >> 20);
}

/* If the wait ends first, EAL tells whether that node is in the way. */
static void
await_stopping_nodes(const struct footprint *own)
{
	if (stopping_await_others(own, STOPPING_QUIET_MS))
		return;
	fprintf(stderr, "pollis: waiting up to %u s for a node that is stopping\n",
		STOPPING_WAIT_MS / 1000);
	stopping_await_others(own, STOPPING_WAIT_MS - STOPPING_QUIET_MS);
}

static bool
take_place(const struct footprint *footprint, struct service *service, char error[ERROR_MAX])
{
	service->records = footprint_open_records();
	pid_t hung = keeper_relieve_others(footprint, service->records);
	if (hung == 0)
		footprint_record(footprint, service->records, getpid());
	else
		snprintf(error, ERROR_MAX,
			 "the previous node, process %d, was killed, but still waits for its disk "
			 "and may write to its files: start again when it has ended",
			 (int)hung);
	return hung == 0;
}

static int
run(struct config *config, const struct config_files *files, struct launch *launch,
    struct ending *ending)
{
	struct eal_lcores lcores;
	struct service service;
	char error[ERROR_MAX];
	if (config_is_portless(config) && eal_names_device(launch))
		return fail_in_config(EAL_DEVICE_NEEDS_IP);
	if (!ulimits_check(error, sizeof(error)))
		return fail(error);
	bool shared = config_uses_kernel(config);
	if (shared && eal_defaults_let_grow(launch))
		mapping_choose();
	const struct footprint footprint = footprint_of(config);
	await_stopping_nodes(&footprint);
	/* Before EAL starts its threads: it reads the environment, and a fork would not copy
	 * threads. */
	enum supervision supervision = service_supervise(&service, config->supervised);
	if (config->daemonize && supervision != SUPERVISION_SYSTEMD && service_detach(&service) < 0)
		return fail("daemonize: cannot fork");
	if (control_signals_install() < 0)
		return fail("cannot block signals");
	/* Such an EAL needs nothing that a keeper holds, so the two can work at the same time. */
	bool eal_is_private = config_is_portless(config) && launch->eal_count <= 1;
	if (!eal_is_private && !take_place(&footprint, &service, error))
		return fail(error);
	if (shared)
		open_files_prepare(config->maxclients);
	if (shared && !eal_defaults_add(launch, config))
		return fail("out of memory");
	if ((shared ? eal_start_without_port : eal_start)(launch->eal_count, launch->eal, &lcores,
							  error) < 0)
		return fail(error);
	if (eal_is_private && !take_place(&footprint, &service, error))
		return fail(error);
	int status = EXIT_FAILURE;
	crash_log_enable(config->crash_log_enabled);
	crash_install(report_crash);
	if (open_log(config, error)) {
		log_start(config, supervision);
		config_log_warnings(config, files);
		log_shared_cores(&lcores);
		eal_log_warnings();
		fix_size();
		ulimits_log_warnings();
		status = serve(config, &service, &lcores, ending);
	} else {
		fail_in_config(error);
	}
	log_flush();
	service_close(&service);
	if (!ending->keeper_has_eal)
		rte_eal_cleanup();
	return status;
}

/* For --check. A start looks at the same files when it needs them. */
static bool
check_files(const struct config *config, char *error, size_t size)
{
	static_assert(PROFILE_ERROR_MAX <= CONFIG_LOAD_ERROR_MAX);
	return start_files_check(config, error, size) && listeners_check(config, error, size) &&
	       (config_is_portless(config) ||
		profile_check(config->profile_dir, config->profile, error));
}

int
main(int argc, char **argv)
{
	struct config config;
	struct config_files files = {.commands = redis_commands().catalog};
	struct launch launch;
	struct relaunch relaunch;
	struct ending ending = {0};
	char error[CONFIG_LOAD_ERROR_MAX] = "out of memory", title[SERVICE_TITLE_MAX];
	control_signals_ignore();
	tls_memory_install();
	if (launch_wants_help(argc, argv)) {
		fputs(help, stdout);
		return EXIT_SUCCESS;
	}
	if (argc == 2 && (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "-v") == 0)) {
		print_version();
		return EXIT_SUCCESS;
	}
	if (argc > 1 && strcmp(argv[1], "--check") == 0)
		return config_check_print(redis_commands().catalog, argc - 2, argv + 2,
					  check_files);
	/* Options are read first, so that a wrong one is reported before EAL's slow start. */
	if (!launch_read(&launch, argc, argv) || !config_init(&config))
		return fail(error);
	bool loaded = config_load(&config, &files, launch.option_count, launch.options, error);
	open_early_log(&config);
	if (!loaded)
		return fail_in_config(error);
	if (!launch_take_eal(&launch, config.eal_args) || !relaunch_prepare(&relaunch, argc, argv))
		return fail("out of memory");
	service_title_prepare(argc, argv);
	if (config.set_proc_title &&
	    proc_title(&config, program_invocation_name, title, sizeof(title)))
		service_title_set(title);
	int status = run(&config, &files, &launch, &ending);
	if (status == EXIT_SUCCESS && (ending.words & SHUTDOWN_RESTART) != 0) {
		relaunch_run(&relaunch, ending.words >> RESTART_DELAY_SHIFT);
		status = fail("DEBUG RESTART: the program cannot be executed");
	}
	relaunch_free(&relaunch);
	launch_free(&launch);
	config_files_free(&files);
	config_free(&config);
	return status;
}
