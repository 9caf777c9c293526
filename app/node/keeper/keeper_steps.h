/* app/node/keeper/keeper_steps.h - what is sent for a node after its lcores have stopped, at
 * whatever instruction. The keeper calls these functions (keeper_duty.h), and so does the
 * simulator.
 *
 *     a crash --> resets of the bus, with the notice --20 ms--> resets to clients --> refusals
 *                  '--> the rest of each replica's stream --> its reset
 *     an orderly stop ----------------------------------------------------------------> refusals
 *
 * They take no lock, and have mbufs of their own. Only the driver and the streams follow pointers
 * that the node may have damaged.
 */
#pragma once
#include <stdint.h>

#define KEEPER_STEPS_OVER UINT32_MAX

struct keeper_steps;
struct last_streams;
struct local_node;

/* Call it on the main lcore after node_create(). The node's clock must outlive the result. Returns
 * NULL without memory. */
struct keeper_steps *keeper_steps_prepare(struct local_node *node);
/* Call it before node_destroy() if the steps are to outlive the node. No stream may still
 * read the node's memory. Before the first turn, it means that the node has stopped in order. */
void keeper_steps_forget_node(struct keeper_steps *a);
/* Call it after port_stop(), because the driver may hold its mbufs. a may be NULL. */
void keeper_steps_free(struct keeper_steps *a);

/* Does what is due; the first call takes the port over. Returns the microseconds to rest before the
 * next call, or KEEPER_STEPS_OVER. */
uint32_t keeper_steps_turn(struct keeper_steps *a);
/* A new node wants the port. Only streams that make progress go on, and not for long. */
void keeper_steps_hurry(struct keeper_steps *a);
/* If a turn has faulted, end these streams. Further turns then do all the rest. */
struct last_streams *keeper_steps_streams(struct keeper_steps *a);
bool keeper_steps_has_reset_clients(const struct keeper_steps *a);
