/* app/db/exec/tracking/broadcast.c - BCAST mode. Each server collects the keys that it changes in a
 * turn, and then sends one message for each prefix to each tracker that has it. */
#include <string.h>

#include "app/db/exec/tracking/tracking_internal.h"
#include "proto/base/number.h"

#define RECENT_KEYS  256u                  /* a power of two */
#define CHANGES_KEPT 16384u                /* bytes of the buffer between turns */
#define CHANGES_MAX  ((size_t)1 << 20)     /* bytes; more are sent before the turn ends */
#define HEADER_MAX   (NUMBER_SIZE_MAX + 3) /* of a RESP array or bulk string */

struct recent_changes {
	struct buffer keys; /* the numbers are the writers */
	/* By hash, the offset in keys of a recent record, plus 1. So a key that changes again is
	 * seldom listed twice. */
	size_t recent[RECENT_KEYS];
};

static struct span
text_of(const struct prefix *p)
{
	return (struct span){p->text, p->len};
}

/* ---- prefixes ---- */

static struct prefix *
open_prefix(struct server *server, struct span text)
{
	struct allocator *a = server->watch_allocator;
	struct tracking *all = server->group->tracking;
	struct prefix *p;
	LIST_FOREACH (p, &all->prefixes, link)
		if (span_equal(text_of(p), text))
			return p;
	p = a->alloc(a, sizeof(*p) + text.len);
	if (p == NULL)
		return NULL;
	*p = (struct prefix){.len = text.len};
	if (text.len > 0)
		memcpy(p->text, text.at, text.len);
	LIST_INSERT_HEAD(&all->prefixes, p, link);
	all->prefix_count++;
	return p;
}

bool
tracking_add_prefix(struct server *server, struct session *session, struct span prefix)
{
	struct allocator *a = server->watch_allocator;
	struct tracker *t = session->tracker;
	struct interest *interest, *before = NULL;
	LIST_FOREACH (interest, &t->interests, of_tracker) {
		if (span_equal(text_of(interest->prefix), prefix))
			return true;
		if (span_is_before(text_of(interest->prefix), prefix))
			before = interest;
	}
	interest = a->alloc(a, sizeof(*interest));
	struct prefix *p = interest != NULL ? open_prefix(server, prefix) : NULL;
	if (p == NULL) {
		a->release(a, interest, sizeof(*interest));
		return false;
	}
	*interest = (struct interest){.tracker = t, .prefix = p};
	LIST_INSERT_HEAD(&p->interests, interest, of_prefix);
	if (before != NULL)
		LIST_INSERT_AFTER(before, interest, of_tracker);
	else
		LIST_INSERT_HEAD(&t->interests, interest, of_tracker);
	session->subscribed_bytes += sizeof(*interest) + p->len;
	client_memory_note_part(session, session->subscribed_bytes);
	return true;
}

bool
tracking_visit_prefixes(const struct session *session,
			bool (*visit)(void *owner, struct span prefix), void *owner)
{
	const struct interest *interest;
	if (session->tracker == NULL)
		return true;
	LIST_FOREACH (interest, &session->tracker->interests, of_tracker)
		if (!visit(owner, text_of(interest->prefix)))
			return false;
	return true;
}

void
broadcast_leave(struct server *server, struct tracker *t)
{
	struct allocator *a = server->watch_allocator;
	struct interest *interest;
	while ((interest = LIST_FIRST(&t->interests)) != NULL) {
		struct prefix *p = interest->prefix;
		if (!tracker_has_ended(t))
			t->session->subscribed_bytes -= sizeof(*interest) + p->len;
		LIST_REMOVE(interest, of_tracker);
		LIST_REMOVE(interest, of_prefix);
		a->release(a, interest, sizeof(*interest));
		if (!LIST_EMPTY(&p->interests))
			continue;
		LIST_REMOVE(p, link);
		server->group->tracking->prefix_count--;
		a->release(a, p, sizeof(*p) + p->len);
	}
}

/* ---- changes ---- */

static bool
is_wanted(const struct tracking *all, struct span name)
{
	const struct prefix *p;
	LIST_FOREACH (p, &all->prefixes, link)
		if (span_begins(name, text_of(p)))
			return true;
	return false;
}

static struct recent_changes *
open_changes(struct server *server)
{
	struct recent_changes *c = server->tracking.changes;
	if (c != NULL)
		return c;
	c = server->allocator->alloc(server->allocator, sizeof(*c));
	if (c != NULL)
		memset(c, 0, sizeof(*c));
	server->tracking.changes = c;
	return c;
}

