/* app/data/repl/primary/replicas.c - a primary's side of one replica: PSYNC, ACKs, and whether it
 * still follows.
 *
 *     ASKED --barrier--> ONLINE                      it can go on where it was: +CONTINUE
 *                    --> SNAPSHOT --> LOADING --ACK--> ONLINE
 */
#include <stdio.h>
#include <string.h>

#include "app/data/repl/primary/psync.h"
#include "app/data/repl/primary/replicas_internal.h"
#include "app/data/repl/repl_role.h"
#include "app/data/stream/peers.h"
#include "app/db/exec/handler.h"
#include "proto/base/address.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

#define BATCH_BYTES            (48u << 10) /* at most so many wait for the end of a batch */
#define NEWLINE_US             1000000
#define VERSION_OF_FIELD_TIMES 9 /* of Valkey: it reads times of hash fields from a snapshot */
/* Replicas that lost the same primary ask a new one at about the same time. The first one waits so
 * long for others to share its snapshot, as with redis-server's repl-diskless-sync-delay. */
#define GATHER_US            250000
#define VERSION_OF_HANDOVER  9 /* of Valkey: it obeys CLUSTER FAILOVER FORCE REPLICAID */
#define SYNC_DELAY_DEFAULT_S 5 /* of repl-diskless-sync-delay */

static_assert(REPL_REPLICAS_MAX <= 64, "good_replicas has a bit for each");

static struct replica *
find(const struct repl_lcore *l, const struct client *client)
{
	for (struct replica *r = l->replicas; r != NULL; r = r->next)
		if (r->client == client)
			return r;
	return NULL;
}

/* ---- min-replicas-to-write ---- */

static void
set_bit_of(const struct replica *r, _Atomic uint64_t *bits, bool set)
{
	uint64_t bit = UINT64_C(1) << (r->entry - r->lcore->node->replicas);
	if (set != ((atomic_load_explicit(bits, memory_order_relaxed) & bit) != 0))
		atomic_fetch_xor(bits, bit);
}

/* A replica is good if it is online, and has acknowledged something within min-replicas-max-lag
 * (Redis: refreshGoodSlavesCount()). */
void
replica_judge(const struct replica *r, enum replica_state state)
{
	const struct repl_lcore *l = r->lcore;
	bool good = state == REPLICA_ONLINE && r->heard && !r->without_stream &&
		    repl_lag_s(l, r->entry) <= server_config(l->server)->min_replicas_max_lag_s;
	set_bit_of(r, &l->node->group->good_replicas, good);
	for (unsigned kind = 0; kind < NEWER_KINDS; kind++)
		set_bit_of(r, &l->node->group->replicas_lacking[kind],
			   state != REPLICA_FREE && (r->lacks & 1u << kind));
}

void
replica_count_good(struct repl_lcore *l)
{
	for (const struct replica *r = l->replicas; r != NULL; r = r->next)
		replica_judge(r, state_of(r));
}

/* ---- bytes ---- */

bool
replica_send(struct replica *r, const void *bytes, size_t len)
{
	const uint8_t *from = bytes;
	while (len > 0) {
		uint8_t *at, *end;
		uint32_t need = len < RESP_ROOM_MAX ? (uint32_t)len : RESP_ROOM_MAX;
		if (!conn_room(r->client->conn, need, &at, &end))
			return false;
		size_t n = (size_t)(end - at) < len ? (size_t)(end - at) : len;
		memcpy(at, from, n);
		conn_commit(r->client->conn, at + n);
		from += n;
		len -= n;
	}
	return true;
}

/* The stream is kept for a replica that has a whole snapshot, unless it is at a limit. */
static void
leave(struct repl_lcore *l, struct replica *r)
{
	enum replica_cut why = atomic_load(&r->entry->why);
	if (state_of(r) >= REPLICA_LOADING && !r->without_stream &&
	    (why == CUT_COUNT || why == CUT_SILENT || why == CUT_NO_ROOM))
		retention_await_replica(l, r->entry, r->sent);
	need_stream(l, r, STREAM_NEEDS_NOTHING);
	set_state(r, REPLICA_FREE);
}

