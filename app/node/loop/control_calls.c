/* app/node/loop/control_calls.c - queues: waiters that wait for key counts or for the disk, and
 * mail that waits for room in a ring. */
#include "app/node/loop/control_calls.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <string.h>

#include <rte_malloc.h>

#include "app/data/persist/persist.h"
#include "app/data/repl/repl_aof.h"
#include "app/data/repl/stream_cluster.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/pubsub/pubsub.h"
#include "app/node/cluster/cluster_node.h"
#include "app/node/loop/data.h"
#include "app/sys/memory/memory_limits.h"
#include "app/sys/threads/ipc/cluster_words.h"
#include "app/sys/threads/ipc/relax.h"
#include "app/sys/threads/log.h"
#include "cluster/slots/bitmap.h"

#define DROPPED_LOG_US 1000000

/* ---- mail ---- */

static void
post_waiting(struct control_calls *o)
{
	struct unsent_mail *unsent_mail;
	while ((unsent_mail = STAILQ_FIRST(&o->unsent)) != NULL) {
		const struct mail *m = &unsent_mail->mail;
		if (!mail_send(o->mailboxes, 0, unsent_mail->to, (enum mail_kind)m->kind, m->a,
			       m->b))
			return;
		STAILQ_REMOVE_HEAD(&o->unsent, next);
		o->unsent_count--;
		o->allocator.release(&o->allocator, unsent_mail, sizeof(*unsent_mail));
	}
}

/* Returns false if the queue is full or there is no memory. */
static bool
queue_mail(struct control_calls *o, unsigned to, struct mail mail)
{
	if (o->unsent_count == CONTROL_UNSENT_MAX)
		return false;
	struct unsent_mail *unsent_mail = o->allocator.alloc(&o->allocator, sizeof(*unsent_mail));
	if (unsent_mail == NULL)
		return false;
	*unsent_mail = (struct unsent_mail){.to = to, .mail = mail};
	STAILQ_INSERT_TAIL(&o->unsent, unsent_mail, next);
	o->unsent_count++;
	return true;
}

static void
post(struct control_calls *o, unsigned to, enum mail_kind kind, uint64_t a, uint64_t b)
{
	while (!STAILQ_EMPTY(&o->unsent) || !mail_send(o->mailboxes, 0, to, kind, a, b)) {
		if (queue_mail(o, to, (struct mail){.kind = kind, .a = a, .b = b}))
			return;
		/* Wait for room: mail may carry a reply or a quiesce request, so it is never
		 * dropped. */
		relax_sleep_briefly();
		post_waiting(o);
	}
}

/* ---- hooks of the cluster node ---- */

static void
hook_quiesce(void *owner, uint64_t number)
{
	struct control_calls *o = owner;
	for (unsigned i = 0; i < o->data_count; i++)
		post(o, i + 1, MAIL_QUIESCE, number, 0);
}

static void
hook_drop_slots(void *owner, const struct slot_bitmap *slots)
{
	struct control_calls *o = owner;
	for (uint16_t slot = 0; slot_bitmap_next(slots, &slot); slot++)
		post(o, 1, MAIL_DROP_SLOT, slot, 0);
	/* A count under way may include these keys, and would open their slots. It is repeated. */
	o->load_ended |= o->load_counts;
}

static void
hook_pause(void *owner, uint64_t until_ms)
{
	struct control_calls *o = owner;
	uint64_t before =
		atomic_load_explicit(&o->repl->group->failover_until_us, memory_order_relaxed);
	uint64_t until_us = until_ms * 1000;
	if (until_ms == 0) {
		post(o, 1, MAIL_RESUME, before, 0);
		return;
	}
	until_us +=
		until_us == before; /* unlike the last pause, whose MAIL_RESUME may be under way */
	atomic_store_explicit(&o->repl->group->failover_until_us, until_us, memory_order_release);
}

