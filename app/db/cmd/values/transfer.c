/* app/db/cmd/values/transfer.c - one command at a time is laid out as up to PIECES_MAX pieces, and
 * copied from them into whatever room there is. */
#include "app/db/cmd/values/transfer.h"

#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/values/rdb_value.h"
#include "app/db/store/blob.h"
#include "app/db/store/field_times.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/base/number.h"
#include "proto/rdb/dump.h"
#include "proto/resp/reply.h"

#define PIECES_MAX     6
#define TEXT_MAX       256u /* headers of one command, without its key and value */
#define ERROR_MAX      512u
#define ERROR_LINE_MAX 4096u
#define LENGTH_32_SIZE 5u /* of a string's length in an RDB: a mark and 4 bytes */
#define LENGTH_64_SIZE 9u

enum key_state : uint8_t {
	KEY_WAITS,
	KEY_SENT,
	KEY_OFFERED,  /* sent in the first of two formats (rule "Second format") */
	KEY_DECLINED, /* refused in that format; waits for the second pass */
	KEY_ACKNOWLEDGED,
	KEY_OVER, /* absent, refused by the target, or settled */
};

enum stage { STAGE_AUTH, STAGE_SELECT, STAGE_KEYS, STAGE_END };

struct transfer {
	struct server *server;
	struct transfer_order order;
	struct watch *watches; /* of the keys that were found */
	uint32_t found;
	uint32_t source_db;
	/* sending */
	enum stage stage; /* of the command that is laid out next */
	int64_t db;
	uint32_t next_key; /* to be laid out */
	uint32_t declined; /* keys that are KEY_DECLINED */
	bool second_pass;
	struct span pieces[PIECES_MAX];
	unsigned piece_count, piece;
	size_t piece_sent;
	char text[TEXT_MAX];
	size_t text_len;
	struct blob *blob; /* of the value that is being sent; NULL: it is in payload */
	unsigned summed;   /* the piece whose bytes go into crc; PIECES_MAX: none */
	uint64_t crc;
	uint8_t *footer; /* in text: waits for crc */
	/* answers */
	struct reply_reader reader;
	bool wants_auth, wants_select; /* their answers are still to come */
	bool heard;
	uint32_t answered_key; /* the first whose answer has not come */
	uint32_t settled_key;  /* the first that may have to be deleted */
	bool refused, no_memory;
	size_t error_len;
	char error[ERROR_MAX];
	size_t size; /* of this allocation */
	uint8_t *payload, *scratch;
	enum key_state states[]; /* order.count; then payload and scratch */
};

/* ---- creating and freeing ---- */

/* A key is deleted here only after its target has acknowledged it (rule "Delete after the ACK"). */
static void
set_key(struct transfer *t, uint32_t key, enum key_state state)
{
	static const uint8_t next[] = {
		[KEY_WAITS] = 1u << KEY_SENT | 1u << KEY_OFFERED | 1u << KEY_OVER,
		/* A key waits again if the connection broke before any answer. */
		[KEY_SENT] = 1u << KEY_WAITS | 1u << KEY_ACKNOWLEDGED | 1u << KEY_OVER,
		[KEY_OFFERED] = 1u << KEY_WAITS | 1u << KEY_ACKNOWLEDGED | 1u << KEY_DECLINED |
				1u << KEY_OVER,
		[KEY_DECLINED] = 1u << KEY_WAITS,
		[KEY_ACKNOWLEDGED] = 1u << KEY_OVER,
		[KEY_OVER] = 0,
	};
	ASSERT((next[t->states[key]] >> state & 1) != 0);
	t->states[key] = state;
}

static bool
is_unanswered(const struct transfer *t, uint32_t key)
{
	return t->states[key] == KEY_SENT || t->states[key] == KEY_OFFERED;
}