void
replica_end(struct repl_lcore *l, struct replica *r)
{
	r->client->session.flags |= SESSION_CLOSE_NOW;
	server_add_wants(l->server, SERVER_WANT_SWEEP);
	leave(l, r);
}

void
replica_cut_off(struct repl_lcore *l, struct replica *r, enum replica_cut why)
{
	if (state_of(r) == REPLICA_FREE)
		return; /* already, for another reason */
	atomic_fetch_add_explicit(&l->node->cuts[why], 1, memory_order_relaxed);
	atomic_store(&r->entry->why, (uint8_t)why);
	replica_end(l, r);
}

void
replica_killed(void *repl_lcore, struct session *session)
{
	struct replica *r = find(repl_lcore, client_of_session(session));
	if (r != NULL && (session->flags & SESSION_CLOSE_NOW))
		replica_end(repl_lcore, r);
}

/* ---- becoming a replica ---- */

/* Entries are taken in turn, so that the reason of the last disconnect can be read as long as
 * possible. */
static struct replica_entry *
entry_take(struct repl *repl)
{
	uint32_t first = atomic_fetch_add(&repl->replicas_taken, 1);
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		struct replica_entry *e = &repl->replicas[(first + i) % REPL_REPLICAS_MAX];
		if (!atomic_exchange(&e->taken, true)) {
			atomic_fetch_add(&e->number, 1);
			return e;
		}
	}
	return NULL;
}

/* Returns the number of digits of the major version: 1 for "9.0.0". */
static size_t
major_len(struct span version)
{
	const uint8_t *dot = version.len > 0 ? memchr(version.at, '.', version.len) : NULL;
	return dot != NULL ? (size_t)(dot - version.at) : version.len;
}

bool
replica_option(struct repl_lcore *, struct client *client, struct span name, struct span value)
{
	int64_t number;
	struct session *session = &client->session;
	conn_set_prompt(client->conn); /* a cut may come during the handshake */
	if (span_is(name, "version") && number_parse(value.at, major_len(value), &number) &&
	    number >= 0 && number <= UINT8_MAX)
		session->replica_version = (uint8_t)number;
	if (span_is(name, "listening-port") && number_parse(value.at, value.len, &number))
		session->replica_port = (uint16_t)number;
	else if (span_is(name, "capa") && span_is(value, "eof"))
		session->replica_capa |= CAPA_EOF;
	else if (span_is(name, "capa") && span_is(value, "psync2"))
		session->replica_capa |= CAPA_PSYNC2;
	else if (span_is(name, "capa") && span_is(value, "rdb-channel-repl"))
		session->replica_capa |= CAPA_REDIS_8;
	else if (span_is(name, "capa") && span_is(value, "any-rdb"))
		session->replica_capa |= CAPA_ANY_RDB;
	else if (span_is(name, "version") && number_parse(value.at, major_len(value), &number) &&
		 number >= VERSION_OF_FIELD_TIMES)
		session->replica_capa |= CAPA_FIELD_TIMES;
	else if (span_is(name, "rdb-filter-only") &&
		 (value.len == 0 || span_is(value, "functions")))
		session->replica_capa |= CAPA_NO_KEYS;
	else if (span_is(name, "rdb-only"))
		session->replica_capa =
			(uint8_t)((session->replica_capa & ~(unsigned)CAPA_NO_STREAM) |
				  (span_is(value, "1") ? CAPA_NO_STREAM : 0u));
	else if (span_is(name, "rdb-filter-only"))
		return false;
	return true;
}

void
replica_name(const struct replica *r, char name[REPLICA_NAME_MAX])
{
	char host[REPLICA_HOST_MAX];
	snprintf(name, REPLICA_NAME_MAX, "%s:%u", replica_entry_host(r->entry, host),
		 atomic_load(&r->entry->port));
}