static void
hook_limit_replies(void *owner, uint64_t until_us)
{
	const struct control_calls *o = owner;
	reply_fences_set_confirmed(&o->data[0]->repl.node->fences, until_us);
}

static void
hook_abandon_replies(void *owner)
{
	const struct control_calls *o = owner;
	reply_fences_abandon(&o->data[0]->repl.node->fences);
}

/* Without memory the replicas miss the command, as those of Redis always do. */
static void
hook_replicate(void *owner, const struct span *argv, uint32_t argc)
{
	struct control_calls *o = owner;
	struct cluster_words *words = cluster_words_copy(argv, argc);
	o->repeats++;
	if (words != NULL)
		post(o, 1, MAIL_CLUSTER_WORDS, (uintptr_t)words, 0);
}

/* Strangers cause this mail, so it is dropped rather than kept, or let fill the ring. */
static void
hook_login_failed(void *owner, struct span user, const char *address, const char *local_address)
{
	struct control_calls *o = owner;
	const struct span argv[] = {user, span_of(address), span_of(local_address)};
	if (mail_is_backed_up(o->mailboxes, 0, 1))
		return;
	struct cluster_words *words = cluster_words_copy(argv, countof(argv));
	if (words != NULL && !mail_send(o->mailboxes, 0, 1, MAIL_LOGIN_FAILED, (uintptr_t)words, 0))
		rte_free(words);
}

/* An lcore may just be asleep. So it is woken after half of stall_ms, and has the other half to
 * make a turn. */
static bool
is_stalled(struct watched_lcore *w, const struct data_lcore *d, uint64_t now_ms, uint64_t stall_ms)
{
	uint64_t turns = counter_read(&d->counters.turns);
	if (turns != w->turns || w->turned_ms == 0)
		*w = (struct watched_lcore){.turns = turns, .turned_ms = now_ms};
	if (now_ms - w->turned_ms <= stall_ms / 2)
		return false;
	if (w->woken_ms == 0)
		w->woken_ms = now_ms;
	idle_wake(d->idle);
	return now_ms - w->woken_ms > stall_ms / 2;
}

static unsigned
hook_outages(void *owner, uint64_t now_ms, uint64_t stall_ms)
{
	struct control_calls *o = owner;
	unsigned outages = o->port_down ? OUTAGE_NO_PORT : 0;
	for (unsigned i = 0; i < o->data_count; i++)
		if (is_stalled(&o->watched[i], o->data[i], now_ms, stall_ms))
			outages |= OUTAGE_STALLED;
	if (o->hangs)
		outages |= OUTAGE_HANG;
	if (group_has(o->repl->group, STOP_LOADING_FILE))
		outages |= OUTAGE_LOADING;
	if (atomic_load(&o->repl->persist->shutdown.event) % SHUTDOWN_EVENT_COUNT ==
	    SHUTDOWN_EVENT_SAVING)
		outages |= OUTAGE_LAST_SAVE;
	return outages;
}

static void
hook_published(void *owner, bool shard, struct span channel, struct span text)
{
	struct control_calls *o = owner;
	messages_add(&o->messages, INBOX_OF_BUS,
		     &(struct message){shard ? CHANNEL_SHARD : CHANNEL_PLAIN, channel, text});
}

/* Heartbeats wait behind the messages on a link that is not read, so this limit is generous. */
#define INBOX_BYTES_MAX  (64u << 20)
#define INBOX_MEASURE_US 100000

/* No message is delivered during a busy script, but the node must still answer and vote. So the
 * inbox may then take as much memory as remains free. */
static void
size_inbox(struct control_calls *o, uint64_t now_us)
{
	uint64_t unread = messages_unread(&o->messages, INBOX_OF_BUS);
	if (unread < INBOX_BYTES_MAX || now_us < o->inbox_measure_at_us)
		return;
	o->inbox_measure_at_us = now_us + INBOX_MEASURE_US;
	o->busy_inbox_max = unread / 2 + limits_unused() / 2;
}

