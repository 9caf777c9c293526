/* app/repl/primary/send_snapshot.c - full sync of a replica: all lcores' parts of a snapshot, in
 * the form that the replica knows.
 *
 * The snapshot goes out in the $EOF form where the replica knows it. A Redis replica then finds the
 * end by the last forty bytes (readSyncBulkPayload()), so nothing may follow them before its first
 * ACK. Without it the snapshot is kept until its length is known. The node makes one snapshot at a
 * time. Replicas of one lcore that wait when it begins share it, if they are to get the same bytes;
 * those that ask later wait for the next one.
 */
#include "app/repl/primary/replicas_internal.h"
#include "proto/base/crc64.h"
#include "proto/base/number.h"
#include "proto/rdb/writer.h"

/* Sends +FULLRESYNC and the first bytes of the snapshot. */
static void
begin_payload(struct repl_lcore *l, struct replica *r, uint64_t offset, struct span header)
{
	struct repl *repl = l->node;
	char line[REPLICA_LINE_MAX];
	replica_log_full_sync(l, r);
	r->sent = offset;
	need_stream(l, r, r->without_stream ? STREAM_NEEDS_NOTHING : offset);
	atomic_fetch_add(&repl->full_syncs, 1);
	atomic_fetch_add(&repl->partial_refused, r->id.len > 0); /* it had a history */
	set_state(r, REPLICA_SNAPSHOT);
	size_t len = add(line, 0, "+FULLRESYNC ", 12);
	len = add(line, len, repl->id, REPL_ID_LEN);
	len = add(line, len, " ", 1);
	len += number_format_unsigned(offset, line + len);
	len = add(line, len, "\r\n", 2);
	bool sent = r->plain || replica_send(r, line, len);
	for (unsigned i = 0; i < REPL_ID_LEN; i++)
		r->mark[i] = "0123456789abcdef"[prng_below(server_prng(l->server), 16)];
	if (r->capa_eof)
		sent = sent && replica_send(r, "$EOF:", 5) &&
		       replica_send(r, r->mark, REPL_ID_LEN) && replica_send(r, "\r\n", 2) &&
		       replica_send(r, header.at, header.len);
	r->crc = crc64(0, header.at, header.len);
	r->total = header.len;
	if (!sent)
		replica_cut_off(l, r, CUT_NO_ROOM);
}

/* Keeps the snapshot's first or last bytes as a part, because its length is not known yet. False:
 * no memory, and the replica was cut off. */
static bool
buffer_part(struct repl_lcore *l, struct replica *r, struct span bytes)
{
	struct remote_part *part = remote_part_create(l->allocator, l->self, bytes.len);
	if (part == NULL) {
		replica_cut_off(l, r, CUT_NO_ROOM);
		return false;
	}
	part->bytes.len = bytes.len;
	memcpy(part + 1, bytes.at, bytes.len);
	remote_parts_add(&r->buffered, part);
	return true;
}

/* Returns the first replica from r on that is being sent the snapshot. */
static struct replica *
in_snapshot(struct replica *r)
{
	while (r != NULL && state_of(r) != REPLICA_SNAPSHOT)
		r = r->next;
	return r;
}

/* Cuts off all replicas of a snapshot that cannot be made. */
static void
cut_off_all(void *repl_lcore)
{
	struct repl_lcore *l = repl_lcore;
	for (struct replica *r = in_snapshot(l->replicas); r != NULL; r = in_snapshot(r->next))
		replica_cut_off(l, r, CUT_SNAPSHOT);
}

void
replica_end_unwanted_snapshot(struct repl_lcore *l)
{
	struct snapshot *snapshot = &l->node->persist->snapshot;
	if (snapshot->sender == l->self && snapshot->owner == l && in_snapshot(l->replicas) == NULL)
		snapshot_cancel(snapshot);
}

void
replica_send_part(struct repl_lcore *l, struct replica *r, struct remote_part *part)
{
	if (conn_reference(r->client->conn, part->bytes, snapshot_part_used, l->persist, part))
		return;
	replica_cut_off(l, r, CUT_NO_ROOM);
	snapshot_part_used(l->persist, part);
}

