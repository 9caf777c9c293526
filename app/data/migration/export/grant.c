/* app/data/migration/export/grant.c - the source's side of a handover (states.h
 * "Conditions of the grant", "Paused after the grant" and "Cleaning comes last"). */
#include <stdio.h>
#include <string.h>

#include "app/data/migration/checks.h"
#include "app/data/migration/export/run.h"
#include "app/data/migration/own_replicas.h"
#include "proto/base/elapsed.h"

#define CLAIM_US      2000000 /* Valkey's target has at least so long after the grant */
#define STALL_US      1000000
#define BACK_AGAIN_US 100000
#define ANSWER_MAX    32u

/* Only the node itself can show on the bus that it has no sync-replication. */
bool
grant_is_final(const struct export_run *r)
{
	struct peer target;
	return r->lcore->repl->node->sync_repl.on &&
	       (partner_primary(&r->partner, &target) == PEER_NONE || !target.was_heard ||
		target.sync_replication);
}

/* A target that does not commit serves at once, so its claim must not be outbid. */
bool
grant_ask_for_note(const struct export_run *r)
{
	struct repl *repl = r->lcore->repl->node;
	_Atomic uint32_t *grantee = &repl->facts->slot_claim.grantee;
	struct peer target;
	if (!r->facts.commits || repl->sync_repl.on ||
	    server_config(r->lcore->repl->server)->appendonly)
		return false;
	if (atomic_load(grantee) == 0) {
		uint32_t index = partner_primary(&r->partner, &target);
		if (index == PEER_NONE)
			return false;
		atomic_store(grantee, index);
		idle_wake(repl->control_idle);
	}
	return (atomic_load(grantee) & SLOT_CLAIM_NOTED) == 0;
}

/* A replica that has hung since the last write lacks nothing. So the stream gets one request that
 * only a live replica can have, and another to which that answers. */
bool
grant_check_replicas(struct export_run *r, uint64_t now_us)
{
	struct repl *repl = r->lcore->repl->node;
	if (!r->facts.commits || own_replicas_lagging(repl, UINT64_MAX, 0) == NULL)
		return false;
	if (r->checked_us == 0) {
		if (!r->facts.lag_is_small || !r->facts.may_append)
			return true;
		repl_ask_acks(r->lcore->repl);
		r->counted_from = stream_end(&repl->stream);
		repl_ask_acks(r->lcore->repl);
		r->checked_us = now_us;
	}
	return elapsed(r->checked_us, now_us) <= OWN_REPLICAS_US &&
	       own_replicas_lagging(repl, r->counted_from, 0) != NULL;
}

static void
grant(struct export_run *r, uint64_t now_us)
{
	uint64_t least_us = r->job->protocol == JOB_VALKEY ? CLAIM_US : r->pause_ms * 1000;
	r->grant_is_out = true;
	r->pause_until_us = greater(r->pause_until_us, now_us + least_us);
	if (r->main.link.conn == NULL)
		return;
	target_grant(r);
	changes_turn(r);
	partner_hang_up(&r->partner, now_us);
}

void
grant_begin(struct migration_lcore *l, uint64_t now_us)
{
	struct export_run *r = run_of(l);
	changes_end(r);
	r->given_us = r->gathered_us = now_us;
	if (!r->facts.commits) {
		grant(r, now_us);
		return;
	}
	hold_announce(l);
	r->facts.declined = r->facts.took_back = r->facts.fault != END_NONE;
	own_replicas_ask(l, r->pause_offset);
}

/* A final grant cannot be taken back, so a file that has failed must not delay it for ever. */
static bool
awaits_file(const struct export_run *r)
{
	return aof_lacks(r->lcore->repl->node->persist, r->pause_offset) &&
	       !(r->facts.is_final && r->facts.pause_is_over);
}

static bool
given_is_safe(const struct export_run *r, uint64_t now_us)
{
	const struct repl *repl = r->lcore->repl->node;
	if (r->facts.is_final)
		aof_require_sync(repl->persist, r->pause_offset);
	return own_replicas_have_synced(repl, r->pause_offset, r->counted_from,
					elapsed(r->given_us, now_us)) &&
	       !awaits_file(r) && r->facts.all_is_safe && r->facts.is_primary &&
	       stops_allow(group_stops(repl->group), ACTION_LEAD);
}

/* Returns whether the slots are with a node that the target's shard has replaced, and whose
 * successor has not claimed them. */
static bool
is_orphaned(const struct export_run *r)
{
	struct peer primary;
	uint32_t owner = slot_owner(r->lcore->node->slots, r->job->ranges.at[0].first);
	return partner_has(&r->partner, owner) && owner != partner_primary(&r->partner, &primary);
}

static void
compare_views(struct export_run *r, uint64_t now_us)
{
	struct export_facts *f = &r->facts;
	r->has_arrived |= f->owner == OWNER_TARGET;
	if (f->owner < OWNER_TARGET) {
		r->left_us = 0;
		return;
	}
	if (r->left_us == 0)
		r->left_us = now_us;
	if (f->commits && is_orphaned(r)) {
		f->views_differ = true;
		r->left_us = 0;
		return;
	}
	struct agreements agreed = partner_agreements(&r->partner, r->left_us, now_us);
	f->views_differ = agreed.ours != AGREED_BY_ALL || (f->commits && f->owner == OWNER_TARGET &&
							   agreed.theirs != AGREED_BY_ALL);
	r->waits.now = waits_for_agreement(&r->lcore->node->peers, agreed.ours != AGREED_BY_ALL
									   ? agreed.awaited_ours
									   : agreed.awaited_theirs);
}

