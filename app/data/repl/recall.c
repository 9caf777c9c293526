/* app/data/repl/recall.c - the primary's side. The data arrives on the ordinary link to a primary
 * (replica/sync.h). Dialling the replica would be simpler, but its address may lead to another
 * server, which would get our password and replace our keys. */
#include "app/data/repl/recall.h"

#include <stdio.h>
#include <string.h>

#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync_state.h"
#include "app/db/exec/admit/refusal.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/parts.h"
#include "app/db/store/slot_table.h"
#include "app/net/resp/client.h"
#include "proto/base/counter.h"
#include "proto/base/crc64.h"
#include "proto/base/elapsed.h"
#include "proto/base/fields.h"

#define STILL_LOADING "LOADING This node is asking its replicas for the writes that it has lost"

static_assert(RECALL_ID_LEN == REPL_ID_LEN, "ids are copied to and from the note");
static_assert(RECALL_REPLICAS_MAX >= REPL_REPLICAS_MAX, "the note may name all");
static_assert(RECALL_REPLICAS_MAX <= 64, "heard has a bit for each");

static bool
is_same(const char *id, const char *other)
{
	return memcmp(id, other, REPL_ID_LEN) == 0;
}

static uint64_t
digest_of(const char *host, uint16_t port)
{
	return crc64(port, (const uint8_t *)host, strlen(host)) & INT64_MAX;
}

/* ---- the note ---- */

/* An empty cache is always right, and an append-only file is as new as a replica. */
static bool
depends_on_saves(const struct config *config)
{
	return config->save_points.count > 0 && !config->appendonly;
}

/* Returns whether the disk has it. */
static bool
renew_note(struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct recall *r = &repl->recall;
	struct recall_history now = {0};
	char host[REPLICA_HOST_MAX];
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		if (atomic_load(&e->state) != REPLICA_FREE && atomic_load(&e->offers))
			now.replicas[now.count++] =
				digest_of(replica_entry_host(e, host), atomic_load(&e->port));
	}
	if (now.count < r->noted.count && l->now_us < r->until_us) /* they are about to return */
		now = r->noted;
	memcpy(now.id, repl->id, REPL_ID_LEN);
	memcpy(now.former_id, repl->id2, REPL_ID_LEN);
	now.former_limit = repl->second_offset;
	if (node_follows(repl->group) || !depends_on_saves(server_config(l->server)))
		now.count = 0;
	return recall_file_set(l->persist, &now);
}

void
recall_note_change(struct repl *repl)
{
	if (repl->slots != nullptr)
		return;
	atomic_store(&repl->recall.is_due, true);
	idle_wake(&repl->idles[0]);
}

/* ---- offers ---- */

static bool
parse_offer(const struct call *call, struct recall_offer *offer)
{
	return call->argc == 5 && span_is(call->argv[3], "recall") &&
	       field_number(call->argv[4], INT64_MAX / 2, &offer->keys);
}

bool
recall_is_offered(const struct repl_lcore *l, const struct call *call)
{
	return parse_offer(call, &(struct recall_offer){0}) &&
	       users_may_write_all(l->server, call->session);
}

/* Returns whether the PSYNC offers data of the history that we had before the crash. */
static bool
offers_our_history(const struct recall *r, const struct call *call, struct recall_offer *offer)
{
	uint64_t next;
	if (!parse_offer(call, offer) || call->argv[1].len != REPL_ID_LEN ||
	    !field_number(call->argv[2], INT64_MAX, &next) || next == 0)
		return false;
	memcpy(offer->id, call->argv[1].at, REPL_ID_LEN);
	offer->offset = next - 1;
	return is_same(offer->id, r->noted.id) ||
	       (is_same(offer->id, r->noted.former_id) && next <= r->noted.former_limit);
}

/* Writes without a backlog do not move the offset. They are followed by a new id. */
static bool
is_ahead(const struct repl *repl, const struct recall_offer *offer)
{
	uint64_t end = stream_end(&repl->stream);
	if (offer->offset != end)
		return offer->offset > end;
	return !sync_may_continue(repl) ||
	       (!is_same(repl->id, offer->id) && !is_same(repl->id, repl->recall.noted.id));
}

static uint64_t
digest_of_client(const struct client *client)
{
	const struct session *session = &client->session;
	char text[ADDRESS_TEXT_MAX];
	return digest_of(session->replica_host != nullptr
				 ? session->replica_host
				 : address_text(conn_head(client->conn)->remote_address, text),
			 session->replica_port);
}

/* Returns the replica's place in the note, or its count. One that has our history at a new address
 * stands for any that has not come yet. */
static unsigned
place_of(struct recall *r, uint64_t replica, bool has_our_history)
{
	unsigned i = 0;
	while (i < r->noted.count && r->noted.replicas[i] != replica)
		i++;
	if (i < r->noted.count || !has_our_history)
		return i;
	i = (unsigned)__builtin_ctzll(~r->heard);
	r->noted.replicas[i] = replica;
	return i;
}