/* Redis does not tell its node ID, so it is found by its address. */
static uint32_t
find_peer(const struct peers *peers, const struct session *session, const char *host)
{
	struct peer peer;
	if (peers == NULL)
		return PEER_NONE;
	if (session->replica_node_id != NULL)
		return peers_find(peers, span_of(session->replica_node_id), &peer);
	for (uint32_t i = 1; i < atomic_load(&peers->count); i++)
		if (peers_get(peers, i, &peer) && peer.port == session->replica_port &&
		    strcmp(peer.ip, host) == 0)
			return i;
	return PEER_NONE;
}

/* Fills the entry in. Its state comes last, because other lcores read the rest by it. */
static void
entry_publish(struct replica *r)
{
	struct replica_entry *e = r->entry;
	const struct client *client = r->client;
	char host[REPLICA_HOST_MAX] = "";
	atomic_store(&e->why, CUT_COUNT);
	atomic_store(&e->synced, 0);
	atomic_store(&e->offers, r->terms.offers);
	atomic_store(&e->lacks_stream_state, false);
	atomic_store(&e->version, client->session.replica_version);
	atomic_store(&e->port, client->session.replica_port);
	if (client->session.replica_host != NULL)
		snprintf(host, sizeof(host), "%s", client->session.replica_host);
	else
		address_text(conn_head(client->conn)->remote_address, host);
	shared_words_write(&e->host_version, e->host, host, sizeof(host) / sizeof(uint64_t));
	atomic_store(&e->peer, find_peer(r->lcore->node->peers, &client->session, host));
	set_state(r, REPLICA_ASKED);
}

/* rdb-only and SYNC come from backup tools, which get what a file would hold. */
static enum snapshot_reader
reader_of(unsigned capa, bool plain_sync)
{
	if (plain_sync || (capa & (CAPA_NO_STREAM | CAPA_ANY_RDB)))
		return SNAPSHOT_FOR_POLLIS;
	if (capa & CAPA_FIELD_TIMES)
		return SNAPSHOT_FOR_VALKEY_9;
	return capa & CAPA_REDIS_8 ? SNAPSHOT_FOR_REDIS_8 : SNAPSHOT_FOR_UNKNOWN;
}

/* Redis 7.4 introduces itself as 7.0 does, and Redis 8.8 as 8.0 does. */
static unsigned
kinds_lacked(unsigned capa, bool plain_sync)
{
	if (plain_sync || (capa & (CAPA_NO_STREAM | CAPA_ANY_RDB)))
		return 0;
	return capa & (CAPA_FIELD_TIMES | CAPA_REDIS_8) ? 1u << NEWER_STREAMS : NEWER_ALL;
}

const char *
replica_ask(struct repl_lcore *l, struct client *client, struct span id, int64_t offset,
	    const struct replica_terms *terms)
{
	struct allocator *a = l->allocator;
	struct replica *r = a->alloc(a, sizeof(*r));
	if (r == NULL)
		return "ERR out of memory for another replica";
	struct replica_entry *entry = entry_take(l->node);
	if (entry == NULL) {
		a->release(a, r, sizeof(*r));
		atomic_fetch_add(&l->node->replicas_refused, 1);
		return "ERR max number of replicas reached";
	}
	memset(r, 0, sizeof(*r));
	r->client = client;
	r->lcore = l;
	r->entry = entry;
	r->wanted = offset;
	r->terms = *terms;
	r->capa_eof = client->session.replica_capa & CAPA_EOF;
	r->capa_psync2 = client->session.replica_capa & CAPA_PSYNC2;
	r->without_keys = client->session.replica_capa & CAPA_NO_KEYS;
	r->without_stream = client->session.replica_capa & CAPA_NO_STREAM;
	r->reader = reader_of(client->session.replica_capa, id.at == NULL);
	r->lacks = kinds_lacked(client->session.replica_capa, id.at == NULL);
	r->plain = id.at == NULL;
	if (!r->plain && id.len == REPL_ID_LEN) {
		memcpy(r->id_text, id.at, REPL_ID_LEN);
		r->id = (struct span){(const uint8_t *)r->id_text, REPL_ID_LEN};
	}
	r->moved_at_us = l->now_us;
	r->asked_at_us = server_now_us(l->server);
	session_replicates(l->server, &client->session);
	conn_set_replicates(client->conn);
	conn_set_prompt(client->conn);
	entry_publish(r);
	atomic_fetch_or(&l->node->senders, 1u << l->self);
	struct replica **last = &l->replicas; /* snapshots go out in the order of requests */
	while (*last != NULL)
		last = &(*last)->next;
	*last = r;
	return NULL;
}

