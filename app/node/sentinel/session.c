/* app/node/sentinel/session.c - the command table of the sentinel port, and its handlers. */
#include "app/node/sentinel/session.h"

#include <stdcountof.h>
#include <stdio.h>

#include "app/db/cmd/version.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/text.h"
#include "proto/base/assert.h"
#include "proto/base/number.h"
#include "proto/resp/writer.h"

#define INFO_MAX    2048
#define SHOWN_MAX   128            /* bytes of a client's word in an error */
#define REQUEST_MAX ((size_t)8192) /* bytes */

struct request {
	struct sentinel_session *session;
	const struct sentinel_context *context;
	const struct sentinel_view *view;
	const struct span *argv;
	uint32_t argc;
	struct resp_writer *w;
};

static int
shown(struct span word)
{
	return word.len < SHOWN_MAX ? (int)word.len : SHOWN_MAX;
}

/* ---- connections ---- */

static bool
is_limited_to_subscriptions(const struct sentinel_session *s)
{
	return s->subscriptions.count > 0 && s->protocol == 2;
}

static void
run_ping(const struct request *r)
{
	if (r->argc > 2) {
		reply_wrong_arity(r->w, "ping");
	} else if (is_limited_to_subscriptions(r->session)) {
		resp_array(r->w, 2);
		resp_bulk_text(r->w, "pong");
		resp_bulk(r->w, r->argc == 2 ? r->argv[1] : SPAN(""));
	} else if (r->argc == 2) {
		resp_bulk(r->w, r->argv[1]);
	} else {
		resp_simple(r->w, "PONG");
	}
}

static void
keep_login(const struct request *r, struct span user, struct span password)
{
	struct sentinel_session *s = r->session;
	s->user.len = s->password.len = 0;
	if (!buffer_append(&s->user, r->context->allocator, user) ||
	    !buffer_append(&s->password, r->context->allocator, password))
		r->w->failed = true;
}

static void
run_auth(const struct request *r)
{
	if (r->argc > 3) {
		resp_error(r->w, "ERR syntax error");
		return;
	}
	keep_login(r, r->argc == 3 ? r->argv[1] : SPAN("default"), r->argv[r->argc - 1]);
	resp_ok(r->w);
}

/* Returns false after an error. *login is the index of AUTH's user, or stays as it is. */
static bool
take_hello_options(const struct request *r, uint32_t *login)
{
	for (uint32_t i = 2; i < r->argc; i += 2) {
		if (span_is(r->argv[i], "auth") && i + 2 < r->argc) {
			*login = ++i;
		} else if (!span_is(r->argv[i], "setname") || i + 1 == r->argc) {
			resp_errorf(r->w, "ERR Syntax error in HELLO option '%.*s'",
				    shown(r->argv[i]), (const char *)r->argv[i].at);
			return false;
		}
	}
	return true;
}

static void
run_hello(const struct request *r)
{
	struct resp_writer *w = r->w;
	int64_t protocol = r->session->protocol;
	uint32_t login = 0;
	if (r->argc > 1 && !number_parse(r->argv[1].at, r->argv[1].len, &protocol)) {
		resp_error(w, "ERR Protocol version is not an integer or out of range");
		return;
	}
	if (protocol != 2 && protocol != 3) {
		resp_error(w, "NOPROTO unsupported protocol version");
		return;
	}
	if (!take_hello_options(r, &login))
		return;
	if (login != 0)
		keep_login(r, r->argv[login], r->argv[login + 1]);
	w->protocol = r->session->protocol = (uint8_t)protocol;
	resp_map(w, 6);
	resp_bulk_text(w, "server");
	resp_bulk_text(w, "redis");
	resp_bulk_text(w, "version");
	resp_bulk_text(w, REPORTED_VERSION);
	resp_bulk_text(w, "proto");
	resp_integer(w, protocol);
	resp_bulk_text(w, "id");
	resp_integer(w, (int64_t)r->session->id);
	resp_bulk_text(w, "mode");
	resp_bulk_text(w, "sentinel");
	resp_bulk_text(w, "modules");
	resp_array(w, 0);
}

