/* app/db/cmd/scripts/cmd_eval.c - EVAL, EVALSHA, FCALL, their _RO forms, and SCRIPT. */
#include "app/db/cmd/scripts.h"
#include "app/db/cmd/scripts/busy.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/number.h"

/* False: the error has been written. */
static bool
take_key_count(const struct call *call, const char *not_a_number, uint32_t *count,
	       struct resp_writer *w)
{
	int64_t value;
	if (!number_parse(call->argv[2].at, call->argv[2].len, &value)) {
		resp_error(w, not_a_number);
		return false;
	}
	if (value > (int64_t)call->argc - 3) {
		resp_error(w, "ERR Number of keys can't be greater than number of args");
		return false;
	}
	if (value < 0) {
		resp_error(w, "ERR Number of keys can't be negative");
		return false;
	}
	*count = (uint32_t)value;
	return true;
}

/* ---- what a call names ---- */

static void
start_of_script(struct script *script, struct script_start *out)
{
	*out = (struct script_start){
		.kind = SCRIPT_TEXT,
		.source = script->source,
		.name = script->name,
		.flags = script->flags,
		.reach = &script->reach,
	};
}

static bool
script_by_text(const struct server *server, const struct call *call, struct script_start *out)
{
	struct script *script = scripting_find_text(server->scripting, call->argv[1]);
	if (script != NULL)
		start_of_script(script, out);
	else
		*out = (struct script_start){.flags = script_flags_of(call->argv[1])};
	return script != NULL;
}

static bool
script_by_digest(const struct server *server, const struct call *call, struct script_start *out)
{
	struct script *script = scripting_find_name(server->scripting, call->argv[1]);
	if (script != NULL)
		start_of_script(script, out);
	return script != NULL;
}

bool
script_by_function(const struct server *server, const struct call *call, struct script_start *out)
{
	const struct registry *registry = server->group->functions;
	struct function *function =
		registry != NULL ? registry_find_function(registry, call->argv[1]) : NULL;
	if (function == NULL)
		return false;
	*out = (struct script_start){
		.kind = SCRIPT_FUNCTION,
		.source = function->library->source,
		.name = function->name,
		.flags = function->flags,
		.reach = &function->reach,
	};
	return true;
}

/* ---- who debugs ---- */

/* redis-cli does not look at the reply to SCRIPT DEBUG, and sends its script: that one must not run
 * for real. The reply is that of a session which ends at once: redis-cli then shows the error and
 * does not wait for commands of a debugger. As in Redis the connection ends with the session. */
static bool
refuse_debugging(const struct call *call, struct resp_writer *w)
{
	struct session *client = call->session;
	if (__builtin_expect((client->flags & SESSION_DEBUGS) == 0, true))
		return false;
	if ((client->flags & SESSION_MULTI) == 0) {
		resp_array(w, 1);
		resp_simple(w, "<endsession>");
		client->flags |= SESSION_CLOSE_AFTER_REPLY;
	}
	resp_error(w, "ERR The script debugger is not supported: the script was not run");
	return true;
}

/* ---- running it ---- */

/* Compiles a new script and caches it. NULL: the error has been written. */
static struct script *
learn(struct scripting *s, struct span text, struct resp_writer *w)
{
	struct server *server = s->server;
	struct script_cache *cache = scripting_open_cache(server);
	struct interpreter *in = scripting_interpreter(s, SCRIPT_TEXT, w);
	uint8_t digest[SHA1_SIZE];
	enum script_reach reach;
	if (in == NULL)
		return NULL;
	if (cache == NULL) {
		reply_out_of_memory(w);
		return NULL;
	}
	sha1(text, digest);
	struct script *script = script_create(cache, server->allocator, text, digest, w);
	if (script == NULL)
		return NULL;
	if (!interpreter_compile(in, &script->source, &reach, w)) {
		script_free(script);
		return NULL;
	}
	atomic_init(&script->reach, reach);
	return script_cache_add(cache, script);
}

/* The text's script, new or not. NULL: the error has been written. */
static struct script *
find_or_learn(struct scripting *s, struct span text, struct resp_writer *w)
{
	struct script *script = scripting_find_text(s, text);
	if (script == NULL)
		return learn(s, text, w);
	script_cache_touch(scripting_cache(s->server->group), script);
	return script;
}

