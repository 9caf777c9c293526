/* app/db/cmd/clients/cmd_connection.c - commands about the connection itself: PING, ECHO, AUTH,
 * HELLO, RESET, QUIT, CLIENT. */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "app/db/cmd/clients/client_filter.h"
#include "app/db/cmd/clients/cmd_tracking.h"
#include "app/db/cmd/command.h"
#include "app/db/cmd/session_text.h"
#include "app/db/cmd/version.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/stats/private_words.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

#define CLIENT_LINE_MAX 1024 /* bytes of a line of CLIENT LIST, without the names */

static void
cmd_ping(struct server *, struct call *call, struct resp_writer *w)
{
	if (call->argc > 2) {
		reply_wrong_arity(w, "ping");
	} else if ((call->session->flags & SESSION_SUBSCRIBED) && w->protocol < 3) {
		resp_array(w, 2);
		resp_bulk_text(w, "pong");
		resp_bulk(w, call->argc == 2 ? call->argv[1] : SPAN(""));
	} else if (call->argc == 2) {
		resp_bulk(w, call->argv[1]);
	} else {
		resp_raw(w, SPAN("+PONG\r\n"));
	}
}

static void
cmd_echo(struct server *, struct call *call, struct resp_writer *w)
{
	resp_bulk(w, call->argv[1]);
}

static void
cmd_quit(struct server *, struct call *call, struct resp_writer *w)
{
	resp_simple(w, "OK");
	call->session->flags |= SESSION_CLOSE_AFTER_REPLY;
}

static bool
authenticate(struct server *server, struct call *call, struct span name, struct span password,
	     struct resp_writer *w)
{
	if (span_equal(name, SPAN(USER_INTERNAL)) &&
	    users_authenticate_node(server, call->session, password))
		return true;
	if (span_equal(name, SPAN(USER_PROBE)) &&
	    users_authenticate_probe(server, call->session, password))
		return true;
	/* The password is hashed for an unknown user too, so that timing does not tell. */
	const struct acl_user *user = users_find(server, name);
	if (acl_user_accepts(user != NULL ? user : &acl_nobody, password)) {
		users_authenticate(server, call->session, user);
		return true;
	}
	const struct acl_event event = {
		.reason = ACL_DENIED_AUTH, .object = call->argv[0], .user = name};
	acl_log_note(server, call->session, &event);
	resp_error(w, "WRONGPASS invalid username-password pair or user is disabled.");
	return false;
}

static void
cmd_auth(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc > 3) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (call->argc == 2 && users_find(server, ACL_DEFAULT_USER)->nopass) {
		resp_error(w, "ERR AUTH <password> called without any password configured for the "
			      "default user. Are you sure your configuration is correct?");
		return;
	}
	struct span user = call->argc == 3 ? call->argv[1] : ACL_DEFAULT_USER;
	if (authenticate(server, call, user, call->argv[call->argc - 1], w))
		resp_simple(w, "OK");
}

static void
cmd_reset(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	transaction_end(server, s);
	pubsub_leave(server, s);
	tracking_stop(server, s);
	s->flags &= ~(uint32_t)(SESSION_READONLY | SESSION_ASKING | SESSION_REPLY_OFF |
				SESSION_NO_EVICT | SESSION_NO_TOUCH | SESSION_MONITOR |
				SESSION_IMPORT_SOURCE);
	s->db = 0;
	session_rename(server, &s->name, SPAN(""));
	s->protocol = w->protocol = 2;
	if ((s->flags & (SESSION_PRIMARY | SESSION_SCRIPT)) == 0)
		users_begin_session(server, s);
	resp_simple(w, "RESET");
}

/* ---- names ---- */

static bool
is_printable(struct span name)
{
	for (size_t i = 0; i < name.len; i++)
		if (name.at[i] < '!' || name.at[i] > '~')
			return false;
	return true;
}

static bool
check_name(struct span name, struct resp_writer *w)
{
	if (is_printable(name))
		return true;
	resp_error(w, "ERR Client names cannot contain spaces, newlines or special characters.");
	return false;
}

static bool
set_name(struct server *server, char **name, struct span to, struct resp_writer *w)
{
	if (session_rename(server, name, to))
		return true;
	reply_out_of_memory(w);
	return false;
}

