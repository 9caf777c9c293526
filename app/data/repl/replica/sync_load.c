/* app/data/repl/replica/sync_load.c - full sync: the primary's RDB payload replaces our keys.
 *
 *     AWAITED --$length or $EOF:mark--> TO_FILE --> IN_FILE --> FROM_FILE --> the stream
 *                                   '--> DIRECT, if we hold nothing that could be lost --^
 *
 * repl-diskless-load changes the choice: see begin_payload().
 */
#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync_state.h"

#include <string.h>

#include "app/db/store/slot_table.h"
#include "app/sys/threads/ipc/barrier.h"
#include "app/sys/threads/ipc/cluster_words.h"

void
sync_begin_loading(struct repl_lcore *l, const struct primary_values *history)
{
	struct primary_link *s = l->primary_link;
	memcpy(s->id, history->id.at, REPL_ID_LEN);
	s->id[REPL_ID_LEN] = '\0';
	s->offset = (uint64_t)history->number;
	notes_add(l->notes, NOTE_NOTICE, "Full resync from master: %s:%ld", s->id, history->number);
	sync_set_state(s, SYNC_LOADING);
	sync_set_payload(s, PAYLOAD_AWAITED);
	s->payload_size = -1;
	s->payload_read = 0;
}

static void
log_loading(const struct repl_lcore *l)
{
	notes_add(l->notes, NOTE_NOTICE, "MASTER <-> REPLICA sync: Loading DB in memory");
}

/* Deletes the old keys. From here on their history cannot be continued. */
static void
replace_keys(struct repl_lcore *l, enum payload payload)
{
	struct primary_link *s = l->primary_link;
	struct repl *repl = l->node;
	rdb_keys_free(&s->keys); /* the file has been checked with them */
	rdb_keys_init(&s->keys, l->server, l->allocator,
		      s->by_mark ? UINT64_MAX : (uint64_t)s->payload_size);
	s->keys.slot_import = moving_take_range;
	s->keys.slot_task = moving_take_text;
	s->keys.owner = &repl->moving;
	sync_set_payload(s, payload);
	if (payload == PAYLOAD_FROM_FILE)
		notes_add(l->notes, NOTE_NOTICE, "MASTER <-> REPLICA sync: Flushing old data");
	if (s->on_disk || payload == PAYLOAD_DIRECT)
		log_loading(l);
	stops_set(repl->group, STOP_SWAP, false);
	repl_change_mode(repl, SLOT_MODE_LOADING, 0);
	promise_lose_data(repl);
	promise_accepted(l);
	dataset_clear(&repl->dataset);
	repl_show_dataset(repl);
	repl->backlog = false;
	kept_file_withdraw(&repl->persist->kept);
	repl_delete_data(repl);
	atomic_store(&repl->group->has_own_changes, false);
}

void
sync_drop_half(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	if (!s->half_loaded)
		return;
	s->half_loaded = false;
	rdb_keys_free(&s->keys);
	repl_delete_data(l->node);
	repl_change_mode(l->node, 0, SLOT_MODE_LOADING);
}

static void
log_payload(const struct repl_lcore *l, const char *to)
{
	const struct primary_link *s = l->primary_link;
	if (s->by_mark)
		notes_add(l->notes, NOTE_NOTICE,
			  "MASTER <-> REPLICA sync: receiving streamed RDB from master with EOF %s",
			  to);
	else
		notes_add(l->notes, NOTE_NOTICE,
			  "MASTER <-> REPLICA sync: receiving %ld bytes from master %s",
			  s->payload_size, to);
}

/* As in Redis, the old keys are served meanwhile only if they are of the primary's history. */
static void
begin_swap(struct repl_lcore *l)
{
	log_loading(l);
	if (memcmp(l->primary_link->id, l->node->id, REPL_ID_LEN) == 0)
		stops_set(l->node->group, STOP_SWAP, true);
	else
		repl_change_mode(l->node, SLOT_MODE_LOADING, 0);
}

/*
 * Chooses the way by repl-diskless-load. An empty data set that is complete counts as one to keep.
 *
 *                        with a data set                         without
 *     disabled           through a file on disk                  directly, with a copy on disk
 *     on-empty-db        the same, or directly if it is empty    directly
 *     swapdb             through a file in memory                directly
 *     flush-before-load  directly                                directly
 *
 * A primary that takes its data back always uses a file on disk.
 */