static void
cmd_eval(struct server *server, struct call *call, struct resp_writer *w)
{
	struct script_start start;
	uint32_t keys;
	if (refuse_debugging(call, w) || !take_key_count(call, ERROR_NOT_INTEGER, &keys, w))
		return;
	struct script *script = find_or_learn(server->scripting, call->argv[1], w);
	if (script == NULL)
		return;
	start_of_script(script, &start);
	script_run(server->scripting, call, &start, keys, w);
	if (!script_cache_is_overfull(scripting_cache(server->group),
				      scripting_cache_limit(&server->config)))
		return;
	if (server->group->count == 1)
		scripting_evict(server);
	else
		server->scripts_overfull = true;
}

static void
cmd_evalsha(struct server *server, struct call *call, struct resp_writer *w)
{
	struct script_start start;
	uint32_t keys = 0;
	struct script *script = scripting_find_name(server->scripting, call->argv[1]);
	if (call->argv[1].len == SCRIPT_NAME_SIZE &&
	    !take_key_count(call, ERROR_NOT_INTEGER, &keys, w))
		return;
	if (call->session->flags & SESSION_DEBUGS) {
		resp_error(w, "ERR Please use EVAL instead of EVALSHA for debugging");
	} else if (script == NULL) {
		resp_error(w, "NOSCRIPT No matching script. Please use EVAL.");
	} else {
		script_cache_touch(scripting_cache(server->group), script);
		start_of_script(script, &start);
		script_run(server->scripting, call, &start, keys, w);
	}
}

static void
cmd_fcall(struct server *server, struct call *call, struct resp_writer *w)
{
	struct script_start start;
	uint32_t keys;
	if (!script_by_function(server, call, &start))
		resp_error(w, "ERR Function not found");
	else if (take_key_count(call, "ERR Bad number of keys provided", &keys, w))
		script_run(server->scripting, call, &start, keys, w);
}

/* ---- SCRIPT ---- */

static void
script_load(struct server *server, struct call *call, struct resp_writer *w)
{
	struct script *script = find_or_learn(server->scripting, call->argv[2], w);
	if (script == NULL)
		return;
	script_cache_pin(scripting_cache(server->group), script);
	resp_bulk_text(w, script->name);
}

static void
script_exists(struct server *server, struct call *call, struct resp_writer *w)
{
	struct script_cache *cache = scripting_cache(server->group);
	uint8_t digest[SHA1_SIZE];
	resp_array(w, call->argc - 2);
	for (uint32_t i = 2; i < call->argc; i++)
		resp_integer(w, cache != NULL && script_digest_parse(call->argv[i], digest) &&
					script_cache_find(cache, digest) != NULL);
}

static void
script_show(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct script *script = scripting_find_name(server->scripting, call->argv[2]);
	if (script != NULL)
		resp_bulk(w, script_text(script));
	else
		resp_error(w, "NOSCRIPT No matching script.");
}

static void
script_flush(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc > 3 || (call->argc == 3 && !span_is(call->argv[2], "sync") &&
			       !span_is(call->argv[2], "async"))) {
		resp_error(w, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
		return;
	}
	scripting_flush(server->group);
	resp_simple(w, "OK");
}

static void
script_kill(struct server *server, struct call *, struct resp_writer *w)
{
	scripts_kill(server->group, SCRIPT_TEXT, w);
}

/* There is no debugger. A client that asks for it is told so, and runs no script by mistake. */
static void
script_debug(struct server *, struct call *call, struct resp_writer *w)
{
	struct session *client = call->session;
	if (client->flags & SESSION_MULTI) {
		resp_error(w, "ERR SCRIPT DEBUG must be called outside a pipeline");
	} else if (span_is(call->argv[2], "no")) {
		client->flags &= ~(uint32_t)SESSION_DEBUGS;
		resp_simple(w, "OK");
	} else if (span_is(call->argv[2], "yes") || span_is(call->argv[2], "sync")) {
		client->flags |= SESSION_DEBUGS;
		resp_error(w, "ERR The script debugger is not supported: EVAL is refused on this "
			      "connection until SCRIPT DEBUG NO");
	} else {
		resp_error(w, "ERR Use SCRIPT DEBUG YES/SYNC/NO");
	}
}

/* ---- the rows ---- */

static enum command_scope
script_scope(const struct server *, const struct call *call)
{
	return span_is(call->argv[1], "flush") ? SCOPE_BARRIER : SCOPE_CONN;
}

/* clang-format off */
#define SCRIPT_FLAGS (NOSCRIPT | STALE | COMMAND_SKIP_MONITOR | COMMAND_NO_MANDATORY_KEYS)
#define SCRIPT_BY(what) \
	FEED(INNER), .traits = TRAIT_RUNS_SCRIPT | TRAIT_STANDS_ALONE, .find_script = script_by_##what

