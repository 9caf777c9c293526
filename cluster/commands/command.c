/* cluster/commands/command.c - CLUSTER: the table of subcommands, and those that only read.
 *
 * Those about keys (KEYSLOT, COUNTKEYSINSLOT, GETKEYSINSLOT) are not here: data lcores, which hold
 * the keys, reply to them (app/db/cmd/admin/cmd_cluster.c). Here they are unknown subcommands.
 */
#include "cluster/commands/command.h"

#include <stdcountof.h>

#include "cluster/core/persist.h"
#include "cluster/core/step.h"
#include "cluster/formats/render.h"
#include "cluster/slots/slots.h"
#include "proto/base/number.h"
#include "proto/resp/writer.h"

#define WORD_SHOWN_MAX 128 /* bytes of a subcommand that an error repeats */

bool
request_is(const struct request *r, uint32_t at, const char *word)
{
	return span_equal_nocase(r->argv[at], span_of(word));
}

uint32_t
request_node(const struct request *r, uint32_t at)
{
	struct node_id id;
	return node_id_parse(r->argv[at], &id) ? view_find(r->c, &id) : NODE_NONE;
}

struct resp_writer *
request_refuse(struct request *r, enum request_refusal refusal)
{
	r->refusal = refusal;
	return r->w;
}

bool
request_slot_read(const struct request *r, uint32_t at, uint16_t *slot)
{
	int64_t value;
	if (!number_parse(r->argv[at].at, r->argv[at].len, &value) || value < 0 ||
	    value >= SLOT_COUNT)
		return false;
	*slot = (uint16_t)value;
	return true;
}

bool
request_slot(struct request *r, uint32_t at, uint16_t *slot)
{
	if (request_slot_read(r, at, slot))
		return true;
	resp_error(request_refuse(r, REQUEST_BAD_SLOT), "ERR Invalid or out of range slot");
	return false;
}

void
reply_ok(const struct request *r)
{
	resp_raw(r->w, SPAN("+OK\r\n"));
}

void
reply_unknown_node(struct request *r, uint32_t at)
{
	resp_errorf(request_refuse(r, REQUEST_UNKNOWN_NODE), "ERR Unknown node %.*s",
		    (int)r->argv[at].len, (const char *)r->argv[at].at);
}

static int
shown_len(const struct request *r)
{
	size_t len = r->argc > 1 ? r->argv[1].len : 0;
	return (int)(len < WORD_SHOWN_MAX ? len : WORD_SHOWN_MAX);
}

void
reply_no_such_form(struct request *r)
{
	resp_errorf(request_refuse(r, REQUEST_SYNTAX),
		    "ERR unknown subcommand or wrong number of arguments for '%.*s'. "
		    "Try %s HELP.",
		    shown_len(r), (const char *)r->argv[1].at,
		    request_is(r, 0, "debug") ? "DEBUG" : "CLUSTER");
}

/* ---- reading ---- */

static void
command_nodes(struct request *r)
{
	render_nodes(r->c, r->facts, r->w);
}

static void
command_slots(struct request *r)
{
	render_slots(r->c, r->facts, r->w);
}

static void
command_shards(struct request *r)
{
	render_shards(r->c, r->facts, r->w);
}

static void
command_info(struct request *r)
{
	render_info(r->c, r->facts, r->w);
}

static void
command_links(struct request *r)
{
	render_links(r->c, r->facts, r->w);
}

static void
command_tcp_stats(struct request *r)
{
	render_tcp_stats(r->c, r->facts, r->w);
}

static void
command_myid(struct request *r)
{
	resp_bulk(r->w, (struct span){view_myself(r->c)->id.bytes, NODE_ID_LEN});
}

static void
command_myshardid(struct request *r) /* Redis 7.2 */
{
	resp_bulk(r->w, (struct span){view_myself(r->c)->shard_id.bytes, NODE_ID_LEN});
}

static void
command_saveconfig(struct request *r)
{
	persist_want(r->c);
	reply_ok(r);
}

/* ---- the table ---- */

static const struct {
	const char *name;
	int arity; /* counts "CLUSTER" and the subcommand; -n means at least n */
	command_function run;
	/*
	 * The command's save needs no fsync (persist.h "What is synced"). Redis does none either,
	 * and redis-cli --cluster fix and reshard send several such commands per slot.
	 */
	bool unsynced;
} commands[] = {
	/* clang-format off */
	{"addslots",              -3, command_addslots,              true},
	{"addslotsrange",         -4, command_addslotsrange,         true},
	{"bumpepoch",             2,  command_bumpepoch,             false},
	{"count-failure-reports", 3,  command_count_failure_reports, false},
	{"delslots",              -3, command_delslots,              true},
	{"delslotsrange",         -4, command_delslotsrange,         true},
	{"failover",              -2, command_failover,              false},
	{"flushslots",            2,  command_flushslots,            true},
	{"forget",                3,  command_forget,                false},
	{"help",		  2,  command_help,                  false},
	{"info",		  2,  command_info,                  false},
	{"links",                 2,  command_links,                 false},
	{"meet",		  -4, command_meet,                  false},
	{"myid",		  2,  command_myid,                  false},
	{"myshardid",             2,  command_myshardid,             false},
	{"nodes",                 2,  command_nodes,                 false},
	{"replicas",              3,  command_replicas,              false},
	{"replicate",             -3, command_replicate,             false},
	{"reset",                 -2, command_reset,                 false},
	{"saveconfig",            2,  command_saveconfig,            false},
	{"set-config-epoch",      3,  command_set_config_epoch,      false},
	{"setslot",               -4, command_setslot,               true},
	{"shards",                2,  command_shards,                false},
	{"slaves",                3,  command_replicas,              false},
	{"slots",                 2,  command_slots,                 false},
	{"tcp-stats",             2,  command_tcp_stats,             false},
	/* clang-format on */
};

static void
dispatch(struct request *r)
{
	if (r->argc < 2) {
		resp_error(request_refuse(r, REQUEST_SYNTAX),
			   "ERR wrong number of arguments for 'cluster' command");
		return;
	}
	if (request_is(r, 0, "debug")) {
		command_debug(r);
		return;
	}
	for (size_t i = 0; i < countof(commands); i++) {
		int64_t arity = commands[i].arity;
		if (!request_is(r, 1, commands[i].name))
			continue;
		if (arity < 0 ? r->argc < -arity : r->argc != arity)
			resp_errorf(request_refuse(r, REQUEST_SYNTAX),
				    "ERR wrong number of arguments for 'cluster|%s' command",
				    commands[i].name);
		else
			commands[i].run(r);
		if (r->c->save_wanted && !commands[i].unsynced)
			persist_number(r->c); /* the reply waits for the disk */
		return;
	}
	resp_errorf(request_refuse(r, REQUEST_SYNTAX),
		    "ERR unknown subcommand '%.*s'. Try CLUSTER HELP.", shown_len(r),
		    (const char *)r->argv[1].at);
}

enum request_refusal
cluster_command(struct cluster *c, const struct span *argv, uint32_t argc,
		const struct cluster_facts *facts, struct resp_writer *w, struct effects *out)
{
	struct request request = {c, argv, argc, facts, w, out, REQUEST_DONE};
	step_begin(c, facts, out);
	dispatch(&request);
	slots_accept_new_keys(c);
	if (facts->more)
		step_put_off(c);
	else
		step_end(c, out);
	return request.refusal;
}
