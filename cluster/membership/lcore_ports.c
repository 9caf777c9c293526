/* cluster/membership/lcore_ports.c - sends and takes the message PORTS. */
#include "cluster/membership/lcore_ports.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"

void
lcore_ports_announce(struct cluster *c, uint32_t node, struct effects *out)
{
	struct lcore_ports ports = c->config.lcore_ports;
	struct node *n = &c->nodes[node];
	bool knows_us = n->pong_on_out && n->in != 0;
	if (ports.first == 0 || !knows_us ||
	    (n->ports_sent_ms != 0 && c->now_ms - n->ports_sent_ms < LCORE_PORTS_SEND_MS))
		return;
	if (emit_module(c, out, node, &(struct module_msg){MODULE_PORTS, .ports = ports}))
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
lcore_ports_on_message(struct cluster *c, const struct received *m, struct effects *)
{
	struct lcore_ports ports = m->body.ports;
	if (ports.first != 0 && ports.count > 0 && ports.first <= UINT16_MAX - ports.count)
		learn(c, m->sender, ports);
}

void
lcore_ports_forget(struct cluster *c, uint32_t node)
{
	learn(c, node, (struct lcore_ports){0});
}