/* Finds the keys that exist here, and marks them as moving. Returns false without memory. */
static bool
find_keys(struct transfer *t)
{
	struct server *server = t->server;
	bool fine = true;
	for (uint32_t i = 0; i < t->order.count && fine; i++) {
		struct key key;
		keyspace_key(server->keys, t->order.keys[i], &key);
		bool here = keyspace_find(server->keys, &key, server->unix_ms) != NULL;
		t->found += here;
		if (here)
			fine = watch_add(server, &t->watches, &key);
		else
			set_key(t, i, KEY_OVER);
	}
	for (const struct watch *w = t->watches; w != NULL; w = w->next)
		atomic_fetch_add(&w->key->transfers, 1);
	atomic_fetch_add(&server->group->transfers, 1);
	return fine;
}

struct transfer *
transfer_create(struct server *server, const struct transfer_order *order)
{
	struct allocator *a = server->allocator;
	size_t payload_size = rdb_dump_string_size_max(TRANSFER_WHOLE_MAX);
	size_t size = sizeof(struct transfer) + order->count + payload_size + TRANSFER_WHOLE_MAX;
	struct transfer *t = a->alloc(a, size);
	if (t == NULL)
		return NULL;
	*t = (struct transfer){.server = server,
			       .order = *order,
			       .source_db = keyspace_selected(server->keys),
			       .size = size};
	memset(t->states, KEY_WAITS, order->count);
	t->payload = t->states + order->count;
	t->scratch = t->payload + payload_size;
	if (!find_keys(t)) {
		transfer_free(t);
		return NULL;
	}
	transfer_begin(t, TRANSFER_DB_UNKNOWN);
	return t;
}

static void
release_blob(struct transfer *t)
{
	if (t->blob != NULL)
		blob_release(t->server->data, t->blob);
	t->blob = NULL;
}

void
transfer_free(struct transfer *t)
{
	struct server *server = t->server;
	release_blob(t);
	for (const struct watch *w = t->watches; w != NULL; w = w->next)
		atomic_fetch_sub(&w->key->transfers, 1);
	watches_release(server, t->watches);
	atomic_fetch_sub(&server->group->transfers, 1);
	atomic_fetch_add(&server->group->transfers_ended, 1);
	server->allocator->release(server->allocator, t, t->size);
}

const struct transfer_order *
transfer_order(const struct transfer *t)
{
	return &t->order;
}

uint32_t
transfer_found(const struct transfer *t)
{
	return t->found;
}

/* The stages follow in order, and start again with each connection. The second pass repeats
 * STAGE_KEYS. */
static void
set_stage(struct transfer *t, enum stage stage)
{
	ASSERT(stage == STAGE_AUTH || stage == t->stage + 1 ||
	       (stage == STAGE_KEYS && t->second_pass));
	t->stage = stage;
}

void
transfer_begin(struct transfer *t, int64_t db)
{
	release_blob(t);
	t->db = db;
	set_stage(t, STAGE_AUTH);
	t->wants_auth = t->order.password.at != NULL;
	t->wants_select = db != t->order.db;
	t->piece = t->piece_count = 0;
	t->piece_sent = 0;
	t->heard = false;
	memset(&t->reader, 0, sizeof(t->reader));
	t->next_key = t->answered_key;
	for (uint32_t i = t->answered_key; i < t->order.count; i++)
		if (is_unanswered(t, i))
			set_key(t, i, KEY_WAITS);
}

/* ---- laying out a command ---- */

static void
add_piece(struct transfer *t, struct span bytes)
{
	ASSERT(t->piece_count < PIECES_MAX);
	t->pieces[t->piece_count++] = bytes;
}

static void
add_text(struct transfer *t, struct span bytes)
{
	ASSERT(t->text_len + bytes.len <= TEXT_MAX);
	memcpy(t->text + t->text_len, bytes.at, bytes.len);
	t->text_len += bytes.len;
}

/* Appends a RESP header such as "$5\r\n" or "*3\r\n". */
static void
add_header(struct transfer *t, char mark, uint64_t value)
{
	char line[NUMBER_SIZE_MAX + 3] = {mark};
	size_t len = 1 + number_format_unsigned(value, line + 1);
	line[len++] = '\r';
	line[len++] = '\n';
	add_text(t, (struct span){(const uint8_t *)line, len});
}

