/* app/db/exec/feed.c - commands and their effects as RESP arrays.
 *
 * Effects are derived from the key after the command has run: DEL if it is gone, PEXPIREAT or
 * PERSIST if its expiry changed, SET with the expiry for a string. So a handler cannot forget an
 * option.
 */
#include "app/db/exec/feed.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "app/db/exec/wrapper.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/copy.h"
#include "proto/base/number.h"

#define FEED_MIN    4096u
#define FEED_KEPT   ((size_t)256 * 1024) /* a larger buffer is given back when it is empty */
#define FED_MULTI   "*1\r\n$5\r\nMULTI\r\n"
#define FED_EXEC    "*1\r\n$4\r\nEXEC\r\n"
#define HEADER_SIZE (NUMBER_SIZE_MAX + 3)
#define SELECT_SIZE ((size_t)32) /* at most */

/* Borrowed memory is cold, so it is prefetched so many bytes ahead of the commands. */
#define PREFETCH_AHEAD ((size_t)8192)

/* ---- bytes ---- */

void
feed_borrow(struct feed *f, uint8_t *at, size_t size)
{
	if (f->len > 0 || size == 0)
		return;
	f->at = at;
	f->size = size < f->buffer_size ? size : f->buffer_size;
}

void
feed_give_back(void *feed)
{
	struct feed *f = feed;
	if (f->len > 0 && f->at != f->buffer)
		memcpy(f->buffer, f->at, f->len);
	f->at = f->buffer;
	f->size = f->buffer_size;
}

static bool
resize(struct server *server, size_t size)
{
	struct feed *f = &server->feed;
	struct allocator *a = server->allocator;
	enum overdraw before = allocator_allow(a, OVERDRAW_ALL);
	uint8_t *larger = a->resize(a, f->at, f->size, size);
	allocator_allow(a, before);
	if (larger == NULL)
		return false;
	f->at = f->buffer = larger;
	f->size = f->buffer_size = size;
	return true;
}

static NOINLINE bool
grow(struct server *server, size_t least)
{
	struct feed *f = &server->feed;
	feed_give_back(f);
	if (least <= f->size)
		return true;
	size_t doubled = f->size > 0 ? f->size * 2 : FEED_MIN;
	if ((doubled > least && resize(server, doubled)) || resize(server, least))
		return true;
	f->failed = true;
	return false;
}

/* Also leaves room for a SELECT before those bytes and one after them, which must not fail. */
static ALWAYS_INLINE bool
reserve(struct server *server, size_t more)
{
	size_t least = server->feed.len + more + 2 * SELECT_SIZE;
	return least <= server->feed.size || grow(server, least);
}

/* Counts bytes that have been written behind the others. */
static ALWAYS_INLINE void
advance(struct feed *f, size_t len)
{
	if (f->at != f->buffer && len <= PREFETCH_AHEAD)
		for (size_t i = 0; i < len; i += CACHE_LINE)
			prefetch_line_for_later(f->at + f->len + PREFETCH_AHEAD + i);
	f->len += len;
}

static ALWAYS_INLINE void
put(struct feed *f, const void *bytes, size_t len)
{
	memcpy(f->at + f->len, bytes, len);
	advance(f, len);
}

/* Returns the end of the header. */
static ALWAYS_INLINE uint8_t *
write_header(uint8_t *at, char mark, size_t value)
{
	*at++ = (uint8_t)mark;
	if (value >= 100) {
		at += number_format_unsigned(value, (char *)at);
	} else {
		if (value >= 10)
			*at++ = (uint8_t)('0' + value / 10);
		*at++ = (uint8_t)('0' + value % 10);
	}
	at[0] = '\r';
	at[1] = '\n';
	return at + 2;
}

static ALWAYS_INLINE void
put_header(struct feed *f, char mark, size_t value)
{
	f->len = (size_t)(write_header(f->at + f->len, mark, value) - f->at);
}