/* No command lists the clients or reads a key, so their names and options are not kept. */
static void
run_ok(const struct request *r)
{
	resp_ok(r->w);
}

static void
run_setinfo(const struct request *r)
{
	if (span_is(r->argv[2], "lib-name"))
		r->session->keeps_fastest = span_begins(r->argv[3], SPAN("go-redis"));
	resp_ok(r->w);
}

static void
run_client_id(const struct request *r)
{
	resp_integer(r->w, (int64_t)r->session->id);
}

static void
deliver(void *request, const struct sentinel_event *event)
{
	const struct request *r = request;
	sentinel_session_deliver(r->session, r->view, event, r->w);
}

/* See rule "Catching up". */
static void
run_subscribe(const struct request *r)
{
	struct sentinel_session *s = r->session;
	struct request to = *r;
	bool heard_roles = sentinel_hears(&s->subscriptions, SENTINEL_ROLE);
	const struct sentinel_names names = {r->argv + 1, r->argc - 1,
					     span_is(r->argv[0], "psubscribe")};
	sentinel_subscribe(&s->subscriptions, r->context->allocator, names, r->w);
	if (s->told.port != 0)
		sentinel_event_switch(&s->told, r->view, deliver, &to);
	if (!heard_roles)
		sentinel_event_role(r->view, deliver, &to);
}

static void
run_unsubscribe(const struct request *r)
{
	const struct sentinel_names names = {r->argv + 1, r->argc - 1,
					     span_is(r->argv[0], "punsubscribe")};
	sentinel_unsubscribe(&r->session->subscriptions, r->context->allocator, names, r->w);
}

/* ---- this node ---- */

static void
run_role(const struct request *r)
{
	resp_array(r->w, 2);
	resp_bulk_text(r->w, "sentinel");
	resp_array(r->w, 1);
	resp_bulk_text(r->w, r->view->name);
}

/* Returns whether the section is wanted. If so, it has added the title. */
static bool
begin_section(const struct request *r, struct text *t, const char *name, const char *title)
{
	bool is_wanted = r->argc == 1;
	for (uint32_t i = 1; i < r->argc; i++)
		is_wanted |= span_is(r->argv[i], name) ||
			     span_is_one_of(r->argv[i], "all default everything");
	if (is_wanted)
		text_add(t, "%s# %s\r\n", t->len > 0 ? "\r\n" : "", title);
	return is_wanted;
}

/* Unlike a server, a sentinel sends no verbatim string in RESP3. */
static void
run_info(const struct request *r)
{
	const struct sentinel_context *c = r->context;
	char bytes[INFO_MAX];
	struct text t = {.at = bytes, .size = sizeof(bytes)};
	if (begin_section(r, &t, "server", "Server"))
		text_add(&t,
			 "redis_version:" REPORTED_VERSION "\r\npollis_version:%s\r\n"
			 "redis_mode:sentinel\r\nrun_id:%s\r\ntcp_port:%u\r\n",
			 c->version, r->view->members[0].id, c->port);
	if (begin_section(r, &t, "clients", "Clients"))
		text_add(&t, "connected_clients:%u\r\nmaxclients:%u\r\n", c->clients,
			 c->clients_max);
	if (begin_section(r, &t, "sentinel", "Sentinel"))
		sentinel_add_info(r->view, &t);
	resp_bulk(r->w, (struct span){(const uint8_t *)bytes, t.len});
}

static void
run_myid(const struct request *r)
{
	resp_bulk_text(r->w, r->view->members[0].id);
}

/* ---- the set ---- */

static bool
names_our_set(const struct request *r)
{
	return span_equal(r->argv[2], span_of(r->view->name));
}

static void
run_address(const struct request *r)
{
	if (names_our_set(r))
		sentinel_reply_address(r->view, r->w);
	else
		resp_null_array(r->w);
}