static void
add_word(struct transfer *t, struct span word)
{
	add_header(t, '$', word.len);
	add_text(t, word);
	add_text(t, SPAN("\r\n"));
}

static void
add_number(struct transfer *t, int64_t value)
{
	char digits[NUMBER_SIZE_MAX];
	add_word(t, (struct span){(const uint8_t *)digits, number_format(value, digits)});
}

/* Adds the text written since from as the next piece. */
static size_t
close_text(struct transfer *t, size_t from)
{
	add_piece(t, (struct span){(const uint8_t *)t->text + from, t->text_len - from});
	return t->text_len;
}

static void
lay_out_begin(struct transfer *t)
{
	t->piece = t->piece_count = 0;
	t->piece_sent = 0;
	t->text_len = 0;
	t->summed = PIECES_MAX;
	t->footer = NULL;
}

static void
lay_out_auth(struct transfer *t)
{
	bool with_user = t->order.user.at != NULL;
	size_t from;
	lay_out_begin(t);
	add_header(t, '*', with_user ? 3 : 2);
	add_word(t, SPAN("AUTH"));
	if (with_user) {
		add_header(t, '$', t->order.user.len);
		from = close_text(t, 0);
		add_piece(t, t->order.user);
		add_text(t, SPAN("\r\n"));
		add_header(t, '$', t->order.password.len);
		from = close_text(t, from);
	} else {
		add_header(t, '$', t->order.password.len);
		from = close_text(t, 0);
	}
	add_piece(t, t->order.password);
	add_text(t, SPAN("\r\n"));
	close_text(t, from);
}

static void
lay_out_select(struct transfer *t)
{
	lay_out_begin(t);
	add_header(t, '*', 2);
	add_word(t, SPAN("SELECT"));
	add_number(t, t->order.db);
	close_text(t, 0);
}

/* Writes the type and length that precede a long string in its payload (proto/rdb/dump.h). */
static size_t
frame_head(struct transfer *t, uint64_t len, uint8_t at[1 + LENGTH_64_SIZE])
{
	size_t n = 1;
	at[0] = RDB_TYPE_STRING;
	if (len <= UINT32_MAX) {
		at[n] = RDB_LEN_32;
		store_be32(at + n + 1, (uint32_t)len);
		n += LENGTH_32_SIZE;
	} else {
		at[n] = RDB_LEN_64;
		store_be64(at + n + 1, len);
		n += LENGTH_64_SIZE;
	}
	t->crc = crc64(0, at, n);
	return n;
}

static size_t
lay_out_long(struct transfer *t, struct blob *blob, size_t from)
{
	uint8_t head[1 + LENGTH_64_SIZE];
	size_t n = frame_head(t, blob->len, head);
	add_header(t, '$', n + blob->len + RDB_DUMP_FOOTER_SIZE);
	add_text(t, (struct span){head, n});
	from = close_text(t, from);
	t->blob = blob_ref(blob);
	t->summed = t->piece_count;
	add_piece(t, (struct span){blob->bytes, blob->len});
	t->footer = (uint8_t *)t->text + from;
	add_text(t, SPAN("0123456789")); /* the footer's place */
	static_assert(RDB_DUMP_FOOTER_SIZE == 10, "version and checksum");
	return from;
}

static size_t
lay_out_payload(struct transfer *t, struct span payload, size_t from)
{
	add_header(t, '$', payload.len);
	from = close_text(t, from);
	add_piece(t, payload);
	return from;
}

static size_t
lay_out_whole(struct transfer *t, const struct entry *e, size_t from)
{
	size_t packed_max = server_config(t->server)->rdb_compression ? TRANSFER_WHOLE_MAX : 0;
	size_t len = rdb_dump_string(entry_value(e), t->payload, t->scratch, packed_max);
	return lay_out_payload(t, (struct span){t->payload, len}, from);
}

