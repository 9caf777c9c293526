/* app/node/loop/control_requests.c - control requests of the cluster on a data lcore. */
#include "app/node/loop/control_requests.h"
#include "app/db/exec/stats/acl_log.h"

#include <rte_malloc.h>

#include "app/data/migration/checks.h"
#include "app/data/repl/lost_slots.h"
#include "app/data/repl/stream_cluster.h"
#include "app/db/exec/databases.h"
#include "app/db/exec/locks.h"
#include "app/node/loop/data.h"
#include "app/node/loop/kernel_ports.h"
#include "app/sys/threads/ipc/cluster_words.h"

/* Goes on counting, and stops at a busy slot. Keys that wait to be deleted do not count. */
static void
count_keys(struct data_lcore *d)
{
	struct control_requests *r = &d->control_requests;
	for (; r->count_slot < r->count_end && server_lock(d->server, r->count_slot);
	     r->count_slot++) {
		bool goes = slot_bitmap_has(&r->to_drop, r->count_slot) ||
			    (migration_has_slot(&d->migration, r->count_slot) &&
			     slot_owner(d->migration.node->slots, r->count_slot) != 0);
		r->slot_keys[r->count_slot] =
			goes ? 0 : (uint32_t)server_slot_count(d->server, (uint16_t)r->count_slot);
		server_unlock(d->server);
	}
}

/* Deletes the keys of a slot that this node has lost. Replicas get a DEL for each, as from Redis
 * 7.2. It is done in one step, because the slot may come back, and late deletions would hit its new
 * keys. */
static uint64_t
drop_slot(struct data_lcore *d, uint16_t slot)
{
	uint64_t keys =
		migration_has_slot(&d->migration, slot) ? 0 : server_slot_drop(d->server, slot);
	if (keys > 0)
		notes_add(&d->notes, NOTE_NOTICE,
			  "Deleting keys in dirty slot %u, which is now owned by another node",
			  slot);
	return keys;
}

static bool
is_replica(const struct data_lcore *d)
{
	return node_acts_as_replica(group_mode(d->repl.node->group));
}

/* A manual failover or a shutdown does not delay the deletions, as in Valkey: our successor would
 * keep the keys for ever. */
static bool
lead_is_unsure(const struct data_lcore *d)
{
	const struct repl *repl = d->repl.node;
	return !is_replica(d) &&
	       (!server_allows(d->server, ACTION_LEAD) || !repl_facts_role_is_settled(repl->facts));
}

static bool
awaits_file(const struct data_lcore *d)
{
	return !is_replica(d) && kept_file_is_pending(&d->repl.node->persist->kept);
}

static bool
drops_wait(const struct data_lcore *d)
{
	return lead_is_unsure(d) || awaits_file(d);
}

static bool
is_back(const struct data_lcore *d, uint16_t slot)
{
	enum slot_state state = slot_word_state(slot_table_get(d->repl.node->slots, slot));
	return state != SLOT_REMOTE && state != SLOT_UNOWNED;
}

/* Drops a slot, or notes it for later. Returns the number of deleted keys. */
static uint64_t
try_drop(struct data_lcore *d, uint16_t slot)
{
	struct control_requests *r = &d->control_requests;
	bool is_unsure = lead_is_unsure(d), locked = !is_unsure && server_lock(d->server, slot);
	if (locked && !is_replica(d) && slot_bitmap_has(&r->to_keep, slot))
		repl_keep_lost_slot(&d->repl, slot);
	bool waits = is_unsure || awaits_file(d), is_done = locked && !waits;
	r->drops_waited |= waits;
	slot_bitmap_set(&r->to_keep, slot, slot_bitmap_has(&r->to_keep, slot) && !locked);
	slot_bitmap_set(&r->to_drop, slot, !is_done);
	r->drops |= !is_done;
	uint64_t keys = is_done && !is_replica(d) ? drop_slot(d, slot) : 0;
	server_unlock(d->server);
	return keys;
}

static bool
must_drop(const struct data_lcore *d)
{
	return d->control_requests.drops && !drops_wait(d);
}

bool
control_requests_want_barrier(const struct data_lcore *d)
{
	const struct control_requests *r = &d->control_requests;
	return must_drop(d) || r->count_slot < r->count_end;
}