static void
run_primaries(const struct request *r)
{
	resp_array(r->w, 1);
	sentinel_reply_primary(r->view, r->w);
}

static void
run_primary(const struct request *r)
{
	sentinel_reply_primary(r->view, r->w);
}

static void
run_replicas(const struct request *r)
{
	sentinel_reply_replicas(r->view, r->w);
}

static void
run_sentinels(const struct request *r)
{
	sentinel_reply_sentinels(r->view, r->w);
}

static void
run_ckquorum(const struct request *r)
{
	sentinel_reply_quorum(r->view, r->w);
}

static void
refuse_login(const struct request *r)
{
	buffer_free(&r->session->user, r->context->allocator);
	buffer_free(&r->session->password, r->context->allocator);
	resp_error(r->w, "NOAUTH SENTINEL FAILOVER needs AUTH with the password of a user who may "
			 "run CLUSTER FAILOVER");
}

/* Every manual failover is coordinated with the primary. */
static void
run_failover(const struct request *r)
{
	const struct sentinel_context *c = r->context;
	if (r->argc > 4 || (r->argc == 4 && !span_is(r->argv[3], "coordinated")))
		resp_error(r->w, "ERR Unknown failover option specified");
	else if (!c->may_fail_over(c->owner, r->session))
		refuse_login(r);
	else if (r->view->fails_over)
		resp_error(r->w, SENTINEL_ERROR_IN_PROGRESS);
	else if (r->view->successor == SENTINEL_NO_MEMBER)
		resp_error(r->w, "NOGOODSLAVE No suitable replica to promote");
	else
		c->fail_over(c->owner, r->w);
}

/* ---- the table ---- */

enum row_flag {
	FOR_SUBSCRIBERS = 1,
	NAMES_SET = 2, /* in argv[2] */
	CLOSES = 4,
	TELLS = 8,   /* the reply has the primary's address */
	GREETS = 16, /* events may follow the reply, so even a subscriber waits for a primary */
};

struct row {
	const char *command, *subcommand;
	int arity; /* counts all words; -n means at least n */
	void (*run)(const struct request *r);
	unsigned flags;
	const char *syntax; /* for HELP; NULL: it is a synonym, or no subcommand */
};

static void run_help(const struct request *r);

/* A browser can be made to send POST or Host: to any port, with commands in the body. */
static const struct row rows[] = {
	/* clang-format off */
	{"sentinel", "get-master-addr-by-name",  3, run_address,   TELLS,
	 "GET-MASTER-ADDR-BY-NAME <name>"},
	{"sentinel", "get-primary-addr-by-name", 3, run_address,   TELLS, NULL},
	{"sentinel", "masters",                  2, run_primaries, TELLS, "MASTERS"},
	{"sentinel", "primaries",                2, run_primaries, TELLS, NULL},
	{"sentinel", "master",     3, run_primary,   NAMES_SET | TELLS, "MASTER <name>"},
	{"sentinel", "primary",    3, run_primary,   NAMES_SET | TELLS, NULL},
	{"sentinel", "replicas",   3, run_replicas,  NAMES_SET, "REPLICAS <name>"},
	{"sentinel", "slaves",     3, run_replicas,  NAMES_SET, NULL},
	{"sentinel", "sentinels",  3, run_sentinels, NAMES_SET, "SENTINELS <name>"},
	{"sentinel", "ckquorum",   3, run_ckquorum,  NAMES_SET, "CKQUORUM <name>"},
	{"sentinel", "failover",  -3, run_failover,  NAMES_SET, "FAILOVER <name> [COORDINATED]"},
	{"sentinel", "myid",       2, run_myid,      0, "MYID"},
	{"sentinel", "help",       2, run_help,      0, "HELP"},
	{"client",   "id",         2, run_client_id, 0, "ID"},
	{"client",   "setname",    3, run_ok,        0, "SETNAME <name>"},
	{"client",   "setinfo",    4, run_setinfo,   0, "SETINFO <attribute> <value>"},
	{"client",   "tracking",  -3, run_ok,        0, "TRACKING <mode> [<option> ...]"},
	{"client",   "no-evict",   3, run_ok,        0, "NO-EVICT <mode>"},
	{"client",   "help",       2, run_help,      0, "HELP"},
	{"hello",        NULL, -1, run_hello,       0, NULL},
	{"auth",         NULL, -2, run_auth,        0, NULL},
	{"role",         NULL,  1, run_role,        0, NULL},
	{"info",         NULL, -1, run_info,        0, NULL},
	{"ping",         NULL, -1, run_ping,        FOR_SUBSCRIBERS, NULL},
	{"subscribe",    NULL, -2, run_subscribe,   FOR_SUBSCRIBERS | GREETS, NULL},
	{"psubscribe",   NULL, -2, run_subscribe,   FOR_SUBSCRIBERS | GREETS, NULL},
	{"unsubscribe",  NULL, -1, run_unsubscribe, FOR_SUBSCRIBERS, NULL},
	{"punsubscribe", NULL, -1, run_unsubscribe, FOR_SUBSCRIBERS, NULL},
	{"quit",         NULL, -1, run_ok,          FOR_SUBSCRIBERS | CLOSES, NULL},
	{"post",         NULL, -1, NULL,            FOR_SUBSCRIBERS | CLOSES, NULL},
	{"host:",        NULL, -1, NULL,            FOR_SUBSCRIBERS | CLOSES, NULL},
	/* clang-format on */
};

