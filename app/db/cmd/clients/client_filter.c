/* app/db/cmd/clients/client_filter.c - parses the filters, and compares a session with them. */
#include "app/db/cmd/clients/client_filter.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/cmd/command.h"
#include "app/db/cmd/session_text.h"
#include "app/db/exec/clients/users.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

#define KNOWN_FLAGS "OSMPxbtRBdcuAUreTIiEN" /* of Valkey 9.1; no client here has some of them */

enum client_type { TYPE_NORMAL, TYPE_REPLICA, TYPE_PRIMARY, TYPE_PUBSUB };

static bool
has_all_letters(const char *letters, struct span wanted)
{
	for (size_t i = 0; i < wanted.len; i++)
		if (wanted.at[i] == '\0' || strchr(letters, wanted.at[i]) == NULL)
			return false;
	return true;
}

/* ---- parsing ---- */

/* Writes an error that quotes the value, and returns false. */
static bool
refuse(const char *before, struct span value, const char *after, struct resp_writer *w)
{
	resp_errorf(w, "ERR %s%.*s%s", before, (int)value.len, (const char *)value.at, after);
	return false;
}

static bool
take_type(struct client_condition *c, struct resp_writer *w)
{
	static const struct {
		const char *name;
		enum client_type type;
	} types[] = {
		{"normal", TYPE_NORMAL},   {"replica", TYPE_REPLICA}, {"slave", TYPE_REPLICA},
		{"primary", TYPE_PRIMARY}, {"master", TYPE_PRIMARY},  {"pubsub", TYPE_PUBSUB},
	};
	for (size_t i = 0; i < countof(types); i++)
		if (span_is(*c->values, types[i].name)) {
			c->number = types[i].type;
			return true;
		}
	return refuse("Unknown client type '", *c->values, "'", w);
}

static bool
take_number(struct client_condition *c, const char *name, struct resp_writer *w)
{
	return number_parse(c->values->at, c->values->len, &c->number) ||
	       refuse("", span_of(name), " is not an integer or out of range", w);
}

static bool
take_seconds(struct client_condition *c, const char *name, struct resp_writer *w)
{
	return take_number(c, name, w) &&
	       (c->number > 0 || refuse("", span_of(name), " should be greater than 0", w));
}

static bool
take_database(const struct server *server, struct client_condition *c, const char *name,
	      struct resp_writer *w)
{
	int64_t count = keyspace_databases(server->keys);
	if (!take_number(c, name, w))
		return false;
	if (c->number >= 0 && c->number < count)
		return true;
	resp_errorf(w, "ERR %s number should be between 0 and %ld", name, count - 1);
	return false;
}

/* Takes the integers that follow, of at most left arguments. As in Redis, only CLIENT KILL refuses
 * an ID that no client can have. Redis has no NOT-ID, and Valkey calls its errors syntax errors. */
static bool
take_ids(struct client_condition *c, uint32_t left, bool kills, bool negated, struct resp_writer *w)
{
	int64_t id = 0;
	for (c->count = 0; c->count < left; c->count++)
		/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the caller has set values */
		if (!number_parse(c->values[c->count].at, c->values[c->count].len, &id) ||
		    (kills && id < 1))
			break;
	if (c->count == 0 && negated)
		resp_error(w, ERROR_SYNTAX);
	else if (c->count == 0)
		resp_error(w, kills ? "ERR client-id should be greater than 0"
				    : "ERR Invalid client ID");
	return c->count > 0;
}

static bool
take_value(const struct server *server, enum client_property by, bool negated,
	   struct client_condition *c, struct resp_writer *w)
{
	struct span value = *c->values;
	if (by == BY_TYPE)
		return take_type(c, w);
	if (by == BY_MAXAGE || by == BY_IDLE)
		return take_seconds(c, by == BY_IDLE ? "idle" : "maxage", w);
	if (by == BY_DB)
		return take_database(server, c, negated ? "NOT-DB" : "DB", w);
	if (by == BY_USER && users_find(server, value) == NULL)
		return refuse("No such user '", value, "'", w);
	if (by == BY_FLAGS && !has_all_letters(KNOWN_FLAGS, value))
		return refuse(negated ? "Unknown flags found in the NOT-FLAGS filter: "
				      : "Unknown flags found in the provided filter: ",
			      value, "", w);
	if (by == BY_CAPA && !has_all_letters("r", value))
		return refuse(negated ? "Unknown capa found in the NOT-CAPA filter: "
				      : "Unknown capa found in the provided filter: ",
			      value, "", w);
	return true;
}

/* Returns CLIENT_PROPERTY_COUNT for a word that is no filter. */
static enum client_property
property_of(struct span word, bool *negated)
{
	static const char *const names[CLIENT_PROPERTY_COUNT] = {
		"id",    "type", "addr", "laddr",    "ip",      "user",   "name",
		"flags", "capa", "db",   "lib-name", "lib-ver", "maxage", "idle"};
	const size_t prefix = strlen("not-");
	*negated = word.len > prefix && span_is((struct span){word.at, prefix}, "not-");
	if (*negated)
		word = (struct span){word.at + prefix, word.len - prefix};
	for (unsigned by = 0; by < (*negated ? BY_MAXAGE : CLIENT_PROPERTY_COUNT); by++)
		if (span_is(word, names[by]))
			return (enum client_property)by;
	return CLIENT_PROPERTY_COUNT;
}