void
control_requests_act(struct data_lcore *d)
{
	struct control_requests *r = &d->control_requests;
	bool drops = r->drops && !drops_wait(d);
	uint64_t keys = 0;
	r->drops &= !drops;
	for (uint16_t slot = 0; drops && slot < SLOT_COUNT; slot++) {
		if (r->drops_waited && is_back(d, slot))
			slot_bitmap_set(&r->to_drop, slot, false);
		if (!slot_bitmap_has(&r->to_drop, slot))
			continue;
		if (r->drops_waited && keys >= CONTROL_REQUESTS_DROPS_PER_TURN)
			r->drops = true;
		else
			keys += try_drop(d, slot);
	}
	r->drops_waited &= r->drops;
	if (!r->drops)
		departed_slots_end(&d->repl.node->persist->departed);
	count_keys(d);
}

/* A count follows the load. It leaves out the departed slots, so they open no import. */
static void
begin_count(struct data_lcore *d, const struct mail *mail)
{
	struct control_requests *r = &d->control_requests;
	if (departed_slots_take(&d->repl.node->persist->departed, &r->to_drop))
		r->drops = r->drops_waited = true;
	r->slot_keys = (uint32_t *)(uintptr_t)mail->a;
	r->count_slot = mail->b == SLOT_COUNT ? 0 : (uint32_t)mail->b;
	r->count_end = mail->b == SLOT_COUNT ? SLOT_COUNT : r->count_slot + 1;
	r->counts_pending++;
	if (!must_drop(d))
		count_keys(d);
}

static void
feed_setslot(struct data_lcore *d, struct cluster_words *words, uint64_t number)
{
	bool fed = repl_feed_setslot(&d->repl, words->argv, words->argc);
	rte_free(words);
	if (number == 0)
		return;
	d->control_requests.setslot_number = number;
	d->control_requests.setslot_unsent |= !fed && repl_setslot_is_understood(d->repl.node);
	if (!fed)
		return;
	d->control_requests.setslot_offset = stream_end(&d->repl.node->stream);
	repl_ask_acks(&d->repl);
}

bool
control_requests_acked(const struct data_lcore *d)
{
	const struct control_requests *r = &d->control_requests;
	return r->setslot_number != 0 && !stops_delay(server_stops(d->server), ACTION_APPEND) &&
	       !repl_setslot_is_awaited(d->repl.node, r->setslot_offset);
}

bool
control_requests_mail(struct data_lcore *d, const struct mail *mail, uint64_t)
{
	if (mail->kind == MAIL_QUIESCE) {
		d->control_requests.quiesce_asked = mail->a;
		d->control_requests.quiesce_turns = 0;
	} else if (mail->kind == MAIL_COUNT_KEYS) {
		begin_count(d, mail);
	} else if (mail->kind == MAIL_DROP_SLOT) {
		slot_bitmap_set(&d->control_requests.to_keep, (uint16_t)mail->a, true);
		try_drop(d, (uint16_t)mail->a);
	} else if (mail->kind == MAIL_LISTEN_AT_SERVICE) {
		kernel_ports_serve(d);
	} else if (mail->kind == MAIL_CLUSTER_WORDS) {
		feed_setslot(d, (struct cluster_words *)(uintptr_t)mail->a, mail->b);
	} else if (mail->kind == MAIL_LOGIN_FAILED) {
		struct cluster_words *words = (struct cluster_words *)(uintptr_t)mail->a;
		acl_log_note_node(d->server, words->argv[0], words->argv[1], words->argv[2]);
		rte_free(words);
	} else {
		return false;
	}
	return true;
}

bool
control_requests_answer(struct data_lcore *d, bool mail_left)
{
	struct control_requests *r = &d->control_requests;
	if (control_requests_want_barrier(d))
		return true;
	if (r->counts_pending > 0 && mail_send(d->mailboxes, d->index, 0, MAIL_COUNTED, 0, 0))
		r->counts_pending--;
	if (control_requests_acked(d) && mail_send(d->mailboxes, d->index, 0, MAIL_CLUSTER_ACKED,
						   r->setslot_number, r->setslot_unsent)) {
		r->setslot_number = r->setslot_offset = 0;
		r->setslot_unsent = false;
	}
	bool passed = !mail_left || r->quiesce_turns++ >= CONTROL_REQUESTS_QUIESCE_TURNS;
	if (passed && r->quiesce_answered != r->quiesce_asked &&
	    mail_send(d->mailboxes, d->index, 0, MAIL_QUIESCED, r->quiesce_asked, 0))
		r->quiesce_answered = r->quiesce_asked;
	return r->counts_pending > 0 || r->quiesce_answered != r->quiesce_asked;
}