static bool
hook_inbox_is_full(void *owner)
{
	const struct control_calls *o = owner;
	uint64_t unread = messages_unread(&o->messages, INBOX_OF_BUS);
	return unread >= INBOX_BYTES_MAX &&
	       (!group_has(o->repl->group, STOP_BUSY) || unread >= o->busy_inbox_max);
}

static uint64_t
hook_stream_end(void *owner)
{
	const struct control_calls *o = owner;
	return stream_end(&o->repl->stream);
}

static uint64_t
hook_saved_offset(void *owner)
{
	const struct control_calls *o = owner;
	return o->repl->persist->file.position_at_cut;
}

static uint64_t
hook_changes(void *owner)
{
	const struct control_calls *o = owner;
	return rdb_file_changes(o->repl->persist);
}

static bool
hook_feeds(void *owner, uint32_t node, uint64_t since_us)
{
	const struct control_calls *o = owner;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &o->repl->replicas[i];
		enum replica_state state = atomic_load(&e->state);
		if (state != REPLICA_FREE && atomic_load(&e->peer) == node &&
		    (state != REPLICA_ONLINE || atomic_load(&e->acked_at_us) >= since_us))
			return true;
	}
	return false;
}

static bool
hook_refuses_writes(void *owner, const struct config *config)
{
	const struct control_calls *o = owner;
	return repl_aof_has_error(o->repl, config);
}

static bool
hook_is_busy(void *owner)
{
	const struct control_calls *o = owner;
	for (unsigned i = 0; o->migration != NULL && i < JOB_PROTOCOL_COUNT; i++)
		if (atomic_load(&o->migration->jobs.running[i][JOB_IMPORT]) > 0 ||
		    atomic_load(&o->migration->jobs.running[i][JOB_EXPORT]) > 0)
			return true;
	return o->setslots_pending != 0 ||
	       atomic_load(&o->repl->persist->shutdown.state) != SHUTDOWN_IDLE;
}

static bool
hook_has_keys(void *owner, uint16_t slot)
{
	const struct control_calls *o = owner;
	return keyspace_slot_may_have_keys(server_keys(o->data[0]->server), slot);
}

struct cluster_hooks
control_calls_hooks(struct control_calls *control_calls)
{
	return (struct cluster_hooks){
		.owner = control_calls,
		.quiesce = hook_quiesce,
		.pause = hook_pause,
		.drop_slots = hook_drop_slots,
		.limit_replies = hook_limit_replies,
		.abandon_replies = hook_abandon_replies,
		.replicate = hook_replicate,
		.login_failed = hook_login_failed,
		.outages = hook_outages,
		.published = hook_published,
		.inbox_is_full = hook_inbox_is_full,
		.stream_end = hook_stream_end,
		.saved_offset = hook_saved_offset,
		.changes = hook_changes,
		.feeds = hook_feeds,
		.refuses_writes = hook_refuses_writes,
		.is_busy = hook_is_busy,
		.has_keys = hook_has_keys,
	};
}

/* ---- CLUSTER commands ---- */

/* CLUSTER commands do not pass through call_execute(), so this does what it does before a command.
 * For EXEC it also writes the length of the reply. */
static void
begin_call(struct control_call *control_call, const struct call *call)
{
	struct session *session = call->session;
	const struct transaction *t = call_transaction(call);
	session->commands++;
	session->last_command = call_name(call);
	if (session->flags & SESSION_REPLY_SKIP_NEXT) {
		session->flags &= ~(uint32_t)SESSION_REPLY_SKIP_NEXT;
		session->flags |= SESSION_REPLY_SKIP;
	}
	control_call->silent = (session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) != 0;
	control_call->answered |= (uint32_t)!control_call->silent << control_call->done;
	control_call->begun = true;
	control_call->queued = t != NULL ? t->first : NULL;
	if (t != NULL && !control_call->silent)
		resp_array(&control_call->waiter->writer, t->count);
}

