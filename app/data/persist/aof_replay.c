/* app/data/persist/aof_replay.c - applies a file's commands, and follows its position marks. */
#include "app/data/persist/aof_replay.h"

#include <stdio.h>

#include "app/data/persist/aof.h"
#include "app/data/persist/persist.h"
#include "app/db/exec/feed.h"

void
aof_replay_begin_file(struct persist_lcore *l, struct aof_replay *r, uint64_t offset)
{
	reader_free(&r->reader);
	r->reader = (struct reader){.server = l->server, .source = REPLAY_FILE, .offset = offset};
	r->db = 0;
	r->has_run = false;
	applier_begin(&r->applier, l->node->hooks->aof->replay, l->replication, &r->db);
	snprintf(r->applier.session.address, sizeof(r->applier.session.address), "aof");
}

enum aof_replay_status
aof_replay_add(struct aof_replay *r, struct span bytes)
{
	r->has_commands =
		reader_reserve(&r->reader, bytes.len) &&
		buffer_append(&r->reader.in, server_buffer_allocator(r->reader.server), bytes);
	return r->has_commands ? AOF_REPLAY_OK : AOF_REPLAY_NO_MEMORY;
}

/* Follows the position and the checksum through the items that have run. Returns false if the
 * scanner refuses one that the parser has taken. */
static bool
follow(struct persist_lcore *l, struct aof_replay *r, struct span ran)
{
	struct aof_scanner scanner = {0};
	uint64_t count = 0;
	for (; ran.len > 0; count++) {
		const uint8_t *at = ran.at;
		enum aof_item item = aof_scan(&scanner, &ran);
		if (item == AOF_BAD || item == AOF_MORE)
			return false;
		struct span bytes = {at, (size_t)(ran.at - at)};
		r->has_run |= item != AOF_ANNOTATION;
		if (r->rebuild.emit != NULL)
			aof_rebuild_follow(&r->rebuild, &r->position, item, bytes);
		else
			aof_position_follow(&r->position, item, bytes);
		aof_checksum_follow(&r->checksum, item, bytes);
	}
	rdb_load_delay(l, count);
	return true;
}

enum aof_replay_status
aof_replay_run(struct persist_lcore *l, struct aof_replay *r)
{
	struct feed *feed = server_feed(l->server);
	enum replay_status status = REPLAY_MORE;
	bool feeds = feed->on, is_framed = true;
	feed->on = false;
	while (is_framed && status == REPLAY_MORE && !rdb_load_pauses(l)) {
		struct span unused = reader_bytes(&r->reader);
		status = applier_run(&r->applier, &r->reader, 0);
		unused.len -= reader_bytes(&r->reader).len;
		is_framed = follow(l, r, unused);
	}
	feed->on = feeds;
	if (!is_framed)
		return AOF_REPLAY_MISFRAMED;
	r->has_commands = status == REPLAY_MORE;
	r->is_malformed = status == REPLAY_MALFORMED || status == REPLAY_TOO_LONG;
	if (status != REPLAY_FAILED)
		return status == REPLAY_NO_MEMORY ? AOF_REPLAY_NO_MEMORY : AOF_REPLAY_OK;
	return r->applier.last->command == NULL ? AOF_REPLAY_UNKNOWN : AOF_REPLAY_FAILED;
}