static bool
can_continue(const struct repl *repl, const struct replica *r)
{
	return psync_answer(repl, r->id, r->wanted, r->lacks) == PSYNC_CONTINUES;
}

void
replica_log_full_sync(const struct repl_lcore *l, const struct replica *r)
{
	const struct repl *repl = l->node;
	char name[REPLICA_NAME_MAX];
	replica_name(r, name);
	enum psync_answer answer = psync_answer(repl, r->id, r->wanted, r->lacks);
	atomic_fetch_add_explicit(&l->node->psyncs[answer], 1, memory_order_relaxed);
	switch (answer) {
	case PSYNC_CONTINUES:
	case PSYNC_ANSWER_COUNT:
		return;
	case PSYNC_ANEW:
		notes_add(l->notes, NOTE_NOTICE, "Full resync requested by replica %s", name);
		return;
	case PSYNC_OTHER_HISTORY:
		notes_add(
			l->notes, NOTE_NOTICE,
			"Partial resynchronization not accepted: Replication ID mismatch (Replica "
			"asked for '%.*s', my replication IDs are '%s' and '%s')",
			REPL_ID_LEN, r->id_text, repl->id, repl->id2);
		return;
	case PSYNC_BEYOND_SECOND:
		notes_add(l->notes, NOTE_NOTICE,
			  "Partial resynchronization not accepted: Requested offset for second ID "
			  "was %ld, but I can reply up to %lu",
			  r->wanted, repl->second_offset);
		return;
	case PSYNC_NEWER_COMMANDS:
		notes_add(l->notes, NOTE_NOTICE,
			  "Unable to partial resync with replica %s: the backlog has transactions "
			  "with "
			  "commands that it may not know",
			  name);
		return;
	case PSYNC_NO_BACKLOG:
		notes_add(l->notes, NOTE_NOTICE,
			  "Unable to partial resync with replica %s for lack of backlog (Replica "
			  "request was: %ld).",
			  name, r->wanted);
	}
}

static void
begin_partial(struct repl_lcore *l, struct replica *r)
{
	char line[REPLICA_LINE_MAX], name[REPLICA_NAME_MAX];
	size_t len = add(line, 0, "+CONTINUE", 9);
	if (r->capa_psync2) {
		len = add(line, len, " ", 1);
		len = add(line, len, l->node->id, REPL_ID_LEN);
	}
	len = add(line, len, "\r\n", 2);
	r->began = r->sent = (uint64_t)r->wanted - 1;
	ASSERT(r->sent <= stream_end(&l->node->stream));
	replica_name(r, name);
	notes_add(l->notes, NOTE_NOTICE,
		  "Partial resynchronization request from %s accepted. Sending %lu bytes of "
		  "backlog starting from offset %ld.",
		  name, stream_end(&l->node->stream) - r->sent, r->wanted);
	need_stream(l, r, r->sent);
	retention_welcome(l, r->entry);
	atomic_fetch_add(&l->node->partial_syncs, 1);
	r->heard = true;
	atomic_store_explicit(&r->entry->acked, r->sent, memory_order_relaxed);
	atomic_store_explicit(&r->entry->acked_at_us, server_now_us(l->server),
			      memory_order_relaxed);
	set_state(r, REPLICA_ONLINE);
	if (!replica_send(r, line, len))
		replica_cut_off(l, r, CUT_NO_ROOM);
}

/* ---- turns ---- */

/* Returns whether a replica has waited long enough for others to share its snapshot. A snapshot
 * costs no fork here, so repl-diskless-sync-delay counts only if it is 0 or above its default. */