/* After a command: goes on to the next one of its transaction, or ends the call. */
static void
end_call(struct control_call *control_call, const struct call *call)
{
	if (control_call->queued != NULL &&
	    (control_call->queued = control_call->queued->next) != NULL)
		return;
	if (call_transaction(call) != NULL) /* the client's own lcore frees the queue */
		call->session->flags &= ~(uint32_t)(SESSION_MULTI | SESSION_DIRTY_EXEC);
	call->session->flags &= ~(uint32_t)(SESSION_REPLY_SKIP | SESSION_ASKING);
	control_call->begun = false;
	control_call->done++;
}

/* Asks for the number of keys in slot, or in every slot if it is SLOT_COUNT. The lcore that counts
 * has seen all changes of the slot table up to now. */
static void
ask_counts(struct control_calls *o, uint32_t slot)
{
	o->counting = true;
	o->counts_known = false;
	post(o, 1, MAIL_COUNT_KEYS, (uintptr_t)o->slot_keys, slot);
}

/* True: the command has to wait for key counts. A key may come between the count and the decision,
 * so the slot is closed first, and then counted again. A command that will not run now closes
 * no slot. */
static bool
needs_counts(struct control_calls *o, const struct call *call, bool check_only)
{
	uint32_t slot = cluster_node_wants_keys(o->cluster, call->argv, call->argc);
	if (slot == CLUSTER_NODE_NO_KEYS ||
	    (o->counts_known &&
	     (check_only ||
	      !cluster_node_closes_slot(o->cluster, call->argv, call->argc, o->slot_keys))))
		return false;
	ask_counts(o, slot);
	return true;
}

/* Returns whether another command follows the one that is about to run. */
static bool
has_more(const struct control_call *control_call)
{
	return (control_call->queued != NULL && control_call->queued->next != NULL) ||
	       control_call->done + 1 < control_call->waiter->count;
}

enum progress {
	PROGRESS_DONE,
	PROGRESS_NEEDS_COUNTS,
	PROGRESS_NEEDS_SURVEY,
	PROGRESS_NEEDS_REPLICAS
};

/* Returns whether the call is a SETSLOT that has to go to the replicas first (rule
 * "SETSLOT goes to replicas first"). */
static bool
replicates_first(const struct control_calls *o, struct control_call *control_call,
		 const struct call *call, uint64_t now_us)
{
	struct setslot_wait *wait = &control_call->setslot;
	uint64_t ms;
	if (control_call->queued != NULL || wait->number != 0 ||
	    !cluster_setslot_parse(call->argv, call->argc, &wait->slot, &ms))
		return false;
	wait->until_us = ms == 0 || ms > INT64_MAX / 1000 ? UINT64_MAX : now_us + ms * 1000;
	return repl_setslot_is_understood(o->repl);
}

/* Without memory the command counts as not acknowledged. */
static void
send_setslot(struct control_calls *o, struct setslot_wait *wait, const struct call *call)
{
	struct cluster_words *words = cluster_words_copy(call->argv, call->argc);
	wait->repeats = o->repeats;
	o->setslots_pending++;
	if (words == NULL) {
		wait->number = UINT64_MAX;
		wait->until_us = 0;
		return;
	}
	wait->number = ++o->setslots_sent;
	post(o, 1, MAIL_CLUSTER_WORDS, (uintptr_t)words, wait->number);
}

static enum progress
run_init(struct control_calls *o, struct control_call *control_call, struct resp_writer *w)
{
	const struct span argv[] = {SPAN("CLUSTER"), SPAN("SAVECONFIG")};
	enum set_init outcome = set_join_init(&o->join, w);
	if (outcome == SET_INIT_DONE)
		control_call->after = cluster_node_command(
			o->cluster, &(struct cluster_call){.argv = argv, .argc = countof(argv)}, w);
	return outcome == SET_INIT_WAITS ? PROGRESS_NEEDS_SURVEY : PROGRESS_DONE;
}

