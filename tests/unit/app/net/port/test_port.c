/* tests/unit/app/net/port/test_port.c - a port's pools and queues, a card that the kernel keeps,
 * and one that cannot be shared.
 *
 * The functions below stand between port.c and DPDK, and refuse what mlx5 refuses (its guide, and
 * "Flow isolated mode" of DPDK's programmer's guide): isolation once the port has started, rules
 * before.
 */
#include "app/net/port/port.h"

#include <string.h>

#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_ethdev.h>
#include <rte_flow.h>
#include <rte_ring.h>

#include "proto/inet/toeplitz.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define PORT 0

struct rule {
	uint32_t priority;
	struct rte_ether_addr mac;
	bool ipv6, tcp, spread;
	struct rte_flow_action_rss rss;
};

static struct {
	bool can_isolate, isolated, started;
	unsigned refuse_at; /* which rule is refused, from 1; 0: none */
	unsigned count;
	struct rule rules[4];
	bool powers_of_two; /* it starts with no other number of queues, as vmxnet3 and ixgbe_vf */
	uint16_t queues, dropping; /* receive queues, and those of them with rx_drop_en */
	uint16_t tx_queues;
	unsigned busy_starts; /* so many more starts give -EAGAIN */
	bool promiscuous;
	int promiscuous_error;
} card;

/* The names are the linker's: --wrap.
 * NOLINTBEGIN(clang-diagnostic-reserved-identifier,readability-identifier-naming) */
int __real_rte_flow_isolate(uint16_t port, int set, struct rte_flow_error *error);
int __wrap_rte_flow_isolate(uint16_t port, int set, struct rte_flow_error *error);
struct rte_flow *__wrap_rte_flow_create(uint16_t port, const struct rte_flow_attr *attr,
					const struct rte_flow_item *pattern,
					const struct rte_flow_action *actions,
					struct rte_flow_error *error);
int __real_rte_eth_dev_start(uint16_t port);
int __wrap_rte_eth_dev_start(uint16_t port);
int __real_rte_eth_rx_queue_setup(uint16_t port, uint16_t queue, uint16_t descriptors,
				  unsigned socket, const struct rte_eth_rxconf *conf,
				  struct rte_mempool *pool);
int __wrap_rte_eth_rx_queue_setup(uint16_t port, uint16_t queue, uint16_t descriptors,
				  unsigned socket, const struct rte_eth_rxconf *conf,
				  struct rte_mempool *pool);
int __real_rte_eth_tx_queue_setup(uint16_t port, uint16_t queue, uint16_t descriptors,
				  unsigned socket, const struct rte_eth_txconf *conf);
int __wrap_rte_eth_tx_queue_setup(uint16_t port, uint16_t queue, uint16_t descriptors,
				  unsigned socket, const struct rte_eth_txconf *conf);

int
__wrap_rte_eth_tx_queue_setup(uint16_t port, uint16_t queue, uint16_t descriptors, unsigned socket,
			      const struct rte_eth_txconf *conf)
{
	card.tx_queues = queue + 1;
	return __real_rte_eth_tx_queue_setup(port, queue, descriptors, socket, conf);
}

int
__wrap_rte_eth_rx_queue_setup(uint16_t port, uint16_t queue, uint16_t descriptors, unsigned socket,
			      const struct rte_eth_rxconf *conf, struct rte_mempool *pool)
{
	ck_assert_uint_gt(card.tx_queues, queue); /* rte_ethdev.h: transmit queues come first */
	if (queue == 0)
		card.queues = card.dropping = 0;
	card.queues++;
	if (conf != NULL && conf->rx_drop_en)
		card.dropping++;
	return __real_rte_eth_rx_queue_setup(port, queue, descriptors, socket, conf, pool);
}

int
__wrap_rte_flow_isolate(uint16_t port, int set, struct rte_flow_error *error)
{
	if (!card.can_isolate) /* net_null has no rte_flow */
		return __real_rte_flow_isolate(port, set, error);
	if (card.started)
		return rte_flow_error_set(error, EBUSY, RTE_FLOW_ERROR_TYPE_UNSPECIFIED, NULL,
					  "port must be stopped first");
	card.isolated = set != 0;
	return 0;
}

