/* app/data/migration/import/commands.c - the commands that begin and end imports. They run inside a
 * barrier, and their errors are those of the stock servers. */
#include <stdcountof.h>
#include <string.h>

#include "app/data/migration/checks.h"
#include "app/data/migration/import/import_state.h"
#include "app/db/exec/feed.h"
#include "app/db/exec/handler.h"
#include "app/net/resp/client.h"
#include "proto/base/number.h"

/* Returns the first of these slots that a running import has, or SLOT_COUNT. With only_live, those
 * that have failed do not count. */
static unsigned
first_imported(const struct slot_migration *node, struct slot_ranges ranges, bool only_live)
{
	const struct job *job;
	unsigned slot = SLOT_COUNT;
	TAILQ_FOREACH (job, &node->jobs.list, link) {
		const struct import *im = job->user;
		if (slot == SLOT_COUNT && job->direction == JOB_IMPORT &&
		    job->outcome == JOB_RUNNING && !job->on_primary &&
		    (!only_live || im->phase == PHASE_RUNNING))
			slot = ranges_first_in(ranges, &im->scope.slots);
	}
	return slot;
}

static struct import *
create(struct migration_lcore *l, struct job *model, struct resp_writer *w)
{
	struct peer me;
	struct import *im = NULL;
	if (peers_get(&l->node->peers, 0, &me)) {
		model->target = me.id;
		im = import_create(l, model);
	}
	if (im == NULL)
		reply_out_of_memory(w);
	return im;
}

/* ---- Valkey ---- */

struct establish {
	struct span name;
	uint32_t source, owner; /* PEER_NONE until they are known */
	struct job model;
};

static bool
take_source(const struct migration_lcore *l, struct span id, struct establish *e,
	    struct resp_writer *w)
{
	struct peer source;
	e->source = peers_find(&l->node->peers, id, &source);
	if (e->source == PEER_NONE)
		resp_error(w, "ERR Target node does not know the source node");
	else if (e->source == 0)
		resp_error(w, "ERR Source node is target node itself");
	else
		e->model.source = source.id;
	return e->source != PEER_NONE && e->source != 0;
}

static bool
take_ranges(const struct migration_lcore *l, const struct call *call, uint32_t *next,
	    struct establish *e, struct resp_writer *w)
{
	if (!ranges_parse_valkey(call->argv, call->argc, next, &e->model.ranges, w))
		return false;
	e->owner = check_owner_valkey(l->node->slots, e->model.ranges, w);
	if (e->owner == PEER_NONE)
		return false;
	if (first_imported(l->node, e->model.ranges, false) == SLOT_COUNT)
		return true;
	resp_error(w, "ERR Slot is already being imported on the target by a different migration");
	return false;
}

