/* app/db/exec/stats/acl_log.c - keeps each server's entries, and merges them for ACL LOG. */
#include "app/db/exec/stats/acl_log.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/elapsed.h"

#define SHOWN_DEFAULT 10
#define SAME_US       60000000u
#define SEARCHED_MAX  10u   /* entries that are compared with a new one, as in Redis */
#define TEXT_MAX      1024u /* bytes of each text, so that clients cannot fill the memory */

void
acl_log_init(struct acl_log *log)
{
	*log = (struct acl_log){0};
	TAILQ_INIT(&log->entries);
}

static void
drop(struct server *server, struct acl_entry *e)
{
	TAILQ_REMOVE(&server->stats.acl_log.entries, e, link);
	server->stats.acl_log.count--;
	server->allocator->release(server->allocator, e, e->size);
}

void
acl_log_clear(struct server *server)
{
	while (server->stats.acl_log.count > 0)
		drop(server, TAILQ_FIRST(&server->stats.acl_log.entries));
}

/* Returns whether the newer entry repeats the older one within a minute. */
static bool
is_repeat(const struct acl_entry *newer, const struct acl_entry *older)
{
	return older->wall_us + SAME_US >= newer->wall_us && older->reason == newer->reason &&
	       strcmp(older->context, newer->context) == 0 &&
	       span_equal(older->object, newer->object) && span_equal(older->user, newer->user);
}

static void
absorb(struct acl_entry *newer, const struct acl_entry *older)
{
	newer->count += older->count;
	if (older->id < newer->id) {
		newer->id = older->id;
		newer->created_us = older->created_us;
	}
}

/* Takes over an older entry that says the same. Returns false if there is none. */
static bool
take_count(struct server *server, struct acl_entry *newer)
{
	struct acl_entry *e = TAILQ_FIRST(&server->stats.acl_log.entries);
	for (unsigned i = 0; e != NULL && i < SEARCHED_MAX; i++, e = TAILQ_NEXT(e, link)) {
		if (is_repeat(newer, e)) {
			absorb(newer, e);
			drop(server, e);
			return true;
		}
	}
	return false;
}

static struct span
keep(uint8_t **to, struct span bytes)
{
	struct span kept = {*to, bytes.len};
	if (bytes.len > 0)
		memcpy(*to, bytes.at, bytes.len);
	*to += bytes.len;
	return kept;
}

static struct span
shortened(struct span text)
{
	return (struct span){text.at, text.len < TEXT_MAX ? text.len : TEXT_MAX};
}

void
acl_log_note(struct server *server, const struct session *client, const struct acl_event *event)
{
	char text[TEXT_MAX];
	struct span object = shortened(event->object), user = shortened(event->user);
	struct span line = {(const uint8_t *)text,
			    server->commands.describe_client(server, client, text, sizeof(text))};
	struct acl_log *log = &server->stats.acl_log;
	struct allocator *a = server->allocator;
	size_t size = sizeof(struct acl_entry) + object.len + user.len + line.len;
	struct acl_entry *e = a->alloc(a, size);
	server->counters.acl_denials[event->reason]++;
	if (e == NULL)
		return;
	*e = (struct acl_entry){
		.id = UINT64_MAX, .count = 1, .size = size, .reason = event->reason};
	e->created_us = e->wall_us = server_wall_us(server);
	e->context = event->in_script                ? "lua"
		     : client->flags & SESSION_MULTI ? "multi"
						     : "toplevel";
	uint8_t *to = e->bytes;
	e->object = keep(&to, object);
	e->user = keep(&to, user);
	e->client = keep(&to, line);
	if (!take_count(server, e))
		e->id = atomic_fetch_add(&server->group->acl_entries, 1);
	TAILQ_INSERT_HEAD(&log->entries, e, link);
	log->count++;
	log->limit = (uint64_t)server->config.acllog_max_len;
	log->noted_us = e->wall_us;
	while (log->count > log->limit)
		drop(server, TAILQ_LAST(&log->entries, acl_entries));
}

/* Clients parse the line of a session, so the link gets one. */
void
acl_log_note_node(struct server *server, struct span user, struct span address,
		  struct span local_address)
{
	const struct acl_event event = {
		.reason = ACL_DENIED_AUTH, .object = SPAN("cluster|meet"), .user = user};
	struct session link = {.protocol = 2};
	link.created_ms = link.active_ms = server->now_us / 1000;
	link.user = acl_users_find(&server->group->users, ACL_DEFAULT_USER);
	snprintf(link.address, sizeof(link.address), "%.*s", (int)address.len,
		 (const char *)address.at);
	snprintf(link.local_address, sizeof(link.local_address), "%.*s", (int)local_address.len,
		 (const char *)local_address.at);
	acl_log_note(server, &link, &event);
}

