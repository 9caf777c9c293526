/* tests/lab/card_driver/quirks.c - what only some cards do, and the functions that control them. */
#include "tests/lab/card_driver/card.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MAILBOX_US 1500000 /* longer than the node's pause between two polls */

static atomic_flag is_in_mailbox = ATOMIC_FLAG_INIT;

__attribute__((constructor)) static void
read_quirks(void)
{
	static const char *const names[QUIRK_COUNT] = {
		[QUIRK_IPV4_ONLY] = "ipv4-only", [QUIRK_NO_OFFLOADS] = "no-offloads",
		[QUIRK_ZERO_SUM] = "zero-sum",   [QUIRK_UNSURE] = "unsure",
		[QUIRK_RX_RING] = "rx-ring",     [QUIRK_MAILBOX] = "mailbox"};
	const char *words = getenv("POLLIS_CARD_QUIRKS"); // NOLINT(concurrency-mt-unsafe)
	for (unsigned i = 0; i < QUIRK_COUNT && words != NULL; i++)
		card.has[i] = strstr(words, names[i]) != NULL;
}

bool
card_refuses(const struct rte_mbuf *m)
{
	return (m->ol_flags & (RTE_MBUF_F_TX_TCP_CKSUM | RTE_MBUF_F_TX_TCP_SEG)) != 0 &&
	       (card.has[QUIRK_NO_OFFLOADS] ||
		(card.has[QUIRK_IPV4_ONLY] && (m->ol_flags & RTE_MBUF_F_TX_IPV6) != 0));
}

/* A virtual function has one mailbox to its host, and ethdev leaves the locking to its caller. */
static void
use_mailbox(const char *function, unsigned us)
{
	if (!card.has[QUIRK_MAILBOX])
		return;
	if (atomic_flag_test_and_set(&is_in_mailbox))
		card_fault("%s() was called while another thread controlled the port", function);
	usleep(us);
	atomic_flag_clear(&is_in_mailbox);
}

/* The reset follows a poll, so that the node has seen counters above 0. */
int
rte_eth_stats_get(uint16_t port_id, struct rte_eth_stats *stats)
{
	const char *path = getenv("POLLIS_CARD_RESET"); // NOLINT(concurrency-mt-unsafe)
	bool resets = path != NULL && unlink(path) == 0;
	use_mailbox(__func__, MAILBOX_US);
	int rc = REAL(rte_eth_stats_get)(port_id, stats);
	if (resets) {
		card_forget_table(port_id);
		rte_eth_stats_reset(port_id);
	}
	return rc;
}

int
rte_eth_dev_set_mc_addr_list(uint16_t port_id, struct rte_ether_addr *mc_addr_set,
			     uint32_t nb_mc_addr)
{
	use_mailbox(__func__, 0);
	for (uint32_t i = 0; i < nb_mc_addr && card.has[QUIRK_MAILBOX]; i++)
		dprintf(STDERR_FILENO, "card: group " RTE_ETHER_ADDR_PRT_FMT "\n",
			RTE_ETHER_ADDR_BYTES(&mc_addr_set[i]));
	return REAL(rte_eth_dev_set_mc_addr_list)(port_id, mc_addr_set, nb_mc_addr);
}