static void
reply_hello(struct server *server, struct session *session, struct resp_writer *w)
{
	w->protocol = session->protocol;
	const char *zone = server->config.availability_zone;
	resp_map(w, 7 + (*zone != '\0'));
	resp_bulk_text(w, "server");
	resp_bulk_text(w, "redis");
	resp_bulk_text(w, "version");
	resp_bulk_text(w, REPORTED_VERSION);
	resp_bulk_text(w, "proto");
	resp_integer(w, session->protocol);
	resp_bulk_text(w, "id");
	resp_integer(w, (int64_t)session->id);
	resp_bulk_text(w, "mode");
	resp_bulk_text(w, server->group->sharded ? "cluster" : "standalone");
	resp_bulk_text(w, "role");
	resp_bulk_text(w, node_shows_replica(server->group) ? "replica" : "master");
	resp_bulk_text(w, "modules");
	resp_array(w, 0);
	if (*zone != '\0') {
		resp_bulk_text(w, "availability_zone");
		resp_bulk_text(w, zone);
	}
}

struct hello_options {            /* these point into argv, or are NULL */
	const struct span *login; /* the user, followed by the password */
	const struct span *name;
};

static bool
take_hello_options(const struct call *call, struct hello_options *o, struct resp_writer *w)
{
	for (uint32_t i = 2; i < call->argc; i++) {
		uint32_t more = call->argc - i - 1;
		if (span_is(call->argv[i], "auth") && more >= 2) {
			o->login = &call->argv[i + 1];
			i += 2;
		} else if (span_is(call->argv[i], "setname") && more >= 1) {
			o->name = &call->argv[++i];
			if (!check_name(*o->name, w))
				return false;
		} else {
			resp_errorf(w, "ERR Syntax error in HELLO option '%.*s'",
				    (int)call->argv[i].len, (const char *)call->argv[i].at);
			return false;
		}
	}
	return true;
}

/* A HELLO that fails changes nothing. */
static void
cmd_hello(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *session = call->session;
	struct hello_options o = {.login = NULL};
	int64_t protocol = session->protocol;
	if (call->argc > 1 && (!number_parse(call->argv[1].at, call->argv[1].len, &protocol) ||
			       protocol < 2 || protocol > 3)) {
		bool number = number_parse(call->argv[1].at, call->argv[1].len, &protocol);
		resp_error(w, number ? "NOPROTO unsupported protocol version"
				     : "ERR Protocol version is not an integer or out of range");
		return;
	}
	if (!take_hello_options(call, &o, w) ||
	    (o.login != NULL && !authenticate(server, call, o.login[0], o.login[1], w)))
		return;
	if ((session->flags & SESSION_AUTHENTICATED) == 0) {
		resp_error(w,
			   "NOAUTH HELLO must be called with the client already authenticated, "
			   "otherwise the HELLO <proto> AUTH <user> <pass> option can be used to "
			   "authenticate the client and select the RESP protocol version at the "
			   "same time");
		return;
	}
	if (o.name != NULL && !set_name(server, &session->name, *o.name, w))
		return;
	session->protocol = (uint8_t)protocol;
	reply_hello(server, session, w);
}

/* ---- CLIENT ---- */

#define PAUSE_MS_MAX (UINT64_MAX / 2000) /* a longer pause has no end */

void
session_flag_letters(const struct session *s, char text[SESSION_FLAGS_MAX])
{
	static const struct {
		uint32_t flag; /* 0: it is blocked */
		char letter;
	} letters[] = {
		{SESSION_REPLICA, 'S'},
		{SESSION_PRIMARY, 'M'},
		{0, 'b'},
		{SESSION_SUBSCRIBED, 'P'},
		{SESSION_MONITOR, 'O'},
		{SESSION_MULTI, 'x'},
		{SESSION_CLOSE_AFTER_REPLY, 'c'},
		{SESSION_CLOSE_NOW, 'A'},
		{SESSION_READONLY, 'r'},
		{SESSION_NO_EVICT, 'e'},
		{SESSION_NO_TOUCH, 'T'},
		{SESSION_IMPORT_SOURCE, 'I'},
	};
	size_t n = 0;
	for (size_t i = 0; i < countof(letters); i++)
		if (letters[i].flag != 0 ? (s->flags & letters[i].flag) != 0
					 : session_is_blocked(s))
			text[n++] = letters[i].letter;
	const struct tracking_status tracking = tracking_status(s);
	if (tracking.options != 0)
		text[n++] = 't';
	if (tracking.broken)
		text[n++] = 'R';
	if (tracking.options & TRACKING_BCAST)
		text[n++] = 'B';
	if (watches_are_dirty(s->watches))
		text[n++] = 'd';
	if (session_is_local(s))
		text[n++] = 'U';
	if (n == 0)
		text[n++] = 'N';
	text[n] = '\0';
}

