/* app/data/migration/export/export.c - gathers the facts for the state machine (states.h), and does
 * the work of each state that it enters. */
#include "app/data/migration/export/export.h"

#include <string.h>

#include "app/data/migration/export/run.h"
#include "app/net/resp/client.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

#define POLL_US         1000  /* nobody wakes us for new changes or for a new owner */
#define SLOW_POLL_US    10000 /* when a grant is older than BRISK_US */
#define BRISK_US        100000
#define YIELD_US        250000 /* see export_claim_delay_us() */
#define SPREAD_US       50000  /* for our new epoch to reach a stock target */
#define VALKEY_PAUSE_MS 10000u /* twice cluster-manual-failover-timeout */
#define RANGES_LOGGED   8u

bool
export_open(struct slot_migration *node)
{
	struct allocator *a = node->jobs.allocator;
	node->exports = a->alloc(a, sizeof(*node->exports));
	if (node->exports != NULL)
		memset(node->exports, 0, sizeof(*node->exports));
	return node->exports != NULL;
}

void
export_close(struct slot_migration *node)
{
	struct allocator *a = node->jobs.allocator;
	a->release(a, node->exports, sizeof(*node->exports));
}

/* ---- facts ---- */

static bool
is_committed(const struct repl *repl, uint64_t offset)
{
	return (atomic_load(&repl->fences.needs) & FENCE_COMMITTED) == 0 ||
	       atomic_load(&repl->fences.committed) >= offset;
}

/* As in Redis, the target has twice the time that the snapshot took, if that is longer. */
static bool
drain_is_overdue(const struct export_run *r, const struct config *config, uint64_t now_us)
{
	uint64_t waited_us = elapsed(r->drained_us, now_us);
	return r->drained_us != 0 && waited_us / 1000 > config->slot_migration_drain_ms &&
	       waited_us > 2 * elapsed(r->snapshot_us, r->drained_us);
}

static bool
slots_arrive(const struct migration_lcore *l)
{
	RANGES_FOREACH (slot, run_of(l)->job->ranges) {
		const struct moving_task *task = moving_task_of(&l->repl->node->moving, slot);
		if (task != NULL && task->imports)
			return true;
	}
	return false;
}

static void
gather(struct migration_lcore *l, uint64_t now_us)
{
	struct export_run *r = run_of(l);
	struct export_facts *f = &r->facts;
	const struct repl *repl = l->repl->node;
	const struct config *config = server_config(l->repl->server);
	enum sender_progress progress = l->node->exports->sender.progress;
	uint32_t generation = atomic_load(&l->node->slots->generation);
	if (generation != r->table_generation || f->owner == OWNER_UNCLEAR ||
	    f->owner == OWNER_OTHER)
		f->owner = hold_find_owner(r);
	r->table_generation = generation;
	f->is_primary = !node_follows(repl->group);
	f->may_append = server_allows(l->repl->server, ACTION_CHANGE);
	f->has_password = config->masterauth.len > 0;
	f->connected = channel_is_ready(&r->main, now_us);
	f->disconnected =
		r->main.link.peer_done || (r->state < EXPORT_SNAPSHOT && r->second.link.peer_done);
	f->silent = r->state < EXPORT_GRANTED && target_is_silent(r, now_us);
	f->snapshot_is_free = !snapshot_is_under_way(&repl->persist->snapshot);
	f->snapshot_is_sent = progress == SENDER_DONE;
	f->drain_is_overdue = drain_is_overdue(r, config, now_us);
	f->pause_is_over = now_us >= r->pause_until_us;
	f->slots_arrive = r->state == EXPORT_AWAITING_SNAPSHOT && slots_arrive(l);
	f->all_is_safe = is_committed(repl, r->pause_offset) &&
			 reply_fences_in_file(&repl->fences) >= r->pause_offset;
	f->transfers = group_runs_migrate(repl->group);
	f->awaits_note = r->state < EXPORT_CLEANING && grant_ask_for_note(r);
	f->checks_replicas = r->state == EXPORT_AWAITING_PAUSE && grant_check_replicas(r, now_us);
	if (atomic_load(&repl->facts->slot_claim.stage) != SLOT_CLAIM_FREE)
		r->grants_at_us = now_us + SPREAD_US;
	f->claims = now_us < r->grants_at_us;
	f->cleaned = r->trimmed && (f->may_append || !r->announced);
	if (f->fault == END_NONE && !r->main.link.peer_done && progress == SENDER_FAILED)
		f->fault = END_SNAPSHOT_FAILED;
	if (f->fault == END_NONE && r->main.out.failed)
		f->fault = END_NO_MEMORY;
	if (f->fault == END_NONE && r->state < EXPORT_GRANTED &&
	    group_has(repl->persist->group, STOP_AOF_FAILED))
		f->fault = END_FILE_FAILED;
}

