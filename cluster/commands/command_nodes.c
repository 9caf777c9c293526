/* cluster/commands/command_nodes.c - the CLUSTER subcommands that change membership, roles and
 * epochs. */
#include <arpa/inet.h>

#include "cluster/commands/command.h"
#include "cluster/core/epoch.h"
#include "cluster/detection/failure.h"
#include "cluster/formats/render.h"
#include "cluster/formats/text.h"
#include "cluster/membership/forget.h"
#include "cluster/membership/handshake.h"
#include "cluster/membership/role.h"
#include "proto/base/number.h"
#include "proto/resp/writer.h"

#define BUS_PORT_OFFSET 10000

#define ERROR_SYNTAX    "ERR syntax error"
#define ERROR_NOT_EMPTY "ERR To set a master the node must be empty and without assigned slots."
#define ERROR_LAST_IN_SET                                                                          \
	"ERR This is the last synchronous replica of its master. Add another replica first."

struct outcome {
	enum request_refusal refusal;
	const char *error; /* NULL with REQUEST_DONE */
};

static void
reply_outcome(struct request *r, struct outcome outcome)
{
	if (outcome.refusal == REQUEST_DONE)
		reply_ok(r);
	else
		resp_error(request_refuse(r, outcome.refusal), outcome.error);
}

/* ---- MEET ---- */

/* Converts an address to the canonical text that all nodes use, or returns false. */
static bool
take_ip(struct span word, char ip[BUS_IP_LEN])
{
	uint8_t bytes[sizeof(struct in6_addr)];
	char text[BUS_IP_LEN] = {0};
	if (word.len >= sizeof(text) || memchr(word.at, '\0', word.len) != NULL)
		return false;
	memcpy(text, word.at, word.len);
	int family = AF_INET;
	if (inet_pton(family, text, bytes) != 1) {
		family = AF_INET6;
		if (inet_pton(family, text, bytes) != 1)
			return false;
	}
	return inet_ntop(family, bytes, ip, BUS_IP_LEN) != NULL;
}

static bool
is_port(int64_t value)
{
	return value > 0 && value <= UINT16_MAX;
}

static bool
take_port(struct request *r, uint32_t at, const char *which, int64_t *port)
{
	const struct span word = r->argv[at];
	if (number_parse(word.at, word.len, port))
		return true;
	resp_errorf(request_refuse(r, REQUEST_BAD_ADDRESS), "ERR Invalid %s port specified: %.*s",
		    which, (int)word.len, (const char *)word.at);
	return false;
}

void
command_meet(struct request *r)
{
	int64_t port, cport;
	char ip[BUS_IP_LEN];
	if (r->argc > 5) {
		reply_no_such_form(r);
		return;
	}
	if (!take_port(r, 3, "base", &port))
		return;
	if (r->argc == 4)
		cport = is_port(port) ? port + BUS_PORT_OFFSET : 0;
	else if (!take_port(r, 4, "bus", &cport))
		return;
	enum meet_result result = MEET_BAD_ADDRESS;
	if (take_ip(r->argv[2], ip) && is_port(port) && is_port(cport))
		result = handshake_start(r->c, ip, (uint16_t)port, (uint16_t)cport);
	if (result == MEET_BAD_ADDRESS)
		resp_errorf(request_refuse(r, REQUEST_BAD_ADDRESS),
			    "ERR Invalid node address specified: %.*s:%.*s", (int)r->argv[2].len,
			    (const char *)r->argv[2].at, (int)r->argv[3].len,
			    (const char *)r->argv[3].at);
	else if (result == MEET_FULL) /* Redis has no limit */
		resp_error(request_refuse(r, REQUEST_NODES_FULL),
			   "ERR The node table is full: raise cluster-nodes-max");
	else
		reply_ok(r);
}

/* ---- leaving ---- */

void
command_forget(struct request *r)
{
	struct node_id id;
	enum forget_refusal refusal = FORGET_UNKNOWN;
	uint64_t ttl_ms = (uint64_t)r->c->config.blacklist_ttl_s * 1000;
	if (node_id_parse(r->argv[2], &id))
		refusal = forget_node(r->c, &id, ttl_ms, r->out);
	switch (refusal) {
	case FORGET_UNKNOWN:
		reply_unknown_node(r, 2);
		return;
	case FORGET_MYSELF:
		resp_error(request_refuse(r, REQUEST_MYSELF),
			   "ERR I tried hard but I can't forget myself...");
		return;
	case FORGET_MY_PRIMARY:
		resp_error(request_refuse(r, REQUEST_MY_PRIMARY), "ERR Can't forget my master!");
		return;
	case FORGET_DONE:
	case FORGET_ALREADY:
	case FORGET_REFUSAL_COUNT:
		break;
	}
	reply_ok(r);
}

void
command_reset(struct request *r)
{
	bool hard = false;
	if (r->argc > 3) {
		reply_no_such_form(r);
		return;
	}
	if (r->argc == 3) {
		hard = request_is(r, 2, "hard");
		if (!hard && !request_is(r, 2, "soft")) {
			resp_error(request_refuse(r, REQUEST_SYNTAX), ERROR_SYNTAX);
			return;
		}
	}
	enum reset_refusal refusal = reset_node(r->c, hard, r->out);
	if (refusal == RESET_LAST_IN_SET)
		resp_error(request_refuse(r, REQUEST_LAST_IN_SET), ERROR_LAST_IN_SET);
	else if (refusal == RESET_HAS_KEYS)
		resp_error(request_refuse(r, REQUEST_NOT_EMPTY),
			   "ERR CLUSTER RESET can't be called with master nodes containing keys");
	else
		reply_ok(r);
}

/* ---- roles ---- */

