/* app/db/cmd/admin/cmd_server.c - commands for the operator: CONFIG, TIME, SHUTDOWN, LOLWUT. */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/scripts/busy.h"
#include "app/db/config/passwords.h"
#include "app/db/config/set_settings.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/stats/private_words.h"
#include "app/db/exec/stats/slot_stats.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/slot_table.h"

#define SECOND_US 1000000u

/* ---- CONFIG ---- */

/* Whether an earlier argument of CONFIG GET has shown this directive already. */
static bool
config_was_shown(struct server *server, struct call *call, uint32_t argument, const char *wanted)
{
	const char *name;
	char value[CONFIG_VALUE_MAX];
	for (uint32_t i = 2; i < argument; i++)
		for (size_t k = 0;
		     (k = config_next(&server->config, call->argv[i], k, &name, value)) != 0;)
			if (strcmp(name, wanted) == 0)
				return true;
	return false;
}

/* Returns how many directives match, and writes each once if w is not NULL. A name without
 * wildcards is shown as it was asked for. */
static size_t
config_get_pass(struct server *server, struct call *call, struct resp_writer *w)
{
	const char *name;
	char value[CONFIG_VALUE_MAX];
	size_t count = 0;
	for (uint32_t i = 2; i < call->argc; i++)
		for (size_t k = 0;
		     (k = config_next(&server->config, call->argv[i], k, &name, value)) != 0;) {
			if (config_was_shown(server, call, i, name))
				continue;
			count++;
			if (w == NULL)
				continue;
			if (span_is(call->argv[i], name))
				resp_bulk(w, call->argv[i]);
			else
				resp_bulk_text(w, name);
			resp_bulk(w, config_whole_value(&server->config, name, value));
		}
	return count;
}

static void
config_get(struct server *server, struct call *call, struct resp_writer *w)
{
	resp_map(w, config_get_pass(server, call, NULL)); /* the count comes first */
	config_get_pass(server, call, w);
}

static void
reply_config_set_failed(struct resp_writer *w, struct span name, const char *why)
{
	resp_errorf(w, "ERR CONFIG SET failed (possibly related to argument '%.*s') - %s",
		    (int)name.len, (const char *)name.at, why);
}

/* Returns why CONFIG SET does not take the name that is argument i. */
static enum refusal
refusal_of_name(const struct server *server, const struct call *call, uint32_t i)
{
	const struct config *config = &server->config;
	const char *own, *before;
	enum config_result result = config_find(config, call->argv[i], &own);
	if (result == CONFIG_UNKNOWN)
		return REFUSAL_CONFIG_UNKNOWN;
	if (result == CONFIG_IMMUTABLE)
		return REFUSAL_CONFIG_IMMUTABLE;
	if (result == CONFIG_PROTECTED &&
	    !session_is_enabled(call->session, config->enable_protected_configs))
		return REFUSAL_CONFIG_PROTECTED;
	if (config_waits_for_load(call->argv[i]) && !server_allows(server, ACTION_RECONFIGURE))
		return REFUSAL_LOADING;
	for (uint32_t k = 2; k < i; k += 2)
		if (config_find(config, call->argv[k], &before) != CONFIG_UNKNOWN && before == own)
			return REFUSAL_CONFIG_DUPLICATE;
	return REFUSAL_NONE;
}

/* Checks all names before any value is set. False: the error has been written. */
static bool
config_set_names_are_valid(struct server *server, struct call *call, struct resp_writer *w)
{
	static const char *const why[REFUSAL_COUNT] = {
		[REFUSAL_CONFIG_IMMUTABLE] = "can't set immutable config",
		[REFUSAL_CONFIG_PROTECTED] = "can't set protected config",
		[REFUSAL_CONFIG_DUPLICATE] = "duplicate parameter",
	};
	bool may_be_password = false; /* as in masterauth=WORD, or with an unquoted space */
	for (uint32_t i = 2; i < call->argc; i += 2) {
		struct span name = call->argv[i];
		enum refusal refusal = refusal_of_name(server, call, i);
		may_be_password |= password_directive_at(name) != NULL;
		if (refusal == REFUSAL_NONE)
			continue;
		if (refusal == REFUSAL_CONFIG_UNKNOWN && may_be_password)
			name = SPAN(PASSWORD_REDACTED);
		if (refusal == REFUSAL_LOADING)
			resp_error(refuse_in_handler(server, refusal, w),
				   "LOADING Redis is loading the dataset in memory");
		else if (refusal == REFUSAL_CONFIG_UNKNOWN)
			resp_errorf(refuse_in_handler(server, refusal, w),
				    "ERR Unknown option or number of arguments for CONFIG SET - "
				    "'%.*s'",
				    (int)name.len, (const char *)name.at);
		else
			reply_config_set_failed(refuse_in_handler(server, refusal, w), name,
						why[refusal]);
		return false;
	}
	return true;
}

