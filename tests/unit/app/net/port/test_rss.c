/* tests/unit/app/net/port/test_rss.c - a device is told how to spread connections, and what it
 * refuses is noticed. The device is DPDK's net_null, which keeps key and table as real ones do; the
 * linker puts functions of this file between it and rss.c, so that it can refuse.
 */
#include "app/net/port/rss.h"

#include <errno.h>
#include <string.h>

#include <rte_eal.h>
#include <rte_ethdev.h>
#include <rte_thash.h>

#include "app/net/port/port_plan.h"
#include "app/net/tcp/owner.h"
#include "proto/base/prng.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define PORT  0
#define TABLE 128

static struct refusals {
	bool key, key_query, table, table_query, no_table;
	uint16_t entries; /* of a table that is smaller than net_null's */
} device;
static struct rte_eth_rss_reta_entry64 small_table;

/* The names are the linker's: --wrap.
 * NOLINTBEGIN(clang-diagnostic-reserved-identifier,readability-identifier-naming) */
int __real_rte_eth_dev_info_get(uint16_t port, struct rte_eth_dev_info *info);
int __wrap_rte_eth_dev_info_get(uint16_t port, struct rte_eth_dev_info *info);
int __real_rte_eth_dev_rss_hash_update(uint16_t port, struct rte_eth_rss_conf *conf);
int __wrap_rte_eth_dev_rss_hash_update(uint16_t port, struct rte_eth_rss_conf *conf);
int __real_rte_eth_dev_rss_hash_conf_get(uint16_t port, struct rte_eth_rss_conf *conf);
int __wrap_rte_eth_dev_rss_hash_conf_get(uint16_t port, struct rte_eth_rss_conf *conf);
int __real_rte_eth_dev_rss_reta_update(uint16_t port, struct rte_eth_rss_reta_entry64 *groups,
				       uint16_t size);
int __wrap_rte_eth_dev_rss_reta_update(uint16_t port, struct rte_eth_rss_reta_entry64 *groups,
				       uint16_t size);
int __real_rte_eth_dev_rss_reta_query(uint16_t port, struct rte_eth_rss_reta_entry64 *groups,
				      uint16_t size);
int __wrap_rte_eth_dev_rss_reta_query(uint16_t port, struct rte_eth_rss_reta_entry64 *groups,
				      uint16_t size);

int
__wrap_rte_eth_dev_info_get(uint16_t port, struct rte_eth_dev_info *info)
{
	int rc = __real_rte_eth_dev_info_get(port, info);
	info->hash_key_size = 0; /* net_null reports one in some releases */
	if (device.no_table)
		info->reta_size = 0;
	else if (device.entries != 0)
		info->reta_size = device.entries;
	return rc;
}

int
__wrap_rte_eth_dev_rss_hash_update(uint16_t port, struct rte_eth_rss_conf *conf)
{
	return device.key ? -ENOTSUP : __real_rte_eth_dev_rss_hash_update(port, conf);
}

int
__wrap_rte_eth_dev_rss_hash_conf_get(uint16_t port, struct rte_eth_rss_conf *conf)
{
	return device.key_query ? -ENOTSUP : __real_rte_eth_dev_rss_hash_conf_get(port, conf);
}

int
__wrap_rte_eth_dev_rss_reta_update(uint16_t port, struct rte_eth_rss_reta_entry64 *groups,
				   uint16_t size)
{
	if (device.entries != 0) {
		small_table = groups[0];
		return size == device.entries ? 0 : -EINVAL;
	}
	return device.table ? -ENOTSUP : __real_rte_eth_dev_rss_reta_update(port, groups, size);
}

int
__wrap_rte_eth_dev_rss_reta_query(uint16_t port, struct rte_eth_rss_reta_entry64 *groups,
				  uint16_t size)
{
	if (device.entries != 0) {
		groups[0] = small_table;
		return 0;
	}
	return device.table_query ? -ENOTSUP
				  : __real_rte_eth_dev_rss_reta_query(port, groups, size);
}
/* NOLINTEND(clang-diagnostic-reserved-identifier,readability-identifier-naming) */

static const struct port_plan three = {
	.queues = 3, .data_lcores = 3, .rss_hf = RTE_ETH_RSS_NONFRAG_IPV4_TCP};

/* A device that was started with a key and a table of its own. */
static struct rss
program(const struct port_plan *plan, struct refusals refusals)
{
	uint8_t other_key[40] = {1, 2, 3};
	struct rte_eth_rss_reta_entry64 other_table[2] = {{.mask = UINT64_MAX},
							  {.mask = UINT64_MAX}};
	struct rte_eth_conf conf = {0};
	device = (struct refusals){0};
	ck_assert_int_eq(rss_configure(PORT, plan, &conf), 0);
	if (plan->rss_hf != 0) {
		struct rte_eth_rss_conf other = {other_key, sizeof(other_key), plan->rss_hf};
		ck_assert_int_eq(rte_eth_dev_rss_hash_update(PORT, &other), 0);
		ck_assert_int_eq(rte_eth_dev_rss_reta_update(PORT, other_table, TABLE), 0);
	}
	device = refusals;
	struct rss rss = rss_program(PORT, plan);
	device = (struct refusals){0};
	return rss;
}

