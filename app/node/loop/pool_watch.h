/* app/node/loop/pool_watch.h - warns in the log when packet buffers run short, before connections
 * suffer.
 *
 * The warning comes when 1/4 of what was ever free is left: from there on stacks give clients less,
 * and drop what they can do without (app/net/tcp/pressure.c). INFO dpdk has data_mbufs and
 * data_mbufs_in_use.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct port;

/* All zero at first. */
struct pool_watch {
	uint64_t at_us; /* when to look next */
	struct {
		uint32_t most_free;
		bool low; /* and the log says so */
	} data, control;
};

/* The control lcore calls this each turn. */
void pool_watch_turn(struct pool_watch *watch, const struct port *port, uint64_t now_us);