static bool
has_heard_all(const struct recall *r)
{
	return (uint64_t)__builtin_popcountll(r->heard) == r->noted.count;
}

const char *
recall_on_psync(struct repl_lcore *l, struct call *call)
{
	struct recall *r = &l->node->recall;
	const struct client *client = client_of_session(call->session);
	if (r->state != RECALL_WAITING || r->is_taken ||
	    !users_may_write_all(l->server, call->session))
		return STILL_LOADING;
	if (l->self != 1)
		return RECALL_AGAIN;
	if (l->primary_link == nullptr || has_heard_all(r))
		return STILL_LOADING;
	struct recall_offer offer = {.replica = digest_of_client(client)};
	bool is_ours = offers_our_history(r, call, &offer);
	offer.index = place_of(r, offer.replica, is_ours);
	if (offer.index == r->noted.count)
		return STILL_LOADING;
	if (!is_ours || !is_ahead(l->node, &offer) ||
	    r->failures[offer.index] == RECALL_FAILURES_MAX) {
		if (!(r->heard >> offer.index & 1) && (!is_ours || is_ahead(l->node, &offer)))
			notes_add(l->notes, NOTE_WARNING,
				  "The replica at %s %s. Writes that only it has are lost",
				  call->session->address,
				  is_ours ? "has failed to give its data back"
					  : "offers no copy of this node's history");
		r->heard |= UINT64_C(1) << offer.index;
		return STILL_LOADING;
	}
	notes_add(l->notes, NOTE_NOTICE,
		  "The replica at %s has this node's history up to offset %lu, and this node up to "
		  "%lu. Taking the rest back",
		  call->session->address, offer.offset, stream_end(&l->node->stream));
	r->offer = offer;
	r->client = client;
	r->has_asked = false;
	r->is_taken = true;
	call->session->flags |= SESSION_CLOSE_AFTER_REPLY;
	return nullptr;
}

bool
recall_takes_connection(struct repl_lcore *l, const struct client *client)
{
	struct recall *r = &l->node->recall;
	if (l->self != 1 || r->client != client)
		return false;
	r->client = nullptr;
	if (r->state != RECALL_WAITING || client->half_closed || client->end != CLIENT_END_QUIT)
		return false;
	sync_adopt(l, client->conn);
	if (!r->has_kept && 2 * r->offer.keys < keyspace_count(server_keys(l->server))) {
		kept_file_ask_all(l->persist);
		r->has_kept = true;
	}
	return true;
}

bool
recall_accepts(const struct repl *repl, const struct primary_values *answer, bool is_full)
{
	const struct recall *r = &repl->recall;
	return r->has_asked && answer->id.len == REPL_ID_LEN &&
	       is_same((const char *)answer->id.at, r->offer.id) &&
	       (!is_full || (uint64_t)answer->number == r->offer.offset);
}

/* ---- the transfer ---- */

/* No stream has the offset 0, so that asks for a snapshot. */
static void
ask(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	char line[REPL_ID_LEN + NUMBER_SIZE_MAX + 16];
	snprintf(line, sizeof(line), "+RECALL %s %lu\r\n", repl->id,
		 sync_may_continue(repl) ? stream_end(&repl->stream) + 1 : 0);
	repl->recall.has_asked = link_send(&l->primary_link->link, span_of(line)) > 0;
}

/* Returns whether data has arrived, or the replica waits for this node. */
static bool
makes_progress(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct recall *r = &l->node->recall;
	uint64_t before = r->progress;
	r->progress = stream_end(&l->node->stream) + (uint64_t)s->payload_read;
	if (s->state == SYNC_STREAMING) /* a long command is applied only when it is whole */
		r->progress += reader_bytes(&s->reader).len;
	return r->progress != before || !r->has_asked ||
	       (s->state == SYNC_LOADING && s->file_complete);
}

static void
watch_transfer(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct repl *repl = l->node;
	struct recall *r = &repl->recall;
	bool is_done = r->has_asked && s->state != SYNC_LOADING && !is_ahead(repl, &r->offer);
	if (is_done || s->state == SYNC_IDLE) {
		if (s->state != SYNC_IDLE)
			sync_hang_up(l, SYNC_END_NONE);
		r->heard |= (uint64_t)is_done << r->offer.index;
		r->failures[r->offer.index] += !is_done;
		r->is_taken = false;
		return;
	}
	if (makes_progress(l))
		r->until_us = greater(r->until_us, l->now_us + RECALL_PATIENCE_US);
	if (r->has_asked)
		return;
	s->heard_at_us = l->now_us;
	if (replaced_files_keep(l->persist) && !kept_file_is_pending(&repl->persist->kept))
		ask(l);
}

/* ---- the wait ---- */

