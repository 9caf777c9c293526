/* app/node/loop/pool_watch.c - compares free packet buffers with the most that were ever free. */
#include "app/node/loop/pool_watch.h"

#include <rte_mempool.h>

#include "app/net/port/port.h"
#include "app/sys/threads/log.h"

#define POLL_US     100000
#define LOW_SHARE   4 /* of the most that was ever free */
#define AGAIN_SHARE 2

static void
check_pool(const struct rte_mempool *pool, const char *name, const char *remedy,
	   uint32_t *most_free, bool *low)
{
	uint32_t left = rte_mempool_avail_count(pool);
	*most_free = left > *most_free ? left : *most_free;
	if (!*low && left < *most_free / LOW_SHARE) {
		*low = true;
		log_warning("Packet buffers are running low: %u of %u %s mbufs are free. %s", left,
			    pool->size, name, remedy);
	} else if (*low && left > *most_free / AGAIN_SHARE) {
		*low = false;
		log_notice("Packet buffers: %u of %u %s mbufs are free again", left, pool->size,
			   name);
	}
}

void
pool_watch_turn(struct pool_watch *watch, const struct port *port, uint64_t now_us)
{
	if (now_us < watch->at_us)
		return;
	watch->at_us = now_us + POLL_US;
	check_pool(port->data_pool, "data",
		   "They are held by clients that do not read their replies (see omem in CLIENT "
		   "LIST). Raise rx-mbufs if there are many such clients",
		   &watch->data.most_free, &watch->data.low);
	check_pool(port->control_pool, "control", "The port is not transmitting its queued frames",
		   &watch->control.most_free, &watch->control.low);
}
