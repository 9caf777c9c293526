/* app/db/exec/pubsub/notify.c - the events that a command's row names, for the keys that it has
 * changed. */
#include "app/db/exec/pubsub/notify.h"

#include <stdcountof.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/number.h"

#define FEW 16u /* up to so many notices are searched linearly */

#define BY_KEY   "__keyspace@"
#define BY_EVENT "__keyevent@"

struct notice {
	struct notice *next;
	struct notice *beside; /* the next in its hash chain */
	uint64_t hash;         /* set only once there is a table */
	bool silent;           /* no change that gets an event so far */
	bool is_new;           /* it was not there before */
	uint16_t done;         /* enum notify_done; 0: the row names the event */
	uint32_t writes;       /* notify_count_write() */
	uint32_t len;
	uint8_t name[];
};

/* ---- publishing ---- */

/* Publishes text on the channel that consists of head, the database, "__:" and tail. */
static void
publish(struct server *server, struct span head, struct span tail, struct span text)
{
	struct allocator *a = server->allocator;
	char digits[NUMBER_SIZE_MAX];
	struct span db = {(const uint8_t *)digits,
			  number_format_unsigned(keyspace_selected(server->keys), digits)};
	const struct span parts[] = {head, db, SPAN("__:"), tail};
	size_t size = head.len + db.len + strlen("__:") + tail.len, len = 0;
	uint8_t *channel = a->alloc(a, size);
	if (channel == NULL) {
		server->counters.events_dropped++;
		return;
	}
	for (size_t i = 0; len < size; len += parts[i++].len)
		memcpy(channel + len, parts[i].at, parts[i].len);
	pubsub_send(server, CHANNEL_PLAIN, (struct span){channel, size}, text, false);
	a->release(a, channel, size);
}

bool
notify_key_of_message(struct span channel, struct span text, struct span *key)
{
	const uint8_t *colon = channel.len > 0 ? memchr(channel.at, ':', channel.len) : NULL;
	if (colon == NULL)
		return false;
	bool by_key = span_begins(channel, SPAN(BY_KEY));
	*key = by_key ? (struct span){colon + 1, (size_t)(channel.at + channel.len - colon - 1)}
		      : text;
	return by_key || span_begins(channel, SPAN(BY_EVENT));
}

void
notify_key(struct server *server, enum notify_class class, const char *event, struct span key)
{
	uint32_t classes = server->notices.classes;
	struct span name = {(const uint8_t *)event, strlen(event)};
	if ((classes & class) == 0)
		return;
	if (classes & NOTIFY_KEYSPACE)
		publish(server, SPAN(BY_KEY), key, name);
	if (classes & NOTIFY_KEYEVENT)
		publish(server, SPAN(BY_EVENT), name, key);
}

/* ---- what a command does to its keys ---- */

static bool
has_word(const struct call *call, const char *word)
{
	for (uint32_t i = 2; i < call->argc; i++)
		if (span_is(call->argv[i], word))
			return true;
	return false;
}

/* Returns whether the command has set an expiry on its key. */
static bool
sets_time(const struct call *call)
{
	enum event_form form = call->command->event_form;
	return form == EVENT_TIMED || (form == EVENT_OPTIONS && call->argc > 4 &&
				       (has_word(call, "ex") || has_word(call, "px") ||
					has_word(call, "exat") || has_word(call, "pxat")));
}

/* Publishes the push or pop event for one of the two lists of a move. */
static void
publish_move(struct server *server, const struct call *call, struct span key)
{
	bool from = span_equal(key, call->argv[1]), to = span_equal(key, call->argv[2]);
	bool named = call->argc > 4; /* LMOVE and BLMOVE name the ends */
	bool out_left = named && span_is(call->argv[3], "left");
	bool in_left = !named || span_is(call->argv[4], "left");
	if (to)
		notify_key(server, NOTIFY_LIST, in_left ? "lpush" : "rpush", key);
	if (from)
		notify_key(server, NOTIFY_LIST, out_left ? "lpop" : "rpop", key);
}

