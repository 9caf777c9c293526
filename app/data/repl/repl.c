/* app/data/repl/repl.c - a node's replication state, besides single replicas (replicas.c) and the
 * link to its primary (sync.c). */
#include "app/data/repl/repl.h"
#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync.h"

#include <errno.h>
#include <string.h>

#include "app/db/exec/feed.h"
#include "app/sys/threads/clock.h"
#include "proto/base/bytes.h"
#include "proto/base/elapsed.h"

#define DISK_POLL_US    1000        /* while writes wait for the append-only file */
#define BACKLOG_DEFAULT (1u << 20)  /* of repl-backlog-size */
#define BACKLOG_LEAST   (16u << 10) /* as in Redis */

/* The digits of an id from which on it has the low bits of the offset at which it was drawn,
 * and the parts of a stamp. Those before them are random. */
enum { ID_START_AT = 8, ID_GENERATION_AT = 16, ID_SHARD_AT = 32 };

static void
put_digits(char *id, unsigned from, unsigned end, uint64_t number)
{
	for (unsigned i = end; i-- > from; number >>= 4)
		id[i] = "0123456789abcdef"[number & 15];
}

static uint64_t
read_digits(const char *id, unsigned from, unsigned end)
{
	uint64_t number = 0;
	for (unsigned i = from; i < end; i++)
		number = number << 4 | ((unsigned)(id[i] <= '9' ? id[i] : id[i] + 9) & 15);
	return number;
}

struct history_stamp
repl_id_stamp(const char id[REPL_ID_LEN])
{
	return (struct history_stamp){read_digits(id, ID_GENERATION_AT, ID_SHARD_AT),
				      (uint32_t)read_digits(id, ID_SHARD_AT, REPL_ID_LEN)};
}

uint64_t
repl_generation_start(const struct repl *repl)
{
	if (repl->second_offset == 0 ||
	    repl_id_stamp(repl->id).shard != repl_id_stamp(repl->id2).shard)
		return 0;
	uint64_t taken_at = repl->second_offset - 1;
	uint32_t lag = (uint32_t)(read_digits(repl->id, ID_START_AT, ID_GENERATION_AT) - taken_at);
	return lag <= INT32_MAX ? taken_at + lag : 0;
}

void
repl_new_id(struct repl *repl, struct prng *prng)
{
	for (unsigned i = 0; i < REPL_ID_LEN; i++)
		repl->id[i] = "0123456789abcdef"[prng_below(prng, 16)];
	repl->id[REPL_ID_LEN] = '\0';
	if (repl->stamp.generation != 0) {
		put_digits(repl->id, ID_START_AT, ID_GENERATION_AT, stream_end(&repl->stream));
		put_digits(repl->id, ID_GENERATION_AT, ID_SHARD_AT, repl->stamp.generation);
		put_digits(repl->id, ID_SHARD_AT, REPL_ID_LEN, repl->stamp.shard);
	}
}

uint64_t
repl_id_digest(const struct repl *repl)
{
	uint64_t digest = 0;
	for (unsigned i = 0; i < REPL_ID_LEN; i += sizeof(digest))
		digest = digest * 31 + load_be64((const uint8_t *)repl->id + i);
	/* A crash notice of this process must not pass for one of the process that led this id. */
	return digest + group_has(repl->group, STOP_OWES_HISTORY);
}

uint64_t
repl_backlog(const struct config *config)
{
	uint64_t size = config->repl_backlog_size;
	uint64_t least = size < BACKLOG_DEFAULT ? BACKLOG_LEAST : REPL_BACKLOG_MIN;
	return size > least ? size : least;
}

void
repl_init(struct repl *repl, const struct stream_memory *memory, uint64_t backlog,
	  struct prng *prng)
{
	stream_init(&repl->stream, memory, backlog);
	atomic_init(&repl->sync_repl.hold.from, MARK_NOT_HELD);
	retention_init(repl);
	repl_new_id(repl, prng);
	memset(repl->id2, '0', REPL_ID_LEN);
}