static struct span
user_name(const struct session *s)
{
	return session_user(s) != NULL ? session_user(s)->name : SPAN("(superuser)");
}

static const char *
or_empty(const char *name)
{
	return name != NULL ? name : "";
}

size_t
session_text(const struct server *server, const struct session *s, char *at, size_t size)
{
	uint64_t now_ms = server->now_us / 1000;
	char flags[SESSION_FLAGS_MAX], remote[SESSION_PATH_MAX], local[SESSION_PATH_MAX];
	session_flag_letters(s, flags);
	bool multi = (s->flags & SESSION_MULTI) != 0;
	int64_t queued = multi ? (int64_t)s->transaction->count : -1;
	uint64_t bytes = multi ? s->transaction->bytes : 0;
	int n = snprintf(
		at, size,
		"id=%lu addr=%s laddr=%s fd=-1 name=%s age=%lu idle=%lu flags=%s db=%u sub=%u "
		"psub=%u ssub=%u multi=%ld watch=%lu qbuf=%lu qbuf-free=0 argv-mem=0 "
		"multi-mem=%lu rbs=0 rbp=0 obl=0 oll=0 omem=%lu tot-mem=%lu events=r cmd=%s "
		"user=%.*s redir=%ld resp=%u lib-name=%s lib-ver=%s capa=%s "
		"tot-net-in=%lu tot-cmds=%lu",
		s->id, session_shown_address(server, s, s->address, remote),
		session_shown_address(server, s, s->local_address, local), or_empty(s->name),
		elapsed(s->created_ms, now_ms) / 1000, elapsed(s->active_ms, now_ms) / 1000, flags,
		s->db, pubsub_count(s, CHANNEL_PLAIN), pubsub_count(s, CHANNEL_PATTERN),
		pubsub_count(s, CHANNEL_SHARD), queued, watches_count(s->watches),
		s->input_buffered, bytes, s->output_buffered,
		s->input_buffered + s->output_buffered + bytes + s->watched_bytes +
			s->subscribed_bytes,
		s->last_command != NULL ? s->last_command : "NULL", (int)user_name(s).len,
		(const char *)user_name(s).at, tracking_status(s).redirect, s->protocol,
		or_empty(s->lib_name), or_empty(s->lib_version), s->follows_redirects ? "r" : "",
		s->bytes_in, s->commands);
	return n < 0 ? 0 : (size_t)n < size ? (size_t)n : size - 1;
}

static size_t
client_line(const struct server *server, const struct session *s, char *at, size_t size)
{
	size_t len = session_text(server, s, at, size - 1);
	if ((s->flags & SESSION_PRIMARY) == 0)
		len += server->hooks.serve.transport(s, at + len, size - 1 - len);
	at[len] = '\n';
	return len + 1;
}

static size_t
client_line_size(const struct session *s)
{
	return CLIENT_LINE_MAX + user_name(s).len + strlen(or_empty(s->name)) +
	       strlen(or_empty(s->lib_name)) + strlen(or_empty(s->lib_version));
}

struct whole_line {
	char *at;
	size_t size;
	char on_stack[2 * CLIENT_LINE_MAX];
};

/* Formats the client's line. A long name needs memory; without that the line is cut. */
static struct span
whole_line_open(struct whole_line *l, struct server *server, const struct session *s)
{
	struct allocator *a = server->allocator;
	l->size = client_line_size(s);
	l->at = l->size > sizeof(l->on_stack) ? a->alloc(a, l->size) : NULL;
	if (l->at == NULL) {
		l->at = l->on_stack;
		l->size = sizeof(l->on_stack);
	}
	return (struct span){(const uint8_t *)l->at, client_line(server, s, l->at, l->size)};
}