static void
take_part(void *repl_lcore, struct remote_part *part)
{
	struct repl_lcore *l = repl_lcore;
	struct replica *first = in_snapshot(l->replicas), *r;
	if (first == NULL) { /* its replicas have gone: it stops, so that another can begin */
		replica_end_unwanted_snapshot(l);
		snapshot_part_used(l->persist, part);
		return;
	}
	if (first->without_keys && !part->functions) {
		snapshot_part_used(l->persist, part);
		return;
	}
	uint64_t crc = crc64(first->crc, part->bytes.at, part->bytes.len);
	for (r = in_snapshot(first->next); r != NULL; r = in_snapshot(r->next))
		part->sharers++;
	for (r = first; r != NULL; r = in_snapshot(r->next)) {
		r->crc = crc;
		r->total += part->bytes.len;
		if (r->capa_eof)
			replica_send_part(l, r, part);
		else
			remote_parts_add(&r->buffered, part);
	}
}

/* Sends the length, which is known now. The parts follow, a few at a time, and then the stream. */
static void
end_buffered(struct repl_lcore *l, struct replica *r, struct span tail)
{
	char line[NUMBER_SIZE_MAX + 3];
	if (!buffer_part(l, r, tail))
		return;
	size_t len = add(line, 0, "$", 1);
	len += number_format_unsigned(r->total, line + len);
	len = add(line, len, "\r\n", 2);
	atomic_store_explicit(&r->entry->acked_at_us, l->now_us, memory_order_relaxed);
	set_state(r, REPLICA_ONLINE);
	if (!replica_send(r, line, len))
		replica_cut_off(l, r, CUT_NO_ROOM);
}

static void
end_snapshot(struct repl_lcore *l, struct replica *r)
{
	uint8_t footer[RDB_FOOTER_MAX];
	struct span tail = {footer, rdb_footer(footer, RDB_OF_FILE, r->crc)};
	r->total += tail.len;
	if (!r->capa_eof) {
		end_buffered(l, r, tail);
		return;
	}
	set_state(r, REPLICA_LOADING);
	if (!replica_send(r, tail.at, tail.len) || !replica_send(r, r->mark, REPL_ID_LEN))
		replica_cut_off(l, r, CUT_NO_ROOM);
}

static void
end_all(void *repl_lcore)
{
	struct repl_lcore *l = repl_lcore;
	for (struct replica *r = in_snapshot(l->replicas); r != NULL; r = in_snapshot(r->next))
		end_snapshot(l, r);
}

static const struct snapshot_sink to_replicas = {
	.part = take_part, .fail = cut_off_all, .end = end_all};

static bool
get_the_same(const struct replica *a, const struct replica *b)
{
	return replica_can_share(a) && replica_can_share(b) && a->reader == b->reader;
}

void
replica_begin_full(struct repl_lcore *l, struct replica *first)
{
	struct repl *repl = l->node;
	uint8_t bytes[SNAPSHOT_HEADER_MAX];
	bool begins_backlog = !repl->backlog;
	if (begins_backlog)
		repl_feed_everywhere(l, true);
	uint64_t offset = stream_end(&repl->stream);
	struct snapshot_history history = repl_history(repl, offset);
	struct span header = {bytes, snapshot_header(l->persist, &history, first->reader, bytes)};
	begin_payload(l, first, offset, header);
	if (!first->capa_eof)
		(void)buffer_part(l, first, header);
	for (struct replica *r = first->next; r != NULL; r = r->next)
		if (state_of(r) == REPLICA_ASKED && get_the_same(first, r))
			begin_payload(l, r, offset, header);
	/* As in Redis, SELECT comes before the next write. In a cluster it comes at once if the
	 * offset is 0, because that offset tells other nodes that a replica has no data; and with
	 * a new backlog, because a file with older keys may have this offset. */
	if (repl->role == REPL_PRIMARY)
		repl_owe_select(repl);
	else
		atomic_store(&repl->select_due, false);
	if (repl->slots != NULL && (offset == 0 || begins_backlog) &&
	    !repl_writes_paused(l)) /* shutdown.h L2 */
		repl_feed_select(l);
	notes_add(l->notes, NOTE_NOTICE, "Background RDB transfer started by pid %u",
		  server_hooks(l->server)->process_id);
	snapshot_begin(l->persist, &to_replicas, l, first->capa_eof ? SNAPSHOT_AHEAD : UINT32_MAX,
		       first->reader);
}