static void
replicate_no_one(struct request *r)
{
	if (r->argc != 4 || !request_is(r, 2, "no") || !request_is(r, 3, "one")) {
		reply_no_such_form(r);
	} else if (consent_is_last_member(r->c)) {
		resp_error(request_refuse(r, REQUEST_LAST_IN_SET), ERROR_LAST_IN_SET);
	} else {
		if (node_is_replica(view_myself(r->c)))
			role_leave_shard(r->c, r->out);
		reply_ok(r);
	}
}

void
command_replicate(struct request *r)
{
	/* clang-format off */
	static const struct outcome outcomes[REPLICATE_REFUSAL_COUNT] = {
		[REPLICATE_MYSELF] = {REQUEST_MYSELF, "ERR Can't replicate myself"},
		[REPLICATE_A_REPLICA] = {REQUEST_NOT_A_PRIMARY,
			"ERR I can only replicate a master, not a replica."},
		[REPLICATE_NOT_EMPTY] = {REQUEST_NOT_EMPTY, ERROR_NOT_EMPTY},
		[REPLICATE_LAST_IN_SET] = {REQUEST_LAST_IN_SET, ERROR_LAST_IN_SET},
	};
	/* clang-format on */
	if (r->argc > 3) {
		replicate_no_one(r);
		return;
	}
	enum replicate_refusal refusal = role_replicate(r->c, request_node(r, 2), r->out);
	if (refusal == REPLICATE_UNKNOWN_NODE)
		reply_unknown_node(r, 2);
	else
		reply_outcome(r, outcomes[refusal]);
}

void
command_failover(struct request *r)
{
	/* clang-format off */
	static const struct outcome outcomes[MANUAL_REFUSAL_COUNT] = {
		[MANUAL_NOT_A_REPLICA] = {REQUEST_ON_A_PRIMARY,
			"ERR You should send CLUSTER FAILOVER to a replica"},
		[MANUAL_PRIMARY_UNKNOWN] = {REQUEST_PRIMARY_UNKNOWN,
			"ERR I'm a replica but my master is unknown to me"},
		[MANUAL_PRIMARY_DOWN] = {REQUEST_PRIMARY_DOWN,
			"ERR Master is down or failed, please use CLUSTER FAILOVER FORCE"},
		[MANUAL_LOADING] = {REQUEST_LOADING,
			"LOADING Redis is loading the dataset in memory"},
		[MANUAL_NOT_IN_SET] = {REQUEST_NOT_IN_SET,
			"ERR This replica is not in its master's synchronous set, and may lack "
			"acknowledged writes"},
	};
	/* clang-format on */
	enum manual_form form = MANUAL_DEFAULT;
	/* A Valkey primary that shuts down names one of the replicas that read its stream. */
	bool names = r->facts->from_primary && r->argc == 5 && request_is(r, 3, "replicaid");
	if (names && request_node(r, 4) != 0) {
		reply_ok(r);
		return;
	}
	if (r->argc > 3 && !names) {
		reply_no_such_form(r);
		return;
	}
	if (r->argc >= 3) {
		if (request_is(r, 2, "force")) {
			form = MANUAL_FORCE;
		} else if (request_is(r, 2, "takeover")) {
			form = MANUAL_TAKEOVER;
		} else {
			resp_error(request_refuse(r, REQUEST_SYNTAX), ERROR_SYNTAX);
			return;
		}
	}
	reply_outcome(r, outcomes[manual_start(r->c, form, r->out)]);
}

void
command_replicas(struct request *r)
{
	uint32_t node = request_node(r, 2);
	if (node == NODE_NONE)
		reply_unknown_node(r, 2);
	else if (node_is_replica(&r->c->nodes[node]))
		resp_error(request_refuse(r, REQUEST_NOT_A_PRIMARY),
			   "ERR The specified node is not a master");
	else
		render_replicas(r->c, node, r->facts, r->w);
}

void
command_count_failure_reports(struct request *r)
{
	uint32_t node = request_node(r, 2);
	if (node == NODE_NONE)
		reply_unknown_node(r, 2);
	else
		resp_integer(r->w, failure_report_count(r->c, node));
}

/* ---- epochs ---- */

void
command_set_config_epoch(struct request *r)
{
	/* clang-format off */
	static const struct outcome outcomes[SET_EPOCH_REFUSAL_COUNT] = {
		[SET_EPOCH_KNOWS_NODES] = {REQUEST_KNOWS_NODES,
			"ERR The user can assign a config epoch only when the node does not "
			"know any other node."},
		[SET_EPOCH_NOT_ZERO] = {REQUEST_HAS_EPOCH,
			"ERR Node config epoch is already non-zero"},
	};
	/* clang-format on */
	int64_t epoch;
	if (!number_parse(r->argv[2].at, r->argv[2].len, &epoch)) {
		resp_error(request_refuse(r, REQUEST_BAD_EPOCH),
			   "ERR value is not an integer or out of range");
		return;
	}
	enum set_epoch_refusal refusal = SET_EPOCH_TOO_GREAT;
	if (epoch >= 0)
		refusal = epoch_set(r->c, (uint64_t)epoch);
	if (refusal == SET_EPOCH_TOO_GREAT)
		resp_errorf(request_refuse(r, REQUEST_BAD_EPOCH),
			    "ERR Invalid config epoch specified: %lld", (long long)epoch);
	else
		reply_outcome(r, outcomes[refusal]);
}

void
command_bumpepoch(struct request *r)
{
	struct text_writer reply = text_reply(r->w);
	bool bumped = epoch_bump(r->c, r->out);
	text_word(&reply, bumped ? "+BUMPED " : "+STILL ");
	text_number(&reply, view_myself(r->c)->config_epoch);
	text_word(&reply, "\r\n");
}