static void
whole_line_close(struct whole_line *l, struct server *server)
{
	if (l->at != l->on_stack)
		server->allocator->release(server->allocator, l->at, l->size);
}

/* A killed client is not listed, although its own lcore may not have closed it yet. */
static bool
is_wanted(const struct client_filter *f, const struct session *s)
{
	return (s->flags & SESSION_CLOSE_NOW) == 0 && client_filter_matches(f, s);
}

/* With invalid arguments this lists no client; the handler writes the error. */
static void
share_clients(struct server *server, const struct call *call, struct gathered *g)
{
	struct resp_writer nowhere = {.sink = &call_nowhere};
	struct client_filter f;
	const struct session *s;
	struct whole_line line;
	if (!client_filter_parse(server, call, false, &f, &nowhere))
		return;
	TAILQ_FOREACH (s, &server->sessions.list, link)
		if (is_wanted(&f, s)) {
			resp_raw(g->w, whole_line_open(&line, server, s));
			whole_line_close(&line, server);
		}
}

static const struct gather gather_clients = {.size = NULL, .share = share_clients};

/* Our primary, which no server counts among its clients, comes last. */
static void
reply_gathered_clients(struct server *server, const struct client_filter *f, struct resp_writer *w)
{
	const struct session *primary = server->group->primary;
	struct gathered *g = server->gathered;
	char line[CLIENT_LINE_MAX];
	size_t len = primary != NULL && is_wanted(f, primary)
			     ? client_line(server, primary, line, sizeof(line))
			     : 0;
	resp_verbatim_begin(w, "txt", g->bytes + len);
	g->append(g, w);
	resp_raw(w, (struct span){(const uint8_t *)line, len});
	resp_verbatim_end(w);
}

static void
client_list(struct server *server, struct call *call, struct resp_writer *w)
{
	struct client_filter f;
	if (!client_filter_parse(server, call, false, &f, w))
		return;
	if (server->gathered != NULL) {
		reply_gathered_clients(server, &f, w);
		return;
	}
	const struct server_group *group = server->group;
	const struct session *s;
	size_t size = 1 + CLIENT_LINE_MAX, len = 0;
	for (unsigned i = 0; i < group->count; i++)
		TAILQ_FOREACH (s, &group->servers[i]->sessions.list, link)
			size += client_line_size(s);
	char *text = server->allocator->alloc(server->allocator, size);
	if (text == NULL) {
		reply_out_of_memory(w);
		return;
	}
	for (unsigned i = 0; i < group->count; i++)
		TAILQ_FOREACH (s, &group->servers[i]->sessions.list, link)
			if (is_wanted(&f, s))
				len += client_line(server, s, text + len, client_line_size(s));
	if (group->primary != NULL && is_wanted(&f, group->primary))
		len += client_line(server, group->primary, text + len, CLIENT_LINE_MAX);
	resp_verbatim(w, "txt", (struct span){(const uint8_t *)text, len});
	server->allocator->release(server->allocator, text, size);
}

/* Marks one server's matching sessions for closing, and returns their number. */
static int64_t
kill_sessions_of(struct server *server, struct server *other, struct call *call,
		 const struct client_filter *f)
{
	int64_t killed = 0;
	struct session *s;
	TAILQ_FOREACH (s, &other->sessions.list, link) {
		if (!client_filter_matches(f, s) ||
		    (s->flags & SESSION_CLOSE_NOW) != 0) /* already killed */
			continue;
		s->flags |= s == call->session ? SESSION_CLOSE_AFTER_REPLY : SESSION_CLOSE_NOW;
		killed++;
		blocked_client_drop(server, s);
		if (s->flags & SESSION_REPLICA)
			other->hooks.repl.replica_killed(other->hooks.repl.owner, s);
	}
	if (killed > 0)
		other->wants |= SERVER_WANT_SWEEP;
	return killed;
}

