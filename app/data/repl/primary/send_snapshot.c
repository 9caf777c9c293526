/* app/data/repl/primary/send_snapshot.c - full sync of a replica: all lcores' parts of a snapshot,
 * in the form that the replica knows.
 *
 * The snapshot goes out in the $EOF form where the replica knows it. A Redis replica then finds the
 * end by the last forty bytes (readSyncBulkPayload()), so nothing may follow them before its first
 * ACK. Otherwise, and with repl-diskless-sync no, send_file.c provides the snapshot's bytes. If the
 * disk has failed, the snapshot is kept in memory until its length is known. The node makes one
 * snapshot at a time. Replicas of one lcore that wait when it begins share it, if they are to get
 * the same bytes; those that ask later wait for the next one.
 */
#include "app/data/repl/primary/replicas_internal.h"

#include <stdio.h>

#include "proto/base/crc64.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"
#include "proto/rdb/writer.h"

/* After a snapshot has had too many field TTLs, the next ones would only delay saves. */
#define TTLS_RETRY_US UINT64_C(60000000)

void
replica_announce_payload(struct repl_lcore *l, struct replica *r, uint64_t len)
{
	char line[REPLICA_LINE_MAX];
	size_t n = add(line, 0, "$", 1);
	if (r->capa_eof)
		n = add(line, add(line, n, "EOF:", 4), r->mark, REPL_ID_LEN);
	else
		n += number_format_unsigned(len, line + n);
	r->announced = true;
	if (!replica_send(r, line, add(line, n, "\r\n", 2)))
		replica_cut_off(l, r, CUT_NO_ROOM);
}

void
replica_end_payload(struct repl_lcore *l, struct replica *r)
{
	if (!r->capa_eof)
		atomic_store_explicit(&r->entry->acked_at_us, l->now_us, memory_order_relaxed);
	set_state(r, r->capa_eof ? REPLICA_LOADING : REPLICA_ONLINE);
	if (r->capa_eof && !replica_send(r, r->mark, REPL_ID_LEN))
		replica_cut_off(l, r, CUT_NO_ROOM);
}

