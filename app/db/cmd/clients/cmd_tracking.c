/* app/db/cmd/clients/cmd_tracking.c - CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. */
#include "app/db/cmd/clients/cmd_tracking.h"

#include <stdcountof.h>

#include "app/db/cmd/command.h"
#include "proto/base/number.h"

#define FIRST_OPTION 3u /* the index in argv */
#define NO_OVERLAP   "Prefixes for a single client must not overlap."
#define TURN_OFF_FIRST                                                                             \
	" before disabling tracking for this client, and then re-enabling it with a different "    \
	"mode."

/* The order is that of CLIENT TRACKINGINFO. */
static const struct {
	const char *name;
	unsigned option;
	const char *if_caching;
} modes[] = {
	{"bcast", TRACKING_BCAST, NULL},
	{"optin", TRACKING_OPTIN, "caching-yes"},
	{"optout", TRACKING_OPTOUT, "caching-no"},
	{"noloop", TRACKING_NOLOOP, NULL},
};

#define MODE_COUNT countof(modes)

static unsigned
mode_of(struct span word)
{
	for (size_t i = 0; i < MODE_COUNT; i++)
		if (span_is(word, modes[i].name))
			return modes[i].option;
	return 0;
}

static bool
take_redirect(const struct server *server, struct span word, int64_t *id, struct resp_writer *w)
{
	if (*id != 0) {
		resp_error(w, "ERR A client can only redirect to a single other client");
		return false;
	}
	if (!take_integer(word, id, w))
		return false;
	if (tracking_finds_target(server, (uint64_t)*id))
		return true;
	resp_error(w, "ERR The client ID you want redirect to does not exist");
	return false;
}

