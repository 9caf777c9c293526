/* app/db/exec/admit/access.c - derives an ACL request from a call's row, and reports denials. */
#include "app/db/exec/admit/access.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "proto/base/clear.h"
#include "proto/base/compiler.h"

#define NAME_SHOWN_MAX 128 /* bytes of a user's name in an error */

/* ---- what a call asks for ---- */

/* Converts bits of enum key_flag to rights. HGETEX and PFDEBUG are writes whose key specifications
 * name no change, although HGETEX can delete fields. */
static unsigned
rights_of(const struct command *c, unsigned does)
{
	bool changes = (does & (KEY_UPDATE | KEY_INSERT | KEY_DELETE)) ||
		       ((does & KEY_RW) && (c->flags & COMMAND_WRITE));
	return (does & KEY_ACCESS ? ACL_READ : 0u) | (changes ? ACL_WRITE : 0u);
}

/* The first key specification describes the first key, and the last one all other keys. */
static void
add_keys(struct acl_request *r, const struct command *c, const struct subcommand *sub)
{
	struct call_keys k;
	if (command_only_names_slot(c) || (sub != NULL && sub->key == 0) ||
	    !command_keys(c, r->argv, r->argc, &k))
		return;
	unsigned first = sub != NULL ? sub->does : c->specs[0].flags;
	if (first & KEY_VARIABLE)
		first = c->key_flags(r->argv, r->argc);
	if (c->shows_values != NULL && c->shows_values(r->argv, r->argc))
		first |= KEY_ACCESS;
	unsigned others = first;
	for (unsigned i = 1; i < KEY_SPECS_MAX && c->specs[i].flags != 0; i++)
		others = c->specs[i].flags;
	r->keys[0].at = (struct acl_range){k.first, 1, 1};
	r->keys[0].rights = rights_of(c, first);
	r->keys[1].at = (struct acl_range){k.next, k.step, call_keys_count(&k) - 1};
	r->keys[1].rights = rights_of(c, others);
}

/* This is Valkey's rule: the command has keys, or is in @read, @write or @keyspace. */
static bool
uses_selected_database(const struct command *c, const struct subcommand *sub, unsigned flags)
{
	if (flags & (COMMAND_READONLY | COMMAND_WRITE | COMMAND_READS_DATABASE))
		return true;
	if (sub != NULL ? sub->key != 0 : command_has_keys(c) && !command_only_names_slot(c))
		return true;
	return strstr(sub != NULL ? sub->categories : c->categories, "@keyspace") != NULL;
}

static struct acl_databases
databases_of(const struct server *server, const struct call *call, const struct subcommand *sub)
{
	const struct command *c = call->command;
	const struct session *s = call->session;
	unsigned flags = c->flags | (sub != NULL ? sub->flags : 0);
	struct acl_databases d = {
		.count = keyspace_databases(server->keys),
		.selected = s->flags & SESSION_MULTI ? s->transaction->db : s->db,
		.uses_all = (flags & COMMAND_ALL_DATABASES) != 0,
	};
	bool picks = (c->traits & TRAIT_PICKS_DATABASE) != 0;
	uint32_t after_keys = (uint32_t)c->last_key + 1;
	if ((picks || c->database_at != NULL) && call->argc > after_keys)
		d.named = (struct acl_range){after_keys, 1, call->argc - after_keys};
	d.uses_selected = !picks && uses_selected_database(c, sub, flags);
	return d;
}

static void
describe_call(const struct server *server, const struct call *call, struct acl_request *r)
{
	const struct command_set *set = &server->commands;
	const struct command *c = call->command;
	const struct subcommand *sub = call_subcommand(call);
	clear_small(r, sizeof(*r));
	r->argv = call->argv;
	r->argc = call->argc;
	if (c->flags & COMMAND_NO_AUTH)
		r->row = ACL_NO_ROW;
	else if (sub != NULL)
		r->row = set->row_count + (unsigned)(sub - set->subcommands);
	else
		r->row = (unsigned)(c - set->rows);
	if (sub == NULL && call->argc > 1 && (c->traits & TRAIT_CONTAINER))
		r->unlisted_in = &set->catalog;
	r->databases = databases_of(server, call, sub);
	add_keys(r, c, sub);
	if (c->channels != CHANNELS_NONE && call->argc > 1)
		r->channels = (struct acl_range){
			1, 1, c->channels == CHANNELS_FIRST ? 1 : call->argc - 1};
	r->channel_patterns = c->channels == CHANNELS_PATTERNS;
}

