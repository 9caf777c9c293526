/* app/db/cmd/scripts/cmd_function.c - FUNCTION and its subcommands. Those that change libraries run
 * inside a barrier (functions.h "Libraries change in a barrier") and change either all that they
 * name or nothing. */
#include <stdcountof.h>
#include <string.h>

#include "app/db/cmd/scripts/busy.h"
#include "app/db/cmd/scripts/functions.h"
#include "app/db/exec/rdb_version.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/crc64.h"
#include "proto/base/glob.h"
#include "proto/rdb/dump.h"

#define PIECE 256u

/* Libraries are part of the data: a change counts for save points, and replicas get the command as
 * it came. */
static void
record_change(struct server *server, const struct call *call)
{
	keyspace_count_changes(server->keys, 1);
	feed_instead(server, call->argv, call->argc);
}

/* Writes the error in pieces, because the word may have any length. Line ends become spaces, even
 * where other errors drop them. */
static void
reply_unknown_argument(struct span word, struct resp_writer *w)
{
	uint8_t piece[PIECE];
	size_t len = strnlen((const char *)word.at, word.len), n;
	resp_raw(w, SPAN("-ERR Unknown argument "));
	for (size_t at = 0; at < len; at += n) {
		for (n = 0; n < PIECE && at + n < len; n++) {
			uint8_t c = word.at[at + n];
			piece[n] = c == '\r' || c == '\n' ? ' ' : c;
		}
		resp_raw(w, (struct span){piece, n});
	}
	resp_raw(w, SPAN("\r\n"));
	w->errors++;
	w->error = "ERR";
}

/* ---- changes ---- */

/* A library from our primary has already loaded there, so it gets no time limit. */
static bool
is_limited(const struct call *call)
{
	return (call->session->flags & SESSION_PRIMARY) == 0;
}

static void
function_load(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct registry *registry = server->group->functions;
	uint32_t at = 2;
	while (at + 1 < call->argc && span_is(call->argv[at], "replace"))
		at++;
	bool replaces = at > 2;
	if (at + 1 < call->argc) {
		struct span word = call->argv[at];
		resp_errorf(w, "ERR Unknown option given: %.*s", (int)word.len,
			    (const char *)word.at);
		return;
	}
	struct library *library = functions_open(server, call->argv[call->argc - 1], w);
	if (library == NULL)
		return;
	if (!replaces && registry != NULL &&
	    registry_find(registry, span_of(library->name)) != NULL) {
		resp_errorf(w, "ERR Library '%s' already exists", library->name);
		functions_drop(server->group, library);
		return;
	}
	if (!functions_load(server, library, is_limited(call), w))
		return;
	if (!functions_add(server, library, replaces ? REGISTRY_REPLACE : REGISTRY_APPEND, w))
		return;
	record_change(server, call);
	resp_bulk_text(w, library->name);
}

static void
function_delete(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct registry *registry = server->group->functions;
	struct library *library = registry != NULL ? registry_find(registry, call->argv[2]) : NULL;
	if (library == NULL) {
		resp_error(w, "ERR Library not found");
		return;
	}
	functions_remove(server->group, library);
	record_change(server, call);
	resp_simple(w, "OK");
}

static void
function_flush(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc > 3) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (call->argc == 3 && !span_is(call->argv[2], "sync") &&
	    !span_is(call->argv[2], "async")) {
		resp_error(w, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
		return;
	}
	functions_clear(server->group);
	record_change(server, call);
	resp_simple(w, "OK");
}

/* ---- payloads: records of an RDB file, then its version and a checksum ---- */

static void
function_dump(struct server *server, struct call *, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	size_t size = functions_records_max(server->group) + RDB_DUMP_FOOTER_SIZE;
	uint8_t *payload = a->alloc(a, size);
	if (payload == NULL) {
		reply_out_of_memory(w);
		return;
	}
	size_t len = functions_write(server->group, payload, size - RDB_DUMP_FOOTER_SIZE);
	rdb_footer(payload + len, RDB_VERSION_WRITTEN, crc64(0, payload, len));
	resp_bulk(w, (struct span){payload, len + RDB_DUMP_FOOTER_SIZE});
	a->release(a, payload, size);
}

/* False: the error has been written. */
static bool
take_policy(const struct call *call, enum registry_policy *policy, struct resp_writer *w)
{
	static const char *const words[] = {"append", "replace", "flush"}; /* by registry_policy */
	*policy = REGISTRY_APPEND;
	for (unsigned i = 0; i < countof(words) && call->argc == 4; i++)
		if (span_is(call->argv[3], words[i])) {
			*policy = (enum registry_policy)i;
			return true;
		}
	if (call->argc == 4)
		resp_error(w, "ERR Wrong restore policy given, value should be either FLUSH, "
			      "APPEND or REPLACE.");
	return call->argc == 3;
}

