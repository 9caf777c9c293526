/* cluster/membership/lcore_ports.c - encodes and decodes the three bytes of the announcement. */
#include "cluster/membership/lcore_ports.h"

#include "cluster/core/emit.h"
#include "cluster/core/module.h"
#include "cluster/core/view.h"
#include "proto/base/bytes.h"

#define PAYLOAD_LEN 3u

void
lcore_ports_announce(struct cluster *c, uint32_t node, struct effects *out)
{
	struct lcore_ports ports = c->config.lcore_ports;
	struct node *n = &c->nodes[node];
	bool knows_us = n->pong_on_out && n->in != 0;
	if (ports.first == 0 || !knows_us ||
	    (n->ports_sent_ms != 0 && c->now_ms - n->ports_sent_ms < LCORE_PORTS_SEND_MS))
		return;
	uint8_t payload[PAYLOAD_LEN] = {[2] = ports.count};
	store_be16(payload, ports.first);
	if (emit_module(c, out, node, MODULE_PORTS, (struct span){payload, PAYLOAD_LEN}))
		n->ports_sent_ms = c->now_ms;
}

static void
learn(struct cluster *c, uint32_t node, struct lcore_ports ports)
{
	struct lcore_ports *now = &c->nodes[node].lcore_ports;
	if (now->first == ports.first && now->count == ports.count)
		return;
	*now = ports;
	c->slots_changed = true;
}

void
lcore_ports_on_message(struct cluster *c, uint32_t sender, const struct bus_module *module)
{
	if (module->module_id != module_id() || module->type != MODULE_PORTS ||
	    module->payload.len != PAYLOAD_LEN)
		return; /* the message is for another module */
	struct lcore_ports ports = {load_be16(module->payload.at), module->payload.at[2]};
	if (ports.first != 0 && ports.count > 0 && ports.first <= UINT16_MAX - ports.count)
		learn(c, sender, ports);
}

void
lcore_ports_forget(struct cluster *c, uint32_t node)
{
	learn(c, node, (struct lcore_ports){0});
}
