/* app/node/loop/aftermath.h - what is sent on a node's port after its lcores have stopped, at
 * whatever instruction. The keeper calls these functions (keeper_duty.h), and so does the
 * simulator.
 *
 * They follow the rules of app/net/tcp/remains.h, and have mbufs of their own. Only the driver may
 * still use what the node has left half done.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct aftermath;
struct local_node;

/* Call it on the main lcore after node_create(). Returns NULL without memory. */
struct aftermath *aftermath_prepare(struct local_node *node);
/* Call it before node_destroy() if the aftermath is to outlive the node. Then only
 * aftermath_refuse() sends anything. */
void aftermath_forget_node(struct aftermath *a);
/* Call it after port_stop(), because the driver may hold its mbufs. a may be NULL. */
void aftermath_free(struct aftermath *a);

/* Call this first. It takes the port over, and resets the links to other nodes. Returns whether
 * the node was a primary, so that there is a notice of its crash (cluster/notice.h). */
bool aftermath_reset_peers(struct aftermath *a);
/* Returns its NOTICE_LEN bytes after that call, or NULL if there is none. */
const uint8_t *aftermath_notice(const struct aftermath *a);
void aftermath_reset_clients(struct aftermath *a);
/* Repeats both. A peer that sends nothing would never learn that its reset was lost. */
void aftermath_reset_again(struct aftermath *a);
/* Polls each queue once, and answers what has arrived. Returns whether anything had. */
bool aftermath_refuse(struct aftermath *a);
