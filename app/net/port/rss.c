/* app/net/port/rss.c - some drivers take the key with the configuration only, others only later, so
 * it is offered both times. */
#include "app/net/port/rss.h"

#include <string.h>

#include <rte_ethdev.h>

#include "app/net/port/port_plan.h"
#include "proto/inet/toeplitz.h"

#define KEY_USED 16 /* bytes of the key that TCP over IPv4 needs */
/* Drivers without a size of their own take that of the specification. */
#define KEY_DEFAULT 40
#define GROUPS_MAX  (RTE_ETH_RSS_RETA_SIZE_512 / RTE_ETH_RETA_GROUP_SIZE)

/* Drivers copy the key and never write to it. */
static struct rte_eth_rss_conf
request(uint64_t types, uint8_t key_size)
{
	return (struct rte_eth_rss_conf){.rss_key = (uint8_t *)(uintptr_t)toeplitz_key,
					 .rss_key_len = key_size,
					 .rss_hf = types};
}

int
rss_configure(uint16_t port_id, const struct port_plan *plan, struct rte_eth_conf *conf)
{
	struct rte_eth_dev_info info;
	if (plan->rss_hf == 0)
		return rte_eth_dev_configure(port_id, plan->queues, plan->queues, conf);
	conf->rxmode.mq_mode = RTE_ETH_MQ_RX_RSS;
	if (rte_eth_dev_info_get(port_id, &info) == 0 && info.hash_key_size >= KEY_USED &&
	    info.hash_key_size <= TOEPLITZ_KEY_MAX) {
		conf->rx_adv_conf.rss_conf = request(plan->rss_hf, info.hash_key_size);
		if (rte_eth_dev_configure(port_id, plan->queues, plan->queues, conf) == 0)
			return 0;
	}
	conf->rx_adv_conf.rss_conf = (struct rte_eth_rss_conf){.rss_hf = plan->rss_hf};
	return rte_eth_dev_configure(port_id, plan->queues, plan->queues, conf);
}

/* Returns 1: it has our key; 0: another one; negative errno: it does not tell. */
static int
has_our_key(uint16_t port_id, uint8_t key_size)
{
	uint8_t key[TOEPLITZ_KEY_MAX] = {0};
	struct rte_eth_rss_conf conf = {.rss_key = key, .rss_key_len = key_size};
	int rc = rte_eth_dev_rss_hash_conf_get(port_id, &conf);
	return rc < 0 ? rc : memcmp(key, toeplitz_key, KEY_USED) == 0;
}

static enum rss_result
program_key(uint16_t port_id, uint64_t types, const struct rte_eth_dev_info *info)
{
	uint8_t size = info->hash_key_size != 0 ? info->hash_key_size : KEY_DEFAULT;
	if (size > TOEPLITZ_KEY_MAX)
		return RSS_OTHER_KEY;
	int has = has_our_key(port_id, size);
	if (has == 1)
		return RSS_PROGRAMMED;
	struct rte_eth_rss_conf conf = request(types, size);
	int rc = rte_eth_dev_rss_hash_update(port_id, &conf);
	if (has < 0)
		return rc == 0 || info->hash_key_size >= KEY_USED ? RSS_UNREAD : RSS_OTHER_KEY;
	return rc == 0 && has_our_key(port_id, size) == 1 ? RSS_PROGRAMMED : RSS_OTHER_KEY;
}

static uint16_t
queue_of_entry(const struct port_plan *plan, unsigned entry)
{
	return (uint16_t)(entry % plan->data_lcores % plan->queues);
}

