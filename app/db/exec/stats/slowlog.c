/* app/db/exec/stats/slowlog.c - logs commands, and answers SLOWLOG and COMMANDLOG by merging the
 * logs of all lcores by time. */
#include "app/db/exec/stats/slowlog.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "app/db/exec/stats/private_words.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/references.h"
#include "proto/base/number.h"

#define GET_DEFAULT   10
#define MORE_TEXT_MAX 64u /* "... (N more arguments)" */

void
slowlog_init(struct server *server)
{
	for (unsigned kind = 0; kind < LOG_KINDS; kind++)
		TAILQ_INIT(&server->stats.logs[kind].entries);
}

static uint64_t
max_len(const struct config *config, enum log_kind kind)
{
	const int64_t limits[LOG_KINDS] = {config->slowlog_max_len, config->large_request_max_len,
					   config->large_reply_max_len, STALL_LOG_MAX};
	return (uint64_t)limits[kind];
}

static void
release(struct server *server, struct slow_entry *e)
{
	if (!references_drop(&e->references))
		server->watch_allocator->release(server->watch_allocator, e, e->size);
}

/* Drops the oldest entries until count are left. */
static void
trim(struct server *server, enum log_kind kind, uint64_t count)
{
	struct slowlog *log = &server->stats.logs[kind];
	for (; log->count > count; log->count--) {
		struct slow_entry *oldest = TAILQ_LAST(&log->entries, slow_entries);
		TAILQ_REMOVE(&log->entries, oldest, link);
		release(server, oldest);
	}
}