/* Sends +FULLRESYNC. */
static void
begin_full(struct repl_lcore *l, struct replica *r, uint64_t offset)
{
	struct repl *repl = l->node;
	char line[REPLICA_LINE_MAX];
	replica_log_full_sync(l, r);
	ASSERT(offset <= stream_end(&repl->stream));
	r->began = r->sent = offset;
	need_stream(l, r, r->without_stream ? STREAM_NEEDS_NOTHING : offset);
	retention_welcome(l, r->entry);
	atomic_fetch_add(&repl->full_syncs, 1);
	atomic_fetch_add(&repl->partial_refused, r->id.len > 0); /* it had a history */
	set_state(r, REPLICA_SNAPSHOT);
	size_t len = add(line, 0, "+FULLRESYNC ", 12);
	len = add(line, len, repl->id, REPL_ID_LEN);
	len = add(line, len, " ", 1);
	len += number_format_unsigned(offset, line + len);
	len = add(line, len, "\r\n", 2);
	for (unsigned i = 0; i < REPL_ID_LEN; i++)
		r->mark[i] = "0123456789abcdef"[prng_below(server_prng(l->server), 16)];
	if (!r->plain && !replica_send(r, line, len))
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

static void
send_header(struct repl_lcore *l, struct replica *r, struct span header)
{
	r->crc = crc64(0, header.at, header.len);
	r->total = header.len;
	if (!r->capa_eof) {
		(void)buffer_part(l, r, header);
		return;
	}
	replica_announce_payload(l, r, 0);
	if (!replica_send(r, header.at, header.len))
		replica_cut_off(l, r, CUT_NO_ROOM);
}

/* Returns the first replica from r on that is being sent the snapshot, and not a file. */
static struct replica *
in_snapshot(struct replica *r)
{
	while (r != NULL && (state_of(r) != REPLICA_SNAPSHOT || r->delivery != NULL))
		r = r->next;
	return r;
}

/* Cuts off all replicas of a snapshot that cannot be made. */
static void
cut_off_all(void *repl_lcore)
{
	struct repl_lcore *l = repl_lcore;
	enum replica_cut why = l->node->persist->pile.is_given_up ? CUT_BACKLOG : CUT_SNAPSHOT;
	for (struct replica *r = in_snapshot(l->replicas); r != NULL; r = in_snapshot(r->next))
		replica_cut_off(l, r, why);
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

/* Returns the bytes in flight on the longest path of these replicas. */
static uint32_t
most_in_flight(struct replica *first)
{
	uint32_t most = 0;
	for (struct replica *r = first; r != NULL; r = in_snapshot(r->next)) {
		uint32_t bytes = conn_queued(r->client->conn) - conn_waiting(r->client->conn);
		most = bytes > most ? bytes : most;
	}
	return most;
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
	snapshot_set_in_flight(l->persist, most_in_flight(first));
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

/* Without capa eof, the length is known now. The parts follow, a few at a time, and then the
 * stream. */
static void
end_snapshot(struct repl_lcore *l, struct replica *r)
{
	uint8_t footer[RDB_FOOTER_MAX];
	struct span tail = {footer, rdb_footer(footer, RDB_OF_FILE, r->crc)};
	if (!r->capa_eof && buffer_part(l, r, tail))
		replica_announce_payload(l, r, r->total + tail.len);
	else if (r->capa_eof && !replica_send(r, tail.at, tail.len))
		replica_cut_off(l, r, CUT_NO_ROOM);
	if (state_of(r) == REPLICA_SNAPSHOT)
		replica_end_payload(l, r);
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

/* Returns NULL if this node can feed the field TTLs. */
static const char *
obstacle_to_ttls(const struct repl_lcore *l)
{
	uint64_t exceeded_us = atomic_load(&l->node->persist->snapshot.ttls_exceeded_us);
	if (node_follows(l->node->group))
		return "a replica cannot send them as commands: sync from the primary";
	if (exceeded_us != 0 && elapsed(exceeded_us, l->now_us) < TTLS_RETRY_US)
		return "as commands they exceed 75% of the replicas' output limit: raise "
		       "client-output-buffer-limit";
	return NULL;
}

/* After any other error than NOMASTERLINK or LOADING, a stock replica would try SYNC. */
bool
replica_refuse_full(struct repl_lcore *l, struct replica *r)
{
	char line[REPLICA_LINE_MAX];
	const char *obstacle = obstacle_to_ttls(l);
	if (obstacle == NULL || !snapshot_feeds_field_ttls(l->persist, r->reader))
		return false;
	int len = snprintf(line, sizeof(line),
			   "-NOMASTERLINK Hash fields have TTLs, and %s. If all replicas run Redis "
			   "7.4 or later, set rdb-field-ttl-format to redis\r\n",
			   obstacle);
	(void)replica_send(r, line, (size_t)len); /* the link ends anyway */
	replica_cut_off(l, r, CUT_SNAPSHOT);
	return true;
}

void
replica_begin_full(struct repl_lcore *l, struct replica *first)
{
	struct repl *repl = l->node;
	uint8_t bytes[SNAPSHOT_HEADER_MAX];
	bool begins_backlog = !repl->backlog;
	if (begins_backlog)
		repl_feed_everywhere(l, true);
	/* The replica keeps the snapshot as its file. In a cluster, the offset 0 would say that it
	 * has no data. And after a time without a backlog, a file with older keys may have this
	 * offset. */
	if (repl->slots != NULL && (begins_backlog || stream_end(&repl->stream) == 0) &&
	    server_allows(l->server, ACTION_APPEND)) {
		repl_owe_select(repl);
		repl_feed_select(l);
	}
	uint64_t offset = stream_end(&repl->stream);
	struct snapshot_history history = repl_history(repl, offset);
	struct span header = {bytes, snapshot_header(l->persist, &history, first->reader, bytes)};
	bool uses_file = send_file_prepare(l, first);
	for (struct replica *r = first; r != NULL; r = r->next) {
		if (r != first && (state_of(r) != REPLICA_ASKED || !get_the_same(first, r)))
			continue;
		begin_full(l, r, offset);
		if (uses_file)
			send_file_add(l, r);
		else
			send_header(l, r, header);
	}
	/* As in Redis, SELECT comes before the next write. */
	if (!node_follows(repl->group))
		repl_owe_select(repl);
	else
		atomic_store(&repl->select_due, false);
	if (uses_file) {
		send_file_begin(l, &history);
		return;
	}
	notes_add(l->notes, NOTE_NOTICE, "Background RDB transfer started by pid %u",
		  server_process(l->server)->id);
	snapshot_begin(l->persist, &to_replicas, l, first->capa_eof ? SNAPSHOT_AHEAD : UINT32_MAX,
		       first->reader);
}