/* Where a device would put a segment, by what it shows of itself. */
static unsigned
queue_of(const struct flow *flow, struct address local)
{
	uint8_t key[40];
	struct rte_eth_rss_conf conf = {.rss_key = key, .rss_key_len = sizeof(key)};
	struct rte_eth_rss_reta_entry64 table[2] = {{.mask = UINT64_MAX}, {.mask = UINT64_MAX}};
	uint32_t tuple[9], words = 0;
	size_t first = address_is_ipv4(local) ? 12 : 0;
	for (size_t at = first; at < 16; at += 4)
		tuple[words++] = load_be32(flow->remote.bytes + at);
	for (size_t at = first; at < 16; at += 4)
		tuple[words++] = load_be32(local.bytes + at);
	tuple[words++] = (uint32_t)flow->remote_port << 16 | flow->local_port;
	ck_assert_int_eq(rte_eth_dev_rss_hash_conf_get(PORT, &conf), 0);
	ck_assert_int_eq(rte_eth_dev_rss_reta_query(PORT, table, TABLE), 0);
	uint32_t entry = rte_softrss(tuple, words, key) % TABLE;
	return table[entry / 64].reta[entry % 64];
}

START_TEST(a_connections_frames_come_to_the_queue_of_its_lcore)
{
	struct prng prng;
	prng_seed(&prng, 1);
	for (uint16_t lcores = 2; lcores <= 15; lcores++)
		for (uint16_t queues = 2; queues <= lcores; queues++) {
			struct port_plan plan = {queues, lcores, .rss_hf = three.rss_hf};
			struct rss rss = program(&plan, (struct refusals){0});
			ck_assert_int_eq(rss.result, RSS_PROGRAMMED);
			ck_assert_uint_eq(rss.table, TABLE);
			struct owner_map owners = {
				.data_count = lcores, .rss_table = rss.table, .client_port = 6379};
			for (unsigned i = 0; i < 100; i++) {
				struct address local = address_from_ipv4(0x0a4d0002);
				struct flow flow = {address_from_ipv4((uint32_t)prng_next(&prng)),
						    (uint16_t)prng_next(&prng), 6379};
				if (i % 2 == 1) { /* IPv6 */
					store_le64(local.bytes, prng_next(&prng));
					store_le64(flow.remote.bytes, prng_next(&prng));
				}
				unsigned owner = owner_of_flow(&owners, &flow, local);
				ck_assert_uint_eq(queue_of(&flow, local), (owner - 1) % queues);
			}
		}
}
END_TEST

START_TEST(what_a_device_refuses_is_noticed)
{
	static const struct {
		struct refusals refusals;
		enum rss_result result;
		uint16_t table;
	} rows[] = {
		{{.key = true}, RSS_OTHER_KEY, 0},
		{{.table = true}, RSS_OTHER_TABLE, 0},
		{{.table = true, .table_query = true}, RSS_OTHER_TABLE, 0},
		{{.key_query = true}, RSS_UNREAD, TABLE},
		{{.key = true, .key_query = true}, RSS_OTHER_KEY, 0},
		{{.table_query = true}, RSS_UNREAD, TABLE},
		{{.no_table = true}, RSS_NO_TABLE, 0},
	};
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct rss rss = program(&three, rows[i].refusals);
		ck_assert_int_eq(rss.result, rows[i].result);
		ck_assert_uint_eq(rss.table, rows[i].table);
	}
	struct port_plan one = {.queues = 1, .data_lcores = 3};
	ck_assert_int_eq(program(&one, (struct refusals){0}).result, RSS_OFF);
}
END_TEST

/* mlx5_dev_configure_rss_reta() makes a table as long as the number of queues, if that is a power
 * of two. */
START_TEST(a_small_table_is_used_if_it_divides_evenly_among_the_lcores)
{
	struct port_plan plan = {4, 4, .rss_hf = three.rss_hf};
	struct rss rss = program(&plan, (struct refusals){.entries = 4});
	ck_assert(rss.result == RSS_PROGRAMMED && rss.table == 4);
	ck_assert_uint_eq(small_table.mask, 0xf);
	for (unsigned i = 0; i < 4; i++)
		ck_assert_uint_eq(small_table.reta[i], i);
	plan.data_lcores = 5; /* the fifth would get no connection */
	ck_assert_int_eq(program(&plan, (struct refusals){.entries = 4}).result, RSS_NO_TABLE);
}
END_TEST

int
main(void)
{
	static char null_device[] = "net_null0";
	if (!eal_begin(null_device))
		return 1;
	return RUN_CASES("rss", a_connections_frames_come_to_the_queue_of_its_lcore,
			 what_a_device_refuses_is_noticed,
			 a_small_table_is_used_if_it_divides_evenly_among_the_lcores);
}
