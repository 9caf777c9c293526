/* app/bench/main.c - pollis-bench EAL-ARGS -- OPTIONS: starts the port and the stack, runs the load
 * on a worker lcore, shows progress on the main lcore, and prints the report.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_ethdev.h>
#include <rte_launch.h>
#include <rte_log.h>
#include <rte_malloc.h>

#include "app/bench/lcore.h"
#include "app/bench/progress.h"
#include "app/bench/report.h"
#include "app/net/port/port.h"
#include "app/net/port/profile.h"
#include "app/net/tcp/chunk.h"
#include "app/net/tls/memory.h"
#include "app/sys/start/eal.h"

#define MBUFS_BASE    8192
#define MBUFS_MAX     ((1u << 18) - 1)
#define FRAME_PAYLOAD 1400 /* a little less than the real payload of a full frame */

static const char help[] =
	"usage: pollis-bench EAL-ARGS -- --ip ADDRESS/BITS --server ADDRESS[:PORT] [OPTIONS]\n"
	"\n"
	"A load generator for Redis protocol servers that uses the TCP/IP stack of Pollis. "
	"EAL-ARGS are\n"
	"passed to DPDK. Two lcores are required; the main lcore only prints progress. For "
	"example:\n"
	"  --lcores 0@0,1@0  --vdev net_virtio_user0,path=/tmp/pollis.sock --single-file-segments\n"
	"\n"
	"OPTIONS\n"
	"  --ip 10.77.0.1/24          local address (required)\n"
	"  --gateway 10.77.0.254      router, for a server in another subnet\n"
	"  --mtu 1500                 maximum IP packet size in bytes\n"
	"  --long-frames              net_vhost only: the peer accepts frames that hold several "
	"segments\n";

static int
fail(const char *error)
{
	fprintf(stderr, "pollis-bench: %s\n", error);
	return EXIT_FAILURE;
}

/* Returns how many mbufs can be in use at once, by requests without an ACK and by replies that were
 * not read. */
static uint32_t
mbufs_wanted(const struct load *load)
{
	const struct bench_options *o = load->options;
	uint64_t exchange = load->workload.request_max + o->value_max + 64;
	uint64_t frames = (uint64_t)load->pending_max * exchange / FRAME_PAYLOAD + 4;
	uint64_t all = MBUFS_BASE + o->connections * frames;
	return all < MBUFS_MAX ? (uint32_t)all : MBUFS_MAX;
}

static bool
start_port(const struct load *load, struct port *port, char error[BENCH_ERROR_MAX])
{
	const struct bench_options *o = load->options;
	struct rte_eth_dev_info info;
	struct profile profile;
	struct port_plan plan;
	struct port_options options = {
		.data_lcores = 1,
		.mtu = o->mtu,
		.mbufs = mbufs_wanted(load),
		.rx_offload_mask = UINT64_MAX,
		.tx_offload_mask = UINT64_MAX,
	};
	uint16_t id = (uint16_t)rte_eth_find_next(0);
	int rc = rte_eth_dev_info_get(id, &info);
	if (rc < 0) {
		snprintf(error, BENCH_ERROR_MAX, "port %u: %s", id, rte_strerror(-rc));
		return false;
	}
	enum profile_result found = profile_find(&profile, "", "", info.driver_name, error);
	if (found != PROFILE_OK && found != PROFILE_ABSENT)
		return false;
	enum port_refusal refusal = port_plan(&info, &profile, &options, &plan);
	if (refusal != PORT_PLANNED) {
		snprintf(error, BENCH_ERROR_MAX, "port %u (%s): %s", id, info.driver_name,
			 port_refusal_text(refusal));
		return false;
	}
	/* net_vhost passes such frames on, but does not offer it: that depends on its client. */
	if (o->long_frames && strcmp(info.driver_name, "net_vhost") != 0) {
		snprintf(error, BENCH_ERROR_MAX,
			 "--long-frames requires net_vhost, but the driver is %s",
			 info.driver_name);
		return false;
	}
	if (o->long_frames) {
		plan.tx_mbufs_max = STACK_FRAME_MBUFS_MAX;
		plan.tx_zero_copy = true; /* it copies by virtual addresses */
	}
	return port_start(port, id, &plan, CHUNK_PRIVATE_SIZE, error) == 0;
}

static int
finish(const struct load *load)
{
	if (load->options->json)
		report_json(load);
	else
		report_text(load);
	if (load->phase == LOAD_DONE)
		return EXIT_SUCCESS;
	return fail(load->failure);
}

struct process { /* too large for the stack */
	struct port port;
	struct bench_lcore lcore;
};

static int
run_load(struct process *process, const struct bench_options *options,
	 const struct eal_lcores *lcores)
{
	struct port *port = &process->port;
	struct bench_lcore *b = &process->lcore;
	char error[BENCH_ERROR_MAX];
	int status = EXIT_FAILURE;
	b->load = load_create(options, rte_get_tsc_hz());
	if (b->load == NULL)
		return fail("out of memory for tracking requests: lower --connections");
	if (!start_port(b->load, port, error)) {
		load_destroy(b->load);
		return fail(error);
	}
	b->port = port;
	if (bench_lcore_open(b, error)) {
		rte_eal_remote_launch(bench_lcore_main, b, lcores->data[0]);
		progress_wait(b->load);
		rte_eal_wait_lcore(lcores->data[0]);
		status = finish(b->load);
	} else {
		fail(error);
	}
	bench_lcore_close(b);
	port_stop(port);
	load_destroy(b->load);
	return status;
}

static int
run(const struct bench_options *options, const struct eal_lcores *lcores)
{
	struct process *process = rte_zmalloc("process", sizeof(*process), RTE_CACHE_LINE_SIZE);
	if (process == NULL)
		return fail("out of memory for the load generator");
	int status = run_load(process, options, lcores);
	rte_free(process);
	return status;
}

int
main(int argc, char **argv)
{
	struct bench_options options;
	struct eal_lcores lcores;
	char error[BENCH_ERROR_MAX];
	int at = 1;
	bool asked = false;
	for (int i = 1; i < argc; i++)
		asked |= strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0;
	if (argc == 1 || asked) {
		fputs(help, stdout);
		fputs(bench_options_help, stdout);
		return asked ? EXIT_SUCCESS : EXIT_FAILURE;
	}
	while (at < argc && strcmp(argv[at], "--") != 0)
		at++;
	at = at < argc ? at + 1 : argc;
	if (!bench_options_read(&options, argc - at, argv + at, true, error))
		return fail(error);
	tls_memory_install();
	if (eal_start(argc, argv, &lcores, error) < 0)
		return fail(error);
	rte_openlog_stream(stderr); /* standard output is for the report, which programs read */
	int status = run(&options, &lcores);
	rte_eal_cleanup();
	return status;
}