static bool
has_gathered(const struct repl_lcore *l, const struct replica *r)
{
	const struct config *config = server_config(l->server);
	uint64_t waited_us = elapsed(r->asked_at_us, server_now_us(l->server));
	uint32_t delay_s = config->repl_diskless_sync_delay_s, waiting = 0;
	for (unsigned i = 0; config->repl_diskless_sync_max_replicas > 0 && i < REPL_REPLICAS_MAX;
	     i++)
		waiting += atomic_load(&l->node->replicas[i].state) == REPLICA_ASKED;
	if (delay_s == 0 || (waiting > 0 && waiting >= config->repl_diskless_sync_max_replicas))
		return true;
	return waited_us >=
	       (delay_s > SYNC_DELAY_DEFAULT_S ? delay_s * UINT64_C(1000000) : GATHER_US);
}

/* There is one snapshot at a time. A replica that has no history yet cannot give one. */
static bool
can_begin_full(const struct repl_lcore *l, const struct replica *r)
{
	const struct repl *repl = l->node;
	return !snapshot_is_under_way(&repl->persist->snapshot) && !send_file_is_writing(l) &&
	       (!node_follows(repl->group) || repl->backlog) &&
	       (!replica_can_share(r) || has_gathered(l, r));
}

/*
 * Returns whether a replica waits for a barrier. None does while the role changes, because the new
 * history would cut off a sync that began now.
 */
bool
replica_waits(const struct repl_lcore *l)
{
	if (!repl_facts_role_is_settled(l->node->facts))
		return false;
	for (const struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ASKED &&
		    (r->terms.takes_over || can_begin_full(l, r) || can_continue(l->node, r)))
			return true;
	return false;
}

static void
take_over(struct repl_lcore *l, struct replica *r)
{
	r->terms.takes_over = false;
	if (!node_shows_replica(l->node->group))
		return;
	repl_set_primary(l, SPAN(""), 0);
	notes_add(l->notes, NOTE_NOTICE, "MASTER MODE enabled (failover request from 'addr=%s')",
		  r->client->session.address);
}

static bool
names_another_epoch(const struct repl *repl, const struct replica *r)
{
	return r->terms.in_mode &&
	       (!repl->sync_repl.commit.leading || r->terms.epoch != repl->sync_repl.record.epoch);
}

void
replica_act(struct repl_lcore *l)
{
	for (struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ASKED && r->terms.takes_over)
			take_over(l, r);
	if (!repl_facts_role_is_settled(l->node->facts))
		return;
	for (struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ASKED &&
		    (names_another_epoch(l->node, r) ||
		     (r->terms.is_our_primary && l->node->group->has_own_changes)))
			replica_cut_off(l, r, CUT_HISTORY);
	for (struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ASKED)
			r->entry->lacks_stream_state =
				snapshot_omits_stream_state(l->persist, r->reader);
	for (struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ASKED && can_continue(l->node, r))
			begin_partial(l, r);
	for (struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ASKED && can_begin_full(l, r) &&
		    !replica_refuse_full(l, r))
			replica_begin_full(l, r);
}

/* Cuts off a replica after repl-timeout: if it is online, without an ACK; if it loads a snapshot
 * that it has received, without a newline; else, without taking any of the queued bytes. Redis:
 * replicationCron(). */
static void
watch(struct repl_lcore *l, struct replica *r)
{
	enum replica_state state = state_of(r);
	uint32_t queued = conn_queued(r->client->conn);
	uint64_t limit_us = (uint64_t)server_config(l->server)->repl_timeout_s * 1000000;
	bool has_spoken = r->client->session.bytes_in != r->bytes_seen;
	if (queued < r->queued_seen || (queued == 0 && (state != REPLICA_LOADING || has_spoken)))
		r->moved_at_us = l->now_us;
	r->bytes_seen = r->client->session.bytes_in;
	r->queued_seen = queued;
	uint64_t since = r->moved_at_us;
	if (state == REPLICA_ONLINE && r->heard)
		since = atomic_load_explicit(&r->entry->acked_at_us, memory_order_relaxed);
	if (elapsed(since, l->now_us) > limit_us) {
		replica_cut_off(l, r, CUT_SILENT);
		return;
	}
	/* As Redis's replicationCron(), sends a newline each second to a replica that waits for its
	 * snapshot, so that it does not time out. None may come into the middle of a snapshot. */
	bool waits = state == REPLICA_ASKED || (state == REPLICA_SNAPSHOT && !r->announced);
	if (!waits || l->now_us < r->newline_at_us)
		return;
	if (replica_send(r, "\n", 1)) /* otherwise the next watch tries again */
		r->newline_at_us = l->now_us + NEWLINE_US;
}

