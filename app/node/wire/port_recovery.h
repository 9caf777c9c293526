/* app/node/wire/port_recovery.h - restarts a port that was reset or hangs, while the node keeps its
 * keys and connections.
 *
 *     WORKS --reset, or a hung queue--> DOWN --restart succeeds--> WORKS
 *       |                                 |
 *       '--------removed--> GONE <--------'  removed, or no success for PORT_RECOVERY_US
 *
 * While the port is down, control holds the locks of all queues. Data lcores go on, their frames
 * are lost as on a broken wire, and TCP retransmits them.
 *
 * DPDK's telemetry thread is not held off: its /ethdev commands may enter the driver meanwhile.
 *
 * The restart blocks the control lcore, which could send no heartbeat meanwhile anyway. A helper
 * thread was rejected: net_ena runs its watchdog on the EAL lcore that started the port.
 */
#pragma once
#include <stdint.h>

#include "app/node/wire/wire.h"

#define PORT_RECOVERY_US 60000000 /* the host may need many seconds to reset its own card */

enum port_health { PORT_WORKS, PORT_DOWN, PORT_GONE };

/* Zeroed at first. */
struct port_recovery {
	enum port_health health;
	uint64_t next_at_us; /* of the next check, or of the next attempt to restart */
	uint64_t give_up_at_us;
	uint64_t taken_at_start; /* by all queues, of frames that had waited */
	unsigned failures;       /* of attempts since the port went down */
	struct queue_progress queues[PORT_QUEUES_MAX];
};

/* Control lcore, each turn. Logs every change. PORT_GONE is final. */
enum port_health port_recovery_turn(struct port_recovery *recovery, struct wire *wire,
				    uint64_t now_us);