/* Publishes both events in this order, whichever key changed first. */
static void
publish_rename(struct server *server, const struct call *call, struct span key)
{
	if (span_equal(key, call->argv[1]))
		return;
	notify_key(server, NOTIFY_GENERIC, "rename_from", call->argv[1]);
	notify_key(server, NOTIFY_GENERIC, "rename_to", key);
}

/* Returns the event of LMPOP and its like. The word after the keys names the end. */
static const char *
popped(const struct call *call)
{
	struct call_keys k;
	bool found = command_keys(call->command, call->argv, call->argc, &k);
	uint32_t behind = !found ? 0 : k.next == 0 ? k.first + 1 : k.last + 1;
	bool zset = call->command->event_class == NOTIFY_ZSET;
	if (behind < call->argc && span_is(call->argv[behind], zset ? "min" : "left"))
		return zset ? "zpopmin" : "lpop";
	return zset ? "zpopmax" : "rpop";
}

/* Publishes the event that the row names, or that the arguments select. */
static void
publish_named(struct server *server, const struct call *call, struct span key, bool there)
{
	const struct command *c = call->command;
	const char *event = c->event;
	if (c->event_form == EVENT_SCORED && has_word(call, "incr"))
		event = "zincr";
	else if (c->event_form == EVENT_POPPED)
		event = popped(call);
	if (there || (c->event_form != EVENT_STORED && c->event_form != EVENT_OPTIONS))
		notify_key(server, c->event_class, event, key);
	if (there && sets_time(call))
		notify_key(server, NOTIFY_GENERIC, "expire", key);
}

static void
publish_events(struct server *server, const struct call *call, struct span key,
	       const struct entry *e)
{
	switch ((enum event_form)call->command->event_form) {
	case EVENT_NONE:
	case EVENT_SILENT:
		return;
	case EVENT_RENAMED:
		publish_rename(server, call, key);
		return;
	case EVENT_HANDLER:
		break;
	case EVENT_LEFT:
		if (e != NULL)
			notify_key(server, NOTIFY_GENERIC,
				   entry_expire_ms(e) == 0 ? "persist" : "expire", key);
		break;
	case EVENT_MOVED:
		publish_move(server, call, key);
		break;
	case EVENT_MOVED_MEMBER:
		notify_key(server, NOTIFY_SET, span_equal(key, call->argv[1]) ? "srem" : "sadd",
			   key);
		break;
	case EVENT_NAMED:
	case EVENT_STORED:
	case EVENT_TIMED:
	case EVENT_OPTIONS:
	case EVENT_SCORED:
	case EVENT_POPPED:
		publish_named(server, call, key, e != NULL);
	}
	if (e == NULL)
		notify_key(server, NOTIFY_GENERIC, "del", key);
}

/* ---- which keys ---- */

static void
free_table(struct server *server)
{
	struct notices *n = &server->notices;
	server->allocator->release(server->allocator, n->table,
				   n->table_size * sizeof(struct notice *));
	n->table = NULL;
	n->table_size = 0;
}

static void
forget(struct server *server)
{
	struct notices *n = &server->notices;
	struct allocator *a = server->allocator;
	while (n->first != NULL) {
		struct notice *notice = n->first;
		n->first = notice->next;
		a->release(a, notice, sizeof(*notice) + notice->len);
	}
	n->last = NULL;
	n->count = 0;
	if (n->table != NULL)
		free_table(server);
}

static struct span
name_of(const struct notice *notice)
{
	return (struct span){notice->name, notice->len};
}

static uint64_t
hash_name(const struct server *server, struct span name)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	return key.hash;
}