static enum progress
run_command(struct control_calls *o, struct control_call *control_call, const struct call *call,
	    struct resp_writer *w, uint64_t now_us)
{
	if (o->migration != NULL && migration_refuses(o->migration, call->argv, call->argc, w))
		return PROGRESS_DONE;
	if (o->join.repl != NULL && span_is(call->argv[1], "init"))
		return run_init(o, control_call, w);
	bool checks = replicates_first(o, control_call, call, now_us);
	enum setslot_stage stage = checks ? SETSLOT_CHECK : control_call->setslot.stage;
	if (needs_counts(o, call, checks || stage == SETSLOT_TIMED_OUT))
		return PROGRESS_NEEDS_COUNTS;
	struct cluster_call command = {
		.argv = call->argv,
		.argc = call->argc,
		.more = !checks && has_more(control_call),
		.tls = session_uses_tls(call->session),
		.setslot = stage,
		.slot_keys = o->counts_known ? o->slot_keys : NULL,
	};
	uint32_t errors = w->errors;
	uint64_t requests = cluster_node_members_forgotten(o->cluster);
	uint64_t after = cluster_node_command(o->cluster, &command, w);
	control_call->forgets |= requests != cluster_node_members_forgotten(o->cluster);
	control_call->changes_role |= after != 0 && cluster_node_changes_role(o->cluster);
	control_call->after = after > control_call->after ? after : control_call->after;
	if (!checks || w->errors != errors)
		return PROGRESS_DONE;
	send_setslot(o, &control_call->setslot, call);
	return PROGRESS_NEEDS_REPLICAS;
}

/* The slot's earlier state may have been sent during the wait: to a replica that came online, or to
 * undo another SETSLOT. */
static void
end_setslot(struct control_calls *o, struct setslot_wait *wait, bool failed)
{
	if (wait->number != 0 && (failed || wait->was_paused || wait->repeats != o->repeats))
		cluster_node_replicate_slot(o->cluster, wait->slot);
	o->setslots_pending -= wait->number != 0;
	*wait = (struct setslot_wait){0};
}

/* Runs the commands of a waiter, until one has to wait. */
static enum progress
run_order(struct control_calls *o, struct control_call *control_call, uint64_t now_us)
{
	struct waiter *p = control_call->waiter;
	struct resp_writer bin = {.sink = &call_nowhere, .protocol = p->session.protocol};
	while (control_call->done < p->count && !p->writer.failed) {
		const struct call *call = &p->calls[control_call->done];
		if (!control_call->begun)
			begin_call(control_call, call);
		const struct call *runs =
			control_call->queued != NULL ? &control_call->queued->call : call;
		struct resp_writer *w = control_call->silent ? &bin : &p->writer;
		uint32_t errors = w->errors;
		enum progress progress = run_command(o, control_call, runs, w, now_us);
		o->counts_known = false;
		if (progress != PROGRESS_DONE)
			return progress;
		bool failed = w->errors != errors;
		p->failed |= (uint32_t)(failed && !control_call->silent) << control_call->done;
		end_setslot(o, &control_call->setslot, failed);
		end_call(control_call, call);
	}
	waiter_close(p);
	return PROGRESS_DONE;
}

static void
run_waiting(struct control_calls *o, uint64_t now_us)
{
	struct control_call *control_call;
	while (!o->counting && (control_call = STAILQ_FIRST(&o->waiting)) != NULL) {
		enum progress progress = run_order(o, control_call, now_us);
		if (progress == PROGRESS_NEEDS_COUNTS || progress == PROGRESS_NEEDS_SURVEY)
			return;
		struct control_call_list *to =
			progress == PROGRESS_DONE ? &o->settling : &o->replicating;
		control_call->failed_saves = cluster_node_save_failures(o->cluster).count;
		STAILQ_REMOVE_HEAD(&o->waiting, next);
		STAILQ_INSERT_TAIL(to, control_call, next);
	}
}

/* Lets calls go on whose wait for the replicas is over (rule "SETSLOT goes to replicas first"). A
 * node that has become a replica refuses the command with the error that redis-cli expects of
 * it. */