void
replica_watch(struct repl_lcore *l)
{
	for (struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) != REPLICA_FREE)
			watch(l, r);
	replica_count_good(l);
	replica_end_unwanted_snapshot(l);
}

/* rdb-only: hangs up once the snapshot has been sent, as redis-server does. */
static bool
end_if_served(struct repl_lcore *l, struct replica *r)
{
	if (state_of(r) < REPLICA_LOADING || r->buffered.first != NULL ||
	    conn_queued(r->client->conn) > 0)
		return false;
	replica_end(l, r);
	return true;
}

/* Nothing but the stream is queued from now on. */
static void
note_shift(struct replica *r)
{
	if (r->has_shift || state_of(r) != REPLICA_ONLINE || r->buffered.first != NULL ||
	    r->without_stream)
		return;
	r->stream_shift = conn_position(r->client->conn) - (uint32_t)r->sent;
	r->has_shift = true;
}

/* The replies to a long batch of the append-only file wait for its end anyway. Its writes then
 * share a few long frames, which costs both nodes less. */
static bool
awaits_batch(const struct repl_lcore *l, const struct replica *r, uint64_t sendable)
{
	return l->batch_is_open && sendable < r->sent + BATCH_BYTES && !r->terms.in_mode;
}

/* What is on its way to a stalled replica is lost if the link ends. So unacknowledged bytes are
 * needed too, but fewer than the backlog has anyway for a replica that keeps up. */
static void
renew_need(const struct repl_lcore *l, const struct replica *r)
{
	if (state_of(r) != REPLICA_ONLINE || r->without_stream)
		return;
	uint64_t backlog = atomic_load_explicit(&l->node->stream.backlog, memory_order_relaxed);
	uint64_t acked = atomic_load_explicit(&r->entry->acked, memory_order_relaxed);
	uint64_t unacked = backlog >= REPL_BACKLOG_MIN ? elapsed(acked, r->sent) : 0;
	uint64_t from = r->sent - sooner(unacked, (uint64_t)REPL_BACKLOG_MIN / 4 * 3);
	need_stream(l, r, greater(from, r->began));
}

bool
replica_turn(struct repl_lcore *l)
{
	bool busy = send_file_turn(l);
	if (l->replicas == NULL)
		return busy;
	uint64_t committed = stream_committed(&l->node->stream);
	uint64_t sendable = mark_limit(&l->node->sync_repl.hold, committed);
	for (struct replica *r = l->replicas; r != NULL; r = r->next) {
		note_shift(r);
		if (state_of(r) == REPLICA_ONLINE && !awaits_batch(l, r, sendable) &&
		    replica_send_stream(l, r, sendable)) {
			busy = true;
			renew_need(l, r);
		}
		if (r->without_stream)
			busy |= end_if_served(l, r);
		else if (state_of(r) >= REPLICA_SNAPSHOT)
			replica_limit_output(l, r, committed);
	}
	return busy;
}

/* REPLCONF ACK offset. The first one also tells that a replica has loaded a snapshot in the $EOF
 * form. */
void
replica_ack(struct repl_lcore *l, struct client *client, uint64_t offset, uint64_t synced)
{
	struct replica *r = find(l, client);
	if (r == NULL)
		return;
	r->heard = true;
	atomic_store_explicit(&r->entry->synced, synced, memory_order_release);
	atomic_store_explicit(&r->entry->acked_at_us, server_now_us(l->server),
			      memory_order_relaxed);
	if (state_of(r) == REPLICA_LOADING)
		set_state(r, REPLICA_ONLINE);
	else
		replica_judge(r, state_of(r));
	if (offset > atomic_load_explicit(&r->entry->acked, memory_order_relaxed))
		atomic_store_explicit(&r->entry->acked, offset, memory_order_release);
	if (r->terms.in_mode)
		commit_on_ack(l);
	for (unsigned i = 0; i < l->node->lcores; i++) /* a client may WAIT for it */
		idle_wake(&l->node->idles[i]);
}