/* Returns the notice of that key, or NULL. */
static struct notice *
find_notice(const struct server *server, struct span name)
{
	const struct notices *n = &server->notices;
	struct notice *notice = n->first;
	if (n->table == NULL) {
		while (notice != NULL && !span_equal(name_of(notice), name))
			notice = notice->next;
		return notice;
	}
	uint64_t hash = hash_name(server, name);
	notice = n->table[hash & (n->table_size - 1)];
	while (notice != NULL && (notice->hash != hash || !span_equal(name_of(notice), name)))
		notice = notice->beside;
	return notice;
}

static void
put_in_table(struct notices *n, struct notice *notice)
{
	struct notice **place = &n->table[notice->hash & (n->table_size - 1)];
	notice->beside = *place;
	*place = notice;
}

/* Without memory the old table stays in use; without any table the search is linear. */
static void
grow_table(struct server *server)
{
	struct notices *n = &server->notices;
	struct allocator *a = server->allocator;
	uint32_t size = n->table_size == 0 ? 4 * FEW : 4 * n->table_size;
	struct notice **table = a->alloc(a, size * sizeof(struct notice *));
	if (table == NULL)
		return;
	bool hashed = n->table != NULL;
	memset(table, 0, size * sizeof(struct notice *));
	free_table(server);
	n->table = table;
	n->table_size = size;
	for (struct notice *notice = n->first; notice != NULL; notice = notice->next) {
		if (!hashed)
			notice->hash = hash_name(server, name_of(notice));
		put_in_table(n, notice);
	}
}

/* Appends a notice for the key. Returns NULL if there is no memory. */
static struct notice *
add_notice(struct server *server, struct span name)
{
	struct notices *n = &server->notices;
	struct allocator *a = server->allocator;
	struct notice *notice = a->alloc(a, sizeof(*notice) + name.len);
	if (notice == NULL) {
		server->counters.events_dropped++;
		return NULL;
	}
	*notice = (struct notice){.len = (uint32_t)name.len};
	if (name.len > 0)
		memcpy(notice->name, name.at, name.len);
	if (n->last != NULL)
		n->last->next = notice;
	else
		n->first = notice;
	n->last = notice;
	if (n->table != NULL) {
		notice->hash = hash_name(server, name);
		put_in_table(n, notice);
	}
	if (++n->count > FEW && n->count > n->table_size)
		grow_table(server);
	return notice;
}

void
notify_note(struct server *server, struct span name)
{
	if (!server->notices.open || server->notices.db != keyspace_selected(server->keys))
		return;
	struct notice *notice = find_notice(server, name);
	if (notice != NULL)
		notice->silent = false;
	else
		add_notice(server, name);
}

/* Notes which of the call's keys do not exist yet, for the event "new". */
static void
note_absent(struct server *server, const struct call *call)
{
	struct call_keys k;
	if (!command_keys(call->command, call->argv, call->argc, &k))
		return;
	for (uint32_t n = 0; n < call_keys_count(&k); n++) {
		uint32_t i = call_keys_at(&k, n);
		struct key key;
		keyspace_key(server->keys, call->argv[i], &key);
		/* A key that the command replaces counts as new. */
		bool anew = n + 1 == call_keys_count(&k) &&
			    (call->command->traits & TRAIT_REPLACES) != 0;
		if ((!anew && keyspace_find(server->keys, &key, server->unix_ms) != NULL) ||
		    find_notice(server, call->argv[i]) != NULL)
			continue;
		struct notice *notice = add_notice(server, call->argv[i]);
		if (notice != NULL)
			notice->silent = notice->is_new = true;
	}
}

void
notify_begin(struct server *server, const struct call *call)
{
	const struct command *c = call->command;
	bool open = c->event_form > EVENT_SILENT;
	server->notices.open = open;
	server->notices.db = keyspace_selected(server->keys);
	if (open && (server->notices.classes & NOTIFY_NEW))
		note_absent(server, call);
}

/* Publishes the event of an expiry. The keyspace has reported the change already. */
static void
notify_expiry(struct server *server, enum notify_class class, const char *event, struct span key)
{
	if (server->notices.classes == 0)
		return;
	struct notice *notice = find_notice(server, key);
	if (notice != NULL)
		notice->silent = true;
	notify_key(server, class, event, key);
}