static int64_t
kill_sessions(struct server *server, struct call *call, const struct client_filter *f)
{
	int64_t killed = 0;
	struct session *primary = server->group->primary;
	for (unsigned i = 0; i < server->group->count; i++)
		killed += kill_sessions_of(server, server->group->servers[i], call, f);
	if (primary != NULL && client_filter_matches(f, primary) &&
	    (primary->flags & SESSION_CLOSE_NOW) == 0) {
		primary->flags |= SESSION_CLOSE_NOW;
		killed++;
		if (!(call->session->flags & SESSION_PRIMARY))
			server->hooks.lcore.primary_killed(server->hooks.lcore.owner);
	}
	return killed;
}

static void
client_kill(struct server *server, struct call *call, struct resp_writer *w)
{
	struct client_filter f = {.server = server,
				  .is[BY_ADDR] = {.values = &call->argv[2], .count = 1}};
	if (call->argc > 3) {
		if (client_filter_parse(server, call, true, &f, w))
			resp_integer(w, kill_sessions(server, call, &f));
	} else if (kill_sessions(server, call, &f) > 0) { /* the old form may kill the caller too */
		resp_simple(w, "OK");
	} else {
		resp_error(w, "ERR No such client");
	}
}

static void
client_reply(struct server *, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	if (span_is(call->argv[2], "on")) {
		s->flags &= ~(uint32_t)(SESSION_REPLY_OFF | SESSION_REPLY_SKIP |
					SESSION_REPLY_SKIP_NEXT);
		resp_simple(w, "OK");
	} else if (span_is(call->argv[2], "off")) {
		s->flags |= SESSION_REPLY_OFF;
	} else if (span_is(call->argv[2], "skip")) {
		if ((s->flags & SESSION_REPLY_OFF) == 0)
			s->flags |= SESSION_REPLY_SKIP_NEXT;
	} else {
		resp_error(w, ERROR_SYNTAX);
	}
}

static void
client_id(struct server *, struct call *call, struct resp_writer *w)
{
	resp_integer(w, (int64_t)call->session->id);
}

static void
client_getname(struct server *, struct call *call, struct resp_writer *w)
{
	if (call->session->name != NULL)
		resp_bulk_text(w, call->session->name);
	else
		resp_null(w);
}

static void
client_setname(struct server *server, struct call *call, struct resp_writer *w)
{
	if (check_name(call->argv[2], w) &&
	    set_name(server, &call->session->name, call->argv[2], w))
		resp_simple(w, "OK");
}

static void
client_info(struct server *server, struct call *call, struct resp_writer *w)
{
	struct whole_line line;
	resp_verbatim(w, "txt", whole_line_open(&line, server, call->session));
	whole_line_close(&line, server);
}

/* Sets the session's flag for ON, and clears it for OFF. */
static void
change_flag(struct call *call, uint32_t flag, struct resp_writer *w)
{
	struct session *s = call->session;
	bool on = span_is(call->argv[2], "on");
	if (!on && !span_is(call->argv[2], "off")) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	s->flags = on ? s->flags | flag : s->flags & ~flag;
	resp_simple(w, "OK");
}

/* Unknown capabilities are ignored, as in Valkey. */
static void
client_capa(struct server *, struct call *call, struct resp_writer *w)
{
	for (uint32_t i = 2; i < call->argc; i++) {
		call->session->follows_redirects |= span_is(call->argv[i], "redirect");
		call->session->knows_cluster |= span_is(call->argv[i], "cluster");
	}
	resp_simple(w, "OK");
}

static void
client_no_evict(struct server *, struct call *call, struct resp_writer *w)
{
	change_flag(call, SESSION_NO_EVICT, w);
}

static void
client_no_touch(struct server *, struct call *call, struct resp_writer *w)
{
	change_flag(call, SESSION_NO_TOUCH, w);
}

static void
client_import_source(struct server *server, struct call *call, struct resp_writer *w)
{
	if (server->config.import_mode || span_is(call->argv[2], "off"))
		change_flag(call, SESSION_IMPORT_SOURCE, w);
	else
		resp_error(w, "ERR Server is not in import mode");
}