struct repl_lcore *
repl_of(const struct repl *repl, unsigned number)
{
	return server_hooks(repl->group->servers[number])->repl.owner;
}

void
repl_feed_everywhere(const struct repl_lcore *l, bool on)
{
	struct repl *repl = l->node;
	if (on)
		repl->backlog = true;
	for (unsigned i = 0; i < repl->lcores; i++)
		server_feed(repl->group->servers[i])->on = on;
	stops_settle_all(l->server);
}

/* With sync-replication a node is whole after a restart only if its file and its note name the same
 * history (RULES.md "Whole node"). So a successor that is being stopped too keeps the one that it
 * saves. */
static bool
promotion_waits(const struct repl *repl, const struct role_change *change)
{
	return change->promotions != repl->applied.promotions && repl->sync_repl.on &&
	       repl->persist->shutdown.state >= SHUTDOWN_SAVING;
}

static bool
history_is_due(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	return l->self == 1 && group_has(repl->group, STOP_OWES_HISTORY) &&
	       server_allows(l->server, ACTION_NEW_HISTORY);
}

static bool
role_is_due(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	struct role_change change;
	if (history_is_due(l))
		return true;
	return l->self == 1 && !repl_facts_role_is_settled(repl->facts) &&
	       !repl->persist->load.under_way && repl_facts_role(repl->facts, &change) != 0 &&
	       !promotion_waits(repl, &change);
}

/* Returns false if the change has to wait for a later barrier. */
static bool
take_role(struct repl_lcore *l)
{
	struct role_change change;
	uint32_t version = repl_facts_role(l->node->facts, &change);
	if (version == 0 || promotion_waits(l->node, &change)) {
		persist_act(l->persist, STEP_SNAPSHOT);
		return false;
	}
	if (!repl_change_role(l, &change))
		return false;
	atomic_store_explicit(&l->node->facts->roles_taken, version, memory_order_release);
	return true;
}

/* Returns whether the append-only file or a slot migration reads the stream. */
static bool
has_other_readers(const struct repl *repl)
{
	return aof_needs_stream(repl->persist) ||
	       stream_needed(&repl->stream) != STREAM_NEEDS_NOTHING;
}

/* repl-backlog-ttl: a primary that has had no replica for so long stops collecting its writes. Its
 * keys then differ from what the offset says, so it takes a new id (Redis: replicationCron()). */
static void
drop_backlog(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	l->backlog_expired = false;
	if (atomic_load(&repl->senders) != 0 || !server_allows(l->server, ACTION_APPEND) ||
	    has_other_readers(repl))
		return;
	repl_break_history(l);
	repl->backlog = false;
	repl_feed_everywhere(l, false);
	notes_add(l->notes, NOTE_NOTICE,
		  "Replication backlog freed after %lu seconds without connected replicas.",
		  server_config(l->server)->repl_backlog_ttl_s);
}

static uint64_t
ping_at_us(const struct repl_lcore *l)
{
	return l->pinged_us +
	       (uint64_t)server_config(l->server)->repl_ping_replica_period_s * 1000000;
}

/* Appends a PING to a quiet stream, so that replicas do not time out. It sends none while the
 * offset must not move. Redis: replicationCron(). */
static void
keep_alive(struct repl_lcore *l)
{
	static const char ping[] = "*1\r\n$4\r\nPING\r\n";
	struct repl *repl = l->node;
	if (l->now_us < ping_at_us(l))
		return;
	l->pinged_us = l->now_us;
	if (atomic_load(&repl->senders) == 0 || !server_allows(l->server, ACTION_APPEND))
		return;
	stream_append(&repl->stream, l->self, SPAN(ping));
	repl_wake_senders(l);
}

uint64_t
repl_read_clock(const struct repl *repl)
{
	return clock_now_us(repl->clock);
}