static void
ask_role(struct repl *repl, bool is_replica)
{
	struct role_change change;
	repl_facts_role(repl->facts, &change);
	change.is_replica = is_replica;
	repl_facts_ask_role(repl->facts, &change);
	repl_change_mode(repl, is_replica ? SLOT_MODE_REPLICA | SLOT_MODE_RECALLS : 0,
			 is_replica ? 0 : SLOT_MODE_REPLICA);
}

void
recall_begin(struct repl_lcore *first)
{
	const struct config *config = server_config(first->server);
	struct repl *repl = first->node;
	if (!recall_file_open(first->persist,
			      config->replicaof_port == 0 && depends_on_saves(config))) {
		repl_follow(repl);
		return;
	}
	repl->recall.noted = repl->persist->recall.asked;
	repl->recall.state = RECALL_WAITING;
	repl->recall.is_due = repl->primary_splits = true;
	ask_role(repl, true);
}

static void
watch_clients(struct repl_lcore *l)
{
	const struct server_group *group = l->node->group;
	struct recall *r = &l->node->recall;
	uint64_t refusals = 0;
	for (unsigned i = 0; i < group->count; i++)
		refusals +=
			counter_read(&server_refusals(group->servers[i])->refused[REFUSAL_LOADING]);
	if (r->until_us == 0) {
		notes_add(l->notes, NOTE_NOTICE,
			  "This node had replicas when it crashed, and waits for their newer data. "
			  "REPLICAOF NO ONE ends the wait");
		r->until_us = l->now_us + RECALL_UNASKED_US;
	} else if (refusals != r->refusals && !r->has_refused) {
		r->has_refused = true;
		r->until_us = sooner(r->until_us, l->now_us + RECALL_PATIENCE_US);
	}
	r->refusals = refusals;
}

/* The node ends as one whose files are damaged. Its next start serves its unchanged RDB file. */
static void
give_up(struct repl_lcore *l)
{
	struct rdb_load *load = &l->node->persist->load;
	if (group_has(l->node->group, STOP_DAMAGED))
		return;
	snprintf(load->damage, sizeof(load->damage),
		 "The snapshot of a replica could not be loaded. The next start serves the RDB "
		 "file");
	l->node->persist->recall.is_given_up = true;
	repl_set_damaged(l->node, true);
	l->wakes_control = true;
}

static void
end_wait(struct repl_lcore *l)
{
	struct recall *r = &l->node->recall;
	if (!has_heard_all(r))
		notes_add(l->notes, NOTE_WARNING,
			  "%lu of %lu replicas have not given their data back in time. Writes that "
			  "only they have are lost",
			  r->noted.count - (uint64_t)__builtin_popcountll(r->heard),
			  r->noted.count);
	struct recall_history heard = {0};
	for (unsigned i = 0; i < r->noted.count; i++)
		if (r->heard >> i & 1)
			heard.replicas[heard.count++] = r->noted.replicas[i];
	r->noted = heard;
	r->until_us = UINT64_MAX;
	r->state = RECALL_ENDING;
	ask_role(l->node, false);
}

static void
wait_for_replicas(struct repl_lcore *l)
{
	struct recall *r = &l->node->recall;
	watch_clients(l);
	if (r->client != nullptr)
		return;
	if (r->is_taken)
		watch_transfer(l);
	if ((r->is_taken || !has_heard_all(r)) && l->now_us < r->until_us)
		return;
	if (l->primary_link->state != SYNC_IDLE)
		sync_hang_up(l, SYNC_END_NONE);
	if (l->node->dataset.state == DATASET_PARTIAL)
		give_up(l);
	else
		end_wait(l);
}

static void
open_for_clients(struct repl *repl)
{
	repl->recall.state = RECALL_OFF;
	repl->persist->recall.is_awaited = false;
	repl_change_mode(repl, 0, SLOT_MODE_RECALLS);
}

void
recall_cancel(struct repl *repl)
{
	if (repl->recall.state == RECALL_OFF)
		return;
	repl->recall.until_us = 0;
	open_for_clients(repl);
}

void
recall_turn(struct repl_lcore *first)
{
	struct repl *repl = first->node;
	struct recall *r = &repl->recall;
	if (repl->slots != nullptr || !repl_facts_role_is_settled(repl->facts) ||
	    repl->persist->shutdown.state >= SHUTDOWN_SAVING)
		return;
	if (r->state == RECALL_WAITING) {
		wait_for_replicas(first);
		return;
	}
	atomic_store(&r->is_due, false);
	if (!renew_note(first)) {
		atomic_store(&r->is_due, true);
	} else if (r->state == RECALL_ENDING) {
		notes_add(first->notes, NOTE_NOTICE, "Serving clients again, from offset %lu",
			  stream_end(&repl->stream));
		r->until_us = first->now_us + RECALL_PATIENCE_US;
		open_for_clients(repl);
	}
}