/* An operator may have given some of the slots to a third shard, which keeps them. */
static bool
ask_for_epoch(struct export_run *r)
{
	struct repl *repl = r->lcore->repl->node;
	struct acquire_request request = {
		.until_ms = UINT64_MAX, .kind = ACQUIRE_BACK, .is_inherited = r->inherited};
	struct peer target;
	request.target_is_empty = r->facts.owner < OWNER_TARGET &&
				  partner_primary(&r->partner, &target) != PEER_NONE &&
				  !target.has_slots;
	if (r->facts.owner == OWNER_TARGET)
		request.source = r->partner.asked;
	RANGES_FOREACH (slot, r->job->ranges) {
		uint32_t owner = slot_owner(r->lcore->node->slots, slot);
		slot_bitmap_set(&request.slots, slot, owner == 0 || r->facts.owner == OWNER_TARGET);
	}
	bool asked = slot_claim_ask(&repl->facts->slot_claim, &request,
				    &repl->idles[r->lcore->repl->self - 1]);
	idle_wake(repl->control_idle);
	return asked;
}

static void
take_back(struct export_run *r, uint64_t now_us)
{
	struct export_facts *f = &r->facts;
	if (f->takes_back) {
		enum acquire_state answer =
			slot_claim_answer(&r->lcore->repl->node->facts->slot_claim);
		f->takes_back = !acquire_is_over(answer);
		f->took_back = answer == ACQUIRE_TAKEN;
		r->back_at_us = now_us + BACK_AGAIN_US;
	} else if (export_grant_is_void(f) && !f->took_back && !f->target_is_gone &&
		   f->is_primary && f->may_append && now_us >= r->back_at_us &&
		   (f->owner < OWNER_TARGET || is_orphaned(r))) {
		if (partner_may_have_revoked(r->lcore))
			r->back_at_us = now_us + BACK_AGAIN_US;
		else
			f->takes_back = ask_for_epoch(r);
	}
}

/* The record may come from an old file, and some of its slots may have moved back since. */
static unsigned
slot_in_question(const struct export_run *r)
{
	if (r->facts.owner == OWNER_UNCLEAR)
		RANGES_FOREACH (slot, r->job->ranges)
			if (slot_owner(r->lcore->node->slots, slot) == 0)
				return slot;
	return r->job->ranges.at[0].first;
}

void
grant_turn(struct export_run *r, uint64_t now_us)
{
	struct export_facts *f = &r->facts;
	/* After a stall, the control lcore may not have read the target's claim yet. */
	if (elapsed(r->gathered_us, now_us) > STALL_US && !f->takes_back)
		r->pause_until_us = greater(r->pause_until_us, now_us + CLAIM_US);
	r->gathered_us = now_us;
	f->pause_is_over = now_us >= r->pause_until_us;
	f->is_final = f->is_final && grant_is_final(r);
	if (!r->grant_is_out && !export_grant_is_void(f) && given_is_safe(r, now_us))
		grant(r, now_us);
	struct peer target;
	r->waits.now = r->grant_is_out ? (struct job_wait){JOB_WAIT_NO_CLAIM,
							   partner_primary(&r->partner, &target)}
				       : (struct job_wait){JOB_WAIT_NOT_WRITABLE};
	compare_views(r, now_us);
	if (!f->commits && !f->is_final)
		return;
	f->target_is_gone = partner_is_gone(&r->partner, now_us) && f->pause_is_over;
	const char *answer = r->grant_is_out
				     ? partner_ask(&r->partner, r->job, slot_in_question(r), now_us)
				     : NULL;
	f->declined |= answer != NULL && strcmp(answer, "+" OUTCOME_FAILED) == 0;
	if (f->commits)
		take_back(r, now_us);
}

/* Half of the pause that is left is kept as a margin. */
static void
answer_by_run(const struct export_run *r, uint64_t now_us, struct resp_writer *w)
{
	char text[ANSWER_MAX];
	snprintf(text, sizeof(text), READY_OFFERED "%lu",
		 elapsed(now_us, r->pause_until_us) / 2000);
	if (!r->grant_is_out || export_grant_is_void(&r->facts) || r->facts.takes_back)
		resp_simple(w, "pending");
	else
		resp_simple(w, r->facts.is_final || r->facts.owner == OWNER_TARGET ? READY_GIVEN
										   : text);
}

/* GIVEN stays until the views of our shard name the new owner. So without it, our view tells. */
void
grant_answer(struct migration_lcore *l, struct span name, unsigned slot, uint32_t asker,
	     struct resp_writer *w)
{
	const struct export_run *r = run_of(l);
	const struct peers *peers = &l->node->peers;
	uint32_t owner = slot_owner(l->node->slots, slot);
	bool runs = r->job != NULL && span_equal(name, job_name(r->job));
	bool knows = partner_may_answer(l) && asker != PEER_NONE;
	if (knows && runs && r->state == EXPORT_GRANTED)
		answer_by_run(r, server_now_us(l->repl->server), w);
	else if (knows && partner_share_shard(peers, owner, asker))
		resp_simple(w, READY_GIVEN);
	else if (!knows || runs || owner == PEER_NONE ||
		 moving_find(&l->repl->node->moving, name) != NULL)
		resp_simple(w, "pending");
	else
		resp_simple(w, READY_KEPT);
}
