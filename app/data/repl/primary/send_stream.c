/* app/data/repl/primary/send_stream.c - sends the stream to a replica as fast as its connection
 * takes it. */
#include "app/data/repl/primary/replicas_internal.h"

#define SEND_AHEAD (1u << 20) /* bytes that are queued beside those in flight */
/* Bytes of one reference. Fewer are copied, so that short writes share an mbuf. */
#define REFERENCE_MIN 4096u
#define REFERENCE_MAX (128u << 10)

static bool
has_room(const struct replica *r)
{
	return conn_waiting(r->client->conn) < SEND_AHEAD;
}

static bool
send_buffered(struct repl_lcore *l, struct replica *r)
{
	bool sent = false;
	while (r->buffered.first != NULL && state_of(r) == REPLICA_ONLINE && has_room(r)) {
		struct remote_part *part = r->buffered.first;
		r->buffered.first = part->next;
		replica_send_part(l, r, part);
		sent = true;
	}
	return sent;
}

/*
 * Our primary sends transactions whole until it has heard what our replicas lack. A replica that
 * would discard one of them needs a full sync instead, and the primary must go on wrapping while
 * it is away. Behind a primary that never wraps, those syncs would not end.
 */
static bool
cut_off_if_lacking(struct repl_lcore *l, struct replica *r)
{
	struct repl *repl = l->node;
	if (!node_follows(repl->group) || (r->client->session.replica_capa & CAPA_ANY_RDB) ||
	    !repl_splits(l) || !psync_would_discard(repl, r->sent, r->lacks))
		return false;
	uint64_t timeout_us = server_config(l->server)->repl_timeout_s * UINT64_C(1000000);
	for (unsigned kind = 0; kind < NEWER_KINDS; kind++)
		if (r->lacks & 1u << kind)
			atomic_store(&repl->lacked_until_us[kind], l->now_us + timeout_us);
	replica_cut_off(l, r, CUT_NEWER_COMMANDS);
	return true;
}

/* These two queue some of the next left bytes, and return their number. */
static size_t
queue_reference(struct stream *stream, const struct replica *r, uint64_t left)
{
	struct span bytes;
	struct stream_block *block = stream_reference(
		stream, r->sent, left < REFERENCE_MAX ? left : REFERENCE_MAX, &bytes);
	if (block == NULL)
		return 0;
	if (conn_reference_lasting(r->client->conn, bytes, stream_release, stream, block))
		return bytes.len;
	stream_release(stream, block);
	return 0;
}

/* It fills each chunk to its end, because only a whole segment leaves without a second copy. */
static size_t
queue_copy(struct repl_lcore *l, struct replica *r, uint64_t left)
{
	uint8_t *at, *end;
	if (!conn_room(r->client->conn, 1, &at, &end))
		return 0; /* there is no mbuf: the next turn tries again */
	size_t n = (size_t)(end - at) < left ? (size_t)(end - at) : left;
	if (!stream_read(&l->node->stream, r->sent, at, n)) {
		conn_commit(r->client->conn, at);
		replica_cut_off(l, r, CUT_BACKLOG);
		return 0;
	}
	conn_commit(r->client->conn, at + n);
	return n;
}

bool
replica_send_stream(struct repl_lcore *l, struct replica *r, uint64_t committed)
{
	bool sent = send_buffered(l, r);
	if (r->buffered.first != NULL || r->without_stream || state_of(r) != REPLICA_ONLINE)
		return sent;
	/* committed may be below sent: it can fall for a moment, and a mark may hold the stream. */
	uint64_t end = stream_end(&l->node->stream);
	ASSERT(r->began <= r->sent);
	ASSERT(r->sent <= end);
	ASSERT(committed <= end);
	if (r->sent < committed && cut_off_if_lacking(l, r))
		return true;
	while (r->sent < committed && has_room(r)) {
		uint64_t left = committed - r->sent;
		size_t n = left >= REFERENCE_MIN ? queue_reference(&l->node->stream, r, left) : 0;
		if (n == 0)
			n = queue_copy(l, r, left);
		if (n == 0)
			return sent || state_of(r) == REPLICA_FREE;
		ASSERT(n <= left);
		r->sent += n;
		sent = true;
	}
	return sent;
}

/* Under the default limit, a replica that syncs has time for as long as its lag falls. */
static bool
exceeds_soft_limit(const struct repl_lcore *l, struct replica *r, uint64_t unsent, bool syncs)
{
	const struct config *config = server_config(l->server);
	if (config->replica_output_soft == 0 || unsent < config->replica_output_soft ||
	    (syncs && state_of(r) != REPLICA_ONLINE)) {
		r->soft_at_us = 0;
		return false;
	}
	bool is_due = l->now_us - r->soft_at_us > config->replica_output_soft_s * UINT64_C(1000000);
	if (r->soft_at_us != 0 && !(is_due && syncs && unsent < r->soft_lag))
		return is_due;
	r->soft_at_us = l->now_us;
	r->soft_lag = unsent;
	return false;
}

