/* cluster/membership/lcore_ports.h - nodes tell each other at which ports their data lcores listen,
 * so that CLUSTER SLOTS of any of them sends clients to the lcore that owns a slot.
 *
 * Nothing is sent unless the directive is set.
 *
 * - Rule "Ports end with their link". An announcement is valid until the connection that carried it
 *   ends, since the node may restart without such ports.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;
struct received;

/* The ports are announced repeatedly, since a node that does not know us yet ignores them. */
#define LCORE_PORTS_SEND_MS 10000

/* Announces our ports to the node if that is due. Call it once per tick. */
void lcore_ports_announce(struct cluster *c, uint32_t node, struct effects *out);
/* Handles PORTS. Invalid ports are ignored. */
void lcore_ports_on_message(struct cluster *c, const struct received *m, struct effects *out);
/* Forgets the node's ports when the connection that announced them ends (rule
 * "Ports end with their link"). */
void lcore_ports_forget(struct cluster *c, uint32_t node);
