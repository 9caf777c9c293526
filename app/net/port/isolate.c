/* app/net/port/isolate.c - a rule for each IP version spreads TCP over the queues, and a last one
 * gives everything else to the first queue. With one queue that rule is enough. */
#include "app/net/port/isolate.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <rte_errno.h>
#include <rte_ethdev.h>
#include <rte_flow.h>

#include "app/net/port/port.h"
#include "app/sys/threads/log.h"
#include "proto/inet/toeplitz.h"

#define KEY_SIZE 40 /* mlx5 takes a key with a rule if it has this many bytes */

enum { RULE_SPREAD, RULE_REST }; /* priorities: the lower number is looked at first */

int
isolate_port(uint16_t port_id, char error[ISOLATE_ERROR_MAX])
{
	struct rte_flow_error why = {0};
	int rc = rte_flow_isolate(port_id, 1, &why);
	if (rc < 0)
		snprintf(error, ISOLATE_ERROR_MAX,
			 "port %u does not support flow isolation (%.80s): use a profile without "
			 "mac-apart isolated, or see drivers-config/README.md",
			 port_id, why.message != NULL ? why.message : rte_strerror(-rc));
	return rc;
}

static int
add_rule(uint16_t port_id, uint32_t priority, const struct rte_flow_item *pattern,
	 const struct rte_flow_action *action, char error[ISOLATE_ERROR_MAX])
{
	struct rte_flow_attr attr = {.priority = priority, .ingress = 1};
	struct rte_flow_action actions[] = {*action, {.type = RTE_FLOW_ACTION_TYPE_END}};
	struct rte_flow_error why = {0};
	rte_errno = 0;
	if (rte_flow_create(port_id, &attr, pattern, actions, &why) != NULL)
		return 0;
	int rc = rte_errno != 0 ? rte_errno : ENOTSUP;
	snprintf(error, ISOLATE_ERROR_MAX,
		 "port %u rejected the node's flow rule (%.80s): use a profile without mac-apart "
		 "isolated, or see drivers-config/README.md",
		 port_id, why.message != NULL ? why.message : rte_strerror(rc));
	return -rc;
}

int
isolate_take(uint16_t port_id, const struct port_plan *plan, const uint8_t mac[6],
	     char error[ISOLATE_ERROR_MAX])
{
	struct rte_flow_item_eth ours = {0}, whole = {0};
	memcpy(ours.hdr.dst_addr.addr_bytes, mac, sizeof(ours.hdr.dst_addr.addr_bytes));
	memset(whole.hdr.dst_addr.addr_bytes, 0xff, sizeof(whole.hdr.dst_addr.addr_bytes));
	const struct rte_flow_item eth = {RTE_FLOW_ITEM_TYPE_ETH, &ours, NULL, &whole};
	const struct rte_flow_item any[] = {eth, {.type = RTE_FLOW_ITEM_TYPE_END}};
	struct rte_flow_item tcp[] = {eth,
				      {.type = RTE_FLOW_ITEM_TYPE_IPV4},
				      {.type = RTE_FLOW_ITEM_TYPE_TCP},
				      {.type = RTE_FLOW_ITEM_TYPE_END}};
	uint16_t queues[PORT_QUEUES_MAX];
	for (uint16_t i = 0; i < PORT_QUEUES_MAX; i++)
		queues[i] = i;
	struct rte_flow_action_rss rss = {.types = plan->rss_hf & RTE_ETH_RSS_NONFRAG_IPV4_TCP,
					  .key_len = KEY_SIZE,
					  .key = toeplitz_key,
					  .queue_num = plan->queues,
					  .queue = queues};
	const struct rte_flow_action_queue queue = {.index = 0};
	const struct rte_flow_action spread = {RTE_FLOW_ACTION_TYPE_RSS, &rss};
	const struct rte_flow_action first = {RTE_FLOW_ACTION_TYPE_QUEUE, &queue};
	int rc = 0;
	if (rss.types != 0)
		rc = add_rule(port_id, RULE_SPREAD, tcp, &spread, error);
	tcp[1].type = RTE_FLOW_ITEM_TYPE_IPV6;
	rss.types = plan->rss_hf & RTE_ETH_RSS_NONFRAG_IPV6_TCP;
	if (rc == 0 && rss.types != 0)
		rc = add_rule(port_id, RULE_SPREAD, tcp, &spread, error);
	if (rc == 0)
		rc = add_rule(port_id, RULE_REST, any, &first, error);
	if (rc == 0)
		log_notice("port %u: receives frames for " RTE_ETHER_ADDR_PRT_FMT
			   ", other frames go to the kernel",
			   port_id, RTE_ETHER_ADDR_BYTES(&ours.hdr.dst_addr));
	return rc;
}