/* A second pause can only make the one in force longer or stricter. */
static void
pause_all_servers(struct server *server, uint32_t stops, uint64_t ms, struct resp_writer *w)
{
	uint64_t until_us = ms > PAUSE_MS_MAX ? UINT64_MAX - 1 : server->now_us + ms * 1000;
	for (unsigned i = 0; i < server->group->count; i++) {
		struct server *m = server->group->servers[i];
		bool paused = server->now_us < m->pause.until_us;
		m->pause.stops = STOP_CLIENT_PAUSE | stops | (paused ? m->pause.stops : 0);
		m->pause.until_us =
			paused && m->pause.until_us > until_us ? m->pause.until_us : until_us;
	}
	resp_simple(w, "OK");
}

static void
client_pause(struct server *server, struct call *call, struct resp_writer *w)
{
	uint32_t stops = STOP_CLIENT_PAUSE_ALL;
	int64_t ms;
	if (call->argc > 4) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (call->argc == 4 && span_is(call->argv[3], "write")) {
		stops = STOP_CLIENT_PAUSE;
	} else if (call->argc == 4 && !span_is(call->argv[3], "all")) {
		resp_error(w, "ERR CLIENT PAUSE mode must be WRITE or ALL");
		return;
	}
	if (!number_parse(call->argv[2].at, call->argv[2].len, &ms))
		resp_error(w, "ERR timeout is not an integer or out of range");
	else if (ms < 0)
		resp_error(w, "ERR timeout is negative");
	else if (ms > INT64_MAX - (int64_t)server->wall_ms)
		resp_error(w, "ERR timeout is out of range");
	else
		pause_all_servers(server, stops, (uint64_t)ms, w);
}

static void
client_unpause(struct server *server, struct call *, struct resp_writer *w)
{
	for (unsigned i = 0; i < server->group->count; i++)
		server->group->servers[i]->pause.until_us = 0;
	resp_simple(w, "OK");
}

/* A client in WAIT gets its reply from its own lcore, in that lcore's next turn. */
static void
unblock(struct server *server, int64_t id, bool error, struct resp_writer *w)
{
	unsigned number;
	struct session *s = session_find(server->group, (uint64_t)id, &number);
	if (s != NULL &&
	    blocked_client_unblock(server, s, error ? UNBLOCK_COMMAND : UNBLOCK_TIMEOUT)) {
		resp_integer(w, 1);
		return;
	}
	bool waits = s != NULL && s->wait == WAIT_REPLICAS;
	if (waits)
		session_set_wait(s, error ? WAIT_UNBLOCKED_ERROR : WAIT_UNBLOCKED);
	resp_integer(w, waits);
}