/* Applies what may fail: a new requirepass, ports and certificates. False: nothing has changed, and
 * the error has been written. */
static bool
apply_or_refuse(struct server *server, const struct config *changed, unsigned steps,
		const struct call *call, struct resp_writer *w)
{
	const struct span name = call->argv[2];
	const struct lcore_hooks *hooks = &server->hooks.lcore;
	const char *why = config_refuse_set_change(&server->config, changed);
	if (why == NULL && changed->sync_replication && !changed->cluster_enabled)
		why = "sync-replication needs cluster-enabled yes";
	if (why != NULL) {
		reply_config_set_failed(refuse_in_handler(server, REFUSAL_CONFIG_BAD_VALUE, w),
					name, why);
		return false;
	}
	struct span password = config_secret_bytes(&changed->requirepass);
	bool same_password = span_equal(password, config_secret_bytes(&server->config.requirepass));
	struct acl_user *user = same_password ? NULL : users_default_with(server, password);
	if (!same_password && user == NULL) {
		reply_out_of_memory(w);
		return false;
	}
	why = hooks->reconfigure(hooks->owner, call, changed, steps);
	if (why != NULL) {
		acl_user_free(users_context(server).allocator, user);
		reply_config_set_failed(refuse_in_handler(server, REFUSAL_CONFIG_BAD_VALUE, w),
					name, why);
		return false;
	}
	return same_password || users_put(server, user, NULL); /* replacing cannot fail */
}

/* Gives every server its own copy of the changed configuration. False: none has one, and the error
 * has been written. */
static bool
config_take_everywhere(struct server *server, struct config *changed, const struct call *call,
		       struct resp_writer *w)
{
	struct config copies[SERVER_GROUP_MAX];
	const struct server_group *group = server->group;
	unsigned copied = 0, steps = 0;
	for (uint32_t i = 2; i < call->argc; i += 2)
		steps |= config_steps(call->argv[i]);
	changed->version++;
	while (copied < group->count && config_copy(&copies[copied], changed))
		copied++;
	if (copied < group->count)
		reply_out_of_memory(w);
	bool taken = copied == group->count && apply_or_refuse(server, changed, steps, call, w);
	config_free(changed);
	if (!taken) {
		while (copied-- > 0)
			config_free(&copies[copied]);
		return false;
	}
	for (unsigned i = 0; i < group->count; i++) {
		copies[i].default_user = group->servers[i]->config.default_user;
		config_free(&group->servers[i]->config);
		group->servers[i]->config = copies[i];
		server_config_changed(group->servers[i], steps);
	}
	server->wants |= SERVER_WANT_CONFIG_CHANGED;
	return true;
}

/* Checks dir now, because otherwise only the next save would notice that it is missing. */
static bool
folder_is_there(struct server *server, struct config *changed, struct resp_writer *w)
{
	const char *why = NULL;
	if (strcmp(changed->dir, server->config.dir) != 0)
		why = server->hooks.process.find_folder(changed->dir);
	/* Until a new base is written, neither directory would have all acknowledged writes. */
	if (why == NULL && server->config.appendonly && changed->appendonly &&
	    strcmp(changed->dir, server->config.dir) != 0)
		why = "dir cannot change while appendonly is on: set appendonly no first";
	if (why != NULL)
		reply_config_set_failed(refuse_in_handler(server, REFUSAL_CONFIG_BAD_VALUE, w),
					SPAN("dir"), why);
	return why == NULL;
}

/* The changes are made on a copy, so that either all of them take effect or none. */
static void
config_set_all(struct server *server, struct call *call, struct resp_writer *w)
{
	struct config changed;
	char error[CONFIG_ERROR_MAX];
	const char *name = NULL;
	if (call->argc % 2 != 0) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (!config_set_names_are_valid(server, call, w))
		return;
	if (!config_copy(&changed, &server->config)) {
		reply_out_of_memory(w);
		return;
	}
	for (uint32_t i = 2; i < call->argc; i += 2) {
		config_find(&server->config, call->argv[i], &name);
		enum config_result result =
			config_set_bytes(&changed, name, call->argv[i + 1], false, error);
		if (result == CONFIG_OK)
			continue;
		enum refusal refusal = result == CONFIG_REFUSED ? REFUSAL_CONFIG_UNSUPPORTED
								: REFUSAL_CONFIG_BAD_VALUE;
		reply_config_set_failed(refuse_in_handler(server, refusal, w), span_of(name),
					error);
		config_free(&changed);
		return;
	}
	if (!folder_is_there(server, &changed, w))
		config_free(&changed);
	else if (config_take_everywhere(server, &changed, call, w))
		resp_simple(w, "OK");
}