static void
cut_off_beyond_budget(struct repl_lcore *l, struct replica *r, uint64_t unsent, uint64_t budget)
{
	char name[REPLICA_NAME_MAX];
	replica_name(r, name);
	notes_add(l->notes, NOTE_WARNING,
		  "Replica %s lags by %lu MB. The stream's budget is %lu MB, and is set by %s",
		  name, unsent >> 20, budget >> 20,
		  stream_limit_text(atomic_load(&l->node->retention.limit)));
	replica_cut_off(l, r, CUT_BACKLOG);
}

/* A replica has no output buffer of its own. The limits are for what the stream still keeps for it.
 * Neither its snapshot nor the bytes that its connection has taken count, as in Redis. The hard
 * limit is at least the backlog, as in Redis's checkClientOutputBufferLimits(). Until the replica
 * has caught up, the budget takes the place of the default one. */
void
replica_limit_output(struct repl_lcore *l, struct replica *r, uint64_t committed)
{
	const struct config *config = server_config(l->server);
	uint64_t unsent = committed > r->sent ? committed - r->sent : 0;
	uint64_t budget = atomic_load_explicit(&l->node->retention.budget, memory_order_relaxed);
	bool syncs = !r->caught_up && !retention_has_own_limit(l);
	uint64_t hard = syncs ? 0 : config->replica_output_limit;
	if (hard != 0 && hard < config->repl_backlog_size)
		hard = config->repl_backlog_size;
	if ((hard != 0 && unsent >= hard) || exceeds_soft_limit(l, r, unsent, syncs))
		replica_cut_off(l, r, CUT_OUTPUT_LIMIT);
	else if (unsent > budget || r->sent < stream_oldest(&l->node->stream))
		cut_off_beyond_budget(l, r, unsent, budget);
}

/* Returns whether the rest of the send queue waits for the replica or the path, and would still be
 * sent after a crash. A full socket of the kernel holds as much as that of Redis. */
static bool
is_up_to_peer(const struct repl_lcore *l, const struct conn *conn)
{
	bool has_keeper =
		server_config(l->server)->keeper_timeout_ms != 0 && !l->node->lacks_keeper;
	return conn_is_flushed(conn) && (conn_is_kernel(conn) || has_keeper);
}

/* Returns the replica's value for repl_lcore.sent. What does not fit into a blocked connection
 * counts as sent, because the replica would otherwise set the speed of the writers. */
static uint64_t
progress_of(const struct repl_lcore *l, const struct replica *r, uint64_t committed)
{
	const struct conn *conn = r->client->conn;
	uint32_t unsent = conn_unsent(conn), waiting = conn_waiting(conn);
	if ((unsent == 0 && waiting == 0) || !is_up_to_peer(l, conn))
		return (r->sent - unsent + 1) | REPL_SENT_FREELY;
	bool overflows = waiting > 0 && committed + waiting >= r->sent + SEND_AHEAD;
	return (overflows ? committed : r->sent) + 1;
}

/* Called when the stream has been sent. A replica that has not caught up since its sync does not
 * count: it could not take over without loss. */
bool
replica_update_sent(struct repl_lcore *l)
{
	uint64_t most = 0, committed = stream_committed(&l->node->stream);
	for (struct replica *r = l->replicas; r != NULL; r = r->next) {
		if (state_of(r) != REPLICA_ONLINE || r->without_stream)
			continue;
		if (!r->caught_up && r->sent - conn_unsent(r->client->conn) >= committed) {
			r->caught_up = true;
			conn_set_urgent(r->client->conn);
		}
		uint64_t sent = r->caught_up ? progress_of(l, r, committed) : 0;
		most = sent > most ? sent : most;
	}
	if (most == atomic_load_explicit(&l->sent, memory_order_relaxed))
		return false;
	atomic_store(&l->sent, most);
	return true;
}

bool
replica_can_send(const struct repl_lcore *l)
{
	const struct mark_hold *hold = &l->node->sync_repl.hold;
	uint64_t sent = l->replicas != NULL ? atomic_load(&l->sent) : 0;
	if (sent != 0 && sent <= mark_limit(hold, stream_committed(&l->node->stream)))
		return true; /* all connections are blocked, and replies wait for progress_of() */
	for (const struct replica *r = l->replicas; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ONLINE && has_room(r) &&
		    (r->buffered.first != NULL ||
		     (!r->without_stream &&
		      r->sent < mark_limit(hold, stream_committed(&l->node->stream)))))
			return true;
	return send_file_has_work(l);
}