/* Returns the key's TTL in ms, at least 1, or 0 if it does not expire. */
static int64_t
time_left(const struct transfer *t, const struct entry *e)
{
	uint64_t at = entry_expire_ms(e), now = t->server->wall_ms;
	if (at == 0)
		return 0;
	return at > now ? (int64_t)(at - now) : 1;
}

static void
lay_out_restore(struct transfer *t, struct span name, const struct entry *e)
{
	struct blob *blob = entry_blob(e);
	size_t from;
	lay_out_begin(t);
	add_header(t, '*', t->order.replace ? 5 : 4);
	add_word(t, t->server->group->sharded ? SPAN("RESTORE-ASKING") : SPAN("RESTORE"));
	add_header(t, '$', name.len);
	from = close_text(t, 0);
	add_piece(t, name);
	add_text(t, SPAN("\r\n"));
	add_number(t, time_left(t, e));
	if (t->blob != NULL)
		from = lay_out_payload(t, (struct span){t->blob->bytes, t->blob->len}, from);
	else if (blob != NULL && blob->len > TRANSFER_WHOLE_MAX)
		from = lay_out_long(t, blob, from);
	else
		from = lay_out_whole(t, e, from);
	add_text(t, SPAN("\r\n"));
	if (t->order.replace)
		add_word(t, SPAN("REPLACE"));
	close_text(t, from);
}

static enum rdb_version
payload_version(const struct transfer *t, const struct entry *e)
{
	enum rdb_version first = rdb_payload_version(e, t->server);
	if (!t->second_pass)
		return first;
	return first == RDB_VERSION_VALKEY ? RDB_VERSION_FIELD_TTLS : RDB_VERSION_VALKEY;
}

/* Prepares the command for the next key that still exists. Returns false if there is none, or if
 * its slot is busy. */
static bool
lay_out_key(struct transfer *t)
{
	struct server *server = t->server;
	for (; t->next_key < t->order.count; t->next_key++) {
		struct key key;
		if (t->states[t->next_key] != KEY_WAITS)
			continue;
		keyspace_key(server->keys, t->order.keys[t->next_key], &key);
		if (!server_lock(server, key.slot))
			return false;
		keyspace_select(server->keys, t->source_db);
		const struct entry *e = keyspace_find(server->keys, &key, server->unix_ms);
		release_blob(t);
		if (e != NULL && e->type != VALUE_STRING) {
			t->blob = rdb_value_dump(server->data, e, &server->rules,
						 payload_version(t, e));
			t->no_memory |= t->blob == NULL;
		}
		bool sent = e != NULL && (e->type == VALUE_STRING || t->blob != NULL);
		bool offered = sent && !t->second_pass && hash_has_times(entry_collection(e));
		set_key(t, t->next_key, offered ? KEY_OFFERED : sent ? KEY_SENT : KEY_OVER);
		if (!sent)
			continue;
		lay_out_restore(t, t->order.keys[t->next_key++], e);
		return true;
	}
	return false;
}

/* See rule "Greeting first". */
static bool
awaits_greeting(const struct transfer *t)
{
	return t->stage == STAGE_KEYS && (t->wants_auth || t->wants_select);
}

static bool
lay_out(struct transfer *t)
{
	switch (t->stage) {
	case STAGE_AUTH:
		set_stage(t, STAGE_SELECT);
		if (t->order.password.at == NULL)
			return lay_out(t);
		lay_out_auth(t);
		return true;
	case STAGE_SELECT:
		set_stage(t, STAGE_KEYS);
		if (t->db == t->order.db)
			return lay_out(t);
		lay_out_select(t);
		return true;
	case STAGE_KEYS:
		if (awaits_greeting(t))
			return false;
		if (lay_out_key(t))
			return true;
		if (t->next_key == t->order.count)
			set_stage(t, STAGE_END);
		return false;
	case STAGE_END:
		return false;
	}
	return false;
}

/* ---- sending ---- */