static size_t
size_of(const struct span *argv, uint32_t argc)
{
	size_t size = 0;
	for (uint32_t i = 0; i < argc; i++)
		size += argv[i].len + HEADER_SIZE + 2;
	return size;
}

static void
put_words(struct feed *f, const struct span *argv, uint32_t argc)
{
	uint8_t *at = f->at + f->len;
	for (uint32_t i = 0; i < argc; i++) {
		struct span word = argv[i];
		at = write_header(at, '$', word.len);
		copy_short(at, word.at, word.len);
		at += word.len;
		*at++ = '\r';
		*at++ = '\n';
	}
	advance(f, (size_t)(at - f->at) - f->len);
}

static NOINLINE void
put_select(struct feed *f, uint32_t db)
{
	char text[NUMBER_SIZE_MAX];
	struct span number = {(const uint8_t *)text, number_format_unsigned(db, text)};
	put(f, FED_SELECT, sizeof(FED_SELECT) - 1);
	put_words(f, &number, 1);
	f->db = db;
}

/* Prepares the feed for so many bytes in the selected database. Returns false if the feed is off,
 * or if there is no memory. */
static ALWAYS_INLINE bool
prepare(struct server *server, size_t size)
{
	struct feed *f = &server->feed;
	if (!f->on || !reserve(server, size))
		return false;
	if (f->db != keyspace_selected(server->keys))
		put_select(f, keyspace_selected(server->keys));
	return true;
}

/* The servers' bytes alternate in the stream, so each server's part ends in database 0. */
static void
return_to_first_database(struct server *server)
{
	if (server->feed.db != 0 && server->group->count > 1)
		put_select(&server->feed, 0);
}

void
feed_command(struct server *server, const struct span *argv, uint32_t argc)
{
	struct feed *f = &server->feed;
	if (!prepare(server, HEADER_SIZE + size_of(argv, argc)))
		return;
	f->commands++;
	put_header(f, '*', argc);
	put_words(f, argv, argc);
}

void
feed_joined(struct server *server, const struct span *head, uint32_t head_count,
	    const struct span *tail, uint32_t tail_count)
{
	struct feed *f = &server->feed;
	size_t size = size_of(head, head_count) + size_of(tail, tail_count);
	f->by_handler = true;
	if (!prepare(server, HEADER_SIZE + size))
		return;
	f->commands++;
	put_header(f, '*', head_count + tail_count);
	put_words(f, head, head_count);
	put_words(f, tail, tail_count);
}

/* ---- a command word by word ---- */

struct feed_words
feed_words_begin(struct server *server, const struct span *argv, uint32_t argc)
{
	struct feed_words words = {
		.before = server->feed.len, .db = server->feed.db, .first = argc};
	prepare(server, 0);
	words.at = server->feed.len;
	server->feed.by_handler = true;
	for (uint32_t i = 0; i < argc; i++)
		feed_words_add(server, &words, argv[i]);
	return words;
}

void
feed_words_add(struct server *server, struct feed_words *words, struct span word)
{
	struct feed *f = &server->feed;
	if (f->on && reserve(server, size_of(&word, 1))) {
		put_words(f, &word, 1);
		words->count++;
	}
}

/* The number of words is known only now, so the header is inserted in front of them. */
void
feed_words_end(struct server *server, const struct feed_words *words)
{
	struct feed *f = &server->feed;
	size_t size = f->len - words->at;
	if (words->count <= words->first || !reserve(server, HEADER_SIZE)) {
		f->len = words->before;
		f->db = words->db;
		return;
	}
	f->commands++;
	put_header(f, '*', words->count);
	size_t header_len = f->len - words->at - size;
	uint8_t header[HEADER_SIZE];
	memcpy(header, f->at + f->len - header_len, header_len);
	memmove(f->at + words->at + header_len, f->at + words->at, size);
	memcpy(f->at + words->at, header, header_len);
}

void
feed_instead(struct server *server, const struct span *argv, uint32_t argc)
{
	server->feed.by_handler = true;
	feed_command(server, argv, argc);
}

