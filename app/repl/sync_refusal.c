/* app/repl/sync_refusal.c - decides which commands a primary with sync-replication refuses. */
#include "app/repl/sync_refusal.h"

#include "app/repl/repl.h"
#include "app/server/sync_wait.h"

static const struct {
	const char *name, *log;
} refusals[LOSSLESS_REFUSAL_COUNT] = {
  /* clang-format off */
	[LOSSLESS_SERVES] = {"none", "accepting reads and writes"},
	[LOSSLESS_EMPTY_SET] = {"empty_set",
		"refusing writes, because no replica has joined the synchronous set"},
	[LOSSLESS_TOO_FEW_REPLICAS] = {"too_few_replicas",
		"refusing writes, because fewer than min-sync-replicas replicas of the set are "
		"connected"},
	[LOSSLESS_OUTSIDER] = {"outsider",
		"refusing writes, because a replica without sync-replication could take over"},
	[LOSSLESS_NO_LEASE] = {"no_lease",
		"refusing reads and writes, because no replica of the set has renewed the lease"},
	[LOSSLESS_NOT_WHOLE] = {"not_whole",
		"refusing reads and writes, because this node has restarted or has consented to a "
		"failover, and the shard has not elected a primary yet"},
  /* clang-format on */
};

const char *
sync_refusal_name(enum lossless_refusal refusal)
{
	return refusals[refusal].name;
}

static enum lossless_refusal
refusal_of(const struct repl_lcore *l)
{
	const struct lossless *s = &l->node->lossless;
	bool patient = l->now_us < s->commit.patient_until_us;
	if (!s->commit.leading)
		return LOSSLESS_NOT_WHOLE;
	if (!patient && l->now_us >= s->commit.serves_until_us)
		return LOSSLESS_NO_LEASE;
	if (s->orders.has_outsider)
		return LOSSLESS_OUTSIDER;
	if (s->record.roster.set.count == 0)
		return LOSSLESS_EMPTY_SET;
	uint32_t available = patient ? s->record.roster.set.count : commit_linked(l->node);
	return available < server_config(l->server)->min_sync_replicas ? LOSSLESS_TOO_FEW_REPLICAS
								       : LOSSLESS_SERVES;
}

/* A replica keeps both flags. They protect the slots that it is about to take over. */
void
sync_refusal_update(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct lossless *s = &repl->lossless;
	enum lossless_refusal refusal = refusal_of(l);
	uint32_t flags = refusal >= LOSSLESS_NO_LEASE ? GROUP_NO_SYNC
			 : refusal != LOSSLESS_SERVES ? GROUP_NO_SYNC_WRITES
						      : 0;
	uint32_t before =
		atomic_load_explicit(&repl->group->closed, memory_order_relaxed) & GROUP_NO_SYNC;
	bool leads = repl->role != REPL_REPLICA && s->orders.is_primary;
	sync_wait_restart(repl->group,
			  !leads && s->refusal != LOSSLESS_SERVES ? GROUP_NO_SYNC : flags ^ before);
	if (flags != before)
		atomic_fetch_xor(&repl->group->closed, flags ^ before);
	if (!leads)
		s->refusal = LOSSLESS_SERVES;
	else if (refusal != s->refusal && repl_facts_role_is_settled(repl->facts) &&
		 (s->commit.leading || !s->orders.leads)) {
		s->refusal = refusal;
		notes_add(l->notes, refusal == LOSSLESS_SERVES ? NOTE_NOTICE : NOTE_WARNING,
			  "sync-replication: %s.", refusals[refusal].log);
	}
}

bool
lossless_is_silent(const struct repl *repl)
{
	return repl->lossless.on && repl->role == REPL_PRIMARY && !repl->lossless.commit.leading;
}

/* After these errors a stock replica keeps its offset. */
const char *
lossless_refuse_psync(struct repl *repl, bool in_mode)
{
	struct lossless *s = &repl->lossless;
	if (lossless_is_silent(repl) || (in_mode && !s->commit.leading)) {
		atomic_fetch_add(&s->psyncs_refused[LOSSLESS_NOT_WHOLE], 1);
		return "NOMASTERLINK This node is not a master with all acknowledged writes";
	}
	if (in_mode || !atomic_load(&s->has_outsider))
		return NULL;
	atomic_fetch_add(&s->psyncs_refused[LOSSLESS_OUTSIDER], 1);
	return "NOMASTERLINK A replica needs sync-replication or cluster-replica-no-failover";
}