static void
write_footer(struct transfer *t)
{
	ASSERT(t->footer != NULL);
	rdb_footer(t->footer, RDB_VERSION_WRITTEN, t->crc);
	t->footer = NULL;
	release_blob(t);
}

static size_t
write_piece(struct transfer *t, uint8_t *at, size_t room)
{
	struct span piece = t->pieces[t->piece];
	size_t left = piece.len - t->piece_sent, n = left < room ? left : room;
	if (n > 0)
		memcpy(at, piece.at + t->piece_sent, n);
	if (t->piece == t->summed)
		t->crc = crc64(t->crc, at, n);
	t->piece_sent += n;
	if (n == left) {
		if (t->piece == t->summed)
			write_footer(t);
		t->piece++;
		t->piece_sent = 0;
	}
	return n;
}

size_t
transfer_write(struct transfer *t, uint8_t *at, size_t room)
{
	size_t used = 0;
	while (used < room) {
		if (t->piece == t->piece_count && !lay_out(t))
			break;
		used += write_piece(t, at + used, room - used);
	}
	return used;
}

bool
transfer_is_sent(const struct transfer *t)
{
	return (t->stage == STAGE_END || awaits_greeting(t)) && t->piece == t->piece_count;
}

/* ---- answers ---- */

/* Moves answered_key past the keys that expect no answer. */
static void
find_unanswered(struct transfer *t)
{
	while (t->answered_key < t->next_key && !is_unanswered(t, t->answered_key))
		t->answered_key++;
}

/* Keeps the text of the target's first error, for our reply. */
static void
keep_error(struct transfer *t, struct span text)
{
	size_t room = sizeof(t->error) - t->error_len;
	size_t n = text.len < room ? text.len : room;
	memcpy(t->error + t->error_len, text.at, n);
	t->error_len += n;
}

static void
keep_unsent_keys(struct transfer *t)
{
	for (; t->next_key < t->order.count; t->next_key++)
		if (t->states[t->next_key] == KEY_WAITS)
			set_key(t, t->next_key, KEY_OVER);
	if (t->stage == STAGE_KEYS)
		set_stage(t, STAGE_END);
}

/* Handles a complete answer. Returns false if none was expected. */
static bool
on_answer(struct transfer *t, bool error)
{
	if (t->wants_auth || t->wants_select) {
		t->refused |= error;
		if (error)
			keep_unsent_keys(t);
		if (t->wants_auth)
			t->wants_auth = false;
		else
			t->wants_select = false;
		return true;
	}
	find_unanswered(t);
	bool expected = t->answered_key < t->next_key;
	if (expected && error && t->states[t->answered_key] == KEY_OFFERED) {
		set_key(t, t->answered_key++, KEY_DECLINED);
		t->declined++;
		t->error_len = t->refused ? t->error_len : 0;
		return true;
	}
	t->refused |= error;
	if (!expected)
		return false;
	set_key(t, t->answered_key++, error ? KEY_OVER : KEY_ACKNOWLEDGED);
	return true;
}

bool
transfer_read(struct transfer *t, struct span in)
{
	static const struct reply_limits limits = {
		.bulk_max = 0, .line_max = ERROR_LINE_MAX, .count_max = 0};
	struct reply_token token;
	enum reply_status status;
	t->heard |= in.len > 0;
	while ((status = reply_next(&t->reader, &limits, &in, &token)) == REPLY_TOKEN) {
		bool error = token.kind == REPLY_ERROR;
		if (!error && token.kind != REPLY_SIMPLE)
			return false; /* only +OK acknowledges (rule "Delete after the ACK") */
		if (error && !t->refused)
			keep_error(t, token.text);
		if (token.done && !on_answer(t, error))
			return false;
	}
	return status == REPLY_MORE;
}

static bool
pass_is_answered(const struct transfer *t)
{
	uint32_t key = t->answered_key;
	while (key < t->next_key && !is_unanswered(t, key))
		key++;
	return transfer_is_sent(t) && !t->wants_auth && !t->wants_select && key == t->next_key;
}