/* Replicas get this payload in place of the call's. */
static void
restore_records(struct server *server, const struct call *call, struct span payload,
		enum registry_policy policy, struct resp_writer *w)
{
	struct span records = {payload.at, payload.len - RDB_DUMP_FOOTER_SIZE};
	uint32_t errors = w->errors;
	struct library *added = records.len > 0 ? functions_read_records(server, records, w) : NULL;
	if (w->errors != errors)
		return;
	if (added == NULL && policy == REGISTRY_FLUSH)
		functions_clear(server->group);
	if (added != NULL && !functions_add(server, added, policy, w))
		return;
	const struct span argv[] = {call->argv[0], call->argv[1], payload,
				    call->argv[call->argc - 1]};
	keyspace_count_changes(server->keys, 1);
	feed_instead(server, argv, call->argc);
	resp_simple(w, "OK");
}

static void
function_restore(struct server *server, struct call *call, struct resp_writer *w)
{
	enum registry_policy policy;
	struct allocator *a = server->allocator;
	struct span payload = call->argv[2];
	if (call->argc > 4) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (!take_policy(call, &policy, w))
		return;
	if (rdb_dump_check(payload) != DUMP_OK ||
	    !rdb_version_accept(server, rdb_dump_footer_version(payload))) {
		resp_error(w, "ERR DUMP payload version or checksum are wrong");
		return;
	}
	/* The records are the same in all versions, so they get one that all replicas read. */
	size_t len = payload.len - RDB_DUMP_FOOTER_SIZE;
	uint8_t *copy = a->alloc(a, payload.len);
	if (copy == NULL) {
		reply_out_of_memory(w);
		return;
	}
	memcpy(copy, payload.at, len);
	rdb_footer(copy + len, RDB_VERSION_WRITTEN, crc64(0, copy, len));
	restore_records(server, call, (struct span){copy, payload.len}, policy, w);
	a->release(a, copy, payload.len);
}

/* ---- LIST, STATS, KILL ---- */

static void
reply_functions(const struct library *library, struct resp_writer *w)
{
	resp_array(w, library->function_count);
	for (const struct function *f = library->first; f != NULL; f = f->next) {
		resp_map(w, 3);
		resp_bulk_text(w, "name");
		resp_bulk_text(w, f->name);
		resp_bulk_text(w, "description");
		if (f->description != NULL)
			resp_bulk_text(w, f->description);
		else
			resp_null(w);
		resp_bulk_text(w, "flags");
		resp_set(w, (size_t)__builtin_popcount(f->flags));
		for (unsigned flag = 1; flag <= f->flags; flag <<= 1)
			if (f->flags & flag)
				resp_simple(w, script_flag_name(flag));
	}
}

static void
reply_library(const struct library *library, bool with_code, struct resp_writer *w)
{
	resp_map(w, with_code ? 4 : 3);
	resp_bulk_text(w, "library_name");
	resp_bulk_text(w, library->name);
	resp_bulk_text(w, "engine");
	resp_bulk_text(w, "LUA");
	resp_bulk_text(w, "functions");
	reply_functions(library, w);
	if (!with_code)
		return;
	resp_bulk_text(w, "library_code");
	resp_bulk(w, library->text);
}

/* Returns the first library from this one on whose name matches. If pattern.at is NULL, all do. */
static const struct library *
next_shown(const struct library *library, struct span pattern)
{
	while (library != NULL && pattern.at != NULL &&
	       !glob_match(pattern, span_of(library->name), true))
		library = library->next;
	return library;
}

static void
reply_libraries(const struct server *server, struct span pattern, bool with_code,
		struct resp_writer *w)
{
	const struct registry *registry = server->group->functions;
	const struct library *first =
		next_shown(registry != NULL ? registry->first : NULL, pattern);
	size_t count = 0;
	for (const struct library *l = first; l != NULL; l = next_shown(l->next, pattern))
		count++;
	resp_array(w, count);
	for (const struct library *l = first; l != NULL; l = next_shown(l->next, pattern))
		reply_library(l, with_code, w);
}