struct acl_verdict
access_check(const struct server *server, const struct acl_user *user, const struct call *call)
{
	struct acl_request request;
	describe_call(server, call, &request);
	return acl_check(user, &request);
}

NOINLINE bool
access_allows(const struct server *server, const struct call *call)
{
	const struct acl_user *user = session_user(call->session);
	return user == NULL || acl_user_is_unrestricted(user) ||
	       access_check(server, user, call).denial == ACL_ALLOWED;
}

bool
access_allows_any_key(const struct server *server, const struct call *call)
{
	const struct acl_user *user = session_user(call->session);
	if (user == NULL)
		return true;
	struct acl_request request;
	describe_call(server, call, &request);
	request.reads_any_key = true;
	return acl_check(user, &request).denial == ACL_ALLOWED;
}

/* ---- denials ---- */

struct span
access_object(const struct call *call, struct acl_verdict verdict)
{
	if (verdict.argument != 0)
		return call->argv[verdict.argument];
	const char *name = call_name(call);
	return span_of(name != NULL ? name : call->command->name);
}

static enum acl_denial
note_denial(struct server *server, const struct call *call, const struct session *client)
{
	const struct acl_user *user = session_user(call->session);
	struct acl_verdict verdict = access_check(server, user, call);
	if (verdict.denial == ACL_ALLOWED) /* it got the right after the call was identified */
		verdict.denial = ACL_DENIED_COMMAND;
	const struct acl_event event = {.reason = verdict.denial,
					.in_script = call->session != client,
					.object = access_object(call, verdict),
					.user = user->name};
	acl_log_note(server, client, &event);
	return verdict.denial;
}

/* The text names no database, key or channel, as in Redis. */
static void
describe_denial(struct server *server, const struct call *call, const struct session *client,
		const char *start, char text[ACCESS_TEXT_MAX])
{
	struct span user = session_user(call->session)->name;
	enum acl_denial denial = note_denial(server, call, client);
	if (denial == ACL_DENIED_COMMAND)
		snprintf(text, ACCESS_TEXT_MAX,
			 "%sUser %.*s has no permissions to run the '%s' command", start,
			 (int)(user.len < NAME_SHOWN_MAX ? user.len : NAME_SHOWN_MAX),
			 (const char *)user.at, call_name(call));
	else
		snprintf(text, ACCESS_TEXT_MAX, "%sNo permissions to access %s", start,
			 denial == ACL_DENIED_DATABASE ? "database"
			 : denial == ACL_DENIED_KEY    ? "a key"
						       : "a channel");
}

void
access_deny(struct server *server, const struct call *call, struct resp_writer *w)
{
	char text[ACCESS_TEXT_MAX];
	const char *name = call_name(call);
	if (name == NULL) {
		reply_unknown_subcommand(w, call);
		return;
	}
	call->session->last_command = name;
	describe_denial(server, call, call->session, "", text);
	resp_errorf(w, "NOPERM %s", text);
}

void
access_deny_in_exec(struct server *server, const struct call *call, struct resp_writer *w)
{
	static const char *const reasons[ACL_DENIAL_COUNT] = {
		[ACL_DENIED_DATABASE] = "",
		[ACL_DENIED_COMMAND] = " to execute the command or subcommand",
		[ACL_DENIED_KEY] = " to touch the specified keys",
		[ACL_DENIED_CHANNEL] = " to access one of the channels used as arguments",
	};
	resp_errorf(w,
		    "NOPERM ACLs rules changed between the moment the transaction was accumulated "
		    "and the EXEC call. This command is no longer allowed for the following "
		    "reason: no permission%s",
		    reasons[note_denial(server, call, call->session)]);
}

const char *
access_deny_in_script(struct server *server, const struct call *call, const struct session *client,
		      char text[ACCESS_TEXT_MAX])
{
	describe_denial(server, call, client, "ERR ACL failure in script: ", text);
	return text;
}