void
feed_unlink(struct server *server, struct span key, bool is_lazy)
{
	struct span argv[2] = {is_lazy ? SPAN("UNLINK") : SPAN("DEL"), key};
	feed_command(server, argv, 2);
}

void
feed_delete(struct server *server, struct span key)
{
	feed_unlink(server, key, server->config.lazy_server_del);
}

/* ---- transactions ---- */

/* Feeds MULTI or EXEC, which belong to no database. */
static void
feed_bracket(struct server *server, struct span command)
{
	struct feed *f = &server->feed;
	if (!f->on || !reserve(server, command.len))
		return;
	f->commands++;
	put(f, command.at, command.len);
}

unsigned
feed_kinds_lacked(const struct server_group *group)
{
	unsigned kinds = 0;
	for (unsigned kind = 0; kind < NEWER_KINDS; kind++)
		if (atomic_load_explicit(&group->replicas_lacking[kind], memory_order_relaxed) != 0)
			kinds |= 1u << kind;
	return kinds;
}

struct feed_mark
feed_begin(struct server *server)
{
	struct feed *f = &server->feed;
	bool outer = f->nested++ == 0;
	if (outer) {
		return_to_first_database(server);
		f->wrapped = (uint8_t)feed_kinds_lacked(server->group);
		f->enclosed = 0;
	}
	struct feed_mark mark = {.len = f->len, .db = f->db, .commands = f->commands};
	f->begun = outer ? f->len : f->begun;
	if (outer && prepare(server, sizeof(FED_MULTI))) {
		f->commands++;
		put(f, FED_MULTI, sizeof(FED_MULTI) - 1);
	}
	mark.inside = f->len;
	mark.db_inside = f->db;
	return mark;
}

void
feed_end(struct server *server, struct feed_mark mark)
{
	struct feed *f = &server->feed;
	const size_t multi_len = sizeof(FED_MULTI) - 1;
	if (mark.unused || --f->nested > 0)
		return;
	if (mark.inside == mark.len) /* the feed was off, or had no memory */
		return;
	uint64_t inside = f->commands - mark.commands - 1;
	if (inside > 1) {
		feed_bracket(server, SPAN(FED_EXEC));
		f->unmarked |= f->enclosed;
	} else if (inside == 1) {
		memmove(f->at + mark.inside - multi_len, f->at + mark.inside, f->len - mark.inside);
		f->len -= multi_len;
		f->commands--;
	} else {
		f->len = mark.len;
		f->db = mark.db;
	}
}

void
feed_drop(struct server *server, struct feed_mark mark)
{
	struct feed *f = &server->feed;
	f->len = mark.inside; /* a MULTI stays, for feed_end() */
	f->db = mark.db_inside;
	f->commands = mark.commands + (mark.inside != mark.len);
}

static bool
wraps(const struct feed *f, enum newer_kind kind)
{
	return f->nested > 0 && (f->wrapped & 1u << kind) != 0;
}

uint32_t
feed_words_max(const struct server *server, enum newer_kind kind)
{
	return wraps(&server->feed, kind) ? WRAPPED_ARGS_MAX : UINT32_MAX;
}

/* The wrapper is written behind the last command, and then moved in front of it. */
static void
wrap(struct server *server, const struct feed_words *words, struct span key)
{
	struct feed *f = &server->feed;
	const struct span head[] = {SPAN("EVAL"), SPAN(WRAPPER_SCRIPT), SPAN("1"), key};
	static_assert(countof(head) == WRAPPER_ARGS - 1, "the header follows");
	char count[NUMBER_SIZE_MAX];
	size_t end = f->len;
	if (!reserve(server, 2 * (size_of(head, WRAPPER_ARGS - 1) + 2 * (size_t)HEADER_SIZE)))
		return;
	put_header(f, '*', WRAPPER_ARGS + words->count);
	put_words(f, head, WRAPPER_ARGS - 1);
	put_header(f, '$', strlen("*") + number_format_unsigned(words->count, count));
	size_t size = f->len - end;
	memmove(f->at + words->at + size, f->at + words->at, f->len - words->at);
	memcpy(f->at + words->at, f->at + f->len, size);
}

