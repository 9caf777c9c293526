/* tests/unit/app/net/port/test_port_watch.c - what a driver says of link and drops, second by
 * second, and what the log gets of it. */
#include "app/net/port/port_watch.h"

#include <unistd.h>

#include <rte_bus.h>
#include <rte_dev.h>
#include <rte_ethdev.h>

#include "tests/unit/runner.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define SECOND       1000000u

struct second {
	bool up;
	uint64_t ring_full, no_mbuf;
	unsigned news;
	uint32_t came_up;
};

static void
check_seconds(const struct second *seconds, size_t count)
{
	struct port_watch watch = {0};
	for (size_t i = 0; i < count; i++) {
		struct rte_eth_link link = {.link_status = seconds[i].up, .link_speed = 10000};
		struct rte_eth_stats stats = {.imissed = seconds[i].ring_full,
					      .rx_nombuf = seconds[i].no_mbuf};
		unsigned news = port_watch_take(&watch, &link, &stats, i * SECOND);
		ck_assert_msg(news == seconds[i].news, "second %zu: news %u", i, news);
		if (news & PORT_DROPS)
			watch.logged = seconds[i].ring_full + seconds[i].no_mbuf;
		ck_assert_uint_eq(port_watch_came_up(&watch), seconds[i].came_up);
		ck_assert_int_eq(watch.up, seconds[i].up);
		ck_assert_uint_eq(watch.mbps, seconds[i].up ? 10000 : 0);
		ck_assert_uint_eq(watch.ring_full, seconds[i].ring_full);
		ck_assert_uint_eq(watch.no_mbuf, seconds[i].no_mbuf);
	}
}

START_TEST(each_change_of_the_link_is_told_once)
{
	static const struct second seconds[] = {
		{true, 0, 0, 0, 0},
		{true, 0, 0, 0, 0},
		{false, 0, 0, PORT_LINK_DOWN, 0},
		{false, 0, 0, 0, 0},
		{true, 0, 0, PORT_LINK_UP, 1},
		{true, 0, 0, 0, 1},
	};
	check_seconds(seconds, COUNT(seconds));
}
END_TEST

START_TEST(a_start_without_link_is_told)
{
	static const struct second seconds[] = {
		{false, 0, 0, PORT_LINK_DOWN, 0},
		{true, 0, 0, PORT_LINK_UP, 1},
	};
	check_seconds(seconds, COUNT(seconds));
}
END_TEST

START_TEST(drops_are_told_once_a_minute)
{
	struct second seconds[122];
	for (size_t i = 0; i < COUNT(seconds); i++)
		seconds[i] = (struct second){true, i, i / 2, 0, 0};
	seconds[1].news = seconds[61].news = seconds[121].news = PORT_DROPS;
	check_seconds(seconds, COUNT(seconds));
}
END_TEST

/* These two functions replace DPDK's. */
static const struct rte_eth_xstat_name xstat_names[] = {
	{"rx_errors"}, {"rx_q0_packets"}, {"rx_q0_errors"}, {"rx_q15_errors"}};

int
rte_eth_xstats_get_names(uint16_t id, struct rte_eth_xstat_name *names, unsigned size)
{
	ck_assert_uint_eq(id, 0);
	if (size >= COUNT(xstat_names))
		memcpy(names, xstat_names, sizeof(xstat_names));
	return COUNT(xstat_names);
}

int
rte_eth_xstats_get(uint16_t id, struct rte_eth_xstat *xstats, unsigned size)
{
	static const uint64_t values[COUNT(xstat_names)] = {4000, 50000, 20, 300};
	ck_assert_uint_eq(id, 0);
	for (unsigned i = 0; i < size && i < COUNT(values); i++)
		xstats[i] = (struct rte_eth_xstat){i, values[i]};
	return COUNT(values);
}

/* With rx_drop_en ixgbe counts in QPRDC, which is its q_errors. mlx5 repeats rx_nombuf there. */
START_TEST(drops_of_single_queues_count_where_the_driver_has_them_nowhere_else)
{
	const struct rte_eth_link link = {.link_status = RTE_ETH_LINK_UP};
	const struct rte_eth_stats stats = {.imissed = 1};
	for (int ixgbe = 0; ixgbe < 2; ixgbe++) {
		const struct rte_eth_dev_info info = {.driver_name =
							      ixgbe ? "net_ixgbe" : "mlx5_pci"};
		struct port_watch watch;
		ck_assert_int_eq(port_watch_start(&watch, 0, &info), 0);
		port_watch_stop(&watch); /* its thread must not outlive the variable */
		ck_assert_uint_eq(port_watch_take(&watch, &link, &stats, 0), PORT_DROPS);
		ck_assert_uint_eq(watch.ring_full, ixgbe ? 321 : 1);
	}
}
END_TEST

START_TEST(a_removal_overrides_a_reset)
{
	struct port_watch watch = {0};
	port_watch_lose(&watch, PORT_RESET);
	port_watch_lose(&watch, PORT_HUNG);
	ck_assert_int_eq(watch.loss, PORT_RESET);
	port_watch_lose(&watch, PORT_REMOVED);
	port_watch_lose(&watch, PORT_RESET);
	ck_assert_int_eq(watch.loss, PORT_REMOVED);
}
END_TEST

static struct {
	int link_error, stats_error;
	bool up;
	unsigned calls;
	rte_eth_dev_cb_fn callbacks[RTE_ETH_EVENT_MAX];
} driver = {.link_error = -ENOTSUP, .stats_error = -ENOTSUP};