static void
resume_replicated(struct control_calls *o, uint64_t now_us)
{
	struct control_call_list all = STAILQ_HEAD_INITIALIZER(all);
	struct control_call *control_call;
	/* Nothing reaches the replicas during a failover. */
	bool paused = now_us < atomic_load(&o->repl->group->failover_until_us);
	STAILQ_CONCAT(&all, &o->replicating);
	while ((control_call = STAILQ_FIRST(&all)) != NULL) {
		struct setslot_wait *wait = &control_call->setslot;
		wait->was_paused |= paused;
		bool runs = (wait->number <= o->setslots_acked && !paused) ||
			    !cluster_node_is_primary(o->cluster);
		bool over = runs || now_us >= wait->until_us;
		struct control_call_list *to = over ? &o->waiting : &o->replicating;
		wait->stage = runs ? SETSLOT_REPLICATED : SETSLOT_TIMED_OUT;
		STAILQ_REMOVE_HEAD(&all, next);
		STAILQ_INSERT_TAIL(to, control_call, next);
	}
}

static void
send_home(struct control_calls *o, struct waiter *p)
{
	p->to = p->home;
	post(o, p->home, MAIL_REPLIES, (uintptr_t)p, 0);
}

/* See rule "Reply after a failed save". The error begins like that of Valkey's SAVECONFIG. */
static void
replace_replies(struct control_calls *o, const struct control_call *control_call, int error)
{
	struct waiter *p = control_call->waiter;
	if (p->writer.failed)
		return;
	remote_parts_free(p->parts.first);
	p->parts = (struct remote_parts){};
	p->inline_len = 0;
	p->failed = control_call->answered;
	waiter_open(p, 0, &o->allocator);
	for (int left = __builtin_popcount(control_call->answered); left > 0; left--)
		resp_errorf(&p->writer,
			    "ERR error saving the cluster node config: %s. Any change is kept, and "
			    "takes effect once the file can be written",
			    strerrordesc_np(error));
	waiter_close(p);
}

/* Sends the replies whose state is on disk (rule "Reply after the save"). The others keep their
 * order. */
static void
reply_settled(struct control_calls *o)
{
	uint64_t durable = cluster_node_durable(o->cluster);
	const struct save_failures failures = cluster_node_save_failures(o->cluster);
	struct control_call_list all = STAILQ_HEAD_INITIALIZER(all);
	struct control_call *control_call;
	STAILQ_CONCAT(&all, &o->settling);
	while ((control_call = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, next);
		if (control_call->after > durable && failures.count > control_call->failed_saves) {
			replace_replies(o, control_call, failures.last_errno);
		} else if (control_call->after > durable ||
			   (control_call->forgets && cluster_node_awaits_member(o->cluster)) ||
			   (control_call->changes_role && !repl_facts_role_is_settled(o->facts))) {
			STAILQ_INSERT_TAIL(&o->settling, control_call, next);
			continue;
		}
		send_home(o, control_call->waiter);
		o->allocator.release(&o->allocator, control_call, sizeof(*control_call));
	}
}

static void
take_waiter(struct control_calls *o, struct waiter *p)
{
	struct control_call *control_call =
		o->allocator.alloc(&o->allocator, sizeof(*control_call));
	waiter_open(p, 0, &o->allocator);
	if (control_call == NULL) {
		/* The client is disconnected, as when there is no memory for its reply. */
		p->writer.failed = true;
		waiter_close(p);
		send_home(o, p);
		return;
	}
	*control_call = (struct control_call){.waiter = p};
	STAILQ_INSERT_TAIL(&o->waiting, control_call, next);
}

/* A data lcore waits for this reply in the middle of a command. The call overtakes the others,
 * because they may be waiting for that lcore. It changes nothing. */