static void
reply_entry(const struct server *server, const struct acl_entry *e, struct resp_writer *w)
{
	static const char *const reasons[ACL_DENIAL_COUNT] = {
		[ACL_DENIED_DATABASE] = "database", [ACL_DENIED_COMMAND] = "command",
		[ACL_DENIED_KEY] = "key",           [ACL_DENIED_CHANNEL] = "channel",
		[ACL_DENIED_AUTH] = "auth",         [ACL_DENIED_CERTIFICATE] = "tls-cert",
	};
	uint64_t age_ms = elapsed(e->wall_us, server_wall_us(server)) / 1000;

	resp_map(w, 10);
	resp_bulk_text(w, "count");
	resp_integer(w, (int64_t)e->count);
	resp_bulk_text(w, "reason");
	resp_bulk_text(w, reasons[e->reason]);
	resp_bulk_text(w, "context");
	resp_bulk_text(w, e->context);
	resp_bulk_text(w, "object");
	resp_bulk(w, e->object);
	resp_bulk_text(w, "username");
	resp_bulk(w, e->user);
	resp_bulk_text(w, "age-seconds");
	resp_double(w, (double)age_ms / 1000);
	resp_bulk_text(w, "client-info");
	resp_bulk(w, e->client);
	resp_bulk_text(w, "entry-id");
	resp_integer(w, (int64_t)e->id);
	resp_bulk_text(w, "timestamp-created");
	resp_integer(w, (int64_t)(e->created_us / 1000));
	resp_bulk_text(w, "timestamp-last-updated");
	resp_integer(w, (int64_t)(e->wall_us / 1000));
}

/* Takes the newest remaining entry of any server. Returns that server, or NULL at the end. */
static struct server *
take_newest(const struct server_group *group, struct acl_entry **next, struct acl_entry **entry)
{
	unsigned best = group->count;
	for (unsigned i = 0; i < group->count; i++)
		if (next[i] != NULL &&
		    (best == group->count || next[i]->wall_us > next[best]->wall_us))
			best = i;
	if (best == group->count)
		return NULL;
	*entry = next[best];
	next[best] = TAILQ_NEXT(*entry, link);
	return group->servers[best];
}

static void
start_newest(const struct server_group *group, struct acl_entry **next)
{
	for (unsigned i = 0; i < group->count; i++)
		next[i] = TAILQ_FIRST(&group->servers[i]->stats.acl_log.entries);
}

static uint64_t
limit_at_last_event(const struct server_group *group)
{
	const struct acl_log *last = &group->servers[0]->stats.acl_log;
	for (unsigned i = 1; i < group->count; i++) {
		const struct acl_log *log = &group->servers[i]->stats.acl_log;
		if (log->noted_us > last->noted_us ||
		    (log->noted_us == last->noted_us && log->limit > last->limit))
			last = log;
	}
	return last->limit;
}

/* Merges failures that two lcores have logged: the newer entry takes the older one's count. Entries
 * beyond acllog-max-len are dropped. Returns how many are left. */
static size_t
merge_repeats(const struct server_group *group)
{
	const uint64_t most = limit_at_last_event(group);
	struct acl_entry *next[SERVER_GROUP_MAX], *seen[SEARCHED_MAX], *e;
	struct server *server;
	size_t count = 0;
	start_newest(group, next);
	while ((server = take_newest(group, next, &e)) != NULL) {
		struct acl_entry *same = NULL;
		for (size_t i = 0; i < count && i < SEARCHED_MAX && same == NULL; i++)
			same = is_repeat(seen[i], e) ? seen[i] : NULL;
		if (same != NULL) {
			absorb(same, e);
			drop(server, e);
		} else if (count == most) {
			drop(server, e);
		} else {
			seen[count++ % SEARCHED_MAX] = e;
		}
	}
	return count;
}

void
acl_log(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct server_group *group = server->group;
	struct acl_entry *next[SERVER_GROUP_MAX], *e;
	int64_t wanted = SHOWN_DEFAULT;
	if (call->argc > 3) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (call->argc == 3 && span_is(call->argv[2], "reset")) {
		for (unsigned i = 0; i < group->count; i++)
			acl_log_clear(group->servers[i]);
		resp_simple(w, "OK");
		return;
	}
	if (call->argc == 3 && !take_integer(call->argv[2], &wanted, w))
		return;
	int64_t have = (int64_t)merge_repeats(group);
	start_newest(group, next);
	wanted = wanted < 0 ? 0 : wanted < have ? wanted : have;
	resp_array(w, (size_t)wanted);
	for (; wanted > 0 && take_newest(group, next, &e) != NULL; wanted--)
		reply_entry(server, e, w);
}