uint64_t
repl_lag_s(const struct repl_lcore *l, const struct replica_entry *e)
{
	return elapsed(atomic_load(&e->acked_at_us), l->now_us) / 1000000;
}

void
repl_config_changed(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	atomic_store_explicit(&repl->stream.backlog, repl_backlog(server_config(l->server)),
			      memory_order_relaxed);
	for (unsigned i = 0; i < repl->lcores; i++)
		replica_count_good(repl_of(repl, i));
	retention_watch(l);
}

static void
watch_backlog(struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	uint64_t ttl_s = server_config(l->server)->repl_backlog_ttl_s;
	if (atomic_load(&repl->senders) != 0 || !repl->backlog ||
	    !server_allows(l->server, ACTION_APPEND) || has_other_readers(repl) ||
	    l->followed_us == 0)
		l->followed_us = l->now_us;
	l->backlog_expired = ttl_s != 0 && !repl->sync_repl.on &&
			     (l->now_us - l->followed_us) / 1000000 >= ttl_s;
}

static uint64_t
backlog_next_at(const struct repl_lcore *l)
{
	return l->node->backlog ? l->watch_at_us + JOB_IDLE_US : UINT64_MAX;
}

static bool
backlog_has_expired(const struct repl_lcore *l)
{
	return l->backlog_expired;
}

static void
recall_if_due(struct repl_lcore *l)
{
	if (atomic_load_explicit(&l->node->recall.is_due, memory_order_relaxed))
		recall_turn(l);
}

static uint64_t
recall_next_at(const struct repl_lcore *l)
{
	return atomic_load(&l->node->recall.is_due) ? l->now_us + DISK_POLL_US : UINT64_MAX;
}

/* ---- the background jobs ---- */

/* clang-format off */
static const struct { JOB_COLUMNS(struct repl_lcore); } jobs[] = {
	{.begin = sync_repl_turn, .next_at = sync_repl_next_at, .has_work = sync_repl_has_work,
	 .barrier = {STEP_NEW_ROLE, sync_repl_wants_barrier, sync_repl_act}},
	{.begin = keep_alive, .next_at = ping_at_us},
	{.turn = set_member_turn, .next_at = set_member_next_at},
	{.on_each_lcore = true, .watch = retention_watch},
	{.on_each_lcore = true, .watch = replica_watch, .turn = replica_turn,
	 .barrier = {STEP_NEW_ROLE, replica_waits, replica_act}, .acts_always = true},
	{.watch = watch_backlog, .next_at = backlog_next_at,
	 .barrier = {STEP_OLD_ROLE, backlog_has_expired, drop_backlog}},
	{.begin = recall_if_due, .watch = recall_turn, .next_at = recall_next_at},
	{.barrier = {STEP_OLD_ROLE, shutdown_wait_wants_barrier, shutdown_wait_act}},
	{.next_at = failover_next_at,
	 .barrier = {STEP_OLD_ROLE, failover_wants_barrier, failover_act}},
	{.on_each_lcore = true, .turn = sync_turn, .next_at = sync_next_at,
	 .has_work = sync_batch_waits, .barrier = {STEP_SNAPSHOT, sync_waits, sync_act},
	 .acts_always = true},
};
/* clang-format on */

bool
repl_wants_barrier(const struct repl_lcore *l)
{
	if (persist_wants_barrier(l->persist))
		return true;
	if (l->node->persist->load.under_way)
		return false; /* the node takes no role until it knows the history of its keys */
	EACH_JOB(jobs, l, barrier.wants, if (job->barrier.wants(l)) return true);
	return role_is_due(l) || l->resume_us != 0 || server_feed(l->server)->failed;
}

static void
run_step(struct repl_lcore *l, enum barrier_step step)
{
	persist_act(l->persist, step);
	JOBS_ACT(jobs, l, step);
}