/* From the grant on, grant_turn() knows more. */
static enum job_wait_reason
own_wait(const struct export_run *r)
{
	if (!r->facts.may_append)
		return JOB_WAIT_WRITES_PAUSED;
	if (r->facts.slots_arrive)
		return JOB_WAIT_OTHER_JOB;
	if (r->state == EXPORT_AWAITING_SNAPSHOT)
		return JOB_WAIT_OTHER_SNAPSHOT;
	return r->state == EXPORT_PAUSED && !r->facts.all_is_safe ? JOB_WAIT_NOT_WRITABLE
								  : JOB_WAIT_NONE;
}

/* ---- the beginning and the end of a run ---- */

static void
note(const struct migration_lcore *l, enum note_level level, const struct job *job,
     const char *event)
{
	char text[RANGES_LOGGED * RANGE_TEXT_MAX], label[PEER_LABEL_MAX];
	struct slot_ranges shown = job->ranges;
	shown.count = shown.count < RANGES_LOGGED ? shown.count : RANGES_LOGGED;
	notes_add(l->repl->notes, level, "Slot migration %.*s of slots %.*s%s to node %s: %s%s%s",
		  (int)JOB_NAME_LEN, job->name, (int)ranges_format(shown, text), text,
		  shown.count < job->ranges.count ? " ..." : "",
		  peers_label(&l->node->peers, &job->target, label), event,
		  job->message[0] != '\0' ? ". " : "", job->message);
}

static void
end_job(struct migration_lcore *l, struct job *job, enum export_end why, const char *detail)
{
	enum job_outcome outcome = export_end_outcome(why);
	job_set_message(job, "%s%s%s", export_end_message(why, job->protocol),
			detail[0] != '\0' ? ": " : "", detail);
	job_end(&l->node->jobs, job, outcome, server_unix_ms(l->repl->server));
	note(l, outcome == JOB_FAILED ? NOTE_WARNING : NOTE_NOTICE, job, job->state);
}

uint64_t
export_pause_ms(const struct migration_lcore *l, enum job_protocol protocol)
{
	if (protocol == JOB_VALKEY)
		return VALKEY_PAUSE_MS;
	uint64_t pause_ms = server_config(l->repl->server)->slot_migration_pause_ms;
	return pause_ms < UINT32_MAX ? pause_ms : UINT32_MAX;
}

void
export_begin_run(struct migration_lcore *l, struct job *job, enum export_state state,
		 struct client *client)
{
	struct export_run *r = run_of(l);
	struct server *server = l->repl->server;
	memset(r, 0, sizeof(*r));
	r->job = job;
	r->lcore = l;
	r->state = state;
	r->heard_us = r->gathered_us = server_now_us(server);
	r->pause_ms = export_pause_ms(l, job->protocol);
	r->facts.protocol = job->protocol;
	r->facts.grant_asked = job->protocol == JOB_REDIS;
	r->facts.owner = OWNER_UNCLEAR;
	partner_begin(&r->partner, l, &job->target, NULL);
	r->facts.is_final = grant_is_final(r);
	ranges_mark(job->ranges, &r->slots);
	channel_init(&r->main, l, client);
	l->sides |= SIDE_EXPORT;
	job->started_ms = server_unix_ms(server);
	job->message[0] = '\0';
	job_set_state(job, export_state_name(state, job->protocol), job->started_ms);
	note(l, NOTE_NOTICE, job, "started");
}

void
export_begin_next(struct migration_lcore *l)
{
	const struct export_run *r = run_of(l);
	struct job *job;
	TAILQ_FOREACH_REVERSE (job, &l->node->jobs.list, job_list, link) {
		if (job->direction != JOB_EXPORT || job->outcome != JOB_RUNNING || job->on_primary)
			continue;
		if (r->job == NULL)
			export_begin_run(l, job, EXPORT_CONNECTING, NULL);
		else if (job != r->job && job->message[0] == '\0')
			job_set_message(job, "Waiting for this node: it runs one export at a time. "
					     "See the message of the oldest one");
	}
	if (r->job == NULL)
		changes_release_feed(l);
}

static void
stop_sending(struct migration_lcore *l, uint64_t now_us)
{
	struct export_run *r = run_of(l);
	sender_stop(&l->node->exports->sender);
	changes_end(r);
	filter_free(&r->filter);
	channel_close(&r->main, now_us);
	channel_close(&r->second, now_us);
	partner_hang_up(&r->partner, now_us);
}