/* These three replace DPDK's. */
int
rte_eth_link_get_nowait(uint16_t id, struct rte_eth_link *link)
{
	(void)id;
	driver.calls++;
	*link = (struct rte_eth_link){.link_status = driver.up};
	return driver.link_error;
}

int
rte_eth_stats_get(uint16_t id, struct rte_eth_stats *stats)
{
	(void)id;
	driver.calls++;
	*stats = (struct rte_eth_stats){.ierrors = 7};
	return driver.stats_error;
}

int
rte_eth_dev_callback_register(uint16_t id, enum rte_eth_event_type event, rte_eth_dev_cb_fn call,
			      void *argument)
{
	(void)id, (void)argument;
	driver.callbacks[event] = call;
	return 0;
}

static void
start_watching(struct port_watch *watch)
{
	ck_assert_int_eq(port_watch_start(watch, 0, &(struct rte_eth_dev_info){.driver_name = ""}),
			 0);
}

/* Returns after a poll that began after the call. */
static void
await_poll(struct port_watch *watch)
{
	pthread_mutex_lock(&watch->driver);
	watch->polled = false;
	while (!watch->polled) {
		pthread_cond_signal(&watch->wake);
		pthread_mutex_unlock(&watch->driver);
		usleep(1000);
		pthread_mutex_lock(&watch->driver);
	}
	pthread_mutex_unlock(&watch->driver);
}

START_TEST(a_driver_may_lack_the_link_or_the_counters)
{
	static const struct {
		int link_error, stats_error;
		bool told_up, up;
		uint64_t damaged;
	} rows[] = {
		{0, -ENOTSUP, true, true, 0},
		{0, -ENOTSUP, false, false, 0},
		{-ENOTSUP, 0, false, true, 7},
	};
	for (size_t i = 0; i < COUNT(rows); i++) {
		struct port_watch watch;
		driver.link_error = rows[i].link_error;
		driver.stats_error = rows[i].stats_error;
		driver.up = rows[i].told_up;
		start_watching(&watch);
		await_poll(&watch);
		port_watch_stop(&watch);
		ck_assert_int_eq(watch.up, rows[i].up);
		ck_assert_uint_eq(watch.damaged, rows[i].damaged);
	}
}
END_TEST

/* rte_ethdev.h, enum rte_eth_event_type. A port whose link is down is not taken for hung. */
START_TEST(a_driver_that_recovers_is_left_alone_until_it_tells_the_result)
{
	for (int fails = 0; fails < 2; fails++) {
		enum rte_eth_event_type result =
			fails ? RTE_ETH_EVENT_RECOVERY_FAILED : RTE_ETH_EVENT_RECOVERY_SUCCESS;
		struct port_watch watch;
		driver.up = true;
		start_watching(&watch);
		driver.callbacks[RTE_ETH_EVENT_ERR_RECOVERING](0, RTE_ETH_EVENT_ERR_RECOVERING,
							       &watch, NULL);
		await_poll(&watch);
		driver.calls = 0;
		await_poll(&watch);
		ck_assert(driver.calls == 0 && !watch.up && watch.loss == PORT_HERE);
		driver.callbacks[result](0, result, &watch, NULL);
		port_watch_stop(&watch);
		ck_assert(!watch.recovering);
		ck_assert_int_eq(watch.loss, fails ? PORT_REMOVED : PORT_RESET);
	}
}
END_TEST

START_TEST(a_queue_hangs_if_it_takes_nothing_that_it_is_offered)
{
	struct queue_progress idle = {0}, slow = {0}, hung = {0};
	for (unsigned second = 1; second <= 2 * PORT_HUNG_CHECKS; second++) {
		/* An lcore in a long command offers nothing, although frames may wait. */
		ck_assert(!port_watch_queue_hangs(&idle, 1, 0));
		ck_assert(!port_watch_queue_hangs(&slow, 1000ul * second, second / 2));
		ck_assert_int_eq(port_watch_queue_hangs(&hung, 1000ul * second, 0),
				 second >= PORT_HUNG_CHECKS);
	}
}
END_TEST

/* These three replace DPDK's. A port's device and its bus are just the bus's name. */
static char buses[][8] = {"vdev", "vdev", "pci", "vmbus"};

int
rte_eth_dev_info_get(uint16_t id, struct rte_eth_dev_info *info)
{
	*info = (struct rte_eth_dev_info){.device = (void *)buses[id]};
	return 0;
}

const struct rte_bus *
rte_dev_bus(const struct rte_device *device)
{
	return (const void *)device;
}

const char *
rte_bus_name(const struct rte_bus *bus)
{
	return (const void *)bus;
}

START_TEST(cards_their_bonds_and_netvsc_are_nics)
{
	const struct bond none = {.count = 0};
	for (uint16_t id = 0; id < 4; id++) {
		const struct bond bond = {.count = 2, .members = {1, id}};
		ck_assert_int_eq(port_has_nic(id, &none), id >= 2);
		ck_assert_int_eq(port_has_nic(0, &bond), id >= 2);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("port_watch", each_change_of_the_link_is_told_once,
			 a_start_without_link_is_told, drops_are_told_once_a_minute,
			 drops_of_single_queues_count_where_the_driver_has_them_nowhere_else,
			 a_removal_overrides_a_reset, cards_their_bonds_and_netvsc_are_nics,
			 a_driver_may_lack_the_link_or_the_counters,
			 a_driver_that_recovers_is_left_alone_until_it_tells_the_result,
			 a_queue_hangs_if_it_takes_nothing_that_it_is_offered);
}