/* Resets what Redis 7.0's resetServerStats() does. Peaks of memory and of buffers stay. */
static void
forget_statistics(struct server *server)
{
	server_count_traffic(server); /* so that earlier traffic is not counted later */
	memset(&server->counters, 0, sizeof(server->counters));
	memset(server->stats.commands, 0, call_rows(server) * sizeof(server->stats.commands[0]));
	memset(server->stats.histograms, 0,
	       call_rows(server) * sizeof(server->stats.histograms[0]));
	memset(server->stats.errors, 0, sizeof(server->stats.errors));
	slot_stats_reset(server);
	server->stats.over_since_us = 0;
	server->stats.stale_share = 0;
	server->turn.most_units = 0;
	/* Pretend an idle second, so that the first calls do not show as a huge rate. */
	uint64_t since_us = server->now_us > SECOND_US ? server->now_us - SECOND_US : 0;
	for (unsigned i = 0; i < 2; i++) {
		struct rate_sample *sample = &server->stats.samples[i];
		*sample = (struct rate_sample){.at_us = since_us, .largest = sample->largest};
	}
}

static void
config_resetstat(struct server *server, struct call *, struct resp_writer *w)
{
	for (unsigned i = 0; i < server->group->count; i++)
		forget_statistics(server->group->servers[i]);
	server->hooks.repl.reset_stats(server->hooks.repl.owner);
	resp_simple(w, "OK");
}

static void
config_rewrite_file(struct server *server, struct call *, struct resp_writer *w)
{
	struct config copy;
	if (server->config.file[0] == '\0') {
		resp_error(refuse_in_handler(server, REFUSAL_CONFIG_NO_FILE, w),
			   "ERR The server is running without a config file");
		return;
	}
	if (!users_copy_config(server, &copy)) {
		reply_out_of_memory(w);
		return;
	}
	const char *error = server->hooks.process.rewrite(&copy);
	if (error != NULL)
		resp_errorf(w, "ERR Rewriting config file: %s", error);
	else
		resp_simple(w, "OK");
	config_free(&copy);
}

/* ---- the rest ---- */

static void
cmd_time(struct server *server, struct call *call, struct resp_writer *w)
{
	bool in_script = (call->session->flags & SESSION_SCRIPT) != 0;
	uint64_t us = in_script ? script_time_us(server->scripting) : server_wall_us(server);
	resp_array(w, 2);
	resp_bulk_integer(w, (int64_t)(us / 1000000));
	resp_bulk_integer(w, (int64_t)(us % 1000000));
}

static bool
take_shutdown_words(const struct call *call, unsigned *words)
{
	static const char *const names[] = {"save",  "nosave", "now",     "force",
					    "abort", "safe",   "failover"};
	const unsigned both = SHUTDOWN_SAVE | SHUTDOWN_NOSAVE;
	*words = 0;
	for (uint32_t i = 1; i < call->argc; i++) {
		unsigned k = 0;
		while (k < countof(names) && !span_is(call->argv[i], names[k]))
			k++;
		*words |= 1u << k;
	}
	return *words < SHUTDOWN_FAILOVER << 1 && (*words & both) != both &&
	       (*words == SHUTDOWN_ABORT || !(*words & SHUTDOWN_ABORT));
}

/* A long script may never end, so this cannot wait for a barrier. */
static void
shut_down_while_busy(struct server *server, struct call *call, unsigned words,
		     struct resp_writer *w)
{
	const struct server_group *group = server->group;
	const char *error;
	if (words == SHUTDOWN_ABORT && server_allows(server, ACTION_STAY))
		error = "ERR No shutdown in progress.";
	else if (!(words & SHUTDOWN_NOSAVE))
		error = server->commands.scripts.busy_error(group);
	else
		error = server->hooks.persist.shutdown_while_busy(server->hooks.persist.owner,
								  words);
	if (error != NULL)
		resp_error(w, error);
	else /* the client would take the reply to its next command for that of SHUTDOWN */
		call->session->flags |= SESSION_REPLY_OFF;
}