void
feed_words_end_newer(struct server *server, const struct feed_words *words, enum newer_kind kind,
		     struct span key)
{
	struct feed *f = &server->feed;
	uint64_t before = f->commands;
	DASSERT(words->count <= feed_words_max(server, kind));
	feed_words_end(server, words);
	if (f->commands == before)
		return;
	if (wraps(f, kind))
		wrap(server, words, key);
	else
		f->enclosed |= (uint8_t)(1u << kind);
}

/* ---- effects ---- */

static void
feed_time(struct server *server, struct span key, uint64_t expire_ms)
{
	char text[NUMBER_SIZE_MAX];
	struct span at = {(const uint8_t *)text, number_format_unsigned(expire_ms, text)};
	struct span argv[3] = {SPAN("PEXPIREAT"), key, at};
	if (expire_ms == 0)
		argv[0] = SPAN("PERSIST");
	feed_command(server, argv, expire_ms == 0 ? 2 : 3);
}

static void
feed_string(struct server *server, struct span key, const struct entry *e)
{
	char text[NUMBER_SIZE_MAX];
	uint64_t expire_ms = entry_expire_ms(e);
	ASSERT(e->type == VALUE_STRING);
	struct span at = {(const uint8_t *)text, number_format_unsigned(expire_ms, text)};
	struct span argv[5] = {SPAN("SET"), key, entry_value(e), SPAN("PXAT"), at};
	feed_command(server, argv, expire_ms == 0 ? 3 : 5);
}

static void
feed_unchanged(struct server *server, const struct call *call)
{
	if (call->plain_size == 0) {
		feed_command(server, call->argv, call->argc);
	} else if (prepare(server, call->plain_size)) {
		struct span last = call->argv[call->argc - 1];
		server->feed.commands++;
		put(&server->feed, last.at + last.len + 2 - call->plain_size, call->plain_size);
	}
}

void
feed_call(struct server *server, const struct call *call)
{
	enum command_effect effect = call->command->effect;
	bool by_key = effect == EFFECT_TIME || effect == EFFECT_STRING ||
		      (effect == EFFECT_SET && call->argc > 3);
	if (!server->feed.on || effect == EFFECT_LATER)
		return;
	if (!by_key) {
		feed_unchanged(server, call);
		return;
	}
	struct span key = call->argv[call->command->first_key];
	/* A key that was found expired has been fed as deleted by the
	 * keyspace, and a second DEL is harmless. */
	const struct entry *e = keyspace_find(server->keys, &call->key, 0);
	if (e == NULL)
		feed_delete(server, key);
	else if (effect == EFFECT_TIME)
		feed_time(server, key, entry_expire_ms(e));
	else
		feed_string(server, key, e);
}

struct span
feed_take(struct server *server)
{
	struct feed *f = &server->feed;
	if (f->nested == 0)
		return_to_first_database(server);
	size_t from = f->taken, end = f->nested > 0 ? f->begun : f->len;
	f->appended += end - from;
	/* An open transaction must not move, because its start is kept as an offset. */
	f->taken = f->nested > 0 ? end : 0;
	f->len = f->nested > 0 ? f->len : 0;
	return end > from ? (struct span){f->at + from, end - from} : (struct span){NULL, 0};
}

void
feed_shrink(struct server *server)
{
	struct feed *f = &server->feed;
	if (f->len > 0 || f->buffer_size <= FEED_KEPT)
		return;
	server->allocator->release(server->allocator, f->buffer, f->buffer_size);
	f->at = f->buffer = NULL;
	f->size = f->buffer_size = 0;
}

void
feed_free(struct server *server)
{
	server->allocator->release(server->allocator, server->feed.buffer,
				   server->feed.buffer_size);
	server->feed = (struct feed){0};
}
