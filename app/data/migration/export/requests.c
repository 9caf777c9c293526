/* app/data/migration/export/requests.c - the commands that begin an export, and those of a target.
 * All run inside a barrier. The checks are in the order of the stock servers. */
#include <string.h>

#include "app/data/migration/checks.h"
#include "app/data/migration/export/run.h"
#include "app/db/exec/handler.h"
#include "app/net/resp/client.h"
#include "proto/base/number.h"

#define SHOWN_MAX 128 /* bytes of an argument in an error */

static int
shown(struct span text)
{
	return text.len < SHOWN_MAX ? (int)text.len : SHOWN_MAX;
}

/* Adds a job from this node. It has the model's protocol, name, target and ranges. */
static struct job *
add_job(struct migration_lcore *l, struct job *model)
{
	struct peer me;
	if (peers_get(&l->node->peers, 0, &me))
		model->source = me.id;
	model->direction = JOB_EXPORT;
	model->state = export_state_name(EXPORT_CONNECTING, model->protocol);
	return jobs_add(&l->node->jobs, model, server_unix_ms(l->repl->server));
}

/* ---- CLUSTER MIGRATESLOTS ---- */

struct order { /* the state of the command while it is parsed */
	const struct call *call;
	uint32_t next;
	struct slot_bitmap running, ordered; /* the slots of earlier commands, and of this one */
};

static bool
check_slots(const struct migration_lcore *l, struct order *o, struct slot_ranges ranges,
	    struct resp_writer *w)
{
	uint32_t owner = check_owner_valkey(l->node->slots, ranges, w);
	unsigned busy = ranges_first_in(ranges, &o->running);
	if (owner == PEER_NONE)
		return false;
	if (owner != 0)
		resp_error(w, "ERR Slots are not served by this node.");
	else if (busy != SLOT_COUNT)
		resp_errorf(w, "ERR I am already migrating slot %u.", busy);
	else if (ranges_first_in(ranges, &o->ordered) != SLOT_COUNT)
		resp_error(w, "ERR Slot ranges in migrations overlap");
	else
		return true;
	return false;
}

static bool
take_target(const struct migration_lcore *l, struct order *o, struct node_id *id,
	    struct resp_writer *w)
{
	struct peer peer;
	if (o->next + 1 >= o->call->argc || !span_is(o->call->argv[o->next], "node")) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	struct span name = o->call->argv[o->next + 1];
	uint32_t index = peers_find(&l->node->peers, name, &peer);
	o->next += 2;
	if (index == PEER_NONE)
		resp_errorf(w, "ERR %s node name: %.*s",
			    name.len == NODE_ID_LEN ? "Unknown" : "Invalid", shown(name),
			    (const char *)name.at);
	else if (index == 0)
		resp_error(w, "ERR Target node can not be this node.");
	else
		*id = peer.id;
	return index != PEER_NONE && index != 0 && check_shard_id(&l->node->peers, index, w);
}

/* Parses SLOTSRANGE first last ... NODE id, and adds its job. */
static bool
take_order(struct migration_lcore *l, struct order *o, struct resp_writer *w)
{
	struct job model = {.protocol = JOB_VALKEY, .ranges.at = l->node->parsed};
	struct span word = o->call->argv[o->next++];
	/* valkey-cli 9.1 sends the word with its terminating zero byte. */
	word.len = strnlen((const char *)word.at, word.len);
	if (!span_is(word, "slotsrange")) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	if (!ranges_parse_valkey(o->call->argv, o->call->argc, &o->next, &model.ranges, w) ||
	    !check_slots(l, o, model.ranges, w) || !take_target(l, o, &model.target, w))
		return false;
	ranges_mark(model.ranges, &o->ordered);
	job_draw_name(model.name, server_prng(l->repl->server));
	if (add_job(l, &model) != NULL)
		return true;
	reply_out_of_memory(w);
	return false;
}

void
export_migrate_slots(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct jobs *jobs = &l->node->jobs;
	const struct job *newest = TAILQ_FIRST(&jobs->list);
	struct order order = {.call = call, .next = 2};
	if (!check_node_valkey(l->node->slots, w))
		return;
	jobs_slots(jobs, JOB_EXPORT, &order.running);
	while (order.next < call->argc) {
		if (take_order(l, &order, w))
			continue;
		while (TAILQ_FIRST(&jobs->list) != newest)
			jobs_remove(jobs, TAILQ_FIRST(&jobs->list));
		return;
	}
	export_begin_next(l);
	resp_ok(w);
}

/* ---- the commands of a Redis target ---- */

