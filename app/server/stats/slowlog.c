/* app/server/stats/slowlog.c - logs slow commands, and answers SLOWLOG by merging the logs of all
 * lcores by time. */
#include "app/server/stats/slowlog.h"

#include <stdio.h>
#include <string.h>

#include "app/server/server_internal.h"
#include "app/server/stats/private_words.h"
#include "proto/base/assert.h"
#include "proto/base/number.h"

#define GET_DEFAULT   10
#define MORE_TEXT_MAX 64u /* "... (N more arguments)" */

void
slowlog_init(struct slowlog *log)
{
	*log = (struct slowlog){0};
	TAILQ_INIT(&log->entries);
}

static void
drop_oldest(struct server *server)
{
	struct slowlog *log = &server->slowlog;
	struct slow_entry *oldest = TAILQ_LAST(&log->entries, slow_entries);
	TAILQ_REMOVE(&log->entries, oldest, link);
	log->count--;
	server->allocator->release(server->allocator, oldest, oldest->size);
}

/* ---- recording ---- */

struct words { /* what is kept of a call */
	struct span kept[SLOWLOG_ARGS_MAX];
	/* says what was cut off. */
	char more[SLOWLOG_ARGS_MAX][MORE_TEXT_MAX];
	uint32_t count;
	size_t size;
};

static void
cut_words(const struct call *call, struct words *out)
{
	out->count = call->argc < SLOWLOG_ARGS_MAX ? call->argc : SLOWLOG_ARGS_MAX;
	out->size = 0;
	for (uint32_t i = 0; i < out->count; i++) {
		struct span word =
			call_word_is_private(call, i) ? SPAN(PRIVATE_WORD) : call->argv[i];
		out->more[i][0] = '\0';
		if (i == SLOWLOG_ARGS_MAX - 1 && call->argc > SLOWLOG_ARGS_MAX) {
			word.len = 0;
			snprintf(out->more[i], MORE_TEXT_MAX, "... (%u more arguments)",
				 call->argc - SLOWLOG_ARGS_MAX + 1);
		} else if (word.len > SLOWLOG_WORD_MAX) {
			snprintf(out->more[i], MORE_TEXT_MAX, "... (%zu more bytes)",
				 word.len - SLOWLOG_WORD_MAX);
			word.len = SLOWLOG_WORD_MAX;
		}
		out->kept[i] = word;
		out->size += word.len + strlen(out->more[i]);
	}
}

static struct span
append(struct slow_entry *e, size_t *used, struct span bytes)
{
	uint8_t *at = e->bytes + *used;
	if (bytes.len > 0)
		memcpy(at, bytes.at, bytes.len);
	*used += bytes.len;
	return (struct span){at, bytes.len};
}

void
slowlog_note(struct server *server, const struct call *call, uint64_t duration_us)
{
	struct slowlog *log = &server->slowlog;
	struct allocator *a = server->allocator;
	struct words words;
	size_t used = 0;
	if (server->config.slowlog_max_len == 0)
		return;
	cut_words(call, &words);
	const struct session *session = session_origin(call->session);
	char path[SESSION_PATH_MAX];
	struct span address =
		span_of(session_shown_address(server, session, session->address, path));
	struct span name = span_of(session->name);
	size_t size = sizeof(struct slow_entry) + words.size + address.len + name.len;
	struct slow_entry *e = a->alloc(a, size);
	if (e == NULL)
		return;
	*e = (struct slow_entry){.id = atomic_fetch_add(&server->group->slow_entries, 1),
				 .at_us = server->now_us,
				 .unix_s = server->wall_ms / 1000,
				 .duration_us = duration_us,
				 .size = size,
				 .argc = words.count};
	for (uint32_t i = 0; i < words.count; i++) {
		e->argv[i] = append(e, &used, words.kept[i]);
		e->argv[i].len += append(e, &used, span_of(words.more[i])).len;
	}
	e->address = append(e, &used, address);
	e->name = append(e, &used, name);
	TAILQ_INSERT_HEAD(&log->entries, e, link);
	log->count++;
	while (log->count > (uint64_t)server->config.slowlog_max_len)
		drop_oldest(server);
}

void
slowlog_clear(struct server *server)
{
	while (server->slowlog.count > 0)
		drop_oldest(server);
}

/* ---- SLOWLOG ---- */

static void
reply_entry(const struct slow_entry *e, struct resp_writer *w)
{
	resp_array(w, 6);
	resp_integer(w, (int64_t)e->id);
	resp_integer(w, (int64_t)e->unix_s);
	resp_integer(w, (int64_t)e->duration_us);
	resp_array(w, e->argc);
	for (uint32_t i = 0; i < e->argc; i++)
		resp_bulk(w, e->argv[i]);
	resp_bulk(w, e->address);
	resp_bulk(w, e->name);
}

/*
 * Each member keeps slowlog-max-len entries, since the newest may all be its own. The same limit
 * applies to the merged log.
 */
static uint64_t
entries_of_all(const struct server_group *group)
{
	uint64_t count = 0, most = (uint64_t)group->members[0]->config.slowlog_max_len;
	for (unsigned i = 0; i < group->count; i++)
		count += group->members[i]->slowlog.count;
	return count < most ? count : most;
}

/* Takes the newest remaining entry of any member. Each member's list is newest first. */
static const struct slow_entry *
take_newest(const struct slow_entry **heads, unsigned count)
{
	unsigned best = count;
	for (unsigned i = 0; i < count; i++)
		if (heads[i] != NULL &&
		    (best == count || heads[i]->at_us > heads[best]->at_us ||
		     (heads[i]->at_us == heads[best]->at_us && heads[i]->id > heads[best]->id)))
			best = i;
	ASSERT(best < count); /* the caller counted them */
	const struct slow_entry *e = heads[best];
	heads[best] = TAILQ_NEXT(e, link);
	return e;
}

static void
slowlog_get(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct server_group *group = server->group;
	const struct slow_entry *heads[SERVER_GROUP_MAX];
	uint64_t have = entries_of_all(group);
	int64_t wanted = GET_DEFAULT;
	if (call->argc > 3) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (call->argc == 3 &&
	    (!number_parse(call->argv[2].at, call->argv[2].len, &wanted) || wanted < -1)) {
		resp_error(w, "ERR count should be greater than or equal to -1");
		return;
	}
	if (wanted == -1 || (uint64_t)wanted > have)
		wanted = (int64_t)have;
	for (unsigned i = 0; i < group->count; i++)
		heads[i] = TAILQ_FIRST(&group->members[i]->slowlog.entries);
	resp_array(w, (size_t)wanted);
	while (wanted-- > 0)
		reply_entry(take_newest(heads, group->count), w);
}

static void
slowlog_len(struct server *server, struct call *call, struct resp_writer *w)
{
	(void)call;
	resp_integer(w, (int64_t)entries_of_all(server->group));
}

static void
slowlog_reset(struct server *server, struct call *call, struct resp_writer *w)
{
	(void)call;
	for (unsigned i = 0; i < server->group->count; i++)
		slowlog_clear(server->group->members[i]);
	resp_simple(w, "OK");
}

void
cmd_slowlog(struct server *server, struct call *call, struct resp_writer *w)
{
	static const struct subcommand subcommands[] = {
		{"get",   slowlog_get,   -2},
		{"len",   slowlog_len,   2 },
		{"reset", slowlog_reset, 2 },
	};
	run_subcommand(subcommands, sizeof(subcommands) / sizeof(subcommands[0]), server, call, w);
}