#define ROWS_END (rows + countof(rows))

static void
run_help(const struct request *r)
{
	size_t count = 0;
	for (const struct row *row = rows; row < ROWS_END; row++)
		count += row->syntax != NULL && span_is(r->argv[0], row->command);
	resp_array(r->w, count);
	for (const struct row *row = rows; row < ROWS_END; row++)
		if (row->syntax != NULL && span_is(r->argv[0], row->command))
			resp_simple(r->w, row->syntax);
}

static const struct row *
find_row(const struct request *r)
{
	for (const struct row *row = rows; row < ROWS_END; row++)
		if (span_is(r->argv[0], row->command) &&
		    (row->subcommand == NULL ||
		     (r->argc > 1 && span_is(r->argv[1], row->subcommand))))
			return row;
	return NULL;
}

/* Applications that are given the wrong port end here, so the error says where they are. */
static void
reply_unknown(const struct request *r)
{
	bool is_client = span_is(r->argv[0], "client");
	if (!is_client && !span_is(r->argv[0], "sentinel"))
		resp_errorf(r->w, "ERR unknown command '%.*s', because this is the sentinel port",
			    shown(r->argv[0]), (const char *)r->argv[0].at);
	else if (r->argc == 1)
		reply_wrong_arity(r->w, is_client ? "client" : "sentinel");
	else
		resp_errorf(r->w, "ERR unknown subcommand '%.*s'. Try %s HELP.", shown(r->argv[1]),
			    (const char *)r->argv[1].at, is_client ? "CLIENT" : "SENTINEL");
}

static void
run_row(const struct request *r, const struct row *row)
{
	char name[64];
	uint32_t errors = r->w->errors;
	snprintf(name, sizeof(name), "%s%s%s", row->command, row->subcommand != NULL ? "|" : "",
		 row->subcommand != NULL ? row->subcommand : "");
	if (row->arity > 0 ? (int)r->argc != row->arity : (int)r->argc < -row->arity)
		reply_wrong_arity(r->w, name);
	else if (is_limited_to_subscriptions(r->session) && !(row->flags & FOR_SUBSCRIBERS))
		resp_errorf(r->w,
			    "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
			    "PING / QUIT / RESET are allowed in this context",
			    name);
	else if ((row->flags & NAMES_SET) && !names_our_set(r))
		resp_error(r->w, "ERR No such master with that name");
	else if (row->run != NULL)
		row->run(r);
	if ((row->flags & TELLS) && r->w->errors == errors)
		r->session->told = sentinel_view_primary_place(r->view);
}