/* CLUSTER SYNCSLOTS CONF option value ... */
static void
configure(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct peer peer;
	for (uint32_t i = 3; i < call->argc; i += 2) {
		struct span option = call->argv[i], value = call->argv[i + (i + 1 < call->argc)];
		if (i + 1 < call->argc && span_is(option, "capa"))
			continue;
		if (i + 1 == call->argc)
			reply_wrong_arity(w, "cluster|syncslots");
		else if (!span_is(option, "node-id"))
			resp_errorf(w, "ERR Unknown option %.*s", shown(option),
				    (const char *)option.at);
		else if (value.len != NODE_ID_LEN)
			resp_errorf(w, "ERR Invalid node id length %zu", value.len);
		else if (peers_find(&l->node->peers, value, &peer) == PEER_NONE)
			resp_errorf(w, "ERR Node %.40s not found in cluster",
				    (const char *)value.at);
		else if (!session_rename(l->repl->server, &call->session->replica_node_id, value))
			reply_out_of_memory(w);
		else
			continue;
		return;
	}
	resp_ok(w);
}

static bool
check_destination(const struct migration_lcore *l, const struct session *session,
		  struct node_id *id, struct resp_writer *w)
{
	const char *name = session->replica_node_id;
	struct peer peer;
	if (name == NULL) {
		resp_error(w, "ERR CLUSTER SYNCSLOTS CONF NODE-ID must come first");
		return false;
	}
	uint32_t index = peers_find(&l->node->peers, span_of(name), &peer);
	if (index == PEER_NONE || index == 0 || !peer.is_primary) {
		resp_errorf(w, "ERR Destination node %.40s is not a master", name);
		return false;
	}
	*id = peer.id;
	return check_shard_id(&l->node->peers, index, w);
}

/* A target that asks again has given up its earlier attempt, because it runs one task at a time.
 * After the grant only the same name proves that. Redis repeats its request after -NOTREADY. */
static bool
check_no_run(struct migration_lcore *l, struct span name, const struct node_id *target,
	     struct resp_writer *w)
{
	struct export_run *r = run_of(l);
	if (r->job == NULL)
		return true;
	bool again = span_equal(name, job_name(r->job)) ||
		     (r->job->protocol == JOB_REDIS && r->state < EXPORT_GRANTED &&
		      node_id_equal(target, &r->job->target));
	r->facts.declined |= again;
	if (again || r->state == EXPORT_CLEANING || r->left_us != 0)
		resp_error(w, "NOTREADY Cluster is not ready to migrate slots");
	else
		resp_error(w, "ERR Another ASM task is already in progress");
	return false;
}

/* Redis would put the keys of all databases into its only one. */
static bool
check_sync(struct migration_lcore *l, const struct call *call, struct job *model,
	   struct resp_writer *w)
{
	if (!ranges_parse_redis(call->argv + 4, call->argc - 4, &model->ranges, w) ||
	    !check_source_redis(l->node->slots, w))
		return false;
	uint32_t owner = check_owner_redis(l->node->slots, model->ranges, w);
	if (owner == PEER_NONE)
		return false;
	if (owner != 0)
		resp_error(w, "ERR This node is not the owner of the slots");
	else if (call->argv[3].len != JOB_NAME_LEN)
		resp_error(w, "ERR Invalid task id");
	else if (keyspace_databases(server_keys(l->repl->server)) > 1)
		resp_error(w, "ERR CLUSTER MIGRATION moves only database 0, and the source has "
			      "cluster-databases above 1: use CLUSTER MIGRATESLOTS");
	else
		return check_destination(l, call->session, &model->target, w) &&
		       check_no_run(l, call->argv[3], &model->target, w);
	return false;
}

/* CLUSTER SYNCSLOTS SYNC name first last ... The job replaces that of an earlier attempt. */
static void
begin_sync(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct job model = {.protocol = JOB_REDIS, .ranges.at = l->node->parsed};
	if (!check_sync(l, call, &model, w))
		return;
	struct job *earlier = jobs_find(&l->node->jobs, call->argv[3]);
	if (earlier != NULL && earlier->direction == JOB_EXPORT &&
	    earlier->outcome != JOB_RUNNING) {
		model.retries = earlier->retries + 1;
		jobs_remove(&l->node->jobs, earlier);
	}
	memcpy(model.name, call->argv[3].at, JOB_NAME_LEN);
	struct job *job = add_job(l, &model);
	if (job == NULL) {
		reply_out_of_memory(w);
		return;
	}
	export_begin_run(l, job, EXPORT_AWAITING_CHANNEL, client_of_session(call->session));
	resp_simple(w, "RDBCHANNELSYNCSLOTS");
}

/* CLUSTER SYNCSLOTS RDBCHANNEL name. The reply comes when the snapshot begins. */
static void
take_channel(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct export_run *r = run_of(l);
	if (call->argv[3].len != JOB_NAME_LEN) {
		resp_error(w, "ERR Invalid task id");
	} else if (r->job == NULL) {
		resp_error(w, "ERR No slot migration task in progress");
	} else if (r->state != EXPORT_AWAITING_CHANNEL || r->facts.has_channel ||
		   !span_equal(call->argv[3], job_name(r->job))) {
		resp_error(w, "ERR Another migration task is already in progress");
	} else {
		channel_init(&r->second, l, client_of_session(call->session));
		r->facts.has_channel = true;
		l->sides |= SIDE_EXPORT;
	}
}