static const struct subcommand script_rows[] = {
	{"script|debug", script_debug, 3, NOSCRIPT, SYNTAX("(YES|SYNC|NO)"),
	 SUB_ABOUT("3.2.0", "@slow @scripting",
		   "Makes this connection refuse scripts, because there is no debugger")},
	{"script|exists", script_exists, -3, NOSCRIPT,
	 .tips = "request_policy:all_shards response_policy:agg_logical_and", SYNTAX("sha1..."),
	 SUB_ABOUT("2.6.0", "@slow @scripting", "Checks whether scripts are cached")},
	{"script|flush", script_flush, -2, NOSCRIPT,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded", SYNTAX("[ASYNC|SYNC]"),
	 SUB_ABOUT("2.6.0", "@slow @scripting", "Empties the script cache")},
	HELP_OF("script", "@slow @scripting"),
	{"script|kill", script_kill, 2, NOSCRIPT | ALLOW_BUSY,
	 .tips = "request_policy:all_shards response_policy:one_succeeded",
	 SUB_ABOUT("2.6.0", "@slow @scripting", "Ends a long script that has not written")},
	{"script|load", script_load, 3, NOSCRIPT | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded", SYNTAX("script"),
	 SUB_ABOUT("2.6.0", "@slow @scripting", "Adds a script to the cache")},
	{"script|show", script_show, 3, NOSCRIPT | STALE, .of_valkey = true, SYNTAX("sha1"),
	 SUB_ABOUT("8.0.0", "@slow @scripting", "Returns the text of a cached script")},
};

static const struct command rows[] = {
	{"eval", cmd_eval, -3, SCRIPT_FLAGS | MAY_REPLICATE, SCOPE_SCRIPT,
	 COUNTED(2, RW | ACCESS | UPDATE), SCRIPT_BY(text),
	 SYNTAX("script numkeys/integer [key...] [arg...]"),
	 ABOUT("2.6.0", "scripting", "@slow @scripting", "Runs a script")},
	{"eval_ro", cmd_eval, -3, READONLY | SCRIPT_FLAGS, SCOPE_SCRIPT, COUNTED(2, RO | ACCESS),
	 SCRIPT_BY(text), SYNTAX("script numkeys/integer [key...] [arg...]"),
	 ABOUT("7.0.0", "scripting", "@slow @scripting", "Runs a read-only script")},
	{"evalsha", cmd_evalsha, -3, SCRIPT_FLAGS | MAY_REPLICATE, SCOPE_SCRIPT,
	 COUNTED(2, RW | ACCESS | UPDATE), SCRIPT_BY(digest),
	 SYNTAX("sha1 numkeys/integer [key...] [arg...]"),
	 ABOUT("2.6.0", "scripting", "@slow @scripting", "Runs a script by its SHA-1")},
	{"evalsha_ro", cmd_evalsha, -3, READONLY | SCRIPT_FLAGS, SCOPE_SCRIPT,
	 COUNTED(2, RO | ACCESS), SCRIPT_BY(digest),
	 SYNTAX("sha1 numkeys/integer [key...] [arg...]"),
	 ABOUT("7.0.0", "scripting", "@slow @scripting", "Runs a read-only script by its SHA-1")},
	{"fcall", cmd_fcall, -3, SCRIPT_FLAGS | MAY_REPLICATE, SCOPE_SCRIPT,
	 COUNTED(2, RW | ACCESS | UPDATE), SCRIPT_BY(function),
	 SYNTAX("function numkeys/integer [key...] [arg...]"),
	 ABOUT("7.0.0", "scripting", "@slow @scripting", "Runs a library function")},
	{"fcall_ro", cmd_fcall, -3, READONLY | SCRIPT_FLAGS, SCOPE_SCRIPT, COUNTED(2, RO | ACCESS),
	 SCRIPT_BY(function), SYNTAX("function numkeys/integer [key...] [arg...]"),
	 ABOUT("7.0.0", "scripting", "@slow @scripting", "Runs a read-only library function")},
	{"script", run_subcommand, -2, 0, SCOPE_WORDS, .scope_of = script_scope,
	 CONTAINER(script_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("2.6.0", "scripting", "@slow", "Inspects and manages the script cache")},
};
/* clang-format on */

const struct command_list eval_commands = COMMAND_LIST(rows);