static void
answer_at_once(struct control_calls *o, struct waiter *p, atomic_bool *answered)
{
	const struct cluster_call command = {.argv = p->calls[0].argv,
					     .argc = p->calls[0].argc,
					     .tls = session_uses_tls(&p->session)};
	waiter_open(p, 0, &o->allocator);
	cluster_node_command(o->cluster, &command, &p->writer);
	waiter_close(p);
	atomic_store_explicit(answered, true, memory_order_release);
}

/* ---- the interface ---- */

static void
take_quiesced(struct control_calls *o, const struct mail *mail)
{
	uint64_t all = UINT64_MAX;
	o->quiesce_seen[mail->from - 1] = mail->a;
	for (unsigned i = 0; i < o->data_count; i++)
		all = o->quiesce_seen[i] < all ? o->quiesce_seen[i] : all;
	cluster_node_quiesced(o->cluster, all);
}

#define PUBLISHED_PER_TURN 512u /* so that heartbeats do not wait for a flood */
#define LINKS_PER_MESSAGE  64u  /* a message counts once more for so many links */

struct publishing {
	struct cluster_node *cluster;
	uint64_t count;
};

static bool
publish(void *owner, const struct message *m)
{
	struct publishing *p = owner;
	if (p->count >= PUBLISHED_PER_TURN || !cluster_node_may_publish(p->cluster))
		return false;
	p->count += 1 + cluster_node_links(p->cluster) / LINKS_PER_MESSAGE;
	cluster_node_publish(p->cluster, m->kind == CHANNEL_SHARD, m->channel, m->text);
	return true;
}

void
control_calls_publish(struct control_calls *control_calls)
{
	messages_read(mail_inbox(control_calls->mailboxes, 0), publish,
		      &(struct publishing){.cluster = control_calls->cluster});
}

static void
watch_syncs(struct control_calls *o)
{
	uint32_t loads = atomic_load_explicit(&o->repl->loads, memory_order_relaxed);
	if (loads != o->loads_seen)
		cluster_node_resynced(o->cluster);
	o->loads_seen = loads;
}

/* A replica that has come online may lack our open slots: a full sync does not carry them. */
static void
watch_replicas(struct control_calls *o)
{
	static_assert(REPL_REPLICAS_MAX <= 64, "a bit for each replica");
	uint64_t online = 0;
	if (atomic_load(&o->repl->replicas_taken) == 0)
		return;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		online |= (uint64_t)(atomic_load(&o->repl->replicas[i].state) == REPLICA_ONLINE)
			  << i;
	if ((online & ~o->replicas_online) != 0) {
		o->repeats++;
		cluster_node_replicate_open_slots(o->cluster);
	}
	o->replicas_online = online;
}

static void
take_words(struct control_calls *o, struct cluster_words *words)
{
	struct resp_writer bin = {.sink = &call_nowhere, .protocol = 2};
	watch_syncs(o); /* the command may be the first one after a full sync */
	if (words->argc == 1)
		cluster_node_take_open_slots(o->cluster, words->argv[0], &bin);
	else
		cluster_node_replicated(o->cluster, words->argv, words->argc, &bin);
	rte_free(words);
}

bool
control_calls_mail(struct control_calls *control_calls, const struct mail *mail)
{
	void *object = (void *)(uintptr_t)mail->a;
	if (mail->kind == MAIL_CALLS && mail->b != 0) {
		answer_at_once(control_calls, object, (atomic_bool *)(uintptr_t)mail->b);
	} else if (mail->kind == MAIL_CALLS) {
		take_waiter(control_calls, object);
	} else if (mail->kind == MAIL_PART_DONE) {
		remote_part_free(object);
	} else if (mail->kind == MAIL_CLUSTER_WORDS) {
		take_words(control_calls, object);
	} else if (mail->kind == MAIL_CLUSTER_ACKED) {
		control_calls->setslots_acked = mail->a;
		control_calls->repeats += mail->b != 0; /* end_setslot() then sends the result */
	} else if (mail->kind == MAIL_QUIESCED) {
		take_quiesced(control_calls, mail);
	} else if (mail->kind == MAIL_COUNTED) {
		control_calls->counting = false;
		control_calls->counts_known = !control_calls->load_counts;
		if (control_calls->load_counts && !control_calls->load_ended)
			cluster_node_loaded(control_calls->cluster, control_calls->slot_keys);
		control_calls->load_counts = false;
	} else {
		return false;
	}
	return true;
}