static bool
parse_establish(const struct migration_lcore *l, const struct call *call, struct establish *e,
		struct resp_writer *w)
{
	uint32_t i = 3;
	while (i < call->argc) {
		struct span word = call->argv[i++];
		bool has_id = i < call->argc && call->argv[i].len == NODE_ID_LEN;
		if (span_is(word, "source") && has_id && e->source == PEER_NONE) {
			if (!take_source(l, call->argv[i++], e, w))
				return false;
		} else if (span_is(word, "name") && has_id && e->name.len == 0 &&
			   moving_is_name(call->argv[i])) {
			e->name = call->argv[i++];
		} else if (span_is(word, "slotsrange") && e->owner == PEER_NONE) {
			if (!take_ranges(l, call, &i, e, w))
				return false;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	if (e->name.len == 0 || e->source == PEER_NONE || e->owner == PEER_NONE)
		resp_error(w, ERROR_SYNTAX);
	else if (e->source != e->owner)
		resp_error(w, "ERR Target node does not agree about current slot ownership");
	else
		return true;
	return false;
}

/* CLUSTER SYNCSLOTS ESTABLISH SOURCE id NAME job SLOTSRANGE first last ..., in any order */
static void
establish(struct migration_lcore *l, struct call *call, struct resp_writer *w)
{
	struct establish e = {.source = PEER_NONE,
			      .owner = PEER_NONE,
			      .model = {.protocol = JOB_VALKEY, .ranges.at = l->node->parsed}};
	if (!check_node_valkey(l->node->slots, w) || !parse_establish(l, call, &e, w) ||
	    !check_shard_id(&l->node->peers, e.source, w))
		return;
	const struct job *earlier = jobs_find(&l->node->jobs, e.name);
	if (earlier != NULL && earlier->outcome == JOB_RUNNING) {
		resp_error(w, "ERR A slot migration of this name is already running");
		return;
	}
	if (call->session->flags &
	    (SESSION_MIGRATION | SESSION_SUBSCRIBED | SESSION_MONITOR | SESSION_TRACKING)) {
		resp_error(w, "ERR This connection is in use for something else");
		return;
	}
	memcpy(e.model.name, e.name.at, JOB_NAME_LEN);
	struct import *im = create(l, &e.model, w);
	if (im == NULL)
		return;
	link_adopt(&im->channels[CHANNEL_MAIN].link, client_of_session(call->session));
	call->session->flags |= SESSION_IMPORTS;
	resp_ok(w);
}

/* The commands of a source that has been accepted do not come here (apply.h). */
void
import_syncslots(struct migration_lcore *l, struct call *call, struct resp_writer *w)
{
	static const char *const words[][2] = {
		{"ack", "ACK"},
		{"snapshot-eof", "SNAPSHOT-EOF"},
		{"paused", "PAUSED"},
		{"failover-granted", "FAILOVER-GRANTED"},
		{"request-pause", "REQUEST-PAUSE"},
		{"request-failover", "REQUEST-FAILOVER"},
	};
	for (size_t i = 0; i < countof(words); i++) {
		if (!span_is(call->argv[2], words[i][0]))
			continue;
		resp_errorf(
			w, "ERR CLUSTER SYNCSLOTS %s should only be used by slot migration clients",
			words[i][1]);
		return;
	}
	if (span_is(call->argv[2], "establish") && !(call->session->flags & SESSION_PRIMARY))
		establish(l, call, w);
	else if (span_is(call->argv[2], "finish"))
		resp_error(w,
			   "ERR CLUSTER SYNCSLOTS FINISH is only taken from this node's primary");
	else
		resp_error(w, ERROR_SYNTAX);
}

/* ---- Redis ---- */

static bool
cancel(struct migration_lcore *l, struct job *job, const char *message)
{
	struct import *im = job->user;
	if (import_may_fail(im)) {
		import_fail(l, im, JOB_CANCELLED, message);
		return true;
	}
	if (im->phase == PHASE_RUNNING || im->outcome != JOB_FAILED || job->protocol != JOB_REDIS)
		return false;
	im->outcome = JOB_CANCELLED; /* its keys are being deleted, and it would try again */
	job_set_message(job, "%s", message);
	job_set_state(job, "canceled", server_unix_ms(l->repl->server));
	return true;
}

bool
import_cancel(struct migration_lcore *l, struct job *job)
{
	return cancel(l, job, "Cancelled due to user request");
}

/* Redis runs one task at a time. One that has failed gives way to a new one. */
static bool
make_way(struct migration_lcore *l)
{
	struct job *job;
	TAILQ_FOREACH (job, &l->node->jobs.list, link) {
		if (job->protocol != JOB_REDIS || job->outcome != JOB_RUNNING)
			continue;
		if (job->direction == JOB_EXPORT ||
		    ((const struct import *)job->user)->phase == PHASE_RUNNING)
			return false;
		cancel(l, job, "Cancelled due to new import requested");
	}
	return true;
}

static void
reply_overlap(struct slot_ranges ranges, unsigned slot, struct resp_writer *w)
{
	const struct slot_range *range = ranges.at;
	while (range->last < slot) /* they are sorted */
		range++;
	resp_errorf(w, "ERR overlapping import exists for slot range: %u-%u", range->first,
		    range->last);
}

void
import_begin(struct migration_lcore *l, struct slot_ranges ranges, struct resp_writer *w)
{
	struct job model = {.protocol = JOB_REDIS, .ranges = ranges};
	struct peer source;
	if (!check_target_redis(l->node->slots, w))
		return;
	unsigned taken = first_imported(l->node, ranges, true);
	if (taken != SLOT_COUNT) {
		reply_overlap(ranges, taken, w);
		return;
	}
	uint32_t owner = check_owner_redis(l->node->slots, ranges, w);
	if (owner == PEER_NONE || !check_shard_id(&l->node->peers, owner, w))
		return;
	if (owner == 0) {
		resp_error(w, "ERR this node is already the owner of the slot range");
	} else if (!peers_get(&l->node->peers, owner, &source)) {
		resp_errorf(w, "ERR slot has no owner: %u", ranges.at[0].first);
	} else if (!make_way(l)) {
		resp_error(w, "ERR another ASM task is already in progress");
	} else {
		model.source = source.id;
		job_draw_name(model.name, server_prng(l->repl->server));
		const struct import *im = create(l, &model, w);
		if (im != NULL)
			resp_bulk(w, job_name(im->job));
	}
}

void
import_trim_slots(struct migration_lcore *l, const struct call *call, struct resp_writer *w)
{
	struct slot_ranges ranges = {.at = l->node->parsed};
	struct trim trim = {0};
	int64_t count;
	if (!span_is(call->argv[1], "ranges")) {
		resp_error(w, "ERR missing ranges argument");
		return;
	}
	if (!take_integer(call->argv[2], &count, w))
		return;
	if (count < 1 || count > SLOT_COUNT || call->argc != 3 + 2 * count) {
		resp_error(w, "ERR invalid number of ranges");
		return;
	}
	if (!ranges_parse_redis(call->argv + 3, call->argc - 3, &ranges, w))
		return;
	RANGES_FOREACH (slot, ranges) {
		enum slot_state state =
			slot_word_state(slot_table_get(l->node->slots, (uint16_t)slot));
		const struct moving_task *task = moving_task_of(moving_of(l), slot);
		if ((state != SLOT_REMOTE && state != SLOT_UNOWNED) ||
		    (task != NULL && task->imports) || node_follows(l->repl->node->group)) {
			resp_errorf(w, "ERR the slot %u is served by this node", slot);
			return;
		}
	}
	ranges_mark(ranges, &trim.slots);
	trim_finish(&trim, l->repl->server);
	keyspace_select(server_keys(l->repl->server), call->session->db);
	server_feed(l->repl->server)->by_handler = true;
	resp_ok(w);
}

/* ---- both ---- */

void
import_flushed(struct migration_lcore *l)
{
	struct import *im;
	for (unsigned i = 0; i < l->repl->node->lcores; i++)
		TAILQ_FOREACH (im, &l->node->imports->of[i], link) {
			if (im->job != NULL && im->job->protocol == JOB_REDIS)
				cancel(l, im->job, "Cancelled due to flush");
			else if (import_may_fail(im))
				import_fail(l, im, JOB_FAILED, "Data was flushed");
		}
}