/* ---- the interface ---- */

void
sentinel_session_init(struct sentinel_session *s, uint64_t id)
{
	*s = (struct sentinel_session){.id = id, .protocol = 2};
}

void
sentinel_session_free(struct sentinel_session *s, struct allocator *a)
{
	sentinel_subscriptions_free(&s->subscriptions, a);
	buffer_free(&s->user, a);
	buffer_free(&s->password, a);
	buffer_free(&s->input, a);
}

size_t
sentinel_session_memory(const struct sentinel_session *s)
{
	return s->subscriptions.memory + s->user.size + s->password.size + s->input.size;
}

bool
sentinel_session_feed(struct sentinel_session *s, struct allocator *a, struct span bytes)
{
	ASSERT(s->argc == 0);
	if (s->parsed > 0) {
		s->input.len -= s->parsed;
		memmove(s->input.at, s->input.at + s->parsed, s->input.len);
		s->parsed = 0;
	}
	return buffer_append(&s->input, a, bytes);
}

void
sentinel_session_deliver(struct sentinel_session *s, const struct sentinel_view *view,
			 const struct sentinel_event *event, struct resp_writer *w)
{
	sentinel_deliver(&s->subscriptions, event, w);
	if (event->channel == SENTINEL_SWITCH && sentinel_hears(&s->subscriptions, SENTINEL_SWITCH))
		s->told = sentinel_view_primary_place(view);
}

/* Returns SENTINEL_RAN if it has taken a request, which may be empty. */
static enum sentinel_step
parse(struct sentinel_session *s, struct allocator *a, struct resp_writer *w)
{
	static const struct resp_limits limits = {.bulk_max = INT32_MAX};
	struct resp_command command;
	char text[RESP_TEXT_MAX];
	if (s->parsed == s->input.len) {
		buffer_free(&s->input, a);
		s->parsed = 0;
		return SENTINEL_NEEDS_INPUT;
	}
	size_t len = s->input.len - s->parsed;
	len = len < REQUEST_MAX ? len : REQUEST_MAX;
	enum resp_status status = resp_parse(&s->parser, &limits, s->input.at + s->parsed, len,
					     s->argv, SENTINEL_ARGS_MAX, &command);
	if (status == RESP_MORE && len < REQUEST_MAX)
		return SENTINEL_NEEDS_INPUT;
	if (status == RESP_MORE || status == RESP_WIDE) {
		resp_error(w, "ERR Protocol error: too big request for the sentinel port");
		return SENTINEL_CLOSES;
	}
	if (status != RESP_OK) {
		resp_status_text(&s->parser, status, text);
		resp_errorf(w, "ERR %s", text);
		return SENTINEL_CLOSES;
	}
	s->parsed += command.size;
	s->argc = command.argc;
	return SENTINEL_RAN;
}

enum sentinel_step
sentinel_session_step(struct sentinel_session *s, const struct sentinel_context *context,
		      struct resp_writer *w)
{
	w->protocol = s->protocol;
	enum sentinel_step step = s->argc == 0 ? parse(s, context->allocator, w) : SENTINEL_RAN;
	if (s->argc == 0)
		return step;
	const struct request r = {s, context, context->view, s->argv, s->argc, w};
	const struct row *row = find_row(&r);
	unsigned flags = row != NULL ? row->flags : 0;
	if (!sentinel_view_has_primary(r.view) &&
	    (s->subscriptions.count == 0 ||
	     (flags & (FOR_SUBSCRIBERS | GREETS)) != FOR_SUBSCRIBERS))
		return SENTINEL_WAITS;
	if (row != NULL)
		run_row(&r, row);
	else
		reply_unknown(&r);
	s->argc = 0;
	return (flags & CLOSES) || w->failed ? SENTINEL_CLOSES : SENTINEL_RAN;
}
