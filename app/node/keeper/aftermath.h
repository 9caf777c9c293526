/* app/node/keeper/aftermath.h - what is sent for a node after its lcores have stopped, at whatever
 * instruction. The keeper calls these functions (keeper_duty.h), and so does the simulator.
 *
 *     a crash --> resets of the bus, with the notice --20 ms--> resets to clients --> refusals
 *                  '--> the rest of each replica's stream --> its reset
 *     an orderly stop ----------------------------------------------------------------> refusals
 *
 * They take no lock, and have mbufs of their own. Only the driver and the streams follow pointers
 * that the node may have damaged.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define AFTERMATH_OVER UINT32_MAX

struct aftermath;
struct last_streams;
struct local_node;

/* Call it on the main lcore after node_create(). The node's clock must outlive the result. Returns
 * NULL without memory. */
struct aftermath *aftermath_prepare(struct local_node *node);
/* Call it before node_destroy() if the aftermath is to outlive the node. No stream may still
 * read the node's memory. Before the first turn, it means that the node has stopped in order. */
void aftermath_forget_node(struct aftermath *a);
/* Call it after port_stop(), because the driver may hold its mbufs. a may be NULL. */
void aftermath_free(struct aftermath *a);

/* Does what is due; the first call takes the port over. Returns the microseconds to rest before the
 * next call, or AFTERMATH_OVER. */
uint32_t aftermath_turn(struct aftermath *a);
/* A new node wants the port. Only streams that make progress go on, and not for long. */
void aftermath_hurry(struct aftermath *a);
/* If a turn has faulted, end these streams. Further turns then do all the rest. */
struct last_streams *aftermath_streams(struct aftermath *a);
bool aftermath_has_reset_clients(const struct aftermath *a);