/* Returns 1: it has our table; 0: another one; negative errno: it does not tell. */
static int
has_our_table(uint16_t port_id, const struct port_plan *plan, uint16_t size)
{
	struct rte_eth_rss_reta_entry64 groups[GROUPS_MAX] = {0};
	for (unsigned i = 0; i < size; i++) {
		groups[i / RTE_ETH_RETA_GROUP_SIZE].mask |= UINT64_C(1)
							    << i % RTE_ETH_RETA_GROUP_SIZE;
		groups[i / RTE_ETH_RETA_GROUP_SIZE].reta[i % RTE_ETH_RETA_GROUP_SIZE] = UINT16_MAX;
	}
	int rc = rte_eth_dev_rss_reta_query(port_id, groups, size);
	for (unsigned i = 0; i < size && rc >= 0; i++)
		if (groups[i / RTE_ETH_RETA_GROUP_SIZE].reta[i % RTE_ETH_RETA_GROUP_SIZE] !=
		    queue_of_entry(plan, i))
			return 0;
	return rc < 0 ? rc : 1;
}

static enum rss_result
program_table(uint16_t port_id, const struct port_plan *plan, uint16_t size)
{
	struct rte_eth_rss_reta_entry64 groups[GROUPS_MAX] = {0};
	for (unsigned i = 0; i < size; i++) {
		groups[i / RTE_ETH_RETA_GROUP_SIZE].mask |= UINT64_C(1)
							    << i % RTE_ETH_RETA_GROUP_SIZE;
		groups[i / RTE_ETH_RETA_GROUP_SIZE].reta[i % RTE_ETH_RETA_GROUP_SIZE] =
			queue_of_entry(plan, i);
	}
	int written = rte_eth_dev_rss_reta_update(port_id, groups, size);
	int has = has_our_table(port_id, plan, size);
	if (has < 0)
		return written == 0 ? RSS_UNREAD : RSS_OTHER_TABLE;
	return has == 1 ? RSS_PROGRAMMED : RSS_OTHER_TABLE;
}

/* It reads first, because mlx5 restarts its queues for a new table, and lcores are using them. */
bool
rss_restore(uint16_t port_id, const struct port_plan *plan, const struct rss *rss)
{
	return rss->table != 0 && has_our_table(port_id, plan, rss->table) == 0 &&
	       program_table(port_id, plan, rss->table) == RSS_PROGRAMMED;
}

/* mlx5 has as many entries as queues, if their number is a power of two. */
static bool
divides_evenly(uint16_t entries, uint16_t lcores)
{
	return entries >= RTE_ETH_RETA_GROUP_SIZE || entries % lcores == 0;
}

struct rss
rss_program(uint16_t port_id, const struct port_plan *plan)
{
	struct rte_eth_dev_info info;
	struct rss rss = {.result = RSS_OFF};
	if (plan->rss_hf == 0)
		return rss;
	rss.result = RSS_NO_TABLE;
	if (rte_eth_dev_info_get(port_id, &info) < 0 || !rte_is_power_of_2(info.reta_size) ||
	    !divides_evenly(info.reta_size, plan->data_lcores) ||
	    info.reta_size > RTE_ETH_RSS_RETA_SIZE_512)
		return rss;
	rss.result = program_key(port_id, plan->rss_hf, &info);
	if (rss.result == RSS_OTHER_KEY)
		return rss;
	enum rss_result table = program_table(port_id, plan, info.reta_size);
	if (table != RSS_PROGRAMMED)
		rss.result = table;
	if (table != RSS_OTHER_TABLE)
		rss.table = info.reta_size;
	return rss;
}

const char *
rss_result_text(enum rss_result result)
{
	static const char *const texts[RSS_RESULT_COUNT] = {
		[RSS_OFF] = "off",
		[RSS_PROGRAMMED] = "on, frames arrive at the lcore that owns their connection",
		[RSS_UNREAD] = "on, but the device does not report its key and table",
		[RSS_NO_TABLE] =
			"on, but the device has no table: frames are distributed in software",
		[RSS_OTHER_KEY] =
			"on, but the device rejected the key: frames are distributed in software",
		[RSS_OTHER_TABLE] =
			"on, but the device rejected the table: frames are distributed in software",
	};
	return result < RSS_RESULT_COUNT ? texts[result] : "unknown";
}