bool
client_filter_parse(const struct server *server, const struct call *call, bool kills,
		    struct client_filter *f, struct resp_writer *w)
{
	uint32_t i = 2;
	*f = (struct client_filter){.skipped_id = kills ? call->session->id : 0, .server = server};
	while (i + 1 < call->argc) {
		const struct span *value = &call->argv[i + 1];
		bool negated;
		enum client_property by = property_of(call->argv[i], &negated);
		if (span_is(call->argv[i], "skipme") &&
		    (span_is(*value, "yes") || span_is(*value, "no"))) {
			f->skipped_id = span_is(*value, "yes") ? call->session->id : 0;
			i += 2;
			continue;
		}
		if (by == CLIENT_PROPERTY_COUNT)
			break;
		struct client_condition *c = negated ? &f->is_not[by] : &f->is[by];
		const struct span *earlier = c->values;
		*c = (struct client_condition){.values = value, .count = 1};
		if (by == BY_ID ? !take_ids(c, call->argc - i - 1, kills, negated, w)
				: !take_value(server, by, negated, c, w))
			return false;
		i += 1 + c->count;
		if (by == BY_ID && earlier != NULL) {
			c->count += (uint32_t)(value - earlier);
			c->values = earlier;
		}
	}
	if (i < call->argc)
		resp_error(w, ERROR_SYNTAX);
	return i == call->argc;
}

/* ---- matching ---- */

static enum client_type
type_of(const struct session *s)
{
	if (s->flags & SESSION_REPLICA)
		return TYPE_REPLICA;
	if (s->flags & SESSION_PRIMARY)
		return TYPE_PRIMARY;
	return s->flags & SESSION_SUBSCRIBED ? TYPE_PUBSUB : TYPE_NORMAL;
}

/* Other filters may stand between two lists of IDs. */
static bool
has_id(const struct client_condition *c, uint64_t id)
{
	bool own_negated, negated, is_own = true;
	int64_t listed;
	property_of(c->values[-1], &own_negated);
	for (uint32_t i = 0; i < c->count; i++) {
		if (number_parse(c->values[i].at, c->values[i].len, &listed)) {
			if (is_own && (uint64_t)listed == id)
				return true;
		} else if (property_of(c->values[i], &negated) == BY_ID) {
			is_own = negated == own_negated;
		} else {
			i++; /* its value */
		}
	}
	return false;
}

/* Returns "ip" of "ip:port" or "[ip]:port". */
static struct span
ip_of(const char *address)
{
	const char *port = strrchr(address, ':');
	size_t len = port != NULL ? (size_t)(port - address) : 0,
	       bracket = len >= 2 && address[0] == '[';
	return (struct span){(const uint8_t *)address + bracket, len - 2 * bracket};
}

static bool
is_text(struct span value, const char *text)
{
	return text != NULL && span_equal(value, span_of(text));
}

static bool
holds(const struct client_condition *c, enum client_property by, const struct session *s,
      const struct server *server)
{
	char flags[SESSION_FLAGS_MAX], path[SESSION_PATH_MAX];
	uint64_t now_ms = server->now_us / 1000;
	struct span value = *c->values;
	switch (by) {
	case BY_ID:
		return has_id(c, s->id);
	case BY_TYPE:
		return type_of(s) == c->number;
	case BY_ADDR:
		return is_text(value, session_shown_address(server, s, s->address, path));
	case BY_LADDR:
		return is_text(value, session_shown_address(server, s, s->local_address, path));
	case BY_IP:
		return !session_is_local(s) && span_equal(value, ip_of(s->address));
	case BY_USER:
		return session_user(s) != NULL && span_equal(value, session_user(s)->name);
	case BY_NAME:
		return is_text(value, s->name);
	case BY_FLAGS:
		session_flag_letters(s, flags);
		return has_all_letters(flags, value);
	case BY_CAPA:
		return has_all_letters(s->follows_redirects ? "r" : "", value);
	case BY_DB:
		return s->db == c->number;
	case BY_LIB_NAME:
		return is_text(value, s->lib_name);
	case BY_LIB_VER:
		return is_text(value, s->lib_version);
	case BY_MAXAGE:
		return elapsed(s->created_ms, now_ms) / 1000 >= (uint64_t)c->number;
	case BY_IDLE:
		return elapsed(s->active_ms, now_ms) / 1000 >= (uint64_t)c->number;
	case CLIENT_PROPERTY_COUNT:
		break;
	}
	return false;
}

bool
client_filter_matches(const struct client_filter *f, const struct session *s)
{
	for (enum client_property by = 0; by < CLIENT_PROPERTY_COUNT; by++)
		if ((f->is[by].values != NULL && !holds(&f->is[by], by, s, f->server)) ||
		    (f->is_not[by].values != NULL && holds(&f->is_not[by], by, s, f->server)))
			return false;
	return f->skipped_id == 0 || s->id != f->skipped_id;
}
