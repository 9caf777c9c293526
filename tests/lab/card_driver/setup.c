/* tests/lab/card_driver/setup.c - the functions of rte_ethdev.h that configure the card. The tap
 * below it gets the same queues, and no offloads. */
#include "tests/lab/card_driver/card.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <rte_malloc.h>

#define RX_OFFLOADS                                                                                \
	(RTE_ETH_RX_OFFLOAD_IPV4_CKSUM | RTE_ETH_RX_OFFLOAD_TCP_CKSUM |                            \
	 RTE_ETH_RX_OFFLOAD_TCP_LRO | RTE_ETH_RX_OFFLOAD_SCATTER)
#define TX_OFFLOADS                                                                                \
	(RTE_ETH_TX_OFFLOAD_IPV4_CKSUM | RTE_ETH_TX_OFFLOAD_TCP_CKSUM |                            \
	 RTE_ETH_TX_OFFLOAD_TCP_TSO | RTE_ETH_TX_OFFLOAD_MULTI_SEGS)
#define RSS_TYPES      (RTE_ETH_RSS_NONFRAG_IPV4_TCP | RTE_ETH_RSS_NONFRAG_IPV6_TCP)
#define THRESH_DEFAULT 32
#define LRO_SIZE_MAX   65280

static_assert(CARD_TABLE_SIZE == RTE_ETH_RETA_GROUP_SIZE, "the table is one group");

struct card card;

static const struct rte_eth_desc_lim ring_limits = {
	.nb_min = 64, .nb_max = 4096, .nb_align = 32, .nb_mtu_seg_max = CARD_BUFFERS_MAX};

/* A keeper has closed the node's output, so the file is opened anew. */
void
card_fault(const char *format, ...)
{
	char text[256];
	va_list values;
	va_start(values, format);
	vsnprintf(text, sizeof(text), format, values);
	va_end(values);
	const char *path = getenv("POLLIS_CARD_LOG"); // NOLINT(concurrency-mt-unsafe)
	int fd = path != NULL ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
	dprintf(fd >= 0 ? fd : STDERR_FILENO, "card fault: %s\n", text);
	abort();
}

int
rte_eth_dev_info_get(uint16_t port_id, struct rte_eth_dev_info *dev_info)
{
	int rc = REAL(rte_eth_dev_info_get)(port_id, dev_info);
	if (rc < 0)
		return rc;
	dev_info->driver_name = "net_test_card";
	dev_info->max_rx_queues = dev_info->max_tx_queues = CARD_QUEUES;
	dev_info->rx_offload_capa = RX_OFFLOADS;
	dev_info->tx_offload_capa = TX_OFFLOADS;
	dev_info->max_lro_pkt_size = LRO_SIZE_MAX;
	dev_info->flow_type_rss_offloads = RSS_TYPES;
	dev_info->hash_key_size = CARD_KEY_SIZE;
	dev_info->reta_size = CARD_TABLE_SIZE;
	dev_info->rx_desc_lim = dev_info->tx_desc_lim = ring_limits;
	dev_info->default_txconf = (struct rte_eth_txconf){.tx_rs_thresh = THRESH_DEFAULT,
							   .tx_free_thresh = THRESH_DEFAULT};
	return 0;
}

/* ---- RSS ---- */

static int
take_key(const struct rte_eth_rss_conf *conf)
{
	if ((conf->rss_hf & ~RSS_TYPES) != 0 ||
	    (conf->rss_key != NULL && conf->rss_key_len != CARD_KEY_SIZE))
		return -EINVAL;
	card.rss.types = conf->rss_hf;
	if (conf->rss_key != NULL)
		memcpy(card.rss.key, conf->rss_key, CARD_KEY_SIZE);
	return 0;
}

static void
steer(uint16_t port_id)
{
	if (card.queues > 1)
		steering_load(rte_eth_dev_rx_intr_ctl_q_get_fd(port_id, 0), &card.rss);
}

static void
set_first_table(void)
{
	for (unsigned i = 0; i < CARD_TABLE_SIZE; i++)
		card.rss.table[i] = (uint16_t)(i * card.queues / CARD_TABLE_SIZE);
}

void
card_forget_table(uint16_t port_id)
{
	set_first_table();
	steer(port_id);
}

int
rte_eth_dev_rss_hash_update(uint16_t port_id, struct rte_eth_rss_conf *rss_conf)
{
	int rc = take_key(rss_conf);
	steer(port_id);
	return rc;
}

int
rte_eth_dev_rss_hash_conf_get(uint16_t port_id, struct rte_eth_rss_conf *rss_conf)
{
	(void)port_id;
	rss_conf->rss_hf = card.rss.types;
	rss_conf->rss_key_len = CARD_KEY_SIZE;
	if (rss_conf->rss_key != NULL)
		memcpy(rss_conf->rss_key, card.rss.key, CARD_KEY_SIZE);
	return 0;
}