struct rte_flow *
__wrap_rte_flow_create(uint16_t port, const struct rte_flow_attr *attr,
		       const struct rte_flow_item *pattern, const struct rte_flow_action *actions,
		       struct rte_flow_error *error)
{
	struct rule *rule = &card.rules[card.count++];
	(void)port;
	if (!card.started || card.count == card.refuse_at) {
		rte_flow_error_set(error, ENODEV, RTE_FLOW_ERROR_TYPE_UNSPECIFIED, NULL,
				   card.started ? "no such rule" : "port not started");
		return NULL;
	}
	ck_assert(attr->ingress && !attr->egress && !attr->transfer);
	ck_assert_int_eq(pattern[0].type, RTE_FLOW_ITEM_TYPE_ETH);
	const struct rte_flow_item_eth *spec = pattern[0].spec, *mask = pattern[0].mask;
	ck_assert(rte_is_broadcast_ether_addr(&mask->hdr.dst_addr) &&
		  rte_is_zero_ether_addr(&mask->hdr.src_addr));
	ck_assert_uint_eq(mask->hdr.ether_type, 0);
	rule->priority = attr->priority;
	rule->mac = spec->hdr.dst_addr;
	rule->ipv6 = pattern[1].type == RTE_FLOW_ITEM_TYPE_IPV6;
	rule->tcp = (rule->ipv6 || pattern[1].type == RTE_FLOW_ITEM_TYPE_IPV4) &&
		    pattern[2].type == RTE_FLOW_ITEM_TYPE_TCP;
	ck_assert_int_eq(pattern[rule->tcp ? 3 : 1].type, RTE_FLOW_ITEM_TYPE_END);
	rule->spread = actions[0].type == RTE_FLOW_ACTION_TYPE_RSS;
	if (rule->spread) {
		rule->rss = *(const struct rte_flow_action_rss *)actions[0].conf;
	} else {
		ck_assert_int_eq(actions[0].type, RTE_FLOW_ACTION_TYPE_QUEUE);
		ck_assert_uint_eq(((const struct rte_flow_action_queue *)actions[0].conf)->index,
				  0);
	}
	ck_assert_int_eq(actions[1].type, RTE_FLOW_ACTION_TYPE_END);
	return (struct rte_flow *)rule;
}

int
__wrap_rte_eth_dev_start(uint16_t port)
{
	if (card.busy_starts > 0) {
		card.busy_starts--;
		return -EAGAIN;
	}
	if (card.powers_of_two && !rte_is_power_of_2(card.queues))
		return -EINVAL;
	int rc = __real_rte_eth_dev_start(port);
	card.started = rc == 0;
	return rc;
}
/* NOLINTEND(clang-diagnostic-reserved-identifier,readability-identifier-naming) */

/* The linker prefers this to DPDK's function. */
int
rte_eth_promiscuous_enable(uint16_t port_id)
{
	ck_assert_uint_eq(port_id, PORT);
	card.promiscuous = card.promiscuous_error == 0;
	return card.promiscuous_error;
}

static struct port port;
static bool mac_apart = true;
static struct address ipv6; /* the node's */

static int
start(uint16_t queues, bool isolated, char error[PORT_ERROR_MAX])
{
	struct port_plan plan = {.queues = queues,
				 .data_lcores = queues,
				 .rx_descriptors = 64,
				 .tx_descriptors = 64,
				 .mtu = 1500,
				 .mac_apart = mac_apart,
				 .isolated = isolated,
				 .rss_hf = queues > 1 ? RTE_ETH_RSS_NONFRAG_IPV4_TCP : 0,
				 .data_mbufs = 1023,
				 .control_mbufs = 1023,
				 .mbuf_data_size = 2176};
	plan.ipv6 = ipv6;
	if (!address_is_none(ipv6) && queues > 1)
		plan.rss_hf |= RTE_ETH_RSS_NONFRAG_IPV6_TCP;
	card.started = card.isolated = card.promiscuous = false;
	card.count = card.tx_queues = 0;
	error[0] = '\0';
	int rc = port_start(&port, PORT, &plan, 0, error);
	if (rc == 0)
		rte_eth_dev_stop(PORT);
	ck_assert(rc == 0 || (error[0] != '\0' && strchr(error, '\n') == NULL));
	return rc;
}

static void
free_pools(void)
{
	rte_mempool_free(port.data_pool);
	rte_mempool_free(port.control_pool);
}