void
slowlog_free(struct server *server)
{
	for (enum log_kind kind = 0; kind < LOG_KINDS; kind++)
		trim(server, kind, 0);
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

static void
add_entry(struct server *server, enum log_kind kind, const struct words *words, struct span address,
	  struct span name, uint64_t value)
{
	struct slowlog *log = &server->stats.logs[kind];
	struct allocator *a = server->watch_allocator;
	size_t used = 0, size = sizeof(struct slow_entry) + words->size + address.len + name.len;
	struct slow_entry *e = max_len(&server->config, kind) > 0 ? a->alloc(a, size) : NULL;
	if (e == NULL)
		return;
	*e = (struct slow_entry){.references = 1,
				 .id = atomic_fetch_add(&server->group->log_entries[kind], 1),
				 .unix_s = server->wall_ms / 1000,
				 .value = value,
				 .size = size,
				 .argc = words->count};
	for (uint32_t i = 0; i < words->count; i++) {
		e->argv[i] = append(e, &used, words->kept[i]);
		e->argv[i].len += append(e, &used, span_of(words->more[i])).len;
	}
	e->address = append(e, &used, address);
	e->name = append(e, &used, name);
	TAILQ_INSERT_HEAD(&log->entries, e, link);
	log->count++;
	trim(server, kind, max_len(&server->config, kind));
}

/* Redis also logs a replica's REPLCONF ACK, but gets only one a second. Synchronous replicas send
 * one for each write, and with a low threshold these would displace the clients' commands. */
void
slowlog_note(struct server *server, enum log_kind kind, const struct call *call, uint64_t value)
{
	const struct session *session = session_origin(call->session);
	char path[SESSION_PATH_MAX];
	struct words words;
	if ((session->flags & SESSION_REPLICA) != 0 && call_is(call, "replconf"))
		return;
	cut_words(call, &words);
	add_entry(server, kind, &words,
		  span_of(session_shown_address(server, session, session->address, path)),
		  span_of(session->name), value);
}

/* Client libraries split the address at its colon. Redis shows this one for an unknown peer. */
void
slowlog_note_event(struct server *server, enum log_kind kind, const struct span *argv,
		   uint32_t argc, uint64_t value)
{
	struct words words = {.count = argc};
	for (uint32_t i = 0; i < argc; i++) {
		words.kept[i] = argv[i];
		words.size += argv[i].len;
	}
	add_entry(server, kind, &words, SPAN("?:0"), SPAN(""), value);
}

/* ---- reading ---- */

static void
reply_entry(const struct slow_entry *e, struct resp_writer *w)
{
	resp_array(w, 6);
	resp_integer(w, (int64_t)e->id);
	resp_integer(w, (int64_t)e->unix_s);
	resp_integer(w, (int64_t)e->value);
	resp_array(w, e->argc);
	for (uint32_t i = 0; i < e->argc; i++)
		resp_bulk(w, e->argv[i]);
	resp_bulk(w, e->address);
	resp_bulk(w, e->name);
}

/* COMMANDLOG names the log in its last argument. Returns LOG_KINDS for an unknown one. */
static enum log_kind
kind_of(const struct call *call)
{
	static const char *const names[LOG_KINDS] = {"slow", "large-request", "large-reply",
						     "stall"};
	enum log_kind kind = LOG_SLOW;
	while (kind < LOG_KINDS && !call_is(call, "slowlog") &&
	       !span_is(call->argv[call->argc - 1], names[kind]))
		kind++;
	return kind;
}

static bool
take_kind(const struct call *call, enum log_kind *kind, struct resp_writer *w)
{
	*kind = kind_of(call);
	if (*kind == LOG_KINDS)
		resp_error(w, "ERR type should be one of the following: slow, large-request, "
			      "large-reply");
	return *kind != LOG_KINDS;
}

/* A count of -1 stands for all entries. */
static bool
parse_count(const struct call *call, int64_t *count)
{
	*count = GET_DEFAULT;
	return call->argc == 2 ||
	       (number_parse(call->argv[2].at, call->argv[2].len, count) && *count >= -1);
}

static uint64_t
least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Each server keeps the full number of entries, since the newest may all be its own. The same limit
 * applies to the merged log. */
struct merged_log {
	uint64_t total, count; /* of the servers' entries, and of those below */
	struct slow_entry *newest[];
};

static size_t
merged_size(const struct server *server, const struct call *call)
{
	enum log_kind kind = kind_of(call);
	int64_t count;
	if (kind == LOG_KINDS || !span_is(call->argv[1], "get") || !parse_count(call, &count))
		return sizeof(struct merged_log);
	uint64_t most = least(max_len(&server->config, kind),
			      atomic_load(&server->group->log_entries[kind]));
	return sizeof(struct merged_log) +
	       least((uint64_t)count, most) * sizeof(struct slow_entry *);
}

/* Finds out how many entries of each side stay, and then merges them from the oldest on. */
static void
merge(struct server *server, struct merged_log *m, uint64_t room, struct slow_entry *next)
{
	struct slow_entry *own = NULL;
	uint64_t kept = 0, count = 0;
	for (; count < room && (next != NULL || kept < m->count); count++)
		if (next == NULL || (kept < m->count && m->newest[kept]->id > next->id)) {
			kept++;
		} else {
			own = next;
			references_add(&own->references);
			next = TAILQ_NEXT(own, link);
		}
	while (m->count > kept)
		release(server, m->newest[--m->count]);
	for (m->count = count; own != NULL; own = TAILQ_PREV(own, slow_entries, link)) {
		while (kept > 0 && m->newest[kept - 1]->id < own->id)
			m->newest[--count] = m->newest[--kept];
		m->newest[--count] = own;
	}
}

static void
add_share(struct server *server, const struct call *call, struct gathered *g)
{
	struct merged_log *m = g->sums;
	enum log_kind kind = kind_of(call);
	if (kind == LOG_KINDS)
		return;
	m->total += server->stats.logs[kind].count;
	merge(server, m, (g->sums_size - sizeof(*m)) / sizeof(struct slow_entry *),
	      TAILQ_FIRST(&server->stats.logs[kind].entries));
}

static void
release_merged(struct server *server, struct gathered *g)
{
	const struct merged_log *m = g->sums;
	for (uint64_t i = 0; i < m->count; i++)
		release(server, m->newest[i]);
}

static const struct gather gather_log = {merged_size, add_share, release_merged};

static void
reply_newest(struct server *server, struct call *, struct resp_writer *w)
{
	const struct merged_log *m = server->gathered->sums;
	resp_array(w, m->count);
	for (uint64_t i = 0; i < m->count; i++)
		reply_entry(m->newest[i], w);
}

static void
log_get(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t count;
	enum log_kind kind;
	if (call_is(call, "slowlog") && call->argc > 3)
		reply_subcommand_syntax(w, call);
	else if (!parse_count(call, &count))
		resp_error(w, "ERR count should be greater than or equal to -1");
	else if (take_kind(call, &kind, w))
		gather_run(server, call, w, reply_newest);
}

static void
reply_len(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct merged_log *m = server->gathered->sums;
	enum log_kind kind;
	if (take_kind(call, &kind, w))
		resp_integer(w, (int64_t)least(m->total, max_len(&server->config, kind)));
}

static void
log_len(struct server *server, struct call *call, struct resp_writer *w)
{
	gather_run(server, call, w, reply_len);
}

static void
log_reset(struct server *server, struct call *call, struct resp_writer *w)
{
	enum log_kind kind;
	if (!take_kind(call, &kind, w))
		return;
	for (unsigned i = 0; i < server->group->count; i++)
		trim(server->group->servers[i], kind, 0);
	resp_simple(w, "OK");
}

/* ---- the rows ---- */

enum command_scope
log_scope(const struct server *, const struct call *call)
{
	return span_is(call->argv[1], "reset") ? SCOPE_BARRIER : SCOPE_GATHER;
}

/* clang-format off */
static const struct subcommand commandlog_rows[] = {
	{"commandlog|get", log_get, 4, ADMIN | LOADING | STALE,
	 .tips = "request_policy:all_nodes nondeterministic_output", .of_valkey = true,
	 SYNTAX("count/integer (SLOW|LARGE-REQUEST|LARGE-REPLY)"),
	 SUB_ABOUT("8.1.0", "@admin @slow @dangerous", "Lists the newest entries of a log")},
	HELP_OF("commandlog", "@slow"),
	{"commandlog|len", log_len, 3, ADMIN | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output",
	 .of_valkey = true, SYNTAX("(SLOW|LARGE-REQUEST|LARGE-REPLY)"),
	 SUB_ABOUT("8.1.0", "@admin @slow @dangerous", "Counts the entries of a log")},
	{"commandlog|reset", log_reset, 3, ADMIN | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded", .of_valkey = true,
	 SYNTAX("(SLOW|LARGE-REQUEST|LARGE-REPLY)"),
	 SUB_ABOUT("8.1.0", "@admin @slow @dangerous", "Clears a log")},
};

static const struct subcommand slowlog_rows[] = {
	{"slowlog|get", log_get, -2, ADMIN | LOADING | STALE,
	 .tips = "request_policy:all_nodes nondeterministic_output", SYNTAX("[count/integer]"),
	 SUB_ABOUT("2.2.12", "@admin @slow @dangerous", "Lists the newest slow commands")},
	HELP_OF("slowlog", "@slow"),
	{"slowlog|len", log_len, 2, ADMIN | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output",
	 SUB_ABOUT("2.2.12", "@admin @slow @dangerous", "Counts the logged slow commands")},
	{"slowlog|reset", log_reset, 2, ADMIN | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded",
	 SUB_ABOUT("2.2.12", "@admin @slow @dangerous", "Clears the log of slow commands")},
};

static const struct command rows[] = {
	{"commandlog", run_subcommand, -2, 0, SCOPE_WORDS, .scope_of = log_scope,
	 .gather = &gather_log, CONTAINER(commandlog_rows, TRAIT_CHECKS_WORDS), .of_valkey = true,
	 ABOUT("8.1.0", "server", "@slow",
	       "Lists slow commands, large requests and large replies")},
	{"slowlog", run_subcommand, -2, 0, SCOPE_WORDS, .scope_of = log_scope,
	 .gather = &gather_log, CONTAINER(slowlog_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("2.2.12", "server", "@slow", "Lists slow commands")},
};
/* clang-format on */

const struct command_list slowlog_commands = COMMAND_LIST(rows);
