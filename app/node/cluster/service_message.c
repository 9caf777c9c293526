/* app/node/cluster/service_message.c - the frames about the service address, which pass the cluster
 * by (struct cluster_service). */
#include "app/node/cluster/cluster_node_state.h"
#include "proto/bus/module.h"

bool
service_message_take(struct cluster_node *node, const struct cluster_event *event)
{
	const struct cluster_service *service = &node->of.service;
	const struct bus_msg *msg = event->msg;
	bool is_ours = event->kind == CLUSTER_MESSAGE && msg->head.type == BUS_MODULE &&
		       msg->head.light && msg->module.module_id == module_id() &&
		       msg->module.type == MODULE_SERVICE && service->on_message != nullptr;
	uint32_t sender = is_ours ? view_by_link(node->cluster, event->link) : NODE_NONE;
	if (sender != NODE_NONE)
		service->on_message(service->owner, node->cluster, sender, msg->module.payload);
	return sender != NODE_NONE;
}

void
cluster_node_send_service(struct cluster_node *node, bus_link link, struct span payload)
{
	const struct bus_msg msg = {.head = {.type = BUS_MODULE, .light = true},
				    .module = {module_id(), MODULE_SERVICE, payload}};
	bus_forget_frame(node->bus);
	struct span frame = bus_frame_of(node->bus, &msg);
	if (frame.len > 0)
		bus_send(node->bus, link, frame);
	bus_forget_frame(node->bus);
}