/* Parses the options of CLIENT TRACKING. On error it replies and returns false. */
static bool
take_settings(const struct server *server, const struct call *call,
	      struct tracking_settings *settings, struct resp_writer *w)
{
	for (uint32_t i = FIRST_OPTION; i < call->argc; i++) {
		bool has_value = i + 1 < call->argc;
		if (span_is(call->argv[i], "redirect") && has_value) {
			if (!take_redirect(server, call->argv[++i], &settings->redirect, w))
				return false;
		} else if (span_is(call->argv[i], "prefix") && has_value) {
			i++;
		} else if (mode_of(call->argv[i]) != 0) {
			settings->options |= mode_of(call->argv[i]);
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* Finds the next prefix among valid options, from argv[*i] on, and moves *i behind it. */
static bool
next_prefix(const struct call *call, uint32_t *i, struct span *prefix)
{
	while (*i < call->argc) {
		struct span word = call->argv[(*i)++];
		/* The first letter is enough, and this runs for every pair of prefixes. */
		int letter = word.at[0] | 0x20;
		if (letter == 'p' || letter == 'r')
			*prefix = call->argv[(*i)++];
		if (letter == 'p')
			return true;
	}
	return false;
}

static bool
has_prefix(const struct call *call)
{
	uint32_t i = FIRST_OPTION;
	struct span prefix;
	return next_prefix(call, &i, &prefix);
}

/* Returns the error if the options contradict each other or those in force, else NULL. */
static const char *
conflict_of(const struct call *call, unsigned options)
{
	const unsigned both = TRACKING_OPTIN | TRACKING_OPTOUT;
	unsigned old = tracking_status(call->session).options;
	if (!(options & TRACKING_BCAST) && has_prefix(call))
		return "ERR PREFIX option requires BCAST mode to be enabled";
	if (old != 0 && ((old ^ options) & TRACKING_BCAST))
		return "ERR You can't switch BCAST mode on/off" TURN_OFF_FIRST;
	if ((options & TRACKING_BCAST) && (options & both))
		return "ERR OPTIN and OPTOUT are not compatible with BCAST";
	if ((options & both) == both)
		return "ERR You can't specify both OPTIN mode and OPTOUT mode";
	if (((old | options) & both) == both)
		return "ERR You can't switch OPTIN/OPTOUT mode" TURN_OFF_FIRST;
	if (call->session->flags & (SESSION_PRIMARY | SESSION_SCRIPT))
		return "ERR CLIENT TRACKING needs a client connection";
	return NULL;
}

struct overlap_check {
	struct span prefix;
	const char *other_is; /* for the error */
	struct resp_writer *w;
};

/* Replies and returns false if one prefix begins with the other. */
static bool
is_apart(void *owner, struct span other)
{
	const struct overlap_check *check = owner;
	if (!span_begins(check->prefix, other) && !span_begins(other, check->prefix))
		return true;
	resp_errorf(check->w, "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. " NO_OVERLAP,
		    (int)check->prefix.len, (const char *)check->prefix.at, check->other_is,
		    (int)other.len, (const char *)other.at);
	return false;
}

static bool
check_prefixes(const struct call *call, struct resp_writer *w)
{
	struct overlap_check check = {.w = w};
	struct span other;
	for (uint32_t i = FIRST_OPTION; next_prefix(call, &i, &check.prefix);) {
		check.other_is = "an existing";
		if (!tracking_visit_prefixes(call->session, is_apart, &check))
			return false;
		check.other_is = "another provided";
		for (uint32_t later = i; next_prefix(call, &later, &other);)
			if (!is_apart(&check, other))
				return false;
	}
	return true;
}

static bool
add_prefixes(struct server *server, const struct call *call)
{
	struct span prefix;
	if (!has_prefix(call))
		return tracking_add_prefix(server, call->session, SPAN(""));
	for (uint32_t i = FIRST_OPTION; next_prefix(call, &i, &prefix);)
		if (!tracking_add_prefix(server, call->session, prefix))
			return false;
	return true;
}

static void
turn_on(struct server *server, const struct call *call, const struct tracking_settings *settings,
	struct resp_writer *w)
{
	const char *conflict = conflict_of(call, settings->options);
	if (conflict != NULL) {
		resp_error(w, conflict);
		return;
	}
	if (!check_prefixes(call, w))
		return;
	if (tracking_start(server, call->session, settings) &&
	    (!(settings->options & TRACKING_BCAST) || add_prefixes(server, call))) {
		resp_simple(w, "OK");
		return;
	}
	tracking_stop(server, call->session);
	reply_out_of_memory(w);
}

/* A transaction runs later, when the node's state may be another. */
bool
client_tracking_is_local(const struct server *server, const struct call *call)
{
	struct tracking_settings settings = {.options = span_is(call->argv[2], "on") ? TRACKING_ON
										     : 0};
	for (uint32_t i = FIRST_OPTION; i < call->argc; i++) {
		struct span word = call->argv[i];
		settings.options |= mode_of(word);
		if (mode_of(word) != 0)
			continue;
		if (!span_is(word, "redirect") || settings.redirect != 0 || ++i == call->argc ||
		    !number_parse(call->argv[i].at, call->argv[i].len, &settings.redirect))
			return false;
	}
	return !(call->session->flags & SESSION_MULTI) &&
	       tracking_is_local(server, call->session, &settings);
}

void
client_tracking(struct server *server, struct call *call, struct resp_writer *w)
{
	struct tracking_settings settings = {0};
	if (!take_settings(server, call, &settings, w))
		return;
	if (span_is(call->argv[2], "on")) {
		turn_on(server, call, &settings, w);
	} else if (span_is(call->argv[2], "off")) {
		tracking_stop(server, call->session);
		resp_simple(w, "OK");
	} else {
		resp_error(w, ERROR_SYNTAX);
	}
}

void
client_caching(struct server *, struct call *call, struct resp_writer *w)
{
	unsigned options = tracking_status(call->session).options;
	bool yes = span_is(call->argv[2], "yes");
	if (options == 0) {
		resp_error(w,
			   "ERR CLIENT CACHING can be called only when the client is in tracking "
			   "mode with OPTIN or OPTOUT mode enabled");
	} else if (!yes && !span_is(call->argv[2], "no")) {
		resp_error(w, ERROR_SYNTAX);
	} else if (!(options & (yes ? TRACKING_OPTIN : TRACKING_OPTOUT))) {
		resp_errorf(
			w,
			"ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
			yes ? "YES" : "NO", yes ? "OPTIN" : "OPTOUT");
	} else {
		tracking_set_caching(call->session);
		resp_simple(w, "OK");
	}
}

void
client_getredir(struct server *, struct call *call, struct resp_writer *w)
{
	resp_integer(w, tracking_status(call->session).redirect);
}

static void
reply_flags(const struct tracking_status *status, struct resp_writer *w)
{
	const char *flags[2 * MODE_COUNT + 2] = {status->options != 0 ? "on" : "off"};
	size_t count = 1;
	for (size_t i = 0; i < MODE_COUNT; i++) {
		if (!(status->options & modes[i].option))
			continue;
		flags[count++] = modes[i].name;
		if (status->caching && modes[i].if_caching != NULL)
			flags[count++] = modes[i].if_caching;
	}
	if (status->broken)
		flags[count++] = "broken_redirect";
	resp_set(w, count);
	for (size_t i = 0; i < count; i++)
		resp_bulk_text(w, flags[i]);
}

static bool
reply_prefix(void *writer, struct span prefix)
{
	resp_bulk(writer, prefix);
	return true;
}

void
client_trackinginfo(struct server *, struct call *call, struct resp_writer *w)
{
	const struct tracking_status status = tracking_status(call->session);
	resp_map(w, 3);
	resp_bulk_text(w, "flags");
	reply_flags(&status, w);
	resp_bulk_text(w, "redirect");
	resp_integer(w, status.redirect);
	resp_bulk_text(w, "prefixes");
	resp_array(w, status.prefixes);
	tracking_visit_prefixes(call->session, reply_prefix, w);
}