bool
transfer_is_answered(const struct transfer *t)
{
	return t->declined == 0 && pass_is_answered(t);
}

bool
transfer_has_answers(const struct transfer *t)
{
	return t->heard;
}

enum transfer_end
transfer_result(const struct transfer *t)
{
	if (t->no_memory && !t->refused)
		return TRANSFER_NO_MEMORY;
	return t->refused ? TRANSFER_TARGET_REFUSED : TRANSFER_MOVED;
}

/* ---- afterwards ---- */

/* Returns false if the key's slot is busy. */
static bool
delete_key(struct transfer *t, struct span name)
{
	struct server *server = t->server;
	struct key key;
	keyspace_key(server->keys, name, &key);
	if (!server_lock(server, key.slot))
		return false;
	keyspace_select(server->keys, t->source_db);
	pubsub_catch_up(server);
	if (keyspace_delete(server->keys, &key, server->unix_ms)) {
		feed_delete(server, name);
		notify_key(server, NOTIFY_GENERIC, "del", name);
	}
	return true;
}

static void
begin_second_pass(struct transfer *t)
{
	for (uint32_t i = 0; i < t->order.count; i++)
		if (t->states[i] == KEY_DECLINED)
			set_key(t, i, KEY_WAITS);
	t->declined = t->next_key = t->answered_key = t->settled_key = 0;
	t->second_pass = true;
	set_stage(t, STAGE_KEYS);
}

bool
transfer_settle(struct transfer *t, unsigned max)
{
	unsigned deleted = 0;
	for (; t->settled_key < t->answered_key; t->settled_key++) {
		if (t->states[t->settled_key] != KEY_ACKNOWLEDGED)
			continue;
		if (deleted == max ||
		    (!t->order.copy && !delete_key(t, t->order.keys[t->settled_key])))
			return false;
		set_key(t, t->settled_key, KEY_OVER);
		deleted++;
	}
	if (t->declined > 0 && pass_is_answered(t))
		begin_second_pass(t);
	return true;
}

void
transfer_reply(const struct transfer *t, enum transfer_end end, struct resp_writer *w)
{
	/* As in Redis, an error from the target takes precedence over later failures. */
	if (t->refused && end != TRANSFER_ROLE_CHANGED)
		end = TRANSFER_TARGET_REFUSED;
	switch (end) {
	case TRANSFER_MOVED:
		resp_simple(w, "OK");
		break;
	case TRANSFER_TARGET_REFUSED:
		resp_errorf(w, "ERR Target instance replied with error: %.*s", (int)t->error_len,
			    t->error);
		break;
	case TRANSFER_NOT_CONNECTED:
		resp_error(w, "IOERR error or timeout connecting to the client");
		break;
	case TRANSFER_NOT_WRITTEN:
		resp_error(w, "IOERR error or timeout writing to target instance");
		break;
	case TRANSFER_NOT_ANSWERED:
		resp_error(w, "IOERR error or timeout reading to target instance");
		break;
	case TRANSFER_NO_MEMORY:
		reply_out_of_memory(w);
		break;
	case TRANSFER_CANNOT_WAIT:
		resp_error(w, "ERR MIGRATE cannot run inside a transaction or script with "
			      "appendfsync always or sync-replication");
		break;
	case TRANSFER_ROLE_CHANGED:
	case TRANSFER_END_COUNT:
		resp_error(w, "UNBLOCKED force unblock from blocking operation, instance state "
			      "changed (master -> replica?)");
		break;
	}
}

void
transfer_finish(struct transfer *t, enum transfer_end end, struct resp_writer *w)
{
	struct resp_writer bin = {.sink = &call_nowhere, .protocol = 2};
	struct resp_writer *to = w != NULL ? w : &bin;
	transfer_reply(t, end, to);
	if (end != TRANSFER_MOVED || t->refused)
		server_note_failure(t->server, "migrate", to->error);
}