static bool
add_change(struct server *server, struct recent_changes *c, const struct key *key, uint64_t writer)
{
	const struct span name = {key->at, key->len};
	size_t *recent = &c->recent[key->hash % RECENT_KEYS], at = *recent - 1, end = c->keys.len;
	uint64_t earlier_writer;
	struct span earlier;
	if (*recent != 0 && text_records_next(&c->keys, &at, &earlier_writer, &earlier) &&
	    span_equal(earlier, name)) {
		if (earlier_writer != writer) /* each must hear of the other's write */
			text_records_set_number(&c->keys, *recent - 1, 0);
		return true;
	}
	if (!text_records_add(&c->keys, server->allocator, writer, name))
		return false;
	*recent = end + 1;
	return true;
}

void
broadcast_note(struct server *server, const struct key *key, uint64_t writer)
{
	if (!is_wanted(server->group->tracking, (struct span){key->at, key->len}))
		return;
	struct recent_changes *c = open_changes(server);
	if (c == NULL || !add_change(server, c, key, writer))
		tracking_tell_all(server);
	else if (c->keys.len > CHANGES_MAX)
		broadcast_send(server);
}

/* ---- messages ---- */

/* This is a RESP array of keys, in a buffer of size bytes. Its header ends at HEADER_MAX. */
struct key_array {
	uint8_t *at;
	size_t size, len;
	uint64_t count;
};

static size_t
format_header(char type, uint64_t number, uint8_t at[HEADER_MAX])
{
	size_t len = 1 + number_format_unsigned(number, (char *)at + 1);
	at[0] = (uint8_t)type;
	at[len] = '\r';
	at[len + 1] = '\n';
	return len + 2;
}

static void
add_key(struct key_array *array, struct span name)
{
	array->len += format_header('$', name.len, array->at + array->len);
	memcpy(array->at + array->len, name.at, name.len);
	array->len += name.len;
	array->at[array->len++] = '\r';
	array->at[array->len++] = '\n';
	array->count++;
}

/* Returns the array of the changed keys with this prefix, without those that the client with the id
 * except has written (0: none). It is empty if there are no such keys. */
static struct span
list_keys(struct key_array *array, const struct buffer *keys, struct span prefix, uint64_t except)
{
	uint8_t header[HEADER_MAX];
	uint64_t writer;
	struct span name;
	array->len = HEADER_MAX;
	array->count = 0;
	for (size_t at = 0; text_records_next(keys, &at, &writer, &name);)
		if (span_begins(name, prefix) && (except == 0 || writer != except))
			add_key(array, name);
	if (array->count == 0)
		return SPAN("");
	size_t len = format_header('*', array->count, header);
	memcpy(array->at + HEADER_MAX - len, header, len);
	return (struct span){array->at + HEADER_MAX - len, array->len - HEADER_MAX + len};
}

static void
send_prefix(struct server *server, const struct prefix *p, struct key_array *array)
{
	const struct buffer *keys = &server->tracking.changes->keys;
	const struct interest *interest;
	uint64_t listed_except = 0;
	struct span text = list_keys(array, keys, text_of(p), 0);
	if (text.len == 0)
		return;
	LIST_FOREACH (interest, &p->interests, of_prefix) {
		struct tracker *t = interest->tracker;
		uint64_t except = t->settings.options & TRACKING_NOLOOP ? tracker_id(t) : 0;
		if (except != listed_except)
			text = list_keys(array, keys, text_of(p), except);
		listed_except = except;
		if (text.len > 0 && !tracker_has_ended(t))
			tracker_tell(server, t, INVALIDATE_KEYS, text);
	}
}

void
broadcast_send(struct server *server)
{
	struct allocator *a = server->allocator;
	struct recent_changes *c = server->tracking.changes;
	const struct prefix *p;
	if (c == NULL || c->keys.len == 0)
		return;
	/* A key's framing in RESP is shorter than the header of its record. */
	struct key_array array = {.size = HEADER_MAX + c->keys.len};
	array.at = a->alloc(a, array.size);
	if (array.at == NULL)
		tracking_tell_all(server);
	else
		LIST_FOREACH (p, &server->group->tracking->prefixes, link)
			send_prefix(server, p, &array);
	a->release(a, array.at, array.size);
	text_records_clear(&c->keys, a, CHANGES_KEPT);
	memset(c->recent, 0, sizeof(c->recent));
}

void
broadcast_free(struct server *server)
{
	struct recent_changes *c = server->tracking.changes;
	if (c == NULL)
		return;
	text_records_clear(&c->keys, server->allocator, 0);
	server->allocator->release(server->allocator, c, sizeof(*c));
}

void
tracking_mail_broadcasts(struct server *server)
{
	const struct recent_changes *c = server->tracking.changes;
	if (c == NULL || c->keys.len == 0 || server->group->count == 1)
		return;
	broadcast_send(server);
	server->hooks.serve.reveal(server->hooks.serve.owner);
}