static void
client_unblock(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t id;
	if (call->argc > 4)
		reply_subcommand_syntax(w, call);
	else if (call->argc == 4 && !span_is(call->argv[3], "timeout") &&
		 !span_is(call->argv[3], "error"))
		resp_error(w, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
	else if (take_integer(call->argv[2], &id, w))
		unblock(server, id, call->argc == 4 && span_is(call->argv[3], "error"), w);
}

/* CLIENT SETINFO is from Redis 7.2. Current client libraries send it when they connect. */
static void
client_setinfo(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	struct span value = call->argv[3];
	bool name = span_is(call->argv[2], "lib-name");
	if (!name && !span_is(call->argv[2], "lib-ver")) {
		resp_errorf(w, "ERR Unrecognized option '%.*s'", (int)call->argv[2].len,
			    (const char *)call->argv[2].at);
		return;
	}
	if (!is_printable(value))
		resp_errorf(w, "ERR %.*s cannot contain spaces, newlines or special characters.",
			    (int)call->argv[2].len, (const char *)call->argv[2].at);
	else if (set_name(server, name ? &s->lib_name : &s->lib_version, value, w))
		resp_simple(w, "OK");
}

/* ---- the rows ---- */

static enum command_scope
client_scope(const struct server *server, const struct call *call)
{
	if (span_is(call->argv[1], "tracking") && client_tracking_is_local(server, call))
		return SCOPE_CONN;
	if (span_is(call->argv[1], "list"))
		return SCOPE_GATHER;
	if (span_is(call->argv[1], "pause")) /* the end of the barrier stops expiry */
		return SCOPE_STILL;
	return span_is_one_of(call->argv[1], "kill unpause unblock tracking") ? SCOPE_BARRIER
									      : SCOPE_CONN;
}

/* clang-format off */
#define CLIENT_TYPE "(NORMAL|PRIMARY|MASTER|REPLICA|SLAVE|PUBSUB)"
#define NEGATABLE(not) \
	not "ID:id/integer...|" not "TYPE:" CLIENT_TYPE "|" not "USER:username|" \
	not "ADDR:address|" not "LADDR:address|" not "IP:ip|" not "NAME:name|" not "FLAGS:flags|" \
	not "LIB-NAME:name|" not "LIB-VER:version|" not "DB:db/integer|" not "CAPA:capa|"
#define FILTER \
	NEGATABLE("") NEGATABLE("NOT-") "MAXAGE:seconds/integer|IDLE:seconds/integer|SKIPME:(YES|NO)"

static const struct subcommand client_rows[] = {
	{"client|caching", client_caching, 3, NOSCRIPT | LOADING | STALE, SYNTAX("(YES|NO)"),
	 SUB_ABOUT("6.0.0", "@slow @connection",
		   "Decides whether the keys of the next command are tracked")},
	{"client|capa", client_capa, -3, NOSCRIPT | LOADING | STALE | ALLOW_BUSY, .of_valkey = true,
	 SYNTAX("capability..."),
	 SUB_ABOUT("8.0.0", "@slow @connection", "Announces what this client supports")},
	{"client|getname", client_getname, 2, NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("2.6.9", "@slow @connection", "Returns the name of this connection")},
	{"client|getredir", client_getredir, 2, NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("6.0.0", "@slow @connection",
		   "Returns the ID of the client that gets this one's invalidations")},
	HELP_OF("client", "@slow @connection"),
	{"client|id", client_id, 2, NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("5.0.0", "@slow @connection", "Returns the ID of this connection")},
	{"client|import-source", client_import_source, 3, NOSCRIPT | LOADING | STALE,
	 .of_valkey = true, SYNTAX("(ON|OFF)"),
	 SUB_ABOUT("8.1.0", "@slow @connection",
		   "Lets this connection see expired keys in import mode")},
	{"client|info", client_info, 2, NOSCRIPT | LOADING | STALE,
	 .tips = "nondeterministic_output",
	 SUB_ABOUT("6.2.0", "@slow @connection", "Describes this connection")},
	{"client|kill", client_kill, -3, ADMIN | NOSCRIPT | LOADING | STALE,
	 SYNTAX("(address|(" FILTER ")...)"),
	 SUB_ABOUT("2.4.0", "@admin @slow @dangerous @connection",
		   "Closes the connections that match")},
	{"client|list", client_list, -2, ADMIN | NOSCRIPT | LOADING | STALE,
	 .tips = "nondeterministic_output", SYNTAX("[" FILTER "]..."),
	 SUB_ABOUT("2.4.0", "@admin @slow @dangerous @connection",
		   "Describes the connections that match")},
	{"client|no-evict", client_no_evict, 3, ADMIN | NOSCRIPT | LOADING | STALE,
	 SYNTAX("(ON|OFF)"),
	 SUB_ABOUT("7.0.0", "@admin @slow @dangerous @connection",
		   "Exempts this connection from client eviction")},
	{"client|no-touch", client_no_touch, 3, NOSCRIPT | LOADING | STALE, SYNTAX("(ON|OFF)"),
	 SUB_ABOUT("7.2.0", "@slow @connection",
		   "Keeps this connection's reads from affecting eviction")},
	{"client|pause", client_pause, -3, ADMIN | NOSCRIPT | LOADING | STALE,
	 SYNTAX("timeout/integer [WRITE|ALL]"),
	 SUB_ABOUT("3.0.0", "@admin @slow @dangerous @connection",
		   "Delays all commands, or writes, for some time")},
	{"client|reply", client_reply, 3, NOSCRIPT | LOADING | STALE, SYNTAX("(ON|OFF|SKIP)"),
	 SUB_ABOUT("3.2.0", "@slow @connection", "Turns replies off or on, or skips one")},
	{"client|setinfo", client_setinfo, 4, NOSCRIPT | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded",
	 SYNTAX("(LIB-NAME:libname|LIB-VER:libver)"),
	 SUB_ABOUT("7.2.0", "@slow @connection",
		   "Records the name or version of the client library")},
	{"client|setname", client_setname, 3, NOSCRIPT | LOADING | STALE, SYNTAX("connection-name"),
	 SUB_ABOUT("2.6.9", "@slow @connection", "Names this connection")},
	{"client|tracking", client_tracking, -3, NOSCRIPT | LOADING | STALE,
	 SYNTAX("(ON|OFF) [REDIRECT:client-id/integer] [PREFIX:prefix,...] [BCAST] [OPTIN] "
		"[OPTOUT] [NOLOOP]"),
	 SUB_ABOUT("6.0.0", "@slow @connection", "Turns invalidation messages on or off")},
	{"client|trackinginfo", client_trackinginfo, 2, NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("6.2.0", "@slow @connection",
		   "Describes the tracking settings of this connection")},
	{"client|unblock", client_unblock, -3, ADMIN | NOSCRIPT | LOADING | STALE,
	 SYNTAX("client-id/integer [TIMEOUT|ERROR]"),
	 SUB_ABOUT("5.0.0", "@admin @slow @dangerous @connection",
		   "Ends the wait of a blocked client")},
	{"client|unpause", client_unpause, 2, ADMIN | NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("6.2.0", "@admin @slow @dangerous @connection", "Ends CLIENT PAUSE")},
};

static const struct command rows[] = {
	{"auth", cmd_auth, -2, NOSCRIPT | LOADING | STALE | FAST | NO_AUTH | ALLOW_BUSY, SCOPE_CONN,
	 .traits = TRAIT_STANDS_ALONE, .is_private = auth_word_is_private,
	 SYNTAX("[username] password"),
	 ABOUT("1.0.0", "connection", "@fast @connection", "Authenticates the client")},
	{"client", run_subcommand, -2, 0, SCOPE_WORDS, .scope_of = client_scope,
	 .gather = &gather_clients,
	 CONTAINER(client_rows, TRAIT_STANDS_ALONE | TRAIT_CHECKS_WORDS | TRAIT_ENDS_SILENCE),
	 ABOUT("2.4.0", "connection", "@slow", "Inspects and manages client connections")},
	{"echo", cmd_echo, 2, LOADING | STALE | FAST, SCOPE_CONN, SYNTAX("message"),
	 ABOUT("1.0.0", "connection", "@fast @connection", "Returns its argument")},
	{"hello", cmd_hello, -1, NOSCRIPT | LOADING | STALE | FAST | NO_AUTH | ALLOW_BUSY,
	 SCOPE_CONN, .traits = TRAIT_STANDS_ALONE, .is_private = hello_word_is_private,
	 SYNTAX("[protover/integer [AUTH:(username password)] [SETNAME:clientname]]"),
	 ABOUT("6.0.0", "connection", "@fast @connection",
	       "Selects the protocol version and describes the server")},
	{"ping", cmd_ping, -1, FAST, SCOPE_CONN, .traits = TRAIT_PROBES | TRAIT_WHILE_SUBSCRIBED,
	 .tips = "request_policy:all_shards response_policy:all_succeeded", SYNTAX("[message]"),
	 ABOUT("1.0.0", "connection", "@fast @connection", "Checks that the server responds")},
	{"quit", cmd_quit, -1, NOSCRIPT | LOADING | STALE | FAST | NO_AUTH | ALLOW_BUSY, SCOPE_CONN,
	 .traits = TRAIT_STANDS_ALONE | TRAIT_AT_ONCE | TRAIT_WHILE_SUBSCRIBED,
	 ABOUT("1.0.0", "connection", "@fast @connection", "Closes the connection")},
	{"reset", cmd_reset, 1, NOSCRIPT | LOADING | STALE | FAST | NO_AUTH | ALLOW_BUSY,
	 SCOPE_CONN,
	 .traits = TRAIT_STANDS_ALONE | TRAIT_AT_ONCE | TRAIT_RESETS | TRAIT_WHILE_SUBSCRIBED,
	 ABOUT("6.2.0", "connection", "@fast @connection", "Resets the state of the connection")},
};
/* clang-format on */

const struct command_list connection_commands = COMMAND_LIST(rows);