static void
function_list(struct server *server, struct call *call, struct resp_writer *w)
{
	bool with_code = false;
	struct span pattern = {0};
	for (uint32_t i = 2; i < call->argc; i++) {
		struct span word = call->argv[i];
		if (!with_code && span_is(word, "withcode")) {
			with_code = true;
		} else if (pattern.at == NULL && span_is(word, "libraryname")) {
			if (++i == call->argc) {
				resp_error(w, "ERR library name argument was not given");
				return;
			}
			pattern = call->argv[i];
		} else {
			reply_unknown_argument(word, w);
			return;
		}
	}
	reply_libraries(server, pattern, with_code, w);
}

static void
function_stats(struct server *server, struct call *, struct resp_writer *w)
{
	const struct registry *registry = server->group->functions;
	if (scripts_long_eval(server->group)) {
		resp_error(w, scripts_busy_error(server->group));
		return;
	}
	resp_map(w, 2);
	resp_bulk_text(w, "running_script");
	scripts_reply_running(server->group, w);
	resp_bulk_text(w, "engines");
	resp_map(w, 1);
	resp_bulk_text(w, "LUA");
	resp_map(w, 2);
	resp_bulk_text(w, "libraries_count");
	resp_integer(w, registry != NULL ? registry->libraries : 0);
	resp_bulk_text(w, "functions_count");
	resp_integer(w, registry != NULL ? registry->functions : 0);
}

static void
function_kill(struct server *server, struct call *, struct resp_writer *w)
{
	scripts_kill(server->group, SCRIPT_FUNCTION, w);
}

/* ---- the rows ---- */

static enum command_scope
function_scope(const struct server *, const struct call *call)
{
	return span_is_one_of(call->argv[1], "delete flush load restore") ? SCOPE_BARRIER
									  : SCOPE_CONN;
}

/* clang-format off */
static const struct subcommand function_rows[] = {
	{"function|delete", function_delete, 3, WRITE | NOSCRIPT,
	 .tips = "request_policy:all_shards response_policy:all_succeeded", SYNTAX("library-name"),
	 SUB_ABOUT("7.0.0", "@write @slow @scripting", "Deletes a library")},
	{"function|dump", function_dump, 2, NOSCRIPT,
	 SUB_ABOUT("7.0.0", "@slow @scripting", "Serializes all libraries")},
	{"function|flush", function_flush, -2, WRITE | NOSCRIPT,
	 .tips = "request_policy:all_shards response_policy:all_succeeded", SYNTAX("[ASYNC|SYNC]"),
	 SUB_ABOUT("7.0.0", "@write @slow @scripting", "Deletes all libraries")},
	HELP_OF("function", "@slow @scripting"),
	{"function|kill", function_kill, 2, NOSCRIPT | ALLOW_BUSY,
	 .tips = "request_policy:all_shards response_policy:one_succeeded",
	 SUB_ABOUT("7.0.0", "@slow @scripting", "Ends a long function that has not written")},
	{"function|list", function_list, -2, NOSCRIPT, .tips = "nondeterministic_output_order",
	 SYNTAX("[LIBRARYNAME:library-name-pattern] [WITHCODE]"),
	 SUB_ABOUT("7.0.0", "@slow @scripting", "Describes the libraries and their functions")},
	{"function|load", function_load, -3, WRITE | DENYOOM | NOSCRIPT,
	 .tips = "request_policy:all_shards response_policy:all_succeeded",
	 SYNTAX("[REPLACE] function-code"),
	 SUB_ABOUT("7.0.0", "@write @slow @scripting", "Adds a library")},
	{"function|restore", function_restore, -3, WRITE | DENYOOM | NOSCRIPT,
	 .tips = "request_policy:all_shards response_policy:all_succeeded",
	 SYNTAX("serialized-value [FLUSH|APPEND|REPLACE]"),
	 SUB_ABOUT("7.0.0", "@write @slow @scripting", "Adds the libraries of a FUNCTION DUMP")},
	{"function|stats", function_stats, 2, NOSCRIPT | ALLOW_BUSY,
	 .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
	 SUB_ABOUT("7.0.0", "@slow @scripting",
		   "Describes the running function, and counts libraries")},
};

static const struct command rows[] = {
	{"function", run_subcommand, -2, 0, SCOPE_WORDS, FEED(HANDLER), EVENTS(SILENT),
	 .scope_of = function_scope,
	 CONTAINER(function_rows, TRAIT_CHECKS_WORDS | TRAIT_HAS_LIBRARIES),
	 ABOUT("7.0.0", "scripting", "@slow", "Inspects and manages function libraries")},
};
/* clang-format on */

const struct command_list function_commands = COMMAND_LIST(rows);
