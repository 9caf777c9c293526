/* app/data/migration/import/take.c - the target's side of a handover, from PREPARED on.
 *
 * Each turn starts from the task and the slot table, so a successor goes on in the same way:
 *
 * - Rule "Claim or ask". While a slot is not ours, we claim it if we have a grant, and otherwise
 *   ask the source's shard. A task alone is no grant, because it may come from an old file. With
 *   sync-replication, TAKEN from the stream is one: the source may have lost its record since.
 * - Rule "Clients wait for TAKEN". Clients wait until the source can no longer take the slots back.
 *   Then TAKEN is appended.
 * - Rule "Both views must agree". The task stays until the saved views of both shards name us.
 *   Until then a node with an older view may win the slots on the bus, and we claim them again.
 * - Rule "One more epoch". A node of the source's shard that cannot be asked may have won an
 *   election, or taken an epoch, with such a view. So we take one more epoch before the task
 *   ends. With sync-replication, the primary that has agreed must first show that it still has
 *   its lease.
 */
#include <string.h>

#include "app/data/migration/checks.h"
#include "app/data/migration/export/export.h"
#include "app/data/migration/import/import_state.h"
#include "proto/base/elapsed.h"
#include "proto/base/fields.h"

#define REFUSED_US 100000 /* between a claim that was refused and the next one */

static void
follow_task(struct migration_lcore *l, struct import *im)
{
	struct server_group *group = l->repl->node->group;
	held_slots_remove(group, &im->held);
	im->held = (struct held_slots){im->scope.slots, .reads = true, .all_writes = true};
	if (im->task->commits && !im->task->decided)
		held_slots_add(group, &im->held);
}

static void
find_missing(const struct migration_lcore *l, struct import *im)
{
	im->generation = atomic_load(&l->node->slots->generation);
	im->missing = SLOT_COUNT;
	RANGES_FOREACH (slot, im->job->ranges)
		if (slot < im->missing && slot_owner(l->node->slots, slot) != 0)
			im->missing = slot;
}

void
take_begin(struct migration_lcore *l, struct import *im)
{
	uint64_t checked_ms = im->partner.checked_ms;
	partner_begin(&im->partner, l, &im->task->source, &im->task->other_shard);
	im->partner.checked_ms = checked_ms;
	im->task->other_shard = im->partner.shard;
	im->grantor = im->task->source;
	im->owned_us = 0;
	find_missing(l, im);
	follow_task(l, im);
}

void
take_record(struct migration_lcore *l, struct import *im, bool commits, bool decided)
{
	im->task->commits = commits;
	im->task->decided = decided;
	moving_refresh(moving_of(l), im->task);
	stream_cluster_feed_task(l->repl, im->task, NULL);
	follow_task(l, im);
}

/* Returns the next answer of the source's shard, or NULL. An error stays the job's message. */
static const char *
ask(struct migration_lcore *l, struct import *im, unsigned slot)
{
	struct peer source;
	const char *line = partner_ask(&im->partner, im->job, slot, l->repl->now_us);
	im->waits.now =
		(struct job_wait){im->partner.answer[0] == '-' ? JOB_WAIT_NONE : JOB_WAIT_NO_GRANT,
				  partner_primary(&im->partner, &source)};
	return line;
}

/* Returns whether the source's shard has just said that the slot is not for us. */
static bool
ask_source(struct migration_lcore *l, struct import *im, unsigned slot)
{
	const char *line = ask(l, im, slot);
	struct span offered = SPAN("+" READY_OFFERED);
	uint64_t ms;
	if (line == NULL)
		return false;
	if (line[0] == '-')
		job_set_message(im->job,
				"The source does not tell the outcome: %.100s. Check masteruser "
				"and masterauth",
				line + 1);
	im->progress.is_final = strcmp(line, "+" READY_GIVEN) == 0;
	if (span_begins(span_of(line), offered) &&
	    field_number(span_of(line + offered.len), UINT32_MAX, &ms)) {
		im->progress.claim_by_us = im->partner.asked_us + ms * 1000;
		im->grantor = im->partner.asked;
	}
	return strcmp(line, "+" READY_KEPT) == 0;
}

/* Without a grant the request names no source, and gets only what our own shard or nobody has. */
static void
claim(struct migration_lcore *l, struct import *im, bool is_granted)
{
	struct repl *repl = l->repl->node;
	struct acquire_request request = {.slots = im->scope.slots,
					  .until_ms = UINT64_MAX,
					  .kind = ACQUIRE_PREPARED,
					  .is_inherited = im->inherited};
	struct peer source;
	im->wants_barrier = !server_is_actor(l->repl->server);
	if (im->wants_barrier)
		return;
	if (!partner_may_have_revoked(l))
		request.source_epoch = im->progress.source_epoch;
	if (is_granted) {
		bool follows = im->progress.is_final &&
			       partner_primary(&im->partner, &source) != PEER_NONE;
		request.source = follows ? source.id : im->grantor;
		request.until_ms = progress_claim_by_ms(&im->progress);
	}
	im->claims =
		elapsed(im->progress.entered_us, l->repl->now_us) >=
			export_claim_delay_us(l, &im->job->source) &&
		slot_claim_ask(&repl->facts->slot_claim, &request, &repl->idles[l->repl->self - 1]);
	im->rests_until_us = im->claims ? 0 : l->repl->now_us + IMPORT_REST_US;
	idle_wake(repl->control_idle);
}