static void
begin_payload(struct repl_lcore *l, const struct primary_values *announced)
{
	struct primary_link *s = l->primary_link;
	s->by_mark = announced->id.len > 0;
	if (s->by_mark)
		memcpy(s->mark, announced->id.at, REPL_ID_LEN);
	s->payload_size = announced->number;
	bool recalls = l->primary_link->recalls;
	enum diskless_load way =
		recalls ? DISKLESS_DISABLED : server_config(l->server)->repl_diskless_load;
	bool has_keys = recalls || keyspace_count(server_keys(l->server)) > 0;
	bool swaps = way == DISKLESS_SWAPDB;
	s->on_disk = way == DISKLESS_DISABLED || (has_keys && way == DISKLESS_ON_EMPTY_DB);
	bool keeps_old = (s->on_disk || swaps) && (has_keys || dataset_is_whole(&l->node->dataset));
	log_payload(l, keeps_old && s->on_disk ? "to disk" : "to parser");
	if (!keeps_old) {
		replace_keys(l, PAYLOAD_DIRECT);
		return;
	}
	sync_set_payload(s, PAYLOAD_TO_FILE);
	if (swaps)
		begin_swap(l);
}

/* Reads lines until one announces the payload. */
static enum sync_end
await_payload(struct repl_lcore *l)
{
	struct primary_values values;
	l->primary_link->has_rest = !replaced_files_keep(l->persist);
	if (l->primary_link->has_rest)
		return SYNC_END_NONE;
	for (;;) {
		switch (sync_take_line(l->primary_link, &values)) {
		case PRIMARY_MORE:
			return SYNC_END_NONE;
		case PRIMARY_ALIVE:
			continue;
		case PRIMARY_LENGTH:
		case PRIMARY_MARK:
			begin_payload(l, &values);
			return SYNC_END_NONE;
		case PRIMARY_ERROR:
			return SYNC_END_SNAPSHOT_FAILED;
		case PRIMARY_OK:
		case PRIMARY_FULLRESYNC:
		case PRIMARY_CONTINUE:
		case PRIMARY_RECALL:
		case PRIMARY_BAD_LINE:
		case PRIMARY_BAD_HISTORY:
		case PRIMARY_BAD_LENGTH:
		case PRIMARY_BAD_SIZE:
			return SYNC_END_NO_SNAPSHOT;
		}
	}
}

enum sync_end
sync_load_reason(enum rdb_keys_refusal refusal)
{
	switch (refusal) {
	case RDB_KEYS_TAKEN:
		return SYNC_END_NONE;
	case RDB_KEYS_NO_ROOM:
	case RDB_KEYS_NO_MEMORY:
		return SYNC_END_NO_MEMORY;
	case RDB_KEYS_OTHER_TYPE:
		return SYNC_END_OTHER_TYPE;
	case RDB_KEYS_BAD_VALUE:
		return SYNC_END_BAD_VALUE;
	case RDB_KEYS_OTHER_DATABASE:
		return SYNC_END_OTHER_DATABASE;
	case RDB_KEYS_FUNCTIONS:
		return SYNC_END_BAD_LIBRARY;
	case RDB_KEYS_BAD:
		break;
	}
	return SYNC_END_BAD_SNAPSHOT;
}