/* CLUSTER SYNCSLOTS ACK state offset has no reply. */
static void
take_ack(struct migration_lcore *l, const struct call *call)
{
	struct export_run *r = run_of(l);
	int64_t offset;
	if (r->main.link.client == NULL || &r->main.link.client->session != call->session ||
	    !number_parse(call->argv[4].at, call->argv[4].len, &offset) || offset < 0)
		return;
	r->heard_us = server_now_us(l->repl->server);
	r->acked = (uint64_t)offset > r->acked ? (uint64_t)offset : r->acked;
	r->facts.pause_asked = true;
	if (span_is(call->argv[3], "request-handover") && r->state < EXPORT_PAUSED) {
		r->facts.commits = true;
		r->facts.grant_asked = false;
	}
	r->facts.grant_asked |= span_is(call->argv[3], "request-failover") && r->pause_is_sent;
	if (r->drained_us == 0 && span_is(call->argv[3], "wait-stream-eof"))
		r->drained_us = r->heard_us;
}

/* Answers a source that waits for the claim (states.h "Paused after the grant"). The slots may have
 * moved on since. */
static const char *
outcome_of(struct migration_lcore *l, struct span name, unsigned slot)
{
	const struct peers *peers = &l->node->peers;
	const struct job *job = jobs_find(&l->node->jobs, name);
	uint32_t owner = slot_owner(l->node->slots, slot);
	struct peer source;
	if (owner == 0)
		return "succeeded";
	if (!partner_may_answer(l) || moving_find(&l->repl->node->moving, name) != NULL)
		return "pending";
	if (job == NULL || job->outcome != JOB_SUCCEEDED || partner_share_shard(peers, 0, owner))
		return OUTCOME_FAILED;
	uint32_t asker = peers_find(peers, (struct span){job->source.bytes, NODE_ID_LEN}, &source);
	return partner_share_shard(peers, asker, owner) ? OUTCOME_FAILED : "succeeded";
}

/* CLUSTER SYNCSLOTS OUTCOME name slot, and READY name slot node (partner.h) */
static void
answer_partner(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct peer asker;
	int64_t slot;
	if (!number_parse(call->argv[4].at, call->argv[4].len, &slot) || slot < 0 ||
	    slot >= SLOT_COUNT)
		resp_error(w, "ERR Invalid or out of range slot");
	else if (call->argc == 5)
		resp_simple(w, outcome_of(l, call->argv[3], (unsigned)slot));
	else
		grant_answer(l, call->argv[3], (unsigned)slot,
			     peers_find(&l->node->peers, call->argv[5], &asker), w);
}

bool
export_syncslots(struct migration_lcore *l, struct call *call, struct resp_writer *w)
{
	struct span word = call->argv[2];
	bool is_channel = (call->session->flags & SESSION_MIGRATION) != 0;
	bool is_ack = span_is(word, "ack") && call->argc == 5;
	if (is_channel && !is_ack)
		return false;
	if (is_ack)
		take_ack(l, call);
	else if (span_is(word, "conf") && call->argc >= 5)
		configure(l, call, w);
	else if (span_is(word, "sync") && call->argc >= 6 && call->argc % 2 == 1)
		reply_wrong_arity(w, "cluster|syncslots");
	else if (span_is(word, "sync") && call->argc >= 6)
		begin_sync(l, call, w);
	else if (span_is(word, "rdbchannel") && call->argc == 4)
		take_channel(l, call, w);
	else if ((span_is(word, "outcome") && call->argc == 5) ||
		 (span_is(word, "ready") && call->argc == 6))
		answer_partner(l, call, w);
	else
		return false;
	return true;
}

/* ---- a promoted replica ---- */

bool
export_adopt(struct migration_lcore *l, struct moving_task *task)
{
	struct repl *repl = l->repl->node;
	struct job model = {.target = task->target, .ranges.at = l->node->parsed};
	if (run_of(l)->job != NULL)
		return false;
	for (unsigned first = 0, last; moving_next_range(&repl->moving, task, &first, &last);
	     first = last + 1)
		model.ranges.at[model.ranges.count++] =
			(struct slot_range){(uint16_t)first, (uint16_t)last};
	memcpy(model.name, task->name, JOB_NAME_LEN);
	struct job *job = add_job(l, &model);
	if (job == NULL)
		return false;
	export_begin_run(l, job, EXPORT_GRANTED, NULL);
	struct export_run *r = run_of(l);
	uint64_t redis_ms = export_pause_ms(l, JOB_REDIS); /* a task does not name its protocol */
	r->pause_ms = r->pause_ms > redis_ms ? r->pause_ms : redis_ms;
	partner_begin(&r->partner, l, &task->target, &task->other_shard);
	r->facts.is_final = repl->sync_repl.on;
	r->facts.commits = task->commits;
	r->inherited = true;
	hold_begin(l);
	return true;
}