static void
await_claim(struct migration_lcore *l, struct import *im)
{
	enum acquire_state answer = slot_claim_answer(&l->repl->node->facts->slot_claim);
	im->claims = !acquire_is_over(answer);
	if (im->claims)
		return;
	im->progress.claim_by_us = 0; /* the source may be taking the slots back by the next one */
	if (answer == ACQUIRE_OTHER_OWNER)
		im->progress.is_final = false;
	if (answer != ACQUIRE_TAKEN)
		im->rests_until_us = l->repl->now_us + REFUSED_US;
	im->has_outbid = im->source_leads && answer == ACQUIRE_TAKEN;
	im->owned_us = 0;
	partner_hang_up(&im->partner, l->repl->now_us);
	im->partner.ask_at_us = 0;
}

/* A source that may take its grant back has done so by now, and may be unable to tell us. */
static bool
is_overdue(const struct migration_lcore *l, const struct import *im)
{
	return !l->repl->node->sync_repl.on && !im->task->decided &&
	       elapsed(im->progress.entered_us, l->repl->now_us) / 1000000 >
		       server_config(l->repl->server)->repl_timeout_s &&
	       im->partner.answer[0] == '-';
}

/* A source that does not commit cannot be asked, but has promised to wait. See rule
 * "Claim or ask". */
static void
obtain(struct migration_lcore *l, struct import *im)
{
	uint64_t now_us = l->repl->now_us;
	uint32_t owner = slot_owner(l->node->slots, im->missing);
	bool is_gone = partner_is_gone(&im->partner, now_us);
	im->owned_us = 0;
	im->source_leads = im->has_outbid = false;
	if (!im->task->commits)
		im->progress.is_final = owner == PEER_NONE || partner_has(&im->partner, owner);
	if (im->progress.is_final || now_us < im->progress.claim_by_us)
		claim(l, im, true);
	else if (partner_is_ours(&im->partner, owner) || (is_gone && owner == PEER_NONE))
		claim(l, im, false);
	else if (is_gone || !im->task->commits)
		import_fail(l, im, JOB_FAILED, "Slots are no longer owned by source node");
	else if (ask_source(l, im, im->missing) || is_overdue(l, im))
		import_fail(l, im, JOB_FAILED, "The source has not handed the slots over");
}

/* A source that does not let us in would never answer. See rule "One more epoch". */
static void
outbid_absent(struct migration_lcore *l, struct import *im)
{
	im->source_leads |= !l->repl->node->sync_repl.on || !im->task->commits;
	if (im->source_leads) {
		claim(l, im, false);
		return;
	}
	const char *line = ask(l, im, im->job->ranges.at[0].first);
	im->source_leads = line != NULL && (strcmp(line, "+" READY_GIVEN) == 0 ||
					    span_begins(span_of(line), SPAN("-NOAUTH")) ||
					    span_begins(span_of(line), SPAN("-NOPERM")));
}

/* A source that a quorum cannot reach takes nothing back (cluster/slots/acquire.h
 * "Taking slots back"). See rules "Clients wait for TAKEN" and "Both views must agree". */
static void
settle(struct migration_lcore *l, struct import *im)
{
	uint64_t now_us = l->repl->now_us;
	if (im->owned_us == 0)
		im->owned_us = im->asked_us = now_us;
	struct agreements agreed = partner_agreements(&im->partner, im->owned_us, now_us);
	bool has_waited = elapsed(im->owned_us, now_us) > PARTNER_REPLICAS_US;
	im->progress.is_final |=
		agreed.theirs >= (has_waited ? AGREED_BY_PRIMARY : AGREED_BY_RESPONSIVE);
	im->waits.now = waits_for_agreement(&l->node->peers, agreed.theirs != AGREED_BY_ALL
								     ? agreed.awaited_theirs
								     : agreed.awaited_ours);
	if (im->task->decided) {
		if (agreed.ours != AGREED_BY_ALL || agreed.theirs != AGREED_BY_ALL)
			return;
		if (agreed.omits_theirs && !im->has_outbid) {
			im->source_leads |= !agreed.has_leader; /* nobody could answer */
			outbid_absent(l, im);
			return;
		}
		im->outcome = JOB_SUCCEEDED;
		import_set_phase(im, PHASE_ENDING);
	} else if (im->progress.is_final || (has_waited && partner_has_failed(&im->partner))) {
		im->wants_barrier = !server_is_actor(l->repl->server);
		if (!im->wants_barrier)
			take_record(l, im, true, true);
	} else if (has_waited) {
		ask_source(l, im, im->job->ranges.at[0].first);
	}
}

void
take_turn(struct migration_lcore *l, struct import *im)
{
	im->polls = !im->task->decided || elapsed(im->owned_us, l->repl->now_us) < IMPORT_REST_US;
	if (im->claims)
		await_claim(l, im);
	if (im->claims || !import_may_write(l) || l->repl->now_us < im->rests_until_us)
		return;
	bool is_current = atomic_load(&l->repl->node->facts->slot_claim.table_is_current);
	if (im->generation != atomic_load(&l->node->slots->generation))
		find_missing(l, im);
	if (im->missing == SLOT_COUNT)
		settle(l, im);
	else if (is_current)
		obtain(l, im);
}
