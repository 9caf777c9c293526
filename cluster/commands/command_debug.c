/* cluster/commands/command_debug.c - the DEBUG subcommands with which tests disturb the bus. */
#include "cluster/commands/command.h"
#include "cluster/membership/link.h"
#include "proto/base/number.h"
#include "proto/resp/writer.h"

#define FILTER_ALL_TYPES (-2) /* of DROP-CLUSTER-PACKET-FILTER; -1 selects none */

static void
set_filter(struct request *r)
{
	int64_t type;
	if (!number_parse(r->argv[2].at, r->argv[2].len, &type)) {
		resp_error(request_refuse(r, REQUEST_SYNTAX),
			   "ERR value is not an integer or out of range");
		return;
	}
	if (type >= 0 && type < BUS_TYPE_COUNT)
		r->c->debug.dropped_types = UINT32_C(1) << type;
	else
		r->c->debug.dropped_types = type == FILTER_ALL_TYPES ? UINT32_MAX : 0;
	reply_ok(r);
}

/* As in Valkey, an argument that is not a number counts as 0. */
static void
set_switch(struct request *r, bool *on)
{
	int64_t value;
	*on = number_parse(r->argv[2].at, r->argv[2].len, &value) && value != 0;
	reply_ok(r);
}

/* CLUSTERLINK KILL TO|FROM|ALL id */
static void
kill_link(struct request *r)
{
	uint32_t node = request_node(r, 4);
	bool all = request_is(r, 3, "all");
	bool to = all || request_is(r, 3, "to"), from = all || request_is(r, 3, "from");
	if (node == NODE_NONE) {
		reply_unknown_node(r, 4);
	} else if (node == 0) {
		resp_error(request_refuse(r, REQUEST_MYSELF),
			   "ERR Cannot free cluster link(s) to myself");
	} else if (!to && !from) {
		resp_errorf(request_refuse(r, REQUEST_SYNTAX), "ERR Unknown direction %.*s",
			    (int)r->argv[3].len, (const char *)r->argv[3].at);
	} else {
		if (to)
			link_close_out(r->c, node, r->out);
		if (from)
			link_close_in(r->c, node, r->out);
		reply_ok(r);
	}
}

void
command_debug(struct request *r)
{
	struct cluster_debug *debug = &r->c->debug;
	if (r->argc == 3 && request_is(r, 1, "drop-cluster-packet-filter"))
		set_filter(r);
	else if (r->argc == 3 && request_is(r, 1, "close-cluster-link-on-packet-drop"))
		set_switch(r, &debug->close_on_drop);
	else if (r->argc == 3 && request_is(r, 1, "disable-cluster-reconnection"))
		set_switch(r, &debug->no_reconnection);
	else if (r->argc == 3 && request_is(r, 1, "disable-cluster-random-ping"))
		set_switch(r, &debug->no_random_ping);
	else if (r->argc == 5 && request_is(r, 1, "clusterlink") && request_is(r, 2, "kill"))
		kill_link(r);
	else
		reply_no_such_form(r);
}