/* More slots may have gone during the cleaning, and the control lcore leaves held ones to us. */
static void
finish(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	r->trim = (struct trim){0};
	hold_narrow(l);
	trim_finish(&r->trim, l->repl->server);
	hold_end(l);
	end_job(l, r->job, r->end, r->detail);
	r->lcore->sides &= ~(unsigned)SIDE_EXPORT;
	if (r->second.lcore != NULL)
		r->second.lcore->sides &= ~(unsigned)SIDE_EXPORT;
	memset(r, 0, sizeof(*r));
	export_begin_next(l);
}

/* ---- steps ---- */

static void
begin_snapshot(struct migration_lcore *l, uint64_t now_us)
{
	struct export_run *r = run_of(l);
	bool redis = r->job->protocol == JOB_REDIS;
	enum snapshot_reader reader = redis                 ? SNAPSHOT_FOR_REDIS_8
				      : r->target_is_pollis ? SNAPSHOT_FOR_POLLIS
							    : SNAPSHOT_FOR_VALKEY_9;
	r->snapshot_us = now_us;
	changes_begin(l);
	sender_begin(&l->node->exports->sender, redis ? &r->second : &r->main, &r->slots, reader,
		     redis, r->target_has_restore);
}

static void
enter(struct migration_lcore *l, struct export_step step, uint64_t now_us)
{
	struct export_run *r = run_of(l);
	ASSERT(step.state > r->state);
	/* The slots can move only after the grant. */
	ASSERT(step.end != END_MOVED || r->state == EXPORT_GRANTED);
	/* The grant is given only while writes are paused. */
	ASSERT(step.state != EXPORT_GRANTED || r->state == EXPORT_PAUSED);
	/* Every job ends through CLEANING. */
	ASSERT(step.state != EXPORT_OVER || r->state == EXPORT_CLEANING);
	r->state = step.state;
	job_set_state(r->job, export_state_name(r->state, r->job->protocol),
		      server_unix_ms(l->repl->server));
	target_tell(r);
	if (r->state == EXPORT_SNAPSHOT) {
		begin_snapshot(l, now_us);
	} else if (r->state == EXPORT_PAUSED) {
		hold_begin(l);
	} else if (r->state == EXPORT_GRANTED) {
		grant_begin(l, now_us);
	} else if (r->state == EXPORT_CLEANING) {
		r->end = step.end;
		atomic_store(&l->repl->node->facts->slot_claim.grantee, 0);
		r->job->pause_ms =
			r->paused_us != 0
				? elapsed(r->paused_us, r->left_us != 0 ? r->left_us : now_us) /
					  1000
				: 0;
		stop_sending(l, now_us);
		hold_narrow(l);
	} else if (r->state == EXPORT_OVER) {
		finish(l);
	}
}

/* Takes all steps that are due. Returns true if there was one, or if one needs a barrier. */
static bool
advance(struct migration_lcore *l, bool in_barrier, uint64_t now_us)
{
	struct export_run *r = run_of(l);
	bool moved = false;
	while (r->job != NULL && r->lcore == l) {
		gather(l, now_us);
		r->waits.now = (struct job_wait){own_wait(r)};
		if (r->state == EXPORT_GRANTED)
			grant_turn(r, now_us);
		waits_show(&r->waits, l, r->job, now_us);
		if (in_barrier && hold_is_outdated(r))
			hold_follow_owner(l);
		struct export_step step = export_decide(r->state, &r->facts);
		bool due = step.state != r->state;
		r->wants_barrier = due && !in_barrier &&
				   (export_state_needs_barrier(step.state) ||
				    (step.state == EXPORT_GRANTED && r->facts.commits));
		r->wants_barrier |= hold_is_outdated(r);
		if (!due || r->wants_barrier)
			return moved || r->wants_barrier;
		enter(l, step, now_us);
		moved = true;
	}
	return moved;
}

static bool
sends_snapshot(const struct migration_lcore *l)
{
	const struct export_run *r = run_of(l);
	return l == (r->second.lcore != NULL ? r->second.lcore : r->lcore);
}

static bool
send_and_clean(struct migration_lcore *l)
{
	struct export_run *r = run_of(l);
	if (r->state != EXPORT_CLEANING) {
		bool busy = channel_send(&r->main, &r->main.out);
		return changes_turn(r) || busy;
	}
	if (r->trimmed || !server_allows(l->repl->server, ACTION_MOVE_KEYS))
		return false;
	r->trimmed = trim_step(&r->trim, l->repl->server);
	return true;
}

bool
export_turn(struct migration_lcore *l, uint64_t now_us)
{
	struct export_run *r = run_of(l);
	bool busy = sends_snapshot(l) && sender_turn(&l->node->exports->sender, now_us);
	if (r->second.lcore == l)
		target_keep_waiting(r, now_us);
	if (r->lcore != l)
		return busy;
	if (r->state < EXPORT_CLEANING)
		target_turn(r, now_us);
	busy |= send_and_clean(l);
	return advance(l, false, now_us) || busy;
}