/* DPDK's programmer's guide, "Ring Library", "MT relaxed tail sync mode". */
START_TEST(no_lcore_spins_for_one_that_was_preempted_with_a_pools_ring)
{
	char error[PORT_ERROR_MAX];
	ck_assert_msg(start(1, false, error) == 0, "%s", error);
	ck_assert_uint_eq(card.count, 0);
	const struct rte_mempool *pools[] = {port.data_pool, port.control_pool};
	for (unsigned i = 0; i < 2; i++) {
		const struct rte_ring *ring = pools[i]->pool_data;
		ck_assert_int_eq(rte_ring_get_prod_sync_type(ring), RTE_RING_SYNC_MT_RTS);
		ck_assert_int_eq(rte_ring_get_cons_sync_type(ring), RTE_RING_SYNC_MT_RTS);
		/* Places that are free only when that lcore has gone on. */
		ck_assert_uint_le(rte_ring_get_cons_htd_max(ring),
				  rte_ring_get_capacity(ring) - pools[i]->size);
	}
	free_pools();
}
END_TEST

/* ixgbe_dev_rx_init() sets SRRCTL.Drop_En from rx_drop_en, which is 0 by default. */
START_TEST(a_full_queue_drops_its_frames_if_there_are_other_queues)
{
	char error[PORT_ERROR_MAX];
	for (uint16_t queues = 1; queues <= 3; queues++) {
		ck_assert_msg(start(queues, false, error) == 0, "%s", error);
		ck_assert_uint_eq(card.queues, queues);
		ck_assert_uint_eq(card.dropping, queues > 1 ? queues : 0);
		free_pools();
	}
}
END_TEST

START_TEST(a_card_that_refuses_three_queues_gets_two)
{
	char error[PORT_ERROR_MAX];
	card.powers_of_two = true;
	ck_assert_msg(start(3, false, error) == 0, "%s", error);
	card.powers_of_two = false;
	ck_assert(card.started && card.queues == 2);
	ck_assert(port.plan.queues == 2 && port.plan.data_lcores == 3);
	free_pools();
}
END_TEST

/* rte_eth_dev_start(): "-EAGAIN: If start operation must be retried." */
START_TEST(a_start_that_must_be_retried_costs_no_queue)
{
	char error[PORT_ERROR_MAX];
	card.busy_starts = 3;
	ck_assert_msg(start(2, false, error) == 0, "%s", error);
	ck_assert_uint_eq(port.plan.queues, 2);
	free_pools();
}
END_TEST

START_TEST(only_a_port_that_must_receive_for_another_address_is_promiscuous)
{
	struct rte_ether_addr ports;
	char error[PORT_ERROR_MAX];
	ck_assert_int_eq(rte_eth_macaddr_get(PORT, &ports), 0);
	for (int apart = 0; apart < 2; apart++) {
		mac_apart = apart;
		ck_assert_msg(start(1, false, error) == 0, "%s", error);
		ck_assert_int_eq(memcmp(port.mac, &ports, sizeof(ports)) != 0, apart);
		ck_assert_int_eq(card.promiscuous, apart);
		free_pools();
	}
}
END_TEST

START_TEST(a_driver_without_promiscuous_mode_starts)
{
	char error[PORT_ERROR_MAX];
	card.promiscuous_error = -ENOTSUP;
	ck_assert_msg(start(1, false, error) == 0, "%s", error);
	card.promiscuous_error = 0;
	free_pools();
}
END_TEST

START_TEST(a_card_that_cannot_be_shared_is_refused_in_one_line)
{
	char error[PORT_ERROR_MAX];
	card.can_isolate = false;
	ck_assert_int_lt(start(1, true, error), 0);
	ck_assert(!card.started);
	ck_assert_msg(strstr(error, "port 0 does not support flow isolation") != NULL &&
			      strstr(error, "without mac-apart isolated") != NULL,
		      "%s", error);
	free_pools();
}
END_TEST

/* The last case: a port that does not start is closed. */
START_TEST(a_refused_rule_is_told_in_the_drivers_words)
{
	char error[PORT_ERROR_MAX];
	card.can_isolate = true;
	card.refuse_at = 1;
	ck_assert_int_eq(start(1, true, error), -ENODEV);
	card.refuse_at = 0;
	ck_assert_msg(strstr(error, "rejected the node's flow rule (no such rule)") != NULL, "%s",
		      error);
	free_pools();
}
END_TEST