/* The order of the steps matters:
 *
 * 1. Collected effects are appended first. They belong to the old history and role, and lie below
 *    every offset that a later step names.
 * 2. A signal is obeyed even while the file is loaded. All else waits for the end of the file,
 *    which tells the history of our keys (rdb_load.h "No role while loading").
 * 3. A history with a hole, or of keys that CLUSTER RESET deletes, is given up before a promotion
 *    could keep it as the second one, from which replicas go on.
 * 4. What the old primary has sent is applied before the history shifts and the link ends, or
 *    those writes would be lost. That may take several barriers, so the change stays pending.
 * 5. History and role change in one barrier, so that no write of ours enters the old history.
 * 6. A manual failover's pause ends only after the role has changed: a write before that would be
 *    unknown to the new primary. The exchange leaves a newer pause alone.
 * 7. Syncs and saves begin last, so that they name the new history, which would otherwise cut
 *    them off. There is one snapshot at a time, and a waiting replica gets it before a file.
 */
void
repl_act(struct repl_lcore *l)
{
	run_step(l, STEP_KEEP);
	repl_flush_all(l->node);
	run_step(l, STEP_SIGNAL);
	run_step(l, STEP_LOAD);
	if (l->node->persist->load.under_way)
		return;
	if (server_feed(l->server)->failed) {
		atomic_fetch_add(&l->node->broken_histories, 1);
		if (atomic_load(&l->node->fences.needs) & FENCE_ANY_OFFSET)
			reply_fences_abandon(&l->node->fences);
		aof_break(l->node->persist, ENOMEM);
		repl_break_history(l);
	}
	run_step(l, STEP_OLD_ROLE);
	if (l->self == 1 && !repl_facts_role_is_settled(l->node->facts) && !take_role(l))
		return;
	if (history_is_due(l)) {
		repl_begin_history(l);
		/* An absent replica may return as a winner. Only our offset shows it our writes. */
		if (atomic_load(&l->node->facts->expects_replicas))
			repl_feed_everywhere(l, true);
	}
	atomic_compare_exchange_strong(&l->node->group->failover_until_us, &l->resume_us, 0);
	l->resume_us = 0;
	run_step(l, STEP_NEW_ROLE);
	run_step(l, STEP_SNAPSHOT);
}

void
repl_begin_turn(struct repl_lcore *l, uint64_t now_us)
{
	l->now_us = now_us;
	uint64_t awaited_us = l->node->facts->role_awaited_until_us;
	stops_set_own(l->server, STOP_AWAITS_SUCCESSOR,
		      awaited_us != 0 && now_us < awaited_us + l->mute_us);
	stops_set_own(l->server, STOP_DISK_BEHIND,
		      persist_delays_writes(l->persist) || aof_is_behind(l->persist));
	stops_settle(l->server);
	EACH_JOB(jobs, l, begin, job->begin(l));
	if (now_us >= l->watch_at_us) {
		l->watch_at_us = now_us + JOB_WATCH_US;
		EACH_JOB(jobs, l, watch, job->watch(l));
	}
}

bool
repl_turn(struct repl_lcore *l)
{
	bool busy = false;
	EACH_JOB(jobs, l, turn, busy |= job->turn(l));
	return busy;
}

uint64_t
repl_next_at(const struct repl_lcore *l)
{
	uint64_t at = l->replicas != NULL ? l->watch_at_us : UINT64_MAX;
	EACH_JOB(jobs, l, next_at, at = sooner(at, job->next_at(l)));
	return server_allows(l->server, ACTION_APPLY) ? at : sooner(at, l->now_us + DISK_POLL_US);
}

bool
repl_has_work(const struct repl_lcore *l)
{
	EACH_JOB(jobs, l, has_work, if (job->has_work(l)) return true);
	return role_is_due(l);
}

void
repl_mail(struct repl_lcore *l, const struct mail *mail)
{
	if (mail->kind == MAIL_RESUME)
		l->resume_us = mail->a;
}

void
repl_stop(struct repl_lcore *l)
{
	sync_stop(l);
	set_member_stop(l);
}