void
replica_set_lacks(struct repl_lcore *l, const struct client *client, unsigned kinds)
{
	struct replica *r = find(l, client);
	if (r != NULL && (client->session.replica_capa & CAPA_ANY_RDB))
		r->lacks = kinds;
}

/* A replica obeys FORCE in spite of cluster-replica-no-failover. Valkey names any, and we name such
 * a one last. With sync-replication its link tells sooner than the bus whether it may stand. */
static bool
may_succeed(const struct repl *repl, const struct replica *r)
{
	const char *id = r->client->session.replica_node_id;
	const struct roster *roster = &repl->sync_repl.record.roster;
	struct peer peer;
	if (repl->sync_repl.on)
		return r->terms.in_mode && r->terms.eligible &&
		       sync_set_has(&roster->set, &r->terms.id);
	return id != NULL &&
	       (repl->shutdown_wait.takes_any ||
		peers_find(repl->peers, span_of(id), &peer) == PEER_NONE || !peer.no_failover);
}

static uint64_t
rank_of(const struct repl *repl, const char *id)
{
	struct peer peer;
	bool is_known = id != NULL && peers_find(repl->peers, span_of(id), &peer) != PEER_NONE;
	return is_known ? peer.rank : UINT64_MAX;
}

const char *
replica_successor(const struct repl *repl, uint64_t offset, bool *better_lags)
{
	uint64_t best = UINT64_MAX, chosen = UINT64_MAX;
	const char *id = NULL;
	for (unsigned i = 0; i < repl->lcores; i++)
		for (const struct replica *r = repl_of(repl, i)->replicas; r != NULL; r = r->next) {
			const struct session *session = &r->client->session;
			if (state_of(r) == REPLICA_FREE || r->without_stream)
				continue;
			if (session->replica_version < VERSION_OF_HANDOVER)
				return NULL;
			if (state_of(r) != REPLICA_ONLINE || !may_succeed(repl, r))
				continue;
			uint64_t rank = rank_of(repl, session->replica_node_id);
			best = sooner(best, rank);
			if (atomic_load(&r->entry->acked) >= offset && rank <= chosen) {
				id = session->replica_node_id;
				chosen = rank;
			}
		}
	*better_lags = id != NULL && best < chosen;
	return id;
}

void
repl_client_gone(struct repl_lcore *l, const struct client *client)
{
	for (struct replica **p = &l->replicas; *p != NULL; p = &(*p)->next) {
		struct replica *r = *p;
		if (r->client != client)
			continue;
		while (r->buffered.first != NULL) {
			struct remote_part *part = r->buffered.first;
			r->buffered.first = part->next;
			snapshot_part_used(l->persist, part);
		}
		send_file_forget(r);
		*p = r->next;
		atomic_store_explicit(&r->entry->acked, 0, memory_order_relaxed);
		leave(l, r);
		atomic_store(&r->entry->taken, false);
		if (r->terms.in_mode) /* writes may have to be refused */
			idle_wake(&l->node->idles[0]);
		replica_end_unwanted_snapshot(l);
		if (l->replicas == NULL) {
			atomic_store(&l->sent, 0);
			atomic_fetch_and(&l->node->senders, ~(1u << l->self));
		}
		l->allocator->release(l->allocator, r, sizeof(*r));
		return;
	}
}

void
repl_drop_replicas(struct repl *repl)
{
	for (unsigned i = 0; i < repl->lcores; i++) {
		struct repl_lcore *l = repl_of(repl, i);
		for (struct replica *r = l->replicas; r != NULL; r = r->next)
			if (state_of(r) != REPLICA_ASKED) /* that one has been sent nothing yet */
				replica_cut_off(l, r, CUT_HISTORY);
	}
}