START_TEST(frames_for_our_own_address_are_taken_and_no_others)
{
	struct rte_ether_addr kernels;
	char error[PORT_ERROR_MAX];
	card.can_isolate = true;
	ck_assert_int_eq(rte_eth_macaddr_get(PORT, &kernels), 0);
	ck_assert_msg(start(2, true, error) == 0, "%s", error);
	ck_assert(card.isolated && !card.promiscuous);
	ck_assert_uint_eq(card.count, 2);
	for (unsigned i = 0; i < card.count; i++) {
		ck_assert_mem_eq(&card.rules[i].mac, port.mac, 6);
		ck_assert(!rte_is_same_ether_addr(&card.rules[i].mac, &kernels));
		ck_assert(rte_is_unicast_ether_addr(&card.rules[i].mac));
	}
	const struct rule *spread = &card.rules[0], *rest = &card.rules[1];
	ck_assert(spread->tcp && spread->spread && !rest->tcp && !rest->spread);
	ck_assert_uint_lt(spread->priority, rest->priority);
	ck_assert_uint_eq(spread->rss.types, RTE_ETH_RSS_NONFRAG_IPV4_TCP);
	ck_assert_uint_eq(spread->rss.queue_num, 2);
	ck_assert_uint_eq(spread->rss.key_len, 40);
	ck_assert_mem_eq(spread->rss.key, toeplitz_key, 40);
	free_pools();
}
END_TEST

START_TEST(an_isolated_port_spreads_ipv6_by_a_rule_of_its_own)
{
	char error[PORT_ERROR_MAX];
	card.can_isolate = true;
	ck_assert(address_parse(SPAN("2001:db8::2"), &ipv6));
	ck_assert_msg(start(2, true, error) == 0, "%s", error);
	ipv6 = ADDRESS_NONE;
	ck_assert_uint_eq(card.count, 3);
	ck_assert(card.rules[1].ipv6 && card.rules[1].tcp && card.rules[1].spread);
	ck_assert_uint_eq(card.rules[0].rss.types, RTE_ETH_RSS_NONFRAG_IPV4_TCP);
	ck_assert_uint_eq(card.rules[1].rss.types, RTE_ETH_RSS_NONFRAG_IPV6_TCP);
	free_pools();
}
END_TEST

static struct rte_ether_addr groups[4];

/* The linker prefers this to DPDK's function. */
int
rte_eth_dev_set_mc_addr_list(uint16_t port_id, struct rte_ether_addr *list, uint32_t count)
{
	ck_assert(port_id == PORT && count < RTE_DIM(groups));
	memcpy(groups, list, count * sizeof(*list));
	return 0;
}

/* RFC 4291 2.8 and RFC 2464 7 */
START_TEST(the_multicast_filter_has_all_nodes_and_both_solicited_node_groups)
{
	char error[PORT_ERROR_MAX];
	ck_assert(address_parse(SPAN("2001:db8::1234:5678"), &ipv6));
	ck_assert_msg(start(1, false, error) == 0, "%s", error);
	ipv6 = ADDRESS_NONE;
	ck_assert_mem_eq(&groups[0], "\x33\x33\0\0\0\1", 6);
	ck_assert_mem_eq(&groups[1], "\x33\x33\xff\x34\x56\x78", 6);
	ck_assert_mem_eq(&groups[2], "\x33\x33\xff", 3);
	ck_assert_mem_eq(groups[2].addr_bytes + 3, port.mac + 3, 3);
	free_pools();
}
END_TEST

int
main(void)
{
	static char device[] = "net_null0";
	if (!eal_begin(device))
		return 1;
	return RUN_CASES("port", no_lcore_spins_for_one_that_was_preempted_with_a_pools_ring,
			 an_isolated_port_spreads_ipv6_by_a_rule_of_its_own,
			 the_multicast_filter_has_all_nodes_and_both_solicited_node_groups,
			 a_full_queue_drops_its_frames_if_there_are_other_queues,
			 a_card_that_refuses_three_queues_gets_two,
			 a_start_that_must_be_retried_costs_no_queue,
			 only_a_port_that_must_receive_for_another_address_is_promiscuous,
			 a_driver_without_promiscuous_mode_starts,
			 a_card_that_cannot_be_shared_is_refused_in_one_line,
			 frames_for_our_own_address_are_taken_and_no_others,
			 a_refused_rule_is_told_in_the_drivers_words);
}