static void
cmd_shutdown(struct server *server, struct call *call, struct resp_writer *w)
{
	unsigned words;
	const char *error = NULL;
	bool valid = take_shutdown_words(call, &words);
	if (valid && (call->refused_as_busy || server_is_busy(server))) {
		shut_down_while_busy(server, call, words, w);
		return;
	}
	if (!valid)
		error = ERROR_SYNTAX;
	else
		error = server->hooks.persist.shutdown(server->hooks.persist.owner, words);
	if (error != NULL)
		resp_error(w, error);
	else if (words & SHUTDOWN_ABORT)
		resp_simple(w, "OK");
	else /* no reply now: the connection closes, or gets the error later */
		session_set_wait(call->session, WAIT_SHUTDOWN);
}

/* Begins or schedules a save. False: the error has been written. */
static bool
save_file(struct server *server, enum save_how how, bool *later, struct resp_writer *w)
{
	const char *error = server->hooks.persist.save(server->hooks.persist.owner, how, later);
	if (error != NULL)
		resp_error(refuse_in_handler(server, REFUSAL_SAVING, w), error);
	return error == NULL;
}

static void
cmd_bgsave(struct server *server, struct call *call, struct resp_writer *w)
{
	bool schedule = call->argc == 2 && span_is(call->argv[1], "schedule"), later = false;
	bool cancel = call->argc == 2 && span_is(call->argv[1], "cancel");
	if (!schedule && !cancel && call->argc != 1)
		resp_error(w, ERROR_SYNTAX);
	else if (cancel && save_file(server, SAVE_CANCEL, &later, w))
		resp_simple(w, later ? "Scheduled background saving cancelled"
				     : "Background saving cancelled");
	else if (!cancel && save_file(server, schedule ? SAVE_SCHEDULE : SAVE_NOW, &later, w))
		resp_simple(w, later ? "Background saving scheduled" : "Background saving started");
}

/* The rewrite begins at the end of the barrier, so after the rest of a transaction. */
static void
cmd_bgrewriteaof(struct server *server, struct call *call, struct resp_writer *w)
{
	bool later = false;
	const char *error = server->hooks.persist.rewrite_aof(server->hooks.persist.owner, &later);
	if (error != NULL)
		resp_error(refuse_in_handler(server, REFUSAL_SAVING, w), error);
	else if (later || (call->session->flags & SESSION_MULTI))
		resp_simple(w, "Background append only file rewriting scheduled");
	else
		resp_simple(w, "Background append only file rewriting started");
}

static void
cmd_save(struct server *server, struct call *call, struct resp_writer *w)
{
	bool later;
	if (save_file(server, SAVE_AWAIT, &later, w)) /* the lcore of its connection answers */
		session_set_wait(call->session, WAIT_SAVE);
}

static void
cmd_lastsave(struct server *server, struct call *, struct resp_writer *w)
{
	uint64_t at_s = server->hooks.persist.saved_at_s(server->hooks.persist.owner);
	resp_integer(w, (int64_t)at_s);
}

static void
cmd_lolwut(struct server *server, struct call *, struct resp_writer *w)
{
	char text[64];
	int len = snprintf(text, sizeof(text), "Pollis ver. %s\n", server->identity.version);
	resp_verbatim(w, "txt", (struct span){(const uint8_t *)text, (size_t)len});
}

/* ---- MODULE ---- */

static void
module_list(struct server *, struct call *, struct resp_writer *w)
{
	resp_array(w, 0);
}

static void
module_refuse(struct server *server, struct call *, struct resp_writer *w)
{
	resp_error(refuse_in_handler(server, REFUSAL_NO_FEATURE, w),
		   "ERR modules are not supported");
}

/* ---- the rows ---- */

static enum command_scope
config_scope(const struct server *server, const struct call *call)
{
	bool rewrites = call->argc == 2 && span_is(call->argv[1], "rewrite");
	if (span_is(call->argv[1], "get")) /* every lcore has all directives */
		return SCOPE_CONN;
	if (span_is(call->argv[1], "set")) /* the node applies it after the barrier */
		return SCOPE_STILL;
	return rewrites && server->config.file[0] != '\0' ? SCOPE_FILE : SCOPE_BARRIER;
}