void
notify_expired(struct server *server, struct span key)
{
	notify_expiry(server, NOTIFY_EXPIRED, "expired", key);
}

void
notify_fields_expired(struct server *server, enum notify_class class, struct span key, bool gone)
{
	notify_expiry(server, class, "hexpired", key);
	if (gone)
		notify_key(server, NOTIFY_GENERIC, "del", key);
}

void
notify_done(struct server *server, struct span key, unsigned what)
{
	if (!server->notices.open || server->notices.classes == 0)
		return;
	struct notice *notice = find_notice(server, key);
	if (notice == NULL)
		notice = add_notice(server, key);
	if (notice != NULL)
		notice->done |= (uint16_t)what;
}

void
notify_count_write(struct server *server, struct span key)
{
	struct notice *notice = find_notice(server, key);
	if (notice != NULL)
		notice->writes++;
}

void
notify_config_changed(struct server *server)
{
	const uint32_t ways = NOTIFY_KEYSPACE | NOTIFY_KEYEVENT;
	uint32_t classes = server->config.notify_classes;
	bool on = (classes & ways) != 0 && (classes & ~ways) != 0;
	server->notices.classes = on ? classes : 0;
	watch_choose_listening(server);
}

static void
publish_done(struct server *server, unsigned what, struct span key, const struct entry *e)
{
	static const struct {
		enum notify_class class;
		const char *name;
	} events[] = {
		/* by bit */
		{NOTIFY_HASH, "hset"},
		{NOTIFY_HASH, "hexpire"},
		{NOTIFY_HASH, "hexpired"},
		{NOTIFY_STREAM, "xadd"},
		{NOTIFY_STREAM, "xtrim"},
		{NOTIFY_STREAM, "xdel"},
		{NOTIFY_STREAM, "xsetid"},
		{NOTIFY_STREAM, "xgroup-create"},
		{NOTIFY_STREAM, "xgroup-setid"},
		{NOTIFY_STREAM, "xgroup-destroy"},
		{NOTIFY_STREAM, "xgroup-createconsumer"},
		{NOTIFY_STREAM, "xgroup-delconsumer"},
		{NOTIFY_STRING, "incrby"},
		{NOTIFY_STRING, "incrbyfloat"},
		{NOTIFY_GENERIC, "expire"},
		{NOTIFY_GENERIC, "persist"},
	};
	for (unsigned i = 0; i < countof(events); i++)
		if (what & 1u << i)
			notify_key(server, events[i].class, events[i].name, key);
	if (e == NULL)
		notify_key(server, NOTIFY_GENERIC, "del", key);
}

/* *first_only selects the call's first key if true and the others if false; NULL selects all. */
static void
publish_notices(struct server *server, const struct call *call, const bool *first_only)
{
	for (const struct notice *n = server->notices.first; n != NULL; n = n->next) {
		struct span name = {n->name, n->len};
		if (n->silent ||
		    (first_only != NULL && span_equal(name, call->argv[1]) != *first_only))
			continue;
		const struct entry *e = find_key_as_left(server, name);
		if (n->is_new && e != NULL)
			notify_key(server, NOTIFY_NEW, "new", name);
		if (n->done != 0)
			publish_done(server, n->done, name, e);
		else
			publish_events(server, call, name, e);
		for (uint32_t write = 1; write < n->writes; write++)
			publish_events(server, call, name, e);
	}
}

void
notify_end(struct server *server, const struct call *call)
{
	static const bool first = true, second = false;
	/* SMOVE reports its source first, though that key changes last. */
	bool in_order = call->command->event_form == EVENT_MOVED_MEMBER;
	server->notices.open = false;
	if (in_order)
		publish_notices(server, call, &first);
	publish_notices(server, call, in_order ? &second : NULL);
	forget(server);
}
