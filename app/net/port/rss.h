/* app/net/port/rss.h - programs a device so that it spreads connections over its queues as
 * app/net/tcp/owner.h does: each frame arrives at the lcore that owns its connection.
 *
 *     entry of the table     0  1  2  3  4  5  6  ...   chosen by the lowest bits of the hash
 *     its data lcore         1  2  3  1  2  3  1  ...   with three data lcores
 *     the queue it polls     0  1  2  0  1  2  0  ...
 *
 * What the device took is read back. If it is something else, software hands frames on, as it does
 * for devices without RSS: that costs time and changes nothing else.
 */
#pragma once
#include <stdint.h>

struct port_plan;
struct rte_eth_conf;

enum rss_result {
	RSS_OFF, /* one queue, or neither the device nor its profile has RSS */
	RSS_PROGRAMMED,
	RSS_UNREAD,      /* the device took key and table, but does not show them */
	RSS_NO_TABLE,    /* the device spreads in its own way: net_tap */
	RSS_OTHER_KEY,   /* the device refuses our key */
	RSS_OTHER_TABLE, /* the device refuses our table */
	RSS_RESULT_COUNT,
};

struct rss {
	enum rss_result result;
	uint16_t table; /* entries of the redirection table, a power of two; 0: it is not ours */
};

/* Calls rte_eth_dev_configure() and returns its result. If the plan has RSS, adds that to *conf,
 * with our key unless the driver refuses it. */
int rss_configure(uint16_t port_id, const struct port_plan *plan, struct rte_eth_conf *conf);
/* Programs the key and table of a started port, and returns what the device has accepted. */
struct rss rss_program(uint16_t port_id, const struct port_plan *plan);
/* Writes the table again if it was ours, and the device now shows another one. Returns whether it
 * has done so. */
bool rss_restore(uint16_t port_id, const struct port_plan *plan, const struct rss *rss);
/* Returns a text for the log that says how the device spreads connections. */
const char *rss_result_text(enum rss_result result);