uint64_t
export_next_at(const struct migration_lcore *l)
{
	const struct export_run *r = run_of(l);
	bool lingers = r->lcore == l && r->state == EXPORT_GRANTED &&
		       elapsed(r->given_us, l->repl->now_us) > BRISK_US;
	return l->repl->now_us + (lingers ? SLOW_POLL_US : POLL_US);
}

bool
export_wants_barrier(const struct migration_lcore *l)
{
	return run_of(l)->lcore == l && run_of(l)->wants_barrier;
}

void
export_act(struct migration_lcore *l)
{
	if (export_wants_barrier(l))
		advance(l, true, server_now_us(l->repl->server));
}

/* ---- events ---- */

/* A shard that is gone for good would hold the slots for ever. So the operator may end the wait for
 * a target that has failed, once a timeout would have ended it. */
static bool
may_abandon_grant(const struct export_run *r, uint64_t now_us)
{
	return now_us >= r->pause_until_us && !r->facts.takes_back &&
	       (!r->facts.commits || partner_has_failed(&r->partner));
}

/* Returns false if the target may take the slots. The command may be part of a transaction, so
 * what our replicas have to be told is left to a later turn. */
static bool
end_early(struct migration_lcore *l, struct job *job, enum export_end why)
{
	struct export_run *r = run_of(l);
	uint64_t now_us = server_now_us(l->repl->server);
	if (job != r->job) {
		end_job(l, job, why, "");
		return true;
	}
	if (r->state > EXPORT_GRANTED ||
	    (r->state == EXPORT_GRANTED && !may_abandon_grant(r, now_us)))
		return false;
	enter(l, (struct export_step){EXPORT_CLEANING, why}, now_us);
	if (r->trimmed)
		enter(l, (struct export_step){.state = EXPORT_OVER}, now_us);
	return true;
}

bool
export_cancel(struct migration_lcore *l, struct job *job)
{
	return end_early(l, job, END_CANCELLED);
}

void
export_flushed(struct migration_lcore *l)
{
	const struct job *granted = run_of(l)->state == EXPORT_GRANTED ? run_of(l)->job : NULL;
	struct job *job;
	TAILQ_FOREACH (job, &l->node->jobs.list, link)
		if (job->direction == JOB_EXPORT && job->outcome == JOB_RUNNING &&
		    !job->on_primary && job != granted)
			end_early(l, job, END_FLUSHED);
}

void
export_settle(struct migration_lcore *l, struct slot_ranges ranges)
{
	struct export_run *r = run_of(l);
	uint64_t now_us = server_now_us(l->repl->server);
	if (r->job == NULL || ranges_first_in(ranges, &r->slots) == SLOT_COUNT)
		return;
	if (r->state == EXPORT_GRANTED) /* the import waits for its task */
		return;
	if (r->state < EXPORT_CLEANING)
		enter(l, (struct export_step){EXPORT_CLEANING, END_NOT_OWNER}, now_us);
	enter(l, (struct export_step){.state = EXPORT_OVER}, now_us);
}

/* Nodes that pass slots around a ring all wait for each other. A node goes first if its ID is lower
 * than those of both neighbours, so that two neighbours never claim together. */
uint64_t
export_claim_delay_us(const struct migration_lcore *l, const struct node_id *source)
{
	const struct export_run *r = run_of(l);
	if (r->job == NULL || r->state != EXPORT_GRANTED || r->facts.commits || r->left_us != 0)
		return 0;
	const struct node_id *own = &r->job->source;
	bool first = node_id_compare(own, &r->job->target) < 0 && node_id_compare(own, source) < 0;
	return first ? YIELD_US : 4 * YIELD_US;
}

void
export_client_gone(struct migration_lcore *l, struct client *client)
{
	struct export_run *r = run_of(l);
	if (r->main.lcore == l && r->main.link.client == client)
		link_lose_client(&r->main.link);
	if (r->second.lcore == l && r->second.link.client == client)
		link_lose_client(&r->second.link);
}

/* This is not a barrier, so each lcore gives up only what is its own. Held slots stay held. */
void
export_stop(struct migration_lcore *l)
{
	struct exports *x = l->node->exports;
	struct export_run *r = &x->run;
	uint64_t now_us = server_now_us(l->repl->server);
	l->sides &= ~(unsigned)SIDE_EXPORT;
	if (sends_snapshot(l))
		sender_stop(&x->sender);
	if (l == r->second.lcore)
		channel_close(&r->second, now_us);
	if (l != r->lcore)
		return;
	changes_end(r);
	filter_free(&r->filter);
	channel_close(&r->main, now_us);
	partner_hang_up(&r->partner, now_us);
}