static enum sync_end
finish_loading(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	struct repl *repl = l->node;
	/* Valkey does not send its open slots again, so a copy without them is incomplete. */
	if (repl->slots != NULL && s->keys.open_slots.len > 0 &&
	    !cluster_words_send(l->mailboxes, l->self, 0, &s->keys.open_slots, 1))
		return SYNC_END_NO_MEMORY;
	uint64_t base_size = sync_file_end(l);
	repl->stream_db = s->keys.history.db > 0 ? s->keys.history.db : 0;
	repl->persist->load.empty += s->keys.empty;
	memcpy(repl->id, s->id, sizeof(repl->id));
	memset(repl->id2, '0', REPL_ID_LEN);
	repl->second_offset = 0;
	repl->lineage = (struct aof_lineage){0};
	repl->backlog = true;
	s->lacked_memory = false;
	atomic_fetch_add_explicit(&repl->loads, 1, memory_order_relaxed);
	rdb_keys_free(&s->keys);
	stream_restart(&repl->stream, s->offset);
	repl->persist->load.is_damaged = false;
	repl_set_damaged(repl, false); /* only a complete copy ends that */
	promise_load_data(l);
	if (base_size > 0)
		aof_adopt(l->persist, base_size);
	sync_set_state(s, SYNC_STREAMING);
	sync_introduce(l);
	s->began_at = s->offset;
	s->fresh_before_us = l->now_us;
	repl_change_mode(repl, SLOT_MODE_LINK_UP, SLOT_MODE_LOADING);
	dataset_stream(&repl->dataset, l->now_us);
	repl_show_dataset(repl);
	repl->link_error = NULL;
	repl_drop_replicas(repl);
	s->ack_again_until_us = l->now_us + REPL_ACK_US;
	/* A diskless primary waits for it (RULES.md "A replica and its primary"). */
	sync_acknowledge(l, s->offset);
	return SYNC_END_NONE;
}

static enum sync_end
take_keys(struct repl_lcore *l, struct span *in)
{
	struct primary_link *s = l->primary_link;
	/* Old keys are freed first, as many as this step can add: a node need not have room for
	 * both. */
	unsigned release = rdb_keys_expected(&s->keys, in->len) + 1;
	for (unsigned i = 0; i < l->node->lcores; i++)
		keyspace_release_some(server_keys(l->node->group->servers[i]), release);
	return sync_load_reason(rdb_load_read(l->persist, &s->keys, in));
}

static enum sync_end
load_direct(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	size_t room;
	while (!s->keys.done && reader_bytes(&s->reader).len > 0 && !rdb_load_pauses(l->persist) &&
	       (room = sync_file_room(l)) > 0) {
		struct span offered = reader_bytes(&s->reader);
		offered.len = offered.len < room ? offered.len : room;
		struct span left = offered;
		enum sync_end reason = take_keys(l, &left);
		if (reason != SYNC_END_NONE)
			return reason;
		size_t used = offered.len - left.len;
		sync_file_copy(l, (struct span){offered.at, used});
		s->payload_read += (int64_t)used;
		s->reader.from += used;
	}
	struct span in = reader_bytes(&s->reader);
	s->has_rest = in.len > 0 && !s->keys.done;
	if (!s->keys.done)
		return SYNC_END_NONE;
	if (s->by_mark) {
		if (in.len < REPL_ID_LEN)
			return SYNC_END_NONE;
		if (memcmp(in.at, s->mark, REPL_ID_LEN) != 0)
			return SYNC_END_WRONG_MARK;
		s->reader.from += REPL_ID_LEN;
	}
	return finish_loading(l);
}

static enum sync_end
load_from_file(struct repl_lcore *l)
{
	struct file_pieces *file = &l->node->persist->pieces;
	const struct file_piece *piece = file_pieces_next(file);
	if (piece == NULL)
		return SYNC_END_NONE;
	struct span in = file_pieces_rest(file);
	enum sync_end reason = piece->job.result < 0 ? SYNC_END_READ_FAILED
			       : piece->len == 0     ? SYNC_END_SHORT_SNAPSHOT
						     : take_keys(l, &in);
	file_pieces_used(file, in.len);
	if (reason != SYNC_END_NONE || !l->primary_link->keys.done)
		return reason;
	return finish_loading(l);
}

enum sync_end
sync_load(struct repl_lcore *l)
{
	struct primary_link *s = l->primary_link;
	enum sync_end reason = s->payload == PAYLOAD_AWAITED ? await_payload(l) : SYNC_END_NONE;
	if (reason != SYNC_END_NONE)
		return reason;
	if (s->payload == PAYLOAD_DIRECT)
		return load_direct(l);
	if (s->payload == PAYLOAD_IN_FILE) {
		file_pieces_rewind(&l->node->persist->pieces);
		replace_keys(l, PAYLOAD_FROM_FILE);
		s->keys.in_steps = !l->node->barrier->shares_cores;
	}
	return s->payload == PAYLOAD_FROM_FILE ? load_from_file(l) : SYNC_END_NONE;
}