void
control_calls_loaded(struct control_calls *control_calls)
{
	control_calls->load_ended = true;
}

/* Data lcores write no log, so control reports which messages they dropped. */
static void
log_dropped(struct control_calls *o, uint64_t now_us)
{
	uint64_t dropped = o->messages.dropped;
	for (unsigned i = 0; i < o->data_count; i++)
		dropped += atomic_load_explicit(&o->data[i]->serve.messages.dropped,
						memory_order_relaxed);
	if (dropped == o->dropped_logged || now_us < o->dropped_logged_us + DROPPED_LOG_US)
		return;
	o->dropped_logged = dropped;
	o->dropped_logged_us = now_us;
	log_warning("%" PRIu64 " Pub/Sub messages dropped in total because an lcore cannot keep up",
		    dropped);
}

void
control_calls_turn(struct control_calls *control_calls, uint64_t now_us)
{
	post_waiting(control_calls);
	watch_syncs(control_calls);
	watch_replicas(control_calls);
	if (control_calls->load_ended && !control_calls->counting && !control_calls->counts_known) {
		ask_counts(control_calls, SLOT_COUNT);
		control_calls->load_ended = false;
		control_calls->load_counts = true;
	}
	set_join_turn(&control_calls->join, now_us);
	resume_replicated(control_calls, now_us);
	run_waiting(control_calls, now_us);
	reply_settled(control_calls);
	messages_post(&control_calls->messages);
	messages_reclaim(&control_calls->messages);
	size_inbox(control_calls, now_us);
	log_dropped(control_calls, now_us);
}

bool
control_calls_waiting(const struct control_calls *control_calls)
{
	return !STAILQ_EMPTY(&control_calls->unsent) || control_calls->messages.waiting != 0 ||
	       (inbox_has_messages(mail_inbox(control_calls->mailboxes, 0)) &&
		cluster_node_may_publish(control_calls->cluster));
}

void
control_calls_init(struct control_calls *control_calls, struct mailboxes *mailboxes,
		   struct data_lcore *const *data, unsigned data_count)
{
	memset(control_calls, 0, sizeof(*control_calls));
	control_calls->mailboxes = mailboxes;
	control_calls->data = data;
	control_calls->data_count = data_count;
	allocator_init_libc(&control_calls->allocator);
	messages_init(&control_calls->messages, &control_calls->allocator, mailboxes, 0);
	STAILQ_INIT(&control_calls->waiting);
	STAILQ_INIT(&control_calls->settling);
	STAILQ_INIT(&control_calls->replicating);
	STAILQ_INIT(&control_calls->unsent);
}

void
control_calls_close(struct control_calls *control_calls)
{
	struct unsent_mail *unsent_mail;
	struct control_call *control_call;
	messages_free(&control_calls->messages);
	STAILQ_CONCAT(&control_calls->waiting, &control_calls->settling);
	STAILQ_CONCAT(&control_calls->waiting, &control_calls->replicating);
	while ((control_call = STAILQ_FIRST(&control_calls->waiting)) != NULL) {
		STAILQ_REMOVE_HEAD(&control_calls->waiting, next);
		control_calls->allocator.release(&control_calls->allocator, control_call,
						 sizeof(*control_call));
	}
	while ((unsent_mail = STAILQ_FIRST(&control_calls->unsent)) != NULL) {
		STAILQ_REMOVE_HEAD(&control_calls->unsent, next);
		control_calls->allocator.release(&control_calls->allocator, unsent_mail,
						 sizeof(*unsent_mail));
	}
}