int
rte_eth_dev_rss_reta_update(uint16_t port_id, struct rte_eth_rss_reta_entry64 *reta_conf,
			    uint16_t reta_size)
{
	struct card_rss rss = card.rss;
	if (reta_size != CARD_TABLE_SIZE)
		return -EINVAL;
	for (unsigned i = 0; i < CARD_TABLE_SIZE; i++) {
		if (reta_conf->mask >> i & 1)
			rss.table[i] = reta_conf->reta[i];
		if (rss.table[i] >= card.queues)
			return -EINVAL;
	}
	card.rss = rss;
	steer(port_id);
	return 0;
}

int
rte_eth_dev_rss_reta_query(uint16_t port_id, struct rte_eth_rss_reta_entry64 *reta_conf,
			   uint16_t reta_size)
{
	(void)port_id;
	if (reta_size != CARD_TABLE_SIZE)
		return -EINVAL;
	for (unsigned i = 0; i < CARD_TABLE_SIZE; i++)
		if (reta_conf->mask >> i & 1)
			reta_conf->reta[i] = card.rss.table[i];
	return 0;
}

/* ---- queues ---- */

/* The first key and table are of no use to the node, so it must set both. */
int
rte_eth_dev_configure(uint16_t port_id, uint16_t nb_rx_queue, uint16_t nb_tx_queue,
		      const struct rte_eth_conf *eth_conf)
{
	if (nb_rx_queue == 0 || nb_rx_queue > CARD_QUEUES || nb_tx_queue != nb_rx_queue ||
	    (eth_conf->rxmode.offloads & ~RX_OFFLOADS) != 0 ||
	    (eth_conf->txmode.offloads & ~TX_OFFLOADS) != 0 ||
	    eth_conf->rxmode.max_lro_pkt_size > LRO_SIZE_MAX)
		return -EINVAL;
	card.conf = *eth_conf;
	card.queues = nb_rx_queue;
	card.rss.types = 0;
	for (unsigned i = 0; i < CARD_KEY_SIZE; i++)
		card.rss.key[i] = (uint8_t)(151 * i + 7);
	set_first_table();
	if (eth_conf->rxmode.mq_mode == RTE_ETH_MQ_RX_RSS &&
	    take_key(&eth_conf->rx_adv_conf.rss_conf) < 0)
		return -EINVAL;
	struct rte_eth_conf plain = {.rxmode.mtu = eth_conf->rxmode.mtu,
				     .intr_conf = eth_conf->intr_conf};
	plain.intr_conf.rxq = 1; /* or steer() would get no descriptor */
	return REAL(rte_eth_dev_configure)(port_id, nb_rx_queue, nb_tx_queue, &plain);
}

/* The card reports its progress after every rs descriptors, and the driver looks for such a report
 * when fewer than unused are free. If the two exceed the ring, it looks at descriptors that were
 * never used, and the queue stalls. Most drivers refuse that, but iavf does not. */
static bool
accepts_thresholds(unsigned size, unsigned rs, unsigned unused)
{
	if (rs + 2 >= size || unused + 3 >= size || rs > unused || size % rs != 0)
		return false;
	if (rs + unused > size)
		card_fault("tx_rs_thresh %u and tx_free_thresh %u exceed the ring of %u", rs,
			   unused, size);
	return true;
}

int
rte_eth_tx_queue_setup(uint16_t port_id, uint16_t tx_queue_id, uint16_t nb_tx_desc,
		       unsigned int socket_id, const struct rte_eth_txconf *tx_conf)
{
	unsigned rs = tx_conf != NULL ? tx_conf->tx_rs_thresh : 0;
	unsigned unused = tx_conf != NULL ? tx_conf->tx_free_thresh : 0;
	if (tx_queue_id >= card.queues || nb_tx_desc < ring_limits.nb_min ||
	    nb_tx_desc > ring_limits.nb_max || nb_tx_desc % ring_limits.nb_align != 0 ||
	    !accepts_thresholds(nb_tx_desc, rs != 0 ? rs : THRESH_DEFAULT,
				unused != 0 ? unused : THRESH_DEFAULT))
		return -EINVAL;
	rte_free(card.rings[tx_queue_id]);
	card.rings[tx_queue_id] = ring_create(tx_queue_id, nb_tx_desc);
	if (card.rings[tx_queue_id] == NULL)
		return -ENOMEM;
	return REAL(rte_eth_tx_queue_setup)(port_id, tx_queue_id, nb_tx_desc, socket_id, NULL);
}

int
rte_eth_dev_start(uint16_t port_id)
{
	struct rte_eth_fp_ops *ops = &rte_eth_fp_ops[port_id];
	int rc = receive_rings_fill() ? REAL(rte_eth_dev_start)(port_id) : -ENOMEM;
	if (rc < 0 || ops->tx_pkt_burst == card_transmit)
		return rc;
	card.tap = *ops;
	ops->rx_pkt_burst = card_receive;
	ops->tx_pkt_burst = card_transmit;
	ops->tx_pkt_prepare = card_prepare;
	ops->txq.data = card.rings;
	steer(port_id);
	return 0;
}

int
rte_eth_dev_stop(uint16_t port_id)
{
	int rc = REAL(rte_eth_dev_stop)(port_id);
	for (unsigned q = 0; q < CARD_QUEUES && rc == 0; q++)
		if (card.rings[q] != NULL)
			ring_empty(card.rings[q]);
	if (rc == 0)
		receive_rings_empty();
	return rc;
}