/* clang-format off */
static const struct subcommand config_rows[] = {
	{"config|get", config_get, -3, ADMIN | NOSCRIPT | LOADING | STALE, SYNTAX("parameter..."),
	 SUB_ABOUT("2.0.0", "@admin @slow @dangerous", "Reads the directives that match")},
	HELP_OF("config", "@slow"),
	{"config|resetstat", config_resetstat, 2, ADMIN | NOSCRIPT | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded",
	 SUB_ABOUT("2.0.0", "@admin @slow @dangerous", "Resets the counters of INFO")},
	{"config|rewrite", config_rewrite_file, 2, ADMIN | NOSCRIPT | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded",
	 SUB_ABOUT("2.8.0", "@admin @slow @dangerous",
		   "Writes the current directives to the configuration file")},
	{"config|set", config_set_all, -4, ADMIN | NOSCRIPT | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded",
	 SYNTAX("(parameter value)..."),
	 SUB_ABOUT("2.0.0", "@admin @slow @dangerous", "Changes directives")},
};

static const struct subcommand module_rows[] = {
	HELP_OF("module", "@slow"),
	{"module|list", module_list, 2, ADMIN | NOSCRIPT, .tips = "nondeterministic_output_order",
	 SUB_ABOUT("4.0.0", "@admin @slow @dangerous", "Returns an empty list")},
	{"module|load", module_refuse, -3, ADMIN | NOSCRIPT | NO_ASYNC_LOADING,
	 SYNTAX("path [arg...]"),
	 SUB_ABOUT("4.0.0", "@admin @slow @dangerous", "Fails, because modules are not supported")},
	{"module|loadex", module_refuse, -3, ADMIN | NOSCRIPT | NO_ASYNC_LOADING,
	 SYNTAX("path [CONFIG:(name value),...] [ARGS:args...]"),
	 SUB_ABOUT("7.0.0", "@admin @slow @dangerous", "Fails, because modules are not supported")},
	{"module|unload", module_refuse, 3, ADMIN | NOSCRIPT | NO_ASYNC_LOADING, SYNTAX("name"),
	 SUB_ABOUT("4.0.0", "@admin @slow @dangerous", "Fails, because modules are not supported")},
};

static const struct command rows[] = {
	{"bgrewriteaof", cmd_bgrewriteaof, 1, ADMIN | NOSCRIPT | NO_ASYNC_LOADING, SCOPE_BARRIER,
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous",
	       "Rewrites the append-only file in the background")},
	{"bgsave", cmd_bgsave, -1, ADMIN | NOSCRIPT | NO_ASYNC_LOADING, SCOPE_BARRIER,
	 SYNTAX("[SCHEDULE|CANCEL]"),
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous",
	       "Writes the RDB file in the background")},
	{"config", run_subcommand, -2, 0, SCOPE_WORDS, .scope_of = config_scope,
	 CONTAINER(config_rows, TRAIT_CHECKS_WORDS), .is_private = config_word_is_private,
	 ABOUT("2.0.0", "server", "@slow", "Reads, sets and saves directives")},
	{"lastsave", cmd_lastsave, 1, LOADING | STALE | FAST, SCOPE_GATHER,
	 .gather = &gather_nothing, .tips = "nondeterministic_output",
	 ABOUT("1.0.0", "server", "@admin @fast @dangerous",
	       "Returns the time of the last RDB save")},
	{"lolwut", cmd_lolwut, -1, READONLY | FAST, SCOPE_CONN, SYNTAX("[VERSION:version/integer]"),
	 ABOUT("5.0.0", "server", "@read @fast", "Prints the server version")},
	{"module", run_subcommand, -2, 0, SCOPE_CONN, CONTAINER(module_rows, TRAIT_CHECKS_WORDS),
	 ABOUT("4.0.0", "server", "@slow", "Lists modules (always empty)")},
	{"save", cmd_save, 1, ADMIN | NOSCRIPT | NO_ASYNC_LOADING | NO_MULTI, SCOPE_STILL,
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous",
	       "Writes the RDB file and replies when it is complete")},
	{"shutdown", cmd_shutdown, -1, ADMIN | NOSCRIPT | LOADING | STALE | ALLOW_BUSY | NO_MULTI,
	 SCOPE_STILL, .traits = TRAIT_ENDS_SCRIPTS,
	 SYNTAX("[NOSAVE|SAVE] [NOW] [FORCE] [SAFE] [FAILOVER] [ABORT]"),
	 ABOUT("1.0.0", "server", "@admin @slow @dangerous", "Shuts down the server")},
	{"time", cmd_time, 1, LOADING | STALE | FAST, SCOPE_CONN, .tips = "nondeterministic_output",
	 ABOUT("2.6.0", "server", "@fast", "Returns the server's clock time")},
};
/* clang-format on */

const struct command_list server_commands = COMMAND_LIST(rows);
